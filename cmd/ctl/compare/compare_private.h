/* The data of a comparison (compare.h), which these files share:
 *
 *   compare_observe.c  turns what each runtime does into effects
 *   compare_match.c    gives the candidate the baseline's ids, nonces, work and external responses
 *   compare_judge.c    compares the effects, and separates causes from consequences
 *   compare_waiting.c  moves the candidate's waiting calls to the new version
 *   compare_report.c   counts and prints the differences */
#ifndef MAROON_CTL_COMPARE_PRIVATE_H
#define MAROON_CTL_COMPARE_PRIVATE_H

#include "common/buffer.h"
#include "ctl/compare/compare.h"
#include "ctl/compare/compare_fields.h"
#include "ctl/compare/compare_map.h"
#include "runtime/observer.h"
#include "runtime/replay.h"
#include "runtime/stored_rows.h"

#define COMPARE_NAME_BYTES 200

/* Arrays of two are indexed by enum compare_side. */

struct compare_method {
    char name[COMPARE_NAME_BYTES];         /* "Shop/Buy" */
    const struct schema_method *schema[2]; /* of the newest version that has it, or NULL */
    bool own;                              /* of the application, rather than an external service */
    bool declared;                         /* by the new version */
    bool exercised;
    bool near_limit; /* a step of the candidate used over 80 % of its work limit */
};

struct compare_table {
    char name[COMPARE_NAME_BYTES]; /* "shop.Order" */
    uint32_t lasting_id;
    struct stored_table stored[2]; /* `stored` is NULL if that side lacks the table */
    uint64_t differing_rows;
    bool has_unlisted_rows; /* that differ, beyond COMPARE_ROWS_MAX: any read counts as a scan */
};

enum effect_kind {
    EFFECT_NUMBER, /* subject: compare_subject; value; bytes: a child's request */
    EFFECT_ROW, /* subject: the row's hash; value: it exists; bytes: its key, then its encoding */
    EFFECT_RESULT,       /* value: the code; bytes: the response or message */
    EFFECT_FAILURE,      /* of a step; the same */
    EFFECT_REQUEST,      /* external; subject: the method's key; bytes */
    EFFECT_RESPONSE,     /* subject: the external call's id; value: the code; bytes */
    EFFECT_CHILD,        /* subject: the id of a child that has ended */
    EFFECT_REGISTRATION, /* of a compensation; subject: the method's key; value: its detail; bytes */
    EFFECT_TIMER, /* subject: the id of a delayed call, or 0 for a wait; value: microseconds */
    EFFECT_WATCH, /* value: a hash of the rows; bytes: what operators see */
    EFFECT_STEP /* follows a step's other effects; subject: the epoch has had a transaction; value: the number of effects before the step */
};

/* Effects with the same call, kind and subject are matched in order. An `_index` counts from 1. */
struct effect {
    uint64_t call, subject, value;
    size_t at_bytes;               /* in its side's `bytes` */
    struct compare_method *method; /* of its step, or of a result; NULL: not the application's */
    struct compare_table *table;
    struct loose_call *loose; /* candidate: the external call whose id it took */
    uint32_t length_bytes;
    uint32_t next_index;  /* baseline: in its hash bucket */
    uint32_t step_index;  /* baseline: of its step's EFFECT_STEP; 0: none */
    uint32_t other_index; /* candidate: the number that it took; baseline: the candidate's row */
    enum effect_kind kind;
    bool matched;
    bool in_turn;  /* of a stored call, rather than of a transaction */
    bool repeated; /* a result for which no method ran, as for a retry */
    bool exposed;  /* baseline: its call or row was exposed when the candidate passed it */
};

struct written_row {
    struct compare_table *table;
    uint64_t hash;
    uint8_t key[SCHEMA_LONG_KEY_MAX_BYTES]; /* in the candidate's layout */
};

struct observed_side {
    struct comparison *comparison;
    struct runtime *runtime;
    struct runtime_observer observer;
    enum compare_side which;
    struct buffer effects, bytes; /* the baseline's of the epoch; the candidate's of the step */
    size_t step_from, kept_count; /* effects before the step; those that a rollback leaves */
    struct buffer written;        /* struct written_row, of the step */
    size_t kept_written;          /* the bytes of those that a rollback leaves */
    bool in_turn, had_transaction;
    bool near_limit; /* of work, in this step */
    uint64_t turn_call;
    struct compare_method *compensation; /* that the turn has run */
};

/* An external call that only one side has made so far, or that they made under different ids. */
struct loose_call {
    struct loose_call *next;
    uint64_t ids[2]; /* 0: that side has not made it */
    uint32_t method;
    bool responded;
    uint32_t code, length_bytes;
    uint8_t *response;
};

/* A call is reported with its first step that differs, and with the lowest rank in that step. */
enum difference_rank {
    RANK_CODE,
    RANK_REQUEST,
    RANK_ROW,
    RANK_RESPONSE,
    RANK_LATER,
    RANK_UNFINISHED
};

struct difference {
    uint64_t call;
    struct compare_method *method;
    enum difference_rank rank;
    size_t position; /* among the baseline's effects */
    bool exposed;    /* the call has seen something that differed */
    bool one_sided;  /* only one side ran the step in this epoch */
    char what[COMPARE_PATH_BYTES], before[COMPARE_VALUE_BYTES], after[COMPARE_VALUE_BYTES];
};

/* A call that differs, is exposed or has loose calls, until it has ended on both sides. */
struct compared_call {
    struct loose_call *loose;  /* oldest first */
    uint32_t difference_index; /* in comparison.differences; 0: none in this epoch */
    bool shifted; /* one of its steps had no counterpart, so later ones may meet the wrong one */
    bool exposed, differs, reported, ended[2];
};

