/* runtime, inside: how the region is laid out and what a runtime holds besides it.
 *
 * Region: header (page 0: struct region_header, then the table heads) | ranges | retired | keys |
 * key ring | key bytes | result chunks | application tables. Offsets follow from the config.
 * Everything in the region is state; everything in struct runtime is derived, scratch or a counter.
 */
#ifndef MAROON_RUNTIME_INTERNAL_H
#define MAROON_RUNTIME_INTERNAL_H

#include "common/poison.h"
#include "proto/reasons.h"
#include "proto/retired.h"
#include "proto/wire_settings.h"
#include "runtime/deploy/catalogue.h"
#include "runtime/deploy/deployment.h"
#include "runtime/exec/digests.h"
#include "runtime/exec/lookahead.h"
#include "runtime/observer.h"
#include "runtime/reporting.h"
#include "runtime/runtime.h"
#include "runtime/state/growth.h"
#include "runtime/state/state.h"
#include "runtime/state/table.h"
#include "runtime/tables/rows.h"
#include "runtime/tracing.h"
#include <maroon/caller.h>

#define REGION_TABLES_OFFSET 256  /* of table heads, in page 0 */
#define REGION_TABLES_MAX 144     /* applications' tables together, those of the system included */
#define CONFIG_TABLES_MAX 128     /* of the config's applications */
#define REGION_GROWTH_OFFSET 2048 /* of struct growth, in page 0 */
#define REGION_DEPLOYED_OFFSET 3072 /* of struct deployed_head, in page 0 */
#define REGION_MEMBERS_OFFSET 3840  /* of struct wire_members, in page 0 */
#define SNAPSHOT_BUFFER_BYTES (64 * (STATE_PAGE_BYTES + 8))
#define RESULT_CHUNK_BYTES 1024
#define RESULT_CHUNK_ROOM (RESULT_CHUNK_BYTES - sizeof(uint32_t)) /* after the link */
/* The tail tables of blobs follow the applications' tables. */
#define REGION_TABLES_ALL (REGION_TABLES_MAX + ROW_BLOBS_TAIL_TABLES)

struct region_header {
    uint8_t magic[8];
    uint64_t length_bytes;
    struct wire_hash identity, epoch_hash, result_hash;
    uint64_t configuration_id;
    uint64_t exec_seq, term, logical_time_us;
    uint32_t chunk_free;          /* chunk + 1 of the free list; 0: empty */
    uint32_t chunk_high;          /* chunks at or above were never used */
    uint32_t chunk_used_count;    /* in chains */
    uint32_t results_kept;        /* of all ranges */
    uint64_t key_first, key_next; /* counters: ring of idempotency records */
    uint64_t key_bytes_first, key_bytes_next;
    struct wire_hash origin;
    uint32_t level; /* 0: WIRE_LEVEL_FIRST, which had no such field */
    uint32_t reserved;
    uint64_t cluster; /* see tasks_cluster; 0 below level 10 */
};
static_assert(sizeof(struct region_header) <= REGION_TABLES_OFFSET, "heads follow the header");
static_assert(REGION_TABLES_OFFSET + (REGION_TABLES_ALL + 3) * sizeof(struct table_head) <=
                  REGION_GROWTH_OFFSET,
              "header, heads and growth share page 0");
static_assert(REGION_GROWTH_OFFSET + sizeof(struct growth) <= REGION_DEPLOYED_OFFSET, "so they do");

/* Value of the table of active ranges. */
struct range_record {
    uint64_t owner;
    uint32_t executed;     /* position */
    uint32_t low_water;    /* position: answered below */
    uint32_t results_from; /* position: no result below is kept */
    uint32_t kept_count;
    uint32_t head_chunk, tail_chunk; /* chunk + 1 */
    uint32_t chunk_count : 30;
    uint32_t is_exact : 1;     /* it has had a body with WIRE_BODY_DEFERRABLE */
    uint32_t is_deferring : 1; /* see WIRE_TX_STATE_DEFERRED */
    uint16_t head_at, tail_at; /* in the chunk's room */
};

/* In result_record.code: the bytes start with the keyed hash of the caller, which length_bytes
 * includes. */
#define RESULT_HAS_CALLER (UINT32_C(1) << 31)

/* A kept result in a chain of chunks: this, then its bytes; either may go on in the next chunk. */
struct result_record {
    uint32_t offset; /* of its id */
    uint32_t code;
    uint64_t epoch_seq;
    uint64_t logical_time_us;
    uint32_t length_bytes;
    uint32_t method_key; /* wire_method_key of the call */
};

