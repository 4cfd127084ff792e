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

  open(main, page) {
    main.append(h("h1", {}, "Users and roles"));
    page.attempt(async () => {
      if (!page.session.auth) main.append(h("p", {}, "Authentication is off: every client has all permissions."));
      let users;
      let roles;
      try {
        users = (await ask("Auth/UserList")).users ?? [];
        roles = (await ask("Auth/RoleList")).roles ?? [];
      } catch (error) {
        if (error.status !== 403) throw error;
        main.append(h("p", {}, "Only root can list the others."));
        users = [page.session.user];
        roles = (await ask("Auth/UserGet", { name: users[0] })).roles ?? [];
      }
      const held = await Promise.all(users.map((user) => ask("Auth/UserGet", { name: user })));
      const granted = await Promise.all(roles.map((role) => ask("Auth/RoleGet", { role })));
      main.append(
        h("section", {}, h("h2", {}, "Users"), users.length ? table(["User", "Roles"], users.map((user, number) => [visible(user), (held[number].roles ?? []).map(visible).join(", ") || "–"])) : "There are none."),
        h("section", {}, h("h2", {}, "Roles"), roles.length ? table(["Role", "May"], roles.map((role, number) => [visible(role), role === "root" ? "do everything"
          : granted[number].perm ? h("ul", {}, granted[number].perm.map(grant)) : "do nothing"])) : "There are none."));
    });
    return () => {};
  },
};
