/* The TLS engine with real GnuTLS. The test plays the session tables and carries the flights. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "security/gateway_log.h"
#include "security/handshaker.h"
#include "security/revocations.h"
#include "tests/unit/handshakes/certificates.h"

#define YEAR_S (300 * 86400)
#define PATIENCE_MS 60000
#define STAGE 2
#define NODE_URI "maroon://test/node/n"
#define GATEWAY_URI "maroon://test/gateway/g"

static struct certificate ca, other_ca;
static struct security *node, *gateway;
static struct handshaker_link *server, *client; /* of `node` and `gateway` */
static struct sleeper sleeper;
static uint32_t last_key = 0x01020300;

static struct handshaker_link *link_of(struct security *security, bool serves_gateways, bool aes) {
    struct handshaker_link *link;
    struct handshaker_link_setup setup = {security, serves_gateways, aes};
    assert_int_equal(handshaker_link_open(&setup, &link), 0);
    handshaker_link_wakes(link, &sleeper);
    return link;
}

static int start(void **state) {
    (void)state;
    certificates_begin();
    ca = issue_ca(NULL, "ca");
    other_ca = issue_ca(NULL, "other ca");
    node = security_of("node", IDENTITY_ROLE_NODE, issue(&ca, NODE_URI, -60, YEAR_S), NULL);
    gateway = security_of("g", IDENTITY_ROLE_GATEWAY, issue(&ca, GATEWAY_URI, -60, YEAR_S), NULL);
    assert_int_equal(sleeper_open(&sleeper), 0);
    server = link_of(node, false, true);
    client = link_of(gateway, false, true);
    return 0;
}

static int stop(void **state) {
    (void)state;
    handshaker_link_close(server);
    handshaker_link_close(client);
    sleeper_close(&sleeper);
    security_close(node);
    security_close(gateway);
    certificate_free(&ca);
    certificate_free(&other_ca);
    certificates_end();
    return 0;
}

/* Sleeps as a dataplane thread does, so an event that does not wake it fails the test. */
static struct handshake_event next_event(struct handshaker_link *link) {
    struct handshake_event event;
    while (!handshaker_event_next(link, &event)) {
        sleeper_begin(&sleeper);
        if (!handshaker_has_event(link))
            assert_int_equal(
                poll(&(struct pollfd){.fd = sleeper.fd, .events = POLLIN}, 1, PATIENCE_MS), 1);
        sleeper_end(&sleeper, true);
    }
    return event;
}

/* `flight` is an event of the other side, or NULL. */
static struct handshake_request request_of(uint8_t kind, bool is_server, uint32_t own_key,
                                           const struct handshake_event *flight) {
    struct handshake_request r = {.kind = kind,
                                  .server = is_server,
                                  .stage = STAGE,
                                  .own_key = own_key,
                                  .roles = is_server ? IDENTITY_ROLE_GATEWAY : IDENTITY_ROLE_NODE,
                                  .ipv4 = 0x0a000001,
                                  .port = 3000};
    if (flight) {
        r.peer_key = flight->own_key;
        r.flight_bytes = flight->flight_bytes;
        memcpy(r.flight, flight->flight, flight->flight_bytes);
    }
    return r;
}

static struct handshake_event ask(struct handshaker_link *link, uint8_t kind, bool is_server,
                                  uint32_t own_key, const struct handshake_event *flight) {
    struct handshake_request request = request_of(kind, is_server, own_key, flight);
    assert_true(handshaker_request(link, &request));
    struct handshake_event event = next_event(link);
    assert_int_equal(event.own_key, own_key);
    return event;
}

struct outcome {
    struct handshake_event hello, server_flight, client, server; /* kind 0: not reached */
};

