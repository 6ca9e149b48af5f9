// connect-es and grpc-js against the application tests/cluster/apps/stock. protocols.py runs it, and generates ./gen.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import http2 from "node:http2";
import { create, createFileRegistry, fromBinary, toBinary } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema, anyUnpack } from "@bufbuild/protobuf/wkt";
import { Code, createClient } from "@connectrpc/connect";
import { compressionGzip, createConnectTransport, createGrpcTransport, createGrpcWebTransport } from "@connectrpc/connect-node";
import grpc from "@grpc/grpc-js";
import { ErrorInfoSchema, RetryInfoSchema } from "./gen/google/rpc/error_details_pb.js";
import { StatusSchema } from "./gen/google/rpc/status_pb.js";
import { Health, HealthCheckResponse_ServingStatus as Serving } from "./gen/grpc/health/v1/health_pb.js";
import { ServerReflection } from "./gen/grpc/reflection/v1/reflection_pb.js";
import { ServerReflection as AlphaReflection } from "./gen/grpc/reflection/v1alpha/reflection_pb.js";
import { Stock } from "./gen/stock_pb.js";

const { FIRST, FIRST_PID, SECOND, LONELY } = process.env;
const LONG = "a long text, ".repeat(300);
const HOUR_US = 3_600_000_000n;
let lastId = 1000n;
const newId = () => ++lastId;
const failure = (promise) => promise.then((reply) => assert.fail(`no error, but ${JSON.stringify(reply.text)}`), (error) => error);

async function until(condition) {
  while (!(await condition())) await new Promise((resolve) => setTimeout(resolve, 20));
}

// ---- connect-es ----

async function checkConnectEs(makeTransport, options) {
  const client = createClient(Stock, makeTransport({ baseUrl: `http://${FIRST}`, ...options }));
  const isConnect = makeTransport === createConnectTransport;
  const id = newId();
  const call = { headers: { "idempotency-key": `key-${id}` } };
  let first, again;
  assert.equal((await client.add({ id, text: LONG }, { ...call, onHeader: (headers) => (first = headers) })).text, LONG);
  assert.equal((await client.add({ id, text: LONG }, { ...call, onHeader: (headers) => (again = headers) })).count, 1n);
  assert.match(first.get("maroon-tx-id"), /^\d+$/);
  assert.equal(again.get(isConnect ? "content-encoding" : "grpc-encoding"), "gzip");
  assert.equal((await client.look({ id, text: LONG }, { headers: { "maroon-epoch": first.get("maroon-epoch") } })).count, 1n);
  assert.equal((await client.look({ id: newId() })).text, "");

  for (const code of [Code.NotFound, Code.Unavailable, Code.Unauthenticated]) {
    const text = "OUT_OF_STOCK: 100% ☺\n";
    const error = await failure(client.add({ code, text }));
    const hidden = code === Code.Unavailable && !isConnect;
    assert.deepEqual([error.code, error.rawMessage], [hidden ? Code.Unknown : code, text]);
    assert.match(error.metadata.get("maroon-tx-id"), /^\d+$/);
    const [info] = error.findDetails(ErrorInfoSchema);
    assert.deepEqual([info.reason, info.domain, info.metadata.code], ["OUT_OF_STOCK", Stock.typeName, hidden ? "unavailable" : undefined]);
  }
  const internal = await failure(client.tidy({}));
  assert.deepEqual([internal.code, internal.findDetails(ErrorInfoSchema)[0].reason], [Code.Unimplemented, "NOT_FOUND"]);
  const large = await failure(client.add({ text: randomBytes(1 << 20).toString("hex") }));
  assert.equal(large.code, Code.ResourceExhausted, large);
}

// ---- grpc-js ----

const RETRIES = { maxAttempts: 5, initialBackoff: "0.01s", maxBackoff: "0.1s", backoffMultiplier: 2 };

function dial(target, retryableStatusCodes = ["UNAVAILABLE"], maxAttempts = 5) {
  const config = { methodConfig: [{ name: [{}], retryPolicy: { ...RETRIES, maxAttempts, retryableStatusCodes } }] };
  return new grpc.Client(target, grpc.credentials.createInsecure(), {
    "grpc.service_config": JSON.stringify(config),
    "grpc.default_compression_algorithm": grpc.compressionAlgorithms.gzip,
  });
}

const codec = (method) => [
  `/${method.parent.typeName}/${method.name}`,
  (message) => (Buffer.isBuffer(message) ? message : Buffer.from(toBinary(method.input, create(method.input, message)))),
  (bytes) => fromBinary(method.output, bytes),
];

function unary(channel, method, message, fields = {}) {
  const metadata = new grpc.Metadata();
  for (const [name, value] of Object.entries(fields)) metadata.set(name, value);
  return new Promise((resolve, reject) => {
    let headers;
    channel
      .makeUnaryRequest(...codec(method), message, metadata, {}, (error, reply) => (error ? reject(error) : resolve({ ...reply, headers })))
      .on("metadata", (received) => (headers = received.getMap()));
  });
}

