/* dump list|verify|fetch|prune|now, bootstrap: reads a store without a cluster. The store is named
 * by the keys --store-url and so on, as for a node. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "controlplane/dump/dump_expire.h"
#include "controlplane/dump/dump_keys.h"
#include "controlplane/dump/dump_show.h"
#include "controlplane/dump/dump_time.h"
#include "controlplane/dump/dump_verify.h"
#include "controlplane/from_config.h"
#include "controlplane/restore/restore_cluster.h"
#include "controlplane/store/from_config.h"
#include "ctl/ctl.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_restore.h"
#include "ctl/ctl_state.h"
#include "maroon/error.h"
#include "runtime/snapshot/key_names.h"

#define PAGE_BYTES 4096

int ctl_dump_failed(const struct dump_command *c, const char *what, int error) {
    fprintf(stderr, "maroonctl: %s: %s\n", what, *c->text ? c->text : mrn_error_text(error));
    return 1;
}

/* ---- progress ---- */

uint64_t ctl_now_ns(void) {
    return clock_read_ns(CLOCK_MONOTONIC);
}

void ctl_tell(void *context, const struct dump_progress *done) {
    struct dump_show *show = context;
    char text[DUMP_SHOW_BYTES];
    if (show->terminal)
        ctl_progress("Reading the dump", done->pages_done * PAGE_BYTES, done->pages * PAGE_BYTES,
                     "bytes");
    else if (dump_show(show, ctl_now_ns(), done, text))
        fprintf(stderr, "progress %s\n", text);
}

/* ---- which dump ---- */

/* Which dump etcd names, if it is asked; "" in ret_path when it names none. */
static int named_by_etcd(struct dump_command *c, char ret_path[DUMP_NAME_MAX], uint64_t *ret_seq) {
    char pointer[1024];
    ret_path[0] = '\0';
    int error = ctl_etcd_read(c->options->config, "dump/latest", pointer, sizeof pointer);
    if (!error)
        error = dump_pointer_read(pointer, strlen(pointer), ret_path, ret_seq, c->text);
    else if (error != MRN_ERR_NOT_FOUND)
        snprintf(c->text, sizeof c->text, "cannot read the latest dump's name from etcd");
    return error == MRN_ERR_NOT_FOUND ? 0 : error;
}

uint64_t ctl_dump_cluster_id(const struct dump_command *c) {
    return c->options->cluster_id == UINT64_MAX ? 0 : c->options->cluster_id;
}

/* The cluster that --cluster-id or etcd names, or 0. */
static uint64_t named_cluster(struct dump_command *c) {
    char path[DUMP_NAME_MAX];
    struct dump_manifest manifest = {0};
    uint64_t seq, cluster_id = ctl_dump_cluster_id(c);
    if (!cluster_id && !named_by_etcd(c, path, &seq) && path[0] &&
        !dump_manifest_get(&c->store, &c->key, path, &manifest, c->text))
        cluster_id = manifest.cluster_id;
    dump_manifest_free(&manifest);
    return cluster_id;
}

/* Reads the manifest of the newest dump that is not above c->options->epoch. */
static int choose(struct dump_command *c, struct dump_manifest *ret_manifest) {
    struct dump_listed *list = NULL;
    uint32_t count = 0;
    uint64_t cluster_id = named_cluster(c);
    int error = dump_catalog_of(&c->store, &cluster_id, &list, &count, c->text);
    bool found = false;
    while (!error && !found && count-- > 0) {
        if (list[count].seq > c->options->epoch)
            continue;
        error = dump_manifest_get(&c->store, &c->key, list[count].path, ret_manifest, c->text);
        found = !error && (!cluster_id || ret_manifest->cluster_id == cluster_id);
        if (!error && !found)
            dump_manifest_free(ret_manifest);
    }
    free(list);
    if (error || found)
        return error;
    snprintf(c->text, sizeof c->text, "the store holds no dump%s",
             c->options->epoch == UINT64_MAX ? "" : " of this epoch or an earlier one");
    return MRN_ERR_NOT_FOUND;
}

