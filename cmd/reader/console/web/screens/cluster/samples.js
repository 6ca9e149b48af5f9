// Samples the nodes, the gateway and the reader, and derives rates from consecutive samples.
/** @import { Epoch, GatewayStatus, Member, Membership, NodeStatus, ReaderStatus, Setting } from "../../types.js" */
/** @import { Metrics } from "../../lib/metrics.js" */
import { ApiError, READER_TIMEOUT_MS, getJson, sendOk, session } from "../../lib/api.js";
import { growth, parseMetrics, quantileUs } from "../../lib/metrics.js";
import { askAll, nodePath } from "../../lib/nodes.js";

const HISTORY_MS = 5 * 60_000;
const GAP_MS = 20_000; // samples that are further apart give no rates
const TIMEOUT_MS = 4000;

/**
 * @typedef {{address: string, status?: NodeStatus, member?: Member, error?: string, metrics?: Metrics}} NodeSample
 * @typedef {object} Sample
 * @property {number} timeMs
 * @property {number} dataUs When a node last responded; 0 if that is not known.
 * @property {NodeSample[]} nodes In the order of session.nodes, followed by the members that have no address there.
 * @property {Membership} [membership]
 * @property {number} best The place of the leader, or else of the most advanced node; -1 if none responds.
 * @property {ReaderStatus} reader
 * @property {GatewayStatus | Error | null} gateway
 * @property {Metrics} [gatewayMetrics]
 * @property {Epoch[]} epochs
 * @property {Setting[]} settings
 * @typedef {Record<"transactions" | "reads" | "errors" | "commit50" | "commit99" | "gateway99", number | null> & {timeMs: number}} Point
 */

/** @type {Point[]} */
let points = [];
/** @type {Sample | undefined} */
let previous;

/** @param {string} path */
const loadMetrics = (path) =>
  sendOk(path, { signal: AbortSignal.timeout(TIMEOUT_MS) })
    .then((response) => response.text())
    .then(parseMetrics)
    .catch(() => undefined);

/** A gateway with an auth-file shows its status only to the role `monitor`. @param {Sample["gateway"] | undefined} gateway */
export const isPrivate = (gateway) => gateway instanceof ApiError && [401, 403].includes(gateway.status);

/** @returns {Promise<Sample["gateway"]>} */
async function loadGateway() {
  if (previous && isPrivate(previous.gateway)) return previous.gateway;
  return session.gateway
    ? getJson("/console/api/gateway/v1/status", {}, AbortSignal.timeout(TIMEOUT_MS)).catch((error) => error)
    : null;
}

/** @param {NodeSample[]} nodes @param {Member[]} members @param {ReaderStatus} reader */
function addMembers(nodes, members, reader) {
  /** @param {NodeSample} node */
  const indexOf = ({ status, address }) =>
    status?.node ?? reader.nodes.find((other) => other.address === address)?.index;
  for (const member of members) {
    const node = nodes.find((other) => indexOf(other) === member.index);
    if (node) node.member = member;
    else nodes.push({ address: member.admin, member, error: "the reader has no connection to its admin port" });
  }
}