/* Where recent lookups found a kept result. A client fetches a long result in many pieces, and each lookup would otherwise walk all
 * older results of its range. No part of the state. */
#define RESULT_BOOKMARKS 64
struct result_bookmarks {
    struct result_bookmark {
        uint64_t range;
        uint32_t offset, chunk, at; /* chunk 0: unused */
    } all[RESULT_BOOKMARKS];
    uint32_t next; /* is replaced next */
};

/* What is remembered under an idempotency key; slot = counter mod slots. */
struct key_record {
    uint8_t key[16];
    uint8_t request_hash[16];
    uint64_t logical_time_us;
    uint64_t bytes_at; /* counter of the byte ring */
    uint32_t length_bytes;
    uint32_t code;
};

struct runtime_layout {
    uint64_t keys_ring, keys_bytes, chunks; /* offsets */
    uint32_t chunk_count;
    uint64_t length_bytes;
};

struct method_entry {
    uint64_t ids;        /* service id << 32 | method id */
    mrn_handler handler; /* NULL: free place */
    struct table *tables;
    uint32_t table_count;
    uint32_t lookahead_slot;            /* 0 for an entry outside of runtime->methods */
    const struct schema_method *schema; /* NULL: the handler is the application's own */
    const struct row_application *application;
};

#define CONTEXT_SCRATCH_BYTES (UINT64_C(128) << 20) /* of address space */

/* One transaction's context; the arena and the response are reused. */
struct mrn_context {
    struct runtime *runtime;
    const struct method_entry *method;
    struct table *tables;
    uint32_t table_count;
    bool exhausted; /* wrote, allocated or answered more than allowed: undo whatever is returned */
    bool waits;     /* the call is suspended, and stored */
    bool counts_work; /* it is a step of a durable call */
    bool compensates; /* it is a compensation or a cleanup, which no check may block */
    uint32_t
        returned; /* the code that a method last returned, as opposed to being stopped with it */
    uint32_t marked_code;      /* of the failure whose message was last given a mark */
    struct task_step *step;    /* of a durable method (runtime/tasks/); NULL: it may not wait */
    uint64_t spent;            /* the work of that */
    struct playback *playback; /* the method runs against a history (tasks/repair/playback.h) */
    uint64_t id, logical_time_us, random;
    ProtobufCAllocator allocator;
    const ProtobufCMessageDescriptor *flat_request, *flat_response; /* the last that were flat */
    uint8_t *arena;
    uint64_t arena_used_bytes, arena_bytes;
    uint8_t *scratch; /* module_scratch; NULL until its first use */
    uint64_t scratch_used_bytes;
    uint8_t *response; /* 4 bytes of code, hashed with the bytes, then the bytes */
    uint32_t response_bytes, response_max_bytes;
    uint32_t transaction_max_bytes; /* as the buffers are made for */
    bool local_read;                /* runtime_read, which sees the durable calls of every caller */
    bool reads_released_scratch;    /* it must not be poisoned */
    bool traced;                    /* `trace` is valid; false between calls */
    uint32_t caller_bytes;          /* runtime/exec/callers.h */
    char caller[MRN_CALLER_MAX_BYTES];
    struct runtime_trace trace; /* `parent` is for the calls that this one starts */
};

enum execute_phase { EXECUTE_DUE, EXECUTE_BODIES, EXECUTE_WOKEN };

/* How far an epoch is executed. */
struct execute_progress {
    enum execute_phase phase;
    uint32_t step_count; /* of durable calls, in this phase */
    uint64_t spent;      /* the work that they took */
    uint32_t body_count;
    uint32_t prefetched_count; /* bodies that the lookahead has seen */
    uint32_t keys_read_count;  /* the same for runtime_lookahead_read_keys */
    bool has_expiry_backlog;   /* see tasks_expire_added */
    uint64_t
        expiring_rows; /* with a backlog: the rows of tables with `expires`, when last counted */
    uint64_t transaction_count;
    struct wire_digest digest; /* of their results */
};

/* An epoch on its way through. */
struct execution {
    struct runtime *runtime;
    const struct runtime_epoch *epoch;
    runtime_result_callback callback;
    void *user;
    uint64_t seed; /* of mrn_random */
    struct execute_progress progress;
};

