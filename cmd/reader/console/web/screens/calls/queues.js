// The queues of durable methods. Their keys are unbounded, so a link leads to a query.
/** @import { Queue } from "../../types.js" */
import { h } from "../../lib/dom.js";
import { duration, integer, shortName } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { badge, card, table } from "../../ui/widgets.js";

const WARN_PERCENT = 80;
const KEYS_QUERY = `select method, queue_key, queued, running, oldest_s, backlog_percent
from maroon_queue_keys
order by queued desc`;

/** @param {Queue} queue */
const backlogBadge = ({ backlogPercent }) =>
  badge(`${backlogPercent} %`, Number(backlogPercent) >= WARN_PERCENT ? "warn" : "neutral");

/** @param {Queue} queue */
const methodLink = ({ method }) =>
  method.includes("/") ? h("a", { href: href(["calls"], { method }), title: method }, shortName(method)) : method;

/** Returns nothing if no application has a queue. @param {Queue[]} queues */
export const queueCard = (queues) =>
  queues.length > 0 &&
  card(
    "Queues",
    table(
      "Queues",
      [
        ["Method", methodLink, "mono"],
        ["Running", (queue) => integer(queue.running), "number"],
        ["Queued", (queue) => integer(queue.queued), "number"],
        ["Oldest", (queue) => (queue.oldestS === "0" ? "–" : duration(Number(queue.oldestS) * 1e6)), "number"],
        ["Fullest backlog", backlogBadge, "number"],
      ],
      [...queues].sort((a, b) => a.method.localeCompare(b.method)),
      (queue) => ({ "data-key": queue.method }),
    ),
    h("a.button.small", { href: href(["sql"], { q: KEYS_QUERY }) }, "Show keys"),
  );
