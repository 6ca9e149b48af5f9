/* The outcome table of external calls: the class of every kind of response, and what follows from
 * each class for a call that is in doubt and for one that is not.
 *
 * The codes of bare statuses are those that the Connect protocol prescribes for clients. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "gateway/outside/outcome.h"
#include "proto/refusals.h"
#include <maroon/code.h>
#include <maroon/error.h>

#define JSON "application/json"
#define PROTO "application/proto"
#define CODED(status_, code) .status = (status_), .type = JSON, .body = "{\"code\":\"" code "\"}"
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static const struct policy defaults = {.attempts = 3,
                                       .pause_ms = 500,
                                       .pause_max_ms = 60000,
                                       .retry_for_s = 100,
                                       .on_unusable = POLICY_UNUSABLE_HOLD};

static struct outcome_verdict verdict_with(struct outcome_reply reply,
                                           const struct policy *policy) {
    struct outcome_verdict v;
    reply.body = reply.body ? reply.body : "";
    reply.body_bytes = strlen(reply.body);
    reply.text = "broken";
    reply.wanted_type = reply.wanted_type ? reply.wanted_type : JSON;
    outcome_classify(&reply, policy, &v);
    return v;
}

static struct outcome_verdict verdict_of(struct outcome_reply reply) {
    return verdict_with(reply, &defaults);
}

struct row {
    struct outcome_reply reply;
    enum outcome_class class;
    uint32_t code;
};

static void check_rows(const struct row *rows, size_t count, const struct policy *policy) {
    for (size_t i = 0; i < count; i++) {
        struct outcome_verdict v = verdict_with(rows[i].reply, policy);
        if (v.class != rows[i].class || v.code != rows[i].code)
            fail_msg("row %zu, status %ld: class %d, code %s", i, rows[i].reply.status, v.class,
                     mrn_code_text(v.code));
    }
}

/* ---- REST ---- */

#define REST(status_, type_, body_) \
    .rest = true, .status = (status_), .type = (type_), .body = (body_)

static void test_rest_classes(void **state) {
    (void)state;
    static const struct row rows[] = {
        {{REST(200, "application/vnd.api+json; ext=a", "{}")}, OUTCOME_SUCCESS, MRN_CODE_OK},
        {{REST(200, "text/html", " \n")}, OUTCOME_SUCCESS, MRN_CODE_OK},
        {{REST(200, "text/plain", "OK")}, OUTCOME_UNUSABLE, MRN_CODE_INTERNAL},
        {{REST(400, JSON, "{\"code\":\"canceled\"}")},
         OUTCOME_TURNED_AWAY,
         MRN_CODE_INVALID_ARGUMENT},
        {{REST(400, JSON, "{}"), .replayed = "true"}, OUTCOME_REFUSED, MRN_CODE_INVALID_ARGUMENT},
        {{REST(500, JSON, "{}"), .replayed = "true"}, OUTCOME_UNKNOWN, MRN_CODE_UNAVAILABLE},
        {{REST(200, "text/plain", "OK"), .unread = true, .ended_by_close = true},
         OUTCOME_SUCCESS,
         MRN_CODE_OK},
        {{REST(201, JSON, "{"), .unread = true, .error = MRN_ERR_TOO_LARGE},
         OUTCOME_SUCCESS,
         MRN_CODE_OK},
        {{REST(500, "text/plain", "OK"), .unread = true}, OUTCOME_UNKNOWN, MRN_CODE_UNAVAILABLE},
        {{REST(402, JSON, "{}")}, OUTCOME_REFUSED, MRN_CODE_FAILED_PRECONDITION},
        {{REST(422, "application/problem+json", "[]")},
         OUTCOME_TURNED_AWAY,
         MRN_CODE_INVALID_ARGUMENT},
        {{REST(402, JSON, "{")}, OUTCOME_TURNED_AWAY, MRN_CODE_FAILED_PRECONDITION},
        {{REST(402, "text/html", "{}")}, OUTCOME_TURNED_AWAY, MRN_CODE_FAILED_PRECONDITION},
        {{REST(402, JSON, "{}"), .keyless = true},
         OUTCOME_TURNED_AWAY,
         MRN_CODE_FAILED_PRECONDITION},
        {{CODED(404, "not_found"), .keyless = true}, OUTCOME_TURNED_AWAY, MRN_CODE_NOT_FOUND},
        {{CODED(409, "aborted"), .outcome = "refused", .keyless = true},
         OUTCOME_TURNED_AWAY,
         MRN_CODE_ABORTED},
        {{REST(402, JSON, "{}"), .outcome = "none"},
         OUTCOME_TURNED_AWAY,
         MRN_CODE_FAILED_PRECONDITION},
        {{REST(404, JSON, "{\"code\":\"not_found\"}")}, OUTCOME_TURNED_AWAY, MRN_CODE_NOT_FOUND},
        {{REST(409, JSON, "{}")}, OUTCOME_TURNED_AWAY, MRN_CODE_ABORTED},
        {{REST(409, JSON, "{\"code\":\"already_exists\"}"), .outcome = "refused"},
         OUTCOME_REFUSED,
         MRN_CODE_ALREADY_EXISTS},
        {{REST(403, JSON, "{}")}, OUTCOME_TURNED_AWAY, MRN_CODE_PERMISSION_DENIED},
        {{REST(500, JSON, "{\"code\":\"failed_precondition\"}")},
         OUTCOME_UNKNOWN,
         MRN_CODE_UNAVAILABLE},
        {{REST(400, "application/problem+json", "{"), .error = MRN_ERR_TOO_LARGE},
         OUTCOME_UNKNOWN,
         MRN_CODE_UNAVAILABLE},
    };
    check_rows(rows, COUNT(rows), &defaults);
}

