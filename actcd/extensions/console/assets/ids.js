// Ids and revisions as the commands print them, and fields into which they can be pasted. A revision is plain digits.

import { h } from "./dom.js";

export const memberId = (id) => BigInt(id).toString(16);

/** Sixteen characters, including the sign of a negative id. */
export const leaseId = (id) => (BigInt(id) < 0n ? `-${(-BigInt(id)).toString(16).padStart(15, "0")}` : BigInt(id).toString(16).padStart(16, "0"));

const LEASE_ID = String.raw`-?[\da-fA-F]{1,16}`;

/** The number of a lease for requests, from its id with or without leading zeros; null if text is no id. */
export function leaseNumber(text) {
  if (!new RegExp(`^${LEASE_ID}$`).test(text)) return null;
  return String(BigInt.asIntN(64, BigInt(`0x${text.replace("-", "")}`) * (text.startsWith("-") ? -1n : 1n)));
}

export const leaseField = (attributes) => h("input", { pattern: String.raw`\s*${LEASE_ID}\s*`, title: "Up to 16 hexadecimal digits", size: 18, ...attributes });
export const revisionField = (attributes) => h("input", { pattern: String.raw`\s*(\d\s*){1,18}`, title: "A whole number", size: 18, inputmode: "numeric", ...attributes });

/** The content of such a field, without the spaces that were pasted with it. */
export const entered = (field) => field.value.replace(/\s/g, "");
