#include "runtime/tables/generations.h"

#include <assert.h>
#include <string.h>

#include "runtime/tables/rows.h"

/* ---- which there are ---- */

static void conversions_close(struct generation *generation) {
    schema_conversion_close(generation->to_next);
    schema_conversion_close(generation->from_newest);
    generation->to_next = generation->from_newest = NULL;
}

/* In place of another; false: no memory. */
static bool conversion_open(const struct schema_table *from, const struct schema_table *to,
                            struct schema_conversion **conversion) {
    schema_conversion_close(*conversion);
    *conversion = NULL;
    if (schema_message_same(from->message, to->message))
        return true;
    *conversion = schema_conversion_open(from, to);
    return *conversion != NULL;
}

/* Callers know this layout from here on. */
static bool set_layout(struct generations *generations, const struct schema_table *schema) {
    bool opened = true;
    generations->schema = schema;
    for (uint32_t i = 0; i < generations->count; i++) {
        struct generation *generation = &generations->list[i];
        const struct schema_table *next = i > 0 ? generation[-1].schema : schema;
        opened = conversion_open(generation->schema, next, &generation->to_next) &&
                 conversion_open(schema, generation->schema, &generation->from_newest) && opened;
    }
    return opened;
}

bool runtime_generations_add(struct generations *generations, struct table *rows,
                             const struct schema_table *schema) {
    if (generations->count == GENERATIONS_MAX)
        return false;
    struct generation *list = generations->list;
    memmove(&list[1], &list[0], generations->count * sizeof list[0]);
    list[0] = (struct generation){.rows = rows, .schema = schema};
    generations->count++;
    return set_layout(generations, schema);
}

bool runtime_generations_view(struct generations *view, const struct generations *from,
                              const struct schema_table *schema) {
    *view = (struct generations){.count = from->count};
    for (uint32_t i = 0; i < from->count; i++)
        view->list[i] =
            (struct generation){.rows = from->list[i].rows, .schema = from->list[i].schema};
    return set_layout(view, schema);
}

void runtime_generations_drop(struct generations *generations) {
    assert(generations->count > 0);
    conversions_close(&generations->list[--generations->count]);
}

void runtime_generations_close(struct generations *generations) {
    while (generations->count > 0)
        runtime_generations_drop(generations);
}

uint64_t runtime_generations_count(const struct generations *generations) {
    uint64_t count = 0;
    for (uint32_t i = 0; i < generations->count; i++)
        count += runtime_table_count(generations->list[i].rows);
    return count;
}

/* ---- rows ---- */

/* In an older one, and what the key is there. */
static uint64_t find(const struct generation *generation, const void *key, uint64_t *ret_key) {
    if (runtime_table_count(generation->rows) == 0)
        return 0;
    if (generation->from_newest == NULL)
        memcpy(ret_key, key, generation->schema->key_bytes);
    else if (schema_convert_key(generation->from_newest, key, ret_key) != NULL)
        return 0; /* it could not have this key */
    return runtime_table_find(generation->rows, ret_key);
}

static void join(const struct generation *generation, const void *key, const void *value,
                 void *ret_row) {
    uint32_t key_bytes = generation->schema->key_bytes;
    struct_copy(ret_row, key, key_bytes);
    struct_copy((uint8_t *)ret_row + key_bytes, value, generation->rows->value_bytes);
}

/* Key and value of an entry as one row of the newest layout. */
static void load(const struct generations *generations, const struct generation *generation,
                 const void *key, const void *value, void *ret_row) {
    uint64_t rows[2][ROW_WORDS];
    uint32_t at = 0;
    if (generation == generations->list && generation->to_next == NULL) {
        join(generation, key, value, ret_row);
        return;
    }
    join(generation, key, value, rows[at]);
    for (uint32_t i = (uint32_t)(generation - generations->list) + 1; i-- > 0;) {
        const struct schema_conversion *to_next = generations->list[i].to_next;
        if (to_next == NULL)
            continue;
        const struct schema_field *wrong = schema_convert(to_next, rows[at], rows[1 - at]);
        assert(wrong == NULL); /* each layout holds what those before it held */
        (void)wrong;
        at = 1 - at;
    }
    memcpy(ret_row, rows[at], generations->schema->message->bytes);
}

/* A row that the newest layout does not have. */
__attribute__((noinline)) static bool look_older(const struct generations *generations,
                                                 const void *key, void *ret_row) {
    const struct generation *generation = generations->list;
    uint64_t old_key[KEY_WORDS], place;
    while (++generation < generations->list + generations->count)
        if ((place = find(generation, key, old_key)) != 0) {
            load(generations, generation, old_key, runtime_state_at(generation->rows->state, place),
                 ret_row);
            return true;
        }
    memset((uint8_t *)ret_row + generations->list->schema->key_bytes, 0,
           generations->list->rows->value_bytes);
    return false;
}

bool runtime_generations_look(const struct generations *generations, const void *key, void *ret_row,
                              uint64_t *ret_place) {
    const struct generation *newest = generations->list;
    uint64_t place = runtime_table_find(newest->rows, key);
    *ret_place = place;
    if (place == 0) {
        struct_copy(ret_row, key, newest->schema->key_bytes);
        return look_older(generations, key, ret_row);
    }
    join(newest, key, runtime_state_at(newest->rows->state, place), ret_row);
    return true;
}

