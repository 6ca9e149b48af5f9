// For tests: one process of `maroonctl app sandbox` (docs/internals/sandbox.md).
import { AsyncLocalStorage } from "node:async_hooks";
import { type ChildProcessByStdio, spawn } from "node:child_process";
import type { Socket } from "node:net";
import process from "node:process";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";

const PROTOCOL = 1;

export type Line = Record<string, string | number | boolean | undefined>;

/** Commands run one at a time. Those of a mock function run inside the command that it interrupts. */
class Queue {
  private last: Promise<unknown> = Promise.resolve();
  open = true;

  add<Result>(job: () => Promise<Result>): Promise<Result> {
    const result = this.last.then(job);
    this.last = result.catch(() => undefined);
    return result;
  }
}

export class Connection {
  /** Returns the line that ends an event. If it throws, the request is held and the command rejects. */
  onEvent: (event: Line) => Promise<Line> = async () => ({ op: "hold" });

  private readonly child: ChildProcessByStdio<Writable, Readable, null>;
  private readonly lines: AsyncIterator<string>;
  private readonly queue = new Queue();
  private readonly nestedQueue = new AsyncLocalStorage<Queue>();
  private ending = "the sandbox has exited";

  private constructor(module: string) {
    const program = process.env["MAROONCTL"] || "maroonctl";
    this.child = spawn(program, ["app", "sandbox", module], { stdio: ["pipe", "pipe", "inherit"] });
    this.child.on("error", (error) => (this.ending = `cannot run ${program}: ${error.message}; run the tests with \`npm test\``));
    this.child.stdin.on("error", () => undefined); // The next read reports the exit.
    this.child.unref();
    (this.child.stdin as Socket).unref();
    this.lines = createInterface({ input: this.child.stdout })[Symbol.asyncIterator]();
  }

  static async open(module: string): Promise<Connection> {
    const connection = new Connection(module);
    const greeting = await connection.read();
    if (greeting["error"] !== undefined) throw new Error(`cannot load ${module}: ${greeting["error"]}`);
    if (greeting["protocol"] !== PROTOCOL) throw new Error("maroonctl and the generated code are of different releases; build again");
    return connection;
  }

  /** Returns the reply. */
  send(command: Line): Promise<Line> {
    const nested = this.nestedQueue.getStore();
    return (nested?.open ? nested : this.queue).add(() => this.exchange(command));
  }

  /** An idle sandbox must not keep Node.js running. It exits when its input closes. */
  private async read(): Promise<Line> {
    const output = this.child.stdout as Socket;
    output.ref();
    const line = await this.lines.next();
    output.unref();
    if (line.done) throw new Error(this.ending);
    return JSON.parse(line.value) as Line;
  }

  private write(line: Line): Promise<Line> {
    this.child.stdin.write(`${JSON.stringify(line)}\n`);
    return this.read();
  }

  private async exchange(command: Line): Promise<Line> {
    const thrown: unknown[] = [];
    let line = await this.write(command);
    while (line["event"] !== undefined) {
      const nested = new Queue();
      const ending = await this.nestedQueue.run(nested, this.onEvent, line).catch((error: unknown) => {
        thrown.push(error);
        return { op: "hold" };
      });
      await nested.add(async () => (nested.open = false));
      line = await this.write(ending);
    }
    if (thrown.length > 0) throw thrown[0];
    if (line["error"] !== undefined) throw new Error(String(line["error"]));
    return line;
  }
}
