/* scan_positions: page tokens and prefixes, which both move the position of a scan in the module's memory.
 *
 * This file is for pages.h and the TypeScript engine, not for authors. sdk/rust/ext.rs follows the same rules,
 * and docs/internals/abi.md describes positions and tokens.
 *
 * A token is not secret, and anyone can forge one. It is harmless all the same: it has none of the fields that
 * the scan fixes, and it can only move a scan forward, so the scan stays within its bounds.
 *
 * Threads: that of the call. Errors: results; nothing here stops a call. */
#ifndef MAROON_SCAN_POSITIONS_H
#define MAROON_SCAN_POSITIONS_H

#include <stdbool.h>

#include <maroon/module.h>

#define MRN_POSITION_MAX_WORDS 64
#define MRN_SCAN_GIVEN_SHIFT 8 /* in a scan's flags: the number of parts that its position has */
#define MRN_SCAN_GIVEN_MASK UINT32_C(0x1ff00)

#define MRN_TOKEN_CHECK_BYTES 6
#define MRN_TOKEN_BINARY_MAX_BYTES (9 * MRN_POSITION_MAX_WORDS + MRN_TOKEN_CHECK_BYTES)
#define MRN_PAGE_TOKEN_MAX_BYTES (MRN_TOKEN_BINARY_MAX_BYTES / 3 * 4)
#define MRN_TOKEN_INVALID "the page token is invalid, or belongs to another list"

/* Keeps a function's scratch memory out of the frames that a waiting call saves. */
#define MRN_OUT_OF_LINE __attribute__((noinline, unused)) static

/* ABI 1 also charges for code that is skipped, so a short loop costs more if it is unrolled. */
#if defined(__clang__) && defined(__wasm__)
#    define MRN_KEEP_LOOP _Pragma("clang loop unroll(disable)")
#else
#    define MRN_KEEP_LOOP
#endif

/* What tokens need to know of an index. The signature changes with the meaning of its positions. */
struct mrn_index_shape {
    uint32_t signature, words, part_count;
};

/* A string or bytes field of an index, which follows `number` other parts. */
struct mrn_text_part {
    uint32_t number, max_bytes;
    bool is_optional, is_bytes;
};

/* ---- positions ---- */

static inline const uint64_t *mrn_scan_position(const void *scan) {
    return (const uint64_t *)scan + sizeof(struct mrn_scan) / sizeof(uint64_t);
}

static inline size_t mrn_scan_bytes(uint32_t words) {
    return sizeof(struct mrn_scan) + words * sizeof(uint64_t);
}

/* NOLINTBEGIN(clang-analyzer-core.UndefinedBinaryOperatorResult): the node has written the positions */

/* Returns a negative number if the scan reaches `a` before `b`, and 0 if they are equal. */
static inline int mrn_scan_compare(const struct mrn_scan *scan, uint32_t words, const uint64_t *a,
                                   const uint64_t *b) {
    for (uint32_t i = 0; i < words; i++)
        if (a[i] != b[i])
            return (a[i] < b[i]) == !(scan->flags & MRN_SCAN_DOWN) ? -1 : 1;
    return 0;
}

/* The bits of a position's word that belong to the fields that the scan fixes. */
static inline uint64_t mrn_scan_fixed_mask(const struct mrn_scan *scan, uint32_t word) {
    const uint32_t left_bytes = scan->fixed_bytes > 8 * word ? scan->fixed_bytes - 8 * word : 0;
    return left_bytes >= 8 ? UINT64_MAX : ~(UINT64_MAX >> 8 * left_bytes);
}

/* Returns that word of the scan's position, with the bits of `rest` behind the fixed fields. */
static inline uint64_t mrn_scan_fixed_word(const struct mrn_scan *scan, uint32_t word,
                                           uint64_t rest) {
    const uint64_t mask = mrn_scan_fixed_mask(scan, word);
    return (mrn_scan_position(scan)[word] & mask) | (rest & ~mask);
}

/* NOLINTEND(clang-analyzer-core.UndefinedBinaryOperatorResult) */

