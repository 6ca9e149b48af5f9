// Builds the value of a Set-Cookie field, in methods and in actions.

export interface CookieOptions {
  /** By default, the cookie lasts until the browser closes. 0 deletes it. */
  maxAgeSeconds?: number;
  /** The default is "/". */
  path?: string;
  /** By default, only the host that sets the cookie gets it. */
  domain?: string;
  /** The default is "Lax". */
  sameSite?: "Strict" | "Lax" | "None";
  /** `false` lets browsers send the cookie over plain HTTP. */
  secure?: boolean;
  /** `false` lets scripts read the cookie. */
  httpOnly?: boolean;
}

function attribute(name: string, value: string | number | undefined): string {
  if (value === undefined) return "";
  if (/[^ -:<-~]/.test(`${value}`)) throw new TypeError(`a cookie's ${name} must be printable ASCII without ";"`);
  return `; ${name}=${value}`;
}

/**
 * Returns the value for a Set-Cookie field. It percent-encodes what a cookie's value cannot hold, which
 * `decodeURIComponent` reverses. An invalid name or option throws a TypeError.
 */
export function formatCookie(name: string, value: string, options: CookieOptions = {}): string {
  const { maxAgeSeconds, path = "/", domain, sameSite = "Lax", secure = true, httpOnly = true } = options;
  if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) throw new TypeError(`${JSON.stringify(name)} is not a valid name for a cookie`);
  if (!Number.isSafeInteger(maxAgeSeconds ?? 0)) throw new TypeError(`maxAgeSeconds must be a whole number, not ${maxAgeSeconds}`);

  const encoded = value.replace(/[^!-~]+|["%,;\\]/g, (text) => encodeURIComponent(text));
  const scope = attribute("Max-Age", maxAgeSeconds) + attribute("Domain", domain) + attribute("Path", path);
  return `${name}=${encoded}${scope}${attribute("SameSite", sameSite)}${secure ? "; Secure" : ""}${httpOnly ? "; HttpOnly" : ""}`;
}
