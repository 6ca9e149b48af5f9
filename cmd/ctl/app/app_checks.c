#include "ctl/app/app_checks.h"

#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/text.h"
#include "ctl/ctl.h"

#define PROCESSOR_MAX_S 60 /* of a test: a year may pass in 10, more is a loop without end */
#define TEXT_BYTES 1100
#define MESSAGE_BYTES 65536 /* of a call, or a deployment's plan */
#define HEAP_MAX_BYTES (UINT64_C(4) << 30)

static struct mrn_test *first;

/* The process of a test. */
static struct app_calls *all_calls;
static struct schema_heap heap; /* the spans of responses, which last until the test ends */
static char last_message[MESSAGE_BYTES], last_http_body[MESSAGE_BYTES];
static uint32_t last_http_status;
static const char *volatile last_place = "", *volatile method_running;

/* ---- tests ---- */

void mrn_test_add(struct mrn_test *test) {
    struct mrn_test **at = &first;
    while (*at && (strcmp((*at)->file, test->file) < 0 ||
                   (!strcmp((*at)->file, test->file) && (*at)->line < test->line)))
        at = &(*at)->next;
    test->next = *at;
    *at = test;
}

const struct mrn_test *app_checks_first(void) {
    return first;
}

static void say(const char *text) {
    ssize_t written = write(STDOUT_FILENO, text, strlen(text));
    (void)written;
}

/* "shop_test.c:12: shop_buy: Segmentation fault" */
static void crashed(int signal) {
    const char *what = sigdescr_np(signal);
    say(last_place);
    say(": ");
    say(method_running ? method_running : "after this line");
    say(": ");
    say(what ? what : "a signal");
    say(signal == SIGSEGV && !method_running
            ? " (only methods may use tables and the functions of maroon/app.h)\n"
            : "\n");
    _exit(1);
}

_Noreturn void app_checks_run(const struct mrn_test *test, struct app_calls *calls, bool notes) {
    static uint8_t stack[1 << 16]; /* its own may be used up */
    stack_t other = {.ss_sp = stack, .ss_size = sizeof stack};
    struct sigaction action = {.sa_handler = crashed, .sa_flags = SA_ONSTACK};
    static const int SIGNALS[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGXCPU};
    sigaltstack(&other, NULL);
    for (size_t i = 0; i < sizeof SIGNALS / sizeof SIGNALS[0]; i++)
        sigaction(SIGNALS[i], &action, NULL);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    struct rlimit limit;
    getrlimit(RLIMIT_CPU, &limit);
    limit.rlim_cur = PROCESSOR_MAX_S;
    setrlimit(RLIMIT_CPU, &limit);
    char begin[TEXT_BYTES];
    snprintf(begin, sizeof begin, "%s:%u", test->file, test->line);
    last_place = begin;
    all_calls = calls;
    schema_heap_open(&heap, HEAP_MAX_BYTES);
    test->run();
    const char *paused = notes ? app_calls_paused(all_calls, 0) : NULL;
    if (paused)
        printf("note: at the end of %s, %s\n", test->name, paused);
    fflush(stdout);
    _exit(APP_CHECKS_PASSED);
}

/* ---- checks ---- */

/* The line goes on, or the test ends with it. */
static void tell(const char *place, const char *what) {
    printf("%s: %s", place, what);
}

_Noreturn static void end(void) {
    putchar('\n');
    fflush(stdout);
    _exit(1);
}

static void tell_text(const char *before, const char *text) {
    char clean[TEXT_BYTES];
    snprintf(clean, sizeof clean, "%s", text);
    printf("%s\"%s\"", before, text_clean_string(clean));
}

void mrn_test_check(const char *place, const char *condition, int holds) {
    last_place = place;
    if (holds)
        return;
    tell(place, condition);
    fputs(" does not hold", stdout);
    end();
}

void mrn_test_texts(const char *place, const char *what, const char *actual, const char *expected) {
    mrn_test_strings(place, what, mrn_view_text(actual), mrn_view_text(expected));
}

void mrn_test_strings(const char *place, const char *what, struct mrn_string actual,
                      struct mrn_string expected) {
    char shown[2][TEXT_BYTES];
    uint32_t at = 0;
    last_place = place;
    if (mrn_equal(actual, expected))
        return;
    snprintf(shown[0], TEXT_BYTES, "%.*s", (int)actual.length_bytes, mrn_text_unchecked(actual));
    snprintf(shown[1], TEXT_BYTES, "%.*s", (int)expected.length_bytes,
             mrn_text_unchecked(expected));
    tell(place, what);
    tell_text(" is ", shown[0]);
    tell_text(", expected ", shown[1]);
    while (at < actual.length_bytes && at < expected.length_bytes &&
           actual.data[at] == expected.data[at])
        at++;
    if (strlen(shown[0]) < actual.length_bytes || strlen(shown[1]) < expected.length_bytes)
        printf(" (%u and %u bytes, which first differ at offset %u)", actual.length_bytes,
               expected.length_bytes, at);
    end();
}

