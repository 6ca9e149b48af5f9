#include "ctl/ctl_flags.h"

#include <string.h>

#include "ctl/ctl.h"

#define OWN(flag, member, type) \
    .name = (flag), .field = offsetof(struct ctl_options, member), .kind = CTL_FLAG_##type
#define KEY(flag, group) .name = (flag), .kind = CTL_FLAG_CONFIG, .set = CTL_SET_##group

const struct ctl_flag ctl_flags[] = {
    {OWN("--addresses", fabric.addresses, TEXT), .value = "ADDRESS/BITS,..."},
    {OWN("--all", all, SWITCH)},
    {OWN("--allow", allow, ALLOW), .value = "LIST",
     .choices = "package stored-values waiting-calls workers",
     .text = "Accept changes that the plan flags: `package`, `stored-values`, `waiting-calls` or "
             "`workers`, "
             "separated by commas. `--yes` does not imply this."},
    {OWN("--allow-stale", allow_stale, SWITCH)},
    {OWN("--any-zone", any_zone, SWITCH)},
    {OWN("--at", at, TEXT), .value = "METHOD"},
    {OWN("--check", check, SWITCH)},
    {OWN("--cluster-id", cluster_id, HEX), .value = "HEX",
     .text = "Select a cluster if the object store holds dumps of several."},
    {OWN("--continue-from", continue_from, TEXT), .value = "HISTORY", .choices = "log dump"},
    {OWN("--count", count, DECIMAL), .value = "N"},
    {OWN("--cpus", fabric.cpus, TEXT), .value = "CPU,..."},
    {OWN("--days", days, DECIMAL), .value = "N"},
    {OWN("--domain", domain, TEXT), .value = "NAME"},
    {OWN("--epoch", epoch, DECIMAL), .value = "N",
     .text = "Use the newest dump at or before epoch N."},
    {OWN("--fabric", fabric.name, TEXT), .value = "FABRIC", .choices = "udp pci af_xdp"},
    {OWN("--follow", follow, SWITCH)},
    {OWN("--force", force, SWITCH)},
    {OWN("--format", format, TEXT), .value = "FORMAT",
     .choices = "table csv json jsonl tsv postgres-csv postgres-text"},
    {OWN("--from", from, DECIMAL), .value = "N"},
    {OWN("--from-dir", from_dir, TEXT), .value = "DIR"},
    {OWN("--from-node", from_node, TEXT), .value = "HOST:PORT"},
    {OWN("--grace-s", grace_s, DECIMAL), .value = "SECONDS"},
    {OWN("--handover", handover, SWITCH)},
    {OWN("--history", history, SWITCH)},
    {OWN("--host", hosts, LIST), .value = "HOST,..."},
    {OWN("--hosts", hosts, LIST), .value = "HOST,..."},
    {OWN("--ignore", ignore, LIST), .value = "NAME,...",
     .text = "Accept differences in a field, table or method, named as in the report. "
             "`METHOD:FIELD` combines both."},
    {OWN("--import-path", import_paths, LIST), .value = "DIR,..."},
    {OWN("--keep", keep, DECIMAL), .value = "N"},
    {OWN("--key", key, TEXT), .value = "KEY"},
    {OWN("--lang", lang, TEXT), .value = "LANGUAGE", .choices = "ts rust c"},
    {OWN("--markdown", markdown, SWITCH)},
    {OWN("--native", native, SWITCH)},
    {OWN("--next-hop", fabric.next_hop, TEXT), .value = "ADDRESS"},
    {OWN("--older", older, TEXT), .value = "AGE",
     .text = "Select calls that have not changed for this long, such as 90s, 10m, 2h or 3d."},
    {OWN("--out", out, TEXT), .value = "DIR"},
    {OWN("--ports", fabric.ports, TEXT), .value = "PORT,..."},
    {OWN("--prefix", prefix, TEXT), .value = "NAME"},
    {OWN("--vlan", fabric.vlan, TEXT), .value = "ID"},
    {OWN("--prefer-zone", prefer_zone, TEXT), .value = "ZONE"},
    {OWN("--quorum", quorum, DECIMAL), .value = "K",
     .text = "Wait until K nodes are ready. The default is all nodes that respond."},
    {OWN("--raise", raise, SWITCH)},
    {OWN("--reader", reader, TEXT), .value = "HOST:PORT"},
    {OWN("--reconciled", reconciled, SWITCH)},
    {OWN("--dry-run", dry_run, SWITCH)},
    {OWN("--refused", refused, TEXT), .value = "CODE"},
    {OWN("--rebuild-etcd", rebuild_etcd, SWITCH)},
    {OWN("--renew", renew, SWITCH)},
    {OWN("--replace", replace, SWITCH)},
    {OWN("--replay", replay, TEXT), .value = "TIME"},
    {OWN("--request", request, TEXT), .value = "JSON"},
    {OWN("--reset", reset, SWITCH)},
    {OWN("--response", response, TEXT), .value = "JSON"},
    {OWN("--role", roles, LIST), .value = "ROLE,...",
     .choices = "read data operate deploy admin node gateway"},
    {OWN("--since", since, TEXT), .value = "TIME"},
    {OWN("--stage", stage, TEXT), .value = "STAGE", .choices = "waiting undoing paused ended",
     .text = "Select calls in this stage: `waiting`, `undoing`, `paused` or `ended`."},
    {OWN("--step", step, TEXT), .value = "STEP", .choices = "trust switch drop"},
    {OWN("--to", to_node, DECIMAL), .value = "NODE"},
    {OWN("--to-epoch", to_epoch, DECIMAL), .value = "N"},
    {OWN("--to-time", to_time, TEXT), .value = "TIME"},
    {OWN("--wait-s", wait_s, DECIMAL), .value = "SECONDS"},
    {OWN("--wasm", wasm, SWITCH)},
    {OWN("--window", window_s, DECIMAL), .value = "SECONDS"},
    {OWN("--with", with, TEXT), .value = "NEW"},
    {OWN("--yes", yes, SWITCH), .text = "Do not ask for confirmation."},

    {OWN("--gateway", import.gateway, TEXT), .value = "URL,...",
     .text = "Gateways with `http-import = on`, as URLs or HOST:PORT. The next one takes over if "
             "one fails. The default is 127.0.0.1:5000."},
    {OWN("--token-file", import.token_file, TEXT), .value = "FILE",
     .text = "File with a token or API key that has the role `operator`, if the gateway has an "
             "auth-file."},
    {OWN("--ca-file", import.ca_file, TEXT), .value = "FILE",
     .text = "CA certificates for the gateway's HTTPS, instead of the system's."},
    {OWN("--query", import.query, TEXT), .value = "SQL",
     .text = "Convert the rows with a SELECT from the table `file`. Its result columns are the "
             "fields. A refusal shows a query that would work."},
    {OWN("--encoding", import.encoding, TEXT), .value = "NAME",
     .text = "The encoding of a file that is neither UTF-8 nor UTF-16, such as `windows-1252`."},
    {OWN("--delimiter", import.delimiter, TEXT), .value = "CHAR",
     .text = "The character between cells, or `tab`. By default, the header decides."},
    {OWN("--decimal", import.decimal, TEXT), .value = "SEPARATOR", .choices = "point comma",
     .text = "`point` for numbers such as 1,234.5, or `comma` for 1.234,5."},
    {OWN("--date-order", import.date_order, TEXT), .value = "ORDER", .choices = "dmy mdy",
     .text = "`dmy` or `mdy`, for dates such as 03/04/2026."},
    {OWN("--time-zone", import.time_zone, TEXT), .value = "ZONE",
     .text = "The zone of times that have none: `UTC`, `+01:00` or a name such as `Europe/Oslo`."},
    {OWN("--exponents", import.exponents, SWITCH),
     .text = "Accept values such as 1.2E+17 in integer and text columns."},
    {OWN("--null", import.null, TEXT), .value = "TEXT",
     .text = "Treat cells with this text, such as `NULL`, as empty."},
    {OWN("--quoted-empty", import.quoted_empty, TEXT), .value = "MEANING", .choices = "text unset",
     .text = "Whether an empty cell in quotes is empty `text` or leaves the field `unset`."},
    {OWN("--ignore-columns", import.ignore, LIST), .value = "COLUMN,...",
     .text = "Skip these columns, given by name or by number from 1."},
    {OWN("--header-line", import.header_line, TEXT), .value = "N",
     .text = "The line with the column names. All lines above it are skipped."},
    {OWN("--columns", import.columns, TEXT), .value = "NAME,...",
     .text = "The column names of a file without a header. It needs `--format`."},
    {OWN("--bytes", import.bytes, TEXT), .value = "ENCODING", .choices = "base64 hex escape",
     .text = "The encoding of `bytes` values: `base64`, `hex`, or PostgreSQL's `escape`."},
    {OWN("--enums", import.enums, TEXT), .value = "FORM", .choices = "names numbers",
     .text = "Whether digits in an enum column are `names` (2 for `SIZE_2`) or `numbers`."},
    {OWN("--reset-missing", import.reset_missing, SWITCH),
     .text =
         "With `--replace`, accept a file that lacks fields, and reset them to their defaults."},
    {OWN("--verbatim", import.verbatim, SWITCH),
     .text = "Keep leading apostrophes, spaces, CRLF line breaks and error values such as `#N/A` "
             "in all text cells, and `null` in a `Value` field of JSON lines."},

    {OWN("--rate", bench.rate, DECIMAL), .value = "N"},
    {OWN("--in-flight", bench.in_flight, DECIMAL), .value = "N"},
    {OWN("--duration-s", bench.duration_s, DECIMAL), .value = "SECONDS"},
    {OWN("--warm-up-s", bench.warm_up_s, DECIMAL), .value = "SECONDS"},
    {OWN("--seed", bench.seed, DECIMAL), .value = "N"},
    {OWN("--ordered", bench.ordered, SWITCH)},
    {OWN("--caller", bench.caller, TEXT), .value = "ID"},
    {OWN("--claim", bench.claims, LIST), .value = "NAME=VALUE,..."},
    {OWN("--plot", bench.plot, TEXT), .value = "FILE"},

    {KEY("--node-urls", NONE), .value = "URL,...", .text = "Same as the setting `node-urls`."},
    {KEY("--json", NONE), .text = "Print JSON."},
    {KEY("--applications", NONE), .value = "LIST",
     .text = "The value of the nodes' `applications` key, if they set it."},
    {KEY("--segment-bytes", NONE), .value = "SIZE", .text = "Size of each journal file."},

    {KEY("--admin", NODES), .value = "HOST:PORT,...",
     .text = "Admin addresses of one or more nodes; maroonctl finds the others. The default is "
             "$MAROON_ADMIN, or 127.0.0.1:9100."},
    {KEY("--identity-file", NODES), .value = "FILE",
     .text = "Identity for secured nodes, from `maroonctl cert`. With it, requests use only TLS, "
             "and no token. The default is $MAROON_IDENTITY_FILE."},
    {KEY("--admin-token-file", NODES), .value = "FILE",
     .text = "File with the admin token, if the nodes require one."},
    {OWN("--partitions", partitions, TEXT), .set = CTL_SET_NODES, .value = "FILE,...",
     .text = "Run `set`, `app deploy`, `activate`, `versions`, `config` or `prune` in all "
             "partitions. Each has a "
             "configuration file with `admin`, and any credentials of its own."},

    {KEY("--store-url", STORE), .value = "URL",
     .text = "The object store: `s3://BUCKET/PREFIX` or `dir:/PATH`."},
    {KEY("--dump-key-file", STORE), .value = "FILE", .text = "Key of encrypted dumps."},
    {KEY("--store-endpoint", STORE), .value = "URL", .text = "Address of the S3 service."},
    {KEY("--store-region", STORE), .value = "REGION", .text = "S3 region."},
    {KEY("--store-path-style", STORE), .text = "Put the bucket in the path of the URL."},
    {KEY("--store-credentials-file", STORE), .value = "FILE", .text = "AWS credentials file."},
    {KEY("--store-profile", STORE), .value = "NAME", .text = "Profile in the credentials file."},
    {KEY("--store-metadata-url", STORE), .value = "URL",
     .text = "Instance metadata service that provides credentials."},
    {KEY("--store-ca-file", STORE), .value = "FILE", .text = "CA certificates for HTTPS."},
    {KEY("--store-transfers", STORE), .value = "N", .text = "Number of concurrent requests."},
    {KEY("--store-tries", STORE), .value = "N", .text = "Attempts for each request."},

    {KEY("--etcd-endpoints", ETCD), .value = "URL,...", .text = "Addresses of the etcd members."},
    {KEY("--cluster", ETCD), .value = "NAME", .text = "Cluster name. The default is `main`."},
    {KEY("--arbiter", ETCD), .value = "KIND", .choices = "auto embedded etcd",
     .text = "`auto`, `embedded` or `etcd`."},
    {KEY("--etcd-ca-file", ETCD), .value = "FILE", .text = "CA certificate for HTTPS."},
    {KEY("--etcd-certificate-file", ETCD), .value = "FILE", .text = "Client certificate."},
    {KEY("--etcd-key-file", ETCD), .value = "FILE", .text = "Key of the client certificate."},
    {KEY("--etcd-user", ETCD), .value = "NAME", .text = "User name."},
    {KEY("--etcd-password", ETCD), .value = "TEXT",
     .text = "Password. Prefer $MAROON_ETCD_PASSWORD, which other users cannot see."},

    {KEY("--config", GLOBAL), .value = "FILE",
     .text = "Read configuration keys from this file. The default is $MAROON_CONFIG."},
    {KEY("--check-config", GLOBAL),
     .text = "Print the configuration and check the command line, without running the command."},
    {KEY("--help", GLOBAL), .text = "Show help."},
    {KEY("--version", GLOBAL), .text = "Show the version."},
    {0},
};

