// The consumer groups view: the sync state of each group, and the offsets of one group.
import type { JSX } from "preact";
import { type Schemas, now, type Status } from "./api";
import { Badge, Pager, Panel, Placeholder, Stat } from "./components";
import { ActionButton, type Action } from "./dialog";
import { duration, exact, partitionName } from "./format";
import { usePoll } from "./polling";
import { type ViewLocation, setQuery } from "./router";
import { RunbookLink } from "./runbook";
import { Explained, type Shared, SharedReasons, Table, sharedReasons } from "./table";
import { Filter, Header } from "./topics";

/** Sync states, most severe first. */
const states = ["failed", "skipped", "earlier", "exact"];

type GroupStatus = Schemas["Group"];
type GroupList = Schemas["GroupList"];
type GroupPartition = Schemas["GroupPartition"];
type Result = Pick<GroupStatus, "state" | "reason">;

const size = 50;
const shownTopics = 3;

const columns: [string, string?][] = [["Group", "group"], ["State", "-state"], ["Topics"], ["Exact partitions", "-partition_count"], ["Repeats at most"], ["Last sync", "last_sync"]];

const groupPath = (group: string): string => "groups/" + encodeURIComponent(group);
const since = (time: string | undefined): string => (time === undefined ? "–" : duration((now() - Date.parse(time)) / 1000) + " ago");

function StateCell({ of, shared }: { of: Result; shared: Shared }): JSX.Element {
  return (
    <td data-label="State" class="whole">
      <Badge state={of.state} /> {of.state === "failed" && <RunbookLink entry="sync_failed" />}
      {of.reason && !shared.has(of.reason) && <small class="reason">{of.reason}</small>}
    </td>
  );
}

export function Groups({ status, loc }: { status: Status; loc: ViewLocation }): JSX.Element {
  const filter = loc.query.get("filter") ?? "";
  const sort = loc.query.get("sort") ?? "-state";
  const pages = (loc.query.get("after") ?? "").split("\n").filter(Boolean); // cursors of the pages visited so far
  const query = new URLSearchParams({ limit: String(size), filter, sort, after: pages.at(-1) ?? "" });
  const { data, error } = usePoll<GroupList>(status.role === "worker" ? null : "groups?" + query.toString());
  if (status.role === "worker" || data?.sync.enabled === false) {
    return (
      <Panel title="Consumer groups" id="groups">
        <p class="quiet">
          {status.role === "worker"
            ? "This is one worker of a deployment. Open a controller's web UI to see the consumer groups."
            : "Consumer group sync is off. Set --groups or route.sync.groups.include, so that consumers can continue on the target."}
        </p>
      </Panel>
    );
  }
  if (status.route.promoted && !data?.items.length) {
    return (
      <Panel title="Consumer groups" id="groups">
        <p class="quiet">
          All topics are promoted, so no group is synced. The <a href="#/failover">report of the cutover</a> shows where each group resumes.
        </p>
      </Panel>
    );
  }
  return (
    <>
      <Panel title="Group sync" id="group-sync">
        {data ? <Summary of={data.sync} /> : <Placeholder error={error} />}
      </Panel>
      <Panel title="Consumer groups" id="groups">
        <Filter loc={loc} value={filter} states={states} />
        {data && data.items.length > 0 ? (
          <GroupTable groups={data.items} paged={pages.length > 0 || data.next !== ""} sort={sort} loc={loc} />
        ) : (
          <Placeholder error={error} empty={data && (filter ? "No groups match the filter." : noGroups(data))} />
        )}
        <Pager
          back={pages.length > 0}
          next={Boolean(data?.next)}
          onBack={() => setQuery(loc, { after: pages.slice(0, -1).join("\n") })}
          onNext={() => setQuery(loc, { after: [...pages, data!.next].join("\n") })}
        />
      </Panel>
    </>
  );
}

const noGroups = (list: GroupList): string =>
  list.sync.last_round && list.sync.problems.length === 0 ? "No selected group has committed offsets in a mirrored topic." : "No groups are known.";

