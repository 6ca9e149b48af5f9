#include "perf/client.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "dataplane/port/port.h"
#include "proto/wire_watch.h"

struct perf_client {
    struct perf_client_config config;
    struct port port;
    struct gateway_core *core;
    struct net_peer *peers[WIRE_NODES_MAX];
    uint64_t now_us;
    uint64_t changes_seq, change_lists;
    perf_client_take intercept;
    void *intercept_context;
};

void perf_client_send(void *context, uint8_t node, enum wire_kind kind, uint8_t flags,
                      const void *payload, uint32_t payload_bytes, const void *tail,
                      uint32_t tail_bytes) {
    struct perf_client *c = context;
    outbox_frame(&c->port.outbox, c->peers[node], c->now_us, kind, flags, payload, payload_bytes,
                 tail, tail_bytes);
}

static void core_done(void *context, const struct gateway_core_done *done) {
    struct perf_client *c = context;
    c->config.done(c->config.context, done->user, done);
}

static void core_state(void *context, const struct gateway_core_state *state) {
    (void)context, (void)state; /* nothing is queried here */
}

static void core_ranges(void *context, uint64_t owner, const uint64_t ranges[2]) {
    (void)owner; /* nothing is pinned here: it stays */
    struct perf_client *c = context;
    net_session_set_ranges(c->port.sessions, ranges);
}

static void *take(size_t bytes) {
    return aligned_alloc(64, (bytes + 63) & ~(size_t)63);
}

static bool open_port(struct perf_client *c) {
    struct net_session_config s = {.role = WIRE_ROLE_GATEWAY,
                                   .stage = WIRE_STAGE_INGRESS,
                                   .incarnation = c->config.owner,
                                   .capacity = 16,
                                   .ranges = {WIRE_RANGE_NONE, WIRE_RANGE_NONE}};
    s.session = randombytes_random() | 1;
    randombytes_buf(&s.process_token, sizeof s.process_token);
    if (port_open(&c->port, c->config.net, 0, &s))
        return false;
    for (uint32_t i = 0; i < c->config.node_count; i++)
        c->peers[i] = net_session_add_node(c->port.sessions, NET_INDEX_UNKNOWN, c->config.nodes[i]);
    return true;
}

struct perf_client *perf_client_open(const struct perf_client_config *config) {
    struct perf_client *c = calloc(1, sizeof *c);
    if (!c)
        return NULL;
    c->config = *config;
    struct gateway_core_config g = {.owner = config->owner,
                                    .pinned_range = WIRE_RANGE_NONE,
                                    .node_count = (uint8_t)config->node_count,
                                    .parts_max = config->parts_max,
                                    .transaction_max_bytes = config->transaction_max_bytes,
                                    .result_max_bytes = config->transaction_max_bytes + 4096};
    struct gateway_core_shell shell = {c,          perf_client_send, core_done,
                                       core_state, core_ranges,      NULL};
    size_t bytes = gateway_core_size(&g);
    void *memory = bytes ? take(bytes) : NULL;
    if (memory && open_port(c)) {
        c->core = gateway_core_init(memory, &g, &shell, 0);
        return c;
    }
    free(memory);
    perf_client_close(c);
    return NULL;
}

void perf_client_close(struct perf_client *c) {
    if (!c)
        return;
    port_close(&c->port);
    free(c->core);
    free(c);
}

static void take_changes(struct perf_client *c, const struct wire_frame *frame) {
    const struct wire_read_result *result = (const void *)frame->payload;
    const struct wire_watch_list *list = (const void *)(result + 1);
    if (result->offset_bytes || frame->length_bytes < sizeof *result + sizeof *list)
        return;
    c->changes_seq = result->epoch_seq;
    c->change_lists += list->hash_count > 0;
}

static void take_frame(void *context, struct net_received *received,
                       const struct wire_frame *frame) {
    struct perf_client *c = context;
    uint8_t node = 0;
    while (node < c->config.node_count && c->peers[node] != received->peer)
        node++;
    if (c->intercept && node < c->config.node_count &&
        c->intercept(c->intercept_context, c->now_us, node, frame))
        return;
    if (frame->kind == WIRE_READ_RESULT)
        take_changes(c, frame);
    else if (node < c->config.node_count && frame->kind != WIRE_HELLO)
        (void)gateway_core_frame(c->core, c->now_us, node, frame);
}

void perf_client_intercept(struct perf_client *c, perf_client_take intercept, void *context) {
    c->intercept = intercept;
    c->intercept_context = context;
}

uint32_t perf_client_poll(struct perf_client *c, uint64_t now_us) {
    c->now_us = now_us;
    return port_receive(&c->port, now_us, take_frame, c);
}

int perf_client_submit(struct perf_client *c, uint64_t now_us, uint32_t service, uint32_t method,
                       const void *payload, uint32_t length_bytes, void *user) {
    uint64_t id;
    c->now_us = now_us;
    return gateway_core_submit(c->core, now_us, service, method, payload, length_bytes, NULL, NULL,
                               user, &id);
}

int perf_client_submit_keyed(struct perf_client *c, uint64_t now_us, uint32_t service,
                             uint32_t method, const void *payload, uint32_t length_bytes,
                             const uint8_t *key, void *user) {
    uint64_t id;
    const struct wire_hash request_hash = wire_hash_blake2b(payload, length_bytes);
    c->now_us = now_us;
    return gateway_core_submit(c->core, now_us, service, method, payload, length_bytes, key,
                               request_hash.bytes, user, &id);
}

int perf_client_submit_system(struct perf_client *c, uint64_t now_us, uint32_t service,
                              uint32_t method, const void *payload, uint32_t length_bytes,
                              void *user) {
    uint64_t id;
    c->now_us = now_us;
    return gateway_core_submit_system(c->core, now_us, service, method, payload, length_bytes, user,
                                      &id);
}

void perf_client_flush(struct perf_client *c, uint64_t now_us) {
    c->now_us = now_us;
    gateway_core_tick(c->core, now_us);
    outbox_flush(&c->port.outbox, now_us);
}

void perf_client_claim(struct perf_client *c, uint64_t now_us, uint64_t range) {
    struct wire_range_renew renew = {.owner = c->config.owner, .range = range};
    c->now_us = now_us;
    for (uint32_t i = 0; i < c->config.node_count; i++)
        perf_client_send(c, (uint8_t)i, WIRE_RANGE_RENEW, 0, &renew, sizeof renew, NULL, 0);
}

void perf_client_ask_changes(struct perf_client *c, uint64_t now_us, uint8_t node) {
    const struct wire_read read = {1, c->changes_seq, WIRE_WATCH_SERVICE, WIRE_WATCH_CHANGES};
    const struct wire_changes_request request = {c->changes_seq, WIRE_WATCH_CHANGE_HASHES_MAX};
    c->now_us = now_us;
    perf_client_send(c, node, WIRE_READ, WIRE_READ_TRACKED, &read, sizeof read, &request,
                     sizeof request);
}

uint64_t perf_client_change_lists(const struct perf_client *c) {
    return c->change_lists;
}

bool perf_client_ready(const struct perf_client *c, uint64_t now_us) {
    struct gateway_core_facts f;
    gateway_core_facts(c->core, now_us, &f);
    return f.range != WIRE_RANGE_NONE && f.leader != 255;
}

uint32_t perf_client_patience_us(const struct perf_client *c) {
    return gateway_core_patience_us(c->core);
}

void perf_client_facts(const struct perf_client *c, uint64_t now_us,
                       struct gateway_core_facts *ret_facts) {
    gateway_core_facts(c->core, now_us, ret_facts);
}
