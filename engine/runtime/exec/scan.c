/* Scans of indexes. A scan lies in the memory of the call; its position is a key of the index as the
 * application's code has it, which can be narrower than the one that is kept. */
#include <assert.h>
#include <string.h>

#include "runtime/exec/module.h"
#include "runtime/exec/observe.h"
#include "runtime/exec/scan_visits.h"
#include "runtime/internal.h"
#include "runtime/tables/words.h"
#include "runtime/watch/hooks.h"
#include "schema/codec/varint.h"

struct scan {
    struct mrn_scan head;
    uint64_t key[BTREE_KEY_WORDS_MAX]; /* so many as the index has */
};
#define SCAN_GIVEN_SHIFT 8  /* flags above: parts of the position that count */
#define SCAN_SHORT 3        /* rows: one that has given more will go on */
#define SKIP_ROWS_MAX 65536 /* per request, because its fuel is charged afterwards */
/* From level 9 on, bits 3 to 7 and 17 to 31 of the flags hold a tag (scan_visits.h). */
#define SCAN_TAG_LOW UINT32_C(0x000000f8)
#define SCAN_TAG_HIGH UINT32_C(0xfffe0000)

static uint32_t tag_to_flags(uint32_t tag) {
    return (tag << 3 & SCAN_TAG_LOW) | (tag << (32 - SCAN_TAG_BITS) & SCAN_TAG_HIGH);
}

static uint32_t tag_of_flags(uint32_t flags) {
    return (flags & SCAN_TAG_LOW) >> 3 | (flags & SCAN_TAG_HIGH) >> (32 - SCAN_TAG_BITS);
}

/* The runtime's own scans see the rows as they are. */
__attribute__((noinline)) static bool scans_are_stable(void) {
    const struct module_call *call = module_current;
    return call->application->code != CATALOGUE_SYSTEM_CODE &&
           runtime_has(call->runtime, FEATURE_STABLE_SCANS);
}

static inline bool may_revisit(const struct row_table *table) {
    return (module_rows()->grown_tables & runtime_table_bit(table)) != 0 && scans_are_stable();
}

/* A scan without a tag counts as older than all changes of its transaction. It would take a row that was
 * deleted before it began, and inserted again, for one that has moved. */
static inline void track_after_deletes(const struct row_table *table) {
    struct rows *rows = module_rows();
    if (rows->shrunk_tables != 0 &&
        runtime_has(module_current->runtime, FEATURE_SCANS_AFTER_DELETES))
        rows->grown_tables |= rows->shrunk_tables & runtime_table_bit(table);
}

static const struct schema_index *index_at(const struct row_table *table, uint32_t number) {
    if (number >= table->code->index_count)
        module_stop(MRN_CODE_INTERNAL, "an index that the schema does not have");
    return &table->code->indexes[number];
}

/* Where the index is kept: older code can have others, in another order. */
static uint32_t index_place(const struct row_table *table, uint32_t number) {
    uint32_t place = table->index_places != NULL ? table->index_places[number] : number;
    if (place == SCHEMA_NOWHERE)
        module_stop_reason(
            REASON_INDEX_GONE,
            "the active version has no such index any more, and the call began before it",
            "%.100s|%.200s", table->code->indexes[number].name, table->code->message->name);
    return place;
}

static size_t scan_bytes(const struct schema_index *index) {
    return offsetof(struct scan, key) + index->words * sizeof(uint64_t);
}

/* Whether a module has laid the scan over the row. */
static inline bool scan_over(const struct scan *scan, const struct schema_index *index,
                             const void *row, const struct row_table *table) {
    uintptr_t scan_at = (uintptr_t)scan, row_at = (uintptr_t)row;
    return scan_at < row_at + table->code->message->bytes && row_at < scan_at + scan_bytes(index);
}

static bool scan_copies(void) {
    return runtime_has(module_current->runtime, FEATURE_SCAN_COPIES);
}

