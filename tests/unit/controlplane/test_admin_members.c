/* The membership routes and alarms in states that are hard to reach with real nodes. The test plays
 * the dataplane. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <arpa/inet.h>
#include <assert.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "controlplane/admin/admin_members.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/membership.h"
#include "fixture.h"

#define PROMOTION "{\"generation\":\"1\",\"members\":[0,1,2],\"voters\":[0,1,2],\"quorum\":2"

static struct fixture_etcd server;
static struct control *control;
static struct mailbox *mailbox;
static struct mailbox_facts facts;
static char dir[64], members_key[128], response[16384];
static int port;

static void start_node(enum control_arbiter arbiter) {
    static unsigned number;
    struct control_identity identity;
    struct control_config config = {.node_count = 1,
                                    .quorum = 1,
                                    .limits.results_kept = 4096,
                                    .arbiter = arbiter,
                                    .etcd.endpoints = server.endpoint,
                                    .address = "127.0.0.1:3000"};
    port = fixture_free_port();
    fixture_make_dir(dir, sizeof dir);
    snprintf(config.cluster, sizeof config.cluster, "c%u", number++);
    snprintf(config.data_dir, sizeof config.data_dir, "%s", dir);
    snprintf(config.admin_listen, sizeof config.admin_listen, "127.0.0.1:%d", port);
    assert_int_equal(control_prepare(&config, &control, &identity), 0);
    mailbox = mailbox_create(64);
    facts = (struct mailbox_facts){
        .role = MAILBOX_ROLE_LEADER,
        .level = wire_level_newest,
        .members = {.generation = 1, .members = 0x7, .voters = 0x1, .quorum = 1}};
    facts.members.cluster_id = identity.cluster_id;
    snprintf(members_key, sizeof members_key, "/maroon/%s/members", config.cluster);
    mailbox_facts_write(mailbox_status(mailbox), &facts);
    assert_int_equal(control_start(control, mailbox), 0);
}

static int stop_node(void **state) {
    (void)state;
    control_destroy(control);
    mailbox_destroy(mailbox);
    fixture_remove_dir(dir);
    return 0;
}

static int send_to(int to_port, const char *line, const char *body) {
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)to_port),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert(fd >= 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    assert_true(
        dprintf(fd, "%s HTTP/1.0\r\nContent-Length: %zu\r\n\r\n%s", line, strlen(body), body) > 0);
    return fd;
}

static int send_request(const char *line, const char *body) {
    return send_to(port, line, body);
}

static const char *receive(int fd) {
    size_t length = 0;
    for (ssize_t count; (count = read(fd, response + length, sizeof response - 1 - length)) > 0;)
        length += (size_t)count;
    response[length] = '\0';
    close(fd);
    return response;
}

static void expect(int fd, const char *status, const char *text) {
    if (!strstr(receive(fd), status) || !strstr(response, text))
        fail_msg("expected%sand %s in %s", status, text, response);
}

/* Writes the membership to etcd, as a leader does. A promotion is refused until then. */
static void list_members(void) {
    char *text = arbiter_encode_members(&facts.members), key[256], value[1024], body[2048];
    expect(send_request("POST /v1/members", PROMOTION "}"), " 409 ", "etcd has not recorded");
    sodium_bin2base64(key, sizeof key, (const uint8_t *)members_key, strlen(members_key),
                      sodium_base64_VARIANT_ORIGINAL);
    sodium_bin2base64(value, sizeof value, (const uint8_t *)text, strlen(text),
                      sodium_base64_VARIANT_ORIGINAL);
    free(text);
    snprintf(body, sizeof body, "{\"key\":\"%s\",\"value\":\"%s\"}", key, value);
    expect(send_to(server.port, "POST /v3/kv/put", body), " 200 ", "revision");
    uint64_t until_ms = fixture_now_ms() + PATIENCE_MS;
    while (!strstr(receive(send_request("GET /v1/members", "")), "\"committedGeneration\":\"1\"")) {
        assert_true(fixture_now_ms() < until_ms);
        usleep(1000);
    }
}

static struct mailbox_down next_change(void) {
    struct mailbox_down message = {0};
    uint64_t until_ms = fixture_now_ms() + PATIENCE_MS;
    while (!mailbox_receive_down(mailbox, &message) || message.kind != MAILBOX_DOWN_MEMBERS) {
        assert_true(fixture_now_ms() < until_ms);
        usleep(1000);
    }
    return message;
}

