// One durable call or transaction: /console/calls/ID. Nodes have its state, and the reader has its history.
/** @import { AdvisedCall, Call, CallState, Child, HistoryEvent, Live, Screen } from "../../types.js" */
import { messageOf, postJson, session } from "../../lib/api.js";
import { loadStates } from "../../lib/calls.js";
import { h, patch } from "../../lib/dom.js";
import { capitalize, dateTime, duration, integer, nowUs, plural, shortName, visible } from "../../lib/format.js";
import { History } from "../../lib/history.js";
import { askAny, nullIfMissing } from "../../lib/nodes.js";
import { href } from "../../lib/router.js";
import { callLink, problemMark } from "../../ui/data.js";
import { act, copyText } from "../../ui/dialogs.js";
import { jsonView } from "../../ui/json.js";
import { live } from "../../ui/live.js";
import { badge, button, card, codeBadge, emptyState, facts, notice, pageHead, quiet } from "../../ui/widgets.js";
import { CHANGES, changeCall, skipStep, skippable } from "./actions.js";
import { externalItem, resolve } from "./external.js";
import { stageBadge } from "./list.js";
import { overview } from "./overview.js";
import { repairCall } from "./repair.js";
import { timeline } from "./timeline.js";

const EXTERNALS_MAX = 10;

/** @typedef {{call: AdvisedCall | null, events: HistoryEvent[], problem: string | void, current?: CallState}} State */

/** Null if the call never waited, or the nodes have forgotten it. @param {string} id @returns {Promise<AdvisedCall | null>} */
async function loadCall(id) {
  const call = /** @type {Call | null} */ (await askAny("/v1/tasks/show", { id }).catch(nullIfMissing));
  if (!call) return null;
  const asked = call.outside
    .slice(0, EXTERNALS_MAX)
    .map((external) => askAny("/v1/tasks/outside", external).catch(nullIfMissing));
  const externals = /** @type {object[]} */ ((await Promise.all(asked)).filter(Boolean));
  const outside = externals.map((external) => ({ ...external, request: undefined })); // which may be large
  const moreOutside = call.outside.length > EXTERNALS_MAX;
  /** @type {AdvisedCall} */
  const advised = await (await postJson("/console/api/advice", { ...call, outside, moreOutside })).json();
  return { ...advised, outside: advised.outside.map((external, i) => ({ ...externals[i], ...external })) };
}

/** @param {AdvisedCall["undo"][number]} undo */
const compensationItem = ({ method, attempts, message, condition }) =>
  h(
    "li",
    h("div", h("code", shortName(method)), Number(attempts) > 0 && badge(plural(attempts, "failure"), "bad")),
    condition && h("p.muted", condition),
    message && h("p.message", visible(message)),
  );

/** @param {Call["children"][number]} child */
const childItem = (child) =>
  h("li", h("div", h("span", callLink(child.id), " ", h("code", shortName(child.method))), stageBadge(child)));

/** @param {AdvisedCall} call @param {() => unknown} refresh */
function stateCards(call, refresh) {
  /** @param {string} title @param {Child[]} items @param {Child} [aside] */
  const list = (title, items, aside) => items.length > 0 && card(title, h("ul.items", items), aside);
  return [
    list(
      "Open external calls",
      call.outside.map((external) => externalItem(external, refresh)),
      call.moreOutside && "there are more",
    ),
    list(
      "Compensations",
      call.undo.map(compensationItem),
      Number(call.undoCount) > call.undo.length
        ? `the next of ${integer(call.undoCount)}`
        : call.stage === "undoing"
          ? "in running order"
          : "run if the call fails",
    ),
    list("Child calls", call.children.map(childItem), call.moreChildren && "there are more"),
  ];
}

/** @param {AdvisedCall} call @param {CallState} [current] */
function waitNotice({ stage, waitsFor, message, repairNote, outside }, current) {
  const repeatsReason =
    (stage === "paused" && message) || (current?.problem === "unclaimed" && outside.some(({ untaken }) => untaken));
  return notice(
    stage === "waiting" && !current?.problem ? "info" : "warn",
    h("strong", { paused: "Paused", undoing: "Compensating" }[stage] ?? "Waiting"),
    waitsFor && h("div", `Waits for: ${visible(waitsFor)}`),
    h("div", visible(message)),
    !repeatsReason && problemMark(current),
    stage === "paused" && repairNote && h("div", `Repair: ${repairNote}.`),
  );
}

/** Returns nothing for a call that needs no operator. @param {AdvisedCall} call @param {CallState} [current] */
function adviceCard(call, current) {
  const [, child] = /^child call (\d+):/.exec(current?.reason ?? "") ?? [];
  const steps = [
    call.remedy && h("li", h("strong", capitalize(call.remedy))),
    call.outside.map(
      ({ service, method, untaken, held, state, remedy }) =>
        remedy &&
        h(
          "li",
          h("p", h("code", `${service}/${method}`), (held || !untaken) && `, ${state}`),
          h("strong", capitalize(remedy)),
        ),
    ),
    call.undo.map(({ method, state }) => state && h("li", h("p", "Compensation ", h("code", method), `, ${state}`))),
    child && h("li", h("strong", "The cause is in child call ", callLink(child))),
  ]
    .flat()
    .filter(Boolean);
  const effects = new Map(call.choices.map(({ command, effect }) => [capitalize(command), effect]));
  return (
    (steps.length > 0 || call.stage === "paused") &&
    card("What to do next", h("ul.items.advice", steps, effects.size > 0 && h("li", facts([...effects]))))
  );
}

/** @param {unknown} request */
const requestCard = (request) =>
  card(
    "Request",
    request === undefined
      ? quiet("The reader does not have the request. Replay the call to see it.")
      : jsonView(JSON.stringify(request)),
  );

