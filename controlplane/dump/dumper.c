#include "controlplane/dump/dumper.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/words.h"
#include "controlplane/dump/dump_fetch.h"
#include "maroon/application.h"
#include "maroon/error.h"

#define BASE_RETRY_NS (UINT64_C(60) * 1000000000)
#define REPLAY_NS_MAX (UINT64_C(300) * 1000000000) /* a restore executes this much of the log */

struct dumper {
    struct dump_store store;
    struct dump_writer writer;
    struct dump_key key;
    struct dump_signer signer;
    char tmp_dir[480];
    uint64_t configuration_id;
    struct dump_journal journal;
    char base[DUMP_NAME_MAX]; /* the newest one that an append has seen */
    uint64_t base_busy_ns;    /* at that time */
    uint64_t reported_lies;
    pthread_t thread;
    _Atomic bool stop;

    pthread_mutex_t lock; /* of all below */
    pthread_cond_t wake;
    bool peek;
    struct snapshot_chain *chain; /* to dump, or being dumped; NULL: none */
    bool append;                  /* is pending or running */
    struct dump_position position;
    uint64_t busy_ns;
    bool is_behind;
    uint64_t base_failed_ns; /* its error stands until any node stores a base; 0: none has failed */
    char newest_base[DUMP_NAME_MAX];
    uint64_t diverged_seq; /* of a dump that contradicts this node's log; 0: none */
    bool error_of_look;
    bool fetch;
    uint64_t fetch_above;
    char fetch_pointer[DUMPER_POINTER_MAX];
    struct dumper_status status;
};

/* With the lock held; of a look or a dump. A dump's trouble is over when a dump succeeds, here or
 * on another node; a look's with the next look. Says what is new, once. */
static void note_outcome(struct dumper *dumper, bool looked, int error, const char *text) {
    struct dumper_status *status = &dumper->status;
    char words[DUMP_TEXT_BYTES];
    if (error == MRN_ERR_CLOSED)
        return;
    if (error) {
        words_take(words, sizeof words, text, SIZE_MAX);
        bool known = status->error == error && strcmp(status->text, words) == 0;
        status->failures++;
        status->failures_in_a_row++;
        status->failed_ns = clock_read_ns(CLOCK_MONOTONIC);
        status->error = error;
        dumper->error_of_look = looked;
        memcpy(status->text, words, sizeof status->text);
        if (!known)
            mrn_log_warning(looked ? "dump_store" : "not_dumped", "error=%s why=%s",
                            mrn_error_name(error), mrn_log_quote(words));
    } else if (status->error && (!looked || dumper->error_of_look) && !dumper->base_failed_ns) {
        mrn_log_info("dump_store_again", "after=%s", mrn_error_name(status->error));
        status->error = 0;
        status->failures_in_a_row = 0;
        status->text[0] = '\0';
    }
}

/* With the lock held. */
static void see_latest(struct dumper *dumper, uint64_t seq, const char *pointer) {
    struct dumper_status *status = &dumper->status;
    snprintf(status->pointer, sizeof status->pointer, "%s", pointer);
    if (!status->latest_known || seq != status->latest_seq)
        status->latest_change_ns =
            status->latest_known || !seq ? clock_read_ns(CLOCK_MONOTONIC) : 0;
    if (status->latest_known && seq > status->latest_seq)
        note_outcome(dumper, false, 0, "");
    status->latest_known = true;
    status->latest_seq = seq;
    if (dumper->diverged_seq != seq)
        dumper->diverged_seq = 0;
}

/* With the lock held. */
static void see_pointer(struct dumper *dumper, const struct dump_pointer *pointer) {
    struct dumper_status *status = &dumper->status;
    char text[DUMP_POINTER_BYTES] = "";
    if (*pointer->manifest)
        (void)dump_pointer_format(pointer, dumper->writer.cluster, text);
    if (strcmp(pointer->base, dumper->newest_base) > 0) {
        memcpy(dumper->newest_base, pointer->base, sizeof dumper->newest_base);
        dumper->base_failed_ns = 0;
    }
    if (pointer->number != status->latest_number)
        status->latest_write_ns = clock_read_ns(CLOCK_MONOTONIC);
    status->latest_number = pointer->number;
    status->latest_wall_ms = pointer->wall_us / 1000;
    see_latest(dumper, pointer->seq, text);
}

