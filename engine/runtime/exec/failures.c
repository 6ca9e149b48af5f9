/* The message of a failed call: a method's own, or one of the runtime's (proto/reasons.h). */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "runtime/exec/failure_body.h"
#include "runtime/exec/module.h"
#include "runtime/exec/report.h"

enum mrn_code runtime_fail(struct mrn_context *context, enum mrn_code code, const char *message) {
    assert(code != MRN_CODE_OK);
    size_t length_bytes = strnlen(message, REASON_STORED_BYTES - 1);
    memcpy(context->response + sizeof(uint32_t), message, length_bytes);
    context->response_bytes = (uint32_t)length_bytes;
    return code;
}

/* This decides what is stored, so it must not depend on which reasons a build knows. */
static bool needs_quote(enum mrn_code code, const char *message, size_t length_bytes) {
    const size_t prefix_bytes = strlen(REASON_PREFIX);
    if (length_bytes >= prefix_bytes && memcmp(message, REASON_PREFIX, prefix_bytes) == 0)
        return true;
    return code == MRN_CODE_RESOURCE_EXHAUSTED &&
           reason_legacy_detail(message, length_bytes) != NULL;
}

static uint32_t prepend(const char *tag, uint32_t tag_bytes, char *message, uint32_t length_bytes,
                        uint32_t max_bytes) {
    if (length_bytes > max_bytes - tag_bytes) {
        length_bytes = max_bytes - tag_bytes;
        while (length_bytes > 0 && (message[length_bytes] & 0xc0) == 0x80)
            length_bytes--; /* cut between UTF-8 characters */
    }
    memmove(message + tag_bytes, message, length_bytes);
    memcpy(message, tag, tag_bytes);
    return tag_bytes + length_bytes;
}

uint32_t runtime_quote(const struct runtime *runtime, enum mrn_code code, char *message,
                       uint32_t length_bytes, uint32_t max_bytes) {
    if (!needs_quote(code, message, length_bytes) || !runtime_has(runtime, FEATURE_REASONS))
        return length_bytes;
    return prepend(REASON_QUOTE, sizeof REASON_QUOTE - 1, message, length_bytes, max_bytes);
}

enum mrn_code runtime_fail_relayed(struct mrn_context *context, enum mrn_code code,
                                   const char *message) {
    const uint32_t tag_bytes = sizeof REASON_RELAY - 1;
    (void)runtime_fail(context, code, message);
    if (strncmp(message, REASON_RELAY, tag_bytes) != 0)
        context->response_bytes =
            prepend(REASON_RELAY, tag_bytes, (char *)context->response + sizeof(uint32_t),
                    context->response_bytes, REASON_STORED_BYTES - 1);
    return code;
}

enum mrn_code mrn_fail(struct mrn_context *context, enum mrn_code code, const char *message) {
    (void)runtime_fail(context, code, message);
    context->response_bytes =
        runtime_quote(context->runtime, code, (char *)context->response + sizeof(uint32_t),
                      context->response_bytes, REASON_STORED_BYTES - 1);
    return code;
}

__attribute__((format(printf, 4, 0))) static enum mrn_code
fail_reason(struct mrn_context *context, enum reason reason, const char *legacy, const char *format,
            va_list arguments) {
    char stored[REASON_STORED_BYTES];
    enum mrn_code code = (enum mrn_code)reason_store(stored, reason, format, arguments);
    bool has_reasons = runtime_has(context->runtime, FEATURE_REASONS);
    assert(has_reasons || legacy != NULL);
    return runtime_fail(context, code, has_reasons ? stored : legacy);
}

enum mrn_code runtime_fail_reason(struct mrn_context *context, enum reason reason,
                                  const char *legacy, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    enum mrn_code code = fail_reason(context, reason, legacy, format, arguments);
    va_end(arguments);
    return code;
}

enum mrn_code runtime_fail_memory(struct mrn_context *context, const char *legacy) {
    return runtime_fail_reason(context, REASON_CALL_MEMORY_LIMIT, legacy, "%" PRIu64,
                               context->arena_bytes);
}

/* ---- marks ---- */

bool runtime_has_marks(const struct mrn_context *context) {
    return context->method->application->schema->semantics >= 2 &&
           runtime_has(context->runtime, FEATURE_ABI_3);
}

/* One byte stays free for the zero that mrn_call_error puts between the two. */
enum mrn_code runtime_mark(struct mrn_context *context, enum mrn_code code, const char *mark,
                           size_t mark_bytes) {
    const uint32_t max_bytes =
        REASON_STORED_BYTES - 2 + failure_body_extra_bytes(context->runtime, mark, mark_bytes);
    if (mark_bytes > 0 && mark_bytes <= max_bytes)
        context->response_bytes =
            prepend(mark, (uint32_t)mark_bytes, (char *)context->response + sizeof(uint32_t),
                    context->response_bytes, max_bytes);
    context->marked_code = code;
    return code;
}

/* A keyed retry has another id, so the stored message must name the call that is in the log. */
static void mark_with_id(struct mrn_context *context, enum mrn_code code, struct reason_mark old) {
    char *message = (char *)context->response + sizeof(uint32_t), mark[64];
    context->response_bytes -= old.length_bytes;
    memmove(message, message + old.length_bytes, context->response_bytes);
    const int mark_bytes = snprintf(
        mark, sizeof mark, "%s %" PRIu64 "] ",
        old.kind == REASON_HIDDEN ? REASON_HIDDEN_START : REASON_DETAIL_START, context->id);
    (void)runtime_mark(context, code, mark, (size_t)mark_bytes);
}

/* These refusals concern the cluster, and say nothing about the application or its rows. */
static bool lacks_room(const struct mrn_context *context) {
    const uint32_t reason =
        reason_number(context->response + sizeof(uint32_t), context->response_bytes);
    return reason == REASON_NO_ROOM_FOR_ROWS || reason == REASON_NO_ROOM_FOR_CALL;
}

void runtime_mark_failure(struct mrn_context *context, enum mrn_code code) {
    if (!runtime_has_marks(context))
        return;
    const struct reason_mark mark =
        reason_mark_of(context->response + sizeof(uint32_t), context->response_bytes);
    if (mark.kind != REASON_UNMARKED && context->marked_code != code) {
        context->response_bytes =
            0; /* the method has handled that failure, and returns its own code */
        return;
    }
    if (mark.kind == REASON_HTTP ||
        (mark.kind == REASON_UNMARKED && (context->returned == code || lacks_room(context))))
        return;
    if (mark.call == 0)
        mark_with_id(context, code, mark);
    if (!context->counts_work)
        report_withheld(context, code);
}

/* ---- within a method ---- */

_Noreturn static void stop(enum mrn_code code) {
    module_current->stopped = code;
    __builtin_longjmp(module_current->out, 1);
}

void module_stop(enum mrn_code code, const char *message) {
    stop(runtime_fail(module_current->context, code, message));
}

void module_stop_reason(enum reason reason, const char *legacy, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    enum mrn_code code = fail_reason(module_current->context, reason, legacy, format, arguments);
    va_end(arguments);
    stop(code);
}

void module_stop_memory(void) {
    stop(runtime_fail_memory(module_current->context, "the call takes too much memory"));
}

void module_stop_full(void) {
    module_stop_reason(REASON_STATE_FULL, "the state is full", "%" PRIu64,
                       module_current->runtime->rules.state_bytes);
}
