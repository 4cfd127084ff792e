// The keys as a tree by prefix. Each request reads only a few keys, however many there are.

import { ask } from "./api.js";
import { archived } from "./archived.js";
import { after, below, fromText, name, quote, toText, unquote } from "./binary.js";
import { changing } from "./changes.js";
import { bytes, fill, h, whole } from "./dom.js";
import { compare, read } from "./values.js";

const ROWS = 100;
const SEARCHED = 20000;
const HITS = 500;
const VERSIONS = 10;

/** Whether position is before end; "\0" means that there is no end. */
const isBefore = (position, end) => end === "\0" || position < end;

const range = (question) => ask("KV/Range", { serializable: true, ...question, revision: question.revision || "0" });

/**
 * The level below prefix, from position on: folders, which end in a slash, and keys; at most ROWS.
 * Returns {rows: [{folder} or {kv}], next}, where next is the position of the first remaining row, or null.
 */
async function list(prefix, position, end, revision) {
  const rows = [];
  let page = ROWS; // small after a folder, because the next row is often a folder, too
  while (isBefore(position, end) && rows.length < ROWS) {
    const { kvs = [], more } = await range({ key: btoa(position), range_end: btoa(end), limit: Math.min(page, ROWS - rows.length), keys_only: true, revision });
    if (!kvs.length) return { rows, next: null };
    let folder = null;
    for (const kv of kvs) {
      const key = atob(kv.key);
      const slash = key.indexOf("/", prefix.length + 1);
      if (slash >= 0) {
        folder = key.slice(0, slash + 1);
        rows.push({ folder });
        position = after(folder);
        break;
      }
      rows.push({ kv });
      position = `${key}\0`;
    }
    if (!folder && !more) return { rows, next: null };
    page = folder ? 2 : ROWS;
  }
  return { rows, next: isBefore(position, end) ? position : null };
}

/** The ranges that a user can read, for users who cannot read all keys. */
async function readable(user) {
  const { roles = [] } = await ask("Auth/UserGet", { name: user });
  const granted = await Promise.all(roles.map((role) => ask("Auth/RoleGet", { role })));
  return granted.flatMap(({ perm = [] }) => perm).filter(({ permType }) => permType !== "WRITE")
    .map((each) => ({ key: atob(each.key ?? ""), end: atob(each.range_end ?? "") }));
}

const address = (prefix, key = "", revision = "") => `#keys/${quote(prefix)}/${quote(key)}/${revision}`;

/** The path to prefix, with a link for each part. */
function trail(prefix, revision) {
  const parts = prefix.match(/^\/?[^/]*\/?|[^/]*\/?/g)?.filter(Boolean) ?? [];
  let path = "";
  return h("nav", { class: "trail", "aria-label": "Path" }, h("a", { href: address("", "", revision) }, "all keys"),
    parts.map((part) => [" › ", h("a", { href: address(path += part, "", revision) }, name(part))]));
}