/* ---- commands ---- */

static void hex(const struct wire_hash *hash, char ret_text[65]) {
    dump_name_text(hash, ret_text);
}

struct listing {
    struct dump_command *c;
    struct ctl_table table;
    json_t *array;
    uint32_t bad;
};

static int list_row(void *context, const struct dump_listed *listed, int error,
                    struct dump_manifest *m) {
    struct listing *listing = context;
    if (error) {
        fprintf(stderr, "maroonctl: %s: %s\n", listed->path, listing->c->text);
        listing->bad++;
        return 0;
    }

    char cells[7][40], hash[65] = "-", when[32], time[DUMP_TIME_BYTES];
    time_t at_s = (time_t)(listed->modified_ms / 1000);
    const bool is_gap = !m->stretch_count && (!m->number || m->previous_seq < m->head.seq);
    if (!m->is_log_only)
        hex(&m->tail.state_hash, hash);
    strftime(when, sizeof when, "%FT%TZ", gmtime(&at_s));
    (void)dump_time_text(m->head.logical_time_us, time);
    snprintf(cells[0], 40, "%" PRIu64, m->head.seq);
    snprintf(cells[1], 40, "%" PRIu64, m->head.term);
    snprintf(cells[2], 40, "%u", m->node);
    snprintf(cells[3], 40, "%" PRIu64, m->tail.page_count);
    snprintf(cells[4], 40, "%u", m->chunk_count);
    snprintf(cells[5], 40, is_gap ? "gap" : "%" PRIu64,
             m->stretch_count ? m->head.seq - m->stretches[0].first_seq + 1 : 0);
    snprintf(cells[6], 40, "%016" PRIx64, m->cluster_id);
    json_array_append_new(listing->array,
                          json_pack("{ss ss si ss ss ss ss ss sb ss ss}", "seq", cells[0], "term",
                                    cells[1], "node", (int)m->node, "pages", cells[3],
                                    "epochsSince", cells[5], "writtenAt", when, "manifest",
                                    listed->path, "stateHash", hash, "base", !m->is_log_only,
                                    "clusterId", cells[6], "time", time));
    hash[16] = '\0';
    ctl_table_row(&listing->table, 10, cells[0], cells[1], cells[2], cells[3], cells[4], cells[5],
                  when, hash, cells[6], time);
    dump_manifest_free(m);
    return 0;
}

static int list(struct dump_command *c) {
    struct dump_listed *all = NULL;
    struct listing listing = {.c = c, .array = json_array()};
    uint32_t count = 0;
    int error = dump_list(&c->store, &all, &count, c->text);
    ctl_table_row(&listing.table, 10, "EPOCH", "TERM", "NODE", "PAGES", "CHUNKS", "EPOCHS SINCE",
                  "WRITTEN", "STATE HASH", "CLUSTER ID", "TIME OF EPOCH");
    if (!error)
        error = dump_catalog_read(&c->store, &c->key, all, count, list_row, &listing, c->text);
    free(all);
    if (c->options->config->json == CONFIG_ON) {
        json_dumpf(listing.array, stdout, JSON_INDENT(2));
        printf("\n");
    } else if (!error) {
        ctl_table_print(&listing.table, stdout);
    }
    json_decref(listing.array);
    return error ? ctl_dump_failed(c, "dump list", error) : listing.bad > 0;
}

static void count_epoch(void *context, uint64_t seq) {
    (void)context;
    ctl_progress("Replaying", seq, 0, "epochs");
}

/* The base stays beside `file` until this succeeds, so that another attempt can resume its download. */
static int replay_dump(struct dump_command *c, const struct dump_manifest *manifest,
                       const char *file, struct dump_show *show) {
    const struct restore_hooks hooks = {
        .progress = ctl_tell, .executed = count_epoch, .context = show};
    const uint64_t seq = manifest->head.seq;
    struct restore_state state;
    char base[PATH_MAX];
    uint64_t end;
    snprintf(base, sizeof base, "%s.base", file);
    int error = restore_state_open_until(&state, &c->store, &c->key, manifest->cluster_id, seq, seq,
                                         &end, c->text);
    if (!error)
        error = restore_state_run(&state, seq, base, &hooks, c->text);
    if (!error)
        error = restore_state_save(state.runtime, file, c->text);
    if (!error)
        (void)unlink(base);
    restore_state_close(&state);
    return error;
}