static struct outcome until_client_is_done(struct handshaker_link *c, struct handshaker_link *s) {
    struct outcome o = {.hello = ask(c, HANDSHAKE_START, false, ++last_key, NULL)};
    assert_int_equal(o.hello.kind, HANDSHAKE_FLIGHT);
    o.server_flight = ask(s, HANDSHAKE_START, true, ++last_key, &o.hello);
    assert_int_equal(o.server_flight.kind, HANDSHAKE_FLIGHT);
    o.client = ask(c, HANDSHAKE_CONTINUE, false, o.hello.own_key, &o.server_flight);
    return o;
}

static struct outcome handshake(struct handshaker_link *c, struct handshaker_link *s) {
    struct outcome o = until_client_is_done(c, s);
    if (o.client.kind == HANDSHAKE_DONE)
        o.server = ask(s, HANDSHAKE_CONTINUE, true, o.server_flight.own_key, &o.client);
    return o;
}

static void assert_agreed(const struct outcome *o, enum packet_suite suite) {
    assert_int_equal(o->client.kind, HANDSHAKE_DONE);
    assert_int_equal(o->server.kind, HANDSHAKE_DONE);
    assert_int_equal(o->client.suite, suite);
    assert_int_equal(o->server.suite, suite);
    assert_memory_equal(o->client.client_key, o->server.client_key, PACKET_KEY_BYTES);
    assert_memory_equal(o->client.server_key, o->server.server_key, PACKET_KEY_BYTES);
    assert_memory_not_equal(o->client.client_key, o->client.server_key, PACKET_KEY_BYTES);
    assert_string_equal(o->client.peer.name, "n");
    assert_string_equal(o->server.peer.name, "g");
    assert_int_equal(o->server.flight_bytes, 0); /* no ticket */
}

static void assert_refused(const struct handshake_event *event, enum identity_refusal refusal) {
    const uint8_t zeros[PACKET_KEY_BYTES] = {0};
    assert_int_equal(event->kind, HANDSHAKE_FAILED);
    assert_string_equal(identity_refusal_name(event->refusal), identity_refusal_name(refusal));
    assert_int_equal(event->flight_bytes, 0);
    assert_memory_equal(event->client_key, zeros, sizeof zeros);
    assert_memory_equal(event->server_key, zeros, sizeof zeros);
}

static void assert_no_compatibility_record(const struct handshake_event *e) {
    for (uint32_t at = 0; at < e->flight_bytes;
         at += 5 + (uint32_t)(e->flight[at + 3] << 8 | e->flight[at + 4]))
        assert_int_not_equal(e->flight[at], 20); /* change_cipher_spec */
}

static void aes_is_used_only_if_both_have_it(void **state) {
    (void)state;
    struct handshaker_link *plain_client = link_of(gateway, false, false);
    struct handshaker_link *plain_server = link_of(node, false, false);
    struct outcome o = handshake(client, server), again = handshake(client, server);
    assert_agreed(&o, PACKET_AES_256_GCM);
    assert_memory_not_equal(o.client.client_key, again.client.client_key, PACKET_KEY_BYTES);
    print_message("flights of %u, %u and %u bytes\n", o.hello.flight_bytes,
                  o.server_flight.flight_bytes, o.client.flight_bytes);
    assert_in_range(o.server_flight.flight_bytes, 1, WIRE_HANDSHAKE_PIECE_BYTES);
    assert_no_compatibility_record(&o.server_flight);
    assert_no_compatibility_record(&o.client);
    o = handshake(plain_client, server);
    assert_agreed(&o, PACKET_CHACHA20_POLY1305);
    o = handshake(client, plain_server);
    assert_agreed(&o, PACKET_CHACHA20_POLY1305);
    handshaker_link_close(plain_client);
    handshaker_link_close(plain_server);
}