/* Like any attempt that has not started, it is retried, and leaves an earlier doubt as it is. */
static void test_wrong_partition(void **state) {
    (void)state;
    static const struct row rows[] = {
        {{CODED(421, "unimplemented"), .outcome = "none", .transaction = "7"},
         OUTCOME_NOT_STARTED,
         MRN_CODE_UNAVAILABLE},
        {{REST(421, JSON, "{}"), .outcome = "none"}, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE}};
    struct policy declares = defaults;
    declares.statuses[421 - POLICY_STATUS_FIRST] = 1 + MRN_CODE_NOT_FOUND;
    check_rows(rows, COUNT(rows), &defaults);
    check_rows(rows, COUNT(rows), &declares);
    assert_int_equal(verdict_of((struct outcome_reply){.status = 421}).class, OUTCOME_TURNED_AWAY);
}

/* A proxy may have sent the request twice, and returned the second response. */
static void test_a_partition_that_is_busy_leaves_the_call_in_doubt(void **state) {
    (void)state;
    struct outcome_reply replies[] = {
        {CODED(421, "unimplemented"), .outcome = "none"},
        {CODED(429, "resource_exhausted"), .outcome = "none"},
        {CODED(503, "unavailable"), .outcome = "none", .retry_after = "1"}};
    for (size_t n = 0; n < 2 * COUNT(replies); n++) {
        const bool partition = replies[n / 2].partition = n % 2;
        const struct outcome_verdict v = verdict_of(replies[n / 2]);
        struct outcome_call call = {.attempts = defaults.attempts};
        const enum outcome_action action = outcome_conclude(&call, &defaults, &v).action;
        assert_int_equal(v.class, OUTCOME_NOT_STARTED);
        assert_int_equal(outcome_to_wire(&call, action, &v),
                         partition ? OUTCOME_WIRE_UNKNOWN : OUTCOME_WIRE_NOT_DONE);
    }
    const struct outcome_reply unreachable = {.error = MRN_ERR_UNAVAILABLE, .partition = true};
    assert_false(verdict_of(unreachable).may_be_resent);
}

static void test_unknowable_outcomes_are_held(void **state) {
    (void)state;
    static const char *const bodies[] = {
        "{\"code\":\"failed_precondition\",\"message\":\"" REFUSAL_KEY_REUSED "\"}",
        "{\"code\":\"failed_precondition\",\"message\":\"" REFUSAL_KEY_FORGOTTEN "\"}"};
    struct policy declares = defaults;
    declares.statuses[400 - POLICY_STATUS_FIRST] = 1 + MRN_CODE_INVALID_ARGUMENT;
    for (unsigned n = 0; n < 16; n++) {
        const struct outcome_reply reply = {.status = 400,
                                            .type = JSON,
                                            .body = bodies[n & 1],
                                            .outcome = n & 2 ? "refused" : "none",
                                            .rest = n & 4};
        const struct outcome_verdict v = verdict_with(reply, &declares);
        struct outcome_call call = {.attempts = 1, .in_doubt = n & 8};
        assert_int_equal(outcome_conclude(&call, &declares, &v).action, OUTCOME_HOLD_UNKNOWABLE);
    }
}

