// The overview: current problems first, then the route's totals, charts and recent events.
import type { JSX } from "preact";
import { ActionButton } from "./dialog";
import { type MirrorEvent, type List, type Partition, type RouteInfo, type Status, type Topic, type Worker } from "./api";
import { Chart } from "./chart";
import { capabilities, retryPartition } from "./actions";
import { bytes, bytesPerSecond, count, duration, perSecond, plural, records, recoveryPoint } from "./format";
import { type PollResult, usePoll } from "./polling";
import { Badge, EventLine, Stat, Placeholder, Panel, StateBar, attentionStates } from "./components";
import { RouteDiagram } from "./diagram";
import { RunbookLink, alertOfState } from "./runbook";

interface Props {
  status: Status;
  info: RouteInfo | undefined;
  events: PollResult<MirrorEvent[]>;
  workers: Worker[];
}

export function Overview({ status, info, events, workers }: Props): JSX.Element {
  const { route } = status;
  return (
    <>
      <Problems status={status} />
      <Panel title="Route" id="route">
        <RouteDiagram status={status} info={info} workers={workers} />
        <dl class="stats">
          <Stat name="Lag" value={records(route.lag_records)} />
          <Stat name="Recovery point" value={recoveryPoint(route.recovery_point_seconds)} note="age of the oldest missing record" />
          {route.held_back_records > 0 && <Stat name="Held back" value={records(route.held_back_records)} note="by open transactions on the source" />}
          {route.padding && (
            <Stat
              name="Padding"
              value={`${count(route.padding.remaining_offsets)} offsets left`}
              note={route.padding.seconds_remaining >= 0 ? `about ${duration(route.padding.seconds_remaining)}` : undefined}
            />
          )}
          {route.offsets && (
            <Stat
              name="Identical offsets"
              value={`${count(route.offsets.identical ?? 0)} of ${count(Object.values(route.partitions).reduce((sum, n) => sum + n, 0))}`}
              note="partitions"
            />
          )}
          {route.delivery === "at-least-once" && <Stat name="Delivery" value="at-least-once" note="records can be stored twice" />}
          {route.throttled && <Stat name="Quota" value="throttled" note={route.throttled} />}
          {route.spilled_bytes > 0 && <Stat name="Spilled" value={bytes(route.spilled_bytes)} note="on disk, waiting for the target" />}
          <Stat name="Records" value={perSecond(route.records_per_second)} />
          <Stat name="Bytes" value={bytesPerSecond(route.bytes_per_second)} note="compressed size" />
          <Stat name="Uptime" value={duration(status.uptime_seconds)} note={`${status.role} ${status.version}`} />
        </dl>
      </Panel>
      <div class="columns">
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
          {route.lag_records < 0 ? <p class="quiet">The lag is unknown.</p> : <HighestLag />}
        </Panel>
        <Panel title="Recent events" id="recent" aside={<a href="#/events">All events</a>}>
          {events.data && events.data.length > 0 ? (
            <ul class="events">
              {events.data.slice(0, 8).map((e) => (
                <EventLine key={e.id} of={e} />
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

const maxListed = 10; // partitions listed per state

/** Lists the partitions that need attention, with their reasons, and the route's warnings. It is hidden if there are none. */
function Problems({ status }: { status: Status }): JSX.Element | null {
  const kinds = attentionStates.filter((s) => status.route.partitions[s]);
  const { warnings } = status.route;
  if (kinds.length === 0 && warnings.length === 0) return null;
  return (
    <Panel title="Needs attention" id="problems">
      <ul class="problems">
        {kinds.map((s) => (
          <PartitionsInState key={s} state={s} n={status.route.partitions[s] ?? 0} can={capabilities(status).topics} />
        ))}
        {warnings.map((warning) => (
          <li key={warning}>
            <Badge state="warning" />
            <span class="reason">{warning}</span>
            <RunbookLink alert="CausewayDataAtRisk" />
          </li>
        ))}
      </ul>
    </Panel>
  );
}

function PartitionsInState({ state, n, can }: { state: (typeof attentionStates)[number]; n: number; can: boolean }): JSX.Element {
  // The filter also matches topic names. This sort order puts the partitions that are in the state first.
  const order = state === "halted" || state === "degraded" ? "state" : "-state";
  const { data, error } = usePoll<List<Partition>>(`partitions?filter=${state}&sort=${order}&limit=${maxListed}`);
  const found = data?.items.filter((p) => p.state === state) ?? [];
  return (
    <>
      {found.map((p) => (
        <li key={p.topic + "/" + p.partition}>
          <Badge state={state} />
          <a href={"#/topics/" + encodeURIComponent(p.topic)}>
            {p.topic}-{p.partition}
          </a>
          <span class="reason">
            {p.reason || p.last_error || "unknown reason"}
            {p.recovery_point_seconds > 0 && `; recovery point ${recoveryPoint(p.recovery_point_seconds)}`}
            {p.worker && `; on ${p.worker}`}
          </span>
          <RunbookLink alert={p.risk && p.risk === p.reason ? "CausewayDataAtRisk" : alertOfState(state)} />
          {can && state === "halted" && <ActionButton label="Retry" of={`${p.topic}-${p.partition}`} action={() => retryPartition(p)} />}
        </li>
      ))}
      {!data && (
        <li>
          <Placeholder error={error} />
        </li>
      )}
      {n > found.length && data && (
        <li>
          {found.length === 0 && <Badge state={state} />}
          <a href={"#/topics?filter=" + state}>{unlisted(state, n, found.length)}</a>
          {found.length === 0 && <RunbookLink alert={alertOfState(state)} />}
        </li>
      )}
    </>
  );
}

/** Describes the partitions that are counted but not listed. The count and the list come from separate requests, so the list may be empty. */
function unlisted(state: string, n: number, listed: number): string {
  const rest = `${n - listed === 1 ? "is" : "are"} ${state}`;
  return listed === 0 ? `${plural(n, "partition")} ${rest}` : `and ${count(n - listed)} more that ${rest}`;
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