static void look(struct dumper *dumper) {
    char text[DUMP_TEXT_BYTES] = "";
    struct dump_pointer pointer;
    const int error = dump_pointer_find(&dumper->writer, &pointer, text);

    pthread_mutex_lock(&dumper->lock);
    dumper->status.looking = false;
    if (!error)
        see_pointer(dumper, &pointer);
    note_outcome(dumper, true, error, text);
    dumper->status.counters = *object_store_counters(dumper->store.store);
    pthread_mutex_unlock(&dumper->lock);
}

/* With the lock held. */
static void note_report(struct dumper *dumper, const struct dump_report *report, uint64_t took_ms) {
    struct dumper_status *status = &dumper->status;
    status->dumps++;
    status->last_seq = report->seq;
    status->last_duration_ms = took_ms;
    status->last_wall_ms = clock_read_us(CLOCK_REALTIME) / 1000;
    status->last_sent_bytes = report->sent_bytes;
    status->last_checked_bytes = report->checked_bytes;
    status->last_pages = report->pages;
    status->last_epochs = report->epochs;
    status->last_gap = report->gap[0] != '\0';
    mrn_log_info("dumped",
                 "seq=%" PRIu64 " pages=%" PRIu64 " sent_bytes=%" PRIu64 " checked_bytes=%" PRIu64
                 " epochs=%" PRIu64 " ms=%" PRIu64 " manifest=%s%s%s",
                 report->seq, report->pages, report->sent_bytes, report->checked_bytes,
                 report->epochs, took_ms, report->path, report->gap[0] ? " gap=" : "",
                 report->gap[0] ? mrn_log_quote(report->gap) : "");
}

/* With the lock held. An append that ends with AGAIN is only the first half of a dump. */
static void note_dump(struct dumper *dumper, const struct dump_outcome *outcome, int error,
                      uint64_t since_ns, const char *text) {
    struct dumper_status *status = &dumper->status;
    const uint64_t new_lies = dumper->store.lies - dumper->reported_lies;
    status->counters = *object_store_counters(dumper->store.store);
    status->wants_base = outcome->base_reason != NULL;
    if (*outcome->pointer.manifest)
        see_pointer(dumper, &outcome->pointer);
    if (outcome->has_diverged)
        dumper->diverged_seq = outcome->pointer.seq;
    if (outcome->base_reason && !dumper->chain)
        mrn_log_info("dump_base_due", "reason=%s", outcome->base_reason);
    if (error == MRN_ERR_AGAIN)
        return;

    status->last_lie = new_lies > 0;
    status->lies = dumper->reported_lies = dumper->store.lies;
    memcpy(status->lie, dumper->store.lie, sizeof status->lie);
    if (new_lies)
        mrn_log_warning("dump_store_lies", "count=%" PRIu64 " mended=%s what=%s", new_lies,
                        error ? "no" : "yes", mrn_log_quote(dumper->store.lie));
    if (!error)
        note_report(dumper, &outcome->report,
                    (clock_read_ns(CLOCK_MONOTONIC) - since_ns) / 1000000);

    const bool is_overtaken = error == MRN_ERR_EXISTS; /* another node was faster: as good */
    status->overtaken += is_overtaken;
    note_outcome(dumper, false, is_overtaken ? 0 : error, text);
}

static bool wants_append(void *context) {
    struct dumper *dumper = context;
    pthread_mutex_lock(&dumper->lock);
    const bool is_wanted = dumper->append;
    pthread_mutex_unlock(&dumper->lock);
    return is_wanted;
}

