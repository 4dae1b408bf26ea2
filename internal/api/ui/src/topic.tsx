// The view of one topic and its partitions.
import type { JSX } from "preact";
import { ActionButton } from "./dialog";
import { type List, type Partition, type Status, type Topic as TopicTotals, type Worker, hasMoved } from "./api";
import { Chart } from "./chart";
import { DeadLetters } from "./deadletters";
import * as actions from "./actions";
import { bytes, bytesPerSecond, count, exact, perSecond, records, recoveryPoint, recoveryTime } from "./format";
import { usePoll } from "./polling";
import { Badge, Stat, Placeholder, Pager, Panel, StateBar } from "./components";
import { type Shared, SharedReasons, sharedReasons } from "./table";
import { Header } from "./topics";
import { type ViewLocation, setQuery } from "./router";
import { RunbookLink } from "./runbook";

const size = 100;

const columns: [string, string?][] = [
  ["Partition", "topic"],
  ["State", "state"],
  ["Lag", "-lag_records"],
  ["Recovery point age", "-recovery_point_seconds"],
  ["Records", "-records_per_second"],
  ["Acked / log end offset"],
  ["Worker"],
  ["Actions"],
];

export function Topic({ name, status, workers, loc }: { name: string; status: Status; workers: Worker[]; loc: ViewLocation }): JSX.Element {
  const can = actions.capabilities(status);
  const sort = loc.query.get("sort") ?? "";
  const pages = (loc.query.get("after") ?? "").split("\n").filter(Boolean);
  const query = new URLSearchParams({ topic: name, limit: String(size), sort, after: pages.at(-1) ?? "" });
  const { data, error } = usePoll<List<Partition>>("partitions?" + query.toString());
  const { data: topic, error: topicError } = usePoll<List<TopicTotals>>("topics?topic=" + encodeURIComponent(name));
  const totals = topic?.items[0];
  if (topic && !totals) return <Placeholder error={topicError} empty={`Topic “${name}” is not mirrored here.`} />;
  const shared = sharedReasons(data?.items ?? [], (p) => String(p.partition), reasons);
  return (
    <>
      <Panel title="Topic" id="topic" aside={<TopicActions name={name} can={can} />}>
        {totals ? <Totals of={totals} /> : <Placeholder error={topicError} />}
      </Panel>
      <div class="columns">
        <Panel title="Recovery point age" id="recovery-point">
          <Chart metric="recovery_point_seconds" topic={name} name="Age" format={recoveryPoint} />
        </Panel>
        <Panel title="Lag" id="lag">
          <Chart metric="lag_records" topic={name} name="Lag (records)" format={count} />
        </Panel>
      </div>
      <Panel title="Partitions" id="partitions">
        <SharedReasons of={shared} unit="partition" paged={pages.length > 0 || Boolean(data?.next)} />
        {data ? (
          <div class="scroll">
            <table class="wide">
              <thead>
                <tr>
                  {columns.map(([title, key]) =>
                    title === "Actions" && !can.topics ? null : (
                      <Header key={title} name={title} sorts={key} sort={sort} onSort={(to) => setQuery(loc, { sort: to, after: "" })} />
                    ),
                  )}
                </tr>
              </thead>
              <tbody>
                {data.items.map((p) => (
                  <Row key={p.partition} of={p} can={can} workers={workers} shared={shared} />
                ))}
              </tbody>
            </table>
          </div>
        ) : (
          <Placeholder error={error} />
        )}
        <Pager
          back={pages.length > 0}
          next={Boolean(data?.next)}
          onBack={() => setQuery(loc, { after: pages.slice(0, -1).join("\n") })}
          onNext={() => setQuery(loc, { after: [...pages, data!.next].join("\n") })}
        />
      </Panel>
      {status.role === "controller" && <DeadLetters topic={name} />}
    </>
  );
}

function TopicActions({ name, can }: { name: string; can: actions.Capabilities }): JSX.Element | null {
  if (!can.topics) return null;
  return (
    <span class="buttons">
      <ActionButton label="Pause" of={name} action={() => actions.pauseTopic(name)} />
      <ActionButton label="Resume" of={name} action={() => actions.resumeTopic(name)} />
      <ActionButton label="Remove" of={name} action={() => actions.removeTopic(name)} />
    </span>
  );
}

