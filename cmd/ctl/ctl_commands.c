#include "ctl/ctl_commands.h"

#include "ctl/app/app_examples.h"
#include "ctl/bench/bench_command.h"
#include "ctl/compare/compare_command.h"
#include "ctl/ctl_app.h"
#include "ctl/ctl_cert.h"
#include "ctl/ctl_clock.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_help.h"
#include "ctl/ctl_member.h"
#include "ctl/ctl_revoke.h"
#include "ctl/ctl_security.h"
#include "ctl/ctl_signing_key.h"
#include "ctl/ctl_sql.h"
#include "ctl/ctl_task.h"
#include "ctl/import/import_command.h"
#include "ctl/replay/replay.h"
#include "ctl/setup/setup.h"

#define ARGUMENTS(synopsis, least, most) \
    .arguments = (synopsis), .arguments_min = (least), .arguments_max = (most)
#define ANY CTL_WORDS_MAX

/* What the commands that change many durable calls have in common. */
#define TASK_CHANGE(...)                                                           \
    ARGUMENTS("[ID... | METHOD]", 0, ANY),                                         \
        .flags = {{.name = "--stage"},                                             \
                  {.name = "--older"},                                             \
                  {"--all", "Select every call."},                                 \
                  {.name = "--yes"},                                               \
                  __VA_ARGS__},                                                    \
        .rejects = "--count", .sets = CTL_SET_NODES, .follows = CTL_FOLLOWS_READY, \
        .run = ctl_task_change
#define SELECTION                                                                         \
    "Name the calls by ID, or select them by METHOD (a full method name, a service or a " \
    "package), `--stage`, `--older` or `--all`. A selection needs confirmation."

/* What the commands that change the membership have in common. */
#define ON_MEMBERS(which) .sets = CTL_SET_NODES, .follows = CTL_FOLLOWS_##which
#define MEMBER_CHANGE .sets = CTL_SET_NODES | CTL_SET_ETCD, .run = ctl_member_change
#define MEMBER_INDEXES ARGUMENTS("NODE...", 1, ANY), .choices = "0 1 2 3 4 5 6"
#define MEMBER_FLAGS                                                                              \
    {"--wait-s", "Give up after this long. The default is 600. With this flag, the command also " \
                 "waits if no node responds at first."},                                          \
        {"--json", "Print the resulting membership as JSON."}
#define VOTER_FLAGS                                                                                \
    {"--quorum", "The new quorum. The default is the smallest majority of the voters. Required "   \
                 "if the current quorum is larger than a majority."},                              \
        {"--force",                                                                                \
         "Accept voters that are badly spread over zones, a quorum of all voters in memory mode, " \
         "too little memory, and gateways that do not follow the membership."},                    \
        MEMBER_FLAGS
#define RESUMABLE                                                                               \
    "The command returns when the change is committed. If it is interrupted, run it again: it " \
    "does what is left."

