// @ts-check
// Source maps, version 3.

const BASE64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const DIGITS = new Int8Array(128).map((_, code) => BASE64.indexOf(String.fromCharCode(code)));

/** The numbers of a mapping: line, column, file, source line and source column, as in engine/image.c. */
export const MAPPING_LENGTH = 5;

/**
 * @param {string} encoded
 * @param {(line: number, column: number, name: number) => void} onName is called for each mapping that has a name
 */
function decodeMappings(encoded, onName) {
  /** @type {number[]} */
  const mappings = [];
  const last = [0, 0, 0, 0, 0];
  let line = 0;
  let member = 0;
  let value = 0;
  let shift = 0;
  for (let i = 0; i <= encoded.length; i++) {
    const digit = DIGITS[encoded.charCodeAt(i)] ?? -1;
    if (digit < 0) {
      if (member >= 4) mappings.push(line, last[0], last[1], last[2], last[3]);
      if (member === 5) onName(line, last[0], last[4]);
      member = 0;
      if (encoded[i] === ";") [line, last[0]] = [line + 1, 0];
      continue;
    }
    value |= (digit & 31) << shift;
    shift += 5;
    if (digit >= 32) continue;
    last[member++] += value & 1 ? -(value >>> 1) : value >>> 1;
    value = shift = 0;
  }
  return Int32Array.from(mappings);
}

export class SourceMap {
  /** @param {string} json */
  constructor(json) {
    const { sources, mappings, names } = JSON.parse(json);
    /** @type {string[]} */
    this.files = sources;
    /** @type {{line: number, column: number, name: string}[]} */
    this.named = [];
    this.mappings = decodeMappings(mappings, (line, column, name) => this.named.push({ line, column, name: names[name] }));
  }

  /**
   * Returns the source's name for each identifier to which the bundler has appended a number.
   * @param {string} code
   */
  originalNames(code) {
    const lines = code.split("\n");
    /** @type {Map<string, string>} */
    const originals = new Map();
    for (const { line, column, name } of this.named) {
      const number = /^\d+/.exec(lines[line].slice(column + name.length))?.[0];
      if (number !== undefined && lines[line].startsWith(name, column)) originals.set(name + number, name);
    }
    return originals;
  }

  /**
   * Returns "FILE:LINE:COLUMN" for a position in the bundle. All count from 1.
   * @param {number} line
   * @param {number} column
   */
  locate(line, column) {
    const { mappings } = this;
    let found = -1;
    for (let i = 0; i < mappings.length && mappings[i] < line; i += MAPPING_LENGTH) {
      if (mappings[i] === line - 1 && (found < 0 || mappings[i + 1] < column)) found = i;
    }
    return found < 0 ? undefined : `${this.files[mappings[found + 2]]}:${mappings[found + 3] + 1}:${mappings[found + 4] + 1}`;
  }
}
