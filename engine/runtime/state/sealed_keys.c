#include "runtime/state/sealed_keys.h"

#include <stdlib.h>

#include "common/mutant.h"
#include "proto/minmax.h"
#include "runtime/internal.h"
#include "runtime/state/key_indexes.h"

#define DROPPED_MAX 16 /* files of one log per epoch; the rest makes another epoch due */
#define DEMAND_US 1000000

static const struct sealed_head *head_of(const struct runtime *runtime) {
    return &region_growth(runtime)->sealed_keys;
}

static struct sealed_head *head_change(struct runtime *runtime) {
    return &region_growth_change(runtime)->sealed_keys;
}

static uint64_t offset_of(const struct runtime *runtime, uint32_t number) {
    return ((uint64_t)head_of(runtime)->table_page << STATE_PAGE_SHIFT) +
           number * sizeof(struct key_descriptor);
}

static const struct key_descriptor *file_at(const struct runtime *runtime, uint32_t number) {
    return runtime_state_at(&runtime->state, offset_of(runtime, number));
}

static struct key_descriptor *file_change(struct runtime *runtime, uint32_t number) {
    return runtime_state_change(&runtime->state, offset_of(runtime, number),
                                sizeof(struct key_descriptor));
}

const struct key_descriptor *runtime_sealed_keys_next(const struct runtime *runtime,
                                                      uint32_t *number) {
    while (head_of(runtime)->file_count > 0 && ++*number < KEY_LOCATOR_FILES)
        if (file_at(runtime, *number)->name.length_bytes != 0)
            return file_at(runtime, *number);
    return NULL;
}

/* ---- lookups ---- */

static uint64_t locator_hash(const struct runtime *runtime, uint64_t hash) {
    return hash & ~runtime->config.ignored_key_hash_bits;
}

struct indexing {
    const struct runtime *runtime;
    uint32_t number;
};

static bool insert_hash(void *user, uint64_t hash) {
    const struct indexing *indexing = user;
    return runtime_key_locator_insert(&indexing->runtime->key_indexes->locator,
                                      locator_hash(indexing->runtime, hash), indexing->number);
}

static int build_locator(const struct runtime *runtime) {
    struct key_indexes *indexes = runtime->key_indexes;
    struct indexing indexing = {runtime, 0};
    int error = 0;
    for (const struct key_descriptor *file;
         !error && (file = runtime_sealed_keys_next(runtime, &indexing.number)) != NULL;)
        error = key_files_hashes(runtime->key_files, &file->name, insert_hash, &indexing);
    if (error)
        runtime_key_locator_close(&indexes->locator);
    indexes->has_locator = !error || MUTANT(key_locator_incomplete);
    return error;
}

int runtime_sealed_keys_load(struct runtime *runtime) {
    key_files_begin_state(runtime->key_files, region(runtime)->exec_seq);
    runtime_key_locator_close(&runtime->key_indexes->locator);
    return build_locator(runtime);
}

/* Other nodes may have read the file, so this one cannot continue. */
static void fail(const struct runtime *runtime, int error) {
    runtime->key_indexes->error = error;
    ((struct runtime *)(uintptr_t)runtime)->state.failed = true;
}

int runtime_sealed_keys_error(const struct runtime *runtime) {
    return runtime->key_indexes->error;
}

/* A reused key can be in two files, but it is live in at most one. Only the mark of a lost record can
 * outlast its key, so the search continues after it. */
static int find(const struct runtime *runtime, const struct key_query *query,
                struct stored_key *ret_key) {
    const struct key_locator *locator = &runtime->key_indexes->locator;
    const uint64_t hash = locator_hash(runtime, query->hash);
    uint32_t position = 0, number;
    bool is_lost = false;
    while ((number = runtime_key_locator_next(locator, hash, &position)) != 0) {
        const struct key_descriptor *file = file_at(runtime, number);
        const int found = key_files_find(runtime->key_files, &file->name, query, ret_key);
        if (found < 0)
            return MUTANT(key_unreadable_is_absent) ? 0 : found;
        const bool is_live = found && ret_key->time_us >= file->live_from_us;
        ret_key->file = number;
        if (is_live && ret_key->code != KEY_CODE_LOST)
            return 1;
        is_lost |= is_live;
        if (found && MUTANT(key_expired_ends_search))
            break;
    }

    if (is_lost)
        *ret_key = (struct stored_key){.code = KEY_CODE_LOST};
    return is_lost;
}

