/* A gateway offers its room for a service's calls in advance, and the nodes send it
 * each call with the commit that creates it. proto/tasks.proto describes the protocol.
 *
 * Leases count only in the order of their numbers, so that none is taken twice. After a gap, the next
 * Claim lists the rest. */
#include "gateway/outside/internal.h"

#include <string.h>

#include "proto/wire.h"

static bool is_after(uint32_t number, uint32_t other) {
    return (int32_t)(number - other) > 0;
}

static struct outside_queue *queue_by_id(struct outside *o, uint32_t id) {
    struct outside_queue *queue = SLIST_FIRST(&o->queues);
    while (queue && queue->id != id)
        queue = SLIST_NEXT(queue, link);
    return queue;
}

/* ---- making offers ---- */

/* Without keys, a call that was leased to a dead gateway would be held, although nobody sent it. */
bool outside_offer_wanted(const struct outside_queue *queue) {
    return queue->limit && !queue->keyless && !queue->has_unrepeatable_actions &&
           !queue->of->draining && !pace_outages(&queue->pace, outside_now_ms(queue->of));
}

uint32_t outside_offer_update(struct outside_queue *queue) {
    struct outside_offer *offer = &queue->offer;
    bool offers = offer->made && outside_offer_wanted(queue);
    offer->end = offer->next_lease + (offers ? outside_queue_claimable(queue) : 0);
    return offer->end;
}

bool outside_offer_needs_claim(const struct outside_queue *queue) {
    return is_after(queue->offer.known_end, queue->offer.next_lease) ||
           (queue->offer.made && !outside_offer_wanted(queue));
}

/* The nodes count from the gateway's last transaction, which was a little before `active_ns`. */
bool outside_offer_stands(const struct outside_queue *queue) {
    const struct outside_offer *offer = &queue->offer;
    return offer->made &&
           loop_now_ns(queue->of->loop) - queue->of->active_ns < offer->stands_ns / 2 &&
           (is_after(offer->end, offer->next_lease) || !outside_queue_claimable(queue));
}

bool outside_offers_stand(const struct outside *o) {
    const struct outside_queue *queue = SLIST_FIRST(&o->queues);
    while (queue && (!queue->limit || outside_offer_stands(queue)))
        queue = SLIST_NEXT(queue, link);
    return !queue;
}

bool outside_offers_remain(const struct outside *o) {
    const struct outside_queue *queue = SLIST_FIRST(&o->queues);
    while (queue && !queue->offer.made && !queue->offer.claiming)
        queue = SLIST_NEXT(queue, link);
    return queue != NULL;
}

/* ---- taking leases ---- */

static void note_leases(struct outside_queue *queue, uint32_t end) {
    if (!is_after(end, queue->offer.next_lease))
        return;
    queue->offer.known_end = end;
    outside_claims_look(queue->of);
}

void outside_offers_compare(struct outside *o, const Maroon__V1__WaitingResponse *response) {
    for (size_t i = 0; i < response->n_offers; i++) {
        const Maroon__V1__OfferState *state = response->offers[i];
        struct outside_queue *queue = queue_by_id(o, state->service);
        if (queue && state->gateway == o->number)
            note_leases(queue, state->next_lease);
    }
}

bool outside_offer_accept(struct outside_queue *queue, uint32_t number) {
    struct outside_offer *offer = &queue->offer;
    if (number != offer->next_lease)
        return false;
    offer->next_lease++;
    if (is_after(offer->next_lease, offer->known_end))
        offer->known_end = offer->next_lease;
    return true;
}

/* Two kinds of lease are left to a Claim, which renews them: one that may be old, and one for a call
 * whose earlier report is still in flight. */
void outside_offers_take(void *context, const struct mrn_gateway_answer *a, uint64_t leased_ns) {
    struct outside *o = context;
    struct wire_lease lease;
    if (a->error || a->length_bytes < sizeof lease)
        return;
    memcpy(&lease, a->bytes, sizeof lease);
    struct outside_queue *queue = queue_by_id(o, lease.service);
    if (!queue)
        return;
    uint64_t now_ns = loop_now_ns(o->loop);
    if (leased_ns + o->lease_ns / OUTSIDE_ROUNDS_PER_LEASE < now_ns ||
        outside_leases_find(o, lease.ask) || !outside_offer_accept(queue, lease.number)) {
        note_leases(queue, lease.number + 1);
        return;
    }
    queue->offer.leased_ns = queue->active_ns = now_ns;
    queue->pause_ms = 0;
    if (!lease.more || !queue->waiting)
        queue->waiting = lease.more;
    struct mrn_gateway_answer external = *a;
    external.bytes += sizeof lease;
    external.length_bytes -= sizeof lease;
    const bool has_room =
        outside_queue_room(queue) > 0; /* it may have shrunk since it was offered */
    outside_call_begin(queue, lease.ask, leased_ns, has_room,
                       external.length_bytes ? &external : NULL);
    if (lease.more && !outside_offer_stands(queue))
        outside_claims_look(o);
}
