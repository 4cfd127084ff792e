// Requests to the member. A cookie identifies the session; scripts cannot read it.

export class Refusal extends Error {
  constructor(status, text) {
    super(text);
    this.status = status;
  }
}

const PROBE_AFTER_S = 2;
const SILENT_AFTER_S = 5;
let pending = 0;
let waitedSeconds = 0;

/**
 * Calls show each second, with whether the member has stopped responding. A frozen member closes no connection, and some
 * requests rightly take long. So while requests wait, a small file is fetched, too.
 */
export function followSilence(show) {
  let probe = null;
  setInterval(() => {
    if (pending || waitedSeconds) waitedSeconds++;
    if (waitedSeconds >= PROBE_AFTER_S) {
      probe ??= fetch("icon.svg").then(() => { waitedSeconds = 0; }, () => {}).finally(() => { probe = null; });
    }
    show(waitedSeconds >= SILENT_AFTER_S);
  }, 1000);
}

/** Send a request to /console/api/NAME. Throws Refusal, with status 0 if the member is unreachable. */
export async function ask(name, question = {}, signal = undefined) {
  let answer;
  pending++;
  try {
    answer = await fetch(`api/${name}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(question),
      signal,
    });
    waitedSeconds = 0;
  } catch (error) {
    if (error.name === "AbortError") throw error;
    waitedSeconds ||= 1;
    throw new Refusal(0, "The member does not respond.");
  } finally {
    pending--;
  }
  if (!answer.ok) throw new Refusal(answer.status, (await answer.text()).trim());
  return answer.json();
}