void mrn_scan_begin(uint32_t table, uint32_t index, uint32_t given, uint32_t fixed, uint32_t flags,
                    const void *row, void *ret_scan) {
    const struct row_table *of = module_table(table);
    const struct schema_index *i = index_at(of, index);
    const uint8_t rest = flags & MRN_SCAN_DOWN ? UINT8_MAX : 0;
    const bool over = given != 0 && scan_over(ret_scan, i, row, of), copies = over && scan_copies();
    struct scan copy, *scan = copies ? &copy : ret_scan;
    if (given > i->part_count || fixed > given)
        module_stop(MRN_CODE_INTERNAL, "more fields than the index has");
    (over && !copies ? schema_index_key_over : schema_index_key)(i, row, given, rest, scan->key);
    flags = (flags & (MRN_SCAN_DOWN | MRN_SCAN_BEHIND)) | given << SCAN_GIVEN_SHIFT;
    track_after_deletes(of);
    if (may_revisit(of))
        flags |= tag_to_flags(scan_visits_begin());
    scan->head = (struct mrn_scan){table, index, schema_index_bytes(i, fixed), flags};
    if (copies)
        memcpy(ret_scan, &copy, scan_bytes(i));
}

/* The position as a key of the index, and how much of it stays the same in this scan. */
static uint32_t scan_position(const struct scan *scan, const struct schema_index *code,
                              const struct schema_index *index, uint64_t *ret_key) {
    uint32_t given = scan->head.flags >> SCAN_GIVEN_SHIFT, fixed = 0;
    if ((scan->head.flags & SCAN_TAG_HIGH) != 0 && scans_are_stable())
        given &= ~SCAN_TAG_HIGH >> SCAN_GIVEN_SHIFT;
    if (given > code->part_count)
        given = code->part_count;
    schema_index_convert(code, scan->key, given, scan->head.flags & MRN_SCAN_DOWN ? UINT8_MAX : 0,
                         index, ret_key);
    while (fixed < given && schema_index_bytes(code, fixed) < scan->head.fixed_bytes)
        fixed++;
    return schema_index_bytes(index, fixed);
}

/* The next row's key of the index; NULL: the scan is at its end. */
static const uint64_t *scan_find(const struct scan *scan, const struct row_table *table,
                                 const struct schema_index *code, const struct schema_index *index,
                                 struct btree *btree, uint32_t *ret_fixed_bytes) {
    uint64_t converted[BTREE_KEY_WORDS_MAX];
    const uint64_t *key = scan->key;
    uint32_t fixed_bytes = scan->head.fixed_bytes;
    if (table->to_rows != NULL) {
        fixed_bytes = scan_position(scan, code, index, converted);
        key = converted;
    }
    bool with = !(scan->head.flags & MRN_SCAN_BEHIND);
    const uint64_t *found = scan->head.flags & MRN_SCAN_DOWN
                                ? runtime_btree_below(btree, key, with)
                                : runtime_btree_above(btree, key, with);
    bool goes_on = found != NULL && fixed_bytes <= index->words * sizeof key[0] &&
                   schema_index_same(found, key, fixed_bytes);
    *ret_fixed_bytes = fixed_bytes;
    return goes_on ? found : NULL;
}

/* As it lies, of a key that the index has. */
static bool scan_read(const struct scan *scan, const struct row_table *table,
                      const struct schema_index *index, const struct btree *btree,
                      const uint64_t *found, uint32_t fixed_bytes, void *ret_row) {
    if (btree->last.run < SCAN_SHORT) {
        uint64_t key[KEY_WORDS], place;
        struct_clear_words(key, (table->schema->key_bytes + 7) & ~7U);
        schema_index_row(index, found, key);
        bool there = runtime_generations_look(&table->rows, key, ret_row, &place);
        module_see(table, place, NULL, NULL);
        return there;
    }
    const struct prefetch_row *row =
        runtime_prefetch(&module_rows()->prefetch, &table->rows, index, btree, found, fixed_bytes,
                         (scan->head.flags & MRN_SCAN_DOWN) != 0);
    return runtime_generations_read_found(&table->rows, row->key, &row->finding, ret_row);
}

/* Sets the flags for a position that is the whole key of a row that the scan has passed. */
static inline void scan_pass(struct scan *scan, const struct schema_index *code) {
    scan->head.flags =
        (scan->head.flags & MRN_SCAN_DOWN) | MRN_SCAN_BEHIND | code->part_count << SCAN_GIVEN_SHIFT;
}

