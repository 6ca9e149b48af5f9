// For QuickJS's own qjs: runs the job that each line of input names, and prints its checksum.
import * as std from "std";
import * as jobs from "./src/index.ts";

for (let name; (name = std.in.getline()) !== null; ) {
  std.out.puts(`${jobs[name]().value}\n`);
  std.out.flush();
}
