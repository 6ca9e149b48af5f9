// @ts-check
// Runs a bundle's top level in the engine, and writes a module that starts from the resulting memory.
// Only the data segments and the schema differ from the engine, so nodes can reuse its machine code.
import { isUtf8 } from "node:buffer";
import { BuildError } from "./project.mjs";
import { customSection, leb128, SECTION, section, splitSections } from "./sections.mjs";
import { MAPPING_LENGTH } from "./source-map.mjs";
import { FrozenUses } from "./top-level.mjs";

/** A new segment takes about 10 bytes, and work when a node loads the module. */
const GAP_BYTES = 64;
const SDK_NAME = "maroon-sdk"; // as in engine/engine.h

/**
 * `mrn_text_convert` of maroon/module.h, for the top level.
 * @param {Buffer} memory
 * @param {number[]} parameters
 */
function convertText(memory, [conversion, from, fromCount, to, toCount]) {
  const [WIDE, REPLACED] = [1 << 30, 1 << 31];
  const source = /** @type {const} */ (["utf8", "utf8", "latin1", "utf16le"])[conversion];
  const target = /** @type {const} */ (["latin1", "utf16le", "utf8", "utf8"])[conversion];
  const input = memory.subarray(from, from + fromCount * (source === "utf16le" ? 2 : 1));
  const text = input.toString(source);
  const output = Buffer.from(text, target);
  const unitBytes = target === "utf16le" ? 2 : 1;
  output.copy(memory, to, 0, toCount * unitBytes);
  const valid = source === "utf8" ? isUtf8(input) : output.toString() === text;
  return (output.length / unitBytes) | (/[^\0-\xff]/.test(text) ? WIDE : 0) | (valid ? 0 : REPLACED);
}

/** The functions of engine/image.c, in one instance of the engine. */
class Engine {
  /** How often it has read the time or a random number. */
  frozenCount = 0;

  /**
   * @param {WebAssembly.Module} module
   * @param {(name: import("./top-level.mjs").FrozenImport) => void} [onFrozen] for a second run, whose log is dropped
   */
  constructor(module, onFrozen) {
    let seed = 0n;
    const frozen = (/** @type {import("./top-level.mjs").FrozenImport} */ name, /** @type {bigint} */ value) => {
      this.frozenCount++;
      onFrozen?.(name);
      return value;
    };
    /** @type {Record<string, Function>} */
    const available = {
      mrn_call_time_us: () => frozen("mrn_call_time_us", 0n),
      mrn_call_random: () => frozen("mrn_call_random", (seed = BigInt.asIntN(64, seed * 6364136223846793005n + 1442695040888963407n))),
      mrn_call_log: (/** @type {number} */ _, /** @type {number} */ at, /** @type {number} */ length) => {
        if (onFrozen === undefined) console.error(this.memory.toString("utf8", at, at + length));
      },
      mrn_text_convert: (/** @type {number[]} */ ...parameters) => convertText(this.memory, parameters),
    };
    const imports = WebAssembly.Module.imports(module).map(({ name }) => [
      name,
      available[name] ??
        (() => {
          throw new Error(`it called ${name}`);
        }),
    ]);
    const maroon = Object.fromEntries(imports);
    const sources = Object.fromEntries(WebAssembly.Module.imports(module).map((entry) => [entry.module, maroon]));
    /** @type {Record<string, any>} */
    this.exports = new WebAssembly.Instance(module, sources).exports;
    this.memory = Buffer.from(this.exports.memory.buffer);
  }

  /**
   * Copies bytes into the engine, with a zero after them, and returns their address.
   * @param {Uint8Array} bytes
   * @returns {number}
   */
  put(bytes) {
    const at = this.exports.image_allocate(bytes.length);
    if (at === 0) throw new BuildError([`maroonctl: a bundle of ${bytes.length} bytes is too large for the engine`]);
    this.memory.set(bytes, at);
    return at;
  }

  /**
   * Calls a function that returns a `struct outcome`.
   * @param {import("./source-map.mjs").SourceMap} map
   * @param {string} name
   * @param {number[]} parameters
   */
  run(map, name, ...parameters) {
    let outcome;
    try {
      outcome = this.exports[name](...parameters);
    } catch (error) {
      throw new BuildError([`maroonctl: the application's top level stopped the engine: ${error}; look for endless recursion`]);
    }
    const [failed, at, length] = new Uint32Array(this.memory.buffer, outcome, 3);
    const bytes = this.memory.subarray(at, at + length);
    if (failed) throw new BuildError([describeException(bytes.toString(), map)]);
    return bytes;
  }

