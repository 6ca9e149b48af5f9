import { Code, Failure, type Group, type GroupBooking, groups, hotel, id, type Room, sleep, type Stay } from "../gen";

const GUESTS_MAX = 1000;
const BATCH_SIZE = 100;

export async function bookGroup({ guests }: Group): Promise<GroupBooking> {
  if (guests.length < 1 || guests.length > GUESTS_MAX || new Set(guests).size < guests.length) {
    throw new Failure(Code.InvalidArgument, `a group needs 1 to ${GUESTS_MAX} different guests`);
  }

  // The first failure fails this call. That cancels the children that still run, and they compensate.
  const batches = [];
  for (let i = 0; i < guests.length; i += BATCH_SIZE) batches.push(bookBatch(guests.slice(i, i + BATCH_SIZE)));
  const rooms = (await Promise.all(batches)).flat();
  return {
    rooms: new Map(guests.map((guest, i) => [guest, rooms[i].number])),
    averageRating: rooms.reduce((sum, room) => sum + room.rating, 0) / rooms.length,
  };
}

/** Starts children in a step of their own, because starting 1,000 would exceed the work limit of one step. */
async function bookBatch(guests: string[]): Promise<Room[]> {
  await sleep(0);
  const stays = guests.map((guest) => ({ group: id(), guest }));
  // A child that has already succeeded does not compensate, so the parent releases the rooms too.
  for (const stay of stays) hotel.release.onFailure(stay);
  return Promise.all(stays.map((stay) => groups.bookGuest(stay)));
}

export async function bookGuest(stay: Stay): Promise<Room> {
  hotel.release.onFailure(stay);
  return await hotel.reserve(stay);
}
