#include "wasm/text.h"

#include <string.h>

#include <maroon/module.h>

#include "wasm/limits.h"

#define REPLACEMENT 0xfffdU
#define WASM_TEXT_BYTES 2 /* of input, for one unit of fuel */
#define INLINE static inline __attribute__((always_inline))

enum encoding { UTF8, LATIN1, UTF16 };

struct converter {
    const uint8_t *from;
    uint8_t *to;
    uint32_t from_count, to_count;
    uint32_t read, written; /* `written` includes the units that did not fit */
    uint32_t flags, non_ascii_count;
};

static uint32_t unit_bytes(enum encoding encoding) {
    return encoding == UTF16 ? 2 : 1;
}

INLINE uint32_t peek(const struct converter *c, enum encoding source) {
    uint16_t unit;
    if (source != UTF16)
        return c->from[c->read];
    memcpy(&unit, c->from + 2 * (size_t)c->read, sizeof unit);
    return unit;
}

INLINE void put(struct converter *c, enum encoding target, uint32_t unit) {
    uint16_t wide = (uint16_t)unit;
    if (c->written < c->to_count && target == UTF16)
        memcpy(c->to + 2 * (size_t)c->written, &wide, sizeof wide);
    else if (c->written < c->to_count)
        c->to[c->written] = (uint8_t)unit;
    c->written++;
}

INLINE uint32_t replace(struct converter *c) {
    c->flags |= MRN_TEXT_REPLACED;
    return REPLACEMENT;
}

/* The longest valid start of a sequence counts as one error, as in the WHATWG Encoding Standard. */
INLINE uint32_t finish_utf8(struct converter *c, uint32_t first) {
    if (first < 0xc2 || first > 0xf4)
        return replace(c);
    uint32_t missing = first >= 0xf0 ? 3 : first >= 0xe0 ? 2 : 1, code = first & (0x3fU >> missing);
    uint32_t lowest = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
    uint32_t highest = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
    for (; missing > 0; missing--, c->read++) {
        uint32_t next = c->read < c->from_count ? peek(c, UTF8) : 0;
        if (next < lowest || next > highest)
            return replace(c);
        code = code << 6 | (next & 0x3f);
        lowest = 0x80;
        highest = 0xbf;
    }
    return code;
}

INLINE uint32_t finish_utf16(struct converter *c, uint32_t first) {
    if ((first & 0xf800) != 0xd800)
        return first;
    uint32_t next = c->read < c->from_count ? peek(c, UTF16) : 0;
    if (first >= 0xdc00 || (next & 0xfc00) != 0xdc00)
        return replace(c);
    c->read++;
    return 0x10000 + ((first & 0x3ff) << 10 | (next & 0x3ff));
}

INLINE void put_non_ascii(struct converter *c, enum encoding target, uint32_t code) {
    if (target == UTF8) {
        if (code >= 0x10000) {
            put(c, UTF8, 0xf0 | code >> 18);
            put(c, UTF8, 0x80 | (code >> 12 & 0x3f));
        } else if (code >= 0x800) {
            put(c, UTF8, 0xe0 | code >> 12);
        }
        put(c, UTF8, code >= 0x800 ? 0x80 | (code >> 6 & 0x3f) : 0xc0 | code >> 6);
        put(c, UTF8, 0x80 | (code & 0x3f));
    } else if (code >= 0x10000) {
        put(c, target, 0xd800 | (code - 0x10000) >> 10);
        put(c, target, 0xdc00 | (code & 0x3ff));
    } else {
        put(c, target, code);
    }
}

/* Inlined, so that each pair of encodings gets a loop of its own. */
INLINE uint32_t convert(struct code_run *run, enum encoding source, enum encoding target,
                        uint32_t from, uint32_t from_count, uint32_t to, uint32_t to_count) {
    uint64_t from_bytes = (uint64_t)from_count * unit_bytes(source);
    uint64_t to_bytes = (uint64_t)to_count * unit_bytes(target);
    if (from_bytes > UINT32_MAX || to_bytes > UINT32_MAX ||
        (from_bytes > 0 && to_bytes > 0 && from < to + to_bytes && to < from + from_bytes))
        machine_stop(run, CODE_STOP_MEMORY);
    struct converter c = {.from = machine_read(run, from, (uint32_t)from_bytes),
                          .to = to_count > 0 ? machine_write(run, to, (uint32_t)to_bytes) : NULL,
                          .from_count = from_count,
                          .to_count = to_count};
    machine_pay(run, WASM_FACT_FUEL + (uint32_t)from_bytes / WASM_TEXT_BYTES);
    while (c.read < from_count) {
        uint32_t code = peek(&c, source);
        c.read++;
        if (code < 0x80) {
            put(&c, target, code);
            continue;
        }
        if (source != LATIN1)
            code = source == UTF8 ? finish_utf8(&c, code) : finish_utf16(&c, code);
        c.flags |= code > 0xff ? MRN_TEXT_WIDE : 0;
        c.non_ascii_count++;
        put_non_ascii(&c, target, code);
    }
    machine_pay(run, c.non_ascii_count);
    return c.written | c.flags;
}

uint32_t machine_convert_text(struct code_run *run, int32_t room, uint32_t conversion,
                              uint32_t from, uint32_t from_count, uint32_t to, uint32_t to_count) {
    _Static_assert(2ULL * WASM_V2_PAGES_MAX * WASM_PAGE_BYTES <= MRN_TEXT_COUNT_MASK,
                   "a result, at most twice the size of its input, stays below the flags");
    (void)room;
    switch (conversion) {
    case MRN_UTF8_TO_LATIN1: return convert(run, UTF8, LATIN1, from, from_count, to, to_count);
    case MRN_UTF8_TO_UTF16: return convert(run, UTF8, UTF16, from, from_count, to, to_count);
    case MRN_LATIN1_TO_UTF8: return convert(run, LATIN1, UTF8, from, from_count, to, to_count);
    case MRN_UTF16_TO_UTF8: return convert(run, UTF16, UTF8, from, from_count, to, to_count);
    default: machine_stop(run, CODE_STOP_MEMORY); /* not an enum: any number from the module */
    }
}
