// For tests: the context of an action, whose `app` calls the sandbox.
import { randomUUID } from "node:crypto";
import { type Context, Failure as ActionFailure } from "./actions";
import type { Project } from "./attempts";
import { Code, Failure } from "./common";
import { createApp, Unsettled } from "./context";
import { encodeImage } from "./images";
import { type Identity, sessions } from "./testing";

const WORKER: Identity = { id: "key:worker", roles: ["worker"], claims: {} };

/** For each test, the calls of `app` by their idempotency keys, which the sandbox does not store. */
const keyedCalls = new WeakMap<object, Map<string, { request: string; result: Promise<unknown> }>>();

export function testContext(application: object, project: Project): Context & { app: object } {
  const session = sessions.get(application)!;
  if (!keyedCalls.has(application)) keyedCalls.set(application, new Map());
  const calls = keyedCalls.get(application)!;

  const app = createApp(project, async (target, message, { key }) => {
    const call = () =>
      session.callAs(WORKER, target.position, message).catch((error: unknown) => {
        throw error instanceof Failure ? Object.setPrototypeOf(error, ActionFailure.prototype) : error;
      });
    if (key === undefined || target.readOnly) return call();

    const request = `${target.path} ${encodeImage(project.layout, target.request, message)}`;
    const first = calls.get(key) ?? { request, result: call() };
    calls.set(key, first);
    if (first.request !== request) throw new Unsettled(new ActionFailure(Code.FailedPrecondition, "the idempotency key was used with another request"));
    return structuredClone(await first.result);
  });
  return { key: randomUUID(), signal: new AbortController().signal, app };
}
