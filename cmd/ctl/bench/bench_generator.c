#include "ctl/bench/bench_generator.h"

#include <assert.h>

#include "common/decimal.h"
#include "proto/minmax.h"

#define ARGUMENTS_MAX 2

typedef __int128 wide; /* holds every signed and unsigned 64-bit number */

/* SplitMix64. It does not repeat a value within 2^64 draws, so $random makes unique ids. */
static uint64_t next_bits(struct bench_source *source) {
    source->random += UINT64_C(0x9e3779b97f4a7c15);
    uint64_t bits = source->random;
    bits = (bits ^ bits >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    bits = (bits ^ bits >> 27) * UINT64_C(0x94d049bb133111eb);
    return bits ^ bits >> 31;
}

uint64_t bench_source_draw(struct bench_source *source, uint64_t greatest) {
    return (uint64_t)(next_bits(source) * ((unsigned __int128)greatest + 1) >> 64);
}

/* ---- Parsing ---- */

struct call {
    const char *name;
    size_t name_bytes, count;
    wide arguments[ARGUMENTS_MAX];
};

static bool read_integer(const char **text, wide *ret) {
    char digits[24] = "";
    const char *at = *text + strspn(*text, " ");
    const bool is_negative = *at == '-';
    if (is_negative)
        at++;
    const size_t length = strspn(at, "0123456789");
    uint64_t magnitude;
    if (length >= sizeof digits || !decimal_read(memcpy(digits, at, length), &magnitude))
        return false;
    *ret = is_negative ? -(wide)magnitude : magnitude;
    *text = at + length + strspn(at + length, " ");
    return true;
}

static bool read_call(const char **text, struct call *ret) {
    *ret = (struct call){.name = *text, .name_bytes = strspn(*text, "abcdefghijklmnopqrstuvwxyz_")};
    *text += ret->name_bytes;
    if (**text != '(')
        return true;
    do {
        ++*text;
        if (ret->count == ARGUMENTS_MAX || !read_integer(text, &ret->arguments[ret->count]))
            return false;
        ret->count++;
    } while (**text == ',');
    if (**text != ')')
        return false;
    ++*text;
    return true;
}

static bool is_named(const struct call *call, const char *name) {
    return strlen(name) == call->name_bytes && memcmp(call->name, name, call->name_bytes) == 0;
}

static wide widen(uint64_t bits, bool is_signed) {
    return is_signed ? (wide)(int64_t)bits : (wide)bits;
}

static const char *read_range(const struct call *call, wide default_first,
                              struct bench_range allowed, struct bench_range *ret) {
    const wide least = widen(allowed.first, allowed.is_signed);
    const wide greatest = widen(allowed.last, allowed.is_signed);
    const wide first = call->count > 0 ? call->arguments[0] : default_first;
    const wide last = call->count > 1 ? call->arguments[1] : greatest;
    if (first < least || first > greatest || last > greatest)
        return "has a bound that does not fit the field's type";
    if (first > last)
        return "has a first bound that is greater than the last";
    *ret = (struct bench_range){(uint64_t)first, (uint64_t)last, allowed.is_signed};
    return NULL;
}

static uint64_t unit_us_of(const struct call *call) {
    if (is_named(call, "now_s"))
        return 1000000;
    if (is_named(call, "now_ms"))
        return 1000;
    return is_named(call, "now") ? 1 : 0;
}

const char *bench_generator_parse(const char **text, struct bench_range allowed,
                                  const struct bench_source *source, struct bench_generator *ret) {
    struct call call;
    if (!read_call(text, &call))
        return "has invalid arguments; write at most two integers, as in $random(1,100)";
    *ret = (struct bench_generator){.range = allowed};

    if (is_named(&call, "random")) {
        ret->kind = BENCH_GENERATOR_RANDOM;
        return call.count == 1 ? "needs two bounds or none, as in $random(1,100)"
                               : read_range(&call, 0, allowed, &ret->range);
    }
    if (is_named(&call, "sequence")) {
        ret->kind = BENCH_GENERATOR_SEQUENCE;
        ret->position = 0;
        return read_range(&call, 1, allowed, &ret->range);
    }
    if (is_named(&call, "run")) {
        ret->kind = BENCH_GENERATOR_RANDOM;
        ret->range.first = ret->range.last = source->run;
        return call.count ? "takes no arguments" : NULL;
    }
    const uint64_t unit_us = unit_us_of(&call);
    if (unit_us > 0) {
        ret->kind = BENCH_GENERATOR_NOW;
        ret->unit_us = unit_us;
        if (source->now_us / unit_us > allowed.last)
            return "does not fit the field's type";
        return call.count ? "takes no arguments" : NULL;
    }
    if (is_named(&call, "text") || is_named(&call, "bytes")) {
        const wide length_bytes = call.arguments[0];
        ret->kind = is_named(&call, "text") ? BENCH_GENERATOR_TEXT : BENCH_GENERATOR_BYTES;
        ret->length_bytes = (uint64_t)length_bytes;
        const bool is_valid =
            call.count == 1 && length_bytes >= 0 && length_bytes <= BENCH_REQUEST_MAX_BYTES;
        return is_valid ? NULL : "needs a length of at most 4194304, as in $text(16)";
    }
    return "has an unknown generator; use $random, $sequence, $run, $now, $now_ms, $now_s, $text "
           "or "
           "$bytes, or $$ for a dollar sign";
}

/* ---- Values ---- */

uint64_t bench_generator_number(struct bench_generator *generator, struct bench_source *source) {
    const struct bench_range *range = &generator->range;
    assert(bench_generator_is_number(generator));
    if (generator->kind == BENCH_GENERATOR_NOW)
        return source->now_us / generator->unit_us;
    if (generator->kind == BENCH_GENERATOR_RANDOM)
        return range->first + bench_source_draw(source, range->last - range->first);

    const uint64_t position = max_of(generator->position, source->sequence_start);
    const uint64_t last_position = range->last - range->first;
    generator->position = position + 1;
    source->sequence_end = max_of(source->sequence_end, generator->position);
    return range->first + (position <= last_position ? position : position % (last_position + 1));
}

static void append_decimal(struct buffer *out, uint64_t bits, bool is_signed) {
    char digits[24], *at = digits + sizeof digits;
    const bool is_negative = is_signed && (int64_t)bits < 0;
    uint64_t rest = is_negative ? 0 - bits : bits;
    do {
        *--at = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest);
    if (is_negative)
        *--at = '-';
    buffer_add(out, at, (size_t)(digits + sizeof digits - at));
}

void bench_generator_append(struct bench_generator *generator, struct bench_source *source,
                            struct buffer *out) {
    static const char ALPHABET[] = "abcdefghijklmnopqrstuvwxyz234567";
    if (bench_generator_is_number(generator)) {
        append_decimal(out, bench_generator_number(generator, source), generator->range.is_signed);
        return;
    }
    const size_t length_bytes = generator->length_bytes;
    uint8_t *to = buffer_reserve(out, length_bytes + sizeof(uint64_t));
    if (!to)
        return;
    for (size_t i = 0; i < length_bytes; i += sizeof(uint64_t)) {
        const uint64_t bits = next_bits(source);
        memcpy(to + i, &bits, sizeof bits);
    }
    for (size_t i = 0; generator->kind == BENCH_GENERATOR_TEXT && i < length_bytes; i++)
        to[i] = (uint8_t)ALPHABET[to[i] % (sizeof ALPHABET - 1)];
    out->length_bytes += length_bytes;
}
