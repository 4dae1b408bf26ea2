// The failover view: the readiness of the route, the form that starts a cutover, and the reports of earlier cutovers.
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type ApiError, type List, type Route, type Status, clusterTimeoutMs, now, post, session } from "./api";
import { retire } from "./actions";
import { Badge, Panel, Placeholder, Stat } from "./components";
import { type CutoverRequest, type Kind, type Plan, type Promotion, type Readiness, save, saveStranded } from "./cutover";
import { ActionButton } from "./dialog";
import { clock, exact, firstNames, plural, records, recoveryPoint } from "./format";
import { ConditionLine, headline, sourceIsDown } from "./health";
import { Login } from "./login";
import { Explained, PlanOffsets, PlanSummary, Table, exactGroups, planTitle } from "./plan";
import { usePoll } from "./polling";
import { type ViewLocation, routeLink } from "./router";

const readinessPollMs = 10_000; // every request makes the leader read both clusters

const kinds: Record<Kind, { verb: string; forced: string; effect: string }> = {
  promote: {
    verb: "Promote",
    forced: "a group is active or not synced",
    effect: "A planned cutover. It waits until the clients have stopped and the target has every record, and then stops mirroring.",
  },
  failover: {
    verb: "Fail over",
    forced: "the source is reachable",
    effect: "A cutover after the loss of the source. Records that were not mirrored yet stay on the source.",
  },
  failback: {
    verb: "Fail back",
    forced: "the old source is written or records are lost",
    effect: "Mirrors promoted topics back to the old source, starting at the cutover offsets. Clients stay where they are.",
  },
};

const reportLink = (id: string): string => "#/failover?id=" + encodeURIComponent(id);

export function Failover({ status, loc }: { status: Status; loc: ViewLocation }): JSX.Element {
  if (status.role === "worker") return <p class="quiet">This is one worker of a deployment. Open a controller's web UI to promote or fail over.</p>;
  const id = loc.query.get("id");
  if (id) return <Report key={id} id={id} />;
  return (
    <>
      <ReadinessPanel route={status.route} />
      <CutoverForm route={status.route} />
      <Promotions route={status.route.name} />
      <History />
    </>
  );
}

const verdicts = {
  ready: "Everything on the source is covered, or is ignored by the configuration.",
  "ready with limits": "No record would be lost or skipped beyond the recovery point. The items below need attention.",
  "not ready": "A failover would lose or skip more than the recovery point shows, or lock applications out, or the mirror cannot tell.",
};

