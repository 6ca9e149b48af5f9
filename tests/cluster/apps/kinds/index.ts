// The application of every_type.py, whose schema is in lib/every_type/schema.py. kinds.c and lib.rs do the same.
import { Code, config, Failure, gates, keyeds, kinds, mirror, notes, parcels, plurals, singles } from "../gen";
import type { Gate, Job, Keyed, Parcel, Part, Rows } from "../gen";

const COPY_ID = 1000; // added to the id of the rows that Remember writes

const keyOf = (row: Keyed) =>
  [
    row.oneInt32, row.oneInt64, row.oneSint32, row.oneSint64, row.oneSfixed32, row.oneSfixed64, row.oneUint32, row.oneUint64,
    row.oneFixed32, row.oneFixed64, row.oneBool, row.oneString, row.oneBytes, row.oneColor,
  ] as const;

export function put({ id, single, plural, keyed }: Rows) {
  singles.delete(id);
  plurals.delete(id);
  keyeds.delete(...keyOf(keyed!));
  singles.insert(single!);
  plurals.insert(plural!);
  keyeds.insert(keyed!);
  return {};
}

export function get({ id, keyed }: Rows) {
  return { single: singles.get(id), plural: plurals.get(id), keyed: keyed && keyeds.get(...keyOf(keyed)) };
}

/** Changes only the time at which the rows expire. */
export function touch({ id, single }: Rows) {
  singles.save({ ...singles.get(id)!, until: single!.until });
  plurals.save({ ...plurals.get(id)!, until: single!.until });
  return {};
}

/** Lists the ids in each index from the request's value on, followed by 0. */
export function order(request: Rows) {
  const from = <Name extends keyof Keyed>(name: Name) => ({ from: { [name]: request.keyed![name] } as Pick<Keyed, Name> });
  const { oneFloat, oneDouble, oneTimestamp, oneDuration, maybeSint64, maybeDouble, pickSfixed32 } = request.single!;
  const scans: Iterable<{ id: number }>[] = [
    keyeds.byOneInt32({}, from("oneInt32")), keyeds.byOneInt64({}, from("oneInt64")),
    keyeds.byOneSint32({}, from("oneSint32")), keyeds.byOneSint64({}, from("oneSint64")),
    keyeds.byOneSfixed32({}, from("oneSfixed32")), keyeds.byOneSfixed64({}, from("oneSfixed64")),
    keyeds.byOneUint32({}, from("oneUint32")), keyeds.byOneUint64({}, from("oneUint64")),
    keyeds.byOneFixed32({}, from("oneFixed32")), keyeds.byOneFixed64({}, from("oneFixed64")),
    keyeds.byOneBool({}, from("oneBool")), keyeds.byOneString({}, from("oneString")),
    keyeds.byOneBytes({}, from("oneBytes")), keyeds.byOneColor({}, from("oneColor")),
    singles.byOneFloat({}, { from: { oneFloat } }), singles.byOneDouble({}, { from: { oneDouble } }),
    singles.byOneTimestamp({}, { from: { oneTimestamp } }), singles.byOneDuration({}, { from: { oneDuration } }),
    singles.byMaybeSint64({}, { from: { maybeSint64 } }), singles.byMaybeDouble({}, { from: { maybeDouble } }),
    singles.byPickSfixed32({}, { from: { pickSfixed32 } }),
  ];
  return { ids: scans.flatMap((scan) => [...Array.from(scan, (row) => row.id), 0]) };
}

const hex = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");

