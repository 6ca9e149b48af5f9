// Tokens for the issuer `user` of auth.conf. `maroonctl app dev` and `app test` make up a SIGNING_KEY.
import { importJWK, type JWK, SignJWT } from "jose";

/** The gateway puts the issuer's name before a token's subject. */
export const USER_PREFIX = "user:";

if (!process.env.SIGNING_KEY) throw new Error("set SIGNING_KEY, which `maroonctl key signing` prints");
const jwk = JSON.parse(process.env.SIGNING_KEY) as JWK;
const key = await importJWK(jwk);

export function signToken(userId: string, sessionId: string): Promise<string> {
  return new SignJWT()
    .setProtectedHeader({ alg: "ES256", kid: jwk.kid })
    .setIssuer("accounts")
    .setAudience("accounts")
    .setSubject(userId.slice(USER_PREFIX.length))
    .setJti(sessionId)
    .setExpirationTime("1h")
    .sign(key);
}
