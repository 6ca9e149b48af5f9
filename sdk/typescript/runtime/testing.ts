// The test library. The generated testing.ts gives it the types of the schema.
import { existsSync, readFileSync, statSync } from "node:fs";
import process from "node:process";
import { type Arguments, Code, Failure, httpOptions, type Init } from "./common";
import { Connection, type Line } from "./connection";
import { decodeImage, encodeImage } from "./images";
import type { Layout, Method } from "./layout";
import { sendPatch, takeGiven } from "./patches";

export { Code, Failure } from "./common";
export type { Init, JsonObject, JsonValue } from "./common";
export { dateOfNs, nsOfDate } from "./images";

/** A call that has begun. */
export interface Call<Response> {
  readonly id: bigint;
  /** Advances the time until the call ends. Rejects with a `Failure` if the call fails, and with an `Error` if it pauses. */
  result(): Promise<Response>;
  /** Returns whether the call has not ended yet. Does not advance the time. */
  waits(): Promise<boolean>;
  /** Cancels the call, as `maroonctl task cancel` does. */
  cancel(): Promise<void>;
}

export interface Callable<Request, Response> {
  /** Calls the method or route action, and advances the time until it ends. Rejects with a `Failure` if it fails. */
  (...request: Arguments<Request>): Promise<Response>;
}

export interface TestMethod<Request, Response> extends Callable<Request, Response> {
  /** Runs the method until it waits or ends. */
  begin(...request: Arguments<Request>): Promise<Call<Response>>;
}

/** An external method. It does not respond until it has a mock. */
export interface Mock<Request, Response> {
  /** Sets the answer, also for requests that already wait. A function may throw a `Failure`, and may call the application. */
  mock(answer: Init<Response> | Failure | ((request: Request) => Init<Response> | Promise<Init<Response>>)): Promise<void>;
  /** Removes the mock, so that requests wait. */
  hold(): Promise<void>;
  /** Answers one request that waits, by its position in `requests()`. */
  respond(position: number, answer: Init<Response> | Failure): Promise<void>;
  /** Returns all requests so far. Retries count once. */
  requests(): Promise<Request[]>;
}

/** `Tables` has the row of each table, by the table's name. */
export interface Sandbox<Tables = unknown> {
  /** Makes the following calls as this caller. An empty id is anonymous, as a test is at first. */
  actAs(id: string, details?: { roles?: readonly string[]; claims?: Readonly<Record<string, string>> }): Promise<void>;
  /** Advances the time, and runs the timers and scheduled methods that become due. */
  skip(delayMs: number): Promise<void>;
  now(): Promise<Date>;
  /** Returns the lines of the application's log since the last use. Lines that a test does not read are printed after it. */
  log(): Promise<string>;
  /** Stores rows, and replaces those that have their keys, or the configuration: `seed({ items: [{ sku: "tea" }], config: { fee: 30 } })`. */
  seed(rows: { readonly [Table in keyof Tables]?: Table extends "config" ? Init<Tables[Table]> : readonly Init<Tables[Table]>[] }): Promise<void>;
  /**
   * Deploys a version, by default the project itself, as `maroonctl app deploy` does. Returns the plan, or rejects with it.
   * See `StartOptions.version`.
   */
  deploy(version?: string, options?: { allow?: readonly ("package" | "stored-values" | "waiting-calls" | "workers")[] }): Promise<string>;
  /** Returns the error that has paused the call, or a child that it waits for. Without `call`, it looks at all calls. */
  paused(call?: { readonly id: bigint }): Promise<string | undefined>;
  /**
   * Repairs those paused calls, or else `call` itself, as `maroonctl task repair` does. Rejects if one cannot be repaired.
   * Without `call`, and if none is paused, it repairs all calls of older versions.
   * With `at`, they continue in that method, by default with their stored request.
   */
  repair<Request>(call?: { readonly id: bigint }, options?: { at: TestMethod<Request, unknown>; request?: Init<Request> }): Promise<void>;
  /** Returns what a repair would do with all calls, as the lines of `maroonctl task repair --dry-run`. */
  repairDryRun(): Promise<string>;
}

export interface StartOptions {
  /** Crash and restart the cluster after every step. */
  crash?: boolean;
  /** Start in another version: a module, or a folder with the files that differ. The path is relative to the project. */
  version?: string;
  /** Run the functions of src/actions.ts, until a test mocks them. An idempotent one runs twice for each call. */
  actions?: boolean;
}

