/* What S3 answers rarely: a HEAD's bare 400, redirects, the name of another region. Also rare requests. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "controlplane/store/s3_internal.h"
#include "fixture.h"
#include "maroon/error.h"
#include "store_fixture.h"

static struct store_server server;
static struct store_client client;

static void open_at(const char *endpoint) {
    struct object_store_config config = {.endpoint = endpoint};
    if (client.store)
        store_client_close(&client);
    store_client_open(&client, &server, &config);
}

/* An answer of a server of the test to every request. */
static struct fixture_server *open_told(const char *answer) {
    char endpoint[64];
    struct fixture_server *told = fixture_server_start(answer, strlen(answer), false);
    snprintf(endpoint, sizeof endpoint, "http://127.0.0.1:%d", fixture_server_port(told));
    open_at(endpoint);
    return told;
}

/* A session token that has expired is a 400 without a word there: the keys are read anew, once. */
static void test_a_bare_400_reads_the_keys_anew(void **state) {
    (void)state;
    open_at(NULL);
    assert_int_equal(store_put(&client, "x", "abc", 3)->error, 0);
    store_fault(&server, "fault status code=400 s3code=ExpiredToken method=HEAD count=1");
    struct store_result *head = store_head(&client, "x");
    assert_int_equal(head->error, 0);
    assert_int_equal(head->size_bytes, 3);
    uint64_t before = object_store_counters(client.store)->requests;
    store_fault(&server, "fault status code=400 s3code=ExpiredToken method=HEAD");
    head = store_head(&client, "x");
    store_fault(&server, "clear");
    assert_int_equal(head->error, MRN_ERR_DENIED);
    assert_non_null(strstr(head->text, "expired session token"));
    assert_int_equal(object_store_counters(client.store)->requests, before + 2);
}

/* The proxy checks the signature, which covers the host: it was made anew. */
static void test_a_temporary_redirect_is_followed(void **state) {
    (void)state;
    char answer[400];
    snprintf(answer, sizeof answer,
             "HTTP/1.1 307 Temporary Redirect\r\nLocation: http://127.0.0.1:%d/" STORE_BUCKET
             "/a/prefix/r\r\nContent-Length: 0\r\n\r\n",
             server.port);
    struct fixture_server *told = open_told(answer);
    assert_int_equal(store_put(&client, "r", "abcd", 4)->error, 0);
    assert_int_equal(store_head(&client, "r")->size_bytes, 4);
    struct store_result *got = store_get(&client, "r", 100);
    assert_int_equal(got->error, 0);
    assert_memory_equal(got->bytes, "abcd", 4);
    assert_int_equal(store_remove(&client, "r")->error, 0);
    fixture_server_stop(told);
}

static void test_a_redirect_that_leads_nowhere_is_told(void **state) {
    (void)state;
    char answer[200], endpoint[64];
    struct fixture_server *told =
        open_told("HTTP/1.1 307 X\r\nLocation: ftp://127.0.0.1/\r\nContent-Length: 0\r\n\r\n");
    assert_int_equal(store_head(&client, "x")->error, MRN_ERR_INVALID);
    fixture_server_stop(told);
    /* To itself, by way of a proxy, since its port must be known to its answer. */
    struct fixture_proxy *proxy = fixture_proxy_start(server.port);
    snprintf(endpoint, sizeof endpoint, "http://127.0.0.1:%d", fixture_proxy_port(proxy));
    snprintf(answer, sizeof answer, "HTTP/1.1 307 X\r\nLocation: %s/\r\nContent-Length: 0\r\n\r\n",
             endpoint);
    told = fixture_server_start(answer, strlen(answer), false);
    fixture_proxy_to(proxy, fixture_server_port(told));
    open_at(endpoint);
    assert_int_equal(store_head(&client, "x")->error, MRN_ERR_INVALID);
    /* Five are followed; a connection that breaks on the way adds one of its up to five retries. */
    assert_in_range(object_store_counters(client.store)->requests, 6, 11);
    fixture_proxy_stop(proxy);
    fixture_server_stop(told);
}

