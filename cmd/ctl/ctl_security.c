#include "ctl/ctl_security.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "ctl/ctl_commands.h"
#include "ctl/ctl_http.h"

#define LINES_MAX 12 /* of one list; --json has all */
#define CELL_BYTES 160
#define CA_DIGITS 8 /* of 16, in tables */
#define WINDOW_MAX_S 86400

/* The peers that differ only in address, name and expiry. They share one row. */
struct group {
    bool of_nodes, silent;
    char link[CELL_BYTES], mode[CELL_BYTES], issuer[CELL_BYTES], trusts[CELL_BYTES];
    json_t *members, *names; /* objects whose keys are addresses or node indexes, and names */
    const json_t *expires_first;
    uint64_t silent_ms; /* the shortest */
    uint32_t seen_by;   /* a bit for each node index */
};

struct groups {
    struct group rows[LINES_MAX];
    size_t count;
    bool incomplete;
};

static json_t *ask(const char *address) {
    char *body = NULL;
    long status = ctl_http(address, "GET", "/v1/security", &body);
    json_t *page = status == 200 && body != NULL ? json_loads(body, 0, NULL) : NULL;
    if (!json_is_string(json_object_get(page, "mode"))) {
        json_decref(page);
        page = NULL;
        if (status != 0)
            fprintf(stderr, "maroonctl: %s: HTTP status %ld %s\n", address, status,
                    ctl_message(body));
        else
            fprintf(stderr, "maroonctl: %s: %s\n", address, ctl_line(body));
    }
    free(body);
    return page;
}

/* ---- cells ---- */

static const char *or_dash(const char *text) {
    return *text != '\0' ? text : "-";
}

static void append_text(char cell[CELL_BYTES], const char *separator, const char *text) {
    size_t length = strlen(cell);
    snprintf(cell + length, CELL_BYTES - length, "%s%s", length != 0 ? separator : "", text);
}

static const char *issuer_cell(const json_t *holder, char ret_cell[CELL_BYTES]) {
    snprintf(ret_cell, CELL_BYTES, "%.*s", CA_DIGITS, or_dash(ctl_text(holder, "issuer")));
    return ret_cell;
}

static const char *trusts_cell(const json_t *holder, char ret_cell[CELL_BYTES]) {
    size_t place;
    const json_t *ca;
    ret_cell[0] = '\0';
    json_array_foreach(json_object_get(holder, "trustedCas"), place, ca) {
        char id[CA_DIGITS + 1];
        snprintf(id, sizeof id, "%.*s", CA_DIGITS,
                 json_is_string(ca) ? json_string_value(ca) : "?");
        append_text(ret_cell, ",", ctl_line(id));
    }
    return or_dash(ret_cell);
}

static const char *expiry_cell(const json_t *holder, char ret_cell[CELL_BYTES]) {
    const json_t *expires = json_object_get(holder, "expires");
    time_t expires_s = (time_t)json_integer_value(expires);
    struct tm date;
    if (!json_is_integer(expires))
        return expires != NULL ? "never" : "-";
    if (gmtime_r(&expires_s, &date) == NULL ||
        strftime(ret_cell, CELL_BYTES, "%Y-%m-%d", &date) == 0)
        return "?";
    return ret_cell;
}

/* ---- tables ---- */

static void nodes_print(const struct ctl_options *options, json_t *pages[CTL_NODES_MAX]) {
    struct ctl_table table = {0};
    ctl_table_row(&table, 9, "NODE", "ADMIN", "MODE", "NAME", "ISSUER", "TRUSTS", "EXPIRES",
                  "REVOKED", "CIPHER");
    for (int i = 0; i < options->node_count; i++) {
        const json_t *page = pages[i], *identity = json_object_get(page, "identity");
        char issuer[CELL_BYTES], trusts[CELL_BYTES], expiry[CELL_BYTES], cipher[CELL_BYTES] = "";
        if (page == NULL) {
            ctl_table_row(&table, 9, "?", options->nodes[i], ctl_security_cause(options->nodes[i]),
                          "", "", "", "", "", "");
            continue;
        }
        append_text(cipher, "", ctl_text(page, "cipher"));
        if (json_is_string(json_object_get(page, "aesLibrary")))
            append_text(cipher, ", ", ctl_text(page, "aesLibrary"));
        ctl_table_row(&table, 9, ctl_text(page, "node"), options->nodes[i], ctl_text(page, "mode"),
                      or_dash(ctl_text(identity, "name")), issuer_cell(identity, issuer),
                      trusts_cell(identity, trusts), expiry_cell(identity, expiry),
                      ctl_text(page, "revoked"), cipher);
    }
    ctl_table_print(&table, stdout);
}

