// The history of a key in the member's archive, including deletions and compacted revisions.

import { h } from "./dom.js";
import { recognize } from "./values.js";

/** A section that offers the archived changes of key, newest first. It stays empty if the member has no archive. */
export function archived(page, key) {
  const section = h("div", { class: "archived" });

  function offer(label, before) {
    const button = h("button", { onclick: () => page.attempt(async () => {
      button.disabled = true;
      const { changes, more, earlier } = await page.ask("archived", { key: btoa(key), before }).finally(() => { button.disabled = false; });
      button.remove();
      for (const { type, revision, time, value } of changes) {
        section.append(h("h3", {}, `${type === "DELETE" ? "Deleted" : "Put"} at revision ${revision}`,
          time && h("span", { class: "quiet" }, `, ${new Date(time).toLocaleString()}`)));
        if (type === "PUT") section.append(h("pre", { tabindex: 0 }, recognize(atob(value)).text));
      }
      if (!changes.length) section.append(h("p", { class: "quiet" }, "The archive has no changes of this key."));
      if (more) offer("Show older changes", changes.at(-1).revision);
      else if (earlier) section.append(h("p", { class: "quiet" }, "Earlier timelines are left out. actcd archive history --timeline reads them."));
    }) }, label);
    section.append(h("p", {}, button));
  }

  page.ask("archives", {}).then(({ count }) => count && offer("History in the archive", "0"), () => {});
  return section;
}
