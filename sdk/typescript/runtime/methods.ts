// The types of clients and of an author's functions, and the hand-over of those functions to the engine.
import { type Arguments, Code, Failure, hooks, httpOptions, type Init } from "./common";
import { framesOf, inspect, originalName, summaryOf } from "./inspect";
import type { Layout, Method } from "./layout";
import { native } from "./native";
import { receivePatch, sendPatch } from "./patches";

/** Starts an external call or a child call. The promise rejects with a `Failure`. Only for durable methods. */
export type Callable<Request, Response> = (...request: Arguments<Request>) => Promise<Response>;

/** The promise of a durable child. Its member exists only in the type, so that `onFailureOf` can refuse it. */
export interface DurableChild<Response> extends Promise<Response> {
  readonly isDurableChild?: "a durable child must register its own compensations";
}
export type DurableCallable<Request, Response> = (...request: Arguments<Request>) => DurableChild<Response>;

export interface Startable<Request> {
  /** Starts an independent call when the current step commits. Returns its id. */
  begin(...request: Arguments<Request>): bigint;
  /** Like `begin`, after a number of milliseconds. */
  later(delayMs: number, ...request: Arguments<Request>): bigint;
}

export interface Compensation<Request> {
  /** Makes this call if the current durable call fails. Compensations run newest first. */
  onFailure(...request: Arguments<Request>): void;
}

type Leaf = boolean | number | bigint | string | Date | Uint8Array | readonly unknown[] | ReadonlyMap<unknown, unknown>;

/** The paths of the fields that have the type `Value`, as in "charge.id". Messages can be recursive, so it stops at four names. */
type PathTo<Message, Value, Depth extends 0[] = []> = Depth["length"] extends 4
  ? never
  : Message extends Leaf
    ? never
    : string extends keyof Message
      ? never
      : {
          [Name in keyof Message & string]:
            | ([NonNullable<Message[Name]>, Value] extends [Value, NonNullable<Message[Name]>] ? Name : never)
            | `${Name}.${PathTo<NonNullable<Message[Name]>, Value, [...Depth, 0]>}`;
        }[keyof Message & string];

export interface Attachable<Request> {
  /**
   * Like `onFailure`, but the compensation runs only if `call`, which this step has started, succeeds. `fields` names
   * the fields of the request that are copied from that call's response: `{ paymentId: "reference" }`.
   */
  onFailureOf<Response>(
    call: Promise<Response> & { readonly isDurableChild?: never },
    request: Init<Request>,
    fields?: { readonly [Name in keyof Request]?: PathTo<Response, NonNullable<Request[Name]>> },
  ): void;
}

export interface Cleanup<Request> {
  /** Like `onFailure`, but the call is also made on success, before the result is delivered. */
  onEnd(...request: Arguments<Request>): void;
}

export interface Inherited<Response> {
  /** Returns the calls of this method whose outcomes no code had received at the last checkpoint, the last method's first. */
  inherited(): Promise<Response>[];
}

export interface Checkpoint<Request, Response> extends Inherited<Response> {
  /**
   * Commits the step, and continues the current call with this method in the active version. It does not return,
   * so variables and timers are lost, and `finally` blocks do not run.
   */
  continueWith(...request: Arguments<Request>): Promise<[keyof Response] extends [never] ? never : Response>;
}

export type Handler<Request, Response> = (request: Request) => Init<Response>;
export type DurableHandler<Request, Response> = (request: Request) => Promise<Init<Response>> | Init<Response>;
/** The functions for a response without fields. */
export type VoidHandler<Request> = (request: Request) => void | (object & { then?: never });
export type DurableVoidHandler<Request> = (request: Request) => unknown;

/** The node keeps 1,024 bytes of an error. The rest of them is for the stack. */
const SUMMARY_MAX_BYTES = 600;

function shorten(text: string): string {
  const bytes = native.encodeText(text.slice(0, SUMMARY_MAX_BYTES + 1));
  return bytes.length <= SUMMARY_MAX_BYTES ? text : `${native.decodeText(bytes.subarray(0, SUMMARY_MAX_BYTES), false)}...`;
}

const wrapped = Symbol("wrapped");

/** An error about a response has no stack, because the method has returned. */
function declarationOf(served: Function & { [wrapped]?: Function }): string {
  const method = served[wrapped] ?? served;
  const { fileName, lineNumber } = method as { fileName?: string; lineNumber?: number };
  return fileName === undefined ? "" : `\n    at ${originalName(method.name) || "<anonymous>"} (${fileName}:${lineNumber})`;
}

// A mark before a message tells the gateway what clients get (maroon/module.h).
const MARKED = 0x200;
const MARK_HIDDEN = "[maroon:0 HIDDEN] ";
const MARK_FAULT_START = "[maroon:0 FAULT";
const MARK_HTTP = "[maroon:0 HTTP] ";
const MARK_LONG = `${MARK_HTTP}0000`;
const MARK_HTTP_ROOM_BYTES = 1000;
const privateMark = Symbol("mark");

