// Deployed versions and their schemas.
/** @import { Applications, Version } from "../types.js" */
/** @import { Schema } from "./descriptors.js" */
import { decodeSchema } from "./descriptors.js";
import { askAll, askAny, responded } from "./nodes.js";

/** @typedef {Version & {readyNodes: number, nodes: number}} ClusterVersion `nodes` counts those that responded. */

/** Lists the complete versions of all applications, the most recently changed first. @returns {Promise<ClusterVersion[]>} */
export async function loadVersions() {
  /** @type {Applications[]} */
  const lists = responded(await askAll("/v1/applications"));
  const newest = lists.reduce((a, b) => (BigInt(b.execSeq) > BigInt(a.execSeq) ? b : a));
  return newest.applications
    .filter((version) => version.status !== "coming")
    .map((version) => {
      const copies = lists.map((list) => list.applications.find((other) => other.code === version.code));
      const error = copies.find((copy) => copy?.error)?.error ?? null;
      return { ...version, error, readyNodes: copies.filter((copy) => copy?.ready).length, nodes: lists.length };
    })
    .sort(
      (a, b) =>
        Number(b.status === "active") - Number(a.status === "active") || Number(b.changedUs) - Number(a.changedUs),
    );
}

/** @type {Map<string, Schema>} */
const schemas = new Map();

/** @param {string} code A module's hash, so its schema never changes. */
export async function loadSchema(code) {
  let schema = schemas.get(code);
  if (!schema) {
    /** @type {{descriptorSet: string}} */
    const { descriptorSet } = await askAny("/v1/applications/schema", { code });
    schemas.set(code, (schema = decodeSchema(descriptorSet)));
  }
  return schema;
}

/** The methods of all active versions. */
export async function activeMethods() {
  const active = (await loadVersions()).filter((version) => version.status === "active");
  return (await Promise.all(active.map((version) => loadSchema(version.code)))).flatMap((schema) => schema.methods);
}
