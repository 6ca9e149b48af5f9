/* app: what the methods of an application with a schema may call, beside the functions that
 * protoc-gen-maroon makes for its tables (docs/reference/c-api.md).
 *
 * A call is one transaction. A method that returns anything but MRN_CODE_OK changes nothing, and
 * neither does one that is stopped: by mrn_stop, by a row that is not as it was read, by a limit.
 * A stopped method does not return.
 *
 * Determinism: a method is a function of its request, the tables and what is here, and of nothing
 * else: no clock, file, thread, address, uninitialised memory, or static variable that was written.
 *
 * Threads: that of the call.
 * Ownership: memory from mrn_alloc is valid until the call ends. */
#ifndef MAROON_APP_H
#define MAROON_APP_H

#ifdef MAROON_APPLICATION_H
#    error "maroon/app.h is for applications with a schema, maroon/application.h for those without"
#endif

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <maroon/caller.h>
#include <maroon/code.h>
#include <maroon/format.h>
#include <maroon/log.h>
#include <maroon/module.h>
#include <maroon/values.h>

/* ---- for authors ---- */

struct mrn_task; /* methods with (maroon.durable) get one: they alone may wait */

#define MRN_COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define MRN_SECOND UINT64_C(1000000) /* in microseconds */

/* The transaction's id. It is unique, but does not increase with time. */
static inline uint64_t mrn_id(void) {
    return mrn_call_id();
}

/* Microseconds since 1970: the same on all nodes, and never less than in an earlier call,
 * unless an operator has run `maroonctl clock rewind`. */
static inline uint64_t mrn_time_us(void) {
    return mrn_call_time_us();
}

/* The same on all nodes, and different on each use. Predictable: see mrn_secure_random. */
static inline uint64_t mrn_random(void) {
    return mrn_call_random();
}

/* Zeroed memory, aligned to 16 bytes. A call that exceeds its memory limit is stopped. */
static inline void *mrn_alloc(uint64_t length_bytes) {
    return mrn_call_alloc(length_bytes);
}

/* return mrn_fail(MRN_CODE_NOT_FOUND, "no such order"); messages are truncated at 1,024 bytes. */
static inline enum mrn_code mrn_fail(enum mrn_code code, const char *message) {
    mrn_call_fail(code, message);
    return code;
}

/* Fails the call from any function that the method calls. Does not return. */
_Noreturn static inline void mrn_stop(enum mrn_code code, const char *message) {
    mrn_call_stop(code, message);
}

/* mrn_log(MRN_LOG_INFO, "order %" PRIu64 " is paid", order.id) adds a line to the log that `maroonctl app
 * logs` shows, even if the call then fails. The format is printf's
 * (maroon/format.h); text is truncated at MRN_LOG_MAX_BYTES. Deploying a module that calls this needs
 * cluster level 8. */
__attribute__((format(printf, 2, 3))) static inline void mrn_log(enum mrn_log_level level,
                                                                 const char *format, ...) {
    char text[MRN_LOG_MAX_BYTES + 2]; /* one byte too many tells the node that there was more */
    va_list arguments;
    va_start(arguments, format);
    uint32_t length_bytes = (uint32_t)mrn_vformat(text, sizeof text, format, arguments);
    va_end(arguments);
    mrn_call_log(level, text, length_bytes < sizeof text ? length_bytes : MRN_LOG_MAX_BYTES + 1);
}

/* ---- the caller: the strings of these functions are valid until the call ends ---- */

/* Internal: returns the encoded caller, followed by zeros that end its lists. */
static inline const char *mrn_caller_encoded(void) {
#ifdef __wasm__ /* every call starts with the module's initial memory */
    static char bytes[MRN_CALLER_MAX_BYTES + 3];
    static bool is_loaded;
    if (!is_loaded)
        (void)mrn_call_caller(bytes, MRN_CALLER_MAX_BYTES);
    is_loaded = true;
    return bytes;
#else
    char bytes[MRN_CALLER_MAX_BYTES];
    uint32_t length_bytes = mrn_call_caller(bytes, sizeof bytes);
    return (const char *)memcpy(mrn_call_alloc(length_bytes + 3), bytes, length_bytes);
#endif
}

/* Internal: returns the next string of the encoding. */
static inline const char *mrn_caller_next(const char *text) {
    return text + strlen(text) + 1;
}

