// @ts-check
// Packs the system's time zone database for runtime/zones.ts. The generator reads the same files for schedules.
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { BuildError } from "./project.mjs";

const HEADER_BYTES = 44;
const TIME_BIAS_S = 2 ** 35;
/** Node.js also accepts these names, which come from Java and from old releases of the database. */
const OTHER_NAMES = `ACT AET AGT ART AST BET BST CAT CNT CST CTT EAT ECT IET IST JST MIT NET NST PLT PNT PRT PST SST VST
  Canada/East-Saskatchewan US/Pacific-New`.split(/\s+/);

/**
 * @param {string} directory
 * @param {string} prefix
 * @returns {string[]}
 */
function listZones(directory, prefix = "") {
  const names = readdirSync(join(directory, prefix)).filter((name) => /^[A-Z][\w+-]*$/.test(name) && name !== "Factory");
  return names.sort().flatMap((name) => {
    const status = statSync(join(directory, prefix, name), { throwIfNoEntry: false });
    return status?.isDirectory() ? listZones(directory, `${prefix}${name}/`) : status ? [prefix + name] : [];
  });
}

/** @param {string} text such as "-3:30" */
function seconds(text) {
  const [hours, minutes = 0, rest = 0] = text.replace(/^[+-]/, "").split(":").map(Number);
  return (text.startsWith("-") ? -1 : 1) * (hours * 3600 + minutes * 60 + rest);
}

/**
 * Returns the two yearly transitions of a TZ string, such as "CET-1CEST,M3.5.0,M10.5.0/3", or none. Adds their types.
 * @param {string} text
 * @param {[number, string][]} types
 */
function yearlyRules(text, types) {
  const [names, ...dates] = text.split(",");
  const [, standard, standardOffset, summer, summerOffset] = /^<?(.+?)>?(?<=>|[A-Z])([-\d:]+)(?:<?([A-Za-z]+|[-+\d]+(?=>))>?([-\d:]*))?$/.exec(names) ?? [];
  const rules = dates.map((date) => /^M(\d+)\.(\d)\.(\d)(?:\/(.+))?$/.exec(date) ?? []);
  if (rules.length !== 2 || rules.some((rule) => rule.length === 0)) return []; // other forms stand for permanent summer time
  const summerS = summerOffset ? -seconds(summerOffset) : 3600 - seconds(standardOffset);
  const first = types.push([summerS, summer], [-seconds(standardOffset), standard]) - 2;
  return rules
    .map(([, month, week, weekday, time = "2"], i) => [Number(month), Number(week), Number(weekday), seconds(time), first + i])
    .sort((a, b) => a[0] - b[0]);
}

/**
 * Reads a file of RFC 8536, whose second block has the 64-bit times.
 * @param {Buffer} file
 */
function packZone(file) {
  const countsAt = (/** @type {number} */ start) => [0, 1, 2, 3, 4, 5].map((i) => file.readUInt32BE(start + 20 + 4 * i));
  const [utCount, standardCount, leapCount, oldTimeCount, oldTypeCount, oldNameBytes] = countsAt(0);
  const start = HEADER_BYTES + 5 * oldTimeCount + 6 * oldTypeCount + oldNameBytes + 8 * leapCount + standardCount + utCount;
  const [, , , timeCount, typeCount] = countsAt(start);
  const timesAt = start + HEADER_BYTES;
  const typesAt = timesAt + 9 * timeCount;

  /** @type {[number, string][]} */
  const types = Array.from({ length: typeCount }, (_, i) => {
    const nameAt = typesAt + 6 * typeCount + file[typesAt + 6 * i + 5];
    return [file.readInt32BE(typesAt + 6 * i), file.toString("latin1", nameAt, file.indexOf(0, nameAt))];
  });
  const changes = Array.from({ length: timeCount }, (_, i) => {
    const biasedS = Math.max(Number(file.readBigInt64BE(timesAt + 8 * i)) + TIME_BIAS_S, 0);
    return biasedS.toString(36).padStart(7, "0") + file[timesAt + 8 * timeCount + i].toString(36);
  });
  const yearly = yearlyRules(file.toString("latin1", file.lastIndexOf("\n", -2) + 1).trim(), types);
  return [JSON.stringify({ types, yearly }), changes.join("")];
}

/**
 * Returns the name that Node.js reports for each alias. Libraries compare zones by that name.
 * @param {string[]} names
 * @returns {Record<string, string>}
 */
function canonicalNames(names) {
  const primary = new Set(Intl.supportedValuesOf("timeZone"));
  const entries = names.flatMap((timeZone) => {
    try {
      return primary.has(timeZone) ? [] : [[timeZone, new Intl.DateTimeFormat("en-US", { timeZone }).resolvedOptions().timeZone]];
    } catch {
      return []; // The zone is newer than Node.js.
    }
  });
  return Object.fromEntries(entries);
}

/** Returns the value of MAROON_ZONES. */
export function readZones() {
  const directory = process.env["TZDIR"] || "/usr/share/zoneinfo";
  if (!existsSync(directory)) throw new BuildError([`maroonctl: there are no time zones in ${directory}; install tzdata`]);
  /** @type {Record<string, number>} */
  const names = {};
  /** @type {Map<string, number>} */
  const positions = new Map();
  /** @type {string[][]} */
  const zones = [];
  for (const name of listZones(directory)) {
    const file = readFileSync(join(directory, name));
    const content = file.toString("latin1");
    if (!content.startsWith("TZif")) continue;
    names[name] = positions.get(content) ?? zones.push(packZone(file)) - 1;
    positions.set(content, names[name]);
  }

  // Debian 13 has the files of older names, such as Asia/Calcutta, in another package. Browsers still send them.
  const source = join(directory, "tzdata.zi");
  for (const [, target, name] of existsSync(source) ? readFileSync(source, "utf8").matchAll(/^L (\S+) (\S+)$/gm) : []) {
    if (target in names) names[name] ??= names[target];
  }

  const canonical = canonicalNames([...Object.keys(names), ...OTHER_NAMES]);
  for (const [alias, name] of Object.entries(canonical)) if (name in names) names[alias] ??= names[name];
  return { names, canonical, zones };
}
