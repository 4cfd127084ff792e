// Users, roles, and their permissions.

import { visible } from "./binary.js";
import { h, table } from "./dom.js";
import { ofKey, rangeName } from "./permissions.js";

const MAY = { READ: "read", WRITE: "write", READWRITE: "read and write" };

function grant({ permType = "READ", key = "", range_end: end = "" }) {
  return h("li", {}, `${MAY[permType]} `, h("code", {}, rangeName(end ? [atob(key), atob(end)] : ofKey(atob(key)))));
}

export default {
  title: "Access",
  needsLeader: true,

  open(main, page) {
    const shown = h("div", { class: "access" });
    main.append(h("h1", {}, "Users and roles"), shown);
    page.attempt(async () => {
      if (!page.session.auth) shown.append(h("p", {}, "Authentication is off: every client has all permissions."));
      let users;
      let roles;
      if (page.session.is_root) {
        users = (await page.ask("Auth/UserList")).users ?? [];
        roles = (await page.ask("Auth/RoleList")).roles ?? [];
      } else {
        shown.append(h("p", {}, "Only root can list the others."));
        users = [page.session.user];
        roles = (await page.ask("Auth/UserGet", { name: users[0] })).roles ?? [];
      }
      const held = await Promise.all(users.map((user) => page.ask("Auth/UserGet", { name: user })));
      const granted = await Promise.all(roles.map((role) => page.ask("Auth/RoleGet", { role })));
      shown.append(
        h("section", {}, h("h2", {}, "Users"), users.length ? table(["User", "Roles"], users.map((user, number) => [visible(user), (held[number].roles ?? []).map(visible).join(", ") || "–"])) : "There are none."),
        h("section", {}, h("h2", {}, "Roles"), roles.length ? table(["Role", "May"], roles.map((role, number) => [visible(role), role === "root" ? "do everything"
          : granted[number].perm ? h("ul", {}, granted[number].perm.map(grant)) : "do nothing"])) : "There are none."));
    });
  },
};
