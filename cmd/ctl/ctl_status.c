#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/text.h"
#include "ctl/ctl.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_leader.h"
#include "ctl/ctl_member.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_security.h"
#include "ctl/ctl_task.h"

#define CTL_RTT_BYTES 256
#define POLL_US 500000
#define READER_STALLED_MS 30000 /* as for the alert MaroonReaderLag */

static int print_json(const struct ctl_options *options, json_t *statuses[CTL_NODES_MAX]) {
    json_t *array = json_array();
    for (int i = 0; i < options->node_count; i++)
        if (statuses[i])
            (void)json_array_append(array, statuses[i]);
    int failed = json_dumpf(array, stdout, JSON_INDENT(2));
    printf("\n");
    json_decref(array);
    return failed ? 1 : 0;
}

/* Nodes at the same exec_seq must show the same results. */
static bool states_agree(json_t *statuses[CTL_NODES_MAX]) {
    for (int i = 0; i < CTL_NODES_MAX; i++)
        for (int j = i + 1; j < CTL_NODES_MAX && statuses[i]; j++)
            if (statuses[j] &&
                ctl_number(statuses[i], "execSeq") == ctl_number(statuses[j], "execSeq") &&
                strcmp(ctl_text(statuses[i], "resultHash"), ctl_text(statuses[j], "resultHash")) !=
                    0)
                return false;
    return true;
}

/* Each string of the list `name`, on a line of its own. */
static void sentences_print(const json_t *status, const char *name, const char *label) {
    size_t place;
    const json_t *sentence;
    json_array_foreach(json_object_get(status, name), place, sentence) {
        char text[1024];
        snprintf(text, sizeof text, "%s",
                 json_is_string(sentence) ? json_string_value(sentence) : "?");
        printf("%s node %s: %s\n", label, ctl_text(status, "node"), text_clean_string(text));
    }
}

void ctl_alarms_print(const json_t *status) {
    sentences_print(status, "alarms", "ALARM");
}

/* What the newest fetch of state from a source cost: one line, "" when there was none. */
static void fetch_print(const json_t *status, const char *source, const json_t *fetch) {
    static const char *const phases[] = {
#define PHASE(name, label, sentence) label,
#include "controlplane/catchup/fetch_phases.def"
#undef PHASE
    };
    bool ended = json_is_true(json_object_get(fetch, "ended"));
    if (!json_is_object(fetch))
        return;
    printf("node %s, %s from %s", ctl_text(status, "node"), ended ? "fetched" : "fetching", source);
    if (json_is_string(json_object_get(fetch, "error")))
        printf(", failed (%s)", ctl_text(fetch, "error"));
    else if (ended)
        printf(" up to epoch %s", ctl_text(fetch, "seq"));
    printf(", %.2f s", (double)ctl_number(fetch, "us") / 1e6);
    const char *before = ":";
    for (size_t i = 0; i < sizeof phases / sizeof *phases; i++) {
        const json_t *cost = json_object_get(json_object_get(fetch, "phases"), phases[i]);
        if (!json_is_object(cost))
            continue;
        printf("%s %s %.2f s %.1f MB", before, phases[i], (double)ctl_number(cost, "us") / 1e6,
               (double)ctl_number(cost, "bytes") / 1e6);
        before = ",";
    }
    printf("\n");
}

static void fetches_print(const json_t *status) {
    static const struct {
        const char *key, *shown;
    } sources[] = {{"store", "store"}, {"peer", "peer"}, {"stretch", "log range"}};
    const json_t *fetches = json_object_get(json_object_get(status, "bootstrap"), "fetches");
    for (size_t i = 0; i < sizeof sources / sizeof *sources; i++)
        fetch_print(status, sources[i].shown, json_object_get(fetches, sources[i].key));
}

/* As the node that has executed the most sees it. */
static void partition_print(json_t *statuses[CTL_NODES_MAX]) {
    for (int i = 0; i < CTL_NODES_MAX; i++)
        if (ctl_number(statuses[i], "partitions") > 1) {
            printf("partition %" PRIu64 " of %" PRIu64 "\n", ctl_number(statuses[i], "partition"),
                   ctl_number(statuses[i], "partitions"));
            return;
        }
}

static void usage_print(json_t *statuses[CTL_NODES_MAX]) {
    const json_t *newest = NULL;
    for (int i = 0; i < CTL_NODES_MAX; i++)
        if (json_object_get(statuses[i], "usage") &&
            ctl_number(statuses[i], "execSeq") >= ctl_number(newest, "execSeq"))
            newest = statuses[i];
    ctl_usage_print(newest);
    uint64_t parked = ctl_number(json_object_get(newest, "durableCalls"), "parked");
    if (parked)
        printf("durable calls parked for lack of room: %" PRIu64 "\n", parked);
}

