// Shows a cutover: first its plan, then its progress, and finally its report.
import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import { selectedRoute } from "./api";
import { Badge, Pager, Stat, WithCode } from "./components";
import type { Client, Finding, Options, Plan, Totals } from "./cutover";
import { exact, firstNames, plural } from "./format";
import { ConditionLine } from "./health";

const pageSize = 25;

export const promotes = (o: Options): boolean => o.kind === "promote" || o.kind === "failover";

/** Returns a title such as "Promote from sjc1 to dca1". */
export function planTitle(p: Plan): string {
  return {
    promote: `Promote from ${p.source} to ${p.target}${p.reverse ? ", and reverse" : ""}`,
    failover: `Failover from ${p.source} to ${p.target}`,
    failback: `${p.rebuild ? "Rebuild" : "Failback"} from ${p.target} to ${p.source}`,
    rebuild: `Rebuild from ${p.source} to ${p.target}`,
    undo: `Undo the move to ${p.target}`,
    retire: `Retire the topics on ${p.source}`,
  }[p.kind];
}

export function exactGroups(t: Totals): string {
  if (t.groups < 0) return "unknown";
  return t.groups === 0 ? "none" : `${exact(t.exact_groups)} of ${exact(t.groups)} exact`;
}

/** Describes what the target lacks besides the missing offsets. */
export const notCounted = (t?: Totals): string | undefined => t?.not_counted && `not counting ${t.not_counted.join(", ")}`;

/** Shows the totals, the steps, the blockers, the warnings and the clients that move. */
export function PlanSummary({ of: p }: { of: Plan }): JSX.Element {
  const { totals } = p;
  const atLeast = totals.missing_at_least > 0 ? `at least ${plural(totals.missing_at_least, "offset")}` : undefined;
  return (
    <>
      <dl class="stats">
        <Stat name="Topics" value={exact(totals.topics)} note={firstNames(p.topics)} />
        {p.kind !== "rebuild" && <Stat name="Partitions" value={exact(totals.partitions)} />}
        {promotes(p) && <Stat name="Consumer groups" value={exactGroups(totals)} />}
        {p.gateways?.[0] && <Stat name="Gateways" value={exact(p.gateways.length)} note={firstNames(p.gateways)} />}
        {totals.groups > 0 && <Stat name="Records that groups skip" value={exact(totals.skips)} />}
        {totals.groups > 0 && <Stat name="Records that groups repeat" value={exact(totals.repeats)} />}
        {p.kind !== "rebuild" && (
          <Stat
            name={!promotes(p) ? `Not mirrored from ${p.source}` : p.kind === "promote" && p.state !== "done" && !totals.in_gaps ? "Lag" : `Missing on ${p.target}`}
            value={totals.missing < 0 ? "unknown" : plural(totals.missing, "offset")}
            note={totals.missing < 0 ? atLeast : notCounted(totals)}
          />
        )}
        {p.state !== "planned" && p.remaining?.[0] && <Stat name="Remaining topics" value={exact(p.remaining.length)} note={firstNames(p.remaining)} />}
      </dl>
      <Table head={["Topic", "Action", "Reason"]} rows={(p.decisions ?? []).map((d) => [d.topic, d.action, d.reason])} />
      <ol class="steps">
        {p.steps.map((s) => (
          <li key={s.name}>
            <Badge state={s.state} /> {s.description}
            {s.detail && !p.blockers?.length && <small class="reason">{s.detail}</small>}
          </li>
        ))}
      </ol>
      <Findings of={p.blockers} state={p.state === "running" ? "waiting" : "blocked"} />
      <Findings of={p.warnings} state="warning" />
      {(p.state === "planned" || p.state === "done") && (
        <Table title="Clients of the gateways" head={[...clientHead, "Outcome"]} rows={(p.clients ?? []).map((c) => [...clientCells(c), <Explained state={c.outcome ?? "unknown"} reason={c.detail} />])} />
      )}
    </>
  );
}

