// @ts-check
// The sections of a WebAssembly file.

export const SECTION = { custom: 0, data: 11, dataCount: 12 };
const HEADER_BYTES = 8;

/**
 * Encodes a number that is not negative, so that it is valid both as a signed and as an unsigned LEB128.
 * @param {number} value
 */
export function leb128(value) {
  const bytes = [];
  for (; value > 63; value >>>= 7) bytes.push((value & 127) | 128);
  return Buffer.from([...bytes, value]);
}

/** @param {Uint8Array} bytes */
function withLength(bytes) {
  return Buffer.concat([leb128(bytes.length), bytes]);
}

/**
 * @param {number} id
 * @param {Uint8Array[]} parts
 */
export function section(id, parts) {
  return Buffer.concat([Buffer.from([id]), withLength(Buffer.concat(parts))]);
}

/**
 * @param {string} name
 * @param {Uint8Array[]} parts
 */
export function customSection(name, parts) {
  return section(SECTION.custom, [withLength(Buffer.from(name)), ...parts]);
}

/** @param {Buffer} file */
export function splitSections(file) {
  const sections = [];
  for (let at = HEADER_BYTES; at < file.length;) {
    const id = file[at++];
    let lengthBytes = 0;
    for (let shift = 0, more = true; more; shift += 7) {
      lengthBytes |= (file[at] & 127) << shift;
      more = file[at++] > 127;
    }
    sections.push({ id, content: file.subarray(at, at + lengthBytes) });
    at += lengthBytes;
  }
  return { header: file.subarray(0, HEADER_BYTES), sections };
}
