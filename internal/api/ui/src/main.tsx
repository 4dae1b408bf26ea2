// The application shell: header, health banner, footer, and the view that the URL selects.
import type { JSX } from "preact";
import { render } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { ActionDialog } from "./dialog";
import type { List, Status, Worker } from "./api";
import { Events } from "./events";
import { duration, plural } from "./format";
import { Group, Groups } from "./groups";
import { type PollResult, useEvents, usePoll, useStatus } from "./polling";
import { Login } from "./login";
import { Overview } from "./overview";
import { clusters } from "./diagram";
import { Placeholder, attentionStates } from "./components";
import { type ViewLocation, useLocation } from "./router";
import "./style.css";
import { Sync } from "./sync";
import { Topic } from "./topic";
import { Topics } from "./topics";
import { now } from "./api";
import { Workers } from "./workers";

const views: [string, string][] = [
  ["", "Overview"],
  ["topics", "Topics"],
  ["groups", "Groups"],
  ["sync", "Sync"],
  ["events", "Events"],
  ["workers", "Workers"],
];

function Page(): JSX.Element {
  const loc = useLocation();
  const { data: status, error, since } = useStatus();
  const locked = error?.status === 401;
  const view = loc.path[0] ?? "";
  const title = loc.path[1] ?? views.find(([path]) => path === view)?.[1] ?? "Not found";
  const heading = useRef<HTMLHeadingElement>(null);
  const first = useRef(true);
  const [source, target] = status ? clusters(status.route.name) : ["", ""];
  useEffect(() => {
    document.title = `${title} · ${status ? `${source} → ${target} · ` : ""}Causeway`;
  }, [title, source, target]);
  useEffect(() => {
    if (!first.current) heading.current?.focus(); // makes screen readers announce the new view
    first.current = false;
  }, [title]);
  return (
    <>
      <a class="skip" href="#main" onClick={(e) => (e.preventDefault(), heading.current?.focus())}>
        Skip to content
      </a>
      <header class="top">
        <strong class="brand">Causeway</strong>
        {status && (
          <span class="route" title={status.route.name}>
            {source} → {target}
          </span>
        )}
        <nav aria-label="Views">
          {views.map(([path, name]) => (
            <a key={path} href={"#/" + path} aria-current={view === path ? "page" : undefined}>
              {name}
            </a>
          ))}
        </nav>
      </header>
      <main id="main">
        {locked ? (
          <p>Enter the API token to view this mirror.</p>
        ) : (
          <HealthBanner status={status} loadError={error ? `${error.message}; last updated ${duration((now() - since) / 1000)} ago` : ""} />
        )}
        <h1 ref={heading} tabIndex={-1} class={loc.path.length > 1 ? undefined : "visually-hidden"}>
          {title}
        </h1>
        {locked ? <Login rejected={error.sentToken} /> : status ? <View status={status} loc={loc} /> : <Placeholder error={undefined} />}
      </main>
      <footer>
        <a href="../api/v1/openapi.yaml">API</a> <a href="../metrics">Metrics</a> <a href="../readyz">Readiness</a> <a href="licenses.txt">Third-party licenses</a>
        {status && (
          <span>
            {status.role} {status.version}
          </span>
        )}
      </footer>
      <ActionDialog />
    </>
  );
}

/** A one-line summary of the route's health. It appears on every view. */
function HealthBanner({ status, loadError }: { status: Status | undefined; loadError: string }): JSX.Element {
  const [kind, text] = loadError ? ["bad", "Status unavailable: " + loadError + "."] : status ? healthSummary(status) : ["pending", "Loading…"];
  return (
    <div class={"health " + kind} role="status">
      <span aria-hidden="true">{{ good: "✓", bad: "✕", pending: "…", warn: "!" }[kind]}</span> {text}
    </div>
  );
}

function healthSummary(s: Status): [string, string] {
  const { route } = s;
  const total = Object.values(route.partitions).reduce((a, b) => a + b, 0);
  const reason = route.reason ? ": " + route.reason : "";
  if (route.state === "halted" || route.state === "degraded" || route.state === "stopped" || route.state === "suspended") return ["bad", `The route is ${route.state}${reason}.`];
  const problems = attentionStates.filter((t) => route.partitions[t]).map((t) => `${route.partitions[t]} ${t}`);
  if (problems.length > 0) return [route.partitions.halted ? "bad" : "warn", `Partitions need attention: ${problems.join(", ")} (of ${total}).`];
  if (route.state !== "mirroring") return ["pending", `The route is ${route.state}${reason}.`];
  if (route.warnings.length > 0) return ["warn", `The route has ${plural(route.warnings.length, "warning")}.`];
  const waiting = (route.partitions.starting ?? 0) + (route.partitions.stopped ?? 0);
  if (waiting > 0) return ["pending", `${waiting} of ${plural(total, "partition")} not running yet.`];
  const paused = route.partitions.paused ?? 0;
  if (paused > 0) return ["warn", `${paused} of ${plural(total, "partition")} paused by an operator. No other problems.`];
  return ["good", `Healthy: ${plural(total, "partition")}.`];
}

function View({ status, loc }: { status: Status; loc: ViewLocation }): JSX.Element {
  const workers = useWorkers(status);
  const events = useEvents();
  const [view = "", name] = loc.path;
  if (view === "") return <Overview status={status} events={events} workers={workers.data ?? []} />;
  if (view === "topics" && name !== undefined) return <Topic key={name} name={name} status={status} workers={workers.data ?? []} loc={loc} />;
  if (view === "topics") return <Topics status={status} loc={loc} />;
  if (view === "groups" && name !== undefined) return <Group key={name} name={name} />;
  if (view === "groups") return <Groups status={status} loc={loc} />;
  if (view === "sync") return <Sync status={status} loc={loc} />;
  if (view === "events") return <Events events={events} loc={loc} />;
  if (view === "workers") return <Workers status={status} workers={workers} events={events} />;
  return <p>This page does not exist.</p>;
}

/** Returns the cluster's workers on a controller. A worker or standalone process returns only itself. */
function useWorkers(status: Status): PollResult<Worker[]> {
  const { data, error } = usePoll<List<Worker>>(status.role === "controller" ? "workers?limit=1000" : null);
  if (status.role === "controller") return { data: data?.items, error };
  const { route, leader } = status;
  const partitions = Object.values(route.partitions).reduce((a, b) => a + b, 0);
  const thisProcess: Worker = { id: leader, state: "active", partitions, records_per_second: route.records_per_second, bytes_per_second: route.bytes_per_second };
  return { data: [thisProcess], error: undefined };
}

render(<Page />, document.getElementById("app")!);
