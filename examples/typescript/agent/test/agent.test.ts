import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { Code, Failure, Role, start } from "../gen/testing";

const request = { conversation: "trip", prompt: "Compare Lisbon and Porto." };
const thoughts = (turn: number) => `Turn ${turn}: “Let’s see” 🤔 `.padEnd(4096, "Let me see. ");
const toolCall = (name: string, input = {}) => ({ name, arguments: JSON.stringify(input) });

test("gets an answer from an unreliable model, and fails if the prompt is too long", async (t) => {
  const mock = spawn(process.execPath, ["mock/openai.mjs", "0"]);
  t.after(() => mock.kill());
  const url = `http://127.0.0.1:${/\d+/.exec(String(await once(mock.stdout, "data")))}`;
  Object.assign(process.env, { OPENAI_API_KEY: "sk-mock-0123456789", OPENAI_BASE_URL: `${url}/v1`, SEARCH_URL: `${url}/search` });
  const { agent } = await start(t, { actions: true });

  assert.deepEqual(await agent.run(request), { answer: "All about Lisbon. All about Porto.", turns: 4 });
  await assert.rejects(agent.run({ conversation: "long", prompt: "x".repeat(100_000) }), { code: Code.InvalidArgument });
});

test("runs 200 turns and sends the whole conversation in each", async (t) => {
  const { agent, actions } = await start(t);
  let turn = 0;
  const expected = [request.prompt];
  await actions.search.mock(({ query }) => ({ summary: `found ${query}` }));
  await actions.complete.mock(({ messages }) => {
    assert.deepEqual(messages.map(({ text }) => text), expected);
    const text = thoughts(++turn);
    expected.push(text);
    if (turn === 200) return { text };
    expected.push(`found hotel ${turn}`);
    return { text, toolCalls: [toolCall("search", { query: `hotel ${turn}` })] };
  });

  assert.deepEqual(await agent.run(request), { answer: thoughts(200), turns: 200 });
  const { nextPageToken } = await agent.getTranscript({ conversation: "trip" });
  const { messages } = await agent.getTranscript({ conversation: "trip", pageToken: nextPageToken });
  assert.deepEqual(messages.map(({ text }) => text), expected.slice(50, 100));
});

test("reports the results and errors of tools in the order of the calls", async (t) => {
  const { agent, actions } = await start(t, { crash: true });
  await actions.search.mock(new Failure(Code.Unavailable, "search is down"));
  const call = await agent.run.begin(request);
  await actions.complete.respond(0, {
    toolCalls: [toolCall("wait", { seconds: 86_400 }), toolCall("search", { query: "trains" }), toolCall("fly")],
  });
  await actions.complete.mock({ text: "Stay at home." });

  assert.deepEqual(await call.result(), { answer: "Stay at home.", turns: 2 });
  const [, { messages }] = await actions.complete.requests();
  const results = messages.filter(({ role }) => role === Role.Tool).map(({ text }) => text);
  assert.match(results.join("\n"), /^It is now 2026-01-02.*\n.*search is down\n.*no tool named "fly"$/);
});

test("gives up after 200 turns", async (t) => {
  const { agent, actions } = await start(t);
  await actions.complete.mock({ toolCalls: [toolCall("fly")] });
  await assert.rejects(agent.run(request), { code: Code.Aborted, message: "no answer after 200 turns" });
});
