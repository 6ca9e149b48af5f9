// The three calls of the workflow (perf/actions.py). PROVIDER is the mock's URL.
import { once } from "node:events";
import { Agent, type IncomingMessage, request } from "node:http";
import { json } from "node:stream/consumers";
import type { Context, Order, Receipt } from "../gen/actions";

const agent = new Agent({ keepAlive: true });
const forwards = process.env.VARIANT === "forwarded";

async function call(order: Order, { key }: Context): Promise<Receipt> {
  if (!forwards) return { balance: 100n };
  const headers = { "content-type": "application/json", "idempotency-key": key };
  const sent = request(`${process.env.PROVIDER}/workflow.v1.Provider/Charge`, { method: "POST", agent, headers }).end(JSON.stringify(order));
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  return { balance: BigInt(((await json(response)) as { balance: string }).balance) };
}

export { call as reserve, call as charge, call as ship };