/* The calls with one method and `what`. */
struct difference_group {
    struct difference first;
    uint64_t count;
    bool consequence;
};

struct comparison {
    const char *application, *ignored;
    struct compare_window window;
    struct observed_side sides[2];
    struct compare_map methods; /* by wire_method_key */
    struct compare_table tables[2 * STORED_TABLES_MAX];
    uint32_t table_count;
    struct stored_buffer encoded;

    /* The current epoch. */
    struct buffer buckets;     /* uint32_t: the first unmatched effect of the baseline */
    size_t recorded_count;     /* the baseline's effects; copies of the candidate's rows follow */
    size_t passed_count;       /* of those, the ones that the candidate should have had by now */
    size_t delivered_count;    /* the ones whose responses it has got */
    size_t controls_count;     /* the ones of the epoch's controls */
    uint64_t free_steps;       /* that the candidate may still run without a counterpart */
    struct compare_map latest; /* the baseline's value of each row that it writes, as an index */
    struct compare_map step_rows;
    struct buffer reads; /* uint64_t: the hashes of the rows that the candidate's step has read */
    bool scanned[2 * STORED_TABLES_MAX]; /* the tables that it has scanned or counted */
    struct buffer differences;           /* struct difference, one for each call */
    struct buffer own_results;           /* uint64_t: the calls that the candidate has ended */
    struct buffer ended;      /* uint64_t: calls to forget if both sides have ended them */
    struct loose_call *ready; /* recorded responses to requests that the candidate made late */

    struct buffer due;           /* uint64_t: the calls that have had a turn in the baseline */
    struct compare_map repaired; /* the calls that an operator has repaired there */

    /* What still differs. */
    struct compare_map rows;  /* by hash: struct compare_table */
    struct compare_map calls; /* by id: struct compared_call */
    uint64_t loose_bytes;

    /* The report. */
    uint64_t call_count;
    struct compare_map unmoved; /* the calls that have run a step in a recorded version */
    uint64_t skipped_count;     /* those among them that began within the window */
    bool has_ignored;
    struct buffer groups; /* struct difference_group, in the order of their first calls */
    json_t *added;        /* an object whose keys are the new tables, fields and calls */
};

static inline struct effect *effects_of(const struct observed_side *side) {
    return (struct effect *)(void *)side->effects.bytes;
}
static inline size_t effect_count(const struct observed_side *side) {
    return side->effects.length_bytes / sizeof(struct effect);
}
static inline struct bytes effect_bytes(const struct observed_side *side,
                                        const struct effect *effect) {
    return bytes_of(side->bytes.bytes + effect->at_bytes, effect->length_bytes);
}

static inline uint64_t compare_subject(enum runtime_choice_kind kind, uint32_t method) {
    return (uint64_t)kind << 32 | method;
}
static inline bool effect_is_number(const struct effect *effect, enum runtime_choice_kind kind) {
    return effect->kind == EFFECT_NUMBER && effect->subject >> 32 == kind;
}
static inline struct compare_method *compare_method(const struct comparison *comparison,
                                                    uint64_t key) {
    return compare_map_get(&comparison->methods, (uint32_t)key).pointer;
}

/* ---- compare_observe.c ---- */

/* Appends `row`, an EFFECT_ROW of side `to`, with the row's current value on side `from`. Returns its index. */
uint32_t compare_copy_row(struct observed_side *to, struct effect row, const uint8_t *key,
                          enum compare_side from);

/* ---- compare_match.c ---- */

/* Makes the baseline's effects available to compare_take. */
void compare_index(struct comparison *comparison);
/* Matches the first such effect of the baseline, and returns its index; 0: there is none. */
uint32_t compare_take(struct comparison *comparison, const struct effect *like);
/* Sets the value of the candidate's EFFECT_NUMBER, which starts as the proposed one. */
void compare_choose(struct comparison *comparison, struct effect *number);
/* Reverts compare_choose after a rollback, newest first. */
void compare_unchoose(struct comparison *comparison, const struct effect *number);
/* Takes the id of an external call that a side has committed without a counterpart in this epoch. */
void compare_keep_loose(struct comparison *comparison, enum compare_side side,
                        const struct effect *number);
/* Between transactions: gives the candidate the responses among the baseline's first `count` effects. */
void compare_deliver(struct comparison *comparison, size_t count);
void compare_deliver_ready(struct comparison *comparison);

/* Returns the call's record, which is new if it has none. */
struct compared_call *compare_call(struct comparison *comparison, uint64_t id);
void compare_forget_call(struct comparison *comparison, uint64_t id);

/* ---- compare_judge.c ---- */

void compare_judge_begin(struct comparison *comparison);
/* Compares the effects of the candidate's step. `call` is 0 for a transaction of the runtime's own. */
void compare_judge_step(struct comparison *comparison, uint64_t call);
/* Reports the epoch's differences. */
void compare_judge_end(struct comparison *comparison);

/* ---- compare_waiting.c ---- */

/* Takes each event of the baseline. */
void compare_note_waiting(struct comparison *comparison, const struct runtime_event *event);
/* Before the candidate executes the epoch. */
void compare_move_waiting(struct comparison *comparison);

/* ---- compare_report.c ---- */

/* Notes a difference unless it is ignored. */
void compare_note(struct comparison *comparison, const struct difference *difference);
void compare_note_added(struct comparison *comparison, const char *kind, const char *name);
/* Counts the calls that have first differed in this epoch. */
void compare_count(struct comparison *comparison);

#endif
