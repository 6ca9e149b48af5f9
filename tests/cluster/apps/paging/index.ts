import { type Bound, type Change, items, Order, type Page, type Query, type Scan, sleep, words } from "../gen";

export function put(request: Change): Partial<Page> {
  for (const item of request.items) {
    items.delete(item.id);
    items.insert(item);
  }
  for (const word of request.words) words.insert(word);
  for (const id of request.deleted) items.delete(id);
  return {};
}

function open({ order, owner, down: reverse, prefix, score, created, id }: Query): Scan<{ id: bigint }> {
  const options = { reverse, startsWith: prefix && order !== Order.Code ? new TextDecoder().decode(prefix) : prefix };
  switch (order) {
    case Order.Time:
      return items.byTime({ owner }, options);
    case Order.Name:
      return items.byName({ owner }, options);
    case Order.Code:
      return items.byCode({}, options);
    case Order.Score:
      return items.byScore({ owner }, options);
    case Order.ScoreFrom:
      return items.byScore({ owner }, { reverse, [reverse ? "to" : "from"]: { score } });
    case Order.TimeBefore:
      return items.byTime({ owner }, { reverse, before: { created, id } });
    case Order.Word:
      return words.byKey({}, options);
    default:
      return items.byKey({}, options);
  }
}

export function list(query: Query): Page {
  const scan = open(query);
  const count = BigInt(scan.count());
  const { rows, nextPageToken } = scan.map(({ id }) => id).page(query.size, query.pageToken);
  return { ids: rows, nextPageToken, count };
}

export async function walk(query: Query): Promise<Partial<Page>> {
  const ids: bigint[] = [];
  do {
    await sleep(0);
    const page = list(query);
    ids.push(...page.ids);
    query.pageToken = page.nextPageToken;
  } while (query.pageToken);

  await words.until("open", () => true);
  return { ids };
}

export async function rename({ owner, prefix }: Query): Promise<Partial<Page>> {
  const ids: bigint[] = [];
  for (const item of items.byName({ owner }, { startsWith: new TextDecoder().decode(prefix) })) {
    ids.push(items.save({ ...item, name: `${item.name}z` }).id);
    await sleep(0);
  }
  return { ids };
}

export function limit({ option, owner, createdMs, id, name, score, afterMs }: Bound): Partial<Page> {
  const after = afterMs === undefined ? undefined : { created: new Date(afterMs) };
  const options = { after, [option]: { created: createdMs === undefined ? undefined : new Date(createdMs), id, name, score } };
  const index = name !== undefined ? items.byName : score !== undefined ? items.byScore : items.byTime;
  return { ids: Array.from(index({ owner }, options), (item) => item.id) };
}
