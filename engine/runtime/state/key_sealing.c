#include "runtime/state/key_sealing.h"

#include <stdlib.h>

#include "proto/minmax.h"
#include "runtime/internal.h"
#include "runtime/state/key_indexes.h"

#define BYTES_PER_S (UINT64_C(1) << 20)
#define BACKLOG_S 256 /* after an upgrade, the logs add their size in this time */
#define STEP_MAX_BYTES (UINT64_C(128) << 10)
#define IDLE_STEP_US 20000
#define APPEND_FACTOR 4
#define FILE_MIN_BYTES (UINT64_C(64) << 10)
#define FILE_USUAL_BYTES (UINT64_C(16) << 20)
#define FILES_USUAL 64  /* in a full store, until files have their usual size */
#define FILES_MANY 8192 /* beyond that, files grow again */
#define DRAFT_SLACK_BYTES (UINT32_C(64) << 10)

uint64_t runtime_key_file_bytes(uint64_t limit_bytes) {
    const uint64_t usual_bytes = min_of(limit_bytes / FILES_USUAL, FILE_USUAL_BYTES);
    return max_of(max_of(usual_bytes, limit_bytes / FILES_MANY), FILE_MIN_BYTES);
}

static uint32_t drafted_bytes(const struct key_file_draft *draft) {
    return draft->length_bytes - (uint32_t)sizeof(struct key_file_header);
}

static bool reserve(struct key_file_draft *draft, uint32_t room_bytes) {
    uint8_t *payload =
        room_bytes > draft->room_bytes ? realloc(draft->payload, room_bytes) : draft->payload;
    if (payload == NULL)
        return false;
    draft->payload = payload;
    draft->room_bytes = max_of(draft->room_bytes, room_bytes);
    return true;
}

/* Extends the draft to at least this many bytes of records, if the log has them. After a restore, it
 * starts from the beginning. False: no memory. */
static bool extend_draft(struct runtime *runtime, uint32_t log, uint64_t wanted_bytes) {
    struct key_file_draft *draft = &runtime->key_indexes->draft;
    const struct key_file_header header = key_file_header(&runtime->digest_key);
    const uint64_t file_bytes = runtime_key_file_bytes(runtime->rules.idempotency_bytes);
    const bool is_new = draft->payload == NULL;
    if (!reserve(draft, (uint32_t)file_bytes + DRAFT_SLACK_BYTES))
        return false;
    if (is_new) {
        memcpy(draft->payload, &header, sizeof header);
        draft->length_bytes = sizeof header;
        draft->position = region_growth(runtime)->key_store.logs[log].first;
    }

    while (drafted_bytes(draft) < min_of(wanted_bytes, runtime->key_indexes->log_bytes[log])) {
        const struct stored_key key = runtime_key_store_record(runtime, draft->position);
        const uint32_t record_bytes = key_record_bytes(&key);
        if (!reserve(draft, draft->length_bytes + record_bytes))
            return false;
        draft->position = runtime_page_log_read(&runtime->state, draft->position,
                                                draft->payload + draft->length_bytes, record_bytes);
        draft->length_bytes += record_bytes;
        draft->entry_count += key.call.id != 0 ? 2 : 1;
    }
    key_file_hash_some(&draft->hasher, draft->payload, draft->length_bytes);
    return true;
}

/* This and the next return the bytes that they have handled. */
static int64_t copy_records(struct runtime *runtime, struct sealed_head *head,
                            int64_t quota_bytes) {
    struct key_file_draft *draft = &runtime->key_indexes->draft;
    const uint32_t log = head->sealing_log - 1U, before_bytes = head->sealing_bytes;
    const uint64_t end_bytes = min_of(runtime_key_file_bytes(runtime->rules.idempotency_bytes),
                                      runtime->key_indexes->log_bytes[log]);
    const uint64_t wanted_bytes = min_of(before_bytes + (uint64_t)quota_bytes, end_bytes);
    if (!extend_draft(runtime, log,
                      max_of(wanted_bytes, before_bytes))) { /* the limit may be lower now */
        runtime->state.failed = true;
        return 0;
    }

    head->sealing_bytes = drafted_bytes(draft);
    if (runtime->key_indexes->has_locator)
        runtime_key_locator_prepare(&runtime->key_indexes->locator,
                                    2 * (uint64_t)head->sealing_bytes);
    if (head->sealing_bytes >= end_bytes) {
        const struct key_file_name name = key_file_hash_end(
            &draft->hasher, draft->payload, draft->length_bytes, draft->entry_count);
        head->sealing_file = runtime_sealed_keys_add(runtime, log, &name, draft->payload);
        *draft = (struct key_file_draft){0};
    }
    return head->sealing_bytes - before_bytes;
}

