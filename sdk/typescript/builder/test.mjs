// @ts-check
// Compiles test/**/*.test.ts into build/test, and runs the result with `node --test`.
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { BuildError, esbuildErrors, listFiles, loadEsbuild, readManifest, WORKER } from "./project.mjs";
import { checkTypes } from "./types.mjs";
import { commonJsNames } from "./worker.mjs";

const CONFIG = "test/tsconfig.json";
const OUTPUT = "build/test";
const RESULTS = "build/test/results.tap";

/** @param {string} pattern a shell pattern */
function toRegExp(pattern) {
  const parts = pattern.match(/\[[^\]]+\]|[^]/g) ?? [];
  const translate = (/** @type {string} */ part) =>
    part === "*" ? ".*" : part === "?" ? "." : part.length > 1 ? part.replace(/^\[!/, "[^") : part.replace(/[$()+./[\\\]^{|}]/, "\\$&");
  return `^${parts.map(translate).join("")}$`;
}

/** Node.js reports a file without selected tests as a test that passed. */
function anyTestRan() {
  const results = readFileSync(RESULTS, "utf8").split("\n");
  return results.some((line) => /^\s*ok \d+ - /.test(line) && !/# SKIP|\.test\.mjs$/.test(line));
}

/**
 * Returns the exit status.
 * @param {string} pattern
 */
export async function runTests(pattern) {
  const sources = listFiles("test").filter((file) => file.endsWith(".test.ts"));
  if (sources.length === 0) throw new BuildError(["maroonctl: there are no tests; add a file test/NAME.test.ts"]);
  if (existsSync(CONFIG)) await checkTypes(CONFIG, readManifest());
  rmSync(OUTPUT, { recursive: true, force: true });
  await loadEsbuild()
    .build({
      entryPoints: sources,
      outdir: OUTPUT,
      outExtension: { ".js": ".mjs" },
      bundle: true,
      packages: "external",
      platform: "node",
      format: "esm",
      target: "node18",
      ...commonJsNames(JSON.stringify(pathToFileURL(WORKER))),
      sourcemap: "inline",
      logLevel: "silent",
    })
    .catch((failure) => {
      throw new BuildError(esbuildErrors(failure));
    });
  const options = ["--enable-source-maps", "--test", "--test-reporter=spec", "--test-reporter-destination=stdout"];
  options.push("--test-reporter=tap", `--test-reporter-destination=${RESULTS}`);
  if (pattern !== "*") options.push(`--test-name-pattern=${toRegExp(pattern)}`);
  const files = listFiles(OUTPUT).filter((file) => file.endsWith(".mjs"));
  if (spawnSync(process.execPath, [...options, ...files], { stdio: "inherit" }).status !== 0) return 1;
  if (!anyTestRan()) throw new BuildError([`maroonctl: no test matches \`${pattern}\``]);
  return 0;
}
