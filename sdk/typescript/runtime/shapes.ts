// QuickJS builds an object one property at a time, and shares each intermediate layout, or shape, only while
// another object has it. Keeping one object of each common shape in the image spares every call that work.
import { Code, Failure } from "./common";

function samples(): object[] {
  const found: object[] = [];
  const promise = new Promise((resolve) => found.push(resolve));
  const generator = (async function* () {})();
  found.push(
    promise,
    generator,
    () => 0,
    async () => 0,
    new Error("a"),
    new Failure(Code.Unknown, "a"),
    new Date(),
    new Map(),
    new Set(),
  );
  found.push([][Symbol.iterator](), new Map().entries(), new Set().values(), new Uint8Array(), new ArrayBuffer(0));
  found.push({ value: 0, done: false }, { done: false, value: 0 }, { status: "", value: 0 }, { status: "", reason: 0 });
  return found;
}

/** Returns objects with every shape that a sample has passed through. */
export function commonShapes(): object[] {
  return samples().flatMap((sample) => {
    const properties = Object.entries(Object.getOwnPropertyDescriptors(sample));
    return Array.from({ length: properties.length + 1 }, (_, count): object =>
      Object.create(Object.getPrototypeOf(sample), Object.fromEntries(properties.slice(0, count))),
    );
  });
}
