// The Cluster screen.
/** @import { Child, Member, Screen } from "../../types.js" */
/** @import { Point, Sample } from "./samples.js" */
import { findCalls } from "../../lib/calls.js";
import { h } from "../../lib/dom.js";
import { bytes, capitalize, clock, compact, dateTime, duration, integer, plural, visible } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { lineChart } from "../../ui/chart.js";
import { live } from "../../ui/live.js";
import { badge, card, meter, pageHead, quiet, table } from "../../ui/widgets.js";
import { alarmNotice, findAlarms } from "./alarms.js";
import { capacityTable } from "./capacity.js";
import { MEMBER_TONES, isNonVoter, quorumText, readyCount, voterSets } from "./members.js";
import { observe } from "./samples.js";
import { nodeName, nodeRole, topology } from "./topology.js";

/** @param {string} label @param {Child} value @param {Child} detail */
const tile = (label, value, detail) =>
  h(
    "div.card.tile",
    { role: "group", "aria-label": label },
    h("span.muted", label),
    h("strong", value),
    h("span.muted", detail),
  );

/** @param {number | null | undefined} value @param {(value: number) => string} format */
const orDash = (value, format) => (typeof value === "number" ? format(value) : "–");

/** @param {Sample} sample */
function readiness(sample) {
  const voters = sample.membership?.members.filter((member) => !isNonVoter(member)) ?? [];
  return `${readyCount(sample, voters)} of ${plural(voters.length, "voter")} ready`;
}

/** The reader scans all calls in progress for this, so it is asked less often than the nodes. */
function failingCounter() {
  let [text, nextMs] = ["", 0];
  /** @param {Sample} sample @returns {string} The last count, such as "3" or "50+"; empty for none. */
  return ({ nodes, best }) => {
    if (!Number(nodes[best]?.status?.durableCalls?.living)) return (text = "");
    if (Date.now() >= nextMs) {
      nextMs = Date.now() + 10_000;
      findCalls({ failing: 1 }).then(
        ({ running, moreRunning }) => (text = running.length ? `${running.length}${moreRunning ? "+" : ""}` : ""),
        () => (text = ""),
      );
    }
    return text;
  };
}

/** Shows the newest dump that any node knows. @param {Sample} sample */
function backupTile({ nodes }) {
  const stores = nodes.flatMap(({ status }) => status?.dumps ?? []);
  const [newest] = stores
    .filter((dumps) => typeof dumps.latestAgeS === "number")
    .toSorted((a, b) => Number(b.latestWallMs) - Number(a.latestWallMs));
  if (!nodes.some(({ status }) => status)) return tile("Last backup", "–", "unknown");
  if (!newest) return tile("Last backup", "–", stores.length ? "no dump yet" : "no store-url");
  return tile(
    "Last backup",
    newest.latestAgeS ? `${duration(newest.latestAgeS * 1e6)} ago` : "just now",
    newest.diverged ? badge("of another history", "bad") : `up to epoch ${integer(newest.latestSeq)}`,
  );
}

/** @param {Sample} sample @param {boolean} alarmed @param {boolean} isStale */
function statusTile(sample, alarmed, isStale) {
  const { nodes, best, dataUs } = sample;
  const status = nodes[best]?.status;
  /** @param {string} health @param {string} tone @param {string} detail */
  const show = (health, tone, detail = readiness(sample)) =>
    tile("Status", h("span.health", { class: tone }, h("i.dot"), health), detail);
  if (!status || isStale) return show("Unknown", "bad", dataUs ? `last data ${dateTime(dataUs)}` : "no data yet");
  if (status.role !== "leader") return show("No leader", "bad");
  if (voterSets(status.membership).some(({ needed, voters }) => readyCount(sample, voters) < needed))
    return show("No quorum", "bad");
  return alarmed ? show("Degraded", "warn") : show("Healthy", "good");
}

