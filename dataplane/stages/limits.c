/* What each gateway says that it can take, on the status page, and what it is told of the cluster.
 * Thread: the gateway's ingress. */
#include "dataplane/stages/internal.h"

static_assert(MAILBOX_GATEWAYS_MAX >= INGRESS_MAX << GATEWAY_BITS, "a place for every number");

#define SAID(peer) ((peer)->user_tag) /* transaction_bytes << 32 | results_kept; 0: nothing */

void stage_limits_heard(struct ingress *in, const struct net_peer *peer, uint32_t number) {
    struct mailbox_gateway *gateway = &in->stage->status->gateways[number];
    atomic_store_explicit(&gateway->address,
                          (uint64_t)peer->address.ipv4 << 16 | peer->address.port,
                          memory_order_relaxed);
    atomic_store_explicit(&gateway->owner, peer->incarnation, memory_order_relaxed);
    atomic_store_explicit(&gateway->limits, SAID(peer), memory_order_relaxed);
    atomic_store_explicit(&gateway->heard_ns, in->worker->now_ns, memory_order_relaxed);
}

/* The cluster's, or less: what an operator wants to set, once gateways manage with it. */
static uint32_t results_kept(const struct stage *s, uint64_t now_ns) {
    uint32_t rules = stage_setting_told(s, WIRE_SETTING_results_kept);
    uint64_t until_ns = atomic_load_explicit(&s->status->wanted_until_ns, memory_order_acquire);
    uint64_t wanted = atomic_load_explicit(&s->status->wanted_results_kept, memory_order_relaxed);
    return now_ns < until_ns && wanted < rules ? (uint32_t)wanted : rules;
}

void stage_limits_take(struct ingress *in, struct net_peer *peer, uint32_t number,
                       const struct wire_frame *frame) {
    struct wire_limits limits;
    memcpy(&limits, frame->payload, sizeof limits);
    SAID(peer) = (uint64_t)limits.transaction_bytes << 32 | limits.results_kept;
    stage_limits_heard(in, peer, number);
    stage_directory_send(in, peer);
    limits.transaction_bytes = stage_setting_told(in->stage, WIRE_SETTING_max_transaction_bytes);
    limits.results_kept = results_kept(in->stage, in->worker->now_ns);
    if (limits.transaction_bytes && limits.results_kept) /* else no state is here yet */
        outbox_frame(&in->port.outbox, peer, in->worker->now_us, WIRE_LIMITS, 0, &limits,
                     sizeof limits, NULL, 0);
}
