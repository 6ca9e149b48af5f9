// For tests: runs the project's actions as the mocks of their methods, by the outcome table of gateways.
import { randomUUID } from "node:crypto";
import { type Action, attempt, type Project } from "./attempts";
import { Code, Failure } from "./common";
import { decodeMessage } from "./protobuf";
import type { Mock, StartOptions } from "./testing";

/** The default of the key `attempts`. */
const ATTEMPTS = 5;

/** The first response of an idempotent action is lost, so that a test notices if a retry does the work again. */
async function call({ layout }: Project, action: Action, request: unknown): Promise<unknown> {
  const context = { key: randomUUID(), signal: new AbortController().signal };
  const reads = action.idempotency === "NO_SIDE_EFFECTS";
  let losesResponse = action.idempotency === "IDEMPOTENT";
  let inDoubt = false;
  for (let failures = 0; ; inDoubt = !reads) {
    const result = await attempt(layout, action, structuredClone(request), context);
    if (result.outcome === "done") {
      if (!losesResponse) return decodeMessage(layout, action.method.response, result.response);
      losesResponse = false;
      continue;
    }
    if (result.outcome === "failed-final" || (result.outcome === "failed" && !inDoubt)) throw result.error;
    const retries = reads || (action.idempotency === "IDEMPOTENT" && result.outcome !== "unusable");
    if (retries && ++failures < ATTEMPTS) continue;
    if (reads) throw new Failure(Code.Internal, String(result.error));
    throw new Error(`a cluster would ${retries ? "keep retrying" : "hold"} this call of ${action.name}: ${String(result.error)}`, {
      cause: result.error,
    });
  }
}

/** Actions are loaded only on request, because their top level may need secrets. */
export function withActions(options: StartOptions, load: () => Promise<{ default: Project }>) {
  return async (application: unknown): Promise<unknown> => {
    if (options.actions !== true) return application;
    const { default: project } = await load();
    const services = application as Record<string, Record<string, Mock<unknown, unknown>>>;
    for (const action of project.actions) {
      const [service, name] = action.method.name.split(".") as [string, string];
      await services[service]![name]!.mock((request) => call(project, action, request) as Promise<object>);
    }
    return application;
  };
}