/** @param {Sample} sample @param {Point | undefined} point @param {Child} first @param {string} failing */
function tiles(sample, point, first, failing) {
  const { nodes, best, settings } = sample;
  const status = nodes[best]?.status;
  const state = settings.find((setting) => setting.name === "state-bytes");
  const calls = status?.durableCalls;
  return h(
    "div.tiles",
    { "data-key": "tiles" },
    first,
    tile(
      "Transactions",
      [orDash(point?.transactions, compact), h("small", " /s")],
      `${orDash(point?.reads, compact)} reads/s`,
    ),
    tile("Commit latency", orDash(point?.commit50, duration), `p99 ${orDash(point?.commit99, duration)}`),
    tile(
      "Durable calls",
      calls ? h("a", { href: href(["calls"]) }, integer(calls.living)) : "–",
      calls && [
        failing && [h("a", { href: href(["search"]) }, badge(`${failing} failing`, "warn")), " "],
        `${integer(calls.undoing)} compensating, ${integer(calls.held)} held`,
        Number(calls.parked) > 0 && `, ${integer(calls.parked)} parked`,
      ],
    ),
    tile(
      "State",
      state?.inUse ? bytes(state.inUse) : "–",
      state?.inUse && [
        meter(Number(state.inUse) / Number(state.value), "Share of state-bytes in use"),
        `of ${bytes(state.value)}`,
      ],
    ),
    backupTile(sample),
  );
}

/** Answers as `maroonctl status` does. @param {Sample} sample */
function lossCard({ nodes, best }) {
  const status = nodes[best]?.status;
  if (!status) return null;
  const risks = [...new Set(nodes.flatMap((node) => node.status?.risks ?? []))];
  const canLose = status.role === "leader" && risks.length === 0;
  const items = risks.map((risk) => h("li", visible(capitalize(risk)).replaceAll("`", ""), "."));
  return card(
    "Can I lose a server now?",
    canLose
      ? quiet(`Nodes, etcd and gateways each have a server to spare${status.dumps ? "" : ", but there are no backups"}.`)
      : h("ul.items", items),
    canLose ? badge("yes", "good") : badge("no", "warn"),
  );
}

/** @param {Point[]} points */
function charts(points) {
  const times = points.map((point) => point.timeMs);
  /** @param {string} label @param {keyof Point} name */
  const series = (label, name) => ({ label, values: points.map((point) => point[name]) });
  const gateway = points.some((point) => point.gateway99 !== null) ? [series("Gateway p99", "gateway99")] : [];
  return h(
    "div.columns",
    { "data-key": "charts" },
    card(
      "Throughput",
      lineChart(
        "Calls per second",
        times,
        [series("Transactions", "transactions"), series("Reads", "reads"), series("Errors", "errors")],
        compact,
      ),
      "per second",
    ),
    card(
      "Latency",
      lineChart(
        "Latency",
        times,
        [series("Commit p50", "commit50"), series("Commit p99", "commit99"), ...gateway],
        duration,
      ),
    ),
  );
}

/** @param {Member} member */
function lag({ lagEpochs, lagUs, state }) {
  if (lagEpochs === null || state === "not-started") return "–";
  return [plural(lagEpochs, "epoch"), lagUs !== null && h("span.muted", ` · ${duration(Number(lagUs))}`)];
}

/** @param {Sample} sample */
function memberTable({ membership }) {
  if (!membership) return null;
  const { members, joint, generation, committedGeneration, preferredZone } = membership;
  /** @param {string} zone */
  const zoneCell = (zone) =>
    zone ? [visible(zone), zone === preferredZone && [" ", badge("preferred", "info")]] : "–";
  return card(
    "Members",
    table(
      "Members",
      [
        ["Node", ({ index }) => h("strong", `Node ${index}`)],
        ["Role", ({ role }) => badge(role, role === "voter" ? "info" : MEMBER_TONES[role])],
        ["Zone", ({ zone }) => zoneCell(zone)],
        ["State", ({ state }) => badge(state.replace("-", " "), MEMBER_TONES[state])],
        ["Lag", lag, "number"],
      ],
      members,
    ),
    [
      (joint || generation !== committedGeneration) && [badge("change in progress", "accent"), " "],
      `generation ${integer(generation)} · ${quorumText(membership)}`,
      preferredZone && ` · leader prefers zone ${visible(preferredZone)}`,
    ],
  );
}

