// @ts-check
// Bundles the application with esbuild, and reports what the engine cannot run.
import { existsSync } from "node:fs";
import { builtinModules } from "node:module";
import { resolve } from "node:path";
import { checkGlobals, chooseProviders, MARKS, providerData, USE_EXTERNAL } from "./globals.mjs";
import { ACTIONS, BuildError, bundled, ENTRY, esbuildErrors, formatMessage, loadEsbuild } from "./project.mjs";
import { SourceMap } from "./source-map.mjs";

const ONLY_IN_WORKER = `${ACTIONS} runs only in the worker; call an action through its service, which "../gen" exports`;

/** Identifies the requests and messages of the plug-ins below. */
const MARK = "maroon";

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
 * Bundles the providers' files and then the application. Adds to `errors`, and returns undefined if it fails.
 * @param {import("./project.mjs").Manifest} manifest
 * @param {import("./globals.mjs").Provider[]} providers
 * @param {Record<string, string>} data
 * @param {string[]} errors
 */
async function build(manifest, providers, data, errors) {
  const files = ["maroon/globals", ...providers.map(({ file }) => `maroon/${file}`), "main"];
  const result = await loadEsbuild()
    .build({
      stdin: { contents: files.map((file) => `import "./${file}";`).join(""), resolveDir: "gen", sourcefile: "entry.js" },
      outfile: "bundle.js",
      write: false,
      bundle: true,
      format: "iife",
      target: "es2022",
      platform: "browser",
      sourcemap: "external",
      sourcesContent: false,
      legalComments: "none",
      metafile: true,
      define: { ...MARKS, ...data, "process.env.NODE_ENV": '"production"' },
      plugins: [refuseNodeModules(errors), ...(manifest.actions.length > 0 ? [refuseImports(ACTIONS, ONLY_IN_WORKER)] : [])],
      logLevel: "silent",
      logOverride: { "import-is-undefined": "silent" }, // checkExports has a better message.
    })
    .catch((failure) => void errors.push(...esbuildErrors(failure)));
  bundled.push(...Object.keys(result?.metafile.inputs ?? {}));
  const textOf = (/** @type {string} */ suffix) => result?.outputFiles.find(({ path }) => path.endsWith(suffix))?.text ?? "";
  return result && { code: textOf(".js"), map: new SourceMap(textOf(".map")), warnings: result.warnings };
}

/**
 * @param {import("./project.mjs").Manifest} manifest
 * @returns {Promise<{code: string, map: SourceMap}>}
 */
export async function bundle(manifest) {
  if (!existsSync(ENTRY)) throw new BuildError([`maroonctl: ${ENTRY} is missing; it must export a function for each method`]);
  /** @type {string[]} */
  const errors = [];
  const [plain, missing] = await Promise.all([build(manifest, [], {}, errors), checkExports(ENTRY, manifest.methods)]);
  errors.push(...missing);
  const providers = plain ? chooseProviders(plain.code, plain.map) : [];
  const data = providerData(providers, plain?.code ?? "");
  const result = providers.length > 0 && errors.length === 0 ? await build(manifest, providers, data, errors) : plain;
  if (result === undefined) throw new BuildError(errors);
  for (const warning of result.warnings) if (warning.detail !== MARK) console.error(formatMessage(warning, "warning"));
  const { map } = result;
  const { code, warnings, errors: uses } = checkGlobals(result.code, map, providers);
  for (const warning of warnings) console.error(warning);
  errors.push(...uses);
  if (errors.length > 0) throw new BuildError(errors);
  return { code: `${code}\n__maroon.originalNames = ${JSON.stringify(Object.fromEntries(map.originalNames(code)))};\n`, map };
}
