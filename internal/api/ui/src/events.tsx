// The events view: a live list of events, newest first.
import type { JSX } from "preact";
import { plural } from "./format";
import { useEvents } from "./polling";
import { EventLine, Placeholder, Panel } from "./components";
import { type ViewLocation, setQuery } from "./router";

const shown = 200;
const ranks = ["info", "warning", "error"];

export function Events({ routes, loc }: { routes: string[]; loc: ViewLocation }): JSX.Element {
  const events = useEvents(routes, 1000);
  const filter = loc.query.get("filter") ?? "";
  const minSeverity = loc.query.get("severity") ?? "info";
  const text = filter.toLowerCase();
  const all = events.data ?? [];
  const found = all.filter(
    (e) => ranks.indexOf(e.severity) >= ranks.indexOf(minSeverity) && `${e.route} ${e.type} ${e.topic ?? ""} ${e.worker ?? ""} ${e.actor ?? ""} ${e.message} ${e.reason ?? ""}`.toLowerCase().includes(text),
  );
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
        {events.data && <span class="quiet">{found.length > shown ? `the newest ${shown} of ` : ""}{plural(found.length, "event")}</span>}
      </div>
      {events.error && <p class="error-text">Failed to load events: {events.error.message}. Retrying.</p>}
      {found.length > 0 ? (
        <ul class="events" aria-live="off">
          {found.slice(0, shown).map((e) => (
            <EventLine key={e.routeKey + e.id} of={e} withRoute={routes.length > 1} />
          ))}
        </ul>
      ) : (
        !events.error && <Placeholder error={undefined} empty={events.data && (all.length > 0 ? "No recent events match the filter." : "No events since this process started.")} />
      )}
    </Panel>
  );
}
