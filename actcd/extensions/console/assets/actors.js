// The actors with their mailboxes. The thickness of an arrow shows the number of messages between two actors.

import { arrow } from "./arrows.js";
import { count, fill, h, seconds, svg, table, whole } from "./dom.js";
import { update } from "./update.js";

/** Actors by column, in the order in which a write passes them.  All others are in the last column. */
const COLUMNS = [
  ["ServeActor", "PeerTransportActor", "ExtensionSupervisor"],
  ["RaftActor", "MembershipActor", "PublishActor", "SeatActor"],
  ["WalActor", "ApplyActor", "DiskSpaceActor", "CorruptionActor", "CompactorActor"],
  ["WatchActor", "LeaseActor", "WorkerActor"],
];

const column = (name) => {
  const found = COLUMNS.findIndex((names) => names.includes(name.split(" ")[0]));
  return found < 0 ? COLUMNS.length - 1 : found;
};

const OUTSIDE = "outside";
const label = (name) => name.replace("Supervisor", "s").replace("Actor", "");

/** Merges all workers into one, because they do the same work. */
function together(actors) {
  const found = new Map();
  for (const actor of actors) {
    const name = actor.name.startsWith("WorkerActor") ? "WorkerActor" : actor.name;
    const before = found.get(name);
    if (!before) found.set(name, { ...actor, name, alike: 1 });
    else {
      before.alike += 1;
      for (const field of ["mailbox_depth", "message_count", "busy_s"]) before[field] += actor[field];
    }
  }
  return found;
}

/** Messages between actors so far: [sender, receiver, kind, count]. */
const flows = (actors) => actors.flatMap((actor) => Object.entries(actor.told).flatMap(([to, kinds]) =>
  Object.entries(kinds).map(([kind, times]) => [actor.name, to.replace(/^WorkerActor.*/, "WorkerActor"), kind, times])));

/** The centre of an element in the plan, and half of its size with a margin. */
function place(element, plan) {
  const box = element.getBoundingClientRect();
  return { x: box.left - plan.left + box.width / 2, y: box.top - plan.top + box.height / 2, w: box.width / 2 + 4, h: box.height / 2 + 4 };
}

