import assert from "node:assert/strict";
import { test } from "node:test";
import { Code, Color, dateOfNs, type Everything, nsOfDate, type Scalars, start, type Tree } from "../gen/testing";

const DEFAULT_SCALARS: Scalars = {
  ...{ flag: false, i32: 0, u32: 0, i64: 0n, u64: 0n, f32: 0, f64: 0, color: Color.Unspecified },
  ...{ shortText: "", shortBytes: new Uint8Array(), text: "", data: new Uint8Array() },
};
const EMPTY: Everything = {
  ...{ id: 0, few: [], fewTexts: [], fewInners: [], numbers: [], texts: [], blobs: [], many: [], times: [] },
  ...{ prices: new Map(), inners: new Map(), colors: new Map() },
};
const HIGHEST: Scalars = {
  ...{ flag: true, i32: 2 ** 31 - 1, u32: 2 ** 32 - 1, i64: 2n ** 63n - 1n, u64: 2n ** 64n - 1n, f32: Infinity, f64: Number.MAX_VALUE },
  ...{ color: Color.DarkRed, shortText: "😀éab", shortBytes: Uint8Array.of(0, 255, 0, 1), text: "a\0b", data: Uint8Array.of(0) },
};
const LOWEST: Scalars = { ...DEFAULT_SCALARS, i32: -(2 ** 31), i64: -(2n ** 63n), f32: -0.5, f64: NaN, color: Color.Negative };

const chain = (depth: number): Tree => ({ label: `${depth}`, children: [], ...(depth > 0 && { left: chain(depth - 1) }) });

const FULL: Everything = {
  id: 7,
  scalars: HIGHEST,
  maybe: 0,
  maybeText: "",
  number: 0n,
  few: [-1, 0, 1],
  fewTexts: ["abcd", ""],
  fewInners: [{ value: 1 }, { value: 0 }],
  numbers: [0n, -1n, 2n ** 31n, -(2n ** 31n) - 1n, 2n ** 32n],
  texts: ["", "ascii", "latin é ÿ", "Ā wide €", "😀"],
  blobs: [new Uint8Array(), Uint8Array.of(1, 2)],
  many: [LOWEST, DEFAULT_SCALARS, { ...HIGHEST, color: 77 as Color, f64: -0 }],
  prices: new Map(Object.entries({ tea: 4.5, "": 0, constructor: -1 })),
  inners: new Map([-5n, 2n ** 40n].map((key) => [key, { value: Number(key % 5n) || 0 }])),
  colors: new Map([[true, Color.DarkRed]]),
  tree: { label: "root", left: chain(20), children: [chain(1), chain(0)] },
  time: new Date("2026-02-03T04:05:06.789Z"),
  times: [new Date(0), new Date(-1), new Date("0001-01-01T00:00:00Z"), new Date("9999-12-31T23:59:59.999Z")],
  span: -1500.25,
  wrappedText: "",
  wrappedNumber: 2n ** 63n,
  json: JSON.parse('{"a":[1,"b",null,true,{"c":{}},[]],"__proto__":1,"5":0.5}'),
  value: null,
  list: [[["deep"]], false],
  any: { typeUrl: "type.googleapis.com/other.v1.Money", value: Uint8Array.of(8, 1) },
  mask: ["a.b", "c"],
  empty: {},
  foreign: { currency: "EUR" },
  money: { units: 3n },
  map: { class: "x", date: {}, promise: { scan: {} } },
};

test("every type passes through a method, a table, a wait and an external call", async (t) => {
  const { kinds, remote } = await start(t);
  await remote.echo.mock((request) => request);
  for (const method of [kinds.echo, kinds.store, kinds.relay]) {
    for (const value of [FULL, { ...EMPTY, inner: { value: 0 }, value: { a: "b" }, span: 0 }]) assert.deepEqual(await method(value), value);
    assert.deepEqual(await method({}), EMPTY);
    assert.deepEqual(await method({ scalars: { f32: 0.1 } }), { ...EMPTY, scalars: { ...DEFAULT_SCALARS, f32: Math.fround(0.1) } });
  }
});

test("the application sees ordinary JavaScript values", async (t) => {
  const { kinds } = await start(t);
  const show = (...texts: string[]) => kinds.show({ ...FULL, texts });
  assert.equal(
    await show("name", "number", "prices"),
    '{ name: undefined, number: 0n, prices: Map(3) { "" => 0, "constructor" => -1, "tea" => 4.5 } }',
  );
  assert.equal(
    await show("time", "span", "wrappedNumber"),
    "{ time: 2026-02-03T04:05:06.789Z, span: -1500.25, wrappedNumber: 9223372036854775808n }",
  );
  assert.equal(
    await show("blobs", "value", "mask"),
    '{ blobs: [ Uint8Array(0) [], Uint8Array(2) [ 1, 2 ] ], value: null, mask: [ "a.b", "c" ] }',
  );
});

test("strings keep characters at every alignment", async (t) => {
  const { kinds } = await start(t);
  const texts = ["é", "ÿ", "Ā", "€", "😀"].flatMap((other) =>
    Array.from({ length: 42 }, (_, i) => `${"abcdefg".repeat(6).slice(0, i)}${other}${"hijklmn".repeat(6).slice(i)}${other}`),
  );
  assert.deepEqual((await kinds.echo({ texts })).texts, texts);
  const long = "a".repeat(9000) + "ü".repeat(9000) + "😀".repeat(300);
  assert.deepEqual(await kinds.run({ name: "surrogates" }), ["a\ufffdb", "\ufffd\ufffd", `${"x".repeat(40)}\ufffd`, long]);
});