/* ---- readers ---- */

static bool is_connected(const json_t *reader) {
    return json_is_true(json_object_get(reader, "connected"));
}

/* Returns each reader by its id, as a node reports it that still hears it. The caller frees the object. */
static json_t *find_readers(json_t *statuses[CTL_NODES_MAX]) {
    json_t *readers = ctl_must(json_object()), *reader;
    size_t place;
    for (int i = 0; i < CTL_NODES_MAX; i++)
        json_array_foreach(json_object_get(statuses[i], "readers"), place, reader) {
            const char *id = ctl_text(reader, "id");
            if (!is_connected(json_object_get(readers, id)))
                (void)json_object_set(readers, id, reader);
        }
    return readers;
}

static void readers_print(json_t *statuses[CTL_NODES_MAX]) {
    json_t *readers = find_readers(statuses), *reader;
    const char *id;
    json_object_foreach(readers, id, reader) {
        const char *name = ctl_text(reader, "name");
        const uint64_t lag_ms = ctl_number(reader, "lagMs");
        if (!is_connected(reader))
            printf("WARNING: reader %s has stopped responding; check that it runs, and that it "
                   "reaches the nodes\n",
                   name);
        else if (json_is_null(json_object_get(reader, "retainsAfter")))
            printf("WARNING: reader %s has stopped serving data; its /readyz gives the cause\n",
                   name);
        else if (lag_ms >= READER_STALLED_MS)
            printf("WARNING: reader %s has stalled, and has not been current for %" PRIu64
                   " s; see its /v1/status and its log\n",
                   name, lag_ms / 1000);
    }
    json_decref(readers);
}

/* ---- can the cluster lose a server? ---- */

/* Returns the nodes that report each risk, by its text. The caller frees the object. */
static json_t *find_risks(json_t *statuses[CTL_NODES_MAX]) {
    json_t *risks = ctl_must(json_object()), *risk;
    uint32_t ready_count = 0;
    const json_t *leader = NULL;
    size_t place;
    for (int i = 0; i < CTL_NODES_MAX; i++) {
        leader = strcmp(ctl_text(statuses[i], "role"), "leader") == 0 ? statuses[i] : leader;
        ready_count += json_is_true(json_object_get(statuses[i], "ready")) &&
                       strcmp(ctl_member_cell(statuses[i], "role"), "non-voter") != 0;
        json_array_foreach(json_object_get(statuses[i], "risks"), place, risk) {
            const char *before = json_string_value(json_object_get(risks, json_string_value(risk)));
            (void)json_object_set_new(risks, json_string_value(risk),
                                      json_sprintf("%s%s%s", before ? before : "",
                                                   before ? ", " : "",
                                                   ctl_text(statuses[i], "node")));
        }
    }

    /* The leader may not have noticed yet, or may run a release that reports no risks. */
    if (json_object_size(risks) == 0 && (!leader || ready_count <= ctl_number(leader, "quorum")))
        (void)json_object_set_new(risks,
                                  "too few voters are ready to spare one; wait, or run `sudo "
                                  "systemctl start maroon.target` on their servers",
                                  json_string(""));
    return risks;
}

static bool can_lose_server(json_t *statuses[CTL_NODES_MAX]) {
    json_t *risks = find_risks(statuses);
    const bool can = json_object_size(risks) == 0;
    json_decref(risks);
    return can;
}

static void risks_print(json_t *statuses[CTL_NODES_MAX]) {
    json_t *risks = find_risks(statuses), *nodes;
    const char *risk;
    bool has_store = false;
    for (int i = 0; i < CTL_NODES_MAX; i++)
        has_store |= json_is_object(json_object_get(statuses[i], "dumps"));
    printf("can lose a server now: %s\n", json_object_size(risks) ? "no"
                                          : has_store             ? "yes"
                                                      : "yes, but there are no backups");
    json_object_foreach(risks, risk, nodes) {
        char text[1024];
        const char *names = json_string_value(nodes);
        snprintf(text, sizeof text, "%s", risk);
        printf("  %s%s%s%s\n", text_clean_string(text), *names ? " (seen by node " : "", names,
               *names ? ")" : "");
    }
    json_decref(risks);
}

