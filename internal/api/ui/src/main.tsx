// The application shell: header, health banner, footer, and the view that the URL selects.
import type { JSX } from "preact";
import { render } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { ActionDialog } from "./dialog";
import type { RouteInfo, Status, Worker } from "./api";
import { CutoverDialog } from "./confirm";
import { Config } from "./config";
import { Events } from "./events";
import { Failover } from "./failover";
import { Gateways } from "./gateways";
import { DeploymentBanner, RouteBanner, RouteSummary, RoutesUnknown, UnknownBanner, hasStandby, partitionCount, sourceIsDown } from "./health";
import { Group, Groups } from "./groups";
import { type PollResult, useCaller, useRoutes, useWorkers } from "./polling";
import { Account, CallerContext, Denial, Login } from "./login";
import { Overview } from "./overview";
import { escapeRenderedText, printable } from "./printable";
import { Panel } from "./components";
import { type ViewLocation, selectRoute, useLocation } from "./router";
import { RouteSelector, RouteTable, RouteToolbar, Routes } from "./routes";
import { Runbook } from "./runbook";
import { Subjects } from "./schemas";
import "./style.css";
import { Sync } from "./sync";
import { Topic } from "./topic";
import { Topics } from "./topics";
import { selectedName, selectedRoute } from "./api";
import { Workers } from "./workers";

const views: [string, string][] = [
  ["", "Routes"],
  ["overview", "Overview"],
  ["topics", "Topics"],
  ["groups", "Groups"],
  ["schemas", "Schemas"],
  ["sync", "Sync"],
  ["failover", "Failover"],
  ["gateways", "Gateways"],
  ["events", "Events"],
  ["workers", "Workers"],
  ["config", "Config"],
  ["runbook", "Runbook"],
];

function Page(): JSX.Element {
  const loc = useLocation();
  const view = loc.path[0] ?? "";
  const routes = useRoutes();
  const caller = useCaller();
  const list = routes.last?.list;
  const all = list?.routes ?? [];
  // Select the only route by name. The views then keep showing that route when a second route is added. The key of a
  // reverse direction changes when it has all topics, or has returned them.
  const only = all.length === 1 && (view === "" || ["", all[0]!.name].includes(selectedName())) ? all[0]!.key : undefined;
  useEffect(() => {
    if (only !== undefined && only !== selectedRoute()) selectRoute(only, location.hash, true);
  }, [only, loc]);
  const route = selectedRoute();
  // The first view covers all routes, unless there is only one.
  const info = view === "" && all.length !== 1 ? undefined : all.find((r) => r.key === route);
  const status = (info ?? all[0])?.status;
  const denied = routes.error?.status === 401 ? routes.error : undefined;
  // The prompt stays until a request succeeds. Otherwise one failed request would discard a token that is being typed.
  const needsToken = useRef(false);
  if (denied) needsToken.current = true;
  if (routes.data) needsToken.current = false;
  const title = loc.path[1] ?? views.find(([path]) => path === view)?.[1] ?? "Not found";
  const heading = useRef<HTMLHeadingElement>(null);
  const first = useRef(true);
  const subject = info ? `${info.source} → ${info.target} · ` : "";
  useEffect(() => {
    document.title = printable(`${title} · ${subject}Causeway`);
  }, [title, subject]);
  useEffect(() => {
    if (!first.current) heading.current?.focus(); // makes screen readers announce the new view
    first.current = false;
  }, [title]);
  return (
    <CallerContext.Provider value={caller}>
      <a class="skip" href="#main" onClick={(e) => (e.preventDefault(), heading.current?.focus())}>
        Skip to content
      </a>
      <header class="top">
        <strong class="brand">Causeway</strong>
        {all.length > 1 && view !== "" && <RouteSelector routes={all} current={!routes.error} loc={loc} />}
        {all.length === 1 && info && (
          <span class="route" title={info.name}>
            {info.source} → {info.target}
          </span>
        )}
        <Account />
        <nav aria-label="Views">
          {views.map(([path, name]) => (
            <a key={path} href={"#/" + path} aria-current={view === path ? "page" : undefined}>
              {name}
            </a>
          ))}
        </nav>
      </header>
      <main id="main">
        {denied ? (
          <p>Enter an API token to view this mirror.</p>
        ) : !routes.data ? (
          <UnknownBanner error={routes.error} at={routes.last?.at} />
        ) : info ? (
          <>
            {routes.data.problem && <RoutesUnknown problem={routes.data.problem} />}
            <RouteHealth info={info} view={view} />
          </>
        ) : (
          <DeploymentBanner of={routes.data} full={view === ""} />
        )}
        <Denial />
        <h1 ref={heading} tabIndex={-1} class={loc.path.length > 1 ? undefined : "visually-hidden"}>
          {title}
        </h1>
        {view === "runbook" ? (
          <Runbook entry={loc.query.get("entry") ?? ""} />
        ) : needsToken.current ? (
          <Login rejected={denied?.sentToken ?? false} />
        ) : (
          // Without a verdict, the views are out of date. They are hidden and not removed, so that a form keeps its input.
          <div hidden={!routes.data}>
            {view === "" && list && all.length !== 1 && <Routes list={list} loc={loc} />}
            {view === "" && list && info && <RouteToolbar list={list} of={info} />}
            {info ? <View key={route} info={info} loc={loc} /> : view !== "" && list && only === undefined && <AllRoutes routes={all} loc={loc} />}
          </div>
        )}
      </main>
      <footer>
        <a href="../api/v1/openapi.yaml">API</a> <a href="../metrics">Metrics</a> <a href="../readyz">Health</a> <a href="licenses.txt">Third-party licenses</a>
        {status && (
          <span>
            {status.role} {status.version}
          </span>
        )}
      </footer>
      <ActionDialog />
      <CutoverDialog loc={loc} />
    </CallerContext.Provider>
  );
}

