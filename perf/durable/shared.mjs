// The workflow of workflow/src/index.ts, for Restate and DBOS.
// PROVIDER is the mock's URL. CERTIFICATE and KEY name PEM files, and turn on TLS.
import fs from "node:fs";
import http from "node:http";
import https from "node:https";

const TIMER_MS = 1;
const { PROVIDER, CERTIFICATE, KEY } = process.env;

export const tls = CERTIFICATE && { cert: fs.readFileSync(CERTIFICATE), key: fs.readFileSync(KEY) };
export const transport = tls ? https : http;
const agent = new transport.Agent({ keepAlive: true });

export function readJson(stream) {
  return new Promise((resolve, reject) => {
    let text = "";
    stream.on("data", (piece) => (text += piece)).on("end", () => resolve(text)).on("error", reject);
  }).then(JSON.parse);
}

async function call(method, order, id) {
  const headers = { "content-type": "application/json", "idempotency-key": `${id}-${method}` };
  const response = await new Promise((resolve, reject) =>
    transport
      .request(`${PROVIDER}/workflow.v1.Provider/${method}`, { method: "POST", agent, headers }, resolve)
      .on("error", reject)
      .end(JSON.stringify(order)),
  );
  if (response.statusCode !== 200) throw new Error(`${method} returned status ${response.statusCode}`);
  return Number((await readJson(response)).balance);
}

// `step(name, action)` and `sleep(ms)` are the engine's durable operations.
export async function workflow(order, id, step, sleep) {
  const reserved = await step("Reserve", () => call("Reserve", order, id));
  const charged = await step("Charge", () => call("Charge", order, id));
  await sleep(TIMER_MS);
  const shipped = await step("Ship", () => call("Ship", order, id));
  return { name: order.name, total: reserved + charged + shipped };
}