static bool is_silent(const json_t *peer) {
    return ctl_number(peer, "silentMs") >= CTL_SECURITY_SILENT_MS;
}

/* Leaves out the length of a silence, which differs within a group. */
static void describe_link(const json_t *peer, char ret_cell[CELL_BYTES]) {
    bool encrypted = json_is_true(json_object_get(peer, "encrypted"));
    bool connected = json_is_true(json_object_get(peer, "connected"));
    ret_cell[0] = '\0';
    if (!is_silent(peer))
        append_text(ret_cell, "", !connected ? "not heard" : encrypted ? "encrypted" : "PLAINTEXT");
    if (json_is_string(json_object_get(peer, "refusal"))) {
        append_text(ret_cell, ", ", "refused: ");
        append_text(ret_cell, "", ctl_text(peer, "refusal"));
    }
}

/* NULL if the peer needs a row and none is left. */
static struct group *group_of(struct groups *groups, const json_t *peer, bool is_node) {
    struct group key = {.of_nodes = is_node, .silent = is_silent(peer), .silent_ms = UINT64_MAX};
    describe_link(peer, key.link);
    append_text(key.mode, "", ctl_text(peer, "mode"));
    (void)issuer_cell(peer, key.issuer);
    (void)trusts_cell(peer, key.trusts);
    for (struct group *group = groups->rows; group < groups->rows + groups->count; group++)
        if (group->of_nodes == is_node && group->silent == key.silent &&
            strcmp(group->link, key.link) == 0 && strcmp(group->mode, key.mode) == 0 &&
            strcmp(group->issuer, key.issuer) == 0 && strcmp(group->trusts, key.trusts) == 0)
            return group;
    if (groups->count == LINES_MAX)
        return NULL;
    key.members = ctl_must(json_object());
    key.names = ctl_must(json_object());
    key.expires_first = peer;
    groups->rows[groups->count] = key;
    return &groups->rows[groups->count++];
}

static uint64_t expiry_s(const json_t *holder) {
    return json_is_integer(json_object_get(holder, "expires")) ? ctl_number(holder, "expires")
                                                               : UINT64_MAX;
}

static void group_peers(struct groups *groups, const json_t *page, bool nodes) {
    size_t place;
    const json_t *peer;
    json_array_foreach(json_object_get(page, nodes ? "nodes" : "gateways"), place, peer) {
        if (strcmp(ctl_text(peer, "port"), "fetch") == 0) /* the gossip port stands for the node */
            continue;
        struct group *group = group_of(groups, peer, nodes);
        if (group == NULL) {
            groups->incomplete = true;
            continue;
        }
        (void)json_object_set_new(group->members, ctl_text(peer, nodes ? "node" : "address"),
                                  json_null());
        (void)json_object_set_new(group->names, or_dash(ctl_text(peer, "name")), json_null());
        if (expiry_s(peer) < expiry_s(group->expires_first))
            group->expires_first = peer;
        if (ctl_number(peer, "silentMs") < group->silent_ms)
            group->silent_ms = ctl_number(peer, "silentMs");
        group->seen_by |= UINT32_C(1) << ctl_number(page, "node") % CTL_NODES_MAX;
    }
}

static const char *indexes_cell(uint32_t nodes, char ret_cell[CELL_BYTES]) {
    ret_cell[0] = '\0';
    for (uint32_t node = 0; node < CTL_NODES_MAX; node++) {
        char index[12];
        snprintf(index, sizeof index, "%" PRIu32, node);
        if (nodes >> node & 1)
            append_text(ret_cell, ",", index);
    }
    return ret_cell;
}

