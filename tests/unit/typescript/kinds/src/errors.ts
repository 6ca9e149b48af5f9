// Scripts that fail. A test finds the line that it expects by the comment at its end.
import { Code, everythings, Failure, kinds, signalsTable, sleep } from "../gen";

function cyclic(): object {
  const tree: { left?: object } = {};
  tree.left = tree;
  return tree;
}

export const malformedValues: Record<string, () => unknown> = {
  nothing: () => undefined,
  array: () => [],
  flag: () => ({ scalars: { flag: 1 } }),
  fraction: () => ({ scalars: { i32: 1.5 } }),
  i32: () => ({ scalars: { i32: 2 ** 31 } }),
  u32: () => ({ scalars: { u32: -1 } }),
  notBigint: () => ({ scalars: { i64: 5 } }),
  i64: () => ({ scalars: { i64: 2n ** 63n } }),
  i64Low: () => ({ scalars: { i64: -(2n ** 63n) - 1n } }),
  u64: () => ({ scalars: { u64: 2n ** 64n } }),
  u64Low: () => ({ scalars: { u64: -1n } }),
  u64Lower: () => ({ scalars: { u64: -(2n ** 40n) } }),
  f64: () => ({ scalars: { f64: "1" } }),
  text: () => ({ scalars: { text: null } }),
  longText: () => ({ scalars: { shortText: "ééééé" } }),
  zero: () => ({ scalars: { shortText: "a\0" } }),
  data: () => ({ scalars: { data: [1] } }),
  longData: () => ({ scalars: { shortBytes: new Uint8Array(5) } }),
  few: () => ({ few: [1, 2, 3, 4] }),
  notList: () => ({ numbers: new Set() }),
  hole: () => ({ many: [{}, undefined] }),
  element: () => ({ many: [{}, { text: Promise.resolve("") }] }),
  notMap: () => ({ prices: { a: 1 } }),
  key: () => ({ inners: new Map([[1, {}]]) }),
  mapValue: () => ({ prices: new Map([["tea", 1n]]) }),
  oneof: () => ({ name: "", number: 0n }),
  time: () => ({ time: 0 }),
  invalidTime: () => ({ time: new Date(NaN) }),
  span: () => ({ span: Infinity }),
  json: () => ({ json: { a: [{ b: 1n }] } }),
  jsonNumber: () => ({ value: NaN }),
  cycle: () => ({ tree: cyclic() }),
  getter: () => ({
    get maybe() {
      throw new Failure(Code.DataLoss, "from a getter");
    },
  }),
};

function deepest(value: { missing?: { field: number } }): number {
  return value.missing!.field; // line: deepest
}

function recurse(depth: number): number {
  return depth === 0 ? 0 : 1 + recurse(depth - 1);
}

export const errors = {
  failure() {
    signalsTable.insert({ name: "written" });
    throw new Failure(Code.PermissionDenied, "nö");
  },
  typeError() {
    return 1 + deepest({}); // line: caller
  },
  throwValue() {
    throw { reason: 7n };
  },
  longMessage() {
    throw new Error("€".repeat(2000)); // line: long
  },
  saveMalformed(name: string) {
    everythings.save(malformedValues[name]!() as never); // line: save
  },
  catchMalformed() {
    try {
      return signalsTable.get(1 as never);
    } catch (error) {
      return error instanceof TypeError && error.message;
    }
  },
  write: () => signalsTable.insert({ name: "a" }),
  sleep: () => sleep(1),
  child: () => kinds.work({}),
  async afterWait() {
    await sleep(1);
    throw new RangeError("late"); // line: late
  },
  async unhandled() {
    void Promise.reject(new Failure(Code.NotFound, "nobody listens")); // line: unhandled
    await sleep(1);
  },
  async handledLater() {
    const promise = Promise.reject(new Error("caught"));
    await Promise.resolve();
    return promise.catch((error: Error) => error.message);
  },
  async neverSettles() {
    await sleep(1);
    await new Promise(() => undefined);
  },
  timerThrows: () =>
    new Promise(() =>
      setTimeout(() => {
        throw new Error("in a timer"); // line: timer
      }),
    ),
  recurse,
  spin(turns: number) {
    let sum = 0;
    for (let i = 0; i < turns; i++) sum += i & 3;
    return sum;
  },
  logThenSpin() {
    console.log("before the loop");
    for (;;);
  },
  allocate: () => new Uint8Array(50 << 20).length,
};
