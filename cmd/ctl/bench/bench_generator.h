/* bench_generator: one generator in a string of a template, such as $random(1,100).
 * docs/how-to/benchmark.md lists them.
 *
 * Threads: one. Ownership: plain memory. Purity: results depend only on the arguments. */
#ifndef MAROON_CTL_BENCH_GENERATOR_H
#define MAROON_CTL_BENCH_GENERATOR_H

#include "common/buffer.h"

#define BENCH_REQUEST_MAX_BYTES (4u << 20) /* the greatest max-transaction-bytes */

/* What all generators of a template draw from. */
struct bench_source {
    uint64_t random; /* starts as the seed */
    uint64_t now_us; /* since 1970 */
    uint32_t run;    /* the value of $run; at most INT32_MAX, so that it fits every integer field */
    /* A sequence skips the positions below `sequence_start`, and raises `sequence_end` beyond those that it uses. */
    uint64_t sequence_start, sequence_end;
};

/* Both ends are included. If `is_signed`, they are int64_t values. */
struct bench_range {
    uint64_t first, last;
    bool is_signed;
};

enum bench_generator_kind {
    BENCH_GENERATOR_RANDOM,
    BENCH_GENERATOR_SEQUENCE,
    BENCH_GENERATOR_NOW,
    BENCH_GENERATOR_TEXT,
    BENCH_GENERATOR_BYTES
};

struct bench_generator {
    enum bench_generator_kind kind;
    struct bench_range range; /* of a number */
    union {
        uint64_t position;     /* SEQUENCE: of the next value, from 0 */
        uint64_t unit_us;      /* NOW */
        uint64_t length_bytes; /* TEXT, BYTES */
    };
};

/* Parses the generator after a `$`, and advances `*text` past it. Its numbers must be within `allowed`,
 * which also supplies omitted bounds. Returns NULL, or the reason for refusing it. */
const char *bench_generator_parse(const char **text, struct bench_range allowed,
                                  const struct bench_source *source, struct bench_generator *ret);

static inline bool bench_generator_is_number(const struct bench_generator *generator) {
    return generator->kind != BENCH_GENERATOR_TEXT && generator->kind != BENCH_GENERATOR_BYTES;
}

/* Returns the next value of a generator of numbers. */
uint64_t bench_generator_number(struct bench_generator *generator, struct bench_source *source);

/* Appends the next value of any generator. Numbers are written in decimal. */
void bench_generator_append(struct bench_generator *generator, struct bench_source *source,
                            struct buffer *out);

/* Returns a uniformly distributed number from 0 to `greatest`. */
uint64_t bench_source_draw(struct bench_source *source, uint64_t greatest);

#endif