/* "node 0,2", "gateway 10.0.0.7:4000" or "2048 gateways". */
static const char *members_cell(const struct group *group, char ret_cell[CELL_BYTES]) {
    char indexes[CELL_BYTES];
    const char *member;
    const json_t *unused;
    uint32_t nodes = 0;
    if (group->of_nodes) {
        json_object_foreach(group->members, member, unused) {
            nodes |= UINT32_C(1) << strtoul(member, NULL, 10) % CTL_NODES_MAX;
        }
        snprintf(ret_cell, CELL_BYTES, "node %.100s", indexes_cell(nodes, indexes));
    } else if (json_object_size(group->members) == 1) {
        snprintf(ret_cell, CELL_BYTES, "gateway %s",
                 json_object_iter_key(json_object_iter(group->members)));
    } else {
        snprintf(ret_cell, CELL_BYTES, "%zu gateways", json_object_size(group->members));
    }
    return ret_cell;
}

static void peers_print(json_t *pages[CTL_NODES_MAX]) {
    struct groups groups = {0};
    struct ctl_table table = {0};
    for (int i = 0; i < CTL_NODES_MAX; i++)
        group_peers(&groups, pages[i], true);
    for (int i = 0; i < CTL_NODES_MAX; i++)
        group_peers(&groups, pages[i], false);
    if (groups.count == 0)
        return;
    ctl_table_row(&table, 8, "PEER", "SEEN BY", "LINK", "MODE", "NAME", "ISSUER", "TRUSTS",
                  "EXPIRES");
    for (struct group *group = groups.rows; group < groups.rows + groups.count; group++) {
        char members[CELL_BYTES], seen_by[CELL_BYTES], names[CELL_BYTES], expiry[CELL_BYTES];
        char link[CELL_BYTES] = "";
        if (group->silent)
            snprintf(link, sizeof link, "silent for %" PRIu64 " s", group->silent_ms / 1000);
        if (group->link[0] != '\0')
            append_text(link, ", ", group->link);
        if (json_object_size(group->names) == 1)
            snprintf(names, sizeof names, "%s",
                     json_object_iter_key(json_object_iter(group->names)));
        else
            snprintf(names, sizeof names, "%zu names", json_object_size(group->names));
        ctl_table_row(&table, 8, members_cell(group, members),
                      indexes_cell(group->seen_by, seen_by), link, or_dash(group->mode), names,
                      group->issuer, or_dash(group->trusts),
                      expiry_cell(group->expires_first, expiry));
        json_decref(group->members);
        json_decref(group->names);
    }
    printf("\n");
    ctl_table_print(&table, stdout);
    if (groups.incomplete)
        printf("more peers are not shown; --json lists all\n");
}

/* ---- the verdict ---- */

static void list_print(const json_t *object, const char *name, const char *label) {
    const json_t *sentences = json_object_get(object, name);
    size_t count = json_array_size(sentences);
    for (size_t i = 0; i < count && i < LINES_MAX; i++)
        printf("%s %s\n", label, json_string_value(json_array_get(sentences, i)));
    if (count > LINES_MAX)
        printf("%s and %zu more; --json lists all\n", label, count - LINES_MAX);
}

static void rotation_print(const json_t *rotation) {
    const char *step = ctl_text(rotation, "step");
    if (strcmp(step, "none") == 0)
        printf("CA rotation: none is in progress\n");
    else
        printf("CA rotation from %.*s to %.*s: %s the files of step %s\n", CA_DIGITS,
               ctl_text(rotation, "oldCa"), CA_DIGITS, ctl_text(rotation, "newCa"),
               json_is_true(json_object_get(rotation, "complete"))
                   ? "all nodes and connected gateways have"
                   : "not all processes have",
               step);
    list_print(rotation, "behind", "BEHIND");
}

static void verdict_print(const json_t *verdict) {
    const json_t *rotation = json_object_get(verdict, "rotation");
    const char *next = json_string_value(json_object_get(verdict, "next"));
    printf("\n");
    list_print(verdict, "open", "OPEN");
    if (json_is_true(json_object_get(verdict, "secure")))
        printf("secure: all nodes and connected gateways require encryption and a certificate\n");
    if (strcmp(ctl_text(rotation, "step"), "none") != 0)
        rotation_print(rotation);
    if (strcmp(next, "none") != 0)
        printf("next: %s\n", next);
}