static void test_rest_messages(void **state) {
    (void)state;
    static const struct {
        const char *path, *type, *body, *message;
    } rows[] = {
        {"", JSON, "{\"error\":{\"code\":\"c\",\"message\":\"m\"}}", "m"},
        {"error.code", JSON, "{\"error\":{\"code\":\"c\",\"message\":\"m\"}}", "c"},
        {"error.code", JSON, "{\"error\":{\"code\":null,\"message\":\"m\"}}", "m"},
        {"a.1.0", JSON, "{\"a\":[1,{\"0\":\"m\"}]}", "m"},
        {"", "application/problem+json", "{\"title\":\"t\",\"detail\":\"m\"}", "m"},
        {"", "application/problem+json", "{\"title\":\"t\",\"detail\":\"\"}", "t"},
        {"", JSON, "{\"error\":\"Bad Request\",\"message\":\"m\"}", "m"},
        {"", JSON, "{\"error\":\"e\",\"error_description\":\"m\"}", "m"},
        {"", JSON, "{\"error\":\"two\\nlines\"}", "two?lines"},
        {"", JSON, "{\"errors\":[{\"detail\":\"m\"}]}", "m"},
        {"", JSON, "{\"message\":7}", "HTTP status 400"},
        {"", "text/plain; charset=utf-8", "m\r\nmore", "HTTP status 400: m"},
        {"", "text/html", "<p>", "HTTP status 400"},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct policy policy = defaults;
        snprintf(policy.error_message, sizeof policy.error_message, "%s", rows[i].path);
        struct outcome_verdict v =
            verdict_with((struct outcome_reply){REST(400, rows[i].type, rows[i].body)}, &policy);
        assert_string_equal(v.message, rows[i].message);
    }
}

/* ---- classes ---- */

static void test_incomplete_responses(void **state) {
    (void)state;
    static const struct row rows[] = {
        {{.error = MRN_ERR_UNAVAILABLE}, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE},
        {{.error = MRN_ERR_TIMEOUT}, OUTCOME_UNKNOWN, MRN_CODE_DEADLINE_EXCEEDED},
        {{.error = MRN_ERR_UNKNOWN_OUTCOME}, OUTCOME_UNKNOWN, MRN_CODE_UNAVAILABLE},
        {{.error = MRN_ERR_UNKNOWN_OUTCOME, .status = 200}, OUTCOME_UNKNOWN, MRN_CODE_UNAVAILABLE},
        {{.error = MRN_ERR_UNKNOWN_OUTCOME, CODED(400, "not_found"), .outcome = "refused"},
         OUTCOME_UNKNOWN,
         MRN_CODE_UNAVAILABLE},
        {{.status = 200, .ended_by_close = true}, OUTCOME_UNKNOWN, MRN_CODE_UNAVAILABLE},
        {{.status = 200, .type = JSON, .body = "{\"a\":", .ended_by_close = true},
         OUTCOME_UNKNOWN,
         MRN_CODE_UNAVAILABLE},
        {{.status = 200,
          .type = PROTO,
          .wanted_type = PROTO,
          .body = "\x10\x01",
          .ended_by_close = true},
         OUTCOME_UNKNOWN,
         MRN_CODE_UNAVAILABLE},
        {{.status = 404, .body = "<html>", .ended_by_close = true},
         OUTCOME_UNKNOWN,
         MRN_CODE_UNAVAILABLE},
        {{.status = 200,
          .type = JSON,
          .body = "{\"a\":18446744073709551615}",
          .ended_by_close = true},
         OUTCOME_SUCCESS,
         MRN_CODE_OK},
        {{CODED(400, "aborted"), .ended_by_close = true}, OUTCOME_TURNED_AWAY, MRN_CODE_ABORTED},
        /* Too long to read. */
        {{.error = MRN_ERR_TOO_LARGE, .status = 201, .type = JSON},
         OUTCOME_UNUSABLE,
         MRN_CODE_RESOURCE_EXHAUSTED},
        {{.error = MRN_ERR_TOO_LARGE, .status = 404, .type = "text/html"},
         OUTCOME_TURNED_AWAY,
         MRN_CODE_UNIMPLEMENTED},
        {{.error = MRN_ERR_TOO_LARGE, .status = 404, .type = JSON},
         OUTCOME_UNKNOWN,
         MRN_CODE_UNAVAILABLE},
    };
    check_rows(rows, COUNT(rows), &defaults);
}

