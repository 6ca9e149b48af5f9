/* A real etcd with users and JWTs: tokens of any length, that end with every change of users and
 * roles; rights that are missing; a user where authentication is off. And answers that such an etcd
 * gives rarely, of a server of the test. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "etcd_calls.h"
#include "maroon/error.h"

static struct fixture_etcd server;
static char dir[64];

static struct etcd *client(const char *endpoint, const char *user, const char *password) {
    struct etcd_config config = {
        .endpoints = endpoint, .timeout_ms = 10000, .user = user, .password = password};
    return open_client(&config);
}

static uint64_t logins(const struct etcd *etcd) {
    return etcd_metrics(etcd)->requests[ETCD_METRIC_AUTHENTICATE][ETCD_OUTCOME_OK];
}

static void etcdctl(const char *words) {
    char command[400];
    snprintf(command, sizeof command,
             "ETCDCTL_API=3 etcdctl --dial-timeout=60s --command-timeout=60s --endpoints %s %s "
             ">/dev/null",
             server.endpoint, words);
    if (system(command) != 0)
        fail_msg("etcdctl %s", words);
}

static void test_a_user_goes_on_where_authentication_is_off(void **state) {
    (void)state;
    struct etcd *etcd = client(server.endpoint, "anybody", "pw");
    assert_int_equal(put(etcd, "/off", "1").error, 0);
    assert_string_equal(range(etcd, "/off").value, "1");
    assert_int_equal(logins(etcd), 1);
    etcd_destroy(etcd);
}

/* What was opened before there were users goes on with them. */
static void test_authentication_is_switched_on(void **state) {
    (void)state;
    struct etcd *etcd = client(server.endpoint, "maroon", "pw");
    assert_int_equal(put(etcd, "/maroon/a", "1").error, 0);
    etcdctl("user add root:pw");
    etcdctl("user grant-role root root");
    etcdctl("role add maroon");
    etcdctl("role grant-permission maroon --prefix=true readwrite /maroon/");
    etcdctl("role grant-permission maroon --prefix=true read /read/");
    etcdctl("user add maroon:pw");
    etcdctl("user grant-role maroon maroon");
    etcdctl("auth enable");
    assert_int_equal(put(etcd, "/maroon/a", "2").error, 0);
    assert_string_equal(range(etcd, "/maroon/a").value, "2");
    etcd_destroy(etcd);
}

/* The token of an RSA key of 4096 bits has some 790 characters; each change of users and roles ends
 * it, for calls as for watches, and etcd says so with the code of a wrong argument. */
static void test_a_change_of_roles_ends_a_token(void **state) {
    (void)state;
    struct etcd *etcd = client(server.endpoint, "maroon", "pw");
    struct seen watched = {0};
    assert_int_equal(put(etcd, "/maroon/w", "0").error, 0);
    struct etcd_watch *watch = etcd_watch_start(etcd, "/maroon/w", NULL, 1, on_change, &watched);
    assert_true(arbiter_await(loop, watched.events == 1, PATIENCE_MS));
    for (uint32_t i = 0; i < 3; i++) {
        char words[64];
        snprintf(words, sizeof words, "--user root:pw role add other%u", i);
        etcdctl(words);
        assert_int_equal(put(etcd, "/maroon/w", "1").error, 0);
        assert_int_equal(logins(etcd), i + 2);
        assert_true(arbiter_await(loop, watched.events == i + 2, PATIENCE_MS));
    }
    etcd_watch_stop(watch);
    etcdctl("--user root:pw role add other9");
    watch = etcd_watch_start(etcd, "/maroon/w", NULL, 1, on_change, &watched);
    assert_true(arbiter_await(loop, watched.events == 8, PATIENCE_MS));
    assert_int_equal(etcd_metrics(etcd)->denied_in_a_row, 0);
    etcd_watch_stop(watch);
    etcd_destroy(etcd);
}

static void test_a_missing_right_is_named_and_needs_no_login(void **state) {
    (void)state;
    struct etcd *etcd = client(server.endpoint, "maroon", "pw");
    const struct etcd_metrics *metrics = etcd_metrics(etcd);
    for (uint64_t i = 1; i <= 3; i++) {
        struct seen refused = put(etcd, "/read/x", "1");
        assert_int_equal(refused.error, MRN_ERR_DENIED);
        assert_non_null(
            strstr(refused.answer.message, "user maroon lacks the permission write on /read/x"));
        assert_non_null(strstr(refused.answer.message, "etcdserver: permission denied"));
        assert_null(strstr(refused.answer.message, "pw"));
        assert_string_equal(metrics->denied_text, refused.answer.message);
        assert_int_equal(range(etcd, "/read/x").error, 0); /* which does not make up for it */
        assert_int_equal(metrics->denied_in_a_row, i);
    }
    assert_int_equal(logins(etcd), 1);
    etcdctl("--user root:pw role grant-permission maroon --prefix=true readwrite /read/");
    assert_int_equal(put(etcd, "/read/x", "1").error, 0);
    assert_int_equal(metrics->denied_in_a_row, 0);
    assert_string_equal(metrics->denied_text, "");
    etcd_destroy(etcd);
}

