// The overview, below the summary of the route: halted partitions, and then the route's totals, charts and recent events.
import type { JSX } from "preact";
import { ActionButton } from "./dialog";
import type { List, Partition, RouteInfo, Topic, Worker } from "./api";
import { Chart } from "./chart";
import { capabilities, retryPartition } from "./actions";
import { bytes, bytesPerSecond, count, duration, exact, perSecond, records, recoveryPoint } from "./format";
import { partitionCount } from "./health";
import { type PollResult, useEvents, usePoll } from "./polling";
import { EventLine, Stat, Placeholder, Panel, StateBar } from "./components";
import { RouteDiagram } from "./diagram";
import { eventLines } from "./events";

export function Overview({ info, workers }: { info: RouteInfo; workers: PollResult<Worker[]> }): JSX.Element {
  const { status } = info;
  const { route } = status;
  const events = useEvents([info.key], 50);
  const ratesNote = route.partial ? "of this process only" : undefined;
  return (
    <>
      {route.partitions.halted ? <Halted n={route.partitions.halted} can={capabilities(status).topics} /> : null}
      <Panel title="Route" id="route">
        <RouteDiagram info={info} workers={workers} />
        <dl class="stats">
          {!route.promoted && <Stat name="Lag" value={records(route.lag_records)} />}
          {route.held_back_records > 0 && <Stat name="Held back" value={records(route.held_back_records)} note="by open transactions on the source" />}
          {route.padding && (
            <Stat
              name="Padding"
              value={`${count(route.padding.remaining_offsets)} offsets left`}
              note={route.padding.seconds_remaining >= 0 ? `about ${duration(route.padding.seconds_remaining)}` : undefined}
            />
          )}
          {route.offsets && !route.promoted && (
            <Stat
              name="Identical offsets"
              value={`${exact(route.offsets.identical ?? 0)} of ${exact(partitionCount(route))}`}
              note="partitions"
            />
          )}
          {route.delivery === "at-least-once" && <Stat name="Delivery" value="at-least-once" note="records can be stored twice" />}
          {route.throttled && <Stat name="Quota" value="throttled" note={route.throttled} />}
          {route.spilled_bytes > 0 && <Stat name="Spilled" value={bytes(route.spilled_bytes)} note="on disk, waiting for the target" />}
          <Stat name="Records" value={perSecond(route.records_per_second)} note={ratesNote} />
          <Stat name="Bytes" value={bytesPerSecond(route.bytes_per_second)} note={ratesNote ?? "compressed size"} />
          <Stat name="Uptime" value={duration(status.uptime_seconds)} note={`${status.role} ${status.version}`} />
        </dl>
      </Panel>
      <div class="columns three">
        <Panel title="Recovery point age" id="recovery-point">
          <Chart metric="recovery_point_seconds" name="Age" format={recoveryPoint} live={(m) => m.recoveryPoint} />
        </Panel>
        <Panel title="Lag" id="lag">
          <Chart metric="lag_records" name="Lag (records)" format={count} live={(m) => m.lag} />
        </Panel>
        <Panel title="Throughput" id="throughput">
          <Chart metric="bytes_per_second" name="Throughput" format={bytesPerSecond} live={(m) => m.bytes} />
        </Panel>
      </div>
      <div class="columns">
        <Panel title="Partitions" id="partitions">
          <StateBar of={route.partitions} />
          {!route.promoted && (route.lag_records < 0 ? <p class="quiet">The lag is unknown.</p> : <HighestLag />)}
        </Panel>
        <Panel title="Recent events" id="recent" aside={<a href="#/events">All events</a>}>
          {events.data && events.data.length > 0 ? (
            <ul class="events">
              {eventLines(events.data).slice(0, 5).map(([e, ...others]) => (
                <EventLine key={e!.id} of={e!}>
                  {others.length > 0 && <span class="reason">and more events of this type</span>}
                </EventLine>
              ))}
            </ul>
          ) : (
            <Placeholder error={events.error} empty={events.data && "No events since this process started."} />
          )}
        </Panel>
      </div>
    </>
  );
}

const maxListed = 10;

/** Lists the halted partitions, so that they can be retried. Partitions with the same reason share one line. */
function Halted({ n, can }: { n: number; can: boolean }): JSX.Element {
  // The filter also matches topic names. This sort order puts the halted partitions first.
  const { data, error } = usePoll<List<Partition>>(`partitions?filter=halted&sort=state&limit=${maxListed}`);
  const found = data?.items.filter((p) => p.state === "halted") ?? [];
  return (
    <Panel title="Halted partitions" id="halted" aside={n > found.length && <a href="#/topics?filter=halted">All {exact(n)}</a>}>
      {!data && <Placeholder error={error} />}
      <ul class="problems">
        {[...new Set(found.map((p) => p.reason))].map((reason) => (
          <li key={reason}>
            <span class="reason">{reason}</span>
            {found.filter((p) => p.reason === reason).map((p) => (
              <span key={`${p.topic}-${p.partition}`}>
                <a href={"#/topics/" + encodeURIComponent(p.topic)}>
                  {p.topic}-{p.partition}
                </a>{" "}
                {can && <ActionButton label="Retry" of={`${p.topic}-${p.partition}`} action={() => retryPartition(p)} />}
              </span>
            ))}
          </li>
        ))}
      </ul>
    </Panel>
  );
}

/** Lists the topics with the highest recovery points. An unknown recovery point counts as the highest. */
function HighestLag(): JSX.Element {
  const { data, error } = usePoll<List<Topic>>("topics?sort=-recovery_point_seconds&limit=5");
  const lagging = data?.items.filter((t) => t.recovery_point_seconds >= 1 || t.recovery_point_seconds < 0) ?? [];
  if (!data) return <Placeholder error={error} />;
  if (lagging.length === 0) return <p class="quiet">All topics lag by less than one second.</p>;
  return (
    <>
      <h3>Highest lag</h3>
      <ul class="lagging">
        {lagging.map((t) => (
          <li key={t.topic}>
            <a href={"#/topics/" + encodeURIComponent(t.topic)}>{t.topic}</a>
            <span>
              {recoveryPoint(t.recovery_point_seconds)}, {records(t.lag_records)}
            </span>
          </li>
        ))}
      </ul>
    </>
  );
}
