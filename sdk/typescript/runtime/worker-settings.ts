// The worker's environment variables (docs/reference/actions.md), and its log.
import { createHash, timingSafeEqual } from "node:crypto";
import { readFileSync } from "node:fs";
import process from "node:process";
import { inspect } from "node:util";
import { maskSecrets } from "./secrets";

const POLL_MS = 1000;
/** Control characters, except for the line break before a stack frame. */
const UNPRINTABLE = /(?!\n {4,}at )[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

/** An error may quote a client's text, which must not start an entry or control a terminal. */
export function log(text: string, error?: unknown): void {
  const escape = (character: string) => (character === "\n" ? "\\n" : `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);
  const entry = error === undefined ? text : `${text}: ${inspect(error)}`;
  process.stderr.write(`worker: ${maskSecrets(entry).replace(UNPRINTABLE, escape)}\n`);
}

export function listenAddress(): { host: string | undefined; port: number } {
  const text = process.env["MAROON_WORKER_LISTEN"] || "127.0.0.1:7000";
  const match = /^\[?(.*?)\]?:(\d+)$/.exec(text);
  if (match === null) throw new Error(`MAROON_WORKER_LISTEN is "${text}"; expected HOST:PORT`);
  return { host: match[1] || undefined, port: Number(match[2]) };
}

/** Where the client `app` calls, and as whom. */
export function gatewaySettings(): { url: string | undefined; apiKey: string | undefined } {
  const url = process.env["MAROON_WORKER_GATEWAY_URL"]?.replace(/\/+$/, "") || undefined;
  if (url !== undefined && !/^https?:\/\/[^/]/.test(url)) throw new Error(`MAROON_WORKER_GATEWAY_URL is "${url}"; expected http://HOST:PORT or https://`);
  return { url, apiKey: process.env["MAROON_WORKER_API_KEY"]?.trim() };
}

/** Passes the contents of the files to `use`, now and whenever they change. Only the first error is thrown. */
function follow(paths: string[], use: (...contents: string[]) => void): void {
  const read = () => paths.map((path) => readFileSync(path, "utf8"));
  let used = read();
  let reported = "";
  use(...used);
  setInterval(() => {
    try {
      const contents = read();
      if (contents.some((content, i) => content !== used[i])) {
        use(...contents);
        log(`reloaded ${paths.join(" and ")}`);
      }
      [used, reported] = [contents, ""];
    } catch (error) {
      if (String(error) !== reported) log(`keeps using the last valid ${paths.join(" and ")}: ${String(error)}`);
      reported = String(error);
    }
  }, POLL_MS).unref();
}

/** Returns a function that checks the header Authorization. */
export function followSecrets(): (authorization: string) => boolean {
  const digestOf = (text: string) => new Uint8Array(createHash("sha256").update(text).digest());
  const file = process.env["MAROON_WORKER_SECRET_FILE"];
  let digests: Uint8Array[] = [];
  const use = (text: string) => {
    const secrets = text.split("\n").flatMap((line) => line.trim() || []);
    if (secrets.length === 0 || secrets.length > 2) {
      throw new Error(`${file || "MAROON_WORKER_SECRET"} has ${secrets.length} secrets; expected one or two, a line each`);
    }
    digests = secrets.map((secret) => digestOf(`Bearer ${secret}`));
  };
  if (file) follow([file], use);
  else if (process.env["MAROON_WORKER_SECRET"]) use(process.env["MAROON_WORKER_SECRET"]);
  else throw new Error("set MAROON_WORKER_SECRET_FILE or MAROON_WORKER_SECRET to the secret that gateways send");
  return (authorization) => {
    const given = digestOf(authorization);
    return digests.some((digest) => timingSafeEqual(digest, given));
  };
}

/** Does nothing without TLS. */
export function followCertificate(use: (certificate: { cert: string; key: string }) => void): void {
  const paths = [process.env["MAROON_WORKER_TLS_CERT"], process.env["MAROON_WORKER_TLS_KEY"]].flatMap((path) => path || []);
  if (paths.length === 1) throw new Error("set both MAROON_WORKER_TLS_CERT and MAROON_WORKER_TLS_KEY, or neither");
  if (paths.length === 2) follow(paths, (cert, key) => use({ cert, key }));
}
