#include "controlplane/dump/dump_archive.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "controlplane/dump/dump_check.h"
#include "controlplane/dump/dump_expire.h"
#include "controlplane/dump/dump_history.h"
#include "controlplane/dump/dump_keys.h"
#include "maroon/error.h"
#include "proto/minmax.h"

#define DAY_MS (UINT64_C(86400) * 1000)
#define KEY_CHECK_BYTES (UINT64_C(4) << 20) /* that a dump reads back on average */
#define LOG_BYTES_MIN (UINT64_C(1) << 30)   /* a shorter log never needs a new base */

static int store_failed(const struct dump_writer *writer, int error, char *text) {
    snprintf(text, DUMP_TEXT_BYTES, "%s", writer->store->text);
    return error;
}

/* ---- reading back older objects ---- */

/* A flipped bit in an object's header makes it look like another kind or version. */
static int as_damage(int error) {
    const bool is_damage = error == MRN_ERR_NOT_FOUND || error == MRN_ERR_TOO_LARGE ||
                           error == MRN_ERR_MISMATCH || error == MRN_ERR_UNSUPPORTED;
    return is_damage ? MRN_ERR_CORRUPT : error;
}

static bool can_read(struct dump_writer *writer, const char *path) {
    struct dump_manifest manifest = {0};
    char ignored[DUMP_TEXT_BYTES];
    const bool is_readable =
        *path && dump_manifest_get(writer->store, writer->key, path, &manifest, ignored) == 0;
    dump_manifest_free(&manifest);
    return is_readable;
}

/* A manifest that cannot be decrypted is damaged only if another one shows that the writer has the right key. */
static int get_manifest(struct dump_writer *writer, const struct dump_pointer *pointer,
                        const char *path, struct dump_manifest *ret_manifest, char *text) {
    struct dump_bytes object = {0};
    int error = dump_store_get(writer->store, path, DUMP_MANIFEST_MAX_BYTES, &object);
    if (error) {
        dump_bytes_free(&object);
        return as_damage(store_failed(writer, error, text));
    }

    error = dump_manifest_take(writer->key, path, &object, ret_manifest, text);
    dump_bytes_free(&object);
    if (error == MRN_ERR_DENIED &&
        (can_read(writer, pointer->base) || can_read(writer, pointer->manifest) ||
         can_read(writer, pointer->check)))
        return MRN_ERR_CORRUPT;
    return as_damage(error);
}

/* The pointer's number chooses the chunk. The manifest is read again with the first one. */
static int check_base(struct dump_writer *writer, const struct dump_pointer *pointer,
                      uint64_t *ret_modified_ms, char *text) {
    struct dump_manifest *base = &writer->base;
    const char *path = pointer->base;
    const uint64_t number = pointer->number;
    int error = dump_store_head(writer->store, path, ret_modified_ms);
    if (error)
        return as_damage(store_failed(writer, error, text));
    if (strcmp(base->path, path) != 0 || number % max_of(base->chunk_count, 1) == 0) {
        dump_manifest_free(base);
        error = get_manifest(writer, pointer, path, base, text);
    }
    if (error || base->chunk_count == 0)
        return error;

    const struct dump_chunk *chunk = &base->chunks[number % base->chunk_count];
    error = dump_check_object(writer->store, writer->key, base, DUMP_CHUNK, &chunk->name,
                              chunk->chunk_bytes, text);
    return error ? error
                 : dump_check_object(writer->store, writer->key, base, DUMP_INDEX, &chunk->index,
                                     chunk->index_bytes, text);
}

static int check_key_file(struct dump_writer *writer, uint64_t number, char *text) {
    const struct dump_manifest *base = &writer->base;
    if (base->key_file_count == 0)
        return 0;
    const uint64_t interval = base->key_files[0].records_bytes / KEY_CHECK_BYTES + 1;
    const struct dump_key_file *file = &base->key_files[number / interval % base->key_file_count];
    return number % interval != 0 ? 0
                                  : dump_check_object(writer->store, writer->key, base, DUMP_KEYS,
                                                      &file->records, file->records_bytes, text);
}

