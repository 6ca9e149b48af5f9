// Masks secrets in the worker's errors and log, by the rule of lib/common/secrets.c.
// Both must pass tests/unit/common/secrets.tsv.
import { readFileSync, statSync } from "node:fs";
import process from "node:process";
import { unescape } from "node:querystring";

/** A shorter value would be found in any text. */
const KNOWN_LEAST_LENGTH = 8;
const FILE_MAX_BYTES = 65536;

// These match a name in the form "_api_key_".
const SECRET_PARTS =
  /pass(word|wd|phrase)|credential|cookie|(secret|token)s?_|(secret|api|api_|private_|access_|signing_|encryption_)key|_(jwt|authorization)_$/;
const VARIABLE_PARTS = /keys?_|_pass_|_webhook_url_/;
const DESCRIBING_PARTS = /_(type|name|file|path|prefix|domain|issuer|audience)_$/;

const asterisks = (text: string): string => "*".repeat(text.length);

export function isSecretName(name: string): boolean {
  const words = `_${name.replace(/(?<=[a-z])(?=[A-Z])|[^a-zA-Z]/g, "_").toLowerCase()}_`;
  const isVariable = !/[a-z]/.test(name);
  return (SECRET_PARTS.test(words) || (isVariable && VARIABLE_PARTS.test(words))) && !DESCRIBING_PARTS.test(words);
}

/** `word` is text without a separator, so a secret value takes all the rest of it. */
function hideParameter(word: string): string {
  for (const { 0: name, index = 0 } of word.matchAll(/[\w-]+/g)) {
    const start = index + name.length + 1;
    const isQueryKey = name === "key" && /[?&]/.test(word.charAt(index - 1));
    if (word[start - 1] === "=" && (isQueryKey || isSecretName(name))) return word.slice(0, start) + asterisks(word.slice(start));
  }
  return word;
}

/** As in JSON, also inside a string, and as Node.js prints an object. A value that is cut takes the rest of the text. */
function hideProperties(text: string): string {
  const starts = /(?<![\w-])([\w-]+)(?:\\*["'])?: *(\\*["'`])(?!\(hidden\))/g;
  let masked = "";
  for (let match; (match = starts.exec(text));) {
    if (!isSecretName(match[1]!)) continue;
    const start = starts.lastIndex;
    let end = text.indexOf(match[2]!, start);
    while (end > start && text[end - 1] === "\\") end = text.indexOf(match[2]!, end + 1);
    starts.lastIndex = end < 0 ? text.length : end;
    masked += text.slice(masked.length, start) + "*".repeat(starts.lastIndex - start);
  }
  return masked + text.slice(masked.length);
}

function hideCredentials(text: string): string {
  return hideProperties(text)
    .replace(/(?<=:\/\/)[^/?#\s"'<>\\]*(?=@)/g, asterisks)
    .replace(/(?<=Bearer |Basic )[\w.~+/=-]{16,}/g, asterisks)
    .replace(/&?[^&;\s"'<>\\]+/g, hideParameter);
}

function readSecretFile(path: string): string {
  try {
    const stats = statSync(path);
    return stats.isFile() && stats.size <= FILE_MAX_BYTES ? readFileSync(path, "utf8") : "";
  } catch {
    return ""; // No action can have read it either.
  }
}

function secretsOfVariable(name: string, value: string): string[] {
  if (name.endsWith("_FILE") && isSecretName(name.slice(0, -"_FILE".length))) return [readSecretFile(value)];

  // This also finds a password with an unescaped / or #, for which a library would quote the URL as invalid.
  const password = /:\/\/[^:/]*:(.+)@/.exec(value)?.[1] ?? "";
  return [password, unescape(password), isSecretName(name) ? value : ""];
}

/** Returns a function that masks the secrets of the current environment, also in the forms that URLs and JSON give them. */
export function knownSecretsMasker(): (text: string) => string {
  const longestFirst = Object.entries(process.env)
    .flatMap(([name, value = ""]) => secretsOfVariable(name.toUpperCase(), value))
    .flatMap((secret) => [secret, ...secret.split("\n")].map((part) => part.trim()))
    .filter((secret) => secret.length >= KNOWN_LEAST_LENGTH)
    .flatMap((secret) => [secret, encodeURIComponent(secret), JSON.stringify(secret).slice(1, -1)])
    .sort((a, b) => b.length - a.length);
  return (text) => longestFirst.reduce((masked, secret) => masked.replaceAll(secret, asterisks), text);
}

export function maskSecrets(text: string): string {
  return hideCredentials(knownSecretsMasker()(text));
}