const struct ctl_command ctl_commands[] = {
    {.section = "Develop applications",
     .name = "app new",
     ARGUMENTS("NAME", 1, 1),
     .summary = "Create an application",
     .description = "Creates the directory NAME with a schema, a source file, a test and the "
                    "project files of its language. NAME has up to 32 lowercase letters, digits "
                    "and hyphens, and starts with a letter. The application has that name without "
                    "the hyphens.",
     .examples = {"app new counter --lang ts", "app new counter"},
     .flags = {{"--lang", "`ts` (TypeScript), `rust` or `c`. The default is `c`."}},
     .run = ctl_app_new},
    {.name = "app example",
     ARGUMENTS("[NAME]", 0, 1),
     .summary = "Copy an example application, or list the examples",
     .description = "Writes the example NAME into a new directory of that name. Without NAME, "
                    "lists the examples.",
     .examples = {"app example", "app example shop --lang rust"},
     .flags = {{"--lang",
                "`ts` (TypeScript), `rust` or `c`. The default is C if the example exists in C."}},
     .choices = app_example_names,
     .run = ctl_app_example},
    {.name = "app dev",
     ARGUMENTS("[DIR]", 0, 1),
     .summary = "Run an application locally and redeploy it on every change",
     .description =
         "Builds the application in DIR (default: the current directory), starts a node, a "
         "gateway and a reader, and deploys the application again whenever a source file changes. "
         "The reader serves the console on $READER_PORT (default 5100), or on a free port if that "
         "one is taken. Rows survive "
         "a redeployment. They also survive a restart if DIR has the directory `.maroon-dev`, as "
         "new projects do. The gateway listens on "
         "$GATEWAY_PORT (default 5000). The node uses the UDP ports $PORT (default 3000), "
         "$PORT + 10000 and $PORT + 20000, and its admin port is $PORT + 1. The gateway accepts "
         "unsigned tokens such as `Authorization: Bearer dev:ann:staff`, and reads `auth.conf` and "
         "`outside.conf` from DIR if they exist. Relative paths in these files start at DIR.",
     .examples = {"app dev counter"},
     .flags = {{"--reset", "Delete the data of earlier runs."}},
     .takes_paths = true,
     .run = ctl_app_dev},
    {.name = "app test",
     ARGUMENTS("[DIR [TEST]]", 0, 2),
     .summary = "Run an application's tests",
     .description =
         "Builds the application in DIR (default: the current directory) and runs its "
         "tests against the WebAssembly module, without a node or a gateway: with `node "
         "--test` or Vitest for TypeScript, with `cargo test` for Rust, and from the `*_test.c` "
         "files for C. TEST is a shell pattern that selects tests by name.",
     .examples = {"app test shop", "app test shop 'cancel*' --native"},
     .flags = {{"--native", "C only: test the native build, for example to use a debugger."},
               {"--wasm", "C only: fail instead of testing the native build if clang is missing."}},
     .takes_paths = true,
     .raw_streams = true,
     .run = ctl_app_test},
    {.name = "app build",
     ARGUMENTS("[DIR]", 0, 1),
     .summary = "Build an application's module",
     .description =
         "Builds `NAME.wasm` in DIR (default: the current directory), and prints its path. "
         "A `package.json` selects TypeScript, a `Cargo.toml` Rust, and a `Makefile` C. "
         "For C, the command also builds the native `NAME.so`.",
     .examples = {"app build shop"},
     .takes_paths = true,
     .run = ctl_app_build},
    {.name = "app client",
     ARGUMENTS("[DIR|FILE]", 0, 1),
     .summary = "Generate a typed low-latency client",
     .description = "Generates a client for the application in DIR (default: the current "
                    "directory), or for a `.proto` file. The application may be in any language. "
                    "The client calls the nodes through libmaroon, without a gateway.",
     .examples = {"app client ledger --out gen",
                  "app client ledger.proto --lang rust --out src/ledger",
                  "app client proto/pay/v2/pay.proto --import-path proto --prefix pay2 --out gen"},
     .flags = {{"--lang", "The client's language, `c` or `rust`. The default is `c`."},
               {"--out", "The directory for the generated files. This flag is required."},
               {"--prefix", "Use NAME instead of the application's name for the generated file, "
                            "and at the start of the names in C."},
               {"--import-path", "Also search these directories for imports, after the schema's "
                                 "directory and before the current one."}},
     .takes_paths = true,
     .run = ctl_app_client},
    {.name = "app generate",
     .is_advanced = true,
     ARGUMENTS("[DIR]", 0, 1),
     .summary = "Generate code from the schema (used by build.rs)",
     .description = "Writes the generated code and the SDK of the Rust project in DIR (default: "
                    "the current directory), without building it.",
     .examples = {"app generate shop"},
     .takes_paths = true,
     .run = ctl_app_generate},
    {.name = "app wasm",
     .is_advanced = true,
     ARGUMENTS("OUTPUT SOURCE...", 2, ANY),
     .summary = "Compile C files to a module (used by Makefiles)",
     .description = "Compiles and links the sources with clang and wasm-ld, and checks that a node "
                    "would accept the result. $CFLAGS replaces the default `-O2 -Wall -Wextra`.",
     .examples = {"app wasm shop.wasm shop.c shop_main.c"},
     .takes_paths = true,
     .run = ctl_app_wasm},
    {.name = "app sandbox",
     .is_advanced = true,
     ARGUMENTS("FILE", 1, 1),
     .summary = "Run a module for a test library (used by TypeScript and Rust tests)",
     .description = "Runs the module with simulated time and mocked external services. It reads "
                    "commands from standard input and writes replies to standard output, one JSON "
                    "object per line.",
     .examples = {"app sandbox shop.wasm"},
     .takes_paths = true,
     .raw_streams = true,
     .run = ctl_app_sandbox},

    {.section = "Deploy and inspect applications",
     .name = "app deploy",
     ARGUMENTS("[FILE | DIR]", 0, 1),
     .summary = "Deploy an application to a running cluster",
     .description = "Uploads a module, or builds the one in DIR (default: the current directory) "
                    "first. When the nodes have compiled it, the command shows a plan of what "
                    "changes, asks for confirmation, and activates the new version.",
     .examples = {"app deploy shop --admin 10.0.0.1:9100,10.0.0.2:9100,10.0.0.3:9100",
                  "app deploy shop/shop.wasm --yes --allow waiting-calls"},
     .flags = {{.name = "--yes"},
               {.name = "--allow"},
               {.name = "--quorum"},
               {"--replay", "Show `app replay --since TIME` with the plan. With `--yes`, deploy "
                            "only if all calls were compared, and none differs."},
               {.name = "--ignore"}},
     .sets = CTL_SET_NODES | CTL_SET_STORE,
     .takes_paths = true,
     .follows = CTL_FOLLOWS_READY,
     .run = ctl_app_deploy},
    {.name = "app replay",
     ARGUMENTS("[FILE | DIR]", 0, 1),
     .summary = "Report which recorded calls a new version would change",
     .description =
         "Runs recorded calls in both versions, in this process, and sends nothing. It compares "
         "result codes, responses, written rows, outgoing requests, compensations and waits, but "
         "not logs, error messages or new fields. Causes come first; consequences have read "
         "something that already differed. An external call without a recorded response keeps "
         "waiting. Exits with 1 if calls differ, and 2 if there were none, or some could not be "
         "compared.",
     .examples = {"app replay shop --since 1h", "app replay shop --ignore shop.Order.cents --json"},
     .flags = {{"--since", "Start this long ago (`1h`), or at this UTC time."},
               {"--epoch", "Start at epoch N."},
               {.name = "--ignore"},
               {.name = "--json"},
               {.name = "--cluster-id"}},
     .sets = CTL_SET_NODES | CTL_SET_STORE,
     .takes_paths = true,
     .run = ctl_app_replay},
    {.name = "app versions",
     .summary = "List the deployed versions",
     .description = "Lists each version with its hash (CODE), its status, and the number of nodes "
                    "that are ready to run it.",
     .examples = {"app versions"},
     .flags = {{.name = "--json"}},
     ON_MEMBERS(VIEW),
     .run = ctl_versions},
    {.name = "app activate",
     ARGUMENTS("NAME CODE", 2, 2),
     .summary = "Activate another version, for example to roll back",
     .description = "Activates a version that the cluster already has, with the same plan and "
                    "confirmation as `app deploy`. CODE is the start of the version's hash, as "
                    "shown by `app versions`.",
     .examples = {"app activate shop 3fa9c1"},
     .flags = {{.name = "--yes"}, {.name = "--allow"}, {.name = "--quorum"}},
     ON_MEMBERS(READY),
     .run = ctl_app_activate},
    {.name = "app prune",
     ARGUMENTS("NAME", 1, 1),
     .summary = "Delete inactive versions and the data that only they use",
     .description = "Permanently deletes the application's inactive versions, and the tables and "
                    "fields that only they declare. A version that was uploaded or prepared after "
                    "the last activation is kept. The command asks for confirmation.",
     .examples = {"app prune shop"},
     .flags = {{.name = "--yes"}},
     ON_MEMBERS(READY),
     .run = ctl_app_prune},
    {.name = "app remove",
     ARGUMENTS("NAME", 1, 1),
     .summary = "Delete an application with all its data",
     .description = "Permanently deletes the application's versions, tables and schedules, and "
                    "frees its name. The command shows the row counts and asks for confirmation. "
                    "The nodes refuse while one of the application's durable calls has not ended.",
     .examples = {"app remove shop"},
     .flags = {{.name = "--yes"}},
     ON_MEMBERS(READY),
     .run = ctl_app_remove},
    {.name = "app config",
     ARGUMENTS("show|set|unset NAME [FIELD[=VALUE]...]", 2, ANY),
     .summary = "Show or change an application's configuration",
     .description = "Shows the message with the option `(maroon.config)` as JSON, or changes the "
                    "named fields together. Values are read as `import` reads cells. Write a list, "
                    "a map or a message as JSON.",
     .examples = {"app config set shop fee=30 open=true", "app config unset shop fee",
                  "app config show shop"},
     .choices = "show set unset",
     .flags = {{.name = "--bytes"},
               {.name = "--decimal"},
               {.name = "--date-order"},
               {.name = "--time-zone"},
               {.name = "--enums"}},
     ON_MEMBERS(READY),
     .run = ctl_app_config},
    {.name = "app logs",
     ARGUMENTS("[NAME]", 0, 1),
     .summary = "Show the application log",
     .description = "Prints the log lines, traps and background failures of one application, or of "
                    "all. Each node keeps the newest 1 MiB.",
     .examples = {"app logs shop --count 20 --follow"},
     .flags = {{"--follow", "Keep printing new lines."},
               {"--count", "Start with the last N lines."},
               {"--json", "Print one JSON object per line."}},
     ON_MEMBERS(VIEW),
     .run = ctl_app_logs},
    {.name = "app rows",
     ARGUMENTS("[NAME [TABLE]]", 0, 2),
     .summary = "Print the rows of an application's tables",
     .description =
         "Downloads the whole state from a node, and prints one line per row: "
         "the table's name and the row as JSON. The exit status is 1 if there are no rows.",
     .examples = {"app rows shop Order", "app rows --admin 127.0.0.1:3001"},
     .flags = {{.name = "--applications"}},
     .sets = CTL_SET_NODES,
     .run = ctl_app_rows},
    {.name = "replay",
     ARGUMENTS("ID", 1, 1),
     .summary = "Show what a past call read, wrote and sent",
     .description = "Executes recorded history in this process, and sends nothing. It needs "
                    "`durability = disk`, and memory for the whole state. A node keeps history "
                    "until its next snapshot; dumps keep a week by default.",
     .examples = {"replay 1073742573 --with shop",
                  "replay 1073742573 --store-url s3://backups/main"},
     .flags = {{"--with=DIR", "Deploy this project in the replay just before the call starts. "
                              "External calls get the recorded responses; new ones keep waiting."},
               {"--since", "Search from this time on, such as `2h` or `2026-01-31 14:05` (UTC)."},
               {"--epoch", "Start at epoch N."},
               {"--reader", "Ask this reader when the call started."},
               {"--all",
                "Show long steps and lines in full, and fields such as `password` or `token`."},
               {.name = "--cluster-id"},
               {.name = "--applications"}},
     .rejects = "--to-epoch --from",
     .sets = CTL_SET_NODES | CTL_SET_STORE,
     .run = ctl_replay},
    {.name = "sql",
     ARGUMENTS("[STATEMENT]", 0, 1),
     .summary = "Query tables and durable calls",
     .description = "Runs one read-only statement in SQLite's dialect on a consistent snapshot. "
                    "Without STATEMENT, it reads standard input. Without `--reader` or `--epoch`, "
                    "it downloads the whole state from a node. `maroon_tables` lists the tables.",
     .examples = {"sql 'select name, rows from maroon_tables'",
                  "sql --reader 127.0.0.1:5100 --format csv 'select * from shop_order'",
                  "sql --epoch 1200 --store-url dir:/mnt/dumps 'select count(*) from shop_order'"},
     .flags = {{"--reader", "Run the query on this reader, given as HOST:PORT or as a URL. The "
                            "query fails if the reader cannot confirm that it is current."},
               {"--wait-s", "Wait this long for the reader to become current: 1 to 60. The default "
                            "is 10."},
               {"--allow-stale",
                "Print a warning instead of failing if the reader is not current."},
               {"--format", "`table` (the default), `csv`, `postgres-csv` (for PostgreSQL's COPY; "
                            "not safe in a spreadsheet), `json` or `jsonl`."},
               {"--json", "Same as `--format json`."},
               {"--epoch", "Query the state after epoch N, from the object store."},
               {.name = "--cluster-id"},
               {.name = "--applications"}},
     .rejects = "--to-epoch --from",
     .sets = CTL_SET_NODES | CTL_SET_STORE,
     .run = ctl_sql},
    {.name = "import",
     ARGUMENTS("TABLE [FILE]", 1, 2),
     .summary = "Load rows from a CSV, TSV or JSON lines file",
     .description =
         "Validates the whole file, and then writes its rows to TABLE (APPLICATION.Table) through "
         "a gateway, without running the application's code. Without FILE, or with `-`, it reads "
         "standard input. An import is not atomic, but it skips rows that are already there, so "
         "it can be run again.",
     .examples =
         {"import shop.Item items.csv",
          "import shop.Item all-items.csv --replace --decimal comma --gateway 10.0.0.4:5000"},
     .flags = {{"--replace",
                "Overwrite a different row with the same key, instead of failing. The whole "
                "row is overwritten, so the file must have every field."},
               {.name = "--reset-missing"},
               {"--check", "Validate the file and compare it with the table, but write nothing."},
               {"--format", "`csv`, `tsv` (no quotes or escapes), `postgres-csv`, `postgres-text` "
                            "or `jsonl`. By default, the file decides."},
               {.name = "--query"},
               {.name = "--gateway"},
               {.name = "--token-file"},
               {.name = "--ca-file"},
               {.name = "--encoding"},
               {.name = "--delimiter"},
               {.name = "--header-line"},
               {.name = "--columns"},
               {.name = "--bytes"},
               {.name = "--enums"},
               {.name = "--decimal"},
               {.name = "--date-order"},
               {.name = "--time-zone"},
               {.name = "--exponents"},
               {.name = "--null"},
               {.name = "--quoted-empty"},
               {.name = "--ignore-columns"},
               {.name = "--verbatim"}},
     .takes_paths = true,
     .run = ctl_import},
#include "ctl/ctl_commands_bench.def"

    {.section = "Set up a cluster",
     .name = "init",
     ARGUMENTS("DIR", 1, 1),
     .summary = "Write the keys and the hosts' bundles for a secured cluster",
     .description =
         "Writes a bundle for each host, and `maroonctl.conf` for you. DIR remembers the "
         "flags, so a repeated command needs only those that change. It keeps existing "
         "keys and edited files. The bundles include all files of `DIR/etc`.",
     .examples = {"init prod --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --domain api.example.com",
                  "init prod --renew"},
     .flags = {{"--hosts", "IPv4 addresses or DNS names, in the order of the nodes' indexes."},
               {"--domain", "Serve this name through Caddy, with a public certificate."},
               {.name = "--cluster", .text = "The cluster's name. The default is `main`."},
               {"--fabric",
                "Give each node a network port, with `pci` or `af_xdp`. The default is `udp`."},
               {"--ports", "Each host's PCI address or interface, or one for all. `KEY=VALUE` is "
                           "an argument for the preceding port's driver."},
               {"--addresses", "Each node's address on its port, with the prefix length."},
               {"--next-hop", "The router between those addresses and `--hosts`, or `none`."},
               {"--vlan", "Tag the nodes' frames with this ID. 0 leaves them untagged."},
               {"--cpus", "One to four CPUs that each node polls on."},
               {"--renew", "Replace the certificates and their keys, but not the CAs."},
               {"--days", "New certificates expire after N days. By default they never expire."},
               {.name = "--store-url"},
               {.name = "--store-endpoint"},
               {.name = "--store-region"},
               {.name = "--store-path-style"},
               {.name = "--store-credentials-file"},
               {.name = "--store-profile"},
               {.name = "--store-metadata-url"},
               {.name = "--store-ca-file"}},
     .rejects = "--dry-run --check --host",
     .takes_paths = true,
     .run = ctl_init},
    {.name = "install",
     ARGUMENTS("BUNDLE", 1, 1),
     .summary = "Install a bundle on this host, and start it",
     .description =
         "Writes the bundle's files to `/etc/maroon`, restarts the services whose files "
         "have changed, and enables `maroon.target`. It keeps data and edited files, and "
         "replaces the host's etcd member if that cannot rejoin the others. With a "
         "fabric, it also prepares the port and the hugepages, and runs the node's preflight. "
         "BUNDLE may be `-` for standard input. The command needs root.",
     .examples = {"install prod/10.0.0.1.bundle"},
     .flags = {{"--wait-s", "Fail if the host is not ready after this long. The default is 120."},
               {"--rebuild-etcd",
                "Start a new etcd on this host, after etcd has permanently lost its quorum."}},
     .rejects = "--dry-run --check",
     .takes_paths = true,
     .run = ctl_install},

#include "ctl/ctl_commands_task.def"

    {.section = "Monitor a cluster",
     .name = "status",
     .summary = "Show the role, progress and alarms of each node",
     .description = "Shows each node's role, term, log positions and result hash, followed by the "
                    "cluster's level, the security mode, alarms, and durable calls that appear to "
                    "be stuck. If the membership has changed or nodes have zones, it also shows "
                    "whether each node votes, and its zone. The exit "
                    "status is 1 if a node does not respond or if the nodes' results differ. The "
                    "output ends with "
                    "whether the cluster can lose a server now, and if not, what to do.",
     .examples = {"status --admin 10.0.0.1:9100", "status --check --wait-s 300", "status --json"},
     .flags = {{.name = "--json"},
               {"--check", "Also exit with status 1 unless the cluster can lose a server."},
               {"--wait-s", "With `--check`, wait this long until it can. The default is 0."}},
     ON_MEMBERS(TABLE),
     .run = ctl_status},
    {.name = "top",
     .summary = "Show throughput and alarms every second",
     .description =
         "Shows each node's epochs and transactions per second, its execution lag and its alarms.",
     .examples = {"top", "top --count 5 --json"},
     .flags = {{"--count", "Stop after N updates."},
               {"--json", "Print the nodes' status as one line of JSON per update."}},
     ON_MEMBERS(VIEW),
     .run = ctl_top},
    {.name = "leader",
     .summary = "Show the leader, transfer leadership, or set its preferred zone",
     .description = "Shows the leader, the round-trip times between the nodes, and the follower "
                    "that would take over first.",
     .examples = {"leader", "leader --handover --to 2", "leader --prefer-zone a"},
     .flags = {{"--handover", "Transfer leadership to another node, and wait until it leads."},
               {"--to", "With `--handover`, the index of the voter that should lead."},
               {"--prefer-zone", "Keep the leader in this zone whenever a voter there has kept up "
                                 "for 10 s. Leadership moves for this at most once a minute."},
               {"--any-zone", "Clear the preferred zone."},
               {"--wait-s", "Wait this long for a change to take effect. The default is 15."},
               {.name = "--json"}},
     ON_MEMBERS(TABLE),
     .run = ctl_leader},
    {.name = "epochs",
     .is_advanced = true,
     .summary = "List the latest published epochs",
     .description = "Lists epochs with their term, logical time and hashes, from the first node "
                    "that responds.",
     .examples = {"epochs --count 5", "epochs --follow"},
     .flags = {{"--follow", "Keep printing new epochs."},
               {"--count", "Show N epochs (default 20). With `--follow`, stop after N updates."},
               {.name = "--json"}},
     .sets = CTL_SET_NODES,
     .run = ctl_epochs},
    {.name = "ranges",
     .is_advanced = true,
     .summary = "List the key ranges in use",
     .description = "Lists each node's key ranges with their owner and the counters of received, "
                    "committed and executed transactions.",
     .examples = {"ranges"},
     .flags = {{.name = "--json"}},
     ON_MEMBERS(TABLE),
     .run = ctl_ranges},
    {.name = "security",
     .summary = "Show which links are encrypted and what is still open",
     .description =
         "Shows each node's security mode and identity, and the nodes and gateways that it talks "
         "to. Peers with the same link, mode and CAs share a row, which shows their earliest "
         "expiry. Then lists what is still open, the progress of a CA rotation, and the next step. "
         "Stopped gateways and admin clients are not seen. The exit status is 1 if a node does not "
         "respond, or if `--check` or `--step` fails.",
     .examples = {"security --identity-file certs/admin.pem", "security --check",
                  "security --step trust"},
     .flags = {{"--check",
                "Fail if a node cannot be asked, has security off, or has accepted plaintext in "
                "the last minute that `security = required` would refuse. Lists the senders."},
               {"--window", "Count plaintext of the last SECONDS instead of 60. A node or gateway "
                            "counts until it has been silent for at least 5 s."},
               {"--step", "Fail unless all nodes and connected gateways have the files of this "
                          "step of `cert rotate`: `trust`, `switch` or `drop`. For `drop`, the "
                          "caller's identity must also trust only the new CA."},
               {.name = "--json"}},
     ON_MEMBERS(VIEW),
     .run = ctl_security},

    {.section = "Administer a cluster",
     .name = "settings",
     .summary = "Show cluster settings and their usage",
     .description = "Shows the settings that all nodes share and how much of each limit is in use, "
                    "and reports nodes that were started with a different value.",
     .examples = {"settings"},
     .flags = {{.name = "--json"}},
     ON_MEMBERS(TABLE),
     .run = ctl_settings},
    {.name = "set",
     ARGUMENTS("KEY VALUE", 2, 2),
     .summary = "Change a cluster setting",
     .description =
         "Changes a setting on all nodes, if every node allows "
         "the value. VALUE is written as in a configuration file. memory-budget sets state-bytes "
         "and idempotency-bytes to half of VALUE each, and lifts the cap idempotency-keys. With "
         "auto, it sizes all three for the nodes' memory and disks.",
     .examples = {"set state-bytes 4G", "set memory-budget auto"},
     ON_MEMBERS(READY),
     .run = ctl_set},
    {.name = "upgrade",
     .summary = "Raise the cluster to the newest level that all nodes support",
     .description = "Enables the features of a new release, once all nodes run it. This cannot be "
                    "undone: releases that do not support the new level no longer start.",
     .examples = {"upgrade --check", "upgrade"},
     .flags = {{"--check", "Report whether the upgrade is possible, and change nothing."}},
     ON_MEMBERS(READY),
     .run = ctl_upgrade},
    {.name = "term-base",
     .is_advanced = true,
     .summary = "Show the term base, or raise it after restoring etcd",
     .description =
         "Terms are derived from etcd's revision, so they would repeat after etcd is "
         "restored from an older snapshot. Raising the base prevents that, and repairs an "
         "empty etcd.",
     .examples = {"term-base --raise"},
     .flags = {{"--raise",
                "Raise the base above every term that a node has seen. All nodes must respond."}},
     ON_MEMBERS(ALL),
     .run = ctl_term_base},
    {.name = "etcd compact",
     .is_advanced = true,
     .summary = "Free space in etcd, and clear its alarm",
     .description = "Discards the history of all keys in etcd, defragments each member in turn, "
                    "and lets etcd accept writes again.",
     .examples = {"etcd compact"},
     .sets = CTL_SET_ETCD,
     .run = ctl_etcd_compact},
    {.name = "etcd forget",
     .is_advanced = true,
     ARGUMENTS("[NODE]", 0, 1),
     .summary = "Delete a cluster, or a node's registration, from etcd",
     .description = "Deletes all keys of the cluster that `--cluster` names, or only the "
                    "registration of one node. "
                    "It refuses while that cluster has a leader, and asks for confirmation.",
     .examples = {"etcd forget --cluster old", "etcd forget 2"},
     .flags = {{.name = "--yes"}},
     .rejects = "--dry-run --check",
     .sets = CTL_SET_ETCD,
     .run = ctl_etcd_forget},
    {.name = "accept-loss",
     .summary = "Restore a cluster in place after it has lost data",
     .description = "A cluster whose disks are damaged or rolled back stops while it may lack an "
                    "acknowledged write. This command shows what is missing, and restores the "
                    "nodes that respond from the best log or the newest dump. Later writes are "
                    "lost, even if a stopped node has them, so start all nodes first. The cluster "
                    "keeps its name, members and certificates. As after any restore, it has a new "
                    "id, and its durable calls are paused.",
     .examples = {"accept-loss", "accept-loss --continue-from dump"},
     .flags = {{"--continue-from",
                "Choose the best `log` or the newest `dump`. This is required if "
                "they contradict each other."},
               {"--wait-s", "Wait this long for a node that does not respond, and for the nodes to "
                            "serve again. The default is 120."},
               {.name = "--yes"}},
     ON_MEMBERS(ALL),
     .run = ctl_accept_loss},
    {.name = "clock show",
     .summary = "Compare logical time with the wall clocks",
     .description = "Shows how far logical time and each node's wall clock are from the wall "
                    "clocks of a majority of the voters.",
     .examples = {"clock show"},
     .sets = CTL_SET_NODES,
     .run = ctl_clock_show},
    {.name = "clock confirm",
     .summary = "Let logical time jump forward to the wall clocks",
     .description = "A jump of over seven days waits for this command. It fires all timers and "
                    "expires all rows that are due by then, so the command asks for confirmation.",
     .examples = {"clock confirm"},
     .flags = {{.name = "--yes"}},
     ON_MEMBERS(READY),
     .run = ctl_clock_confirm},
    {.name = "clock rewind",
     .summary = "Move logical time back to the wall clocks",
     .description = "Corrects logical time after it has followed clocks that were ahead. Correct "
                    "the clocks first. The command asks for confirmation.",
     .examples = {"clock rewind"},
     .flags = {{.name = "--yes"}},
     ON_MEMBERS(READY),
     .run = ctl_clock_rewind},
    {.name = "verify",
     .is_advanced = true,
     ARGUMENTS("DIR", 1, 1),
     .summary = "Check a node's journal",
     .description = "Reads the journal in DIR without changing it, and reports any damage. The "
                    "node repairs such damage when it starts.",
     .examples = {"verify /var/lib/maroon/journal"},
     .flags = {{.name = "--json"}},
     .takes_paths = true,
     .run = ctl_verify},
    {.name = "key new",
     ARGUMENTS("NAME", 1, 1),
     .summary = "Create an API key",
     .description = "Prints a random API key, and the section for the gateways' auth-file that "
                    "holds its hash. A client that sends the key as a bearer token is the caller "
                    "`key:NAME`. The command contacts no node and stores nothing.",
     .examples = {"key new billing"},
     .flags = {{.name = "--json"}},
     .run = ctl_key_new},
    {.name = "key signing",
     ARGUMENTS("JWKS_FILE", 1, 1),
     .summary = "Create a key that signs tokens",
     .description =
         "Prints an ES256 key as the workers' environment variable SIGNING_KEY, and adds "
         "its public part to the file, which is an issuer's `jwks-file`. The command "
         "contacts no node.",
     .examples = {"key signing jwks.json"},
     .takes_paths = true,
     .run = ctl_key_signing},

    {.section = "Change the membership",
     .name = "member list",
     .summary = "List the members with their role, zone, address and lag",
     .description =
         "Shows the membership as the leader sees it, or with a warning as another node does. "
         "Every `member` command finds the leader from any one node in `--admin`, or from etcd "
         "with `--etcd-endpoints`.",
     .examples = {"member list --admin 10.0.0.1:9100",
                  "member list --etcd-endpoints http://10.0.0.9:2379 --json"},
     .flags = {{.name = "--json"}},
     .sets = CTL_SET_NODES | CTL_SET_ETCD,
     .run = ctl_member_list},
    {.name = "member add",
     MEMBER_INDEXES,
     .summary = "Add nodes as non-voters",
     .description = "Adds node indexes from 0 to 6. Start each new node before or afterwards, with "
                    "an empty data directory, `--index`, `--advertise` and the cluster's etcd.",
     .note = RESUMABLE,
     .examples = {"member add 3 4"},
     .flags = {MEMBER_FLAGS},
     .rejects = "--check --with",
     MEMBER_CHANGE},
    {.name = "member promote",
     MEMBER_INDEXES,
     .summary = "Make non-voters voters",
     .description = "Waits until the nodes have caught up, and then promotes all of them in one "
                    "change. To change only the quorum, name a voter and give `--quorum`.",
     .note = RESUMABLE,
     .examples = {"member promote 3 4", "member promote 3 4 --quorum 4 --wait-s 3600"},
     .flags = {VOTER_FLAGS},
     .rejects = "--check --with",
     MEMBER_CHANGE},
    {.name = "member demote",
     MEMBER_INDEXES,
     .summary = "Make voters non-voters",
     .description = "Demotes the nodes in one change. They keep replicating and serving reads. A "
                    "demoted leader transfers leadership.",
     .note = RESUMABLE,
     .examples = {"member demote 3 4"},
     .flags = {VOTER_FLAGS},
     .rejects = "--check --with",
     MEMBER_CHANGE},
    {.name = "member remove",
     MEMBER_INDEXES,
     .summary = "Remove nodes from the cluster",
     .description = "Demotes the nodes that are voters, transfers leadership if necessary, and "
                    "removes them. A removed node exits and keeps its data, but cannot start on it "
                    "again.",
     .note = RESUMABLE,
     .examples = {"member remove 3 4"},
     .flags = {VOTER_FLAGS},
     .rejects = "--check --with",
     MEMBER_CHANGE},
    {.name = "member replace",
     ARGUMENTS("OLD", 1, 1),
     .summary = "Replace a node with one that has another index",
     .description = "Adds the new node if necessary and waits until it has started and caught up. "
                    "If OLD is a voter, the two then swap roles in one change. Finally, OLD is "
                    "removed.",
     .note = RESUMABLE,
     .examples = {"member replace 1 --with 3"},
     .flags = {{"--with", "The index of the new node. Required."}, VOTER_FLAGS},
     .rejects = "--check",
     .choices = "0 1 2 3 4 5 6",
     MEMBER_CHANGE},

    {.section = "Manage certificates",
     .name = "cert init",
     ARGUMENTS("DIR", 1, 1),
     .summary = "Create a cluster's CA and first identities",
     .description = "Writes a new CA (`ca.key` and `ca.crt`) and the identities `node.pem`, "
                    "`gateway.pem` and `admin.pem` into DIR. They never expire. The command "
                    "contacts no node and overwrites no file. Keep `ca.key` off the servers.",
     .examples = {"cert init certs --cluster main"},
     .flags = {{"--cluster", "The value of the nodes' `cluster` key. The default is `main`."},
               {.name = "--json"}},
     .rejects = "--check --days --host --replace --role",
     .takes_paths = true,
     .run = ctl_cert_init},
    {.name = "cert issue",
     ARGUMENTS("DIR NAME", 2, 2),
     .summary = "Create an identity",
     .description = "Writes DIR/NAME.pem with a new key, a certificate from the CA in DIR, and the "
                    "trusted CAs. A running cluster accepts it at once. NAME has up to 63 "
                    "lowercase letters, digits, dots, hyphens and underscores.",
     .examples = {"cert issue certs ci --role read,deploy --days 90",
                  "cert issue certs r0 --role data --host r0.example.com"},
     .flags = {{"--role", "`read`, `data`, `operate`, `deploy`, `admin`, `node` or `gateway`, "
                          "separated by commas. Required."},
               {"--days", "Expire after N days. By default the certificate never expires."},
               {"--host", "DNS names or IP addresses under which the holder serves TLS."},
               {"--replace",
                "Replace an existing file. `--days` and `--host` default to those of the old "
                "certificate. Copies of it stay valid."},
               {.name = "--json"}},
     .rejects = "--check",
     .takes_paths = true,
     .run = ctl_cert_issue},
    {.name = "cert show",
     ARGUMENTS("FILE", 1, 1),
     .summary = "Check and describe an identity",
     .description = "Shows the name, roles, cluster, expiry and trusted CAs of a PEM file, or of a "
                    "directory with `tls.key`, `tls.crt` and `ca.crt`. It fails if the identity "
                    "cannot be loaded, has expired, or is unfit for its role, as a node's "
                    "certificate without its DNS name is.",
     .examples = {"cert show certs/node.pem"},
     .flags = {{.name = "--json"}},
     .takes_paths = true,
     .run = ctl_cert_show},
    {.name = "cert revoke",
     ARGUMENTS("NAME", 1, 1),
     .summary = "Permanently refuse all certificates with a name",
     .description =
         "Stores the name in the running cluster, which closes its connections. The name "
         "can never be used again. The command needs the role `admin`. It waits until "
         "the nodes that it reaches have the name, and lists the others. Admin clients "
         "do not check revocation, so also rotate the CA if the key was a node's.",
     .examples = {"cert revoke ci"},
     .flags = {{"--force",
                "Revoke even if a node, a connected gateway or the caller has this name."}},
     .rejects = "--check",
     .sets = CTL_SET_NODES,
     .run = ctl_cert_revoke},
    {.name = "cert revoked",
     .summary = "List the revoked names",
     .description = "Prints the names that any of the nodes has revoked, sorted, one on each line. "
                    "The exit status is 1 if a node cannot be asked.",
     .examples = {"cert revoked"},
     .flags = {{.name = "--json"}},
     .rejects = "--check",
     .sets = CTL_SET_NODES,
     .run = ctl_cert_revoked},
    {.name = "cert rotate",
     ARGUMENTS("DIR", 1, 1),
     .summary = "Replace the CA and all keys, in three steps",
     .description = "Each step rewrites the identities in DIR. Distribute them, and check with "
                    "`maroonctl security` that every process has them, before the next step. An "
                    "interrupted step can be run again. Identities that are not in DIR stop "
                    "working.",
     .examples = {"cert rotate certs --step trust"},
     .flags = {{"--step", "`trust` adds a new CA. `switch` issues new keys and certificates with "
                          "the same names, roles, hosts and expiry. `drop` removes the old CA. "
                          "Required."},
               {.name = "--json"}},
     .rejects = "--check --days --host --role",
     .takes_paths = true,
     .run = ctl_cert_rotate},

#include "ctl/ctl_commands_backup.def"

    {.section = "Help",
     .name = "help",
     ARGUMENTS("[COMMAND]", 0, 2),
     .summary = "Show help for a command",
     .description = "Shows the same help as `maroonctl COMMAND --help`.",
     .examples = {"help app deploy"},
     .flags = {{"--all", "List the advanced commands too, and show the help of every command."},
               {"--markdown", "Print the complete reference as Markdown."}},
     .run = ctl_help},
    {.name = "completion",
     ARGUMENTS("bash|zsh|fish", 1, 1),
     .summary = "Print a shell completion script",
     .description =
         "Prints a script that completes commands, flags and their values. The package "
         "installs the one for bash. For zsh, save it as `_maroonctl` in a directory of $fpath.",
     .examples = {"completion bash > ~/.local/share/bash-completion/completions/maroonctl",
                  "completion zsh > ~/.zfunc/_maroonctl",
                  "completion fish > ~/.config/fish/completions/maroonctl.fish"},
     .choices = "bash zsh fish",
     .run = ctl_completion},
    {0},
};