/** @param {Sample} sample */
function nodeTable(sample) {
  const peers = sample.nodes[sample.best]?.status?.peers ?? [];
  const rows = sample.nodes.map((node, place) => ({
    ...node,
    place,
    peer: peers.find((peer) => peer.node === node.status?.node),
  }));
  return card(
    "Nodes",
    table(
      "Nodes",
      [
        ["Node", ({ place }) => h("strong", nodeName(sample, place))],
        ["Role", (node) => badge(...nodeRole(node))],
        ["Admin address", ({ address }) => address, "mono"],
        ["Term", ({ status }) => status && integer(status.term), "number"],
        ["Committed", ({ status }) => status && integer(status.commitSeq), "number"],
        ["Executed", ({ status }) => status && integer(status.execSeq), "number"],
        ["Delay to leader", ({ peer }) => peer?.delayNs && duration(Number(peer.delayNs) / 1000), "number"],
        ["Journal", ({ status }) => status && (status.durable ? bytes(status.journal.bytes) : "in memory"), "number"],
      ],
      rows,
    ),
  );
}

/** @param {Sample} sample */
function rangeTable(sample) {
  if (sample.best < 0) return null;
  const ranges = [...new Set(sample.nodes.flatMap((node) => node.status?.ranges.map(({ range }) => range) ?? []))];
  /** @param {string} range @param {number} place */
  const position = (range, place) => {
    const found = sample.nodes[place].status?.ranges.find((other) => other.range === range);
    return found ? [h("span.muted", `${integer(found.received)} / `), integer(found.committed)] : "–";
  };
  /** @type {[string, (range: string) => Child, string][]} */
  const columns = sample.nodes.map((_, place) => [
    nodeName(sample, place),
    (range) => position(range, place),
    "number",
  ]);
  return card(
    "Key ranges",
    ranges.length
      ? table("Key ranges", [["Range", (range) => range, "mono"], ...columns], ranges)
      : quiet("No gateway has opened a key range yet."),
    "received / committed",
  );
}

/** @param {Sample} sample */
function epochTable({ epochs, best }) {
  if (best < 0) return null;
  return card(
    "Recent epochs",
    epochs.length
      ? table(
          "Recent epochs",
          [
            ["Epoch", (epoch) => integer(epoch.seq), "mono"],
            ["Term", (epoch) => integer(epoch.term), "mono"],
            ["Time (UTC)", (epoch) => clock(epoch.logicalTimeUs), "mono"],
            [
              "Result hash",
              (epoch) => h("span.muted", { title: epoch.resultHash }, epoch.resultHash.slice(0, 12)),
              "mono",
            ],
          ],
          epochs.toReversed(),
        )
      : quiet("No epoch has been published yet."),
    "as published by the leader",
  );
}

/** @type {Screen} */
export function clusterScreen({ signal }) {
  const subtitle = h("span", "\u00a0");
  const countFailing = failingCounter();
  const view = live({
    signal,
    everyMs: 1500,
    load: observe,
    draw({ sample, rate, points }, isStale) {
      const status = sample.nodes[sample.best]?.status;
      const alarms = findAlarms(sample);
      subtitle.textContent = !status
        ? "No node responds"
        : [
            status.cluster,
            `level ${status.level}`,
            quorumText(status.membership),
            status.durable ? "on disk" : "in memory",
            `security ${status.security}`,
          ].join(" · ");
      const urgent = alarms.filter((alarm) => alarm.tone !== "info");
      const notes = alarms.filter((alarm) => alarm.tone === "info");
      return [
        urgent.length > 0 &&
          h("section.stack.tight", { "aria-label": "Alarms", "data-key": "alarms" }, urgent.map(alarmNotice)),
        tiles(
          sample,
          isStale ? undefined : points.at(-1),
          statusTile(sample, urgent.length > 0, isStale),
          countFailing(sample),
        ),
        !isStale && lossCard(sample),
        card("Flows", topology(sample, rate), "at their measured rates"),
        charts(points),
        memberTable(sample),
        nodeTable(sample),
        capacityTable(sample),
        h("div.columns", { "data-key": "positions" }, rangeTable(sample), epochTable(sample)),
        notes.length > 0 &&
          h("section.stack.tight", { "aria-label": "Notes", "data-key": "notes" }, notes.map(alarmNotice)),
      ];
    },
  });
  return [pageHead("Cluster", subtitle), view.element];
}