/** @returns {Promise<Sample>} */
async function takeSample() {
  const timeMs = performance.now();
  /** @type {[(NodeStatus | Error)[], ReaderStatus, Sample["gateway"]]} */
  const [statuses, reader, gateway] = await Promise.all([
    askAll("/v1/status"),
    getJson("/v1/status", {}, AbortSignal.timeout(READER_TIMEOUT_MS)),
    loadGateway(),
  ]);
  // The reader responds for a node that is down, so these requests did not get that far.
  const [firstStatus] = statuses;
  if (firstStatus && statuses.every((status) => status instanceof ApiError && status.status === 0) && reader.ready) throw firstStatus;
  /** @type {NodeSample[]} */
  const nodes = statuses.map((status, place) => ({
    address: session.nodes[place],
    ...(status instanceof Error ? { error: status.message } : { status }),
  }));
  const [first] = nodes
    .flatMap(({ status }, place) => (status ? [{ ...status, place }] : []))
    .sort(
      (a, b) =>
        Number(b.term) - Number(a.term) ||
        Number(b.role === "leader") - Number(a.role === "leader") ||
        Number(b.commitSeq) - Number(a.commitSeq),
    );
  const best = first?.place ?? -1;
  const membership = first?.membership;
  addMembers(nodes, membership?.members ?? [], reader);
  /** @param {string} path @returns {Promise<{epochs?: Epoch[], settings?: Setting[]}>} */
  const askBest = async (path) =>
    first ? getJson(nodePath(best, path), {}, AbortSignal.timeout(TIMEOUT_MS)).catch(() => ({})) : {};
  const [{ epochs = [] }, { settings = [] }, gatewayMetrics] = await Promise.all([
    askBest("/v1/epochs?limit=6"),
    askBest("/v1/settings"),
    gateway && !(gateway instanceof Error) ? loadMetrics("/console/api/gateway/metrics") : undefined,
    ...nodes.map(async (node, place) => node.status && (node.metrics = await loadMetrics(nodePath(place, "/metrics")))),
  ]);
  const dataUs = first ? Date.now() * 1000 : previous?.dataUs || Number(reader.timeUs);
  return { timeMs, dataUs, nodes, membership, best, reader, gateway, gatewayMetrics, epochs, settings };
}

/** Growth per second of a counter, or null if it is unknown. @typedef {(read: (sample: Sample) => string | number | undefined) => number | null} Rate */

/** @param {Sample} now @param {Sample | undefined} before @param {Rate} rate @returns {Point} */
function pointOf(now, before, rate) {
  const [earlier, later] = [before?.nodes[now.best]?.metrics, now.nodes[now.best]?.metrics];
  /** @param {[string, number][]} series */
  const perSecond = (series) =>
    before && later ? series.reduce((sum, [, count]) => sum + count, 0) / ((now.timeMs - before.timeMs) / 1000) : null;
  return {
    timeMs: now.timeMs,
    transactions: rate((sample) => sample.nodes[now.best]?.status?.transactionsCommitted),
    reads: perSecond(
      now.nodes.flatMap((node, place) =>
        growth(before?.nodes[place]?.metrics, node.metrics, "maroon_reads_answered_total"),
      ),
    ),
    errors: perSecond(growth(earlier, later, "maroon_calls_total").filter(([series]) => !series.includes('code="ok"'))),
    commit50: quantileUs(earlier, later, "maroon_epoch_latency_seconds", 0.5),
    commit99: quantileUs(earlier, later, "maroon_epoch_latency_seconds", 0.99),
    gateway99: quantileUs(before?.gatewayMetrics, now.gatewayMetrics, "maroon_transaction_latency_seconds", 0.99),
  };
}

/** Rates compare nodes by their place, which changes with the members. @param {Sample} earlier @param {Sample} later */
const areComparable = (earlier, later) =>
  later.timeMs > earlier.timeMs &&
  later.timeMs - earlier.timeMs < GAP_MS &&
  earlier.nodes.every(({ address }, place) => address === later.nodes[place]?.address);

/** Takes a sample, and adds it to the history of this tab. */
export async function observe() {
  const sample = await takeSample();
  const before = previous && areComparable(previous, sample) ? previous : undefined;
  /** @type {Rate} */
  const rate = (read) => {
    const [from, to] = [before && read(before), read(sample)];
    if (!before || from === undefined || to === undefined || BigInt(to) < BigInt(from)) return null;
    return Number(BigInt(to) - BigInt(from)) / ((sample.timeMs - before.timeMs) / 1000);
  };
  points = points.filter((point) => point.timeMs > sample.timeMs - HISTORY_MS);
  if (before || points.length) points.push(pointOf(sample, before, rate));
  previous = sample;
  return { sample, rate, points };
}