static int read_dump(struct dump_command *c, const struct dump_manifest *manifest,
                     const char *file) {
    struct dump_show show = {.terminal = isatty(STDERR_FILENO), .since_ns = ctl_now_ns()};
    struct stat status;
    int error = manifest->is_log_only ? replay_dump(c, manifest, file, &show)
                                      : dump_read(&c->store, &c->key, manifest->path, file,
                                                  ctl_tell, &show, NULL, c->text);
    char keys[KEY_FILE_PATH_BYTES];
    snapshot_key_directory(file, keys);
    if (!error)
        error = dump_keys_fetch_all(&c->store, &c->key, manifest, keys, ctl_state_show_key_files,
                                    c->text);
    ctl_progress_end();
    if (!error && stat(file, &status) == 0)
        printf("epoch %" PRIu64 ": %" PRIu64 " pages fetched and checked in %.2f s\n",
               manifest->head.seq,
               ((uint64_t)status.st_size - snapshot_stream_bytes(0)) / SNAPSHOT_RECORD_BYTES,
               (double)(ctl_now_ns() - show.since_ns) / 1e9);
    return error;
}

/* With etcd at hand: is it the key of the node that the manifest names? */
static int compare_signer(struct dump_command *c, const struct dump_manifest *manifest) {
    static struct control_config config;
    uint8_t key[CONTROL_KEY_BYTES];
    control_cluster_from_config(c->options->config, &config);
    if (config.arbiter != CONTROL_ARBITER_ETCD)
        return 0;
    int error = restore_cluster_signer(&config, manifest->node, key, c->text);
    if (!error && memcmp(key, manifest->public_key, sizeof key) != 0) {
        snprintf(c->text, sizeof c->text,
                 "node %u of cluster %s registered another key for its dumps: the dump was written "
                 "by another node, or before this one lost its disk",
                 manifest->node, config.cluster);
        error = MRN_ERR_DENIED;
    }
    if (!error)
        printf("the signing key matches node %u of cluster %s in etcd\n", manifest->node,
               config.cluster);
    return error;
}

enum verdict { VERIFIED, DAMAGED, SIGNER_UNKNOWN };

struct verifying {
    struct dump_command *c;
    struct dump_verify verify;
    uint32_t bad;
};

static enum verdict verify_one(struct verifying *v, const struct dump_manifest *manifest) {
    struct dump_command *c = v->c;
    struct dump_verify *verify = &v->verify;
    struct dump_show show = {.terminal = isatty(STDERR_FILENO), .since_ns = ctl_now_ns()};
    verify->context = &show;
    int error = dump_verify(verify, manifest, c->text);
    verify->context = NULL;
    ctl_progress_end();
    if (error) {
        (void)ctl_dump_failed(c, "dump verify", error);
        return DAMAGED;
    }

    char base[48] = "", hash[65], signer[65];
    if (manifest->is_log_only)
        snprintf(base, sizeof base, " of the base of epoch %" PRIu64, verify->base_seq);
    printf("epoch %" PRIu64 ": %" PRIu64 " pages%s checked in %.2f s\n", manifest->head.seq,
           verify->base_pages, base, (double)(ctl_now_ns() - show.since_ns) / 1e9);
    if (verify->first_seq <= verify->seq)
        printf("epochs %" PRIu64 " to %" PRIu64 ": every epoch and body checked, one chain\n",
               verify->first_seq, verify->seq);
    else
        printf("no epochs: this dump contains only the state\n");
    hex(manifest->is_log_only ? &manifest->head.result_hash : &manifest->tail.state_hash, hash);
    hex((const struct wire_hash *)manifest->public_key, signer);
    printf("sound: cluster %s, id %016" PRIx64 ", %s hash %s, signed by %s\n", manifest->cluster,
           manifest->cluster_id, manifest->is_log_only ? "result" : "state", hash, signer);
    error = compare_signer(c, manifest);
    if (error)
        (void)ctl_dump_failed(c, "dump verify", error);
    return error ? SIGNER_UNKNOWN : VERIFIED;
}