function ReadinessPanel({ route }: { route: Route }): JSX.Element {
  const { data: r, error } = usePoll<Readiness>(route.promoted || route.partial ? null : "readiness", readinessPollMs, clusterTimeoutMs);
  if (route.promoted || route.failover === "") {
    return (
      <Panel title="Nothing to fail over" id="readiness">
        <p class="quiet">All topics are promoted, so this route no longer copies them.</p>
      </Panel>
    );
  }
  const outage = sourceIsDown(route);
  const items = route.conditions.filter((c) => c.failover);
  return (
    <Panel title={outage ? "If you fail over now" : "If the source were lost now"} id="readiness" aside={<Badge state={route.failover} />}>
      <p class="outcome">{!route.failover_possible ? "A failover would not succeed now." : outage && "A failover would succeed now."}</p>
      <p>{verdicts[route.failover]}</p>
      <dl class="stats">
        <Stat name="Recovery point" value={recoveryPoint(route.recovery_point_seconds)} />
        <Stat name="Not on the target" value={records(r?.recovery_point_records ?? -1)} />
        <Stat name="Consumer groups" value={!r ? "unknown" : r.group_sync ? exactGroups(r.totals) : "sync is off"} />
        <Stat name="Config and ACL differences" value={exact(r?.differences?.length ?? -1)} />
        {outage && <Stat name="Inventory last read" value={r?.inventory_read_at ? clock(r.inventory_read_at, new Date(now())) : "unknown"} />}
      </dl>
      <ul class="problems">
        {items.map((c) => (
          <ConditionLine key={c.code + c.scope} of={c} route={route.name} badge={c.failover!} remedy={c !== headline(route)} />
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
        <p>This action requires the API token.</p>
        <Login rejected={failed.error.sentToken} />
      </div>
    ) : (
      <p class="error-text" role="alert">
        {failed?.error.message}
      </p>
    );
  return { busy, run, problem };
}

function CutoverForm({ route }: { route: Route }): JSX.Element {
  // The action follows the state of the route only until the operator has used the form.
  const [chosen, setKind] = useState<Kind>();
  const kind = chosen ?? (route.promoted ? "failback" : sourceIsDown(route) ? "failover" : "promote");
  // The request is kept with its plan, so that the confirmation starts exactly the cutover that is shown.
  const [shown, setShown] = useState<{ request: CutoverRequest; plan: Plan }>();
  const { busy, run, problem } = useRequest();
  const send = (request: CutoverRequest, dryRun: boolean): void =>
    run(async () => {
      const plan = await post<Plan>("cutovers", { ...request, dry_run: dryRun });
      if (plan.state === "planned") setShown({ request, plan });
      else location.hash = reportLink(plan.id);
    });
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    setKind(kind);
    const form = new FormData(event.target as HTMLFormElement);
    const pattern = String(form.get("topics")).trim();
    send({ kind, topics: pattern ? [pattern] : [], timeout_seconds: Number(form.get("timeout")), force: form.has("force") }, true);
  };
  return (
    <Panel title="Start a cutover" id="cutover">
      <form onSubmit={submit} onInput={() => setShown(undefined)}>
        <fieldset class="filter" disabled={busy}>
          <label>
            Action{" "}
            <select value={kind} onInput={(e) => setKind(e.currentTarget.value as Kind)}>
              {Object.entries(kinds).map(([value, { verb }]) => (
                <option key={value} value={value}>
                  {verb}
                </option>
              ))}
            </select>
          </label>
          <label>
            Topics <input name="topics" placeholder="regex; empty for all" autocomplete="off" spellcheck={false} />
          </label>
          <label>
            Timeout in seconds <input name="timeout" type="number" min="1" max="86400" defaultValue="300" required />
          </label>
          <label key={kind}>
            <input name="force" type="checkbox" /> Force, although {kinds[kind].forced}
          </label>
          <button type="submit">Show the plan</button>
        </fieldset>
        <p class="quiet">{busy ? "Checking both clusters…" : kinds[kind].effect}</p>
      </form>
      {shown && (
        <section aria-label="Plan">
          <h3>Plan: {planTitle(shown.plan)}</h3>
          <PlanSummary of={shown.plan} />
          <div class="buttons">
            <button type="button" onClick={() => setShown(undefined)}>
              Cancel
            </button>
            <button
              type="button"
              class="destructive"
              disabled={busy || Boolean(shown.plan.blockers?.length)}
              onClick={() => send(shown.request, false)}
            >
              {kinds[shown.plan.kind].verb} {plural(shown.plan.totals.topics, "topic")}
            </button>
          </div>
        </section>
      )}
      {problem}
      {shown && <PlanOffsets of={shown.plan} />}
    </Panel>
  );
}

function Promotions({ route }: { route: string }): JSX.Element | null {
  const { data } = usePoll<List<Promotion>>("promotions?limit=1000", readinessPollMs);
  const { busy, run, problem } = useRequest();
  if (!data?.items.length) return null;
  const download = (p: Promotion): void =>
    run(async () => {
      const deleted = await saveStranded(p);
      if (deleted > 0) throw new Error(`The export is incomplete: the old source has already deleted ${plural(deleted, "offset")} of the stranded tail.`);
    });
  const rows = data.items.map((p) => [
    p.topic,
    `${p.kind}, ${clock(p.at, new Date(now()))}`,
    p.reverse_route ? <a {...routeLink(p.reverse_route, "#/failover")}>{p.reverse_route}</a> : p.retired ? "none; retired" : "none",
    <>
      {p.stranded < 0 ? "unknown" : plural(p.stranded, "offset")}{" "}
      {p.stranded > 0 && (
        <button type="button" disabled={busy} aria-label={"Export " + p.topic} onClick={() => download(p)}>
          Export
        </button>
      )}
    </>,
  ]);
  return (
    <Panel title="Promoted topics" id="promotions" aside={data.items.some((p) => !p.retired && !p.reverse_route) && <ActionButton label="Retire" action={() => retire(route)} />}>
      <Table head={["Topic", "Cutover", "Reverse route", "Stranded on the source"]} rows={rows} />
      {data.next && <p class="quiet">Only the first {plural(rows.length, "topic")} are listed.</p>}
      {problem}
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

function Report({ id }: { id: string }): JSX.Element {
  const [finished, setFinished] = useState<Plan>();
  const path = "cutovers/" + encodeURIComponent(id);
  const { data, error } = usePoll<Plan>(finished ? null : path, 1000);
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
          description: "The topics continue to be mirrored. A cutover cannot be canceled after it has changed something.",
          verb: "Stop waiting",
          method: "POST",
          path: path + "/cancel",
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
        <Badge state={p.state} /> <Outcome of={p} />
      </p>
      <PlanSummary of={p} />
      {p.state === "done" && <PlanOffsets of={p} />}
    </Panel>
  );
}

function Outcome({ of: p }: { of: Plan }): JSX.Element {
  if (p.state === "running") return <>The {p.kind} continues if you close this page.</>;
  if (p.state !== "done") return <>{p.blockers?.length ? "Nothing was changed. The reasons are listed below." : p.reason}</>;
  if (p.kind !== "failback") return <>The topics are no longer mirrored. Start their consumers and producers on {p.target}.</>;
  return (
    <>
      To move the clients back to {p.source}, stop them and promote the route <a {...routeLink(p.reverse_route ?? "", "#/failover")}>{p.reverse_route}</a>.
    </>
  );
}
