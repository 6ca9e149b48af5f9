#include "wasm/saved.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include <maroon/code.h>
#include <maroon/module.h>

#include "proto/reasons.h"
#include "wasm/limits.h"
#if defined(__SSE4_1__)
#    include <smmintrin.h>
#endif

#define FORMAT 1
#define WORD_BYTES 8U
#define LINE_WORDS (CODE_LINE_BYTES / WORD_BYTES)
#define TOKEN_MOST_BYTES (6 + 1 + WORD_BYTES) /* zeros, and the word behind them */

static_assert(SAVED_SPARE_BYTES >= (LINE_WORDS + 1) * TOKEN_MOST_BYTES,
              "a line and the word behind it fit beyond the limit");
static_assert(SAVED_WORDS(0) >= SAVED_WORDS_KEPT(0) + WASM_GLOBALS_MAX + 1,
              "the globals and free_at fit behind the frames");

static inline uint64_t word_at(const uint8_t *memory, uint64_t place) {
    uint64_t word;
    memcpy(&word, memory + place * sizeof word, sizeof word);
    return word;
}

static inline uint32_t count_of(uint32_t which) {
    return (uint32_t)__builtin_popcount(which);
}

/* pack_word moves the bytes that `which` selects to the front of a word, and unpack_word moves them
 * back. unpack_word may read a whole word. */
#if defined(__SSE4_1__)
#    define RANK(which, i) (uint64_t)__builtin_popcount((which) & ((1U << (i)) - 1))
#    define PACK(which, i) ((which) >> (i) & 1 ? UINT64_C(i) << 8 * RANK(which, i) : 0)
#    define UNPACK(which, i) (((which) >> (i) & 1 ? RANK(which, i) : 0x80) << 8 * (i))
#    define MASK(f, w) \
        (f(w, 0) | f(w, 1) | f(w, 2) | f(w, 3) | f(w, 4) | f(w, 5) | f(w, 6) | f(w, 7))
#    define MASKS_4(f, w) MASK(f, w), MASK(f, (w) + 1), MASK(f, (w) + 2), MASK(f, (w) + 3)
#    define MASKS_16(f, w) \
        MASKS_4(f, w), MASKS_4(f, (w) + 4), MASKS_4(f, (w) + 8), MASKS_4(f, (w) + 12)
#    define MASKS_64(f, w) \
        MASKS_16(f, w), MASKS_16(f, (w) + 16), MASKS_16(f, (w) + 32), MASKS_16(f, (w) + 48)
#    define MASKS(f) {MASKS_64(f, 0U), MASKS_64(f, 64U), MASKS_64(f, 128U), MASKS_64(f, 192U)}

static inline uint64_t shuffle(uint64_t word, const uint64_t *mask) {
    return (uint64_t)_mm_cvtsi128_si64(
        _mm_shuffle_epi8(_mm_cvtsi64_si128((long long)word), _mm_loadl_epi64((const void *)mask)));
}

static inline uint64_t pack_word(uint64_t word, uint32_t which) {
    static const uint64_t masks[] = MASKS(PACK);
    return shuffle(word, &masks[which]);
}

static inline uint64_t unpack_word(const uint8_t *packed, uint32_t which) {
    static const uint64_t masks[] = MASKS(UNPACK);
    return shuffle(word_at(packed, 0), &masks[which]);
}
#else
static inline uint64_t pack_word(uint64_t word, uint32_t which) {
    uint64_t packed = 0;
    for (uint32_t shift = 0; which != 0; which &= which - 1, shift += 8)
        packed |= (word >> 8 * __builtin_ctz(which) & 0xff) << shift;
    return packed;
}

static inline uint64_t unpack_word(const uint8_t *packed, uint32_t which) {
    uint64_t word = 0;
    for (; which != 0; which &= which - 1)
        word |= (uint64_t)*packed++ << 8 * __builtin_ctz(which);
    return word;
}
#endif

/* ---- words to bytes ---- */

struct writer {
    uint8_t *to, *end;     /* of what is allowed: there is room for a line behind it */
    size_t next;           /* the place behind the last word that was written */
    uint32_t beyond_bytes; /* that were written over */
};

/* In the result of changed_words, bit n says that word n of an aligned line differs from `base`. In that of bytes_set,
 * it says that byte n is not 0. */
