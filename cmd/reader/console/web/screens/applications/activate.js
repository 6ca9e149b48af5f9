// Activates a version after showing its plan, as `maroonctl app activate` does. Nodes leave the plan's checks to their client.
/** @import { Applications, Plan, Version } from "../../types.js" */
import { getJson } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { askAll, command, leaderOf, newNonce, nodePath, offer, responded } from "../../lib/nodes.js";
import { sleep } from "../../lib/timing.js";
import { showDialog, toast } from "../../ui/dialogs.js";
import { notice } from "../../ui/widgets.js";

const PLAN_TRIES = 100;
const READY_TIMEOUT_MS = 10 * 60_000;

/** @type {Record<string, string>} */
const RISKS = {
  package: "Another package replaces this application and takes over its tables.",
  "stored-values": "Some stored values read differently afterwards.",
  "waiting-calls": "Some waiting calls may fail or be paused.",
  workers: "Outdated workers may misread the requests of actions.",
};

/** @param {Plan} plan */
const flagsOf = (plan) => plan.needs.split(",").filter(Boolean);

/** A node refreshes its counts periodically, so this waits for a plan that includes the current epoch. @param {string} code */
async function loadPlan(code) {
  /** @type {(Applications | Error)[]} */
  const lists = await askAll("/v1/applications");
  const leader = leaderOf(lists);
  if (leader < 0) throw new Error("No node is the leader. Try again once the cluster has one.");
  const { execSeq } = responded([lists[leader]])[0];
  for (let tried = 0; tried < PLAN_TRIES; tried++) {
    /** @type {Plan} */
    const plan = await getJson(nodePath(leader, "/v1/applications/plan"), { code });
    if (BigInt(plan.execSeq) >= BigInt(execSeq)) return plan;
    await sleep(100);
  }
  throw new Error("The leader has no current plan. Try again.");
}

/** @param {string} code @param {(text: string) => void} progress */
async function prepare(code, progress) {
  const nonce = newNonce();
  for (const deadline = performance.now() + READY_TIMEOUT_MS; performance.now() < deadline; await sleep(500)) {
    /** @type {(Applications | Error)[]} */
    const lists = await askAll("/v1/applications");
    const copies = responded(lists).map((list) => list.applications.find((version) => version.code === code));
    const [ready, error] = [copies.filter((copy) => copy?.ready).length, copies.find((copy) => copy?.error)?.error];
    if (ready === copies.length) return;
    if (copies.every((copy) => !copy)) throw new Error("The cluster no longer has this version.");
    if (error) throw new Error(`A node cannot compile the module: ${error}`);
    progress(`Compiling and building indexes: ${ready} of ${copies.length} nodes are ready.`);
    if (leaderOf(lists) >= 0) await offer(leaderOf(lists), "/v1/applications/prepare", { code, nonce });
  }
  throw new Error("Some nodes are not ready after 10 minutes. Nothing was changed.");
}

/** @param {string} code @param {Plan} shown @param {(text: string) => void} progress */
async function activate(code, shown, progress) {
  await prepare(code, progress);
  const plan = await loadPlan(code);
  if (
    plan.impossible ||
    plan.replaces !== shown.replaces ||
    flagsOf(plan).some((flag) => !flagsOf(shown).includes(flag))
  ) {
    throw new Error(
      "The plan has changed since it was shown, so nothing was activated. Close this dialog and review it again.",
    );
  }
  progress("Activating…");
  await command("/v1/applications/activate", { code, replaces: plan.replaces });
}

/** @param {Version} version */
export async function reviewActivation({ name, version, code }) {
  const plan = await loadPlan(code);
  const title = `${name} ${version === "0" ? code.slice(0, 12) : `version ${version}`}`;
  const lines = h(
    "pre.code.plan",
    { tabindex: 0 },
    plan.plan.map((line) => h("span", { class: line.startsWith("!") && "marked" }, line)),
  );
  if (plan.impossible) {
    await showDialog(`Cannot activate ${title}`, [
      lines,
      notice("bad", "The marked lines give the reason and the fix."),
    ]);
    return;
  }
  const activated = await showDialog(
    `Activate ${title}?`,
    [
      h("p.muted", "New calls run in this version from the next epoch on. Waiting calls finish in their own version."),
      lines,
      plan.widensAccess && notice("warn", "This version admits callers that the active version refuses."),
      flagsOf(plan).map((flag) =>
        h(
          "label.consent",
          h("input", { type: "checkbox", required: true }),
          h("span", h("code", `--allow ${flag}`), " ", RISKS[flag]),
        ),
      ),
    ],
    { label: "Activate", run: (progress) => activate(code, plan, progress) },
  );
  if (activated) toast("good", `Activated ${title}.`);
}
