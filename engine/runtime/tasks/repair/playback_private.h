/* What the files of a playback share: playback.c has its steps and calls, and playback_rows.c its tables.
 * All functions run within the method that is played. A difference stops that method. */
#ifndef MAROON_RUNTIME_TASKS_REPAIR_PLAYBACK_PRIVATE_H
#define MAROON_RUNTIME_TASKS_REPAIR_PLAYBACK_PRIVATE_H

#include "runtime/exec/module.h"
#include "runtime/tasks/repair/playback.h"

#define PLAYBACK_ENTRY_WORK 10 /* for each entry that a search visits */

struct playback {
    const struct row_application *own; /* the call's version */
    struct history_entry *entries;
    struct history_entry *step, *end;         /* its HISTORY_STEP, and the entry after its last */
    struct history_entry *next;               /* no effect before this one is left */
    uint32_t step_number;                     /* from 1 */
    bool is_pruned;                           /* since the step ran */
    uint8_t *room;                            /* HISTORY_MAX_BYTES, for encodings */
    const struct schema_method *compensation; /* the last that was registered */
    struct playback_result *result;
};

static inline struct playback *playback_here(void) {
    return module_current->context->playback;
}

static inline bool playback_equal(struct bytes a, struct bytes b) {
    return pb_length(a) == pb_length(b) && (a.at == a.end || memcmp(a.at, b.at, pb_length(a)) == 0);
}

/* Stops with the difference "step N ...". */
_Noreturn void playback_differ(const char *format, ...) __attribute__((format(printf, 1, 2)));
void playback_charge(uint64_t units);
/* Takes the step's next effect, which must have this kind and subject. */
const struct history_entry *playback_expect(enum history_kind kind, uint64_t subject);
/* Decodes a recorded message for the method. `known` is as for history_misfit. */
void playback_decode(const struct schema_message *type, const struct schema_message *known,
                     struct bytes bytes, void *ret_struct);
/* "Order" for "shop.v1.Order". */
const char *playback_short_name(const char *name);

uint32_t playback_row_get(uint32_t table, const void *key, void *ret_row);
void playback_row_save(uint32_t table, void *row);
void playback_row_insert(uint32_t table, void *row);
uint32_t playback_row_delete(uint32_t table, const void *key);
uint64_t playback_row_count(uint32_t table);
void playback_scan_begin(uint32_t table, uint32_t index, uint32_t given, uint32_t fixed,
                         uint32_t flags, const void *row, void *ret_scan);
uint32_t playback_scan_next(void *scan, void *ret_row);
uint32_t playback_task_watch(uint32_t table, const void *row);

#endif