bool runtime_sealed_keys_find(const struct runtime *runtime, const struct key_query *query,
                              struct stored_key *ret_key) {
    int found = runtime->key_indexes->has_locator ? 0 : build_locator(runtime);
    if (found == 0)
        found = find(runtime, query, ret_key);
    if (found > 0 && (ret_key->length_bytes > runtime->context.response_max_bytes ||
                      (ret_key->code >= MRN_CODE_COUNT && ret_key->code != KEY_CODE_LOST)))
        found = MRN_ERR_CORRUPT;

    if (found > 0)
        runtime->key_indexes->found_us = region(runtime)->logical_time_us;
    if (!runtime->state.failed)
        runtime->key_indexes->error = 0;
    if (found < 0) {
        fail(runtime, found);
        *ret_key = (struct stored_key){.code = KEY_CODE_LOST};
    }
    return found != 0;
}

void runtime_sealed_keys_read(const struct runtime *runtime, const struct stored_key *key,
                              uint32_t from_bytes, void *ret_bytes, uint32_t length_bytes) {
    const int error = key_files_read(runtime->key_files, &file_at(runtime, key->file)->name,
                                     (uint32_t)key->position + from_bytes, ret_bytes, length_bytes);
    if (!error)
        return;
    memset(ret_bytes, 0, length_bytes);
    fail(runtime, error);
}

bool runtime_sealed_keys_are_in_demand(const struct runtime *runtime) {
    return runtime->key_indexes->found_us != 0 &&
           region(runtime)->logical_time_us - runtime->key_indexes->found_us < DEMAND_US;
}

void runtime_sealed_keys_read_ahead(const struct runtime *runtime, const uint8_t key[16],
                                    enum key_read_ahead part) {
    const uint64_t hash = key_record_hash(&runtime->digest_key, key, 16);
    uint32_t position = 0, number;
    while ((number = runtime_key_locator_next(&runtime->key_indexes->locator,
                                              locator_hash(runtime, hash), &position)) != 0)
        key_files_read_ahead(runtime->key_files, &file_at(runtime, number)->name, hash, part);
}

/* ---- new files ---- */

/* Numbers rotate, so the locator has usually purged one before it is used again. */
static uint16_t take_number(struct runtime *runtime) {
    struct sealed_head *head = head_change(runtime);
    do
        head->last_number = (uint16_t)(head->last_number % (KEY_LOCATOR_FILES - 1) + 1);
    while (file_at(runtime, head->last_number)->name.length_bytes != 0);
    head->file_count++;
    return head->last_number;
}

uint16_t runtime_sealed_keys_add(struct runtime *runtime, uint32_t log,
                                 const struct key_file_name *name, uint8_t *payload) {
    struct sealed_head *head = head_change(runtime);
    assert(head->file_count < SEALED_FILES_MAX);
    if (head->table_page == 0)
        head->table_page =
            runtime_pages_take(&runtime->state, REGION_GROWTH_OFFSET, SEALED_TABLE_ORDER);
    const int error = key_files_put(runtime->key_files, name, payload);
    if (error || head->table_page == 0) {
        runtime->key_indexes->error = error;
        runtime->state.failed = true;
        return 0;
    }

    const uint16_t number = take_number(runtime);
    *file_change(runtime, number) =
        (struct key_descriptor){.name = *name, .first_us = UINT64_MAX, .log = (uint16_t)log};
    if (head->newest[log] != 0)
        file_change(runtime, head->newest[log])->next = number;
    else
        head->oldest[log] = number;
    return head->newest[log] = number;
}

/* The algorithm of Misra and Gries: a caller without a counter takes its bytes from all others. */
static void count_caller(struct key_descriptor *file, uint64_t caller, uint32_t cost_bytes) {
    uint32_t least = 0;
    for (uint32_t i = 0; i < SEALED_CALLERS; i++) {
        if (file->callers[i] == caller && file->caller_bytes[i] != 0) {
            file->caller_bytes[i] += cost_bytes;
            return;
        }
        least = file->caller_bytes[i] < file->caller_bytes[least] ? i : least;
    }

    const uint32_t taken_bytes = min_of(cost_bytes, file->caller_bytes[least]);
    for (uint32_t i = 0; i < SEALED_CALLERS; i++)
        file->caller_bytes[i] -= taken_bytes;
    if (cost_bytes > taken_bytes) {
        file->callers[least] = caller;
        file->caller_bytes[least] = cost_bytes - taken_bytes;
    }
}

