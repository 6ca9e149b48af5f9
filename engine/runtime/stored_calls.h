/* stored_calls: read-only access to durable calls and their external calls, for SQL and searches.
 *
 * Threads: as the runtime, between epochs. It works at every level, and needs no machine code.
 * Ownership: a scan must not move, and ends when the runtime executes or restores. */
#ifndef MAROON_RUNTIME_STORED_CALLS_H
#define MAROON_RUNTIME_STORED_CALLS_H

#include "runtime/stored_rows.h"

#define STORED_CALL_TEXT_BYTES 1536

enum stored_call_scan_kind {
    STORED_SCAN_NONE,
    STORED_SCAN_ONE,
    STORED_SCAN_ROWS,
    STORED_SCAN_INDEX,
    STORED_SCAN_CHILDREN,
    STORED_SCAN_WATCHERS
};

/* All members are private. */
struct stored_call_scan {
    enum stored_call_scan_kind kind;
    struct stored_table table;
    struct stored_scan index;
    uint64_t position; /* of the next row, or the id of the only one */
    const void *row;   /* the current one */
    uint64_t buffer[STORED_ROW_WORDS];
};

/* Identifies a row of a table with a schema, in all versions and on all nodes of a cluster. `key` has the
 * stored layout. */
uint64_t stored_row_hash(const struct stored_table *table, const void *key);

/* ---- durable calls ---- */

struct stored_call {
    uint64_t id;
    const char *stage;       /* "waiting", "undoing", "paused" or "ended" */
    const char *application; /* NULL: it is not deployed */
    uint64_t version;
    uint64_t started_us, changed_us;
    uint64_t wakes_us; /* logical time; 0: it has no timer */
    uint32_t code;     /* enum mrn_code, if it has ended */
    uint32_t steps, open_children, external_calls, compensations, watched_rows, saved_bytes;
    bool ended, blocked;
};

/* The calls with ids from `low` to `high`, in the order of their ids. */
void stored_calls_by_id(struct stored_call_scan *ret_scan, const struct runtime *runtime,
                        uint64_t low, uint64_t high, bool descending);
void stored_calls_by_parent(struct stored_call_scan *ret_scan, const struct runtime *runtime,
                            uint64_t parent);
/* The calls that wait for the row with this stored_row_hash, first come first. A call may repeat. */
void stored_calls_by_row(struct stored_call_scan *ret_scan, const struct runtime *runtime,
                         uint64_t row_hash);
bool stored_calls_next(struct stored_call_scan *scan, struct stored_call *ret_call);

/* The following functions describe the scan's current call, and cost more than its other fields. */

/* 0: it is not a child call. */
uint64_t stored_call_parent(const struct stored_call_scan *scan);

enum stored_call_text {
    STORED_CALL_METHOD,
    STORED_CALL_WAITS_FOR,
    STORED_CALL_MESSAGE,
    STORED_CALL_CALLER
};
/* Writes "" if the call has no such text. */
void stored_call_text(const struct stored_call_scan *scan, enum stored_call_text which,
                      char ret_text[STORED_CALL_TEXT_BYTES]);

/* Whether the call has this wire_body_extension.idempotency_key, as its caller sent it. */
bool stored_call_has_key(const struct stored_call_scan *scan, const uint8_t key[16]);

/* Copies the request with which the call started, or that of its last checkpoint, and returns its method.
 * NULL: its method has returned or is gone, or the request has more than `room_bytes`. */
const struct schema_method *stored_call_request(const struct stored_call_scan *scan,
                                                uint8_t *ret_request, uint32_t room_bytes,
                                                uint32_t *ret_bytes);

/* Returns "paused", "parked", "held", "unclaimed" or "retrying" if the call or one of its descendants is
 * failing, and writes the reason. Otherwise NULL. It examines at most 1,000 external and child calls. */
const char *stored_call_problem(const struct stored_call_scan *scan,
                                char ret_reason[STORED_CALL_TEXT_BYTES]);

struct schema_method;

/* Whether the active version would decode other values than the version that wrote the message: a request of
 * `method`, or the response of the durable call that has just ended. */
bool stored_call_request_is_misread(const struct runtime *runtime,
                                    const struct schema_method *method, const void *request,
                                    size_t length_bytes);
bool stored_call_response_is_misread(const struct runtime *runtime, uint64_t id,
                                     const void *response, size_t length_bytes);

/* ---- external calls ---- */

struct stored_external_call {
    uint64_t id, task;
    const char *state; /* "pending", "claimed", "held" or "answered" */
    char method[304], idempotency_key[65], message[241];
    uint64_t started_us;
    uint64_t due_us; /* logical time; 0: it is held or answered */
    uint32_t attempts;
    uint32_t code; /* enum mrn_code, if it is answered */
    bool answered, in_doubt, compensation;
};

void stored_external_calls_all(struct stored_call_scan *ret_scan, const struct runtime *runtime);
void stored_external_calls_by_id(struct stored_call_scan *ret_scan, const struct runtime *runtime,
                                 uint64_t id);
void stored_external_calls_by_task(struct stored_call_scan *ret_scan, const struct runtime *runtime,
                                   uint64_t task);
bool stored_external_calls_next(struct stored_call_scan *scan,
                                struct stored_external_call *ret_call);

#endif