static void give_verdict(uint64_t nonce, enum wire_members_verdict verdict, uint8_t nodes) {
    struct mailbox_up message = {
        .kind = MAILBOX_UP_MEMBERS_VERDICT, .nonce = nonce, .verdict = verdict, .peer = nodes};
    assert_int_equal(mailbox_send_up(mailbox, &message), 0);
}

static void test_the_embedded_arbiter_refuses(void **state) {
    (void)state;
    start_node(CONTROL_ARBITER_EMBEDDED);
    expect(send_request("POST /v1/members", PROMOTION "}"), " 409 ", "arbiter-import");
    expect(send_request("POST /v1/leader-zone", "{\"zone\":\"a\"}"), " 409 ",
           "\"reason\":\"embedded\"");
}

static void test_a_request_gets_its_own_verdict(void **state) {
    (void)state;
    start_node(CONTROL_ARBITER_ETCD);
    list_members();
    int fd = send_request("POST /v1/members", PROMOTION "}");
    struct mailbox_down message = next_change();
    assert_int_equal(message.change.voters, 0x7);
    give_verdict(message.nonce + 1, WIRE_MEMBERS_BUSY, 0);
    give_verdict(message.nonce, WIRE_MEMBERS_ACCEPTED, 0);
    expect(fd, " 202 ", "{\"generation\":\"3\"}");

    fd = send_request("POST /v1/members", PROMOTION "}");
    give_verdict(next_change().nonce, WIRE_MEMBERS_LAGS, 0x4);
    expect(fd, "\"reason\":\"lags\"", "\"nodes\":[2]");
}

static void test_a_stopping_node_releases_a_request(void **state) {
    (void)state;
    start_node(CONTROL_ARBITER_ETCD);
    list_members();
    int fd = send_request("POST /v1/members", PROMOTION "}");
    (void)next_change();
    control_destroy(control);
    control = NULL;
    expect(fd, " 503 ", "the outcome is unknown");
}

static void test_a_joint_membership(void **state) {
    (void)state;
    start_node(CONTROL_ARBITER_ETCD);
    facts.members.next_voters = 0x2;
    facts.members.next_quorum = 1;
    mailbox_facts_write(mailbox_status(mailbox), &facts);
    expect(send_request("GET /v1/members", ""), "\"index\":0,\"role\":\"demoting\"",
           "\"index\":1,\"role\":\"promoting\"");
    expect(send_request("POST /v1/members", PROMOTION "}"), " 409 ", "\"reason\":\"busy\"");
}

static void test_alarms_wait_for_their_timers(void **state) {
    (void)state;
    static struct arbiter arbiter;
    static struct control_config config;
    struct membership membership = {0};
    struct admin_setup setup = {.config = &config,
                                .arbiter = &arbiter,
                                .membership = &membership,
                                .mailbox = mailbox_create(64)};
    json_t *alarms = json_array();
    struct alarms raised = admin_alarms_into(alarms);
    facts.members = (struct wire_members){.members = 0x7, .voters = 0x1, .next_voters = 0x2};
    membership.joint_since_ms = membership.unstarted_since_ms[2] = clock_now_ms();
    admin_members_alarms(&setup, &facts, &raised);
    assert_int_equal(json_array_size(alarms), 0);
    membership.joint_since_ms = membership.unstarted_since_ms[2] = clock_now_ms() - 61000;
    admin_members_alarms(&setup, &facts, &raised);
    assert_non_null(strstr(json_string_value(json_array_get(alarms, 0)), "that are down: 0,1"));
    assert_non_null(strstr(json_string_value(json_array_get(alarms, 1)), "member remove: 2"));
    json_decref(alarms);
    mailbox_destroy(setup.mailbox);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_the_embedded_arbiter_refuses, stop_node),
        cmocka_unit_test_teardown(test_a_request_gets_its_own_verdict, stop_node),
        cmocka_unit_test_teardown(test_a_stopping_node_releases_a_request, stop_node),
        cmocka_unit_test_teardown(test_a_joint_membership, stop_node),
        cmocka_unit_test(test_alarms_wait_for_their_timers),
    };
    if (!fixture_etcd_start(&server, NULL))
        return 77;
    int failed = cmocka_run_group_tests_name("admin_members", tests, NULL, NULL);
    fixture_etcd_stop(&server);
    return failed;
}
