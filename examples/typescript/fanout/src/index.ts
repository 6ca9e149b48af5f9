import { Code, Failure, type Group, type GroupBooking, groups, hotel, id, type Room, type Stay } from "../gen";

const GUESTS_MAX = 1000;

export async function bookGroup({ guests }: Group): Promise<GroupBooking> {
  if (guests.length < 1 || guests.length > GUESTS_MAX || new Set(guests).size < guests.length) {
    throw new Failure(Code.InvalidArgument, `a group needs 1 to ${GUESTS_MAX} different guests`);
  }

  // A child that has already succeeded does not compensate, so the parent releases the rooms too.
  const group = id();
  for (const guest of guests) hotel.release.onFailure({ group, guest });

  // The first failure fails this call. That cancels the children that still run, and they compensate.
  const rooms = await Promise.all(guests.map((guest) => groups.bookGuest({ group, guest })));
  return {
    rooms: new Map(guests.map((guest, i) => [guest, rooms[i].number])),
    averageRating: rooms.reduce((sum, room) => sum + room.rating, 0) / rooms.length,
  };
}

export async function bookGuest(stay: Stay): Promise<Room> {
  hotel.release.onFailure(stay);
  return await hotel.reserve(stay);
}
