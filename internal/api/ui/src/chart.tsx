// A time series chart of one metric.
import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { type History, now } from "./api";
import { duration, minute } from "./format";
import { type RouteSample, recentSamples, usePoll } from "./polling";

interface Props {
  metric: "lag_records" | "lag_seconds" | "records_per_second" | "bytes_per_second";
  topic?: string;
  name: string;
  format: (n: number) => string;
  live?: (m: RouteSample) => number; // route charts only: adds points after the server's last sample
}

const height = 150;
const minSpan = 30; // seconds
const scale = Array.from({ length: 13 }, (_, k) => [1, 2, 2.5, 5].map((m) => m * 10 ** k)).flat();
const steps = scale.filter(Number.isInteger); // integer ticks only, because fractions would be rounded in the labels

const second = (seconds: number): string => new Date(seconds * 1000).toLocaleTimeString("en-GB");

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
      y: { range: (_u, _low, high) => [0, high > 0 ? high * 1.1 : 1] },
    },
    axes: [
      { ...axis, values: (_u, at, _axis, _space, step) => at.map(step < 60 ? second : minute), space: 70 },
      { ...axis, values: (_u, at) => at.map(p.format), incrs: steps, size: 76, space: 24 },
    ],
    series: [
      { label: "Time", value: (u, at) => newest(u, 0, at, second) },
      { label: p.name, stroke: color("--accent"), fill: color("--accent-tint"), width: 2, points: { show: false }, value: (u, v) => newest(u, 1, v, p.format) },
    ],
  };
}

/** Formats the value under the cursor, or the newest value if the cursor is outside the chart. */
function newest(u: uPlot, row: number, at: number | null, format: (n: number) => string): string {
  const value = at ?? u.data[row]!.at(-1);
  return value === undefined || value === null ? "–" : format(value);
}

function points(p: Props, history: History | undefined): uPlot.AlignedData {
  const at: number[] = [];
  const values: (number | null)[] = [];
  for (const s of history?.items ?? []) {
    at.push(Date.parse(s.time) / 1000);
    values.push(s.value);
  }
  const last = at.at(-1) ?? 0;
  if (p.live) {
    for (const m of recentSamples()) {
      if (m.at <= last) continue;
      const value = p.live(m);
      at.push(m.at);
      values.push(value < 0 ? null : value); // draw an unknown lag as a gap
    }
  }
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
