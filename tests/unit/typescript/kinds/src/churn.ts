// Allocates, grows and drops values of many sizes. It runs both in the engine and in Node.js.
const shared = new Map<number, { text: string; list: number[]; self?: object }>([[0, { text: "from the image", list: [1] }]]);

export async function churn(steps: number, pause: () => Promise<void>): Promise<number> {
  let seed = 1;
  let sum = 0;
  const random = (below: number) => (seed = (seed * 48271) % 2147483647) % below;
  for (let step = 0; step < steps; step++) {
    for (let i = 0; i < 60; i++) {
      const key = random(40);
      const item = shared.get(key) ?? { text: "", list: [] };
      item.text = (item.text + String.fromCharCode(97 + random(26)).repeat(random(2 ** random(12)))).slice(-random(3000));
      for (let n = random(30); n > 0; n--) item.list.push(random(1000));
      item.self = item;
      shared.set(key, item);
      if (random(4) === 0) shared.delete(random(40));
    }
    await pause();
    for (const { text, list } of shared.values()) {
      sum = (sum * 31 + text.length + (text.charCodeAt(random(text.length + 1)) || 0) + (list[random(list.length + 1)] ?? 0)) % 1e9;
    }
  }
  return sum;
}
