// Recognizes and formats values: JSON, Kubernetes objects, text and bytes.

import { dump, toText } from "./binary.js";
import { counted } from "./dom.js";

/** Indents JSON. Numbers are copied as text, so large ones stay exact. */
function indented(text) {
  let [result, depth] = ["", 0];
  const tokens = text.match(/"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g);
  tokens.forEach((token, number) => {
    const next = tokens[number + 1];
    const line = () => `\n${"  ".repeat(depth)}`;
    if ("{[".includes(token)) result += token + ("}]".includes(next) ? "" : (depth++, line()));
    else if ("}]".includes(token)) result += "{[".includes(tokens[number - 1]) ? token : (depth--, line() + token);
    else result += token === "," ? `,${line()}` : token === ":" ? ": " : token;
  });
  return result;
}

// -- Kubernetes encodes its own kinds in protobuf: "k8s\0", then a runtime.Unknown whose field raw is the object. ----

/** The fields of a message: [number, value], with varints as BigInt and all others as binary strings; null if malformed. */
function fields(binary) {
  const found = [];
  let at = 0;
  function varint() {
    let [value, shift] = [0n, 0n];
    for (;;) {
      if (at >= binary.length || shift > 63n) throw new RangeError("no varint");
      const byte = binary.charCodeAt(at++);
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return value;
      shift += 7n;
    }
  }
  try {
    while (at < binary.length) {
      const tag = Number(varint());
      const size = { 1: 8, 5: 4 }[tag & 7];
      if (!(tag >> 3) || ![0, 1, 2, 5].includes(tag & 7)) return null;
      if ((tag & 7) === 0) found.push([tag >> 3, varint()]);
      else {
        const length = size ?? Number(varint());
        if (at + length > binary.length) return null;
        found.push([tag >> 3, binary.slice(at, at + length)]);
        at += length;
      }
    }
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
  return found;
}

const TIME = { 1: "seconds" };
const META = {
  1: "name", 2: "generateName", 3: "namespace", 5: "uid", 6: "resourceVersion", 7: "generation",
  8: ["creationTimestamp", TIME], 9: ["deletionTimestamp", TIME], 11: "labels", 12: "annotations",
  13: ["ownerReferences", { 1: "kind", 3: "name", 4: "uid", 5: "apiVersion", 6: "controller", 7: "blockOwnerDeletion" }],
  14: "finalizers", 17: null,
};
const OBJECT = { 1: ["metadata", META], 2: "spec", 3: "status" };

/** Lists the fields of a message: by name if all kinds have them in common, otherwise by number. */
function outline(binary, names, depth) {
  const indent = "  ".repeat(depth);
  return fields(binary).flatMap(([number, value]) => {
    const known = names?.[number];
    if (known === null) return [];
    const [name, inner] = Array.isArray(known) ? known : [known ?? `field ${number}`, null];
    if (typeof value === "bigint") return [`${indent}${name}: ${value}`];
    if (name === "labels" || name === "annotations") {
      const [, key, , text] = fields(value).flat();
      return [`${indent}${name}: ${toText(key)}=${toText(text ?? "")}`];
    }
    const text = toText(value);
    const nested = inner || text === null || /^[\n\x12]/.test(value) ? fields(value) : null;
    if (nested?.length) return [`${indent}${name}:`, ...outline(value, inner, depth + 1)];
    return value === "" ? [] : [`${indent}${name}: ${text ?? counted(value.length, "byte")}`];
  });
}

function kubernetes(binary) {
  const unknown = new Map(fields(binary.slice(4)));
  const type = new Map(fields(unknown.get(1) ?? ""));
  return [`apiVersion: ${type.get(1)}`, `kind: ${type.get(2)}`, ...outline(unknown.get(2) ?? "", OBJECT, 0)].join("\n");
}

/** The kind of a value, and its formatted text: {kind, text}. isCut: binary is only its start. */
export function recognize(binary, isCut = false) {
  if (binary.startsWith("k8s\0") && fields(binary.slice(4))) {
    try {
      return { kind: "Kubernetes object", text: kubernetes(binary) };
    } catch { /* bytes that begin like such an object */ }
  }
  const text = toText(binary, isCut);
  if (text === null) return { kind: "bytes", text: dump(binary) };
  if (/^\s*[{[]/.test(text)) {
    try {
      const object = JSON.parse(text);
      return { kind: object.kind && object.apiVersion ? "Kubernetes object" : "JSON", text: indented(text) };
    } catch { /* text that begins like JSON */ }
  }
  return { kind: "text", text };
}
