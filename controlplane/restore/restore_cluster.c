#include "controlplane/restore/restore_cluster.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/files.h"
#include "controlplane/arbiter/arbiter_embedded.h"
#include "controlplane/loss.h"
#include "dataplane/journal/journal.h"
#include "maroon/error.h"
#include "proto/levels.h"
#include "proto/minmax.h"

#define MARK "restore.unfinished"
#define PATH_BYTES 600

static int wrong(char *text, int error, const char *path, const char *what) {
    snprintf(text, DUMP_TEXT_BYTES, "%.200s: %s", path, what);
    return error;
}

/* ---- plan ---- */

static void plan_continuation(const struct restore_look *look, const struct restore_state *state,
                              struct restore_plan *plan) {
    uint64_t newest_term = 0;
    for (uint32_t i = 0; i < state->history.manifest_count; i++)
        newest_term = max_of(newest_term, state->history.manifests[i].head.term);
    plan->term_base =
        max_of(max_of(look->term_base, look->latest_term), max_of(newest_term, state->term));
    plan->genesis.restored = (struct arbiter_restored){.seq = state->seq,
                                                       .term = state->term,
                                                       .cluster_id = state->any->cluster_id,
                                                       .epoch_hash = state->epoch_hash,
                                                       .state_hash = state->state_hash,
                                                       .origin = state->any->head.origin};
}

static void plan_identity(struct restore_plan *plan) {
    plan->genesis_hash = arbiter_genesis_hash(&plan->genesis);
    plan->configuration_id = arbiter_configuration_id(&plan->genesis);
}

/* The nodes step to this level by themselves, as those of a new cluster do. */
static uint32_t restored_level(const struct restore_state *state) {
    return max_of(runtime_level(state->runtime), (uint32_t)LEVEL_SERVED_MIN);
}

/* For a state of another cluster than the one that the genesis was made for. */
static void adopt_state(const struct restore_state *state, struct arbiter_genesis *genesis) {
    const struct snapshot_sizes *sizes = &state->any->head.sizes;
    struct wire_setting_fact partition;
    genesis->limits =
        (struct control_limits){.results_kept = sizes->results_kept,
                                .ranges_max = sizes->ranges_max,
                                .ranges_retired_max = sizes->retired_max,
                                .state_bytes = sizes->state_bytes,
                                .idempotency_keys = sizes->idempotency_slots,
                                .idempotency_bytes = sizes->idempotency_bytes,
                                .idempotency_span_s = sizes->idempotency_span_us / 1000000,
                                .max_transaction_bytes = sizes->max_transaction_bytes};
    genesis->protocol_version = restored_level(state);
    runtime_setting_fact(state->runtime, WIRE_SETTING_PARTITION, &partition);
    memset(genesis->initial_settings, 0, sizeof genesis->initial_settings);
    genesis->initial_settings[wire_setting_index(WIRE_SETTING_PARTITION)] = partition.value;
}

/* As a node would draw it: above all that etcd has seen. */
static uint64_t new_incarnation(const struct restore_look *look, const struct restore_plan *plan) {
    return look->etcd ? plan->term_base + look->revision + 1 : 1;
}

void restore_cluster_plan(const struct control_config *config, const struct restore_look *look,
                          const struct restore_state *state, struct restore_plan *ret_plan) {
    struct restore_plan *plan = ret_plan;
    memset(plan, 0, sizeof *plan);
    arbiter_make_genesis(&(struct arbiter_setup){.config = config}, &plan->genesis);
    adopt_state(state, &plan->genesis);
    plan_continuation(look, state, plan);
    for (uint32_t i = 0; i < config->node_count; i++)
        plan->genesis.incarnations[i] = new_incarnation(look, plan);
    plan_identity(plan);
}

void restore_cluster_plan_in_place(const struct control_config *config,
                                   const struct restore_look *look,
                                   const struct restore_state *state,
                                   const struct wire_members *members,
                                   struct restore_plan *ret_plan) {
    const struct arbiter_member *nodes = config->loss->nodes;
    struct restore_plan *plan = ret_plan;
    struct arbiter_genesis *genesis = &plan->genesis;
    *plan =
        (struct restore_plan){.genesis = look->genesis, .is_in_place = true, .members = *members};
    if (!look->genesis.cluster_id) {
        struct control_config with_keys = *config;
        control_derive_keys(&with_keys);
        arbiter_make_genesis(&(struct arbiter_setup){.config = &with_keys}, genesis);
    }
    if (look->genesis.cluster_id != state->any->cluster_id)
        adopt_state(state, genesis);
    genesis->cluster_id = plan->members.cluster_id = arbiter_random();
    randombytes_buf(&genesis->digest_key, sizeof genesis->digest_key);
    plan_continuation(look, state, plan);

    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        genesis->incarnations[i] = plan->members.incarnations[i] =
            wire_nodes_have(config->loss->empty_nodes, i) ? new_incarnation(look, plan)
                                                          : nodes[i].incarnation;
        plan->registered[i] = nodes[i].mod_revision;
    }
    genesis->protocol_version = max_of(genesis->protocol_version, restored_level(state));
    plan_identity(plan);
}