const detailsOf = (error) => fromBinary(StatusSchema, error.metadata.get("grpc-status-details-bin")[0]).details;
const reasonOf = (error) => anyUnpack(detailsOf(error)[0], ErrorInfoSchema).reason;
const countOf = async (channel, id) => (await unary(channel, Stock.method.look, { id }, { "maroon-read": "latest" })).count;

async function checkGrpcJs() {
  const channel = dial(FIRST, ["UNAVAILABLE", "UNKNOWN", "ABORTED", "RESOURCE_EXHAUSTED"]);
  assert.equal((await unary(channel, Stock.method.add, { id: newId(), text: LONG })).text, LONG);

  // Even a policy that lists the code does not repeat a call that has run.
  for (const [code, seen] of [[Code.Unavailable, Code.Unknown], [Code.Aborted, Code.Aborted]]) {
    const id = newId();
    const error = await failure(unary(channel, Stock.method.later, { id, code, text: "é".repeat(2000) }));
    assert.deepEqual([error.code, error.metadata.get("maroon-outcome"), await countOf(channel, id)], [seen, ["refused"], 1n]);
    assert.match(error.details, /^é{500,}$/);
  }

  const id = newId();
  const order = { id, delayUs: 500_000n };
  const key = { "idempotency-key": "rejoined" };
  const started = await unary(channel, Stock.method.later, order, { ...key, prefer: "respond-async" });
  assert.deepEqual([started.count, started.headers["preference-applied"]], [0n, "respond-async"]);
  const rejoined = await unary(channel, Stock.method.later, order, key);
  assert.equal(rejoined.count, 1n);

  // A call that was not sent is retried, after the delay that the gateway names.
  const requests = async () => Number(/^maroon_\w*http_requests_total (\d+)/m.exec(await (await fetch(`http://${LONELY}/metrics`)).text())[1]);
  const lonely = dial(LONELY, ["UNAVAILABLE"], 2);
  const before = await requests();
  const unsent = await failure(unary(lonely, { ...Stock.method.add, parent: { typeName: "echo.v1.Echo" }, name: "Echo" }, {}));
  assert.deepEqual([unsent.code, reasonOf(unsent), unsent.metadata.get("maroon-tx-id")], [Code.Unavailable, "NOT_AVAILABLE", []]);
  assert.equal(anyUnpack(detailsOf(unsent)[1], RetryInfoSchema).retryDelay.seconds, 1n);
  assert.equal(await requests(), before + 3, "two attempts, and the request for the metrics");

  assert.equal((await unary(lonely, Health.method.check, {})).status, Serving.NOT_SERVING);
  assert.equal((await unary(channel, Health.method.check, { service: Stock.typeName })).status, Serving.SERVING);
  assert.equal((await failure(unary(channel, Health.method.check, { service: "no.Such" }))).code, Code.NotFound);
}

// The header is set by hand, so that only the gateway keeps the time.
async function checkTimeout() {
  const client = createClient(Stock, createGrpcTransport({ baseUrl: `http://${FIRST}` }));
  const error = await failure(client.later({ id: newId(), delayUs: HOUR_US }, { headers: { "grpc-timeout": "200m" } }));
  assert.deepEqual([error.code, error.metadata.get("grpc-retry-pushback-ms")], [Code.DeadlineExceeded, "-1"]);
}

// The client does not end these requests.
async function checkEarlyRefusals() {
  const session = http2.connect(`http://${FIRST}`);
  for (const [hex, status] of [["7b", "13"], ["00ffffffff", "8"], ["000000000000", "12"]]) {
    const stream = session.request({ ":method": "POST", ":path": `/${Stock.typeName}/Add`, "content-type": "application/grpc" });
    stream.write(Buffer.from(hex, "hex"));
    const [headers] = await once(stream, "response");
    assert.deepEqual([headers[":status"], headers["grpc-status"]], [200, status], hex);
  }
}

// ---- reflection ----

