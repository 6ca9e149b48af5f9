// Installs the digests and HMAC of `crypto.subtle`.
import { type Algorithm, bytesOf, digest, DIGEST_BITS, hmac } from "./hashes";

type Bytes = ArrayBuffer | ArrayBufferView;
type Named = string | { name: string };

function fail(name: string, message: string): never {
  throw Object.assign(new Error(`crypto.subtle: ${message}`), { name });
}

function unsupported(what: string): never {
  return fail("NotSupportedError", `${what} is not supported; applications have only SHA digests and HMAC with raw keys, so use an action`);
}

function nameOf(algorithm: Named): string {
  return (typeof algorithm === "string" ? algorithm : algorithm.name).toUpperCase();
}

function hashOf(algorithm: Named): Algorithm {
  const name = nameOf(algorithm);
  return DIGEST_BITS.has(name) ? (name as Algorithm) : unsupported(name);
}

class CryptoKey {
  readonly type = "secret";
  readonly #bytes: Uint8Array;

  constructor(
    bytes: Uint8Array,
    readonly algorithm: { name: string; length: number; hash: { name: string } },
    readonly extractable: boolean,
    readonly usages: string[],
  ) {
    this.#bytes = bytes;
  }

  static sign(usage: string, algorithm: Named, key: CryptoKey, data: Bytes): Uint8Array {
    if (nameOf(algorithm) !== "HMAC") unsupported(nameOf(algorithm));
    if (!key.usages.includes(usage)) fail("InvalidAccessError", `the key lacks the usage "${usage}"`);
    return hmac(hashOf(key.algorithm.hash), key.#bytes, bytesOf(data));
  }
}

const subtle = {
  async digest(algorithm: Named, data: Bytes): Promise<ArrayBufferLike> {
    return digest(hashOf(algorithm), bytesOf(data)).buffer;
  },

  async importKey(format: string, data: Bytes, algorithm: { name: string; hash: Named }, extractable: boolean, usages: string[]) {
    if (nameOf(algorithm) !== "HMAC") unsupported(nameOf(algorithm));
    if (format !== "raw") unsupported(`the format "${format}"`);
    hashOf(algorithm.hash);
    const bytes = bytesOf(data).slice();
    if (bytes.length === 0) fail("DataError", "the key is empty");
    return new CryptoKey(bytes, { name: "HMAC", length: 8 * bytes.length, hash: { name: nameOf(algorithm.hash) } }, extractable, [
      ...usages,
    ]);
  },

  async sign(algorithm: Named, key: CryptoKey, data: Bytes): Promise<ArrayBufferLike> {
    return CryptoKey.sign("sign", algorithm, key, data).buffer;
  },

  async verify(algorithm: Named, key: CryptoKey, signature: Bytes, data: Bytes): Promise<boolean> {
    const expected = CryptoKey.sign("verify", algorithm, key, data);
    const actual = bytesOf(signature);
    // The time must not depend on where they differ.
    return actual.length === expected.length && expected.reduce((bits, byte, i) => bits | (byte ^ actual[i]!), 0) === 0;
  },
};

Object.assign(crypto, { subtle });
Object.assign(globalThis, { CryptoKey });
