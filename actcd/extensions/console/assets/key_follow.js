// The live changes below a prefix.

import { keysAddress } from "./addresses.js";
import { name } from "./binary.js";
import { fill, h, whole } from "./dom.js";
import { asFields, rangeName } from "./permissions.js";
import { recognize } from "./values.js";

const EVENTS = 200;
const CHARACTERS = 120;

const isFinal = ({ status }) => status >= 400 && status < 500 && status !== 429;

function eventRow(prefix, { type, key, value, revision }) {
  const { text } = recognize(atob(value));
  return h("li", {}, h("b", {}, type), " ", h("a", { href: keysAddress(prefix, atob(key)) }, name(atob(key))), " ",
    h("span", { class: "quiet" }, `${whole(revision)} ${text.slice(0, CHARACTERS)}${text.length > CHARACTERS ? "…" : ""}`));
}

/** Shows the changes in range in section, and passes each response's events to take, until the visitor stops it. */
export async function follow(page, prefix, range, section, take) {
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

  for (let from = "0", hasFailed = false; !signal.aborted;) {
    let answer;
    try {
      if (hasFailed) {
        await page.ask("session", {}, signal); // a request for changes may have to wait long for its response
        state.textContent = following;
        hasFailed = false;
      }
      answer = await page.ask("tail", { ...asFields(range), revision: from }, signal);
    } catch (error) {
      if (signal.aborted || error.status === 401) throw error;
      if (isFinal(error)) {
        state.textContent = `Changes are no longer followed. ${error.message}`;
        return pause.remove();
      }
      hasFailed = true;
      state.textContent = `Interrupted, trying again. ${error.message}`;
      await new Promise((resolve) => setTimeout(resolve, 1000));
      continue;
    }
    await paused?.promise;
    if (signal.aborted) return;
    if (answer.compacted) {
      events.prepend(h("li", { class: "refused" },
        `Changes may be missing here: revisions ${whole(from)} to ${whole(String(BigInt(answer.revision) - 1n))} were compacted.`));
    }
    from = answer.revision;
    state.textContent = following;
    events.prepend(...answer.events.slice(-EVENTS).reverse().map((event) => eventRow(prefix, event)));
    while (events.childElementCount > EVENTS) events.lastChild.remove();
    take(answer.events);
  }
}
