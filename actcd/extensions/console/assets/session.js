// The visitor's session: the login, regular checks of whether it lasts, and the user to whom an address belongs.

import { ask, LOGGED_OUT } from "./api.js";
import { h } from "./dom.js";

const PAUSE_MS = 2000;
/** A frozen member closes no connection. A member that runs answers a check at once, even without a leader. */
const TIMEOUT_MS = 5000;

/**
 * Asks for the session regularly, and when the tab becomes visible. take gets each result, which is null after the
 * session has ended, and fail gets each error. Returns a function that checks at once, and passes its arguments to take.
 */
export function followSession(take, fail) {
  let [timer, checks] = [0, 0];
  async function check(...more) {
    clearTimeout(timer);
    const number = ++checks;
    const outcome = await ask("session", {}, AbortSignal.timeout(TIMEOUT_MS)).catch((error) => error);
    if (number !== checks) return; // it may be from before a login or logout
    timer = setTimeout(() => check(), PAUSE_MS);
    if (outcome.status === LOGGED_OUT) take(null);
    else if (outcome instanceof Error) fail(outcome);
    else take(outcome, ...more);
  }
  document.addEventListener("visibilitychange", () => document.hidden || check());
  check();
  return check;
}

/** The form for name and password. It calls done after a login, and say with the text of an error. */
export function loginForm(done, say) {
  const name = h("input", { autocomplete: "username", required: true, id: "name" });
  const password = h("input", { type: "password", autocomplete: "current-password", required: true, id: "password" });
  async function send(event) {
    event.preventDefault();
    try {
      await ask("login", { name: name.value, password: password.value });
      done();
    } catch (error) {
      say(error.message);
      password.select();
    }
  }
  return h("form", { class: "login", onsubmit: send },
    h("h1", {}, "Log in"), h("label", { for: "name" }, "Name"), name,
    h("label", { for: "password" }, "Password"), password, h("button", {}, "Log in"));
}

/**
 * Sets the tab's address for user, which is empty without a login. Addresses name keys, so each entry of the
 * browser's history belongs to the user who has opened it. The login hides its address, and another user discards it.
 */
export function showAddressTo(user = "") {
  const { owner = user, address = location.hash } = history.state ?? {};
  if (!owner) return;
  if (owner === user) history.replaceState({ owner, address }, "", location.pathname + address);
  else history.replaceState(user ? { owner: user, address: "" } : history.state, "", location.pathname);
}
