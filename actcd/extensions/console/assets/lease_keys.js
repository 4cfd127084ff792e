// The keys of one lease, as a list that grows on request.

import { h, whole } from "./dom.js";

/** Lists the keys of lease, which is a response to "lease". show turns a key into the content of its row. */
export function leaseKeys(page, lease, show) {
  const rows = h("ul");
  const more = h("button", { type: "button", onclick: () => page.attempt(async () => {
    more.disabled = true;
    add(await page.ask("lease", { id: lease.id, start: String(rows.childElementCount) }).finally(() => { more.disabled = false; }));
  }) });

  function add({ keys, key_count: count }) {
    rows.append(...keys.map((key) => h("li", {}, show(atob(key)))));
    more.textContent = `Show more (${whole(count - rows.childElementCount)} left)`;
    more.hidden = rows.childElementCount >= count;
  }

  add(lease);
  return h("div", { class: "list attached", tabindex: 0 }, rows, more);
}