/* The caller's id, such as "acme:1234" or "key:billing", with at most MRN_CALLER_ID_MAX_BYTES bytes. It is ""
 * for an anonymous or scheduled call. A durable call keeps its caller, and the calls that it starts inherit it. */
static inline const char *mrn_caller(void) {
    return mrn_caller_encoded();
}

static inline bool mrn_caller_has(const char *role) {
    const char *text = mrn_caller_next(mrn_caller_encoded());
    while (*text != '\0' && strcmp(text, role) != 0)
        text = mrn_caller_next(text);
    return *text != '\0';
}

/* The value of one of the caller's claims, or "" if the caller has no such claim. */
static inline const char *mrn_caller_claim(const char *name) {
    const char *text = mrn_caller_next(mrn_caller_encoded());
    while (*text != '\0')
        text = mrn_caller_next(text);
    for (text++; *text != '\0'; text = mrn_caller_next(mrn_caller_next(text)))
        if (strcmp(text, name) == 0)
            return mrn_caller_next(text);
    return "";
}

/* ---- for durable methods ---- */

#define MRN_FOREVER UINT64_MAX /* as a limit */

/* Sleeps, waits and _later functions treat a time span that is negative as a signed number, such as
 * `deadline - mrn_time_us()` after the deadline, as 0. The exception is -1, which equals MRN_FOREVER:
 * to sleep until a deadline, use mrn_sleep_until. */

/* The id of the durable call, which is the same in all its steps. */
static inline uint64_t mrn_task_id(struct mrn_task *task) {
    (void)task;
    return mrn_call_id();
}

/* For generated code. A task is one byte of these flags, but sources may pass NULL. */
enum { MRN_TASK_IS_WATCHING = 1, MRN_TASK_HAS_LOST_WATCH = 2 };

static inline void mrn_note_watch(struct mrn_task *task) {
    if (task != NULL)
        *(uint8_t *)task |= MRN_TASK_IS_WATCHING;
}

static inline void mrn_note_wait(struct mrn_task *task) {
    (void)task;
#ifndef MRN_SEMANTICS_1
    if (task != NULL && *(uint8_t *)task != 0)
        *(uint8_t *)task = MRN_TASK_HAS_LOST_WATCH;
#endif
}

/* Ends a row's wait with (maroon.strict). */
static inline void mrn_row_reload(uint32_t table, void *row, bool existed) {
    if (!mrn_row_get(table, row, row) && existed)
        mrn_call_stop(MRN_CODE_ABORTED,
                      "the row expired or was deleted during a wait; to handle that, call its "
                      "_watch function and mrn_wait_any, and then _get");
}

/* mrn_wait_any would never report a lost watch. A method that has watched again may have replaced it. */
static inline void mrn_take_watches(struct mrn_task *task) {
    (void)task;
#ifndef MRN_SEMANTICS_1
    static const char mrn_lost[] = "another wait has ended a watch; call the _watch function after "
                                   "that wait, just before mrn_wait_any";
    uint8_t *flags = (uint8_t *)task;
    if (flags == NULL)
        return;
    if (*flags == MRN_TASK_HAS_LOST_WATCH)
        mrn_call_stop(MRN_CODE_INTERNAL, mrn_lost);
    if (*flags & MRN_TASK_HAS_LOST_WATCH)
        mrn_call_log(MRN_LOG_WARNING, mrn_lost, sizeof mrn_lost - 1);
    *flags = 0;
#endif
}

/* Commits the current step and sleeps. Time passes even while the cluster is down. A sleep of 0 starts
 * the next step at once, but other calls may run in between, so read rows
 * again afterwards. */
static inline void mrn_sleep(struct mrn_task *task, uint64_t time_us) {
    mrn_note_wait(task);
    mrn_task_wait(MRN_SPAN_US(time_us), MRN_WAIT_SLEEP | MRN_WAIT_FOR(MRN_WAIT_OVER));
}

/* Sleeps until mrn_time_us() reaches `time_us`. A time in the past is a sleep of 0. */
static inline void mrn_sleep_until(struct mrn_task *task, uint64_t time_us) {
    const uint64_t end_us = MRN_SPAN_US(time_us);
    uint64_t now_us = mrn_time_us();
    do { /* a sleep keeps its length when the clock is rewound */
        const uint64_t left_us = end_us > now_us ? end_us - now_us : 0;
        mrn_sleep(task, end_us == MRN_FOREVER ? MRN_FOREVER : left_us);
        now_us = mrn_time_us();
    } while (now_us < end_us);
}

