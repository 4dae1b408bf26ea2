// A time series chart of one metric.
import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { type History, now } from "./api";
import { duration, timeOfDay } from "./format";
import { type RouteSample, recentSamples, usePoll } from "./polling";

interface Props {
  metric: "lag_records" | "recovery_point_seconds" | "bytes_per_second";
  topic?: string;
  name: string;
  format: (n: number) => string;
  live?: (m: RouteSample) => number; // route charts only: adds points after the server's last sample
}

const height = 150;
const minSpan = 30; // seconds
const scale = Array.from({ length: 13 }, (_, k) => [1, 2, 2.5, 5].map((m) => m * 10 ** k)).flat();
const steps = scale.filter(Number.isInteger); // integer ticks only, because fractions would be rounded in the labels
const timeSteps = [0.5, 1, 2, 5, 10, 20, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, ...steps.map((days) => days * 86_400)];

const second = (seconds: number): string => timeOfDay(seconds * 1000);
const minute = (seconds: number): string => second(seconds).slice(0, 5);

const color = (name: string): string => getComputedStyle(document.documentElement).getPropertyValue(name);

function options(p: Props, width: number): uPlot.Options {
  const grid = { stroke: color("--line"), width: 1 };
  const axis = { stroke: color("--quiet"), grid, ticks: grid, font: "12px system-ui, sans-serif" };
  return {
    width,
    height,
    cursor: { y: false },
    legend: { show: true, live: true },
    scales: {
      // The axis starts at the first sample, so that the short history of a new process fills the chart.
      x: { time: true, range: (u) => [Math.min(u.data[0][0] ?? Infinity, now() / 1000 - minSpan), now() / 1000] },
      y: { range: (_u, _low, high) => [0, Math.max(high * 1.1, 1)] },
    },
    axes: [
      { ...axis, values: (_u, at, _axis, _space, step) => at.map(step < 60 ? second : minute), incrs: timeSteps, space: 70, size: 30 },
      { ...axis, values: (_u, at) => at.map(p.format), incrs: p.metric === "recovery_point_seconds" ? timeSteps : steps, size: 76, space: 24 },
    ],
    series: [
      { label: "Time (UTC)", value: (u, at) => newest(u, 0, at, second) },
      { label: p.name, stroke: color("--accent"), fill: color("--accent-tint"), width: 2, points: { show: false, filter: isolated, size: 4 }, value: (u, v) => newest(u, 1, v, p.format) },
    ],
  };
}

/** Returns the indexes of the samples between two gaps. They have no line, so they are drawn as points. */
function isolated(u: uPlot): number[] {
  const known = (i: number): boolean => typeof u.data[1]![i] === "number";
  return [...u.data[0].keys()].filter((i) => known(i) && !known(i - 1) && !known(i + 1));
}

/** Formats the value under the cursor, or the newest value if the cursor is outside the chart. */
function newest(u: uPlot, row: number, at: number | null, format: (n: number) => string): string {
  const value = at ?? u.data[row]!.at(u.cursor.idx ?? -1);
  return value === undefined || value === null ? "unknown" : format(value);
}

function points(p: Props, history: History | undefined): uPlot.AlignedData {
  const at: number[] = [];
  const values: (number | null)[] = [];
  const maxStep = 2 * (history?.interval_seconds ?? 10);
  const add = (time: number, value: number | null): void => {
    const last = at.at(-1) ?? -Infinity;
    if (time <= last) return;
    // A line between two distant samples would invent the values of the time in which none were taken.
    if (at.length > 0 && time - last > maxStep) (at.push(last + 1), values.push(null));
    at.push(time);
    values.push(value !== null && value >= 0 ? value : null);
  };
  for (const s of history?.items ?? []) add(Date.parse(s.time) / 1000, s.value);
  if (p.live) for (const m of recentSamples()) add(m.at, p.live(m));
  return [at, values];
}

/** Charts a metric for the route or for one topic, over all the history that the server has: at most one hour. */
export function Chart(p: Props): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const topic = p.topic === undefined ? "" : "&topic=" + encodeURIComponent(p.topic);
  const { data, error } = usePoll<History>(`history?metric=${p.metric}&since=1h${topic}`, 10_000);
  const drawn = points(p, data);
  const at = drawn[0];
  useEffect(() => {
    const container = box.current!; // box.current is already null when the cleanup runs
    const dark = matchMedia("(prefers-color-scheme: dark)");
    const draw = (): void => {
      plot.current?.destroy();
      plot.current = new uPlot(options(p, container.clientWidth), points(p, data), container);
    };
    const sizes = new ResizeObserver(() => plot.current?.setSize({ width: container.clientWidth, height }));
    draw();
    sizes.observe(container);
    dark.addEventListener("change", draw);
    return () => {
      sizes.disconnect();
      dark.removeEventListener("change", draw);
      plot.current?.destroy();
      plot.current = null;
    };
  }, [p.metric, p.topic]);
  useEffect(() => plot.current?.setData(drawn));
  const last = drawn[1]!.at(-1);
  return (
    <figure class="chart">
      <div ref={box} role="img" aria-label={`${p.name} over the last ${duration(now() / 1000 - (at[0] ?? now() / 1000))}; now ${last === undefined || last === null ? "unknown" : p.format(last)}`} />
      {at.length < 2 && <figcaption class="quiet">{error ? error.message : "Waiting for data. Samples are taken every 10 s."}</figcaption>}
    </figure>
  );
}