/** The part of the context of `node:test`, or of Vitest, that the library uses. */
export type TestContext =
  | { after(hook: () => Promise<void>): void; diagnostic(message: string): void }
  | { onTestFinished(hook: () => Promise<void>): void };

/** The builder lists the sources here. */
const INPUTS = "build/inputs.txt";

/** Sandboxes between tests. Resetting one is faster than starting one. */
const idle: Connection[] = [];

export interface Identity {
  id: string;
  roles: readonly string[];
  claims: Readonly<Record<string, string>>;
}

/** The sessions of tests, by the objects that `startApplication` returned. */
export const sessions = new WeakMap<object, Session>();

class Session {
  /** As `actAs` has set it. */
  identity: Identity = { id: "", roles: [], claims: {} };
  private readonly functions = new Map<number, (request: unknown) => unknown>();
  private readonly positions = new Map<unknown, number>();
  private ended = false;
  /** The log line about cleanup that a throw has rolled back. */
  private lostWrites: string | undefined;

  constructor(
    private readonly layout: Layout,
    private readonly connection: Connection,
  ) {
    connection.onEvent = (event) => this.answer(event);
  }

  private async send(command: Line): Promise<Line> {
    if (this.ended) throw new Error("the test that started this sandbox has ended; is an await missing?");
    return this.connection.send(command);
  }

  private become({ id, roles, claims }: Identity): Promise<Line> {
    const members = Object.fromEntries(Object.entries(claims).map(([name, value]) => [`claim:${name}`, value]));
    return this.send({ op: "as", id, roles: roles.join(), ...members });
  }

  /** Queues its three commands together, so that no other call gets this identity. */
  async callAs(identity: Identity, position: number, request: unknown): Promise<unknown> {
    const method = this.layout.methods[position]!;
    const command = { op: "call", method: position, request: encodeImage(this.layout, method.request, request) };
    return (await Promise.all([this.become(identity), this.outcome(method, command), this.become(this.identity)]))[1];
  }

  async end(print: (line: string) => void): Promise<void> {
    const log = await this.sandbox.log();
    this.ended = true;
    for (const line of log.split("\n")) if (line !== "") print(line);
    idle.push(this.connection);
    if (this.lostWrites !== undefined) throw new Error(this.lostWrites);
  }

  readonly sandbox: Sandbox<Record<string, object>> = {
    actAs: async (id, { roles = [], claims = {} } = {}) => {
      await this.become((this.identity = { id, roles, claims }));
    },
    skip: async (delayMs) => {
      if (!(delayMs >= 0 && Number.isFinite(delayMs))) throw new RangeError(`skip: expected milliseconds from 0 on, got ${delayMs}`);
      await this.send({ op: "skip", us: Math.round(delayMs * 1000) });
    },
    now: async () => new Date(Math.floor(Number((await this.send({ op: "time" }))["time_us"]) / 1000)),
    log: async () => {
      const text = String((await this.send({ op: "log" }))["text"]);
      this.lostWrites ??= text.split("\n").find((line) => line.includes("a throw rolled back writes"));
      return text;
    },
    seed: async (tables) => {
      for (const [name, rows = []] of Object.entries(tables)) {
        const table = this.layout.tables.findIndex((candidate) => candidate.name === name);
        if (table < 0) throw new RangeError(`seed: the schema has no table ${name}`);
        for (const row of [rows].flat()) await this.send({ op: "seed", table, row: encodeImage(this.layout, this.layout.tables[table]!.row, row) });
      }
    },
    deploy: async (version = ".", { allow = [] } = {}) => {
      const { deployed, plan } = await this.send({ op: "deploy", version, allow: allow.join() });
      if (deployed !== true) throw new Error(`cannot deploy ${version}:\n${plan}`);
      return String(plan);
    },
    paused: async (call) => String((await this.send({ op: "paused", call: String(call?.id ?? 0) }))["message"]) || undefined,
    repairDryRun: async () => String((await this.send({ op: "dry_run" }))["message"]),
    repair: async (call, options) => {
      const method = this.positions.get(options?.at);
      if (options !== undefined && method === undefined) throw new TypeError("repair: `at` must be a method of this test's application");
      const request = options?.request === undefined ? undefined : encodeImage(this.layout, this.layout.methods[method!]!.request, options.request);
      await this.send({ op: "repair", call: String(call?.id ?? 0), method, request });
    },
  };