/* Sets a position that has `given` parts. `behind` is MRN_SCAN_BEHIND or 0. */
static inline void mrn_scan_place(struct mrn_scan *scan, uint32_t words, const uint64_t *position,
                                  uint32_t given, uint32_t behind) {
    scan->flags &= ~(MRN_SCAN_GIVEN_MASK | MRN_SCAN_BEHIND);
    scan->flags |= given << MRN_SCAN_GIVEN_SHIFT | behind;
    __builtin_memcpy(scan + 1, position, words * sizeof(uint64_t));
}

static inline uint64_t mrn_token_mix(uint64_t hash, uint64_t value) {
    hash = (hash ^ value) * UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ hash >> 32;
}

/* ---- prefixes ---- */

static inline void mrn_position_set_byte(uint64_t *position, uint32_t offset, uint32_t value) {
    const uint32_t shift = 56 - 8 * (offset % 8);
    /* NOLINTNEXTLINE(clang-analyzer-core.uninitialized.Assign): the offset is within the position */
    position[offset / 8] &= ~(UINT64_C(0xff) << shift);
    position[offset / 8] |= (uint64_t)(value & 0xff) << shift;
}

/* Writes the lowest or the highest position that a row with this prefix can have. */
static inline void mrn_prefix_position(const struct mrn_scan *scan, uint32_t words,
                                       const struct mrn_text_part *part, const char *prefix,
                                       uint32_t prefix_bytes, bool is_highest,
                                       uint64_t *ret_position) {
    for (uint32_t i = 0; i < words; i++)
        ret_position[i] = mrn_scan_fixed_word(scan, i, is_highest ? UINT64_MAX : 0);

    uint32_t offset = scan->fixed_bytes;
    if (part->is_optional)
        mrn_position_set_byte(ret_position, offset++, 1);
    for (uint32_t i = 0; i < prefix_bytes; i++)
        mrn_position_set_byte(ret_position, offset + i, (uint8_t)prefix[i]);

    /* Only the length tells a zero in the prefix from the padding of a shorter value. */
    if (part->is_bytes && !is_highest) {
        mrn_position_set_byte(ret_position, offset + part->max_bytes, prefix_bytes >> 8);
        mrn_position_set_byte(ret_position, offset + part->max_bytes + 1, prefix_bytes);
    }
}

static inline bool mrn_prefix_fits(const struct mrn_text_part *part, const char *prefix,
                                   uint32_t prefix_bytes) {
    bool fits = prefix_bytes <= part->max_bytes;
    for (uint32_t i = 0; fits && !part->is_bytes && i < prefix_bytes; i++)
        fits = prefix[i] != '\0';
    return fits;
}

/* Where a scan ends. Room for a position follows. */
struct mrn_scan_end {
    uint32_t kind;        /* MRN_END_NONE and so on */
    uint32_t prefix_hash; /* is added to the index's signature */
    struct mrn_scan scan;
};

/* Limits a scan to the rows whose `part`, the first that it does not fix, starts with the prefix. */
MRN_OUT_OF_LINE void mrn_prefix_apply(struct mrn_scan *scan, struct mrn_scan_end *end,
                                      uint32_t words, const struct mrn_text_part *part,
                                      const char *prefix, uint32_t prefix_bytes) {
    uint64_t position[MRN_POSITION_MAX_WORDS], hash = end->prefix_hash + UINT64_C(1);
    if (!mrn_prefix_fits(part, prefix, prefix_bytes)) {
        __builtin_memcpy(&end->scan, scan, mrn_scan_bytes(words));
        end->kind = MRN_END_EXCLUDED;
        end->prefix_hash = UINT32_MAX;
        return;
    }
    for (uint32_t i = 0; i < prefix_bytes; i++)
        hash = mrn_token_mix(hash, (uint8_t)prefix[i]);
    end->prefix_hash = (uint32_t)hash;

    const bool down = (scan->flags & MRN_SCAN_DOWN) != 0;
    mrn_prefix_position(scan, words, part, prefix, prefix_bytes, down, position);
    if (mrn_scan_compare(scan, words, mrn_scan_position(scan), position) < 0)
        mrn_scan_place(scan, words, position, part->number + 1, 0);

    mrn_prefix_position(scan, words, part, prefix, prefix_bytes, !down, position);
    if (end->kind == MRN_END_NONE ||
        mrn_scan_compare(scan, words, position, mrn_scan_position(&end->scan)) < 0) {
        end->kind = MRN_END_INCLUDED;
        end->scan = *scan;
        end->scan.flags = down ? 0 : MRN_SCAN_DOWN;
        mrn_scan_place(&end->scan, words, position, part->number + 1, 0);
    }
}

