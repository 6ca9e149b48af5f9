// The list of durable calls: /console/calls?method=M&stage=S&older=SECONDS&after=ID.
/** @import { CallLine, CallPage, CallState, Live, NodeStatus, Query, Screen } from "../../types.js" */
/** @import { Change } from "./actions.js" */
import { loadStates } from "../../lib/calls.js";
import { h } from "../../lib/dom.js";
import { age, dateTime, duration, integer, plural, shortName, visible } from "../../lib/format.js";
import { askAny } from "../../lib/nodes.js";
import { href, navigate } from "../../lib/router.js";
import { callLink, problemMark } from "../../ui/data.js";
import { act } from "../../ui/dialogs.js";
import { icon } from "../../ui/icons.js";
import { live } from "../../ui/live.js";
import { fullMethodName, methodFilter } from "../../ui/method-filter.js";
import { searchBox } from "../../ui/search-box.js";
import {
  badge,
  button,
  card,
  codeBadge,
  emptyState,
  field,
  form,
  notice,
  pageHead,
  pager,
  select,
  table,
  wordBadge,
} from "../../ui/widgets.js";
import { CHANGES, changeCalls, resumeCluster } from "./actions.js";
import { mayContinue, repairCalls } from "./repair.js";
import { queueCard } from "./queues.js";

const PAGE_CALLS = 50;
const REQUESTS_MAX = 20; // a node looks at a limited number of calls for each
const STAGES = [["", "in progress"], ["waiting"], ["undoing"], ["paused"], ["ended"], ["all"]];
const AGES = [
  ["", "any time"],
  ["60", "1 minute"],
  ["600", "10 minutes"],
  ["3600", "1 hour"],
  ["86400", "1 day"],
  ["604800", "1 week"],
];

/** @typedef {{method: string, every: string, zone?: string, nextUs: string, running: string}} Schedule */

/** @typedef {CallPage & {states: Map<string, CallState | undefined>}} MarkedPage */

/** @param {Pick<CallLine, "stage" | "code">} call */
export const stageBadge = ({ stage, code }) => (code ? codeBadge(code) : wordBadge(stage));

/** @param {Query} filter @param {string} after @returns {Promise<CallPage>} */
async function loadPage(filter, after) {
  /** @type {CallLine[]} */
  const tasks = [];
  for (let requests = 1; ; requests++) {
    /** @type {CallPage} */
    const page = await askAny("/v1/tasks", { ...filter, after });
    tasks.push(...page.tasks);
    after = tasks.length > PAGE_CALLS ? tasks[PAGE_CALLS - 1].id : page.after;
    if (tasks.length >= PAGE_CALLS || after === "0" || requests === REQUESTS_MAX)
      return { ...page, tasks: tasks.slice(0, PAGE_CALLS), after };
  }
}

/** Only the reader knows which calls are failing. @param {CallPage} page @returns {Promise<MarkedPage>} */
const withStates = async (page) => ({ ...page, states: await loadStates(page.tasks.map((call) => call.id)) });

/** For a call that a bug has paused, the first line of the error. @param {CallLine} call @param {CallState} [state] */
const waitsFor = ({ waitsFor, message, repair, repairNote }, state) =>
  message
    ? h(
        "span",
        { title: repairNote },
        mayContinue(repair) || repair === "unfixed" ? badge("repairable", "info") : badge("needs recovery", "bad"),
        " ",
        visible(message.split("\n")[0]),
      )
    : [visible(waitsFor), problemMark(state)];

/** @param {MarkedPage} page */
const callTable = ({ tasks, logicalTimeUs, states }) =>
  table(
    "Durable calls",
    [
      ["ID", (call) => callLink(call.id)],
      ["Method", (call) => h("span", { title: call.method }, shortName(call.method)), "mono"],
      ["Stage", stageBadge],
      ["Waits for", (call) => waitsFor(call, states.get(call.id)), "wrap"],
      ["Version", (call) => (call.version === "0" ? "–" : `v${call.version}`), "number"],
      ["Steps", (call) => integer(call.steps), "number"],
      ["Age", (call) => h("span", { title: dateTime(call.begunUs) }, age(call.begunUs, logicalTimeUs)), "number"],
      ["Idle", (call) => h("span", { title: dateTime(call.changedUs) }, age(call.changedUs, logicalTimeUs)), "number"],
    ],
    tasks,
    (call) => ({ "data-key": call.id }),
  );

/** @param {CallPage} page @param {boolean} filtered */
function noCalls(page, filtered) {
  if (page.unknownMethod)
    return emptyState("search", "No such method", "No application has a method, service or package of that name.");
  if (filtered) return emptyState("search", "No calls match", "Change the filter to see others.");
  return emptyState(
    "clock",
    "No durable calls are in progress",
    "A call appears here when it first waits.",
    h("a", { href: href(["calls"], { stage: "ended" }) }, "Show calls that have ended"),
  );
}

