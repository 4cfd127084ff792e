// Requests to the member. A cookie identifies the session; scripts cannot read it.

export class Refusal extends Error {
  constructor(status, text) {
    super(text);
    this.status = status;
  }
}

export const UNREACHABLE = 0;
export const LOGGED_OUT = 401;
export const COMPACTED = 410;

/** Send a request to /console/api/NAME. Throws Refusal, with the status UNREACHABLE if there is no response. */
export async function ask(name, question = {}, signal = undefined) {
  let answer;
  try {
    answer = await fetch(`api/${name}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(question),
      signal,
    });
  } catch (error) {
    if (error.name === "AbortError") throw error;
    throw new Refusal(UNREACHABLE, "The member does not respond.");
  }
  if (!answer.ok) throw new Refusal(answer.status, (await answer.text()).trim());
  return answer.json();
}
