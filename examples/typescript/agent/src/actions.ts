// Runs in Node.js. The worker's environment has OPENAI_API_KEY and SEARCH_URL, and may have OPENAI_BASE_URL and OPENAI_MODEL.
import OpenAI from "openai";
import { Code, type Context, type Conversation, Failure, type Message, Role, type SearchRequest } from "../gen/actions";

// The gateway retries, also after this process has died.
const openai = new OpenAI({ maxRetries: 0 });

const tool = (name: string, description: string, properties: object): OpenAI.ChatCompletionTool => ({
  type: "function",
  function: { name, description, parameters: { type: "object", properties } },
});

const tools = [
  tool("search", "Searches the web.", { query: { type: "string" } }),
  tool("wait", "Waits, for days if necessary.", { seconds: { type: "number" } }),
];

function toOpenai({ role, text: content, toolCalls, toolCallId }: Message): OpenAI.ChatCompletionMessageParam {
  if (role === Role.User) return { role: "user", content };
  if (role === Role.Tool) return { role: "tool", content, tool_call_id: toolCallId };
  const calls = toolCalls.map(({ id, ...call }) => ({ id, type: "function" as const, function: call }));
  return { role: "assistant", content, tool_calls: calls.length > 0 ? calls : undefined };
}

export async function complete({ messages }: Conversation, { signal }: Context) {
  try {
    const model = process.env.OPENAI_MODEL ?? "gpt-4o-mini";
    const { choices } = await openai.chat.completions.create({ model, tools, messages: messages.map(toOpenai) }, { signal });
    const { content, tool_calls: calls = [] } = choices[0].message;
    return { text: content ?? "", toolCalls: calls.flatMap((call) => (call.type === "function" ? { id: call.id, ...call.function } : [])) };
  } catch (error) {
    // No retry can fix the request. Anything else, such as a rate limit or a revoked key, is retried.
    if (error instanceof OpenAI.BadRequestError) throw new Failure(Code.InvalidArgument, error.message, { final: true });
    throw error;
  }
}

export async function search({ query }: SearchRequest, { signal }: Context) {
  const response = await fetch(`${process.env.SEARCH_URL}?${new URLSearchParams({ q: query })}`, { signal });
  if (!response.ok) throw new Error(`the search failed with status ${response.status}`);
  return { summary: await response.text() };
}
