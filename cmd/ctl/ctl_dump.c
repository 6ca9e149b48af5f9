/* dump list|verify|fetch|prune|now, bootstrap: reads a store without a cluster. The store is named
 * by the keys --store-url and so on, as for a node. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "controlplane/dump/dump_history.h"
#include "controlplane/dump/dump_show.h"
#include "controlplane/from_config.h"
#include "controlplane/restore/restore_cluster.h"
#include "controlplane/store/from_config.h"
#include "ctl/ctl.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_progress.h"
#include "maroon/error.h"

#define LIST_BATCH 32
#define PAGE_BYTES 4096

int ctl_dump_failed(const struct dump_command *c, const char *what, int error) {
    fprintf(stderr, "maroonctl: %s: %s%s%s\n", what, mrn_error_text(error), *c->text ? ": " : "",
            c->text);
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

/* etcd learns of a dump after the store does, so the store may have a later one of the same cluster. */
static void prefer_later(struct dump_command *c, uint64_t cluster_id, char path[DUMP_NAME_MAX],
                         uint64_t *seq) {
    char latest[DUMP_NAME_MAX];
    uint64_t latest_seq;
    struct dump_manifest manifest;
    if (dump_latest(&c->store, latest, &latest_seq, c->text) || latest_seq <= *seq ||
        dump_manifest_get(&c->store, &c->key, latest, &manifest, c->text))
        return;
    if (manifest.cluster_id == cluster_id) {
        snprintf(path, DUMP_NAME_MAX, "%s", latest);
        *seq = latest_seq;
    }
    dump_manifest_free(&manifest);
}

/* Finds the newest dump that is not above c->options->epoch. */
static int choose(struct dump_command *c, char ret_path[DUMP_NAME_MAX], uint64_t *ret_seq) {
    struct dump_listed *list = NULL;
    uint32_t count = 0;
    if (c->options->epoch == UINT64_MAX) {
        struct dump_manifest manifest;
        if (!named_by_etcd(c, ret_path, ret_seq) && ret_path[0] &&
            !dump_manifest_get(&c->store, &c->key, ret_path, &manifest, c->text)) {
            prefer_later(c, manifest.cluster_id, ret_path, ret_seq);
            dump_manifest_free(&manifest);
            return 0;
        }
        int error = dump_latest(&c->store, ret_path, ret_seq, c->text);
        if (error != MRN_ERR_NOT_FOUND)
            return error;
    }
    /* Also without a pointer: a manifest is written when all it names is stored. */
    int error = dump_list(&c->store, &list, &count, c->text);
    if (error)
        return error;
    error = MRN_ERR_NOT_FOUND;
    snprintf(c->text, sizeof c->text, "the store holds no dump%s",
             c->options->epoch == UINT64_MAX ? "" : " of this epoch or an earlier one");
    for (uint32_t i = 0; i < count; i++)
        if (list[i].seq <= c->options->epoch) {
            snprintf(ret_path, DUMP_NAME_MAX, "%s", list[i].path);
            *ret_seq = list[i].seq;
            error = 0;
        }
    free(list);
    return error;
}

/* ---- commands ---- */

static void hex(const struct wire_hash *hash, char ret_text[65]) {
    dump_name_text(hash, ret_text);
}

/* Up to LIST_BATCH manifests at once: a list of many dumps waits for the store now and then, not
 * for each of them. */
static int get_batch(struct dump_command *c, const struct dump_listed *listed, uint32_t count,
                     struct dump_got *got) {
    const char *names[LIST_BATCH];
    uint64_t most[LIST_BATCH];
    for (uint32_t i = 0; i < count; i++) {
        got[i] = (struct dump_got){0};
        names[i] = listed[i].path;
        most[i] = DUMP_MANIFEST_MAX_BYTES;
    }
    int error = dump_store_get_many(&c->store, names, most, count, got);
    snprintf(c->text, sizeof c->text, "%s", c->store.text);
    /* One that is missing or damaged concerns its own line only. */
    return error == MRN_ERR_NOT_FOUND || error == MRN_ERR_CORRUPT ? 0 : error;
}

