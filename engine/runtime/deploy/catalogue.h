/* catalogue: the replicated record of deployed applications: their modules and versions, the
 * owner of each table number, and the outcomes of recent admin commands.
 *
 *   page 0:  header | table heads | struct growth | struct deployed_head
 *   region:  ... | struct catalogue, offers, versions_head | runs of pages with modules and schemas ...
 *
 * A module is known by its slot. The first RUNTIME_VERSIONS_MAX slots are in struct catalogue. Since
 * level 9, any number more follow RUNTIME_VERSION_NONE, in an array that doubles when it is full.
 *
 * Everything here is part of the state. Derived data is in runtime/deploy/deployment.h.
 *
 * Threads: as the runtime. runtime_state_undo does not roll back these functions' writes. */
#ifndef MAROON_RUNTIME_CATALOGUE_H
#define MAROON_RUNTIME_CATALOGUE_H

#include "runtime/deploy/waste.h"
#include "runtime/runtime.h"
#include "runtime/state/segments.h"
#include "runtime/tables/generations.h"

#define CATALOGUE_TABLES_MAX 144 /* table numbers, including built-in applications' */
#define CATALOGUE_SYSTEM \
    RUNTIME_VERSIONS_MAX /* slot of the application `maroon` (runtime/tasks/) */
#define CATALOGUE_SYSTEM_CODE (RUNTIME_VERSIONS_MAX + 1) /* used instead of a module's slot + 1 */
#define RUNTIME_APPLICATIONS_MAX (CATALOGUE_SYSTEM + 1)
#define CATALOGUE_OUTCOMES 16
#define CATALOGUE_LOADED_MAX 32
#define CATALOGUE_OFFERS_MAX 64
#define CATALOGUE_ENGINE (RUNTIME_VERSION_REPLACED + 1) /* a record's status: see engines.c */
#define CATALOGUE_CHANGES UINT16_MAX /* as a table's `place`: it holds the last change number */

struct deployed_head { /* in the state, page 0 */
    uint32_t page;     /* the catalogue's first page; 0: none yet */
    uint32_t waste;    /* the first run of waste.h; 0: none */
};

struct blob {      /* bytes in a run of pages of their own */
    uint32_t page; /* 0: none */
    uint32_t length_bytes;
};

struct code_record {
    struct wire_hash hash;
    struct blob file; /* page 0: the record is free */
    uint32_t received_bytes;
    uint32_t application; /* slot + 1; 0: unknown until the upload is complete */
    uint32_t status;      /* enum runtime_version_status, or CATALOGUE_ENGINE */
    uint32_t engine;      /* slot + 1 of the code section that `file` lacks; 0: it lacks none */
    uint64_t version, changed_us;
    uint64_t offered; /* sequence number of its latest offer */
};

struct application_record {
    char name[WIRE_APPLICATION_NAME_BYTES]; /* "": the record is free */
    uint64_t versions;                      /* the number of versions activated */
    uint32_t active, before;                /* module slot + 1; 0: none */
    /* The stored schemas of its rows (schema/stored.h): the newest, and those of rows that have
     * not been migrated yet. */
    struct blob layouts[GENERATIONS_MAX];
    uint32_t newest;
    uint32_t prunes; /* since level 10 */
};

struct table_record {
    uint8_t application; /* slot + 1; 0: free, or used by a built-in application */
    uint8_t generation;  /* 0: the newest of this table */
    uint8_t layout;      /* index into application_record.layouts */
    uint8_t reserved;
    uint16_t place;   /* index in the newest schema, or CATALOGUE_CHANGES */
    uint16_t origin;  /* index in the schema of its layout */
    uint32_t lasting; /* a stable id, which survives changes of the table's number */
};

