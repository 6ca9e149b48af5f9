// connect-es and grpc-js on the declared streams of tests/cluster/apps/live. watches.py runs it, and generates ./gen.
import assert from "node:assert/strict";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { Code, createClient } from "@connectrpc/connect";
import { compressionGzip, createConnectTransport, createGrpcTransport, createGrpcWebTransport } from "@connectrpc/connect-node";
import grpc from "@grpc/grpc-js";
import { ErrorInfoSchema } from "./gen/google/rpc/error_details_pb.js";
import { ItemSchema, Live } from "./gen/live_pb.js";

const { GATEWAY } = process.env;
const LONG = "a long text, ".repeat(300);
let lastId = 1000;
const failure = (promise) => promise.then(() => assert.fail("no error"), (error) => error);
const open = (stream) => stream[Symbol.asyncIterator]();

async function checkConnectEs(makeTransport, options) {
  const client = createClient(Live, makeTransport({ baseUrl: `http://${GATEWAY}`, ...options }));
  const id = ++lastId;
  let headers;
  const stream = open(client.watchGet({ id, text: LONG.slice(0, 1100) }, { onHeader: (got) => (headers = got) }));
  assert.equal((await stream.next()).value.text, "");
  assert.match(headers.get("maroon-epoch"), /^\d+$/);
  await client.put({ id, text: LONG });
  assert.equal((await stream.next()).value.text, LONG);

  await client.put({ id, text: "gone" });
  for (const error of [await failure(stream.next()), await failure(open(client.watchGet({ id })).next())]) {
    assert.deepEqual([error.code, error.rawMessage], [Code.NotFound, 'SOLD_OUT: "no"\nmore']);
    const [info] = error.findDetails(ErrorInfoSchema);
    assert.deepEqual([info.reason, info.domain], ["SOLD_OUT", "live.v1.Live"]);
  }
  assert.equal((await failure(open(client.watchWho({})).next())).code, Code.Unauthenticated);

  // An empty response is a message too.
  const abort = new AbortController();
  const empty = open(client.watchList({ shelf: id }, { signal: abort.signal }));
  assert.deepEqual((await empty.next()).value.items, []);
  abort.abort();
  assert.equal((await failure(empty.next())).code, Code.Canceled);
}

// One channel carries more watches than a connection has streams at first, and still makes calls.
async function checkGrpcJs() {
  const client = new grpc.Client(GATEWAY, grpc.credentials.createInsecure());
  const encode = (item) => Buffer.from(toBinary(ItemSchema, create(ItemSchema, item)));
  const decode = (bytes) => fromBinary(ItemSchema, bytes);
  const id = ++lastId;
  const calls = [];
  const streams = [];
  while (streams.length < 300) {
    const batch = Array.from({ length: 50 }, () => client.makeServerStreamRequest("/live.v1.Live/WatchGet", encode, decode, { id }));
    calls.push(...batch);
    streams.push(...batch.map(open));
    for (const stream of streams.slice(-50)) assert.equal((await stream.next()).value.id, id);
  }
  const put = (text) =>
    new Promise((resolve, reject) =>
      client.makeUnaryRequest("/live.v1.Live/Put", encode, decode, { id, text }, (error) => (error ? reject(error) : resolve())),
    );
  await put("for all");
  for (const stream of streams) assert.equal((await stream.next()).value.text, "for all");
  const endings = streams.map((stream) => failure(stream.next()));
  calls[0].cancel();
  await put("gone");
  const codes = (await Promise.all(endings)).map((error) => error.code);
  assert.deepEqual(codes, [grpc.status.CANCELLED, ...Array(299).fill(grpc.status.NOT_FOUND)]);
  client.close();
}

const gzip = { sendCompression: compressionGzip };
await checkConnectEs(createConnectTransport, { httpVersion: "1.1", useBinaryFormat: false });
await checkConnectEs(createConnectTransport, { httpVersion: "1.1", ...gzip });
await checkConnectEs(createConnectTransport, { httpVersion: "2" });
await checkConnectEs(createGrpcTransport, gzip);
await checkConnectEs(createGrpcTransport, { useBinaryFormat: false });
await checkConnectEs(createGrpcWebTransport, { httpVersion: "1.1" });
await checkConnectEs(createGrpcWebTransport, { httpVersion: "2" });
await checkGrpcJs();
process.exit(0); // connect-es keeps its HTTP/2 sessions open
