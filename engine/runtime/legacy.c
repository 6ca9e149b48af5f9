#include "runtime/legacy.h"

#include <assert.h>
#include <string.h>

#include "runtime/tables/rows.h"

/* Moves the last row of a generation. A row that does not fit is erased and added again, which
 * reorders its hash chain and so changes the state's hash. */
static bool move_last(const struct generations *generations, uint32_t generation) {
    struct table *newest = generations->list[0].rows, *from = generations->list[generation].rows;
    uint64_t entry[ROW_WORDS], row[ROW_WORDS];
    runtime_generations_last(generations, generation, row);
    memcpy(entry, runtime_table_at(from, runtime_table_count(from) - 1), from->link_at);
    int erased = runtime_table_erase(from, entry);
    assert(erased == 1);
    (void)erased;
    uint64_t place = runtime_table_insert(newest, row);
    if (place != 0) {
        memcpy(runtime_state_write(newest->state, place, newest->value_bytes),
               (const uint8_t *)row + newest->coding.key_bytes, newest->value_bytes);
        return true;
    }
    place = runtime_table_add_moved(from, entry, true); /* the state may be over its limit */
    assert(place != 0);
    memcpy(runtime_state_write(from->state, place, from->value_bytes),
           (const uint8_t *)entry + from->value_at, from->value_bytes);
    return false;
}

uint32_t runtime_legacy_move(const struct generations *generations, uint32_t rows_max) {
    uint32_t moved = 0;
    for (uint32_t i = generations->count; i-- > 1;)
        for (; runtime_table_count(generations->list[i].rows) > 0; moved++)
            if (moved == rows_max || !move_last(generations, i))
                return moved;
    return moved;
}

uint32_t runtime_legacy_index_place(const struct schema_table *stored,
                                    const struct schema_index *wanted) {
    for (uint32_t i = 0; i < stored->index_count; i++)
        if (runtime_index_same(&stored->indexes[i], wanted))
            return i;
    return SCHEMA_NOWHERE;
}
