import { Code, Failure, id, probes, type Script, sleep } from "../gen";

export function target({ step, language }: Script) {
  if (step === "refuse") throw new Failure(Code.AlreadyExists, "taken", { status: 418, body: { errors: { email: ["tak\u00e9n\n"] } } });
  if (step === "status") throw new Failure(Code.InvalidArgument, "too long", { status: 413 });
  if (step === "invalid") throw new Failure(Code.InvalidArgument, "BAD_NAME: no such name");
  if (step === "exhausted") throw new Failure(Code.ResourceExhausted, "later ".repeat(150));
  if (step === "bug") throw new Error("private-marker");
  return step === "id" ? { number: id() } : { text: language, number: 7n, status: 201, location: "/there" };
}

export async function slow(script: Script) {
  if (script.step === "forever") await sleep(3600_000);
  return script.step === "relapse" ? probes.relapse(script) : probes.echo(script);
}

export const brief = () => ({ number: id() });
export const forbidden = () => ({});
