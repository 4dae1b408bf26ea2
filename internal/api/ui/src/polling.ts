// Hooks that poll the API while the browser tab is visible.
import { useEffect, useState } from "preact/hooks";
import { type MirrorEvent, type List, now, read, ApiError, type Status } from "./api";

export interface PollResult<T> {
  data: T | undefined; // the last successful response, even if a later request failed
  error: ApiError | undefined; // set if the last request failed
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

/** Polls an API path and returns the latest result. A null path disables polling. */
export function usePoll<T>(path: string | null, every = 3000): PollResult<T> {
  const [result, setResult] = useState<PollResult<T> & { path: string | null }>({ path, data: undefined, error: undefined });
  useLoop(
    async (signal) => {
      if (path === null) return;
      try {
        const data = await read<T>(path, signal);
        setResult({ path, data, error: undefined });
      } catch (err) {
        if (signal.aborted) return;
        const error = err as ApiError;
        setResult((old) => ({ path, data: old.path === path ? old.data : undefined, error }));
      }
    },
    every,
    [path, every],
  );
  return path === null ? { data: undefined, error: undefined } : result;
}

export interface RouteSample {
  at: number; // seconds
  lag: number;
  records: number;
  bytes: number;
}

const recent: RouteSample[] = []; // finer-grained than the server's history

/** Returns the route metrics that this tab has polled in the last 90 seconds. */
export const recentSamples = (): readonly RouteSample[] => recent;

/**
 * Polls the status of the selected route every two seconds. `route` is its name, or null to disable polling. `since` is
 * the time of the last successful response.
 */
export function useStatus(route: string | null): PollResult<Status> & { since: number } {
  const empty = { route, data: undefined, error: undefined, since: now() };
  const [result, setResult] = useState<PollResult<Status> & { route: string | null; since: number }>(empty);
  useEffect(() => void recent.splice(0), [route]);
  useLoop(
    async (signal) => {
      if (route === null) return;
      try {
        const data = await read<Status>("status", signal);
        if (signal.aborted) return;
        const at = now() / 1000;
        const { lag_records: lag, records_per_second: records, bytes_per_second: bytes } = data.route;
        recent.push({ at, lag, records, bytes });
        while (recent.length > 0 && recent[0]!.at < at - 90) recent.shift();
        setResult({ route, data, error: undefined, since: now() });
      } catch (err) {
        if (!signal.aborted) setResult((old) => ({ ...(old.route === route ? old : empty), error: err as ApiError }));
      }
    },
    2000,
    [route],
  );
  return result.route === route ? result : empty; // never show the status of the previously selected route
}

/**
 * Tracks one period in which the tab is visible: `begins` resolves when the tab is shown, and `signal` aborts when it
 * is hidden. Browsers allow only a few connections per host, so a hidden tab must not keep a long poll open.
 */
function visiblePeriod(unmounted: AbortSignal): { begins: Promise<void>; signal: AbortSignal; end: () => void } {
  const hidden = new AbortController();
  let resolve = (): void => undefined;
  const begins = new Promise<void>((r) => (resolve = r));
  let begun = false;
  const check = (): void => {
    if (unmounted.aborted || (begun && document.hidden)) hidden.abort();
    if (document.hidden && !unmounted.aborted) return;
    begun = true;
    resolve();
  };
  const end = (): void => {
    document.removeEventListener("visibilitychange", check);
    unmounted.removeEventListener("abort", check);
  };
  document.addEventListener("visibilitychange", check);
  unmounted.addEventListener("abort", check);
  check();
  return { begins, signal: hidden.signal, end };
}

const maxEvents = 1000;

/** Returns events, newest first. It loads the most recent events, and then long-polls for new ones. */
export function useEvents(): PollResult<MirrorEvent[]> {
  const [result, setResult] = useState<PollResult<MirrorEvent[]>>({ data: undefined, error: undefined });
  useEffect(() => {
    const unmounted = new AbortController();
    void (async () => {
      let newest = -1;
      while (!unmounted.signal.aborted) {
        const period = visiblePeriod(unmounted.signal);
        try {
          await period.begins;
          const path = newest < 0 ? "events?sort=-id&limit=500" : `events?since=${newest}&limit=500&wait=25s`;
          const { items } = await read<List<MirrorEvent>>(path, period.signal, 25_000);
          if (newest >= 0) items.reverse();
          newest = Math.max(newest, 0, ...items.map((e) => e.id));
          setResult((old) => ({ data: [...items, ...(old.data ?? [])].slice(0, maxEvents), error: undefined }));
        } catch (err) {
          if (period.signal.aborted) continue;
          setResult((old) => ({ ...old, error: err as ApiError }));
          await new Promise((wake) => setTimeout(wake, 2000));
        } finally {
          period.end();
        }
      }
    })();
    return () => unmounted.abort();
  }, []);
  return result;
}
