// The open key of the page Keys: its value, and what can be done with it.

import { leaseAddress } from "./addresses.js";
import { archived } from "./archived.js";
import { name, toText } from "./binary.js";
import { changing } from "./changes.js";
import { bytes, fill, h } from "./dom.js";
import { leaseId } from "./ids.js";
import { history } from "./key_history.js";
import { read } from "./key_rows.js";
import { ofKey } from "./permissions.js";
import { recognize } from "./values.js";

function tools(page, key, kv) {
  const text = toText(atob(kv.value ?? ""));
  // A text area would change the line endings.
  const obstacle = text === null ? "it is not text" : text.includes("\r") && "a browser would change its line endings (CRLF)";
  return h("p", {},
    !obstacle && [h("button", { onclick: () => changing.edit(page, key, kv, text) }, "Edit"), " "],
    h("button", { onclick: () => changing.remove(page, key, kv) }, "Delete"),
    obstacle && h("span", { class: "quiet" }, ` This value cannot be edited here, because ${obstacle}. Use actcd put.`));
}

function described(page, scope, key, kv) {
  if (!kv) return h("p", {}, `The key does not exist${scope.revision ? ` at revision ${scope.revision}` : ""}.`);
  const value = atob(kv.value ?? "");
  const { kind, text } = recognize(value);
  return [
    h("p", { class: "quiet" }, `${kind}, ${bytes(value.length)}. Version ${kv.version}, last changed at revision ${kv.mod_revision}, created at ${kv.create_revision}`,
      kv.lease && [", attached to ", h("a", { href: leaseAddress(kv.lease) }, `lease ${leaseId(kv.lease)}`)], "."),
    !scope.revision && page.may.change(ofKey(key)) && tools(page, key, kv),
    h("pre", { tabindex: 0 }, text),
    kv.version > 1 && history(page, scope, kv),
  ];
}

export function keyValue(page, scope) {
  const element = h("section", { class: "value" });
  const outdated = h("p", { class: "outdated" });
  let selected = "";
  let requests = 0;
  /** The last response for the open key, {kv, revision}, and its last live change. Either may arrive first. */
  let [shown, change] = [null, null];

  /** Points out a later change. The value stays, because the visitor may be reading it. */
  function markIfOutdated() {
    fill(outdated, shown && change && BigInt(change.revision) > BigInt(shown.revision) && [
      `The key was ${change.type === "DELETE" ? "deleted" : "changed"} at revision ${change.revision}. `,
      h("button", { onclick: () => page.attempt(show) }, "Show its current state")]);
  }

  /** Shows the current state of key; nothing if it is empty. With ifChanged, an unchanged key keeps its open history. */
  async function show(key = selected, { ifChanged = false } = {}) {
    const request = ++requests;
    if (key !== selected) {
      fill(element);
      shown = null;
    }
    [selected, change] = [key, null];
    if (!key) return;
    if (!page.may.read(ofKey(key))) return fill(element, h("h2", {}, name(key)), h("p", {}, "Your roles do not permit you to read this key."));
    const { header, kvs: [kv] = [] } = await read(scope, { key: btoa(key) });
    if (request !== requests) return;
    const stays = ifChanged && shown && JSON.stringify(kv) === JSON.stringify(shown.kv);
    shown = { kv, revision: header.revision };
    markIfOutdated();
    if (!stays) fill(element, h("h2", {}, name(key)), outdated, described(page, scope, key, kv), archived(page, key));
  }

  return {
    element,
    show,
    note(event) {
      if (atob(event.key) !== selected) return;
      change = event;
      markIfOutdated();
    },
  };
}
