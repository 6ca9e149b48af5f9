#include "wasm/saved.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include <maroon/code.h>
#include <maroon/module.h>

#include "proto/reasons.h"
#include "wasm/limits.h"
#if defined(__SSSE3__)
#    include <tmmintrin.h>
#endif

#define FORMAT 1
#define WORD_BYTES 8U
#define LINE_WORDS (CODE_LINE_BYTES / WORD_BYTES)
#define BLOCK_WORDS 4U
#define BLOCK_BYTES (BLOCK_WORDS * WORD_BYTES)
#define TOKEN_MOST_BYTES (6 + 1 + WORD_BYTES) /* zeros, and the word behind them */

static_assert(SAVED_SPARE_BYTES >= BLOCK_WORDS * TOKEN_MOST_BYTES + WORD_BYTES, "");
static_assert(SAVED_WORDS(0) >= SAVED_WORDS_KEPT(0) + WASM_GLOBALS_MAX + 1 + BLOCK_WORDS,
              "the globals, free_at and one block of overread fit behind the frames");

static inline uint32_t count_of(uint32_t which) {
    return (uint32_t)__builtin_popcount(which);
}

/* pack_word moves the bytes that `which` selects to the front of a word, and unpack_word moves them
 * back. Both read a whole word. */
#if defined(__SSSE3__)
#    define RANK(which, i) (uint64_t) __builtin_popcount((which) & ((1U << (i)) - 1))
#    define PACK(which, i) ((which) >> (i)&1 ? UINT64_C(i) << 8 * RANK(which, i) : 0)
#    define UNPACK(which, i) (((which) >> (i)&1 ? RANK(which, i) : 0x80) << 8 * (i))
#    define MASK(f, w) \
        (f(w, 0) | f(w, 1) | f(w, 2) | f(w, 3) | f(w, 4) | f(w, 5) | f(w, 6) | f(w, 7))
#    define MASKS_4(f, w) MASK(f, w), MASK(f, (w) + 1), MASK(f, (w) + 2), MASK(f, (w) + 3)
#    define MASKS_16(f, w) \
        MASKS_4(f, w), MASKS_4(f, (w) + 4), MASKS_4(f, (w) + 8), MASKS_4(f, (w) + 12)
#    define MASKS_64(f, w) \
        MASKS_16(f, w), MASKS_16(f, (w) + 16), MASKS_16(f, (w) + 32), MASKS_16(f, (w) + 48)
#    define MASKS(f) \
        { MASKS_64(f, 0U), MASKS_64(f, 64U), MASKS_64(f, 128U), MASKS_64(f, 192U) }

static inline uint64_t shuffle(const uint8_t *word, const uint64_t *mask) {
    return (uint64_t)_mm_cvtsi128_si64(
        _mm_shuffle_epi8(_mm_loadl_epi64((const void *)word), _mm_loadl_epi64((const void *)mask)));
}

static inline uint64_t pack_word(const uint8_t *word, uint32_t which) {
    static const uint64_t masks[] = MASKS(PACK);
    return shuffle(word, &masks[which]);
}

static inline uint64_t unpack_word(const uint8_t *packed, uint32_t which) {
    static const uint64_t masks[] = MASKS(UNPACK);
    return shuffle(packed, &masks[which]);
}
#else
static inline uint64_t pack_word(const uint8_t *word, uint32_t which) {
    uint64_t packed = 0;
    for (uint32_t shift = 0; which != 0; which &= which - 1, shift += 8)
        packed |= (uint64_t)word[__builtin_ctz(which)] << shift;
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
    uint8_t *to, *end;     /* of what is allowed: there is room for a block behind it */
    uint32_t zeros;        /* before the next word */
    uint32_t beyond_bytes; /* that were written over */
};

