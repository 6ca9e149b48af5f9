/* localeCompare: the Unicode Collation Algorithm, with CLDR's root order.
 *
 * The table from ../collation.py is a JavaScript string, so that only modules which need it carry it. It
 * consists of 32-bit words. The first ones locate the pages, which have a slot for each of 256 code points.
 * A slot is 0 if the table lacks the code point. Otherwise its lowest two bits give its kind.
 *
 * The many ideographs beyond U+FFFF have shorter pages, which list runs of consecutive ranks, the last one
 * first. A run is rank << 15 | the low byte of its first code point. The rank 0 marks a gap. */
#include <stdlib.h>
#include <string.h>

#include <cutils.h> /* for libunicode.h */
#include <libunicode.h>

#include "engine.h"

enum slot_kind {
    SLOT_HAN,        /* rank << 15 | tertiary << 2 */
    SLOT_SINGLE,     /* primary << 16 | secondary << 7 | tertiary << 2 */
    SLOT_LIST,       /* position << 8 | count << 2, of slots of the kinds above */
    SLOT_CONTRACTION /* position << 2, of triples: two more code points or 0, and a slot */
};

#define PAGE_OF_RUNS UINT32_C(0x80000000) /* in the word that locates it */
#define COMMON_SECONDARY 0x20
#define COMMON_TERTIARY 2
#define TANGUT_PRIMARY UINT32_C(0xfb000000) /* also for Nushu */
#define KHITAN_PRIMARY UINT32_C(0xfb200000)
#define HAN_PRIMARY UINT32_C(0xfb400000)
#define UNASSIGNED_PRIMARY UINT32_C(0xfbc00000)

struct cursor {
    const uint32_t *table;
    struct qjs_string string;
    uint32_t *normalized; /* replaces the string's units, unless it is NULL */
    uint32_t at;
    const uint32_t *list;
    uint32_t list_count;
    bool is_numeric;
    uint32_t digits_end;
};

/* Returns the code point at *at and advances past it, or returns 0 at the end. */
static uint32_t read_point(const struct cursor *cursor, uint32_t *at) {
    if (*at >= cursor->string.count)
        return 0;
    if (cursor->normalized != NULL)
        return cursor->normalized[(*at)++];
    if (!cursor->string.wide)
        return ((const uint8_t *)cursor->string.units)[(*at)++];

    const uint16_t *units = cursor->string.units;
    const uint32_t unit = units[(*at)++];
    if (unit >> 10 != 0x36 || *at == cursor->string.count || units[*at] >> 10 != 0x37)
        return unit;
    return 0x10000 + ((unit & 0x3ff) << 10 | (units[(*at)++] & 0x3ff));
}

static uint32_t slot_in_runs(const uint32_t *run, uint32_t low_byte) {
    while ((*run & 0xff) > low_byte)
        run++;
    const uint32_t first_rank = *run >> 15, rank = first_rank + low_byte - (*run & 0xff);
    return first_rank != 0 ? rank << 15 | COMMON_TERTIARY << 2 | SLOT_HAN : 0;
}

static uint32_t slot_of(const uint32_t *table, uint32_t point) {
    const uint32_t page = table[point >> 8];
    if (page >= PAGE_OF_RUNS)
        return slot_in_runs(&table[page - PAGE_OF_RUNS], point & 0xff);
    return page != 0 ? table[page + (point & 0xff)] : 0;
}

/* The weight of a code point that the table lacks. Three historic scripts come before the ideographs. */
static uint32_t implicit_primary(uint32_t point) {
    const bool is_tangut =
        (point >= 0x17000 && point <= 0x18aff) || (point >= 0x18d00 && point <= 0x18d8f);
    const bool is_nushu = point >= 0x1b170 && point <= 0x1b2ff;
    const bool is_khitan = point >= 0x18b00 && point <= 0x18cff;
    return point + (is_tangut || is_nushu ? TANGUT_PRIMARY
                    : is_khitan           ? KHITAN_PRIMARY
                                          : UNASSIGNED_PRIMARY);
}

