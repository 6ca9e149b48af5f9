// @ts-check
// Builds or tests the TypeScript application in the current directory, whose code is already generated.
// maroonctl runs it (cmd/ctl/app/app_typescript.c):
//   node build.mjs build OUTPUT.wasm   checks the types, and builds the module and the worker
//   node build.mjs quick OUTPUT.wasm   builds them without checking the types
//   node build.mjs test PATTERN        checks the types of the tests, and runs them
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { setFlagsFromString } from "node:v8";
import { bundle } from "./bundle.mjs";
import { createModule } from "./image.mjs";
import { BuildError, bundled, installCompiler, installPackages, readManifest, writeList } from "./project.mjs";
import { runTests } from "./test.mjs";
import { checkTypes } from "./types.mjs";
import { bundleWorker, listLinkedSources, writeWorker } from "./worker.mjs";

/** @param {string} output */
async function writeModule(output) {
  const manifest = readManifest();
  const engine = readFileSync(new URL("engine.wasm", import.meta.url));
  // The engine runs only the top level here, so optimizing it would take more CPU than the whole build.
  setFlagsFromString("--no-wasm-tier-up --no-wasm-dynamic-tiering");
  const module = createModule(engine, await bundle(manifest), manifest);
  mkdirSync(dirname(output), { recursive: true });
  writeFileSync(output, module);
}

/**
 * Waits for all steps, and returns their errors. If several steps find fault with one line, the first one counts.
 * @param {Promise<unknown>[]} steps
 */
async function errorsOf(steps) {
  /** @type {string[]} */
  const errors = [];
  const lineOf = (/** @type {string} */ error) => /^[^:\n]+:\d+:/.exec(error)?.[0] ?? error;
  for (const result of await Promise.allSettled(steps)) {
    if (result.status === "fulfilled") continue;
    if (!(result.reason instanceof BuildError)) throw result.reason;
    const reported = new Set(errors.map(lineOf));
    errors.push(...result.reason.errors.filter((error) => !reported.has(lineOf(error))));
  }
  return errors;
}

/**
 * Returns the file that an error names, and those that would satisfy an import that it lacks.
 * @param {string} error
 */
function filesOf(error) {
  const [, file, missing] = /^([^:\n]+):\d+:(?:.*Could not resolve "(\.[^"]*)")?/.exec(error) ?? [];
  if (missing === undefined) return file === undefined ? [] : [file];
  const stem = resolve(dirname(file), missing.replace(/\.js$/, ""));
  return [file, ...["", ".ts", ".js", "/index.ts", "/index.js"].map((ending) => stem + ending)];
}

/**
 * @param {string | undefined} command
 * @param {string} argument
 */
async function run(command, argument) {
  installPackages();
  installCompiler();
  if (command === "test") return runTests(argument);
  const types = command === "build" ? checkTypes("tsconfig.json", readManifest()) : Promise.resolve();
  const worker = bundleWorker(readManifest());
  const errors = await errorsOf([writeModule(argument), worker, types]);
  if (command === "quick") {
    writeList("build/other-inputs.txt", errors.length > 0 ? [...bundled, ...errors.flatMap(filesOf)] : await listLinkedSources(readManifest()));
  }
  if (errors.length > 0) throw new BuildError(errors);
  const code = await worker;
  if (code !== undefined) writeWorker(code);
  writeList("build/inputs.txt", bundled.filter(existsSync));
  return 0;
}

try {
  process.exitCode = await run(process.argv[2], process.argv[3] ?? "");
} catch (error) {
  if (!(error instanceof BuildError)) throw error;
  console.error(error.message);
  process.exitCode = 1;
}