/* Waits for the first watched row or external call, and returns its index from _watch or _ask, or
 * MRN_WAIT_OVER on timeout. All watches then end, while external calls stay in flight. Another wait between
 * _watch and this one is a bug. */
static inline uint32_t mrn_wait_any(struct mrn_task *task, uint64_t limit_us) {
    mrn_take_watches(task);
    return mrn_task_wait(MRN_SPAN_US(limit_us), 0);
}

/* Fills the bytes with values that clients cannot predict, for ids and tokens. Stops a read-only method. */
static inline void mrn_secure_random(void *ret_bytes, uint32_t length_bytes) {
    mrn_call_secure_random(ret_bytes, length_bytes);
}

/* Like mrn_fail, with the status (400 to 599, or 0) and the JSON body (or NULL) for REST routes. The body
 * may have 56 KiB. The node logs a longer one as an error, and leaves it out. */
static inline enum mrn_code mrn_fail_http(enum mrn_code code, const char *message, uint32_t status,
                                          const char *body) {
    body = body != NULL ? body : "";
    const size_t body_bytes = strlen(body), message_bytes = strlen(message);
    const bool is_long = body_bytes > 0 && body_bytes + message_bytes > MRN_MARK_HTTP_ROOM_BYTES;
    char small[1025] = "";
    char *text = is_long ? (char *)mrn_call_alloc(sizeof small + body_bytes + 1) : small;

    size_t at = (is_long ? sizeof MRN_MARK_LONG : sizeof MRN_MARK_HTTP) - 1;
    memcpy(text, MRN_MARK_LONG, at);
    for (uint32_t unit = 100; unit > 0; unit /= 10) /* the node refuses 999 */
        text[at++] = (char)('0' + (status < 999 ? status : 999) / unit % 10);
    for (text[at++] = ' '; *body != '\0' && !is_long; body++)
        text[at++] = (char)(*body == '\n' ? ' ' : *body);
    for (text[at++] = '\n'; *message != '\0' && at < sizeof small - 1; message++)
        text[at++] = *message;
    if (is_long)
        memcpy(text + at + 1, body, body_bytes + 1);

    mrn_call_fail((uint32_t)code | MRN_MARKED, text);
    return code;
}

/* Cancels another call of this application when the transaction commits. Returns false for the current
 * call, and for one that is ending, unknown or another application's. Needs no durable method. */
static inline bool mrn_cancel(uint64_t id) {
    return mrn_task_cancel(id) != 0;
}

/* Internal. */
static inline uint32_t mrn_limit_call(struct mrn_task *task, uint32_t place, uint64_t limit_us) {
    const uint64_t deadline_us = mrn_call_time_us() + MRN_SPAN_US(limit_us);
    mrn_note_wait(task);
    if (mrn_task_wait(MRN_SPAN_US(limit_us), MRN_WAIT_FOR(place)) == MRN_WAIT_OVER) {
        mrn_sleep(task, 0); /* a result in the deadline's epoch wins */
        mrn_task_expire(place);
    } else if (limit_us != UINT64_MAX) {
        (void)mrn_task_wait(deadline_us, MRN_WAIT_DEADLINE | MRN_WAIT_FOR(place));
    }
    return place;
}

/* Waits up to `limit_us` for the call that an _ask function started, and then stops it if that is safe.
 * Returns `place`, for the _answer function. That returns MRN_CODE_DEADLINE_EXCEEDED only if none of the
 * call's writes is in flight, and so may wait longer. */
static inline uint32_t mrn_timeout(struct mrn_task *task, uint32_t place, uint64_t limit_us) {
    return mrn_limit_call(task, place, limit_us);
}

/* Declares that the method will not collect the call at `place`, so that it can make room at the limit of
 * open calls. Its error is logged. Needs cluster level 10. */
static inline void mrn_ignore(struct mrn_task *task, uint32_t place) {
    (void)task;
    (void)mrn_task_peek(place, NULL);
}

/* Names the external call that an _ask function has started in this step, by a reference from the client. An identical
 * request with the same name then has the same idempotency key, even in another call or after a restore. An empty name
 * means none. Returns `place`. Needs cluster level 11. */
