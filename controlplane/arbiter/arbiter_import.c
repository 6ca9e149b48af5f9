#include "controlplane/arbiter/arbiter_import.h"

#include <assert.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/files.h"
#include "common/log.h"
#include "common/mirrored_file.h"
#include "controlplane/arbiter/arbiter_embedded.h"
#include "controlplane/arbiter/arbiter_etcd.h"
#include "maroon/error.h"

#define IMPORTING_FILE "embedded.importing.json"
#define WAIT_MS 200
#define FAILURES_PER_WARNING 100
#define RANGE_KEYS_MAX 3 /* the record, the lease and the owner */

enum prefix_content {
    PREFIX_EMPTY,
    PREFIX_OURS,   /* an earlier attempt of this import wrote it */
    PREFIX_COPY,   /* our cluster, imported from another state of the directory */
    PREFIX_FOREIGN /* another cluster, or what is left of one */
};

struct import {
    const struct arbiter_setup *setup;
    const struct control_config *config;
    int directory_fd;
    struct embedded_state state;
    struct etcd *etcd;
    char prefix[ETCD_KEY_MAX / 2];
    uint32_t failures;

    /* The outcome of the last request. */
    bool answered, succeeded;
    int error;
    char message[ETCD_MESSAGE_MAX];

    /* The result of the last inspection. */
    enum prefix_content content;
    uint64_t genesis_revision; /* 0: absent */

    /* The next transaction. It owns the values. */
    struct etcd_operation puts[ETCD_OPERATIONS_MAX];
    char keys[ETCD_OPERATIONS_MAX][ETCD_KEY_MAX + 1];
    char *values[ETCD_OPERATIONS_MAX];
    uint32_t put_count;
};

static int refuse(const struct control_config *config, const char *why, const char *fix) {
    mrn_log_error("arbiter_import_refused", "dir=%s prefix=/maroon/%s/ why=\"%s\" do=\"%s\"",
                  mrn_log_quote(config->data_dir), config->cluster, why, fix);
    return MRN_ERR_MISMATCH;
}

/* Without `durability`, a single node defaults to memory mode. */
static int refuse_memory_mode(const struct control_config *config) {
    return refuse(config,
                  "arbiter-import needs durability = disk, because a node in memory mode loses its "
                  "state when it restarts",
                  "set durability = disk if the node ran with it; otherwise restore a dump into a "
                  "cluster on etcd");
}

/* ---- requests ---- */

static void on_answer(void *context, const struct etcd_answer *answer) {
    struct import *import = context;
    import->answered = true;
    import->succeeded = answer->succeeded;
    import->error = answer->error;
    memcpy(import->message, answer->message, sizeof import->message);
}

static int run_loop(const struct import *import) {
    const volatile bool *interrupted = import->config->interrupted;
    loop_run_once(import->setup->loop, WAIT_MS);
    return interrupted && *interrupted ? MRN_ERR_CLOSED : 0;
}

/* Waits for the request that was just sent. If it fails, this pauses and returns MRN_ERR_AGAIN. */
static int await(struct import *import) {
    int error = 0;
    for (import->answered = false; !error && !import->answered;)
        error = run_loop(import);
    if (error || !import->error)
        return error;
    if (import->failures++ % FAILURES_PER_WARNING == 0)
        mrn_log_warning("etcd_unavailable", "doing=import error=%s message=%s",
                        mrn_error_name(import->error), mrn_log_quote(import->message));
    uint64_t pause_ms = WAIT_MS + etcd_retry_delay_ms(import->etcd);
    uint64_t until_ns = loop_now_ns(import->setup->loop) + pause_ms * 1000000;
    while (!error && loop_now_ns(import->setup->loop) < until_ns)
        error = run_loop(import);
    return error ? error : MRN_ERR_AGAIN;
}

/* ---- inspecting the prefix ---- */

enum { READ_ANY, READ_GENESIS, READ_TERM_BASE, READ_NODES, READ_COUNT };

static bool has_number(const struct etcd_response *response, const char *name, uint64_t expected) {
    uint64_t number;
    return response->kv_count && !arbiter_decode_number(response->kvs[0].value, name, &number) &&
           number == expected;
}