static void list_row(const struct dump_listed *listed, const struct dump_manifest *m,
                     struct ctl_table *table, json_t *array) {
    char cells[6][40], hash[65] = "-", when[32];
    time_t at_s = (time_t)(listed->modified_ms / 1000);
    hex(&m->tail.state_hash, hash);
    strftime(when, sizeof when, "%FT%TZ", gmtime(&at_s));
    snprintf(cells[0], 40, "%" PRIu64, m->head.seq);
    snprintf(cells[1], 40, "%" PRIu64, m->head.term);
    snprintf(cells[2], 40, "%u", m->node);
    snprintf(cells[3], 40, "%" PRIu64, m->tail.page_count);
    snprintf(cells[4], 40, "%u", m->chunk_count);
    snprintf(cells[5], 40, m->stretch_count ? "%" PRIu64 : "gap",
             m->stretch_count ? m->head.seq - m->stretches[0].first_seq + 1 : 0);
    json_array_append_new(array, json_pack("{s:s, s:s, s:i, s:s, s:s, s:s, s:s, s:s}", "seq",
                                           cells[0], "term", cells[1], "node", (int)m->node,
                                           "pages", cells[3], "epochsSince", cells[5], "writtenAt",
                                           when, "manifest", listed->path, "stateHash", hash));
    hash[16] = '\0';
    ctl_table_row(table, 8, cells[0], cells[1], cells[2], cells[3], cells[4], cells[5], when, hash);
}

/* Rows of one batch. Returns how many could not be read: each of them is said. */
static uint32_t list_batch(struct dump_command *c, const struct dump_listed *listed, uint32_t count,
                           struct dump_got *got, struct ctl_table *table, json_t *array) {
    uint32_t bad = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct dump_manifest m;
        int error = got[i].error;
        if (error)
            snprintf(c->text, sizeof c->text, "%s", mrn_error_text(error));
        else
            error = dump_manifest_take(&c->key, listed[i].path, &got[i].bytes, &m, c->text);
        dump_bytes_free(&got[i].bytes);
        if (error) {
            fprintf(stderr, "maroonctl: %s: %s\n", listed[i].path, c->text);
            bad++;
            continue;
        }
        list_row(&listed[i], &m, table, array);
        dump_manifest_free(&m);
    }
    return bad;
}

static int list(struct dump_command *c) {
    struct dump_listed *all = NULL;
    struct dump_got got[LIST_BATCH];
    struct ctl_table table = {0};
    uint32_t count = 0, bad = 0;
    json_t *array = json_array();
    int error = dump_list(&c->store, &all, &count, c->text);
    ctl_table_row(&table, 8, "EPOCH", "TERM", "NODE", "PAGES", "CHUNKS", "EPOCHS SINCE", "WRITTEN",
                  "STATE HASH");
    for (uint32_t at = 0; !error && at < count; at += LIST_BATCH) {
        uint32_t some = count - at < LIST_BATCH ? count - at : LIST_BATCH;
        error = get_batch(c, all + at, some, got);
        for (uint32_t i = 0; error && i < some; i++)
            dump_bytes_free(&got[i].bytes);
        if (!error)
            bad += list_batch(c, all + at, some, got, &table, array);
    }
    free(all);
    if (c->options->config->json == CONFIG_ON) {
        json_dumpf(array, stdout, JSON_INDENT(2));
        printf("\n");
    } else if (!error) {
        ctl_table_print(&table, stdout);
    }
    json_decref(array);
    return error ? ctl_dump_failed(c, "dump list", error) : bad > 0;
}

