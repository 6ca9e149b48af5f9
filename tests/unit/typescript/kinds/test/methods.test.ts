import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test, type TestContext } from "node:test";
import { Code, type JsonValue, start } from "../gen/testing";
import { operators } from "../src/operators";

async function open(t: TestContext) {
  const app = await start(t);
  return { ...app, run: (name: string, argument?: JsonValue) => app.kinds.run({ name, argument }) };
}

/** For a bug after the first step. */
const paused = (pattern: string) => ({ message: new RegExp(`^call \\d+ of \\S+ is paused: ${pattern}`) });

/** The location of a line of src/errors.ts, as a regular expression. */
function at(marker: string): string {
  const line = readFileSync("src/errors.ts", "utf8")
    .split("\n")
    .findIndex((text) => text.endsWith(`// line: ${marker}`));
  assert.ok(line >= 0);
  return `\\n    at \\S+ \\(src/errors\\.ts:${line + 1}:\\d+\\)`;
}

const internal = (pattern: string) => ({ code: Code.Internal, message: new RegExp(pattern) });

test("services with equal method names", async (t) => {
  const { kinds, signals } = await open(t);
  assert.equal(await kinds.get(), "from Kinds");
  assert.deepEqual(await signals.set({ name: "a", value: 3 }), {});
  assert.deepEqual(await signals.get({ name: "a" }), { name: "a", value: 3 });
});

test("a Failure reaches the caller and rolls back", async (t) => {
  const { run } = await open(t);
  await assert.rejects(run("failure"), { code: Code.PermissionDenied, message: "nö" });
  await assert.rejects(run("failure"), { code: Code.PermissionDenied }); // Not already_exists.
});

test("exceptions have their lines", async (t) => {
  const { run, kinds } = await open(t);
  await assert.rejects(run("typeError"), internal(`^TypeError: cannot read property 'field' of undefined${at("deepest")}${at("caller")}`));
  await assert.rejects(run("throwValue"), internal("^uncaught value: { reason: 7n }\n    at run \\(src/index.ts:"));
  await assert.rejects(run("longMessage"), internal(`^Error: €{100}.*\\.\\.\\.${at("long")}`));
  await assert.rejects(run("saveMalformed", "flag"), internal(`^TypeError: Everything.scalars.flag: .*${at("save")}`));
  assert.equal(await run("catchMalformed"), "Signal.name: expected a string, got 1");
  await assert.rejects(kinds.wait({ name: "afterWait" }), paused(`RangeError: late${at("late")}`));
  await assert.rejects(kinds.wait({ name: "timerThrows" }), paused(`Error: in a timer${at("timer")}`));
});

test("errors name the function and the cause", async (t) => {
  const { run, kinds } = await open(t);
  for (const name of ["renamed", "typeError"]) await assert.rejects(run(name), internal("\n    at deepest \\(src/"));
  await assert.rejects(kinds.wait({ name: "sleepUntilInvalid" }), internal("sleepUntil: the Date is invalid"));
  await assert.rejects(run("getLongKey"), { code: Code.InvalidArgument, message: /default bound of 64, which \(maroon.max_bytes\) raises/ });
  for (const name of ["number", "bigint", "date", "time", "compare"]) {
    await assert.rejects(run("localized", [name, "sv"]), internal("the locale \"sv\" is not supported.*\n.*src/environment.ts"));
  }
  assert.deepEqual([await run("localized", ["number"]), await run("localized", ["compare"])], ["1,234.5", -1]);
});

test("promises that nothing handles or settles", async (t) => {
  const { kinds } = await open(t);
  await assert.rejects(kinds.wait({ name: "unhandled" }), internal(`^unhandled rejection: Failure: nobody listens${at("unhandled")}`));
  await assert.rejects(kinds.wait({ name: "neverSettles" }), paused("TypeError: kinds.wait awaits a promise that can never settle"));
  assert.equal(await kinds.wait({ name: "handledLater" }), "caught");
});

test("methods cannot exceed their options", async (t) => {
  const { run, kinds } = await open(t);
  await assert.rejects(kinds.read({ name: "write" }), internal("signalsTable.insert cannot be used in kinds.read, which is read-only"));
  await assert.rejects(
    run("sleep"),
    internal("sleep needs a durable method; add option \\(maroon.durable\\) = true to kinds.run\n.*errors.ts"),
  );
  await assert.rejects(run("child"), internal("kinds.work needs a durable method"));
});

test("ordinary amounts of work fit in a step, and more ends only the call", async (t) => {
  const { run, sandbox } = await open(t);
  await assert.rejects(run("logThenSpin"), { code: Code.ResourceExhausted });
  assert.match(await sandbox.log(), /before the loop/);
  await run("touchEntries", 500);
  assert.equal(await run("spin", 9000), 13_500);
  await run("touchRows", 1300);
  assert.equal(await run("recurse", 400), 400);
  await assert.rejects(run("spin", 1e9), { code: Code.ResourceExhausted });
  await assert.rejects(run("recurse", 1e6), { name: "Failure" });
  await assert.rejects(run("allocate"), internal("out of memory"));
  assert.equal(await run("recurse", 1), 1);
});

