// The sync view: the differences in topic configs and ACLs between the clusters, and what sync does about each.
import type { JSX } from "preact";
import { type Schemas, type Status, clusterTimeoutMs, now } from "./api";
import { Badge, Pager, Panel, Placeholder, Stat } from "./components";
import { duration } from "./format";
import { usePoll } from "./polling";
import { type ViewLocation, setQuery } from "./router";
import { RunbookLink } from "./runbook";
import { SharedReasons, sharedReasons } from "./table";

type Change = Schemas["SyncChange"];
type SyncState = Schemas["SyncState"];
type Plan = Schemas["SyncPlan"];

const size = 100;
const pollMs = 15_000; // every request makes the leader read both clusters

export function Sync({ status, loc }: { status: Status; loc: ViewLocation }): JSX.Element {
  const filter = loc.query.get("filter") ?? "";
  const pages = (loc.query.get("after") ?? "").split("\n").filter(Boolean); // cursors of the pages visited so far
  const query = new URLSearchParams({ limit: String(size), filter, sort: "status", after: pages.at(-1) ?? "" });
  const { data, error } = usePoll<Plan>(status.role === "worker" || status.route.promoted ? null : "sync/plan?" + query.toString(), pollMs, clusterTimeoutMs);
  if (status.role === "worker") return <p class="quiet">This is one worker of a deployment. Open a controller's web UI to see the sync plan.</p>;
  if (status.route.promoted) {
    return (
      <Panel title="Sync plan" id="sync">
        <p class="quiet">All topics are promoted, so their configs and ACLs are no longer synced.</p>
      </Panel>
    );
  }
  return (
    <Panel title="Sync plan" id="sync">
      {data && (
        <>
          <dl class="stats">
            <Stat name="Topic configs" value={summary(data.configs)} note={data.configs.enabled ? undefined : "route.sync.configs.enabled"} />
            <Stat name="ACLs" value={summary(data.acls)} note={data.acls.enabled ? undefined : "route.sync.acls.enabled"} />
          </dl>
          <ReadError name="Topic configs" of={data.configs} />
          <ReadError name="ACLs" of={data.acls} />
        </>
      )}
      <div class="filter">
        <label>
          Filter{" "}
          <input type="search" defaultValue={filter} placeholder="text, then Enter" onChange={(e) => setQuery(loc, { filter: e.currentTarget.value, after: "" }, true)} />
        </label>
      </div>
      {data && data.items.length > 0 ? <Changes plan={data} paged={pages.length > 0 || data.next !== ""} /> : <Placeholder error={error} empty={data ? noDifferences(data, filter) : "Comparing both clusters…"} />}
      <Pager
        back={pages.length > 0}
        next={Boolean(data?.next)}
        onBack={() => setQuery(loc, { after: pages.slice(0, -1).join("\n") })}
        onNext={() => setQuery(loc, { after: [...pages, data!.next].join("\n") })}
      />
    </Panel>
  );
}

/** Explains an empty list. It names only what was compared. */
function noDifferences(plan: Plan, filter: string): string {
  const compared = [!plan.configs.error && "topic configs", !plan.acls.error && "ACLs"].filter(Boolean).join(" and ");
  if (!compared) return "The differences are unknown.";
  return filter ? "No differences match the filter." : `No differences were found in the ${compared}.`;
}

function summary(s: SyncState): string {
  if (!s.enabled) return "sync is disabled";
  return s.last_sync ? `synced ${duration(Math.round((now() - Date.parse(s.last_sync)) / 1000))} ago` : "not synced yet";
}

function ReadError({ name, of }: { name: string; of: SyncState }): JSX.Element | null {
  if (!of.error) return null;
  return (
    <p class={of.enabled ? "error-text" : "quiet"}>
      {name} cannot be compared: {of.error} {of.enabled && <RunbookLink entry="sync_failed" />}
    </p>
  );
}

function Changes({ plan, paged }: { plan: Plan; paged: boolean }): JSX.Element {
  const reason = (c: Change): string => c.reason || (plan[c.kind].enabled ? "" : "applied if sync is enabled");
  // A shared reason starts with the status, which is all that its rows show.
  const explanation = (c: Change): string => reason(c) && `${c.status}: ${reason(c)}`;
  const shared = sharedReasons(plan.items, (c) => (c.kind === "acls" ? c.name : `${c.topic} ${c.name}`), (c) => [explanation(c)]);
  return (
    <div class="scroll">
      <SharedReasons of={shared} unit="change" paged={paged} />
      <table class="wide changes">
        <thead>
          <tr>
            {["On the target", "Change", "Status"].map((name) => (
              <th key={name} scope="col">
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {plan.items.map((c) => (
            <tr key={`${c.topic} ${c.name} ${c.action} ${c.desired}`}>
              <th scope="row">{c.kind === "acls" ? "ACL" : "Topic " + c.topic}</th>
              <td data-label="Change">{describe(c)}</td>
              <td data-label="Status">
                <Badge state={c.status} /> {c.status === "blocked" && <RunbookLink entry="sync_failed" />}
                {c.status === "held" && <RunbookLink entry="config_held" />}
                {!shared.has(explanation(c)) && <small class="reason">{reason(c)}</small>}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function describe(c: Change): string {
  if (c.kind === "acls") return `${c.action} ${c.name}`;
  return c.name === "*" ? "all configs" : `${c.name}: ${c.current || "unset"} → ${c.desired}`;
}