/* Checks one dump of the log, and moves pointer->check to the one before it. */
static int check_log(struct dump_writer *writer, struct dump_pointer *pointer, char *text) {
    const bool follows_base =
        strncmp(pointer->check, "dumps/", 6) == 0 && strcmp(pointer->check, pointer->base) > 0;
    const char *path = follows_base ? pointer->check : pointer->manifest;
    struct dump_manifest manifest;
    int error = get_manifest(writer, pointer, path, &manifest, text);
    if (error)
        return error;

    if (manifest.is_log_only && manifest.stretch_count > 0) {
        const struct dump_stretch *range =
            &manifest.stretches[pointer->number % manifest.stretch_count];
        error = dump_check_object(writer->store, writer->key, &manifest, DUMP_STRETCH, &range->name,
                                  range->stretch_bytes, text);
    }
    memcpy(pointer->check, manifest.previous_path, sizeof pointer->check);
    dump_manifest_free(&manifest);
    return error;
}

/* Every object from the base to the pointer's dump must be in the store, with its size. */
static int check_presence(struct dump_writer *writer, const struct dump_pointer *pointer,
                          char *text) {
    struct dump_history history;
    const uint64_t base_seq = writer->base.head.seq;
    int error = dump_history_open(&history, writer->store, writer->key, writer->base.cluster_id,
                                  base_seq, text);
    if (!error && dump_history_end(&history, base_seq) < pointer->seq) {
        snprintf(text, DUMP_TEXT_BYTES, "the dump after epoch %" PRIu64 " is gone or damaged",
                 dump_history_end(&history, base_seq));
        error = MRN_ERR_CORRUPT;
    }
    if (!error)
        error = dump_check_generation(writer->store, &writer->base, history.manifests,
                                      history.manifest_count, text);
    dump_history_close(&history);
    return error;
}

/* Returns AGAIN if the generation is damaged. */
static int check_generation(struct dump_writer *writer, bool is_thorough,
                            struct dump_outcome *outcome, uint64_t *ret_base_ms, char *text) {
    struct dump_pointer *pointer = &outcome->pointer;
    int error = as_damage(check_base(writer, pointer, ret_base_ms, text));
    if (!error)
        error = as_damage(check_key_file(writer, pointer->number, text));
    if (!error)
        error = as_damage(check_log(writer, pointer, text));
    if (!error && is_thorough)
        error = as_damage(check_presence(writer, pointer, text));
    if (error != MRN_ERR_CORRUPT)
        return error;

    dump_manifest_free(&writer->stored_keys);
    writer->store->lies++;
    snprintf(writer->store->lie, sizeof writer->store->lie, "%s", text);
    error = dump_pointer_drop_base(writer, pointer->base, text);
    pointer->base[0] = '\0';
    outcome->base_reason = "damage";
    return error ? error : MRN_ERR_AGAIN;
}

/* ---- when to write a base ---- */

/* A lifecycle rule goes by the store's clock, which may differ from ours. */
static bool is_old_in_store(struct dump_writer *writer, uint64_t base_ms, const char *newest) {
    uint64_t newest_ms = 0;
    return base_ms && clock_read_us(CLOCK_REALTIME) / 1000 >= base_ms + DAY_MS &&
           dump_store_head(writer->store, newest, &newest_ms) == 0 && newest_ms >= base_ms + DAY_MS;
}

static const char *reason_for_base(struct dump_writer *writer, const struct dump_pointer *pointer,
                                   uint64_t base_ms) {
    const struct dump_manifest *base = &writer->base;
    uint64_t base_bytes = 0;
    if (strcmp(base->path, pointer->base) != 0) /* another node has just written one */
        return NULL;
    for (uint32_t i = 0; i < base->chunk_count; i++)
        base_bytes += base->chunks[i].chunk_bytes;

    if (pointer->log_bytes > max_of(base_bytes, LOG_BYTES_MIN))
        return "log_size";
    const bool is_old = clock_read_us(CLOCK_REALTIME) / 1000 >= base->wall_us / 1000 + DAY_MS ||
                        is_old_in_store(writer, base_ms, pointer->manifest);
    return is_old ? "age" : NULL;
}

/* ---- writing ---- */

