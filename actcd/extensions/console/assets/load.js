// The load of this member by user, address, method and prefix; written keys, watchers and limits.

import { reportedName, visible } from "./binary.js";
import { bytes, count, h, seconds, shortTables, whole } from "./dom.js";
import { update } from "./update.js";

const ROWS = 8;
const TABLES = {
  users: ["User", "anonymous"], addresses: ["Address", "unix socket"], connections: ["Connection", "unix socket"],
  methods: ["Method", ""], prefixes: ["Prefix", "no prefix"],
};
const ORDERS = { CPU: (row) => row.processor, Requests: (row) => row.requests, Bytes: (row) => row.received + row.sent };

const quiet = (text) => h("span", { class: "quiet" }, text);
const part = (ratio) => h("span", {}, `${Math.round(100 * ratio)} % `, h("meter", { value: ratio, "aria-hidden": "true" }));

function draw({ duration_s: duration, rows = [], watchers = [], limits = [] }, order, table) {
  const section = (headings, rows) => rows.length > 0 && table(headings, rows, { class: "figures" });
  const rate = (value = 0) => Number(value) / duration;
  const all = rows.map((row) => ({
    table: row.table, name: reportedName(atob(row.name ?? "")), user: visible(row.user ?? ""),
    requests: rate(row.requests), time: rate(row.time_s), processor: rate(row.processor_s), received: rate(row.received_bytes), sent: rate(row.sent_bytes),
  })).sort((one, other) => order(other) - order(one) || other.requests - one.requests);
  const of = (wanted) => all.filter((row) => row.table === wanted);
  const total = (field) => of("methods").reduce((sum, row) => sum + row[field], 0);
  const load = Object.entries(TABLES).map(([wanted, [title, unnamed]]) => (wanted !== "users" || of(wanted).some((row) => row.name)) &&
    section([title, "Requests/s", "In/s", "Out/s", "Latency", "CPU"], of(wanted).map((row) => [
      [row.name || quiet(unnamed), " ", quiet(row.user)], count(row.requests), bytes(row.received), bytes(row.sent),
      seconds(row.requests && row.time ? row.time / row.requests : null), part(row.processor),
    ])));
  const pressure = (limit) => [rate(limit.refused), rate(limit.delayed), limit.used ?? 0];
  const byPressure = (one, other) => pressure(other).map((value, at) => value - pressure(one)[at]).find(Boolean) ?? 0;
  return [`${count(total("requests"))} requests/s, ${bytes(total("received"))}/s in, ${bytes(total("sent"))}/s out`, [
    load,
    section(["Written key", "Writes/s", "In/s"], of("written_keys").map((row) => [row.name, count(row.requests), bytes(row.received)])),
    section(["Watch stream", "Watchers", "Backlog", "Unsent"], watchers.map((each) => [
      [each.connection ?? "", " ", quiet(`${visible(each.user ?? "")} ${reportedName(atob(each.key ?? ""))}`)],
      whole(each.watchers), `${whole(each.backlog_revisions ?? 0)} rev.`, bytes(each.unsent_bytes ?? 0),
    ])),
    section(["Limit", "Delayed/s", "Refused/s", "Used"], limits.toSorted(byPressure).map((limit) => [
      [limit.name, " ", quiet(limit.report_only ? "report-only" : "")], count(rate(limit.delayed)), count(rate(limit.refused)),
      limit.used < 0 ? "–" : part(limit.used ?? 0),
    ])),
  ]];
}

export default {
  title: "Load",
  needsRoot: true,

  open(main, page) {
    const summary = h("span", { class: "quiet" });
    const shown = h("div", { class: "pair wide" });
    const table = shortTables(ROWS);
    let latest = null;
    const order = h("select", { onchange: () => latest && show(latest) }, Object.keys(ORDERS).map((each) => h("option", {}, each)));
    const paused = h("input", { type: "checkbox" });
    main.append(h("h1", {}, "Load", summary),
      h("div", { class: "tools" }, h("label", {}, "Sort by ", order), h("label", {}, paused, " Pause")), shown);

    function show(response) {
      latest = response;
      const [text, tables] = draw(response, ORDERS[order.value], table);
      summary.textContent = text;
      update(shown, tables);
    }

    page.every(100, "load", () => ({}), (response) => paused.checked || show(response));
  },
};
