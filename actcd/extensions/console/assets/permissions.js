// What the visitor's roles permit, so that the pages offer only that. The member checks each request by itself.
// A range is [start, end] in binary strings, and the end "\0" means that there is none.

import { after, name } from "./binary.js";

export const isBefore = (position, end) => end === "\0" || position < end;
const earlier = (end, other) => (end !== "\0" && isBefore(end, other) ? end : other);

/** The parts that two sorted lists of ranges have in common. */
const common = (ranges, others) => ranges
  .flatMap(([start, end]) => others.map(([from, to]) => [start > from ? start : from, earlier(end, to)]))
  .filter(([start, end]) => isBefore(start, end));

export const ofPrefix = (prefix) => [prefix || "\0", after(prefix)];
export const ofKey = (key) => [key, `${key}\0`];

/** A range as the fields of a request. */
export const asFields = ([start, end]) => ({ key: btoa(start), range_end: btoa(end) });

export function rangeName([start, end]) {
  if (end === "\0") return start <= "\0" ? "all keys" : `from ${name(start)} on`;
  if (end === `${start}\0`) return name(start);
  return end === after(start) ? `${name(start)}…` : `${name(start)} to ${name(end)}`;
}

export function permissions(session) {
  const [readable, writable] = [session.readable, session.writable].map((ranges) => ranges.map((range) => range.map((bound) => atob(bound))));
  const changeable = session.changes ? common(readable, writable) : []; // each change compares the keys first
  const covers = (ranges, range) => common(ranges, [range]).some(([start, end]) => start === range[0] && end === range[1]);
  return {
    readable,
    readableIn: (range) => common(readable, [range]),
    read: (range) => covers(readable, range),
    change: (range) => covers(changeable, range),
    changeSome: (range) => common(changeable, [range]).length > 0,
    maintain: session.changes && session.is_root,
  };
}
