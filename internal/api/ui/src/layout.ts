// The geometry of the map of clusters and routes. These functions are pure, and all lengths are in pixels.

export interface Point {
  x: number;
  y: number;
}

/** A rectangle, positioned by its center. */
export interface Box extends Point {
  width: number;
  height: number;
}

const maxRing = 12; // more clusters than this do not fit on an ellipse at equal angles
const gap = 4;

/**
 * Places the clusters on an ellipse, so that no arrow passes through a third cluster. If many clusters all mirror to or
 * from the same cluster, that hub is in the center. The map is as wide as `available`, unless its clusters need more.
 */
export function placeClusters(names: string[], hub: string | undefined, available: number): { width: number; height: number; boxes: Map<string, Box> } {
  const ring = names.filter((name) => name !== hub);
  const n = ring.length;
  const boxWidth = Math.min(230, Math.max(84, 34 + 9.3 * Math.max(...names.map((name) => name.length))));
  const boxHeight = n > maxRing ? 26 : 44;
  const perSide = Math.ceil(n / 2);
  const width = Math.max(Math.min(available, n <= 2 ? 720 : 1100), n <= 4 ? 2 * boxWidth + 150 : 4 * boxWidth + 320);
  const height = n <= 2 ? 110 : n > maxRing ? perSide * (boxHeight + 6) + 10 : Math.max(290, 120 + 36 * n);
  // Positions are computed from -1 to 1, starting on the left, and then stretched to the size of the map.
  const units = ring.map((_, i): Point => {
    if (n <= maxRing) {
      const angle = Math.PI * (1 + (2 * i + (n > 2 ? 1 : 0)) / n);
      return { x: Math.cos(angle), y: n > 2 ? Math.sin(angle) : 0 };
    }
    const y = (2 * (i % perSide)) / (perSide - 1) - 1;
    return { x: (i < perSide ? -1 : 1) * Math.sqrt(1 - 0.7 * y * y), y };
  });
  const stretch = (axis: "x" | "y", value: number, length: number, size: number): number => {
    const [low, high] = [Math.min(...units.map((u) => u[axis])), Math.max(...units.map((u) => u[axis]))];
    return high - low < 0.01 ? length / 2 : gap + size / 2 + ((value - low) / (high - low)) * (length - size - 2 * gap);
  };
  const box = (u: Point): Box => ({ x: stretch("x", u.x, width, boxWidth), y: stretch("y", u.y, height, boxHeight), width: boxWidth, height: boxHeight });
  const boxes = new Map(ring.map((name, i) => [name, box(units[i]!)]));
  if (hub !== undefined) boxes.set(hub, { ...box({ x: 0, y: 0 }), height: n > maxRing ? 120 : 56 });
  return { width, height, boxes };
}

/** A quadratic curve, as a function from 0 (the start) to 1 (the end). */
export type Curve = (t: number) => Point;

const overlaps = (a: Box, b: Box): boolean => Math.abs(a.x - b.x) < (a.width + b.width) / 2 + gap && Math.abs(a.y - b.y) < (a.height + b.height) / 2 + gap;

/** Returns the arrow between two boxes. `bend` moves its middle to the left, away from an arrow in the opposite direction. */
export function connect(from: Box, to: Box, bend: number): Curve {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const control = { x: (from.x + to.x) / 2 + (2 * bend * (to.y - from.y)) / length, y: (from.y + to.y) / 2 - (2 * bend * (to.x - from.x)) / length };
  const whole: Curve = (t) => {
    const mix = (axis: "x" | "y"): number => (1 - t) ** 2 * from[axis] + 2 * t * (1 - t) * control[axis] + t ** 2 * to[axis];
    return { x: mix("x"), y: mix("y") };
  };
  const inside = (t: number, box: Box): boolean => overlaps({ ...whole(t), width: 0, height: 0 }, box);
  let [start, end] = [0, 1];
  while (start < 0.5 && inside(start, from)) start += 0.002;
  while (end > 0.5 && inside(end, to)) end -= 0.002;
  return (t) => whole(start + t * (end - start));
}

/** Returns the SVG paths of an arrow's line and head. */
export function arrowPaths(curve: Curve): { line: string; head: string } {
  const [start, middle, end, near] = [curve(0), curve(0.5), curve(1), curve(0.98)];
  const text = (p: Point): string => `${p.x.toFixed(1)} ${p.y.toFixed(1)}`;
  const control = { x: 2 * middle.x - (start.x + end.x) / 2, y: 2 * middle.y - (start.y + end.y) / 2 };
  const angle = Math.atan2(end.y - near.y, end.x - near.x);
  const back = (turn: number, length: number): Point => ({ x: end.x - length * Math.cos(angle + turn), y: end.y - length * Math.sin(angle + turn) });
  return { line: `M${text(start)}Q${text(control)} ${text(back(0, 6))}`, head: `M${text(end)}L${text(back(0.42, 12))}L${text(back(-0.42, 12))}Z` };
}

/** Returns a place on the arrow for a label that covers none of the taken boxes, or undefined if there is none. */
export function placeLabel(curve: Curve, width: number, taken: Box[], mapWidth: number): Box | undefined {
  return [0.5, 0.38, 0.62, 0.28, 0.72, 0.2, 0.8]
    .map((t) => ({ x: Math.min(Math.max(curve(t).x, width / 2 + 1), mapWidth - width / 2 - 1), y: curve(t).y, width, height: 22 }))
    .find((box) => !taken.some((other) => overlaps(box, other)));
}
