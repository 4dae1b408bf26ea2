// Displays the server's verdict. Nothing here decides whether a route is healthy: it only chooses colors and layout.
import type { ComponentChildren, JSX } from "preact";
import { type ApiError, type Code, type Condition, type Route, type RouteList, type Status, now, routeTitle } from "./api";
import { Badge, WithCode } from "./components";
import { clock, duration, firstNames, plural, sentence } from "./format";
import { routeLink } from "./router";
import { RunbookLink } from "./runbook";

/** The colors of a route, worst first. */
const levels = ["bad", "warn", "pending", "ended", "good"] as const;
export type Level = (typeof levels)[number];
export const levelSymbols: Record<Level, string> = { bad: "✕", warn: "!", pending: "…", ended: "■", good: "✓" };

export function levelOf(r: Route): Level {
  if (r.healthy) return r.failover === "" ? "ended" : "good";
  if (r.conditions.some((c) => c.severity === "error")) return "bad";
  return r.state === "starting" ? "pending" : "warn";
}

export const worstFirst = (a: Route, b: Route): number => levels.indexOf(levelOf(a)) - levels.indexOf(levelOf(b));

/** Returns the condition that the summary and the remedy of an unhealthy route describe. */
export const headline = (r: Route): Condition | undefined => r.conditions.find((c) => c.severity !== "info");

export const partitionCount = (r: Route): number => Object.values(r.partitions).reduce((a, b) => a + b, 0);

export const summaryOf = (r: Route): string => r.summary || (r.healthy ? `healthy: ${plural(partitionCount(r), "partition")}` : r.state);

const has = (r: Route, code: Code): boolean => r.conditions.some((c) => c.code === code);

const sourceOutages = ["source_unreachable", "source_broker_unreachable", "source_partition_offline"];

/** Reports whether the route has a condition whose remedy names a failover. */
export const sourceIsDown = (r: Route): boolean => r.conditions.some((c) => sourceOutages.includes(c.code) && !c.workers);

/** One line that says what happened and what to do. It appears on every view. The children are collapsed. */
function Banner(p: { level: Level; summary: string; remedy?: string; actions?: ComponentChildren; more?: string; children?: ComponentChildren }): JSX.Element {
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
      {p.children && (
        <details>
          <summary>Details{p.more}</summary>
          {p.children}
        </details>
      )}
    </div>
  );
}

export function RouteBanner({ status, prefix = "" }: { status: Status; prefix?: string }): JSX.Element {
  const r = status.route;
  const main = headline(r);
  const others = r.conditions.filter((c) => c !== main && c.severity !== "info").length;
  const failover = routeLink(r.key, "#/failover");
  const actions = (
    <>
      {r.partial && <Badge state="partial view" title={`This page shows only the partitions of the process ${status.id}.`} />}
      {has(r, "cutover_in_progress") && <a {...failover}>A cutover is running</a>}
      {sourceIsDown(r) && r.failover_possible && (
        <a class="button" {...failover}>
          Fail over…
        </a>
      )}
      {(has(r, "failed_over") || has(r, "promoted")) && status.role === "controller" && (
        <>
          <a class="button" {...failover}>
            Fail back…
          </a>
          <a class="button" {...routeLink(r.key, "#/failover?action=retire")}>
            Retire…
          </a>
        </>
      )}
      <RunbookLink code={main?.condition} route={r.key} />
    </>
  );
  return (
    <Banner level={levelOf(r)} summary={prefix + summaryOf(r)} remedy={r.remedy} actions={actions} more={others > 0 ? ` and ${plural(others, "other problem")}` : ""}>
      {r.conditions.length > 0 && <Conditions of={r.conditions} route={r.key} explained={main} />}
    </Banner>
  );
}

/** The banner of all routes together. It describes the worst route. */
export function DeploymentBanner({ of: { healthy, routes, problem } }: { of: RouteList }): JSX.Element {
  if (routes.length === 1 && !problem) return <RouteBanner status={routes[0]!.status} />;
  const unhealthy = routes.map((r) => r.status).filter((s) => !s.route.healthy);
  const [worst] = unhealthy.sort((a, b) => worstFirst(a.route, b.route));
  if (worst) {
    const prefix = `${unhealthy.length} of ${plural(routes.length, "route")} ${unhealthy.length === 1 ? "is" : "are"} not healthy. ${routeTitle(worst.route.key)}: `;
    return <RouteBanner status={worst} prefix={prefix} />;
  }
  if (problem) return <Banner level="warn" summary="the list of routes may be incomplete" remedy={sentence(problem)} actions={<RunbookLink code="misconfigured" />} />;
  if (routes.length === 0) return <Banner level="warn" summary="there are no routes" remedy="Nothing is mirrored." />;
  return healthy ? <Banner level="good" summary={`all ${routes.length} routes are healthy`} /> : <Banner level="warn" summary="the deployment is not healthy" />;
}

/** The banner while there is no verdict. `at` is the time of the last one, in seconds. */
export function UnknownBanner({ error, at }: { error: ApiError | undefined; at: number | undefined }): JSX.Element {
  if (!error) return <Banner level="pending" summary="loading…" />;
  const age = at === undefined ? "" : ` Its last response was ${duration(now() / 1000 - at)} ago.`;
  return <Banner level="bad" summary={"status unknown: " + error.message} remedy={"Check the process that serves this page, or open another process." + age} />;
}

/** Lists conditions with their details. The remedy of the condition `explained` is already on the page. */
export function Conditions({ of, route, explained }: { of: Condition[]; route: string; explained?: Condition | undefined }): JSX.Element {
  return (
    <ul class="problems">
      {of.map((c) => (
        <ConditionLine key={c.code + c.scope} of={c} route={route} badge={c.severity} remedy={c !== explained} />
      ))}
    </ul>
  );
}

export function ConditionLine({ of: c, route, badge, remedy }: { of: Condition; route: string; badge: string; remedy: boolean }): JSX.Element {
  const facts = [
    c.subjects && c.subjects.length > 1 && `${plural(c.count ?? 0, c.scope)}: ${firstNames(c.subjects, c.count)}`,
    c.workers && "reported by " + firstNames(c.workers),
    c.since && "since " + clock(c.since, new Date(now())),
  ];
  return (
    <li>
      <Badge state={badge} />
      <span class="reason">
        {sentence(c.summary ?? c.code)} {remedy && c.remedy && <WithCode text={"Remedy: " + c.remedy} />}
        <small class="reason">{c.message}</small>
        <small class="reason">
          <code>{c.code}</code> {facts.filter(Boolean).join("; ")}
        </small>
      </span>
      {remedy && <RunbookLink code={c.condition} route={route} />}
    </li>
  );
}
