// Creates elements, and formats numbers. Text is always inserted as text nodes, so it cannot become markup.

/** Creates an element. Attributes on* become handlers; children are text or elements. false and null are ignored. */
export function h(name, attributes = {}, ...children) {
  const element = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith("on")) element[key] = value;
    else if (value !== false && value != null) element.setAttribute(key, value === true ? "" : value);
  }
  fill(element, ...children);
  return element;
}

/** Identifies a link or button among those of a list: by its target, its text, and the first cell of its row. */
const identity = (control) => [control.getAttribute("href"), control.textContent, control.closest("tr")?.cells[0].textContent].join("\n");

/** Replaces the contents of element. The focus moves to the successor of a replaced link or button. */
export function fill(element, ...children) {
  const focused = document.activeElement;
  const wanted = element.contains(focused) && identity(focused);
  element.replaceChildren(...children.flat(9).filter((child) => child !== false && child != null));
  if (wanted) [...element.querySelectorAll(focused.localName)].find((each) => identity(each) === wanted)?.focus({ preventScroll: true });
}

export const form = (submit, ...children) => h("form", { onsubmit: (event) => { event.preventDefault(); submit(); } }, children);

const SVG = "http://www.w3.org/2000/svg";

/** Creates an SVG element. */
export function svg(name, attributes = {}, ...children) {
  const element = document.createElementNS(SVG, name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.append(...children);
  return element;
}

function rounded(value) {
  return value >= 100 ? value.toFixed(0) : value >= 10 ? value.toFixed(1).replace(/\.0$/, "") : String(+value.toFixed(2));
}

function scaled(value, units) {
  let unit = 0;
  while (value >= 999.5 && unit < units.length - 1) [value, unit] = [value / 1000, unit + 1];
  return rounded(value) + units[unit];
}

export const count = (value) => scaled(value, ["", "k", "M", "G"]);
export const bytes = (value) => scaled(Number(value), [" B", " kB", " MB", " GB", " TB"]); // as the commands print sizes
/** For amounts. Revisions and ids have no spaces (ids.js). */
export const whole = (value) => Number(value).toLocaleString("en").replaceAll(",", "\u202f");

/** A number with its noun, which is given in the singular. */
export const counted = (value, noun) => `${whole(value)} ${noun}${Number(value) === 1 ? "" : "s"}`;

export function seconds(value) {
  if (value == null) return "–";
  if (value < 0.001) return `${rounded(value * 1e6)} µs`;
  return value < 1 ? `${rounded(value * 1000)} ms` : `${rounded(value)} s`;
}

/** A table of headings and rows. On a phone, each cell is below its heading. */
export function table(headings, rows, attributes = {}) {
  return h("table", attributes,
    h("thead", {}, h("tr", {}, headings.map((text) => h("th", { scope: "col" }, text)))),
    h("tbody", {}, rows.map((cells) =>
      h("tr", {}, cells.map((cell, column) => h("td", { "data-heading": headings[column] }, cell))))));
}

/**
 * Returns a function like table, which shows only the first rows of a longer table, with a button for all of them.
 * It remembers that choice by the first heading, because pages make their tables anew with each response.
 */
export function shortTables(most) {
  const opened = new Set();
  return function shortTable(headings, rows, attributes) {
    const isCut = rows.length > most && !opened.has(headings[0]);
    function open({ target }) {
      opened.add(headings[0]);
      target.closest("div").replaceWith(shortTable(headings, rows, attributes));
    }
    return h("div", {}, table(headings, isCut ? rows.slice(0, most) : rows, attributes),
      isCut && h("p", { class: "quiet" }, `${most} of ${whole(rows.length)} rows `, h("button", { onclick: open }, "Show all")));
  };
}
