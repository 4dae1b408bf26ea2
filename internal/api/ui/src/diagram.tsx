// A diagram of the route: source, workers and target, with the current throughput.
import type { JSX } from "preact";
import type { Route, RouteInfo, Worker } from "./api";
import { bytesPerSecond, count, perSecond, plural, records } from "./format";
import { Badge } from "./components";
import { partitionCount } from "./health";
import type { PollResult } from "./polling";

const maxWorkers = 6;

export function RouteDiagram({ info, workers }: { info: RouteInfo; workers: PollResult<Worker[]> }): JSX.Element {
  const { source, target, status: { route } } = info;
  const live = workers.data?.filter((w) => w.state !== "gone") ?? [];
  const flow = `${perSecond(route.records_per_second)}, ${bytesPerSecond(route.bytes_per_second)}`;
  return (
    <div class="diagram">
      <Cluster route={route} role="source" name={source} note={plural(partitionCount(route), "partition")} />
      <Arrow route={route} text={bytesPerSecond(route.bytes_per_second)} label={`from ${source} to the workers: ${flow}`} />
      <ul class="worker-list" aria-label="Workers">
        {live.slice(0, maxWorkers).map((w) => (
          <li key={w.id} class={w.state}>
            <strong>{w.id}</strong>
            {w.state !== "active" && <Badge state={w.state} />}
            <span>
              {plural(w.partitions, "partition")} · {perSecond(w.records_per_second)}
            </span>
          </li>
        ))}
        {live.length > maxWorkers && (
          <li>
            <a href="#/workers">and {count(live.length - maxWorkers)} more</a>
          </li>
        )}
        {live.length === 0 && <li class="quiet">{workers.data ? "no workers" : workers.error ? "workers unknown" : "Loading…"}</li>}
      </ul>
      <Arrow route={route} text={perSecond(route.records_per_second)} label={`from the workers to ${target}: ${flow}`} />
      <Cluster route={route} role="target" name={target} note={lagLabel(route)} />
    </div>
  );
}

function Cluster({ route, role, name, note }: { route: Route; role: "source" | "target"; name: string; note: string }): JSX.Element {
  const down = route.unreachable === role;
  const old = route.promoted && role === "source"; // the status does not report whether an old source responds
  return (
    <div class={down ? "cluster bad" : old ? "cluster unknown" : "cluster"}>
      <small>{old ? "old source" : role}</small>
      <strong>{name}</strong>
      <span>{down ? "✕ unreachable" : old ? "may be unreachable" : note}</span>
    </div>
  );
}

function lagLabel(route: Route): string {
  if (route.promoted) return "promoted";
  if (route.caught_up) return "caught up";
  if (route.lag_records > 0) return records(route.lag_records) + " behind";
  return route.lag_records < 0 ? "lag unknown" : "may lack records";
}

function Arrow({ route, text, label }: { route: Route; text: string; label: string }): JSX.Element {
  if (route.promoted) return <div class="arrow quiet">not mirrored</div>;
  return (
    <div class={route.bytes_per_second > 0 && !route.unreachable ? "arrow flows" : "arrow"} role="img" aria-label={label}>
      <span>{text}</span>
      <i />
    </div>
  );
}