static void test_explicit_outcomes(void **state) {
    (void)state;
    struct policy policy = defaults;
    policy.statuses[4] = 1 + MRN_CODE_OK;
    policy.statuses[9] = 1 + MRN_CODE_ALREADY_EXISTS;
    policy.statuses[29] = 1 + MRN_CODE_RESOURCE_EXHAUSTED;
    static const struct row rows[] = {
        {{CODED(503, "unavailable"), .outcome = "refused"}, OUTCOME_REFUSED, MRN_CODE_UNAVAILABLE},
        {{CODED(500, "internal"), .outcome = "Refused"}, OUTCOME_REFUSED, MRN_CODE_INTERNAL},
        {{CODED(499, "canceled"), .outcome = "refused"}, OUTCOME_REFUSED, MRN_CODE_CANCELED},
        {{.status = 500, .outcome = "refused"}, OUTCOME_REFUSED, MRN_CODE_UNKNOWN},
        {{.status = 200, .outcome = "refused"}, OUTCOME_SUCCESS, MRN_CODE_OK},
        {{.status = 404, .type = "text/html", .body = "<html>"}, OUTCOME_SUCCESS, MRN_CODE_OK},
        {{CODED(409, "unknown"), .retry_after = "1"}, OUTCOME_REFUSED, MRN_CODE_ALREADY_EXISTS},
        {{.status = 429}, OUTCOME_REFUSED, MRN_CODE_RESOURCE_EXHAUSTED},
        {{CODED(400, "invalid_argument"), .outcome = "none"},
         OUTCOME_TURNED_AWAY,
         MRN_CODE_INVALID_ARGUMENT},
        {{CODED(500, "data_loss"), .outcome = "none"}, OUTCOME_UNKNOWN, MRN_CODE_DATA_LOSS},
    };
    check_rows(rows, COUNT(rows), &policy);
    assert_false(verdict_with(rows[5].reply, &policy).has_body);
}

static void test_successes(void **state) {
    (void)state;
    static const struct row rows[] = {
        {{.status = 200, .type = JSON ";charset=utf-8", .encoding = "identity", .body = "{}"},
         OUTCOME_SUCCESS,
         MRN_CODE_OK},
        {{.status = 204}, OUTCOME_SUCCESS, MRN_CODE_OK},
        {{.status = 202, .type = "text/plain"}, OUTCOME_SUCCESS, MRN_CODE_OK},
        {{.status = 200, .type = "text/html", .body = "ok"}, OUTCOME_UNUSABLE, MRN_CODE_INTERNAL},
        {{.status = 200, .type = JSON "p", .body = "{}"}, OUTCOME_UNUSABLE, MRN_CODE_INTERNAL},
        {{.status = 200, .body = "{}"}, OUTCOME_UNUSABLE, MRN_CODE_INTERNAL},
        {{.status = 200, .type = JSON, .wanted_type = PROTO, .body = "{}"},
         OUTCOME_UNUSABLE,
         MRN_CODE_INTERNAL},
        {{.status = 200, .type = JSON, .encoding = "gzip", .body = "x"},
         OUTCOME_UNUSABLE,
         MRN_CODE_INTERNAL},
    };
    check_rows(rows, COUNT(rows), &defaults);
    assert_true(verdict_of(rows[0].reply).has_body && !verdict_of(rows[2].reply).has_body);
}

static bool is_in(long status, const long *list) {
    while (*list && *list != status)
        list++;
    return *list != 0;
}

static void test_every_bare_status(void **state) {
    (void)state;
    static const long not_started[] = {408, 425, 429, 0}, away[] = {301, 307, 308, 501, 505, 0};
    for (long status = 200; status <= 599; status++) {
        enum outcome_class wanted = status < 300                 ? OUTCOME_SUCCESS
                                    : is_in(status, not_started) ? OUTCOME_NOT_STARTED
                                    : is_in(status, away) || (status / 100 == 4 && status != 499)
                                        ? OUTCOME_TURNED_AWAY
                                        : OUTCOME_UNKNOWN;
        struct outcome_verdict v = verdict_of((struct outcome_reply){.status = status});
        if (v.class != wanted || (v.code == MRN_CODE_OK) != (status < 300))
            fail_msg("%ld: class %d, code %u", status, v.class, v.code);
        assert_true(status < 300 || strstr(v.message, "HTTP status"));
    }
    static const struct row rows[] = {
        {{.status = 400}, OUTCOME_TURNED_AWAY, MRN_CODE_INTERNAL},
        {{.status = 401}, OUTCOME_TURNED_AWAY, MRN_CODE_UNAUTHENTICATED},
        {{.status = 403, .type = PROTO, .body = "{\"code\":\"aborted\"}"},
         OUTCOME_TURNED_AWAY,
         MRN_CODE_PERMISSION_DENIED},
        {{.status = 404}, OUTCOME_TURNED_AWAY, MRN_CODE_UNIMPLEMENTED},
        {{.status = 409}, OUTCOME_TURNED_AWAY, MRN_CODE_UNKNOWN},
        {{.status = 409, .retry_after = "1"}, OUTCOME_UNKNOWN, MRN_CODE_UNKNOWN},
        {{.status = 408}, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE},
        {{.status = 503, .retry_after = "1"}, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE},
        {{.status = 503, .retry_after = "1", .transaction = "7"},
         OUTCOME_UNKNOWN,
         MRN_CODE_UNAVAILABLE},
        {{.status = 500, .retry_after = "1"}, OUTCOME_UNKNOWN, MRN_CODE_UNKNOWN},
    };
    check_rows(rows, COUNT(rows), &defaults);
}