/* Reads the row of `found`, if there is one, and moves the scan there. `over`: row and scan have memory
 * in common. */
static inline uint32_t scan_advance(struct scan *scan, const struct row_table *table,
                                    const struct schema_index *code, uint32_t place,
                                    const uint64_t *found, uint32_t fixed_bytes, void *ret_row,
                                    bool over) {
    const struct schema_index *index = &table->schema->indexes[place];
    const struct btree *btree = &module_rows()->btrees[table->first_index + place];
    uint64_t row[ROW_WORDS];
    if (found == NULL) {
        memset(ret_row, 0, table->code->message->bytes);
        return 0;
    }
    bool there = scan_read(scan, table, index, btree, found, fixed_bytes,
                           table->to_code != NULL ? row : ret_row);
    assert(there);
    scan_pass(scan, code);
    if (table->to_code == NULL) {
        for (uint32_t i = 0; i < code->words; i++)
            scan->key[i] = found[i];
    } else {
        module_give_row(table, row, ret_row);
        (over ? schema_index_key_over : schema_index_key)(code, ret_row, code->part_count, 0,
                                                          scan->key);
    }
    return there;
}

static inline uint32_t scan_next(struct scan *scan, const struct row_table *table,
                                 const struct schema_index *code, void *ret_row, bool over) {
    uint32_t place = index_place(table, scan->head.index), fixed_bytes;
    const uint64_t *found =
        scan_find(scan, table, code, &table->schema->indexes[place],
                  &module_rows()->btrees[table->first_index + place], &fixed_bytes);
    return scan_advance(scan, table, code, place, found, fixed_bytes, ret_row, over);
}

/* The same for rows that lie as the code has them, and nowhere else. */
static uint32_t next_plain(struct scan *scan, const struct row_table *table,
                           const struct schema_index *index, uint8_t *ret_row) {
    const uint32_t fixed_bytes = scan->head.fixed_bytes, key_bytes = table->schema->key_bytes;
    const bool down = (scan->head.flags & MRN_SCAN_DOWN) != 0;
    const bool with = !(scan->head.flags & MRN_SCAN_BEHIND);
    const struct table *rows = table->rows.list[0].rows;
    struct btree *btree = &module_rows()->btrees[table->first_index + scan->head.index];
    const uint64_t *found = down ? runtime_btree_below(btree, scan->key, with)
                                 : runtime_btree_above(btree, scan->key, with);
    if (found == NULL || fixed_bytes > index->words * sizeof found[0] ||
        !schema_index_same(found, scan->key, fixed_bytes)) {
        memset(ret_row, 0, table->schema->message->bytes);
        return 0;
    }
    if (btree->last.run < SCAN_SHORT) {
        struct_clear_words(ret_row, (key_bytes + 7) & ~7U); /* the rest of the row is longer */
        schema_index_row(index, found, ret_row);
        uint64_t place = runtime_table_find(rows, ret_row);
        assert(place != 0);
        struct_copy(ret_row + key_bytes, runtime_state_at(rows->state, place), rows->value_bytes);
        module_see(table, place, found, btree);
    } else {
        bool there = scan_read(scan, table, index, btree, found, fixed_bytes, ret_row);
        assert(there);
        (void)there;
    }
    scan_pass(scan, index);
    struct_copy(scan->key, found, index->words * sizeof found[0]);
    return 1;
}

/* Where the scan lies over the row. */
__attribute__((noinline)) static uint32_t next_over(struct scan *scan,
                                                    const struct row_table *table,
                                                    const struct schema_index *code,
                                                    void *ret_row) {
    struct scan copy;
    if (!scan_copies())
        return scan_next(scan, table, code, ret_row, true);
    memcpy(&copy, scan, scan_bytes(code));
    uint32_t there = scan_next(&copy, table, code, ret_row, false);
    memcpy(scan, &copy, scan_bytes(code));
    return there;
}

