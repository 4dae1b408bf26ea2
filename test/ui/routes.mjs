// Generated responses of GET /api/v1/routes, for the checks and the screenshots of the map.

const cities = ["sjc1", "dca1", "fra1", "sin1", "syd1", "gru1", "nrt1", "lhr1"];

/** Pairs of source and target cluster. */
export const topologies = {
  "1 route": [["sjc1", "dca1"]],
  "4 routes": [["sjc1", "dca1"], ["dca1", "sjc1"], ["sjc1", "fra1"], ["fra1", "dca1"]],
  "50 routes between 3 clusters": Array.from({ length: 50 }, (_, i) => [cities[i % 3], cities[(i + 1 + (i % 2)) % 3]]),
  "50 routes between 8 clusters": cities.flatMap((a) => cities.filter((b) => b !== a).map((b) => [a, b])).slice(0, 50),
  "50 routes to one cluster": Array.from({ length: 50 }, (_, i) => [`store-${100 + i}`, "central"]),
};

// The problems of some routes, by index. All other routes are healthy.
const problems = {
  2: { partitions: { mirroring: 47, halted: 1 }, lag_records: 45_000, recovery_point_seconds: 340 },
  3: { state: "paused", paused: true, partitions: { paused: 48 }, lag_records: 120_500, recovery_point_seconds: 900, bytes_per_second: 0 },
  31: { state: "degraded", reason: "source: connection refused", unreachable: "source", lag_records: -1, recovery_point_seconds: -1, bytes_per_second: 0 },
};

export function routeList(pairs, status) {
  const routes = pairs.map(([source, target], i) => {
    const repeated = pairs.filter(([s, t]) => s === source && t === target).length > 1;
    const healthy = { state: "mirroring", reason: "", warnings: [], partitions: { mirroring: 48 }, lag_records: 40 + 7 * i, recovery_point_seconds: 0.2, bytes_per_second: 2e6 + 3e5 * i };
    const route = { ...status.route, ...healthy, ...problems[i] };
    const name = pairs.length === 1 ? "default" : `${source}-${target}${repeated ? "-" + i : ""}`;
    return { name, source, target, origin: i < 3 ? "file" : "api", paused: route.paused ?? false, state: route.state, reason: route.reason, status: { ...status, route } };
  });
  return { clusters: [...new Set(pairs.flat())].map((name) => ({ name })), routes: routes.sort((a, b) => a.name.localeCompare(b.name)) };
}
