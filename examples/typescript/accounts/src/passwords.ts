// Password hashes, as "scrypt:N:r:p:SALT:HASH", so that the cost can be raised later.
import { randomBytes, scrypt, timingSafeEqual } from "node:crypto";

/** One of OWASP's recommended settings. A hash takes 16 MiB. */
const COST = ["16384", "8", "5"];

function derive(password: string, salt: string, cost: string[]): Promise<Buffer> {
  const [N, r, p] = cost.map(Number);
  return new Promise((resolve, reject) => {
    scrypt(password.normalize("NFKC"), salt, 32, { N, r, p }, (error, hash) => (error ? reject(error) : resolve(hash)));
  });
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