test("saving rows", async (t) => {
  const { run } = await open(t);
  await assert.rejects(run("saveStale"), { code: Code.Aborted, message: /cannot be saved: the row/ });
  await assert.rejects(run("saveUnread"), internal("the row exists, and this object was not read from the table.*\n.*src/tables.ts"));
  await assert.rejects(run("insertTwice"), { code: Code.AlreadyExists });
  assert.deepEqual(await run("saveTwice"), ['{"name":"copy","value":3}', 3]);
});

test("scans agree with a filter for all bounds", async (t) => {
  const { run } = await open(t);
  await run("fillEntries");
  const rows = [-2, -1, 0, 1, 2, 3].map((position) => ({ position, score: Math.abs(position) / 2 }));
  rows.sort((a, b) => a.score - b.score || a.position - b.position);
  type Bound = { score: number; position?: number };
  const compare = (row: Required<Bound>, bound: Bound) => row.score - bound.score || row.position - (bound.position ?? row.position);
  const bounds: Bound[] = [{ score: -1 }, { score: 0.5 }, { score: 1, position: -2 }, { score: 1.25 }, { score: 1.5 }];
  const lower = [{}, ...bounds.flatMap((bound) => [{ from: bound }, { after: bound }])] as { from?: Bound; after?: Bound }[];
  const upper = [{}, ...bounds.slice(1, 4).flatMap((bound) => [{ to: bound }, { before: bound }])] as { to?: Bound; before?: Bound }[];
  for (const options of lower.flatMap((low) => upper.map((high) => ({ ...low, ...high })))) {
    const { from, after, to, before } = options;
    const expected = rows
      .filter((row) => (!from || compare(row, from) >= 0) && (!after || compare(row, after) > 0))
      .filter((row) => (!to || compare(row, to) <= 0) && (!before || compare(row, before) < 0))
      .map((row) => `b${row.position}`);
    for (const reverse of [false, true]) {
      const ordered = reverse ? [...expected].reverse() : expected;
      for (const page of [{}, { offset: 1 }, { offset: 2, limit: 2 }] as { offset?: number; limit?: number }[]) {
        const argument = { where: { default: "b" }, options: { ...options, ...page, reverse } };
        const wanted = ordered.slice(page.offset).slice(0, page.limit);
        assert.deepEqual(await run("byScore", argument), wanted, JSON.stringify(argument));
        assert.equal(await run("countByScore", argument), wanted.length, JSON.stringify(argument));
      }
    }
  }
});

test("a count agrees with the remaining rows", async (t) => {
  const { run } = await open(t);
  await run("fillEntries");
  await assert.rejects(run("byKey", { options: { offset: -1 } }), internal("offset must be a number from 0 on, and is -1"));
  assert.deepEqual(await run("byKey", { options: { offset: 1e30 } }), []);
  assert.deepEqual(await run("countRemaining"), [4, 2, 3, 3, 0, 4, 4, 6]);
});

test("one call counts and skips more rows than it could read", async (t) => {
  const { run } = await open(t);
  for (let first = 0; first < 100_000; first += 400) await run("fillMany", first);
  assert.deepEqual(await run("countMany", 99_998), [100 * 100_000, 99_998]);
});

test("other kinds of scans", async (t) => {
  const { run } = await open(t);
  await run("fillEntries");
  assert.deepEqual(await run("byKey", { options: { after: { default: "a" }, limit: 2 } }), ["b-2", "b-1"]);
  assert.deepEqual(await run("byKey", { options: { limit: 0 } }), []);
  assert.deepEqual(await run("byDue"), [9, ["a2", "b2", "c2"], "c3"]);
  assert.deepEqual([await run("byCode", "c-1"), await run("byCode", "d")], [-1, null]);
  assert.deepEqual(await run("mapAndFilter"), [["a-2", null, "a2"], "a-2"]);
  assert.deepEqual(await run("firstThenAll"), ["a-2,a-2,a-2,a-1", "b-1,b-1,b-1,b2"]);
  for (const reverse of [false, true]) assert.deepEqual(await run("openBounds", reverse), [18, 18, 18, 9, 6, 3]);
  assert.deepEqual(await run("raiseScores"), [2, 1.5, 1, 1.5, 2, 2.5]);
  const pages = (await run("pages")) as string[];
  assert.deepEqual([pages.length, new Set(pages).size], [18, 18]);
  await assert.rejects(run("byKey", { where: { position: 1 } }), internal("entries.byKey: default is missing"));
  await assert.rejects(run("byKey", { options: { from: {}, after: {} } }), internal("either from or after"));
  assert.deepEqual(await run("deleteWhileScanning"), [12, false, true, "a0"]);
});