/* ---- a data directory ---- */

int restore_cluster_directory_check(const char *dir, char *text) {
    char mark[PATH_BYTES];
    DIR *list = opendir(dir);
    if (!list)
        return errno == ENOENT ? 0 : wrong(text, MRN_ERR_IO, dir, strerror(errno));
    bool empty = true;
    for (struct dirent *entry; (entry = readdir(list));)
        empty &= strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
                 strcmp(entry->d_name, "lost+found") == 0; /* it may be a mount point */
    closedir(list);
    snprintf(mark, sizeof mark, "%.500s/" MARK, dir);
    if (!empty && access(mark, F_OK))
        return wrong(text, MRN_ERR_EXISTS, dir,
                     "is not empty: a restore makes a node's directory; name another one");
    return 0;
}

static int make_mark(const char *dir, char *text) {
    char path[PATH_BYTES];
    if (mkdir(dir, 0700) && errno != EEXIST)
        return wrong(text, MRN_ERR_IO, dir, strerror(errno));
    snprintf(path, sizeof path, "%.500s/" MARK, dir);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return wrong(text, MRN_ERR_IO, path, strerror(errno));
    close(fd);
    return 0;
}

int restore_cluster_directory_done(const char *dir, char *text) {
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "%.500s/" MARK, dir);
    return unlink(path) ? wrong(text, MRN_ERR_IO, path, strerror(errno)) : 0;
}

int restore_cluster_snapshot(const char *dir, uint64_t seq, struct runtime *runtime, char *text) {
    char folder[PATH_BYTES], half[PATH_BYTES + 32], whole[PATH_BYTES + 32];
    snprintf(folder, sizeof folder, "%.500s/snapshots", dir);
    snprintf(half, sizeof half, "%s/snapshot.new", folder);
    snprintf(whole, sizeof whole, "%s/snapshot-%016" PRIx64, folder, seq);
    if (mkdir(folder, 0700) && errno != EEXIST)
        return wrong(text, MRN_ERR_IO, folder, strerror(errno));
    int error = restore_state_save(runtime, half, text);
    if (!error && (rename(half, whole) || files_sync(folder)))
        return wrong(text, MRN_ERR_IO, whole, strerror(errno));
    return error;
}

/* An empty journal: with it the node's number is the one that genesis lists. */
int restore_cluster_journal(const struct arbiter_genesis *genesis, const char *dir,
                            uint64_t segment_bytes, char *text) {
    char path[PATH_BYTES], words[JOURNAL_TEXT_BYTES];
    struct journal *journal;
    snprintf(path, sizeof path, "%.500s/journal", dir);
    struct journal_config config = {
        .directory = path,
        .identity = {.incarnation = arbiter_random() | 1,
                     .configuration_id = arbiter_configuration_id(genesis)},
        .create = 1,
        .segment_bytes = segment_bytes,
    };
    memcpy(config.identity.cluster_id, &genesis->cluster_id, sizeof genesis->cluster_id);
    int error = journal_open(&config, NULL, NULL, &journal, words);
    if (!error)
        error = journal_close(journal);
    if (error)
        snprintf(text, DUMP_TEXT_BYTES, "%.300s", words);
    return error;
}

/* What a killed restore left is of another cluster, which was not founded. */
static int remove_half(const char *dir, char *text) {
    static const char *const folders[] = {"journal", "snapshots", "snapshots/" KEY_FILE_FOLDER};
    char path[PATH_BYTES];
    for (int i = 0; i < 3; i++) {
        snprintf(path, sizeof path, "%.500s/%s", dir, folders[i]);
        DIR *list = opendir(path);
        if (!list)
            continue;
        for (struct dirent *entry; (entry = readdir(list));)
            if (entry->d_name[0] != '.' && strcmp(entry->d_name, KEY_FILE_FOLDER) != 0 &&
                unlinkat(dirfd(list), entry->d_name, 0)) {
                closedir(list);
                return wrong(text, MRN_ERR_IO, path, strerror(errno));
            }
        closedir(list);
    }
    return 0;
}