static void test_every_code(void **state) {
    (void)state;
    static const struct row rows[] = {
        {{CODED(499, "canceled")}, OUTCOME_UNKNOWN, MRN_CODE_CANCELED},
        {{CODED(500, "unknown")}, OUTCOME_UNKNOWN, MRN_CODE_UNKNOWN},
        {{CODED(400, "invalid_argument")}, OUTCOME_TURNED_AWAY, MRN_CODE_INVALID_ARGUMENT},
        {{CODED(504, "deadline_exceeded")}, OUTCOME_UNKNOWN, MRN_CODE_DEADLINE_EXCEEDED},
        {{CODED(404, "not_found")}, OUTCOME_REFUSED, MRN_CODE_NOT_FOUND},
        {{CODED(409, "already_exists")}, OUTCOME_TURNED_AWAY, MRN_CODE_ALREADY_EXISTS},
        {{CODED(403, "permission_denied")}, OUTCOME_TURNED_AWAY, MRN_CODE_PERMISSION_DENIED},
        {{CODED(429, "resource_exhausted")}, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE},
        {{CODED(400, "failed_precondition")}, OUTCOME_REFUSED, MRN_CODE_FAILED_PRECONDITION},
        {{CODED(409, "aborted")}, OUTCOME_TURNED_AWAY, MRN_CODE_ABORTED},
        {{CODED(400, "out_of_range")}, OUTCOME_TURNED_AWAY, MRN_CODE_OUT_OF_RANGE},
        {{CODED(501, "unimplemented")}, OUTCOME_TURNED_AWAY, MRN_CODE_UNIMPLEMENTED},
        {{CODED(500, "internal")}, OUTCOME_UNKNOWN, MRN_CODE_INTERNAL},
        {{CODED(503, "unavailable")}, OUTCOME_UNKNOWN, MRN_CODE_UNAVAILABLE},
        {{CODED(500, "data_loss")}, OUTCOME_UNKNOWN, MRN_CODE_DATA_LOSS},
        {{CODED(401, "unauthenticated")}, OUTCOME_TURNED_AWAY, MRN_CODE_UNAUTHENTICATED},
        /* The statuses of older Connect servers, and codes that contradict their status. */
        {{CODED(412, "failed_precondition")}, OUTCOME_REFUSED, MRN_CODE_FAILED_PRECONDITION},
        {{CODED(408, "deadline_exceeded")}, OUTCOME_UNKNOWN, MRN_CODE_DEADLINE_EXCEEDED},
        {{CODED(400, "internal")}, OUTCOME_UNKNOWN, MRN_CODE_INTERNAL},
        {{CODED(503, "unknown"), .retry_after = "1"}, OUTCOME_UNKNOWN, MRN_CODE_UNKNOWN},
        {{CODED(400, "ok")}, OUTCOME_TURNED_AWAY, MRN_CODE_INTERNAL},
        {{CODED(400, "card_declined")}, OUTCOME_TURNED_AWAY, MRN_CODE_INTERNAL},
    };
    check_rows(rows, COUNT(rows), &defaults);
    struct outcome_verdict v = verdict_of((struct outcome_reply){
        .status = 400,
        .type = JSON "; charset=utf-8",
        .body = "{\"code\":\"failed_precondition\",\"message\":\"no \\u20ac\\u001b\"}"});
    assert_string_equal(v.message, "no \xe2\x82\xac?");
}

/* ---- pauses ---- */

static void test_retryable_statuses(void **state) {
    (void)state;
    struct policy policy = defaults;
    policy.statuses[503 - POLICY_STATUS_FIRST] = POLICY_NOT_STARTED;
    const struct row rows[] = {
        {{REST(403, JSON, "{}"), .retry_after = "1"}, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE},
        {{REST(400, JSON, "{}"), .retry_after = "1"}, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE},
        {{REST(403, JSON, "{}"), .remaining = "0"}, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE},
        {{REST(403, JSON, "{}"), .remaining = "7"},
         OUTCOME_TURNED_AWAY,
         MRN_CODE_PERMISSION_DENIED},
        {{REST(404, JSON, "{}"), .remaining = "0"}, OUTCOME_TURNED_AWAY, MRN_CODE_NOT_FOUND},
        {{.status = 503}, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE},
        {{.status = 503, .transaction = "7"}, OUTCOME_UNKNOWN, MRN_CODE_UNAVAILABLE},
        {{.status = 529}, OUTCOME_UNKNOWN, MRN_CODE_UNKNOWN},
    };
    check_rows(rows, COUNT(rows), &policy);
    struct outcome_reply limited = {
        .status = 403, .remaining = "0", .reset = "1060", .now_s = 1000};
    assert_int_equal(verdict_of(limited).retry_after_ms, 60000);
    limited.remaining = "1";
    assert_int_equal(verdict_of(limited).retry_after_ms, 0);
}

