#include "controlplane/dump/dump_retention.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "common/words.h"
#include "controlplane/dump/dump_verify.h"
#include "maroon/error.h"

#define TICK_MS 500
#define SECOND_NS UINT64_C(1000000000)
#define DAY_S 86400
#define RETRY_S 600
#define GRACE_S DAY_S /* a dump that is being written may need unreferenced objects of this age */
#define OVERDUE_INTERVALS 10 /* the last of seven nodes waits for seven */
#define OVERDUE_SLACK_S 600

/* ---- the prune's thread ---- */

static int verify(struct dump_store *store, const struct dump_key *key, const char *path,
                  char *text) {
    struct dump_verify verify = {.store = store, .key = key};
    struct dump_manifest manifest = {0};
    int error = dump_manifest_get(store, key, path, &manifest, text);
    if (!error)
        error = dump_verify(&verify, &manifest, text);
    dump_manifest_free(&manifest);
    return error;
}

/* Dumps read back only a few older objects each, so they may not have noticed the damage. */
static void drop_base(struct dump_store *store, const char *cluster, uint64_t cluster_id) {
    struct dump_writer writer = {.store = store, .cluster_id = cluster_id};
    struct dump_pointer pointer;
    char ignored[DUMP_TEXT_BYTES];
    snprintf(writer.cluster, sizeof writer.cluster, "%s", cluster);
    if (dump_pointer_load(&writer, &pointer, ignored) == 0)
        (void)dump_pointer_drop_base(&writer, pointer.base, ignored);
}

static int prune_store(struct dump_store *store, const struct dump_key *key, const char *cluster,
                       uint64_t cluster_id, struct dump_prune_job *job) {
    struct dump_listed *list = NULL;
    uint32_t count = 0;
    int error = dump_list(store, &list, &count, job->text);
    for (uint32_t i = 0; !error && i < count; i++) /* a new base may have the same epoch */
        if (list[i].cluster_id == cluster_id)
            memcpy(job->newest, list[i].path, sizeof job->newest);
    free(list);
    if (error || count <= job->keep)
        return error;

    error = verify(store, key, job->newest, job->text);
    if (error == MRN_ERR_CORRUPT || error == MRN_ERR_NOT_FOUND || error == MRN_ERR_DENIED)
        drop_base(store, cluster, cluster_id);
    return error ? error
                 : dump_expire(store, cluster_id, job->keep, GRACE_S, &job->pruned, job->text);
}

static int prune(const struct control_config *config, uint64_t cluster_id,
                 struct dump_prune_job *job) {
    const char *key_file = config->dump_key_file;
    struct dump_key key = {0};
    struct dump_store store;
    int error = dump_key_load(key_file, &key, job->text);
    if (error)
        return error;
    error = dump_store_open(&store, &config->store, &job->stop);
    if (error) {
        snprintf(job->text, sizeof job->text, "%s", store.text);
    } else {
        error = prune_store(&store, &key, config->cluster, cluster_id, job);
        dump_store_close(&store);
    }
    sodium_memzero(&key, sizeof key);
    return error;
}

static void *run_job(void *context) {
    struct dump_retention *retention = context;
    const struct arbiter *arbiter = retention->arbiter;
    retention->job.error =
        prune(arbiter->setup.config, arbiter_genesis(arbiter)->cluster_id, &retention->job);
    atomic_store(&retention->job.done, true);
    return NULL;
}

/* ---- the loop's thread ---- */

static void start_job(struct dump_retention *retention, uint32_t keep) {
    const char *pointer = arbiter_dump(retention->arbiter)->text;
    struct dump_prune_job *job = &retention->job;
    uint64_t seq;
    *job = (struct dump_prune_job){.keep = keep};
    if (dump_pointer_read(pointer, strlen(pointer), job->newest, &seq, job->text))
        return;
    job->running = pthread_create(&job->thread, NULL, run_job, retention) == 0;
}