int restore_cluster_directory(const struct restore_plan *plan, uint32_t index, const char *dir,
                              uint64_t segment_bytes, struct runtime *runtime, bool etcd,
                              char *text) {
    int error = restore_cluster_directory_check(dir, text);
    if (!error)
        error = make_mark(dir, text);
    if (!error)
        error = remove_half(dir, text);
    if (!error)
        error = restore_cluster_snapshot(dir, plan->genesis.restored.seq, runtime, text);
    if (!error)
        error = restore_cluster_journal(&plan->genesis, dir, segment_bytes, text);
    if (error)
        return error;
    if (etcd)
        error = arbiter_store_save(dir, plan->genesis.incarnations[index], arbiter_random());
    else
        error = arbiter_embedded_found(dir, &plan->genesis, plan->term_base);
    return error ? wrong(text, error, dir, mrn_error_text(error)) : 0;
}

/* ---- etcd ---- */

struct etcd_talk {
    struct loop *loop;
    struct http_client *http;
    struct etcd *etcd;
    bool done;
    struct restore_look *look;
    struct etcd_answer answer; /* its pointers are not valid any more */
    struct arbiter_member member;
    bool genesis_is_ours;
    const char *genesis_text;
};

static void talk_close(struct etcd_talk *talk) {
    if (talk->etcd)
        etcd_destroy(talk->etcd);
    http_client_destroy(talk->http);
    loop_destroy(talk->loop);
}

static int talk_open(struct etcd_talk *talk, const struct control_config *config, char *text) {
    struct etcd_config etcd = config->etcd;
    etcd.backoff_max_ms = 500;
    *talk = (struct etcd_talk){0};
    talk->loop = loop_create();
    talk->http = talk->loop ? http_client_create(talk->loop) : NULL;
    talk->etcd = talk->http ? etcd_create(talk->loop, talk->http, &etcd) : NULL;
    if (talk->etcd)
        return 0;
    talk_close(talk);
    return wrong(text, MRN_ERR_INVALID, "etcd-endpoints", "cannot be read");
}

/* Once. */
static void talk(struct etcd_talk *talk, const struct etcd_txn *txn, etcd_done done) {
    talk->done = false;
    talk->answer = (struct etcd_answer){.error = MRN_ERR_NO_MEMORY};
    if (etcd_transaction(talk->etcd, txn, done, talk))
        return;
    while (!talk->done)
        loop_run_once(talk->loop, 50);
}

#define READS 7
#define TRIES 20

static void on_read(void *context, const struct etcd_answer *answer) {
    struct etcd_talk *talk = context;
    struct restore_look *look = talk->look;
    struct epochs_entry latest;
    talk->done = true;
    talk->answer = *answer;
    if (answer->error || answer->response_count != READS)
        return;
    const struct etcd_kv *kvs[READS];
    for (int i = 0; i < READS; i++)
        kvs[i] = answer->responses[i].kv_count ? &answer->responses[i].kvs[0] : NULL;
    *look = (struct restore_look){.etcd = true, .revision = answer->revision};
    look->there = kvs[0] != NULL;
    look->genesis_revision = kvs[0] ? kvs[0]->mod_revision : 0;
    talk->genesis_is_ours =
        kvs[0] && talk->genesis_text && strcmp(kvs[0]->value, talk->genesis_text) == 0;
    look->led = kvs[1] != NULL;
    if (kvs[2] && arbiter_decode_number(kvs[2]->value, "termBase", &look->term_base) == 0)
        look->term_base_revision = kvs[2]->mod_revision;
    if (kvs[3] && arbiter_decode_epoch(kvs[3]->value, &latest) == 0) {
        look->latest_known = true;
        look->latest_seq = latest.seq;
        look->latest_term = latest.term;
    }
    if (kvs[4] && kvs[5])
        (void)arbiter_decode_genesis(kvs[4]->value, kvs[5]->value, &look->genesis);
    if (kvs[6])
        (void)arbiter_decode_number(kvs[6]->value, "next", &look->next_range);
}