bool runtime_generations_read(const struct generations *generations, const void *key,
                              void *ret_row) {
    uint64_t place;
    return runtime_generations_look(generations, key, ret_row, &place);
}

bool runtime_generations_read_found(const struct generations *generations, const void *key,
                                    const struct table_finding *finding, void *ret_row) {
    const struct generation *newest = generations->list;
    uint64_t place = runtime_table_found(newest->rows, key, finding);
    if (place == 0)
        return runtime_generations_read(generations, key, ret_row);
    join(newest, key, runtime_state_at(newest->rows->state, place), ret_row);
    return true;
}

static void load_at(const struct generations *generations, const struct generation *generation,
                    uint32_t place, void *ret_row) {
    const uint8_t *entry = runtime_table_at(generation->rows, place);
    load(generations, generation, entry, entry + generation->rows->value_at, ret_row);
}

void runtime_generations_at(const struct generations *generations, uint64_t nth, void *ret_row) {
    const struct generation *generation = generations->list;
    for (; nth >= runtime_table_count(generation->rows); generation++)
        nth -= runtime_table_count(generation->rows);
    assert(generation < generations->list + generations->count);
    load_at(generations, generation, (uint32_t)nth, ret_row);
}

void runtime_generations_last(const struct generations *generations, uint32_t generation,
                              void *ret_row) {
    const struct generation *from = &generations->list[generation];
    load_at(generations, from, runtime_table_count(from->rows) - 1, ret_row);
}

const void *runtime_generations_row(const struct generations *generations, uint64_t nth,
                                    uint64_t *room) {
    const struct generation *newest = generations->list;
    bool as_it_lies =
        newest->to_next == NULL && newest->rows->value_at == newest->schema->key_bytes;
    if (as_it_lies && nth < runtime_table_count(newest->rows))
        return runtime_table_at(newest->rows, (uint32_t)nth);
    runtime_generations_at(generations, nth, room);
    return room;
}

static int erase_older(const struct generations *generations, const void *key) {
    uint64_t old_key[KEY_WORDS];
    for (uint32_t i = 1; i < generations->count; i++)
        if (find(&generations->list[i], key, old_key) != 0)
            return runtime_table_erase(generations->list[i].rows, old_key);
    return 0;
}

uint64_t runtime_generations_add_row(const struct generations *generations, const void *key) {
    struct table *rows = generations->list[0].rows;
    if (generations->count > 1 && erase_older(generations, key) == 0 &&
        runtime_generations_count(generations) >= rows->entries_max)
        return 0;
    return runtime_table_add(rows, key);
}

uint64_t runtime_generations_place(const struct generations *generations, const void *key) {
    uint64_t place = runtime_table_find(generations->list[0].rows, key);
    return place != 0 ? place : runtime_generations_add_row(generations, key);
}

int runtime_generations_erase(const struct generations *generations, const void *key) {
    int erased = runtime_table_erase(generations->list[0].rows, key);
    return erased != 0 ? erased : erase_older(generations, key);
}

/* ---- moving ---- */

/* Replaces an entry of `from` with a blank one in `to`. Returns its place, or 0 if it doesn't fit. */
static uint64_t move_entry(struct table *from, const void *old_key, struct table *to,
                           const void *key) {
    int64_t *budget_bytes = &to->state->budget_left_bytes;
    const int64_t refund_bytes = from->budgeted ? from->entry_bytes : 0;
    *budget_bytes += refund_bytes;
    uint64_t place = runtime_table_add_moved(to, key, to->entry_bytes <= from->entry_bytes);
    *budget_bytes -= refund_bytes;
    if (place != 0) {
        int erased = runtime_table_erase(from, old_key);
        assert(erased == 1);
        (void)erased;
    }
    return place;
}

uint64_t runtime_generations_move_row(const struct generations *generations, const void *key) {
    uint64_t old_key[KEY_WORDS];
    uint32_t i = 1;
    while (i < generations->count && find(&generations->list[i], key, old_key) == 0)
        i++;
    assert(i < generations->count);
    return move_entry(generations->list[i].rows, old_key, generations->list[0].rows, key);
}

/* Moves the last row, because erasing it moves no other. Returns false if it doesn't fit. */
static bool move_last(const struct generations *generations, uint32_t generation) {
    struct table *newest = generations->list[0].rows, *from = generations->list[generation].rows;
    uint64_t old_key[KEY_WORDS], row[ROW_WORDS];
    memcpy(old_key, runtime_table_at(from, runtime_table_count(from) - 1), from->coding.key_bytes);
    runtime_generations_last(generations, generation, row);
    uint64_t place = move_entry(from, old_key, newest, row);
    if (place != 0)
        memcpy(runtime_state_write(newest->state, place, newest->value_bytes),
               (const uint8_t *)row + newest->coding.key_bytes, newest->value_bytes);
    return place != 0;
}

uint32_t runtime_generations_move(const struct generations *generations, uint32_t rows_max) {
    uint32_t moved = 0;
    for (uint32_t i = generations->count; i-- > 1;)
        while (moved < rows_max && runtime_table_count(generations->list[i].rows) > 0 &&
               move_last(generations, i))
            moved++;
    return moved;
}