static inline uint32_t mrn_name(struct mrn_task *task, uint32_t place, const char *name) {
    (void)task;
    mrn_task_name(place, name, (uint32_t)strlen(name));
    return place;
}

/* Waits for the external call that an _ask function has started. Returns false if it has an outcome, which the _answer
 * function returns. Returns true if it is a write whose outcome is still unknown after `attempts` attempts or after
 * `limit_us`. No further attempt is made then, and the method must settle it. Needs cluster level 11. */
__attribute__((warn_unused_result)) static inline bool
mrn_take_over(struct mrn_task *task, uint32_t place, uint32_t attempts, uint64_t limit_us) {
    uint32_t state = mrn_task_take_over(place, attempts > 0 ? attempts : UINT32_MAX);
    if (state == MRN_OUTCOME_PENDING)
        state = mrn_task_take_over(mrn_limit_call(task, place, limit_us), 0);
    for (; state == MRN_OUTCOME_PENDING; state = mrn_task_take_over(place, 0))
        (void)mrn_task_wait(MRN_FOREVER, MRN_WAIT_FOR(place));
    return state == MRN_OUTCOME_UNKNOWN;
}

/* Internal. A wait for the write, unlike a sleep, is safe from a parent's timeout. */
static inline void mrn_settle_call(struct mrn_task *task, uint32_t place, const void *response) {
    mrn_task_settle(place, response != NULL, response);
    mrn_note_wait(task);
    (void)mrn_task_wait(MRN_FOREVER, MRN_WAIT_FOR(place));
}

/* These two settle a write that the method has taken over, unless a late response or an operator has been faster. So
 * only the _answer function tells the outcome. A write that is not done gets MRN_CODE_UNAVAILABLE. They commit the
 * step, so that a later error cannot undo the settlement.
 *     mrn_settle_done(task, payments_pay, place, &receipt); */