struct runtime_snapshot {
    bool on, header_written;
    bool group_used;                            /* the group of next_page has a page in it */
    uint32_t next_page, page_count;             /* of the region when it began */
    struct wire_hash leaves[STATE_TREE_FANOUT]; /* of that group */
    uint64_t known_leaves;                      /* a bit for each that was hashed ahead */
    bool has_passed_copies;                     /* since the shadow was last released */
    struct state_tree tree;
    struct runtime_snapshot_info info;
    uint8_t *buffer; /* SNAPSHOT_BUFFER_BYTES: fewer and longer writes */
    size_t buffered_bytes;
};

struct runtime {
    struct runtime_config config;
    struct runtime_layout layout;
    struct state state;
    struct table ranges, retired, keys;
    uint64_t full_count;        /* of this process; no part of the state */
    uint64_t keys_full_count;   /* the same */
    struct runtime_rules rules; /* this, the spans and places below: of the state as it is */
    uint64_t span_us;
    bool admits;                     /* FEATURE_ADMISSION (runtime/exec/admission.h) */
    uint32_t max_work;               /* the setting; 0 below FEATURE_METHOD_WORK */
    uint32_t partition, partitions;  /* the settings; 0 and 1 below FEATURE_PARTITIONS */
    struct key_indexes *key_indexes; /* runtime/state/key_store.h */
    struct key_files *key_files;     /* the config's, or the runtime's own */
    struct {
        uint64_t count, byte_seconds;
    } keys_added; /* by this process (runtime/capacity.h) */
    struct ring_places key_places, key_bytes_places;
    struct table *tables; /* by number: those of the config's applications, then of deployed ones */
    uint32_t table_count; /* of the config's */
    struct rows rows;
    struct deployment *deployment; /* NULL: of a level that has none */
    struct method_entry *methods;
    uint32_t method_mask;
    struct wire_hash identity;
    struct wire_digest_key digest_key;
    struct digests digests;
    struct mrn_context context;
    uint8_t *parts; /* reassembly, context.transaction_max_bytes */
    bool stopped;
    runtime_step_callback stepped; /* runtime_on_step; NULL: nobody asks */
    void *stepped_user;
    runtime_span_callback on_span; /* NULL: nobody asks */
    void *on_span_user;
    const struct runtime_observer *observer; /* NULL: there is none */
    mrn_handler module_call; /* runtime_module_call, or a wrapper that tells the observer */
    bool pause;              /* wanted after this transaction */
    bool paused;             /* within the epoch of this hash, so far: */
    struct wire_hash paused_hash;
    struct execute_progress progress;
    struct { /* of the last epoch: what its result hash is made from, until somebody asks for it */
        bool due;
        struct wire_digest digest;
        uint64_t count;
    } chain;
    struct runtime_facts counters; /* only the fields "since open" */
    struct runtime_reporting reporting;
    struct runtime_snapshot snapshot;
    struct runtime_watch *watch; /* runtime/watch/ */
    struct lookahead lookahead;
    struct result_bookmarks bookmarks;
};

static inline const struct region_header *region(const struct runtime *runtime) {
    return runtime_state_at(&runtime->state, 0);
}
static inline struct region_header *region_change(struct runtime *runtime) {
    return runtime_state_change(&runtime->state, 0, sizeof(struct region_header));
}

static inline const struct growth *region_growth(const struct runtime *runtime) {
    return runtime_state_at(&runtime->state, REGION_GROWTH_OFFSET);
}
static inline struct growth *region_growth_change(struct runtime *runtime) {
    return runtime_state_change(&runtime->state, REGION_GROWTH_OFFSET, sizeof(struct growth));
}
/* Whether the state does not keep to its first layout any more. */
static inline bool runtime_grows(const struct runtime *runtime) {
    return region_growth(runtime)->lists_page != 0;
}

static inline bool runtime_hash_none(const struct wire_hash *hash) {
    static const struct wire_hash none;
    return __builtin_memcmp(hash, &none, sizeof none) == 0;
}

/* ---- execute.c ---- */
/* NULL: there is none. */
const struct method_entry *runtime_method_find(const struct runtime *runtime, uint32_t service,
                                               uint32_t method);
/* Runs the handler of a context that was begun. What it wrote can still be undone. */
enum mrn_code runtime_handle(struct mrn_context *context, const void *request,
                             size_t request_bytes);
/* Makes the result hash in the region that of exec_seq. Whoever reads it, or the region as a whole,
 * calls this first. */
void runtime_chain(struct runtime *runtime);

