// The REST API client. Paths are relative to /ui/, so the UI also works behind a proxy that adds a path prefix.

export type State = "starting" | "padding" | "mirroring" | "paused" | "suspended" | "draining" | "halted" | "degraded" | "stopped" | "unassigned" | "promoted" | "retired" | "failed";

/** The codes and alerts that the UI names. A test checks that each has a runbook entry. The server also sends other codes. */
export type Code =
  | "CausewayDataAtRisk"
  | "CausewayRecordsLost"
  | "certificate_expiring"
  | "config_conflict"
  | "cutover_in_progress"
  | "failed_over"
  | "foreign_writer"
  | "group_sync_failed"
  | "partition_halted"
  | "topic_pattern_suspicious"
  | "routes_unknown"
  | "source_broker_unreachable"
  | "source_diverged"
  | "source_partition_offline"
  | "source_topic_deleted"
  | "source_topic_recreated"
  | "source_truncated"
  | "source_unreachable"
  | "source_written_after_cutover"
  | "spill_failed"
  | "sync_failed"
  | "target_lost_records"
  | "transaction_stalled"
  | "worker_suspended";

export type Severity = "info" | "warning" | "error";

/** A problem, or a fact that an operator should know. */
export interface Condition {
  code: Code;
  severity: Severity;
  scope: "deployment" | "route" | "topic" | "partition" | "group" | "resource";
  subjects?: string[];
  count?: number; // the number of all subjects
  workers?: string[];
  since?: string;
  message: string;
  summary?: string; // absent in the conditions of a partition, as is the remedy
  remedy?: string;
  failover?: FailoverVerdict; // the best verdict that the route can have with this condition
}

export type FailoverVerdict = "ready" | "ready with limits" | "not ready";

export interface Status {
  id: string;
  role: "worker" | "controller";
  version: string;
  leader: string;
  route: Route;
  workers: number;
  uptime_seconds: number;
}

/** The server's verdict on a route, with its totals. */
export interface Route {
  name: string;
  healthy: boolean;
  caught_up: boolean;
  failover: FailoverVerdict | ""; // empty if the route has ended on purpose
  failover_possible: boolean;
  partial: boolean; // covers only the partitions of the process that has responded
  promoted?: boolean; // all topics are promoted, so the route has no recovery point
  state: State;
  summary: string;
  remedy: string;
  conditions: Condition[]; // the most important first
  paused?: boolean;
  unreachable?: "source" | "target";
  delivery?: "exactly-once" | "at-least-once";
  throttled?: string;
  partitions: Partial<Record<State, number>>;
  lag_records: number;
  recovery_point_seconds: number; // -1 if unknown
  records_per_second: number;
  bytes_per_second: number;
  spilled_bytes: number;
  held_back_records: number;
  offsets?: Partial<Record<Alignment, number>>;
  padding?: { offsets: number; remaining_offsets: number; seconds_remaining: number };
}

export interface RouteList {
  healthy: boolean;
  clusters: { name: string }[];
  routes: RouteInfo[];
  problem?: string; // why the list may be incomplete
}

export interface RouteInfo {
  name: string; // the same for both directions of a route
  label: string; // selects this direction in requests
  source: string;
  target: string;
  origin: "file" | "api";
  paused?: boolean;
  status: Status;
}

/** Whether records have the same offsets on the target as on the source. */
export type Alignment = "identical" | "different" | "unknown";

export interface Topic {
  topic: string;
  target_topic: string;
  origin?: "discovered" | "manual" | "unknown";
  partition_count: number;
  states: Partial<Record<State, number>>;
  lag_records: number;
  recovery_point_seconds: number; // -1 if unknown
  lag_seconds: number;
  records_per_second: number;
  bytes_per_second: number;
  trend?: (number | null)[]; // oldest first
}

export interface Partition {
  topic: string;
  partition: number;
  target_topic: string;
  target_partition: number;
  worker: string;
  state: State;
  reason: string;
  conditions?: Condition[];
  source_start: number;
  source_end: number;
  position: number;
  acked: number;
  committed: number;
  target_end: number;
  lag_records: number; // -1 if unknown
  recovery_point_seconds: number; // -1 if unknown
  lag_seconds: number;
  records_per_second: number;
  bytes_per_second: number;
  spilled_bytes: number;
  held_back_records: number;
  risk: string;
  path: string;
  last_error: string;
  offsets?: Alignment;
  offsets_reason?: string;
  padding?: { from: number; reached: number; to: number; seconds_remaining: number };
}

export interface MirrorEvent {
  id: number;
  route: string;
  time: string;
  type: string;
  count?: number; // how often the event has occurred
  severity: Severity;
  topic?: string;
  partition?: number;
  worker?: string;
  message: string;
  first_offset?: number;
  last_offset?: number;
  reason?: string;
}

export interface Worker {
  id: string;
  state: "active" | "standby" | "draining" | "silent" | "gone";
  partitions: number;
  records_per_second: number;
  bytes_per_second: number;
}

export interface List<T> {
  items: T[];
  next: string;
}

export interface History {
  interval_seconds: number;
  items: { time: string; value: number | null }[];
}

/** An error response from the server, or a network error (status 0). */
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
 * Returns the name of the selected route, or "" for none. The name is in the page's query string and not in its fragment,
 * so that every link between views keeps the route.
 */
export const selectedRoute = (): string => new URLSearchParams(location.search).get("route") ?? "";

/** Returns the URL of an API path. The URL refers to the selected route, unless the path names a route or is about the routes themselves. */
export function apiURL(path: string): string {
  const route = /^routes\b|[?&]route=/.test(path) ? "" : selectedRoute();
  return "../api/v1/" + path + (route && (path.includes("?") ? "&" : "?") + "route=" + encodeURIComponent(route));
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
    response = await fetch(apiURL(path), { ...init, method, headers, redirect: "error", cache: "no-store", signal: AbortSignal.any(signals) });
  } catch (err) {
    throw new ApiError(0, err instanceof DOMException && err.name === "TimeoutError" ? "the request timed out" : "cannot reach the server");
  }
  const serverTime = Date.parse(response.headers.get("Date") ?? "");
  if (!Number.isNaN(serverTime)) skew = Math.abs(serverTime - Date.now()) > 3000 ? serverTime - Date.now() : 0;
  if (response.ok) return response;
  let message = `${response.status} ${response.statusText}`;
  try {
    message = ((await response.json()) as { message: string }).message;
  } catch {
    // An error response from a proxy may not be JSON.
  }
  throw new ApiError(response.status, message, token !== "");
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
