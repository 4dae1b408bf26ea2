// Hooks that poll the API while the browser tab is visible.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { type ApiError, type List, type MirrorEvent, type RouteKey, type RouteList, type Schemas, type Worker, apiQuery, indexRoutes, now, read, selectedRoute, session } from "./api";

/** The result of the last request. An error discards the earlier data, because it could show a good state that has ended. */
export interface PollResult<T> {
  data?: T | undefined;
  error?: ApiError | undefined;
}

const refreshers = new Set<() => void>();

/** Makes all pollers reload now. Call it after a write. */
export function refresh(): void {
  for (const run of refreshers) run();
}

/** Runs `poll` now, and again `every` milliseconds after each run ends. It pauses while the tab is hidden. */
function useLoop(poll: (signal: AbortSignal) => Promise<void>, every: number, keys: unknown[]): void {
  useEffect(() => {
    const unmounted = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    let running = false;
    const run = (): void => {
      clearTimeout(timer);
      if (running || unmounted.signal.aborted || document.hidden) return;
      running = true;
      void poll(unmounted.signal).finally(() => {
        running = false;
        if (!unmounted.signal.aborted) timer = setTimeout(run, every);
      });
    };
    run();
    refreshers.add(run);
    document.addEventListener("visibilitychange", run);
    return () => {
      unmounted.abort();
      clearTimeout(timer);
      refreshers.delete(run);
      document.removeEventListener("visibilitychange", run);
    };
  }, keys);
}

/** Calls `load` repeatedly and returns the latest result. `key` identifies what is loaded. A null key disables polling. */
function useLoaded<T>(key: string | null, every: number, load: (signal: AbortSignal) => Promise<T>): PollResult<T> {
  const [result, setResult] = useState<PollResult<T>>({});
  useLoop(
    async (signal) => {
      if (key === null) return;
      const next = await load(signal).then(
        (data) => ({ data }),
        (error: ApiError) => ({ error }),
      );
      if (!signal.aborted) setResult(next);
    },
    every,
    [key, every],
  );
  return key === null ? {} : result;
}

/** Polls an API path and returns the latest result. A null path disables polling. */
export const usePoll = <T>(path: string | null, every = 3000, timeoutMs?: number): PollResult<T> =>
  useLoaded(path, every, (signal) => read<T>(path!, signal, timeoutMs));

/** The name and role of the caller. If `sentToken` is false, a name comes from a token that a proxy has added. */
export type Caller = Schemas["Caller"] & { sentToken: boolean };

/** Polls the caller, because a token can be revoked and a proxy can change it. */
export const useCaller = (): Caller | undefined =>
  useLoaded("whoami", 5000, async (signal) => ({ sentToken: session.token !== "", ...(await read<Schemas["Caller"]>("whoami", signal)) })).data;

/** Polls a list of each route, and joins the lists. If only some requests fail, the result has both data and an error. */
function useLists<T>(name: string, routes: RouteKey[], load: (route: RouteKey, signal: AbortSignal) => Promise<T[]>): PollResult<T[]> {
  const { data } = useLoaded(routes.length > 0 ? `${name} ${routes.join()}` : null, 3000, async (signal) => {
    const results = await Promise.allSettled(routes.map((route) => load(route, signal)));
    const lists = results.filter((r) => r.status === "fulfilled");
    return { data: lists.length > 0 ? lists.flatMap((r) => r.value) : undefined, error: results.find((r) => r.status === "rejected")?.reason as ApiError | undefined };
  });
  return data ?? {};
}

// The server keeps this many events of a route in memory. A cutover emits one for each topic, so a view that searched
// only the newest thousand would not find the errors before the cutover.
const retainedEvents = 10_000;

/** Returns at most `limit` events of each route, newest first. After the first request, it reads only the new events. */
export function useEvents(routes: RouteKey[], limit = retainedEvents): PollResult<MirrorEvent[]> {
  const known = useRef(new Map<string, MirrorEvent[]>()).current; // by query, with the highest ID first
  const { data, error } = useLists("events", routes, async (routeKey, signal) => {
    const query = apiQuery(routeKey);
    const earlier = known.get(query) ?? [];
    known.delete(query); // after an error or a partial list, another leader may respond with other IDs
    const page = await read<Schemas["EventList"]>(`events?sort=-id&limit=${limit}&since=${earlier[0]?.id ?? 0}&${query}`, signal);
    const repeated = new Set(page.items.map((e) => e.first_id));
    const all = [...page.items.map((e) => ({ ...e, routeKey })), ...earlier.filter((e) => !repeated.has(e.first_id))].slice(0, limit);
    if (!page.partial) known.set(query, all);
    return all;
  });
  // The IDs are in the order of arrival at the leader, which differs from the order of time for the events of workers.
  return { data: useMemo(() => data?.sort((a, b) => Date.parse(b.time) - Date.parse(a.time)), [data]), error };
}

// Of a worker's states in several routes, the first of this list is shown. `causeway workers list` uses the same order.
const workerStates = ["gone", "draining", "silent", "active", "standby"];

/** Returns the workers, each with its total load from the routes. */
export function useWorkers(routes: RouteKey[]): PollResult<Worker[]> {
  const { data, error } = useLists("workers", routes, async (route, signal) => (await read<List<Worker>>("workers?limit=1000&" + apiQuery(route), signal)).items);
  if (!data || error) return { error };
  const workers = new Map<string, Worker>();
  for (const w of data) {
    const sum = workers.get(w.id) ?? { ...w, partitions: 0, records_per_second: 0, bytes_per_second: 0 };
    if (workerStates.indexOf(w.state) < workerStates.indexOf(sum.state)) sum.state = w.state;
    sum.partitions += w.partitions;
    sum.records_per_second += w.records_per_second;
    sum.bytes_per_second += w.bytes_per_second;
    workers.set(w.id, sum);
  }
  return { data: [...workers.values()] };
}

/** The metrics of a route at one time. An unknown value is negative. */
export interface RouteSample {
  route: RouteKey;
  at: number; // seconds
  lag: number;
  recoveryPoint: number;
  bytes: number;
}

let recent: RouteSample[] = []; // finer-grained than the server's history

/** Returns the metrics of the selected route that this tab has polled in the last 90 seconds. */
export const recentSamples = (): RouteSample[] => recent.filter((m) => m.route === selectedRoute());

// A server that hangs must not leave a good verdict on the page for long. The server waits 5 s for the leader.
const verdictTimeoutMs = 8000;

/** Polls the routes with their verdicts. `last` is the last successful response, which is only good for the names. */
export function useRoutes(): PollResult<RouteList> & { last: { list: RouteList; at: number } | undefined } {
  const last = useRef<{ list: RouteList; at: number } | undefined>(undefined);
  const result = useLoaded("routes", 2000, async (signal) => {
    const list = indexRoutes(await read<Schemas["RouteList"]>("routes", signal, verdictTimeoutMs));
    const at = now() / 1000;
    last.current = { list, at };
    recent = recent.filter((m) => m.at > at - 90);
    for (const { status: { route: r, role } } of list.routes) {
      recent.push({ route: r.key, at, lag: r.lag_records, recoveryPoint: r.recovery_point_seconds, bytes: r.partial && role !== "worker" ? -1 : r.bytes_per_second });
    }
    return list;
  });
  return { ...result, last: last.current };
}
