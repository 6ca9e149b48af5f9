// Tokens for the issuer `user` of auth.conf. `maroonctl app dev` and `app test` make up a SIGNING_KEY.
import { importJWK, type JWK, SignJWT } from "jose";

/** The gateway puts the issuer's name before a token's subject. */
export const USER_PREFIX = "user:";

const jwk = JSON.parse(process.env.SIGNING_KEY!) as JWK;
const key = await importJWK(jwk);

export function signToken(userId: string): Promise<string> {
  return new SignJWT()
    .setProtectedHeader({ alg: "ES256", kid: jwk.kid })
    .setIssuer("conduit")
    .setAudience("conduit")
    .setSubject(userId.slice(USER_PREFIX.length))
    .setExpirationTime("24h")
    .sign(key);
}
