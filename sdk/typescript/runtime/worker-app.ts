// The worker's client for the application's methods. It calls a gateway, and never retries.
import type { Buffer } from "node:buffer";
import * as http from "node:http";
import * as https from "node:https";
import { buffer } from "node:stream/consumers";
import { Code, type Context, Failure } from "./actions";
import { httpOptions } from "./common";
import type { Project } from "./attempts";
import { createApp, Unsettled } from "./context";
import { decodeMessage, encodeMessage } from "./protobuf";
import { gatewaySettings } from "./worker-settings";

/** A gateway that needs room closes connections that have been idle for two seconds. */
const IDLE_MAX_MS = 1000;
const SILENCE_MAX_MS = 600_000;
/** Of the gateway's own errors, these say that the method did not run, and suit the action's client too. */
const REFUSALS = [
  "GATEWAY_STOPPING",
  "INVALID_REQUEST",
  "LIMIT_EXCEEDED",
  "NO_ROOM",
  "NOT_AVAILABLE",
  "NOT_EXECUTED",
  "OVERLOADED",
  "RATE_LIMITED",
  "REQUEST_TOO_LARGE",
  "SHARE_EXCEEDED",
  "WRONG_PARTITION",
];

interface ConnectError {
  code: string;
  message: string;
  http?: { status: number; body: string };
  details?: { debug?: { domain?: string; reason?: string } }[];
}

export const nameOfCode = (code: Code): string => Code[code].replace(/(?<!^)[A-Z]/g, "_$&").toLowerCase();

/** Only the method's own error, or a refusal before it ran, is a `Failure`. A proxy's response has no Maroon-Outcome. */
function errorOf(path: string, { statusCode, headers }: http.IncomingMessage, body: Buffer, isKeyed: boolean): Error {
  if (headers["maroon-outcome"] === undefined) return new Error(`the call of ${path} got the status ${statusCode}, but not from a gateway`);
  const error = JSON.parse(body.toString()) as ConnectError;
  const code = Object.values(Code).find((value): value is Code => typeof value === "number" && nameOfCode(value) === error.code);
  const info = error.details?.[0]?.debug;
  if (code !== undefined && (info?.domain !== "maroon" || REFUSALS.includes(info.reason ?? ""))) {
    const failure = new Failure(code, error.message, error.http && httpOptions(error.http.status, error.http.body));
    return isKeyed && headers["maroon-outcome"] !== "refused" ? new Unsettled(failure) : failure;
  }
  const advice = statusCode === 401 || statusCode === 403 ? "; check MAROON_WORKER_API_KEY and its roles" : "";
  return new Error(`the call of ${path} ended with ${error.code}: ${error.message}${advice}`);
}

/**
 * Returns a function that makes `app` for one request. `prefer` is that request's header, which has the time of the
 * action's first attempt, so that the nodes refuse a key that they may have forgotten since.
 */
export function connectApp(project: Project): (context: Context, prefer?: string) => object {
  const { url, apiKey } = gatewaySettings();
  const transport = url?.startsWith("https:") ? https : http;
  const agent = new transport.Agent({ keepAlive: true, timeout: IDLE_MAX_MS });
  return ({ signal, traceparent, tracestate }, prefer) =>
    createApp(project, async (target, request, { key }) => {
      if (url === undefined) throw new Error("`app` needs MAROON_WORKER_GATEWAY_URL, the address of the gateways");
      const body = encodeMessage(project.layout, target.request, request);
      const isKeyed = key !== undefined && !target.readOnly;
      const headers = {
        "Content-Type": "application/proto",
        "Connect-Protocol-Version": "1",
        "Maroon-Read": "latest", // A changed password must count at once, whichever gateway took it.
        ...(apiKey && { Authorization: `Bearer ${apiKey}` }),
        ...(key !== undefined && { "Idempotency-Key": key }),
        ...(isKeyed && prefer && { Prefer: prefer }),
        ...(traceparent && { traceparent }),
        ...(tracestate && { tracestate }),
      };
      const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
        const call = transport.request(`${url}/${target.path}`, { method: "POST", headers, agent, signal, timeout: SILENCE_MAX_MS }, resolve);
        call.on("timeout", () => call.destroy(new Error(`the call of ${target.path} got no response`)));
        call.on("error", reject).end(body);
      });
      const bytes = await buffer(response);
      if (response.statusCode !== 200 || response.headers["content-type"] !== "application/proto") throw errorOf(target.path, response, bytes, isKeyed);
      return decodeMessage(project.layout, target.response, bytes);
    });
}
