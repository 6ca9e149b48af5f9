import { depot, type Item, items, type Price, prices, sleep, type Sweep } from "../gen";

export function find({ sku }: Item): Item {
  return items.getOrDefault(sku);
}

export async function ship({ sku }: Item): Promise<Item> {
  await sleep(3 * 86_400_000);
  const item = items.getOrDefault(sku);
  return items.save({ ...item, stock: item.stock - 1n });
}

export async function swap(request: Item): Promise<Item> {
  const item = items.getOrDefault(request.sku);
  items.save({ ...item, stock: item.stock + 1n });
  return depot.ship(request);
}

export async function recover(request: Item): Promise<Item> {
  return request;
}

export async function reprice(sweep: Sweep): Promise<Sweep> {
  const list = 2 * prices.count();
  for (let i = 0; i < sweep.rows; i++)
    prices.insert({ code: `${list + i}`, list: sweep.chain && i > 0 ? list + 1 : list, cents: 100 * i, label: "net" });
  await sleep(0);

  const scan = prices.byCents({ list }, { reverse: sweep.raise < 0, before: { cents: 2_000_000 } });
  let rows = 0;
  while (rows <= sweep.rows) {
    const batch: Price[] = [];
    for (const price of scan) if (batch.push(price) === sweep.batch) break;
    if (batch.length === 0) break;
    if (sweep.detour) {
      // Every other row leaves the range by its end.
      batch.forEach(({ code }, i) => prices.save({ ...prices.getOrDefault(code), ...(i % 2 ? { cents: 3_000_000 } : { list: list + 1 }) }));
      await sleep(0);
    }
    for (const { code, cents } of batch)
      prices.save({ ...prices.getOrDefault(code), list: sweep.chain ? list + 1 : list, cents: cents + sweep.raise });
    rows += batch.length;
    if (sweep.chain && rows < sweep.rows) prices.save({ ...prices.getOrDefault(`${list + rows}`), list });
    if (sweep.batch < sweep.rows) await sleep(0);

    const left = sweep.rows - rows;
    if (sweep.rows < 100 && (scan.count() !== left || scan.filter(Boolean).count() !== left)) throw new Error("the count is wrong");
  }
  return { ...sweep, rows };
}
