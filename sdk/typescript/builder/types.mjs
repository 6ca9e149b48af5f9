// @ts-check
// Checks types with check.mjs, unless nothing has changed since a check that found nothing.
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { isAbsolute, join } from "node:path";
import { fileURLToPath } from "node:url";
import { ACTIONS, BuildError, ENTRY, listFiles } from "./project.mjs";

/** @param {string[]} files */
function digestOf(files) {
  const hash = createHash("sha256");
  for (const file of files) {
    const status = statSync(file, { throwIfNoEntry: false });
    hash.update(`${file} ${status?.size} ${status?.ctimeMs}\n`);
  }
  return hash.digest("hex");
}

/**
 * Moves an error about a method's signature from the generated main.ts or worker.ts to the author's function.
 * @param {string} error
 * @param {import("./project.mjs").Manifest} manifest
 */
function relocate(error, manifest) {
  const match = /^gen\/(?:main|worker)\.ts:(\d+):\d+: error (TS\d+): /.exec(error);
  const [generated, entry, methods] = error.startsWith("gen/worker")
    ? ["gen/worker.ts", ACTIONS, manifest.actions]
    : ["gen/main.ts", ENTRY, manifest.methods];
  const line = match && readFileSync(generated, "utf8").split("\n")[Number(match[1]) - 1];
  const method = methods.find((candidate) => line?.includes(`$app.${candidate.export} `));
  if (!match || !method) return error;
  const text = `error: ${method.export} does not fit ${method.name}: ${error.slice(match[0].length)}`;
  const declaration = new RegExp(`\\b(function|const|let|var|as)\\s+${method.export}\\b`);
  const isMissing = match[2] === "TS2339" || match[2] === "TS2551";
  for (const file of isMissing ? [] : [entry, ...listFiles("src")]) {
    const position = readFileSync(file, "utf8")
      .split("\n")
      .findIndex((source) => declaration.test(source));
    if (position >= 0) return `${file}:${position + 1}:1: ${text}`;
  }
  return `${method.location}: ${text}`;
}

/**
 * Gives the compiler's diagnostics the form and the locations of the build's other errors.
 * @param {string[]} diagnostics
 * @param {import("./project.mjs").Manifest} manifest
 */
export function formatErrors(diagnostics, manifest) {
  return diagnostics.map((text) => relocate(text.replace(/\((\d+),(\d+)\): /, ":$1:$2: "), manifest));
}

/**
 * @param {string} config
 * @param {import("./project.mjs").Manifest} manifest
 */
export async function checkTypes(config, manifest) {
  const stampFile = join("build", `${config.replaceAll("/", "-")}.checked`);
  const script = fileURLToPath(new URL("check.mjs", import.meta.url));
  const isTest = (/** @type {string} */ file) => file.startsWith("test/");
  const project = digestOf(listFiles(".").filter((file) => /\.([cm]?[jt]sx?|json)$/.test(file) && (isTest(config) || !isTest(file))));
  const [digests, ...checked] = existsSync(stampFile) ? readFileSync(stampFile, "utf8").split("\n") : [];
  if (digests === project + digestOf(checked)) return;

  const child = spawn(process.execPath, [script, config], { stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text) => (output += text));
  const [status] = await once(child, "close");
  const entries = output.trimEnd().split(/\n(?! )/);
  const isFile = (/** @type {string} */ entry) => isAbsolute(entry) && existsSync(entry);
  const diagnostics = entries.filter((entry) => entry !== "" && !isFile(entry));
  const errors = formatErrors(diagnostics, manifest);
  if (status !== 0) throw new BuildError(errors.length > 0 ? errors : [`maroonctl: the type check failed on ${config}`]);
  if (errors.length > 0) return console.error(errors.join("\n")); // Without a stamp, the next build repeats these warnings.
  const files = [script, ...entries.filter(isFile)];
  mkdirSync("build", { recursive: true });
  writeFileSync(stampFile, [project + digestOf(files), ...files].join("\n"));
}