/* Each dump by itself: one that is damaged is said, and the next one is looked at. */
static int verify_listed(void *context, const struct dump_listed *listed, int error,
                         struct dump_manifest *manifest) {
    struct verifying *v = context;
    if (error)
        (void)ctl_dump_failed(v->c, "dump verify", error);
    const enum verdict verdict = error ? DAMAGED : verify_one(v, manifest);
    if (verdict != VERIFIED)
        printf("%s: %s\n", verdict == DAMAGED ? "damaged" : "intact, but its signer is unknown",
               listed->path);
    v->bad += verdict != VERIFIED;
    dump_manifest_free(manifest);
    return 0;
}

static int verify_all(struct verifying *v) {
    struct dump_command *c = v->c;
    struct dump_listed *all = NULL;
    uint32_t count = 0;
    int error = dump_list(&c->store, &all, &count, c->text);
    if (!error)
        error = dump_catalog_read(&c->store, &c->key, all, count, verify_listed, v, c->text);
    free(all);
    if (!error && !count) {
        snprintf(c->text, sizeof c->text, "the store holds no dump");
        error = MRN_ERR_NOT_FOUND;
    }
    if (error)
        return ctl_dump_failed(c, "dump verify", error);
    printf("%u of %u dumps are sound\n", count - v->bad, count);
    return v->bad > 0;
}

static int verify(struct dump_command *c) {
    struct verifying v = {.c = c, .verify = {.store = &c->store, .key = &c->key, .tell = ctl_tell}};
    struct dump_manifest manifest = {0};
    if (c->options->all)
        return verify_all(&v);
    int error = choose(c, &manifest);
    int status =
        error ? ctl_dump_failed(c, "dump verify", error) : verify_one(&v, &manifest) != VERIFIED;
    dump_manifest_free(&manifest);
    return status;
}

static int fetch(struct dump_command *c) {
    struct dump_manifest manifest = {0};
    if (!*c->options->words[2]) {
        fprintf(stderr, "maroonctl: dump fetch: the file name is empty\n");
        return 2;
    }
    int error = choose(c, &manifest);
    if (!error)
        error = read_dump(c, &manifest, c->options->words[2]);
    dump_manifest_free(&manifest);
    return error ? ctl_dump_failed(c, "dump fetch", error) : 0;
}

static int bootstrap_file_failed(struct dump_command *c, const char *action, const char *path) {
    snprintf(c->text, sizeof c->text, "cannot %s %.250s: %s", action, path, strerror(errno));
    return ctl_dump_failed(c, "bootstrap", MRN_ERR_IO);
}

/* What a node finds there at its start it builds on; what came after, and whether it may vote, it
 * learns from its peers (protocol.md §7). */
static int bootstrap(struct dump_command *c) {
    const char *data_dir = c->options->words[1];
    char dir[512], half[600], whole[600], store[600];
    static struct dump_manifest manifest;
    snprintf(store, sizeof store, "%.480s/journal/store", data_dir);
    if (access(store, F_OK) == 0) {
        snprintf(
            c->text, sizeof c->text,
            "%.200s already has a journal, which the node would start from; use an empty directory",
            data_dir);
        return ctl_dump_failed(c, "bootstrap", MRN_ERR_EXISTS);
    }
    int error = choose(c, &manifest);
    if (error)
        return ctl_dump_failed(c, "bootstrap", error);
    const uint64_t seq = manifest.head.seq;
    snprintf(dir, sizeof dir, "%.480s/snapshots", data_dir);
    if (mkdir(data_dir, 0700) && errno != EEXIST)
        return bootstrap_file_failed(c, "create", data_dir);
    if (mkdir(dir, 0700) && errno != EEXIST)
        return bootstrap_file_failed(c, "create", dir);
    /* The name tells which dump: a try after kill -9 takes up the pages that are there. */
    snprintf(half, sizeof half, "%s/fetch-%016" PRIx64, dir, seq);
    snprintf(whole, sizeof whole, "%s/snapshot-%016" PRIx64, dir, seq);
    if (access(whole, F_OK) == 0) {
        printf("epoch %" PRIu64 " is already downloaded\n", seq);
        return 0;
    }
    error = read_dump(c, &manifest, half);
    dump_manifest_free(&manifest);
    if (!error && rename(half, whole))
        return bootstrap_file_failed(c, "rename", half);
    if (error)
        return ctl_dump_failed(c, "bootstrap", error);
    printf("%s: start the node; it fetches the rest from its peers\n", whole);
    return 0;
}