static void test_retry_after(void **state) {
    (void)state;
    static const struct {
        const char *retry_after, *date;
        uint64_t ms;
    } rows[] = {{"7", NULL, 7000},
                {"99999999999999999999999", NULL, 3600000},
                {"Sun, 09 Sep 2001 01:47:00 GMT", NULL, 20000},
                {"Sunday, 09-Sep-01 01:47:00 GMT", NULL, 20000},
                {"Sun Sep  9 01:47:00 2001", NULL, 20000},
                {"Sun, 09 Sep 2001 01:46:00 GMT", NULL, 0},
                {"Mon, 10 Sep 2001 00:00:04 GMT", "Mon, 10 Sep 2001 00:00:00 GMT", 4000},
                {"Sun, 09 Sep 2001 01:47:00 GMT", "yesterday", 20000},
                {"Sat, 09 Sep 2051 01:47:00 GMT", NULL, 3600000},
                {"-1", NULL, 0},
                {"soon", NULL, 0}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        const struct outcome_reply reply = {.status = 429,
                                            .retry_after = rows[i].retry_after,
                                            .date = rows[i].date,
                                            .now_s = 1000000000}; /* 2001-09-09 01:46:40 */
        assert_int_equal(verdict_of(reply).retry_after_ms, rows[i].ms);
    }
}

static void test_backoff(void **state) {
    (void)state;
    const struct outcome_verdict none = {0}, later = {.retry_after_ms = 90000};
    assert_int_equal(outcome_pause_ms(&none, 1, &defaults), 500);
    assert_int_equal(outcome_pause_ms(&none, 3, &defaults), 2000);
    assert_int_equal(outcome_pause_ms(&none, 1000, &defaults), 60000);
    assert_int_equal(outcome_pause_ms(&later, 1, &defaults), 90000);
}

/* ---- what follows ---- */

static enum outcome_action after(struct outcome_call call, enum outcome_class class) {
    return outcome_after_attempt(&call, &defaults, class);
}

static void test_every_cell(void **state) {
    (void)state;
    static const struct {
        enum outcome_class class;
        enum outcome_action first, last, first_in_doubt, last_in_doubt, first_read, last_read;
    } rows[] = {
        {OUTCOME_UNKNOWN, OUTCOME_SEND, OUTCOME_RETURN, OUTCOME_SEND, OUTCOME_RETURN, OUTCOME_SEND,
         OUTCOME_DELIVER},
        {OUTCOME_SUCCESS, OUTCOME_DELIVER, OUTCOME_DELIVER, OUTCOME_DELIVER, OUTCOME_DELIVER,
         OUTCOME_DELIVER, OUTCOME_DELIVER},
        {OUTCOME_REFUSED, OUTCOME_DELIVER, OUTCOME_DELIVER, OUTCOME_DELIVER, OUTCOME_DELIVER,
         OUTCOME_DELIVER, OUTCOME_DELIVER},
        {OUTCOME_UNUSABLE, OUTCOME_HOLD_UNUSABLE, OUTCOME_HOLD_UNUSABLE, OUTCOME_HOLD_UNUSABLE,
         OUTCOME_HOLD_UNUSABLE, OUTCOME_SEND, OUTCOME_DELIVER},
        {OUTCOME_NOT_STARTED, OUTCOME_SEND, OUTCOME_FAIL_IF_UNSENT, OUTCOME_SEND, OUTCOME_RETURN,
         OUTCOME_SEND, OUTCOME_DELIVER},
        {OUTCOME_TURNED_AWAY, OUTCOME_FAIL_IF_UNSENT, OUTCOME_FAIL_IF_UNSENT, OUTCOME_SEND,
         OUTCOME_RETURN, OUTCOME_DELIVER, OUTCOME_DELIVER},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        enum outcome_class class = rows[i].class;
        struct outcome_call first = {.attempts = 1}, last = {.attempts = defaults.attempts};
        assert_int_equal(after(first, class), rows[i].first);
        assert_int_equal(after(last, class), rows[i].last);
        first.in_doubt = last.in_doubt = true;
        assert_int_equal(after(first, class), rows[i].first_in_doubt);
        assert_int_equal(after(last, class), rows[i].last_in_doubt);
        first.reads = last.reads = first.keyless = last.keyless = true;
        first.age_s = last.age_s = defaults.retry_for_s;
        assert_int_equal(outcome_before_attempt(&first, &defaults), OUTCOME_SEND);
        assert_int_equal(after(first, class), rows[i].first_read);
        assert_int_equal(after(last, class), rows[i].last_read);
    }
}

