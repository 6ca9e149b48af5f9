#include "runtime/state/key_store.h"

#include <stdlib.h>

#include "runtime/internal.h"
#include "runtime/state/key_indexes.h"

#define SHARE_FACTOR 8
#define PREFETCH_FROM_COUNT 32768 /* the index of fewer keys stays in the cache */
/* Per epoch; the rest makes another epoch due. */
#define EXPIRED_MAX 16384
#define EXPIRED_MAX_BYTES (UINT64_C(8) << 20)

static const struct key_store_head *head_of(const struct runtime *runtime) {
    return &region_growth(runtime)->key_store;
}

static const struct sealed_head *sealed_of(const struct runtime *runtime) {
    return &region_growth(runtime)->sealed_keys;
}

/* ---- records ---- */

/* What the key counts against idempotency-bytes. */
static uint64_t cost_bytes(const struct stored_key *key) {
    return key_record_bytes(key) + (key->call.id != 0 ? 2 : 1) * (uint64_t)KEY_INDEX_ENTRY_BYTES;
}

/* Returns false if the record is malformed, or longer than `most_bytes`. */
static bool read_within(const struct state *state, uint64_t position, uint64_t most_bytes,
                        struct stored_key *key) {
    struct key_record_header header;
    if (most_bytes < sizeof header)
        return false;
    position = runtime_page_log_read(state, position, &header, sizeof header);
    key_record_unpack(&header, key);
    const uint64_t length_bytes = key_record_bytes(key);
    if (length_bytes > most_bytes)
        return false;
    if (key->caller != 0)
        position = runtime_page_log_read(state, position, &key->caller, sizeof key->caller);
    if (key->call.id != 0)
        position = runtime_page_log_read(state, position, &key->call, sizeof key->call);
    key->position = position;
    return key_record_bytes(key) == length_bytes;
}

struct stored_key runtime_key_store_record(const struct runtime *runtime, uint64_t position) {
    struct stored_key key = {0};
    bool valid = read_within(&runtime->state, position, UINT64_MAX, &key);
    assert(valid);
    (void)valid;
    return key;
}

static uint64_t next_record(const struct runtime *runtime, const struct stored_key *key) {
    return runtime_page_log_read(&runtime->state, key->position, NULL,
                                 runtime_page_log_padded(key->length_bytes));
}

void runtime_key_store_read(const struct runtime *runtime, const struct stored_key *key,
                            uint32_t from_bytes, void *ret_bytes, uint32_t length_bytes) {
    assert((uint64_t)from_bytes + length_bytes <= key->length_bytes);
    if (key->file != 0) {
        runtime_sealed_keys_read(runtime, key, from_bytes, ret_bytes, length_bytes);
        return;
    }
    uint64_t position = runtime_page_log_read(&runtime->state, key->position, NULL, from_bytes);
    (void)runtime_page_log_read(&runtime->state, position, ret_bytes, length_bytes);
}

/* ---- indexes ---- */

static uint64_t hash_of(const struct runtime *runtime, const void *bytes, uint32_t length_bytes) {
    return key_record_hash(&runtime->digest_key, bytes, length_bytes);
}

static uint64_t position_in(const uint64_t *slot) {
    return (*slot & KEY_INDEX_VALUE_MASK) * 8;
}

static bool index_record(struct runtime *runtime, uint32_t log, const struct stored_key *key,
                         uint64_t position) {
    struct key_indexes *indexes = runtime->key_indexes;
    indexes->log_bytes[log] += key_record_bytes(key);
    return key_indexes_charge(indexes, key->caller, (int64_t)cost_bytes(key)) &&
           runtime_key_index_insert(&indexes->by_key, hash_of(runtime, key->key, sizeof key->key),
                                    position / 8) &&
           (key->call.id == 0 ||
            runtime_key_index_insert(&indexes->by_call,
                                     hash_of(runtime, &key->call.id, sizeof key->call.id),
                                     position / 8));
}

static void remove_position(struct key_index *index, uint64_t hash, uint64_t position) {
    const uint64_t *slot = NULL;
    do {
        slot = runtime_key_index_next(index, hash, slot);
        assert(slot != NULL);
    } while (position_in(slot) != position);
    runtime_key_index_remove(index, hash, slot);
}

