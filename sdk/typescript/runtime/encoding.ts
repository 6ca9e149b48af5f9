// TextEncoder and TextDecoder for UTF-8, and base64.
import { native } from "./native";

export class TextEncoder {
  readonly encoding = "utf-8";

  encode(text = ""): Uint8Array {
    return native.encodeText(text);
  }

  encodeInto(text: string, destination: Uint8Array): { read: number; written: number } {
    const bytes = native.encodeText(text);
    let written = Math.min(bytes.length, destination.length);
    while (isContinuation(bytes[written])) written--;
    destination.set(bytes.subarray(0, written));
    return { read: native.decodeText(bytes.subarray(0, written), false).length, written };
  }
}

function isContinuation(byte: number | undefined): boolean {
  return byte !== undefined && (byte & 0xc0) === 0x80;
}

/** Returns the length without a character that is cut off at the end. */
function completeLength(bytes: Uint8Array): number {
  let start = bytes.length - 1;
  while (start > bytes.length - 3 && isContinuation(bytes[start])) start--;
  const first = bytes[start] ?? 0;
  const wanted = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : first >= 0xc2 ? 2 : 0;
  return bytes.length - start < wanted ? start : bytes.length;
}

export class TextDecoder {
  readonly encoding = "utf-8";
  readonly fatal: boolean;
  readonly ignoreBOM: boolean;
  private pending: Uint8Array | undefined;
  private started = false;

  constructor(label = "utf-8", options: { fatal?: boolean; ignoreBOM?: boolean } = {}) {
    if (!/^\s*utf-?8\s*$/i.test(label)) throw new RangeError(`the encoding "${label}" is not supported; use "utf-8"`);
    this.fatal = options.fatal ?? false;
    this.ignoreBOM = options.ignoreBOM ?? false;
  }

  decode(input: ArrayBuffer | ArrayBufferView = new ArrayBuffer(0), options: { stream?: boolean } = {}): string {
    if (!ArrayBuffer.isView(input) && !(input instanceof ArrayBuffer)) throw new TypeError("decode: expected bytes");
    let bytes = ArrayBuffer.isView(input) ? new Uint8Array(input.buffer, input.byteOffset, input.byteLength) : new Uint8Array(input);
    if (this.pending !== undefined) {
      const joined = new Uint8Array(this.pending.length + bytes.length);
      joined.set(this.pending);
      joined.set(bytes, this.pending.length);
      bytes = joined;
    }
    const length = options.stream ? completeLength(bytes) : bytes.length;
    this.pending = length < bytes.length ? bytes.slice(length) : undefined;
    const text = native.decodeText(bytes.subarray(0, length), this.fatal);
    const hasMark = !this.started && !this.ignoreBOM && text.startsWith("\ufeff");
    this.started = options.stream === true && (this.started || length > 0);
    return hasMark ? text.slice(1) : text;
  }
}

const BASE64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

function invalidCharacter(message: string): Error {
  return Object.assign(new Error(message), { name: "InvalidCharacterError" });
}

export function btoa(binary: string): string {
  if (/[^\0-\xff]/.test(binary)) throw invalidCharacter("btoa: the string has a character above U+00FF");
  let text = "";
  for (let i = 0; i < binary.length; i += 3) {
    const bits = (binary.charCodeAt(i) << 16) | (binary.charCodeAt(i + 1) << 8) | binary.charCodeAt(i + 2);
    text += BASE64[bits >> 18]! + BASE64[(bits >> 12) & 63]!;
    text += (i + 1 < binary.length ? BASE64[(bits >> 6) & 63]! : "=") + (i + 2 < binary.length ? BASE64[bits & 63]! : "=");
  }
  return text;
}

export function atob(base64: string): string {
  let text = base64.replace(/[\t\n\f\r ]/g, "");
  if (text.length % 4 === 0) text = text.replace(/==?$/, "");
  if (text.length % 4 === 1 || /[^A-Za-z0-9+/]/.test(text)) throw invalidCharacter("atob: the string is not base64");
  let binary = "";
  for (let i = 0, bits = 0; i < text.length; i++) {
    bits = (bits << 6) | BASE64.indexOf(text[i]!);
    if (i % 4 > 0) binary += String.fromCharCode((bits >> (6 - 2 * (i % 4))) & 255);
  }
  return binary;
}