export default {
  title: "Keys",

  open(main, page) {
    const prefix = unquote(page.rest[0] ?? "");
    let key = unquote(page.rest[1] ?? "");
    const revision = page.rest[2] ?? "";
    const go = (to) => { location.hash = address(to.prefix ?? prefix, to.key ?? "", to.revision ?? revision); };

    const wanted = h("input", { type: "search", name: "text", placeholder: "Part of a key", "aria-label": "Search below this prefix" });
    const moment = h("input", { name: "revision", inputmode: "numeric", pattern: "[0-9]*", size: 9, value: revision, placeholder: "now", id: "revision" });
    const listed = h("div", { class: "list" });
    const shown = h("section", { class: "value" });
    const tools = h("div", { class: "tools" },
      h("form", { onsubmit: (event) => { event.preventDefault(); page.attempt(() => search(fromText(wanted.value))); } }, wanted, " ", h("button", {}, "Search")),
      h("form", { onsubmit: (event) => { event.preventDefault(); go({ key, revision: moment.value }); } },
        h("label", { for: "revision" }, "As of revision "), moment, " ", h("button", {}, "Show")),
      h("button", { onclick: () => page.attempt(follow) }, "Follow live"),
      page.session.changes && h("button", { onclick: () => changing.put(page, prefix) }, "Put a key"));
    const total = h("span", { class: "quiet" });
    main.append(h("h1", {}, "Keys"), tools, h("p", {}, trail(prefix, revision), " ", total), h("div", { class: "browser" }, listed, shown));

    const item = (kv) => {
      const own = atob(kv.key);
      return h("li", {}, h("a", { href: address(prefix, own, revision), "aria-current": own === key && "true" },
        name(own.slice(prefix.length)) || "(the prefix itself)"));
    };

    function folderItem(folder) {
      const size = h("span", { class: "size" }, "…");
      range({ ...below(folder), count_only: true, revision }).then(({ count = 0 }) => { size.textContent = whole(count); }, () => { size.textContent = ""; });
      return h("li", { class: "folder" }, h("a", { href: address(folder, "", revision) }, name(folder.slice(prefix.length))), size);
    }

    /** Shows the rows from position to end, with a button for the remaining ones. */
    async function show(position, end, into = h("ul")) {
      const { rows, next } = await list(prefix, position, end, revision);
      into.append(...rows.map(({ folder, kv }) => (folder ? folderItem(folder) : item(kv))));
      if (!into.parentNode) fill(listed, into);
      if (!into.childElementCount) fill(listed, h("p", { class: "quiet" }, "There are no keys here."));
      if (next !== null) {
        const more = h("button", { onclick: () => { more.remove(); page.attempt(() => show(next, end, into)); } }, "Show more");
        listed.append(more);
      }
    }

    async function begin() {
      try {
        const { count = 0 } = await range({ ...below(prefix), count_only: true, revision });
        total.textContent = `${whole(count)} keys`;
        await show(prefix || "\0", after(prefix));
      } catch (error) {
        if (error.status !== 403 || !page.session.user) throw error;
        const granted = await readable(page.session.user);
        fill(listed, h("p", {}, granted.length ? "Your roles permit reads of:" : "Your roles permit no reads."),
          h("ul", {}, granted.map((each) => h("li", { class: "folder" }, each.end && each.end === after(each.key)
            ? h("a", { href: address(each.key) }, `${name(each.key)}…`)
            : each.end ? h("button", { onclick: () => page.attempt(() => show(each.key, each.end)) }, `${name(each.key)} to ${name(each.end)}`)
              : h("a", { href: address("", each.key) }, name(each.key))))));
      }
    }

    /** Searches SEARCHED keys below prefix at a time, or until HITS are found, with a button to continue. */
    async function search(text) {
      const found = h("ul");
      const state = h("p", { class: "quiet", role: "status" });
      fill(listed, state, found);
      async function look(position, seen) {
        const [end, hitsEnd] = [seen + SEARCHED, found.childElementCount + HITS];
        while (seen < end && found.childElementCount < hitsEnd) {
          const { kvs = [], more } = await range({ key: btoa(position), range_end: btoa(after(prefix)), limit: 2000, keys_only: true, revision });
          for (const kv of kvs) if (atob(kv.key).slice(prefix.length).includes(text)) found.append(item(kv));
          seen += kvs.length;
          state.textContent = `${whole(found.childElementCount)} found in ${whole(seen)} keys`;
          if (!more || !found.isConnected) return;
          position = `${atob(kvs.at(-1).key)}\0`;
        }
        const on = h("button", { onclick: () => { on.remove(); page.attempt(() => look(position, seen)); } }, "Continue the search");
        listed.append(on);
      }
      await look(prefix || "\0", 0);
    }

    async function select() {
      const asked = key;
      const { kvs: [kv] = [] } = await range({ key: btoa(key), revision });
      if (asked !== key) return;
      if (!kv) {
        fill(shown, h("h2", {}, name(key)), h("p", {}, `The key does not exist${revision ? ` at revision ${revision}` : ""}.`), archived(page, key));
        return;
      }
      const { kind, text } = read(atob(kv.value ?? ""));
      const written = toText(atob(kv.value ?? ""));
      const plain = written?.includes("\r") ? null : written; // a text area would change the line endings
      const versions = h("div");
      const older = h("button", { onclick: () => { older.remove(); page.attempt(() => history(kv, versions)); } }, "History");
      fill(shown, h("h2", {}, name(key)),
        h("p", { class: "quiet" }, `${kind}, ${bytes(atob(kv.value ?? "").length)}. Version ${kv.version}, last changed at revision ${whole(kv.mod_revision)}, created at ${whole(kv.create_revision)}`,
          kv.lease && [", attached to ", h("a", { href: "#leases" }, `lease ${BigInt(kv.lease).toString(16)}`)], "."),
        page.session.changes && !revision && h("p", {},
          plain !== null && [h("button", { onclick: () => changing.edit(page, key, kv, plain) }, "Edit"), " "],
          h("button", { onclick: () => changing.remove(page, key, kv) }, "Delete"),
          plain === null && h("span", { class: "quiet" }, written === null
            ? " This value cannot be edited here, because it is not text. Use actcd put."
            : " This value cannot be edited here, because a browser would change its line endings (CRLF). Use actcd put.")),
        h("pre", { tabindex: 0 }, text), versions, kv.version > 1 && older, archived(page, key));
    }

    /** Shows the differences between versions, VERSIONS at a time. */
    async function history(kv, into) {
      for (let shownVersions = 0; shownVersions < VERSIONS; shownVersions++) {
        if (kv.version === "1") {
          into.append(h("h3", {}, `Created at revision ${whole(kv.mod_revision)}`));
          return;
        }
        const { kvs: [before] = [] } = await range({ key: kv.key, revision: String(BigInt(kv.mod_revision) - 1n) });
        if (!before) return;
        const lines = compare(read(atob(before.value ?? "")).text, read(atob(kv.value ?? "")).text);
        const near = lines.map((_, at) => lines.slice(Math.max(at - 2, 0), at + 3).some(([sign]) => sign !== " "));
        into.append(h("h3", {}, h("a", { href: address(prefix, key, kv.mod_revision) }, `Revision ${whole(kv.mod_revision)}`)),
          h("pre", { class: "difference", tabindex: 0 }, near.some(Boolean)
            ? lines.flatMap(([sign, line], at) => (near[at] ? [h(sign === "+" ? "ins" : sign === "-" ? "del" : "span", {}, `${sign} ${line}\n`)] : near[at - 1] ? ["⋮\n"] : []))
            : "The same value was put again."));
        kv = before;
      }
      const older = h("button", { onclick: () => { older.remove(); page.attempt(() => history(kv, into)); } }, "Show older versions");
      into.append(older);
    }

    const gone = new AbortController();

    /** Shows changes below prefix live, until the section shows something else. */
    async function follow() {
      const events = h("ol", { class: "events" });
      const where = `below ${name(prefix) || "all keys"}`;
      const state = h("p", { class: "quiet", role: "status" }, `Waiting for changes ${where} …`);
      // A paused view asks for nothing. It continues with the changes that it has missed.
      let resume = null;
      let paused = null;
      const pause = h("button", { onclick: () => {
        if (paused) resume();
        else paused = new Promise((resolve) => { resume = () => { paused = null; resolve(); }; });
        pause.textContent = paused ? "Continue" : "Pause";
      } }, "Pause");
      fill(shown, h("h2", {}, "Live"), state, h("p", {}, pause), events);
      let hasFailed = false;
      for (let from = "0"; !gone.signal.aborted && events.isConnected;) {
        let answer;
        try {
          if (hasFailed) {
            await ask("session", {}, gone.signal); // a request for changes may have to wait long for its response
            state.textContent = `Changes ${where}, the newest first`;
            hasFailed = false;
          }
          answer = await ask("tail", { ...below(prefix), revision: from }, gone.signal);
        } catch (error) {
          if (gone.signal.aborted || (error.status >= 400 && error.status < 500 && error.status !== 429)) {
            state.textContent = "Changes are no longer followed.";
            pause.remove();
            throw error;
          }
          hasFailed = true;
          state.textContent = `Interrupted, trying again. ${error.message}`;
          await new Promise((resolve) => setTimeout(resolve, 1000));
          continue;
        }
        if (paused) {
          await paused;
          if (gone.signal.aborted || !events.isConnected) break;
        }
        if (answer.compacted) {
          events.prepend(h("li", { class: "refused" },
            `Changes may be missing here: revisions ${whole(from)} to ${whole(String(BigInt(answer.revision) - 1n))} were compacted.`));
        }
        from = answer.revision;
        if (answer.events.length) state.textContent = `Changes ${where}, the newest first`;
        for (const { type, key: at, value, revision: when } of answer.events) {
          events.prepend(h("li", {}, h("b", {}, type), " ", h("a", { href: address(prefix, atob(at)) }, name(atob(at))), " ",
            h("span", { class: "quiet" }, `${whole(when)} ${read(atob(value)).text.slice(0, 120)}`)));
        }
        while (events.childElementCount > 200) events.lastChild.remove();
      }
    }

    // Another key of the same list changes only the value, so that the search and the position stay.
    page.onAddress(([nextPrefix = "", nextKey = "", nextRevision = ""]) => {
      if (unquote(nextPrefix) !== prefix || nextRevision !== revision) return false;
      key = unquote(nextKey);
      listed.querySelector("[aria-current]")?.removeAttribute("aria-current");
      listed.querySelector(`a[href="${CSS.escape(address(prefix, key, revision))}"]`)?.setAttribute("aria-current", "true");
      fill(shown);
      // On a phone, the value is above the list.
      if (key) page.attempt(select).then(() => shown.firstChild?.scrollIntoView({ block: "nearest" }));
      return true;
    });
    page.attempt(begin);
    if (key) page.attempt(select);
    return () => gone.abort();
  },
};
