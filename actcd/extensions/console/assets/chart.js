// A chart of the last ten minutes. Its lines differ in their dashes as well as in colour.

import { h, svg } from "./dom.js";

const SPANS_S = { 60: "1 minute", 120: "2 minutes", 300: "5 minutes", 600: "10 minutes" };
const WIDTH = 600;
const HEIGHT = 100;

/** Height of value as a fraction of the chart. On a logarithmic scale (powers), the bottom is a thousandth of limit. */
const height = (value, limit, powers) => (powers ? Math.max(0, 1 + Math.log10(Math.max(value, 1e-9) / limit) / 3) : value / limit);

/** Rounds value up to 1, 2, 2.5, 5, 10, 20, ... */
function ceiling(value) {
  const power = 10 ** Math.floor(Math.log10(value || 1));
  return power * [1, 2, 2.5, 5, 10].find((factor) => factor * power >= value * 0.999);
}

/**
 * A chart of series {name, of}, where of(point) is a number or null and point[0] its time.
 * Returns the element, and draw(points, now), which updates it.
 */
export function chart(title, series, show, { least = 0, powers = false } = {}) {
  const lines = series.map((_, number) => svg("path", { class: `line line${number}` }));
  const mark = svg("path", { class: "mark" });
  const values = series.map(() => h("b"));
  const area = svg("path", { class: "area" });
  const [ago, when] = [h("span"), h("span")];
  // A line for each power of ten on a logarithmic scale, else for the whole and the half.
  const marks = powers ? [1, 0.1, 0.01, 0.001] : [1, 0.5];
  const levels = marks.map((share) => HEIGHT * (1 - height(share, 1, powers)));
  const labels = levels.map((level) => {
    const label = h("span");
    label.style.top = `${(100 * level) / HEIGHT}%`;
    return label;
  });
  const plot = h("div", { class: "plot", "aria-hidden": "true" },
    svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none" },
      svg("path", { class: "grid", d: [...levels, HEIGHT].map((level) => `M0 ${level.toFixed(1)}H${WIDTH}`).join("") }), area, mark, ...lines),
    labels);
  const element = h("figure", { class: "chart" },
    h("figcaption", {}, h("h3", {}, title),
      series.map(({ name }, number) =>
        h("span", { class: "key" },
          svg("svg", { viewBox: "0 0 24 8", width: 24, height: 8, "aria-hidden": "true" },
            svg("path", { class: `line line${number}`, d: "M0 4H24" })),
          ` ${name} `, values[number]))),
    plot, h("div", { class: "times", "aria-hidden": "true" }, ago, when));

  let span = 60;
  let points = [];
  let now = 0;
  let pointed = null;

  function tell() {
    const point = pointed === null ? points.at(-1)
      : points.reduce((best, each) => (Math.abs(each[0] - pointed) < Math.abs(best[0] - pointed) ? each : best), points[0]);
    series.forEach(({ of }, number) => {
      const value = point && of(point);
      values[number].textContent = value == null ? "–" : show(value);
    });
    when.textContent = pointed === null || !point ? "now" : new Date(point[0] * 1000).toLocaleTimeString();
    const x = pointed === null || !point ? -9 : WIDTH + (point[0] - now) * (WIDTH / span);
    mark.setAttribute("d", `M${x.toFixed(1)} 0V${HEIGHT}`);
  }

  plot.addEventListener("pointermove", (event) => {
    const box = plot.getBoundingClientRect();
    pointed = now - span * (1 - (event.clientX - box.left) / box.width);
    tell();
  });
  plot.addEventListener("pointerleave", () => {
    pointed = null;
    tell();
  });

  function draw(newPoints, newNow) {
    [points, now] = [newPoints, newNow];
    const highest = Math.max(least, ...points.flatMap((point) => series.map(({ of }) => of(point) ?? 0)));
    const limit = powers ? 10 ** Math.ceil(Math.log10(highest || 1)) : ceiling(highest * 1.15);
    marks.forEach((share, number) => { labels[number].textContent = show(limit * share); });
    span = Number(Object.keys(SPANS_S).find((each) => now - (points[0]?.[0] ?? now) <= each * 1.5) ?? 600);
    ago.textContent = `${SPANS_S[span]} ago`;
    series.forEach(({ of }, number) => {
      let path = "";
      let before = -Infinity;
      for (const point of points) {
        const value = of(point);
        if (value == null) continue;
        const x = WIDTH + (point[0] - now) * (WIDTH / span);
        path += `${point[0] - before > 25 ? "M" : "L"}${x.toFixed(1)} ${(HEIGHT * (1 - height(value, limit, powers))).toFixed(1)}`;
        before = point[0];
      }
      lines[number].setAttribute("d", path);
      if (!number) area.setAttribute("d", path && !path.includes("M", 1) ? `${path}V${HEIGHT}H${path.slice(1).split(" ")[0]}Z` : "");
    });
    tell();
  }
  return { element, draw };
}