void runtime_sealed_keys_count(struct runtime *runtime, const struct stored_key *key,
                               uint64_t cost_bytes) {
    struct sealed_head *head = head_change(runtime);
    struct key_descriptor *file = file_change(runtime, head->sealing_file);
    const uint32_t entries =
        1 + (key->call.id != 0); /* of the locator, whose memory the limit bounds */
    head->count += entries;
    head->used_bytes += cost_bytes;
    file->count += entries;
    file->used_bytes += (uint32_t)cost_bytes;
    file->first_us = min_of(file->first_us, key->time_us);
    file->last_us = max_of(file->last_us, key->time_us);
    count_caller(file, key->caller, (uint32_t)cost_bytes);

    struct indexing indexing = {runtime, head->sealing_file};
    const struct wire_digest_key *seed = &runtime->digest_key;
    if (runtime->key_indexes->has_locator &&
        (!insert_hash(&indexing, key_record_hash(seed, key->key, sizeof key->key)) ||
         (key->call.id != 0 &&
          !insert_hash(&indexing, key_record_hash(seed, &key->call.id, sizeof key->call.id)))))
        runtime->state.failed = true;
}

static bool charge_callers(struct runtime *runtime, const struct key_descriptor *file, int sign) {
    bool has_memory = true;
    for (uint32_t i = 0; i < SEALED_CALLERS; i++)
        if (file->caller_bytes[i] != 0)
            has_memory &= key_indexes_charge(runtime->key_indexes, file->callers[i],
                                             sign * (int64_t)file->caller_bytes[i]);
    return has_memory;
}

void runtime_sealed_keys_complete(struct runtime *runtime) {
    if (!charge_callers(runtime, file_at(runtime, head_of(runtime)->sealing_file), 1))
        runtime->state.failed = true;
}

/* ---- expiry ---- */

/* Returns the number of the log's oldest complete file, or 0. */
static uint32_t oldest_of(const struct runtime *runtime, uint32_t log) {
    const struct sealed_head *head = head_of(runtime);
    return head->oldest[log] != head->sealing_file ? head->oldest[log] : 0;
}

bool runtime_sealed_keys_have_expired(const struct runtime *runtime, uint32_t log, uint64_t span_us,
                                      uint64_t time_us) {
    if (oldest_of(runtime, log) == 0)
        return false;
    const struct key_descriptor *file = file_at(runtime, oldest_of(runtime, log));
    return (file->live_from_us == 0 ? file->first_us : file->last_us) + span_us <= time_us;
}

static void drop_oldest(struct runtime *runtime, uint32_t log) {
    struct sealed_head *head = head_change(runtime);
    struct key_descriptor *file = file_change(runtime, head->oldest[log]);
    runtime_key_locator_drop(&runtime->key_indexes->locator, head->oldest[log],
                             file->name.entry_count);
    if (file->name.entry_count > 0) /* all files that were lost entirely share one empty file */
        key_files_release(runtime->key_files, &file->name, region(runtime)->exec_seq + 1);
    head->oldest[log] = file->next;
    if (file->next == 0)
        head->newest[log] = 0;
    head->file_count--;
    *file = (struct key_descriptor){0};
}

/* live_from_us never decreases, so a longer span revives no key. */
void runtime_sealed_keys_expire(struct runtime *runtime, uint32_t log, uint64_t span_us,
                                uint64_t time_us) {
    for (uint32_t i = 0, number; i < DROPPED_MAX && (number = oldest_of(runtime, log)) != 0; i++) {
        if (file_at(runtime, number)->first_us + span_us > time_us)
            return;
        struct key_descriptor *file = file_change(runtime, number);
        if (file->live_from_us == 0) {
            head_change(runtime)->count -= file->count;
            head_change(runtime)->used_bytes -= file->used_bytes;
            (void)charge_callers(runtime, file, -1);
        }
        file->live_from_us =
            max_of(MUTANT(key_revived) ? 0 : file->live_from_us, time_us - span_us + 1);
        if (file->last_us >= file->live_from_us)
            return;
        drop_oldest(runtime, log);
    }
}

