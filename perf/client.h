/* perf_client: a gateway inside the measuring thread: the gateway's core and the port that the
 * library uses, polled by the caller instead of a thread of its own.
 *
 * Threads: the caller's.
 * Ownership: the net stays the caller's; requests are copied. */
#ifndef MAROON_PERF_CLIENT_H
#define MAROON_PERF_CLIENT_H

#include "dataplane/net/net.h"
#include "gateway/core/gateway_core.h"

struct perf_client;

/* Called for each result, inside perf_client_poll. */
typedef void (*perf_client_done)(void *context, void *user, const struct gateway_core_done *done);

struct perf_client_config {
    struct net *net;
    uint32_t node_count;
    const struct net_address *nodes;
    uint64_t owner; /* random, not 0 */
    uint32_t parts_max;
    uint32_t transaction_max_bytes;
    perf_client_done done;
    void *context;
};

/* Returns NULL without memory. */
struct perf_client *perf_client_open(const struct perf_client_config *config);
void perf_client_close(struct perf_client *client);

/* Takes what came. Returns the packets received. */
uint32_t perf_client_poll(struct perf_client *client, uint64_t now_us);

/* As gateway_core_submit. Nothing leaves before the next flush. */
int perf_client_submit(struct perf_client *client, uint64_t now_us, uint32_t service,
                       uint32_t method, const void *payload, uint32_t length_bytes, void *user);

/* The same with an idempotency key of 16 bytes. */
int perf_client_submit_keyed(struct perf_client *client, uint64_t now_us, uint32_t service,
                             uint32_t method, const void *payload, uint32_t length_bytes,
                             const uint8_t *key, void *user);

/* As gateway_core_submit_system, which may call an internal method. */
int perf_client_submit_system(struct perf_client *client, uint64_t now_us, uint32_t service,
                              uint32_t method, const void *payload, uint32_t length_bytes,
                              void *user);

/* For parts of a gateway other than its core. `intercept` sees each frame from a node first, and returns
 * whether it has consumed it. */
typedef bool (*perf_client_take)(void *context, uint64_t now_us, uint8_t node,
                                 const struct wire_frame *frame);
void perf_client_intercept(struct perf_client *client, perf_client_take intercept, void *context);
/* As gateway_core_shell.send, with the client as `context`. */
void perf_client_send(void *context, uint8_t node, enum wire_kind kind, uint8_t flags,
                      const void *payload, uint32_t payload_bytes, const void *tail,
                      uint32_t tail_bytes);

/* Sends what was submitted and what must go again. Once per pass, after the poll. */
void perf_client_flush(struct perf_client *client, uint64_t now_us);

/* Says to every node that this gateway holds `range`, which opens it once the arbiter agrees. */
void perf_client_claim(struct perf_client *client, uint64_t now_us, uint64_t range);

/* Asks a node what changed since the last answer, as a gateway with watches does. */
void perf_client_ask_changes(struct perf_client *client, uint64_t now_us, uint8_t node);
/* How many answers have listed changed keys. */
uint64_t perf_client_change_lists(const struct perf_client *client);

/* Holds a range and has heard a leader. */
bool perf_client_ready(const struct perf_client *client, uint64_t now_us);
/* gateway_core_patience_us. */
uint32_t perf_client_patience_us(const struct perf_client *client);
void perf_client_facts(const struct perf_client *client, uint64_t now_us,
                       struct gateway_core_facts *ret_facts);

#endif