/** Shows the response to a request that has changed nothing. */
export function Unchanged({ of: p }: { of: Plan }): JSX.Element {
  const result = promotes(p) ? `Already on ${p.target}` : `The ${p.kind} is already done for`;
  const mayLackRecords = promotes(p) && p.totals.partitions > 0 && p.totals.missing !== 0;
  return (
    <>
      <p role="status" class="outcome">
        Nothing was changed. {result}: {firstNames(p.topics)}. {mayLackRecords && `Cluster ${p.target} may lack records; see the known gaps. `}
        <WithCode text={p.next} />
      </p>
      <Findings of={p.warnings} state="warning" />
    </>
  );
}

export const clientHead = ["Client", "Host", "User", "Produces", "Consumes", "Groups"];

export function clientCells(c: Client): ComponentChildren[] {
  const groups = new Set([...(c.members ?? []).map((m) => m.group), ...(c.commits ?? [])]);
  const name = [c.client_id || "–", <small class="reason">{c.software}</small>];
  const lists = [c.produces, c.consumes, [...groups]].map((names) => firstNames(names ?? []) || "–");
  return [name, c.host, c.user || c.mechanism || "–", ...lists];
}

function Findings({ of, state }: { of: Finding[] | null; state: string }): JSX.Element | null {
  if (!of?.length) return null;
  return (
    <ul class="problems">
      {of.map((c) => (
        <ConditionLine key={c.code + c.message} of={c} route={selectedRoute()} badge={state} remedy />
      ))}
    </ul>
  );
}

/** Shows the cutover offsets of the partitions, and where the groups resume. */
export function PlanOffsets({ of: p }: { of: Plan }): JSX.Element {
  const partitions = (p.partitions ?? []).map((o) => [
    `${o.topic}-${o.partition}`,
    exact(o.source_offset),
    o.target_partition < 0 ? "unknown" : `${o.target_topic}-${o.target_partition}`,
    exact(o.target_offset),
    exact(o.missing),
  ]);
  const unique = (p.unique_records ?? []).map((r) => [`${r.topic}-${r.partition}`, exact(r.from), exact(r.to - 1), exact(r.records), r.code]);
  const groups = (p.groups ?? []).flatMap((g) =>
    g.partitions?.length
      ? g.partitions.map((o) => [g.group, `${o.topic}-${o.partition}`, exact(o.source_offset), exact(o.target_offset), exact(o.skips), exact(o.repeats), <Explained state={o.state} reason={o.reason} />])
      : [[g.group, "–", "–", "–", exact(g.skips), exact(g.repeats), <Explained state={g.state} reason={g.reason} />]],
  );
  return (
    <>
      <Table title="Cutover offsets" head={[`On ${p.source}`, `Offset on ${p.source}`, `On ${p.target}`, `Offset on ${p.target}`, promotes(p) ? "Missing" : "Not mirrored"]} rows={partitions} />
      <Table title={`Records that only ${p.kind === "rebuild" || p.kind === "undo" ? p.target : p.source} has`} head={["Partition", "First offset", "Last offset", "Records", "Code"]} rows={unique} />
      <Table title="Consumer groups" head={["Group", "Partition", `Offset on ${p.source}`, `Resumes on ${p.target} at`, "Skips", "Repeats", "State"]} rows={groups} />
    </>
  );
}

export function Explained({ state, reason }: { state: string; reason: string | undefined }): JSX.Element {
  return (
    <>
      <Badge state={state} />
      {reason && <small class="reason">{reason}</small>}
    </>
  );
}

/** A table that is paged in the browser. It shows nothing if there are no rows. */
export function Table({ title, head, rows }: { title?: string; head: string[]; rows: ComponentChildren[][] }): JSX.Element | null {
  const [wanted, setPage] = useState(0);
  if (rows.length === 0) return null;
  const last = Math.ceil(rows.length / pageSize) - 1;
  const page = Math.min(wanted, last);
  return (
    <>
      {title && <h3>{title}</h3>}
      <div class="scroll">
        <table class="wide">
          <thead>
            <tr>
              {head.map((name) => (
                <th key={name} scope="col">
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.slice(page * pageSize, (page + 1) * pageSize).map((cells) => (
              <tr>{cells.map((cell, i) => (i === 0 ? <th scope="row">{cell}</th> : <td data-label={head[i]}>{cell}</td>))}</tr>
            ))}
          </tbody>
        </table>
      </div>
      <Pager back={page > 0} next={page < last} onBack={() => setPage(page - 1)} onNext={() => setPage(page + 1)} />
    </>
  );
}
