// Reads server-sent events from a fetch response. EventSource cannot send headers.

/** @param {Response} response @returns {AsyncGenerator<{event: string, id: string, data: string}>} */
export async function* readEvents(response) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let pending = "";
  while (reader) {
    const { done, value } = await reader.read();
    if (done) return;
    const blocks = (pending + value).split("\n\n");
    pending = blocks.pop() ?? "";
    for (const block of blocks) {
      const fields = Object.fromEntries(
        [...block.matchAll(/(?<=^|\n)(event|id|data): ?([^\n]*)/g)].map(([, name, text]) => [name, text]),
      );
      if ("data" in fields) yield { event: fields.event ?? "", id: fields.id ?? "", data: fields.data };
    }
  }
}