export default {
  title: "Actors",
  needsRoot: true,

  open(main, { every, signal }) {
    const arrows = svg("svg", { class: "arrows", "aria-hidden": "true" });
    const columns = COLUMNS.map(() => h("div", { class: "column" }));
    const plan = h("div", { class: "plan" }, arrows, columns);
    const detail = h("section", { class: "detail", "aria-live": "off" });
    const extensions = h("section");
    main.append(h("h1", {}, "Actors"), plan,
      h("p", { class: "quiet" }, "A box shows an actor's messages per second, its time per message, and how many messages are queued in its mailbox. ",
        "Each listener has a Serve actor of its own: Serve, Serve 2 and so on. One of them has no socket, and takes the calls of extensions such as this console. ",
        "Thicker arrows mean more messages. Arrows from above come from sockets, timers or threads."), detail, extensions);

    const boxes = new Map();
    let before = null;
    let now = null;
    let chosen = "RaftActor";

    function box(name) {
      if (!boxes.has(name)) {
        const [rate, mail] = [h("span"), h("span", { class: "mail" })];
        const element = h("button", { class: "actor", onclick: () => { chosen = name; draw(); } },
          h("b", {}, label(name)), rate, mail);
        element.style.order = COLUMNS[column(name)].indexOf(name.split(" ")[0]) + 1 || 9;
        columns[column(name)].append(element);
        boxes.set(name, { element, rate, mail });
      }
      return boxes.get(name);
    }

    function draw() {
      if (!before) return;
      const span = (now.at - before.at) / 1000;
      for (const [name, actor] of now.actors) {
        const { element, rate, mail } = box(name);
        const old = before.actors.get(name) ?? { message_count: 0, busy_s: 0 };
        const messages = actor.message_count - old.message_count;
        const each = (actor.busy_s - old.busy_s) / messages;
        rate.textContent = `${count(messages / span)}/s${each > 0 ? ` · ${seconds(each)}` : ""}`;
        mail.textContent = actor.mailbox_depth ? `${whole(actor.mailbox_depth)} queued` : "";
        element.setAttribute("aria-pressed", name === chosen);
      }
      // Messages per second by sender, receiver and kind. Those without a known sender are from sockets, timers and threads.
      const earlier = new Map(before.flows.map(([from, to, kind, times]) => [`${from} ${to} ${kind}`, times]));
      const rates = now.flows.map(([from, to, kind, times]) => ({ from, to, kind, rate: (times - (earlier.get(`${from} ${to} ${kind}`) ?? 0)) / span }));
      for (const [name, actor] of now.actors) {
        for (const [kind, [times]] of Object.entries(actor.kinds)) {
          const known = rates.reduce((sum, each) => sum + (each.to === name && each.kind === kind ? each.rate : 0), 0);
          const rate = (times - (before.actors.get(name)?.kinds[kind]?.[0] ?? 0)) / span - known;
          if (rate > known / 20 && rate >= 1) rates.push({ from: OUTSIDE, to: name, kind, rate });
        }
      }
      const pairs = new Map();
      for (const { from, to, rate } of rates) {
        if (from !== to && rate > 0) pairs.set(`${from}>${to}`, (pairs.get(`${from}>${to}`) ?? 0) + rate);
      }
      // Thin arrows would hide the others. They are drawn only if one of their ends is selected.
      const least = Math.max(1, ...[...pairs.values()].map((rate) => rate / 20));
      for (const [pair, rate] of pairs) if (rate < least && !pair.split(">").includes(chosen)) pairs.delete(pair);
      const area = plan.getBoundingClientRect();
      fill(arrows, ...[...pairs].flatMap(([pair, rate]) => {
        const [from, to] = pair.split(">");
        const end = place(box(to).element, area);
        const start = from === OUTSIDE ? { x: end.x + end.w * 0.75, y: end.y - end.h - 18, w: 0, h: 0 } : place(box(from).element, area);
        const others = [...boxes].filter(([name]) => name !== from && name !== to).map(([, { element }]) => place(element, area));
        const parts = from === OUTSIDE ? arrow(start, { ...end, x: start.x }, [], rate) : arrow(start, end, others, rate);
        if (from === chosen || to === chosen) for (const part of parts) part.classList.add("chosen");
        return parts;
      }));
      describe(now.actors.get(chosen), rates);
    }

    function describe(actor, rates) {
      if (!actor) return;
      const [what, ...more] = actor.text.split("\n\n");
      const kinds = Object.entries(actor.kinds).sort((one, two) => two[1][1] - one[1][1]);
      const tellers = (kind) => rates.filter((each) => each.to === actor.name && each.kind === kind && each.rate > 0).map(({ from }) => label(from));
      const tells = rates.filter(({ from, to, rate }) => from === actor.name && to !== from && rate > 0).sort((one, two) => two.rate - one.rate);
      update(detail,
        h("h2", {}, actor.name, actor.alike > 1 && ` × ${actor.alike}`),
        h("p", {}, what, " ", h("code", {}, `${actor.module.replace("actcd.", "").replaceAll(".", "/")}.py`)),
        h("p", { class: "quiet" }, more.join(" ")),
        h("div", { class: "pair" },
          kinds.length > 0 && table(["Received", "From", "Count", "Average", "Slowest"], kinds.map(([kind, [times, busy, longest]]) =>
            [h("code", {}, kind), tellers(kind).join(", ") || "–", whole(times), seconds(busy / times), seconds(longest)])),
          tells.length > 0 && table(["Sent to", "Message", "Rate"],
            tells.map(({ to, kind, rate }) => [label(to), h("code", {}, kind), `${count(rate)}/s`]))));
    }

    every(1500, "actors", () => ({}), (answer) => {
      before = now;
      now = { at: performance.now(), actors: together(answer.actors), flows: flows(answer.actors) };
      draw();
      update(extensions, h("h2", {}, "Extensions"), table(["Extension", "State", "Starts", "Last error", "Mailbox"],
        answer.extensions.map((each) => [
          h("span", { title: each.actor }, each.name), each.failing ? `failing (${each.state})` : each.state, whole(each.restarts + 1), each.last_error || "–", whole(each.mailbox_depth)])));
    });
    addEventListener("resize", draw, { signal });
  },
};