/* ---- scans with an end ---- */

static inline bool mrn_scan_is_past(const struct mrn_scan *scan, const struct mrn_scan_end *end,
                                    uint32_t words) {
    if (end == NULL || end->kind == MRN_END_NONE)
        return false;
    const int order =
        mrn_scan_compare(scan, words, mrn_scan_position(scan), mrn_scan_position(&end->scan));
    return order > 0 || (order == 0 && end->kind == MRN_END_EXCLUDED);
}

/* mrn_scan_next. At the end, the scan stays at its last row, as one without an end does. */
MRN_OUT_OF_LINE bool mrn_scan_next_within(struct mrn_scan *scan, const struct mrn_scan_end *end,
                                          uint32_t words, void *ret_row, uint32_t row_bytes) {
    uint64_t before[2 + MRN_POSITION_MAX_WORDS];
    __builtin_memcpy(before, scan, mrn_scan_bytes(words));
    if (mrn_scan_next(scan, ret_row) != 0 && !mrn_scan_is_past(scan, end, words))
        return true;

    __builtin_memcpy(scan, before, mrn_scan_bytes(words));
    __builtin_memset(ret_row, 0, row_bytes);
    return false;
}

/* mrn_skip_rows. `end` may be NULL. */
MRN_OUT_OF_LINE uint64_t mrn_skip_rows_within(struct mrn_scan *scan, const struct mrn_scan_end *end,
                                              uint32_t words, uint64_t count, uint32_t row_bytes,
                                              void (*release)(const void *from)) {
    struct mrn_skip *request =
        (struct mrn_skip *)__builtin_alloca(sizeof *request + mrn_scan_bytes(words) + row_bytes);
    const void *mark = release != NULL ? mrn_call_alloc(0) : NULL;
    uint64_t left = count;
    while (left > 0 && !(scan->flags & MRN_SCAN_SKIP) && !mrn_scan_is_past(scan, end, words)) {
        *request = (struct mrn_skip){left, end != NULL ? end->kind : (uint32_t)MRN_END_NONE};
        if (request->end != MRN_END_NONE)
            __builtin_memcpy(request + 1, &end->scan, mrn_scan_bytes(words));

        scan->flags |= MRN_SCAN_SKIP;
        const uint32_t passed = mrn_scan_next(scan, request);
        if (release != NULL)
            release(mark);
        if (!mrn_scan_is_past(scan, end, words)) /* below level 9, the node ignores the end */
            left -= passed;
    }
    scan->flags &= ~(uint32_t)MRN_SCAN_SKIP;
    return count - left;
}

/* ---- tokens ---- */

