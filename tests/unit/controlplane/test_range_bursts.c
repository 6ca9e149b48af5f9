/* Bursts of range requests drain at the pace of a slow etcd.
 *
 * Time is virtual, and etcd is a mock that serves one transaction or lease grant after the other. Like the real
 * one, it also applies those whose callers have timed out. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/log.h"
#include "controlplane/arbiter/arbiter_etcd.h"
#include "maroon/error.h"

#define NODES 3
#define GATEWAYS_MAX 200
#define KEYS_MAX 2048
#define LEASES_MAX 8192
#define TIMEOUT_MS 2000
#define TICK_MS 20
#define ASK_MS 200 /* as a gateway, which asks one node after the other */
#define FIRST_PINNED 5000

static struct loop *loop;
static uint64_t now_ms;

/* ---- the mock ---- */

struct request {
    struct request *next;
    struct loop_timer served, timed_out;
    uint64_t sent_ms;
    etcd_done done; /* NULL once it has timed out */
    void *context;
    uint64_t lease; /* 0 for a transaction */
    uint32_t ttl_s; /* 0 for a keep-alive */
    struct etcd_txn txn;
    struct etcd_compare compares[ETCD_OPERATIONS_MAX];
    struct etcd_operation success[ETCD_OPERATIONS_MAX], failure[ETCD_OPERATIONS_MAX];
    char *texts[5 * ETCD_OPERATIONS_MAX];
    size_t text_count;
};

static struct {
    uint64_t write_ms, busy_until_ms, revision, write_count;
    struct request *requests;
    struct etcd_kv keys[KEYS_MAX]; /* mod_revision is 0 if the key is absent */
    char values[KEYS_MAX][160];
    size_t key_count, lease_count;
    struct lease {
        uint64_t id, ttl_ms, expires_ms;
    } leases[LEASES_MAX];
} mock;

static struct lease *live_lease(uint64_t id) {
    for (size_t i = 0; i < mock.lease_count; i++)
        if (mock.leases[i].id == id && mock.leases[i].expires_ms > now_ms)
            return &mock.leases[i];
    return NULL;
}

static struct etcd_kv *key_of(const char *name) {
    struct etcd_kv *kv = mock.keys;
    while (kv < mock.keys + mock.key_count && strcmp(kv->key, name) != 0)
        kv++;
    if (kv == mock.keys + mock.key_count) {
        assert_true(++mock.key_count < KEYS_MAX);
        snprintf(kv->key, sizeof kv->key, "%s", name);
        kv->value = mock.values[kv - mock.keys];
    }
    if (kv->lease && !live_lease(kv->lease))
        kv->mod_revision = kv->lease = 0;
    return kv;
}

static void apply_txn(const struct etcd_txn *txn, struct etcd_answer *answer) {
    static struct etcd_response responses[ETCD_OPERATIONS_MAX];
    answer->succeeded = true;
    for (uint32_t i = 0; i < txn->compare_count; i++) /* CREATE is compared only with 0 */
        answer->succeeded &= key_of(txn->compares[i].key)->mod_revision == txn->compares[i].number;
    const struct etcd_operation *operations = answer->succeeded ? txn->success : txn->failure;
    answer->responses = responses;
    answer->response_count = answer->succeeded ? txn->success_count : txn->failure_count;
    for (uint32_t i = 0; i < answer->response_count; i++)
        if (operations[i].lease && !live_lease(operations[i].lease)) {
            answer->error = MRN_ERR_NOT_FOUND;
            return;
        }

    answer->revision = ++mock.revision;
    for (uint32_t i = 0; i < answer->response_count; i++) {
        struct etcd_kv *kv = key_of(operations[i].key);
        if (operations[i].kind == ETCD_OP_PUT) {
            snprintf(mock.values[kv - mock.keys], sizeof *mock.values, "%s", operations[i].value);
            kv->mod_revision = mock.revision;
            kv->lease = operations[i].lease;
        } else if (operations[i].kind == ETCD_OP_DELETE) {
            kv->mod_revision = kv->lease = 0;
        }
        responses[i] = (struct etcd_response){.kvs = kv, .kv_count = kv->mod_revision != 0};
    }
}

static void respond(struct request *request, struct etcd_answer *answer) {
    const etcd_done done = request->done;
    request->done = NULL;
    answer->latency_us = (now_ms - request->sent_ms) * 1000;
    if (done)
        done(request->context, answer);
}

static void time_out(void *context) {
    respond(context, &(struct etcd_answer){.error = MRN_ERR_UNKNOWN_OUTCOME});
}

static void request_free(struct request *request) {
    struct request **link = &mock.requests;
    while (*link != request)
        link = &(*link)->next;
    *link = request->next;
    loop_timer_clear(loop, &request->served);
    loop_timer_clear(loop, &request->timed_out);
    for (size_t i = 0; i < request->text_count; i++)
        free(request->texts[i]);
    free(request);
}