static int read_keys(struct etcd_talk *asked, const char *cluster, const char *old,
                     struct restore_look *ret_look, char *text) {
    char keys[READS][ETCD_KEY_MAX + 1];
    snprintf(keys[0], sizeof keys[0], "/maroon/%.63s/genesis", cluster);
    snprintf(keys[1], sizeof keys[1], "/maroon/%.63s/leader", cluster);
    snprintf(keys[2], sizeof keys[2], "/maroon/%.63s/term_base", cluster);
    snprintf(keys[3], sizeof keys[3], "/maroon/%.63s/latest", old);
    snprintf(keys[4], sizeof keys[4], "/maroon/%.63s/genesis", old);
    snprintf(keys[5], sizeof keys[5], "/maroon/%.63s/config", old);
    snprintf(keys[6], sizeof keys[6], "/maroon/%.63s/ranges/next", old);
    struct etcd_operation reads[READS];
    for (int i = 0; i < READS; i++)
        reads[i] = (struct etcd_operation){.kind = ETCD_OP_RANGE, .key = keys[i]};
    const struct etcd_txn txn = {.success = reads, .success_count = READS};
    asked->look = ret_look;
    for (int i = 0; i < TRIES; i++) {
        if (i)
            usleep(200000);
        talk(asked, &txn, on_read);
        if (!asked->answer.error)
            return 0;
    }
    snprintf(text, DUMP_TEXT_BYTES, "etcd does not answer: %.150s",
             mrn_error_text(asked->answer.error));
    return MRN_ERR_UNAVAILABLE;
}

static int read_embedded(const struct control_config *config, struct restore_look *look,
                         char *text) {
    struct embedded_state state;
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "%.500s/" ARBITER_EMBEDDED_FILE, config->data_dir);
    if (access(path, F_OK) && errno == ENOENT) /* the node is empty */
        return 0;
    const int error = arbiter_embedded_read(&(struct arbiter_setup){.config = config},
                                            ARBITER_EMBEDDED_FILE, &state);
    if (error)
        return wrong(text, error, ARBITER_EMBEDDED_FILE, mrn_error_text(error));
    look->genesis = state.genesis;
    look->term_base = state.revision;
    look->next_range = state.next_range;
    free(state.ranges);
    return 0;
}

int restore_cluster_look(const struct control_config *config, const char *old,
                         struct restore_look *ret_look, char *text) {
    struct etcd_talk asked;
    *ret_look = (struct restore_look){0};
    if (config->arbiter != CONTROL_ARBITER_ETCD)
        return *config->data_dir ? read_embedded(config, ret_look, text) : 0;
    int error = talk_open(&asked, config, text);
    if (error)
        return error;
    error = read_keys(&asked, config->cluster, old, ret_look, text);
    talk_close(&asked);
    return error;
}

static void on_member(void *context, const struct etcd_answer *answer) {
    struct etcd_talk *asked = context;
    asked->done = true;
    asked->answer = *answer;
    asked->member = (struct arbiter_member){0};
    if (!answer->error && answer->response_count == 1 && answer->responses[0].kv_count == 1)
        (void)arbiter_decode_member(answer->responses[0].kvs[0].value, &asked->member);
}

int restore_cluster_signer(const struct control_config *config, uint32_t index,
                           uint8_t ret_key[CONTROL_KEY_BYTES], char *text) {
    static const uint8_t none[CONTROL_KEY_BYTES];
    struct etcd_talk asked;
    char key[ETCD_KEY_MAX + 1];
    int error = talk_open(&asked, config, text);
    if (error)
        return error;
    snprintf(key, sizeof key, "/maroon/%.63s/nodes/%u", config->cluster, index);
    const struct etcd_operation read = {.kind = ETCD_OP_RANGE, .key = key};
    const struct etcd_txn txn = {.success = &read, .success_count = 1};
    talk(&asked, &txn, on_member);
    talk_close(&asked);
    if (asked.answer.error)
        return wrong(text, MRN_ERR_UNAVAILABLE, "etcd", mrn_error_text(asked.answer.error));
    if (memcmp(asked.member.dump_key, none, sizeof none) == 0)
        return wrong(text, MRN_ERR_NOT_FOUND, key, "no key for dumps is registered");
    memcpy(ret_key, asked.member.dump_key, CONTROL_KEY_BYTES);
    return 0;
}

static void on_written(void *context, const struct etcd_answer *answer) {
    struct etcd_talk *asked = context;
    asked->done = true;
    asked->answer = *answer;
}

#define CHANGES_MAX 24

struct change {
    const char *cluster;
    char keys[2 * CHANGES_MAX][ETCD_KEY_MAX + 1];
    uint32_t key_count;
    struct etcd_compare compares[CHANGES_MAX];
    struct etcd_operation operations[CHANGES_MAX];
    struct etcd_txn txn;
};

static const char *add_key(struct change *change, const char *name) {
    char *key = change->keys[change->key_count++];
    snprintf(key, ETCD_KEY_MAX + 1, "/maroon/%.63s/%.63s", change->cluster, name);
    return key;
}