void mrn_test_near(const char *place, const char *what, double actual, double expected,
                   double tolerance) {
    last_place = place;
    if (actual == expected || (__builtin_isnan(actual) && __builtin_isnan(expected)) ||
        (actual - expected <= tolerance && expected - actual <= tolerance))
        return;
    tell(place, what);
    printf(" is %.17g, expected %.17g", actual, expected);
    if (tolerance > 0)
        printf(" within %g", tolerance);
    end();
}

/* Any that 64 bits hold, with a sign or without. */
static void tell_number(const char *before, mrn_test_number number) {
    printf("%s%s%llu", before, number < 0 ? "-" : "",
           (unsigned long long)(number < 0 ? -number : number));
}

void mrn_test_numbers(const char *place, const char *what, mrn_test_number actual,
                      mrn_test_number expected) {
    last_place = place;
    if (actual == expected)
        return;
    tell(place, what);
    tell_number(" is ", actual);
    tell_number(", expected ", expected);
    end();
}

void mrn_test_code(const char *place, const char *what, uint32_t actual, uint32_t expected) {
    last_place = place;
    if (actual == expected)
        return;
    tell(place, what);
    printf(" is %s", mrn_code_text(actual));
    if (*mrn_test_message())
        tell_text(" ", mrn_test_message());
    printf(", expected %s", mrn_code_text(expected));
    end();
}

/* ---- calls ---- */

/* A call that cannot be made, or whose time does not come, ends the test. */
static void check_made(const char *place, const char *method, const char *error) {
    if (!error)
        return;
    tell(place, method);
    printf(": %s", error);
    end();
}

/* Until finish_call, a crash is attributed to the method. */
static void begin_call(const char *place, const char *method) {
    last_place = place;
    method_running = method;
}

static void finish_call(const char *place, const char *method, const char *error) {
    method_running = NULL;
    check_made(place, method, error);
}

static const struct schema_method *find(const char *place, const char *method, bool external,
                                        uint32_t *ret_position) {
    const struct schema *schema = app_calls_schema(all_calls);
    check_made(place, method, app_calls_find(all_calls, external, method, ret_position));
    return &(external ? schema->outside : schema->methods)[*ret_position];
}

static void decode(const char *place, const char *method, const struct schema_message *type,
                   struct app_bytes bytes, void *ret_struct) {
    char error[SCHEMA_ERROR_BYTES];
    memset(ret_struct, 0, type->bytes);
    if (bytes.length_bytes > 0 && !schema_decode_spans(type, bytes.bytes, bytes.length_bytes,
                                                       ret_struct, &heap.memory, error))
        check_made(place, method, error);
}

enum mrn_code mrn_test_call(const char *place, const char *method, const void *request,
                            void *response) {
    return mrn_test_await(place, method, mrn_test_begin(place, method, request), response);
}

uint32_t mrn_test_http_status(void) {
    return last_http_status;
}

const char *mrn_test_http_body(void) {
    return last_http_body;
}

const char *mrn_test_message(void) {
    return last_message;
}

void mrn_test_as(const char *place, const char *id, const char *roles) {
    last_place = place;
    check_made(place, "mrn_as", app_calls_as(all_calls, id ? id : "", roles ? roles : ""));
}

void mrn_test_as_claim(const char *place, const char *name, const char *value) {
    last_place = place;
    check_made(place, "mrn_as_claim", app_calls_add_claim(all_calls, name, value));
}

void mrn_test_skip(uint64_t time_us) {
    begin_call(last_place, "running the calls that are due");
    finish_call(last_place, "mrn_time_skip", app_calls_skip(all_calls, time_us));
}

uint64_t mrn_test_begin(const char *place, const char *method, const void *request) {
    uint64_t id = 0;
    uint32_t position;
    struct app_bytes bytes;
    const struct schema_message *type = find(place, method, false, &position)->request;
    begin_call(place, method);
    *last_message = '\0';
    check_made(place, method, app_calls_encode(all_calls, type, request, &heap.memory, &bytes));
    finish_call(place, method, app_calls_begin(all_calls, position, bytes, &id));
    return id;
}

