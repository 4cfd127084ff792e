// The frame around the pages: navigation, the user's session, and errors.

import access from "./access.js";
import { ask, followSilence } from "./api.js";
import { h } from "./dom.js";
import actors from "./actors.js";
import keys from "./keys.js";
import leases from "./leases.js";
import load from "./load.js";
import overview from "./overview.js";
import space from "./space.js";

const PAGES = { overview, load, actors, keys, space, leases, access };

const main = document.getElementById("main");
const visitor = document.getElementById("visitor");
const said = document.getElementById("said");
let session = {};
let close = () => {};
/** Lets the open page show another address by itself. Returns whether it does. */
let stays = () => false;

/** Show an error; an empty text removes it. */
function say(text) {
  said.textContent = text;
}

function fail(error) {
  if (error.name === "AbortError") return;
  if (error.status === 401) login();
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
 * Send a request regularly while the page is visible, and show each response. Returns a function that stops it.
 * A response removes the error that is shown, unless the request is only a side request of its page.
 */
function every(pause, name, question, show, { aside = false } = {}) {
  const gone = new AbortController();
  let timer = 0;
  async function pollOnce() {
    let wait = pause;
    if (!document.hidden) {
      try {
        show(await ask(name, question(), gone.signal));
        if (!aside) say("");
      } catch (error) {
        fail(error);
        wait = Math.max(pause, 1000);
      }
    }
    if (!gone.signal.aborted) timer = setTimeout(pollOnce, wait);
  }
  pollOnce();
  return () => {
    gone.abort();
    clearTimeout(timer);
  };
}

/** For a page that needs a leader: show a notice while there is none, and open the page again when there is one. */
function followLeader() {
  const notice = h("article", { class: "notice", role: "alert" }, h("h2", {}, "There is no leader"),
    h("p", {}, "This page stays empty or outdated until more than half of the members run and reach each other. The ",
      h("a", { href: "#overview" }, "overview"), " shows which ones do not respond."));
  return every(2000, "leader", () => ({}), ({ known }) => {
    if (known && notice.isConnected) open();
    else if (!known && !notice.isConnected) main.querySelector("h1").after(notice);
  }, { aside: true });
}

function login() {
  close();
  close = () => {};
  stays = () => false;
  visitor.replaceChildren();
  const name = h("input", { autocomplete: "username", required: true, id: "name" });
  const password = h("input", { type: "password", autocomplete: "current-password", required: true, id: "password" });
  async function send(event) {
    event.preventDefault();
    try {
      await ask("login", { name: name.value, password: password.value });
      say("");
      begin();
    } catch (error) {
      say(error.message);
      password.select();
    }
  }
  main.replaceChildren(h("form", { class: "login", onsubmit: send },
    h("h1", {}, "Log in"), h("label", { for: "name" }, "Name"), name,
    h("label", { for: "password" }, "Password"), password, h("button", {}, "Log in")));
  name.focus();
}

function open() {
  close();
  const [name, ...rest] = location.hash.slice(1).split("/");
  const page = PAGES[name] ?? overview;
  for (const link of document.querySelectorAll("header nav a")) {
    if (link.textContent === page.title) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  main.replaceChildren();
  say("");
  stays = () => false;
  const onAddress = (follow) => { stays = ([next, ...parts]) => next === name && follow(parts); };
  const stops = [page.open(main, { attempt, every, onAddress, reload: open, rest, session }), ...(page.needsLeader ? [followLeader()] : [])];
  close = () => stops.forEach((stop) => stop());
}

/** Load the session, and open the page. */
function begin() {
  return attempt(async () => {
    session = await ask("session");
    document.title = `${session.member} – actcd`;
    document.getElementById("member").textContent = session.member;
    const logout = h("button", { onclick: () => attempt(async () => { await ask("logout"); login(); }) }, "Log out");
    visitor.replaceChildren(session.user, ...(session.can_log_out ? [" ", logout] : []));
    open();
  });
}

document.querySelector("header nav").append(...Object.entries(PAGES).map(([name, { title }]) => h("a", { href: `#${name}` }, title)));
addEventListener("hashchange", () => (stays(location.hash.slice(1).split("/")) ? say("") : open()));
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault(); // the address names the page
  main.focus();
});
const silence = h("article", { class: "notice", role: "alert" }, h("h2", {}, "This member has stopped responding"),
  h("p", {}, "This page is outdated. The console of another member shows the state of the cluster."));
followSilence((isSilent) => (isSilent ? silence.isConnected || main.prepend(silence) : silence.remove()));
begin();