static void check_print(const struct ctl_options *options, const json_t *check) {
    list_print(check, "problems", "FAILED");
    if (json_is_true(json_object_get(check, "passed")))
        printf("check passed: in the last %s s, no node has accepted plaintext that `required` "
               "would refuse\n",
               ctl_text(check, "windowS"));
    else if (options->config->identity_file[0] == '\0')
        printf("maroonctl has no identity-file, so its own requests count as plaintext\n");
}

/* After step drop has reached every process, no rotation is in progress. */
static bool step_is_complete(const json_t *rotation, const char *step) {
    return json_is_true(json_object_get(rotation, "complete")) &&
           strcmp(ctl_text(rotation, "step"), strcmp(step, "drop") == 0 ? "none" : step) == 0;
}

static void step_print(const json_t *rotation, const char *step) {
    const char *reached = json_string_value(json_object_get(rotation, "step"));
    bool complete = step_is_complete(rotation, step), rotating = strcmp(reached, "none") != 0;
    rotation_print(rotation);
    if (complete && !rotating) { /* it looks the same before and after a rotation */
        printf("all nodes and connected gateways trust only CA %.*s; if that is the new CA, step "
               "drop is complete\n",
               CA_DIGITS, ctl_text(rotation, "onlyCa"));
        return;
    }
    printf("step %s is %s\n", step, complete ? "complete" : "not complete");
    if (!complete)
        printf("next: %s\n", json_string_value(json_object_get(rotation, "next")));
}

int ctl_security(const struct ctl_options *options) {
    const char *step = options->step;
    uint64_t window_s = options->window_s;
    if (step != NULL && strcmp(step, "trust") != 0 && strcmp(step, "switch") != 0 &&
        strcmp(step, "drop") != 0)
        return ctl_command_misused(options->command, "--step takes trust, switch or drop");
    if (window_s == 0 || window_s > WINDOW_MAX_S)
        return ctl_command_misused(options->command, "--window takes 1 to 86400 seconds");
    json_t *pages[CTL_NODES_MAX] = {0};
    bool ok = true;
    for (int i = 0; i < options->node_count; i++) {
        pages[i] = ask(options->nodes[i]);
        ok &= pages[i] != NULL;
    }
    json_t *verdict = ctl_security_verdict(options, pages, window_s);
    const json_t *check = json_object_get(verdict, "check");
    const json_t *rotation = json_object_get(verdict, "rotation");
    if (options->check)
        ok &= json_is_true(json_object_get(check, "passed"));
    if (step != NULL)
        ok &= step_is_complete(rotation, step);

    if (options->json) {
        ok &= json_dumpf(verdict, stdout, JSON_INDENT(2)) == 0;
        printf("\n");
    } else if (options->check || step != NULL) {
        if (options->check)
            check_print(options, check);
        if (step != NULL)
            step_print(rotation, step);
    } else {
        nodes_print(options, pages);
        peers_print(pages);
        verdict_print(verdict);
    }
    json_decref(verdict);
    ctl_statuses_free(pages);
    return ok ? 0 : 1;
}

void ctl_security_mode_print(json_t *statuses[CTL_NODES_MAX]) {
    static const char *const modes[] = {"required", "permissive", "off"};
    uint32_t nodes[3] = {0}, all = 0;
    for (int i = 0; i < CTL_NODES_MAX; i++) {
        size_t mode = 0;
        if (statuses[i] == NULL)
            continue;
        while (mode < 2 && strcmp(ctl_text(statuses[i], "security"), modes[mode]) != 0)
            mode++;
        nodes[mode] |= UINT32_C(1) << ctl_number(statuses[i], "node") % CTL_NODES_MAX;
        all |= nodes[mode];
    }
    const char *separator = "security: ";
    for (size_t mode = 0; mode < 3; mode++) {
        char indexes[CELL_BYTES];
        if (nodes[mode] == 0)
            continue;
        printf("%s%s", separator, modes[mode]);
        if (nodes[mode] != all)
            printf(" on node %s", indexes_cell(nodes[mode], indexes));
        separator = "; ";
    }
    if (all != 0)
        printf("\n");
}
