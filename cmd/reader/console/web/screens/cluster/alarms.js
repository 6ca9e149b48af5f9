// Lists what is wrong in the cluster, each with its remedy.
/** @import { Child, Tone } from "../../types.js" */
/** @import { Sample } from "./samples.js" */
import { session } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { capitalize } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { notice } from "../../ui/widgets.js";
import { isNonVoter, readyCount, voterSets } from "./members.js";
import { REMEDIES } from "./remedies.js";
import { isPrivate } from "./samples.js";
import { nodeName } from "./topology.js";

/** @param {Sample} sample @returns {{tone: Tone, text: string, sources: string[]}[]} */
export function findAlarms(sample) {
  /** @type {Map<string, {tone: Tone, text: string, sources: string[]}>} */
  const found = new Map();
  /** @param {Tone} tone @param {string} source @param {string} text */
  const add = (tone, source, text) =>
    found.set(text, { tone, text, sources: [...(found.get(text)?.sources ?? []), source] });
  for (const { needed, voters } of sample.membership ? voterSets(sample.membership) : []) {
    const ready = readyCount(sample, voters);
    const count = `${ready} of ${voters.length} voters are ready, and a commit needs ${needed}`;
    if (ready < needed) add("bad", "Cluster", `no quorum: ${count}; start the other voters, or check the network`);
    else if (ready === needed && ready < voters.length)
      add("warn", "Cluster", `no voter to spare: ${count}; bring the others back before you stop another one`);
  }
  sample.nodes.forEach(({ status, member, error }, place) => {
    const name = nodeName(sample, place);
    if (!status && member?.state === "not-started")
      add("warn", name, `${name} has not been started: it is a member; start it, or run maroonctl member remove`);
    else if (!status && isNonVoter(member))
      add("warn", name, `${name}, a non-voter, is down: ${error}; commits don't need it, but it serves no reads`);
    else if (!status)
      add("bad", name, `${name} is down: ${error}; check the process and its log, and start it again`);
    else if (status.notReady)
      add(
        "warn",
        name,
        `not ready: ${status.notReady}; if this lasts, check the node's log and that a quorum is running`,
      );
    for (const alarm of status?.alarms ?? []) add("bad", name, alarm);
    for (const note of status?.notes ?? []) add("info", name, note);
  });
  const { gateway } = sample;
  if (gateway instanceof Error) {
    if (!isPrivate(gateway))
      add(
        "bad",
        session.gateway ?? "",
        `the gateway is down: ${gateway.message}; start it, or correct the reader's --gateway`,
      );
  } else {
    for (const alarm of gateway?.alarms ?? []) add("bad", "Gateway", alarm);
  }
  for (const alarm of sample.reader.alarms) add("bad", "Reader", alarm);
  return [...found.values()];
}

/** @param {ReturnType<typeof findAlarms>[number]} alarm @returns {Child} */
export function alarmNotice({ tone, text, sources }) {
  const [, title, cause, remedy] = /^(.*?)(?:: (.*?))?(?:; (.*))?$/s.exec(text) ?? [];
  const advice = remedy
    ? capitalize(remedy) + (remedy.includes(": ") ? "" : ".") // no period after a value, which the user may copy
    : REMEDIES.find(([start]) => text.startsWith(start))?.[1];
  return notice(
    tone,
    h(
      "div",
      h("strong", capitalize(title)),
      !title.startsWith(sources[0]) && h("span.muted", ` · ${sources.join(", ")}`),
    ),
    cause && h("div", cause),
    advice && `${advice} `,
    /durable call/.test(text) && h("a", { href: href(["calls"]) }, "Show durable calls"),
  );
}
