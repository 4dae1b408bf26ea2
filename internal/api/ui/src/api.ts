// The REST API client. Paths are relative to /ui/, so the UI also works behind a proxy that adds a path prefix.
import type { components, operations } from "../generated/openapi";

/** The schemas of openapi.yaml. Every build and every check generates them again. */
export type Schemas = components["schemas"];

export type State = Schemas["RouteState"];
export type Condition = Schemas["Condition"];
export type Status = Omit<Schemas["Status"], "route"> & { route: Route };
export type Route = Schemas["Route"] & { key: RouteKey; headline: string };
export type RouteList = Omit<Schemas["RouteList"], "routes"> & { routes: RouteInfo[] };
export type RouteInfo = Omit<Schemas["RouteInfo"], "status"> & { key: RouteKey; status: Status };
export type Topic = Schemas["Topic"];
export type Partition = Schemas["Partition"];
export type MirrorEvent = Schemas["Event"] & { routeKey: RouteKey };
export type Worker = Schemas["Worker"];
export type History = Schemas["History"];
export type Configuration = operations["getConfig"]["responses"][200]["content"]["application/json"];

/** Reports whether the route no longer copies a topic, which then has neither a lag nor a current recovery point. */
export const hasMoved = (t: Topic): boolean => (t.states.promoted ?? 0) + (t.states.retired ?? 0) === t.partition_count;

/** A page of a list. All lists have the same fields. */
export type List<T> = Omit<Schemas["TopicList"], "items"> & { items: T[] };

/** The conditions and alerts that the UI names. A test checks that each has a runbook entry. */
export type RunbookEntry =
  | "CausewayDataAtRisk"
  | "CausewayRecordsLost"
  | "cutover_in_progress"
  | "maintenance_needed"
  | "misconfigured"
  | "open_transaction"
  | "partition_halted"
  | "data_loss"
  | "schema_differs"
  | "schemas_not_synced"
  | "state_unavailable"
  | "stranded_records"
  | "sync_failed"
  | "topic_not_mirrored";

/** The reasons that decide which buttons and colors the UI shows. A test checks that the server has each. */
export type Reason = "comparing_records" | "failed_over" | "promoted" | "source_below_min_isr" | "source_broker_unreachable" | "source_partition_offline" | "source_reachable" | "source_unreachable";

/** An error response from the server, or a request that got no response from it (status 0). */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    readonly sentToken = false,
  ) {
    super(message);
  }
}

/** The API token. It is kept only in the page's memory, so a reload discards it. */
export const session = { token: "" };

let skew = 0; // server clock minus browser clock, in milliseconds

/** Returns the server's time in milliseconds. A clock skew of up to three seconds is ignored. */
export const now = (): number => Date.now() + skew;

/**
 * Identifies an entry of the route list, as the query string of its pages. It is not in the fragment, so that every link
 * between views keeps the route. Only the reverse direction of a route with topics in both has the parameter direction,
 * so a link to a route stays valid after a failback.
 */
export type RouteKey = string;

const routeQuery = (route: string, direction?: string | null): string => String(new URLSearchParams(direction ? { route, direction } : { route }));

/** Returns the name of the selected route, or "" for none. */
export const selectedName = (): string => new URLSearchParams(location.search).get("route") ?? "";

/** Returns the key of the selected route, or "" for none. */
export const selectedRoute = (): RouteKey => selectedName() && routeQuery(selectedName(), new URLSearchParams(location.search).get("direction"));

let listed: RouteInfo[] = [];

/** Adds the keys to the latest list of routes, and keeps the list for the functions below. */
export function indexRoutes(list: Schemas["RouteList"]): RouteList {
  listed = list.routes.map((r, i) => {
    const key = routeQuery(r.name, list.routes[i - 1]?.name === r.name ? r.direction : undefined);
    return { ...r, key, status: { ...r.status, route: { ...r.status.route, key, headline: r.summary.headline } } };
  });
  return { ...list, routes: listed };
}