  /** The failure is created before the command, so that its stack has the line of the test. */
  private async outcome(method: Method, command: Line): Promise<unknown> {
    const failure = new Failure(Code.Unknown, "");
    const { code, message, response, status, body } = await this.send(command);
    if (code === 0) return decodeImage(this.layout, method.response, String(response));
    const stack = failure.stack?.replace(/^.*/, () => `Failure: ${Code[Number(code)]}: ${message}`);
    throw Object.assign(failure, { code, message, stack }, httpOptions(Number(status), String(body ?? "")));
  }

  method(method: Method, position: number): TestMethod<unknown, unknown> {
    const command = (op: string, request: unknown) => ({
      op,
      method: position,
      request: encodeImage(this.layout, method.request, sendPatch(this.layout, method, request, { isTest: true })),
    });
    const call = async (request: unknown) => this.outcome(method, command("call", request));
    call.begin = async (request: unknown): Promise<Call<unknown>> => {
      const id = String((await this.send(command("begin", request)))["call"]);
      return {
        id: BigInt(id),
        result: () => this.outcome(method, { op: "await", method: position, call: id }),
        waits: async () => (await this.send({ op: "waits", call: id }))["waits"] === true,
        cancel: async () => void (await this.send({ op: "cancel", call: id })),
      };
    };
    this.positions.set(call, position);
    return call;
  }

  private encodeAnswer(method: Method, answer: unknown): Line {
    if (answer instanceof Failure) return { code: answer.code, message: answer.message, crashed: "crashed" in answer };
    return { response: encodeImage(this.layout, method.response, answer) };
  }

  private requestOf(method: Method, line: Line): unknown {
    const request = decodeImage(this.layout, method.request, String(line["request"]));
    if (method.patch?.role === "external") takeGiven(request);
    return request;
  }

  private async answer(event: Line): Promise<Line> {
    const method = this.layout.externals[Number(event["method"])]!;
    const mock = this.functions.get(Number(event["method"]));
    if (mock === undefined) return { op: "hold" };
    try {
      return { op: "return", ...this.encodeAnswer(method, await mock(this.requestOf(method, event))) };
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      return { op: "return", ...this.encodeAnswer(method, error) };
    }
  }

  mock(method: Method, position: number): Mock<unknown, unknown> {
    const send = (op: string, members: Line = {}) => this.send({ op, method: position, ...members });
    return {
      mock: async (answer) => {
        if (typeof answer === "function") this.functions.set(position, answer as (request: unknown) => unknown);
        await (typeof answer === "function" ? send("intercept") : send("mock", this.encodeAnswer(method, answer)));
      },
      hold: async () => {
        this.functions.delete(position);
        await send("intercept");
      },
      respond: async (number, answer) => void (await send("respond", { number, ...this.encodeAnswer(method, answer) })),
      requests: async () => {
        const numbers = Array.from({ length: Number((await send("asked"))["count"]) }, (_, number) => number);
        const replies = await Promise.all(numbers.map((number) => send("request", { number })));
        return replies.map((reply) => this.requestOf(method, reply));
      },
    };
  }
}

/** A test runner that `maroonctl app test` has not started must not test old code. */
function checkBuilt(module: string): string {
  const changedMs = (file: string) => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? -1;
  const sources = existsSync(INPUTS) ? readFileSync(INPUTS, "utf8").split("\n").filter(Boolean) : [];
  const newer = [module.replace(/wasm$/, "proto"), ...sources].find((file) => changedMs(file) > changedMs(module));
  if (newer !== undefined) throw new Error(`${newer} has changed since ${module} was built; run \`maroonctl app build\` or \`maroonctl app test\``);
  return module;
}

/** Returns an object with `sandbox` and a client for each service. `module` applies without $APP_MODULE. */
export async function startApplication(layout: Layout, module: string, context: TestContext, options: StartOptions): Promise<unknown> {
  const connection = idle.pop() ?? (await Connection.open(process.env["APP_MODULE"] || checkBuilt(module)));
  await connection.send({ op: "reset", crash: options.crash === true, version: options.version });
  const session = new Session(layout, connection);
  if ("after" in context) context.after(() => session.end((line) => context.diagnostic(line)));
  else context.onTestFinished(() => session.end((line) => process.stdout.write(`${line}\n`)));
  const services = new Map<string, Record<string, unknown>>();
  const add = (method: Method, client: unknown) => {
    const [service, name] = method.name.split(".") as [string, string];
    services.set(service, { ...services.get(service), [name]: client });
  };
  layout.methods.forEach((method, position) => add(method, session.method(method, position)));
  layout.externals.forEach((method, position) => add(method, session.mock(method, position)));
  const application = { ...Object.fromEntries(services), sandbox: session.sandbox };
  sessions.set(application, session);
  return application;
}
