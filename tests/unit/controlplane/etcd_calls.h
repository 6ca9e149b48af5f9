/* An event loop and blocking calls for the tests of the etcd client. A test program includes this
 * header once, and uses it from one thread. A call that never completes fails the test. */
#ifndef MAROON_TESTS_ETCD_CALLS_H
#define MAROON_TESTS_ETCD_CALLS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "arbiter_node.h"
#include "controlplane/etcd/etcd.h"

static struct loop *loop;
static struct http_client *http;

/* What the callback of a call or a watch has received. */
struct seen {
    bool done;
    int error;
    struct etcd_answer answer; /* without its responses */
    uint32_t kv_count;         /* in the first response */
    struct etcd_kv kv;         /* the first of those; its pointers are no longer valid */
    char value[256];
    uint32_t created, events;
    char event_value[64]; /* of the last event */
};

static inline int open_loop(void) {
    loop = loop_create();
    http = http_client_create(loop);
    return loop && http ? 0 : -1;
}

static inline void close_loop(void) {
    http_client_destroy(http);
    loop_destroy(loop);
}

/* The caller destroys the client. */
static inline struct etcd *open_client(const struct etcd_config *config) {
    struct etcd *etcd = etcd_create(loop, http, config);
    assert_non_null(etcd);
    return etcd;
}

static inline void on_done(void *context, const struct etcd_answer *answer) {
    struct seen *seen = context;
    seen->done = true;
    seen->error = answer->error;
    seen->answer = *answer;
    seen->answer.responses = NULL;
    seen->kv_count = answer->response_count ? answer->responses[0].kv_count : 0;
    if (seen->kv_count) {
        seen->kv = answer->responses[0].kvs[0];
        snprintf(seen->value, sizeof seen->value, "%.255s", seen->kv.value);
    }
}

static inline void on_change(void *context, const struct etcd_change *change) {
    struct seen *seen = context;
    seen->created += change->kind == ETCD_CHANGE_CREATED;
    seen->events += change->event_count;
    if (change->event_count)
        snprintf(seen->event_value, sizeof seen->event_value, "%.63s",
                 change->events[change->event_count - 1].kv.value);
}

static inline struct seen await_call(const struct seen *seen) {
    assert_false(seen->done); /* the callback never runs before the call returns */
    assert_true(arbiter_run_until(loop, &seen->done, PATIENCE_MS));
    return *seen;
}

static inline struct seen range(struct etcd *etcd, const char *key) {
    struct seen seen = {0};
    assert_int_equal(etcd_range(etcd, key, NULL, 0, on_done, &seen), 0);
    return await_call(&seen);
}

static inline struct seen put_leased(struct etcd *etcd, const char *key, const char *value,
                                     uint64_t lease) {
    struct seen seen = {0};
    assert_int_equal(etcd_put(etcd, key, value, lease, on_done, &seen), 0);
    return await_call(&seen);
}

static inline struct seen put(struct etcd *etcd, const char *key, const char *value) {
    return put_leased(etcd, key, value, 0);
}

#endif
