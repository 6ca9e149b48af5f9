import {
  actions,
  Code,
  entries,
  Failure,
  type Init,
  type JsonObject,
  type Message,
  Role,
  type RunRequest,
  type RunResponse,
  sleep,
  type ToolCall,
  type TranscriptRequest,
  type TranscriptResponse,
} from "../gen";

const TURNS_MAX = 200;

const TOOLS: Record<string, (input: JsonObject) => Promise<string>> = {
  async search({ query }) {
    return (await actions.search({ query: String(query) })).summary;
  },
  async wait({ seconds }) {
    await sleep(Number(seconds) * 1000);
    return `It is now ${new Date().toISOString()}.`;
  },
};

export async function run({ conversation, prompt }: RunRequest): Promise<RunResponse> {
  // A request may have 1 MiB, and a waiting call 1.25 MiB. Summarize a conversation that can grow beyond that.
  const messages: Init<Message>[] = [];
  const append = (message: Init<Message>) => {
    entries.insert({ conversation, position: messages.length, message });
    messages.push(message);
  };

  append({ role: Role.User, text: prompt });
  for (let turn = 1; turn <= TURNS_MAX; turn++) {
    const reply = await actions.complete({ messages });
    append({ ...reply, role: Role.Assistant });
    if (reply.toolCalls.length === 0) return { answer: reply.text, turns: turn };

    const results = await Promise.all(reply.toolCalls.map(callTool));
    reply.toolCalls.forEach(({ id }, i) => append({ role: Role.Tool, text: results[i], toolCallId: id }));
  }
  throw new Failure(Code.Aborted, `no answer after ${TURNS_MAX} turns`);
}

export function getTranscript({ conversation, pageToken }: TranscriptRequest): TranscriptResponse {
  const { rows, nextPageToken } = entries.byKey({ conversation }).page(50, pageToken);
  return { messages: rows.map(({ message }) => message!), nextPageToken };
}

/** Runs a tool. An error is returned as text, so that the model can try something else. */
async function callTool({ name, arguments: input }: ToolCall): Promise<string> {
  if (!Object.hasOwn(TOOLS, name)) return `Error: no tool named "${name}"`;
  try {
    return await TOOLS[name](JSON.parse(input));
  } catch (error) {
    return String(error);
  }
}
