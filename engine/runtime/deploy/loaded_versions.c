/* Decides which modules a node must have compiled and loaded.
 *
 * Below level 9, that includes every version with durable calls. Since then it includes at most
 * CATALOGUE_LOADED_MAX of them, which the state lists. A step of any other version adds it to the
 * list, and runs in the next epoch. An epoch therefore knows before it starts which machine code it
 * can need, and a node never waits in the middle of one. */
#include "runtime/internal.h"

static bool is_pinned(const struct runtime *runtime, uint32_t code) {
    return runtime_version_calls(runtime, code) > 0 &&
           runtime_version_record(runtime, code)->status != RUNTIME_VERSION_ACTIVE;
}

static const struct loaded_code *find_loaded(const struct runtime *runtime, uint32_t code) {
    const struct loaded_code *list = runtime_versions_head(runtime)->loaded;
    for (uint32_t i = 0; i < CATALOGUE_LOADED_MAX; i++)
        if (list[i].code == code + 1)
            return &list[i];
    return NULL;
}

/* Takes an entry that is no longer needed, or else the oldest. */
static void add_loaded(struct runtime *runtime, uint32_t code, uint64_t added_us) {
    struct versions_head *head = runtime_versions_head_change(runtime);
    struct loaded_code *oldest = head->loaded;
    bool evicts = true;
    for (uint32_t i = 0; i < CATALOGUE_LOADED_MAX && evicts; i++) {
        struct loaded_code *entry = &head->loaded[i];
        evicts = entry->code != 0 && is_pinned(runtime, entry->code - 1);
        if (!evicts || entry->added_us < oldest->added_us)
            oldest = entry;
    }
    head->has_evicted |= evicts;
    *oldest = (struct loaded_code){.added_us = added_us, .code = code + 1};
    runtime->deployment->ready = false;
}

void runtime_version_keep_loaded(struct runtime *runtime, uint32_t code) {
    if (runtime_has(runtime, FEATURE_MANY_VERSIONS) && is_pinned(runtime, code) &&
        find_loaded(runtime, code) == NULL)
        add_loaded(runtime, code, region(runtime)->logical_time_us - 1);
}

void runtime_versions_begin(struct runtime *runtime) {
    for (uint32_t i = 0; i < RUNTIME_VERSIONS_MAX; i++)
        runtime_version_keep_loaded(runtime, i);
}

bool runtime_version_load(struct runtime *runtime, uint32_t code) {
    const uint64_t now_us = region(runtime)->logical_time_us;
    if (!is_pinned(runtime, code))
        return true;
    const struct loaded_code *entry = find_loaded(runtime, code);
    if (entry == NULL)
        add_loaded(runtime, code, now_us);
    return entry != NULL && entry->added_us != now_us;
}

bool runtime_version_is_loaded(const struct runtime *runtime, uint32_t code) {
    return is_pinned(runtime, code) &&
           (!runtime_has(runtime, FEATURE_MANY_VERSIONS) || find_loaded(runtime, code) != NULL);
}

/* ---- machine code ---- */

void *runtime_version_machine(const struct runtime *runtime, uint32_t code) {
    const struct runtime_machine *machine = &runtime->config.machine;
    return machine->find != NULL
               ? machine->find(machine->user, &runtime_version_record(runtime, code)->hash)
               : NULL;
}

bool runtime_deployment_ready(struct runtime *runtime) {
    bool ready = true;
    if (runtime->deployment == NULL || runtime->deployment->ready)
        return true;
    for (uint32_t i = 0; i < RUNTIME_VERSIONS_MAX; i++) {
        struct row_application *rows = &runtime->deployment->applications[i].rows;
        if (rows->schema == NULL || rows->instance != NULL)
            continue;
        rows->instance = runtime_version_machine(runtime, rows->code - 1);
        ready &= rows->instance != NULL;
    }
    for (uint32_t i = 0; ready && i < runtime_version_slots(runtime); i++)
        ready =
            !runtime_version_is_loaded(runtime, i) || runtime_version_machine(runtime, i) != NULL;
    return runtime->deployment->ready = ready;
}

struct needed {
    uint32_t count;
    uint32_t codes[RUNTIME_VERSIONS_NEEDED_MAX]; /* slot + 1 */
};

static void need(struct needed *needed, uint32_t code) {
    for (uint32_t i = 0; i < needed->count && code != 0; i++)
        if (needed->codes[i] == code)
            return;
    assert(code == 0 || needed->count < RUNTIME_VERSIONS_NEEDED_MAX);
    if (code != 0)
        needed->codes[needed->count++] = code;
}

/* First those that execution waits for, then those that a deployment or a rollback would need. */
static void list_needed(const struct runtime *runtime, struct needed *ret_needed) {
    const struct application_record *applications = runtime_catalogue(runtime)->applications;
    uint32_t next[RUNTIME_VERSIONS_MAX];
    ret_needed->count = 0;
    for (uint32_t i = 0; i < RUNTIME_VERSIONS_MAX; i++)
        need(ret_needed, applications[i].active);
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++)
        need(ret_needed, runtime_version_is_loaded(runtime, i) ? i + 1 : 0);
    need(ret_needed, runtime->deployment->awaited);
    runtime_next_codes(runtime, next);
    for (uint32_t i = 0; i < RUNTIME_VERSIONS_MAX; i++)
        need(ret_needed, next[i]);
    for (uint32_t i = 0; i < RUNTIME_VERSIONS_MAX; i++)
        need(ret_needed, applications[i].before);
}

bool runtime_code_wanted(const struct runtime *runtime, uint32_t nth, struct wire_hash *ret_hash,
                         const void **ret_bytes, uint32_t *ret_length_bytes) {
    struct needed needed;
    if (runtime->deployment == NULL)
        return false;
    list_needed(runtime, &needed);
    for (uint32_t i = 0; i < needed.count; i++) {
        const struct code_record *record = runtime_version_record(runtime, needed.codes[i] - 1);
        if (runtime_version_machine(runtime, needed.codes[i] - 1) != NULL ||
            runtime_version_refused(runtime, &record->hash))
            continue;
        if (nth > 0) {
            nth--;
            continue;
        }
        const void *file = runtime_engine_join(runtime, record);
        if (file == NULL) /* no memory: it stays wanted */
            continue;
        *ret_hash = record->hash;
        *ret_bytes = file;
        *ret_length_bytes = record->file.length_bytes + runtime_engine_bytes(runtime, record);
        return true;
    }
    return false;
}
