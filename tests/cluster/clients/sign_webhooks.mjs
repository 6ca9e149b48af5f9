// Signs webhook deliveries with the senders' own packages.
// Reads a JSON list of {scheme, secret, body, id, time} from stdin, and prints the list of their headers.
import { readFileSync } from "node:fs";
import { sign } from "@octokit/webhooks-methods";
import { Webhook } from "standardwebhooks";
import Stripe from "stripe";

const signers = {
  stripe: ({ secret, body, time }) => ({
    "Stripe-Signature": Stripe.webhooks.generateTestHeaderString({ payload: body, secret, timestamp: time }),
  }),
  github: async ({ secret, body }) => ({ "X-Hub-Signature-256": await sign(secret, body) }),
  standard: ({ secret, body, id, time }) => ({
    "Webhook-Id": id,
    "Webhook-Timestamp": String(time),
    "Webhook-Signature": new Webhook(secret).sign(id, new Date(time * 1000), body),
  }),
};

const deliveries = JSON.parse(readFileSync(0, "utf8"));
console.log(JSON.stringify(await Promise.all(deliveries.map((delivery) => signers[delivery.scheme](delivery)))));
