// @ts-check
// The API of the TypeScript compiler that checks the project in the current directory.
import { createRequire } from "node:module";
import { compilerManifest } from "./project.mjs";

const require = createRequire(compilerManifest());

/** @type {typeof import("typescript/sync")} */
export const ts = require("typescript/sync");
/** @type {typeof import("typescript/ast")} */
export const ast = require("typescript/ast");
/** @type {typeof import("typescript/fs")} */
export const { serverFS } = require("typescript/fs");