test("a value of almost 1 MiB fits in one step", async (t) => {
  const { kinds } = await start(t);
  for (const part of ["0123456789", "ééééé", "яяяяя", "漢字漢.", "😀😀..", "It’s ok."]) {
    const text = part.repeat(104_000);
    assert.ok((await kinds.run({ name: "storeText", argument: text })) === text, part);
  }
});

test("a Date keeps its nanoseconds until it is changed", async (t) => {
  const { kinds } = await start(t);
  for (const timeNs of [1_767_225_600_123_456_789n, -1n]) {
    assert.equal(nsOfDate((await kinds.store({ time: dateOfNs(timeNs) })).time!), timeNs);
  }
  assert.equal(nsOfDate((await kinds.nextDay({ time: dateOfNs(5n) })).time!), 86_400_000_000_000n);
});

test("a Date keeps its nanoseconds in JSON", async (t) => {
  const { kinds } = await start(t);
  for (const text of ["2026-01-01T00:00:00.123Z", "2026-01-01T00:00:00.000001Z", "1969-12-31T23:59:59.999999999Z"]) {
    assert.deepEqual(await kinds.run({ name: "datesInJson", argument: text }), [text, text, `${text.slice(0, 23)}Z`, null, true]);
    assert.equal(JSON.stringify((await kinds.store({ time: new Date(text) })).time), `"${text}"`);
  }
  assert.equal(nsOfDate(new Date("1970-01-01T01:00:00.0015+01:00")), 1_500_000n);
});

test("a malformed value names its field", async (t) => {
  const { kinds } = await start(t);
  const expected: Record<string, string> = {
    nothing: "TypeError: Everything: expected an object, got undefined",
    array: "TypeError: Everything: expected an object, got an array",
    flag: "TypeError: Everything.scalars.flag: expected a boolean, got 1",
    fraction: "RangeError: Everything.scalars.i32: expected an integer from -2147483648 to 2147483647, got 1.5",
    i32: "RangeError: Everything.scalars.i32: expected an integer from -2147483648 to 2147483647, got 2147483648",
    u32: "RangeError: Everything.scalars.u32: expected an integer from 0 to 4294967295, got -1",
    notBigint: "TypeError: Everything.scalars.i64: expected a bigint, got 5",
    i64: "RangeError: Everything.scalars.i64: expected a bigint from -2^63 to 2^63 - 1, got 9223372036854775808n",
    i64Low: "RangeError: Everything.scalars.i64: expected a bigint from -2^63 to 2^63 - 1, got -9223372036854775809n",
    u64: "RangeError: Everything.scalars.u64: expected a bigint from 0 to 2^64 - 1, got 18446744073709551616n",
    u64Low: "RangeError: Everything.scalars.u64: expected a bigint from 0 to 2^64 - 1, got -1n",
    u64Lower: "RangeError: Everything.scalars.u64: expected a bigint from 0 to 2^64 - 1, got -1099511627776n",
    f64: 'TypeError: Everything.scalars.f64: expected a number, got "1"',
    text: "TypeError: Everything.scalars.text: expected a string, got null",
    longText: "RangeError: Everything.scalars.shortText: has 10 bytes, and at most 8 are allowed",
    zero: "RangeError: Everything.scalars.shortText: a string with a bound cannot contain U+0000",
    data: "TypeError: Everything.scalars.data: expected a Uint8Array, got an array",
    longData: "RangeError: Everything.scalars.shortBytes: has 5 bytes, and at most 4 are allowed",
    few: "RangeError: Everything.few: has 4 elements, and at most 3 are allowed",
    notList: "TypeError: Everything.numbers: expected an array, got another kind of object",
    hole: "TypeError: Everything.many[1]: expected an object, got undefined",
    element: "TypeError: Everything.many[1].text: expected a string, got a Promise (use await)",
    notMap: "TypeError: Everything.prices: expected a Map, got an object",
    key: "TypeError: Everything.inners[1] (the key): expected a bigint, got 1",
    mapValue: 'TypeError: Everything.prices["tea"]: expected a number, got 1n',
    oneof: "TypeError: Everything.number: is in a oneof with name; set one of them to undefined",
    time: "TypeError: Everything.time: expected a Date, got 0",
    invalidTime: "RangeError: Everything.time: expected a valid Date in the years 1 to 9999",
    span: "RangeError: Everything.span: expected at most 10,000 years, in milliseconds, got Infinity",
    json: 'TypeError: Everything.json["a"][0]["b"]: expected a JSON value, got 1n',
    jsonNumber: "RangeError: Everything.value: expected a finite number, got NaN",
    cycle: `RangeError: Everything.tree${".left".repeat(33)}: is nested more than 32 deep, or contains itself`,
  };
  for (const [name, summary] of Object.entries(expected)) {
    const error = await kinds.malformed({ name }).then(assert.fail as () => never, (failure) => failure);
    const [first, frame] = error.message.split("\n");
    assert.equal(first, summary);
    assert.match(frame, /^ {4}at malformed \(src\/index\.ts:\d+\)$/);
    assert.equal(error.code, ["longText", "zero", "longData", "few"].includes(name) ? Code.InvalidArgument : Code.Internal, name);
  }
  await assert.rejects(kinds.malformed({ name: "getter" }), { code: Code.DataLoss, message: "from a getter" });
});

test("the test library refuses malformed requests", async (t) => {
  const { kinds } = await start(t);
  await assert.rejects(kinds.echo({ many: [{ u64: -1n }] }), {
    name: "TypeError",
    message: /^Everything\.many\[0\]\.u64: expected a bigint/,
  });
  await assert.rejects(kinds.echo({ name: "", number: 1n }), /is in a oneof with name/);
  await assert.rejects(kinds.echo({ fewTexts: ["12345"] }), /fewTexts\[0\]: has a length of 5/);
  await assert.rejects(kinds.echo({ tree: chain(40) }), /nested more than 32 deep/);
});