static void test_a_watch_without_the_right_is_told(void **state) {
    (void)state;
    struct etcd *etcd = client(server.endpoint, "maroon", "pw");
    struct seen watched = {0};
    struct etcd_watch *watch = etcd_watch_start(etcd, "/others", NULL, 1, on_change, &watched);
    const struct etcd_metrics *metrics = etcd_metrics(etcd);
    assert_true(arbiter_await(loop, metrics->denied_in_a_row >= 2, PATIENCE_MS));
    assert_non_null(strstr(metrics->denied_text, "lacks the permission read on /others"));
    assert_int_equal(logins(etcd), 1);
    etcd_watch_stop(watch);
    etcd_destroy(etcd);
}

static void test_a_wrong_password_is_told_and_not_shown(void **state) {
    (void)state;
    struct etcd *etcd = client(server.endpoint, "maroon", "secret-word");
    struct seen refused = range(etcd, "/maroon/a");
    assert_int_equal(refused.error, MRN_ERR_DENIED);
    assert_non_null(strstr(refused.answer.message, "does not let user maroon in"));
    assert_non_null(strstr(refused.answer.message, "invalid user ID or password"));
    assert_null(strstr(refused.answer.message, "secret-word"));
    etcd_destroy(etcd);
    etcd = client(server.endpoint, NULL, NULL);
    refused = range(etcd, "/maroon/a");
    assert_int_equal(refused.error, MRN_ERR_DENIED);
    assert_non_null(strstr(refused.answer.message, "etcd-user is not set"));
    etcd_destroy(etcd);
}

/* ---- of a server of the test ---- */

static struct etcd *told(struct fixture_server **ret_server, const char *answer) {
    char endpoint[64];
    *ret_server = fixture_server_start(answer, strlen(answer), false);
    snprintf(endpoint, sizeof endpoint, "http://127.0.0.1:%d", fixture_server_port(*ret_server));
    return client(endpoint, NULL, NULL);
}

static void test_a_busy_etcd_is_asked_less(void **state) {
    (void)state;
    struct fixture_server *busy;
    struct etcd *etcd =
        told(&busy, "HTTP/1.1 429 X\r\nContent-Length: 57\r\n\r\n"
                    "{\"message\":\"etcdserver: too many requests\",\"code\":8}     ");
    for (int i = 0; i < 6; i++)
        assert_int_equal(put(etcd, "/k", "v").error, MRN_ERR_UNKNOWN_OUTCOME);
    assert_in_range(etcd_retry_delay_ms(etcd), 500, 1000);
    etcd_destroy(etcd);
    fixture_server_stop(busy);
}

static void test_an_etcd_without_gateway_is_told_how_to_mend(void **state) {
    (void)state;
    struct fixture_server *bare;
    struct etcd *etcd =
        told(&bare, "HTTP/1.1 404 Not Found\r\nContent-Length: 19\r\n\r\n404 page not found\n");
    struct seen refused = range(etcd, "/k");
    assert_int_equal(refused.error, MRN_ERR_UNAVAILABLE);
    assert_non_null(strstr(refused.answer.message, "enable-grpc-gateway: true"));
    assert_non_null(strstr(refused.answer.message, "404 page not found"));
    assert_int_equal(etcd_metrics(etcd)->failures_in_a_row, 1);
    assert_string_equal(etcd_metrics(etcd)->failure_text, refused.answer.message);
    etcd_destroy(etcd);
    fixture_server_stop(bare);
}

static int start(void **state) {
    (void)state;
    char command[400], tokens[300];
    mrn_log_set_level(MRN_LOG_ERROR + 1);
    fixture_make_dir(dir, sizeof dir);
    snprintf(command, sizeof command,
             "cd %s && { openssl genrsa -out own.pem 4096 && openssl rsa -in own.pem -pubout -out "
             "public.pem; } >/dev/null 2>&1 && command -v etcdctl >/dev/null",
             dir);
    if (system(command) != 0) {
        printf("openssl and etcdctl (Debian: openssl, etcd-client) are needed for this test\n");
        exit(77);
    }
    snprintf(tokens, sizeof tokens,
             "--auth-token=jwt,pub-key=%s/public.pem,priv-key=%s/own.pem,sign-method=RS256,ttl=5m",
             dir, dir);
    if (!fixture_etcd_start(&server, tokens)) {
        printf("etcd (Debian: etcd-server) is needed for this test\n");
        exit(77);
    }
    return open_loop();
}

static int stop(void **state) {
    (void)state;
    close_loop();
    fixture_etcd_stop(&server);
    fixture_remove_dir(dir);
    return 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_user_goes_on_where_authentication_is_off),
        cmocka_unit_test(test_authentication_is_switched_on),
        cmocka_unit_test(test_a_change_of_roles_ends_a_token),
        cmocka_unit_test(test_a_missing_right_is_named_and_needs_no_login),
        cmocka_unit_test(test_a_watch_without_the_right_is_told),
        cmocka_unit_test(test_a_wrong_password_is_told_and_not_shown),
        cmocka_unit_test(test_a_busy_etcd_is_asked_less),
        cmocka_unit_test(test_an_etcd_without_gateway_is_told_how_to_mend),
    };
    return cmocka_run_group_tests_name("etcd_tokens", tests, start, stop);
}
