// Finds out whether the cluster works and the reader is current, for the banner above every screen.
/** @import { NodeStatus, ReaderStatus } from "../types.js" */
import { READER_TIMEOUT_MS, getJson, messageOf } from "../lib/api.js";
import { capitalize, dateTime, integer, plural } from "../lib/format.js";
import { nodePath } from "../lib/nodes.js";
import { voterSets } from "../screens/cluster/members.js";

/** @typedef {{tone: "good" | "warn" | "bad", label: string, title?: string, details: string[]}} Health */

/** A reader stays ready while any node responds, so this asks the leader. @param {ReaderStatus} reader */
async function clusterProblem({ nodes }) {
  const reached = `${nodes.filter((node) => node.reachable).length} of ${plural(nodes.length, "node")}`;
  const leaders = nodes.flatMap(({ reachable, role }, place) => (reachable && role === "leader" ? [place] : []));
  if (!leaders.length) return `The reader reaches ${reached}, and no leader.`;
  const problems = await Promise.all(leaders.map((place) => leaderProblem(place).catch(messageOf)));
  return problems.includes("") ? "" : problems[0]; // a deposed leader may not know it yet
}

/** @param {number} place */
async function leaderProblem(place) {
  /** @type {NodeStatus} */
  const { membership, notReady } = await getJson(
    nodePath(place, "/v1/status"),
    {},
    AbortSignal.timeout(READER_TIMEOUT_MS),
  );
  for (const { needed, voters } of voterSets(membership)) {
    const count = voters.filter(({ state }) => state !== "silent" && state !== "not-started").length;
    if (count < needed) return `The leader reaches ${count} of ${voters.length} voters, and a commit needs ${needed}.`;
  }
  return notReady ? `The leader is not ready: ${notReady}.` : "";
}

/** @param {ReaderStatus} reader */
const readerTitle = ({ state, epoch }) =>
  `Tables, SQL, timelines and logs are ${state === "following" ? `as of epoch ${integer(epoch)}` : "not available"}.`;

let knownUs = 0; // when the cluster was last known to work

/** @param {string[]} details @returns {Health} */
const unknown = (...details) => ({
  tone: "bad",
  label: "Unknown",
  title: `The cluster's state is unknown. ${knownUs ? `The last data is from ${dateTime(knownUs)}.` : "There is no data yet."}`,
  details,
});

/** @returns {Promise<Health>} */
export async function checkHealth() {
  /** @type {ReaderStatus | string} */
  const reader = await getJson("/v1/status", {}, AbortSignal.timeout(READER_TIMEOUT_MS)).catch(messageOf);
  if (typeof reader === "string") return unknown(reader);
  const problem = await clusterProblem(reader);
  knownUs = problem ? knownUs || Number(reader.timeUs) : Date.now() * 1000;
  if (problem) return unknown(problem, readerTitle(reader));
  if (reader.ready) return { tone: "good", label: `Epoch ${integer(reader.epoch)}`, details: [] };
  const label = reader.state === "following" ? "Stale" : capitalize(reader.state);
  return { tone: "warn", label, title: readerTitle(reader), details: [reader.notReady ?? reader.state] };
}
