/* app_log: a ring buffer of the newest lines that applications and the runtime logged on this node.
 * Lines are not state: they are not hashed, stored or sent to other nodes.
 *
 * Threads: one writer, which never waits; it overwrites the oldest lines. Any number of readers, which
 * copy the buffer and discard what was overwritten during the copy. The memory stays shared across
 * fork, so a parent can read what its child wrote, even if the child crashed.
 * Ownership: strings are copied in. Those passed to a callback live until it returns.
 * Invariant: sequence numbers start at 1 and have no gaps, so a reader can count the lines it missed. */
#ifndef MAROON_APP_LOG_H
#define MAROON_APP_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <maroon/log.h>

#define APP_LOG_BYTES (UINT32_C(1) << 20)
#define APP_LOG_NAME_MAX_BYTES 200 /* longer application and method names are truncated */

enum app_log_kind {
    APP_LOG_MESSAGE, /* from mrn_log; the runtime writes all other kinds */
    APP_LOG_TRAP,
    APP_LOG_SCHEDULED,    /* a run of a scheduled method failed or could not start */
    APP_LOG_BACKGROUND,   /* a call started with _begin or _later failed */
    APP_LOG_DURABLE,      /* a client's durable call failed after its first wait */
    APP_LOG_COMPENSATION, /* an attempt of a compensation failed */
    APP_LOG_EXTERNAL,     /* an external call failed, and no method reads its response */
    APP_LOG_BLOCKED,      /* a durable call was paused because of a deployment */
    APP_LOG_WORK,         /* a call or step came close to its work limit */
    APP_LOG_ERROR,        /* a call failed with a message that its client does not get */
    APP_LOG_HISTORY       /* a durable call has dropped its history */
};
#define APP_LOG_KIND_COUNT (APP_LOG_HISTORY + 1)

struct app_log_line {
    uint64_t sequence; /* set by app_log_append */
    uint64_t epoch, time_us;
    uint64_t call_id; /* 0 in a read */
    enum mrn_log_level level;
    enum app_log_kind kind;
    uint32_t code;       /* enum mrn_code of a trap or failure */
    uint32_t suppressed; /* similar lines that the writer omitted before this one */
    bool read;           /* from a call that only this node executed */
    bool truncated;      /* set by app_log_append */
    const char *application, *method;
    const char *text; /* arbitrary bytes; readers also get a terminating NUL */
    size_t text_bytes;
};

struct app_log;

/* `capacity_bytes` is a power of two, at least 4096. Returns NULL without memory. */
struct app_log *app_log_create(uint32_t capacity_bytes);
void app_log_destroy(struct app_log *log); /* accepts NULL */

/* Text longer than MRN_LOG_MAX_BYTES is truncated, at a character boundary if it is UTF-8. */
void app_log_append(struct app_log *log, const struct app_log_line *line);

/* The sequence number of the newest line; 0 if there is none. */
uint64_t app_log_newest(const struct app_log *log);

struct app_log_cursor {
    uint64_t sequence; /* the last line that was read or lost; 0 before the first */
    uint64_t lost;     /* lines that the last app_log_read skipped because they were overwritten */
};

typedef void (*app_log_callback)(void *user, const struct app_log_line *line);

/* Calls back for each line after the cursor, oldest first, and advances the cursor. Lost lines always
 * precede the first line returned, and `lost` is set before the first callback.
 * Returns 0 or MRN_ERR_NO_MEMORY. */
int app_log_read(const struct app_log *log, struct app_log_cursor *cursor,
                 app_log_callback callback, void *user);

/* Lower-case names, as the admin API and metric labels use them. */
const char *app_log_level_name(enum mrn_log_level level);
const char *app_log_kind_name(enum app_log_kind kind);

#endif
