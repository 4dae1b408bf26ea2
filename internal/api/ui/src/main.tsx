// The application shell: header, health banner, footer, and the view that the URL selects.
import type { JSX } from "preact";
import { render } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { ActionDialog } from "./dialog";
import type { ApiError, List, RouteInfo, RouteList, Status, Worker } from "./api";
import { Config } from "./config";
import { Events } from "./events";
import { Failover } from "./failover";
import { duration } from "./format";
import { type Health, HealthBanner, deploymentHealth, routeHealth, statusHealth } from "./health";
import { Group, Groups } from "./groups";
import { type PollResult, useEvents, usePoll, useStatus } from "./polling";
import { Login } from "./login";
import { Overview } from "./overview";
import { Panel, Placeholder } from "./components";
import { type ViewLocation, selectRoute, useLocation } from "./router";
import { RouteSelector, RouteTable, Routes } from "./routes";
import { Runbook } from "./runbook";
import "./style.css";
import { Sync } from "./sync";
import { Topic } from "./topic";
import { Topics } from "./topics";
import { now, selectedRoute } from "./api";
import { Workers } from "./workers";

const views: [string, string][] = [
  ["", "Routes"],
  ["overview", "Overview"],
  ["topics", "Topics"],
  ["groups", "Groups"],
  ["sync", "Sync"],
  ["failover", "Failover"],
  ["events", "Events"],
  ["workers", "Workers"],
  ["config", "Config"],
  ["runbook", "Runbook"],
];

function Page(): JSX.Element {
  const loc = useLocation();
  const view = loc.path[0] ?? "";
  const routes = usePoll<RouteList>("routes", 2000);
  const all = routes.data?.routes ?? [];
  // Select the only route by name. The views then keep showing that route when a second route is added.
  const only = all.length === 1 && (selectedRoute() === "" || view === "") ? all[0]!.name : undefined;
  useEffect(() => {
    if (only !== undefined && only !== selectedRoute()) selectRoute(only, location.hash, true);
  }, [only, loc]);
  const route = selectedRoute();
  const info = all.find((r) => r.name === route);
  const allRoutes = routes.data !== undefined && (route === "" || (view === "" && all.length !== 1));
  const polled = useStatus(allRoutes || (route === "" && !routes.error) ? null : route);
  const { data: status, error } = polled;
  const denied = [routes.error, error].find((e) => e?.status === 401);
  const title = loc.path[1] ?? views.find(([path]) => path === view)?.[1] ?? "Not found";
  const heading = useRef<HTMLHeadingElement>(null);
  const first = useRef(true);
  const subject = info && !allRoutes ? `${info.source} → ${info.target} · ` : "";
  useEffect(() => {
    document.title = `${title} · ${subject}Causeway`;
  }, [title, subject]);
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
        {all.length > 1 && view !== "" && <RouteSelector routes={all} loc={loc} />}
        {all.length === 1 && info && (
          <span class="route" title={info.name}>
            {info.source} → {info.target}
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
        {denied ? <p>Enter the API token to view this mirror.</p> : <HealthBanner of={allRoutes ? healthOfAll(routes) : healthOfOne(info, polled)} />}
        <h1 ref={heading} tabIndex={-1} class={loc.path.length > 1 ? undefined : "visually-hidden"}>
          {title}
        </h1>
        {view === "runbook" ? (
          <Runbook entry={loc.query.get("entry") ?? ""} />
        ) : denied ? (
          <Login rejected={denied.sentToken} />
        ) : (
          <>
            {view === "" && routes.data && <Routes list={routes.data} loc={loc} />}
            {view !== "" && allRoutes && only === undefined && (
              <Panel title="Select a route" id="select">
                <RouteTable routes={all} writable={false} view={location.hash} />
              </Panel>
            )}
            {!allRoutes && view === "config" && (route !== "" || routes.error) && <Config key={route} status={status} />}
            {!allRoutes && view !== "config" && (status ? <View key={route} status={status} info={info} loc={loc} /> : !error && <Placeholder error={undefined} />)}
          </>
        )}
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

function unavailable(error: ApiError, since?: number): Health {
  const age = since === undefined ? "" : `; last updated ${duration((now() - since) / 1000)} ago`;
  const alert = error.status === 0 ? "CausewayDown" : error.status === 503 ? "CausewayNoLeader" : undefined;
  return { level: "bad", text: `Status unavailable: ${error.message}${age}.`, alert };
}

const healthOfAll = ({ data, error }: PollResult<RouteList>): Health => (error ? unavailable(error) : deploymentHealth(data!));

/** Returns the health of the selected route. A route that failed to start has no status, so its error says less than its entry in the list. */
function healthOfOne(info: RouteInfo | undefined, { data, error, since }: ReturnType<typeof useStatus>): Health {
  if (info?.state === "failed" && error?.status !== 0) return routeHealth(info);
  if (error) return unavailable(error, data && since);
  return data ? statusHealth(data) : { level: "pending", text: "Loading…" };
}

function View({ status, info, loc }: { status: Status; info: RouteInfo | undefined; loc: ViewLocation }): JSX.Element {
  const workers = useWorkers(status);
  const events = useEvents();
  const [view = "", name] = loc.path;
  if (view === "" || view === "overview") return <Overview status={status} info={info} events={events} workers={workers.data ?? []} />;
  if (view === "topics" && name !== undefined) return <Topic key={name} name={name} status={status} workers={workers.data ?? []} loc={loc} />;
  if (view === "topics") return <Topics status={status} loc={loc} />;
  if (view === "groups" && name !== undefined) return <Group key={name} name={name} />;
  if (view === "groups") return <Groups status={status} loc={loc} />;
  if (view === "sync") return <Sync status={status} loc={loc} />;
  if (view === "failover") return <Failover status={status} loc={loc} />;
  if (view === "events") return <Events events={events} loc={loc} />;
  if (view === "workers") return <Workers status={status} workers={workers} events={events} />;
  return <p>This page does not exist.</p>;
}

/** Returns the deployment's workers on a controller. A worker returns only itself. */
function useWorkers(status: Status): PollResult<Worker[]> {
  const { data, error } = usePoll<List<Worker>>(status.role === "controller" ? "workers?limit=1000" : null);
  if (status.role === "controller") return { data: data?.items, error };
  const { route, leader } = status;
  const partitions = Object.values(route.partitions).reduce((a, b) => a + b, 0);
  const thisProcess: Worker = { id: leader, state: "active", partitions, records_per_second: route.records_per_second, bytes_per_second: route.bytes_per_second };
  return { data: [thisProcess], error: undefined };
}

render(<Page />, document.getElementById("app")!);