uint64_t runtime_key_store_drop(struct runtime *runtime, uint32_t log,
                                const struct stored_key *key) {
    struct key_indexes *indexes = runtime->key_indexes;
    struct key_store_head *head = &region_growth_change(runtime)->key_store;
    const uint64_t position = head->logs[log].first;
    (void)key_indexes_charge(indexes, key->caller, -(int64_t)cost_bytes(key));
    remove_position(&indexes->by_key, hash_of(runtime, key->key, sizeof key->key), position);
    if (key->call.id != 0)
        remove_position(&indexes->by_call, hash_of(runtime, &key->call.id, sizeof key->call.id),
                        position);

    runtime_page_log_drop(&runtime->state, REGION_GROWTH_OFFSET, &head->logs[log],
                          next_record(runtime, key));
    indexes->log_bytes[log] -= key_record_bytes(key);
    head->count--;
    head->used_bytes -= cost_bytes(key);
    return cost_bytes(key);
}

void runtime_key_store_prefetch(const struct runtime *runtime, const uint8_t key[16]) {
    if (head_of(runtime)->count + sealed_of(runtime)->count < PREFETCH_FROM_COUNT)
        return;
    const uint64_t hash = hash_of(runtime, key, 16);
    runtime_key_index_prefetch(&runtime->key_indexes->by_key, hash);
    runtime_key_locator_prefetch(&runtime->key_indexes->locator, hash);
}

static inline bool find(const struct runtime *runtime, const struct key_index *index,
                        const struct key_query *query, struct stored_key *ret_key) {
    const uint64_t *slot = NULL;
    while ((slot = runtime_key_index_next(index, query->hash, slot)) != NULL) {
        *ret_key = runtime_key_store_record(runtime, position_in(slot));
        if (key_record_matches(ret_key, query))
            return true;
    }
    return sealed_of(runtime)->file_count > 0 && runtime_sealed_keys_find(runtime, query, ret_key);
}

bool runtime_key_store_find(const struct runtime *runtime, const uint8_t key[16],
                            struct stored_key *ret_key) {
    if (head_of(runtime)->count == 0 && sealed_of(runtime)->file_count == 0)
        return false;
    const struct key_query query = {.key = key, .hash = hash_of(runtime, key, sizeof ret_key->key)};
    return find(runtime, &runtime->key_indexes->by_key, &query, ret_key);
}

bool runtime_key_store_find_call(const struct runtime *runtime, uint64_t id,
                                 struct stored_key *ret_key) {
    const struct key_query query = {.call = id, .hash = hash_of(runtime, &id, sizeof id)};
    if (!runtime->state.failed) /* an earlier local read may have set it */
        runtime->key_indexes->error = 0;
    return find(runtime, &runtime->key_indexes->by_call, &query, ret_key);
}

/* ---- room ---- */

static uint64_t ring_count(const struct runtime *runtime) {
    return region(runtime)->key_next - region(runtime)->key_first;
}

uint64_t runtime_key_store_count(const struct runtime *runtime) {
    const uint64_t count =
        head_of(runtime)->count + sealed_of(runtime)->count + ring_count(runtime);
    return count > 0 ? count : sealed_of(runtime)->file_count;
}

uint64_t runtime_key_store_bytes(const struct runtime *runtime) {
    const struct region_header *header = region(runtime);
    uint64_t bytes = head_of(runtime)->used_bytes + sealed_of(runtime)->used_bytes +
                     header->key_bytes_next - header->key_bytes_first;
    if (runtime_has(runtime, FEATURE_KEY_LOGS))
        bytes += ring_count(runtime) * cost_bytes(&(struct stored_key){0});
    return bytes;
}

uint64_t runtime_key_store_caller_bytes(const struct runtime *runtime, uint64_t caller) {
    const uint64_t *total = runtime_key_index_next(&runtime->key_indexes->by_caller, caller, NULL);
    return total != NULL ? (*total & KEY_INDEX_VALUE_MASK) * 8 : 0;
}

enum key_room runtime_key_store_room(const struct runtime *runtime, uint64_t caller, bool shares,
                                     uint32_t length_bytes) {
    const struct runtime_rules *rules = &runtime->rules;
    const bool capped = rules->idempotency_keys != WIRE_KEYS_UNCAPPED;
    const uint64_t cost =
        cost_bytes(&(struct stored_key){.caller = caller, .length_bytes = length_bytes});
    const uint64_t count = runtime_key_store_count(runtime) + 1,
                   used_bytes = runtime_key_store_bytes(runtime) + cost;
    if (capped && count > rules->idempotency_keys)
        return KEY_COUNT_FULL;
    if (used_bytes > rules->idempotency_bytes || length_bytes > KEY_RESULT_MAX_BYTES ||
        sealed_of(runtime)->file_count == SEALED_FILES_MAX)
        return KEY_BYTES_FULL;
    if (!shares)
        return KEY_FITS;
    uint64_t free_bytes = rules->idempotency_bytes - used_bytes;
    if (capped) { /* the keys that remain count at the average size */
        uint64_t uncounted_bytes = (rules->idempotency_keys - count) * (used_bytes / count);
        free_bytes = uncounted_bytes < free_bytes ? uncounted_bytes : free_bytes;
    }
    return runtime_key_store_caller_bytes(runtime, caller) + cost > SHARE_FACTOR * free_bytes
               ? KEY_SHARE_FULL
               : KEY_FITS;
}

