// For tests: does for a route action what the gateway and the worker do.
import { generateKeyPairSync } from "node:crypto";
import process from "node:process";
import { attempt, type Project } from "./attempts";
import { Code, Failure } from "./common";
import { Caller } from "./identity";
import { encodeImage } from "./images";
import type { Method } from "./layout";
import { sendPatch } from "./patches";
import { decodeMessage, encodeMessage } from "./protobuf";
import { testContext } from "./test-context";
import { type Identity, sessions } from "./testing";

function admits(rule: string, { id, roles }: Identity): boolean {
  if (rule.startsWith("webhook:")) return rule === id;
  return rule === "anyone" || (rule === "authenticated" ? id !== "" && !id.startsWith("webhook:") : roles.includes(rule));
}

function callerOf({ id, roles, claims }: Identity): Caller {
  return new Caller([id, ...roles, "", ...Object.entries(claims).flat(), ""].join("\0"));
}

/** As `maroonctl key signing` makes it. */
function makeSigningKey(): string {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  return JSON.stringify({ ...privateKey.export({ format: "jwk" }), alg: "ES256", kid: "test" });
}

export function routeClient(application: object, method: Method, load: () => Promise<{ default: Project }>) {
  const session = sessions.get(application)!;
  process.env["SIGNING_KEY"] ||= makeSigningKey();
  return async (request: unknown = {}): Promise<unknown> => {
    const { identity } = session;
    if (!method.allow!.some((rule) => admits(rule, identity))) {
      throw new Failure(identity.id ? Code.PermissionDenied : Code.Unauthenticated, `${method.name} allows only: ${method.allow!.join(", ")}`);
    }
    const { default: project } = await load();
    const { layout } = project;
    const context = { ...testContext(application, project), caller: callerOf(identity) };
    const action = project.actions.find((candidate) => candidate.method.name === method.name)!;
    encodeImage(layout, method.request, request); // Throws for a request that a method's client would refuse.
    const sent = encodeMessage(layout, method.request, sendPatch(layout, method, request, { isTest: true }));
    const result = await attempt(layout, action, decodeMessage(layout, method.request, sent), context);
    if (result.outcome === "done") return decodeMessage(layout, method.response, result.response);
    if (result.outcome === "failed" || result.outcome === "failed-final") throw result.error;
    throw new Failure(Code.Internal, String(result.error), { cause: result.error });
  };
}
