/* catalogue: what the state knows of applications that are deployed: their code, which versions there
 * were, whose table each number is, and what became of the last orders.
 *
 *   page 0:  header | heads of tables | struct growth | struct deployed_head
 *   region:  ... | struct catalogue | runs of pages with code and schemas ...
 *
 * Everything here is state. What is derived from it: runtime/deploy/deployment.h.
 *
 * A run that is given up is made of zeros, a little after each epoch, and then free for others.
 *
 * Threads: as the runtime. No write here can be undone by runtime_state_undo. */
#ifndef MAROON_RUNTIME_CATALOGUE_H
#define MAROON_RUNTIME_CATALOGUE_H

#include "runtime/runtime.h"
#include "runtime/state/segments.h"
#include "runtime/tables/generations.h"

#define CATALOGUE_TABLES_MAX 144           /* numbers of tables, those of the config included */
#define CATALOGUE_SYSTEM RUNTIME_CODES_MAX /* place of the application `maroon` (runtime/tasks/) */
#define CATALOGUE_SYSTEM_CODE (RUNTIME_CODES_MAX + 1) /* in place of a code's place + 1 */
#define RUNTIME_APPLICATIONS_MAX (CATALOGUE_SYSTEM + 1)
#define CATALOGUE_OUTCOMES 16
#define CATALOGUE_CHANGES UINT16_MAX /* a table's place: the number of the last change is in it */

struct deployed_head { /* in the state, page 0 */
    uint32_t page;     /* first of the catalogue; 0: there is none yet */
    uint32_t waste;    /* first run that is to be made of zeros; 0: none */
};

struct blob {      /* bytes in a run of pages of their own */
    uint32_t page; /* 0: none */
    uint32_t length_bytes;
};

struct code_record {
    struct wire_hash hash;
    struct blob file; /* page 0: the record is free */
    uint32_t received_bytes;
    uint32_t application; /* place + 1; 0: not known, as pieces are missing */
    uint32_t status;      /* enum runtime_code_status */
    uint32_t reserved;
    uint64_t version, changed_us;
    uint64_t offered; /* counts offers: the highest was offered last */
};

struct application_record {
    char name[WIRE_APPLICATION_NAME_BYTES]; /* "": the record is free */
    uint64_t versions;                      /* that were active */
    uint32_t active, before;                /* code's place + 1; 0: none */
    /* Schemas by which its rows lie (schema/stored.h). Beside the newest there are those of rows that
     * have not moved yet. */
    struct blob layouts[GENERATIONS_MAX];
    uint32_t newest, reserved;
};

struct table_record {
    uint8_t application; /* place + 1; 0: the number is free, or the config's */
    uint8_t generation;  /* 0: the newest of this table */
    uint8_t layout;      /* by which its rows lie */
    uint8_t reserved;
    uint16_t place;   /* in the newest schema, or CATALOGUE_CHANGES */
    uint16_t origin;  /* in that of its layout */
    uint32_t lasting; /* the same for all numbers that the table ever has */
};

/* Numbers of durable calls (runtime/tasks/): written as rows are, so a transaction that fails undoes
 * them. */
struct tasks_head {
    uint64_t ids;                      /* of calls that began by themselves, so far */
    uint64_t queued;                   /* counts what waits for its turn, and watches */
    uint64_t leaped_us;                /* of logical time: was no time of service */
    uint64_t reserved_bytes;           /* of state-bytes: so that calls can end */
    uint64_t living;                   /* that have not ended */
    uint64_t undoing;                  /* of them, those that failed */
    uint64_t paused;                   /* 1: none goes on */
    uint32_t codes[RUNTIME_CODES_MAX]; /* living calls that go on with this code */
    uint64_t held;                     /* external calls; 0 below level 8 */
    uint64_t callers_since_us; /* service time of the first call with a caller, + 1; 0: none */
    uint64_t restores;         /* since level 9 */
    uint64_t resumed_us;       /* logical time of the resume after a restore; UINT64_MAX: not yet */
};

struct catalogue {
    uint64_t offers; /* so far */
    struct code_record codes[RUNTIME_CODES_MAX];
    /* Each has code; the last one is the system's own, whose code is the node. */
    struct application_record applications[RUNTIME_APPLICATIONS_MAX];
    struct table_record tables[CATALOGUE_TABLES_MAX];
    struct runtime_order_outcome outcomes[CATALOGUE_OUTCOMES]; /* the newest of each nonce */
    uint64_t tables_begun;                                     /* so far */
    struct tasks_head tasks;
};

struct runtime;

/* NULL below the level. */
const struct catalogue *runtime_catalogue(const struct runtime *runtime);
struct catalogue *runtime_catalogue_change(struct runtime *runtime);

/* The state has a catalogue from here on. NO_MEMORY as runtime_growth_begin. */
int runtime_catalogue_begin(struct runtime *runtime);

/* Whether it can be of this state, which may come from outside. */
bool runtime_catalogue_holds(const struct runtime *runtime);

/* Calls back for each run of pages that it has. */
void runtime_catalogue_runs(const struct runtime *runtime,
                            void (*take)(void *user, uint32_t page, uint32_t order), void *user);

/* What counts against state-bytes. */
uint64_t runtime_catalogue_bytes(const struct runtime *runtime);

/* ---- blobs ---- */

static inline uint64_t runtime_blob_bytes(uint32_t length_bytes) {
    return ((uint64_t)length_bytes + STATE_PAGE_BYTES - 1) & ~(uint64_t)(STATE_PAGE_BYTES - 1);
}
/* False: there is no room in the region. What is in it is zeros. */
bool runtime_blob_take(struct runtime *runtime, uint32_t length_bytes, struct blob *ret_blob);
/* `used_bytes`: behind them it is zeros still. */
void runtime_blob_drop(struct runtime *runtime, const struct blob *blob, uint32_t used_bytes);
const void *runtime_blob_at(const struct runtime *runtime, const struct blob *blob);

/* What a table has is given up: no rows, no segments. Its number may be another's from here on. */
void runtime_table_clear(struct runtime *runtime, uint32_t number);

/* A run of pages whose first `used_pages` may hold anything. */
void runtime_waste(struct runtime *runtime, uint32_t page, uint32_t order, uint64_t used_pages);
/* After an epoch: some more of the waste becomes zeros. */
void runtime_waste_clean(struct runtime *runtime);
bool runtime_waste_remains(const struct runtime *runtime);

#endif
