// @ts-check
// The files and packages of the project in the current directory.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, relative, resolve } from "node:path";

export const ENTRY = "src/index.ts";
export const ACTIONS = "src/actions.ts";
export const WORKER = "dist/worker.mjs";

// A project whose own TypeScript lacks the API that check.mjs uses gets this version, in this folder.
const COMPILER_VERSION = "7.1.2";
const COMPILER_FOLDER = `build/typescript-${COMPILER_VERSION}`;
const COMPILER_MANIFEST = resolve(COMPILER_FOLDER, "node_modules/typescript/package.json");

/**
 * What the generator tells the builder.
 * @typedef {object} Manifest
 * @property {string} schema the descriptor set, in hexadecimal
 * @property {Declaration[]} methods
 * @property {Declaration[]} actions
 */

/** @typedef {{name: string, export: string, location: string}} Declaration */

/** Errors for the author. Each starts with a file and a line, if there is one. */
export class BuildError extends Error {
  /** @param {string[]} errors */
  constructor(errors) {
    super(errors.join("\n"));
    this.errors = errors;
  }
}

const require = createRequire(resolve("package.json"));

/** @returns {Manifest} */
export function readManifest() {
  return JSON.parse(readFileSync("gen/manifest.json", "utf8"));
}

/** @param {string} name */
export function findPackage(name) {
  return (require.resolve.paths("any") ?? []).map((folder) => join(folder, name)).find((path) => existsSync(path));
}

/** @param {string} name */
export function packagePath(name) {
  const path = findPackage(name);
  if (path === undefined) throw new BuildError([`package.json: error: the build needs ${name}; run \`npm install --save-dev ${name}\``]);
  return path;
}

/** @returns {typeof import("esbuild")} */
export function loadEsbuild() {
  return require(packagePath("esbuild"));
}

/** Returns the package.json of the TypeScript that checks the project. */
export function compilerManifest() {
  const own = findPackage("typescript/package.json");
  return own !== undefined && JSON.parse(readFileSync(own, "utf8")).exports?.["./sync"] ? own : COMPILER_MANIFEST;
}

/**
 * @param {string[]} options
 * @param {string} advice ends the error message
 */
function npmInstall(options, advice) {
  const npm = spawnSync("npm", ["install", "--no-audit", "--no-fund", ...options], { stdio: ["ignore", 2, 2] });
  if (npm.status !== 0) throw new BuildError([`maroonctl: \`npm install\` failed${npm.error ? `: ${npm.error.message}; install npm` : advice}`]);
}

/** Installs TypeScript for the build, unless the project's own will do. The project's packages stay as they are. */
export function installCompiler() {
  // npm writes the lock file last, so an interrupted installation is repeated.
  if (compilerManifest() !== COMPILER_MANIFEST || existsSync(join(COMPILER_FOLDER, "node_modules/.package-lock.json"))) return;
  console.error(`installing TypeScript ${COMPILER_VERSION} in build/ with npm, because the project has no version from 7.1 on`);
  rmSync(COMPILER_FOLDER, { recursive: true, force: true });
  mkdirSync(COMPILER_FOLDER, { recursive: true });
  if (existsSync(".npmrc")) symlinkSync(resolve(".npmrc"), join(COMPILER_FOLDER, ".npmrc")); // It may name the registry.
  const compiler = `typescript@${COMPILER_VERSION}`;
  const advice = `; to build without a registry, first run \`npm install --save-dev ${compiler}\` where you have one`;
  npmInstall(["--prefix", COMPILER_FOLDER, "--prefer-offline", "--include=optional", compiler], advice);
}

/** Runs `npm install` if a package of package.json is missing. */
export function installPackages() {
  let description;
  try {
    description = JSON.parse(readFileSync("package.json", "utf8"));
  } catch (error) {
    throw new BuildError([`package.json: error: ${/** @type {Error} */ (error).message}`]);
  }
  const missing = Object.keys({ ...description.dependencies, ...description.devDependencies }).filter((name) => !findPackage(name));
  if (missing.length === 0) return;
  console.error(`installing ${missing.join(", ")} with npm`);
  npmInstall(["--include=dev"], "");
}

/**
 * The files that this build has bundled.
 * @type {string[]}
 */
export const bundled = [];

/**
 * Writes the author's own files among these, a line each. `app dev` and the test library look for changes in them.
 * @param {string} list
 * @param {string[]} files
 */
export function writeList(list, files) {
  const own = files.map((file) => relative(".", file)).filter((file) => !/^gen\/|node_modules\//.test(file));
  mkdirSync("build", { recursive: true });
  writeFileSync(list, own.map((file) => `${file}\n`).join(""));
}

/**
 * Lists the files in and below a folder, without hidden files, packages and the build's output.
 * @param {string} folder
 * @returns {string[]}
 */
export function listFiles(folder) {
  const entries = existsSync(folder) ? readdirSync(folder, { withFileTypes: true }) : [];
  return entries
    .filter(({ name }) => !name.startsWith(".") && name !== "node_modules" && !["build", WORKER].includes(join(folder, name)))
    .flatMap((entry) => (entry.isDirectory() ? listFiles(join(folder, entry.name)) : [join(folder, entry.name)]))
    .sort();
}

/**
 * Formats a message of esbuild as compilers do.
 * @param {import("esbuild").Message} message
 * @param {"error" | "warning"} severity
 */
export function formatMessage({ location, text }, severity) {
  return `${location ? `${location.file}:${location.line}:${location.column + 1}` : "maroonctl"}: ${severity}: ${text}`;
}

/**
 * Returns the errors of an esbuild run that failed, and throws anything else.
 * @param {unknown} failure
 */
export function esbuildErrors(failure) {
  const { errors } = /** @type {Partial<import("esbuild").BuildFailure>} */ (failure);
  if (errors === undefined) throw failure;
  return errors.map((message) => formatMessage(message, "error"));
}