static bool is_accent(uint32_t slot) {
    return (slot & 3) == SLOT_SINGLE && slot >> 16 == 0 && slot >> 7 != 0;
}

/* The table has composed characters, so only separate accents and Hangul need decomposing. */
static bool needs_normalizing(const struct cursor *cursor) {
    for (uint32_t at = 0; cursor->string.wide && at < cursor->string.count;) {
        const uint32_t point = read_point(cursor, &at), slot = slot_of(cursor->table, point);
        if (is_accent(slot) || (point >= 0xac00 && point <= 0xd7a3))
            return true;
    }
    return false;
}

/* Whether normalization moves `other` before `mark`, because its combining class is lower. */
static bool moves_before(uint32_t other, uint32_t mark) {
    const uint32_t pair[] = {mark, other};
    uint32_t *sorted;
    if (unicode_normalize(&sorted, pair, COUNT(pair), UNICODE_NFD, NULL, NULL) < 0)
        abort();
    const bool has_moved = sorted[0] != mark;
    free(sorted);
    return has_moved;
}

static bool has_pair(const uint32_t *entry, uint32_t second) {
    while (entry[0] != 0 && (entry[0] != second || entry[1] != 0))
        entry += 3;
    return entry[0] != 0;
}

/* A letter also contracts with a mark that follows other marks, as an Arabic hamza follows a vowel sign.
 * Moves such a mark next to the letter, which is points[0]. */
static void gather_contraction(const uint32_t *table, uint32_t *points, uint32_t count) {
    const uint32_t slot = slot_of(table, points[0]);
    if ((slot & 3) != SLOT_CONTRACTION)
        return;
    uint32_t at = 1;
    for (; at < count && !has_pair(&table[slot >> 2], points[at]); at++)
        if (!is_accent(slot_of(table, points[at])))
            return;
    if (at == count)
        return;

    const uint32_t mark = points[at];
    for (uint32_t between = 1; between < at; between++)
        if (!moves_before(points[between], mark))
            return;
    memmove(&points[2], &points[1], (at - 1) * sizeof *points);
    points[1] = mark;
}

static void normalize(struct cursor *cursor) {
    uint32_t *points = malloc(cursor->string.count * sizeof *points), *normalized;
    int count = 0;
    for (uint32_t at = 0; points != NULL && at < cursor->string.count;)
        points[count++] = read_point(cursor, &at);
    if (points == NULL ||
        (count = unicode_normalize(&normalized, points, count, UNICODE_NFD, NULL, NULL)) < 0)
        abort();
    free(points);
    for (int i = 0; i + 2 < count; i++)
        gather_contraction(cursor->table, &normalized[i], (uint32_t)(count - i));
    cursor->normalized = normalized;
    cursor->string.count = (uint32_t)count;
}

/* The longest match comes first, and the last entry always matches. */
static uint32_t contract(struct cursor *cursor, const uint32_t *entry) {
    uint32_t after_second = cursor->at;
    const uint32_t second = read_point(cursor, &after_second);
    uint32_t after_third = after_second;
    const uint32_t third = read_point(cursor, &after_third);
    while (entry[0] != 0 && (entry[0] != second || (entry[1] != 0 && entry[1] != third)))
        entry += 3;
    if (entry[0] != 0)
        cursor->at = entry[1] != 0 ? after_third : after_second;
    return entry[2];
}

static uint32_t common_weight(uint32_t level, uint32_t primary) {
    return level == 0 ? primary : level == 1 ? COMMON_SECONDARY : COMMON_TERTIARY;
}

static uint32_t weight_of(uint32_t slot, uint32_t level) {
    if (level == 2)
        return slot >> 2 & 0x1f;
    if ((slot & 3) == SLOT_HAN)
        return common_weight(level, HAN_PRIMARY + (slot >> 15));
    return level == 0 ? slot & 0xffff0000 : slot >> 7 & 0x1ff;
}

