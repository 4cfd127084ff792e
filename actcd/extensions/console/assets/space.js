// The space of the store by prefix, as a tree map. A click enters a prefix.

import { keysAddress } from "./addresses.js";
import { after, fromText, isCutKey, name, quote, reportedName, unquote } from "./binary.js";
import { bytes, counted, fill, h, shortTables, whole } from "./dom.js";
import { ofPrefix } from "./permissions.js";
import { tiles } from "./treemap.js";

const HEAD_PX = 24;
const SIDE_PX_MIN = 5;
const ROWS = 20;
/** The most prefixes and keys that the member reports. */
const PREFIXES = 1000;
const KEYS = 100;

const link = (prefix) => `#space/${quote(prefix)}`;

function entry({ name: key = "", depth = 0, keys = 0, live_bytes: live = 0, history_bytes: history = 0 }) {
  return { key: atob(key), depth, keys: +keys, live: +live, history: +history, size: +live + +history, below: [] };
}

/** The root of the response's prefixes. Below each, an entry without a key has what the others leave. */
function tree(response) {
  const path = [entry(response.total)];
  const all = [path[0], ...(response.prefixes ?? []).map(entry)];
  for (const each of all.slice(1)) {
    path[each.depth - 1].below.push(each);
    path[each.depth] = each;
  }
  for (const parent of all) {
    const left = (field) => parent.below.reduce((rest, each) => rest - each[field], parent[field]);
    const rest = { key: null, keys: left("keys"), live: left("live"), history: left("history"), size: left("size"), below: [] };
    if (rest.size && (parent.below.length || !parent.depth)) parent.below.push(rest);
  }
  return all[0];
}

const label = (each, parent) => each.key === null ? (parent.below.length > 1 ? "other keys" : "keys") : name(each.key.slice(parent.key.length));

/** The tiles of the entries below parent, in a rectangle of pixels. Large ones contain their own. */
function draw(parent, left, top, width, height) {
  const entries = parent.below.toSorted((one, other) => other.size - one.size);
  return tiles(entries.map((each) => each.size), width, height).map((place, number) => {
    const each = entries[number];
    if (Math.min(place.width, place.height) < SIDE_PX_MIN) return null;
    const isOpen = each.below.length > 0 && place.width > 3 * HEAD_PX && place.height > 2.5 * HEAD_PX;
    const title = `${each.key === null ? label(each, parent) : name(each.key)}\n${counted(each.keys, "key")}, ${bytes(each.live)} live, ${bytes(each.history)} of history`;
    const hasText = place.width > 2 * HEAD_PX && place.height > HEAD_PX;
    const tile = h(each.key === null ? "div" : "a", { class: isOpen ? "tile open" : "tile", href: each.key !== null && link(each.key), title },
      hasText && [h("b", {}, label(each, parent)), " ", place.height > 1.6 * HEAD_PX && h("span", {}, bytes(each.size))]);
    const [x, y] = [left + place.x, top + place.y];
    Object.assign(tile.style, { left: `${x}px`, top: `${y}px`, width: `${place.width}px`, height: `${place.height}px` });
    tile.style.setProperty("--history", `${100 * each.history / each.size}%`);
    return [tile, isOpen && draw(each, x + 4, y + HEAD_PX, place.width - 8, place.height - HEAD_PX - 4)];
  });
}

function trail(prefix) {
  let path = "";
  const levels = (prefix.match(/[^][^/]*\/?/g) ?? []).map((level) => [" ", h("a", { href: link(path += level) }, name(level))]);
  return h("span", { class: "trail" }, prefix ? h("a", { href: link("") }, "Space") : "Space", levels);
}

function quotaOf({ size_bytes: size, quota_bytes: quota }) {
  if (quota <= 0) return `The whole store has ${bytes(size)}, and no quota.`;
  return [`The whole store uses ${bytes(size)} of its quota of ${bytes(quota)} (${Math.floor(100 * size / quota)} %) `,
    h("meter", { max: quota, value: size, high: 0.75 * quota, optimum: 0, "aria-hidden": "true" })];
}

/** Explains the part of the store's size that is not below prefix, or that the count leaves out. */
function restOf(size, prefix) {
  return `The other ${bytes(size)} of the store are ${prefix ? "the keys outside this prefix, and " : ""}overhead: about 25 bytes for each version of a key. `
    + "Leases, users, roles and members also count there, and so does history while its compaction runs.";
}

export default {
  title: "Space",

  open(main, page) {
    const prefix = unquote(page.rest[0] ?? "");
    const quota = h("p", { class: "quota" });
    const table = shortTables(ROWS);
    const summary = h("p", { class: "quiet" }, "Counting…");
    const rest = h("p", { class: "quiet rest" });
    const map = h("div", { class: "map", hidden: true });
    const tables = h("div", { class: "pair" });
    main.append(h("h1", {}, trail(prefix)), quota, summary, rest, map, tables);
    let root = null;
    const resized = new ResizeObserver(() => root && fill(map, draw(root, 0, 0, map.clientWidth, map.clientHeight)));
    resized.observe(map);

    function show(response, storeSize) {
      root = tree(response);
      map.hidden = !root.size;
      fill(rest, storeSize > root.size && restOf(storeSize - root.size, prefix));
      if (!root.size) return fill(summary, "There are no keys.");
      fill(summary, h("a", { href: keysAddress(prefix) }, counted(root.keys, "key")), " ", h("span", { class: "swatch" }), `${bytes(root.live)} live `,
        h("span", { class: "swatch history" }), `${bytes(root.history)} of history, which a compaction removes`);
      fill(tables,
        h("div", {}, table(["Prefix", "Keys", "Live", "History"], root.below.map((each) => [
          each.key === null ? label(each, root) : h("a", { href: link(each.key) }, name(each.key)),
          h("a", { href: keysAddress(each.key ?? prefix) }, whole(each.keys)), bytes(each.live), bytes(each.history),
        ]), { class: "figures" }), response.prefixes?.length === PREFIXES && h("p", { class: "quiet" },
          `Only the ${whole(PREFIXES)} largest prefixes of two levels are counted separately. The rest is in “other keys”.`)),
        table(["Largest keys", "Live", "History"], (response.keys ?? []).map(entry).map((each) => [
          h("a", { href: isCutKey(each.key) ? keysAddress(each.key) : keysAddress("", each.key) }, reportedName(each.key)),
          each.keys ? bytes(each.live) : "deleted", bytes(each.history),
        ]), { class: "figures" }));
    }

    /** Users who cannot read all keys choose a prefix. */
    function denied() {
      const input = h("input", { "aria-label": "Prefix", required: true });
      const enter = (event) => {
        event.preventDefault();
        location.hash = link(fromText(input.value));
      };
      const own = page.may.readable.filter(([start, end]) => end === after(start));
      fill(summary, "You cannot read all keys here. Choose a prefix that you can read: ", own.map(([start]) => [h("a", { href: link(start) }, name(start)), " "]));
      fill(tables, h("form", { class: "tools", onsubmit: enter }, input, h("button", {}, "Count")));
    }

    const store = page.ask("quota");
    page.attempt(async () => fill(quota, quotaOf(await store)));
    page.signal.addEventListener("abort", () => resized.disconnect());
    if (!page.may.read(ofPrefix(prefix))) return denied();
    page.attempt(async () => {
      try {
        show(await page.ask("space", { prefix: btoa(prefix), depth: 2, prefixes_max: PREFIXES, keys_max: KEYS }), (await store).size_bytes);
      } catch (error) {
        fill(summary);
        throw error;
      }
    });
  },
};