function Totals({ of: t }: { of: TopicTotals }): JSX.Element {
  return (
    <>
      <dl class="stats">
        {!hasMoved(t) && <Stat name="Lag" value={records(t.lag_records)} />}
        {!hasMoved(t) && <Stat name="Recovery point" value={recoveryTime(t.recovery_point)} note={t.recovery_point && "the target has every record written before this time"} />}
        <Stat name="Records" value={perSecond(t.records_per_second)} />
        <Stat name="Bytes" value={bytesPerSecond(t.bytes_per_second)} />
        <Stat name="Target topic" value={t.target_topic || "unknown"} note={t.origin && `origin: ${t.origin}`} />
      </dl>
      <StateBar of={t.states} />
    </>
  );
}

/** Returns the texts that explain the state of a partition. */
const reasons = (p: Partition): string[] => [...new Set([p.reason, p.risk, p.reason.includes(p.last_error) ? "" : "last error: " + p.last_error])].filter(Boolean);

function Row({ of: p, can, workers, shared }: { of: Partition; can: actions.Capabilities; workers: Worker[]; shared: Shared }): JSX.Element {
  const moved = p.state === "promoted" || p.state === "retired";
  return (
    <tr>
      <th scope="row">
        {p.partition}
        {p.target_partition !== p.partition && <small>→ {p.target_partition}</small>}
      </th>
      <td data-label="State" class="whole">
        <Badge state={p.state} /> <RunbookLink entry={p.conditions?.find((c) => c.severity !== "info")?.condition} />
        {reasons(p).map((text) => !shared.has(text) && <small key={text} class="reason">{text}</small>)}
        {p.held_back_records > 0 && <small class="reason">{records(p.held_back_records)} held back by an open transaction</small>}
        {p.padding && <progress aria-label={`Padding of partition ${p.partition}`} value={p.padding.reached - p.padding.from} max={p.padding.to - p.padding.from} />}
        {p.offsets && <small class="reason">offsets: {[p.offsets, p.offsets_reason].filter(Boolean).join("; ")}</small>}
        {p.spilled_bytes > 0 && <small class="reason">{bytes(p.spilled_bytes)} spilled to disk</small>}
      </td>
      <td data-label="Lag" class="number" title={exact(p.lag_records)}>
        {moved ? "–" : count(p.lag_records)}
      </td>
      <td data-label="Recovery point age" class="number">
        {moved ? "–" : recoveryPoint(p.recovery_point_seconds)}
      </td>
      <td data-label="Records" class="number">
        {perSecond(p.records_per_second)}
      </td>
      <td data-label="Acked / end" class="number whole">
        {exact(p.acked)} / {exact(p.lag_records < 0 ? -1 : p.source_end) /* without a lag, it is only the last known one */}
      </td>
      <td data-label="Worker" class="number">{p.worker || "–"}</td>
      {can.topics && (
        <td class="whole">
          <Menu of={p} can={can} workers={workers} />
        </td>
      )}
    </tr>
  );
}

/** The actions for a partition. They are collapsed, because buttons in a hundred rows would crowd out the metrics. */
function Menu({ of: p, can, workers }: { of: Partition; can: actions.Capabilities; workers: Worker[] }): JSX.Element {
  const name = `${p.topic}-${p.partition}`;
  const ready = workers.filter((w) => w.state === "active" || w.state === "standby").map((w) => w.id);
  return (
    <details class="menu">
      <summary aria-label={`Actions for partition ${p.partition}`}>Actions</summary>
      <span class="buttons">
        {p.state === "paused" ? (
          <ActionButton label="Resume" of={name} action={() => actions.resumePartition(p)} />
        ) : (
          <ActionButton label="Pause" of={name} action={() => actions.pausePartition(p)} />
        )}
        {p.state === "halted" && <ActionButton label="Retry" of={name} action={() => actions.retryPartition(p)} />}
        <ActionButton label="Reset" of={name} action={() => actions.resetPartition(p)} />
        {can.workers && <ActionButton label="Move" of={name} action={() => actions.movePartition(p, ready)} />}
      </span>
    </details>
  );
}
