// Tables that are paged in the browser. A plan can have 10,000 partitions, so only the rows of one page are built.
import type { ComponentChildren, JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import { Badge, Pager } from "./components";
import { exact, firstNames, plural } from "./format";

const pageSize = 25;

interface Props<T> {
  title?: string;
  head: string[];
  items: T[] | null | undefined;
  cells: (item: T) => ComponentChildren[];
  name?: (item: T) => string; // adds a filter to a table with several pages
  children?: ComponentChildren; // shown above the rows
}

/** Shows nothing if there are no items. */
export function Table<T>({ title, head, items, cells, name, children }: Props<T>): JSX.Element | null {
  const [wanted, setPage] = useState(0);
  const [filter, setFilter] = useState("");
  const found = useMemo(() => (items ?? []).filter((item) => !filter || name!(item).includes(filter)), [items, filter]);
  if (!items?.length) return null;
  const last = Math.max(0, Math.ceil(found.length / pageSize) - 1);
  const page = Math.min(wanted, last);
  return (
    <>
      {title && <h3>{title}</h3>}
      {children}
      {name && (items.length > pageSize || filter) && (
        <div class="filter">
          <input type="search" aria-label={"Filter " + (title ?? head[0])} placeholder="filter by name" value={filter} onInput={(e) => setFilter(e.currentTarget.value)} />
          <span class="quiet">
            {exact(found.length)} of {exact(items.length)}
          </span>
        </div>
      )}
      <div class="scroll">
        <table class="wide">
          <thead>
            <tr>
              {head.map((column) => (
                <th key={column} scope="col">
                  {column}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {found.slice(page * pageSize, (page + 1) * pageSize).map((item) => (
              <tr>{cells(item).map((cell, i) => (i === 0 ? <th scope="row">{cell}</th> : <td data-label={head[i]}>{cell}</td>))}</tr>
            ))}
          </tbody>
        </table>
      </div>
      <Pager back={page > 0} next={page < last} onBack={() => setPage(page - 1)} onNext={() => setPage(page + 1)} />
    </>
  );
}

/** The texts that several rows have, each with the names of those rows. */
export type Shared = Map<string, string[]>;

const maxShared = 10;

/** Returns the most frequent texts. A table shows them once, and omits them from its rows. */
export function sharedReasons<T>(items: T[], name: (item: T) => string, reasons: (item: T) => (string | undefined)[]): Shared {
  const found: Shared = new Map();
  for (const item of items) {
    for (const text of reasons(item)) {
      if (!text) continue;
      if (!found.has(text)) found.set(text, []);
      found.get(text)!.push(name(item));
    }
  }
  const repeated = [...found].filter(([, names]) => names.length > 1);
  return new Map(repeated.sort(([, a], [, b]) => b.length - a.length).slice(0, maxShared));
}

/** Set `paged` if the server has more rows than the page, because the numbers then are not totals. */
export function SharedReasons({ of, unit, paged }: { of: Shared; unit: string; paged?: boolean }): JSX.Element {
  return (
    <ul class="problems">
      {[...of].map(([text, names]) => (
        <li key={text}>
          <span class="reason">
            <strong>{plural(names.length, unit) + (paged ? " on this page" : "")}</strong>: {text}
            <small class="reason">{firstNames(names)}</small>
          </span>
        </li>
      ))}
    </ul>
  );
}

/** Shows a state, with its reason unless that is shared. */
export function Explained({ state, reason, shared }: { state: string; reason: string | undefined; shared?: Shared }): JSX.Element {
  return (
    <>
      <Badge state={state} />
      {reason && !shared?.has(reason) && <small class="reason">{reason}</small>}
    </>
  );
}