/* Every run of the embedded arbiter raises its revision, so term_base identifies the imported state. */
static enum prefix_content classify(const struct embedded_state *state,
                                    const struct etcd_response *responses) {
    if (!responses[READ_ANY].kv_count)
        return PREFIX_EMPTY;
    if (!has_number(&responses[READ_GENESIS], "clusterId", state->genesis.cluster_id))
        return PREFIX_FOREIGN;
    bool same_state = has_number(&responses[READ_TERM_BASE], "termBase", state->revision);
    return same_state && !responses[READ_NODES].kv_count ? PREFIX_OURS : PREFIX_COPY;
}

static void on_inspected(void *context, const struct etcd_answer *answer) {
    struct import *import = context;
    on_answer(import, answer);
    if (!import->error && answer->response_count != READ_COUNT)
        import->error = MRN_ERR_MALFORMED;
    if (import->error)
        return;
    const struct etcd_response *genesis = &answer->responses[READ_GENESIS];
    import->genesis_revision = genesis->kv_count ? genesis->kvs[0].mod_revision : 0;
    import->content = classify(&import->state, answer->responses);
}

static int inspect_prefix(struct import *import) {
    static const char *const names[READ_COUNT] = {"", "genesis", "term_base", "nodes/"};
    char keys[READ_COUNT][ETCD_KEY_MAX + 1], ends[READ_COUNT][ETCD_KEY_MAX + 1];
    struct etcd_operation reads[READ_COUNT];
    for (int i = 0; i < READ_COUNT; i++) {
        bool is_prefix = i == READ_ANY || i == READ_NODES;
        snprintf(keys[i], sizeof keys[i], "%s%s", import->prefix, names[i]);
        etcd_prefix_end(keys[i], ends[i]);
        reads[i] = (struct etcd_operation){.kind = ETCD_OP_RANGE,
                                           .key = keys[i],
                                           .range_end = is_prefix ? ends[i] : NULL,
                                           .limit = 1};
    }
    struct etcd_txn txn = {.success = reads, .success_count = READ_COUNT};
    int error = MRN_ERR_AGAIN;
    while (error == MRN_ERR_AGAIN) {
        error = etcd_transaction(import->etcd, &txn, on_inspected, import);
        if (!error)
            error = await(import);
    }
    return error;
}

static int check_prefix(struct import *import) {
    int error = inspect_prefix(import);
    if (error)
        return error;
    switch (import->content) {
    case PREFIX_EMPTY:
    case PREFIX_OURS: break;
    case PREFIX_COPY:
        return refuse(import->config,
                      "this cluster was already imported from another copy of the directory",
                      "start the node on the directory that was imported; this one may be stale");
    case PREFIX_FOREIGN:
        return refuse(import->config, "the prefix in etcd holds the keys of another cluster",
                      "use another etcd, or delete the prefix if that cluster no longer exists");
    }
    return 0;
}

/* ---- writing the keys ---- */

/* Takes `value`, which is NULL if memory ran out. */
__attribute__((format(printf, 4, 5))) static void add_put(struct import *import, char *value,
                                                          uint64_t lease, const char *format, ...) {
    assert(import->put_count < ETCD_OPERATIONS_MAX);
    uint32_t i = import->put_count++;
    char name[ETCD_KEY_MAX / 2];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(name, sizeof name, format, arguments);
    va_end(arguments);
    snprintf(import->keys[i], sizeof import->keys[i], "%s%s", import->prefix, name);
    import->values[i] = value;
    import->puts[i] = (struct etcd_operation){
        .kind = ETCD_OP_PUT, .key = import->keys[i], .value = value, .lease = lease};
}

static void discard_puts(struct import *import) {
    while (import->put_count)
        free(import->values[--import->put_count]);
}

