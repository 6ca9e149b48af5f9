// @ts-check
// Bundles the project's actions with the worker. Packages stay in node_modules, so they work as in any program.
import { existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { checkExports, refuseImports } from "./bundle.mjs";
import { ACTIONS, BuildError, bundled, esbuildErrors, loadEsbuild, WORKER } from "./project.mjs";

const ONLY_IN_NODES = 'actions cannot use tables or call methods; import types and Failure from "../gen/actions"';

/** Node.js reads a source map only if that was enabled before it loaded the file, so the worker loads itself again. */
const MAIN = `
if (import.meta.url.endsWith("?mapped")) {
  const { serve } = await import("./gen/maroon/worker");
  serve((await import("./gen/worker")).default);
} else {
  process.setSourceMapsEnabled(true);
  await import(import.meta.url + "?mapped");
}`;

/**
 * Returns the esbuild options that provide `require`, `__dirname` and `__filename`. The types of Node.js declare them,
 * but an ES module has none. A source that declares one of these names keeps its own.
 * @param {string} url an expression for the URL of the worker's file
 */
export function commonJsNames(url) {
  const js = `import { createRequire as $createRequire } from "node:module";
import { dirname as $dirname } from "node:path";
import { fileURLToPath as $fileURLToPath } from "node:url";
const $workerFile = $fileURLToPath(${url}), $workerDirectory = $dirname($workerFile), require = $createRequire($workerFile);`;
  return { banner: { js }, define: { __filename: "$workerFile", __dirname: "$workerDirectory" } };
}

/**
 * Returns the worker's code, or undefined if the schema has no actions.
 * @param {import("./project.mjs").Manifest} manifest
 */
export async function bundleWorker(manifest) {
  if (manifest.actions.length === 0) return undefined;
  if (!existsSync(ACTIONS)) throw new BuildError([`maroonctl: ${ACTIONS} is missing; it must export a function for each action`]);
  const errors = await checkExports(ACTIONS, manifest.actions);
  const result = await loadEsbuild()
    .build({
      stdin: { contents: MAIN, resolveDir: "." },
      outfile: WORKER,
      write: false,
      bundle: true,
      packages: "external",
      platform: "node",
      format: "esm",
      target: "node26",
      ...commonJsNames("import.meta.url"),
      sourcemap: "inline",
      sourcesContent: false,
      metafile: true,
      plugins: [refuseImports("gen/index.ts", ONLY_IN_NODES)],
      logLevel: "silent",
    })
    .catch((failure) => void errors.push(...esbuildErrors(failure)));
  if (result === undefined || errors.length > 0) throw new BuildError(errors);
  bundled.push(...Object.keys(result.metafile.inputs));
  return result.outputFiles[0].text;
}

/**
 * Returns the sources of the actions, including those of linked packages, such as a workspace's. The worker loads these packages
 * when it starts, so `app dev` must restart it after a change.
 * @param {import("./project.mjs").Manifest} manifest
 */
export async function listLinkedSources(manifest) {
  if (manifest.actions.length === 0) return [];
  /** @type {import("esbuild").Plugin} */
  const skipInstalled = {
    name: "maroon-linked",
    setup(build) {
      build.onResolve({ filter: /^[^./]/ }, async ({ path, kind, resolveDir, pluginData }) => {
        if (pluginData === skipInstalled.name) return undefined;
        const found = await build.resolve(path, { kind, resolveDir, pluginData: skipInstalled.name });
        return found.errors.length > 0 || found.path.includes("node_modules/") ? { external: true } : undefined;
      });
    },
  };
  const options = { entryPoints: [`./${ACTIONS}`], bundle: true, write: false, plugins: [skipInstalled] };
  const result = await loadEsbuild()
    .build({ ...options, platform: "node", format: "esm", metafile: true, logLevel: "silent" })
    .catch((failure) => /** @type {import("esbuild").BuildFailure} */ (failure));
  return "metafile" in result ? Object.keys(result.metafile.inputs) : result.errors.flatMap(({ location }) => location?.file ?? []);
}

/**
 * Replaces the file in one step, because a worker may be starting.
 * @param {string} code
 */
export function writeWorker(code) {
  mkdirSync(dirname(WORKER), { recursive: true });
  writeFileSync(`${WORKER}.new`, code);
  renameSync(`${WORKER}.new`, WORKER);
}