/** Returns the name of a route, with its clusters if it has topics in both directions. */
export function routeTitle(key: RouteKey): string {
  const name = new URLSearchParams(key).get("route") ?? "";
  const directions = listed.filter((r) => r.name === name);
  const own = directions.find((r) => r.key === key);
  return own && directions.length > 1 ? `${name} (${own.source} → ${own.target})` : name;
}

/** Returns the query that addresses the listed direction in the API. */
export function apiQuery(key: RouteKey): string {
  const own = listed.find((r) => r.key === key);
  return own ? routeQuery(own.name, own.direction) : key;
}

/** Returns the URL of an API path. The URL refers to the selected route, unless the path names a route or belongs to no route. */
export function apiURL(path: string): string {
  const query = /^(routes|whoami)\b|[?&]route=/.test(path) ? "" : apiQuery(selectedRoute());
  return "../api/v1/" + path + (query && (path.includes("?") ? "&" : "?") + query);
}

const requestTimeoutMs = 15_000;

/** The timeout of a request that makes the leader read both clusters. */
export const clusterTimeoutMs = 60_000;

async function call(method: string, path: string, init: RequestInit, timeoutMs = requestTimeoutMs): Promise<Response> {
  let response: Response;
  const signals = [AbortSignal.timeout(timeoutMs)];
  if (init.signal) signals.push(init.signal);
  const token = session.token;
  const headers = { ...init.headers, ...(token !== "" && { Authorization: "Bearer " + token }) };
  try {
    // Redirects are not followed, so the token is sent only to the server of this page.
    response = await fetch(apiURL(path), { ...init, method, headers, redirect: "manual", cache: "no-store", signal: AbortSignal.any(signals) });
  } catch (err) {
    throw new ApiError(0, err instanceof DOMException && err.name === "TimeoutError" ? "the request timed out" : "cannot reach the server");
  }
  const serverTime = Date.parse(response.headers.get("Date") ?? "");
  if (!Number.isNaN(serverTime)) skew = Math.abs(serverTime - Date.now()) > 3000 ? serverTime - Date.now() : 0;
  if (response.ok) return response;
  // An error response from a proxy may not be JSON.
  const failure = (await response.json().catch(() => null)) as Partial<Schemas["Failure"]> | null;
  // The server has no token that the user could enter. Its message says how to configure one.
  if (failure?.code === "token_not_configured") throw new ApiError(0, failure.message ?? "the server has no API token");
  // A single sign-on proxy responds like this when its session has expired. A token would not help.
  if (response.type === "opaqueredirect" || (response.status === 401 && failure?.code !== "unauthorized")) {
    throw new ApiError(0, "a proxy requires a new sign-in; reload this page");
  }
  throw new ApiError(response.status, failure?.message ?? `${response.status} ${response.statusText}`, token !== "");
}

/** Sends a GET request. */
export async function read<T>(path: string, signal: AbortSignal, timeoutMs?: number): Promise<T> {
  const response = await call("GET", path, { signal }, timeoutMs);
  return (await response.json()) as T;
}

/** Sends a write request, with the token if one has been entered. */
export async function write(method: string, path: string, body: unknown): Promise<void> {
  const headers: Record<string, string> = {};
  if (body !== undefined) headers["Content-Type"] = "application/json";
  await call(method, path, { headers, ...(body !== undefined && { body: JSON.stringify(body) }) });
}

/** Sends a POST request that may read both clusters, and returns the response. */
export async function post<T>(path: string, body: unknown): Promise<T> {
  const response = await call("POST", path, { headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) }, clusterTimeoutMs);
  return (await response.json()) as T;
}

export const partitionPath = (p: Partition): string => `topics/${encodeURIComponent(p.topic)}/partitions/${p.partition}`;
export const topicPath = (topic: string): string => `topics/${encodeURIComponent(topic)}`;
