/* module: what the functions share that an application with a schema calls (maroon/module.h). They
 * are for the call under way. */
#ifndef MAROON_RUNTIME_MODULE_H
#define MAROON_RUNTIME_MODULE_H

#include "runtime/internal.h"
#include "schema/spans.h"

/* Where a row lay when the call read it: mostly it is written next. */
struct module_seen {
    const struct table *rows;
    uint64_t place;
    uint32_t erased_count; /* of the table then */
    const uint64_t *key;   /* of the index by which it was read; NULL: it was not read so */
    uint64_t changes;      /* of the btree then: it lies there until the next one */
};
#define MODULE_SEEN_MAX 4U

#define MODULE_OUT_WORDS 5 /* of what __builtin_setjmp writes: a fifth of the steps of setjmp */

/* One call. It is stopped by a jump out of the author's code, which holds nothing that would need to
 * be given back: memory is the call's, and writes are undone. */
struct module_call {
    struct mrn_context *context;
    struct runtime *runtime;
    const struct row_application *application;
    const struct schema_method *method;
    struct task_step *step; /* NULL: it may not wait */
    uint64_t arena_bytes;   /* of the context's, in use when the method began */
    uint64_t writes_below;  /* so long is the log of the state while it may write; 0: it may not */
    enum mrn_code stopped;
    const struct table *
        changes; /* of the application whose change numbers lie at change_place; NULL: of none yet */
    uint64_t change_place;
    uint32_t seen_count; /* the last MODULE_SEEN_MAX of them are known */
    uint32_t seen_next;  /* where to look first */
    struct module_seen *seen;
    void **out;
};
/* By the model that needs no call: each function that an application calls begins with it. */
extern _Thread_local struct module_call *module_current __attribute__((tls_model("initial-exec")));

/* What the runtime does by itself with the rows of `maroon` (runtime/tasks/), as a call does. Returns OK,
 * or the code of what stopped it. */
enum mrn_code module_system(struct mrn_context *context, void (*function)(void *user), void *user);

/* Within a call: tables are those of this application from here on. Returns the one before. */
const struct row_application *module_enter(const struct row_application *application);

/* The work that the method under way has taken so far (runtime_machine.spent). */
uint64_t module_spent(void);

/* Within a call of a method that may not change anything: ends it. */
void module_may_write(void);

/* Stops the call if inserting this new row would violate a unique index. Writes only scratch memory. */
void module_check_unique(const struct row_table *table, const void *row);

/* Of a row as code has it: the row as it lies, or zeros and the key. False: there is none. */
bool module_read_stored(const struct row_table *table, const void *row, uint64_t *ret_stored);
uint64_t module_change_of(const struct schema_table *table, const void *row);

/* A message as protobuf's bytes, in the memory of the call. */
const uint8_t *module_encode(const struct schema_message *type, const void *from,
                             uint32_t *ret_length_bytes);

/* ---- spans.c ---- */

/* The memory of the running method. Its functions charge fuel, and may end the call. */
const struct schema_memory *module_memory(void);

/* Memory that the method cannot reach, and that lasts until it is released or the transaction ends. It
 * is not zeroed. Ends the call if there is no more. */
void *module_scratch(uint64_t length_bytes);
static inline uint64_t module_scratch_mark(void) {
    return module_current->context->scratch_used_bytes;
}
/* Frees all that was allocated since the mark. */
static inline void module_scratch_release(uint64_t mark) {
    module_current->context->scratch_used_bytes = mark;
}
/* For spans that only the runtime reads. */
extern const struct schema_memory module_scratch_memory;

/* As module_encode, for a message whose spans lie in `memory`. The result is in scratch memory, and
 * takes at most SCHEMA_VALUE_MAX_BYTES. */
const uint8_t *module_encode_spans(const struct schema_message *type, const void *from,
                                   const struct schema_memory *memory, uint32_t *ret_length_bytes);
/* Decodes any message for the running method. The struct need not be zeroed. */
bool module_decode(const struct schema_message *type, const uint8_t *bytes, uint32_t length_bytes,
                   void *ret_struct, char ret_error[SCHEMA_ERROR_BYTES]);

/* ---- failures ---- */

/* Like runtime_fail, for a message that contains the stored reason of a child call. */
enum mrn_code runtime_fail_relayed(struct mrn_context *context, enum mrn_code code,
                                   const char *message);

/* Ends the call: nothing of it stays. */
_Noreturn void module_stop(enum mrn_code code, const char *message);
/* The same when the call's arena is exhausted, and when the state is full. For other errors that
 * are new at level 8, see module_stop_reason in proto/reasons.h. */
_Noreturn void module_stop_memory(void);
_Noreturn void module_stop_full(void);

/* mrn_task_wait, for what runs methods. True: it is over already, and *ret_place is what it returns.
 * False: the method is to be suspended (runtime_machine.save), and goes on later. */
bool module_task_wait(uint64_t limit_us, uint32_t flags, uint32_t *ret_place);

/* What mrn_task_answer writes for this place; the call ends when nothing was asked there. For engines,
 * which check where it is to go. */
const struct schema_message *module_task_response(uint32_t place);

/* By its place in the schema; the call ends when there is none. */
static inline const struct row_table *module_table(uint32_t number) {
    const struct row_application *application = module_current->application;
    if (number >= application->schema->table_count)
        module_stop(MRN_CODE_INTERNAL, "a table that the schema does not have");
    return &application->tables[number];
}

static inline struct rows *module_rows(void) {
    return &module_current->runtime->rows;
}

/* Remembers where a row lies in the newest generation, as it is mostly written next; 0: it does not. `key`,
 * `btree`: by which it was read, or NULL. */
static inline void module_see(const struct row_table *table, uint64_t place, const uint64_t *key,
                              const struct btree *btree) {
    const struct table *rows = table->rows.list[0].rows;
    struct module_call *call = module_current;
    if (place != 0)
        call->seen[call->seen_count++ % MODULE_SEEN_MAX] = (struct module_seen){
            rows, place, rows->erased_count, key, btree != NULL ? btree->changes : 0};
}

/* A stored row for the code that runs, which may be of an older version: then a value can be too
 * large for it, and the call ends. */
void module_give_row(const struct row_table *table, const void *stored, void *ret_row);

#endif