/** `text` is the message of a failed call, optionally followed by a zero and its mark. */
function newFailure(code: Code, text: string): Failure {
  const [message = "", mark] = text.split("\0");
  if (mark === undefined) return new Failure(code, message);
  if (!mark.startsWith(MARK_HTTP)) return Object.defineProperty(new Failure(code, message), privateMark, { value: mark });
  const space = mark.indexOf(" ", MARK_HTTP.length);
  return new Failure(code, message, httpOptions(Number(mark.slice(MARK_HTTP.length, space)), mark.slice(space + 1, -1)));
}

/** Returns the text for mrn_call_fail, or undefined if the failure needs no mark. */
function markedText(failure: Failure & { [privateMark]?: string }): string | undefined {
  if (failure.status === undefined && failure.body === undefined) return failure[privateMark]?.concat(failure.message);
  const { status = 0, message } = failure;
  const body = JSON.stringify(failure.body) ?? "";
  if (body === "" || native.encodeText(body + message).length <= MARK_HTTP_ROOM_BYTES) return `${MARK_HTTP}${status} ${body}\n${message}`;
  return `${MARK_LONG}${status} \n${message.split("\0")[0]}\0${body}\0`;
}

function describeFailure(failure: Failure): [number, string, isBug: boolean] {
  const text = markedText(failure);
  if (text === undefined) return [failure.code, failure.message, false];
  return [failure.code | MARKED, text, false];
}

/** Finds the error of a crashed read, also within that of `Promise.any` or as a cause. The node retries that read. */
function faultIn(error: unknown, depth = 0): Failure | undefined {
  if (error instanceof Failure) return (error as { [privateMark]?: string })[privateMark]?.startsWith(MARK_FAULT_START) ? error : undefined;
  if (!(error instanceof Error) || depth === 4) return undefined;
  const causes: unknown[] = error instanceof AggregateError ? error.errors : [error.cause];
  return causes.map((cause) => faultIn(cause, depth + 1)).find(Boolean);
}

const isValidFailure = (error: unknown): error is Failure => error instanceof Failure && typeof error.code === "number" && error.code in Code;

function describe(error: unknown, method: Function, unhandled: boolean): [number, string, isBug: boolean] {
  const isFailure = isValidFailure(error);
  if (isFailure && !unhandled) return describeFailure(error);
  const fault = faultIn(error);
  if (fault !== undefined) return describeFailure(fault);
  const parts: unknown[] = error instanceof AggregateError && !unhandled ? error.errors : [];
  if (parts.length > 0 && parts.every(isValidFailure)) return describeFailure(parts[0]!);
  const summary = summaryOf(error) ?? `uncaught value: ${inspect(error)}`;
  const code = error instanceof Error ? (error as unknown as Record<symbol, Code>)[native.code] : undefined;
  const text = `${unhandled ? "unhandled rejection: " : ""}${shorten(summary)}${framesOf(error) || declarationOf(method)}`;
  if (isFailure) return [Code.Internal | MARKED, MARK_HIDDEN + text, false];
  return [code ?? Code.Internal, text, !isFailure];
}

function withPatches(layout: Layout, method: Method, handler: Function): Function {
  if (method.patch === undefined) return handler;
  return Object.assign((request: unknown): unknown => handler(receivePatch(layout, method, request, native.cleared)), { [wrapped]: handler });
}

type Send = (...parameters: unknown[]) => unknown;

/** For each function of a client, the position of the request among its parameters. */
const REQUEST_POSITIONS = { begin: 0, later: 1, onFailure: 0, onFailureOf: 1, onEnd: 0, continueWith: 0 };

/** Returns the client of a method of the application, or of an external service. */
export function createClient(layout: Layout, position: number, isExternal: boolean): unknown {
  const method = (isExternal ? layout.externals : layout.methods)[position]!;
  const client = (isExternal ? native.externalMethod(position) : native.ownMethod(position)) as Send & Record<string, Send>;
  if (method.patch === undefined) return client;

  const wrap =
    (send: Send, at: number): Send =>
    (...parameters) => {
      const attached = (at > 0 && (parameters[at + 1] as object | undefined)) || {};
      parameters[at] = sendPatch(layout, method, parameters[at], { attached });
      return send(...parameters);
    };
  const members = Object.entries(REQUEST_POSITIONS).flatMap(([name, at]) => (name in client ? [[name, wrap(client[name]!, at)]] : []));
  return Object.assign(wrap(client, 0), Object.fromEntries(members), { inherited: client["inherited"] });
}

/** Takes the exported name and the function of each method, in the order of the layout. */
export function serve(layout: Layout, methods: [name: string, handler: unknown][]): void {
  for (const [name, handler] of methods) {
    if (typeof handler !== "function") throw new TypeError(`the export ${name} must be a function, and is ${inspect(handler)}`);
  }
  hooks.onFailure = native.noteFailure;
  native.serve(
    methods.map(([, handler], position) => withPatches(layout, layout.methods[position]!, handler as Function)),
    newFailure,
    describe,
  );
}
