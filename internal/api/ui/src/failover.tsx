// The failover view: the readiness of the route, the form that starts a cutover, the known gaps, and the reports of earlier cutovers.
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type List, type RouteInfo, clusterTimeoutMs } from "./api";
import { Badge, Details, Panel, Placeholder } from "./components";
import { FailoverButton, propose } from "./confirm";
import { type Gap, type Options, type Plan, type Promotion, type Readiness, reportLink, save, saveGaps } from "./cutover";
import { ActionButton } from "./dialog";
import { clock, exact, firstNames, plural, recoveryTime } from "./format";
import { ConditionLine, RouteSummary, hasStandby, sourceIsDown } from "./health";
import { useDenial, useRequest } from "./login";
import { GroupTable, PlanClients, PlanDetails, UniqueRecords, planLevel, planTitle } from "./plan";
import { refresh, usePoll } from "./polling";
import type { ViewLocation } from "./router";
import { type Level, SummaryView } from "./summary";
import { Explained, SharedReasons, Table, sharedReasons } from "./table";

const readinessPollMs = 10_000; // every request makes the leader read both clusters

/** Returns the cutovers that the form offers. */
const actionsOf = ({ source, target }: RouteInfo): Record<string, { options: Options; verb: string; effect: string }> => ({
  promote: {
    options: { kind: "promote", to: target },
    verb: "Promote",
    effect: `A planned cutover. Gateways move their running clients. It waits until all other clients have stopped and ${target} has every record, and then stops mirroring.`,
  },
  reverse: {
    options: { kind: "promote", to: target, reverse: true },
    verb: "Promote and reverse",
    effect: `A planned cutover to ${target}, after which ${source} is the standby. Gateways move their running clients.`,
  },
  failover: {
    options: { kind: "failover", to: target },
    verb: "Fail over",
    effect: `A cutover after the loss of ${source}. Records that were not mirrored yet stay there. Gateways move their running clients.`,
  },
  failback: {
    options: { kind: "failback" },
    verb: "Fail back",
    effect: `Mirrors promoted topics from ${target} to ${source}. The plan says for each topic whether it continues or is rebuilt. Clients stay where they are.`,
  },
  rebuild: {
    options: { kind: "rebuild" },
    verb: "Rebuild",
    effect: `Deletes the copy of the named topics on the standby, and copies them again. The plan lists the records that only the standby has; the CLI can export them.`,
  },
  "failback-rebuild": {
    options: { kind: "failback", rebuild: true },
    verb: "Fail back and rebuild",
    effect: `Deletes promoted topics on ${source}, and copies them from ${target} in full. The plan lists the records that only ${source} has; the CLI can export them.`,
  },
  undo: {
    options: { kind: "undo" },
    verb: "Undo",
    effect: `Resumes mirroring from ${source} to ${target}, if no application has written to ${target}. Clients stay where they are.`,
  },
  "undo-rebuild": {
    options: { kind: "undo", accept: ["topic_rebuilt"] },
    verb: "Undo and rebuild",
    effect: `Resumes mirroring from ${source} to ${target}. Deletes the topics that applications have written on ${target}, and copies them again. The plan lists the records that only ${target} has; the CLI can export them.`,
  },
  retire: {
    options: { kind: "retire" },
    verb: "Retire",
    effect: "Gives up the cluster that the clients have left, also as a standby, and accepts the known gaps. Clients stay where they are. No records are deleted.",
  },
});

export function Failover({ info, loc }: { info: RouteInfo; loc: ViewLocation }): JSX.Element {
  const { status } = info;
  if (status.role === "worker") {
    return (
      <>
        <RouteSummary info={info} />
        <p class="quiet">This is one worker of a deployment. Open a controller's web UI to promote or fail over.</p>
      </>
    );
  }
  const id = loc.query.get("id");
  if (id) return <Report key={id} id={id} info={info} />;
  return (
    <>
      {hasStandby(info) ? <ReadinessSummary info={info} /> : <RouteSummary info={info} />}
      <CutoverForm key={loc.query.get("action")} info={info} preselected={loc.query.get("action") ?? ""} />
      <Gaps route={info.name} />
      <Promotions info={info} />
      <History />
    </>
  );
}

const readinessLevels: Partial<Record<Readiness["failover"], Level>> = { ready: "good", "ready with limits": "warn", "not ready": "bad" };

