// Arrows between boxes that go around the other boxes. A box is {x, y, w, h}: its centre, and half of its size.

import { svg } from "./dom.js";

/** Pixels between a box and a route that passes it. */
const CLEARANCE = 8;
/** Arrows run this far to the right of their route, so that the two directions do not cover each other. */
const LANE = 5;
const BEND_RADIUS = 14;

const distance = (a, b) => Math.hypot(b.x - a.x, b.y - a.y);
const between = (a, b, share) => ({ x: a.x + (b.x - a.x) * share, y: a.y + (b.y - a.y) * share });
const towards = (a, b, length) => between(a, b, Math.min(length / (distance(a, b) || 1), 0.5));
const at = ({ x, y }) => `${x.toFixed(1)} ${y.toFixed(1)}`;

/** The shares of the way from a to b at which it enters and leaves the box; the first is higher if it misses it. */
function crossing(a, b, box, margin = 0) {
  let [enters, leaves] = [0, 1];
  for (const [axis, half] of [["x", box.w + margin], ["y", box.h + margin]]) {
    const shares = [-half, half].map((side) => (box[axis] + side - a[axis]) / (b[axis] - a[axis] || 1e-9));
    enters = Math.max(enters, Math.min(...shares));
    leaves = Math.min(leaves, Math.max(...shares));
  }
  return [enters, leaves];
}

/** The shortest way around the obstacles, by Dijkstra's algorithm on their corners; a straight one if there is none. */
function route(start, end, obstacles) {
  const isFree = (a, b) => obstacles.map((box) => crossing(a, b, box, CLEARANCE - 1)).every(([enters, leaves]) => enters >= leaves);
  const corners = obstacles.flatMap(({ x, y, w, h }) =>
    [[-1, -1], [-1, 1], [1, -1], [1, 1]].map(([dx, dy]) => ({ x: x + dx * (w + CLEARANCE), y: y + dy * (h + CLEARANCE) })));
  const open = [start, end, ...corners].map((point) => ({ point, length: point === start ? 0 : Infinity, before: [] }));
  for (;;) {
    const { point, length, before } = open.sort((one, two) => two.length - one.length).pop();
    if (length === Infinity) return [start, end];
    if (point === end) return [...before, end];
    for (const next of open) {
      const total = length + distance(point, next.point) + BEND_RADIUS;
      if (total < next.length && isFree(point, next.point)) Object.assign(next, { length: total, before: [...before, point] });
    }
  }
}

/** The line and the tip of an arrow from one box to another. Its width grows with the rate. */
export function arrow(from, to, obstacles, rate) {
  const points = route(from, to, obstacles).map((point, index, all) => {
    const [a, b] = [all[index - 1] ?? point, all[index + 1] ?? point];
    const scale = LANE / (distance(a, b) || 1);
    return { x: point.x - (b.y - a.y) * scale, y: point.y + (b.x - a.x) * scale };
  });
  const edge = (inside, outside, box) => between(inside, outside, Math.max(0, crossing(inside, outside, box)[1]));
  points[0] = edge(points[0], points[1], from);
  const end = points[points.length - 1] = edge(points.at(-1), points.at(-2), to);
  const bends = points.slice(1, -1).map((corner, index) =>
    `L${at(towards(corner, points[index], BEND_RADIUS))}Q${at(corner)} ${at(towards(corner, points[index + 2], BEND_RADIUS))}`);
  const width = 1 + 1.2 * Math.log10(1 + rate);
  const head = 5 + width * 1.6;
  const angle = Math.atan2(end.y - points.at(-2).y, end.x - points.at(-2).x);
  const barb = (spread) => at({ x: end.x - head * Math.cos(angle + spread), y: end.y - head * Math.sin(angle + spread) });
  const line = `M${at(points[0])}${bends.join("")}L${at(towards(end, points.at(-2), head * 0.9))}`;
  return [
    svg("path", { class: "flow", d: line, "stroke-width": width.toFixed(1) }),
    svg("path", { class: "tip", d: `M${at(end)}L${barb(0.45)}L${barb(-0.45)}Z` }),
  ];
}
