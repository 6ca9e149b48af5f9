// Shows a version's methods with their access rules, and its messages.
/** @import { Message, Method, Schema } from "../../lib/descriptors.js" */
import { h } from "../../lib/dom.js";
import { shortName } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { badge, card, table, wordBadge } from "../../ui/widgets.js";

/** @param {Method} method */
const isPublic = ({ kinds }) => !kinds.includes("internal") && !kinds.includes("external");

/** @param {Method} method */
function access(method) {
  if (!isPublic(method)) return h("span.muted", "the application itself");
  if (!method.allow.length) return h("span.muted", { title: "Any caller that the gateway accepts" }, "no rule");
  return method.allow.map((rule) => badge(rule, rule === "anyone" ? "warn" : "neutral"));
}

/** @param {Schema} schema @param {boolean} active @param {string} versionName */
export const methodsCard = (schema, active, versionName) =>
  card(
    "Methods",
    table(
      "Methods",
      [
        [
          "Method",
          (method) =>
            active && isPublic(method) && !method.kinds.includes("stream")
              ? h("a", { href: href(["try", ...method.name.split("/")]) }, shortName(method.name))
              : shortName(method.name),
          "mono",
        ],
        ["Kind", ({ kinds, every }) => [(kinds.length ? kinds : ["write"]).map(wordBadge), every && h("code", every)]],
        ["Request", (method) => method.request, "mono"],
        ["Response", (method) => method.response, "mono"],
        ["Access", access],
      ],
      schema.methods,
    ),
    versionName,
  );

/** @param {Message} message */
const messageBlock = ({ name, fields, key, indexes, expires }) =>
  h(
    "div.type",
    h("h3", name, badge(key.length ? "table" : "message", key.length ? "accent" : "neutral")),
    fields.map((field) =>
      h(
        "div.member",
        h("span.muted", field.number),
        h("span", field.name, key.includes(field.name) && badge("key")),
        h("span.token-key", field.type, field.limit && h("span.muted", ` ≤ ${field.limit}`)),
      ),
    ),
    indexes.map((index) =>
      h("p.muted", `${index.unique ? "unique " : ""}index ${index.name} (${index.fields.join(", ")})`),
    ),
    expires && h("p.muted", `rows expire at ${expires}`),
  );

/** @param {Schema} schema @param {string} versionName */
export const schemaCard = ({ messages, enums }, versionName) =>
  card(
    "Schema",
    h(
      "div.types",
      messages.toSorted((a, b) => Number(b.key.length > 0) - Number(a.key.length > 0)).map(messageBlock),
      enums.map(({ name, values }) =>
        h(
          "div.type",
          h("h3", name, badge("enum")),
          values.map((value) => h("div", value)),
        ),
      ),
    ),
    versionName,
  );