/* The range may point to the scan's key, or to `converted`. */
static struct scan_range range_of(const struct scan *scan, const struct row_table *table,
                                  const struct schema_index *code, uint64_t *converted) {
    struct scan_range range = {.table = table,
                               .index = index_place(table, scan->head.index),
                               .position = scan->key,
                               .fixed_bytes = scan->head.fixed_bytes,
                               .down = (scan->head.flags & MRN_SCAN_DOWN) != 0,
                               .inclusive = !(scan->head.flags & MRN_SCAN_BEHIND)};
    if (table->to_rows != NULL) {
        range.fixed_bytes =
            scan_position(scan, code, &table->schema->indexes[range.index], converted);
        range.position = converted;
    }
    return range;
}

/* After the transaction has added index entries. It works on a copy, as the scan may overlap the row. */
__attribute__((noinline)) static uint32_t next_unvisited(struct scan *scan,
                                                         const struct row_table *table,
                                                         const struct schema_index *code,
                                                         void *ret_row) {
    uint64_t converted[BTREE_KEY_WORDS_MAX];
    struct scan copy;
    memcpy(&copy, scan, scan_bytes(code));
    const struct scan_range range = range_of(&copy, table, code, converted);
    uint32_t tag = tag_of_flags(copy.head.flags);
    const uint64_t *found = scan_visits_next(&range, &tag);
    uint32_t there =
        scan_advance(&copy, table, code, range.index, found, range.fixed_bytes, ret_row, false);
    copy.head.flags = (copy.head.flags & ~(SCAN_TAG_LOW | SCAN_TAG_HIGH)) | tag_to_flags(tag);
    memcpy(scan, &copy, scan_bytes(code));
    return there;
}

/* The SDKs spend fuel on following the rows that a durable call moves (maroon/scan_moves.h). The lower price
 * makes up for that. ABI 1 charges for this code even in a call that skips it. */
bool module_has_cheap_scans(uint32_t abi) {
    const struct module_call *call = module_current;
    return (abi == 1 || call->method->durable) && runtime_has(call->runtime, FEATURE_CHEAP_SCANS);
}

/* ---- skipping ---- */

bool module_scans_skip(void) {
    return scans_are_stable();
}

static bool is_within(const uint64_t *key, struct btree_bound end, uint32_t words, bool down) {
    return words_below(down ? end.key : key, down ? key : end.key, words, end.inclusive);
}

/* The end of the fixed prefix or the requested end, whichever comes first. Its key is in `ret_key`. */
static struct btree_bound skip_end(const struct scan *scan, const struct schema_index *code,
                                   const struct scan_range *range, const struct mrn_skip *request,
                                   uint64_t *ret_key) {
    const uint32_t words = range->table->schema->indexes[range->index].words;
    const struct btree_bound prefix_end = {ret_key, true};
    assert(words > 0);
    for (uint32_t i = 0; i < words; i++) {
        const uint32_t kept = range->fixed_bytes > 8 * i ? range->fixed_bytes - 8 * i : 0;
        const uint64_t rest = kept < 8 ? UINT64_MAX >> 8 * kept : 0;
        ret_key[i] = range->down ? range->position[i] & ~rest : range->position[i] | rest;
    }
    if (request->end == MRN_END_NONE)
        return prefix_end;
    uint64_t converted[BTREE_KEY_WORDS_MAX];
    struct scan end;
    memcpy(&end, request + 1, scan_bytes(code));
    end.head.index = scan->head.index;
    const uint64_t *key = range_of(&end, range->table, code, converted).position;
    if (!is_within(key, prefix_end, words, range->down))
        return prefix_end;
    return (struct btree_bound){memcpy(ret_key, key, words * sizeof key[0]),
                                request->end == MRN_END_INCLUDED};
}

