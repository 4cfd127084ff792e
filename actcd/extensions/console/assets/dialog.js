// The dialog that confirms a change, and the statement of its outcome.
// A request cannot be taken back, so its outcome appears in the frame if the dialog was closed in the meantime.

import { LOGGED_OUT } from "./api.js";
import { fill, h } from "./dom.js";

const CONFLICT = 409;
const UNKNOWN = "It is not known whether the change was made, and it may still take effect. Check that before you repeat it.";

let outcomes = document.getElementById("outcomes");
/** The open dialog: {dialog, show}. While it is hidden, it also has the name of its user. */
let opened = null;

/** Returns a function that shows the outcome of a change in the frame, in one line that the visitor can dismiss. */
function outcomeLine(title) {
  const frame = outcomes;
  const text = h("span");
  const line = h("p", {}, h("span", {}, h("b", {}, title), " ", text), h("button", { onclick: () => line.remove() }, "Dismiss"));
  return (outcome, kind) => {
    text.textContent = outcome;
    line.className = kind;
    frame.append(line);
  };
}

/** Only a refusal proves that nothing has happened. After a timeout, the cluster may still apply the request. */
const isRefusal = ({ status }) => status >= 400 && status < 500;
const reason = (error) => (error.status === LOGGED_OUT ? "The session had ended." : error.message);
const failure = (error) => `${reason(error)} ${isRefusal(error) ? "Nothing was changed." : UNKNOWN}`;

function removeSuccesses() {
  for (const line of outcomes.querySelectorAll(".done")) line.remove();
}

/** For a change of the address. */
export function closeDialogs() {
  opened?.dialog.close();
  removeSuccesses();
}

/** Takes the open dialog off the page, because the session of user has ended. It keeps what was typed. */
export function hideDialog(user) {
  if (!opened?.dialog.isConnected) return;
  opened.user = user;
  opened.dialog.remove();
}

/** Shows a hidden dialog again if it is that of user, and otherwise discards it. */
export function restoreDialog(user) {
  if (!opened?.dialog.open || opened.dialog.isConnected) return;
  if (opened.user === user) opened.show();
  else opened = null;
}

/** Removes all outcomes, including those that are still to come, which the next user must not see. */
export function forgetOutcomes() {
  outcomes.replaceWith(outcomes = outcomes.cloneNode());
}

/**
 * Opens a dialog with a title, and calls act after its button verb was pressed. act may return a sentence about the outcome.
 * The content is body, or the result of describe, which reads what would be changed and returns {body, isEmpty}.
 * describe is called again if act finds that the store has changed since, and after a login.
 * The dialog outlasts its page, so neither function may use page.ask.
 */
export function confirm(page, { title, body, describe, verb, act }) {
  const content = h("div", { class: "content" }, body);
  const waiting = h("p", { class: "waiting", role: "status" });
  const refused = h("p", { class: "refused", role: "alert" });
  const cancel = h("button", { type: "button", onclick: () => dialog.close() }, "Cancel");
  const agree = h("button", { class: "act" }, verb);
  let report = null;
  let isSent = false;

  async function prepare() {
    agree.disabled = true;
    fill(content, h("p", { class: "waiting" }, "Reading the current state …"));
    try {
      const { body: described, isEmpty = false } = await describe();
      fill(content, described);
      agree.disabled = isEmpty;
    } catch (error) {
      fill(content);
      refused.textContent = reason(error);
    }
  }

  function setSent(is) {
    isSent = agree.disabled = content.inert = is;
    dialog.ariaBusy = is;
    cancel.textContent = is ? "Close" : "Cancel";
    waiting.textContent = is ? "Waiting for the cluster … The request was sent, and closing this dialog does not take it back." : "";
  }

  async function send(event) {
    event.preventDefault();
    refused.textContent = "";
    removeSuccesses();
    report = outcomeLine(title.replace(/\??$/, ":"));
    setSent(true);
    try {
      report(await act() ?? "Done.", "done");
      setSent(false);
      dialog.close();
    } catch (error) {
      setSent(false);
      if (!dialog.open) report(failure(error), "failed");
      else {
        refused.textContent = failure(error);
        if (error.status === CONFLICT && describe) prepare();
        else if (!isRefusal(error)) cancel.textContent = "Close";
      }
    }
    page.refresh();
  }

  function closed() {
    dialog.remove();
    if (opened?.dialog === dialog) opened = null;
    if (isSent) report("Waiting for the cluster … The change may still be made.", "waiting");
  }

  function show() {
    dialog.open = false; // a hidden dialog is still open, but no longer modal
    document.body.append(dialog);
    dialog.showModal();
    if (describe && !isSent) prepare();
  }

  const dialog = h("dialog", { onclose: closed, "aria-labelledby": "question" },
    h("form", { onsubmit: send }, h("h2", { id: "question" }, title), content, waiting, refused, h("div", { class: "answers" }, cancel, agree)));
  opened = { dialog, show };
  show();
}
