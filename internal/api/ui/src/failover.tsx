// The failover view: the readiness of the route, the form that starts a cutover, the known gaps, and the reports of earlier cutovers.
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type ApiError, type List, type RouteInfo, clusterTimeoutMs, now, post, session } from "./api";
import { Badge, Panel, Placeholder, Stat, WithCode } from "./components";
import { type CutoverRequest, type Gap, type Options, type Plan, type Promotion, type Readiness, save, saveGaps } from "./cutover";
import { ActionButton } from "./dialog";
import { clock, exact, firstNames, plural, records, recoveryPoint } from "./format";
import { ConditionLine, headline, sourceIsDown } from "./health";
import { Denial, Login, useDenial } from "./login";
import { Explained, PlanOffsets, PlanSummary, Table, Unchanged, exactGroups, notCounted, planTitle } from "./plan";
import { usePoll } from "./polling";
import type { ViewLocation } from "./router";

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

/** Returns the request that starts a plan. A rebuild may delete exactly the records that the plan shows. */
function confirmed(request: CutoverRequest, plan: Plan): CutoverRequest {
  const mayRebuild = plan.kind === "rebuild" || plan.rebuild || request.accept?.includes("topic_rebuilt");
  return mayRebuild ? { ...request, discard: plan.unique_records ?? [] } : request;
}

const reportLink = (id: string): string => "#/failover?id=" + encodeURIComponent(id);

export function Failover({ info, loc }: { info: RouteInfo; loc: ViewLocation }): JSX.Element {
  const { status } = info;
  if (status.role === "worker") return <p class="quiet">This is one worker of a deployment. Open a controller's web UI to promote or fail over.</p>;
  const id = loc.query.get("id");
  if (id) return <Report key={id} id={id} route={info.name} />;
  return (
    <>
      <ReadinessPanel info={info} />
      <CutoverForm key={loc.query.get("action")} info={info} preselected={loc.query.get("action") ?? ""} />
      <Gaps />
      <Promotions info={info} />
      <History />
    </>
  );
}

const verdicts = {
  ready: "Everything on the source is covered, or is ignored by the configuration.",
  "ready with limits": "No record would be lost or skipped beyond the recovery point. The items below need attention.",
  "not ready": "A failover would lose or skip more than the recovery point shows, or lock applications out, or the mirror cannot tell.",
};

function ReadinessPanel({ info }: { info: RouteInfo }): JSX.Element {
  const { route } = info.status;
  const { data: r, error } = usePoll<Readiness>(route.promoted || route.partial || route.failover === "not assessed" ? null : "readiness", readinessPollMs, clusterTimeoutMs);
  if (route.promoted || route.failover === "") {
    return (
      <Panel title="Nothing to fail over" id="readiness">
        <p class="quiet">All topics are promoted, so this route no longer copies them.</p>
      </Panel>
    );
  }
  if (route.failover === "not assessed") {
    return (
      <Panel title="Nothing to fail over" id="readiness" aside={<Badge state={route.failover} />}>
        <p class="quiet">This direction has only copy-only topics, which have no readiness and no cutover.</p>
        <ul class="problems">
          {route.conditions
            .filter((c) => c.code === "copy_only")
            .map((c) => (
              <ConditionLine key={c.scope} of={c} route={route.key} badge={c.severity} remedy />
            ))}
        </ul>
      </Panel>
    );
  }
  const outage = sourceIsDown(route);
  const items = route.conditions.filter((c) => c.failover);
  return (
    <Panel title={outage ? "If you fail over now" : `If ${info.source} were lost now`} id="readiness" aside={<Badge state={route.failover} />}>
      <p class="outcome">{!route.failover_possible ? "A failover would not succeed now." : outage && "A failover would succeed now."}</p>
      {!!route.failover_blockers?.length && <p>Blockers: {route.failover_blockers.join(", ")}</p>}
      <p>{verdicts[route.failover]}</p>
      <dl class="stats">
        <Stat name="Recovery point" value={recoveryPoint(route.recovery_point_seconds)} />
        <Stat name={"Not on " + info.target} value={records(r?.recovery_point_records ?? -1)} note={notCounted(r?.totals)} />
        <Stat name="Consumer groups" value={!r ? "unknown" : r.group_sync ? exactGroups(r.totals) : "sync is off"} />
        <Stat name="Config and ACL differences" value={exact(r?.differences?.length ?? -1)} />
        {outage && <Stat name="Inventory last read" value={r?.inventory_read_at ? clock(r.inventory_read_at, new Date(now())) : "unknown"} />}
      </dl>
      <ul class="problems">
        {items.map((c) => (
          <ConditionLine key={c.code + c.scope} of={c} route={route.key} badge={c.failover!} remedy={c !== headline(route)} />
        ))}
      </ul>
      {error && <p class="error-text">Failed to read the groups and the differences: {error.message}</p>}
      <Table title="Groups that would not resume exactly" head={["Group", "State"]} rows={(r?.groups ?? []).map((g) => [g.group, <Explained state={g.state} reason={g.reason} />])} />
      <Table title="Differences" head={["Difference", "Status"]} rows={(r?.differences ?? []).map((d) => [d.description, <Explained state={d.status} reason={d.reason} />])} />
    </Panel>
  );
}

