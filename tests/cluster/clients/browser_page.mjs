// Runs in Chromium, in a page whose origin is not the gateway's, and posts what it saw to the page's server. browser.py bundles it.
import { createClient } from "@connectrpc/connect";
import { createConnectTransport, createGrpcWebTransport } from "@connectrpc/connect-web";
import { ErrorInfoSchema } from "./gen/google/rpc/error_details_pb.js";
import { Health } from "./gen/grpc/health/v1/health_pb.js";
import { Stock } from "./gen/stock_pb.js";

const baseUrl = new URLSearchParams(globalThis.location.search).get("gateway");
const LONG = "a long text, ".repeat(100);

async function use(transport, id) {
  const client = createClient(Stock, transport);
  let headers;
  const options = { headers: { "idempotency-key": `key-${id}` }, timeoutMs: 120_000, onHeader: (received) => (headers = received) };
  await client.add({ id, text: LONG }, options);
  const again = await client.add({ id, text: LONG }, options);
  const error = await client.add({ code: 9, text: "OUT_OF_STOCK: none left" }).catch((caught) => caught);
  const missing = await client.tidy({}).catch((caught) => caught);
  return {
    intact: again.text === LONG && (await client.look({ id, text: LONG })).text === LONG,
    count: Number(again.count),
    encoding: headers.get("content-encoding"),
    hasIds: [headers, error.metadata].every((fields) => /^\d+$/.test(fields.get("maroon-tx-id"))),
    errors: [error, missing].map((caught) => [caught.code, caught.findDetails(ErrorInfoSchema)[0].reason]),
  };
}

async function run() {
  const web = createGrpcWebTransport({ baseUrl });
  const seen = { web: await use(web, 1n), connect: await use(createConnectTransport({ baseUrl, useHttpGet: true }), 2n) };
  // Watch needs HTTP/2, so this also shows which version the browser chose.
  const watch = createClient(Health, web).watch({})[Symbol.asyncIterator]();
  return { ...seen, health: (await watch.next()).value.status };
}

run()
  .catch((error) => ({ failed: String(error) }))
  .then((seen) => fetch("/seen", { method: "POST", body: JSON.stringify(seen) }));
