// Draws gateways, nodes and the reader. The width and speed of each flow follow its measured rate.
/** @import { Tone } from "../../types.js" */
/** @import { NodeSample, Rate, Sample } from "./samples.js" */
import { session } from "../../lib/api.js";
import { h, svg } from "../../lib/dom.js";
import { compact, integer, plural } from "../../lib/format.js";
import { isNonVoter } from "./members.js";
import { isPrivate } from "./samples.js";

const BOX = { width: 176, height: 72, gap: 16 };
const X = { gateways: 1, group: 280, leader: 296, followers: 616, groupEnd: 808, reader: 923, end: 1100 };
const GATEWAYS_MAX = 4;

/** @typedef {{key?: string, title: string, state: string, tone: Tone, lines: string[], rate: number | null}} Box */

/** @param {Box} box @param {number} x @param {number} middle */
function drawBox({ key, title, state, tone, lines }, x, middle) {
  return svg(
    "g.box",
    { class: tone, transform: `translate(${x} ${middle - BOX.height / 2})`, "data-key": key ?? title },
    svg("title", [title, state, ...lines].join("\n")),
    svg("rect", { width: BOX.width, height: BOX.height, rx: 9 }),
    svg("text.title", { x: 12, y: 22 }, title),
    svg("text.state", { x: BOX.width - 12, y: 22 }, state),
    lines.map((line, i) =>
      svg("text.detail", { x: 12, y: 42 + 17 * i }, line.length > 23 ? `${line.slice(0, 22)}…` : line),
    ),
  );
}

/** @param {string} key @param {number[]} from @param {number[]} to @param {number | null} rate @param {string} unit */
function drawFlow(key, [x1, y1], [x2, y2], rate, unit) {
  const [x, y] = [(x1 + x2) / 2, (y1 + y2) / 2];
  const d = `M${x1},${y1}C${x},${y1} ${x},${y2} ${x2},${y2}`;
  const level = Math.round(Math.log10(1 + (rate ?? 0))); // in steps, because each new duration makes the animation jump
  const text = rate === null ? "" : `${compact(rate)} ${unit}/s`;
  const width = 14 + 6.3 * text.length;
  return svg(
    "g.flow",
    { "data-key": `flow ${key}` },
    svg("path.track", { d }),
    Boolean(rate) &&
      svg("path.moving", {
        d,
        style: `stroke-width: ${3 + level}; animation-duration: ${(1.2 / (1 + level)).toFixed(2)}s`,
      }),
    text && [
      svg("rect", { x: x - width / 2, y: y - (y1 === y2 ? 28 : 10), width, height: 20, rx: 10 }),
      svg("text", { x, y: y + (y1 === y2 ? -14 : 4) }, text),
    ],
  );
}

/** @param {Sample} sample @param {Rate} rate */
function gatewayBoxes({ nodes, best, gateway }, rate) {
  const own = gateway instanceof Error ? null : gateway;
  /** @param {string} owner */
  const hostOf = (owner) => nodes[best]?.status?.gateways.find((other) => other.owner === owner)?.address.split(":")[0];
  /** @type {Box[]} */
  const boxes = (nodes[best]?.status?.ranges ?? [])
    .filter(({ range }) => range !== "0")
    .map(({ range, owner, committed }) => ({
      key: range,
      title: hostOf(owner) ?? `Gateway ${range}`,
      state: own?.range === range ? (own.ready ? "ready" : "not ready") : "",
      tone: own?.range === range ? (own.ready ? "good" : "warn") : "neutral",
      lines: [`gateway, key range ${range}`, `${integer(committed)} committed`],
      rate: rate((sample) => sample.nodes[best]?.status?.ranges.find((other) => other.range === range)?.committed),
    }));
  boxes.sort((a, b) => Number(Boolean(b.state)) - Number(Boolean(a.state)));
  if (gateway && !isPrivate(gateway) && !boxes[0]?.state) {
    boxes.unshift({
      title: "Gateway",
      state: own ? (own.ready ? "ready" : "not ready") : "down",
      tone: own ? (own.ready ? "good" : "warn") : "bad",
      lines: [session.gateway ?? ""],
      rate: null,
    });
  }
  if (boxes.length > GATEWAYS_MAX) {
    const rest = boxes.splice(GATEWAYS_MAX - 1);
    boxes.push({
      title: "Other gateways",
      state: "",
      tone: "neutral",
      lines: [plural(rest.length, "key range")],
      rate: rest.reduce((sum, box) => sum + (box.rate ?? 0), 0),
    });
  }
  if (!boxes.length)
    boxes.push({ title: "No gateway", state: "", tone: "neutral", lines: ["none has a key range"], rate: null });
  return boxes;
}