static void a_long_chain_takes_several_pieces(void **state) {
    (void)state;
    struct certificate cas[5];
    const char *names[] = {"first", "second", "third", "fourth", "fifth"};
    for (int i = 0; i < 5; i++)
        cas[i] = issue_ca(i ? &cas[i - 1] : &ca, names[i]);
    struct security *n =
        security_of("long-n", IDENTITY_ROLE_NODE, issue(&cas[4], NODE_URI, -60, YEAR_S), NULL);
    struct security *g = security_of("long-g", IDENTITY_ROLE_GATEWAY,
                                     issue(&cas[4], GATEWAY_URI, -60, YEAR_S), NULL);
    struct handshaker_link *s = link_of(n, false, true), *c = link_of(g, false, true);
    struct outcome o = handshake(c, s);
    assert_agreed(&o, PACKET_AES_256_GCM);
    assert_true(o.server_flight.flight_bytes > 2 * WIRE_HANDSHAKE_PIECE_BYTES);
    assert_true(o.client.flight_bytes > WIRE_HANDSHAKE_PIECE_BYTES);
    handshaker_link_close(s);
    handshaker_link_close(c);
    security_close(n);
    security_close(g);
    for (int i = 0; i < 5; i++)
        certificate_free(&cas[i]);
}

/* Each bad identity trusts the good CA, so that it is its peer that refuses. */
static void both_sides_refuse_bad_certificates(void **state) {
    (void)state;
    const struct {
        enum identity_refusal refusal;
        const char *uri;
        int from_s, until_s;
    } cases[] = {
        {IDENTITY_WRONG_CA, "maroon://test/node,gateway/foreign", -60, YEAR_S},
        {IDENTITY_WRONG_CLUSTER, "maroon://other/node,gateway/lost", -60, YEAR_S},
        {IDENTITY_WRONG_ROLE, "maroon://test/admin/boss", -60, YEAR_S},
        {IDENTITY_EXPIRED, "maroon://test/node,gateway/old", -7200, -3600},
        {IDENTITY_NOT_YET_VALID, "maroon://test/node,gateway/early", 3600, YEAR_S},
        {IDENTITY_REVOKED, "maroon://test/node,gateway/stolen", -60, YEAR_S},
    };
    assert_int_equal(revocations_add(security_revocations(node), "stolen"), 0);
    assert_int_equal(revocations_add(security_revocations(gateway), "stolen"), 0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        enum identity_refusal refusal = cases[i].refusal;
        const char *name = strrchr(cases[i].uri, '/') + 1;
        bool foreign = refusal == IDENTITY_WRONG_CA;
        struct security *bad = security_of(
            name, refusal == IDENTITY_WRONG_ROLE ? IDENTITY_ROLE_ADMIN : IDENTITY_ROLE_GATEWAY,
            issue(foreign ? &other_ca : &ca, cases[i].uri, cases[i].from_s, cases[i].until_s),
            foreign ? &ca : NULL);
        struct handshaker_link *link = link_of(bad, false, true);
        struct outcome o = handshake(client, link);
        assert_refused(&o.client, refusal); /* and its certificate is not sent */
        o = handshake(link, server);
        assert_refused(refusal == IDENTITY_WRONG_CLUSTER ? &o.client : &o.server, refusal);
        assert_int_equal(logged(" peer_refused ", identity_refusal_name(refusal)), 1);
        assert_int_equal(logged(" peer=10.0.0.1:3000 peer_name=", name), 1);
        handshaker_link_close(link);
        security_close(bad);
    }
}