/* Revision 0 stands for an absent key. */
static void expect(struct change *change, const char *name, uint64_t revision) {
    change->compares[change->txn.compare_count++] =
        (struct etcd_compare){ETCD_MOD, add_key(change, name), revision};
}

/* A NULL value deletes the key, or all keys under a name that ends with a slash. */
static void set(struct change *change, const char *name, const char *value) {
    struct etcd_operation *operation = &change->operations[change->txn.success_count++];
    *operation = (struct etcd_operation){
        .kind = value ? ETCD_OP_PUT : ETCD_OP_DELETE, .key = add_key(change, name), .value = value};
    if (name[strlen(name) - 1] != '/')
        return;
    char *end = change->keys[change->key_count++];
    etcd_prefix_end(operation->key, end);
    operation->range_end = end;
}

enum { GENESIS, CONFIG, TERM_BASE, MEMBERS, TEXTS };

static void make_change(const struct restore_look *look, const struct restore_plan *plan,
                        char *const texts[TEXTS], struct change *change) {
    static const char *const gone[] = {"ranges/", "range-leases/", "history/", "dump/", "latest"};
    change->txn = (struct etcd_txn){.compares = change->compares, .success = change->operations};
    expect(change, "genesis", look->genesis_revision);
    expect(change, "term_base", look->term_base_revision);
    set(change, "genesis", texts[GENESIS]);
    set(change, "config", texts[CONFIG]);
    set(change, "term_base", texts[TERM_BASE]);
    set(change, "members", plan->members.generation ? texts[MEMBERS] : NULL);
    for (size_t i = 0; i < sizeof gone / sizeof *gone; i++)
        set(change, gone[i], NULL);
    if (!plan->is_in_place) {
        expect(change, "leader", 0);
        set(change, "nodes/", NULL);
        set(change, "leader-zone", NULL);
        return;
    }

    set(change, "leader", NULL);
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        char name[16];
        snprintf(name, sizeof name, "nodes/%u", i);
        if (plan->registered[i])
            expect(change, name, plan->registered[i]);
    }
}

static int write_and_look(struct etcd_talk *asked, const struct restore_plan *plan,
                          const struct change *change, char *text) {
    struct restore_look now;
    for (int i = 0; i < TRIES; i++) {
        talk(asked, &change->txn, on_written);
        bool refused = !asked->answer.error && !asked->answer.succeeded;
        if (!asked->answer.error && asked->answer.succeeded)
            return 0;
        int error = read_keys(asked, change->cluster, change->cluster, &now, text);
        if (error)
            return error;
        if (asked->genesis_is_ours) /* the answer was lost */
            return 0;
        if (refused)
            return wrong(text, MRN_ERR_EXISTS, change->cluster,
                         plan->is_in_place ? "a node has restarted meanwhile"
                         : now.led         ? "this cluster has a leader: stop its nodes first"
                                           : "somebody else changed this cluster's keys meanwhile");
    }
    return wrong(text, MRN_ERR_UNAVAILABLE, "etcd", "does not take the new cluster's keys");
}

int restore_cluster_found(const struct control_config *config, const struct restore_look *look,
                          const struct restore_plan *plan, char *text) {
    struct etcd_talk asked;
    struct change change = {.cluster = config->cluster};
    if (!look->etcd && !plan->is_in_place)
        return 0; /* the directory holds it */
    if (!look->etcd) {
        int error = arbiter_embedded_found(config->data_dir, &plan->genesis, plan->term_base);
        return error ? wrong(text, error, ARBITER_EMBEDDED_FILE, mrn_error_text(error)) : 0;
    }
    int error = talk_open(&asked, config, text);
    if (error)
        return error;
    char *texts[TEXTS] = {[GENESIS] = arbiter_encode_genesis(&plan->genesis),
                          [CONFIG] = arbiter_encode_config(&plan->genesis),
                          [TERM_BASE] = arbiter_encode_number("termBase", plan->term_base),
                          [MEMBERS] = arbiter_encode_members(&plan->members)};
    asked.genesis_text = texts[GENESIS];
    make_change(look, plan, texts, &change);
    error = texts[GENESIS] && texts[CONFIG] && texts[TERM_BASE] && texts[MEMBERS]
                ? write_and_look(&asked, plan, &change, text)
                : wrong(text, MRN_ERR_NO_MEMORY, "restore", "no memory");
    for (int i = 0; i < TEXTS; i++)
        free(texts[i]);
    talk_close(&asked);
    return error;
}