static void serve(void *context) {
    struct request *request = context;
    struct etcd_answer answer = {0};
    struct lease *lease = live_lease(request->lease);
    if (!request->lease) {
        apply_txn(&request->txn, &answer);
    } else if (lease && request->ttl_s) {
        answer.error = MRN_ERR_EXISTS;
    } else if (lease) {
        lease->expires_ms = now_ms + lease->ttl_ms;
        answer.ttl_s = lease->ttl_ms / 1000;
    } else if (request->ttl_s) {
        const uint64_t ttl_ms = request->ttl_s * UINT64_C(1000);
        assert_true(mock.lease_count < LEASES_MAX);
        mock.leases[mock.lease_count++] = (struct lease){request->lease, ttl_ms, now_ms + ttl_ms};
    }
    respond(request, &answer);
    request_free(request);
}

static struct request *request_add(bool queues, uint32_t timeout_ms, etcd_done done,
                                   void *context) {
    struct request *request = calloc(1, sizeof *request);
    assert_non_null(request);
    request->next = mock.requests;
    mock.requests = request;
    request->sent_ms = now_ms;
    request->done = done;
    request->context = context;
    if (queues) {
        mock.busy_until_ms =
            (mock.busy_until_ms > now_ms ? mock.busy_until_ms : now_ms) + mock.write_ms;
        mock.write_count++;
    }
    loop_timer_set(loop, &request->served, queues ? mock.busy_until_ms - now_ms : 1, serve,
                   request);
    loop_timer_set(loop, &request->timed_out, timeout_ms ? timeout_ms : TIMEOUT_MS, time_out,
                   request);
    return request;
}

static const char *keep(struct request *request, const char *text) {
    return text ? request->texts[request->text_count++] = strdup(text) : NULL;
}

static void copy_operations(struct request *request, struct etcd_operation *to,
                            const struct etcd_operation *from, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        to[i] = from[i];
        to[i].key = keep(request, from[i].key);
        to[i].value = keep(request, from[i].value);
    }
}

typeof(etcd_transaction) __wrap_etcd_transaction;
int __wrap_etcd_transaction(struct etcd *, const struct etcd_txn *txn, etcd_done done,
                            void *context) {
    struct request *request = request_add(true, txn->timeout_ms, done, context);
    request->txn = *txn;
    request->txn.compares = request->compares;
    request->txn.success = request->success;
    request->txn.failure = request->failure;
    for (uint32_t i = 0; i < txn->compare_count; i++) {
        request->compares[i] = txn->compares[i];
        request->compares[i].key = keep(request, txn->compares[i].key);
    }
    copy_operations(request, request->success, txn->success, txn->success_count);
    copy_operations(request, request->failure, txn->failure, txn->failure_count);
    return 0;
}

typeof(etcd_lease_grant) __wrap_etcd_lease_grant;
int __wrap_etcd_lease_grant(struct etcd *, uint64_t lease, uint32_t ttl_s, uint32_t timeout_ms,
                            etcd_done done, void *context) {
    struct request *request = request_add(true, timeout_ms, done, context);
    request->lease = lease;
    request->ttl_s = ttl_s;
    return 0;
}

typeof(etcd_lease_keep_alive) __wrap_etcd_lease_keep_alive;
int __wrap_etcd_lease_keep_alive(struct etcd *, uint64_t lease, uint32_t timeout_ms, etcd_done done,
                                 void *context) {
    request_add(false, timeout_ms, done, context)->lease = lease;
    return 0;
}

typeof(etcd_default_timeout_ms) __wrap_etcd_default_timeout_ms;
uint32_t __wrap_etcd_default_timeout_ms(const struct etcd *) {
    return TIMEOUT_MS;
}

typeof(etcd_retry_delay_ms) __wrap_etcd_retry_delay_ms;
uint32_t __wrap_etcd_retry_delay_ms(struct etcd *) {
    return 100;
}

typeof(clock_gettime) __wrap_clock_gettime;
int __wrap_clock_gettime(clockid_t, struct timespec *ret_time) {
    *ret_time = (struct timespec){(time_t)(now_ms / 1000), (long)(now_ms % 1000 * 1000000)};
    return 0;
}

/* ---- nodes and gateways ---- */

static struct arbiter_etcd nodes[NODES];
static struct gateway {
    uint64_t range, holder;   /* 0 until it is granted */
} gateways[GATEWAYS_MAX + 1]; /* by owner */

static void on_grant(void *, const struct arbiter_grant *grant) {
    if (grant->outcome == WIRE_RANGE_GRANTED && !gateways[grant->owner].range)
        gateways[grant->owner] = (struct gateway){grant->range, grant->held_by};
}

