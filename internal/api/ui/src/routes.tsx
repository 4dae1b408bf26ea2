// The first view: the map of clusters and routes, and the list of routes with their actions.
import type { JSX } from "preact";
import { type RouteInfo, type RouteList, selectedRoute } from "./api";
import { Badge, Panel, RecoveryPoint } from "./components";
import { type Action, ActionButton } from "./dialog";
import { bytesPerSecond, count } from "./format";
import { levelOf, mainCondition, worstFirst } from "./health";
import { RouteMap, direction } from "./map";
import { type ViewLocation, routeLink, selectRoute, setQuery } from "./router";
import { RunbookLink } from "./runbook";
import { levelSymbols } from "./summary";

const routePath = (name: string): string => "routes/" + encodeURIComponent(name);

/** Splits a list of patterns at commas and spaces, except inside {1,3} or [a,b]. */
const patterns = (text = ""): string[] => text.split(/[\s,]+(?![^{]*})(?![^[]*])/).filter(Boolean);

const addRoute = (clusters: string[]): Action => ({
  title: "Add a route",
  description: "The route starts mirroring immediately. Addresses and credentials of the clusters come from the configuration file.",
  verb: "Add",
  method: "POST",
  path: "routes",
  fields: [
    { name: "name", label: "Name", required: true, hint: "Letters, digits, dots, underscores and hyphens." },
    { name: "source", label: "Source cluster", options: clusters },
    { name: "target", label: "Target cluster", options: [...clusters.slice(1), ...clusters.slice(0, 1)] },
    { name: "topics", label: "Topics", required: true, hint: "Regular expressions that match whole names, separated by commas." },
    { name: "groups", label: "Consumer groups", hint: "Optional. The groups whose offsets are synced, as regular expressions." },
    { name: "rename", label: "Target topic names", hint: "Optional. A template such as {source}.{topic}. Empty keeps the names." },
  ],
  body: (v) => ({ name: v["name"], source: v["source"], target: v["target"], topics: patterns(v["topics"]), groups: patterns(v["groups"]), rename: v["rename"] }),
  done: "The route was added.",
});

const pauseRoute = (r: RouteInfo): Action => ({
  title: `Pause route ${r.name}`,
  description: `Mirroring between ${r.source} and ${r.target} stops for all topics of this route, and the lag grows. The route stays paused across restarts until you resume it.`,
  verb: "Pause",
  method: "POST",
  path: routePath(r.name) + "/pause",
  done: `Route ${r.name} is paused.`,
});

const resumeRoute = (r: RouteInfo): Action => ({
  title: `Resume route ${r.name}`,
  description: "Mirroring continues from where it stopped. Topics and partitions that were paused individually stay paused.",
  verb: "Resume",
  method: "POST",
  path: routePath(r.name) + "/resume",
  done: `Route ${r.name} was resumed.`,
});

const removeRoute = (r: RouteInfo): Action => ({
  title: `Remove route ${r.name}`,
  description:
    `Mirroring between ${r.source} and ${r.target} stops for all topics of this route. Its checkpoints are retained, so mirroring continues from them ` +
    "if you add the route again. Records that the source deletes in the meantime are not copied.",
  verb: "Remove",
  destructive: true,
  method: "DELETE",
  path: routePath(r.name),
  done: `Route ${r.name} was removed.`,
});

function AddRoute({ list }: { list: RouteList }): JSX.Element {
  return <ActionButton label="Add a route" action={() => addRoute(list.clusters.map((c) => c.name))} />;
}

function RouteActions({ of: r }: { of: RouteInfo }): JSX.Element {
  return (
    <>
      <ActionButton label={r.paused ? "Resume" : "Pause"} of={"route " + r.name} action={() => (r.paused ? resumeRoute(r) : pauseRoute(r))} />{" "}
      {r.origin === "api" && <ActionButton label="Remove" of={"route " + r.name} action={() => removeRoute(r)} />}
    </>
  );
}

