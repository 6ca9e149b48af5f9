import { depot, type Item, items, sleep } from "../gen";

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
