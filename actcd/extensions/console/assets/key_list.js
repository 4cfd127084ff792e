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
  /** The latest listing. The work on an earlier one ends after its next request. */
  let current = listing("");
  /** The end of all work on it. Refreshes and clicks wait for each other, so that neither is lost. */
  let queue = Promise.resolve();
  let queuedRefresh = null;
  const enqueue = (work) => queue = queue.then(work, work);

  function row({ key, folder }) {
    if (key) {
      return h("li", {}, h("a", { href: keysAddress(prefix, key, revision), "aria-current": key === selected && "true" },
        name(key.slice(prefix.length)) || "(the prefix itself)"));
    }
    const size = h("span", { class: "size" }, "…");
    countKeys(scope, page.may.readableIn(ofPrefix(folder))).then(whole, () => "").then((text) => { size.textContent = text; });
    return h("li", { class: "folder" }, h("a", { href: keysAddress(folder, "", revision) }, name(folder.slice(prefix.length))), size);
  }

  /** The keys that contain text, or the level if it is empty. They are read on request. */
  function listing(text) {
    const [rows, button] = [h("ul"), h("button", { hidden: true })];
    const state = h("p", { class: "quiet", role: text && "status" }, text && "Searching …");
    const source = text ? hits(scope, text) : level(scope);
    const step = text ? HITS : ROWS;
    let [searched, following] = [0, null];

    function offer(label, action) {
      Object.assign(button, { textContent: label, onclick: action, hidden: !label });
    }

    /** Reads until it has rowsMax rows, or has searched searchedMax keys. */
    async function read(rowsMax, searchedMax = Infinity) {
      const began = current;
      offer(text && "Stop", () => { rowsMax = 0; });
      // A search pauses only after a whole request, so that its two numbers belong together.
      for (let mayPause = false; ;) {
        following ??= await source.next();
        if (began !== current) return;
        const { done, value } = following;
        if (done || (mayPause && (rows.childElementCount >= rowsMax || searched >= searchedMax))) break;
        following = null;
        mayPause = !text || value.searched !== undefined;
        if (value.searched === undefined) rows.append(row(value));
        else {
          searched = value.searched;
          state.textContent = `${whole(rows.childElementCount)} found in ${counted(searched, "key")} so far`;
        }
      }
      if (following.done) {
        state.textContent = text ? `${whole(rows.childElementCount)} found in ${counted(searched, "key")}`
          : rows.childElementCount ? "" : "There are no keys here.";
      }
      offer(following.done ? "" : text ? "Continue the search" : "Show more", () => {
        offer("");
        page.attempt(() => enqueue(() => current.extend()));
      });
    }

    return {
      text,
      read,
      show: () => fill(element, state, rows, button),
      extend: () => read(rows.childElementCount + step),
      /** The arguments with which another listing reads as far as this one. A search that has paused goes no further. */
      extent() {
        if (!text) return [Math.max(rows.childElementCount, step)];
        return following?.done === false ? [Infinity, searched] : [rows.childElementCount + step];
      },
    };
  }

  function mark(key) {
    selected = key;
    element.querySelector("[aria-current]")?.removeAttribute("aria-current");
    element.querySelector(`a[href="${CSS.escape(keysAddress(prefix, key, revision))}"]`)?.setAttribute("aria-current", "true");
  }

  /** The old rows stay until the new ones are complete. */
  async function replace() {
    queuedRefresh = null;
    const [old, next] = [current, listing(current.text)];
    await next.read(...old.extent());
    if (old !== current) return;
    current = next;
    next.show();
    mark(selected);
  }

  return {
    element,
    mark,
    /** Shows the keys that contain text; the level if it is empty. */
    search(text) {
      const started = current = listing(text);
      started.show();
      return enqueue(() => started === current && started.extend());
    },
    /** Reads the rows that are shown again. */
    refresh: () => queuedRefresh ??= enqueue(replace),
  };
}