static void wait_for_spare_server(const struct ctl_options *options) {
    const uint64_t until_ms = clock_now_ms() + 1000 * ctl_wait_s(options, 0);
    for (bool is_done = false; !is_done && clock_now_ms() < until_ms;) {
        json_t *statuses[CTL_NODES_MAX] = {0};
        is_done = true;
        for (int i = 0; i < options->node_count; i++)
            is_done &= (statuses[i] = ctl_http_json(options->nodes[i], "/v1/status")) != NULL;
        is_done = is_done && can_lose_server(statuses);
        ctl_statuses_free(statuses);
        ctl_progress("Waiting until the cluster can lose a server", 0, 0, NULL);
        if (!is_done)
            (void)usleep(POLL_US);
    }
}

int ctl_status(const struct ctl_options *options) {
    json_t *statuses[CTL_NODES_MAX], *waiting[CTL_NODES_MAX] = {0};
    if (options->check)
        wait_for_spare_server(options);
    int answered = ctl_statuses_or_waiting(options, statuses, options->json ? NULL : waiting);
    const bool fails_check = options->check && !can_lose_server(statuses);
    if (options->json) {
        bool failed = print_json(options, statuses) || !states_agree(statuses) || fails_check;
        ctl_statuses_free(statuses);
        return failed || answered < options->node_count;
    }
    struct ctl_table table = {0};
    const int columns = 10 + ctl_member_columns(statuses);
    ctl_table_row(&table, columns, "NODE", "ADMIN", "ROLE", "READY", "TERM", "LEADER", "COMMIT",
                  "EXEC", "RANGES", "RESULT HASH", "MEMBER", "ZONE");
    for (int i = 0; i < options->node_count; i++) {
        char hash[20];
        if (!statuses[i]) {
            const char *node =
                json_object_get(waiting[i], "node") ? ctl_text(waiting[i], "node") : "?";
            ctl_table_row(&table, columns, node, options->nodes[i],
                          waiting[i] ? "waiting" : "no answer", "", "", "", "", "", "", "", "", "");
            continue;
        }
        snprintf(hash, sizeof hash, "%.16s", ctl_text(statuses[i], "resultHash"));
        ctl_table_row(&table, columns, ctl_text(statuses[i], "node"), options->nodes[i],
                      ctl_text(statuses[i], "role"), ctl_text(statuses[i], "ready"),
                      ctl_text(statuses[i], "term"), ctl_text(statuses[i], "leader"),
                      ctl_text(statuses[i], "commitSeq"), ctl_text(statuses[i], "execSeq"),
                      ctl_text(statuses[i], "rangeCount"), hash,
                      ctl_member_cell(statuses[i], "role"), ctl_member_cell(statuses[i], "zone"));
    }
    ctl_table_print(&table, stdout);
    ctl_member_print_missing(statuses);
    ctl_level_print(statuses);
    partition_print(statuses);
    ctl_security_mode_print(statuses);
    usage_print(statuses);
    ctl_dump_print_age(statuses);
    for (int i = 0; i < options->node_count; i++) {
        const char *why = statuses[i] ? ctl_text(statuses[i], "notReady") : "";
        if (*why && strcmp(why, "-") != 0)
            printf("node %s is not ready: %s\n", ctl_text(statuses[i], "node"), why);
        if (waiting[i]) {
            char text[1024];
            const char *message = json_string_value(json_object_get(waiting[i], "message"));
            snprintf(text, sizeof text, "%s", message ? message : "?");
            printf("%s is waiting: %s\n", options->nodes[i], text_clean_string(text));
        }
        ctl_alarms_print(statuses[i]);
        sentences_print(statuses[i], "notes", "NOTE");
        fetches_print(statuses[i]);
    }
    ctl_statuses_free(waiting);
    readers_print(statuses);
    ctl_task_long(options, statuses);
    bool agree = states_agree(statuses);
    if (!agree)
        printf("WARNING: nodes with the same exec_seq have different result hashes\n");
    if (answered)
        risks_print(statuses);
    ctl_statuses_free(statuses);
    return answered == options->node_count && agree && !fails_check ? 0 : 1;
}

/* ---- leader ---- */

static const json_t *leader_of(json_t *statuses[CTL_NODES_MAX], int *ret_place) {
    for (int i = 0; i < CTL_NODES_MAX; i++)
        if (statuses[i] && strcmp(ctl_text(statuses[i], "role"), "leader") == 0) {
            *ret_place = i;
            return statuses[i];
        }
    return NULL;
}

