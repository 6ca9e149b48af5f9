// The nodes' admin API, through the reader's proxy.
/** @import { Applications, Query, Session } from "../types.js" */
import { ApiError, READER_TIMEOUT_MS, getJson, queryString, sendOk, session } from "./api.js";
import { sleep } from "./timing.js";

const POLL_TIMEOUT_MS = 4000;
const COMMAND_TIMEOUT_MS = 30_000;
const RESEND_MS = 1000;
const NONCES_KEPT = 16;

let preferred = 0; // the node that responded last, or that ran the last command

/** @param {number} place in session.nodes @param {string} path */
export const nodePath = (place, path) => `/console/api/nodes/${place}${path}`;

/** @param {unknown} error */
const isUnavailable = (error) => error instanceof ApiError && error.status >= 500;

/** Whether a retry may succeed. @param {unknown} error */
function isTransient(error) {
  if (!(error instanceof ApiError)) return false;
  if (error.reason) return error.reason === "not_leader" || error.reason === "busy";
  return error.status === 0 || isUnavailable(error);
}

/** The reader's list changes with the cluster's members. It is empty for a session that has ended. */
async function refreshNodes() {
  /** @type {Session} */
  const { nodes } = await getJson("/console/api/session", {}, AbortSignal.timeout(READER_TIMEOUT_MS));
  if (nodes.length) session.nodes = nodes;
}

/**
 * Asks every node. The result has a response or an error for each of session.nodes.
 * @template T @param {string} path @returns {Promise<(T | Error)[]>}
 */
export async function askAll(path) {
  await refreshNodes();
  return Promise.all(
    session.nodes.map((_, place) =>
      getJson(nodePath(place, path), {}, AbortSignal.timeout(POLL_TIMEOUT_MS)).catch((error) => error),
    ),
  );
}

/** Drops the errors, but throws one if no node responded. @template T @param {(T | Error)[]} results @returns {T[]} */
export function responded(results) {
  const responses = /** @type {T[]} */ (results.filter((result) => !(result instanceof Error)));
  if (!responses.length) throw results[0];
  return responses;
}

/** Asks one node, and the others if it is down. @template T @param {string} path @param {Query} [query] @returns {Promise<T>} */
export async function askAny(path, query = {}) {
  await refreshNodes();
  const first = preferred;
  for (let tried = 0; ; tried++) {
    const place = (first + tried) % session.nodes.length;
    try {
      const response = await getJson(nodePath(place, path), query);
      if (tried) preferred = place;
      return /** @type {T} */ (response);
    } catch (error) {
      if (!isUnavailable(error) || tried + 1 >= session.nodes.length) throw error;
    }
  }
}

/** For `catch`. @param {unknown} error */
export function nullIfMissing(error) {
  if (error instanceof ApiError && error.status === 404) return null;
  throw error;
}

/** Like askAny, but only the node that has last responded gets the request. @template T @param {string} path @param {Query} query */
export const askLast = async (path, query) => /** @type {T} */ (await getJson(nodePath(preferred, path), query));

export const newNonce = () => String(crypto.getRandomValues(new BigUint64Array(1))[0] | 1n);

/** @param {(Applications | Error)[]} lists */
export const leaderOf = (lists) => lists.findIndex((list) => !(list instanceof Error) && list.leads);

/** Sends a command once. It may get lost in a failover. @param {number} leader @param {string} path @param {Query} query */
export async function offer(leader, path, query) {
  try {
    await sendOk(nodePath(leader, path), { method: "POST", body: queryString(query).slice(1) });
  } catch (error) {
    if (!isTransient(error)) throw error;
  }
}

/**
 * Sends a command to the leader until its outcome is known, and returns the outcome's message. The nonce makes resending safe.
 * @param {string} path @param {Query} query
 */
export async function command(path, query) {
  const nonce = newNonce();
  const deadline = performance.now() + COMMAND_TIMEOUT_MS;
  let sentAt = -Infinity;
  /** @type {string[]} */
  let earlier = [];
  for (let pauseMs = 10; performance.now() < deadline; pauseMs = Math.min(2 * pauseMs, 400)) {
    /** @type {(Applications | Error)[]} */
    const lists = await askAll("/v1/applications");
    for (const [place, list] of lists.entries()) {
      const outcome = list instanceof Error ? undefined : list.orders.find((order) => order.nonce === nonce);
      if (!outcome) continue;
      preferred = place; // the next read must see the command's effect
      if (outcome.code !== "ok") throw new ApiError(409, outcome.message);
      return outcome.message;
    }
    if (sentAt < 0 && !lists.some(isTransient)) responded(lists);

    const leader = lists[leaderOf(lists)];
    if (leader && !(leader instanceof Error) && performance.now() >= sentAt + RESEND_MS) {
      // The cluster recognizes only its last nonces, so it could run a forgotten command again.
      if (sentAt < 0) earlier = leader.orders.map((order) => order.nonce);
      if (leader.orders.filter((order) => !earlier.includes(order.nonce)).length >= NONCES_KEPT) {
        throw new ApiError(504, "Too many other commands ran meanwhile. Check whether this one took effect.");
      }
      sentAt = performance.now();
      await offer(leaderOf(lists), path, { ...query, nonce });
    }
    await sleep(pauseMs);
  }
  throw new ApiError(
    504,
    "The command has no result after 30 s, and may still take effect. Check that the cluster has a leader, and that the reader can reach it.",
  );
}
