// Runs the programs in $PLANS, and writes what happened to $REPORT. agreement.py describes both.
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { Code, Failure, start } from "../gen/testing";

test("report", async (t) => {
  const { plays, provider, sandbox } = await start(t);
  const report = [];
  await provider.pay.mock({});
  await provider.refund.mock({});
  await provider.misroute.mock({});
  await provider.decline.mock(new Failure(Code.FailedPrecondition, "declined"));
  for (const [program, line] of readFileSync(process.env.PLANS!, "utf8").trim().split("\n").entries()) {
    const ops = line.split(" ").map((op) => op.split(",").map(Number)).map(([kind, a, b]) => ({ kind: kind as never, a, b }));
    report.push(`result ${program} ${await plays.run({ program, ops }).then(() => "0", (error) => `${error.code} ${error.message}`)}`);
  }
  await sandbox.skip(60_000);
  for (let number = 0, page; (page = (await plays.trace({ number })).events).length > 0; number += page.length)
    report.push(...page.map((event) => `event ${event.program} ${event.op} ${event.phase} ${event.value}`));
  for (const method of ["pay", "decline", "refund"] as const)
    report.push(...(await provider[method].requests()).map((request) => `${method} ${request.program} ${request.op}`));
  writeFileSync(process.env.REPORT!, report.map((line) => line.split("\n")[0]).join("\n"));
});