#if defined(__SSE4_1__)
static inline __m128i equal_2(const uint8_t *words, const uint8_t *base) {
    return _mm_cmpeq_epi64(_mm_load_si128((const void *)words),
                           _mm_loadu_si128((const void *)base));
}

static inline __m128i equal_8(const uint8_t *words, const uint8_t *base) {
    return _mm_packs_epi32(
        _mm_packs_epi32(equal_2(words, base), equal_2(words + 16, base + 16)),
        _mm_packs_epi32(equal_2(words + 32, base + 32), equal_2(words + 48, base + 48)));
}

static inline uint32_t equal_16(const uint8_t *words, const uint8_t *base) {
    return (uint32_t)_mm_movemask_epi8(
        _mm_packs_epi16(equal_8(words, base), equal_8(words + 64, base + 64)));
}

static inline uint32_t changed_words(const uint8_t *words, const uint8_t *base) {
    static_assert(LINE_WORDS == 32, "a bit for each word");
    return ~(equal_16(words, base) | equal_16(words + 128, base + 128) << 16);
}

static inline uint32_t bytes_set(uint64_t word) {
    const __m128i is_zero = _mm_cmpeq_epi8(_mm_cvtsi64_si128((long long)word), _mm_setzero_si128());
    return (uint32_t)_mm_movemask_epi8(is_zero) ^ 0xffff;
}
#else
static inline uint32_t changed_words(const uint8_t *words, const uint8_t *base) {
    uint32_t changed = 0;
    for (uint32_t i = 0; i < LINE_WORDS; i++)
        changed |= (uint32_t)(word_at(words, i) != word_at(base, i)) << i;
    return changed;
}

static inline uint32_t bytes_set(uint64_t word) {
    uint32_t set = 0;
    for (uint32_t i = 0; i < WORD_BYTES; i++)
        set |= (uint32_t)((word >> 8 * i & 0xff) != 0) << i;
    return set;
}
#endif

static inline uint8_t *put_zeros(uint8_t *to, uint32_t zeros) {
    *to++ = 0;
    for (zeros--; zeros > 127; zeros >>= 7)
        *to++ = (uint8_t)(zeros | 128);
    *to++ = (uint8_t)zeros;
    return to;
}

/* Writes a word that is not 0, after the zeros that precede it. */
static inline void put_word(struct writer *w, size_t place, uint64_t word) {
    if (place != w->next)
        w->to = put_zeros(w->to, (uint32_t)(place - w->next));
    w->next = place + 1;

    const uint32_t which = bytes_set(word);
    const uint64_t packed = pack_word(word, which);
    *w->to = (uint8_t)which;
    memcpy(w->to + 1, &packed, sizeof packed);
    w->to += (size_t)count_of(which) + 1;
}

/* Bytes beyond the limit are only counted. */
static inline void drop_excess(struct writer *w) {
    if (w->to > w->end) {
        w->beyond_bytes += (uint32_t)(w->to - w->end);
        w->to = w->end;
    }
}

/* What functions kept, the last one first, with what stands before and behind it. */
static inline void put_kept(const struct wasm_machine *machine, struct writer *w) {
    unsigned long long *first = machine->run->kept, *behind = machine->kept_end;
    assert(first > machine->words); /* a frame keeps no more words than the room that it took */
    *--first = FORMAT;
    for (uint32_t i = 0; i < machine->global_count; i++)
        *behind++ = machine->run->globals[i] ^ machine->globals[i];
    *behind++ = machine->free_at;

    const size_t count = (size_t)(behind - first);
    for (size_t i = 0; i < count; i++) {
        if (first[i] == 0)
            continue;
        put_word(w, i, first[i]);
        drop_excess(w);
    }
    if (w->next < count)
        w->to = put_zeros(w->to, (uint32_t)(count - w->next));
    drop_excess(w);
    w->next = 0;
}

#define DIGIT_BITS 6
#define DIGITS (1U << DIGIT_BITS)
static_assert(WASM_V2_PAGES_MAX * (WASM_PAGE_BYTES / CODE_LINE_BYTES) <= DIGITS * DIGITS * DIGITS,
              "a line's number has three digits");

