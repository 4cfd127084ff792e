// The versions of a key that the store still has, as differences.

import { keysAddress } from "./addresses.js";
import { COMPACTED } from "./api.js";
import { difference } from "./differences.js";
import { h } from "./dom.js";
import { read } from "./key_rows.js";

const VERSIONS = 10;

/** A section with a button that shows the changes up to kv, newest first and VERSIONS at a time. */
export function history(page, scope, kv) {
  const section = h("div");

  /** Shows the change that has led to kv, and steps back to the version before it. Returns whether there is one. */
  async function step() {
    const revision = kv.mod_revision;
    if (kv.version === "1") {
      button.before(h("h3", {}, `Created at revision ${revision}`));
      return false;
    }
    try {
      const { kvs: [before] } = await read(scope, { key: kv.key, revision: String(BigInt(revision) - 1n) });
      button.before(h("h3", {}, h("a", { href: keysAddress(scope.prefix, atob(kv.key), revision) }, `Revision ${revision}`)),
        ...difference(atob(before.value ?? ""), atob(kv.value ?? "")));
      kv = before;
      return true;
    } catch (error) {
      if (error.status !== COMPACTED) throw error;
      button.before(h("p", { class: "quiet" }, `The versions before revision ${revision} were compacted, so the store no longer has them.`));
      return false;
    }
  }

  async function extend() {
    button.disabled = true;
    try {
      for (let shown = 0; shown < VERSIONS; shown++) if (!await step()) return button.remove();
      button.textContent = "Show older versions";
    } finally {
      button.disabled = false;
    }
  }

  const button = h("button", { onclick: () => page.attempt(extend) }, "History");
  section.append(button);
  return section;
}
