// The servers around the example `orders`, on one HTTPS port: an OpenID Connect provider, and the example's mock of Stripe with faults.
//   node orders.mjs MOCK_FILE CERTIFICATE_FILE KEY_FILE PORT GATEWAY_PORT
// jose signs the tokens, and the stripe package signs the webhooks. workflows/orders.py drives it through /token, /sign and /control.
import { readFileSync } from "node:fs";
import https from "node:https";
import { text } from "node:stream/consumers";
import { pathToFileURL } from "node:url";
import { exportJWK, generateKeyPair, SignJWT } from "jose";
import Stripe from "stripe";

const [mockFile, certificateFile, keyFile, port, gatewayPort] = process.argv.slice(2);
const { MockStripe } = await import(pathToFileURL(mockFile));
const cert = readFileSync(certificateFile);
const issuer = `https://127.0.0.1:${port}`;
const { publicKey, privateKey } = await generateKeyPair("RS256");
const agent = new https.Agent({ ca: cert, keepAlive: true });

let faults = []; // one for each of the next POST requests to Stripe
let paused = false; // webhooks wait in the outbox
let sending = 0;
const outbox = [];
const held = [];
const stripe = new MockStripe((event) => outbox.push(event, event)); // Every webhook is sent twice.

const sign = (payload) => Stripe.webhooks.generateTestHeaderString({ payload, secret: "whsec_mock_secret_for_development" });

function post(event) {
  const headers = { "Content-Type": "application/json; charset=utf-8", "Stripe-Signature": sign(event) };
  return new Promise((resolve) => {
    https
      .request(`https://127.0.0.1:${gatewayPort}/webhooks/stripe`, { method: "POST", headers, agent }, (response) => {
        response.on("error", () => {}).resume();
        resolve(response.statusCode);
      })
      .on("error", () => resolve(0))
      .end(event);
  });
}

/** Sends the outbox in order, and keeps an event until the gateway has accepted it. */
async function deliver() {
  while (!paused && outbox.length > 0) {
    const event = outbox.shift();
    sending = 1;
    const status = await post(event);
    sending = 0;
    if (status !== 200) {
      console.log(`webhook: status ${status}`);
      outbox.unshift(event);
      break;
    }
  }
  setTimeout(deliver, 50);
}

function control(command) {
  faults = command.faults ?? faults;
  paused = command.paused ?? paused;
  if (command.fail) stripe.fail(stripe.intents.get(command.fail), "The bank did not respond.");
  if (command.amount) stripe.intents.get(command.succeed).amount = command.amount;
  if (command.succeed) stripe.succeed(stripe.intents.get(command.succeed));
  if (command.refund) stripe.refund(stripe.intents.get(command.refund));
  if (command.reverse) outbox.reverse();
  if (command.release) held.splice(0).forEach((resume) => resume());
  const intents = [...stripe.intents.values()].map((intent) => ({ ...intent, refunded: stripe.refunded.has(intent.id) }));
  return { intents, faults, held: held.length, undelivered: outbox.length + sending };
}

async function token({ subject, roles = [], audience = "orders" }) {
  const claims = new SignJWT({ realm_access: { roles } }).setIssuer(issuer).setSubject(subject).setAudience(audience);
  return claims.setExpirationTime("1h").setProtectedHeader({ alg: "RS256", kid: "1" }).sign(privateKey);
}

const routes = {
  "/.well-known/openid-configuration": () => ({ issuer, jwks_uri: `${issuer}/keys` }),
  "/keys": async () => ({ keys: [{ ...(await exportJWK(publicKey)), kid: "1", alg: "RS256", use: "sig" }] }),
  "/token": (body) => token(JSON.parse(body)),
  "/sign": sign,
  "/control": (body) => control(JSON.parse(body)),
};

async function serve(request, response) {
  const body = await text(request).catch(() => undefined);
  const reply = (status, json, headers) => response.writeHead(status, { "Content-Type": "application/json", ...headers }).end(JSON.stringify(json));
  if (body === undefined) return;
  if (routes[request.url]) return reply(200, await routes[request.url](body));

  const fault = request.method === "POST" ? faults.shift() : undefined;
  const broken = { error: { type: "api_error", message: "Something went wrong." } };
  console.log(request.method, request.url, request.headers["idempotency-key"], body, fault ?? "");
  if (request.method === "POST" && body && request.headers["content-type"] !== "application/x-www-form-urlencoded") return reply(415, {});
  if (fault === "500 before") return reply(500, broken);
  const result = stripe.handle(request, body);
  if (fault === "500 after") return reply(500, broken);
  if (fault === "lose") return request.socket.destroy();
  if (fault === "hold") await new Promise((resume) => held.push(resume));
  reply(result.status, result.body, result.headers);
}

https.createServer({ cert, key: readFileSync(keyFile) }, serve).listen(port, "127.0.0.1", deliver);