/** Shows the summary of the route until the leader has read both clusters, which takes a while during an outage. */
function ReadinessSummary({ info }: { info: RouteInfo }): JSX.Element {
  const { route } = info.status;
  const { data: r, error } = usePoll<Readiness>("readiness", readinessPollMs, clusterTimeoutMs);
  useEffect(refresh, [route.state, route.failover]); // otherwise this page would lag behind the others
  const button = <FailoverButton info={info} urgent={sourceIsDown(route)} />;
  if (!r) {
    return (
      <>
        <RouteSummary info={info} actions={button} />
        {error && <p class="error-text">Failed to read the readiness: {error.message}</p>}
      </>
    );
  }
  return (
    <section aria-label="Readiness">
      <SummaryView of={r.summary} level={readinessLevels[r.failover] ?? "ended"} route={info.key} actions={button}>
        <Details>{() => <ReadinessDetails of={r} info={info} />}</Details>
      </SummaryView>
    </section>
  );
}

function ReadinessDetails({ of: r, info }: { of: Readiness; info: RouteInfo }): JSX.Element {
  const shared = sharedReasons(r.differences ?? [], (d) => d.description, (d) => [d.reason]);
  return (
    <>
      <ul class="problems">
        {r.problems.map((c) => (
          <ConditionLine key={c.code + c.scope} of={c} route={info.key} badge={c.failover!} />
        ))}
      </ul>
      <p>
        <a href="#/topics?sort=-recovery_point_seconds">The recovery point of each topic</a>
      </p>
      <GroupTable title="Groups that would not resume exactly" groups={r.groups} />
      <Table
        title="Config and ACL differences"
        head={["Difference", "Status"]}
        items={r.differences}
        name={(d) => d.description}
        cells={(d) => [d.description, <Explained state={d.status} reason={d.reason} shared={shared} />]}
      >
        <SharedReasons of={shared} unit="difference" />
      </Table>
    </>
  );
}

function CutoverForm({ info, preselected }: { info: RouteInfo; preselected: string }): JSX.Element {
  const { route } = info.status;
  const actions = actionsOf(info);
  // The action follows the state of the route only until the operator has used the form.
  const [chosen, choose] = useState(Object.hasOwn(actions, preselected) ? preselected : undefined);
  const name = chosen ?? (route.promoted ? "failback" : sourceIsDown(route) ? "failover" : "promote");
  const action = actions[name]!;
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    choose(name);
    const form = new FormData(event.target as HTMLFormElement);
    const pattern = String(form.get("topics")).trim();
    const request = { ...action.options, topics: pattern ? [pattern] : [], timeout_seconds: Number(form.get("timeout")) };
    propose({ info, verb: action.verb, request });
  };
  return (
    <Panel title="Start a cutover" id="cutover">
      <form onSubmit={submit}>
        <div class="filter">
          <label>
            Action{" "}
            <select value={name} onInput={(e) => choose(e.currentTarget.value)}>
              {Object.entries(actions).map(([value, { verb }]) => (
                <option key={value} value={value}>
                  {verb}
                </option>
              ))}
            </select>
          </label>
          <label>
            Topics <input name="topics" placeholder={name === "rebuild" ? "regex" : "regex; empty for all"} required={name === "rebuild"} autocomplete="off" spellcheck={false} />
          </label>
          <label>
            Timeout in seconds <input name="timeout" type="number" min="1" max="86400" defaultValue="300" required />
          </label>
          <button type="submit">Show the plan</button>
        </div>
        <p class="quiet">{action.effect}</p>
      </form>
    </Panel>
  );
}

function Gaps({ route }: { route: string }): JSX.Element | null {
  const { data, error } = usePoll<List<Gap>>("gaps?limit=1000", readinessPollMs, clusterTimeoutMs);
  const { busy, run, problem } = useRequest();
  const denial = useDenial();
  if (!error && !data?.items.length) return null;
  const gaps = data?.items ?? [];
  const open = gaps.filter((g) => !g.accepted && g.to >= 0);
  const download = (): void =>
    run(async () => {
      const deleted = await saveGaps(open);
      if (deleted > 0) throw new Error(`The export is incomplete: the records of ${plural(deleted, "offset")} have been deleted.`);
    });
  // The buttons would cover only the first page, and their result would look complete.
  const aside = open.length > 0 && !data?.next && (
    <span>
      <button type="button" disabled={busy || Boolean(denial)} title={denial} onClick={download}>
        Export {plural(open.length, "gap")}
      </button>{" "}
      <ActionButton
        label={"Accept " + plural(open.length, "gap")}
        action={() => ({
          title: "Accept " + plural(open.length, "gap"),
          description: "Consumer groups may then skip these records, and a rebuild may delete them. Export them first. You cannot undo this.",
          verb: "Accept",
          destructive: true,
          method: "POST",
          path: "gaps/accept",
          body: () => ({ gaps: open }),
          done: "The gaps are accepted.",
        })}
      />
    </span>
  );
  const cells = (g: Gap): string[] => [
    `${g.cluster_topic}-${g.partition}`,
    g.cluster,
    `${exact(g.from)} to ${g.to < 0 ? "unknown" : exact(g.to - 1)}`,
    g.kind + (g.inexact ? ", inexact" : ""),
    g.accepted ? clock(g.accepted) : "no",
  ];
  return (
    <Panel title="Known gaps" id="gaps" aside={aside}>
      {error && <p class="error-text">Failed to read the known gaps: {error.message}</p>}
      {data?.next && gaps.some((g) => g.to >= 0) && (
        <p>
          There are more than {plural(gaps.length, "gap")}. To save their records, run <code>causeway gaps export FILE --route {route}</code>. Then
          run <code>causeway gaps accept --route {route}</code>.
        </p>
      )}
      <Details title={`Details of ${data?.next ? "the first " : ""}${plural(gaps.length, "gap")}`}>
        {() => <Table head={["Partition", "Only on", "Offsets", "Kind", "Accepted"]} items={gaps} cells={cells} />}
      </Details>
      {problem}
    </Panel>
  );
}