/** Runs one request at a time. `problem` shows its error, or the token prompt. */
function useRequest(): { busy: boolean; run: (request: () => Promise<void>) => void; problem: JSX.Element } {
  const [busy, setBusy] = useState(false);
  const [failed, setFailed] = useState<{ error: ApiError; request: () => Promise<void> }>();
  const run = (request: () => Promise<void>): void => {
    setBusy(true);
    setFailed(undefined);
    request()
      .catch((error: ApiError) => {
        if (error.status === 401) session.token = "";
        setFailed({ error, request });
      })
      .finally(() => setBusy(false));
  };
  const problem =
    failed?.error.status === 401 ? (
      <div onSubmit={() => run(failed.request)}>
        <p>This action requires an API token.</p>
        <Login rejected={failed.error.sentToken} />
      </div>
    ) : (
      <p class="error-text" role="alert">
        {failed?.error.message}
      </p>
    );
  return { busy, run, problem };
}

function CutoverForm({ info, preselected }: { info: RouteInfo; preselected: string }): JSX.Element {
  const { route } = info.status;
  const actions = actionsOf(info);
  // The action follows the state of the route only until the operator has used the form.
  const [chosen, choose] = useState(Object.hasOwn(actions, preselected) ? preselected : undefined);
  const name = chosen ?? (route.promoted ? "failback" : sourceIsDown(route) ? "failover" : "promote");
  const action = actions[name]!;
  // The request is kept with its plan, so that the confirmation starts exactly the cutover that is shown.
  const [shown, setShown] = useState<{ request: CutoverRequest; plan: Plan }>();
  const { busy, run, problem } = useRequest();
  const denial = useDenial();
  const send = (request: CutoverRequest, dryRun: boolean): void =>
    run(async () => {
      // The server chooses the direction, because the topics may have moved since the page was shown.
      const plan = await post<Plan>("cutovers?route=" + encodeURIComponent(info.name), { ...request, dry_run: dryRun });
      if (plan.id && plan.state !== "planned" && !plan.unchanged) location.hash = reportLink(plan.id);
      else setShown({ request, plan });
    });
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    choose(name);
    const form = new FormData(event.target as HTMLFormElement);
    const pattern = String(form.get("topics")).trim();
    send({ ...action.options, topics: pattern ? [pattern] : [], timeout_seconds: Number(form.get("timeout")), accept: action.options.accept ?? [] }, true);
  };
  // A warning is acceptable if the cutover would wait for it.
  const findings = [...(shown?.plan.blockers ?? []), ...(shown?.plan.warnings ?? [])];
  const acceptable = new Set(findings.filter((f) => f.acceptable && !shown?.request.accept?.includes(f.code)).map((f) => f.code));
  return (
    <Panel title="Start a cutover" id="cutover">
      <form onSubmit={submit} onInput={() => setShown(undefined)}>
        <fieldset class="filter" disabled={busy}>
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
        </fieldset>
        <p class="quiet">{busy ? "Checking both clusters…" : action.effect}</p>
      </form>
      {shown?.plan.unchanged && <Unchanged of={shown.plan} />}
      {shown && !shown.plan.unchanged && (
        <section aria-label="Plan">
          <h3>Plan: {planTitle(shown.plan)}</h3>
          <PlanSummary of={shown.plan} />
          <div class="buttons">
            <button type="button" onClick={() => setShown(undefined)}>
              Cancel
            </button>
            {[...acceptable].map((code) => (
              <button key={code} type="button" disabled={busy} onClick={() => send({ ...shown.request, accept: [...(shown.request.accept ?? []), code] }, true)}>
                Accept {code}
              </button>
            ))}
            <button
              type="button"
              class="destructive"
              disabled={busy || Boolean(denial) || Boolean(shown.plan.blockers?.length)}
              onClick={() => send(confirmed(shown.request, shown.plan), false)}
            >
              {action.verb} {plural(shown.plan.totals.topics, "topic")}
              {shown.plan.gateways?.[0] && " and move the clients"}
            </button>
          </div>
          <Denial />
        </section>
      )}
      {problem}
      {shown && <PlanOffsets of={shown.plan} />}
    </Panel>
  );
}

