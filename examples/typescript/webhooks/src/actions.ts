// Runs in Node.js. README.md describes its environment variables.
import { createHmac } from "node:crypto";
import { once } from "node:events";
import * as http from "node:http";
import * as https from "node:https";
import { useAgent } from "request-filtering-agent";
import type { PostRequest } from "../gen/actions";

const TIMEOUT_MS = 15_000;
const KEY = process.env.WEBHOOK_KEY ?? "";
if (!KEY) throw new Error("set WEBHOOK_KEY, for example in .env");

const hmac = (key: string, text: string) => createHmac("sha256", key).update(text).digest("hex");

/** The secret with which a customer verifies its events. It is derived, so that no node stores it. */
export const secretOf = (customer: string) => hmac(KEY, customer);

export async function post({ id, endpoint, body }: PostRequest) {
  const { customer, url } = endpoint!;
  const time = Math.floor(Date.now() / 1000);
  const signature = hmac(secretOf(customer), `${id}.${time}.${body}`);
  const headers = { "Content-Type": "application/json", "Webhook-Id": `${id}`, "Webhook-Signature": `t=${time},v1=${signature}` };
  try {
    // Customers choose the URL, so the agent refuses addresses in our own network. Redirects are not followed.
    const agent = useAgent(url, { allowPrivateIPAddress: process.env.WEBHOOK_ALLOW_PRIVATE === "1" });
    const { request } = url.startsWith("https:") ? https : http;
    const sent = request(url, { method: "POST", headers, agent, signal: AbortSignal.timeout(TIMEOUT_MS) }).end(body);
    const [response] = (await once(sent, "response")) as [http.IncomingMessage];
    response.destroy();
    return { error: Math.floor(response.statusCode! / 100) === 2 ? "" : `status ${response.statusCode}` };
  } catch (error) {
    // An exception would be retried within seconds. The method has its own schedule for a customer's outage.
    return { error: String(error) };
  }
}
