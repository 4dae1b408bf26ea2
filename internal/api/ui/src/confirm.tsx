// The dialog that shows the dry run of a cutover, lets the operator accept its risks, and starts it.
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { type Reason, type RouteInfo, post } from "./api";
import { Details } from "./components";
import { type CutoverRequest, type Plan, type Risk, reportLink } from "./cutover";
import { plural, sentence } from "./format";
import { Denial, useDenial, useRequest } from "./login";
import { PlanClients, PlanDetails, UniqueRecords, planLevel, standbyOf } from "./plan";
import { type ViewLocation, selectRoute } from "./router";
import { SummaryView } from "./summary";

/** A cutover that the operator has asked for. */
interface Proposal {
  info: RouteInfo;
  verb: string; // of the button that starts it
  request: CutoverRequest;
}

let open: (p: Proposal) => void = () => undefined;

/** Opens the dialog with the dry run of a cutover. */
export const propose = (p: Proposal): void => open(p);

/** Opens the dialog for a failover of the whole route. */
export function FailoverButton({ info, urgent }: { info: RouteInfo; urgent: boolean }): JSX.Element {
  const request: CutoverRequest = { kind: "failover", to: info.target };
  return (
    <button type="button" class={urgent ? "destructive" : undefined} onClick={() => propose({ info, verb: "Fail over", request })}>
      Fail over to {info.target}…
    </button>
  );
}

/** Render this component only once. A link in the dialog closes it. */
export function CutoverDialog({ loc }: { loc: ViewLocation }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const [proposal, setProposal] = useState<Proposal>();
  const close = (): void => dialog.current?.close();
  open = (p) => {
    setProposal(p);
    dialog.current?.showModal();
  };
  useEffect(close, [loc]);
  return (
    <dialog ref={dialog} class="cutover" aria-label="Plan" onClose={() => setProposal(undefined)}>
      {proposal && <Confirmation of={proposal} close={close} />}
    </dialog>
  );
}

/** Returns the request that starts a plan. A rebuild may delete exactly the records that the plan shows. */
function confirmed(request: CutoverRequest, plan: Plan): CutoverRequest {
  const mayRebuild = plan.kind === "rebuild" || plan.rebuild || request.accept?.includes("topic_rebuilt");
  return mayRebuild ? { ...request, discard: plan.unique_records ?? [] } : request;
}

/** Reports whether the comparison of the records of a dry run continues on the server. */
const isComparing = (plan: Plan): boolean => (plan.warnings ?? []).some((f) => f.code === ("comparing_records" satisfies Reason));

/** Reports whether a plan has a blocker that the accepted risks do not cover. They can be newer than its dry run. */
const isBlocked = (plan: Plan, accepted: Risk[]): boolean => (plan.blockers ?? []).some((f) => !f.risk || !accepted.includes(f.risk));

function Confirmation({ of: { info, verb, request }, close }: { of: Proposal; close: () => void }): JSX.Element {
  // The request is kept with its plan, so that the confirmation starts exactly the cutover that is shown.
  const [shown, setShown] = useState<{ request: CutoverRequest; plan: Plan }>();
  const [longComparison, setLongComparison] = useState(false);
  const closed = useRef(false);
  const { busy, run, problem } = useRequest();
  const denial = useDenial();
  const send = (sent: CutoverRequest, dryRun: boolean): void =>
    run(async () => {
      do {
        // The server chooses the direction, because the topics may have moved since the page was shown.
        const plan = await post<Plan>("cutovers?route=" + encodeURIComponent(info.name), { ...sent, dry_run: dryRun });
        if (plan.id && plan.state !== "planned" && !plan.unchanged) return selectRoute(info.key, reportLink(plan.id));
        setShown({ request: sent, plan });
        if (!dryRun || !isComparing(plan)) return;
        setLongComparison(true);
      } while (!closed.current); // each request waits for the comparison for a while
    });
  useEffect(() => {
    send(request, true);
    return () => void (closed.current = true);
  }, []);

  const plan = shown?.plan;
  const accepted = shown?.request.accept ?? [];
  const toggle = (risk: Risk): void => {
    const accept = accepted.includes(risk) ? accepted.filter((r) => r !== risk) : [...accepted, risk];
    // Another dry run would compare all records again. The server repeats its checks when the cutover starts.
    if (plan?.compared && longComparison) setShown({ request: { ...request, accept }, plan });
    else send({ ...request, accept }, true);
  };
  return (
    <>
      {plan && (
        <SummaryView of={plan.summary} level={planLevel(plan)} route={info.key}>
          <Risks of={plan} accepted={accepted} disabled={busy} toggle={toggle} />
          {plan.compared && longComparison && plan.summary.risks?.[0] && (
            <p class="quiet">The comparison took long, so the plan is not updated when you accept a risk.</p>
          )}
          <ExportCommand of={plan} />
          <UniqueRecords of={plan} />
          <PlanClients of={plan} />
          <Details>{() => <PlanDetails of={plan} route={info.key} />}</Details>
        </SummaryView>
      )}
      {problem}
      <Denial />
      <div class="buttons">
        <span class="quiet">{busy ? "Checking both clusters…" : plan && !plan.unchanged && "Nothing has been changed yet."}</span>
        <button type="button" onClick={close}>
          {plan?.unchanged ? "Close" : "Cancel"}
        </button>
        {shown && !shown.plan.unchanged && (
          <button
            type="button"
            class="destructive"
            disabled={busy || Boolean(denial) || isBlocked(shown.plan, accepted)}
            onClick={() => send(confirmed(shown.request, shown.plan), false)}
          >
            {verb} {plural(shown.plan.totals.topics, "topic")}
            {shown.plan.gateways?.[0] && " and move the clients"}
          </button>
        )}
      </div>
    </>
  );
}

/**
 * Shows how the CLI saves the records that a rebuild deletes. While a blocker protects them, the server names no next
 * command, and the remedy of the blocker has the export. That remedy disappears when the operator accepts the risk.
 */
function ExportCommand({ of: plan }: { of: Plan }): JSX.Element | null {
  const command = plan.summary.next?.find((step) => step.command)?.command;
  const rebuilds = plan.decisions?.some((d) => d.action === "rebuild");
  const mayDelete = plan.unique_records?.length || (rebuilds && !plan.compared);
  if (!command || !mayDelete) return null;
  return (
    <p>
      This dialog cannot export the records that only {standbyOf(plan)} has. To save them first, run this command instead:
      <br />
      <code class="command">{command} --export-stranded stranded.jsonl</code>
    </p>
  );
}

/** Shows one checkbox for each risk, with the findings that it covers. */
function Risks({ of: plan, accepted, disabled, toggle }: { of: Plan; accepted: Risk[]; disabled: boolean; toggle: (risk: Risk) => void }): JSX.Element | null {
  if (!plan.summary.risks?.length) return null;
  const findings = [...(plan.blockers ?? []), ...(plan.warnings ?? [])];
  return (
    <fieldset class="risks" disabled={disabled}>
      <legend>Risks that you can accept</legend>
      {plan.summary.risks.map(({ risk, consequence, destroys }) => (
        <div key={risk}>
          <label class={destroys ? "error-text" : undefined}>
            <input type="checkbox" checked={accepted.includes(risk)} onClick={(e) => (e.preventDefault(), toggle(risk))} /> Accept <code>{risk}</code>: {consequence}
          </label>
          <ul>{findings.map((f) => f.risk === risk && <li>{sentence(f.summary ?? f.condition)}</li>)}</ul>
        </div>
      ))}
    </fieldset>
  );
}
