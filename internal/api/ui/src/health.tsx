// Displays the server's verdict. Nothing here decides whether a route is healthy: it only chooses colors and layout.
import type { ComponentChildren, JSX } from "preact";
import { type ApiError, type Condition, type Reason, type Route, type RouteInfo, type RouteList, now, routeTitle } from "./api";
import { Badge, Details, WithCode } from "./components";
import { FailoverButton } from "./confirm";
import { clock, duration, firstNames, plural, sentence } from "./format";
import { routeLink } from "./router";
import { RunbookLink } from "./runbook";
import { type Level, SummaryView, levelSymbols, levels } from "./summary";

export function levelOf(r: Route): Level {
  if (r.healthy) return r.failover === "" ? "ended" : "good";
  if (r.conditions.some((c) => c.severity === "error")) return "bad";
  return r.state === "starting" ? "pending" : "warn";
}

/** If a cluster is lost, the routes from it come before the routes to it, because they can fail over. */
export const worstFirst = (a: Route, b: Route): number =>
  levels.indexOf(levelOf(a)) - levels.indexOf(levelOf(b)) || Number(sourceIsDown(b)) - Number(sourceIsDown(a));

/** Returns the condition that the headline of an unhealthy route describes. */
export const mainCondition = (r: Route): Condition | undefined => r.conditions.find((c) => c.severity !== "info");

export const partitionCount = (r: Route): number => Object.values(r.partitions).reduce((a, b) => a + b, 0);

const has = (r: Route, reason: Reason): boolean => r.conditions.some((c) => c.code === reason);

const sourceOutages: Reason[] = ["source_unreachable", "source_broker_unreachable", "source_partition_offline", "source_below_min_isr"];

/** Reports whether the route has a condition whose remedy names a failover. */
export const sourceIsDown = (r: Route): boolean => r.conditions.some((c) => sourceOutages.includes(c.code as Reason) && !c.workers);

/** Reports whether the route has topics that this process can fail over. */
export const hasStandby = ({ status: { role, route } }: RouteInfo): boolean =>
  role === "controller" && !route.promoted && !route.partial && route.failover !== "" && route.failover !== "not assessed";

/** One line that says what happened. It appears on every view that has no summary. */
function Banner(p: { level: Level; summary: string; remedy?: string; actions?: ComponentChildren }): JSX.Element {
  return (
    <div class={"health " + p.level}>
      <div class="incident">
        <p role="status">
          <strong>
            <span aria-hidden="true">{levelSymbols[p.level]}</span> {sentence(p.summary)}
          </strong>{" "}
          <WithCode text={p.remedy ?? ""} />
        </p>
        {p.actions}
      </div>
    </div>
  );
}

/** The cutovers that fit the state of a route. */
function RouteButtons({ info }: { info: RouteInfo }): JSX.Element {
  const { status } = info;
  const r = status.route;
  const failover = routeLink(r.key, "#/failover");
  return (
    <>
      {r.partial && <Badge state="partial view" title={`This page shows only the partitions of the process ${status.id}.`} />}
      {r.healthy && r.failover === "not ready" && (
        <a class="badge bad" {...failover}>
          ✕ not ready for a failover
        </a>
      )}
      {r.conditions.some((c) => c.condition === "cutover_in_progress") && <a {...failover}>A cutover is running</a>}
      {sourceIsDown(r) && hasStandby(info) && <FailoverButton info={info} urgent />}
      {(has(r, "failed_over") || has(r, "promoted")) && status.role === "controller" && (
        <>
          <a class="button" {...routeLink(r.key, "#/failover?action=failback")}>
            Fail back…
          </a>
          <a class="button" {...routeLink(r.key, "#/failover?action=retire")}>
            Retire…
          </a>
        </>
      )}
    </>
  );
}

export function RouteBanner({ info, prefix = "" }: { info: RouteInfo; prefix?: string }): JSX.Element {
  const r = info.status.route;
  const actions = (
    <>
      {!r.healthy && <a {...routeLink(r.key)}>What to do</a>}
      <RouteButtons info={info} />
    </>
  );
  return <Banner level={levelOf(r)} summary={prefix + r.headline} actions={actions} />;
}

