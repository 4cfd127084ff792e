// Reads the keys below a prefix: their count, one level, or the hits of a search. No request reads many keys.
// A scope is {ask, prefix, revision, ranges}, where ranges are the parts of the prefix that the visitor can read.

import { after, fromName, fromText } from "./binary.js";
import { asFields, isBefore } from "./permissions.js";

const LISTED = 100;
const SEARCHED = 2000;

/** Sends a Range request at the scope's revision. It needs no leader. */
export const read = ({ ask, revision }, fields) => ask("KV/Range", { serializable: true, revision: revision || "0", ...fields });

export async function countKeys(scope, ranges = scope.ranges) {
  const found = await Promise.all(ranges.map((range) => read(scope, { ...asFields(range), count_only: true })));
  return found.reduce((sum, { count = 0 }) => sum + Number(count), 0);
}

async function names(scope, range, limit) {
  const { kvs = [], more } = await read(scope, { ...asFields(range), limit, keys_only: true });
  return { keys: kvs.map((kv) => atob(kv.key)), more };
}

/** Yields {key} and {folder} for the level below the prefix. A folder ends in a slash, and its keys are skipped. */
export async function* level(scope) {
  let position = "";
  for (const [start, end] of scope.ranges) {
    if (position < start) position = start;
    for (let limit = LISTED; isBefore(position, end);) {
      const { keys, more } = await names(scope, [position, end], limit);
      let folder = "";
      for (const key of keys) {
        folder = key.slice(0, key.indexOf("/", scope.prefix.length || 1) + 1); // the top level shows /a/, not /
        yield folder ? { folder } : { key };
        position = folder ? after(folder) : `${key}\0`;
        if (folder) break;
      }
      if (!folder && !more) break;
      limit = folder ? 2 : LISTED; // the row after a folder is often a folder, too
    }
  }
}

/** Yields {key} for each key that contains text, as it is or as a shown name, and {searched} with their number after each request. */
export async function* hits(scope, text) {
  const parts = [fromText(text), fromName(text)];
  let searched = 0;
  for (let [position, end] of scope.ranges) {
    for (;;) {
      const { keys, more } = await names(scope, [position, end], SEARCHED);
      for (const key of keys) if (parts.some((part) => key.includes(part))) yield { key };
      yield { searched: searched += keys.length };
      if (!more) break;
      position = `${keys.at(-1)}\0`;
    }
  }
}
