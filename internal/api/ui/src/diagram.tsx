// A diagram of the route: source, workers and target, with the current throughput.
import type { JSX } from "preact";
import { type RouteInfo, type Status, type Worker } from "./api";
import { bytesPerSecond, count, perSecond, plural, records } from "./format";
import { Badge } from "./components";

const maxWorkers = 6;

export function RouteDiagram({ status, info, workers }: { status: Status; info: RouteInfo | undefined; workers: Worker[] }): JSX.Element {
  const { route } = status;
  const { source, target } = info ?? { source: "source", target: "target" };
  const live = workers.filter((w) => w.state !== "gone");
  const flow = `${perSecond(route.records_per_second)}, ${bytesPerSecond(route.bytes_per_second)}`;
  return (
    <div class="diagram">
      <div class="cluster">
        <small>source</small>
        <strong>{source}</strong>
        <span>{plural(Object.values(route.partitions).reduce((a, b) => a + b, 0), "partition")}</span>
      </div>
      <Arrow rate={route.bytes_per_second} text={bytesPerSecond(route.bytes_per_second)} label={`from ${source} to the workers: ${flow}`} />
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
        {live.length === 0 && <li class="gone">no workers</li>}
      </ul>
      <Arrow rate={route.bytes_per_second} text={perSecond(route.records_per_second)} label={`from the workers to ${target}: ${flow}`} />
      <div class="cluster">
        <small>target</small>
        <strong>{target}</strong>
        <span>{lagLabel(route.lag_records)}</span>
      </div>
    </div>
  );
}

function lagLabel(lag: number): string {
  if (lag < 0) return "lag unknown";
  return lag === 0 ? "caught up" : records(lag) + " behind";
}

function Arrow({ rate, text, label }: { rate: number; text: string; label: string }): JSX.Element {
  return (
    <div class={rate > 0 ? "arrow flows" : "arrow"} role="img" aria-label={label}>
      <span>{text}</span>
      <i />
    </div>
  );
}