test("a patch changes only the fields that it has", async (t) => {
  const { kinds, run } = await open(t);
  const kept = { id: 1, token: "t", title: "Tea", job: { value: 7, delayMs: 0, fails: false } };
  await kinds.patch({ ...kept, nickname: "n", email: "e" });
  assert.deepEqual(await kinds.patch({ id: 1, cents: 450 }), { ...kept, tenant: 0, cents: 450, nickname: "n", email: "e" });
  assert.deepEqual(await kinds.patch({ id: 1, nickname: "", phone: "p" }), { ...kept, tenant: 0, cents: 450, nickname: "", phone: "p" });
  await assert.rejects(run("erase", "title"), internal("Account.title: undefined would erase"));
  await assert.rejects(run("erase", "value"), internal("Job.value: undefined would erase"));
  await run("erase", "token");
  assert.equal((await kinds.patch({ id: 1 })).token, undefined);
});

test("a unique lookup without a value finds no row", async (t) => {
  const { kinds, run } = await open(t);
  await kinds.patch({ id: 1 });
  await kinds.patch({ id: 2, token: "" });
  assert.deepEqual(await run("unsetToken"), [null, 2, 1]);
});

test("the top level, the clock and random numbers", async (t) => {
  const { run, sandbox } = await open(t);
  assert.deepEqual(
    [await run("topLevel"), await run("topLevel")],
    [
      [1, 0],
      [1, 0],
    ],
  );
  await sandbox.skip(86_400_000);
  const [nowMs, text, offset, ...random] = [...((await run("clock")) as number[]), ...((await run("clock")) as number[]).slice(3)];
  assert.deepEqual([nowMs, text, Math.abs(offset)], [Date.UTC(2026, 0, 2), "2026-01-02T00:00:00.000Z", 0]);
  assert.deepEqual(await sandbox.now(), new Date(nowMs));
  assert.equal(new Set(random.filter((number) => number >= 0 && number < 1)).size, 4);
});

test("properties and comparisons agree with those of Node.js", async (t) => {
  const { run } = await open(t);
  assert.deepEqual(await run("operators"), operators.operators());
});

test("a bounded string of any length survives, wherever its first other character is", async (t) => {
  const { run, signals } = await open(t);
  const ascii = Array.from({ length: 64 }, (_, i) => String.fromCharCode(127 - 2 * i)).join("");
  const prefixes = Array.from({ length: 65 }, (_, length) => ascii.slice(0, length));
  const mixed = prefixes.slice(0, 20).flatMap((prefix) => [`${prefix}\x80`, `${prefix}é${prefix}`, `${prefix}€`]);
  for (const [value, name] of [...prefixes, ...mixed].entries()) {
    await signals.set({ name, value });
    assert.deepEqual(await signals.get({ name }), { name, value });
  }
  for (const prefix of prefixes.slice(0, 20))
    await assert.rejects(run("getKey", `${prefix}\0`), { code: Code.InvalidArgument, message: /cannot contain U\+0000/ });
});

test("console", async (t) => {
  const { run, sandbox } = await open(t);
  await run("log");
  const [plain, warning, error, debug] = (await sandbox.log()).split("\n");
  assert.match(
    plain,
    / info .*: plain 1 { list: \[ 1n, "a", Map\(1\) { 1 => Set\(1\) { null } } \], date: 1970-\S+, self: \[Circular\] }$/,
  );
  assert.match(warning, / warning .*: tea is 5% Uint8Array\(1\) \[ 7 \]$/);
  assert.match(error, / error .*: Error: logged.*src\/environment\.ts:\d+/);
  assert.match(debug, / debug .*: x{1000,1024}[^x]*$/);
});

test("text encodings agree with those of Node.js", async (t) => {
  const { run } = await open(t);
  const units = [0, 0x7f, 0x80, 0x7ff, 0x800, 0xffff, 0xd83d, 0xde00, 0xde00, 0xd83d];
  assert.deepEqual(await run("encode", units), [...new TextEncoder().encode(String.fromCharCode(...units))]);
  const inputs = ["efbbbf41efbbbf", "f09f9880e282acc3a9", "c0af41", "eda080", "f4908080", "e28241", "f09f98", "80ffc2", "e08080f08080"];
  for (const bytes of inputs.map((hex) => [...Buffer.from(hex, "hex")])) {
    const expected = new TextDecoder().decode(Uint8Array.from(bytes));
    assert.deepEqual([await run("decode", bytes), await run("decodeStream", bytes)], [expected, expected]);
  }
  assert.deepEqual(await run("builtTexts"), ["é", "’😀\ufffd"]);
  await assert.rejects(run("decodeFatal", [0xff]), internal("not valid UTF-8"));
  assert.deepEqual(await run("encodeInto", "aé😀"), { read: 2, written: 3 });
  for (const text of ["", "a", "ab", "abc", "\xff\0\x80é"]) assert.deepEqual(await run("base64", text), [btoa(text), text]);
});

test("structuredClone and the standard library", async (t) => {
  const { run } = await open(t);
  assert.deepEqual(await run("clone"), [true, true, 5, "/a/g", [2, 3], true]);
  await assert.rejects(run("cloneFunction"), internal("DataCloneError: structuredClone: a function cannot be cloned"));
  await assert.rejects(run("evaluate"), internal("eval is not supported"));
  assert.deepEqual(await run("language"), [[1, 2, 3], 2, "añb", 0.1 + 0.2, Math.SQRT2, `${7n ** 30n}`]);
});
