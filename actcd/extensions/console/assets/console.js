// The frame around the pages: navigation, the user's session, and errors.

import access from "./access.js";
import { ask, LOGGED_OUT, UNREACHABLE } from "./api.js";
import { closeDialogs, forgetOutcomes, hideDialog, restoreDialog } from "./dialog.js";
import { fill, h } from "./dom.js";
import actors from "./actors.js";
import keys from "./keys.js";
import leases from "./leases.js";
import load from "./load.js";
import overview from "./overview.js";
import { permissions } from "./permissions.js";
import { followSession, loginForm, showAddressTo } from "./session.js";
import space from "./space.js";

const PAGES = { overview, load, actors, keys, space, leases, access };

const main = document.getElementById("main");
const navigation = document.querySelector("header nav");
const visitor = document.getElementById("visitor");
const said = document.getElementById("said");
const silence = h("article", { class: "notice", role: "alert" }, h("h2", {}, "This member has stopped responding"),
  h("p", {}, "This page is outdated. The console of another member shows the state of the cluster."));
let session = null;
/** Whether the member has failed to respond since the last successful check of the session. */
let wasInterrupted = false;
/** The open page: {gone, stays, refreshers}. gone ends it, stays lets it show another address by itself, refreshers update it. */
let shown = null;

/** Show an error; an empty text removes it. */
function say(text) {
  said.textContent = text;
}

function fail(error) {
  if (error.name === "AbortError") return;
  wasInterrupted ||= error.status === UNREACHABLE;
  if (error.status === LOGGED_OUT) check();
  else say(error.message);
}

/** Run an action, and show its error. */
async function attempt(action) {
  try {
    await action();
  } catch (error) {
    fail(error);
  }
}

/**
 * Send a request regularly while the page is visible, and at once after a refresh, and show each response.
 * A response removes the error that is shown, unless the request is only a side request of its page.
 * After a request that isCostly, the pause is at least four times its duration. onMissing takes errors with status 404.
 */
function every({ gone, refreshers }, pause, name, question, show, { aside = false, isCostly = false, onMissing } = {}) {
  let timer = 0;
  let polls = 0;
  async function poll() {
    clearTimeout(timer);
    const number = ++polls;
    const isLatest = () => number === polls && !gone.signal.aborted;
    const began = performance.now();
    let wait = pause;
    if (!document.hidden) {
      try {
        const answer = await ask(name, question(), gone.signal);
        if (!isLatest()) return;
        show(answer);
        if (!aside) say("");
        if (isCostly) wait = Math.max(pause, 4 * (performance.now() - began));
      } catch (error) {
        if (isLatest()) (error.status === 404 && onMissing ? onMissing : fail)(error);
        wait = Math.max(pause, 1000);
      }
    }
    if (isLatest()) timer = setTimeout(poll, wait);
  }
  if (!aside) refreshers.push(poll);
  gone.signal.addEventListener("abort", () => clearTimeout(timer));
  poll();
}

/** For a page that needs a leader: show a notice while there is none, and call onReturn when there is one again. */
function followLeader(page, onReturn) {
  const notice = h("article", { class: "notice", role: "alert" }, h("h2", {}, "There is no leader"),
    h("p", {}, "This page stays empty or outdated until more than half of the members run and reach each other. The ",
      h("a", { href: "#overview" }, "overview"), " shows which ones do not respond."));
  page.every(2000, "leader", () => ({}), ({ known }) => {
    if (known && notice.isConnected) {
      notice.remove();
      onReturn();
    } else if (!known && !notice.isConnected) main.querySelector("h1").after(notice);
  }, { aside: true });
}

/** End the open page with its requests. */
function close() {
  shown?.gone.abort();
  shown = null;
}

const parts = () => location.hash.slice(1).split("/");
const isOffered = (page) => session.is_root || !page.needsRoot;

/** Let the open page read its data again. It keeps its dialog, its search and its position. */
function refresh() {
  for (const refresher of shown?.refreshers ?? []) refresher();
}

/** Show an address. For the current one, which fires no event, that is its current state. */
function go(address) {
  if (address !== location.hash) location.hash = address;
  else if (shown?.refreshers.length) {
    say("");
    refresh();
  } else if (session) open();
}

function open() {
  close();
  const [name, ...rest] = parts();
  const page = Object.hasOwn(PAGES, name) ? PAGES[name] : overview;
  fill(navigation, Object.entries(PAGES).filter(([, each]) => isOffered(each)).map(([to, each]) =>
    h("a", { href: `#${to}`, "aria-current": each === page && "page" }, each.title)));
  main.replaceChildren();
  say("");
  const own = shown = { gone: new AbortController(), stays: () => false, refreshers: [] };
  if (!isOffered(page)) return main.append(h("h1", {}, page.title), h("p", {}, "Only root can open this page."));
  const { signal } = own.gone;
  const context = {
    attempt, go, refresh, rest, session, signal,
    may: permissions(session),
    /** Sends a request that ends with the page, so that its result or error does not appear on the next one. */
    ask: (method, question, until = signal) => ask(method, question, until),
    every: (...poll) => every(own, ...poll),
    onAddress: (follow) => { own.stays = ([next, ...others]) => next === name && follow(others); },
    followLeader: (onReturn) => followLeader(context, onReturn),
    onRefresh: (refresher) => own.refreshers.push(refresher),
  };
  page.open(main, context);
  if (page.needsLeader) followLeader(context, open);
}

/** Remove everything that the session's user has seen. */
function leave() {
  close();
  hideDialog(session?.user);
  forgetOutcomes();
  session = null;
  navigation.replaceChildren();
  visitor.replaceChildren();
}

function showLogin() {
  leave();
  showAddressTo();
  say("");
  main.replaceChildren(loginForm(check, say));
  main.querySelector("input").focus();
}

function enter(found) {
  if (found.user !== session?.user) leave();
  session = found;
  document.title = `${session.member} – actcd`;
  document.getElementById("member").textContent = session.member;
  const logout = h("button", { onclick: () => attempt(async () => { await ask("logout"); check(); }) }, "Log out");
  visitor.replaceChildren(session.user, ...(session.can_log_out ? [" ", logout] : []));
  showAddressTo(session.user);
  open();
  restoreDialog(session.user);
}

/** Show the result of a check of the session. New roles take effect only atNewAddress, because they open the page anew. */
function takeSession(found, atNewAddress = false) {
  const isBack = wasInterrupted;
  wasInterrupted = false;
  silence.remove();
  if (isBack) say("");
  if (!found) {
    if (!main.querySelector(".login")) showLogin();
  } else if (found.user !== session?.user || (atNewAddress && JSON.stringify(found) !== JSON.stringify(session))) enter(found);
  else if (isBack) go(location.hash);
}

const check = followSession(takeSession, (error) => {
  wasInterrupted = true;
  if (error.status !== UNREACHABLE) say(error.message);
  else if (!silence.isConnected) main.prepend(silence);
});

addEventListener("hashchange", () => {
  closeDialogs();
  showAddressTo(session?.user);
  if (shown?.stays(parts())) say("");
  else if (session) open();
  check(true);
});
addEventListener("click", (event) => {
  const address = event.target.closest("a:not(.skip)")?.getAttribute("href");
  if (address === location.hash && !event.ctrlKey && !event.metaKey && !event.shiftKey) {
    event.preventDefault();
    go(address);
  }
});
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault(); // the address names the page
  main.focus();
});
