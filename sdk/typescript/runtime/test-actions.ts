// For tests: runs the project's actions as the mocks of their methods, by the outcome table of gateways.
// Tests call route actions as they call methods.
import type { Context } from "./actions";
import { type Action, attempt, type Project } from "./attempts";
import { Code, Failure } from "./common";
import type { Layout } from "./layout";
import { decodeMessage } from "./protobuf";
import { testContext } from "./test-context";
import { routeClient } from "./test-routes";
import type { Mock, StartOptions } from "./testing";

/** The default of the key `attempts`. */
const ATTEMPTS = 5;

/** The first response of an idempotent action is lost, so that a test notices if a retry does the work again. */
async function call({ layout }: Project, action: Action, request: unknown, context: Context): Promise<unknown> {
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
    if (reads) throw Object.assign(new Failure(Code.Internal, String(result.error)), { crashed: true });
    throw new Error(`a cluster would ${retries ? "keep retrying" : "hold"} this call of ${action.name}: ${String(result.error)}`, {
      cause: result.error,
    });
  }
}

/** Actions are loaded only on request, because their top level may need secrets. */
export function withActions(layout: Layout, options: StartOptions, load: () => Promise<{ default: Project }>) {
  return async (application: unknown): Promise<unknown> => {
    const services = application as Record<string, Record<string, unknown>>;
    for (const method of layout.externals.filter(({ allow }) => allow !== undefined)) {
      const [service, name] = method.name.split(".") as [string, string];
      services[service]![name] = routeClient(services, method, load);
    }
    if (options.actions !== true) return application;
    const { default: project } = await load();
    for (const action of project.actions.filter(({ method }) => method.allow === undefined)) {
      const [service, name] = action.method.name.split(".") as [string, string];
      const run = (request: unknown) => call(project, action, request, testContext(services, project)) as Promise<object>;
      await (services[service]![name] as Mock<unknown, unknown>).mock(run);
    }
    return application;
  };
}
