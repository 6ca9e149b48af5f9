// Password hashes, as "scrypt:N:r:p:SALT:HASH", so that the cost can be raised later.
import { randomBytes, scrypt, type ScryptOptions, timingSafeEqual } from "node:crypto";
import { promisify } from "node:util";

/** One of OWASP's recommended settings. A hash takes 16 MiB. */
const COST = ["16384", "8", "5"];

const scryptAsync = promisify<string, string, number, ScryptOptions, Buffer>(scrypt);
let previous: Promise<unknown> = Promise.resolve();

/** Hashes take turns, so that a flood of logins leaves Node.js threads for signatures and name lookups. */
function derive(password: string, salt: string, cost: string[]): Promise<Buffer> {
  const [N, r, p] = cost.map(Number);
  const hash = previous.then(() => scryptAsync(password.normalize("NFKC"), salt, 32, { N, r, p }));
  previous = hash.catch(() => undefined);
  return hash;
}

export async function hashPassword(password: string): Promise<string> {
  const salt = randomBytes(16).toString("hex");
  return ["scrypt", ...COST, salt, (await derive(password, salt, COST)).toString("hex")].join(":");
}

/** Without a stored hash it takes just as long, so the time does not show who has an account. */
export async function verifyPassword(password: string, stored: string): Promise<boolean> {
  const parts = stored.split(":");
  const hash = await derive(password, parts[4] ?? "", stored ? parts.slice(1, 4) : COST);
  return stored !== "" && timingSafeEqual(hash, Buffer.from(parts[5]!, "hex"));
}