/** @param {Schedule[]} schedules */
const scheduleCard = (schedules) =>
  card(
    "Scheduled methods",
    table(
      "Scheduled methods",
      [
        [
          "Method",
          (schedule) => h("a", { href: href(["calls"], { method: schedule.method, stage: "all" }) }, schedule.method),
          "mono",
        ],
        ["Schedule", (schedule) => schedule.every, "mono"],
        ["Time zone", (schedule) => schedule.zone ?? "UTC"],
        ["Next run", (schedule) => dateTime(schedule.nextUs)],
        ["Running", (schedule) => schedule.running !== "0" && callLink(schedule.running)],
      ],
      schedules,
    ),
  );

/** @param {string | null} method @param {string | null} stage @param {string | null} older */
function filterForm(method, stage, older) {
  const apply = () =>
    navigate(href(["calls"], { method: methods.input.value.trim(), stage: stages.value, older: ages.value }));
  const methods = methodFilter(method, ({ kinds }) => kinds.includes("durable") || kinds.includes("scheduled"));
  const stages = select(STAGES, stage, { onchange: apply, id: "filter-stage" });
  const isListed = !older || AGES.some(([value]) => value === older);
  const ages = select(isListed ? AGES : [...AGES, [older, `${older} s`]], older, {
    onchange: apply,
    id: "filter-older",
  });
  return form(
    "toolbar",
    apply,
    methods.element,
    field("Stage", stages),
    field("Idle for", ages),
    button("Filter", "search", null, { type: "submit", id: "filter-apply" }),
    (method || stage || older) && h("a.button.plain", { href: href(["calls"]) }, "Clear"),
  );
}

/** @type {Screen} */
export function callList({ query, signal }) {
  const [method, stage, older, after] = ["method", "stage", "older", "after"].map((name) => query.get(name) || null);
  /** @type {Record<"method" | "stage" | "older_s", string | null>} */
  const selection = { method: null, stage: stage === "all" ? null : stage, older_s: older };
  const describe = () =>
    [
      `all ${selection.stage ?? "unfinished"} calls`,
      selection.method && `of ${selection.method}`,
      older && `that have been idle for ${duration(Number(older) * 1e6)}`,
    ]
      .filter(Boolean)
      .join(" ");

  /** @returns {Promise<[MarkedPage, NodeStatus, {methods: Schedule[]}]>} */
  async function load() {
    selection.method ??= await fullMethodName(method);
    return Promise.all([
      loadPage({ ...selection, ended: stage === "all" ? 1 : null }, after ?? "0").then(withStates),
      askAny("/v1/status"),
      askAny("/v1/tasks/clock"),
    ]);
  }

  /** @param {() => Promise<unknown>} change */
  const run = (change) => () => act(() => change().then(view.refresh));
  /** @param {Change} change */
  const bulkButton = (change) =>
    button(
      change.label,
      change.icon,
      run(() => changeCalls(change, selection, describe())),
      { class: "small", "aria-label": `${change.label} all matching calls` },
    );
  /** @param {string | null} from */
  const pageUrl = (from) => href(["calls"], { method, stage, older, after: from });

  /** @param {MarkedPage} page */
  const callsCard = (page) =>
    card(
      "Calls",
      [
        pager(
          `${plural(page.tasks.length, "call")} shown · ${integer(page.count)} in progress in the cluster`,
          after && h("a.button.small", { href: pageUrl(null) }, icon("left"), "First page"),
          page.after !== "0" && h("a.button.small", { href: pageUrl(page.after) }, icon("right"), "Next"),
        ),
        page.tasks.length ? callTable(page) : noCalls(page, Boolean(method || stage || older || after)),
      ],
      page.tasks.some((call) => call.stage !== "ended") &&
        h(
          "div.actions",
          "All matching calls:",
          button(
            "Repair",
            "repair",
            run(() => repairCalls(selection, describe())),
            { class: "small", "aria-label": "Repair all matching calls" },
          ),
          CHANGES.map(bulkButton),
        ),
    );

  /** @type {Live} */
  const view = live({
    signal,
    everyMs: 2000,
    load,
    draw: ([page, status, clock]) => [
      status.durableCalls.paused &&
        notice(
          "warn",
          h(
            "div.toolbar",
            h(
              "span.grow",
              h("strong", "All durable calls are paused. "),
              "No step, scheduled method or external call runs, and no row expires.",
            ),
            button(
              "Resume all…",
              "play",
              run(() => resumeCluster(page.count)),
              { class: "small" },
            ),
          ),
        ),
      queueCard(status.durableCalls.queues),
      callsCard(page),
      clock.methods.length > 0 && scheduleCard(clock.methods),
    ],
  });
  const head = pageHead(
    "Durable calls",
    "Calls that wait for time, rows, child calls or external services",
    searchBox(""),
  );
  return [head, filterForm(method, stage, older), view.element];
}