/* A number sorts by the count of its digits without leading zeros, and then by those digits. */
static uint32_t begin_number(struct cursor *cursor) {
    uint32_t end = cursor->at;
    for (uint32_t at = end; read_point(cursor, &at) - '0' <= 9;)
        end = at;
    for (uint32_t at = cursor->at; at + 1 < end && read_point(cursor, &at) == '0';)
        cursor->at = at;
    cursor->digits_end = end;
    const uint32_t count = end - cursor->at < 0xfffe ? end - cursor->at : 0xfffe;
    return weight_of(slot_of(cursor->table, '0'), 0) - 0x10000 + count;
}

/* Returns the next weight of a level that is not 0, or 0 at the end. */
static uint32_t next_weight(struct cursor *cursor, uint32_t level) {
    for (;;) {
        while (cursor->list_count > 0) {
            const uint32_t weight = weight_of(*cursor->list++, level);
            cursor->list_count--;
            if (weight != 0)
                return weight;
        }
        if (cursor->at == cursor->string.count)
            return 0;

        const uint32_t start = cursor->at, point = read_point(cursor, &cursor->at);
        if (cursor->is_numeric && point - '0' <= 9 && start >= cursor->digits_end) {
            cursor->at = start;
            return common_weight(level, begin_number(cursor));
        }
        uint32_t slot = slot_of(cursor->table, point);
        if (slot == 0)
            return common_weight(level, implicit_primary(point));
        if ((slot & 3) == SLOT_CONTRACTION)
            slot = contract(cursor, &cursor->table[slot >> 2]);
        if ((slot & 3) == SLOT_LIST) {
            cursor->list = &cursor->table[slot >> 8];
            cursor->list_count = slot >> 2 & 0x3f;
        } else if (weight_of(slot, level) != 0) {
            return weight_of(slot, level);
        }
    }
}

/* Skips a common start of two Latin-1 strings, except its last character, which may begin a contraction. */
static void skip_prefix(struct cursor *a, struct cursor *b) {
    const uint8_t *first = a->string.units, *second = b->string.units;
    const uint32_t count = a->string.count < b->string.count ? a->string.count : b->string.count;
    uint32_t at = 0;
    while (at < count && first[at] == second[at] && first[at] < 0x80)
        at++;
    a->at = b->at = at - (at > 0);
}

static int32_t compare(const struct cursor cursors[2], uint32_t level_count) {
    for (uint32_t level = 0; level < level_count; level++) {
        struct cursor a = cursors[0], b = cursors[1];
        uint32_t first, second;
        do {
            first = next_weight(&a, level);
            second = next_weight(&b, level);
        } while (first == second && first != 0);
        if (first != second)
            return first < second ? -1 : 1;
    }
    return 0;
}

static JSValue native_collate(NATIVE_PARAMETERS) {
    struct qjs_string table;
    struct cursor cursors[2];
    const JSValue texts[] = {JS_ToString(ctx, argv[1]), JS_ToString(ctx, argv[2])};
    JSValue result = JS_EXCEPTION;
    if (!JS_IsException(texts[0]) && !JS_IsException(texts[1])) {
        qjs_string_of(argv[0], &table);
        for (size_t i = 0; i < COUNT(cursors); i++) {
            cursors[i] =
                (struct cursor){.table = table.units, .is_numeric = JS_ToBool(ctx, argv[4])};
            qjs_string_of(texts[i], &cursors[i].string);
            if (needs_normalizing(&cursors[i]))
                normalize(&cursors[i]);
        }
        if (!cursors[0].string.wide && !cursors[1].string.wide && !cursors[0].is_numeric)
            skip_prefix(&cursors[0], &cursors[1]);
        result = JS_NewInt32(ctx, compare(cursors, (uint32_t)JS_VALUE_GET_INT(argv[3])));
        free(cursors[0].normalized);
        free(cursors[1].normalized);
    }
    JS_FreeValue(ctx, texts[0]);
    JS_FreeValue(ctx, texts[1]);
    return result;
}

void collate_define(JSValueConst native) {
    engine_define(native, "collate", native_collate, 5, 0);
}