function Promotions({ info }: { info: RouteInfo }): JSX.Element | null {
  const { data } = usePoll<List<Promotion>>("promotions?limit=1", readinessPollMs);
  if (!data?.items.length) return null;
  return (
    <Panel title="Promoted topics" id="promotions">
      <Details title="Details of each topic">{() => <PromotionTable info={info} />}</Details>
    </Panel>
  );
}

/** The list has the offsets of every partition, about 1 MB for 1,000 topics, so it is read only while it is shown. */
function PromotionTable({ info }: { info: RouteInfo }): JSX.Element {
  const { data, error } = usePoll<List<Promotion>>("promotions?limit=100000", readinessPollMs, clusterTimeoutMs);
  if (!data) return <Placeholder error={error} />;
  const cells = (p: Promotion): string[] => [
    p.topic,
    `${p.kind}, ${clock(p.at)}`,
    recoveryTime(p.recovery_point),
    p.failed_back ? "yes" : p.retired ? "no; retired" : "no",
    p.stranded < 0 ? "unknown" : plural(p.stranded, "offset"),
  ];
  const head = ["Topic", "Cutover", "Recovery point", "Mirrored back to " + info.source, "Not mirrored from " + info.source];
  return <Table head={head} items={data.items} name={(p) => p.topic} cells={cells} />;
}

function History(): JSX.Element | null {
  const { data } = usePoll<List<Plan>>("cutovers");
  if (!data?.items.length) return null;
  const cells = (p: Plan) => [<a href={reportLink(p.id)}>{planTitle(p)}</a>, <Badge state={p.state} />, p.started && clock(p.started), firstNames(p.topics)];
  return (
    <Panel title="Recent cutovers" id="cutovers">
      <Table head={["Cutover", "State", "Started", "Topics"]} items={[...data.items].reverse()} cells={cells} />
    </Panel>
  );
}

function Report({ id, info }: { id: string; info: RouteInfo }): JSX.Element {
  const [finished, setFinished] = useState<Plan>();
  const path = "cutovers/" + encodeURIComponent(id);
  const query = "?route=" + encodeURIComponent(info.name); // either direction can have the plan
  const { data, error } = usePoll<Plan>(finished ? null : path + query, 1000);
  useEffect(() => {
    if (data && data.state !== "running") setFinished(data);
  }, [data]);
  const p = finished ?? data;
  if (!p) return error ? <p class="error-text">Failed to read the progress: {error.message}. Retrying.</p> : <Placeholder error={undefined} />;
  const aside =
    p.state === "running" ? (
      <ActionButton
        label={"Cancel the " + p.kind}
        action={() => ({
          title: "Cancel the " + p.kind,
          description: "The cutover ends for the topics that it has not changed yet. It finishes the other topics.",
          verb: "Stop waiting",
          method: "POST",
          path: path + "/cancel" + query,
          done: `The ${p.kind} is canceled.`,
        })}
      />
    ) : (
      <button type="button" onClick={() => save(`${p.kind}-${p.id}.json`, [JSON.stringify(p, null, 2) + "\n"])}>
        Save the report
      </button>
    );
  // The headline of a running plan says what it waits for. The details have the remedies.
  const summary = p.state === "running" ? { headline: p.summary.headline } : p.summary;
  return (
    <section aria-label="Report">
      <SummaryView of={summary} level={planLevel(p)} route={info.key} actions={[<Badge state={p.state} />, aside]}>
        {p.state === "running" && <p class="quiet">The {p.kind} continues if you close this page.</p>}
        {p.gateways?.[0] && (
          <p>
            <a href="#/gateways">Show the gateways and their clients</a>
          </p>
        )}
        <Details>
          {() => (
            <>
              <PlanDetails of={p} route={info.key} />
              <UniqueRecords of={p} />
              <PlanClients of={p} />
            </>
          )}
        </Details>
      </SummaryView>
    </section>
  );
}
