// HTTP requests to the reader, and the session that authorizes them.
/** @import { Query, Session } from "../types.js" */

// Browsers send a cookie to every port of a host, so a session also needs this key, which only our origin can read.
const KEY_ITEM = "maroon.session-key";

/** For requests that the reader answers without waiting for anything. */
export const READER_TIMEOUT_MS = 10_000;

export class ApiError extends Error {
  /** @param {number} status 0 if the reader did not respond @param {string} message @param {string} [reason] */
  constructor(status, message, reason) {
    super(message);
    this.status = status;
    this.reason = reason;
  }
}

/** @type {Session} */
export const session = { nodes: [], gateway: null, hasToken: false, signedIn: false, canRead: false, canAct: false };

/** @param {Query} query Empty values are left out, except a `response`, for which that is the empty message. */
export function queryString(query) {
  const pairs = Object.entries(query).filter(
    ([name, value]) => value !== undefined && value !== null && (value !== "" || name === "response"),
  );
  return pairs
    .map(([name, value], i) => `${i ? "&" : "?"}${encodeURIComponent(name)}=${encodeURIComponent(String(value))}`)
    .join("");
}

/** @param {Response} response */
export async function errorOf(response) {
  const text = await response.text().catch(() => "");
  try {
    const { message, reason } = JSON.parse(text);
    return new ApiError(response.status, String(message ?? text), reason);
  } catch {
    return new ApiError(response.status, text.trim() || `HTTP status ${response.status}`);
  }
}

/**
 * Returns any response. If the reader itself wants a credential, this also raises the window event "signin-needed".
 * @param {string} path @param {RequestInit & {headers?: Record<string, string>}} [init]
 */
export async function send(path, init = {}) {
  const headers = new Headers({ ...init.headers, "maroon-console": localStorage.getItem(KEY_ITEM) ?? "1" });
  const response = await fetch(path, { ...init, headers, cache: "no-store" }).catch((error) => {
    if (error.name === "AbortError") throw error;
    throw new ApiError(
      0,
      error.name === "TimeoutError"
        ? "The request timed out."
        : "The reader does not respond. Check that maroon-reader is running.",
    );
  });
  if (response.status === 401 && !response.headers.has("maroon-relayed") && path !== "/console/api/sign-in") {
    dispatchEvent(new Event("signin-needed"));
  }
  return response;
}

/** Throws an ApiError unless the status is 2xx. @param {Parameters<typeof send>} request */
export async function sendOk(...request) {
  const response = await send(...request);
  if (!response.ok) throw await errorOf(response);
  return response;
}

/** @template T @param {string} path @param {Query} [query] @param {AbortSignal} [signal] @returns {Promise<T>} */
export async function getJson(path, query = {}, signal = undefined) {
  return (await sendOk(path + queryString(query), { signal })).json();
}

/** @param {string} path @param {unknown} body @param {AbortSignal} [signal] */
export function postJson(path, body, signal) {
  return sendOk(path, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
    signal,
  });
}

export async function loadSession() {
  Object.assign(session, await getJson("/console/api/session"));
}

/** Raises "signin-needed" if the session has ended. @param {AbortSignal} signal */
export async function checkSession(signal) {
  /** @type {Session | null} */
  const now = await getJson("/console/api/session", {}, AbortSignal.timeout(READER_TIMEOUT_MS)).catch(() => null);
  if (now && !now.signedIn && !signal.aborted) dispatchEvent(new Event("signin-needed"));
}

/** @param {string} token */
export async function signIn(token) {
  const { key } = await (await postJson("/console/api/sign-in", { token })).json();
  localStorage.setItem(KEY_ITEM, key);
}

export async function signOut() {
  await postJson("/console/api/sign-out", {});
  localStorage.removeItem(KEY_ITEM);
}

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));