  /** Returns the stack of the top level, while that calls an import. */
  trace() {
    const [, at, length] = new Uint32Array(this.memory.buffer, this.exports.image_trace(), 3);
    return this.memory.toString("utf8", at, at + length);
  }
}

/**
 * @param {string} text an exception and its stack
 * @param {import("./source-map.mjs").SourceMap} map
 */
function readStack(text, map) {
  const lines = text
    .replace(/\bbundle:(\d+):(\d+)/g, (_, line, column) => map.locate(Number(line), Number(column)) ?? SDK_NAME)
    .split("\n")
    .filter((line) => line !== "" && !/^ {4}at .*\((native\)|maroon-sdk|gen\/)/.test(line));
  const locations = lines.flatMap((line) => /^ {4}at (?:.*\()?([^()]+:\d+:\d+)\)?$/.exec(line)?.[1] ?? []);
  return { lines, locations };
}

/**
 * @param {string} text an exception and its stack
 * @param {import("./source-map.mjs").SourceMap} map
 */
function describeException(text, map) {
  const { lines, locations } = readStack(text, map);
  return `${locations.find((location) => !location.includes("node_modules/")) ?? "maroonctl"}: error: ${lines.join("\n")}`;
}

/**
 * Runs the top level again to find the lines that read the time or random numbers. Traces would leave garbage in the image.
 * @param {WebAssembly.Module} module
 * @param {Buffer} bytecode
 * @param {import("./source-map.mjs").SourceMap} map
 * @param {number} setupCount the reads of QuickJS itself, which come first
 */
function warnOfFrozenValues(module, bytecode, map, setupCount) {
  const uses = new FrozenUses();
  /** @type {Engine} */
  const tracer = new Engine(module, (name) => {
    if (tracer.frozenCount > setupCount) uses.add(name, () => tracer.trace());
  });
  try {
    tracer.run(map, "image_load", tracer.put(bytecode), bytecode.length);
  } catch (error) {
    if (!(error instanceof BuildError)) throw error; // The traces may have filled the heap.
  }
  for (const warning of uses.warnings((stack) => readStack(stack, map).locations)) console.error(warning);
}

/**
 * Returns a data section for the bytes of a range that are not zero.
 * @param {Buffer} memory
 * @param {number} start
 * @param {number} end
 */
function dataSection(memory, start, end) {
  const [ACTIVE, I32_CONST, END] = [0, 0x41, 0x0b];
  const segments = [];
  for (let first = start; first < end; first++) {
    if (memory[first] === 0) continue;
    let last = first;
    for (let at = first; at < end && at - last < GAP_BYTES; at++) if (memory[at] !== 0) last = at;
    const bytes = memory.subarray(first, last + 1);
    segments.push(Buffer.concat([Buffer.from([ACTIVE, I32_CONST]), leb128(first), Buffer.from([END]), leb128(bytes.length), bytes]));
    first = last;
  }
  return section(SECTION.data, [leb128(segments.length), ...segments]);
}

/**
 * @param {Buffer} engine
 * @param {{code: string, map: import("./source-map.mjs").SourceMap}} bundle
 * @param {import("./project.mjs").Manifest} manifest
 */
export function createModule(engine, { code, map }, { schema }) {
  const module = new WebAssembly.Module(new Uint8Array(engine));
  // A path outside the project would make the module depend on where it is built.
  const files = map.files.map((file) => (file.startsWith("gen/") ? SDK_NAME : file.replace(/^.*node_modules\//, "node_modules/")));
  const compiler = new Engine(module);
  const source = compiler.put(Buffer.from(code));
  const mappings = compiler.put(new Uint8Array(map.mappings.buffer));
  const names = compiler.put(Buffer.from(files.join("\0")));
  const bytecode = compiler.run(map, "image_compile", source, mappings, map.mappings.length / MAPPING_LENGTH, names, files.length);

  const loader = new Engine(module);
  const { __stack_pointer: stackTop, __heap_base: heapBase, image_arena_end: arenaEnd } = loader.exports;
  if (arenaEnd() !== heapBase.value) throw new Error("the engine was linked with data above its arena");
  const arena = loader.run(map, "image_load", loader.put(bytecode), bytecode.length);
  if (loader.frozenCount > compiler.frozenCount) warnOfFrozenValues(module, bytecode, map, compiler.frozenCount);

  const { header, sections } = splitSections(engine);
  const kept = sections.filter(({ id }) => ![SECTION.custom, SECTION.data, SECTION.dataCount].includes(id));
  return Buffer.concat([
    header,
    ...kept.map(({ id, content }) => section(id, [content])),
    dataSection(loader.memory, stackTop.value, arena.byteOffset + arena.length),
    customSection("maroon.schema", [Buffer.from(schema, "hex")]),
  ]);
}