function Summary({ of: sync }: { of: GroupList["sync"] }): JSX.Element {
  return (
    <>
      <span class="badges">{states.map((s) => (sync.states[s] ? <Badge key={s} state={s} n={sync.states[s]} /> : null))}</span>
      <dl class="stats">
        <Stat name="Sync age" value={duration(sync.age_seconds)} note="of the group that has waited longest" />
        <Stat name="Interval" value={duration(sync.interval_seconds)} />
      </dl>
      {sync.problems.length > 0 && (
        <ul class="problems">
          {sync.problems.map((problem) => (
            <li key={problem}>
              <Badge state="warning" /> <span class="reason">{problem}</span>
            </li>
          ))}
        </ul>
      )}
    </>
  );
}

function GroupTable({ groups, paged, sort, loc }: { groups: GroupStatus[]; paged: boolean; sort: string; loc: ViewLocation }): JSX.Element {
  const shared = sharedReasons(groups, (g) => g.group, (g) => [g.reason]);
  return (
    <div class="scroll">
      <SharedReasons of={shared} unit="group" paged={paged} />
      <table class="wide">
        <thead>
          <tr>
            {columns.map(([name, key]) => (
              <Header key={name} name={name} sorts={key} sort={sort} onSort={(to) => setQuery(loc, { sort: to, after: "" })} />
            ))}
          </tr>
        </thead>
        <tbody>
          {groups.map((g) => (
            <tr key={g.group}>
              <th scope="row" class="name">
                <a href={"#/" + groupPath(g.group)}>{g.group}</a>
              </th>
              <StateCell of={g} shared={shared} />
              <td data-label="Topics" class="name whole">
                {g.topics.slice(0, shownTopics).join(", ")}
                {g.topics.length > shownTopics && ` and ${g.topics.length - shownTopics} more`}
              </td>
              <td data-label="Exact partitions" class="number">
                {exact(g.exact_count)} of {exact(g.partition_count)}
              </td>
              <td data-label="Repeats at most" class="number">
                {exact(g.repeats_at_most)}
              </td>
              <td data-label="Last sync" class="number">
                {since(g.last_sync)}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

const forceSync = (group: string): Action => ({
  title: `Replace the target offsets of ${group}`,
  description:
    "The offsets that a consumer or another route has committed on the target are replaced with the translated source offsets. " +
    "The group may read records again. Nothing changes while the group has members on the target.",
  verb: "Replace",
  destructive: true,
  method: "POST",
  path: groupPath(group) + "/sync?force=true",
  done: "The sync has run. The table shows the result.",
});

export function Group({ name }: { name: string }): JSX.Element {
  const { data: group, error } = usePoll<GroupStatus>(groupPath(name));
  if (!group) return <Placeholder error={error} />;
  const partitions = group.partitions ?? [];
  const ownReason = (p: GroupPartition): string => (p.reason === group.reason ? "" : p.reason);
  const shared = sharedReasons(partitions, partitionName, (p) => [ownReason(p)]);
  return (
    <Panel title="Offsets" id="offsets" aside={<ActionButton label="Force sync" action={() => forceSync(name)} />}>
      <p>
        <Badge state={group.state} /> <span class="reason">{group.reason}</span> {group.state === "failed" && <RunbookLink entry="sync_failed" />}
      </p>
      {group.source_failure && group.source_failure.reason !== group.reason && <p class="quiet">The group cannot be read on the source: {group.source_failure.reason}</p>}
      <dl class="stats">
        <Stat name="Skips" value={exact(group.skips)} />
        <Stat name="Repeats at most" value={exact(group.repeats_at_most)} />
      </dl>
      <Table
        title="Partitions"
        head={["Partition", "Source offset", "Target offset", "Repeats at most", "State", "Last sync"]}
        items={partitions}
        name={partitionName}
        cells={(p) => [
          <PartitionNames of={p} />,
          exact(p.source_offset),
          p.target_offset < 0 ? "–" : exact(p.target_offset),
          exact(p.repeats_at_most),
          <Explained state={p.state} reason={ownReason(p)} shared={shared} />,
          since(p.last_sync),
        ]}
      >
        <SharedReasons of={shared} unit="partition" />
      </Table>
    </Panel>
  );
}

function PartitionNames({ of: p }: { of: GroupPartition }): JSX.Element {
  const target = `${p.target_topic}-${p.target_partition}`;
  return (
    <>
      {partitionName(p)}
      {p.target_partition >= 0 && target !== partitionName(p) && <small>→ {target}</small>}
    </>
  );
}