static int start(void **) {
    static const struct arbiter_sink sink = {.range_granted = on_grant};
    now_ms = 1000;
    loop = loop_create();
    memset(&mock, 0, sizeof mock);
    memset(gateways, 0, sizeof gateways);
    for (size_t i = 0; i < NODES; i++)
        nodes[i] = (struct arbiter_etcd){.base.setup = {.loop = loop, .sink = &sink},
                                         .ready = true,
                                         .range_ttl_s = 10,
                                         .next_range = 1};
    return loop ? 0 : -1;
}

static int stop(void **) {
    for (size_t i = 0; i < NODES; i++)
        arbiter_etcd_ranges_stop(&nodes[i]);
    while (mock.requests)
        request_free(mock.requests);
    loop_destroy(loop);
    return 0;
}

static void run_until_next_request(void) {
    for (int i = 0; i < ASK_MS / TICK_MS; i++) {
        now_ms += TICK_MS;
        loop_run_once(loop, 0);
    }
}

/* Returns the number of gateways that still wait. */
static size_t ask(size_t count, bool pins) {
    size_t waiting_count = 0;
    for (uint64_t owner = 1; owner <= count; owner++)
        if (!gateways[owner].range) {
            arbiter_etcd_range_request(&nodes[(owner + now_ms / ASK_MS) % NODES].base, owner, 1,
                                       pins ? FIRST_PINNED + owner : WIRE_RANGE_NONE, 0);
            waiting_count++;
        }
    run_until_next_request();
    return waiting_count;
}

/* Each node may spend a few writes on each gateway, and etcd must not stand idle for long. */
static void expect_drain(size_t count, bool pins) {
    const uint64_t budget = count * NODES * 5, writes_before = mock.write_count;
    const uint64_t until_ms = (mock.busy_until_ms > now_ms ? mock.busy_until_ms : now_ms) +
                              budget * (mock.write_ms + TICK_MS);
    while (ask(count, pins)) {
        assert_in_range(mock.write_count - writes_before, 0, budget);
        assert_in_range(now_ms, 0, until_ms);
    }
    for (size_t i = 1; i <= count; i++)
        for (size_t j = 1; j < i; j++)
            assert_int_not_equal(gateways[i].range, gateways[j].range);
}

static void test_bursts_drain_at_any_pace(void **state) {
    static const uint64_t WRITE_MS[] = {1, 50, 100, 150, 300, 600, 1000};
    for (size_t i = 0; i < sizeof WRITE_MS / sizeof *WRITE_MS; i++)
        for (int pins = 0; pins < 2; pins++) {
            stop(state);
            start(state);
            mock.write_ms = WRITE_MS[i];
            expect_drain(60, pins);
            printf("%4d ms a write%s: %d writes in %d ms\n", (int)mock.write_ms,
                   pins ? ", pinned" : "", (int)mock.write_count, (int)now_ms - 1000);
        }
}

static void test_burst_drains_after_a_stall(void **) {
    mock.write_ms = 150;
    mock.busy_until_ms = now_ms + 30000;
    expect_drain(24, false);
}

static void test_open_window_closes_when_etcd_slows_down(void **) {
    mock.write_ms = 1;
    (void)ask(GATEWAYS_MAX, false);
    assert_true(nodes[0].op_count > 0 && nodes[0].op_window > 16);
    mock.write_ms = 300;
    expect_drain(GATEWAYS_MAX, false);
}

static void test_seals_drain_beside_a_burst(void **) {
    mock.write_ms = 1;
    expect_drain(100, false);
    mock.write_ms = 150;
    for (size_t owner = 1; owner <= 100; owner++)
        for (size_t i = 0; i < NODES; i++)
            arbiter_etcd_range_sealed(&nodes[i].base, owner, gateways[owner].range, 7, false);
    expect_drain(GATEWAYS_MAX, false);

    const uint64_t until_ms = now_ms + mock.write_ms * 100 * NODES * 5;
    while (nodes[0].op_count + nodes[1].op_count + nodes[2].op_count) {
        run_until_next_request();
        assert_in_range(now_ms, 0, until_ms);
    }
    for (size_t owner = 1; owner <= 100; owner++) {
        char key[ETCD_KEY_MAX + 1];
        struct arbiter_range record = {0};
        arbiter_etcd_key_number(&nodes[0], "ranges/", gateways[owner].range, key);
        assert_int_equal(arbiter_decode_range(key_of(key)->value, &record), 0);
        assert_true(record.sealed);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_bursts_drain_at_any_pace, start, stop),
        cmocka_unit_test_setup_teardown(test_burst_drains_after_a_stall, start, stop),
        cmocka_unit_test_setup_teardown(test_open_window_closes_when_etcd_slows_down, start, stop),
        cmocka_unit_test_setup_teardown(test_seals_drain_beside_a_burst, start, stop),
    };
    mrn_log_set_level(MRN_LOG_ERROR);
    return cmocka_run_group_tests_name("range_bursts", tests, NULL, NULL);
}