/* ---- loading ---- */

static bool callers_are_valid(const struct key_descriptor *file) {
    for (uint32_t i = 0; i < SEALED_CALLERS; i++)
        if (file->caller_bytes[i] % 8 != 0)
            return false;
    return true;
}

static int open_log(struct runtime *runtime, uint32_t log, struct sealed_head *sums) {
    const struct sealed_head *head = head_of(runtime);
    uint32_t last = 0;
    for (uint32_t number = head->oldest[log]; number != 0; number = file_at(runtime, last)->next) {
        if (number >= KEY_LOCATOR_FILES || sums->file_count++ == head->file_count)
            return MRN_ERR_CORRUPT;
        const struct key_descriptor *file = file_at(runtime, last = number);
        if (file->log != log || !key_file_name_is_valid(&file->name) || !callers_are_valid(file))
            return MRN_ERR_CORRUPT;
        if (file->live_from_us != 0)
            continue;
        sums->count += file->count;
        sums->used_bytes += file->used_bytes;
        if (number != head->sealing_file && !charge_callers(runtime, file, 1))
            return MRN_ERR_NO_MEMORY;
    }
    return last == head->newest[log] ? 0 : MRN_ERR_CORRUPT;
}

int runtime_sealed_keys_open(struct runtime *runtime) {
    const struct sealed_head *head = head_of(runtime);
    struct sealed_head sums = {0};
    if (head->file_count > (head->table_page != 0 ? SEALED_FILES_MAX : 0) ||
        (head->table_page != 0 &&
         (uint64_t)head->table_page + (1 << SEALED_TABLE_ORDER) > runtime->state.page_count) ||
        head->sealing_log > KEY_STORE_LOGS ||
        (head->sealing_log != 0 && head->sealing_file == 0 &&
         head->file_count == SEALED_FILES_MAX) ||
        (head->sealing_file != 0 &&
         (head->sealing_log == 0 || head->sealing_file != head->newest[head->sealing_log - 1])))
        return MRN_ERR_CORRUPT;

    int error = 0;
    for (uint32_t log = 0; !error && log < KEY_STORE_LOGS; log++)
        error = open_log(runtime, log, &sums);
    uint32_t stored_count = 0;
    for (uint32_t number = 0; runtime_sealed_keys_next(runtime, &number) != NULL;)
        stored_count++;
    runtime->key_indexes->has_locator = head->file_count == 0;
    const bool adds_up = sums.file_count == head->file_count && stored_count == head->file_count &&
                         sums.count == head->count && sums.used_bytes == head->used_bytes;
    return error ? error : adds_up ? 0 : MRN_ERR_CORRUPT;
}

/* ---- for restores ---- */

/* The oldest files go first, because their source may soon delete them. */
int runtime_sealed_keys_copy(const struct runtime *runtime, const char *directory) {
    uint16_t next[KEY_STORE_LOGS];
    int error = 0;
    memcpy(next, head_of(runtime)->oldest, sizeof next);
    for (uint32_t i = 0, count = 0; !error && count < head_of(runtime)->file_count; i++) {
        uint16_t *number = &next[i % KEY_STORE_LOGS];
        if (*number == 0)
            continue;
        error = key_files_copy(runtime->key_files, &file_at(runtime, *number)->name, directory);
        *number = file_at(runtime, *number)->next;
        count++;
    }
    return error;
}

const char *runtime_sealed_keys_failure(const struct runtime *runtime) {
    return key_files_failure(runtime->key_files);
}

int runtime_sealed_keys_salvage(struct runtime *runtime, uint32_t number, const char *directory,
                                struct key_file_salvage *ret_salvage) {
    struct key_descriptor *file = file_change(runtime, number);
    assert(!runtime->key_indexes->has_locator);
    const bool is_complete = number != head_of(runtime)->sealing_file;
    const uint64_t time_us = is_complete ? file->last_us : region(runtime)->logical_time_us;
    int error =
        key_file_salvage(directory, &file->name, &runtime->digest_key, time_us, ret_salvage);
    if (error)
        return error;
    file->name = ret_salvage->name;
    error = key_files_put(runtime->key_files, &file->name, ret_salvage->payload);
    ret_salvage->payload = NULL;
    return error;
}
