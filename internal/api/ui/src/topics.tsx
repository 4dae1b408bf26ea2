// The topic list. The server sorts, filters and paginates it, so it stays fast with thousands of topics.
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ActionButton } from "./dialog";
import { type List, type Status, type Topic, hasMoved } from "./api";
import { addTopic, capabilities } from "./actions";
import { bytesPerSecond, count, exact, perSecond } from "./format";
import { usePoll } from "./polling";
import { Placeholder, Pager, Panel, RecoveryPoint, Spark, StateCounts, states } from "./components";
import { type ViewLocation, setQuery } from "./router";

const size = 50;

/** Column titles, each with its sort key if the column is sortable. */
const columns: [string, string?][] = [
  ["Topic", "topic"],
  ["Partitions"],
  ["Lag", "-lag_records"],
  ["Lag (15 min)"],
  ["Recovery point", "-recovery_point_seconds"],
  ["Records", "-records_per_second"],
  ["Bytes", "-bytes_per_second"],
];

export function Topics({ status, loc }: { status: Status; loc: ViewLocation }): JSX.Element {
  const filter = loc.query.get("filter") ?? "";
  const sort = loc.query.get("sort") ?? "";
  const pages = (loc.query.get("after") ?? "").split("\n").filter(Boolean); // cursors of the pages visited so far
  const query = new URLSearchParams({ limit: String(size), trend: "lag_records", filter, sort, after: pages.at(-1) ?? "" });
  const { data, error } = usePoll<List<Topic>>("topics?" + query.toString());
  return (
    <Panel title="Topics" id="topics" aside={capabilities(status).topics && <ActionButton label="Add a topic" action={addTopic} />}>
      <Filter loc={loc} value={filter} states={states} />
      {data && data.items.length > 0 ? (
        <Table loc={loc} sort={sort} topics={data.items} />
      ) : (
        <Placeholder error={error} empty={data && (filter ? "No topics match the filter." : "No topics are mirrored yet.")} />
      )}
      <Pager
        back={pages.length > 0}
        next={Boolean(data?.next)}
        onBack={() => setQuery(loc, { after: pages.slice(0, -1).join("\n") })}
        onNext={() => setQuery(loc, { after: [...pages, data!.next].join("\n") })}
      />
    </Panel>
  );
}

/** A text filter with a shortcut for each of the given states. */
export function Filter({ loc, value, states }: { loc: ViewLocation; value: string; states: string[] }): JSX.Element {
  const [text, setText] = useState(value);
  useEffect(() => setText(value), [value]);
  useEffect(() => {
    if (text === value) return;
    const typed = setTimeout(() => setQuery(loc, { filter: text, after: "" }, true), 200);
    return () => clearTimeout(typed);
  }, [text]);
  const state = states.includes(text) ? text : "";
  return (
    <div class="filter">
      <label>
        Filter <input type="search" value={text} placeholder="name or state" onInput={(e) => setText(e.currentTarget.value)} />
      </label>
      <label>
        State{" "}
        <select value={state} onChange={(e) => setText(e.currentTarget.value)}>
          <option value="">any</option>
          {states.map((s) => (
            <option key={s}>{s}</option>
          ))}
        </select>
      </label>
    </div>
  );
}

function Table({ loc, sort, topics }: { loc: ViewLocation; sort: string; topics: Topic[] }): JSX.Element {
  return (
    <div class="scroll">
      <table class="wide">
        <thead>
          <tr>
            {columns.map(([name, key]) => (
              <Header key={name} name={name} sorts={key} sort={sort} onSort={(to) => setQuery(loc, { sort: to, after: "" })} />
            ))}
          </tr>
        </thead>
        <tbody>
          {topics.map((t) => (
            <tr key={t.topic}>
              <th scope="row">
                <a href={"#/topics/" + encodeURIComponent(t.topic)}>{t.topic}</a>
                {t.target_topic && t.target_topic !== t.topic && <small>→ {t.target_topic}</small>}
                {t.origin === "manual" && <small>added manually</small>}
              </th>
              <td data-label="Partitions" class="whole">
                <StateCounts of={t.states} />
              </td>
              <td data-label="Lag" class="number" title={exact(t.lag_records)}>
                {hasMoved(t) ? "–" : count(t.lag_records)}
              </td>
              <td data-label="Lag (15 min)">
                <Spark of={t.trend ?? []} />
              </td>
              <td data-label="Recovery point" class="number">
                {hasMoved(t) ? "–" : <RecoveryPoint of={t} />}
              </td>
              <td data-label="Records" class="number">
                {perSecond(t.records_per_second)}
              </td>
              <td data-label="Bytes" class="number">
                {bytesPerSecond(t.bytes_per_second)}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** A column header. For a sortable column it is a button, and a second click reverses the order. */
export function Header(p: { name: string; sorts: string | undefined; sort: string; onSort: (to: string) => void }): JSX.Element {
  if (p.sorts === undefined) return <th scope="col">{p.name}</th>;
  const field = p.sorts.replace("-", "");
  const sorted = p.sort === "" ? (field === "topic" ? "ascending" : "none") : p.sort === field ? "ascending" : p.sort === "-" + field ? "descending" : "none";
  const nextSort = p.sort === p.sorts ? (p.sorts.startsWith("-") ? field : "-" + field) : p.sorts;
  return (
    <th scope="col" aria-sort={sorted}>
      <button type="button" onClick={() => p.onSort(nextSort)}>
        {p.name} <span aria-hidden="true">{sorted === "ascending" ? "▲" : sorted === "descending" ? "▼" : "↕"}</span>
      </button>
    </th>
  );
}
