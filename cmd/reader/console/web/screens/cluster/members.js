// The cluster's members and quorums.
/** @import { Member, Membership, Tone } from "../../types.js" */
/** @import { Sample } from "./samples.js" */

/** @type {Record<string, Tone>} */
export const MEMBER_TONES = {
  promoting: "accent",
  demoting: "accent",
  ok: "good",
  recovering: "warn",
  "not-started": "warn",
  silent: "bad",
  diverged: "bad",
};

/** @param {Member | undefined} member */
export const isNonVoter = (member) => member?.role === "non-voter";

/** The sets of which a commit needs a quorum: one, or two during a change. @param {Membership} membership */
export function voterSets({ members, joint, quorum, nextQuorum }) {
  /** @param {string} role @param {number} needed */
  const set = (role, needed) => ({ needed, voters: members.filter((member) => ["voter", role].includes(member.role)) });
  return [set("demoting", quorum), ...(joint ? [set("promoting", nextQuorum)] : [])];
}

/** "quorum 2 of 3", or "quorum 2 of 3, changing to 3 of 5". @param {Membership} membership */
export const quorumText = (membership) =>
  `quorum ${voterSets(membership)
    .map(({ needed, voters }) => `${needed} of ${voters.length}`)
    .join(", changing to ")}`;

/** How many of these members are ready. @param {Sample} sample @param {Member[]} members */
export const readyCount = ({ nodes }, members) =>
  nodes.filter(({ member, status }) => member && members.includes(member) && status?.ready).length;
