// Leases, ordered by id, and one lease with all its keys.

import { keysAddress, leaseAddress } from "./addresses.js";
import { name } from "./binary.js";
import { changing } from "./changes.js";
import { counted, fill, form, h, table, whole } from "./dom.js";
import { entered, leaseField, leaseId, leaseNumber } from "./ids.js";
import { leaseKeys } from "./lease_keys.js";
import { update } from "./update.js";

/** PAGE_SIZE of leases.py. */
const ROWS = 100;
const PAUSE_MS = 2000;
const OTHER_KEYS = "keys that you cannot read";

function left(seconds) {
  const [hours, minutes] = [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60];
  return hours ? `${hours} h ${minutes} min` : minutes ? `${minutes} min ${seconds % 60} s` : `${seconds} s`;
}

const keyLink = (key) => h("a", { href: keysAddress("", key) }, name(key));
const revokeButton = (page, lease) => lease.may_revoke && h("button", { onclick: () => changing.revoke(page, lease.id) }, "Revoke");

function row(page, lease) {
  const rest = lease.key_count - lease.keys.length;
  return [
    h("a", { href: leaseAddress(lease.id) }, h("code", {}, leaseId(lease.id))),
    h("span", { class: "time" }, h("meter", { min: 0, max: lease.granted_ttl, value: lease.ttl, "aria-hidden": "true" }), " ", left(lease.ttl)),
    h("span", { class: "time" }, left(lease.granted_ttl)),
    lease.key_count ? h("ul", {}, lease.keys.map((key) => h("li", {}, keyLink(atob(key)))),
      rest > 0 && h("li", {}, h("a", { href: leaseAddress(lease.id) }, `and ${whole(rest)} more`)),
      lease.has_other_keys && h("li", { class: "quiet" }, `and ${OTHER_KEYS}`)) : "–",
    revokeButton(page, lease),
  ];
}

function showAll(main, page) {
  const shown = h("div");
  const id = leaseField({ id: "lease", required: true });
  main.append(h("h1", {}, "Leases"), h("div", { class: "tools" }, form(() => page.go(leaseAddress(leaseNumber(entered(id)))),
    h("label", { for: "lease" }, "Lease id "), id, " ", h("button", {}, "Search"))), shown);
  // The address has the position, so that Back returns to it.
  let [, wanted] = page.rest;
  page.onAddress(([lease, start]) => {
    if (lease) return false;
    wanted = start;
    page.refresh();
    return true;
  });
  const turn = (label, start, isPossible) => h("button", { disabled: !isPossible, onclick: () => page.go(`#leases//${Math.max(start, 0)}`) }, label);
  page.every(PAUSE_MS, "leases", () => ({ start: wanted || "0" }), ({ count, start, leases }) => {
    const whose = page.session.is_root ? "" : " with keys that you can read";
    if (!count) return update(shown, h("p", { class: "quiet" }, `There are no leases${whose}.`));
    const part = count > ROWS ? `${whole(start + 1)} to ${whole(Math.min(start + ROWS, count))} of ` : "";
    update(shown, h("p", { class: "tools" }, h("span", { class: "quiet" }, `${part}${counted(count, "lease")}${whose}, by id`),
      count > ROWS && [turn("Previous", start - ROWS, start > 0), turn("Next", start + ROWS, start + ROWS < count)]),
    table(["Lease", "Time left", "TTL", "Keys", ""], leases.map((lease) => row(page, lease)), { class: "leases" }));
  }, { isCostly: true });
}

function showOne(main, page, id) {
  const [state, keys] = [h("p"), h("div")];
  main.append(h("h1", {}, h("a", { href: "#leases" }, "Leases"), " › ", leaseId(id)), state, keys);
  let digest = "";
  page.every(PAUSE_MS, "lease", () => ({ id }), (lease) => {
    update(state, `${left(lease.ttl)} of ${left(lease.granted_ttl)} left. It has ${counted(lease.key_count, "key")}`,
      lease.has_other_keys && `, and ${OTHER_KEYS}`, ". ", revokeButton(page, lease));
    if (digest !== lease.digest) fill(keys, leaseKeys(page, lease, keyLink));
    digest = lease.digest;
  }, { isCostly: true, onMissing({ message }) {
    digest = "";
    update(state, message);
    fill(keys);
  } });
}

export default {
  title: "Leases",
  needsLeader: true,

  open(main, page) {
    const id = leaseNumber(page.rest[0] ?? "");
    if (id) showOne(main, page, id);
    else showAll(main, page);
  },
};
