// The details of a cutover: its steps, findings, clients, topics, partitions and groups.
import type { ComponentChildren, JSX } from "preact";
import { useMemo } from "preact/hooks";
import type { Reason, RouteKey, Schemas } from "./api";
import { Badge } from "./components";
import type { Client, Plan } from "./cutover";
import { exact, firstNames, partitionName, recoveryTime } from "./format";
import { ConditionLine } from "./health";
import type { Level } from "./summary";
import { Explained, SharedReasons, Table, sharedReasons } from "./table";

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

export function planLevel(p: Plan): Level {
  if (p.state === "running") return "pending";
  if (p.state === "canceled") return "ended";
  if (p.state === "failed" || p.state === "timed_out") return "bad";
  // If only a working source blocks a failover, the headline says that it would succeed.
  if (p.blockers?.length) return p.blockers.every((f) => f.code === ("source_reachable" satisfies Reason)) ? "warn" : "bad";
  const limited = p.state === "planned" && p.warnings?.length; // like a readiness with limits
  return limited || p.summary.exceptions?.length ? "warn" : "good";
}

export function PlanDetails({ of: p, route }: { of: Plan; route: RouteKey }): JSX.Element {
  const promotes = p.kind === "promote" || p.kind === "failover";
  const recoveryPoints = useMemo(() => Object.entries(p.recovery_points ?? {}), [p]);
  return (
    <>
      <h3>Steps</h3>
      <ol class="steps">
        {p.steps.map((s) => (
          <li key={s.name}>
            <Badge state={s.state} /> {s.description}
            {s.detail && !p.blockers?.length && <small class="reason">{s.detail}</small>}
          </li>
        ))}
      </ol>
      <ul class="problems">
        {p.blockers?.map((f) => <ConditionLine of={f} route={route} badge={p.state === "running" ? "waiting" : "blocked"} />)}
        {p.warnings?.map((f) => <ConditionLine of={f} route={route} badge={f.accepted ? "accepted" : "warning"} />)}
      </ul>
      <Table title="Topics" head={["Topic", "Action", "Reason"]} items={p.decisions} name={(d) => d.topic} cells={(d) => [d.topic, d.action, d.reason]} />
      <Table
        title="Recovery points"
        head={["Topic", `${p.target} has every record written before`]}
        items={recoveryPoints}
        name={([topic]) => topic}
        cells={([topic, time]) => [topic, recoveryTime(time)]}
      />
      <GroupTable title="Consumer groups" groups={p.groups} />
      <GroupOffsets of={p} />
      <Table
        title="Cutover offsets"
        head={[`On ${p.source}`, `Offset on ${p.source}`, `On ${p.target}`, `Offset on ${p.target}`, promotes ? "Missing" : "Not mirrored"]}
        items={p.partitions}
        name={partitionName}
        cells={(o) => [
          partitionName(o),
          exact(o.source_offset),
          o.target_partition < 0 ? "unknown" : `${o.target_topic}-${o.target_partition}`,
          exact(o.target_offset),
          exact(o.missing),
        ]}
      />
    </>
  );
}

/** Returns the cluster on which a rebuild, an undo or a failback deletes topics. */
export const standbyOf = (p: Plan): string => (p.kind === "rebuild" || p.kind === "undo" ? p.target : p.source);

/** Lists the records that a rebuild deletes. The confirmation covers exactly these, so they are never collapsed. */
export function UniqueRecords({ of: p }: { of: Plan }): JSX.Element {
  return (
    <Table
      title={`Records that only ${standbyOf(p)} has`}
      head={["Partition", "First offset", "Last offset", "Records", "Reason"]}
      items={p.unique_records}
      name={partitionName}
      cells={(r) => [partitionName(r), exact(r.from), exact(r.to - 1), exact(r.records), r.code]}
    />
  );
}

/** Lists what a switch does to each running client. */
export function PlanClients({ of: p }: { of: Plan }): JSX.Element | null {
  if (p.state !== "planned" && p.state !== "done") return null;
  const name = (c: Client): string => c.client_id || c.host;
  const shared = sharedReasons(p.clients ?? [], name, (c) => [c.detail]);
  return (
    <Table
      title="Clients of the gateways"
      head={[...clientHead, "Outcome"]}
      items={p.clients}
      name={name}
      cells={(c) => [...clientCells(c), <Explained state={c.outcome ?? "unknown"} reason={c.detail} shared={shared} />]}
    >
      <SharedReasons of={shared} unit="client" />
    </Table>
  );
}

export const clientHead = ["Client", "Host", "User", "Produces", "Consumes", "Groups"];

export function clientCells(c: Client): ComponentChildren[] {
  const groups = new Set([...(c.members ?? []).map((m) => m.group), ...(c.commits ?? [])]);
  const name = [c.client_id || "–", <small class="reason">{c.software}</small>];
  const lists = [c.produces, c.consumes, [...groups]].map((names) => firstNames(names ?? []) || "–");
  return [name, c.host, c.user || c.mechanism || "–", ...lists];
}

export function GroupTable({ title, groups }: { title: string; groups: Schemas["CutoverGroup"][] | undefined }): JSX.Element {
  const shared = useMemo(() => sharedReasons(groups ?? [], (g) => g.group, (g) => [g.reason]), [groups]);
  return (
    <Table
      title={title}
      head={["Group", "State", "Skips", "Repeats at most"]}
      items={groups}
      name={(g) => g.group}
      cells={(g) => [g.group, <Explained state={g.state} reason={g.reason} shared={shared} />, exact(g.skips), exact(g.repeats_at_most)]}
    >
      <SharedReasons of={shared} unit="group" />
    </Table>
  );
}

function GroupOffsets({ of: p }: { of: Plan }): JSX.Element {
  const rows = useMemo(() => (p.groups ?? []).flatMap((g) => (g.partitions ?? []).map((o) => ({ group: g.group, reasonOfGroup: g.reason, ...o }))), [p]);
  const name = (o: (typeof rows)[number]): string => `${o.group} ${partitionName(o)}`;
  // The table of the groups has the other reasons.
  const ownReason = (o: (typeof rows)[number]) => (o.reason === o.reasonOfGroup ? "" : o.reason);
  const shared = useMemo(() => sharedReasons(rows, name, (o) => [ownReason(o)]), [rows]);
  return (
    <Table
      title="Group offsets"
      head={["Group", "Partition", `Offset on ${p.source}`, `Resumes on ${p.target} at`, "Skips", "Repeats at most", "State"]}
      items={rows}
      name={name}
      cells={(o) => [
        o.group,
        partitionName(o),
        exact(o.source_offset),
        exact(o.target_offset),
        exact(o.skips),
        exact(o.repeats_at_most),
        <Explained state={o.state} reason={ownReason(o)} shared={shared} />,
      ]}
    >
      <SharedReasons of={shared} unit="offset" />
    </Table>
  );
}
