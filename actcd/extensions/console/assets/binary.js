// Keys and values as binary strings, with one character per byte, so that they sort as in the store.

/** The end of the range of all keys that begin with prefix. */
export function after(prefix) {
  const kept = prefix.replace(/\xff+$/, "");
  return kept ? kept.slice(0, -1) + String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1) : "\0";
}

export const fromText = (text) => Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
export const toBytes = (binary) => Uint8Array.from(binary, (character) => character.charCodeAt(0));

/** Decodes UTF-8; returns null if binary is not readable text. If it isCut, an incomplete last character is left out. */
export function toText(binary, isCut = false) {
  if (/[\0-\x08\x0e-\x1f\x7f]/.test(binary)) return null;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(toBytes(binary), { stream: isCut });
  } catch {
    return null;
  }
}

const hex = (character) => character.charCodeAt(0).toString(16).padStart(2, "0");

/** Backslashes, invisible characters, and all white space except single spaces between other characters. */
const AMBIGUOUS = /[\\\p{C}\p{Default_Ignorable_Code_Point}\u2800]|[^\S ]|^ | $| (?= )|(?<= ) /gu;

function escaped(character) {
  const code = character.codePointAt(0);
  return character === "\\" ? "\\\\" : code < 0x80 ? `\\x${hex(character)}` : `\\u{${code.toString(16)}}`;
}

/** Text with escapes, so that texts that differ in spaces or invisible characters do not look alike. */
export function visible(text) {
  const shown = text.replace(AMBIGUOUS, escaped);
  return shown === shown.normalize() ? shown : shown.replace(/\p{M}/gu, escaped); // é as one character, or as two
}

/** A key as text, with escapes for everything that cannot be read or seen. */
export function name(binary, isCut = false) {
  const text = toText(binary, isCut);
  return text === null ? binary.replace(/[^!-[\]-~]/g, (character) => `\\x${hex(character)}`) : visible(text);
}

/** NAME_BYTES_MAX of core/usage/disk_usage.py: the member cuts the keys in its reports of space and load there. */
export const isCutKey = (binary) => binary.length === 1024;
export const reportedName = (binary) => (isCutKey(binary) ? `${name(binary, true)}…` : name(binary));

/** The bytes of a text with the escapes that name writes. */
export const fromName = (text) => fromText(text).replace(/\\\\|\\x([\da-f]{2})|\\u\{((?:10|[\da-f])?[\da-f]{1,4})\}/g,
  (_, byte, code) => (byte ? String.fromCharCode(parseInt(byte, 16)) : code ? fromText(String.fromCodePoint(parseInt(code, 16))) : "\\"));

/** Encodes binary as a part of the page's address, and decodes it. */
export const quote = (binary) => binary.replace(/[^\w.~:@-]/g, (character) => `%${hex(character)}`);
export const unquote = (part) => part.replace(/%(..)/g, (_, code) => String.fromCharCode(parseInt(code, 16)));

/** A dump like that of hexdump, with sixteen bytes per line. */
export function dump(binary, most = 4096) {
  const lines = [];
  for (let at = 0; at < Math.min(binary.length, most); at += 16) {
    const part = binary.slice(at, at + 16);
    lines.push(`${at.toString(16).padStart(6, "0")}  ${Array.from(part, hex).join(" ").padEnd(47)}  ${part.replace(/[^ -~]/g, "·")}`);
  }
  return lines.join("\n") + (binary.length > most ? `\n… the first ${most} of ${binary.length} bytes` : "");
}
