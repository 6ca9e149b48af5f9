// @ts-check
// The globals that the engine lacks: finds their uses in a bundle, chooses the SDK's files that provide some of
// them, and reports the others.
import { readFileSync } from "node:fs";
import { findPackage } from "./project.mjs";
import { readZones } from "./zones.mjs";

export const USE_EXTERNAL = "declare a service with (maroon.actions) or (maroon.external) in the .proto file, and await its methods";

/** Globals that authors know from elsewhere, and their alternatives. Libraries may test for them. */
const ADVICE = new Map([
  ["fetch", USE_EXTERNAL],
  ["XMLHttpRequest", USE_EXTERNAL],
  ["WebSocket", USE_EXTERNAL],
  ["process", "keep settings in a table"],
  ["Buffer", "use Uint8Array, TextEncoder and TextDecoder"],
  ["Intl", "format values in the client, or use a library in pure JavaScript"],
  ["performance", "use Date.now()"],
  ["setImmediate", "use queueMicrotask, or sleep(0) in a durable method"],
]);

/** An author may define these, and the type checker reports them otherwise. */
const OTHERS = [
  "AbortController",
  "AbortSignal",
  "Blob",
  "DOMException",
  "EventTarget",
  "FormData",
  "Headers",
  "ReadableStream",
  "Request",
  "Response",
  "TransformStream",
  "WebAssembly",
  "WritableStream",
];

/**
 * @typedef {object} Provider
 * @property {string} file in gen/maroon/
 * @property {string[]} names
 * @property {RegExp[]} [mentions] a bundle gets the file if its code, with marks, matches all of these. Without this property, it
 *   must use one of the names and not test for it, so a library that has a fallback adds nothing
 * @property {string} [package] the project must have it
 */

/** @type {Provider[]} In the order of their installation. */
const PROVIDERS = [
  { file: "web-crypto", names: ["crypto"], mentions: [/crypto\b/] },
  { file: "web-subtle", names: ["crypto"], mentions: [/crypto\b/, /\bsubtle\b/] },
  // Validators take the error for a missing URL as proof that their input is invalid.
  { file: "web-url", names: ["URL", "URLSearchParams"], mentions: [/__missing_(global_)?URL/] },
  { file: "web-intl", names: ["Intl", "Intl.DateTimeFormat"], mentions: [/Intl\b/, /\bDateTimeFormat\b/] },
  { file: "web-locale", names: [], mentions: [/\btoLocale[A-Z]/] },
  { file: "web-collation", names: [], mentions: [/\blocaleCompare\b/] },
  { file: "web-abort", names: ["AbortController", "AbortSignal", "DOMException"] },
  { file: "web-headers", names: ["Headers"] },
  { file: "web-streams", names: ["ReadableStream", "TransformStream", "WritableStream"], package: "web-streams-polyfill" },
];

/** @param {Provider} provider */
function lacksPackage(provider) {
  return provider.package !== undefined && findPackage(provider.package) === undefined;
}

/** Returns the value of MAROON_CURRENCIES, from the locale data of Node.js. */
function readCurrencies() {
  const letters = [..."ABCDEFGHIJKLMNOPQRSTUVWXYZ"];
  const codes = letters.flatMap((first) => letters.flatMap((second) => letters.map((third) => first + second + third)));
  const names = new Intl.DisplayNames("en-US", { type: "currency", fallback: "none" }); // Intl.supportedValuesOf omits former currencies.
  const entries = codes
    .filter((currency) => names.of(currency) !== undefined)
    .flatMap((currency) => {
      const format = new Intl.NumberFormat("en-US", { style: "currency", currency });
      const [symbol, places] = [format.formatToParts(1)[0].value, format.resolvedOptions().maximumFractionDigits];
      return symbol === currency && places === 2 ? [] : [[currency, [symbol, places]]];
    });
  return Object.fromEntries(entries);
}

/**
 * Returns the data that these providers need for the code, for esbuild's option `define`.
 * @param {Provider[]} providers
 * @param {string} code
 */
export function providerData(providers, code) {
  const has = (/** @type {string} */ name) => providers.some(({ file }) => file === name);
  const needsZones = has("web-intl") || (has("web-locale") && /\btimeZone\b/.test(code));
  const collation = has("web-collation") ? readFileSync(new URL("collation.bin", import.meta.url), "utf16le") : "";
  const needsCurrencies = (has("web-intl") || has("web-locale")) && /\bcurrency\b/.test(code);
  return {
    MAROON_ZONES: JSON.stringify(needsZones ? readZones() : { names: {}, canonical: {}, zones: [] }),
    MAROON_CURRENCIES: JSON.stringify(needsCurrencies ? readCurrencies() : null),
    MAROON_COLLATION: JSON.stringify(collation),
  };
}

