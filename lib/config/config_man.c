/* Man pages from the table of keys, of the programs that take all theirs from it. */
#include <inttypes.h>
#include <string.h>

#include "config/config_internal.h"
#include "config/version.h"

/* What the table does not say. */
struct page {
    enum config_program program;
    int section;
    const char *summary, *synopsis, *description, *status, *also;
};

static const struct page pages[] = {
    {CONFIG_NODE, 8, "a node of a maroon cluster",
     "[--KEY VALUE]... [-- EAL ARGUMENTS]\n--check-config|--preflight[=ROOT] [--KEY VALUE]...",
     "maroon-node keeps a replica of the cluster's state. It agrees with the other nodes on the "
     "order of transactions, stores and executes them, and returns their results. A single node "
     "needs no privileges, hugepages or etcd. Under systemd, the node reports READY=1 once its "
     "data plane is running, and notifies the watchdog only while all its threads make progress.",
     "0 after SIGINT or SIGTERM (a leader transfers leadership first); 1 after a fail-stop or if "
     "the node could not start; 2 if the configuration is invalid.",
     "maroon-gateway(8), maroonctl(1), maroon-hugepages(8), maroon-nic(8)"},
    {CONFIG_GATEWAY, 8, "HTTP gateway to a maroon cluster",
     "[--KEY VALUE]... [-- EAL ARGUMENTS]\n--check-config|--preflight[=ROOT] [--KEY VALUE]...",
     "maroon-gateway accepts unary calls in the Connect protocol (POST /package.Service/Method "
     "with application/json or application/proto). It sends each call to all nodes as a "
     "transaction, retries until the transaction is executed, and returns the result. It also "
     "serves GET /v1/tx/ID, /v1/status, /readyz, /healthz and /metrics.",
     "0 after SIGINT or SIGTERM; 1 if the gateway could not start or another gateway holds its "
     "fixed key range; 2 if the configuration is invalid.",
     "maroon-node(8)"},
    {CONFIG_READER, 8, "read replica of a maroon cluster",
     "[--KEY VALUE]...\n--check-config [--KEY VALUE]...",
     "maroon-reader loads a snapshot from a node's admin port, and then executes every committed "
     "epoch. It serves the change feed, SQL and the console from its own copy of the state, so "
     "that no query can delay a node. It also serves GET /v1/status, /readyz, /healthz and "
     "/metrics.",
     "0 after SIGINT or SIGTERM; 1 if the reader could not start; 2 if the configuration is "
     "invalid.",
     "maroon-node(8), maroonctl(1)"},
};

/* Text in which nothing is a request or an escape of roff. */
static void text(const char *c, FILE *out) {
    for (bool start = true; *c != '\0'; start = *c++ == '\n') {
        if (start && (*c == '.' || *c == '\''))
            fputs("\\&", out);
        if (*c == '-')
            fputs("\\-", out);
        else if (*c == '\\')
            fputs("\\e", out);
        else
            fputc(*c, out);
    }
}

static void synopsis(const struct page *page, FILE *out) {
    const char *name = config_program_name(page->program);
    for (const char *line = page->synopsis; line != NULL;) {
        const char *end = strchr(line, '\n');
        char form[160];
        snprintf(form, sizeof form, "%.*s", end != NULL ? (int)(end - line) : 159, line);
        fputs("\\fB", out);
        text(name, out);
        fputs("\\fR ", out);
        text(form, out);
        fputs(end != NULL ? "\n.br\n" : "\n", out);
        line = end != NULL ? end + 1 : NULL;
    }
}

static void key_entry(const struct config_key *key, FILE *out) {
    char flag[64], environment[64], value[64], allowed[CONFIG_VALUE_TEXT_BYTES];
    fputs(".TP\n\\fB\\-\\-", out);
    text(config_key_flag(key, flag), out);
    fputs("\\fR\n", out);
    text(key->sentence, out);
    fputs("\n.br\nDefault: ", out);
    text(config_default_text(key, value), out);
    fprintf(out, "; %s: ", config_values_label(key));
    text(config_values_text(key, allowed), out);
    fprintf(out, ".\n.br\nEnvironment: %s", config_key_environment(key, environment));
    if (key->environment != NULL)
        fprintf(out, ", %s", key->environment);
    fputs("\n", out);
}

static void section(const char *title, const char *body, FILE *out) {
    fprintf(out, ".SH %s\n", title);
    text(body, out);
    fputs("\n", out);
}

bool config_print_man(const char *name, FILE *out) {
    const struct page *page = NULL;
    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++)
        if (strcmp(config_program_name(pages[i].program), name) == 0)
            page = &pages[i];
    if (page == NULL)
        return false;
    fprintf(out, ".TH \"%s\" %d \"\" \"maroon %s\" \"maroon\"\n.SH NAME\n", name, page->section,
            config_version());
    text(name, out);
    fputs(" \\- ", out);
    text(page->summary, out);
    fputs("\n.SH SYNOPSIS\n", out);
    synopsis(page, out);
    section("DESCRIPTION", page->description, out);
    section(
        "KEYS",
        "Set a key with a flag, an environment variable (listed with each key below), or a "
        "`key = value` line in the file named by --config FILE or MAROON_CONFIG. Flags override "
        "the environment, which overrides the file. --check-config prints each value with its "
        "source. On a node or gateway, --preflight checks that this machine suits the "
        "configuration. --help lists the keys, and --version prints the version.",
        out);
    for (uint32_t i = 0; i < config_key_count; i++) {
        const struct config_key *key = &config_keys[i];
        const char *title = key->section;
        if (title != NULL) { /* a section in which this program has no key is left out */
            bool any = false;
            for (uint32_t j = i + 1; j < config_key_count && config_keys[j].section == NULL; j++)
                any |= (config_keys[j].programs & page->program) != 0;
            if (any)
                fprintf(out, ".SS %s\n", title);
        } else if ((key->programs & page->program) != 0)
            key_entry(key, out);
    }
    section("EXIT STATUS", page->status, out);
    section("SEE ALSO", page->also, out);
    return true;
}