/** The epoch selects the dump from which the replay starts. @param {string} id @param {HistoryEvent} [start] */
function replayCard(id, start) {
  const nodes = session.nodes.filter((address) => /^[\w.:/[\]-]+$/.test(address)); // a shell will read them
  const flags = [start && `--epoch ${start.epoch}`, nodes.length > 0 && `--admin ${nodes.join(",")}`];
  const command = ["maroonctl replay", id, ...flags].filter(Boolean).join(" ");
  return card(
    "Replay",
    h("pre.code", command),
    button("Copy", "copy", () => copyText(command), { class: "small" }),
  );
}

/** Why the timeline is incomplete, if it is. @param {State} state */
function gapIn({ events: [first], problem }) {
  if (problem) return `The history is not available: ${problem}`;
  if (!first) return "The reader has no events of this call.";
  return (
    first.type !== "created" &&
    first.type !== "joined" &&
    !(first.type === "step" && first.first) &&
    "Earlier events are no longer kept."
  );
}

/** A button for each command that would have an effect. @param {AdvisedCall} call @param {() => unknown} refresh */
function actionButtons(call, refresh) {
  const held = call.outside.find((external) => external.held);
  const target = skippable(call);
  // Pause and Resume are one button, which keeps its place and the focus. A double click must not run both.
  /** @param {() => Promise<unknown>} change @returns {(event: MouseEvent) => unknown} */
  const run = (change) => (event) => event.detail < 2 && act(() => change().then(refresh));
  const commands = [...new Set(call.choices.map(({ command }) => command))];
  /** @param {string} command */
  const isToggle = (command) => Number(command === "pause" || command === "resume");
  return commands.toSorted((a, b) => isToggle(a) - isToggle(b)).map((command) => {
    const change = CHANGES.find(({ name }) => name === command);
    if (change) {
      return button(
        change.danger ? `${change.label}…` : change.label,
        change.icon,
        run(() => changeCall(change, call)),
        { title: change.effect, "data-key": command === "resume" ? "pause" : command },
      );
    }
    if (command === "resolve" && held)
      return button("Resolve…", "check", run(() => resolve(held)), { class: "primary" });
    if (command === "skip" && target) return button("Skip…", "skip", run(() => skipStep(call.id, target)));
    return command === "repair" && button("Repair…", "repair", run(() => repairCall(call)));
  });
}

/** @type {Screen} */
export function callDetail({ args: [id], signal }) {
  const history = new History(id, signal);
  /** @type {Set<number>} */
  const unfolded = new Set();
  const [title, actions] = [h("span", "Call"), h("div.actions")];

  async function load() {
    const [call, problem, states] = await Promise.all([
      loadCall(id),
      history.update().catch(messageOf),
      loadStates(/^\d+$/.test(id) ? [id] : []),
    ]);
    return { call, events: history.events, problem, current: states.get(id) };
  }

  /** @param {State} state @returns {Child} */
  function draw(state) {
    const { call, events, problem, current } = state;
    const end = events.find((event) => event.type === "end");
    const method = call?.method ?? events.find((event) => event.type === "step")?.method;
    const running = call && call.stage !== "ended";
    patch(title, method ? shortName(method) : "Call", call ? stageBadge(call) : end && codeBadge(end.code));
    patch(actions, call && actionButtons(call, view.refresh));
    if (!call && !events.length) {
      const reason = problem
        ? problem
        : "Neither the nodes nor the reader remember this ID. Reads leave no history.";
      return h("div.card", emptyState("search", "No such call", reason));
    }
    const begunUs = Number(call?.begunUs ?? events[0].timeUs);
    const endUs = Math.max(
      Number(events.at(-1)?.timeUs ?? 0),
      running ? nowUs(call.logicalTimeUs) : Number(call?.changedUs ?? 0),
    );
    const gap = gapIn(state);
    const first = events
      .filter((event) => event.type === "step")
      .find((step) => step.request !== undefined || step.caller);
    const caller = call?.caller || first?.caller;
    return [
      running && waitNotice(call, current),
      call && adviceCard(call, current),
      h(
        "div.with-aside",
        { "data-key": "body" },
        card(
          "Timeline",
          [
            h("div", overview(events, endUs), gap && quiet(gap)),
            events.length > 0 && timeline(events, unfolded, () => view.refresh()),
          ],
          h("a", { href: href(["logs"], { call: id }) }, "Log lines"),
        ),
        h(
          "div.stack",
          card(
            "Details",
            facts([
              ["Method", method && h("a.mono", { href: href(["calls"], { method, stage: "all" }) }, method)],
              ["Version", call && call.version !== "0" && `v${call.version}`],
              ["Started", dateTime(begunUs)],
              [running ? "Running for" : "Duration", endUs > begunUs && duration(endUs - begunUs)],
              ["Steps", call && integer(call.steps)],
              ["Caller", caller && h("a", { href: href(["search"], { q: caller }) }, visible(caller))],
              ["Parent", call && call.parent !== "0" && callLink(call.parent)],
              ["Error", !running && call?.message && visible(call.message)],
            ]),
          ),
          requestCard(first?.request ?? current?.request),
          call && stateCards(call, view.refresh),
          replayCard(id, gap ? undefined : events[0]),
        ),
      ),
    ];
  }

  /** @param {State} [state] */
  const isFinal = (state) =>
    Boolean(state?.events.some((event) => event.type === "end") && (state.call?.stage ?? "ended") === "ended");
  /** @type {Live} */
  const view = live({ signal, everyMs: 1000, load, draw, paused: isFinal });
  return [
    pageHead(title, [h("a", { href: href(["calls"]) }, "Calls"), " / ", h("span.mono", id)], actions),
    view.element,
  ];
}
