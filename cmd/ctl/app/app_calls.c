#include "ctl/app/app_calls.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <maroon/caller.h>

#include "ctl/app/app_admin.h"
#include "ctl/app/app_epochs.h"
#include "ctl/ctl.h"
#include "ctl/ctl_dry_run.h"
#include "proto/reasons.h"
#include "runtime/runtime.h"
#include "schema/changes/plan.h"

#define AWAIT_MAX_US (40 * UINT64_C(86400000000)) /* 40 days, for a call that waits for others */
#define HEAL_MAX_US UINT64_C(3700000000)          /* exceeds the longest pause between retries */
#define ENCODED_MAX_BYTES SCHEMA_VALUE_MAX_BYTES  /* also the default max-transaction-bytes */
#define ERROR_BYTES 2048
#define EPOCHS_PER_CPU_CHECK 16

struct app_calls {
    struct app_epochs *epochs;
    struct app_outside *outside;
    const struct app_version *project;
    const struct schema *schema;
    uint8_t *buffer; /* for app_calls_encode */
    /* The method of each call. Their ids are consecutive. */
    uint32_t *methods;
    uint64_t first_id, call_count, call_capacity;
    clock_t cpu_deadline; /* 0: none */
    uint32_t serve_count;
    bool cpu_exceeded, crashes;
    char *text; /* see start_text */
    size_t text_bytes;
    struct mrn_gateway_caller caller;
    char message[REASON_TEXT_BYTES], http_body[MRN_FAILURE_MAX_BYTES];
    char error[ERROR_BYTES];
};

/* Returns a stream for a text of any length. Once it is closed, `calls->text` has the text. */
static FILE *start_text(struct app_calls *calls) {
    free(calls->text);
    return ctl_must(open_memstream(&calls->text, &calls->text_bytes));
}

struct app_calls *app_calls_open(const struct app_version *project, const struct app_version *first,
                                 char ret_error[APPLICATIONS_ERROR_BYTES]) {
    struct app_calls *calls = ctl_must(calloc(1, sizeof *calls));
    bool started = !first->file;
    calls->project = project;
    calls->schema = project->application->schema;
    FILE *refusal = start_text(calls);
    int error = app_epochs_open(first->file ? NULL : first->application, &calls->epochs);
    if (!error && first->file)
        error = app_admin_deploy(calls->epochs, first, 0, refusal, &started);
    (void)fclose(refusal);
    if (error || !started) {
        snprintf(ret_error, APPLICATIONS_ERROR_BYTES, "cannot start the application: %.400s",
                 error ? mrn_error_text(error) : strtok(calls->text, "\n"));
        app_calls_close(calls);
        return NULL;
    }
    calls->buffer = ctl_must(malloc(ENCODED_MAX_BYTES));
    calls->outside = ctl_must(app_outside_open(calls->schema, calls->epochs));
    return calls;
}

void app_calls_close(struct app_calls *calls) {
    if (!calls)
        return;
    app_outside_close(calls->outside);
    app_epochs_close(calls->epochs);
    free(calls->methods);
    free(calls->text);
    free(calls->buffer);
    free(calls);
}

const struct schema *app_calls_schema(const struct app_calls *calls) {
    return calls->schema;
}

struct app_outside *app_calls_outside(struct app_calls *calls) {
    return calls->outside;
}

void app_calls_crash(struct app_calls *calls) {
    calls->crashes = true;
    app_epochs_crash(calls->epochs);
}

const char *app_calls_restart(struct app_calls **calls, const char *version) {
    struct app_calls *old = *calls;
    const struct app_version *first = app_versions_named(version, old->error);
    struct app_calls *fresh = first ? app_calls_open(old->project, first, old->error) : NULL;
    if (!fresh)
        return old->error;
    if (old->crashes)
        app_calls_crash(fresh);
    app_calls_close(old);
    *calls = fresh;
    return NULL;
}

void app_calls_limit_cpu(struct app_calls *calls, uint32_t limit_s) {
    calls->cpu_deadline = clock() + (clock_t)limit_s * CLOCKS_PER_SEC;
    calls->cpu_exceeded = false;
}

