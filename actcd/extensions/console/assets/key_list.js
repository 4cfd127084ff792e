// The list of the page Keys: the level below a prefix, or the hits of a search in it.

import { keysAddress } from "./addresses.js";
import { name } from "./binary.js";
import { counted, fill, h, whole } from "./dom.js";
import { countKeys, hits, level } from "./key_rows.js";
import { ofPrefix } from "./permissions.js";

const ROWS = 100;
const HITS = 500;

export function keyList(page, scope) {
  const { prefix, revision } = scope;
  const element = h("div", { class: "list" });
  let selected = "";
  let wanted = "";
  /** The rows of the latest listing. An earlier listing ends when it finds that this is another list. */
  let current = h("ul");

  function row({ key, folder }) {
    if (key) {
      return h("li", {}, h("a", { href: keysAddress(prefix, key, revision), "aria-current": key === selected && "true" },
        name(key.slice(prefix.length)) || "(the prefix itself)"));
    }
    const size = h("span", { class: "size" }, "…");
    countKeys(scope, page.may.readableIn(ofPrefix(folder))).then(whole, () => "").then((text) => { size.textContent = text; });
    return h("li", { class: "folder" }, h("a", { href: keysAddress(folder, "", revision) }, name(folder.slice(prefix.length))), size);
  }

  /** Shows at least the first count rows. A level replaces the old list when it is complete, and a search at once. */
  async function list(count) {
    const rows = current = h("ul");
    const source = wanted ? hits(scope, wanted) : level(scope);
    const state = h("p", { class: "quiet", role: wanted && "status" }, wanted && "Searching …");
    const button = h("button", { hidden: true });
    let [limit, searched, following] = [count, 0, null];

    function offer(label, action) {
      Object.assign(button, { textContent: label, onclick: action, hidden: !label });
    }

    async function extend() {
      offer(wanted && "Stop", () => { limit = 0; });
      for (;;) {
        following ??= await source.next();
        if (rows !== current) return;
        const { done, value } = following;
        // A search pauses only after a whole request, so that its two numbers belong together.
        if (done || (wanted ? searched && limit < 0 : rows.childElementCount >= limit)) break;
        following = null;
        if (value.searched === undefined) rows.append(row(value));
        else {
          searched = value.searched;
          state.textContent = `${whole(rows.childElementCount)} found in ${counted(searched, "key")} so far`;
          if (rows.childElementCount >= limit) limit = -1;
        }
      }
      if (following.done) {
        state.textContent = wanted ? `${whole(rows.childElementCount)} found in ${counted(searched, "key")}`
          : rows.childElementCount ? "" : "There are no keys here.";
      }
      offer(following.done ? "" : wanted ? "Continue the search" : "Show more", () => {
        limit = rows.childElementCount + (wanted ? HITS : ROWS);
        page.attempt(extend);
      });
      if (!rows.isConnected) fill(element, state, rows, button);
    }

    if (wanted) fill(element, state, rows, button);
    await extend();
  }

  return {
    element,
    isSearching: () => wanted !== "",
    /** Shows the keys that contain text; the level if it is empty. */
    search(text) {
      wanted = text;
      return list(wanted ? HITS : ROWS);
    },
    /** Reads the rows that are shown again. */
    refresh: () => list(Math.max(current.childElementCount, wanted ? HITS : ROWS)),
    mark(key) {
      selected = key;
      current.querySelector("[aria-current]")?.removeAttribute("aria-current");
      current.querySelector(`a[href="${CSS.escape(keysAddress(prefix, key, revision))}"]`)?.setAttribute("aria-current", "true");
    },
  };
}