/** The server's summary of a route. All conditions, with their reasons, are in its details. */
export function RouteSummary({ info, named, actions }: { info: RouteInfo; named?: boolean; actions?: ComponentChildren }): JSX.Element {
  const r = info.status.route;
  const conditions = (): JSX.Element => (
    <ul class="problems">
      {r.conditions.map((c) => (
        <ConditionLine key={c.code + c.scope} of={c} route={r.key} badge={c.severity} />
      ))}
    </ul>
  );
  return (
    <SummaryView of={info.summary} level={levelOf(r)} subject={named ? routeTitle(r.key) : undefined} route={r.key} actions={actions ?? <RouteButtons info={info} />}>
      {r.conditions.length > 0 && <Details>{conditions}</Details>}
    </SummaryView>
  );
}

const maxSummaries = 3; // the table of routes has the others

/** The state of all routes together: one line about the worst route, or with `full`, the summaries of the worst routes. */
export function DeploymentBanner({ of: { healthy, routes, problem }, full }: { of: RouteList; full: boolean }): JSX.Element {
  const unhealthy = routes.filter((r) => !r.status.route.healthy).sort((a, b) => worstFirst(a.status.route, b.status.route));
  const [worst] = unhealthy;
  if (routes.length === 1 && !problem) return <RouteBanner info={routes[0]!} />;
  if (worst) {
    const count = `${unhealthy.length} of ${plural(routes.length, "route")} ${unhealthy.length === 1 ? "is" : "are"} not healthy.`;
    if (!full) return <RouteBanner info={worst} prefix={`${count} ${routeTitle(worst.key)}: `} />;
    return (
      <>
        <h2 class="count">{count}</h2>
        {unhealthy.slice(0, maxSummaries).map((r) => (
          <RouteSummary key={r.key} info={r} named />
        ))}
      </>
    );
  }
  if (problem) return <RoutesUnknown problem={problem} />;
  if (routes.length === 0) return <Banner level="warn" summary="there are no routes" remedy="Nothing is mirrored." />;
  return healthy ? <Banner level="good" summary={`all ${routes.length} routes are healthy`} /> : <Banner level="warn" summary="the deployment is not healthy" />;
}

export function RoutesUnknown({ problem }: { problem: string }): JSX.Element {
  return <Banner level="warn" summary="the list of routes may be incomplete" remedy={sentence(problem)} actions={<RunbookLink entry="misconfigured" />} />;
}

/** The banner while there is no verdict. `at` is the time of the last one, in seconds. */
export function UnknownBanner({ error, at }: { error: ApiError | undefined; at: number | undefined }): JSX.Element {
  if (!error) return <Banner level="pending" summary="loading…" />;
  const age = at === undefined ? "" : ` Its last response was ${duration(now() / 1000 - at)} ago.`;
  return <Banner level="bad" summary={"status unknown: " + error.message} remedy={"Check the process that serves this page, or open another process." + age} />;
}

/** A condition with its reason and its remedy, for the details of a summary. */
export function ConditionLine({ of: c, route, badge }: { of: Condition; route: string; badge: string }): JSX.Element {
  const facts = [
    c.subjects && c.subjects.length > 1 && `${plural(c.count ?? 0, c.scope)}: ${firstNames(c.subjects, c.count)}`,
    c.workers && "reported by " + firstNames(c.workers),
    c.since && "since " + clock(c.since),
  ];
  return (
    <li>
      <Badge state={badge} />
      <span class="reason">
        {sentence(c.summary ?? c.condition)} {c.remedy && <WithCode text={"Remedy: " + c.remedy} />}
        <small class="reason">{c.message}</small>
        <small class="reason">
          reason <code>{c.code}</code> {facts.filter(Boolean).join("; ")}
        </small>
      </span>
      <RunbookLink entry={c.condition} route={route} named />
    </li>
  );
}