static inline void mrn_settle_not_done(struct mrn_task *task, uint32_t place) {
    mrn_settle_call(task, place, NULL);
}
#define mrn_settle_done(task, call, place, response)         \
    mrn_settle_call((task), (place),                         \
                    _Generic((response),                     \
                        mrn_attachable_##call *: (response), \
                        const mrn_attachable_##call *: (response)))

/* For generated code: stops the call if a table's check has not returned MRN_CODE_OK. */
static inline void mrn_enforce_check(uint32_t table, enum mrn_code code) {
    if (code != MRN_CODE_OK)
        (void)mrn_row_check(table, code);
}

/* mrn_on_failure_of(task, payments_pay, place, payments_refund, &refund, payment_id, charge.id) registers a
 * compensation that runs only if the call that this step has started at `place` succeeds. Up to eight pairs
 * follow the request: one of its fields, and the field of the call's response that the node copies into it.
 * Needs cluster level 10. */
/* clang-format off */
#define mrn_on_failure_of(task, call, place, compensation, request, ...)                    \
    do {                                                                                    \
        const mrn_attachable_##call *mrn_from = NULL; /* a durable child has no such type */ \
        __typeof__(&*(request)) mrn_to = (request);                                         \
        const uint32_t mrn_place = (place);                                                 \
        const char mrn_fields[] = "" MRN_PAIRS(MRN_PAIR_TEXT, ##__VA_ARGS__);               \
        const uint32_t mrn_comma = sizeof mrn_fields > 1;                                   \
        MRN_PAIRS(MRN_PAIR_CHECK, ##__VA_ARGS__)                                            \
        (void)mrn_from;                                                                     \
        compensation##_on_failure(task, mrn_to);                                            \
        mrn_task_attach(mrn_place, mrn_fields, (uint32_t)sizeof mrn_fields - 1 - mrn_comma); \
    } while (0)

/* Internal. Strings and bytes have the same type with and without a bound. */
#define MRN_FIELD_TYPE(field)                                                               \
    __typeof__(_Generic((field), char *: "", const char *: "", struct mrn_string: "",       \
                        uint8_t *: NULL, const uint8_t *: NULL, struct mrn_bytes: NULL,     \
                        default: (field)))
#define MRN_PAIR_TEXT(to, from) #to "=" #from ","
#define MRN_PAIR_CHECK(to, from)                                                            \
    _Static_assert(__builtin_types_compatible_p(MRN_FIELD_TYPE(mrn_to->to),                 \
                                                MRN_FIELD_TYPE(mrn_from->from)),            \
                   #to " and " #from " have different types");
#define MRN_PAIRS(f, ...)                                                                   \
    MRN_PAIRS_OF(f, ##__VA_ARGS__, 8, ODD, 7, ODD, 6, ODD, 5, ODD, 4, ODD, 3, ODD, 2, ODD,  \
                 1, ODD, 0, )(f, ##__VA_ARGS__)
#define MRN_PAIRS_OF(_, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, count, ...) MRN_PAIRS_##count
#define MRN_PAIRS_0(f)
#define MRN_PAIRS_1(f, to, from) f(to, from)
#define MRN_PAIRS_2(f, to, from, ...) f(to, from) MRN_PAIRS_1(f, __VA_ARGS__)
#define MRN_PAIRS_3(f, to, from, ...) f(to, from) MRN_PAIRS_2(f, __VA_ARGS__)
#define MRN_PAIRS_4(f, to, from, ...) f(to, from) MRN_PAIRS_3(f, __VA_ARGS__)
#define MRN_PAIRS_5(f, to, from, ...) f(to, from) MRN_PAIRS_4(f, __VA_ARGS__)
#define MRN_PAIRS_6(f, to, from, ...) f(to, from) MRN_PAIRS_5(f, __VA_ARGS__)
#define MRN_PAIRS_7(f, to, from, ...) f(to, from) MRN_PAIRS_6(f, __VA_ARGS__)
#define MRN_PAIRS_8(f, to, from, ...) f(to, from) MRN_PAIRS_7(f, __VA_ARGS__)
/* clang-format on */

/* ---- strings and lists ---- */

/* response->orders_count = mrn_list(response->orders, shop_order_next, &scan): fills an array with the
 * next rows of a scan. Returns their number, which is less than the capacity at the end of the scan. */
#define mrn_list(ret_rows, next, scan)                                                    \
    __extension__({                                                                       \
        uint32_t mrn_count = 0;                                                           \
        while (mrn_count < MRN_COUNT(ret_rows) && (next)((scan), &(ret_rows)[mrn_count])) \
            mrn_count++;                                                                  \
        mrn_count;                                                                        \
    })

/* mrn_copy(order.sku, request->sku): copies a C string or a struct mrn_string into an array. A string
 * that does not fit stops the call; it is never truncated. */
/* clang-format off */
#define mrn_copy(to, from) \
    _Generic((from), struct mrn_string: mrn_copy_string, default: mrn_copy_text)((to), sizeof(to), (from))
/* clang-format on */

static inline void mrn_copy_text(char *to, size_t room_bytes, const char *from) {
#ifdef MRN_STRING_COPY_PADDED
    if (mrn_string_copy_padded(to, room_bytes, from))
        return;
#endif
    size_t length_bytes = strlen(from);
    if (length_bytes >= room_bytes)
        mrn_call_stop(MRN_CODE_INVALID_ARGUMENT, "a text is longer than the field it is for");
    memmove(to, from, length_bytes + 1);
    memset(to + length_bytes, 0, room_bytes - length_bytes);
}

static inline void mrn_copy_string(char *to, size_t room_bytes, struct mrn_string from) {
    if (from.length_bytes >= room_bytes)
        mrn_call_stop(MRN_CODE_INVALID_ARGUMENT, "a string is longer than its field allows");
    if (memchr(mrn_text_unchecked(from), '\0', from.length_bytes) != NULL)
        mrn_call_stop(MRN_CODE_INVALID_ARGUMENT, "a string with a bound cannot contain U+0000");
    memmove(to, mrn_text_unchecked(from), from.length_bytes);
    memset(to + from.length_bytes, 0, room_bytes - from.length_bytes);
}

/* For generated code: copies a bytes parameter into a key, and returns its length. */
static inline uint32_t mrn_copy_key(uint8_t *to, uint32_t room_bytes, const void *from,
                                    uint32_t length_bytes) {
    if (length_bytes > room_bytes)
        mrn_call_stop(MRN_CODE_INVALID_ARGUMENT, "a bytes value is longer than its field allows");
    if (length_bytes > 0)
        memmove(to, from, length_bytes);
    return length_bytes;
}

#endif