_Static_assert(sizeof ctl_flags / sizeof *ctl_flags <= CTL_FLAGS_MAX, "ctl_options.given has room");

const struct ctl_flag *ctl_flag_find(const char *word) {
    size_t length = strcspn(word, "=");
    for (const struct ctl_flag *flag = ctl_flags; flag->name; flag++)
        if (strlen(flag->name) == length && !strncmp(flag->name, word, length))
            return flag;
    return NULL;
}

size_t ctl_flag_index(const struct ctl_flag *flag) {
    return (size_t)(flag - ctl_flags);
}

bool ctl_flag_of_key(uint32_t index, char ret_flag[CTL_FLAG_BYTES]) {
    static const char *const keys[] = {
#define CONFIG_SECTION(title)
#define CONFIG_NUMBER(field, ...) #field,
#define CONFIG_WORD(field, ...) #field,
#define CONFIG_TEXT(field, ...) #field,
#include "config/config_keys.def"
#undef CONFIG_SECTION
#undef CONFIG_NUMBER
#undef CONFIG_WORD
#undef CONFIG_TEXT
    };
    if (index >= sizeof keys / sizeof *keys)
        return false;
    snprintf(ret_flag, CTL_FLAG_BYTES, "--%s", keys[index]);
    for (char *underscore = ret_flag; (underscore = strchr(underscore, '_'));)
        *underscore = '-';
    return true;
}

bool ctl_flag_takes_next(const char *word) {
    char key[CTL_FLAG_BYTES];
    const struct ctl_flag *flag = ctl_flag_find(word);
    if (flag)
        return flag->value && !strchr(word, '=');
    for (uint32_t i = 0; ctl_flag_of_key(i, key); i++)
        if (!strcmp(key, word))
            return true;
    return false;
}
