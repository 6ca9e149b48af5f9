// The usage of the cluster's limits, and when each will be full.
/** @import { Limit } from "../../types.js" */
/** @import { Sample } from "./samples.js" */
import { bytes, duration, integer } from "../../lib/format.js";
import { card, meter, table } from "../../ui/widgets.js";

/** @param {Limit} limit @param {string} value */
const amount = ({ name }, value) => (name.endsWith("-bytes") ? bytes(value) : integer(value));

/** @param {Limit} limit */
function fullIn({ fullInS }) {
  if (fullInS === null) return "–";
  return fullInS === "0" ? "now" : duration(Number(fullInS) * 1e6);
}

/** @param {Sample} sample */
export function capacityTable({ nodes, best }) {
  const usage = nodes[best]?.status?.usage;
  if (!usage) return null;
  const kinds = Object.entries(usage.stateBytes).filter(([, size]) => size !== "0");
  return card(
    "Capacity",
    table(
      "Capacity",
      [
        ["Setting", ({ name }) => name],
        ["Usage", ({ name, used, max }) => meter(Number(used) / Number(max), `Usage of ${name}`)],
        ["In use", (limit) => amount(limit, limit.used), "number"],
        ["Limit", (limit) => amount(limit, limit.max), "number"],
        ["Full in", fullIn, "number"],
      ],
      usage.limits,
    ),
    kinds.map(([kind, size]) => `${kind} ${bytes(size)}`).join(" · "),
  );
}