static void garbage_fails_the_handshake(void **state) {
    (void)state;
    struct outcome good = handshake(client, server);
    struct handshake_event noise = {.flight_bytes = WIRE_FLIGHT_MAX_BYTES}, empty = {0};
    struct handshake_event cut = good.hello, event;
    memset(noise.flight, 0x16, sizeof noise.flight);
    cut.flight_bytes--;
    const struct handshake_event *flights[] = {&noise, &empty, &cut, &good.server_flight,
                                               &good.client};
    for (size_t i = 0; i < sizeof flights / sizeof flights[0]; i++) {
        event = ask(server, HANDSHAKE_START, true, ++last_key, flights[i]);
        assert_refused(&event, IDENTITY_TLS_FAILED);
        (void)ask(client, HANDSHAKE_START, false, ++last_key, NULL);
        event = ask(client, HANDSHAKE_CONTINUE, false, last_key, flights[i]);
        assert_refused(&event, IDENTITY_TLS_FAILED);
        (void)ask(server, HANDSHAKE_START, true, ++last_key, &good.hello); /* a replay */
        event = ask(server, HANDSHAKE_CONTINUE, true, last_key, flights[i]);
        assert_refused(&event, IDENTITY_TLS_FAILED);
    }
    struct outcome o = until_client_is_done(client, server);
    o.client.flight[o.client.flight_bytes - 1] ^= 1; /* in Finished, after a valid certificate */
    event = ask(server, HANDSHAKE_CONTINUE, true, o.server_flight.own_key, &o.client);
    assert_refused(&event, IDENTITY_TLS_FAILED);
    o = until_client_is_done(client, server);
    o.client.flight_bytes++;
    event = ask(server, HANDSHAKE_CONTINUE, true, o.server_flight.own_key, &o.client);
    assert_refused(&event, IDENTITY_TLS_FAILED);
    assert_int_equal(logged(" peer_refused ", "reason=tls_failed"), 1);
}

static void cancelled_and_displaced_handshakes_are_forgotten(void **state) {
    (void)state;
    struct outcome cancelled = until_client_is_done(client, server);
    struct handshake_request r =
        request_of(HANDSHAKE_CANCEL, true, cancelled.server_flight.own_key, NULL);
    assert_true(handshaker_request(server, &r));
    r = request_of(HANDSHAKE_CONTINUE, true, r.own_key, &cancelled.client);
    assert_true(handshaker_request(server, &r));
    struct outcome oldest = until_client_is_done(client, server); /* gets the next event */
    for (uint32_t i = 0; i < HANDSHAKER_SESSIONS_MAX; i++)
        (void)ask(server, HANDSHAKE_START, false, ++last_key, NULL);
    r = request_of(HANDSHAKE_CONTINUE, true, oldest.server_flight.own_key, &oldest.client);
    assert_true(handshaker_request(server, &r));
    struct outcome o = handshake(client, server);
    assert_agreed(&o, PACKET_AES_256_GCM);
}

/* ---- a client that is written from the specification ---- */

static struct handshake_event raw_in, raw_out;
static size_t raw_read;

static ssize_t raw_pull(gnutls_transport_ptr_t unused, void *bytes, size_t room) {
    (void)unused;
    size_t length = raw_in.flight_bytes - raw_read < room ? raw_in.flight_bytes - raw_read : room;
    memcpy(bytes, raw_in.flight + raw_read, length);
    raw_read += length;
    errno = EAGAIN;
    return length ? (ssize_t)length : -1;
}

static ssize_t raw_push(gnutls_transport_ptr_t unused, const void *bytes, size_t length) {
    (void)unused;
    memcpy(raw_out.flight + raw_out.flight_bytes, bytes, length);
    raw_out.flight_bytes = (uint16_t)(raw_out.flight_bytes + length);
    return (ssize_t)length;
}

/* Returns the server's last event. */
static struct handshake_event raw_handshake(const char *priority, bool alpn,
                                            gnutls_certificate_credentials_t credentials,
                                            char ret_keys[64]) {
    gnutls_session_t session;
    unsigned char name[] = "maroon/1";
    assert_int_equal(gnutls_init(&session, GNUTLS_CLIENT | GNUTLS_NONBLOCK), 0);
    assert_int_equal(gnutls_priority_set_direct(session, priority, NULL), 0);
    assert_int_equal(gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, credentials), 0);
    if (alpn)
        assert_int_equal(gnutls_alpn_set_protocols(session, &(gnutls_datum_t){name, 8}, 1, 0), 0);
    gnutls_transport_set_pull_function(session, raw_pull);
    gnutls_transport_set_push_function(session, raw_push);
    gnutls_handshake_set_timeout(session, 0);
    raw_in = raw_out = (struct handshake_event){.own_key = 0x04030201};
    raw_read = 0;
    assert_int_equal(gnutls_handshake(session), GNUTLS_E_AGAIN);
    raw_in = ask(server, HANDSHAKE_START, true, 0x08070605, &raw_out);
    if (raw_in.kind == HANDSHAKE_FLIGHT) {
        raw_out.flight_bytes = 0;
        assert_int_equal(gnutls_handshake(session), 0);
        assert_int_equal(gnutls_prf_rfc5705(session, 23, "EXPORTER-maroon-packets", 9,
                                            "\2\1\2\3\4\5\6\7\10", 64, ret_keys),
                         0);
        raw_in = ask(server, HANDSHAKE_CONTINUE, true, 0x08070605, &raw_out);
    }
    gnutls_deinit(session);
    return raw_in;
}

