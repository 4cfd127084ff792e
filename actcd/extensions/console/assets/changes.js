// Changes. Each is described in a dialog, and made after a confirmation.

import { ask } from "./api.js";
import { fromText, name, toText } from "./binary.js";
import { h, whole } from "./dom.js";

/** Opens a dialog with text and inputs. Calls act after the confirmation, and shows its error in the dialog. */
function confirm(page, title, text, inputs, verb, act) {
  const refused = h("p", { class: "refused", role: "alert" });
  async function agree(event) {
    event.preventDefault();
    refused.textContent = "";
    try {
      await act();
      dialog.close();
      page.reload();
    } catch (error) {
      refused.textContent = error.message;
    }
  }
  const dialog = h("dialog", { onclose: () => dialog.remove(), "aria-labelledby": "question" },
    h("form", { onsubmit: agree }, h("h2", { id: "question" }, title), text && h("p", {}, text), inputs, refused,
      h("div", { class: "answers" }, h("button", { type: "button", onclick: () => dialog.close() }, "Cancel"), h("button", { class: "act" }, verb))));
  document.body.append(dialog);
  dialog.showModal();
}

/** Changes a key if it was last changed at revision (0: if it does not exist), so that no newer value is overwritten. */
async function change(key, revision, operation) {
  const unchanged = { key: btoa(key), target: "MOD", result: "EQUAL", mod_revision: revision };
  const { succeeded } = await ask("KV/Txn", { compare: [unchanged], success: [operation] });
  if (!succeeded) throw new Error(revision === "0" ? "The key exists already. Open it to edit it." : "The key has changed since. Open it again.");
}

export const changing = {
  /** Puts a new key below prefix. */
  put(page, prefix) {
    const [to, what] = [h("input", { required: true, id: "to", value: toText(prefix) ?? "" }), h("textarea", { rows: 12, id: "what" })];
    confirm(page, "Put a key", "", [h("label", { for: "to" }, "Key"), to, h("label", { for: "what" }, "Value"), what], "Put", () => {
      const key = fromText(to.value);
      return change(key, "0", { request_put: { key: btoa(key), value: btoa(fromText(what.value)) } });
    });
  },

  /** Changes the value of a key that contains text. Its lease remains. */
  edit(page, key, kv, text) {
    const what = h("textarea", { rows: 12, id: "what" }, text);
    confirm(page, `Edit ${name(key)}`, "", [h("label", { for: "what" }, "Value"), what], "Put",
      () => change(key, kv.mod_revision, { request_put: { key: btoa(key), value: btoa(fromText(what.value)), ignore_lease: true } }));
  },

  remove(page, key, kv) {
    confirm(page, `Delete ${name(key)}?`, "Its history stays until it is compacted.", [], "Delete",
      () => change(key, kv.mod_revision, { request_delete_range: { key: btoa(key) } }));
  },

  revoke(page, id, count) {
    confirm(page, "Revoke this lease?", `${count ? `${whole(count)} attached keys are` : "No key is"} deleted with it.`, [], "Revoke",
      () => ask("Lease/LeaseRevoke", { ID: id }));
  },

  lead(page, member) {
    confirm(page, `Move the leadership to ${member.name}?`, "Writes wait for a moment while the leader changes.", [], `Make ${member.name} leader`,
      () => ask("Maintenance/MoveLeader", { targetID: member.id }));
  },

  compact(page, revision) {
    const to = h("input", { id: "to", inputmode: "numeric", pattern: "[0-9]+", required: true, value: revision });
    confirm(page, "Compact history?", "Values that were overwritten or deleted before this revision are removed permanently. Watchers that have not reached it yet are cancelled.",
      [h("label", { for: "to" }, "Revision"), to], "Compact", () => ask("KV/Compact", { revision: to.value }));
  },

  defragment(page, member) {
    confirm(page, `Defragment ${member}?`, "This returns unused space to the disk. The member is slower in the meantime.", [], "Defragment", () => ask("Maintenance/Defragment"));
  },

  disarm(page, alarm, title) {
    confirm(page, `Disarm: ${title}?`, "Do this after the cause is fixed; otherwise the alarm returns.", [], "Disarm",
      () => ask("Maintenance/Alarm", { action: "DEACTIVATE", ...alarm }));
  },
};
