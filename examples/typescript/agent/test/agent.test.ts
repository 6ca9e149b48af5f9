import assert from "node:assert/strict";
import { test } from "node:test";
import { Code, Failure, Role, start } from "../gen/testing";

const request = { conversation: "trip", prompt: "Plan a trip." };
const thoughts = (turn: number) => `Turn ${turn}: “Let’s see” 🤔 `.padEnd(4096, "Let me see. ");

test("runs 200 turns and sends the whole conversation in each", async (t) => {
  const { agent, llm, web } = await start(t);
  let turn = 0;
  const expected = [request.prompt];
  await web.search.mock(({ query }) => ({ summary: `found ${query}` }));
  await llm.complete.mock(({ messages }) => {
    assert.deepEqual(messages.map(({ text }) => text), expected);
    const text = thoughts(++turn);
    expected.push(text);
    if (turn === 200) return { text };
    expected.push(`found hotel ${turn}`);
    return { text, toolCalls: [{ name: "search", input: { query: `hotel ${turn}` } }] };
  });

  assert.deepEqual(await agent.run(request), { answer: thoughts(200), turns: 200 });
  const { messages } = await agent.getTranscript({ conversation: "trip", position: 350 });
  assert.deepEqual(messages.map(({ text }) => text), expected.slice(350));
});

test("reports the results and errors of tools in the order of the calls", async (t) => {
  const { agent, llm, web } = await start(t, { crash: true });
  await web.search.mock(new Failure(Code.Unavailable, "search is down"));
  const call = await agent.run.begin(request);
  await llm.complete.respond(0, {
    toolCalls: [{ name: "wait", input: { seconds: 86_400 } }, { name: "search", input: { query: "trains" } }, { name: "fly" }],
  });
  await llm.complete.mock({ text: "Stay at home." });

  assert.deepEqual(await call.result(), { answer: "Stay at home.", turns: 2 });
  const [, { messages }] = await llm.complete.requests();
  const results = messages.filter(({ role }) => role === Role.Tool).map(({ text }) => text);
  assert.match(results.join("\n"), /^It is now 2026-01-02.*\n.*search is down\n.*no tool named "fly"$/);
});

test("gives up after 200 turns", async (t) => {
  const { agent, llm } = await start(t);
  await llm.complete.mock({ toolCalls: [{ name: "fly" }] });
  await assert.rejects(agent.run(request), { code: Code.Aborted, message: "no answer after 200 turns" });
});