/** Shows the state of the selected route above a view. The failover view has its own summary, which covers an outage. */
function RouteHealth({ info, view }: { info: RouteInfo; view: string }): JSX.Element | null {
  if (view === "" || view === "overview" || info.status.route.state === "failed") return <RouteSummary info={info} />;
  const { route } = info.status;
  const hasOwnSummary = view === "failover" && (route.healthy || sourceIsDown(route) || !hasStandby(info));
  return hasOwnSummary ? null : <RouteBanner info={info} />;
}

/** Shows a view for all routes together, or asks for a route if the view needs one. */
function AllRoutes({ routes, loc }: { routes: RouteInfo[]; loc: ViewLocation }): JSX.Element {
  const running = routes.filter((r) => r.status.route.state !== "failed");
  const names = running.map((r) => r.key);
  const status = running[0]?.status;
  const view = selectedRoute() === "" && status ? loc.path[0] : undefined;
  const workers = useWorkers(view === "workers" && status?.role === "controller" ? names : []);
  if (view === "events") return <Events routes={names} loc={loc} />;
  if (view === "workers" && status?.role === "controller") return <Workers status={status} routes={running} workers={workers} />;
  return (
    <Panel title="Select a route" id="select">
      {selectedRoute() !== "" && <p class="error-text">This process does not know the route {selectedName()}.</p>}
      <RouteTable routes={routes} writable={false} view={location.hash} />
    </Panel>
  );
}

function View({ info, loc }: { info: RouteInfo; loc: ViewLocation }): JSX.Element | null {
  const { status } = info;
  const workers = useWorkersOf(status);
  const [view = "", name] = loc.path;
  if (view === "config") return <Config info={info} />;
  if (status.route.state === "failed") return null; // the route serves no requests, and its summary has the reason
  if (view === "" || view === "overview") return <Overview info={info} workers={workers} />;
  if (view === "topics" && name !== undefined) return <Topic key={name} name={name} status={status} workers={workers.data ?? []} loc={loc} />;
  if (view === "topics") return <Topics status={status} loc={loc} />;
  if (view === "groups" && name !== undefined) return <Group key={name} name={name} />;
  if (view === "groups") return <Groups status={status} loc={loc} />;
  if (view === "schemas") return <Subjects status={status} loc={loc} />;
  if (view === "sync") return <Sync status={status} loc={loc} />;
  if (view === "gateways") return <Gateways info={info} />;
  if (view === "failover") return <Failover info={info} loc={loc} />;
  if (view === "events") return <Events routes={[info.key]} loc={loc} />;
  if (view === "workers") return <Workers status={status} routes={[info]} workers={workers} />;
  return <p>This page does not exist.</p>;
}

/** Returns the deployment's workers on a controller. A worker returns only itself. */
function useWorkersOf({ role, route, id, version }: Status): PollResult<Worker[]> {
  const workers = useWorkers(role === "controller" ? [route.key] : []);
  if (role === "controller") return workers;
  return { data: [{ id, version, reason: "", state: "active", partitions: partitionCount(route), records_per_second: route.records_per_second, bytes_per_second: route.bytes_per_second }] };
}

escapeRenderedText();
render(<Page />, document.getElementById("app")!);