static int refuse_if_diverged(struct dumper *dumper, char *text) {
    struct dumper_status status;
    dumper_status(dumper, &status);
    snprintf(text, DUMP_TEXT_BYTES,
             "the dump of epoch %" PRIu64
             " is of another history than this cluster's log, as after "
             "a volume was rolled back; run maroonctl accept-loss",
             status.latest_seq);
    return status.diverged ? MRN_ERR_MISMATCH : 0;
}

/* `position` and `busy_ns` don't change while `append` is set. */
static void append(void *context) {
    struct dumper *dumper = context;
    struct dump_outcome outcome = {0};
    char text[DUMP_TEXT_BYTES];
    const uint64_t since_ns = clock_read_ns(CLOCK_MONOTONIC);
    int error = refuse_if_diverged(dumper, text);
    if (!error)
        error = dump_archive_append(&dumper->writer, &dumper->position, &outcome, text);

    if (!error && strcmp(outcome.pointer.base, dumper->base) != 0) {
        memcpy(dumper->base, outcome.pointer.base, sizeof dumper->base);
        dumper->base_busy_ns = dumper->busy_ns;
    }
    if (!error && dumper->busy_ns - dumper->base_busy_ns >= REPLAY_NS_MAX)
        outcome.base_reason = "replay_time";

    pthread_mutex_lock(&dumper->lock);
    if (!error && dumper->base_failed_ns) { /* the log continues, so the base can wait */
        dumper->status.failures_in_a_row = 0;
        if (since_ns - dumper->base_failed_ns < BASE_RETRY_NS)
            outcome.base_reason = NULL;
    }
    note_dump(dumper, &outcome, error, since_ns, text);
    dumper->append = false;
    pthread_mutex_unlock(&dumper->lock);
}

static void dump(struct dumper *dumper, struct snapshot_chain *chain) {
    const struct dump_interlude interlude = {wants_append, append, dumper};
    const uint64_t since_ns = clock_read_ns(CLOCK_MONOTONIC);
    struct dump_outcome outcome = {0};
    char text[DUMP_TEXT_BYTES];
    int error = refuse_if_diverged(dumper, text);
    if (!error)
        error = dump_archive_base(&dumper->writer, chain, &interlude, &outcome, text);
    snapshot_chain_release(chain);

    pthread_mutex_lock(&dumper->lock);
    dumper->chain = NULL;
    note_dump(dumper, &outcome, error, since_ns, text);
    if (error && *outcome.pointer.base)
        dumper->base_failed_ns = clock_read_ns(CLOCK_MONOTONIC);
    pthread_mutex_unlock(&dumper->lock);
}

static void fetched_some(void *context, uint64_t seq, const struct dump_progress *progress) {
    struct dumper *dumper = context;
    pthread_mutex_lock(&dumper->lock);
    dumper->status.fetch.seq = seq;
    dumper->status.fetch.progress = *progress;
    pthread_mutex_unlock(&dumper->lock);
}

static void fetch(struct dumper *dumper, uint64_t newer_than, const char *pointer) {
    struct dumper_fetch outcome = {0};
    struct dump_fetch job = {.store = &dumper->store,
                             .key = &dumper->key,
                             .configuration_id = dumper->configuration_id,
                             .cluster_id = dumper->writer.cluster_id,
                             .ret_is_log = &outcome.is_log,
                             .directory = dumper->tmp_dir,
                             .newer_than = newer_than,
                             .pointer = pointer,
                             .tell = fetched_some,
                             .context = dumper};
    uint64_t since_ns = clock_read_ns(CLOCK_MONOTONIC);
    outcome.error = dump_fetch(&job, outcome.file, &outcome.seq, outcome.text);
    outcome.duration_ms = (clock_read_ns(CLOCK_MONOTONIC) - since_ns) / 1000000;
    pthread_mutex_lock(&dumper->lock);
    outcome.progress = dumper->status.fetch.progress;
    dumper->status.fetch = outcome;
    dumper->status.counters = *object_store_counters(dumper->store.store);
    pthread_mutex_unlock(&dumper->lock);
}