/* ---- failures.c ---- */
/* Like mrn_fail, for a message that the runtime wrote itself: it is never quoted. */
enum mrn_code runtime_fail(struct mrn_context *context, enum mrn_code code, const char *message);
/* Like module_stop_reason (proto/reasons.h), but returns the reason's code. */
enum mrn_code runtime_fail_reason(struct mrn_context *context, enum reason reason,
                                  const char *legacy, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The call's arena is exhausted. */
enum mrn_code runtime_fail_memory(struct mrn_context *context, const char *legacy);
/* Quotes, in place, a message from a method or an external service that would read as a reason.
 * Returns the new length, at most `max_bytes`. Does not write a NUL. mrn_fail does this itself. */
uint32_t runtime_quote(const struct runtime *runtime, enum mrn_code code, char *message,
                       uint32_t length_bytes, uint32_t max_bytes);

/* ---- runtime.c ---- */
const char *runtime_check_by(const struct runtime *runtime, const struct runtime_crew *crew);

/* ---- layout.c ---- */
int runtime_layout_make(struct runtime *runtime);
/* Its head and its seed; `number` counts those of the runtime, too. */
void runtime_table_number(struct runtime *runtime, struct table *table, uint32_t number);
void runtime_region_format(struct runtime *runtime);

/* ---- derive.c ---- */
/* Tables, rows, methods and what is deployed, of the state as it is; indexes are built after that.
 * `config_tables`: where those of the config lie. CORRUPT, NO_MEMORY. */
int runtime_derive(struct runtime *runtime, const struct table *config_tables);
void runtime_derived_move(struct runtime *to, struct runtime *from);
void runtime_derived_close(struct runtime *runtime);

/* ---- methods.c ---- */
/* Of all applications, as they are. INVALID: one without a function, or two with one number;
 * NO_MEMORY. Then those before are still there. */
int runtime_methods_make(struct runtime *runtime);
/* A method of a service with this number; NULL: there is none. */
const struct method_entry *runtime_service_find(const struct runtime *runtime, uint32_t service);

/* ---- settings.c ---- */
void runtime_settings_begin(struct runtime *runtime);
void runtime_settings_load(struct runtime *runtime);
bool runtime_settings_hold(const struct runtime *runtime);
/* Executes a control of kind SETTING. What wire_setting_refused refuses changes nothing. INVALID:
 * no such setting; NO_MEMORY: this node cannot have what the others now use. */
int runtime_setting(struct runtime *runtime, uint16_t number, uint64_t value);
/* At a step to the next level: raises a limit, which takes effect with runtime_growth_load. */
void runtime_setting_raise(struct runtime *runtime, enum wire_setting setting, uint64_t value);

/* ---- ranges.c ---- */
/* Offset of the record of an active range, 0 when there is none. */
uint64_t runtime_range_place(const struct runtime *runtime, uint64_t range);
/* An entry of `retired`: the bits of struct retired (proto/retired.h), and above them the link. */
#define RETIRED_ENTRY_BYTES 15
static_assert(8 * RETIRED_ENTRY_BYTES == RETIRED_BITS + TABLE_PACKED_LINK_BITS, "no bit is spare");
/* Adds a record that is not there yet; false: there is no room. */
bool runtime_retired_insert(struct runtime *runtime, const struct retired *record);
/* Removes a record of a range that was sealed for good; false: there is no such record. */
bool runtime_retired_forget(struct runtime *runtime, uint64_t range);
/* Whether every record ends within its range. */
const char *runtime_retired_check(const struct runtime *runtime);
int runtime_range_control(struct runtime *runtime, const struct wire_control *control);

static inline uint32_t runtime_level_of(const struct region_header *header) {
    return header->level != 0 ? header->level : WIRE_LEVEL_FIRST;
}

/* ---- level.c ---- */
/* LEVEL: the state is of the next level from here on. MISMATCH: it is not the next one. UNSUPPORTED:
 * this build does not know it. */
int runtime_level_raise(struct runtime *runtime, uint64_t level);

/* ---- results.c ---- */
/* Keeps a result under the offset. `range`: the record at `range_offset`, which is touched. Evicts as
 * needed. */
void runtime_results_keep(struct runtime *runtime, uint64_t range_offset,
                          struct range_record *range, struct result_record record,
                          const void *bytes);
/* The same for a call that has a caller. */
void runtime_results_keep_as(struct runtime *runtime, uint64_t range_offset,
                             struct range_record *range, struct result_record record,
                             uint64_t caller_hash, const void *bytes);
/* Whether an exact range has room for its next transaction. The largest result must fit. The range's own results count twice, so that
 * ranges with large results leave room for the others. */
static inline bool runtime_results_have_room(const struct runtime *runtime,
                                             const struct range_record *range) {
    const uint32_t largest_chunks = runtime->context.response_max_bytes / RESULT_CHUNK_ROOM + 3;
    return region(runtime)->chunk_used_count + range->chunk_count + largest_chunks <=
           runtime->layout.chunk_count;
}
/* Makes that room by dropping results that clients have received. Returns false if there are too few of those. */
bool runtime_results_make_room(struct runtime *runtime, uint64_t range_offset);
/* Raises the low-water mark and drops what is below it, or WIRE_RESULTS_LAG below an exact one. */
void runtime_results_low_water(struct runtime *runtime, uint64_t range_offset, uint32_t low_water);
void runtime_results_drop_all(struct runtime *runtime, uint64_t range_offset);
/* 1 and *ret_record and bytes, 0 when not kept. With RESULT_HAS_CALLER it also sets *ret_caller_hash,
 * and the length excludes that hash. */
int runtime_results_find(const struct runtime *runtime, const struct range_record *range,
                         uint64_t id, uint32_t offset_bytes, void *buffer, uint32_t room_bytes,
                         struct result_record *ret_record, uint64_t *ret_caller_hash,
                         uint32_t *ret_copied);
const char *runtime_results_check(const struct runtime *runtime);

/* ---- keys.c: the idempotency keys of levels below 9 ---- */
void runtime_keys_expire(struct runtime *runtime, uint64_t logical_time_us);
/* The record under the key, or NULL. */
const struct key_record *runtime_keys_find(const struct runtime *runtime, const uint8_t key[16]);
void runtime_keys_copy(const struct runtime *runtime, const struct key_record *record,
                       void *buffer);
bool runtime_keys_have_slot(const struct runtime *runtime);
bool runtime_keys_have_bytes(const struct runtime *runtime, uint32_t length_bytes);
void runtime_keys_remember(struct runtime *runtime, const struct wire_body_extension *extension,
                           uint64_t logical_time_us, uint32_t code, const void *bytes,
                           uint32_t length_bytes);
const char *runtime_keys_check(const struct runtime *runtime, uint64_t key_time_us);

/* ---- context.c ---- */
#define ARENA_ALIGN 16
/* NULL: there is no room, and the transaction is lost. */
static inline void *runtime_context_alloc(struct mrn_context *context, size_t length_bytes) {
    uint64_t room = context->arena_bytes - context->arena_used_bytes;
    size_t taken_bytes = (length_bytes + ARENA_ALIGN - 1) & ~(size_t)(ARENA_ALIGN - 1);
    if (length_bytes > room || taken_bytes > room) {
        context->exhausted = true;
        return NULL;
    }
    void *place = context->arena + context->arena_used_bytes;
    context->arena_used_bytes += taken_bytes;
    unpoison(place, length_bytes);
    return place;
}

/* These free all that was allocated since the arena or the scratch memory had `mark` bytes in use. */
static inline void runtime_arena_release(struct mrn_context *context, uint64_t mark) {
    poison_arena(context->arena, mark, context->arena_used_bytes);
    context->arena_used_bytes = mark;
}
static inline void runtime_scratch_release(struct mrn_context *context, uint64_t mark) {
    if (!context->reads_released_scratch)
        poison_arena(context->scratch, mark, context->scratch_used_bytes);
    context->scratch_used_bytes = mark;
}

/* Buffers for the largest transaction by the rules of the state as it is. NO_MEMORY: then they are
 * as before. */
int runtime_context_fit(struct runtime *runtime);
/* The largest transaction whose result would fit the pool of results. */
uint64_t runtime_context_transaction_most(const struct runtime *runtime);
void runtime_context_close(struct runtime *runtime);
void runtime_context_begin(struct mrn_context *context, const struct method_entry *method,
                           uint64_t id, uint64_t logical_time_us, uint64_t seed);

/* Undoes the transaction's writes if it has failed, and otherwise keeps them. */
static inline void runtime_transaction_end(struct runtime *runtime, enum mrn_code code) {
    if (code != MRN_CODE_OK && (uint32_t)code != WIRE_CODE_BEGUN) {
        runtime_state_undo(&runtime->state);
        runtime_index_undo(&runtime->rows);
    }
    runtime_index_keep(&runtime->rows);
    runtime_state_transaction_end(&runtime->state);
}

#endif