static void another_client_gets_the_specified_keys_or_is_refused(void **state) {
    (void)state;
    const char *good = "NORMAL:-GROUP-ALL:+GROUP-X25519";
    const char *bad[] = {"NORMAL:-VERS-TLS1.3", "NORMAL:-GROUP-X25519",
                         "NORMAL:-CIPHER-ALL:+AES-128-GCM"};
    struct identity *identity = security_identity(gateway);
    gnutls_certificate_credentials_t own = identity_credentials(identity), none;
    char keys[64];
    struct handshake_event event = raw_handshake(good, true, own, keys);
    assert_int_equal(event.kind, HANDSHAKE_DONE);
    assert_memory_equal(event.client_key, keys, 32);
    assert_memory_equal(event.server_key, keys + 32, 32);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        event = raw_handshake(bad[i], true, own, keys);
        assert_refused(&event, IDENTITY_TLS_FAILED);
    }
    event = raw_handshake(good, false, own, keys);
    assert_refused(&event, IDENTITY_TLS_FAILED);
    assert_int_equal(gnutls_certificate_allocate_credentials(&none), 0);
    event = raw_handshake(good, true, none, keys);
    assert_refused(&event, IDENTITY_NO_CERTIFICATE);
    gnutls_certificate_free_credentials(none);
    identity_release(identity);
}

/* ---- floods ---- */

static uint64_t other_threads_cpu_us(void) {
    return clock_read_us(CLOCK_PROCESS_CPUTIME_ID) - clock_read_us(CLOCK_THREAD_CPUTIME_ID);
}

/* On a busy machine the thread gets less than the node ports' share, so they never run out of it. */
static void busy_node_ports_do_not_starve_gateways(void **state) {
    (void)state;
    struct handshaker_link *ingress = link_of(node, true, true), *busy = link_of(node, false, true);
    struct handshake_event hello = ask(client, HANDSHAKE_START, false, ++last_key, NULL);
    usleep(HANDSHAKER_BURST_US * 100 / HANDSHAKER_NODES_PERCENT); /* the share is saved up again */
    for (uint32_t i = 0; i < HANDSHAKER_RING_COUNT; i++) {
        struct handshake_request r = request_of(HANDSHAKE_START, true, ++last_key, &hello);
        assert_true(handshaker_request(busy, &r));
        if (i == HANDSHAKER_RING_COUNT / 4)
            assert_true(handshaker_request(ingress, &r));
    }
    for (uint32_t i = 0; i < HANDSHAKER_RING_COUNT * 3 / 4; i++)
        (void)next_event(busy);
    assert_true(handshaker_has_event(ingress));
    handshaker_link_close(busy);
    handshaker_link_close(ingress);
}