/* Links the manifest to the pointer's dump, and stores the epochs between them. */
static int link_log(struct dump_upload *upload, struct dump_outcome *outcome) {
    const struct dump_writer *writer = upload->writer;
    const struct dump_pointer *pointer = &outcome->pointer;
    struct dump_manifest *manifest = &upload->manifest;
    const bool is_first = !*pointer->manifest;
    const uint64_t after_seq = is_first ? writer->begin_seq : pointer->seq;
    const struct wire_hash *after_hash = is_first ? &writer->genesis_hash : &pointer->epoch_hash;
    manifest->number = pointer->number + 1;
    manifest->previous_seq = min_of(after_seq, manifest->head.seq);
    if (after_seq > manifest->head.seq)
        return 0;

    int error = 0;
    (void)dump_manifest_path_read(pointer->manifest, &(uint64_t){0}, &manifest->previous);
    memcpy(manifest->previous_path, pointer->manifest, sizeof pointer->manifest);
    if (after_seq < manifest->head.seq) {
        error = dump_upload_log(upload, after_seq, after_hash);
    } else if (!is_first &&
               memcmp(after_hash, &manifest->head.epoch_hash, sizeof *after_hash) != 0) {
        snprintf(upload->text, DUMP_TEXT_BYTES,
                 "epoch %" PRIu64 " of the newest dump differs from this node's", after_seq);
        error = MRN_ERR_MISMATCH;
    }
    outcome->has_diverged = error == MRN_ERR_MISMATCH;
    return error;
}

static int publish(struct dump_upload *upload, struct dump_outcome *outcome) {
    const struct dump_manifest *manifest = &upload->manifest;
    struct dump_pointer pointer = outcome->pointer;
    int error = dump_upload_manifest(upload);
    if (error)
        return error;

    /* The log may have passed this base, and then have been found damaged. */
    if (!manifest->is_log_only && (*pointer.base || pointer.seq <= manifest->head.seq)) {
        memcpy(pointer.base, upload->manifest.path, sizeof pointer.base);
        pointer.log_bytes = 0;
    }
    for (uint32_t i = 0; manifest->is_log_only && i < manifest->stretch_count; i++)
        pointer.log_bytes += manifest->stretches[i].stretch_bytes;
    if (pointer.seq <= manifest->head.seq) {
        memcpy(pointer.manifest, upload->manifest.path, sizeof pointer.manifest);
        pointer.seq = manifest->head.seq;
        pointer.epoch_hash = manifest->head.epoch_hash;
        pointer.wall_us = manifest->wall_us;
    }
    pointer.number = manifest->number;

    error = dump_pointer_advance(upload->writer, &pointer, upload->text);
    if (!error)
        outcome->pointer = pointer;
    return error;
}

static int append(struct dump_upload *upload, const struct dump_position *position,
                  struct dump_outcome *outcome) {
    struct dump_writer *writer = upload->writer;
    struct dump_pointer *pointer = &outcome->pointer;
    struct dump_listed previous;
    uint64_t base_ms = 0;
    int error = dump_pointer_find(writer, pointer, upload->text);
    if (error)
        return error;
    if (pointer->seq > position->seq)
        return MRN_ERR_EXISTS;
    if (!*pointer->base || !dump_listed_read(pointer->manifest, &previous)) {
        outcome->base_reason = "none";
        return MRN_ERR_AGAIN;
    }
    if ((error = check_generation(writer, position->is_requested, outcome, &base_ms, upload->text)))
        return error;

    struct snapshot_head head = writer->base.head; /* the log sets the term and the time */
    head.seq = position->seq;
    head.epoch_hash = position->epoch_hash;
    head.result_hash = position->result_hash;
    head.logical_time_us = previous.time_us;
    dump_upload_describe(upload, &head, pointer->number + 1);
    upload->manifest.is_log_only = true;
    if ((error = link_log(upload, outcome)))
        return error;
    if (*upload->report.gap) {
        outcome->base_reason = "gap";
        return MRN_ERR_AGAIN;
    }

    if (!(error = publish(upload, outcome)))
        outcome->base_reason = reason_for_base(writer, pointer, base_ms);
    return error;
}