/* Writes base64url without padding, and returns its length. */
static inline uint32_t mrn_token_encode(const uint8_t *bytes, uint32_t length_bytes,
                                        char *ret_text) {
    static const char mrn_digits[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    uint32_t count = 0;
    for (uint32_t bit = 0; bit < 8 * length_bytes; bit += 6) {
        const uint32_t next = bit / 8 + 1 < length_bytes ? bytes[bit / 8 + 1] : 0;
        ret_text[count++] =
            mrn_digits[((uint32_t)bytes[bit / 8] << 8 | next) >> (10 - bit % 8) & 63];
    }
    return count;
}

/* Accepts any text, because its caller encodes the result again and compares. */
static inline void mrn_token_decode(const char *text, uint32_t text_bytes, uint8_t *ret_bytes) {
    for (uint32_t i = 0, bits = 0; i < text_bytes; i++) {
        const uint32_t c = (uint8_t)text[i];
        const uint32_t digit = c == '-'   ? 62
                               : c == '_' ? 63
                               : c >= 'a' ? c - 'a' + 26
                               : c >= 'A' ? c - 'A'
                                          : c - '0' + 52;
        bits = bits << 6 | (digit & 63);
        if (i % 4 > 0)
            *ret_bytes++ = (uint8_t)(bits >> (6 - 2 * (i % 4)));
    }
}

/* Writes the token with which a scan like this one continues behind `position`, or with NULL at its start.
 * Returns its length. */
MRN_OUT_OF_LINE uint32_t mrn_token_format(const struct mrn_scan *scan, struct mrn_index_shape shape,
                                          const uint64_t *position,
                                          char ret_text[MRN_PAGE_TOKEN_MAX_BYTES]) {
    uint8_t bytes[MRN_TOKEN_BINARY_MAX_BYTES];
    uint32_t length_bytes = 0;
    uint64_t check =
        mrn_token_mix(shape.signature, (uint64_t)scan->fixed_bytes << 33 |
                                           (uint64_t)(scan->flags & MRN_SCAN_DOWN) << 32);
    for (uint32_t i = 0; i < shape.words; i++)
        check =
            mrn_token_mix(check, mrn_scan_fixed_word(scan, i, position != NULL ? position[i] : 0));

    for (uint32_t i = 0; position != NULL && i < shape.words; i++) {
        uint8_t *present = &bytes[length_bytes++];
        uint64_t word = position[i] & ~mrn_scan_fixed_mask(scan, i);
        *present = 0;
        for (uint32_t bit = 1; word != 0; bit <<= 1, word >>= 8)
            if ((word & 0xff) != 0) {
                *present |= (uint8_t)bit;
                bytes[length_bytes++] = (uint8_t)word;
            }
    }

    check = mrn_token_mix(check, length_bytes);
    for (uint32_t i = 0; i < MRN_TOKEN_CHECK_BYTES; i++)
        bytes[length_bytes++] = (uint8_t)(check >> 8 * i);
    return mrn_token_encode(bytes, length_bytes, ret_text);
}

/* Moves a scan behind the position of a token, unless it is already further. Returns false for an invalid
 * token. The empty token is valid. */
MRN_OUT_OF_LINE bool mrn_token_apply(struct mrn_scan *scan, struct mrn_index_shape shape,
                                     const char *token, uint32_t token_bytes) {
    if (token_bytes == 0 || token_bytes > MRN_PAGE_TOKEN_MAX_BYTES)
        return token_bytes == 0;

    uint8_t bytes[MRN_TOKEN_BINARY_MAX_BYTES] = {0};
    uint64_t position[MRN_POSITION_MAX_WORDS];
    mrn_token_decode(token, token_bytes, bytes);
    for (uint32_t i = 0, offset = 0; i < shape.words; i++) {
        uint64_t word = 0;
        for (uint32_t present = bytes[offset++], shift = 0; present != 0; present >>= 1, shift += 8)
            if (present & 1)
                word |= (uint64_t)bytes[offset++] << shift;
        position[i] = mrn_scan_fixed_word(scan, i, word);
    }

    char expected[MRN_PAGE_TOKEN_MAX_BYTES];
    const bool has_position = token_bytes > MRN_TOKEN_CHECK_BYTES / 3 * 4;
    if (mrn_token_format(scan, shape, has_position ? position : NULL, expected) != token_bytes)
        return false;
    for (uint32_t i = 0; i < token_bytes; i++)
        if (token[i] != expected[i])
            return false;

    if (has_position && mrn_scan_compare(scan, shape.words, mrn_scan_position(scan), position) <= 0)
        mrn_scan_place(scan, shape.words, position, shape.part_count, MRN_SCAN_BEHIND);
    return true;
}

/* Writes the token for the rest of a scan, and returns its length, which is 0 if no row remains. The other
 * parameters are those of mrn_skip_rows_within. */
MRN_OUT_OF_LINE uint32_t mrn_token_of_rest(const struct mrn_scan *scan,
                                           const struct mrn_scan_end *end,
                                           struct mrn_index_shape shape, uint32_t row_bytes,
                                           void (*release)(const void *from),
                                           char ret_text[MRN_PAGE_TOKEN_MAX_BYTES]) {
    struct mrn_scan *copy = (struct mrn_scan *)__builtin_alloca(mrn_scan_bytes(shape.words));
    __builtin_memcpy(copy, scan, mrn_scan_bytes(shape.words));
    if (mrn_skip_rows_within(copy, end, shape.words, 1, row_bytes, release) == 0)
        return 0;

    const bool has_position = (scan->flags & MRN_SCAN_BEHIND) != 0;
    return mrn_token_format(scan, shape, has_position ? mrn_scan_position(scan) : NULL, ret_text);
}

#endif