/* Of a block: bit n says that byte n is not 0. */
#if defined(__SSSE3__)
static inline uint32_t bytes_set(const uint8_t *block) {
    const __m128i zeros = _mm_setzero_si128();
    __m128i low = _mm_loadu_si128((const void *)block);
    __m128i high = _mm_loadu_si128((const void *)(block + sizeof low));
    return ~((uint32_t)_mm_movemask_epi8(_mm_cmpeq_epi8(low, zeros)) |
             (uint32_t)_mm_movemask_epi8(_mm_cmpeq_epi8(high, zeros)) << sizeof low);
}
#else
static inline uint32_t bytes_set(const uint8_t *block) {
    uint32_t set = 0;
    for (uint32_t i = 0; i < BLOCK_BYTES; i++)
        set |= (uint32_t)(block[i] != 0) << i;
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

static inline void put(struct writer *w, uint32_t which, const uint8_t *word) {
    if (which == 0) {
        w->zeros++;
        return;
    }
    if (w->zeros > 0) {
        w->to = put_zeros(w->to, w->zeros);
        w->zeros = 0;
    }
    const uint64_t packed = pack_word(word, which);
    *w->to = (uint8_t)which;
    memcpy(w->to + 1, &packed, sizeof packed);
    w->to += 1 + count_of(which);
}

__attribute__((always_inline)) static inline void put_block(struct writer *w, uint32_t set,
                                                            const uint8_t *words) {
    if (set == 0) {
        w->zeros += BLOCK_WORDS;
        return;
    }
    put(w, set & 0xff, words);
    put(w, set >> 8 & 0xff, words + WORD_BYTES);
    put(w, set >> 16 & 0xff, words + 2 * WORD_BYTES);
    put(w, set >> 24, words + 3 * WORD_BYTES);
    if (w->to > w->end) { /* too much: the rest is only counted */
        w->beyond_bytes += (uint32_t)(w->to - w->end);
        w->to = w->end;
    }
}

/* Reads up to the end of a block. */
static void put_words(struct writer *writer, const void *words, uint32_t count) {
    struct writer w = *writer;
    const uint8_t *at = words;
    uint32_t left = count;
    for (; left >= BLOCK_WORDS; left -= BLOCK_WORDS, at += BLOCK_BYTES)
        put_block(&w, bytes_set(at), at);
    if (left > 0) {
        put_block(&w, bytes_set(at) & ((UINT32_C(1) << left * WORD_BYTES) - 1), at);
        w.zeros -= BLOCK_WORDS - left;
    }
    *writer = w;
}

/* What functions kept, the last one first, with what stands before and behind it. */
static void put_kept(const struct wasm_machine *machine, struct writer *w) {
    unsigned long long *first = machine->run->kept, *behind = machine->kept_end;
    assert(first > machine->words); /* a frame keeps no more words than the room that it took */
    *--first = FORMAT;
    for (uint32_t i = 0; i < machine->global_count; i++)
        *behind++ = machine->run->globals[i] ^ machine->globals[i];
    *behind++ = machine->free_at;
    put_words(w, first, (uint32_t)(behind - first));
    if (w->zeros > 0)
        w->to = put_zeros(w->to, w->zeros);
    w->zeros = 0;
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

/* Mostly there are few, and almost in order. */
static void sort_lines(struct wasm_machine *machine) {
    uint32_t *lines = machine->run->lines;
    if (machine->run->line_count > 64) {
        radix_sort(lines, machine->run->line_count);
        return;
    }
    for (uint32_t i = 1; i < machine->run->line_count; i++) {
        uint32_t line = lines[i], at = i;
        for (; at > 0 && lines[at - 1] > line; at--)
            lines[at] = lines[at - 1];
        lines[at] = line;
    }
}

static uint32_t smaller(uint32_t a, uint32_t b) {
    return a < b ? a : b;
}
static uint32_t larger(uint32_t a, uint32_t b) {
    return a > b ? a : b;
}

static inline uint64_t word_at(const uint8_t *memory, uint64_t place) {
    uint64_t word;
    memcpy(&word, memory + place * sizeof word, sizeof word);
    return word;
}

/* As their difference from what each call finds. */
static void put_difference(const struct wasm_machine *machine, struct writer *writer,
                           uint32_t first, uint32_t end) {
    struct writer w = *writer;
    const uint8_t *memory = machine->memory + (size_t)first * WORD_BYTES;
    const uint8_t *image = machine->image + (size_t)first * WORD_BYTES;
    uint64_t words[BLOCK_WORDS];
    uint32_t left = end - first;
    for (; left >= BLOCK_WORDS; left -= BLOCK_WORDS, memory += BLOCK_BYTES, image += BLOCK_BYTES) {
        for (uint32_t i = 0; i < BLOCK_WORDS; i++)
            words[i] = word_at(memory, i) ^ word_at(image, i);
        put_block(&w, bytes_set((const uint8_t *)words), (const uint8_t *)words);
    }
    for (uint32_t i = 0; i < BLOCK_WORDS; i++)
        words[i] = i < left ? word_at(memory, i) ^ word_at(image, i) : 0;
    put_block(&w, bytes_set((const uint8_t *)words), (const uint8_t *)words);
    w.zeros -= BLOCK_WORDS - left;
    *writer = w;
}

/* Lines that are marked, and the first word behind them: a store may end there. */
static void put_memory(struct wasm_machine *machine, struct writer *w) {
    bool known = machine->stack_pointer < machine->global_count;
    uint32_t free_words =
        known ? (uint32_t)machine->run->globals[machine->stack_pointer] / WORD_BYTES : 0;
    uint32_t words = machine->memory_bytes / WORD_BYTES, next = 0;
    uint32_t image_words = (machine->image_bytes + WORD_BYTES - 1) / WORD_BYTES;
    const uint32_t *lines = machine->run->lines;
    sort_lines(machine);
    for (uint32_t i = 0; i < machine->run->line_count; i++) {
        uint32_t first = larger(lines[i] * LINE_WORDS, free_words);
        while (i + 1 < machine->run->line_count && lines[i + 1] == lines[i] + 1)
            i++;
        uint32_t end = smaller((lines[i] + 1) * LINE_WORDS + 1, words);
        if (first >= end)
            continue;
        assert(first >= next); /* the lines are sorted and distinct */
        w->zeros += first - next;
        next = end;
        if (first * WORD_BYTES < machine->image_bytes &&
            end * WORD_BYTES > machine->image_zeros_bytes) {
            uint32_t image_end = smaller(end, image_words);
            put_difference(machine, w, first, image_end);
            first = image_end;
        }
        if (first < end)
            put_words(w, machine->memory + (size_t)first * WORD_BYTES, end - first);
    }
}

void saved_make(struct wasm_machine *machine) {
    assert(machine->run->move == CODE_LEAVES);
    struct writer w = {.to = machine->saved, .end = machine->saved + machine->limits.saved_bytes};
    put_kept(machine, &w);
    put_memory(machine, &w);
    assert(w.to <= w.end + SAVED_SPARE_BYTES);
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