int dump_archive_append(struct dump_writer *writer, const struct dump_position *position,
                        struct dump_outcome *ret_outcome, char *text) {
    struct dump_upload upload;
    *ret_outcome = (struct dump_outcome){0};
    dump_upload_start(&upload, writer, text);
    const int error = append(&upload, position, ret_outcome);
    dump_upload_finish(&upload, error, &ret_outcome->report);
    dump_manifest_free(&upload.manifest);
    return error;
}

/* ---- bases ---- */

struct base_upload {
    struct dump_upload upload; /* first, so that its callback can cast it */
    const struct dump_interlude *interlude;
};

static int allow_interlude(struct dump_upload *upload) {
    const struct dump_interlude *interlude = ((struct base_upload *)upload)->interlude;
    if (!interlude || !interlude->is_wanted(interlude->context))
        return 0;

    /* The interlude shares the store, and must not get the errors of this upload. */
    const int error = dump_store_wait(upload->writer->store);
    if (error)
        return store_failed(upload->writer, error, upload->text);
    interlude->run(interlude->context);
    return 0;
}

/* Older programs must not take a dump of format 1 for the newest, nor add one. */
static void turn_away_old_programs(struct dump_store *store) {
    static const char POINTER[] = "{\"format\": 2}\n", OBJECT[16] = "mrnobj\2\4";
    struct dump_bytes bytes = {0};
    char path[DUMP_NAME_MAX];
    dump_manifest_path(UINT64_MAX, &(struct wire_hash){{0}}, path);
    if (dump_bytes_add(&bytes, POINTER, sizeof POINTER - 1))
        (void)dump_store_put(store, "latest", &bytes, false);
    if (dump_bytes_add(&bytes, OBJECT, sizeof OBJECT))
        (void)dump_store_put(store, path, &bytes, false);
}

static int write_base(struct dump_upload *upload, struct snapshot_chain *chain,
                      struct dump_outcome *outcome) {
    struct dump_writer *writer = upload->writer;
    const struct snapshot_head *head = &snapshot_chain_tip(chain)->head;
    int error = dump_snapshot_head_check(head, upload->text);
    if (!error)
        error = dump_pointer_find(writer, &outcome->pointer, upload->text);
    if (error)
        return error;

    dump_upload_describe(upload, head, outcome->pointer.number + 1);
    upload->advanced = allow_interlude;
    error = dump_keys_upload(upload, chain, outcome->pointer.base);
    if (!error)
        error = dump_upload_pages(upload, chain);
    upload->advanced = NULL;
    if (!error && (error = dump_store_wait(writer->store)))
        return store_failed(writer, error, upload->text);

    if (!error)
        error = dump_pointer_find(writer, &outcome->pointer, upload->text);
    if (!error)
        error = link_log(upload, outcome);
    if (error)
        return error;
    turn_away_old_programs(writer->store);
    return publish(upload, outcome);
}

/* A manifest whose upload failed may still arrive, unless the store has refused it. */
static bool may_have_manifest(const struct dump_upload *upload, int error) {
    const char *path = upload->manifest.path;
    return *path &&
           (error != MRN_ERR_NO_SPACE ||
            dump_store_head(upload->writer->store, path, &(uint64_t){0}) != MRN_ERR_NOT_FOUND);
}

int dump_archive_base(struct dump_writer *writer, struct snapshot_chain *chain,
                      const struct dump_interlude *interlude, struct dump_outcome *ret_outcome,
                      char *text) {
    struct base_upload base = {.interlude = interlude};
    *ret_outcome = (struct dump_outcome){0};
    dump_upload_start(&base.upload, writer, text);
    const int error = write_base(&base.upload, chain, ret_outcome);
    dump_upload_finish(&base.upload, error, &ret_outcome->report);
    /* No other attempt can use its chunks, and they would take the room that the log needs. */
    if (error && base.upload.manifest.number && !may_have_manifest(&base.upload, error))
        dump_expire_failed_base(writer->store, &base.upload.manifest);
    dump_manifest_free(&base.upload.manifest);
    if (!error)
        dump_manifest_free(&writer->stored_keys);
    if (!error && !*ret_outcome->pointer.base)
        ret_outcome->base_reason = "damage";
    return error;
}
