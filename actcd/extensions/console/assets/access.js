// Users, roles, and their permissions.

import { ask } from "./api.js";
import { after, name, visible } from "./binary.js";
import { h, table } from "./dom.js";

const MAY = { READ: "read", WRITE: "write", READWRITE: "read and write" };

function grant({ permType = "READ", key = "", range_end: end = "" }) {
  const [from, to] = [atob(key), atob(end)];
  const where = !to ? name(from) : to === after(from) ? `${name(from)}…` : to === "\0" ? `from ${name(from)} on` : `${name(from)} to ${name(to)}`;
  return h("li", {}, `${MAY[permType]} `, h("code", {}, from === "\0" && to === "\0" ? "all keys" : where));
}

export default {
  title: "Access",
  needsLeader: true,

  open(main, page) {
    // A request can wait long for a leader. It ends with the page, so that its result does not appear on the next one.
    const gone = new AbortController();
    const call = (method, request = {}) => ask(method, request, gone.signal);
    const shown = h("div");
    main.append(h("h1", {}, "Users and roles"), shown);
    page.attempt(async () => {
      if (!page.session.auth) shown.append(h("p", {}, "Authentication is off: every client has all permissions."));
      let users;
      let roles;
      try {
        users = (await call("Auth/UserList")).users ?? [];
        roles = (await call("Auth/RoleList")).roles ?? [];
      } catch (error) {
        if (error.status !== 403) throw error;
        shown.append(h("p", {}, "Only root can list the others."));
        users = [page.session.user];
        roles = (await call("Auth/UserGet", { name: users[0] })).roles ?? [];
      }
      const held = await Promise.all(users.map((user) => call("Auth/UserGet", { name: user })));
      const granted = await Promise.all(roles.map((role) => call("Auth/RoleGet", { role })));
      shown.append(
        h("section", {}, h("h2", {}, "Users"), users.length ? table(["User", "Roles"], users.map((user, number) => [visible(user), (held[number].roles ?? []).map(visible).join(", ") || "–"])) : "There are none."),
        h("section", {}, h("h2", {}, "Roles"), roles.length ? table(["Role", "May"], roles.map((role, number) => [visible(role), role === "root" ? "do everything"
          : granted[number].perm ? h("ul", {}, granted[number].perm.map(grant)) : "do nothing"])) : "There are none."));
    });
    return () => gone.abort();
  },
};