/** Shows the values as the language sees them. An echo would hide an error that the encoder reverses. */
export function describe(part: Part) {
  const numbers = [
    part.oneInt32, part.oneInt64, part.oneSint32, part.oneSint64, part.oneSfixed32, part.oneSfixed64, part.oneUint32, part.oneFixed32,
    Number(part.oneBool), part.oneColor, part.oneUint64, part.oneFixed64, Math.floor((part.oneTimestamp?.getTime() ?? 0) / 1000),
  ];
  const data = [
    new Uint8Array(Float32Array.of(part.oneFloat).buffer), new Uint8Array(Float64Array.of(part.oneDouble).buffer),
    new TextEncoder().encode(part.oneString), part.oneBytes,
  ];
  return { texts: [...numbers.map(String), ...data.map(hex)] };
}

export const settings = () => ({ config: config() });
export const echo = (job: Job) => job;
export const recorded = ({ id }: Gate) => notes.getOrDefault(id);
export const open = (gate: Gate) => gates.insert(gate);
export const version1 = () => ({});

export function record({ id, every }: Job) {
  const note = notes.getOrDefault(id);
  notes.save({ ...note, parts: [...note.parts, every!] });
  return {};
}

const passGate = (id: number) => gates.until(id, () => true);

/** Reads from every source and writes copies, waits, and then reports what it has read. */
export async function remember(job: Job) {
  const keyed = keyeds.byId({}, { from: { id: job.id } }).first()!;
  const rows = get({ id: job.id, keyed });
  const configuration = config();

  singles.insert({ ...rows.single!, id: job.id + COPY_ID });
  plurals.insert({ ...rows.plural!, id: job.id + COPY_ID });
  keyeds.delete(...keyOf(keyed));

  const external = await mirror.reflect(job);
  const child = await kinds.echo(external);
  await passGate(job.id);
  return { request: job.every, rows, scanned: [keyed], config: configuration, external: external.every, child: child.every };
}

/** Leaves two responses for Finish to inherit. */
export async function relay(job: Job) {
  void mirror.reflect(job);
  void kinds.echo(job);
  await passGate(job.id);
  return kinds.finish.continueWith(job);
}

export async function finish(job: Job) {
  await passGate(job.id);
  const [external] = await Promise.all(mirror.reflect.inherited());
  const [child] = await Promise.all(kinds.echo.inherited());
  return { request: job.every, external: external?.every, child: child?.every };
}

const COPIED = [
  ["oneInt32", "oneInt64", "oneSint32", "oneSint64", "oneSfixed32", "oneSfixed64"],
  ["oneUint32", "oneUint64", "oneFixed32", "oneFixed64", "oneBool", "oneFloat"],
  ["oneDouble", "oneString", "oneBytes", "oneColor", "oneTimestamp", "oneDuration"],
];

/** Registers each kind of compensation and cleanup, waits, and fails. */
export async function fail(job: Job): Promise<never> {
  kinds.record.begin(job);
  kinds.record.onFailure(job);
  kinds.record.onEnd(job);
  mirror.undo.onFailure(job);
  mirror.close.onEnd(job);

  const call = mirror.reflect(job);
  for (const names of COPIED) {
    mirror.refund.onFailureOf(call, job.every?.part ?? {}, Object.fromEntries(names.map((name) => [name, `every.part.${name}`])));
  }
  await call;
  await passGate(job.id);
  throw new Failure(Code.Aborted, "as planned");
}

export function store(parcel: Parcel) {
  parcels.delete(parcel.id);
  parcels.insert(parcel);
  return {};
}

export async function hold(parcel: Parcel) {
  await passGate(0);
  store(parcel);
  return parcel;
}

/** Takes the parcel past a checkpoint: as its request, in a compensation, or as a response. */
export async function carry(parcel: Parcel) {
  const { id } = parcel;
  if (id % 3 === 1) kinds.store.onFailure(parcel);
  if (id % 3 === 2) void mirror.weigh({ id });
  await passGate(id);
  return kinds.deliver.continueWith(id % 3 === 0 ? parcel : { id });
}

export async function deliver(request: Parcel) {
  const [parcel = request] = await Promise.all(mirror.weigh.inherited());
  if (parcel.id % 3 === 1) await passGate(0);
  return store(parcel);
}
