// Makes keys, tokens and webhook signatures with the libraries that real issuers and senders use.
// Reads one JSON request per line, and writes one JSON result per line.
import { generateKeyPairSync, sign as signBytes } from "node:crypto";
import { createInterface } from "node:readline";
import { CompactSign, exportJWK, UnsecuredJWT } from "jose";

const keys = new Map();
const bytes = (text) => new TextEncoder().encode(text);
const base64url = (data) => Buffer.from(data).toString("base64url");

const operations = {
  async key({ name, curve, bits }) {
    const pair = curve ? generateKeyPairSync("ec", { namedCurve: curve }) : generateKeyPairSync("rsa", { modulusLength: bits });
    keys.set(name, pair);
    return { ...(await exportJWK(pair.publicKey)), kid: name };
  },

  // With HS256, the secret is the key's public half.
  token({ key, header, payload }) {
    const { privateKey, publicKey } = keys.get(key);
    const secret = header.alg === "HS256" ? bytes(publicKey.export({ type: "spki", format: "pem" })) : privateKey;
    return new CompactSign(bytes(payload)).setProtectedHeader(header).sign(secret, { crit: { extension: true } });
  },

  // jose refuses to sign with a short RSA key.
  weakToken({ key, header, payload }) {
    const text = `${base64url(JSON.stringify(header))}.${base64url(payload)}`;
    return `${text}.${base64url(signBytes("sha256", bytes(text), keys.get(key).privateKey))}`;
  },

  unsignedToken: ({ claims }) => new UnsecuredJWT(claims).encode(),

  async stripe({ secret, body, time }) {
    const { default: Stripe } = await import("stripe");
    return { "Stripe-Signature": Stripe.webhooks.generateTestHeaderString({ payload: body, secret, timestamp: time }) };
  },

  async github({ secret, body }) {
    const { sign } = await import("@octokit/webhooks-methods");
    return { "X-Hub-Signature-256": await sign(secret, body) };
  },

  async standard({ secret, body, time }) {
    const { Webhook } = await import("standardwebhooks");
    const signature = new Webhook(secret).sign("msg_1", new Date(time * 1000), body);
    return { "Webhook-Id": "msg_1", "Webhook-Timestamp": String(time), "Webhook-Signature": signature };
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line);
  console.log(JSON.stringify(await operations[request.operation](request)));
}
