// The members, their problems, and charts of the last ten minutes.

import { chart } from "./chart.js";
import { changing } from "./changes.js";
import { command } from "./command.js";
import { bytes, count, counted, h, seconds, shortTables, table } from "./dom.js";
import { memberId } from "./ids.js";
import { update } from "./update.js";

const HEADINGS = ["Member", "Role", "Term", "Index", "etcd version", "Size", "Round trip", "Disk sync, p99"];

function row(member) {
  const { status } = member;
  return [
    h("span", { title: member.id ? `${memberId(member.id)} ${member.urls.join(" ")}` : "" }, member.name),
    h("span", { class: `role ${member.role}` }, member.role),
    status.raftTerm ?? "–",
    status.raftIndex ?? "–",
    status.version ?? "–",
    status.dbSize ? bytes(status.dbSize) : "–",
    seconds(member.round_trip_s),
    seconds(member.sync_s),
  ];
}

function headline({ members, revision, member, release }) {
  const leader = members.find((each) => each.role === "leader");
  const who = members.length === 1 ? "One member" : `${members.length} members, ${leader ? `led by ${leader.name}` : "without a leader"}`;
  return [who, h("span", { class: "quiet" }, ` revision ${revision}`, ` · ${member} runs actcd ${release}`)];
}

function archiveRow({ url, lag_s, lag_revisions, is_writer, is_lag_known, failing_count }) {
  if (!is_lag_known) return [url, failing_count ? h("span", { class: "refused" }, "not written") : "not reached yet", "unknown"];
  if (!is_writer && !lag_s) return [url, "written by another member", ""];
  return [url, lag_s ? `${seconds(lag_s)} behind` : "up to date", lag_revisions ? counted(lag_revisions, "revision") : ""];
}

/** Shows what *text* has between backticks as code. */
const withCode = (text) => text.split("`").map((part, number) => (number % 2 ? h("code", {}, part) : part));

function toleranceOf({ tolerance, waiting }) {
  const mayFail = tolerance < 0 ? "There is no healthy majority."
    : `${tolerance || "No"} ${tolerance > 1 ? "voters" : "voter"} may fail.`;
  return h("p", { class: "tolerance" }, h("b", {}, mayFail), withCode(` The cluster ${waiting ? `waits for ${waiting}` : "is complete"}.`));
}

/** One item for each member, and for each entry of the list `members` that has no member yet. */
function machines({ members, list }) {
  if (!list) return members;
  const seats = new Map(list.seats.map(([name, role, healthy]) => [name, { role, healthy }]));
  // A member has no name until it has started. Its seat has one, and stands for it.
  const named = members.filter((member) => seats.has(member.name) || member.urls.length);
  const others = [...seats].filter(([name]) => !named.some((member) => member.name === name));
  return [...named, ...others.map(([name, { role }]) => ({ name, role, status: {} }))]
    .map((machine) => ({ ...machine, seat: seats.get(machine.name) }));
}

function health({ role, seat }) {
  if (!seat) return "–";
  const isShown = [role, "leader", "voter", "learner", "member"].includes(seat.role);
  return seat.healthy ? "yes" : h("span", { class: "refused" }, isShown ? "no" : `no, ${seat.role}`);
}

