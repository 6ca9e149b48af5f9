// Changes durable calls, one at a time or by filter. Whatever cannot be undone is confirmed first.
/** @import { AdvisedCall, CallLine, CallPage, ExternalCall, Query } from "../../types.js" */
/** @import { IconName } from "../../ui/icons.js" */
import { h } from "../../lib/dom.js";
import { integer, plural } from "../../lib/format.js";
import { askAny, command } from "../../lib/nodes.js";
import { activeMethods } from "../../lib/versions.js";
import { showDialog, toast } from "../../ui/dialogs.js";
import { notice } from "../../ui/widgets.js";

const COUNT_PAGES_MAX = 200;

/** @typedef {{name: string, label: string, icon: IconName, done: string, stages: string[], effect: string, danger?: boolean}} Change */

/** @type {Change[]} */
export const CHANGES = [
  {
    name: "retry",
    label: "Retry",
    icon: "retry",
    done: "Retried",
    stages: ["waiting", "undoing"],
    danger: true, // also if nothing is held yet, because that may change before the command runs
    effect: "The next attempt of an external call or compensation becomes due now.",
  },
  {
    name: "pause",
    label: "Pause",
    icon: "pause",
    done: "Paused",
    stages: ["waiting", "undoing"],
    effect: "A paused call runs no step until you resume it.",
  },
  {
    name: "resume",
    label: "Resume",
    icon: "play",
    done: "Resumed",
    stages: ["paused"],
    effect: "A resumed call continues where it stopped.",
  },
  {
    name: "move",
    label: "Move",
    icon: "move",
    done: "Moved",
    stages: ["waiting", "paused"],
    danger: true,
    effect:
      "A moved call runs its compensations, and then restarts from the beginning in the active version. " +
      "Work that has no compensation stays and is done again, and external calls get new keys.",
  },
  {
    name: "cancel",
    label: "Cancel",
    icon: "cross",
    done: "Canceled",
    stages: ["waiting", "paused"],
    danger: true,
    effect: "A canceled call fails with the code canceled, cancels its running children, and runs its compensations.",
  },
];

/** @param {Query} query @returns {Promise<{count: string, after: string}>} */
export const sendChange = async (query) => JSON.parse(await command("/v1/tasks/change", query));

/** Nodes would run the compensations of such a call, and then restart it in its own version. @param {CallLine[]} calls */
async function checkMovable(calls) {
  const active = new Set((await activeMethods()).map((method) => method.name));
  const stuck = calls.find((call) => call.version !== "0" && !active.has(call.method));
  if (!stuck) return;
  throw new Error(
    `Call ${stuck.id} cannot be moved, because the active version has no method ${stuck.method}. Let it finish, or cancel it.`,
  );
}

/** @param {ExternalCall[]} held Those that are known to be held. */
const retryWarning = (held) =>
  notice(
    "warn",
    held.map(({ service, method }) => h("div", h("code", `${service}/${method}`), " is held.")),
    h("strong", "A held external call is sent again, although the service may have done the work. "),
    "If it is a payment, the customer may pay twice. To avoid that, ask the service and resolve the call instead.",
  );

/** @param {Change} change @param {AdvisedCall} call */
export async function changeCall({ name, label, done, effect, danger }, call) {
  async function run() {
    const { count } = await sendChange({ change: name, id: call.id });
    if (Number(count)) toast("good", `${done} call ${call.id}.`);
    else toast("info", `Call ${call.id} had nothing to ${name}.`);
  }
  if (name === "move") await checkMovable([call]);
  const body = [h("p", effect), name === "retry" && retryWarning(call.outside.filter(({ held }) => held))];
  await (danger ? showDialog(`${label} call ${call.id}?`, body, { label: `${label} call`, danger, run }) : run());
}

/** What a compensating call is stuck on, if it can be skipped. @param {AdvisedCall} call */
export function skippable({ stage, undo: [undo], outside: [external] }) {
  if (stage !== "undoing") return null;
  if (external) {
    const risk = external.undoes
      ? "this compensation counts as done although it may not be, and is never retried"
      : "the compensations run although the work may be done, or still in progress";
    const warning =
      `The outcome of ${external.service}/${external.method} is not known (idempotency key ${external.key}). ` +
      `If you skip it, ${risk}. Ask the service first.`;
    return { step: external.id, warning };
  }
  if (!Number(undo?.attempts)) return null;
  const warning =
    `${undo.method} has failed ${plural(undo.attempts, "time")}: ${undo.message}. ` +
    "If you skip it, what it would undo stays as it is, and the next compensation runs.";
  return { step: undo.step, warning };
}

/** @param {string} id @param {{step: string, warning: string}} target */
export function skipStep(id, { step, warning }) {
  return showDialog(`Skip this step of call ${id}?`, notice("warn", warning), {
    label: "Skip step",
    danger: true,
    async run() {
      const { count } = await sendChange({ change: "skip", id, step });
      if (Number(count)) toast("good", "Skipped the step.");
      else toast("info", "The call no longer waits for that step.");
    },
  });
}

/** Lists all calls that a filter selects. @param {Query} filter @param {(path: string, query: Query) => Promise<CallPage>} ask */
export async function listAll(filter, ask = askAny) {
  /** @type {CallLine[]} */
  const calls = [];
  for (let [pages, after] = [0, String(filter.after ?? "0")]; pages < COUNT_PAGES_MAX; pages++) {
    const page = await ask("/v1/tasks", { ...filter, after });
    calls.push(...page.tasks);
    after = page.after;
    if (after === "0") return calls;
  }
  throw new Error("There are too many calls to count here. Use maroonctl task.");
}

/**
 * Goes stage by stage, because `pause` without any filter would pause the whole cluster.
 * @param {Pick<Change, "name" | "done" | "stages">} change @param {Query} filter @param {(text: string) => void} progress
 */
export async function changeInBatches({ name, done, stages }, filter, progress) {
  let total = 0;
  for (const stage of stages.filter((candidate) => candidate === (filter.stage ?? candidate))) {
    let after = "";
    do {
      const batch = await sendChange({ change: name, ...filter, stage, after });
      [total, after] = [total + Number(batch.count), batch.after === "0" ? "" : batch.after];
      progress(`${done} ${integer(total)} so far…`);
    } while (after);
  }
  toast("good", `${done} ${plural(total, "call")}.`);
}

/** @param {Change} change @param {Query} filter @param {string} description The filter in words. */
export async function changeCalls(change, filter, description) {
  const calls = (await listAll(filter)).filter((call) => change.stages.includes(call.stage));
  if (!calls.length) return toast("info", `None of the matching calls can be ${change.done.toLowerCase()}.`);
  if (change.name === "move") await checkMovable(calls);
  const label = `${change.label} ${plural(calls.length, "call")}`;
  await showDialog(
    `${label}?`,
    [
      h("p", change.effect),
      change.name === "retry" && retryWarning([]),
      h("p.muted", `The filter selects ${description}. Calls that start to match before you confirm are changed too.`),
    ],
    { label, danger: change.danger, run: (progress) => changeInBatches(change, filter, progress) },
  );
}

/** Ends the pause of the whole cluster, as after a restore. @param {string} count */
export function resumeCluster(count) {
  const warning = notice(
    "warn",
    "Make sure that no other cluster runs on the same data, or both would make the same external calls.",
  );
  return showDialog(`Resume ${plural(count, "call")}?`, warning, {
    label: "Resume all",
    run: () => sendChange({ change: "resume" }),
  });
}
