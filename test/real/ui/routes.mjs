// Generated responses of GET /api/v1/routes, for the checks and the screenshots of the map.

const cities = ["sjc1", "dca1", "fra1", "sin1", "syd1", "gru1", "nrt1", "lhr1"];

/** Pairs of source and target cluster. */
export const topologies = {
  "2 routes": [["sjc1", "dca1"], ["dca1", "sjc1"]],
  "4 routes": [["sjc1", "dca1"], ["dca1", "sjc1"], ["sjc1", "fra1"], ["fra1", "dca1"]],
  "50 routes between 3 clusters": Array.from({ length: 50 }, (_, i) => [cities[i % 3], cities[(i + 1 + (i % 2)) % 3]]),
  "50 routes between 8 clusters": cities.flatMap((a) => cities.filter((b) => b !== a).map((b) => [a, b])).slice(0, 50),
  "50 routes to one cluster": Array.from({ length: 50 }, (_, i) => [`store-${100 + i}`, "central"]),
};

/** Returns the fields of a route that has one problem. */
export const problem = (state, code, severity, summary, scope = "route") => ({
  healthy: false, caught_up: false, failover: "not ready", state, summary, conditions: [{ condition: code, code, severity, scope, summary, message: "" }],
});

// The problems of some routes, by index. All other routes are healthy.
const problems = {
  2: {
    ...problem("degraded", "partition_halted", "error", "halted, because a record is too large for the target (orders-2)", "partition"),
    remedy: "Raise the limit that the message names, or set `route.on.oversized`.",
    partitions: { mirroring: 47, halted: 1 }, lag_records: 45_000, recovery_point_seconds: 340,
  },
  3: {
    ...problem("paused", "paused", "warning", "paused by an operator for 15 min"),
    paused: true, partitions: { paused: 48 }, lag_records: 120_500, recovery_point_seconds: 900, bytes_per_second: 0,
  },
  31: {
    ...problem("degraded", "source_unreachable", "error", "source unreachable for 2 min"),
    unreachable: "source", lag_records: -1, recovery_point_seconds: -1, bytes_per_second: 0,
  },
};

export function routeList(pairs, status) {
  const routes = pairs.map(([source, target], i) => {
    const repeated = pairs.filter(([s, t]) => s === source && t === target).length > 1;
    const name = `${source}-${target}${repeated ? "-" + i : ""}`;
    const healthy = { healthy: true, failover: "ready", state: "mirroring", summary: "", remedy: "", conditions: [], partitions: { mirroring: 48 } };
    const route = { ...status.route, name, ...healthy, lag_records: 40 + 7 * i, recovery_point_seconds: 0.2, bytes_per_second: 2e6 + 3e5 * i, ...problems[i] };
    const recovered = route.recovery_point_seconds < 0 ? undefined : new Date(Date.now() - 1000 * route.recovery_point_seconds).toISOString();
    route.recovery_point = recovered;
    const summary = { headline: route.summary || "healthy, mirroring", exceptions: route.remedy ? [{ label: "error", condition: route.conditions[0].condition, text: "MESSAGE_TOO_LARGE", remedy: route.remedy }] : [] };
    return { name, summary, direction: "forward", source, target, origin: i < 3 ? "file" : "api", paused: route.paused ?? false, status: { ...status, route } };
  });
  const clusters = [...new Set(pairs.flat())].map((name) => ({ name }));
  return { healthy: routes.every((r) => r.status.route.healthy), clusters, routes: routes.sort((a, b) => a.name.localeCompare(b.name)) };
}