/* ---- methods and messages ---- */

const char *app_calls_find(const struct app_calls *calls, bool external, const char *name,
                           uint32_t *ret_method) {
    const struct schema *schema = calls->schema;
    const struct schema_method *methods = external ? schema->outside : schema->methods;
    char own[SCHEMA_NAME_BYTES];
    for (*ret_method = 0; *ret_method < (external ? schema->outside_count : schema->method_count);
         ++*ret_method) {
        const struct schema_method *method = &methods[*ret_method];
        if (strchr(name, '/'))
            snprintf(own, sizeof own, "%s/%s", method->service, method->name);
        else
            schema_method_name(method, own);
        if (!strcmp(own, name))
            return NULL;
    }
    return external ? "it is not a method of an external service" : "the schema has no such method";
}

const char *app_calls_encode(struct app_calls *calls, const struct schema_message *type,
                             const void *from, const struct schema_memory *memory,
                             struct app_bytes *ret_bytes) {
    size_t length_bytes =
        schema_encode_spans(type, from, memory, calls->buffer, ENCODED_MAX_BYTES, calls->error);
    if (length_bytes != SIZE_MAX) {
        *ret_bytes =
            (struct app_bytes){calls->buffer + ENCODED_MAX_BYTES - length_bytes, length_bytes};
        return NULL;
    }
    if (!*calls->error)
        snprintf(calls->error, sizeof calls->error,
                 "%.200s is longer than max-transaction-bytes (%u) when encoded", type->name,
                 ENCODED_MAX_BYTES);
    return calls->error;
}

/* ---- time ---- */

static const char *explain(struct app_calls *calls, int error) {
    if (!error)
        return NULL;
    if (calls->cpu_exceeded)
        return "advancing the time took too much CPU time; skip less time, or look for a call or "
               "a scheduled method that never stops";
    snprintf(calls->error, sizeof calls->error, "a node would stop: %s", mrn_error_text(error));
    return calls->error;
}

static int serve(void *user) {
    struct app_calls *calls = user;
    if (calls->cpu_deadline && ++calls->serve_count % EPOCHS_PER_CPU_CHECK == 0)
        calls->cpu_exceeded = clock() > calls->cpu_deadline;
    return calls->cpu_exceeded ? MRN_ERR_TIMEOUT : app_outside_serve(calls->outside);
}

static const char *pass(struct app_calls *calls, uint64_t until_us) {
    return explain(calls, app_epochs_pass(calls->epochs, until_us, serve, calls));
}

uint64_t app_calls_now_us(const struct app_calls *calls) {
    return app_epochs_now_us(calls->epochs);
}

const char *app_calls_skip(struct app_calls *calls, uint64_t time_us) {
    uint64_t until_us;
    if (__builtin_add_overflow(app_calls_now_us(calls), time_us, &until_us) || until_us > INT64_MAX)
        return "the time would overflow; skip less time";
    return pass(calls, until_us);
}

/* ---- versions and rows ---- */

const char *app_calls_deploy(struct app_calls *calls, const char *version, const char *allow,
                             bool *ret_deployed, const char **ret_plan) {
    uint32_t allowed = 0;
    if (*allow && !schema_allow_parse(allow, &allowed))
        return "allow must list values of --allow, such as waiting-calls, separated by commas";
    const struct app_version *next = app_versions_named(version, calls->error);
    if (!next)
        return calls->error;
    FILE *plan = start_text(calls);
    int error = app_admin_deploy(calls->epochs, next, allowed, plan, ret_deployed);
    (void)fclose(plan);
    char *text = calls->text; /* mock functions may replace it */
    calls->text = NULL;
    const char *failure = error ? explain(calls, error) : app_calls_skip(calls, 0);
    free(calls->text);
    *ret_plan = calls->text = text;
    return failure;
}

const char *app_calls_seed(struct app_calls *calls, uint32_t table, struct app_bytes row) {
    FILE *refusal = start_text(calls);
    int error = app_admin_seed(calls->epochs, calls->schema, table, row, refusal);
    (void)fclose(refusal);
    return error ? explain(calls, error) : *calls->text ? calls->text : app_calls_skip(calls, 0);
}