/** Replaces the map and the list if there is only one route, because the overview already shows that route. */
export function RouteToolbar({ list, of }: { list: RouteList; of: RouteInfo }): JSX.Element | null {
  if (of.status.role === "worker") return null;
  return (
    <div class="buttons toolbar">
      <h2>Route {of.name}</h2>
      <RouteActions of={of} />
      <AddRoute list={list} />
    </div>
  );
}

const minFiltered = 8; // a shorter list needs no filter

export function Routes({ list, loc }: { list: RouteList; loc: ViewLocation }): JSX.Element {
  const writable = !list.routes.some((r) => r.status.role === "worker");
  const filter = loc.query.get("filter") ?? "";
  const add = writable && <AddRoute list={list} />;
  const matches = (r: RouteInfo): boolean =>
    filter.includes("→") ? direction(r) === filter : `${r.name} ${direction(r)} ${r.status.route.state}`.toLowerCase().includes(filter.toLowerCase());
  const found = list.routes.filter(matches);
  return (
    <Panel title="Clusters and routes" id="routes" aside={add}>
      <RouteMap list={list} />
      {(filter !== "" || list.routes.length >= minFiltered) && (
        <div class="filter">
          <label>
            Filter <input type="search" value={filter} placeholder="route, cluster, state" onInput={(e) => setQuery(loc, { filter: e.currentTarget.value }, true)} />
          </label>
          <span class="quiet">
            {found.length} of {list.routes.length}
          </span>
        </div>
      )}
      <RouteTable routes={found} writable={writable} view="#/overview" />
    </Panel>
  );
}

/** Lists routes, worst health first. The name of a route opens the given view for that route. */
export function RouteTable({ routes, writable, view }: { routes: RouteInfo[]; writable: boolean; view: string }): JSX.Element {
  if (routes.length === 0) return <p class="quiet">No routes.</p>;
  const rows = routes.map((r) => ({ r, route: r.status.route })).sort((a, b) => worstFirst(a.route, b.route));
  return (
    <div class="scroll">
      <table class="wide routes">
        <thead>
          <tr>
            {["Route", "Health", "Recovery point", "Lag", "Throughput", ...(writable ? ["Actions"] : [])].map((name) => (
              <th key={name} scope="col">
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map(({ r, route }) => (
            <tr key={r.key}>
              <th scope="row" class="name">
                <a {...routeLink(r.key, view)}>{r.name}</a>
                <small>{direction(r)}</small>
              </th>
              <td class="whole">
                <span class={"badge " + levelOf(route)} aria-hidden="true">
                  {levelSymbols[levelOf(route)]}
                </span>{" "}
                <span class="reason">{route.headline}</span> {route.partial && <Badge state="partial view" />} <RunbookLink entry={mainCondition(route)?.condition} route={r.key} />
              </td>
              <td data-label="Recovery point" class="number">
                {route.promoted ? "–" : <RecoveryPoint of={route} />}
              </td>
              <td data-label="Lag" class="number">
                {route.promoted ? "–" : count(route.lag_records)}
              </td>
              <td data-label="Throughput" class="number">
                {bytesPerSecond(route.bytes_per_second)}
              </td>
              {writable && (
                <td class="whole number">
                  <RouteActions of={r} />
                </td>
              )}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** Selects the route that all views except the map refer to. `current` is false if the verdicts are out of date. */
export function RouteSelector({ routes, current, loc }: { routes: RouteInfo[]; current: boolean; loc: ViewLocation }): JSX.Element {
  const known = routes.some((r) => r.key === selectedRoute());
  // Keep the view, but not a topic or a page of the previous route.
  const view = "#/" + (loc.path[0] ?? "overview");
  return (
    <label class="route">
      Route{" "}
      <select value={known ? selectedRoute() : ""} onChange={(e) => selectRoute(e.currentTarget.value, view)}>
        <option value="">All routes</option>
        {routes.map((r) => (
          <option key={r.key} value={r.key}>
            {current ? levelSymbols[levelOf(r.status.route)] : "?"} {r.name} ({direction(r)})
          </option>
        ))}
      </select>
    </label>
  );
}