/* "0: 84, 2: 91": round trips to the peers, us. */
static const char *round_trips(const json_t *status, char text[CTL_RTT_BYTES]) {
    size_t place;
    const json_t *peer;
    int length = 0;
    text[0] = '\0';
    json_array_foreach(json_object_get(status, "peers"), place, peer) {
        if (!json_object_get(peer, "delayNs"))
            continue; /* itself */
        if (length < CTL_RTT_BYTES - 32)
            length += snprintf(text + length, (size_t)(CTL_RTT_BYTES - length), "%s%s: %" PRIu64,
                               length ? ", " : "", ctl_text(peer, "node"),
                               ctl_number(peer, "delayNs") / 1000);
    }
    return length ? text : "-";
}

static void leader_table(const struct ctl_options *options, json_t *statuses[CTL_NODES_MAX]) {
    struct ctl_table table = {0};
    const json_t *next = NULL;
    int place;
    ctl_table_row(&table, 9, "NODE", "RING", "ROLE", "TERM", "KEY REVISION", "RTT US", "ETCD US",
                  "TIMEOUT US", "WOULD TRY AFTER US");
    for (int i = 0; i < options->node_count; i++) {
        const json_t *status = statuses[i];
        if (!status)
            continue;
        bool follows = strcmp(ctl_text(status, "role"), "follower") == 0 &&
                       strcmp(ctl_member_cell(status, "role"), "non-voter") != 0;
        if (follows &&
            (!next || ctl_number(status, "takeoverDelayUs") < ctl_number(next, "takeoverDelayUs")))
            next = status;
        char rtt[CTL_RTT_BYTES];
        ctl_table_row(&table, 9, ctl_text(status, "node"), ctl_text(status, "ringPosition"),
                      ctl_text(status, "role"), ctl_text(status, "term"),
                      ctl_text(json_object_get(status, "leaderKey"), "revision"),
                      round_trips(status, rtt),
                      ctl_text(json_object_get(status, "etcd"), "latencyUs"),
                      ctl_text(status, "electionTimeoutUs"), ctl_text(status, "takeoverDelayUs"));
    }
    ctl_table_print(&table, stdout);
    const json_t *leader = leader_of(statuses, &place);
    if (leader)
        printf("leader: node %s, term %s\n", ctl_text(leader, "node"), ctl_text(leader, "term"));
    else
        printf("leader: none of these nodes\n");
    const char *zone =
        ctl_text(json_object_get(leader ? leader : next, "membership"), "preferredZone");
    if (*zone)
        printf("preferred zone: %s\n", zone);
    if (next)
        printf("next to try: node %s, after %s us without a leader\n", ctl_text(next, "node"),
               ctl_text(next, "takeoverDelayUs"));
}

int ctl_leader(const struct ctl_options *options) {
    json_t *statuses[CTL_NODES_MAX];
    if (options->handover || options->to_node != UINT64_MAX || options->prefer_zone ||
        options->any_zone)
        return ctl_leader_change(options);
    int answered = ctl_statuses(options, statuses), failed = 0;
    if (options->json)
        failed = print_json(options, statuses);
    else
        leader_table(options, statuses);
    ctl_statuses_free(statuses);
    return failed || !answered;
}

/* ---- ranges ---- */

int ctl_ranges(const struct ctl_options *options) {
    json_t *statuses[CTL_NODES_MAX];
    int answered = ctl_statuses(options, statuses), failed = 0;
    if (options->json) {
        failed = print_json(options, statuses);
    } else {
        struct ctl_table table = {0};
        ctl_table_row(&table, 6, "NODE", "RANGE", "OWNER", "RECEIVED", "COMMITTED", "EXECUTED");
        for (int i = 0; i < options->node_count; i++) {
            size_t place;
            const json_t *range;
            json_array_foreach(json_object_get(statuses[i], "ranges"), place, range) {
                char owner[24];
                snprintf(owner, sizeof owner, "%016" PRIx64, ctl_number(range, "owner"));
                ctl_table_row(&table, 6, ctl_text(statuses[i], "node"), ctl_text(range, "range"),
                              owner, ctl_text(range, "received"), ctl_text(range, "committed"),
                              ctl_text(range, "executed"));
            }
        }
        ctl_table_print(&table, stdout);
        for (int i = 0; i < options->node_count; i++) {
            uint64_t shown = json_array_size(json_object_get(statuses[i], "ranges"));
            if (shown < ctl_number(statuses[i], "rangeCount"))
                printf("node %s: %" PRIu64 " of %s ranges shown\n", ctl_text(statuses[i], "node"),
                       shown, ctl_text(statuses[i], "rangeCount"));
        }
    }
    ctl_statuses_free(statuses);
    return failed || !answered;
}