static void finish_job(struct dump_retention *retention, uint64_t now_ns) {
    struct dump_prune_job *job = &retention->job;
    pthread_join(job->thread, NULL);
    job->running = false;
    retention->pruned_ns = now_ns;
    retention->pruned_dumps += job->pruned.manifests;
    retention->error = job->error;
    words_take(retention->text, sizeof retention->text, job->text, SIZE_MAX);
    if (job->error)
        mrn_log_warning("dumps_not_pruned", "error=%s why=%s", mrn_error_name(job->error),
                        mrn_log_quote(retention->text));
    else if (job->pruned.manifests)
        mrn_log_info("dumps_pruned", "keep=%u dumps=%u objects=%u bytes=%" PRIu64, job->keep,
                     job->pruned.manifests, job->pruned.objects, job->pruned.bytes);
}

static bool is_due(const struct dump_retention *retention, const struct dumper_status *dumps,
                   uint32_t keep, uint64_t now_ns) {
    uint64_t since_s = (now_ns - retention->pruned_ns) / SECOND_NS;
    bool wrote_newest = dumps->dumps && dumps->last_seq == arbiter_dump(retention->arbiter)->seq;
    return (retention->error && since_s >= RETRY_S) ||
           (wrote_newest && (keep != retention->job.keep || since_s >= DAY_S));
}

static void on_tick(void *context) {
    struct dump_retention *retention = context;
    const struct mailbox_status *status = retention->status;
    struct loop *loop = retention->arbiter->setup.loop;
    uint64_t now_ns = loop_now_ns(loop);
    struct dumper_status dumps;
    loop_timer_set(loop, &retention->timer, TICK_MS, on_tick, retention);
    dumper_status(retention->dumper, &dumps);
    if (dumps.latest_seq != retention->latest_seq ||
        mailbox_executing_seq(status) <= dumps.latest_seq)
        retention->current_ns = now_ns;
    retention->latest_seq = dumps.latest_seq;
    if (retention->job.running) {
        if (atomic_load(&retention->job.done))
            finish_job(retention, now_ns);
        return;
    }
    uint32_t keep =
        (uint32_t)atomic_load(&status->settings[wire_setting_index(WIRE_SETTING_DUMP_KEEP)].value);
    if (!keep || dumps.latest_seq + dumps.latest_number <= keep) { /* there are no more dumps */
        retention->error = 0;
        retention->job.keep = 0;
    } else if (!dumps.diverged && is_due(retention, &dumps, keep, now_ns)) {
        start_job(retention, keep);
    }
}

void dump_retention_start(struct dump_retention *retention, const struct arbiter *arbiter,
                          struct dumper *dumper, struct mailbox *mailbox) {
    struct loop *loop = arbiter->setup.loop;
    if (!dumper)
        return;
    *retention = (struct dump_retention){.arbiter = arbiter,
                                         .dumper = dumper,
                                         .status = mailbox_status(mailbox),
                                         .current_ns = loop_now_ns(loop)};
    loop_timer_set(loop, &retention->timer, TICK_MS, on_tick, retention);
}

void dump_retention_stop(struct dump_retention *retention) {
    if (!retention->arbiter)
        return;
    loop_timer_clear(retention->arbiter->setup.loop, &retention->timer);
    atomic_store(&retention->job.stop, true);
    if (retention->job.running)
        pthread_join(retention->job.thread, NULL);
    retention->arbiter = NULL;
}

uint64_t dump_retention_overdue_s(const struct dump_retention *retention, uint64_t now_ns) {
    uint64_t interval_s = retention->arbiter->setup.config->dump_interval_s;
    uint64_t waited_s =
        now_ns > retention->current_ns ? (now_ns - retention->current_ns) / SECOND_NS : 0;
    return interval_s && waited_s > OVERDUE_INTERVALS * interval_s + OVERDUE_SLACK_S ? waited_s : 0;
}