function Gaps(): JSX.Element | null {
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
  const aside = open.length > 0 && (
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
  const rows = gaps.map((g) => [
    `${g.cluster_topic}-${g.partition}`,
    g.cluster,
    `${exact(g.from)} to ${g.to < 0 ? "unknown" : exact(g.to - 1)}`,
    g.kind + (g.inexact ? ", inexact" : ""),
    g.accepted ? clock(g.accepted, new Date(now())) : "no",
  ]);
  return (
    <Panel title="Known gaps" id="gaps" aside={aside}>
      {error && <p class="error-text">Failed to read the known gaps: {error.message}</p>}
      <Table head={["Partition", "Only on", "Offsets", "Kind", "Accepted"]} rows={rows} />
      {data?.next && <p class="quiet">Only the first {plural(rows.length, "gap")} are listed.</p>}
      {problem}
    </Panel>
  );
}

function Promotions({ info }: { info: RouteInfo }): JSX.Element | null {
  const { data } = usePoll<List<Promotion>>("promotions?limit=1000", readinessPollMs);
  if (!data?.items.length) return null;
  const rows = data.items.map((p) => [
    p.topic,
    `${p.kind}, ${clock(p.at, new Date(now()))}`,
    p.failed_back ? "yes" : p.retired ? "no; retired" : "no",
    p.stranded < 0 ? "unknown" : plural(p.stranded, "offset"),
  ]);
  return (
    <Panel title="Promoted topics" id="promotions">
      <Table head={["Topic", "Cutover", "Mirrored back to " + info.source, "Not mirrored from " + info.source]} rows={rows} />
      {data.next && <p class="quiet">Only the first {plural(rows.length, "topic")} are listed.</p>}
    </Panel>
  );
}

function History(): JSX.Element | null {
  const { data } = usePoll<List<Plan>>("cutovers");
  if (!data?.items.length) return null;
  const rows = data.items.map((p) => [<a href={reportLink(p.id)}>{planTitle(p)}</a>, <Badge state={p.state} />, p.started && clock(p.started, new Date(now())), firstNames(p.topics)]);
  return (
    <Panel title="Recent cutovers" id="cutovers">
      <Table head={["Cutover", "State", "Started", "Topics"]} rows={rows.reverse()} />
    </Panel>
  );
}

function Report({ id, route }: { id: string; route: string }): JSX.Element {
  const [finished, setFinished] = useState<Plan>();
  const path = "cutovers/" + encodeURIComponent(id);
  const query = "?route=" + encodeURIComponent(route); // either direction can have the plan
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
  return (
    <Panel title={planTitle(p)} id="report" aside={aside}>
      <p role="status" class="outcome">
        <Badge state={p.state} /> <WithCode text={p.state === "running" ? `The ${p.kind} continues if you close this page.` : p.state === "done" ? p.next : p.reason} />
      </p>
      {p.state !== "done" && p.next && (
        <p>
          For the topics that are finished: <WithCode text={p.next} />
        </p>
      )}
      {p.gateways?.[0] && (
        <p>
          <a href="#/gateways">Show the gateways and their clients</a>
        </p>
      )}
      <PlanSummary of={p} />
      {(p.state === "done" || p.next) && <PlanOffsets of={p} />}
    </Panel>
  );
}
