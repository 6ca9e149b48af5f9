// Calls the gateway through the reader's proxy. The only credential that it gets is the token typed into Try.
/** @import { GatewayMethod, JsonSchema } from "../../types.js" */
import { queryString, send, sendOk, session } from "../../lib/api.js";

const PREFIX = "/console/api/gateway";
const GET_MAX_BYTES = 4000;

/** @typedef {{method: GatewayMethod, body: string, token: string, key: string}} Attempt */

/** @param {GatewayMethod} method */
export const isRead = (method) => method.idempotencyLevel === "NO_SIDE_EFFECTS";

/** fetch sends each character as one byte, so this encodes UTF-8 itself. @param {Record<string, string | false | undefined>} values */
const headersOf = (values) =>
  Object.fromEntries(
    Object.entries(values).flatMap(([name, value]) =>
      value ? [[name, String.fromCharCode(...new TextEncoder().encode(value))]] : [],
    ),
  );

/** @typedef {{name: string, code?: string, methods: GatewayMethod[]}} Service */
/** @typedef {{services: Service[], schemas: Record<string, JsonSchema>}} Catalog */

/** @param {string} token @param {AbortSignal} signal @param {Catalog} [known] Is returned if nothing has been deployed since. @returns {Promise<Catalog>} */
export async function loadCatalog(token, signal, known) {
  /** @param {string} path */
  const get = async (path) =>
    (await sendOk(PREFIX + path, { headers: headersOf({ "maroon-gateway-token": token }), signal })).json();
  /** @type {{services: Service[]}} */
  const listed = await get("/v1/services");
  const services = listed.services
    .map((service) => ({ ...service, methods: service.methods.filter((method) => method.path && !method.watches) }))
    .filter((service) => service.methods.length)
    .sort((a, b) => Number(!a.code) - Number(!b.code) || a.name.localeCompare(b.name)); // built-in ones last
  if (known && JSON.stringify(known.services) === JSON.stringify(services)) return known;
  return { services, schemas: (await get("/v1/openapi.json")).components.schemas };
}

/**
 * Reads use GET if they can, which is allowed to a user who may only read.
 * @param {Attempt} attempt @param {boolean} watch @param {AbortSignal} signal
 */
export function call({ method, body, token, key }, watch, signal) {
  const headers = headersOf({
    "maroon-gateway-token": token,
    "idempotency-key": key,
    accept: watch && "text/event-stream",
    prefer: method.durable && "respond-async",
  });
  const query = queryString({ encoding: "json", message: body });
  return isRead(method) && query.length <= GET_MAX_BYTES
    ? send(PREFIX + method.path + query, { headers, signal })
    : send(PREFIX + method.path, { method: "POST", headers, body, signal });
}

/**
 * Returns the state of a transaction once it is final, or after a second.
 * @param {string} id @param {string} token @param {AbortSignal} signal
 * @returns {Promise<{state: string, epoch?: string, waitsFor?: string, result?: unknown, code?: string, message?: string}>}
 */
export async function transactionState(id, token, signal) {
  return (
    await sendOk(`${PREFIX}/v1/tx/${id}`, {
      headers: headersOf({ "maroon-gateway-token": token, prefer: "wait=1" }),
      signal,
    })
  ).json();
}

/** @param {string} text */
const shellQuote = (text) => `'${text.replaceAll("'", "'\\''")}'`;

/** The token stays out of the clipboard and the shell's history. @param {Attempt} attempt */
export function curlCommand({ method, body, token, key }) {
  const gateway = (session.gateway ?? "").replace(/\/$/, "");
  return [
    `curl ${shellQuote(`${gateway.includes("://") ? "" : "http://"}${gateway}${method.path}`)}`,
    "-H 'content-type: application/json'",
    token && '-H "authorization: Bearer $TOKEN"',
    key && `-H ${shellQuote(`idempotency-key: ${key}`)}`,
    `--data-raw ${shellQuote(body.replace(/\s*\n\s*/g, " "))}`,
  ]
    .filter(Boolean)
    .join(" \\\n  ");
}