/* Counters of durable calls (runtime/tasks/). Like rows, they roll back with their transaction. */
struct tasks_head {
    uint64_t ids;                         /* ids allocated by tasks_id */
    uint64_t queued;                      /* positions allocated by tasks_queue */
    uint64_t leaped_us;                   /* logical time less service time, modulo 2^64 */
    uint64_t reserved_bytes;              /* reserved from state-bytes so that calls can end */
    uint64_t living;                      /* calls that have not ended */
    uint64_t undoing;                     /* living calls that are compensating */
    uint64_t paused;                      /* 1: all calls are paused */
    uint32_t codes[RUNTIME_VERSIONS_MAX]; /* living calls per module; see runtime_version_calls */
    uint64_t held;                        /* external calls; 0 below level 8 */
    uint64_t callers_since_us; /* service time of the first call with a caller, + 1; 0: none */
    uint64_t restores;         /* since level 9 */
    uint64_t resumed_us;       /* logical time of the resume after a restore; UINT64_MAX: not yet */
    /* Since level 9 (runtime/tasks/room.h): */
    uint64_t claimed_bytes;    /* the part of reserved_bytes that claimed external calls hold */
    uint64_t finished_bytes;   /* of finished calls, which are deleted when room is short */
    uint64_t parked;           /* calls whose next step waits for room */
    uint64_t favored;          /* the call that may use the second headroom; 0: none yet */
    uint64_t favored_begun_us; /* when it started */
    uint64_t favored_until_us; /* service time */
    /* Since level 9 (runtime/tasks/rewind.h): */
    uint64_t rewound_us;                   /* by how much time went back; 0: no pass is running */
    uint64_t rewind_call, rewind_external; /* the ids of the calls at which the pass continues */
    uint64_t refit_key; /* the next key of a queue to get its new limits; 0: all have them */
};

struct catalogue {
    uint64_t offers; /* so far */
    struct code_record codes[RUNTIME_VERSIONS_MAX];
    /* Each has a module, except the last: the system application, which is part of the node. */
    struct application_record applications[RUNTIME_APPLICATIONS_MAX];
    struct table_record tables[CATALOGUE_TABLES_MAX];
    struct runtime_order_outcome outcomes[CATALOGUE_OUTCOMES]; /* the newest of each nonce */
    uint64_t tables_begun;                                     /* so far */
    struct tasks_head tasks;
};

/* ---- level 9; all zeros below it ---- */

struct later_code { /* a slot after RUNTIME_VERSION_NONE */
    struct code_record record;
    uint32_t calls, reserved;
};

struct loaded_code { /* an older version whose calls can run (loaded_versions.c) */
    uint64_t added_us;
    uint32_t code; /* slot + 1; 0: none */
    uint32_t reserved;
};

enum prune_phase { PRUNE_CHECK, PRUNE_SPILL, PRUNE_INDEX, PRUNE_DISCARD, PRUNE_SWITCH };

struct prune_estimate { /* what narrower slots would save, and what their long values would cost */
    uint64_t saved_bytes, blob_bytes;
};

struct prune_job { /* prune_job.c */
    uint64_t nonce;
    uint64_t narrowing[2];          /* a bit for each table that gets the active version's widths */
    struct prune_estimate estimate; /* of the current table */
    uint64_t visited_rows;          /* in all phases */
    uint32_t phase;                 /* enum prune_phase */
    uint32_t table, generation;     /* of the pass; `table` indexes row_application.tables */
    uint32_t left;                  /* the pass has not visited the rows below this */
};

struct versions_head {
    struct blob later; /* an array of struct later_code */
    struct loaded_code loaded[CATALOGUE_LOADED_MAX];
    uint64_t has_evicted; /* 0: `loaded` has always had every older version with durable calls */
    uint64_t pruning;     /* a bit for each application that has a job */
    struct prune_job prunes[RUNTIME_VERSIONS_MAX];
};

struct offer { /* of one gateway, for the calls of one service (runtime/tasks/external/offers.h) */
    uint64_t gateway;
    uint64_t owner, range;    /* of the gateway's last transaction */
    uint64_t heard_us;        /* logical time of that transaction */
    uint32_t service;         /* wire_name_id */
    uint32_t next_lease, end; /* the numbers of the leases that it can still get, modulo 2^32 */
    uint32_t line;            /* ClaimRequest.line */
};

struct offers {
    uint32_t count, reserved;
    struct offer list[CATALOGUE_OFFERS_MAX]; /* the most recently heard first */
};

/* Level 10 (runtime/tasks/archive.h). It is not in tasks_head, whose size counts against a transaction's writes. */
struct archives_head {
    uint32_t count; /* of the tables that have ever had one */
    uint32_t has_garbage;
};