enum mrn_code mrn_test_await(const char *place, const char *method, uint64_t task,
                             void *ret_response) {
    uint32_t position;
    struct app_outcome outcome;
    const struct schema_message *type = find(place, method, false, &position)->response;
    begin_call(place, method);
    check_made(place, method, app_calls_await(all_calls, task, &outcome));
    decode(place, method, type, outcome.response, ret_response);
    snprintf(last_message, sizeof last_message, "%s", outcome.message);
    snprintf(last_http_body, sizeof last_http_body, "%s", outcome.http_body);
    last_http_status = outcome.http_status;
    finish_call(place, method, NULL);
    return outcome.code;
}

int mrn_test_ended(uint64_t task) {
    return app_calls_ended(all_calls, task);
}

void mrn_test_cancel(const char *place, uint64_t task) {
    begin_call(place, "mrn_cancel_call");
    finish_call(place, "mrn_cancel_call", app_calls_cancel(all_calls, task));
}

void mrn_test_answer(const char *place, const char *method, enum mrn_code code, const char *message,
                     const void *response) {
    uint32_t position;
    struct app_outcome answer = {.code = code, .message = message};
    const struct schema_message *type = find(place, method, true, &position)->response;
    begin_call(place, method);
    if (response)
        check_made(place, method,
                   app_calls_encode(all_calls, type, response, &heap.memory, &answer.response));
    app_outside_answer(app_calls_outside(all_calls), position, &answer);
    finish_call(place, method, app_calls_skip(all_calls, 0));
}

uint32_t mrn_test_asked(const char *place, const char *method) {
    uint32_t position;
    (void)find(place, method, true, &position);
    return app_outside_count(app_calls_outside(all_calls), position);
}

void mrn_test_request(const char *place, const char *method, uint32_t number, void *ret_request) {
    uint32_t position;
    const struct app_outside *outside = app_calls_outside(all_calls);
    const struct schema_message *type = find(place, method, true, &position)->request;
    if (number >= app_outside_count(outside, position))
        check_made(place, method, "it was not called that many times");
    decode(place, method, type, app_outside_request(outside, position, number), ret_request);
}

/* ---- versions and rows ---- */

void mrn_test_start_with(const char *place, const char *version) {
    last_place = place;
    check_made(place, "mrn_start_with", app_calls_restart(&all_calls, version));
}

int mrn_test_deploy(const char *place, const char *version, const char *allow, int required) {
    const char *plan = "";
    bool deployed = false;
    last_place = place;
    check_made(place, "mrn_deploy",
               app_calls_deploy(all_calls, version, allow ? allow : "", &deployed, &plan));
    if (required && !deployed) {
        tell(place, "mrn_deploy:\n");
        fputs(plan, stdout);
        end();
    }
    snprintf(last_message, sizeof last_message, "%s", plan);
    return deployed;
}

/* `name` is that of the table's struct. */
static uint32_t find_table(const char *place, const struct schema *schema, const char *name) {
    char dotted[SCHEMA_NAME_BYTES], own[SCHEMA_NAME_BYTES];
    for (uint32_t i = 0; i < schema->table_count; i++) {
        const char *full = schema->tables[i].message->name;
        const char *brief = schema_table_name(schema, &schema->tables[i]);
        snprintf(dotted, sizeof dotted, "%s.%.400s", schema->name, brief);
        schema_snake(brief == full ? full : dotted, own);
        if (!strcmp(own, name))
            return i;
    }
    check_made(place, name, "the schema has no such table");
    return 0;
}

void mrn_test_seed(const char *place, const char *table, const void *row) {
    const struct schema *schema = app_calls_schema(all_calls);
    const uint32_t position = find_table(place, schema, table);
    struct app_bytes bytes;
    last_place = place;
    check_made(
        place, table,
        app_calls_encode(all_calls, schema->tables[position].message, row, &heap.memory, &bytes));
    check_made(place, table, app_calls_seed(all_calls, position, bytes));
}

/* ---- paused calls ---- */

const char *mrn_test_paused(uint64_t task) {
    const char *paused = app_calls_paused(all_calls, task);
    return paused ? ctl_must(strdup(paused)) : NULL;
}

const char *mrn_test_repair_dry_run(void) {
    return ctl_must(strdup(app_calls_dry_run(all_calls)));
}

void mrn_test_repair(const char *place, uint64_t task, const char *method, const void *request) {
    struct app_bytes bytes;
    struct app_repair repair = {.id = task, .request = request ? &bytes : NULL};
    uint32_t position;
    last_place = place;
    if (method)
        repair.at = find(place, method, false, &position);
    if (method && request)
        check_made(place, method,
                   app_calls_encode(all_calls, repair.at->request, request, &heap.memory, &bytes));
    check_made(place, "mrn_repair", app_calls_repair(all_calls, &repair));
}