static int64_t drop_records(struct runtime *runtime, struct sealed_head *head,
                            int64_t quota_bytes) {
    const uint32_t log = head->sealing_log - 1U, before_bytes = head->sealing_bytes;
    while (head->sealing_bytes > 0 && before_bytes - head->sealing_bytes < quota_bytes) {
        const struct stored_key key =
            runtime_key_store_record(runtime, region_growth(runtime)->key_store.logs[log].first);
        runtime_sealed_keys_count(runtime, &key, runtime_key_store_drop(runtime, log, &key));
        head->sealing_bytes -= min_of(key_record_bytes(&key), head->sealing_bytes);
    }

    if (head->sealing_bytes == 0) {
        runtime_sealed_keys_complete(runtime);
        head->sealing_log = head->sealing_file = 0;
    }
    return before_bytes - head->sealing_bytes;
}

/* Returns the longest log plus 1 if it should be sealed, and otherwise 0. */
static uint16_t choose_log(const struct runtime *runtime) {
    const uint64_t *log_bytes = runtime->key_indexes->log_bytes;
    const uint64_t file_bytes = runtime_key_file_bytes(runtime->rules.idempotency_bytes);
    if (region_growth(runtime)->key_store.used_bytes < file_bytes ||
        region_growth(runtime)->sealed_keys.file_count == SEALED_FILES_MAX)
        return 0;
    uint16_t longest = 0;
    for (uint16_t log = 1; log < KEY_STORE_LOGS; log++)
        longest = log_bytes[log] > log_bytes[longest] ? log : longest;
    return log_bytes[longest] >= file_bytes ? (uint16_t)(longest + 1) : 0;
}

void runtime_key_sealing_begin(struct runtime *runtime, uint64_t logical_time_us) {
    const uint64_t before_us = region(runtime)->logical_time_us;
    runtime->key_indexes->elapsed_us =
        logical_time_us > before_us ? logical_time_us - before_us : 0;
}

uint64_t runtime_key_sealing_due_us(const struct runtime *runtime) {
    return region_growth(runtime)->sealed_keys.sealing_log != 0
               ? region(runtime)->logical_time_us + IDLE_STEP_US
               : UINT64_MAX;
}

static int64_t quota_of(const struct runtime *runtime, uint64_t appended_bytes) {
    const uint64_t bytes_per_s =
        BYTES_PER_S + region_growth(runtime)->key_store.used_bytes / BACKLOG_S;
    const uint64_t timed_bytes =
        min_of(runtime->key_indexes->elapsed_us, 1000000) * bytes_per_s / 1000000;
    return (int64_t)(min_of(timed_bytes, STEP_MAX_BYTES) + APPEND_FACTOR * appended_bytes);
}

void runtime_key_sealing_step(struct runtime *runtime) {
    const uint64_t appended_bytes = runtime->key_indexes->appended_bytes;
    runtime->key_indexes->appended_bytes = 0;
    if (!runtime_has(runtime, FEATURE_KEY_FILES))
        return;

    struct sealed_head *head = &region_growth_change(runtime)->sealed_keys;
    if (head->sealing_log == 0 && (head->sealing_log = choose_log(runtime)) == 0)
        return;
    for (int64_t quota_bytes = quota_of(runtime, appended_bytes);
         quota_bytes > 0 && head->sealing_log != 0 && !runtime->state.failed;) {
        quota_bytes -= head->sealing_file == 0 ? copy_records(runtime, head, quota_bytes)
                                               : drop_records(runtime, head, quota_bytes);
        if (head->sealing_log == 0)
            head->sealing_log = choose_log(runtime);
    }
}