/* ---- the caller ---- */

__attribute__((format(printf, 2, 3))) static const char *refuse_caller(struct app_calls *calls,
                                                                       const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(calls->error, sizeof calls->error, format, arguments);
    va_end(arguments);
    calls->caller = (struct mrn_gateway_caller){0};
    return calls->error;
}

static const char *refuse_large_caller(struct app_calls *calls) {
    return refuse_caller(calls, "the caller's id, roles and claims exceed %d bytes together",
                         MRN_CALLER_MAX_BYTES);
}

const char *app_calls_as(struct app_calls *calls, const char *id, const char *roles) {
    static const char SEPARATORS[] = ", ";
    char role[SCHEMA_ROLE_MAX_BYTES + 2]; /* a longer one stays invalid */
    calls->caller = (struct mrn_gateway_caller){0};
    if (*id && mrn_gateway_caller_init(&calls->caller, id))
        return refuse_caller(calls, "the caller's id \"%.80s\" must be at most %d bytes of UTF-8",
                             id, MRN_CALLER_ID_MAX_BYTES);
    for (size_t length; *(roles += strspn(roles, SEPARATORS)); roles += length) {
        length = strcspn(roles, SEPARATORS);
        snprintf(role, sizeof role, "%.*s", (int)length, roles);
        if (!*id)
            return refuse_caller(calls, "an anonymous caller cannot have roles; give it an id");
        if (!schema_role_is_valid(role))
            return refuse_caller(calls,
                                 "\"%s\" is not a role; use 1 to %d letters, digits and characters "
                                 "of \"_-.:/\", other than anyone, authenticated and webhook:NAME",
                                 role, SCHEMA_ROLE_MAX_BYTES);
        if (mrn_gateway_caller_add_role(&calls->caller, role))
            return refuse_large_caller(calls);
    }
    return NULL;
}

const char *app_calls_add_claim(struct app_calls *calls, const char *name, const char *value) {
    if (calls->caller.length_bytes == 0)
        return refuse_caller(calls, "an anonymous caller cannot have claims; give it an id");
    int error = mrn_gateway_caller_add_claim(&calls->caller, name, value);
    if (error == MRN_ERR_TOO_LARGE)
        return refuse_large_caller(calls);
    return error ? refuse_caller(calls, "the claim \"%.80s\" is unnamed, set twice or not UTF-8",
                                 name)
                 : NULL;
}

/* ---- calls ---- */

static void record_call(struct app_calls *calls, uint64_t id, uint32_t method) {
    if (calls->call_count == calls->call_capacity) {
        calls->call_capacity = 2 * calls->call_capacity + 64;
        calls->methods = realloc(calls->methods, calls->call_capacity * sizeof *calls->methods);
        if (!calls->methods)
            abort();
    }
    if (calls->call_count == 0)
        calls->first_id = id;
    calls->methods[calls->call_count++] = method;
}

uint32_t app_calls_method_of(const struct app_calls *calls, uint64_t id) {
    return id - calls->first_id < calls->call_count ? calls->methods[id - calls->first_id]
                                                    : SCHEMA_NOWHERE;
}

const char *app_calls_begin(struct app_calls *calls, uint32_t method, struct app_bytes request,
                            uint64_t *ret_id) {
    const struct schema_method *called = &calls->schema->methods[method];
    struct app_transaction transaction = {
        .caller = called->internal ? APP_INSIDER : APP_CLIENT, /* a test may try each method */
        .service = called->service,
        .method = called->name,
        .bytes = request.bytes,
        .length_bytes = (uint32_t)request.length_bytes,
        .identity = &calls->caller};
    const char *error = explain(calls, app_epochs_call(calls->epochs, &transaction, ret_id));
    if (error)
        return error;
    record_call(calls, *ret_id, method);
    return app_calls_skip(calls, 0);
}

bool app_calls_ended(const struct app_calls *calls, uint64_t id) {
    return app_epochs_result(calls->epochs, id) != NULL;
}

