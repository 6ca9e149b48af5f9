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
  for (let i = 0; i < sweep.rows; i++) prices.insert({ code: `${list + i}`, list, cents: 100 * i, label: "net" });
  await sleep(0);

  const scan = prices.byCents({ list }, { reverse: sweep.raise < 0, before: { cents: 2_000_000 } });
  let rows = 0;
  while (rows <= sweep.rows) {
    const batch: Price[] = [];
    for (const price of scan) if (batch.push(price) === sweep.batch) break;
    if (batch.length === 0) break;
    for (let price of batch) {
      if (sweep.detour) {
        price = prices.save({ ...price, list: list + 1 });
        await sleep(0);
      }
      prices.save({ ...price, list, cents: price.cents + sweep.raise });
    }
    rows += batch.length;
    if (sweep.batch < sweep.rows) await sleep(0);

    const left = sweep.rows - rows;
    if (sweep.rows < 100 && (scan.count() !== left || scan.filter(Boolean).count() !== left)) throw new Error("the count is wrong");
  }
  return { ...sweep, rows };
}