static void sort_by_digit(const uint32_t *from, uint32_t *to, uint32_t count, uint32_t shift) {
    uint32_t starts[DIGITS + 1] = {0};
    for (uint32_t i = 0; i < count; i++)
        starts[(from[i] >> shift) % DIGITS + 1]++;
    for (uint32_t digit = 1; digit < DIGITS; digit++)
        starts[digit] += starts[digit - 1];
    for (uint32_t i = 0; i < count; i++)
        to[starts[(from[i] >> shift) % DIGITS]++] = from[i];
}

/* An interpreter marks hundreds of lines in no particular order. `lines` has room for 2 * count. */
__attribute__((noinline)) static void radix_sort(uint32_t *lines, uint32_t count) {
    uint32_t *spare = lines + count;
    sort_by_digit(lines, spare, count, 0);
    sort_by_digit(spare, lines, count, DIGIT_BITS);
    sort_by_digit(lines, spare, count, 2 * DIGIT_BITS);
    memcpy(lines, spare, count * sizeof *lines);
}

/* Mostly there are few, and those of a resumed call begin in order. */
static void sort_lines(uint32_t *lines, size_t count) {
    if (count > 64) {
        radix_sort(lines, (uint32_t)count);
        return;
    }
    for (size_t i = 1; i < count; i++) {
        const uint32_t line = lines[i];
        if (lines[i - 1] < line)
            continue;
        uint32_t *at = lines;
        for (size_t left = i; left > 1; left -= left / 2)
            at += at[left / 2 - 1] < line ? left / 2 : 0;
        memmove(at + 1, at, (size_t)(lines + i - at) * sizeof *lines);
        *at = line;
    }
}

/* Returns what each call finds in a line and in the word behind it. The image is padded with zeros. */
static inline const uint8_t *initial_line(const struct wasm_machine *machine, size_t at) {
    static const uint8_t ZEROS[CODE_LINE_BYTES + WORD_BYTES];
    const bool has_data =
        at < machine->image_bytes && at + sizeof ZEROS > machine->image_zeros_bytes;
    return has_data ? machine->image + at : ZEROS;
}

/* Writes the changed words of each marked line, and the first word behind it: a store may end there. Behind
 * the last line of the memory, that word is readable and always 0. */
static inline void put_memory(struct wasm_machine *machine, struct writer *w) {
    const bool knows_stack = machine->stack_pointer < machine->global_count;
    const uint32_t *lines = machine->run->lines, *const end = lines + machine->run->line_count;
    size_t done = /* the words below are free stack, or have been compared */
        knows_stack ? (uint32_t)machine->run->globals[machine->stack_pointer] / WORD_BYTES : 0;
    assert((uintptr_t)machine->memory % CODE_LINE_BYTES == 0);
    sort_lines(machine->run->lines, machine->run->line_count);

    for (; lines < end; lines++) {
        const size_t first = (size_t)*lines * LINE_WORDS;
        if (done > first + LINE_WORDS)
            continue;
        const uint8_t *words = machine->memory + first * WORD_BYTES;
        const uint8_t *base = initial_line(machine, first * WORD_BYTES);
        uint64_t changed = changed_words(words, base);
        if (word_at(words, LINE_WORDS) != word_at(base, LINE_WORDS))
            changed |= UINT64_C(1) << LINE_WORDS;
        if (done > first)
            changed &= UINT64_MAX << (done - first);
        done = first + LINE_WORDS + 1;

        for (; changed != 0; changed &= changed - 1) {
            const size_t i = (size_t)__builtin_ctzll(changed);
            put_word(w, first + i, word_at(words, i) ^ word_at(base, i));
        }
        drop_excess(w);
    }
}

void saved_make(struct wasm_machine *machine) {
    assert(machine->run->move == CODE_LEAVES);
    struct writer w = {.to = machine->saved, .end = machine->saved + machine->limits.saved_bytes};
    put_kept(machine, &w);
    put_memory(machine, &w);
    machine->saved_bytes = (uint32_t)(w.to - machine->saved) + w.beyond_bytes;
    if (machine->saved_bytes <= machine->limits.saved_bytes)
        return;
    char text[160];
    snprintf(text, sizeof text,
             "the method has %u bytes in variables and memory while it waits, and %u are allowed",
             machine->saved_bytes, machine->limits.saved_bytes);
    module_stop_reason(REASON_SAVED_LIMIT, text, "%u|%u", machine->saved_bytes,
                       machine->limits.saved_bytes);
}