static void test_holds_and_releases(void **state) {
    (void)state;
    enum { HOLD = POLICY_UNUSABLE_HOLD, EMPTY, RETRY };
    static const struct {
        struct outcome_call call;
        uint32_t on_unusable;
        enum outcome_action action;
    } rows[] = {
        {{.age_s = 100, .keyless = true}, HOLD, OUTCOME_SEND},
        {{.in_doubt = true, .age_s = 99}, HOLD, OUTCOME_SEND},
        {{.in_doubt = true, .age_s = 100}, EMPTY, OUTCOME_HOLD_EXPIRED},
        {{.in_doubt = true, .keyless = true}, RETRY, OUTCOME_HOLD_KEYLESS},
        {{.in_doubt = true, .keyless = true, .age_s = 100, .forced = true}, HOLD, OUTCOME_SEND},
        {{.in_doubt = true, .held = OUTCOME_HELD_UNUSABLE}, HOLD, OUTCOME_KEEP_HELD},
        {{.in_doubt = true, .held = OUTCOME_HELD_UNUSABLE, .age_s = 100},
         EMPTY,
         OUTCOME_DELIVER_EMPTY},
        {{.in_doubt = true, .held = OUTCOME_HELD_UNUSABLE}, RETRY, OUTCOME_SEND},
        {{.in_doubt = true, .held = OUTCOME_HELD_UNUSABLE, .age_s = 100}, RETRY, OUTCOME_KEEP_HELD},
        /* Nobody knows that this call succeeded. Only a higher retry-for-s releases it. */
        {{.in_doubt = true, .held = OUTCOME_HELD_IN_DOUBT, .age_s = 100}, EMPTY, OUTCOME_KEEP_HELD},
        {{.in_doubt = true, .held = OUTCOME_HELD_IN_DOUBT, .age_s = 99}, HOLD, OUTCOME_SEND},
    };
    struct policy policy = defaults;
    for (size_t i = 0; i < COUNT(rows); i++) {
        policy.on_unusable = rows[i].on_unusable;
        if (outcome_before_attempt(&rows[i].call, &policy) != rows[i].action)
            fail_msg("row %zu: action %d", i, outcome_before_attempt(&rows[i].call, &policy));
    }
    const struct outcome_call forced = {
        .in_doubt = true, .forced = true, .age_s = 100, .attempts = 1};
    assert_int_equal(after(forced, OUTCOME_NOT_STARTED), OUTCOME_HOLD_EXPIRED);
    assert_int_equal(after((struct outcome_call){.keyless = true}, OUTCOME_UNKNOWN),
                     OUTCOME_HOLD_KEYLESS);
    assert_int_equal(after((struct outcome_call){.keyless = true}, OUTCOME_NOT_STARTED),
                     OUTCOME_SEND);
}

static void test_waiting_for_a_service(void **state) {
    (void)state;
    struct policy policy = defaults;
    policy.wait_for_s = 60;
    for (int reads = 0; reads < 2; reads++) {
        enum outcome_action fails = reads ? OUTCOME_DELIVER : OUTCOME_FAIL_IF_UNSENT;
        struct outcome_call call = {.reads = reads, .attempts = policy.attempts, .waited_s = 59};
        assert_int_equal(outcome_after_attempt(&call, &policy, OUTCOME_NOT_STARTED), OUTCOME_SEND);
        assert_int_equal(outcome_after_attempt(&call, &policy, OUTCOME_TURNED_AWAY), fails);
        call.waited_s++;
        assert_int_equal(outcome_after_attempt(&call, &policy, OUTCOME_NOT_STARTED), fails);
        call.attempts--;
        assert_int_equal(outcome_after_attempt(&call, &policy, OUTCOME_NOT_STARTED), OUTCOME_SEND);
    }
}

static void test_probes_during_an_outage(void **state) {
    (void)state;
    static const struct {
        enum outcome_class class;
        uint64_t now_ms, probe_ms; /* 0: it is not probing */
    } rows[] = {{OUTCOME_NOT_STARTED, 1000, 0},      {OUTCOME_UNKNOWN, 1000, 0},
                {OUTCOME_NOT_STARTED, 2000, 0},      {OUTCOME_NOT_STARTED, 2000, 0},
                {OUTCOME_NOT_STARTED, 2000, 0},      {OUTCOME_NOT_STARTED, 2000, 0},
                {OUTCOME_NOT_STARTED, 2000, 2500},   {OUTCOME_NOT_STARTED, 3000, 4000},
                {OUTCOME_NOT_STARTED, 61999, 64999}, {OUTCOME_NOT_STARTED, 62000, 0}};
    struct policy policy = defaults;
    struct outcome_outage outage = {0};
    policy.wait_for_s = 60;
    for (size_t i = 0; i < COUNT(rows); i++) {
        outcome_outage_add(&outage, &policy, rows[i].class, rows[i].now_ms);
        assert_int_equal(outage.probing ? outage.probe_ms : 0, rows[i].probe_ms);
    }
}

