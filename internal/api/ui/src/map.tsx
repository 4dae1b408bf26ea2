// The map of clusters and routes. All routes from one cluster to another share an arrow, which shows their worst health.
import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Route, RouteList } from "./api";
import { levelOf, worstFirst } from "./health";
import { levelSymbols } from "./summary";
import { type Box, arrowPaths, connect, placeClusters, placeLabel } from "./layout";
import { routeLink } from "./router";

/** The routes from one cluster to another, worst health first. */
interface Link {
  source: string;
  target: string;
  routes: Route[];
}

const maxLabeled = 12; // with more arrows than this, only arrows with a problem get a label

/** Formats a pair of clusters. The filter of the route list matches this text. */
export const direction = (r: { source: string; target: string }): string => `${r.source} → ${r.target}`;

function linksOf(list: RouteList): Link[] {
  const links = new Map<string, Link>();
  for (const r of list.routes) {
    const link = links.get(direction(r)) ?? { source: r.source, target: r.target, routes: [] };
    link.routes.push(r.status.route);
    links.set(direction(r), link);
  }
  for (const link of links.values()) link.routes.sort(worstFirst);
  return [...links.values()].sort((a, b) => worstFirst(a.routes[0]!, b.routes[0]!));
}

const shorten = (text: string, length: number): string => (text.length > length ? text.slice(0, length - 1) + "…" : text);

function labelOf({ routes }: Link): string {
  const worst = routes[0]!;
  const unhealthy = routes.filter((r) => !r.healthy).length;
  const text = routes.length === 1 ? shorten(worst.name, 24) : unhealthy > 0 ? `${unhealthy} of ${routes.length} routes` : `${routes.length} routes`;
  return `${levelSymbols[levelOf(worst)]} ${text}`;
}

export function RouteMap({ list }: { list: RouteList }): JSX.Element {
  const frame = useRef<HTMLDivElement>(null);
  const [available, setAvailable] = useState(0);
  useLayoutEffect(() => {
    const element = frame.current!;
    const sizes = new ResizeObserver(() => setAvailable(element.clientWidth));
    setAvailable(element.clientWidth);
    sizes.observe(element);
    return () => sizes.disconnect();
  }, []);
  const links = linksOf(list);
  // The order of the clusters does not depend on their health, so the map does not move when a route fails. A failed
  // route can name a cluster that is no longer configured.
  const names = [...new Set([...list.routes.flatMap((r) => [r.source, r.target]), ...list.clusters.map((c) => c.name)])];
  const hub = links.length < 5 ? undefined : names.find((name) => links.every((l) => l.source === name || l.target === name));
  const unreachable = new Set(list.routes.map((r) => (r.status.route.unreachable ? r[r.status.route.unreachable] : "")));
  // The status of a route does not report whether its old source responds.
  const checked = new Set(list.routes.flatMap((r) => (r.status.route.promoted ? [r.target] : [r.source, r.target])));
  const noteOf = (name: string): string => {
    if (unreachable.has(name)) return "unreachable";
    if (checked.has(name)) return "";
    return links.some((l) => l.source === name) ? "state unknown" : "no routes";
  };
  const { width, height, boxes } = placeClusters(names, hub, available);
  const taken = [...boxes.values()];
  const arrows = links.map((link) => {
    const twoWay = links.some((l) => l.source === link.target && l.target === link.source);
    const curve = connect(boxes.get(link.source)!, boxes.get(link.target)!, twoWay ? (links.length > maxLabeled ? 10 : 20) : 0);
    const level = levelOf(link.routes[0]!);
    const label = level === "good" && links.length > maxLabeled ? undefined : placeLabel(curve, 22 + 7.6 * labelOf(link).length, taken, width);
    if (label) taken.push(label);
    return { link, level, label, ...arrowPaths(curve) };
  });
  return (
    <div class="scroll" ref={frame}>
      <svg class={links.length > maxLabeled ? "map dense" : "map"} width={width} height={height} role="group" aria-label="Map of clusters and routes">
        {[...arrows].reverse().map(({ link, level, line, head }) => (
          <a key={direction(link)} class={"link " + level} {...linkProps(link)} tabIndex={-1} aria-hidden="true">
            <title>{describe(link)}</title>
            <path class="line" d={line} />
            <path class="head" d={head} />
          </a>
        ))}
        {[...boxes].map(([name, box]) => (
          <Cluster key={name} name={name} box={box} unreachable={unreachable.has(name)} note={noteOf(name)} />
        ))}
        {arrows.map(
          ({ link, level, label }) =>
            label && (
              <a key={"label " + direction(link)} class={"label " + level} {...linkProps(link)}>
                <title>{describe(link)}</title>
                <Rectangle of={label} radius={11} />
                <text x={label.x} y={label.y}>
                  {labelOf(link)}
                </text>
              </a>
            ),
        )}
      </svg>
    </div>
  );
}

/** An arrow of one route opens that route. An arrow of several routes filters the route list. */
const linkProps = (link: Link) => (link.routes.length === 1 ? routeLink(link.routes[0]!.key) : { href: "#/?filter=" + encodeURIComponent(direction(link)) });

const describe = (link: Link): string => [direction(link), ...link.routes.slice(0, 10).map((r) => `${r.name}: ${r.headline}`)].join("\n");

const Rectangle = ({ of, radius }: { of: Box; radius: number }): JSX.Element => (
  <rect x={of.x - of.width / 2} y={of.y - of.height / 2} width={of.width} height={of.height} rx={radius} />
);

function Cluster({ name, box, unreachable, note }: { name: string; box: Box; unreachable: boolean; note: string }): JSX.Element {
  const twoLines = note !== "" && box.height > 40;
  return (
    <g class={"node" + (unreachable ? " bad" : note ? " unknown" : "")}>
      <title>{note ? `${name}: ${note}` : name}</title>
      <Rectangle of={box} radius={6} />
      <text x={box.x} y={box.y - (twoLines ? 8 : 0)}>
        {(unreachable && !twoLines ? "✕ " : "") + shorten(name, 21)}
      </text>
      {twoLines && (
        <text class="note" x={box.x} y={box.y + 10}>
          {note}
        </text>
      )}
    </g>
  );
}
