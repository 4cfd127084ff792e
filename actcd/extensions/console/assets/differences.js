// The difference between two values. Their bytes decide whether there is one, and their kind how it is shown.

import { dump, toText, visible } from "./binary.js";
import { bytes, counted, h, whole } from "./dom.js";
import { recognize } from "./values.js";

const LINES = 200;
/** Characters that are kept beside a change within a long line. */
const CONTEXT = 80;

/** The lengths of the common start and the common end of two texts or lists. They do not overlap. */
function commonEnds(one, two) {
  const shorter = Math.min(one.length, two.length);
  let [head, tail] = [0, 0];
  while (head < shorter && one[head] === two[head]) head++;
  while (tail < shorter - head && one.at(-1 - tail) === two.at(-1 - tail)) tail++;
  return [head, tail];
}

/** The differences of two texts: [sign, line], with " " for both, "-" for the first only, "+" for the second only. */
function compare(before, now) {
  const [one, two] = [before.split("\n"), now.split("\n")];
  const [head, tail] = commonEnds(one, two);
  const [a, b] = [one.slice(head, one.length - tail), two.slice(head, two.length - tail)];
  const changed = a.length * b.length > 1e6 ? byPosition(a, b) : common(a, b);
  return [...one.slice(0, head).map((line) => [" ", line]), ...changed, ...one.slice(one.length - tail).map((line) => [" ", line])];
}

/** Compares each line with the one at the same position, which takes linear time. */
const byPosition = (a, b) => Array.from({ length: Math.max(a.length, b.length) },
  (_, at) => (a[at] === b[at] ? [[" ", a[at]]] : [["-", a[at]], ["+", b[at]]].filter(([, line]) => line !== undefined))).flat();

/** Compares lines by their longest common subsequence: lengths[i][j] is that of a from i on and b from j on. */
function common(a, b) {
  const lengths = Array.from({ length: a.length + 1 }, () => new Uint16Array(b.length + 1));
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      lengths[i][j] = a[i] === b[j] ? lengths[i + 1][j + 1] + 1 : Math.max(lengths[i + 1][j], lengths[i][j + 1]);
    }
  }
  const lines = [];
  let [i, j] = [0, 0];
  while (i < a.length || j < b.length) {
    if (i < a.length && j < b.length && a[i] === b[j]) {
      lines.push([" ", a[i++]]);
      j++;
    } else if (j >= b.length || (i < a.length && lengths[i + 1][j] >= lengths[i][j + 1])) lines.push(["-", a[i++]]);
    else lines.push(["+", b[j++]]);
  }
  return lines;
}

/** Cuts the equal parts out of the lines in which the differences begin and end, so that long lines do not hide them. */
function shortened(texts) {
  const [head, tail] = commonEnds(...texts);
  return texts.map((text) => {
    const end = text.length - tail;
    const before = text.slice(0, head).split("\n");
    const behind = text.slice(end).split("\n");
    if (before.at(-1).length > 2 * CONTEXT) before.push(`…${[...before.pop()].slice(-CONTEXT).join("")}`);
    if (behind[0].length > 2 * CONTEXT) behind[0] = `${[...behind[0]].slice(0, CONTEXT).join("")}…`;
    return before.join("\n") + text.slice(head, end) + behind.join("\n");
  });
}

const looks = (text) => text.normalize().replace(/[\s\p{C}\p{Default_Ignorable_Code_Point}]/gu, "");

/** Two different values as texts that look different: formatted if that shows a difference, else escaped, else as bytes. */
function asTexts(values) {
  const formatted = values.map((value) => recognize(value));
  if (formatted.every(({ kind }) => kind !== "bytes") && looks(formatted[0].text) !== looks(formatted[1].text)) return formatted.map(({ text }) => text);
  const texts = values.map(toText);
  return texts.includes(null) ? values.map((value) => dump(value, Infinity)) : texts.map((text) => text.split("\n").map(visible).join("\n"));
}

/** The elements that show how the value before has become now. */
export function difference(before, now) {
  if (before === now) return [h("p", {}, "The same value was put again.")];
  const lines = compare(...shortened(asTexts([before, now])));
  const near = lines.map((_, at) => lines.slice(Math.max(at - 2, 0), at + 3).some(([sign]) => sign !== " "));
  const shown = lines.flatMap(([sign, line], at) => (near[at] ? [[sign, `${sign} ${line}\n`]] : near[at - 1] ? [[" ", "⋮\n"]] : []));
  return [
    h("p", { class: "quiet" }, `From ${bytes(before.length)} to ${bytes(now.length)}. The first difference is at offset ${whole(commonEnds(before, now)[0])}.`),
    h("pre", { class: "difference", tabindex: 0 }, shown.slice(0, LINES).map(([sign, line]) => h({ "+": "ins", "-": "del" }[sign] ?? "span", {}, line)),
      shown.length > LINES && `… and ${counted(shown.length - LINES, "more line")}`),
  ];
}
