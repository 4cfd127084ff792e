// Leases with their keys, ordered by the time left.

import { name, quote } from "./binary.js";
import { changing } from "./changes.js";
import { fill, h, table, whole } from "./dom.js";

function left(seconds) {
  const [hours, minutes] = [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60];
  return hours ? `${hours} h ${minutes} min` : minutes ? `${minutes} min ${seconds % 60} s` : `${seconds} s`;
}

export default {
  title: "Leases",
  needsLeader: true,

  open(main, page) {
    const total = h("p", { class: "quiet" });
    const shown = h("div");
    main.append(h("h1", {}, "Leases"), total, shown);
    return page.every(2000, "leases", () => ({}), ({ count, leases }) => {
      total.textContent = count > leases.length ? `The ${leases.length} of ${whole(count)} leases that expire first` : count ? "" : "There are no leases.";
      fill(shown, count ? table(["Lease", "Time left", "TTL", "Keys", ""], leases.map((lease) => [
        h("code", {}, BigInt(lease.id).toString(16)),
        h("span", {}, left(lease.ttl), " ", h("meter", { min: 0, max: lease.granted_ttl, value: lease.ttl, "aria-hidden": "true" })),
        left(lease.granted_ttl),
        h("span", {}, lease.keys.map((key) => h("a", { class: "attached", href: `#keys//${quote(atob(key))}/` }, name(atob(key)))),
          lease.key_count > lease.keys.length && `and ${whole(lease.key_count - lease.keys.length)} more`, !lease.key_count && "–"),
        page.session.changes ? h("button", { onclick: () => changing.revoke(page, lease.id, lease.key_count) }, "Revoke") : "",
      ])) : "");
    });
  },
};