static void *run(void *context) {
    struct dumper *dumper = context;
    while (!atomic_load(&dumper->stop)) {
        pthread_mutex_lock(&dumper->lock);
        while (!atomic_load(&dumper->stop) && !dumper->peek && !dumper->fetch && !dumper->append &&
               !dumper->chain)
            pthread_cond_wait(&dumper->wake, &dumper->lock);
        struct snapshot_chain *chain = dumper->chain;
        bool peek = dumper->peek, wants = dumper->fetch;
        uint64_t above = dumper->fetch_above;
        dumper->peek = dumper->fetch = false;
        pthread_mutex_unlock(&dumper->lock);
        if (atomic_load(&dumper->stop))
            break;
        if (peek)
            look(dumper);
        if (wants)
            fetch(dumper, above, dumper->fetch_pointer); /* not touched while it is under way */
        if (wants_append(dumper))
            append(dumper);
        if (chain)
            dump(dumper, chain);
    }
    return NULL;
}

static int prepare(struct dumper *dumper, const struct dumper_setup *setup, char *text) {
    char path[512];
    text[0] = '\0';
    if (dump_key_load(setup->key_file, &dumper->key, text))
        return MRN_ERR_INVALID;
    snprintf(dumper->tmp_dir, sizeof dumper->tmp_dir, "%.470s/tmp", setup->data_dir);
    dumper->configuration_id = setup->configuration_id;
    snprintf(path, sizeof path, "%.480s/dump.key", setup->data_dir);
    int error = dump_signer_load(path, &dumper->signer);
    if (error) {
        snprintf(text, DUMP_TEXT_BYTES, "%.250s cannot be read or made: %s", path,
                 error == MRN_ERR_IO ? strerror(errno) : "it is damaged");
        return error;
    }
    error = dump_store_open(&dumper->store, setup->store, &dumper->stop);
    if (error)
        snprintf(text, DUMP_TEXT_BYTES, "%s", dumper->store.text);
    return error;
}

int dumper_start(const struct dumper_setup *setup, struct dumper **ret_dumper, char *ret_text) {
    struct dumper *dumper = calloc(1, sizeof *dumper);
    if (!dumper)
        return MRN_ERR_NO_MEMORY;
    int error = prepare(dumper, setup, ret_text);
    if (error) {
        free(dumper);
        return error;
    }
    struct dump_writer *writer = &dumper->writer;
    writer->store = &dumper->store;
    writer->key = &dumper->key;
    writer->signer = &dumper->signer;
    snprintf(writer->cluster, sizeof writer->cluster, "%s", setup->cluster);
    writer->cluster_id = setup->cluster_id;
    writer->node = setup->node;
    writer->incarnation = setup->incarnation;
    writer->digest_key = setup->digest_key;
    writer->genesis_hash = setup->genesis_hash;
    writer->origin = setup->origin_hash;
    writer->fetch_key_file = setup->fetch_key_file;
    writer->fetch_context = setup->fetch_context;
    writer->catch_up_dir = dumper->tmp_dir;
    writer->begin_seq = setup->restored_seq;
    for (uint32_t i = 0; i < setup->application_count && i < DUMP_APPLICATIONS_MAX; i++) {
        struct dump_application *to = &writer->applications[writer->application_count++];
        snprintf(to->name, sizeof to->name, "%s", setup->applications[i]->name);
        to->version = setup->applications[i]->version;
    }
    snprintf(dumper->journal.directory, sizeof dumper->journal.directory, "%.480s/journal",
             setup->data_dir);
    writer->journal = setup->durable ? &dumper->journal : NULL;
    pthread_mutex_init(&dumper->lock, NULL);
    pthread_cond_init(&dumper->wake, NULL);
    if (pthread_create(&dumper->thread, NULL, run, dumper)) {
        dump_store_close(&dumper->store);
        free(dumper);
        return MRN_ERR_NO_MEMORY;
    }
    pthread_setname_np(dumper->thread, "dump");
    *ret_dumper = dumper;
    return 0;
}

