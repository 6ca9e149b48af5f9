/* question: lets the control plane query the state, one query at a time. A query calls a
 * read-only method, or lists the scheduled methods.
 *
 *   control plane: question_put --> dataplane: question_asked, question_answer --> question_answered
 *
 * Threads: one on each side. `turn` determines which side owns the struct. */
#ifndef MAROON_QUESTION_H
#define MAROON_QUESTION_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define QUESTION_REQUEST_BYTES 1024
#define QUESTION_ANSWER_BYTES (256 << 10)

enum question_turn { QUESTION_FREE = 0, QUESTION_ASKED, QUESTION_ANSWERED };

struct question {
    _Atomic uint32_t turn; /* enum question_turn */
    uint32_t service,
        method; /* wire_name_id of each; 0: the answer is struct runtime_clock_method[] */
    uint32_t request_bytes;
    uint8_t request[QUESTION_REQUEST_BYTES];

    /* the answer */
    int error;     /* enum mrn_error; if set, there is no answer */
    uint32_t code; /* enum mrn_code; not OK: the bytes are a message */
    uint32_t answer_bytes;
    uint64_t epoch_seq, logical_time_us;
    uint8_t answer[QUESTION_ANSWER_BYTES];
};

/* Control plane: submits a free question, after filling in `service` to `request`. */
static inline void question_put(struct question *question) {
    atomic_store_explicit(&question->turn, QUESTION_ASKED, memory_order_release);
}
/* After reading the answer, free the question with question_take. */
static inline bool question_answered(struct question *question) {
    return atomic_load_explicit(&question->turn, memory_order_acquire) == QUESTION_ANSWERED;
}
static inline void question_take(struct question *question) {
    atomic_store_explicit(&question->turn, QUESTION_FREE, memory_order_relaxed);
}

/* Dataplane: fills in `error` to `answer` between these two calls. */
static inline bool question_asked(struct question *question) {
    return atomic_load_explicit(&question->turn, memory_order_acquire) == QUESTION_ASKED;
}
static inline void question_answer(struct question *question) {
    atomic_store_explicit(&question->turn, QUESTION_ANSWERED, memory_order_release);
}

#endif