/* `room` has the request, and may overlap the scan. */
__attribute__((noinline)) static uint32_t skip_rows(struct scan *scan,
                                                    const struct row_table *table,
                                                    const struct schema_index *code, void *room) {
    uint64_t converted[BTREE_KEY_WORDS_MAX], end_key[BTREE_KEY_WORDS_MAX];
    const struct mrn_skip *request = room;
    struct scan copy;
    memcpy(&copy, scan, scan_bytes(code));
    const struct scan_range range = range_of(&copy, table, code, converted);
    const struct schema_index *index = &table->schema->indexes[range.index];
    if (range.fixed_bytes > index->words * sizeof end_key[0] || request->count == 0)
        return 0;
    const struct btree_bound end = skip_end(&copy, code, &range, request, end_key);
    const bool tracked = may_revisit(table);
    uint32_t tag = tag_of_flags(copy.head.flags);
    const uint64_t *last = tracked ? scan_visits_next(&range, &tag) : NULL;
    const bool singly = tracked && !scan_visits_undisturbed(tag);
    const uint32_t most = singly                           ? 1
                          : request->count < SKIP_ROWS_MAX ? (uint32_t)request->count
                                                           : SKIP_ROWS_MAX;
    const uint32_t count =
        singly ? last != NULL && is_within(last, end, index->words, range.down)
               : runtime_btree_skip(&module_rows()->btrees[table->first_index + range.index],
                                    (struct btree_bound){range.position, range.inclusive}, end,
                                    range.down, most, &last);
    if (count > 0 && runtime_index_same(code, index)) {
        scan_pass(&copy, code);
        memcpy(copy.key, last, code->words * sizeof last[0]);
    } else if (count > 0) { /* only the row can give the position in the narrower index */
        (void)scan_advance(&copy, table, code, range.index, last, range.fixed_bytes, room, false);
    }
    copy.head.flags = (copy.head.flags & ~(SCAN_TAG_LOW | SCAN_TAG_HIGH)) | tag_to_flags(tag) |
                      (count < most ? (uint32_t)MRN_SCAN_SKIP : 0);
    memcpy(scan, &copy, scan_bytes(code));
    return count;
}

/* ---- for histories ---- */

/* Trailing zeros are left out, so the bound of a string does not matter. */
static uint8_t *describe_position(const struct scan *scan, const struct schema_index *code,
                                  uint8_t *to) {
    const uint32_t given = (scan->head.flags & ~SCAN_TAG_HIGH) >> SCAN_GIVEN_SHIFT;
    *to++ = scan->head.flags & (MRN_SCAN_DOWN | MRN_SCAN_BEHIND);
    to += pb_write_varint(to, given);
    for (uint32_t i = 0; i < given && i < code->part_count; i++) {
        const struct schema_part *part = &code->parts[i];
        uint8_t bytes[SCHEMA_LONG_INDEX_KEY_MAX_BYTES];
        uint32_t length_bytes = 0;
        for (uint32_t k = 0, at = part->at_bytes; k < part->bytes; k++, at++) {
            bytes[k] = (uint8_t)(scan->key[at / 8] >> (56 - 8 * (at % 8)));
            length_bytes = bytes[k] != 0 ? k + 1 : length_bytes;
        }

        *to++ = (uint8_t)(part->field->kind << 2 | part->optional << 1 |
                          (part->at_bytes < scan->head.fixed_bytes));
        to += pb_write_varint(to, length_bytes);
        memcpy(to, bytes, length_bytes);
        to += length_bytes;
    }
    return to;
}

uint32_t module_scan_describe(const void *at, const void *row,
                              uint8_t ret_text[MODULE_SCAN_TEXT_BYTES]) {
    const struct scan *scan = at;
    const struct schema_index *code = index_at(module_table(scan->head.table), scan->head.index);
    uint8_t *to = ret_text + pb_write_varint(ret_text, code->part_count);
    for (uint32_t i = 0; i < code->part_count; i++)
        to += pb_write_varint(to, code->parts[i].field->number);
    to = describe_position(scan, code, to);

    const struct mrn_skip *skip = row;
    if (row != NULL && (scan->head.flags & MRN_SCAN_SKIP)) {
        to += pb_write_varint(to, skip->count);
        to += pb_write_varint(to, skip->end);
        if (skip->end != MRN_END_NONE)
            to = describe_position((const struct scan *)(skip + 1), code, to);
    }
    return (uint32_t)(to - ret_text);
}

void module_scan_key(const void *at, void *ret_row) {
    const struct scan *scan = at;
    const struct row_table *table = module_table(scan->head.table);
    schema_index_row(index_at(table, scan->head.index), scan->key,
                     memset(ret_row, 0, table->code->message->bytes));
}

