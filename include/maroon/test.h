/* test: tests of an application with a schema. They are in files NAME_test.c beside it, and
 * `maroonctl app test` runs them (docs/how-to/test.md).
 *
 *     MRN_TEST(numbers_grow) {
 *         struct counter_number request = {.name = "a", .value = 2}, response;
 *         mrn_call_ok(counter_add, &request, &response);
 *         mrn_check_equal(response.value, 2);
 *     }
 *
 * Each test begins with empty tables, in a process of its own. Ids, random numbers and the time
 * are the same in every run. The time starts on 1 January 2026 and advances with mrn_time_skip.
 * A failed check prints its location and values, and ends the test.
 *
 * Threads: one. The functions of app.h and of tables work only inside methods; a test uses only
 * this header and the macros of maroon/values.h, such as mrn_append and mrn_format. */
#ifndef MAROON_TEST_H
#define MAROON_TEST_H

#include <stdint.h>

#include <maroon/code.h>
#include <maroon/values.h>

/* A test runs outside any call, so there is none to stop. */
#define mrn_text mrn_text_unchecked

#define MRN_TEST(name_)                                                                      \
    static void test_##name_(void);                                                          \
    static struct mrn_test mrn_case_##name_ = {#name_, __FILE__, __LINE__, test_##name_, 0}; \
    __attribute__((constructor)) static void mrn_add_case_##name_(void) {                    \
        mrn_test_add(&mrn_case_##name_);                                                     \
    }                                                                                        \
    static void test_##name_(void)

/* mrn_call(shop_buy, &request, &response): calls a method, as one transaction, and returns its code.
 * The response is zeros unless that is MRN_CODE_OK. For a durable method: mrn_begin, then mrn_await. */