void dumper_stop(struct dumper *dumper) {
    if (!dumper)
        return;
    pthread_mutex_lock(&dumper->lock);
    atomic_store(&dumper->stop, true);
    pthread_cond_signal(&dumper->wake);
    pthread_mutex_unlock(&dumper->lock);
    pthread_join(dumper->thread, NULL);
    snapshot_chain_release(dumper->chain);
    dump_store_close(&dumper->store);
    dump_manifest_free(&dumper->writer.base);
    dump_manifest_free(&dumper->writer.stored_keys);
    pthread_cond_destroy(&dumper->wake);
    pthread_mutex_destroy(&dumper->lock);
    sodium_memzero(&dumper->signer, sizeof dumper->signer);
    free(dumper);
}

/* With the lock held. */
static bool idle(const struct dumper *dumper) {
    const struct dumper_status *status = &dumper->status;
    return !dumper->chain && !dumper->append && !status->looking && !status->fetch.under_way;
}

bool dumper_peek(struct dumper *dumper) {
    pthread_mutex_lock(&dumper->lock);
    bool taken = idle(dumper);
    if (taken) {
        dumper->peek = dumper->status.looking = true;
        pthread_cond_signal(&dumper->wake);
    }
    pthread_mutex_unlock(&dumper->lock);
    return taken;
}

bool dumper_append(struct dumper *dumper, const struct dump_position *position, uint64_t busy_ns) {
    pthread_mutex_lock(&dumper->lock);
    bool taken = !dumper->append;
    if (taken) {
        dumper->append = true;
        dumper->position = *position;
        dumper->busy_ns = busy_ns;
        pthread_cond_signal(&dumper->wake);
    }
    pthread_mutex_unlock(&dumper->lock);
    return taken;
}

bool dumper_claim_base(struct dumper *dumper) {
    pthread_mutex_lock(&dumper->lock);
    const bool is_due = dumper->status.wants_base;
    dumper->status.wants_base = false;
    pthread_mutex_unlock(&dumper->lock);
    return is_due;
}

void dumper_set_behind(struct dumper *dumper, bool is_behind) {
    pthread_mutex_lock(&dumper->lock);
    dumper->is_behind = is_behind;
    pthread_mutex_unlock(&dumper->lock);
}

bool dumper_take(struct dumper *dumper, struct snapshot_chain *chain) {
    pthread_mutex_lock(&dumper->lock);
    bool taken = !dumper->chain;
    if (taken) {
        dumper->chain = snapshot_chain_retain(chain);
        pthread_cond_signal(&dumper->wake);
    }
    pthread_mutex_unlock(&dumper->lock);
    return taken;
}

void dumper_status(struct dumper *dumper, struct dumper_status *ret_status) {
    pthread_mutex_lock(&dumper->lock);
    *ret_status = dumper->status;
    ret_status->dumping = dumper->chain || dumper->append;
    ret_status->diverged = dumper->is_behind || dumper->diverged_seq;
    ret_status->progress = dumper->writer.progress;
    pthread_mutex_unlock(&dumper->lock);
}

bool dumper_fetch(struct dumper *dumper, uint64_t newer_than, const char *pointer) {
    pthread_mutex_lock(&dumper->lock);
    bool taken = idle(dumper);
    if (taken) {
        dumper->fetch = true;
        dumper->fetch_above = newer_than;
        snprintf(dumper->fetch_pointer, sizeof dumper->fetch_pointer, "%s", pointer);
        memset(&dumper->status.fetch, 0, sizeof dumper->status.fetch);
        dumper->status.fetch.under_way = true;
        pthread_cond_signal(&dumper->wake);
    }
    pthread_mutex_unlock(&dumper->lock);
    return taken;
}