void module_scan_pass(void *at, const void *row) {
    struct scan *scan = at;
    const struct schema_index *code = index_at(module_table(scan->head.table), scan->head.index);
    scan_pass(scan, code);
    schema_index_key(code, row, code->part_count, 0, scan->key);
}

/* ---- the next row ---- */

/* Adds the scan's fixed prefix to the read set, and the row that it is about to return. */
static void add_to_read_set(const struct scan *scan) {
    const struct row_table *table = module_table(scan->head.table);
    const struct schema_index *code = index_at(table, scan->head.index);
    const uint32_t place = index_place(table, scan->head.index);
    const struct schema_index *index = &table->schema->indexes[place];
    struct rows *rows = module_rows();
    uint64_t position[BTREE_KEY_WORDS_MAX], key[KEY_WORDS] = {0};
    uint32_t fixed_bytes;
    const uint64_t *found = scan_find(scan, table, code, index,
                                      &rows->btrees[table->first_index + place], &fixed_bytes);
    if (table->to_rows != NULL)
        (void)scan_position(scan, code, index, position);
    read_set_add_prefix(rows->read_set, table->first_index + place, index,
                        table->to_rows != NULL ? position : scan->key, fixed_bytes);
    if (found == NULL)
        return;
    schema_index_row(index, found, key);
    read_set_add_key(rows->read_set, watch_table_number(table), key, table->schema->key_bytes);
}

/* Set by observe_next for the one call of mrn_scan_next that it makes, which clears it at once. */
static _Thread_local bool is_observed;

/* Returns whether observe_next must take over. */
__attribute__((noinline, cold)) static bool track_next(const struct scan *scan) {
    if (!module_observes_reads()) {
        add_to_read_set(scan);
        return false;
    }
    const bool was_observed = is_observed;
    is_observed = false;
    return !was_observed;
}

/* Advances the scan, and reports what that has returned. */
/* NOLINTNEXTLINE(misc-no-recursion): one level deep */
__attribute__((noinline, cold)) static uint32_t observe_next(struct scan *scan, void *ret_row) {
    const struct row_table *table = module_table(scan->head.table);
    const struct schema_index *code = index_at(table, scan->head.index);
    uint64_t key[KEY_WORDS];
    struct scan before;
    memcpy(&before, scan, scan_bytes(code));
    is_observed = true;
    const uint32_t count = mrn_scan_next(scan, ret_row);
    const bool skips = (before.head.flags & MRN_SCAN_SKIP) && module_scans_skip();
    const uint32_t given = (before.head.flags & ~SCAN_TAG_HIGH) >> SCAN_GIVEN_SHIFT;
    if (!skips && count > 0)
        module_stored_key(table, ret_row, key);
    module_observe_read(
        table,
        (struct runtime_read){.kind = skips ? RUNTIME_READ_SKIP : RUNTIME_READ_SCAN,
                              .key = !skips && count > 0 ? key : NULL,
                              .count = count,
                              .index = code,
                              .position = before.key,
                              .fixed_bytes = before.head.fixed_bytes,
                              .given_parts = given < code->part_count ? given : code->part_count,
                              .descending = (before.head.flags & MRN_SCAN_DOWN) != 0});
    return count;
}

/* NOLINTNEXTLINE(misc-no-recursion) */
uint32_t mrn_scan_next(void *at, void *ret_row) {
    struct scan *scan = at;
    if (WATCH_ACTIVE(module_rows()->read_set) && track_next(scan))
        return observe_next(scan, ret_row);
    const struct row_table *table = module_table(scan->head.table);
    const struct schema_index *code = index_at(table, scan->head.index);
    if ((scan->head.flags & MRN_SCAN_SKIP) && module_scans_skip())
        return skip_rows(scan, table, code, ret_row);
    if (may_revisit(table))
        return next_unvisited(scan, table, code, ret_row);
    if (scan_over(scan, code, ret_row, table))
        return next_over(scan, table, code, ret_row);
    if (table->to_rows == NULL && table->index_places == NULL && table->rows.count == 1)
        return next_plain(scan, table, code, ret_row);
    return scan_next(scan, table, code, ret_row, false);
}