/** esbuild puts this before each use of such a global, and leaves local variables of the same name alone. */
const MARK = "__missing_";
const USE = new RegExp(`(typeof )?${MARK}(global_)?(\\w+)(?=(\\.\\w+|\\()?)`, "g");
/** A test for a global guards the uses on this many lines. */
const GUARDED_LINES = 5;

/** For esbuild's option `define`. */
export const MARKS = Object.fromEntries(
  [...ADVICE.keys(), ...OTHERS, "crypto", "URL", "URLSearchParams"].flatMap((name) => [
    [name, `${MARK}${name}`],
    [`globalThis.${name}`, `${MARK}global_${name}`],
  ]),
);

/**
 * Returns the providers of the globals that the code needs.
 * @param {string} code with marks
 * @param {import("./source-map.mjs").SourceMap} map
 */
export function chooseProviders(code, map) {
  const used = new Set(findUses(code, map).uses.map(({ name }) => name));
  return PROVIDERS.filter((provider) => !lacksPackage(provider)).filter(
    ({ mentions, names }) => mentions?.every((text) => text.test(code)) ?? names.some((name) => used.has(name)),
  );
}

/**
 * Lists the uses of globals that no nearby test guards, and removes the marks without moving any column.
 * @param {string} code
 * @param {import("./source-map.mjs").SourceMap} map
 */
function findUses(code, map) {
  /** @type {{name: string, location: string}[]} */
  const uses = [];
  /** @type {Map<string, number>} */
  const testedOn = new Map();
  const lines = code.split("\n").map((line, i) =>
    line.replace(USE, (text, test, property, global, /** @type {string | undefined} */ next, /** @type {number} */ column) => {
      const location = map.locate(i + 1, column + 1) ?? "gen/";
      const name = global === "Intl" && next?.startsWith(".") ? global + next : global;
      const inDependency = location.includes("node_modules/");
      const testsMember = name !== global && line.startsWith(`${next} ? `, column + text.length);
      if (test || (inDependency && ((property && !next) || testsMember))) testedOn.set(global, i);
      const isGuarded = inDependency ? i - (testedOn.get(global) ?? -Infinity) < GUARDED_LINES : test;
      if (!isGuarded && !location.startsWith("gen/")) uses.push({ name, location });
      return `${test ?? ""}${property ? "globalThis." : ""}${global}`.padEnd(text.length);
    }),
  );
  return { uses, code: lines.join("\n") };
}

/**
 * Returns the code without marks, an error for each use of a missing global by the author, and a warning for each
 * dependency that uses any.
 * @param {string} marked
 * @param {import("./source-map.mjs").SourceMap} map
 * @param {Provider[]} providers those in the bundle
 */
export function checkGlobals(marked, map, providers) {
  const { uses, code } = findUses(marked, map);
  /** @type {string[]} */
  const errors = [];
  /** @type {Map<string, {location: string, names: Set<string>}>} */
  const dependencies = new Map();
  for (const { name, location } of uses) {
    const dependency = /^.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(location)?.[1];
    const isProvided = providers.some(({ names }) => names.includes(name));
    if (dependency === undefined && !OTHERS.includes(name) && !isProvided) {
      errors.push(`${location}: error: ${name} is not available in an application; ${ADVICE.get(name.split(".")[0])}`);
    } else if (dependency !== undefined && !isProvided) {
      const found = dependencies.get(dependency) ?? { location: location.replace(/^.*(?=node_modules\/)/, ""), names: new Set() };
      dependencies.set(dependency, found);
      found.names.add(name);
    }
  }
  const warnings = [...dependencies].map(([dependency, { location, names }]) => {
    const installable = PROVIDERS.filter((provider) => lacksPackage(provider) && provider.names.some((name) => names.has(name)));
    const advice = installable.map((provider) => `; for ${provider.names.join(", ")}, run \`npm install --save-dev ${provider.package}\``).join("");
    return `${location}: warning: ${dependency} uses ${[...names].sort().join(", ")}, which this application lacks, so some of its functions may fail or give wrong results${advice}`;
  });
  return { code, errors, warnings };
}
