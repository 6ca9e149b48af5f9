// Runs in Node.js. README.md describes its environment variables.
import { createHmac } from "node:crypto";
import { once } from "node:events";
import * as http from "node:http";
import * as https from "node:https";
import { useAgent } from "request-filtering-agent";
import { Webhook } from "standardwebhooks";
import type { PostRequest } from "../gen/actions";

const TIMEOUT_MS = 15_000;
const KEY = process.env.WEBHOOK_KEY ?? "";
if (!KEY) throw new Error("set WEBHOOK_KEY, for example in .env");

/** The secret with which a customer verifies its events. It is derived, so that no node stores it. */
export const secretOf = (customer: string) => `whsec_${createHmac("sha256", KEY).update(customer).digest("base64")}`;

export async function post({ id, endpoint, body }: PostRequest) {
  const { customer, url } = endpoint!;
  const now = new Date();
  const headers = {
    "Content-Type": "application/json",
    "Webhook-Id": `${id}`,
    "Webhook-Timestamp": Math.floor(now.getTime() / 1000),
    "Webhook-Signature": new Webhook(secretOf(customer)).sign(`${id}`, now, body),
  };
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
