// SHA digests and HMAC. Unlike `crypto.subtle`, any method can use them: import them from "../gen/maroon/hashes".
import { native } from "./native";

export type Algorithm = "SHA-1" | "SHA-256" | "SHA-384" | "SHA-512";
/** A string stands for its UTF-8. */
export type Data = string | ArrayBuffer | ArrayBufferView;

export const DIGEST_BITS: ReadonlyMap<string, number> = new Map([
  ["SHA-1", 160],
  ["SHA-256", 256],
  ["SHA-384", 384],
  ["SHA-512", 512],
]);
const EMPTY = new Uint8Array(0);

function bitsOf(algorithm: string): number {
  const bits = DIGEST_BITS.get(algorithm);
  if (bits === undefined) throw new RangeError(`unknown algorithm "${algorithm}"; use SHA-1, SHA-256, SHA-384 or SHA-512`);
  return bits;
}

/** Does not copy. */
export function bytesOf(data: Exclude<Data, string>): Uint8Array {
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  if (data instanceof ArrayBuffer) return new Uint8Array(data);
  throw new TypeError("expected an ArrayBuffer or a typed array");
}

function encoded(data: Data): Uint8Array {
  return typeof data === "string" ? native.encodeText(data) : bytesOf(data);
}

export function digest(algorithm: Algorithm, data: Data): Uint8Array {
  return native.digest(bitsOf(algorithm), encoded(data), EMPTY);
}

export function hmac(algorithm: Algorithm, key: Data, data: Data): Uint8Array {
  const bits = bitsOf(algorithm);
  const block = new Uint8Array(bits > 256 ? 128 : 64);
  const secret = encoded(key);
  block.set(secret.length > block.length ? native.digest(bits, secret, EMPTY) : secret);

  const words = new Int32Array(block.buffer);
  const padded = (mask: number) => new Uint8Array(words.map((word) => word ^ mask).buffer);
  return native.digest(bits, padded(0x5c5c5c5c), native.digest(bits, padded(0x36363636), encoded(data)));
}
