// The page Keys: the keys as a tree by prefix. It connects the list, the open value and the live changes.

import { keysAddress } from "./addresses.js";
import { name, unquote } from "./binary.js";
import { changing } from "./changes.js";
import { counted, form, h } from "./dom.js";
import { entered, revisionField } from "./ids.js";
import { follow } from "./key_follow.js";
import { keyList } from "./key_list.js";
import { countKeys } from "./key_rows.js";
import { keyValue } from "./key_value.js";
import { ofPrefix, rangeName } from "./permissions.js";

/** While changes are followed, the list is read again after this pause, or four times as long as it took if that is more. */
const RELIST_MS = 2000;

/** The path to prefix, with a link for each part. */
function trail(prefix, revision) {
  const parts = prefix.match(/^\/?[^/]*\/?|[^/]*\/?/g)?.filter(Boolean) ?? [];
  let path = "";
  return h("nav", { class: "trail", "aria-label": "Path" }, h("a", { href: keysAddress("", "", revision) }, "all keys"),
    parts.map((part) => [" › ", h("a", { href: keysAddress(path += part, "", revision) }, name(part))]));
}

export default {
  title: "Keys",

  open(main, page) {
    const prefix = unquote(page.rest[0] ?? "");
    let key = unquote(page.rest[1] ?? "");
    const revision = page.rest[2] ?? "";
    const all = ofPrefix(prefix);
    const scope = { ask: page.ask, prefix, revision, ranges: page.may.readableIn(all) };
    const [list, value] = [keyList(page, scope), keyValue(page, scope)];
    const total = h("span", { class: "quiet total" });
    const live = h("section", { class: "live" });

    /** Shows the number of keys, and returns whether it has changed. */
    async function count() {
      const before = total.textContent;
      const now = counted(await countKeys(scope), "key");
      total.textContent = now;
      return now !== before;
    }

    let [isOutdated, isRelisting, tookMs] = [false, false, 0];
    async function relist() {
      isRelisting = true;
      while (isOutdated && !page.signal.aborted) {
        await new Promise((resolve) => setTimeout(resolve, Math.max(RELIST_MS, 4 * tookMs)));
        isOutdated = false;
        const began = performance.now();
        await page.attempt(() => Promise.all([count(), list.refresh()]));
        tookMs = performance.now() - began;
      }
      isRelisting = false;
    }

    function take(events) {
      if (revision) return;
      events.forEach(value.note);
      isOutdated ||= events.some((event) => event.is_new || event.type === "DELETE");
      if (!isRelisting) relist();
    }

    const reread = () => revision || Promise.all([value.show(key, { ifChanged: true }), count(), list.refresh()]);

    const search = () => page.attempt(() => list.search(wanted.value));
    const wanted = h("input", { type: "search", name: "text", size: 26, placeholder: "Part of a key, case-sensitive",
      "aria-label": "Search below this prefix, case-sensitive", oninput: () => wanted.value || search() });
    // The links to this level and to this page keep the page open, so they must end its search.
    addEventListener("click", ({ target }) => {
      if (!wanted.value || !target.closest("nav a")) return;
      wanted.value = "";
      search();
    }, { signal: page.signal });
    const moment = revisionField({ name: "revision", value: revision, placeholder: "now", id: "revision" });
    let hasFollowed = false;
    const following = h("button", { onclick: async () => {
      following.disabled = true;
      if (!hasFollowed) page.followLeader(() => {}); // a member that is cut off reports no changes
      hasFollowed = true;
      await page.attempt(() => follow(page, prefix, scope.ranges[0], live, { take, reread }));
      following.disabled = false;
    } }, "Follow live");
    main.append(h("h1", {}, "Keys"),
      h("div", { class: "tools" },
        form(search, wanted, " ", h("button", {}, "Search")),
        form(() => page.go(keysAddress(prefix, key, entered(moment))), h("label", { for: "revision" }, "As of revision "), moment, " ", h("button", {}, "Show")),
        scope.ranges.length === 1 && following, // each range would occupy one of the browser's six connections
        !revision && page.may.changeSome(all) && h("button", { onclick: () => changing.put(page, prefix) }, "Put a key"),
        !revision && prefix !== "" && page.may.change(all) && h("button", { onclick: () => changing.removePrefix(page, prefix) }, "Delete this prefix")),
      h("div", { class: "place" }, trail(prefix, revision), " ", total, !page.may.read(all) && h("p", { class: "quiet" },
        scope.ranges.length ? `Your roles permit reads of: ${scope.ranges.map(rangeName).join(", ")}` : "Your roles permit no reads here.")),
      h("div", { class: "browser" }, list.element, h("div", { class: "side" }, value.element, live)));

    function refresh() {
      list.mark(key);
      page.attempt(() => Promise.all([value.show(key), ...(scope.ranges.length ? [count(), list.refresh()] : [])]));
    }

    // Another key of the same list changes only the value, so that the search, the position and the live changes stay.
    page.onAddress(([nextPrefix = "", nextKey = "", nextRevision = ""]) => {
      if (unquote(nextPrefix) !== prefix || nextRevision !== revision) return false;
      key = unquote(nextKey);
      list.mark(key);
      page.attempt(async () => {
        await value.show(key);
        value.element.firstChild?.scrollIntoView({ block: "nearest" }); // on a phone, the value is above the list
        if (await count()) await list.refresh();
      });
      return true;
    });
    page.onRefresh(refresh);
    refresh();
  },
};
