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
    if (!/^\s*(utf-?8|unicode-?1-?1-?utf-?8|(x-)?unicode20utf8)\s*$/i.test(label)) throw new RangeError(`the encoding "${label}" is not supported; use "utf-8"`);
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

function invalidCharacter(message: string): never {
  throw Object.assign(new Error(message), { name: "InvalidCharacterError" });
}

export function btoa(binary: string): string {
  return native.encodeBase64(binary) ?? invalidCharacter("btoa: the string has a character above U+00FF");
}

export function atob(base64: string): string {
  return native.decodeBase64(base64) ?? invalidCharacter("atob: the string is not base64");
}