/** @param {Sample} sample @param {number} place */
export function nodeName({ nodes, best }, place) {
  const { status, address, member } = nodes[place];
  const index =
    status?.node ?? member?.index ?? nodes[best]?.status?.peers.find((peer) => peer.admin === address)?.node;
  return index === undefined ? `Address ${place + 1}` : `Node ${index}`;
}

/** The node's part in replication, and its color. @param {NodeSample} node @returns {[string, Tone]} */
export function nodeRole({ status, member }) {
  if (member?.state === "not-started" && !status) return ["not started", "warn"];
  if (!status) return ["down", isNonVoter(member) ? "warn" : "bad"];
  return [status.role, !status.ready ? "warn" : status.role === "leader" ? "info" : "good"];
}

/** @param {Sample} sample @param {Rate} rate @returns {Box[]} */
function nodeBoxes(sample, rate) {
  return sample.nodes.map((node, place) => {
    const { address, status, member } = node;
    const [role, tone] = nodeRole(node);
    const progress = status ? `epoch ${integer(status.commitSeq)}` : "no response";
    return {
      title: nodeName(sample, place),
      state: role === "follower" && isNonVoter(member) ? "non-voter" : role,
      tone,
      lines: [address, member?.zone ? `${progress} · ${member.zone}` : progress],
      rate: rate((other) => other.nodes[place]?.status?.commitSeq),
    };
  });
}

/** @param {Sample} sample @param {Rate} rate */
export function topology(sample, rate) {
  const gateways = gatewayBoxes(sample, rate);
  const followers = nodeBoxes(sample, rate);
  const [leader] = sample.nodes[sample.best]?.status?.role === "leader" ? followers.splice(sample.best, 1) : [];
  const pitch = BOX.height + BOX.gap;
  const height = Math.max(gateways.length, followers.length, 1) * pitch + BOX.gap + 2;
  const middle = height / 2;
  /** @param {number} place @param {Box[]} column */
  const y = (place, column) => middle + (place - (column.length - 1) / 2) * pitch;
  const { reader } = sample;
  const followed = sample.nodes.findIndex((node) => node.address === reader.following);
  const readerLines = [
    followed < 0 ? "has no node" : `from ${nodeName(sample, followed)}`,
    `epoch ${integer(reader.epoch)}`,
  ];

  return h(
    "div.topology",
    svg(
      "svg",
      { viewBox: `0 0 ${X.end} ${height}`, role: "img", "aria-label": "Flows between gateways, nodes and the reader" },
      svg("rect.group", { x: X.group, y: 1, width: X.groupEnd - X.group, height: height - 2, rx: 14 }),
      gateways.map((box, i) =>
        drawFlow(box.key ?? box.title, [X.gateways + BOX.width, y(i, gateways)], [X.group, middle], box.rate, "tx"),
      ),
      leader &&
        followers.map((box, i) =>
          drawFlow(box.title, [X.leader + BOX.width, middle], [X.followers, y(i, followers)], box.rate, "epochs"),
        ),
      drawFlow(
        "reader",
        [X.groupEnd, middle],
        [X.reader, middle],
        rate((other) => other.reader.epoch),
        "epochs",
      ),
      gateways.map((box, i) => drawBox(box, X.gateways, y(i, gateways))),
      drawBox(
        leader ?? { title: "No leader", state: "", tone: "warn", lines: ["transactions wait"], rate: null },
        followers.length ? X.leader : (X.group + X.groupEnd - BOX.width) / 2,
        middle,
      ),
      followers.map((box, i) => drawBox(box, X.followers, y(i, followers))),
      drawBox(
        { title: "Reader", state: reader.state, tone: reader.ready ? "good" : "warn", lines: readerLines, rate: null },
        X.reader,
        middle,
      ),
    ),
  );
}
