// @ts-check
// Bundles the application with esbuild, and reports what the engine cannot run.
import { existsSync } from "node:fs";
import { builtinModules } from "node:module";
import { resolve } from "node:path";
import { ACTIONS, BuildError, ENTRY, esbuildErrors, formatMessage, loadEsbuild } from "./project.mjs";
import { SourceMap } from "./source-map.mjs";

const USE_EXTERNAL = "declare a service with (maroon.actions) or (maroon.external) in the .proto file, and await its methods";
const ONLY_IN_WORKER = `${ACTIONS} runs only in the worker; call an action through its service, which "../gen" exports`;

/** Globals that authors know from elsewhere, and their alternatives. Libraries may test for them. */
const MISSING_GLOBALS = new Map([
  ["fetch", USE_EXTERNAL],
  ["XMLHttpRequest", USE_EXTERNAL],
  ["WebSocket", USE_EXTERNAL],
  ["process", "keep settings in a table"],
  ["Buffer", "use Uint8Array, TextEncoder and TextDecoder"],
  ["Intl", "format values in the client, or use a library in pure JavaScript"],
  ["crypto", "use id() or Math.random() for values that need not be secret, and let the client create secrets"],
  ["performance", "use Date.now()"],
  ["URL", "use a library in pure JavaScript"],
  ["setImmediate", "use queueMicrotask, or sleep(0) in a durable method"],
]);

/** esbuild puts this before each use of such a global, and leaves local variables of the same name alone. */
const MARK = "__missing_";

/**
 * Returns an error for each import of a module of Node.js, and lets the build continue.
 * @param {string[]} errors
 * @returns {import("esbuild").Plugin}
 */
function refuseNodeModules(errors) {
  const filter = new RegExp(`^(node:.*|${builtinModules.join("|")})$`);
  return {
    name: "maroon",
    setup(build) {
      build.onResolve({ filter }, async ({ path, kind, resolveDir, importer, pluginData }) => {
        if (pluginData === MARK) return undefined;
        // A package can have the name of a built-in module, and a library can disable an import for browsers.
        const found = await build.resolve(path, { kind, resolveDir, importer, pluginData: MARK });
        if (found.errors.length === 0) return undefined;
        const text =
          `"${path}" is a module of Node.js, which applications cannot use; ` +
          `use a library in pure JavaScript, or for I/O ${USE_EXTERNAL}`;
        return { path, external: true, warnings: [{ text, detail: MARK }] };
      });
      build.onEnd(({ warnings }) => {
        errors.push(...warnings.filter(({ detail }) => detail === MARK).map((message) => formatMessage(message, "error")));
      });
    },
  };
}

/**
 * Refuses each import of a file, with this advice.
 * @param {string} file
 * @param {string} text
 * @returns {import("esbuild").Plugin}
 */
export function refuseImports(file, text) {
  return {
    name: "maroon-imports",
    setup(build) {
      build.onResolve({ filter: /^\.|actions|gen/ }, async ({ path, kind, resolveDir, importer, pluginData }) => {
        if (pluginData === MARK || importer.includes("node_modules")) return undefined;
        const found = await build.resolve(path, { kind, resolveDir, importer, pluginData: MARK });
        return found.path === resolve(file) ? { errors: [{ text }] } : undefined;
      });
    },
  };
}

/**
 * Reports the author's uses of missing globals, and removes the marks without moving any column.
 * @param {string} code
 * @param {SourceMap} map
 * @param {string[]} errors
 */
function checkGlobals(code, map, errors) {
  const pattern = new RegExp(`(typeof )?${MARK}(global_)?(\\w+)`, "g");
  const lines = code.split("\n").map((line, i) =>
    line.replace(pattern, (text, /** @type {string | undefined} */ test, property, name, /** @type {number} */ column) => {
      const location = map.locate(i + 1, column + 1);
      if (!test && location !== undefined && !location.includes("node_modules/")) {
        errors.push(`${location}: error: ${name} is not available in an application; ${MISSING_GLOBALS.get(name)}`);
      }
      return `${test ?? ""}${property ? "globalThis." : ""}${name}`.padEnd(text.length);
    }),
  );
  return lines.join("\n");
}

/**
 * Returns an error for each method without an exported function.
 * @param {string} entry
 * @param {import("./project.mjs").Declaration[]} methods
 */
export async function checkExports(entry, methods) {
  const result = await loadEsbuild()
    .build({ entryPoints: [entry], bundle: true, packages: "external", format: "esm", write: false, metafile: true, logLevel: "silent" })
    .catch(() => undefined); // The main build reports why.
  if (result === undefined) return [];
  const exported = Object.values(result.metafile.outputs)[0].exports;
  const others = exported.filter((name) => !methods.some((method) => method.export === name));
  const hint = others.length > 0 ? ` (no method has the name of these exports: ${others.join(", ")})` : "";
  return methods
    .filter((method) => !exported.includes(method.export))
    .map((method) => `${method.location}: error: ${method.name} has no function; export \`${method.export}\` from ${entry}${hint}`);
}

/**
 * @param {import("./project.mjs").Manifest} manifest
 * @returns {Promise<{code: string, map: SourceMap}>}
 */
export async function bundle(manifest) {
  if (!existsSync(ENTRY)) throw new BuildError([`maroonctl: ${ENTRY} is missing; it must export a function for each method`]);
  /** @type {string[]} */
  const errors = [];
  const marks = [...MISSING_GLOBALS.keys()].flatMap((name) => [
    [name, `${MARK}${name}`],
    [`globalThis.${name}`, `${MARK}global_${name}`],
  ]);
  const building = loadEsbuild().build({
    entryPoints: ["gen/main.ts"],
    outfile: "bundle.js",
    write: false,
    bundle: true,
    format: "iife",
    target: "es2022",
    platform: "browser",
    sourcemap: "external",
    sourcesContent: false,
    legalComments: "none",
    define: { ...Object.fromEntries(marks), "process.env.NODE_ENV": '"production"' },
    plugins: [refuseNodeModules(errors), ...(manifest.actions.length > 0 ? [refuseImports(ACTIONS, ONLY_IN_WORKER)] : [])],
    logLevel: "silent",
    logOverride: { "import-is-undefined": "silent" }, // checkExports has a better message.
  });
  const [result, missing] = await Promise.all([
    building.catch((failure) => void errors.push(...esbuildErrors(failure))),
    checkExports(ENTRY, manifest.methods),
  ]);
  errors.push(...missing);
  if (result === undefined) throw new BuildError(errors);
  for (const warning of result.warnings) if (warning.detail !== MARK) console.error(formatMessage(warning, "warning"));
  const textOf = (/** @type {string} */ suffix) => result.outputFiles.find(({ path }) => path.endsWith(suffix))?.text ?? "";
  const map = new SourceMap(textOf(".map"));
  const code = checkGlobals(textOf(".js"), map, errors);
  if (errors.length > 0) throw new BuildError(errors);
  return { code: `${code}\n__maroon.originalNames = ${JSON.stringify(Object.fromEntries(map.originalNames(code)))};\n`, map };
}