/* No sequence of four attempts fails a call after one that may have done the work, or repeats that
 * one without a key. */
static void test_no_sequence_loses_doubt(void **state) {
    (void)state;
    const unsigned classes = OUTCOME_TURNED_AWAY + 1;
    struct policy policy = defaults;
    for (unsigned n = 0; n < 3 * 2 * classes * classes * classes * classes; n++) {
        struct outcome_call call = {.keyless = n % 2};
        policy.on_unusable = POLICY_UNUSABLE_HOLD + n / 2 % 3;
        enum outcome_action action = OUTCOME_SEND;
        bool may_be_done = false;
        for (unsigned rest = n / 6; call.attempts < 4; rest /= classes) {
            enum outcome_class class = rest % classes;
            assert_false(may_be_done && call.keyless);
            call.attempts++;
            action = outcome_after_attempt(&call, &policy, class);
            may_be_done |= class == OUTCOME_UNKNOWN || class == OUTCOME_UNUSABLE;
            assert_false(may_be_done && action == OUTCOME_FAIL_IF_UNSENT);
            assert_int_equal(action == OUTCOME_DELIVER,
                             class == OUTCOME_SUCCESS || class == OUTCOME_REFUSED);
            assert_true(action != OUTCOME_DELIVER_EMPTY || class == OUTCOME_UNUSABLE);
            if (action != OUTCOME_SEND && action != OUTCOME_RETURN)
                break;
        }
    }
}

/* ---- actions ---- */

static void test_action_classes(void **state) {
    (void)state;
    static const struct row rows[] = {
        {{.action = true, .status = 200, .outcome = "done"}, OUTCOME_SUCCESS, MRN_CODE_OK},
        {{.action = true, CODED(500, "internal"), .outcome = "failed"},
         OUTCOME_TURNED_AWAY,
         MRN_CODE_INTERNAL},
        {{.action = true, CODED(404, "not_found"), .outcome = "failed-final"},
         OUTCOME_REFUSED,
         MRN_CODE_NOT_FOUND},
        {{.action = true, CODED(404, "not_found"), .outcome = "failed-final", .keyless = true},
         OUTCOME_TURNED_AWAY,
         MRN_CODE_NOT_FOUND},
        {{.action = true, CODED(501, "unimplemented"), .outcome = "outdated"},
         OUTCOME_NOT_STARTED,
         MRN_CODE_UNAVAILABLE},
        {{.action = true, CODED(503, "unavailable"), .outcome = "not-started"},
         OUTCOME_NOT_STARTED,
         MRN_CODE_UNAVAILABLE},
        {{.action = true, .status = 408}, OUTCOME_UNKNOWN, MRN_CODE_UNKNOWN},
        {{.action = true, CODED(400, "aborted"), .outcome = "of a later release"},
         OUTCOME_UNKNOWN,
         MRN_CODE_ABORTED},
    };
    check_rows(rows, COUNT(rows), &defaults);
}

static void test_only_a_worker_ends_an_action(void **state) {
    (void)state;
    for (long status = 200; status < 600; status++) {
        struct outcome_reply reply = {
            .action = true, .unread = true, CODED(status, "failed_precondition")};
        enum outcome_class class = verdict_of(reply).class;
        assert_true(class == OUTCOME_UNKNOWN ||
                    (class == OUTCOME_NOT_STARTED && status > 300 && status != 500 &&
                     status != 502 && status != 503 && status != 504));
        reply.withheld = true;
        assert_int_equal(verdict_of(reply).class, OUTCOME_NOT_STARTED);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rest_classes),
        cmocka_unit_test(test_rest_messages),
        cmocka_unit_test(test_wrong_partition),
        cmocka_unit_test(test_a_partition_that_is_busy_leaves_the_call_in_doubt),
        cmocka_unit_test(test_unknowable_outcomes_are_held),
        cmocka_unit_test(test_action_classes),
        cmocka_unit_test(test_only_a_worker_ends_an_action),
        cmocka_unit_test(test_incomplete_responses),
        cmocka_unit_test(test_explicit_outcomes),
        cmocka_unit_test(test_successes),
        cmocka_unit_test(test_every_bare_status),
        cmocka_unit_test(test_every_code),
        cmocka_unit_test(test_retryable_statuses),
        cmocka_unit_test(test_retry_after),
        cmocka_unit_test(test_backoff),
        cmocka_unit_test(test_every_cell),
        cmocka_unit_test(test_holds_and_releases),
        cmocka_unit_test(test_waiting_for_a_service),
        cmocka_unit_test(test_probes_during_an_outage),
        cmocka_unit_test(test_no_sequence_loses_doubt),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
