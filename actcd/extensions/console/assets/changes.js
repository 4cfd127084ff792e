// Changes. Each is described in a dialog, and made after a confirmation. Its request outlasts the page.

import { ask, COMPACTED, Refusal } from "./api.js";
import { fromName, fromText, name } from "./binary.js";
import { confirm } from "./dialog.js";
import { counted, h } from "./dom.js";
import { entered, leaseId, revisionField } from "./ids.js";
import { leaseKeys } from "./lease_keys.js";
import { asFields, ofPrefix } from "./permissions.js";

const paragraph = (text) => h("p", {}, text);
const field = (label, input) => [h("label", { for: input.id }, label), input];

/** Runs operation if comparison holds, and returns its response. Otherwise it throws a Refusal with the text conflict. */
async function guarded(comparison, operation, conflict) {
  const { succeeded, responses } = await ask("KV/Txn", { compare: [{ target: "MOD", ...comparison }], success: [operation] });
  if (!succeeded) throw new Refusal(409, conflict);
  return responses[0];
}

/** Changes a key if it was last changed at revision (0: if it does not exist), so that no newer value is overwritten. */
async function change(key, revision, operation) {
  await guarded({ key: btoa(key), result: "EQUAL", mod_revision: revision }, operation, revision === "0"
    ? "The key exists already. Open it to edit it."
    : "The key has changed since you opened it. Cancel to see its current state.");
}

export const changing = {
  /** Puts a new key below prefix. */
  put(page, prefix) {
    const [to, what] = [h("input", { required: true, id: "to", value: name(prefix) }), h("textarea", { rows: 12, id: "what" })];
    confirm(page, { title: "Put a key", body: [field("Key", to), field("Value", what)], verb: "Put", async act() {
      const key = fromName(to.value);
      await change(key, "0", { request_put: { key: btoa(key), value: btoa(fromText(what.value)) } });
      return `${name(key)} was created.`;
    } });
  },

  /** Changes the value of a key that contains text. Its lease remains. */
  edit(page, key, kv, text) {
    const what = h("textarea", { rows: 12, id: "what" }, text);
    confirm(page, { title: `Edit ${name(key)}`, body: field("Value", what), verb: "Put",
      act: () => change(key, kv.mod_revision, { request_put: { key: btoa(key), value: btoa(fromText(what.value)), ignore_lease: true } }) });
  },

  remove(page, key, kv) {
    confirm(page, { title: `Delete ${name(key)}?`, body: paragraph("Its history stays until it is compacted."), verb: "Delete",
      act: () => change(key, kv.mod_revision, { request_delete_range: { key: btoa(key) } }) });
  },

  /** Deletes all keys that begin with prefix, unless one of them was created or changed after they were counted. */
  removePrefix(page, prefix) {
    const range = asFields(ofPrefix(prefix));
    let countedAt;
    confirm(page, {
      title: `Delete the prefix ${name(prefix)}?`,
      verb: "Delete",
      async describe() {
        const { header, count = 0 } = await ask("KV/Range", { ...range, count_only: true });
        countedAt = BigInt(header.revision);
        return { isEmpty: !count, body: count
          ? h("p", {}, "This deletes ", h("b", {}, counted(count, "key")), ", in all levels. The history stays until it is compacted.")
          : paragraph("There are no keys with this prefix.") };
      },
      async act() {
        const { response_delete_range: { deleted = 0 } } = await guarded({ ...range, result: "LESS", mod_revision: String(countedAt + 1n) },
          { request_delete_range: range }, "Keys were created or changed since they were counted.");
        return `Deleted ${counted(deleted, "key")}.`;
      },
    });
  },

  revoke(page, id) {
    let lease;
    confirm(page, {
      title: `Revoke the lease ${leaseId(id)}?`,
      verb: "Revoke",
      async describe() {
        lease = await ask("lease", { id });
        return { body: lease.key_count
          ? [h("p", {}, "This deletes ", h("b", {}, counted(lease.key_count, "key")), ":"), leaseKeys({ ...page, ask }, lease, name)]
          : paragraph("It has no keys, so none is deleted.") };
      },
      act: async () => { await ask("revoke", { id, digest: lease.digest }); },
    });
  },

  lead(page, member) {
    confirm(page, { title: `Move the leadership to ${member.name}?`, body: paragraph("Writes wait for a moment while the leader changes."),
      verb: `Make ${member.name} leader`, act: async () => { await ask("Maintenance/MoveLeader", { targetID: member.id }); } });
  },

  /** Compacts at the current revision by default, and ends when the space is free, so that an alarm can be disarmed next. */
  compact(page) {
    const to = revisionField({ id: "to", required: true });
    confirm(page, {
      title: "Compact history?",
      verb: "Compact",
      async describe() {
        to.value ||= (await ask("KV/Range", { key: btoa("\0"), count_only: true })).header.revision;
        return { body: [
          paragraph("Values that were overwritten or deleted before this revision are removed permanently. Watchers that have not reached it yet are cancelled."),
          field("Revision", to)] };
      },
      act: () => ask("KV/Compact", { revision: entered(to), physical: true }).then(() => "Done.", (error) => {
        if (error.status !== COMPACTED) throw error;
        return "The history before this revision was compacted already.";
      }),
    });
  },

  defragment(page, member) {
    confirm(page, { title: `Defragment ${member}?`, body: paragraph("This returns unused space to the disk. The member is slower in the meantime."),
      verb: "Defragment", act: async () => { await ask("Maintenance/Defragment"); } });
  },

  disarm(page, alarm, title) {
    confirm(page, { title: `Disarm the alarm “${title}”?`, body: paragraph("Do this after the cause is fixed; otherwise the alarm returns."),
      verb: "Disarm", act: async () => { await ask("Maintenance/Alarm", { action: "DEACTIVATE", ...alarm }); } });
  },
};
