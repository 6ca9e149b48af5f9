// Continues durable calls in the active version, as `maroonctl task repair` does.
/** @import { CallLine, Query } from "../../types.js" */
import { h } from "../../lib/dom.js";
import { plural } from "../../lib/format.js";
import { activeMethods } from "../../lib/versions.js";
import { callLink } from "../../ui/data.js";
import { showDialog, toast } from "../../ui/dialogs.js";
import { field, notice, select } from "../../ui/widgets.js";
import { changeInBatches, listAll, sendChange } from "./actions.js";

const LINKS_MAX = 5;
const REPAIR = { name: "repair", done: "Repaired", stages: ["paused", "waiting"] };
const EFFECT =
  "A repaired call restarts from its last checkpoint in the active version, so deploy the fix first. " +
  "No compensation runs, but sleeps and timeouts start again.";

/** @param {CallLine} call */
export const canRepair = ({ stage, repair }) =>
  repair === "possible" || (stage === "paused" && repair !== undefined && repair !== "ending");

/** A call that cannot restart needs a recovery method. @param {CallLine} call */
export async function repairCall({ id, method, repair, repairNote }) {
  const prefix = method.slice(0, method.lastIndexOf(".") + 1);
  const targets = (await activeMethods()).filter(({ name, kinds }) => kinds.includes("durable") && name.startsWith(prefix));
  const target = select([["", "Choose a method"], ...targets.map(({ name }) => [name])], null, { required: true });
  const restarts = repair === "possible";
  const body = restarts
    ? h("p", EFFECT)
    : [
        notice("warn", `This call cannot simply restart: ${repairNote}.`),
        h("p", "The method gets the call's stored request and its open calls, but none of its variables."),
        field("Recovery method", target),
      ];
  async function run() {
    const { count } = await sendChange({ change: "repair", id, at: restarts ? null : target.value });
    if (Number(count)) toast("good", `Repaired call ${id}.`);
    else toast("info", `Call ${id} has moved on, and was not repaired.`);
  }
  await showDialog(`Repair call ${id}?`, body, { label: "Repair call", danger: !restarts, run });
}

/** @param {CallLine[]} skipped */
const skipNotices = (skipped) =>
  [...new Set(skipped.map((call) => call.repairNote))].map((note) => {
    const calls = skipped.filter((call) => call.repairNote === note);
    const links = calls.slice(0, LINKS_MAX).map((call) => [" ", callLink(call.id)]);
    return notice("warn", h("div", `Skips ${plural(calls.length, "call")}: ${note}.`, links, calls.length > LINKS_MAX && " …"));
  });

/** @param {Query} filter @param {string} description The filter in words. */
export async function repairCalls(filter, description) {
  const calls = (await listAll(filter)).filter(({ repair }) => repair && repair !== "current");
  const skipped = calls.filter(({ repair }) => repair !== "possible");
  if (!calls.length) return toast("info", "None of the matching calls needs a repair.");
  if (calls.length === skipped.length) return showDialog("No call can restart", skipNotices(skipped));
  const label = `Repair ${plural(calls.length - skipped.length, "call")}`;
  await showDialog(`${label}?`, [h("p", EFFECT), skipNotices(skipped), h("p.muted", `The filter selects ${description}.`)], {
    label,
    run: (progress) => changeInBatches(REPAIR, filter, progress),
  });
}
