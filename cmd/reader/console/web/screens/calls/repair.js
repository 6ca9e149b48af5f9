// Continues durable calls in the active version, as `maroonctl task repair` does.
/** @import { CallLine, Query } from "../../types.js" */
import { h } from "../../lib/dom.js";
import { plural, visible } from "../../lib/format.js";
import { askLast } from "../../lib/nodes.js";
import { activeMethods } from "../../lib/versions.js";
import { callLink } from "../../ui/data.js";
import { showDialog, toast } from "../../ui/dialogs.js";
import { field, notice, select } from "../../ui/widgets.js";
import { changeInBatches, listAll, sendChange } from "./actions.js";

const LINKS_MAX = 5;
const GROUPS_MAX = 20;
const REPAIR = { name: "repair", done: "Repaired", stages: ["paused", "waiting"] };
const EFFECT =
  "A call moves if the active version reproduces what it has done, so deploy the fix first. " +
  "One that has committed no work may restart instead, with its sleeps and timeouts. No compensation runs.";

/** It stays on one node, so that a crash in a playback cannot stop the others. @param {Query} filter */
const dryRun = (filter) => listAll({ ...filter, dry_run: "1" }, askLast);

/** Whether a repair may work without a recovery method. @param {string} [repair] */
export const mayContinue = (repair) => ["possible", "recorded", "moves"].includes(repair ?? "");

/** @param {CallLine} call The result of a dry run. */
const outcomeOf = ({ repair }) => (repair === "moves" ? "Moves" : repair === "possible" ? "Restarts" : "Skips");

/** @param {CallLine} call The result of a dry run. */
const reasonOf = ({ repair, difference, repairNote }) => difference || (mayContinue(repair) ? "" : repairNote);

/** Groups the results of a dry run by outcome and first difference. @param {CallLine[]} calls */
function outcomeNotices(calls) {
  /** @type {Map<string, CallLine[]>} */
  const groups = new Map();
  for (const call of calls) {
    const key = `${outcomeOf(call)} ${reasonOf(call)}`;
    (groups.get(key) ?? groups.set(key, []).get(key))?.push(call);
  }

  return [...groups.values()].slice(0, GROUPS_MAX).map((group) => {
    const reason = reasonOf(group[0]);
    const text = `${outcomeOf(group[0])} ${plural(group.length, "call")}${reason ? `: ${visible(reason)}` : ""}.`;
    const links = group.slice(0, LINKS_MAX).map((call) => [" ", callLink(call.id)]);
    return notice(mayContinue(group[0].repair) ? "info" : "warn", h("div", text, links, group.length > LINKS_MAX && " …"));
  });
}

/** A call that can neither move nor restart needs a recovery method. @param {CallLine} call */
export async function repairCall(call) {
  const { id, method, stage } = call;
  const tried = (await dryRun({ after: String(BigInt(id) - 1n), single: "1" })).find((line) => line.id === id) ?? call;
  const continues = mayContinue(tried.repair);
  if (!continues && stage !== "paused") return showDialog("The call cannot move", outcomeNotices([tried]));

  const prefix = method.slice(0, method.lastIndexOf(".") + 1);
  const targets = (await activeMethods()).filter(({ name, kinds }) => kinds.includes("durable") && name.startsWith(prefix));
  const target = select([["", "Choose a method"], ...targets.map(({ name }) => [name])], null, { required: true });
  const body = continues
    ? [h("p", EFFECT), outcomeNotices([tried])]
    : [
        notice("warn", `This call can neither move nor restart: ${visible(reasonOf(tried) ?? "")}.`),
        h("p", "The method gets the call's stored request and its open calls, but none of its variables."),
        field("Recovery method", target),
      ];
  async function run() {
    const { count } = await sendChange({ change: "repair", id, at: continues ? null : target.value });
    if (Number(count)) toast("good", `Repaired call ${id}.`);
    else toast("info", `Call ${id} has moved on, and was not repaired.`);
  }
  await showDialog(`Repair call ${id}?`, body, { label: "Repair call", danger: !continues, run });
}

/** @param {Query} filter @param {string} description The filter in words. */
export async function repairCalls(filter, description) {
  const calls = (await dryRun(filter)).filter(({ repair }) => repair && repair !== "current");
  const count = calls.filter(({ repair }) => mayContinue(repair)).length;
  if (!calls.length) return toast("info", "None of the matching calls needs a repair.");
  if (!count) return showDialog("No call can move or restart", outcomeNotices(calls));

  const label = `Repair ${plural(count, "call")}`;
  await showDialog(`${label}?`, [h("p", EFFECT), outcomeNotices(calls), h("p.muted", `The filter selects ${description}.`)], {
    label,
    run: (progress) => changeInBatches(REPAIR, filter, progress),
  });
}
