// @ts-check
// Source maps, version 3.

const BASE64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const DIGITS = new Int8Array(128).map((_, code) => BASE64.indexOf(String.fromCharCode(code)));

/** The numbers of a mapping: line, column, file, source line and source column, as in engine/image.c. */
export const MAPPING_LENGTH = 5;

/** @param {string} encoded */
function decodeMappings(encoded) {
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
    const { sources, mappings } = JSON.parse(json);
    /** @type {string[]} */
    this.files = sources;
    this.mappings = decodeMappings(mappings);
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
