// The events view: a live list of events, newest first.
import type { JSX } from "preact";
import type { MirrorEvent } from "./api";
import { exact, plural } from "./format";
import { useEvents } from "./polling";
import { Details, EventLine, Placeholder, Panel } from "./components";
import { type ViewLocation, setQuery } from "./router";

const shown = 200;
const ranks = ["info", "warning", "error"];

const burstGapMs = 60_000;
const minBurst = 10;

/**
 * Returns the lines of a list of events, newest first. A start or a cutover emits the same type of event for every topic.
 * Such a burst is one line, because it would otherwise push all other events off the page.
 */
export function eventLines(events: MirrorEvent[]): MirrorEvent[][] {
  const latest = new Map<string, MirrorEvent[]>();
  const bursts = events.map((e) => {
    if (!e.topic) return [e];
    const key = `${e.routeKey} ${e.type} ${e.severity}`;
    const burst = latest.get(key);
    if (burst && Date.parse(burst.at(-1)!.time) - Date.parse(e.time) <= burstGapMs) burst.push(e);
    else latest.set(key, [e]);
    return latest.get(key)!;
  });
  return events.flatMap((e, i) => {
    const burst = bursts[i]!;
    if (burst.length < minBurst) return [[e]];
    return burst[0] === e ? [burst] : [];
  });
}

/** Shows the newest event of a line. The other events of a burst are collapsed. */
function Line({ of: [newest, ...others], withRoute }: { of: MirrorEvent[]; withRoute: boolean }): JSX.Element {
  const list = (): JSX.Element => (
    <>
      <ul class="events">
        {others.slice(0, shown).map((e) => (
          <EventLine key={e.id} of={e} />
        ))}
      </ul>
      {others.length > shown && <p class="quiet">These are the newest {shown}. Filter by topic to find the others.</p>}
    </>
  );
  return (
    <EventLine of={newest!} withRoute={withRoute}>
      {others.length > 0 && <Details title={plural(others.length, "more event") + " of this type"}>{list}</Details>}
    </EventLine>
  );
}

export function Events({ routes, loc }: { routes: string[]; loc: ViewLocation }): JSX.Element {
  const events = useEvents(routes);
  const filter = loc.query.get("filter") ?? "";
  const minSeverity = loc.query.get("severity") ?? "info";
  const text = filter.toLowerCase();
  const all = events.data ?? [];
  const found = all.filter(
    (e) => ranks.indexOf(e.severity) >= ranks.indexOf(minSeverity) && `${e.route} ${e.type} ${e.topic ?? ""} ${e.worker ?? ""} ${e.actor ?? ""} ${e.message} ${e.reason ?? ""}`.toLowerCase().includes(text),
  );
  const lines = eventLines(found);
  const listed = lines.slice(0, shown);
  return (
    <Panel title="Events" id="events">
      <div class="filter">
        <label>
          Filter <input type="search" value={filter} placeholder="type, topic, actor, text" onInput={(e) => setQuery(loc, { filter: e.currentTarget.value }, true)} />
        </label>
        <label>
          Severity{" "}
          <select value={minSeverity} onChange={(e) => setQuery(loc, { severity: e.currentTarget.value === "info" ? "" : e.currentTarget.value }, true)}>
            <option value="info">all</option>
            <option value="warning">warnings and errors</option>
            <option value="error">errors</option>
          </select>
        </label>
        {events.data && <span class="quiet">{lines.length > shown ? `the newest ${exact(listed.flat().length)} of ` : ""}{plural(found.length, "event")}</span>}
      </div>
      {events.error && <p class="error-text">Failed to load events: {events.error.message}. Retrying.</p>}
      {found.length > 0 ? (
        <ul class="events" aria-live="off">
          {listed.map((line) => (
            <Line key={line[0]!.routeKey + line.at(-1)!.id} of={line} withRoute={routes.length > 1} />
          ))}
        </ul>
      ) : (
        !events.error && <Placeholder error={undefined} empty={events.data && (all.length > 0 ? "No recent events match the filter." : "No events since this process started.")} />
      )}
    </Panel>
  );
}