/* dump_expire reads only paths, so it would not notice that the key is another store's. */
static int check_key(struct dump_command *c) {
    struct dump_manifest newest = {0};
    const int error = choose(c, &newest);
    dump_manifest_free(&newest);
    return dump_is_damage(error) ? 0 : error;
}

static int prune(struct dump_command *c) {
    struct dump_pruned pruned = {0};
    if (c->options->keep == UINT64_MAX || c->options->keep == 0 || c->options->keep > UINT32_MAX) {
        fprintf(stderr, "maroonctl: dump prune needs --keep N, where N is at least 1\n");
        return 2;
    }
    /* Without etcd's answer, the newest cluster in the store might be the wrong one. */
    char named[DUMP_NAME_MAX];
    uint64_t seq;
    int error = named_by_etcd(c, named, &seq);
    if (!error)
        error = check_key(c);
    if (!error)
        error = dump_expire(&c->store, named_cluster(c), (uint32_t)c->options->keep,
                            c->options->grace_s, &pruned, c->text);
    if (error)
        return ctl_dump_failed(c, "dump prune", error);
    printf("removed %u dumps, %u objects, %" PRIu64
           " bytes; kept %u unused objects that are younger than --grace-s\n",
           pruned.manifests, pruned.objects, pruned.bytes, pruned.young);
    return 0;
}

int ctl_dump_open(struct dump_command *c, const struct ctl_options *o) {
    static struct object_store_config store;
    const struct config *config = o->config;
    *c = (struct dump_command){.options = o};
    if (!store_from_config(config, &store)) {
        fprintf(stderr, "maroonctl: no object store is configured; pass --store-url "
                        "s3://BUCKET/PREFIX or dir:/PATH\n");
        return 2;
    }
    if (dump_key_load(config->dump_key_file, &c->key, c->text)) {
        fprintf(stderr, "maroonctl: %s\n", c->text);
        return 2;
    }
    int error = dump_store_open(&c->store, &store, NULL);
    if (error) {
        fprintf(stderr, "maroonctl: %s\n", c->store.text);
        return 2;
    }
    return 0;
}

static int with_store(const struct ctl_options *o, int (*run)(struct dump_command *command)) {
    struct dump_command c;
    int status = ctl_dump_open(&c, o);
    if (status)
        return status;
    status = run(&c);
    dump_store_close(&c.store);
    return status;
}

int ctl_dump_list(const struct ctl_options *options) {
    return with_store(options, list);
}

int ctl_dump_verify(const struct ctl_options *options) {
    return with_store(options, verify);
}

int ctl_dump_fetch(const struct ctl_options *options) {
    return with_store(options, fetch);
}

int ctl_dump_cat(const struct ctl_options *options) {
    return with_store(options, ctl_cat);
}

int ctl_dump_prune(const struct ctl_options *options) {
    return with_store(options, prune);
}

int ctl_dump_bootstrap(const struct ctl_options *options) {
    return with_store(options, bootstrap);
}

int ctl_dump_restore(const struct ctl_options *options) {
    if (options->word_count == 1)
        return ctl_restore_in_place(options);
    if (options->from_node || options->from_dir)
        return ctl_restore_from_source(options);
    return with_store(options, ctl_restore);
}