uint32_t wasm_save(void *opened, void *buffer, uint32_t room_bytes) {
    const struct wasm_machine *machine = opened;
    if (machine->saved_bytes <= room_bytes)
        memcpy(buffer, machine->saved, machine->saved_bytes);
    return machine->saved_bytes;
}

/* ---- and back: the bytes may be anything, and what is behind them can be read ---- */

_Noreturn static void damaged(const struct wasm_machine *machine) {
    for (;;)
        machine->run->stop(machine->run, CODE_STOP_SAVED);
}

/* Behind the byte that says so. */
static inline const uint8_t *take_zeros(const uint8_t *at, uint32_t *ret_count) {
    if (*at <= 127) {
        *ret_count = *at + 1U;
        return at + 1;
    }

    uint32_t count = 0, shift = 0;
    uint8_t byte;
    do {
        byte = *at++;
        count |= (uint32_t)(byte & 127) << shift;
        shift += 7;
    } while (byte > 127 && shift < 28);
    *ret_count = count + 1;
    return at;
}

/* A word that is not 0, behind the byte that says which of its bytes are here. */
static inline uint64_t take_set(const uint8_t **at, uint32_t which) {
    const uint64_t word = unpack_word(*at, which);
    *at += count_of(which);
    return word;
}

const unsigned long long *saved_take(struct code_run *run, uint32_t count) {
    struct wasm_machine *machine = run->machine;
    const uint8_t *at = machine->taken_at, *end = machine->taken_end;
    unsigned long long *words = machine->words;
    uint32_t zeros = machine->zeros;
    assert(
        count <=
        SAVED_WORDS(
            machine->limits.room)); /* a constant of the generated code, not of the saved bytes */
    for (uint32_t i = 0; i < count; i++) {
        if (zeros == 0) {
            if (at >= end)
                damaged(machine);
            uint32_t which = *at++;
            if (which != 0) {
                words[i] = take_set(&at, which);
                continue;
            }
            at = take_zeros(at, &zeros);
        }
        words[i] = 0;
        zeros--;
    }
    machine->taken_at = at;
    machine->zeros = zeros;
    return words;
}

void saved_begin(struct wasm_machine *machine, const void *saved, uint32_t saved_bytes) {
    assert(machine->run->line_count == 0); /* the saved memory is a difference from the image */
    machine->run->move = CODE_COMES;
    if (saved_bytes > machine->limits.saved_bytes)
        damaged(machine);
    memcpy(machine->saved, saved, saved_bytes);
    if (saved_bytes < 2 || machine->saved[0] != 1 || machine->saved[1] != FORMAT)
        damaged(machine);
    machine->taken_at = machine->saved + 2;
    machine->taken_end = machine->saved + saved_bytes;
    machine->zeros = 0;
}

/* Marks the line of a word. Returns where the next one begins. */
static uint64_t take_line(const struct wasm_machine *machine, uint64_t place) {
    if (place >= machine->memory_bytes / WORD_BYTES)
        damaged(machine);
    uint32_t line = (uint32_t)place / LINE_WORDS;
    if (!machine->marks[line])
        machine_mark_line(machine->run, line);
    return (uint64_t)(line + 1) * LINE_WORDS;
}

/* Nothing has written there yet. */
static void take_memory(struct wasm_machine *machine) {
    const uint8_t *at = machine->taken_at, *end = machine->taken_end;
    uint8_t *memory = machine->memory;
    uint64_t place = machine->zeros, line_end = 0;
    while (at < end) {
        uint32_t which = *at++, zeros;
        if (which == 0) {
            at = take_zeros(at, &zeros);
            place += zeros;
            continue;
        }
        if (place >= line_end)
            line_end = take_line(machine, place);
        uint64_t word = take_set(&at, which) ^ word_at(memory, place);
        memcpy(memory + place * WORD_BYTES, &word, sizeof word);
        place++;
    }
    if (at != end)
        damaged(machine);
}

void saved_end(struct wasm_machine *machine) {
    assert(machine->run->move == CODE_COMES);
    const unsigned long long *words = saved_take(machine->run, machine->global_count + 1);
    for (uint32_t i = 0; i < machine->global_count; i++)
        machine->run->globals[i] = machine->globals[i] ^ words[i];
    machine->free_at = (uint32_t)words[machine->global_count];
    take_memory(machine);
    machine->run->move = CODE_STAYS;
}