/** For a follower's console: only the leader can transfer the leadership. */
function wayToLeader(leader, own, session) {
  const url = leader.urls.find((each) => each.startsWith(`${location.protocol}//`)) ?? leader.urls.find((each) => /^https?:\/\//.test(each));
  const isFollower = own?.role === "follower";
  return h("p", { class: "quiet way" }, "Only the leader can hand over its role. ",
    url ? ["Open ", h("a", { href: `${url.replace(/\/$/, "")}/console/` }, `the console of ${leader.name}`), ", or run "] : "Run ",
    h("code", {}, command(["move-leader", isFollower ? memberId(own.id) : "MEMBER_ID"], url ?? leader.urls[0] ?? "URL", session)),
    url?.startsWith("https:") && " beside your folder certs", isFollower && ` to make ${own.name} the leader`, ".");
}

export default {
  title: "Overview",

  open(main, page) {
    const rate = (value) => `${count(value)}/s`;
    const charts = [
      chart("Requests", [{ name: "reads", of: (point) => point[1] }, { name: "writes", of: (point) => point[2] }], rate, { least: 10 }),
      chart("Latency", [{ name: "median", of: (point) => point[4] }, { name: "p99", of: (point) => point[5] }], seconds, { least: 0.01, powers: true }),
      chart("Watchers", [{ name: "open", of: (point) => point[6] }], count, { least: 10 }),
      chart("Store", [{ name: "files", of: (point) => point[7] }, { name: "data", of: (point) => point[8] }], bytes, { least: 1000 }),
    ];
    const title = h("h1", {}, "…");
    const notices = h("div", { class: "notices" });
    const members = h("div");
    const archives = h("section", { class: "archives" });
    const slowTable = shortTables(20);
    const slow = h("section");
    const tools = h("p", { class: "tools" });
    main.append(title, notices, h("section", { class: "charts", "aria-label": "The last ten minutes of this member" },
      charts.map(({ element }) => element)), h("section", {}, h("h2", {}, "Members"), members, tools), archives, slow);

    let points = [];
    if (page.may.maintain) {
      tools.append(h("button", { onclick: () => changing.compact(page) }, "Compact history"),
        h("button", { onclick: () => changing.defragment(page, page.session.member) }, `Defragment ${page.session.member}`));
    }
    page.every(2000, "overview", () => ({ since: points.at(-1)?.[0] ?? 0 }), (answer) => {
      const now = answer.points.at(-1)?.[0] ?? points.at(-1)?.[0] ?? 0;
      // After the member's clock was set back, the response contains points that are older than the known ones.
      const first = answer.points[0]?.[0] ?? Infinity;
      points = [...points.filter((point) => point[0] < first), ...answer.points].filter((point) => point[0] > now - 600);
      for (const each of charts) each.draw(points, now);
      update(title, headline(answer));
      // Only the leader can transfer the leadership, and only to a reachable follower.
      const own = answer.members.find((member) => member.id === answer.member_id);
      const leader = answer.members.find((member) => member.role === "leader");
      const mayMove = page.may.maintain && leader !== undefined && answer.members.length > 1;
      const offers = mayMove && leader === own;
      const headings = [...HEADINGS, ...(answer.list ? ["Keeps up"] : []), ...(offers ? [""] : [])];
      update(members, answer.list && toleranceOf(answer.list), table(headings, machines(answer).map((member) => [
        ...row(member),
        ...(answer.list ? [health(member)] : []),
        ...(offers ? [member.role === "follower" ? h("button", { onclick: () => changing.lead(page, member) }, "Make leader") : ""] : []),
      ])), mayMove && !offers && wayToLeader(leader, own, page.session));
      update(archives, ...(answer.archives.length ? [h("h2", {}, "Archive"), table(["Place", "State", "Missing"], answer.archives.map(archiveRow))] : []));
      update(slow, page.session.is_root && [h("h2", {}, "Slow requests"), answer.slow.length
        ? slowTable(["Ended", "Request", "Took", "Waited for", "Client"], answer.slow.map((each) => [
          new Date(each.ended_s * 1000).toLocaleTimeString(), each.method.split(".").at(-1), seconds(each.took_s), each.waited_for || "unknown", each.peer]))
        : h("p", { class: "quiet" }, "None recently.")]);
      update(notices, ...answer.notices.map((notice) => h("article", { class: notice.is_severe ? "notice" : "notice warning" },
        h("h2", {}, notice.title), h("p", {}, notice.text),
        notice.alarm?.alarm === "NOSPACE" && h("p", {}, h("a", { href: "#space" }, "Space"), " shows what fills the store."),
        page.may.maintain && notice.alarm && h("button", { onclick: () => changing.disarm(page, notice.alarm, notice.title) }, "Disarm"))));
    });
  },
};