bool runtime_key_store_fits_call(const struct runtime *runtime, uint32_t length_bytes) {
    const uint64_t limit_bytes = runtime->rules.idempotency_bytes;
    return runtime_key_store_bytes(runtime) + length_bytes <=
           limit_bytes + runtime_headroom_bytes(limit_bytes);
}

uint64_t runtime_key_store_upgraded_bytes(const struct runtime *runtime) {
    const struct stored_key largest_overhead = {.caller = 1, .length_bytes = 1};
    return runtime->rules.idempotency_bytes +
           runtime->rules.idempotency_keys * cost_bytes(&largest_overhead);
}

/* ---- adding and expiring ---- */

static uint32_t log_for_span(struct key_store_head *head, const struct sealed_head *sealed,
                             uint32_t span_s) {
    uint32_t empty = 0, longer = 0, longest = 1;
    for (uint32_t i = 1; i < KEY_STORE_LOGS; i++) {
        if (head->spans_s[i] == span_s)
            return i;
        if (head->logs[i].next == 0 && sealed->oldest[i] == 0 && empty == 0)
            empty = i;
        if (head->spans_s[i] > span_s && (longer == 0 || head->spans_s[i] < head->spans_s[longer]))
            longer = i;
        if (head->spans_s[i] > head->spans_s[longest])
            longest = i;
    }
    if (empty == 0 && longer != 0)
        return longer;
    const uint32_t chosen = empty != 0 ? empty : longest;
    head->spans_s[chosen] = span_s;
    return chosen;
}

static uint64_t span_us_of(const struct runtime *runtime, uint32_t log) {
    return log == 0 ? runtime->span_us : head_of(runtime)->spans_s[log] * UINT64_C(1000000);
}

void runtime_key_store_add(struct runtime *runtime, const struct stored_key *key,
                           const void *result, uint32_t span_s) {
    struct state *state = &runtime->state;
    struct key_store_head *head = &region_growth_change(runtime)->key_store;
    const uint32_t number = span_s != 0 ? log_for_span(head, sealed_of(runtime), span_s) : 0;
    struct page_log *log = &head->logs[number];
    assert(!state->undo_on && key->length_bytes <= KEY_RESULT_MAX_BYTES &&
           key->code <= KEY_CODE_MASK);
    struct key_record_header header = {.time_us = key->time_us,
                                       .method_key = key->method_key,
                                       .packed = key->length_bytes | key->code << KEY_CODE_SHIFT |
                                                 (key->caller != 0 ? KEY_HAS_CALLER : 0) |
                                                 (key->call.id != 0 ? KEY_HAS_CALL : 0)};
    memcpy(header.key, key->key, sizeof header.key);
    memcpy(header.request_hash, key->request_hash, sizeof header.request_hash);
    uint64_t position =
        runtime_page_log_append(state, REGION_GROWTH_OFFSET, log, &header, sizeof header);
    if (key->caller != 0)
        (void)runtime_page_log_append(state, REGION_GROWTH_OFFSET, log, &key->caller,
                                      sizeof key->caller);
    if (key->call.id != 0)
        (void)runtime_page_log_append(state, REGION_GROWTH_OFFSET, log, &key->call,
                                      sizeof key->call);
    (void)runtime_page_log_append(state, REGION_GROWTH_OFFSET, log, result, key->length_bytes);
    if (state->failed || !index_record(runtime, number, key, position)) {
        state->failed = true;
        return;
    }
    head->count++;
    head->used_bytes += cost_bytes(key);
    runtime->key_indexes->appended_bytes += key_record_bytes(key);
    runtime->keys_added.count++;
    runtime->keys_added.byte_seconds += cost_bytes(key) * (span_us_of(runtime, number) / 1000000);
}

static bool find_expired(const struct runtime *runtime, uint32_t log, uint64_t time_us,
                         struct stored_key *ret_key) {
    const uint64_t first = head_of(runtime)->logs[log].first;
    if (first == 0 || sealed_of(runtime)->sealing_log == log + 1)
        return false;
    *ret_key = runtime_key_store_record(runtime, first);
    return ret_key->time_us + span_us_of(runtime, log) <= time_us;
}

static bool is_empty(const struct runtime *runtime) {
    return head_of(runtime)->count == 0 && sealed_of(runtime)->file_count == 0;
}

