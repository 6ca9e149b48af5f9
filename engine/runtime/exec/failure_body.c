#include "runtime/exec/failure_body.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <maroon/log.h>

#define BESIDE_BODY_BYTES 4096 /* in a TaskState, which has the message twice */

bool module_has_large_failures(void) {
    return runtime_has(module_current->runtime, FEATURE_LARGE_FAILURES);
}

static uint32_t body_max_bytes(const struct runtime *runtime) {
    const uint32_t result_bytes = runtime->config.max_result_bytes;
    if (!runtime_has(runtime, FEATURE_LARGE_FAILURES) || result_bytes < BESIDE_BODY_BYTES)
        return 0;
    const uint32_t room_bytes = result_bytes - BESIDE_BODY_BYTES;
    return room_bytes < MRN_BODY_MAX_BYTES ? room_bytes : MRN_BODY_MAX_BYTES;
}

uint32_t failure_body_extra_bytes(const struct runtime *runtime, const void *stored,
                                  size_t length_bytes) {
    const uint32_t body_bytes = reason_mark_of(stored, length_bytes).body_bytes;
    return body_bytes <= body_max_bytes(runtime) ? body_bytes : 0;
}

void failure_body_report(const char *why) {
    char text[200];
    snprintf(text, sizeof text, "the body of the failure is left out: %s", why);
    mrn_call_log(MRN_LOG_ERROR, text, (uint32_t)strlen(text));
}

static void insert_body(struct mrn_context *context, uint32_t offset_bytes, const char *body) {
    const size_t body_bytes = strlen(body);
    if (body_bytes > body_max_bytes(context->runtime)) {
        char why[100];
        snprintf(why, sizeof why, "it has %zu bytes, and at most %" PRIu32 " are allowed",
                 body_bytes, body_max_bytes(context->runtime));
        failure_body_report(why);
        return;
    }

    char *to = (char *)context->response + sizeof(uint32_t) + offset_bytes;
    memmove(to + body_bytes, to, context->response_bytes - offset_bytes);
    for (size_t i = 0; i < body_bytes; i++) /* a line feed would end the mark */
        to[i] = (char)(body[i] == '\n' ? ' ' : body[i]);
    context->response_bytes += (uint32_t)body_bytes;
}

void failure_body_mark(enum mrn_code code, const char *given, struct reason_mark mark) {
    struct mrn_context *context = module_current->context;
    const bool body_follows =
        mark.kind == REASON_HTTP && strncmp(given, MRN_MARK_LONG, strlen(MRN_MARK_LONG)) == 0;
    if (!body_follows || !module_has_large_failures()) {
        (void)runtime_mark(context, code, given, mark.length_bytes);
        if (body_follows)
            failure_body_report("more than 1,000 bytes, with the message, need level 10; see "
                                "`maroonctl upgrade`");
        return;
    }

    char empty[32];
    const uint32_t mark_bytes =
        (uint32_t)snprintf(empty, sizeof empty, MRN_MARK_HTTP "%" PRIu32 " \n", mark.status);
    (void)runtime_mark(context, code, empty, mark_bytes);
    insert_body(context, mark_bytes - 1, given + strlen(given) + 1);
}

void failure_body_drop(struct mrn_context *context) {
    char *stored = (char *)context->response + sizeof(uint32_t);
    const struct reason_mark mark = reason_mark_of(stored, context->response_bytes);
    if (context->response_bytes < REASON_STORED_BYTES || mark.body_bytes == 0)
        return;

    const size_t offset_bytes = (size_t)(mark.body - stored);
    context->response_bytes -= mark.body_bytes;
    memmove(stored + offset_bytes, mark.body + mark.body_bytes,
            context->response_bytes - offset_bytes);
}

/* The message is shorter than the tail, and a body has no line feed. So the first one ends the mark. */
void failure_body_trim(char tail[REASON_STORED_BYTES]) {
    const char *end = strchr(tail, '\n');
    const size_t cut_bytes = end != NULL ? (size_t)(end + 1 - tail) : 0;
    memmove(tail, tail + cut_bytes, REASON_STORED_BYTES - cut_bytes);
    memset(tail + REASON_STORED_BYTES - cut_bytes, 0, cut_bytes);
}