#define mrn_call(method, ...) \
    ((void)sizeof(method(__VA_ARGS__)), mrn_test_call(MRN_TEST_PLACE, #method, __VA_ARGS__))

/* The same, and a check that the code is MRN_CODE_OK. */
#define mrn_call_ok(method, ...) mrn_check_code(mrn_call(method, __VA_ARGS__), MRN_CODE_OK)

/* The error message of the last call; "" with MRN_CODE_OK. */
#define mrn_message() mrn_test_message()

/* What the last call gave to mrn_fail_http; otherwise 0 and "". */
#define mrn_http_status() mrn_test_http_status()
#define mrn_http_body() mrn_test_http_body()

/* Advances the time, and runs the timers and scheduled methods that become due, in order. For
 * example: mrn_time_skip(60 * MRN_SECOND) */
#define mrn_time_skip(time_us) mrn_test_skip(time_us)

/* ---- the caller: a test starts as an anonymous one, and access rules apply as on a node ---- */

/* mrn_as("acme:ann", "staff, operator"): makes the following calls as this caller, without claims. Commas
 * separate the roles. mrn_as("", "") is anonymous. */
#define mrn_as(id, roles) mrn_test_as(MRN_TEST_PLACE, id, roles)

/* mrn_as_claim("org_id", "7"): adds a claim to the caller that mrn_as has set. */
#define mrn_as_claim(name, value) mrn_test_as_claim(MRN_TEST_PLACE, name, value)

/* ---- durable calls ---- */

/* uint64_t task = mrn_begin(shop_checkout, &request): calls a durable method, which runs until it waits or
 * ends. Returns its id. */
#define mrn_begin(method, ...)                  \
    ((void)sizeof(method##_begin(__VA_ARGS__)), \
     mrn_test_begin(MRN_TEST_PLACE, #method, __VA_ARGS__))

/* mrn_await(shop_checkout, task, &response): advances the time until the call finishes. Returns its
 * code and response, like mrn_call. */
#define mrn_await(method, task, ret_response)                             \
    ((void)sizeof(method((struct mrn_task *)0, (void *)0, ret_response)), \
     mrn_test_await(MRN_TEST_PLACE, #method, task, ret_response))

/* Whether the call is still waiting. Does not advance the time. */
#define mrn_waits(task) (!mrn_test_ended(task))

/* Returns the error that has paused the call or a child that it waits for, or NULL. mrn_await fails the
 * test with this text. Here and in the repairs, the task 0 stands for all calls. */
#define mrn_paused(task) mrn_test_paused(task)

/* Repairs those paused calls, or else the call itself, as `maroonctl task repair` does. A call that cannot be
 * repaired fails the test. */
#define mrn_repair(task) mrn_test_repair(MRN_TEST_PLACE, task, (char *)0, (void *)0)

/* Returns what a repair would do with all calls, as the lines of `maroonctl task repair --dry-run`. */
#define mrn_repair_dry_run() mrn_test_repair_dry_run()

/* mrn_repair_at(task, shop_recover, &request): the same with --at. A NULL request keeps the stored one. */
#define mrn_repair_at(task, method, ...)        \
    ((void)sizeof(method##_begin(__VA_ARGS__)), \
     mrn_test_repair(MRN_TEST_PLACE, task, #method, __VA_ARGS__))

/* Cancels a waiting call, as `maroonctl task cancel` does. */
#define mrn_cancel_call(task) mrn_test_cancel(MRN_TEST_PLACE, task)

/* ---- rows and versions: these need the module, so they fail with --native ---- */

/* mrn_seed(shop_item, &item): stores a row, or replaces the one with its key, or the configuration. */
#define mrn_seed(table, ...)                             \
    ((void)sizeof(*(const struct table *){__VA_ARGS__}), \
     mrn_test_seed(MRN_TEST_PLACE, #table, __VA_ARGS__))

/* A version is a path relative to the project: a module, a folder with the files that differ from the
 * project's, or "." for the project itself. This starts the test again in that version. */
#define mrn_start_with(version) mrn_test_start_with(MRN_TEST_PLACE, version)

/* Deploys a version as `maroonctl app deploy` does. A refusal fails the test. */
#define mrn_deploy(version) ((void)mrn_test_deploy(MRN_TEST_PLACE, version, "", 1))

/* The same with a list as for --allow. Returns whether it was deployed; mrn_message() has the plan. */
#define mrn_try_deploy(version, allow) mrn_test_deploy(MRN_TEST_PLACE, version, allow, 0)

/* ---- external services: a mock does not respond until the test sets its response ---- */

/* mrn_answer(payments_pay, &receipt): sets the response, also for requests that are already waiting. */
#define mrn_answer(method, ...)                                                    \
    ((void)sizeof(method((struct mrn_task *)0, (void *)0, (void *)(__VA_ARGS__))), \
     mrn_test_answer(MRN_TEST_PLACE, #method, MRN_CODE_OK, "", __VA_ARGS__))

/* mrn_refuse(payments_pay, MRN_CODE_FAILED_PRECONDITION, "card refused") */
#define mrn_refuse(method, code, message) \
    mrn_test_answer(MRN_TEST_PLACE, #method, code, message, (void *)0)

/* How often the external method was called. Retries count once. */
#define mrn_asked(method) mrn_test_asked(MRN_TEST_PLACE, #method)

/* mrn_request(payments_pay, 0, &charge): copies the first request; 1 is the second. */
#define mrn_request(method, number, ret_request)                    \
    ((void)sizeof(method##_ask((struct mrn_task *)0, ret_request)), \
     mrn_test_request(MRN_TEST_PLACE, #method, number, ret_request))

/* ---- checks ---- */

#define mrn_check(condition) mrn_test_check(MRN_TEST_PLACE, #condition, (condition) ? 1 : 0)

/* Compares integers, floating-point numbers, strings or bytes. A struct mrn_string or mrn_bytes may be
 * compared with a C string. A NaN equals a NaN here. */
/* clang-format off */
#define mrn_check_equal(actual, expected) \
    _Generic((actual), char *: mrn_test_strings, const char *: mrn_test_strings, \
             struct mrn_string: mrn_test_strings, struct mrn_bytes: mrn_test_strings, \
             float: mrn_test_floats, double: mrn_test_doubles, default: mrn_test_numbers)( \
        MRN_TEST_PLACE, #actual, MRN_TEST_VALUE(actual, actual), MRN_TEST_VALUE(actual, expected))
/* clang-format on */

/* Checks that two floating-point numbers differ by at most `tolerance`. */
#define mrn_check_near(actual, expected, tolerance) \
    mrn_test_near(MRN_TEST_PLACE, #actual, actual, expected, tolerance)

/* Compares result codes. A failure shows their names and the message of the last call. */
#define mrn_check_code(actual, expected) mrn_test_code(MRN_TEST_PLACE, #actual, actual, expected)

/* ---- internals, implemented by `maroonctl app test` ---- */

struct mrn_test {
    const char *name, *file;
    uint32_t line;
    void (*run)(void);
    struct mrn_test *next; /* the runner's */
};

#define MRN_TEST_PLACE __FILE__ ":" MRN_TEST_TEXT(__LINE__)
#define MRN_TEST_TEXT(line) MRN_TEST_TEXT_OF(line)
#define MRN_TEST_TEXT_OF(line) #line

__extension__ typedef __int128 mrn_test_number; /* any integer, signed or not */

void mrn_test_add(struct mrn_test *test);
enum mrn_code mrn_test_call(const char *place, const char *method, const void *request,
                            void *response);
const char *mrn_test_message(void);
uint32_t mrn_test_http_status(void);
const char *mrn_test_http_body(void);
void mrn_test_as(const char *place, const char *id, const char *roles);
void mrn_test_as_claim(const char *place, const char *name, const char *value);
void mrn_test_skip(uint64_t time_us);
uint64_t mrn_test_begin(const char *place, const char *method, const void *request);
enum mrn_code mrn_test_await(const char *place, const char *method, uint64_t task,
                             void *ret_response);
int mrn_test_ended(uint64_t task);
void mrn_test_cancel(const char *place, uint64_t task);
void mrn_test_answer(const char *place, const char *method, enum mrn_code code, const char *message,
                     const void *response);
uint32_t mrn_test_asked(const char *place, const char *method);
void mrn_test_request(const char *place, const char *method, uint32_t number, void *ret_request);
const char *mrn_test_paused(uint64_t task);
const char *mrn_test_repair_dry_run(void);
void mrn_test_repair(const char *place, uint64_t task, const char *method, const void *request);
void mrn_test_seed(const char *place, const char *table, const void *row);
void mrn_test_start_with(const char *place, const char *version);
int mrn_test_deploy(const char *place, const char *version, const char *allow, int required);
void mrn_test_check(const char *place, const char *condition, int holds);
void mrn_test_texts(const char *place, const char *what, const char *actual, const char *expected);
void mrn_test_numbers(const char *place, const char *what, mrn_test_number actual,
                      mrn_test_number expected);
void mrn_test_code(const char *place, const char *what, uint32_t actual, uint32_t expected);
void mrn_test_strings(const char *place, const char *what, struct mrn_string actual,
                      struct mrn_string expected);
void mrn_test_near(const char *place, const char *what, double actual, double expected,
                   double tolerance);

static inline void mrn_test_doubles(const char *place, const char *what, double actual,
                                    double expected) {
    mrn_test_near(place, what, actual, expected, 0);
}

static inline void mrn_test_floats(const char *place, const char *what, double actual,
                                   double expected) {
    mrn_test_near(place, what, actual, (float)expected, 0);
}

static inline mrn_test_number mrn_test_integer(mrn_test_number number) {
    return number;
}

static inline double mrn_test_double(double number) {
    return number;
}

/* clang-format off */
#define MRN_TEST_VALUE(actual, value) \
    _Generic((actual), float: mrn_test_double, double: mrn_test_double, default: \
        _Generic((value), char *: mrn_view_text, const char *: mrn_view_text, \
                 struct mrn_string: mrn_view_string, struct mrn_bytes: mrn_view_bytes, \
                 default: mrn_test_integer))(value)
/* clang-format on */

/* A test's memory lasts until its process exits. */
static inline void *mrn_test_alloc(uint64_t length_bytes) {
    void *memory = __builtin_calloc(length_bytes + 1, 1);
    if (memory == NULL)
        __builtin_abort();
    return memory;
}
#undef MRN_ALLOCATOR
#define MRN_ALLOCATOR mrn_test_alloc

#endif
