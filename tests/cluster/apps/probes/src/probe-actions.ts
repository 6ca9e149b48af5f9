import { once } from "node:events";
import { type Context, Failure, type RouteContext, type Script, type Secret } from "../gen/actions";

process.setMaxListeners(0);
process.on("SIGUSR2", () => undefined);

export async function probe(script: Script, { app, caller, key }: RouteContext) {
  switch (script.step) {
    case "who":
      return { text: `${caller.id} ${caller.roles.join()} ${caller.claim("org")} ${key}` };
    case "throw":
      throw new Error("private-marker");
    case "long":
      return { text: "private-marker".repeat(10) };
    case "split":
      return { location: "a\r\nb: c" };
    case "exit":
      return process.exit(1);
    case "gate":
      console.error("at the gate");
      await once(process, "SIGUSR2");
      return app.targets.target({ step: "id" });
    case "forbidden":
      return app.targets.forbidden({});
    case "foreign":
      return app.targets.target({ tenant: "p1.a" });
    case "reused":
      await app.targets.target({ step: "id" }, { key });
      return app.targets.target(script, { key }).catch((error: unknown) => {
        if (error instanceof Failure) return { text: "compensated" };
        throw error;
      });
    case "forever":
      return app.targets.slow(script);
    default:
      return app.targets.target(script, { key });
  }
}

export async function relapse(script: Script, { app, key }: Context): Promise<never> {
  console.error(`written by ${(await app.targets.brief(script, { key })).number}`);
  throw new Error("the provider is down");
}

export { probe as peek };
export const basic = ({ authorization }: Secret, { caller }: RouteContext) => ({ text: `${caller.id}/${authorization}` });
export const echo = ({ text }: Script) => ({ text });
