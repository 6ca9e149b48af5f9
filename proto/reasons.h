/* Reasons: runtime errors stored as a number and arguments instead of English (reasons.def).
 *
 * The message of a failed call is hashed, so its wording is frozen with its level. From level 8 on
 * the runtime stores
 *
 *     [maroon:6 TABLE_FULL] 1000|Order id 17
 *
 * and whatever shows the message formats it, exactly once. The stored form is ordinary text, so
 * older gateways pass it on and it fits wherever a message does. '|' separates the arguments; only
 * the last one may contain it. A method's own message that would read as a reason is stored
 * behind REASON_QUOTE, which formatting removes.
 *
 * In an application with semantics 2, a *mark* may precede all of that. It tells gateways what clients
 * get (maroon/module.h has the forms). Formatting removes it.
 *
 * To add an error: add a line to reasons.def, and raise it with module_stop_reason (in a method) or
 * runtime_fail_reason (in a handler).
 *
 * Pure, except module_stop_reason. Threads: any. */
#ifndef MAROON_REASONS_H
#define MAROON_REASONS_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define REASON_PREFIX "[maroon:"
#define REASON_QUOTE REASON_PREFIX "0 QUOTE] "
/* Precedes a method's message that contains the stored reason of a child call, which is formatted. */
#define REASON_RELAY REASON_PREFIX "0 RELAY] "
#define REASON_STORED_BYTES 1025 /* the longest message and its NUL */
#define REASON_TEXT_BYTES 1536

enum reason {
#define REASON(name, number, code, permanent, text) REASON_##name = (number),
#include "proto/reasons.def"
#undef REASON
};

/* Writes the stored form and returns the reason's enum mrn_code. `format` prints the arguments,
 * such as "%u|%s". */
uint32_t reason_store(char ret_stored[REASON_STORED_BYTES], enum reason reason, const char *format,
                      va_list arguments) __attribute__((format(printf, 3, 0)));

/* The same with the arguments in place. */
void reason_print(char ret_stored[REASON_STORED_BYTES], enum reason reason, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Returns the enum reason of a stored message, or 0 if it is not one. */
uint32_t reason_number(const void *message, size_t length_bytes);

/* Whether a stored message is a reason or relays one. This does not depend on which reasons a build
 * knows. */
bool reason_is_stored(const char *message);

/* The runtime adds the id of the call that failed first, as in "[maroon:0 DETAIL 17] ". */
#define REASON_DETAIL_START REASON_PREFIX "0 DETAIL"
#define REASON_HIDDEN_START REASON_PREFIX "0 HIDDEN"

enum reason_mark_kind { REASON_UNMARKED, REASON_DETAIL, REASON_HIDDEN, REASON_HTTP };

struct reason_mark {
    enum reason_mark_kind kind;
    uint32_t length_bytes; /* of the mark */
    uint32_t status;       /* REASON_HTTP; 0: that of the code */
    uint32_t body_bytes;
    const char *body;     /* in the message */
    uint64_t call;        /* 0: none */
    bool is_fault;        /* REASON_HIDDEN with MRN_MARK_FAULT_START; `call` is the external call */
    uint64_t deadline_us; /* of that call, in service time; 0: none */
};

/* Reads the mark at the start of a stored message. Accepts any bytes. */
struct reason_mark reason_mark_of(const void *message, size_t length_bytes);

struct reason_message {
    bool permanent; /* a retry cannot succeed */
    size_t length_bytes;
    char text[REASON_TEXT_BYTES]; /* NUL-terminated */
};

/* Formats the message of a call that failed with `code`. Also adds what is known about the limit
 * errors of levels below 8. Accepts any bytes. Returns false if the message is to be shown as it
 * is: it is a method's own, or a reason that this build does not know. */
bool reason_format(uint32_t code, const void *message, size_t length_bytes,
                   struct reason_message *ret_message);

/* The same for a string. Returns `message` or buffer->text. */
const char *reason_text(uint32_t code, const char *message, struct reason_message *buffer);

/* Fails the running method. Below level 8 the message is `legacy`, which must be the released text;
 * it may be NULL where those levels cannot get. The runtime defines this function; it is declared
 * here because the WebAssembly engine calls it too. */
_Noreturn void module_stop_reason(enum reason reason, const char *legacy, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* legacy.c: returns what to append to a limit error that is stored as English, or NULL if the
 * message is not one. */
const char *reason_legacy_detail(const char *message, size_t length_bytes);

#endif
