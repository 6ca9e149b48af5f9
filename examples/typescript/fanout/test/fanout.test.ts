import assert from "node:assert/strict";
import { test } from "node:test";
import { Code, Failure, start } from "../gen/testing";

const guestsOf = (count: number) => Array.from({ length: count }, (_, i) => `guest-${i}`);
const numberOf = (guest: string) => Number(guest.slice("guest-".length));
const full = new Failure(Code.FailedPrecondition, "the hotel is full");

test("books 1,000 rooms concurrently", async (t) => {
  const { groups, hotel } = await start(t);
  const call = await groups.bookGroup.begin({ guests: guestsOf(1000) });
  assert.equal((await hotel.reserve.requests()).length, 1000);

  await hotel.reserve.mock(({ guest }) => ({ number: 100 + numberOf(guest), rating: 4 + (numberOf(guest) % 2) }));
  const { rooms, averageRating } = await call.result();
  assert.deepEqual(rooms, new Map(guestsOf(1000).map((guest, i) => [guest, 100 + i])));
  assert.equal(averageRating, 4.5);
  assert.deepEqual(await hotel.release.requests(), []);
});

test("one failure releases all rooms", async (t) => {
  const { groups, hotel } = await start(t);
  await hotel.release.mock({});
  await hotel.reserve.mock(({ guest }) => {
    if (guest === "guest-110") throw full;
    return { number: numberOf(guest) };
  });

  await assert.rejects(groups.bookGroup({ guests: guestsOf(120) }), { code: full.code, message: full.message });
  const released = (await hotel.release.requests()).map(({ guest }) => guest);
  assert.deepEqual(new Set(released), new Set(guestsOf(120)));
});

test("a canceled child releases its room only after the hotel has answered", async (t) => {
  const { groups, hotel } = await start(t, { crash: true });
  await hotel.release.mock({});
  const call = await groups.bookGroup.begin({ guests: guestsOf(2) });
  const [first, second] = await hotel.reserve.requests();
  await hotel.reserve.respond(0, full);
  assert.deepEqual(await hotel.release.requests(), [first]);

  await hotel.reserve.respond(1, { number: 7 });
  await assert.rejects(call.result(), { code: full.code });
  assert.deepEqual(await hotel.release.requests(), [first, second, second, first]); // the children, then the parent
});

test("refuses a group that is too large", async (t) => {
  const { groups } = await start(t);
  await assert.rejects(groups.bookGroup({ guests: guestsOf(1001) }), { code: Code.InvalidArgument });
});
