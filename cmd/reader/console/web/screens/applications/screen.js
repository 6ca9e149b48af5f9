// The Applications screen: /console/applications/NAME?version=HASH.
/** @import { Live, Screen, Table } from "../../types.js" */
/** @import { ClusterVersion } from "../../lib/versions.js" */
import { messageOf } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { bytes, dateTime, integer, plural } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { loadTables } from "../../lib/sql.js";
import { loadSchema, loadVersions } from "../../lib/versions.js";
import { act } from "../../ui/dialogs.js";
import { live } from "../../ui/live.js";
import {
  badge,
  button,
  card,
  emptyState,
  listLink,
  meter,
  notice,
  pageHead,
  quiet,
  table,
  wordBadge,
} from "../../ui/widgets.js";
import { reviewActivation } from "./activate.js";
import { methodsCard, schemaCard } from "./schema.js";

/** @param {ClusterVersion} version */
const versionName = ({ version, code }) => (version === "0" ? `module ${code.slice(0, 12)}` : `version ${version}`);

/** @param {ClusterVersion} version */
function readiness({ error, status, readyNodes, nodes }) {
  if (error) return badge("error", "bad");
  return readyNodes || status === "active" ? `${readyNodes} of ${nodes}` : h("span.muted", "not prepared");
}

/** @param {ClusterVersion[]} versions @param {ClusterVersion} shown @param {() => unknown} refresh */
const versionsCard = (versions, shown, refresh) =>
  card(
    "Versions",
    table(
      "Versions",
      [
        [
          "Version",
          (v) =>
            h(
              "a",
              {
                href: href(["applications", v.name], { version: v.code }),
                title: `Show the schema of ${versionName(v)}`,
              },
              v.version === "0" ? "new" : `v${v.version}`,
            ),
        ],
        ["Status", (v) => wordBadge(v.status)],
        [
          "Module",
          (v) => [h("span.mono", { title: v.code }, v.code.slice(0, 12)), h("span.muted", ` · ${bytes(v.bytes)}`)],
        ],
        ["Since", (v) => dateTime(v.changedUs)],
        ["Nodes ready", (v) => readiness(v), "number"],
        ["Pinned calls", (v) => v.calls && integer(v.calls), "number"],
        [
          "",
          (v) =>
            v.status !== "active" &&
            button("Activate…", null, () => act(() => reviewActivation(v).then(refresh)), { class: "small" }),
          "number",
        ],
      ],
      versions,
      (v) => ({ "data-key": v.code, class: v === shown && versions.length > 1 && "selected" }),
    ),
  );

/** @param {Table} info */
const memoryOf = (info) => Number(info.tableBytes) + Number(info.blobBytes) + Number(info.indexBytes);

/** @param {Table[] | Error} tables */
function tablesCard(tables) {
  if (tables instanceof Error) return card("Tables", quiet(tables.message));
  const total = tables.reduce((sum, info) => sum + memoryOf(info), 0);
  return card(
    "Tables",
    !tables.length
      ? quiet("This application has no tables.")
      : table(
          "Tables",
          [
            [
              "Table",
              (info) => [
                h("a.mono", { href: href(["tables", info.name]) }, info.table),
                info.hidden && badge("hidden"),
              ],
            ],
            ["Rows", (info) => integer(info.rows ?? 0), "number"],
            ["Per row", (info) => bytes(info.bytesPerRow ?? 0), "number"],
            ["Row memory", (info) => bytes(info.tableBytes ?? 0), "number"],
            ["Blobs", (info) => bytes(info.blobBytes ?? 0), "number"],
            ["Indexes", (info) => bytes(info.indexBytes ?? 0), "number"],
            [
              "Share",
              (info) => meter(memoryOf(info) / (total || 1), `${bytes(memoryOf(info))} of ${bytes(total)}`),
              "number",
            ],
          ],
          tables,
        ),
    `${bytes(total)} of memory`,
  );
}

/** @type {Screen} */
export function applicationsScreen({ args: [wanted], query, signal }) {
  /** @param {unknown} error */
  const asError = (error) => new Error(messageOf(error));

  const code = query.get("version")?.trim().toLowerCase();
  /** The screen shows only the start of a hash. @param {ClusterVersion} version */
  const isAsked = (version) => code && version.code.startsWith(code);

  async function load() {
    const [all, tables] = await Promise.all([loadVersions(), loadTables(signal).catch(asError)]);
    const names = [...new Set(all.map((version) => version.name))].sort();
    const name = wanted ?? all.find(isAsked)?.name ?? names[0];
    const versions = all.filter((version) => version.name === name);
    const matches = versions.filter(isAsked);
    const shown = !code ? versions.at(0) : matches.length === 1 ? matches[0] : undefined;
    return { all, names, versions, shown, tables, schema: shown && (await loadSchema(shown.code).catch(asError)) };
  }

  /** @param {ClusterVersion[]} versions */
  const notFound = ([first]) =>
    first
      ? emptyState(
          "search",
          "No such version",
          `"${code}" does not identify one module of ${first.name}.`,
          h("a", { href: href(["applications", first.name]) }, "Show its versions"),
        )
      : emptyState("search", "No such application", `The cluster has no application "${wanted}".`);

  /** @type {Live} */
  const view = live({
    signal,
    everyMs: 3000,
    load,
    draw({ all, names, versions, shown, tables, schema }) {
      if (!names.length) {
        return h(
          "div.card",
          emptyState(
            "box",
            "No application is deployed",
            "Create the example shop and deploy it:",
            h("code.command", "maroonctl app example shop\nmaroonctl app deploy shop"),
          ),
        );
      }
      const list = h(
        "nav.side",
        { "aria-label": "Applications" },
        names.map((name) =>
          listLink(
            href(["applications", name]),
            name === versions.at(0)?.name,
            name,
            h("span.muted", plural(all.filter((version) => version.name === name).length, "version")),
          ),
        ),
      );
      return h(
        "div.split",
        { "data-key": "split" },
        list,
        h(
          "div.stack",
          !shown || !schema
            ? h("div.card", notFound(versions))
            : [
                versions.map(
                  (version) =>
                    version.error && notice("bad", `A node cannot compile ${versionName(version)}: ${version.error}`),
                ),
                versionsCard(versions, shown, () => view.refresh()),
                tablesCard(tables instanceof Error ? tables : tables.filter((info) => info.application === shown.name)),
                schema instanceof Error
                  ? notice("warn", `The schema is not available: ${schema.message}`)
                  : [
                      methodsCard(schema, shown.status === "active", versionName(shown)),
                      schemaCard(schema, versionName(shown)),
                    ],
              ],
        ),
      );
    },
  });
  return [pageHead("Applications", "Deployed versions, with their tables, methods and access rules"), view.element];
}
