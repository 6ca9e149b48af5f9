// @ts-check
// Checks types as `tsc --noEmit --listFiles` does, and then the fields of messages.
//   node check.mjs TSCONFIG   prints diagnostics and then the files that it read, and exits with 1 after an error
//   node check.mjs --follow   for `app dev`: checks again after each line of input
import { statSync } from "node:fs";
import { dirname, relative, resolve } from "node:path";
import { serverFS, ts } from "./compiler.mjs";
import { findUnknownFields } from "./fields.mjs";
import { readManifest, writeList } from "./project.mjs";
import { formatErrors } from "./types.mjs";

const isFollowing = process.argv[2] === "--follow";
const config = isFollowing ? "tsconfig.json" : (process.argv[2] ?? "tsconfig.json");

/** @typedef {{lines: string[], failed: boolean, files: readonly string[]}} Report */

/**
 * The version of each file that the last check has read or looked for. A new file at such a path changes the result.
 * @type {Map<string, string>}
 */
const inputs = new Map();

/** @param {string} name */
function fileVersion(name) {
  try {
    const { size, ctimeMs } = statSync(name);
    return `${size} ${ctimeMs}`;
  } catch {
    return "missing";
  }
}

/**
 * Records a file before the compiler accesses it.
 * @param {string} name
 * @returns {typeof serverFS.useOS}
 */
function record(name) {
  if (!inputs.has(name)) inputs.set(name, fileVersion(name));
  return serverFS.useOS;
}

/** @type {import("typescript/fs").FileSystemCallbacks} */
const RECORDING_FS = {
  fileExists: record,
  readFile: record,
  directoryExists: serverFS.useOS,
  getAccessibleEntries: serverFS.useOS,
  realpath: serverFS.useOS,
  stat: serverFS.useOS,
  writeFile: serverFS.error,
  removeFile: serverFS.error,
};

/**
 * @param {Report} report
 * @param {import("typescript/sync").API} api
 * @param {import("typescript/sync").Program} program
 */
function checkFields(report, api, program) {
  const settings = /** @type {{maroon?: {unknownFields?: unknown}}} */ (api.readConfigFile("tsconfig.json").config);
  const severity = settings.maroon?.unknownFields ?? "warning";
  if (severity !== "error" && severity !== "warning") {
    report.lines.push(`tsconfig.json: error: maroon.unknownFields must be "error" or "warning", and is ${JSON.stringify(severity)}`);
    report.failed = true;
    return;
  }

  const lines = findUnknownFields(program).map(({ node, text }) => {
    const file = node.getSourceFile();
    const { line, character } = file.getLineAndCharacterOfPosition(node.getStart());
    return `${relative(".", file.fileName)}(${line + 1},${character + 1}): ${severity}: ${text}`;
  });
  // Tests may import sources, which the build has already checked.
  for (const line of new Set(lines.filter((text) => dirname(config) === "." || text.startsWith(`${dirname(config)}/`)))) {
    report.lines.push(line);
    report.failed ||= severity === "error";
  }
}

/** @returns {Report} */
function check() {
  // Otherwise the paths of declarations could be in lower case, and fields.mjs would not recognize them.
  using api = new ts.API({ useCaseSensitiveFileNames: true, fs: isFollowing ? RECORDING_FS : undefined });
  const { error } = api.readConfigFile(config);
  if (error !== undefined) return { lines: [ts.formatDiagnostics([error], api).trimEnd()], failed: true, files: [] };
  const { fileNames, options, projectReferences, errors } = api.parseConfigFile(resolve(config));
  const program = api.createProgram(fileNames, { ...options, noEmit: true }, { projectReferences });

  const diagnostics = [...program.getSyntacticDiagnostics()];
  if (diagnostics.length === 0) {
    diagnostics.push(...errors, ...program.getProgramDiagnostics(), ...program.getGlobalDiagnostics(), ...program.getSemanticDiagnostics());
  }
  const report = {
    lines: ts.sortAndDeduplicateDiagnostics(diagnostics).map((diagnostic) => ts.formatDiagnostics([diagnostic], api).trimEnd()),
    failed: diagnostics.some(({ category }) => category === ts.DiagnosticCategory.Error),
    files: program.getSourceFileNames(),
  };
  if (!report.failed) checkFields(report, api, program);
  return report;
}

/** Repeats the check if a file was saved meanwhile, because its errors may already be fixed. */
function checkCurrentFiles() {
  for (;;) {
    inputs.clear();
    const report = check();
    if ([...inputs].every(([name, version]) => fileVersion(name) === version)) return report;
  }
}

if (isFollowing) {
  process.stdin.on("data", () => {
    const { lines, failed } = checkCurrentFiles();
    writeList("build/checked-inputs.txt", [...inputs.keys()]);
    if (failed) lines.push("the code has type errors, which `maroonctl app build` will refuse");
    if (lines.length > 0) console.error(formatErrors(lines, readManifest()).join("\n"));
  });
} else {
  const { lines, failed, files } = check();
  console.log([...lines, ...files].join("\n"));
  process.exitCode = Number(failed);
}
