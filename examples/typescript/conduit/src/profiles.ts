import { type Account, accounts, caller, follows, type Profile, type ProfileKey, type ProfileResponse } from "../gen";
import { getAccount } from "./accounts";
import { found, invalid } from "./errors";

/** A feed reads the list of every followed author. */
const FOLLOWS_MAX = 2000;

/** The id of the signed-in user. */
export const me = () => getAccount(caller()).id;

export function profileOf({ id, username, bio, image }: Account): Profile {
  return { username, bio, image, following: follows.get(caller().id, id) !== undefined };
}

const find = ({ username }: ProfileKey) => found("profile", accounts.byUsername.get(username));

export function getProfile(key: ProfileKey): ProfileResponse {
  return { profile: profileOf(find(key)) };
}

export function followUser(key: ProfileKey): ProfileResponse {
  const follower = me();
  follows.save(follows.getOrDefault(follower, find(key).id));
  if (follows.byKey({ follower }).count() > FOLLOWS_MAX) throw invalid("profile", `would exceed ${FOLLOWS_MAX} followed users`);
  return getProfile(key);
}

export function unfollowUser(key: ProfileKey): ProfileResponse {
  follows.delete(me(), find(key).id);
  return getProfile(key);
}
