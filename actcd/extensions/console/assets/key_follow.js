// The live changes below a prefix.

import { keysAddress } from "./addresses.js";
import { LOGGED_OUT } from "./api.js";
import { name } from "./binary.js";
import { fill, h } from "./dom.js";
import { asFields, rangeName } from "./permissions.js";
import { recognize } from "./values.js";

const EVENTS = 200;
const CHARACTERS = 120;

const isFinal = ({ status }) => status >= 400 && status < 500 && status !== 429;

function eventRow(prefix, { type, key, value, is_cut: isCut, revision }) {
  const characters = [...recognize(atob(value), isCut).text];
  return h("li", {}, h("b", {}, type), " ", h("a", { href: keysAddress(prefix, atob(key)) }, name(atob(key))), " ",
    h("span", { class: "quiet" }, `revision ${revision} · ${characters.slice(0, CHARACTERS).join("")}${isCut || characters.length > CHARACTERS ? "…" : ""}`));
}

function gapRow(from, next) {
  const last = BigInt(next) - 1n;
  const cause = last < BigInt(from) ? `the store went back to revision ${last}` : `revisions ${from} to ${last} were compacted, or skipped by a restore`;
  return h("li", { class: "refused" }, `Changes may be missing here: ${cause}.`);
}

/** Waits until the tab is visible, and returns a signal that is aborted when it is hidden again. signal removes the listeners. */
async function visibleTime(signal) {
  const changed = () => new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true, signal }));
  while (document.hidden) await changed();
  const hidden = new AbortController();
  changed().then(() => hidden.abort());
  return hidden.signal;
}

/**
 * Shows the changes in range in section, until the visitor stops it. take gets the events of each response.
 * reread is called at the start and after each break, because no event reports what has changed until then.
 */
export async function follow(page, prefix, range, section, { take, reread }) {
  const stop = new AbortController();
  const signal = AbortSignal.any([stop.signal, page.signal]);
  const events = h("ol", { class: "events" });
  const following = `The last ${EVENTS} changes of ${rangeName(range)}, the newest first`;
  const state = h("p", { class: "quiet", role: "status" }, "Connecting …");
  // A paused view asks for nothing. It continues with the changes that it has missed.
  let paused = null;
  const pause = h("button", { onclick: () => {
    paused?.resolve();
    paused = paused ? null : Promise.withResolvers();
    pause.textContent = paused ? "Continue" : "Pause";
  } }, "Pause");
  signal.addEventListener("abort", () => paused?.resolve());
  const close = h("button", { onclick: () => { stop.abort(); fill(section); } }, "Stop following");
  fill(section, h("h2", {}, "Live"), state, h("p", {}, pause, " ", close), events);
  section.scrollIntoView({ block: "nearest" }); // it is below the open value
  let from = "0";

  /** Reads the page again, and follows until a gap. Throws an AbortError at until. */
  async function run(until) {
    const tail = () => page.ask("tail", { ...asFields(range), revision: from }, until);
    if (from === "0") from = (await tail()).revision;
    await reread();
    state.textContent = following;
    for (;;) {
      const answer = await tail();
      await paused?.promise;
      until.throwIfAborted();
      events.prepend(...answer.has_gap ? [gapRow(from, answer.revision)]
        : answer.events.slice(-EVENTS).reverse().map((event) => eventRow(prefix, event)));
      while (events.childElementCount > EVENTS) events.lastChild.remove();
      from = answer.revision;
      if (answer.has_gap) return;
      take(answer.events);
    }
  }

  // Without TLS, all tabs share six connections to a member, and a request for changes occupies one while it waits.
  for (let hidden = AbortSignal.abort(); !signal.aborted;) {
    if (hidden.aborted) hidden = await visibleTime(signal);
    try {
      await run(AbortSignal.any([signal, hidden]));
    } catch (error) {
      if (error.name === "AbortError") continue;
      if (error.status === LOGGED_OUT) throw error;
      if (isFinal(error)) {
        state.textContent = `Changes are no longer followed. ${error.message}`;
        return pause.remove();
      }
      state.textContent = `Interrupted, trying again. ${error.message}`;
      await new Promise((resolve) => setTimeout(resolve, 1000));
    }
  }
}