/* To `file`, or "" to check only. */
static int read_dump(struct dump_command *c, const char *path, const char *file,
                     struct dump_manifest *ret_manifest) {
    struct dump_show show = {.terminal = isatty(STDERR_FILENO), .since_ns = ctl_now_ns()};
    int error = dump_read(&c->store, &c->key, path, file, ctl_tell, &show, ret_manifest, c->text);
    ctl_progress_end();
    if (!error)
        printf("epoch %" PRIu64 ": %" PRIu64 " pages %s in %.2f s\n", ret_manifest->head.seq,
               ret_manifest->tail.page_count, *file ? "fetched and checked" : "checked",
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

static enum verdict verify_one(struct dump_command *c, const char *path) {
    struct dump_manifest manifest = {0};
    int error = read_dump(c, path, "", &manifest);
    if (!error) {
        ctl_progress("Checking the epochs", 0, 0, NULL);
        error = dump_history_verify(&c->store, &c->key, &manifest, c->text);
    }
    if (error) {
        dump_manifest_free(&manifest);
        (void)ctl_dump_failed(c, "dump verify", error);
        return DAMAGED;
    }
    if (manifest.stretch_count)
        printf("epochs %" PRIu64 " to %" PRIu64 ": every epoch and body checked, one chain\n",
               manifest.stretches[0].first_seq, manifest.head.seq);
    else
        printf("no epochs: this dump contains only the state\n");
    char hash[65], signer[65];
    hex(&manifest.tail.state_hash, hash);
    hex((const struct wire_hash *)manifest.public_key, signer);
    printf("sound: cluster %s, id %" PRIx64 ", state hash %s, signed by %s\n", manifest.cluster,
           manifest.cluster_id, hash, signer);
    error = compare_signer(c, &manifest);
    dump_manifest_free(&manifest);
    if (error)
        (void)ctl_dump_failed(c, "dump verify", error);
    return error ? SIGNER_UNKNOWN : VERIFIED;
}

/* Each dump by itself: one that is damaged is said, and the next one is looked at. */
static int verify_all(struct dump_command *c) {
    struct dump_listed *all = NULL;
    uint32_t count = 0, bad = 0;
    int error = dump_list(&c->store, &all, &count, c->text);
    if (error)
        return ctl_dump_failed(c, "dump verify", error);
    if (!count) {
        free(all);
        snprintf(c->text, sizeof c->text, "the store holds no dump");
        return ctl_dump_failed(c, "dump verify", MRN_ERR_NOT_FOUND);
    }
    for (uint32_t i = 0; i < count; i++) {
        const enum verdict verdict = verify_one(c, all[i].path);
        if (verdict != VERIFIED) {
            printf("%s: %s\n", verdict == DAMAGED ? "damaged" : "intact, but its signer is unknown",
                   all[i].path);
            bad++;
        }
    }
    free(all);
    printf("%u of %u dumps are sound\n", count - bad, count);
    return bad > 0;
}

static int verify(struct dump_command *c) {
    char path[DUMP_NAME_MAX];
    uint64_t seq;
    if (c->options->all)
        return verify_all(c);
    int error = choose(c, path, &seq);
    return error ? ctl_dump_failed(c, "dump verify", error) : verify_one(c, path) != VERIFIED;
}

static int fetch(struct dump_command *c) {
    char path[DUMP_NAME_MAX];
    uint64_t seq;
    struct dump_manifest manifest = {0};
    if (!*c->options->words[2]) {
        fprintf(stderr, "maroonctl: dump fetch: the file name is empty\n");
        return 2;
    }
    int error = choose(c, path, &seq);
    if (!error)
        error = read_dump(c, path, c->options->words[2], &manifest);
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
    char path[DUMP_NAME_MAX], dir[512], half[600], whole[600], store[600];
    uint64_t seq;
    struct dump_manifest manifest = {0};
    snprintf(store, sizeof store, "%.480s/journal/store", data_dir);
    if (access(store, F_OK) == 0) {
        snprintf(
            c->text, sizeof c->text,
            "%.200s already has a journal, which the node would start from; use an empty directory",
            data_dir);
        return ctl_dump_failed(c, "bootstrap", MRN_ERR_EXISTS);
    }
    int error = choose(c, path, &seq);
    if (error)
        return ctl_dump_failed(c, "bootstrap", error);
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
    error = read_dump(c, path, half, &manifest);
    dump_manifest_free(&manifest);
    if (!error && rename(half, whole))
        return bootstrap_file_failed(c, "rename", half);
    if (error)
        return ctl_dump_failed(c, "bootstrap", error);
    printf("%s: start the node; it fetches the rest from its peers\n", whole);
    return 0;
}

static int prune(struct dump_command *c) {
    struct dump_pruned pruned = {0};
    if (c->options->keep == UINT64_MAX || c->options->keep == 0 || c->options->keep > UINT32_MAX) {
        fprintf(stderr, "maroonctl: dump prune needs --keep N, where N is at least 1\n");
        return 2;
    }
    char named[DUMP_NAME_MAX];
    uint64_t seq;
    int error = named_by_etcd(c, named, &seq);
    if (!error)
        error = dump_prune(&c->store, &c->key, 0, (uint32_t)c->options->keep, c->options->grace_s,
                           named, &pruned, c->text);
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
    if (config->dump_key_file[0] && dump_key_load(config->dump_key_file, &c->key, c->text)) {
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
    if (options->from_node || options->from_dir)
        return ctl_restore_from_source(options);
    return with_store(options, ctl_restore);
}