static void test_another_region_is_named(void **state) {
    (void)state;
    static const char body[] = "<Error><Code>PermanentRedirect</Code><Message>The bucket must be "
                               "addressed elsewhere</Message></Error>";
    static const char malformed[] =
        "<Error><Code>AuthorizationHeaderMalformed</Code><Message>the region 'us-east-1' is wrong; "
        "expecting 'eu-north-7'</Message><Region>eu-north-7</Region></Error>";
    char answers[3][600];
    snprintf(answers[0], sizeof answers[0],
             "HTTP/1.1 301 X\r\nx-amz-bucket-region: eu-north-7\r\nContent-Length: %zu\r\n\r\n%s",
             sizeof body - 1, body);
    snprintf(answers[1], sizeof answers[1], "HTTP/1.1 400 X\r\nContent-Length: %zu\r\n\r\n%s",
             sizeof malformed - 1, malformed);
    snprintf(answers[2], sizeof answers[2],
             "HTTP/1.1 400 X\r\nx-amz-bucket-region: eu-north-7\r\nContent-Length: 0\r\n\r\n");
    for (int i = 0; i < 3; i++) {
        struct fixture_server *told = open_told(answers[i]);
        struct store_result *list = i == 2 ? store_head(&client, "x") : store_list(&client, "");
        assert_int_equal(list->error, MRN_ERR_INVALID);
        assert_non_null(strstr(list->text, "the bucket is in region eu-north-7: set store-region"));
        assert_int_equal(object_store_counters(client.store)->requests, 1);
        fixture_server_stop(told);
    }
}

static void on_response(struct s3_request *request, int error, const char *text,
                        const struct http_answer *answer) {
    (void)answer;
    s3_job_end(request->job, &(struct object_store_answer){.error = error, .text = text});
}

/* The server checks the signature. The keys of unfinished uploads come from the store, and can be any text. */
static void test_rare_requests_are_signed_correctly(void **state) {
    (void)state;
    enum { LARGE_BYTES = 2 << 20 }; /* libcurl adds an Expect header from 1 MiB on */
    char token[2048] = "a+b/c=";
    uint8_t *bytes = store_bytes(LARGE_BYTES, 1);
    memset(token + 6, 'T', sizeof token - 7);
    setenv("AWS_SESSION_TOKEN", token, 1);
    open_at(NULL);
    assert_int_equal(store_put(&client, "large", bytes, LARGE_BYTES)->error, 0);

    struct store_result result = {0};
    struct s3_job *job = s3_job_new(client.store, sizeof *job, store_take, &result);
    struct s3_request *request = s3_request_new(job, "GET", "a b+c//\xc3\xa4%2F~=?#&*");
    s3_request_query(request, "z", "x y/+&=%\xc3\xa4~");
    s3_request_query(request, "a-b", "");
    s3_request_query(request, "a", "1");
    request->done = on_response;
    s3_request_start(request);
    store_run(&client, &result.done, PATIENCE_MS);
    assert_int_equal(result.error, MRN_ERR_NOT_FOUND);
    assert_int_equal(object_store_counters(client.store)->retries, 0);
    unsetenv("AWS_SESSION_TOKEN");
    free(bytes);
}

int main(void) {
    setenv("AWS_ACCESS_KEY_ID", STORE_ACCESS_KEY, 1);
    setenv("AWS_SECRET_ACCESS_KEY", STORE_SECRET_KEY, 1);
    unsetenv("AWS_SESSION_TOKEN");
    unsetenv("AWS_REGION");
    unsetenv("AWS_DEFAULT_REGION");
    if (!store_server_start(&server, NULL))
        return 77;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_bare_400_reads_the_keys_anew),
        cmocka_unit_test(test_a_temporary_redirect_is_followed),
        cmocka_unit_test(test_a_redirect_that_leads_nowhere_is_told),
        cmocka_unit_test(test_another_region_is_named),
        cmocka_unit_test(test_rare_requests_are_signed_correctly),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    store_client_close(&client);
    store_server_stop(&server);
    return failed;
}