/* Returns MRN_ERR_AGAIN if the request failed, or the prefix has changed since it was inspected. */
static int commit_puts(struct import *import) {
    char keys[1 + WIRE_NODES_MAX][ETCD_KEY_MAX + 1];
    struct etcd_compare compares[1 + WIRE_NODES_MAX];
    snprintf(keys[0], sizeof keys[0], "%sgenesis", import->prefix);
    compares[0] = (struct etcd_compare){ETCD_MOD, keys[0], import->genesis_revision};
    for (int i = 1; i <= WIRE_NODES_MAX; i++) {
        snprintf(keys[i], sizeof keys[i], "%snodes/%d", import->prefix, i - 1);
        compares[i] = (struct etcd_compare){ETCD_CREATE, keys[i], 0};
    }
    struct etcd_txn txn = {.compares = compares,
                           .compare_count = 1 + WIRE_NODES_MAX,
                           .success = import->puts,
                           .success_count = import->put_count};
    int error = 0;
    for (uint32_t i = 0; i < import->put_count; i++)
        error = import->values[i] ? error : MRN_ERR_NO_MEMORY;
    if (!error)
        error = etcd_transaction(import->etcd, &txn, on_answer, import);
    discard_puts(import);
    if (!error)
        error = await(import);
    return error || import->succeeded ? error : MRN_ERR_AGAIN;
}

static int write_genesis(struct import *import) {
    const struct embedded_state *state = &import->state;
    add_put(import, arbiter_encode_genesis(&state->genesis), 0, "genesis");
    add_put(import, arbiter_encode_config(&state->genesis), 0, "config");
    add_put(import, arbiter_encode_number("termBase", state->revision), 0, "term_base");
    add_put(import, arbiter_encode_number("next", state->next_range), 0, "ranges/next");
    return commit_puts(import);
}

/* An open range gets a new lease, so that its gateway has as long to renew it as after any restart. */
static int add_range(struct import *import, const struct embedded_range *range) {
    struct arbiter_range record = range->record;
    if (range->pinned && !record.asker) /* etcd recognizes a pinned range by its asker */
        record.asker = record.owner;
    add_put(import, arbiter_encode_range(&record), 0, "ranges/%" PRIu64, range->number);
    if (record.sealed)
        return 0;
    uint64_t lease = arbiter_etcd_draw_lease();
    uint32_t ttl_s = import->config->range_ttl_s ? import->config->range_ttl_s : 10;
    add_put(import, arbiter_encode_number("owner", record.owner), lease, "range-leases/%" PRIu64,
            range->number);
    if (!range->pinned)
        add_put(import, arbiter_encode_number("range", range->number), lease,
                "range-owners/%016" PRIx64 "-%016" PRIx64, record.owner, record.nonce);
    int error = etcd_lease_grant(import->etcd, lease, ttl_s, 0, on_answer, import);
    return error ? error : await(import);
}

static int write_ranges(struct import *import) {
    const struct embedded_state *state = &import->state;
    int error = 0;
    for (uint32_t i = 0; !error && i < state->range_count; i++) {
        error = add_range(import, &state->ranges[i]);
        bool is_full = import->put_count + RANGE_KEYS_MAX > ETCD_OPERATIONS_MAX;
        if (!error && (is_full || i + 1 == state->range_count))
            error = commit_puts(import);
    }
    discard_puts(import);
    return error;
}

/* Continues from the last inspection, and inspects the prefix again after every failure. */
static int write_keys(struct import *import) {
    for (;;) {
        bool is_claimed = import->content == PREFIX_OURS;
        int error = is_claimed ? write_ranges(import) : write_genesis(import);
        if (error ? error != MRN_ERR_AGAIN : is_claimed)
            return error;
        error = check_prefix(import);
        if (error)
            return error;
    }
}

/* ---- the data directory ---- */

static bool has_file(const struct control_config *config, const char *name) {
    char path[MAILBOX_PATH_MAX + 32];
    snprintf(path, sizeof path, "%s/%s", config->data_dir, name);
    return access(path, F_OK) == 0;
}

/* The sync is repeated when an import resumes, because the crash may have come just before it. */
static int mark_importing(const struct import *import, bool resumes) {
    int fd = import->directory_fd;
    if ((!resumes && renameat(fd, ARBITER_EMBEDDED_FILE, fd, IMPORTING_FILE)) || fsync(fd))
        return files_failed(import->config->data_dir, "rename " ARBITER_EMBEDDED_FILE);
    mrn_log_info("arbiter_import_started", "cluster_id=%016" PRIx64 " resumes=%d",
                 import->state.genesis.cluster_id, resumes);
    return 0;
}