async function checkReflection(service) {
  const stream = dial(FIRST).makeBidiStreamRequest(...codec(service.method.serverReflectionInfo));
  const responses = stream[Symbol.asyncIterator]();
  async function ask(kind, value) {
    stream.write({ messageRequest: { case: kind, value } });
    const response = (await responses.next()).value;
    assert.equal(response.originalRequest.messageRequest.case, kind);
    return response.messageResponse.value;
  }
  // Linking fails if an import is missing, or is another application's.
  async function load(kind, value) {
    const files = (await ask(kind, value)).fileDescriptorProto.map((bytes) => fromBinary(FileDescriptorProtoSchema, bytes));
    return createFileRegistry(files[0], (name) => files.find((file) => file.name === name));
  }
  const names = (await ask("listServices", "")).service.map((entry) => entry.name);
  assert.equal(names.length, 6, names);
  const registries = {};
  for (const name of names) registries[name] = await load("fileContainingSymbol", name);
  assert.deepEqual(registries[Stock.typeName].getService(Stock.typeName).methods.map((method) => method.name), ["Add", "Look", "Later"]);
  const common = [registries[Stock.typeName].getMessage("stock.v1.Reply"), registries["annex.v1.Annex"].getMessage("annex.v1.Parcel")];
  assert.notEqual(common[0].file.proto.name, common[1].file.proto.name);
  for (const message of common) assert.ok((await load("fileByFilename", message.file.proto.name)).getMessage(message.typeName));

  for (const symbol of ["stock.v1.Stock.Add", "stock.v1.Order.text", "maroon.durable", "google.rpc.ErrorInfo.MetadataEntry",
    "google.rpc.Status", "grpc.health.v1.HealthCheckResponse.SERVING"])
    assert.ok((await ask("fileContainingSymbol", symbol)).fileDescriptorProto, symbol);
  for (const symbol of ["stock.v1.Supplier", "stock.v1.Stock.Tidy", "stock.v1", ""])
    assert.equal((await ask("fileContainingSymbol", symbol)).errorCode, Code.NotFound, symbol);
  const containingType = "google.protobuf.MethodOptions";
  assert.ok((await ask("allExtensionNumbersOfType", containingType)).extensionNumber.includes(50701));
  assert.ok((await load("fileContainingExtension", { containingType, extensionNumber: 72295728 })).getExtension("google.api.http"));
  assert.equal((await ask("fileContainingExtension", { containingType, extensionNumber: 1 })).errorCode, Code.NotFound);
  stream.end();
  assert.ok((await responses.next()).done);

  for (const [message, code] of [[Buffer.from([0x22, 9]), Code.InvalidArgument], [randomBytes(5000), Code.ResourceExhausted]]) {
    const broken = dial(FIRST).makeBidiStreamRequest(...codec(service.method.serverReflectionInfo));
    broken.write(message);
    assert.equal((await failure(broken[Symbol.asyncIterator]().next())).code, code);
  }
}

// ---- stopping a gateway ----

async function checkStop() {
  const watch = (service) => dial(FIRST).makeServerStreamRequest(...codec(Health.method.watch), { service })[Symbol.asyncIterator]();
  const health = watch("");
  assert.equal((await health.next()).value.status, Serving.SERVING);
  const unknown = watch("no.Such");
  assert.equal((await unknown.next()).value.status, Serving.SERVICE_UNKNOWN);

  const channel = dial(`ipv4:${FIRST},${SECOND}`); // uses the first for as long as it can
  const observer = dial(SECOND);
  const waitingIds = Array.from({ length: 8 }, newId);
  const waiting = waitingIds.map((id) => failure(unary(channel, Stock.method.later, { id, delayUs: HOUR_US })));
  for (const id of waitingIds) await until(async () => (await countOf(observer, id)) === 1n);

  const ranges = new Map(); // calls that succeeded, by their gateway's key range
  async function load() {
    while (ranges.size < 2 || Math.min(...ranges.values()) < 100) {
      const reply = await unary(channel, Stock.method.add, { id: newId() });
      assert.equal(reply.count, 1n, "a call was executed twice");
      const range = BigInt(reply.headers["maroon-tx-id"]) >> 30n;
      ranges.set(range, (ranges.get(range) ?? 0) + 1);
      if (ranges.size === 1 && ranges.get(range) === 100) process.kill(Number(FIRST_PID), "SIGTERM");
    }
  }
  await Promise.all(Array.from({ length: 16 }, load));

  assert.equal((await health.next()).value.status, Serving.NOT_SERVING);
  for (const error of await Promise.all(waiting)) {
    assert.deepEqual([error.code, reasonOf(error), detailsOf(error).length], [Code.Unknown, "OUTCOME_UNKNOWN", 1]);
    const state = await (await fetch(`http://${SECOND}/v1/tx/${error.metadata.get("maroon-tx-id")[0]}`)).json();
    assert.equal(state.state, "waiting");
  }
  for (const id of waitingIds) assert.equal(await countOf(observer, id), 1n);
}

const zipped = { sendCompression: compressionGzip };
for (const httpVersion of ["1.1", "2"]) {
  await checkConnectEs(createConnectTransport, { httpVersion, useBinaryFormat: httpVersion === "2" });
  await checkConnectEs(createConnectTransport, { httpVersion, useHttpGet: true, ...zipped });
  await checkConnectEs(createGrpcWebTransport, { httpVersion, ...(httpVersion === "2" && zipped) });
}
await checkConnectEs(createGrpcTransport, {});
await checkConnectEs(createGrpcTransport, { useBinaryFormat: false, ...zipped });
await checkGrpcJs();
await checkTimeout();
await checkEarlyRefusals();
await checkReflection(ServerReflection);
await checkReflection(AlphaReflection);
await checkStop();
process.exit(0); // the channels are still open
