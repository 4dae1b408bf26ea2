// The health of a route, and of all routes together. The banner, the map and the route list share these rules.
import type { JSX } from "preact";
import type { RouteInfo, RouteList, Status } from "./api";
import { attentionStates } from "./components";
import { plural } from "./format";
import { RunbookLink, alertOfState } from "./runbook";

/** The levels of health, worst first. */
export const levels = ["bad", "warn", "pending", "good"] as const;
export type Level = (typeof levels)[number];
export const levelSymbols: Record<Level, string> = { bad: "✕", warn: "!", pending: "…", good: "✓" };

export interface Health {
  level: Level;
  text: string;
  alert?: string | undefined; // the runbook entry for the problem
}

export const byHealth = (a: Health, b: Health): number => levels.indexOf(a.level) - levels.indexOf(b.level);

const because = (reason: string | undefined): string => (reason ? ": " + reason : "");

export function statusHealth({ route }: Status): Health {
  const state: string = route.state;
  const total = Object.values(route.partitions).reduce((a, b) => a + b, 0);
  const stateText = `The route is ${state}${because(route.reason)}.`;
  if (["halted", "degraded", "stopped", "suspended"].includes(state)) return { level: "bad", text: stateText, alert: alertOfState(state) };
  if (route.paused) return { level: "warn", text: "The route is paused by an operator.", alert: "CausewayRoutePaused" };
  const problems = attentionStates.filter((s) => route.partitions[s]);
  if (problems.length > 0) {
    const counts = problems.map((s) => `${route.partitions[s]} ${s}`).join(", ");
    return { level: route.partitions.halted ? "bad" : "warn", text: `Partitions need attention: ${counts} (of ${total}).`, alert: alertOfState(problems[0]!) };
  }
  if (state !== "mirroring" && state !== "promoted") return { level: "pending", text: stateText };
  if (route.warnings.length > 0) return { level: "warn", text: `The route has ${plural(route.warnings.length, "warning")}.`, alert: "CausewayDataAtRisk" };
  const waiting = (route.partitions.starting ?? 0) + (route.partitions.stopped ?? 0);
  if (waiting > 0) return { level: "pending", text: `${waiting} of ${plural(total, "partition")} not running yet.` };
  const paused = route.partitions.paused ?? 0;
  if (paused > 0) return { level: "warn", text: `${paused} of ${plural(total, "partition")} paused by an operator. No other problems.` };
  if (state === "promoted") return { level: "good", text: "All topics are promoted. The route copies nothing." };
  return { level: "good", text: `Healthy: ${plural(total, "partition")}.` };
}

/** Returns the health of a route, even if its status is unavailable. */
export function routeHealth(info: RouteInfo): Health {
  if (info.state === "failed") return { level: "bad", text: `The route failed to start${because(info.reason)}.`, alert: "CausewayRouteFailed" };
  if (info.status) return statusHealth(info.status);
  const text = `The route is ${info.state}${because(info.reason)}.`;
  return info.state === "starting" ? { level: "pending", text } : { level: "bad", text, alert: "CausewayNoLeader" };
}

const maxNamed = 5;

export function deploymentHealth({ routes, problem }: RouteList): Health {
  if (problem) return { level: "bad", text: `The list of routes may be incomplete: ${problem}.`, alert: "CausewayNoLeader" };
  if (routes.length === 0) return { level: "warn", text: "There are no routes. Nothing is mirrored." };
  if (routes.length === 1) return routeHealth(routes[0]!);
  const unhealthy = routes
    .map((r) => ({ name: r.name, ...routeHealth(r) }))
    .filter((r) => r.level !== "good")
    .sort(byHealth);
  if (unhealthy.length === 0) return { level: "good", text: `All ${routes.length} routes are healthy.` };
  const names = unhealthy.slice(0, maxNamed).map((r) => r.name).join(", ") + (unhealthy.length > maxNamed ? ` and ${unhealthy.length - maxNamed} more` : "");
  return { level: unhealthy[0]!.level, text: `${unhealthy.length} of ${routes.length} routes ${unhealthy.length === 1 ? "is" : "are"} not healthy: ${names}.` };
}

/** A one-line summary of the health. It appears on every view. */
export function HealthBanner({ of }: { of: Health }): JSX.Element {
  return (
    <div class={"health " + of.level} role="status">
      <span aria-hidden="true">{levelSymbols[of.level]}</span> {of.text} <RunbookLink alert={of.alert} />
    </div>
  );
}