/* Whether time alone brings the call on; else says what it waits for. */
static bool waits_until(struct app_calls *calls, uint64_t id) {
    char text[APP_OUTSIDE_TEXT_BYTES];
    bool waits = app_outside_waits_for(calls->outside, id, text);
    snprintf(calls->error, sizeof calls->error, "the call does not finish: it waits for %s", text);
    return waits;
}

const char *app_calls_paused(struct app_calls *calls, uint64_t id) {
    FILE *text = start_text(calls);
    const bool paused = app_repair_describe(calls->epochs, id, text);
    (void)fclose(text);
    return paused ? calls->text : NULL;
}

const char *app_calls_dry_run(struct app_calls *calls) {
    json_t *groups = ctl_dry_run_local(app_epochs_runtime(calls->epochs), "");
    FILE *text = start_text(calls);
    ctl_dry_run_print(groups, text);
    (void)fclose(text);
    json_decref(groups);
    return calls->text;
}

const char *app_calls_repair(struct app_calls *calls, const struct app_repair *repair) {
    FILE *refusal = start_text(calls);
    int error = app_repair(calls->epochs, repair, refusal);
    (void)fclose(refusal);
    return error ? explain(calls, error) : *calls->text ? calls->text : app_calls_skip(calls, 0);
}

/* The call may be waiting for something that a paused call would do. */
static const char *add_paused_call(struct app_calls *calls) {
    const char *paused = app_calls_paused(calls, 0);
    const size_t length = strlen(calls->error);
    if (paused)
        snprintf(calls->error + length, sizeof calls->error - length, "; %s", paused);
    return calls->error;
}

/* A call that a crashed read has paused resumes if a retry succeeds, so it gets some time for that. */
static bool stays_paused(struct app_calls *calls, uint64_t id, uint64_t due_us,
                         uint64_t *heal_by_us) {
    if (!app_calls_paused(calls, id)) {
        *heal_by_us = 0;
        return false;
    }
    if (*heal_by_us == 0)
        *heal_by_us = app_calls_now_us(calls) + HEAL_MAX_US;
    return due_us > *heal_by_us || !app_outside_retries_read(calls->outside);
}

const char *app_calls_await(struct app_calls *calls, uint64_t id, struct app_outcome *ret_outcome) {
    uint64_t end_us = app_calls_now_us(calls) + AWAIT_MAX_US;
    const struct app_result *result;
    uint64_t heal_by_us = 0;
    while (!(result = app_epochs_result(calls->epochs, id))) {
        uint64_t due_us = runtime_due_us(app_epochs_runtime(calls->epochs));
        if (stays_paused(calls, id, due_us, &heal_by_us))
            return calls->text;
        if (due_us > end_us && (!waits_until(calls, id) || due_us > INT64_MAX))
            return add_paused_call(calls);
        if (due_us > end_us)
            end_us = due_us + AWAIT_MAX_US;
        const char *error = pass(calls, due_us);
        if (error)
            return error;
    }
    struct reason_message reason;
    *ret_outcome =
        (struct app_outcome){.code = (enum mrn_code)result->code, .message = "", .http_body = ""};
    if (result->code == MRN_CODE_OK) {
        ret_outcome->response = (struct app_bytes){result->bytes, result->length_bytes};
        return NULL;
    }
    snprintf(calls->message, sizeof calls->message, "%s",
             reason_text(result->code, (const char *)result->bytes, &reason));
    const struct reason_mark mark = reason_mark_of(result->bytes, result->length_bytes);
    snprintf(calls->http_body, sizeof calls->http_body, "%.*s", (int)mark.body_bytes,
             mark.body ? mark.body : "");
    ret_outcome->message = calls->message;
    ret_outcome->http_status = mark.status;
    ret_outcome->http_body = calls->http_body;
    return NULL;
}

const char *app_calls_cancel(struct app_calls *calls, uint64_t id) {
    bool cancelled = false;
    const char *error = explain(calls, id ? app_outside_cancel(calls->outside, id, &cancelled) : 0);
    if (error || cancelled)
        return error ? error : app_calls_skip(calls, 0);
    snprintf(calls->error, sizeof calls->error,
             "cannot cancel call %" PRIu64 ": it has ended, has failed or does not exist", id);
    return calls->error;
}
