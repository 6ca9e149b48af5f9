// Numbers and times as text. 64-bit integers arrive as strings, and stay exact wherever all digits are shown.

/** @param {string | number | bigint} value */
export const integer = (value) => BigInt(value).toLocaleString("en-US");

/** "1 row", "2 rows". @param {string | number | bigint} count @param {string} noun */
export const plural = (count, noun) => `${integer(count)} ${noun}${BigInt(count) === 1n ? "" : "s"}`;

/** @param {number} value */
const short = (value) => String(Number(value.toFixed(value < 10 ? 1 : 0)));

/** An approximate figure, such as 12.3K. @param {number} value */
export const compact = (value) =>
  value < 1000 ? short(value) : value.toLocaleString("en-US", { notation: "compact", maximumSignificantDigits: 3 });

/** @param {string | number} count */
export function bytes(count) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, Number(count))) / 10));
  return `${short(Number(count) / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @type {[string, number][]} */
const UNITS = [
  ["d", 86400e6],
  ["h", 3600e6],
  ["min", 60e6],
  ["s", 1e6],
  ["ms", 1e3],
];

/** @param {number} us */
export function duration(us) {
  const [unit, size] = UNITS.find(([, unitUs]) => us >= unitUs) ?? ["µs", 1];
  return `${short(Math.max(0, us) / size)} ${unit}`;
}

/** The logical time of an idle cluster does not advance, so the browser's clock takes over. @param {string} logicalTimeUs */
export const nowUs = (logicalTimeUs) => Math.max(Number(logicalTimeUs), Date.now() * 1000);

/** In whole seconds at best. @param {string} thenUs @param {string} logicalTimeUs */
export function age(thenUs, logicalTimeUs) {
  const seconds = Math.floor((nowUs(logicalTimeUs) - Number(thenUs)) / 1e6);
  return seconds < 1 ? "0 s" : duration(seconds * 1e6);
}

/** The time of day in UTC, as in the nodes' messages and logs. @param {string | number} us */
export const clock = (us) => new Date(Number(us) / 1000).toISOString().slice(11, 23);

/** @param {string | number} us */
export const dateTime = (us) => `${new Date(Number(us) / 1000).toISOString().slice(0, 19).replace("T", " ")} UTC`;

/** "shop.v1.Shop/Buy" becomes "Shop/Buy". @param {string} name */
export const shortName = (name) => name.slice(name.lastIndexOf(".") + 1);

/**
 * For fixed phrases. Other text, such as an error's message, may start with a name, and is shown as it is.
 * @param {string} phrase
 */
export const capitalize = (phrase) =>
  phrase.replace(/^(?!etcd|maroonctl)[a-z](?=[a-z]*,?(?: |$))/, (letter) => letter.toUpperCase());

/** Shows control characters, and those that change the direction of text, as escapes. @param {string} text */
export const visible = (text) =>
  text.replace(
    /(?![\n\t])[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