/* An upper bound on CPU time holds however slow the machine is. */
static void a_flood_gets_a_small_share_and_nodes_still_connect(void **state) {
    (void)state;
    struct handshaker_link *flooded = link_of(node, true, true);
    struct handshake_event hello = ask(client, HANDSHAKE_START, false, ++last_key, NULL), event;
    uint64_t began_us = clock_read_us(CLOCK_MONOTONIC), cpu_us = other_threads_cpu_us();
    uint64_t passed_us = 0;
    uint32_t served = 0;
    for (; passed_us < 1500000 || !served; passed_us = clock_read_us(CLOCK_MONOTONIC) - began_us) {
        while (handshaker_event_next(flooded, &event))
            served++;
        while (handshaker_has_room(flooded)) {
            struct handshake_request r = request_of(HANDSHAKE_START, true, ++last_key, &hello);
            assert_true(handshaker_request(flooded, &r));
        }
        usleep(2000);
    }
    cpu_us = other_threads_cpu_us() - cpu_us;
    print_message("%u ClientHellos in %lu us, with %lu us of CPU\n", served,
                  (unsigned long)passed_us, (unsigned long)cpu_us);
    assert_true(cpu_us < 2 * (HANDSHAKER_BURST_US + passed_us * HANDSHAKER_GATEWAYS_PERCENT / 100));
    struct outcome o = handshake(client, server); /* while the flooded link's rings fill up */
    assert_agreed(&o, PACKET_AES_256_GCM);
    handshaker_link_close(flooded);
}

static void log_lines_are_limited_by_reason_and_address(void **state) {
    (void)state;
    static struct refusal_log log;
    struct refusal_notice n = {.kind = REFUSAL_BY_PEER, .refusal = IDENTITY_EXPIRED, .ipv4 = 1};
    assert_true(refusal_log_write(&log, gateway, &n, "", 1));
    assert_int_equal(logged("refused_by_peer reason=expired", "this process's certificate"), 1);
    n.port++;
    assert_false(refusal_log_write(&log, gateway, &n, "", REFUSAL_LOG_QUIET_US));
    assert_true(refusal_log_write(&log, gateway, &n, "", REFUSAL_LOG_QUIET_US + 1));
    n.ipv4++;
    assert_true(refusal_log_write(&log, gateway, &n, "", REFUSAL_LOG_QUIET_US + 2));
    n.refusal = 200; /* a peer may send any value */
    assert_true(refusal_log_write(&log, gateway, &n, "", REFUSAL_LOG_QUIET_US + 3));
    n.refusal = 201;
    assert_false(refusal_log_write(&log, gateway, &n, "", REFUSAL_LOG_QUIET_US + 4));
}

static void a_gateway_is_logged_once_for_each_address(void **state) {
    (void)state;
    static struct gateway_log log;
    struct peer_identity peer = {.name = "edge", .serial = "0a"};
    for (uint16_t port = 0; port < GATEWAY_LOG_LINES_PER_WINDOW; port++) {
        assert_true(gateway_log_write(&log, &peer, 1, port, 1));
        assert_false(gateway_log_write(&log, &peer, 1, port, 2));
    }
    assert_false(gateway_log_write(&log, &peer, 2, 0, 3));
    assert_false(gateway_log_write(&log, &peer, 1, 0, GATEWAY_LOG_WINDOW_US));
    assert_true(gateway_log_write(&log, &peer, 2, 0, GATEWAY_LOG_WINDOW_US));
    assert_int_equal(logged("peer=0.0.0.2:0 peer_name=edge peer_serial=0a", "omitted=1"), 1);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(aes_is_used_only_if_both_have_it),
        cmocka_unit_test(a_long_chain_takes_several_pieces),
        cmocka_unit_test(both_sides_refuse_bad_certificates),
        cmocka_unit_test(garbage_fails_the_handshake),
        cmocka_unit_test(cancelled_and_displaced_handshakes_are_forgotten),
        cmocka_unit_test(another_client_gets_the_specified_keys_or_is_refused),
        cmocka_unit_test(busy_node_ports_do_not_starve_gateways),
        cmocka_unit_test(a_flood_gets_a_small_share_and_nodes_still_connect),
        cmocka_unit_test(log_lines_are_limited_by_reason_and_address),
        cmocka_unit_test(a_gateway_is_logged_once_for_each_address),
    };
    return cmocka_run_group_tests(tests, start, stop);
}
