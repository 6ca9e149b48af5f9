// @ts-check
// Checks types as `tsc --noEmit --listFiles` does, and then the fields of messages: node check.mjs TSCONFIG
// It prints diagnostics and then the files that it read, and exits with 1 after an error. types.mjs runs it.
import { createRequire } from "node:module";
import { dirname, relative, resolve } from "node:path";
import { findUnknownFields } from "./fields.mjs";
import { packagePath } from "./project.mjs";

/** @type {typeof import("typescript")} */
const ts = createRequire(import.meta.url)(packagePath("typescript"));
const config = process.argv[2] ?? "tsconfig.json";

/** @param {import("typescript").Diagnostic} diagnostic */
function report(diagnostic) {
  const host = { getCurrentDirectory: () => process.cwd(), getCanonicalFileName: String, getNewLine: () => "\n" };
  process.stdout.write(ts.formatDiagnostic(diagnostic, host));
  if (diagnostic.category === ts.DiagnosticCategory.Error) process.exitCode = 1;
}

/** @param {import("typescript").Program} program */
function checkFields(program) {
  const severity = ts.readConfigFile("tsconfig.json", ts.sys.readFile).config?.maroon?.unknownFields ?? "warning";
  if (severity !== "error" && severity !== "warning") {
    console.log(`tsconfig.json: error: maroon.unknownFields must be "error" or "warning", and is ${JSON.stringify(severity)}`);
    process.exitCode = 1;
    return;
  }

  const lines = findUnknownFields(ts, program).map(({ node, text }) => {
    const file = node.getSourceFile();
    const { line, character } = file.getLineAndCharacterOfPosition(node.getStart());
    return `${relative(".", file.fileName)}(${line + 1},${character + 1}): ${severity}: ${text}`;
  });
  // Tests may import sources, which the build has already checked.
  for (const line of new Set(lines.filter((text) => dirname(config) === "." || text.startsWith(`${dirname(config)}/`)))) {
    console.log(line);
    if (severity === "error") process.exitCode = 1;
  }
}

const parsed = ts.getParsedCommandLineOfConfigFile(resolve(config), { noEmit: true }, { ...ts.sys, onUnRecoverableConfigFileDiagnostic: report });
if (parsed !== undefined) {
  const { fileNames: rootNames, options, projectReferences = [], errors: configFileParsingDiagnostics } = parsed;
  const host = { ...ts.createCompilerHost(options), jsDocParsingMode: ts.JSDocParsingMode.ParseForTypeErrors };
  const program = ts.createProgram({ rootNames, options, host, projectReferences, configFileParsingDiagnostics });
  const syntaxErrors = program.getSyntacticDiagnostics();
  (syntaxErrors.length > 0 ? syntaxErrors : ts.getPreEmitDiagnostics(program)).forEach(report);
  if (!process.exitCode) checkFields(program);
  for (const file of program.getSourceFiles()) console.log(resolve(file.fileName));
}