static bool has_incarnation(const struct import *import) {
    uint64_t incarnation, token;
    return !arbiter_store_load(import->config->data_dir, &incarnation, &token) &&
           token == import->state.store_token;
}

static int copy_to_etcd(struct import *import, bool resumes) {
    const struct embedded_state *state = &import->state;
    int error = arbiter_embedded_check(import->setup, state);
    if (!error)
        error = check_prefix(import);
    if (!error)
        error = mark_importing(import, resumes);
    if (!error)
        error = write_keys(import);
    return error ? error
                 : arbiter_store_save(import->config->data_dir, state->genesis.incarnations[0],
                                      state->store_token);
}

static int import_directory(struct import *import, bool resumes) {
    const struct embedded_state *state = &import->state;
    int error = arbiter_embedded_read(
        import->setup, resumes ? IMPORTING_FILE : ARBITER_EMBEDDED_FILE, &import->state);
    if (error)
        return error;
    error = resumes && has_incarnation(import)
                ? arbiter_check_genesis(import->setup, &state->genesis)
                : copy_to_etcd(import, resumes);
    if (!error)
        error = arbiter_store_sign(import->config);
    if (error)
        return error;
    (void)unlinkat(import->directory_fd, ARBITER_EMBEDDED_FILE MIRRORED_FILE_SUFFIX, 0);
    if (unlinkat(import->directory_fd, IMPORTING_FILE, 0) || fsync(import->directory_fd))
        return files_failed(import->config->data_dir, "remove " IMPORTING_FILE);
    mrn_log_info("arbiter_imported",
                 "cluster_id=%016" PRIx64 " term_base=%" PRIu64 " ranges=%" PRIu32,
                 state->genesis.cluster_id, state->revision, state->range_count);
    return 0;
}

/* A node without data may join a cluster with the flag still set. It must not create one: gateways would
 * be served from an empty database, only because a volume is not mounted. */
static int check_cluster_exists(struct import *import) {
    int error = inspect_prefix(import);
    if (error || import->genesis_revision)
        return error;
    if (!import->config->durable)
        return refuse_memory_mode(import->config);
    return refuse(import->config,
                  "the directory has no " ARBITER_EMBEDDED_FILE ", and etcd has no such cluster",
                  "check data-dir and its volume; to create a new cluster, start without "
                  "--arbiter-import");
}

/* ---- deciding what to do ---- */

static int run(const struct arbiter_setup *setup, bool has_state, bool resumes) {
    const struct control_config *config = setup->config;
    struct import *import = calloc(1, sizeof *import);
    if (!import)
        return MRN_ERR_NO_MEMORY;
    import->setup = setup;
    import->config = config;
    snprintf(import->prefix, sizeof import->prefix, "/maroon/%s/", config->cluster);
    import->etcd = etcd_create(setup->loop, setup->http, &config->etcd);
    import->directory_fd = open(config->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error;
    if (import->directory_fd < 0)
        error = files_failed(config->data_dir, "open");
    else if (!import->etcd)
        error = refuse(config, "etcd-endpoints is malformed",
                       "list the endpoints as http://HOST:PORT, separated by commas");
    else
        error = has_state ? import_directory(import, resumes) : check_cluster_exists(import);
    if (import->directory_fd >= 0)
        close(import->directory_fd);
    etcd_destroy(import->etcd);
    free(import->state.ranges);
    free(import);
    return error;
}

int arbiter_import(const struct arbiter_setup *setup) {
    const struct control_config *config = setup->config;
    bool is_requested = config->arbiter_import && config->arbiter == CONTROL_ARBITER_ETCD;
    bool resumes = has_file(config, IMPORTING_FILE);
    if (resumes && !is_requested)
        return refuse(config, "the import of this directory into etcd was interrupted",
                      "start the node with --etcd-endpoints and --arbiter-import to finish it");
    bool has_state = resumes || has_file(config, ARBITER_EMBEDDED_FILE);
    if (!is_requested || (!has_state && has_file(config, "incarnation")))
        return 0;
    if (has_state && !config->durable)
        return refuse_memory_mode(config);
    if (has_state && config->node_index != 0)
        return refuse(config, "a single node has index 0, but index is set to another value",
                      "start with --index 0");
    return run(setup, has_state, resumes);
}