struct histories_head {     /* level 10 (runtime/tasks/repair/history.h) */
    uint64_t bytes;         /* of state */
    uint64_t dropped_count; /* of the unfinished calls that have dropped theirs */
};

struct runtime;

const struct histories_head *runtime_histories_head(const struct runtime *runtime);
/* Unlike the other writes here, this one rolls back with its transaction. */
struct histories_head *runtime_histories_head_write(struct runtime *runtime);
/* The logical time until which a sleeping call needs service time to pass; 0 below level 10. The write rolls back
 * too. */
uint64_t runtime_ticks_end_us(const struct runtime *runtime);
void runtime_ticks_extend(struct runtime *runtime, uint64_t end_us);
/* Returns how often the application of the module in this slot has been pruned since level 10. */
uint32_t runtime_prune_count(const struct runtime *runtime, uint32_t code);

/* Returns NULL if the cluster's level has no catalogue. */
const struct catalogue *runtime_catalogue(const struct runtime *runtime);
struct catalogue *runtime_catalogue_change(struct runtime *runtime);

/* All four require a catalogue. */
const struct versions_head *runtime_versions_head(const struct runtime *runtime);
struct versions_head *runtime_versions_head_change(struct runtime *runtime);
const struct archives_head *runtime_archives_head(const struct runtime *runtime);
struct archives_head *runtime_archives_head_change(struct runtime *runtime);

/* Returns where the state has struct offers. Requires a catalogue. */
uint64_t runtime_offers_offset(const struct runtime *runtime);

/* Creates the catalogue. Errors as for runtime_growth_begin. */
int runtime_catalogue_begin(struct runtime *runtime);

/* Validates the catalogue of an untrusted state. */
bool runtime_catalogue_holds(const struct runtime *runtime);

/* Calls `take` for each run of pages that the catalogue owns. */
void runtime_catalogue_runs(const struct runtime *runtime,
                            void (*take)(void *user, uint32_t page, uint32_t order), void *user);

/* Returns the bytes that count against state-bytes. */
uint64_t runtime_catalogue_bytes(const struct runtime *runtime);

/* ---- modules ---- */

/* `code` is a slot below runtime_version_slots. The pointers are valid until slots are added. */
const struct code_record *runtime_version_record(const struct runtime *runtime, uint32_t code);
struct code_record *runtime_version_record_change(struct runtime *runtime, uint32_t code);

static inline bool runtime_version_is_module(const struct code_record *record) {
    return record->file.page != 0 && record->status != CATALOGUE_ENGINE;
}

/* Doubles the slots after RUNTIME_VERSION_NONE. Returns false if the region is full. */
bool runtime_version_slots_add(struct runtime *runtime);

/* Whether this is the slot + 1 of a module, now or in the past, or 0. */
bool runtime_version_number_valid(const struct runtime *runtime, uint32_t number);

/* Returns the number of a module's living calls. */
uint32_t runtime_version_calls(const struct runtime *runtime, uint32_t code);
/* Changes it. `head` comes from tasks_head_write, and the change rolls back with its transaction. */
void runtime_version_calls_add(struct runtime *runtime, struct tasks_head *head, uint32_t code,
                               int32_t more);
/* For checks: the sum of runtime_version_digest over all living calls, according to these counts. */
uint64_t runtime_version_calls_digest(const struct runtime *runtime);
uint64_t runtime_version_digest(uint32_t code);

/* ---- blobs ---- */

static inline uint64_t runtime_blob_bytes(uint32_t length_bytes) {
    return ((uint64_t)length_bytes + STATE_PAGE_BYTES - 1) & ~(uint64_t)(STATE_PAGE_BYTES - 1);
}
/* Allocates a zeroed blob. Returns false if the region is full. */
bool runtime_blob_take(struct runtime *runtime, uint32_t length_bytes, struct blob *ret_blob);
/* Discards a blob, which must still be zero after its first `used_bytes`. */
void runtime_blob_drop(struct runtime *runtime, const struct blob *blob, uint32_t used_bytes);
const void *runtime_blob_at(const struct runtime *runtime, const struct blob *blob);
void *runtime_blob_change(struct runtime *runtime, const struct blob *blob);

/* Discards a table's rows and segments, so that its number can be reused. */
void runtime_table_clear(struct runtime *runtime, uint32_t number);

#endif