bool runtime_key_store_has_expired(const struct runtime *runtime, uint64_t time_us) {
    const struct sealed_head *sealed = sealed_of(runtime);
    struct stored_key key;
    for (uint32_t i = 0; !is_empty(runtime) && i < KEY_STORE_LOGS; i++)
        if (find_expired(runtime, i, time_us, &key) ||
            (sealed->oldest[i] != 0 &&
             runtime_sealed_keys_have_expired(runtime, i, span_us_of(runtime, i), time_us)))
            return true;
    return false;
}

void runtime_key_store_expire(struct runtime *runtime, uint64_t time_us) {
    struct stored_key key;
    uint64_t count = 0, bytes = 0;
    for (uint32_t i = 0; !is_empty(runtime) && i < KEY_STORE_LOGS; i++) {
        if (sealed_of(runtime)->oldest[i] != 0)
            runtime_sealed_keys_expire(runtime, i, span_us_of(runtime, i), time_us);
        for (; count < EXPIRED_MAX && bytes < EXPIRED_MAX_BYTES &&
               find_expired(runtime, i, time_us, &key);
             count++)
            bytes += runtime_key_store_drop(runtime, i, &key);
    }
}

bool runtime_key_store_reclaim(struct runtime *runtime) {
    return runtime_key_locator_sweep(&runtime->key_indexes->locator);
}

/* ---- loading and checking ---- */

static int load_log(struct runtime *runtime, uint32_t number, struct key_store_head *sums) {
    const struct page_log *log = &head_of(runtime)->logs[number];
    uint64_t left_bytes;
    struct stored_key key;
    if (!runtime_page_log_valid(&runtime->state, log, &left_bytes) ||
        (sealed_of(runtime)->sealing_log == number + 1 &&
         sealed_of(runtime)->sealing_bytes > left_bytes))
        return MRN_ERR_CORRUPT;
    for (uint64_t position = log->first; left_bytes > 0; position = next_record(runtime, &key)) {
        if (!read_within(&runtime->state, position, left_bytes, &key) ||
            key.code >= MRN_CODE_COUNT || key.length_bytes > runtime->context.response_max_bytes)
            return MRN_ERR_CORRUPT;
        if (!index_record(runtime, number, &key, position))
            return MRN_ERR_NO_MEMORY;
        left_bytes -= key_record_bytes(&key);
        sums->count++;
        sums->used_bytes += cost_bytes(&key);
    }
    return 0;
}

int runtime_key_store_open(struct runtime *runtime) {
    const struct key_store_head *head = head_of(runtime);
    struct key_store_head sums = {0};
    runtime->key_indexes = calloc(1, sizeof *runtime->key_indexes);
    int error = runtime->key_indexes != NULL ? 0 : MRN_ERR_NO_MEMORY;
    for (uint32_t i = 0; error == 0 && i < KEY_STORE_LOGS; i++)
        error = load_log(runtime, i, &sums);
    if (error == 0 && (sums.count != head->count || sums.used_bytes != head->used_bytes))
        error = MRN_ERR_CORRUPT;
    return error != 0 ? error : runtime_sealed_keys_open(runtime);
}

void runtime_key_store_close(struct runtime *runtime) {
    if (runtime->key_indexes == NULL)
        return;
    runtime_key_index_close(&runtime->key_indexes->by_key);
    runtime_key_index_close(&runtime->key_indexes->by_call);
    runtime_key_index_close(&runtime->key_indexes->by_caller);
    runtime_key_locator_close(&runtime->key_indexes->locator);
    free(runtime->key_indexes->draft.payload);
    free(runtime->key_indexes);
    runtime->key_indexes = NULL;
}

const char *runtime_key_store_check(const struct runtime *runtime) {
    const struct key_store_head *head = head_of(runtime);
    uint64_t count = 0, used_bytes = 0;
    for (const struct page_log *log = head->logs; log < head->logs + KEY_STORE_LOGS; log++) {
        uint64_t left_bytes;
        if (!runtime_page_log_valid(&runtime->state, log, &left_bytes))
            return "keys: a log's links are broken";
        for (uint64_t position = log->first; left_bytes > 0; count++) {
            struct stored_key key, found;
            if (!read_within(&runtime->state, position, left_bytes, &key) ||
                !runtime_key_store_find(runtime, key.key, &found) || found.position != key.position)
                return "keys: a record is not indexed by its key";
            if (key.call.id != 0 && !runtime_key_store_find_call(runtime, key.call.id, &found))
                return "keys: a record is not indexed by its call";
            used_bytes += cost_bytes(&key);
            left_bytes -= key_record_bytes(&key);
            position = next_record(runtime, &key);
        }
    }
    return count == head->count && used_bytes == head->used_bytes ? NULL
                                                                  : "keys: the totals are wrong";
}
