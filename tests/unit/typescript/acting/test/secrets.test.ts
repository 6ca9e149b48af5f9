import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { isSecretName, maskSecrets } from "../gen/maroon/secrets";

const require = createRequire(import.meta.url); // must not collide with the one that the builder provides
const { env } = require("node:process") as NodeJS.Process;

test("the worker follows the rule of the C programs", () => {
  for (const line of readFileSync("test/secrets.tsv", "utf8").split("\n")) {
    const [kind, ...cells] = line.split("\t");
    if (kind === "text") assert.equal(maskSecrets(cells[0]!), cells.at(-1));
    else for (const name of cells) assert.equal(isSecretName(name), kind === "secret", name);
  }
});

test("the worker masks the secrets of its environment", () => {
  writeFileSync("build/password", "from-a-file\n");
  Object.assign(env, {
    KEYCLOAK_REALM: "customer",
    SHORT_KEY: "such",
    A_KEY: "open/sesame",
    B_KEY: "open/sesame/wide",
    PEM_KEY: "first-line\nsecond-line",
    DATABASE_URL: "postgres://customer:p%40ss/word@db.example/shop",
    DB_PASSWORD_FILE: "build/password",
    MISSING_KEY_FILE: "build/missing",
  });
  for (const secret of ["open%2Fsesame", "open/sesame/wide", "second-line", "p%40ss/word", "p@ss/word", "from-a-file"]) {
    assert.equal(maskSecrets(`no such customer: ${secret}.`), `no such customer: ${"*".repeat(secret.length)}.`);
  }
});
