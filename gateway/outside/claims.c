/* Finds waiting calls with Tasks/Waiting, and takes them with Tasks/Claim.
 *
 * Neither response names a service, so each request is for one. Every service thus has its own
 * pipeline, and none can delay another. Only the idle services share a single Waiting.
 *
 * While a service's offer stands (offers.c), its calls arrive by themselves, and polling is only a check. */
#include "gateway/outside/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "gateway/server/catalog.h"
#include "proto/wire.h"

#define LOOK_BUSY_MS 5 /* while there is work, and for a moment after */
#define LOOK_IDLE_MS 100
#define LOOK_RARELY_MS 5000 /* no application has an external service */
#define LOOK_FAILED_MS 500
#define BUSY_NS UINT64_C(2000000000)
#define RECOUNT_NS UINT64_C(1000000000)
#define CHECK_NS UINT64_C(50000000)    /* the same while an offer stands */
#define STARVED_NS UINT64_C(100000000) /* or while a starved line could exceed the limit */
#define FLOWING_NS UINT64_C(20000000)  /* since its last lease, an offer may be stuck */
#define PAUSE_LEAST_MS 10
#define PAUSE_MOST_MS 1000
#define LEASE_LEAST_US 1000000

static void look(void *context);

/* ---- queues ---- */

struct outside_queue *outside_queue_of(struct outside *o, const char *service,
                                       uint32_t destination) {
    struct outside_queue *queue = SLIST_FIRST(&o->queues);
    while (queue && (queue->destination != destination || strcmp(queue->service, service) != 0))
        queue = SLIST_NEXT(queue, link);
    if (queue)
        return queue;
    queue = calloc(1, sizeof *queue);
    if (!queue)
        return NULL;
    queue->of = o;
    snprintf(queue->service, sizeof queue->service, "%s", service);
    (void)destination_name(service, destination, queue->name);
    queue->destination = destination;
    queue->id = destination_id(service, destination);
    SLIST_INSERT_HEAD(&o->queues, queue, link);
    return queue;
}

uint32_t outside_queue_calls(const struct outside_queue *queue) {
    return queue->calls[OUTSIDE_FETCHING] + queue->calls[OUTSIDE_SENDING] +
           queue->calls[OUTSIDE_DECIDED];
}

uint32_t outside_queue_limit(const struct outside_queue *queue) {
    const uint32_t outages = pace_outages(&queue->pace, outside_now_ms(queue->of));
    return outages && outages == queue->pace.method_count ? 1 : queue->pace.limit;
}

uint64_t outside_queue_backlog_s(const struct outside_queue *queue) {
    return queue->backlog_ns ? (loop_now_ns(queue->of->loop) - queue->backlog_ns) / 1000000000 : 0;
}

uint32_t outside_queue_room(const struct outside_queue *queue) {
    uint32_t calls = outside_queue_calls(queue);
    return queue->pace.limit > calls ? queue->pace.limit - calls : 0;
}

/* Fetching calls shares the gateway's window of reads with its clients, so claims stay at most one batch
 * ahead of it. */
uint32_t outside_queue_claimable(const struct outside_queue *queue) {
    uint32_t room = outside_queue_room(queue);
    if (queue->calls[OUTSIDE_FETCHING] > OUTSIDE_BATCH_CALLS || outside_leases_overdue(queue->of))
        return 0;
    return room < OUTSIDE_BATCH_CALLS ? room : OUTSIDE_BATCH_CALLS;
}

/* Whether the service has no room, except for starved lines. */
static bool may_exceed(const struct outside_queue *queue) {
    const uint32_t calls = outside_queue_calls(queue);
    return calls >= queue->pace.limit && calls < queue->pace.ceiling &&
           queue->calls[OUTSIDE_FETCHING] <= OUTSIDE_BATCH_CALLS &&
           !outside_leases_overdue(queue->of);
}

static void make_plan(const struct outside_queue *queue, struct pace_plan *ret_plan) {
    pace_plan(&queue->pace, outside_queue_calls(queue), queue->calls[OUTSIDE_FETCHING],
              outside_now_ms(queue->of), ret_plan);
}

static bool is_active(const struct outside_queue *queue) {
    return queue->asking || queue->waiting || outside_offer_stands(queue) ||
           (queue->active_ns && loop_now_ns(queue->of->loop) - queue->active_ns < BUSY_NS);
}

/* ---- when to look ---- */

static void look_in(struct outside *o, uint64_t ms) {
    loop_timer_set(o->loop, &o->look_timer, ms, look, o);
}

void outside_claims_look(struct outside *o) {
    outside_run_within(o, &o->look_timer, 0, look);
}

void outside_claims_wake(void *context) {
    struct outside *o = context;
    o->active_ns = loop_now_ns(o->loop);
    outside_run_within(o, &o->look_timer, outside_offers_stand(o) ? LOOK_BUSY_MS : 0, look);
}

static bool has_external_services(void) {
    struct catalog *catalog = catalog_take();
    bool any = catalog && catalog->outside_count;
    catalog_give(catalog);
    return any;
}

/* A method may make its next call after a short wait. Polling adds about a quarter to that wait. */
static uint64_t look_pause_ms(const struct outside *o) {
    uint64_t quiet_ns = loop_now_ns(o->loop) - o->active_ns;
    uint64_t pause_ms =
        outside_offers_stand(o) ? LOOK_BUSY_MS : 1 + quiet_ns / OUTSIDE_NS_PER_MS / 4;
    if (!LIST_EMPTY(&o->calls) || quiet_ns < BUSY_NS)
        return pause_ms < LOOK_BUSY_MS ? pause_ms : LOOK_BUSY_MS;
    return has_external_services() ? LOOK_IDLE_MS : LOOK_RARELY_MS;
}

/* ---- Waiting ---- */

/* No gateway claims the calls of this service. It is logged once each time that this begins. */
static void log_untaken(struct outside *o, const Maroon__V1__WaitingResponse *response) {
    const char *service = response->untaken;
    if (!strcmp(service, o->untaken))
        return;
    snprintf(o->untaken, sizeof o->untaken, "%s", service);
    const struct services_entry *listed = services_find(o->services, service);
    if (listed && !response->level)
        mrn_log_warning("outside_needs_level",
                        "service=%s why=\"the state has no room for the current system tables, so "
                        "external calls wait\" do=\"deploy a version with fewer tables, then run "
                        "maroonctl app prune\"",
                        service);
    if (*service && !listed)
        mrn_log_warning("outside_not_listed",
                        "service=%s why=\"calls wait for it, and no gateway has it in its "
                        "outside-file\" do=\"add [%s] with its url there, at all gateways\"",
                        service, service);
}

/* Returns false if the read failed. */
static bool read_waiting(struct outside *o, const struct mrn_gateway_answer *a, uint64_t *ret_count,
                         uint64_t *ret_claimable) {
    Maroon__V1__WaitingResponse *response =
        a->error || a->code ? NULL
                            : maroon__v1__waiting_response__unpack(NULL, a->length_bytes, a->bytes);
    if (!response) {
        look_in(o, has_external_services() ? LOOK_FAILED_MS : LOOK_RARELY_MS);
        return false;
    }
    /* Nodes with outdated system tables report level 0. They cannot track doubt, so their calls must wait. */
    *ret_count = response->level ? response->count : 0;
    *ret_claimable = response->level ? response->claimable : 0;
    o->idempotency_span_s = response->idempotency_span_s;
    outside_offers_compare(o, response);
    log_untaken(o, response);
    maroon__v1__waiting_response__free_unpacked(response, NULL);
    return true;
}

static void poll_queue(struct outside_queue *queue);

static void on_counted(void *context, const struct mrn_gateway_answer *a) {
    struct outside_queue *queue = context;
    struct outside *o = queue->of;
    uint64_t now_ns = loop_now_ns(o->loop);
    uint64_t count, claimable;
    queue->asking = false;
    if (!read_waiting(o, a, &count, &claimable))
        return;
    queue->counted_ns = now_ns;
    queue->waiting = queue->asked_starved ? count : claimable;
    queue->starving = queue->asked_starved && claimable;
    if (count == claimable && count <= outside_queue_room(queue))
        queue->backlog_ns = 0;
    else if (!queue->backlog_ns)
        queue->backlog_ns = now_ns;
    if (count)
        queue->active_ns = now_ns;
    if (!claimable)
        queue->pause_ms = 0;
    if (queue->waiting || o->active_ns > queue->asked_ns)
        poll_queue(queue);
}

static void count_waiting(struct outside_queue *queue) {
    struct outside *o = queue->of;
    Maroon__V1__WaitingRequest request = MAROON__V1__WAITING_REQUEST__INIT;
    uint32_t skipped[PACE_METHODS_MAX];
    struct pace_plan plan;
    make_plan(queue, &plan);
    for (uint32_t i = 0; i < plan.limit_count; i++)
        if (plan.limits[i].max == 0)
            skipped[request.n_skipped++] = plan.limits[i].method;
    request.skipped = skipped;
    request.starved = queue->asked_starved = may_exceed(queue);

    request.services = &queue->id;
    request.n_services = 1;
    queue->asked_ns = loop_now_ns(o->loop);
    queue->asking = nodes_read(o->nodes, "Waiting", &request, on_counted, queue) != NULL;
}

/* ---- Claim ---- */

static void take_calls(struct outside_queue *queue, const Maroon__V1__ClaimResponse *response) {
    struct outside *o = queue->of;
    o->lease_ns =
        1000 * (response->lease_us > LEASE_LEAST_US ? response->lease_us : LEASE_LEAST_US);
    for (size_t i = 0; i < response->n_asks; i++) {
        if ((queue->offer.claiming &&
             !outside_offer_accept(queue, queue->offer.claimed_lease + (uint32_t)i)) ||
            !response->asks[i]->id)
            continue;
        struct outside_call *call = outside_leases_find(o, response->asks[i]->id);
        if (call) /* its earlier lease was lost */
            call->claimed_ns = 0;
        else
            outside_call_begin(queue, response->asks[i]->id, queue->asked_ns,
                               queue->asked_starved || outside_queue_room(queue) > 0, NULL);
    }
}

static void take_lines(struct outside_queue *queue, const Maroon__V1__ClaimResponse *response) {
    queue->pace.line = response->line;
    for (size_t i = 0; i < response->n_limits; i++) {
        const Maroon__V1__MethodLimit *limit = response->limits[i];
        pace_claimed(&queue->pace,
                     &(struct pace_limit){
                         .method = limit->method, .line = limit->line, .taken = limit->taken},
                     outside_now_ms(queue->of));
    }
}

/* Another gateway was faster, or the state has no room for the responses. Waiting may keep reporting
 * the calls, and a claim costs the whole cluster an epoch. */
static void back_off(struct outside_queue *queue) {
    uint32_t next_ms = queue->pause_ms ? 2 * queue->pause_ms : PAUSE_LEAST_MS;
    queue->paused_until_ns = loop_now_ns(queue->of->loop) + queue->pause_ms * OUTSIDE_NS_PER_MS;
    queue->pause_ms = next_ms < PAUSE_MOST_MS ? next_ms : PAUSE_MOST_MS;
}

static void on_claimed(void *context, const struct mrn_gateway_answer *a) {
    struct outside_queue *queue = context;
    struct outside *o = queue->of;
    queue->asking = false;
    o->claim_count -= queue->asked_for > 0;
    Maroon__V1__ClaimResponse *response =
        a->error || a->code ? NULL
                            : maroon__v1__claim_response__unpack(NULL, a->length_bytes, a->bytes);
    size_t count = response ? response->n_asks : 0;
    if (response)
        take_lines(queue, response);
    if (queue->asked_starved) /* more lines may be starving */
        queue->counted_ns = count ? 0 : queue->counted_ns;
    else
        queue->waiting =
            count == queue->asked_for && queue->waiting > count ? queue->waiting - count : 0;
    if (count || (response && response->moved)) {
        take_calls(queue, response);
        queue->pause_ms = 0;
        outside_claims_wake(o);
    } else
        back_off(queue);
    queue->offer.claiming = false;
    if (!queue->asked_starved)
        queue->offer.stands_ns = response ? 1000 * response->offer_us : 0;
    if (response)
        maroon__v1__claim_response__free_unpacked(response, NULL);
}

struct method_limits {
    Maroon__V1__MethodLimit list[PACE_METHODS_MAX], *pointers[PACE_METHODS_MAX];
};

/* The request then points into `limits`. */
static void add_plan(const struct pace_plan *plan, struct method_limits *limits,
                     Maroon__V1__ClaimRequest *request) {
    request->line = plan->line;
    request->unrepeatable_max = plan->unrepeatable_max;
    request->limits = limits->pointers;
    request->n_limits = plan->limit_count;
    for (uint32_t i = 0; i < plan->limit_count; i++) {
        Maroon__V1__MethodLimit *limit = limits->pointers[i] = &limits->list[i];
        maroon__v1__method_limit__init(limit);
        limit->method = plan->limits[i].method;
        limit->max = plan->limits[i].max;
        limit->line = plan->limits[i].line;
        limit->unrepeatable = plan->limits[i].unrepeatable;
    }
}

static void claim(struct outside_queue *queue, bool starved) {
    struct outside *o = queue->of;
    struct outside_offer *offer = &queue->offer;
    Maroon__V1__ClaimRequest request = MAROON__V1__CLAIM_REQUEST__INIT;
    struct method_limits limits;
    struct pace_plan plan;
    make_plan(queue, &plan);
    add_plan(&plan, &limits, &request);
    request.starved = queue->asked_starved = starved;
    queue->starving = false;

    request.gateway = o->number;
    request.offers = !starved && (outside_offer_wanted(queue) || outside_offer_needs_claim(queue));
    if (request.offers) {
        offer->made = outside_offer_wanted(queue);
        request.next_lease = offer->claimed_lease = offer->known_end = offer->next_lease;
        request.max = outside_offer_update(queue) - offer->next_lease;
    } else
        request.max = starved ? plan.max : outside_queue_claimable(queue);
    queue->asked_for = request.max;
    request.long_messages = request.actions = true;
    request.services = &queue->id;
    request.n_services = 1;
    queue->asked_ns = loop_now_ns(o->loop);
    queue->asking = nodes_call(o->nodes, "Claim", &request, on_claimed, queue) != NULL;
    offer->claiming = queue->asking && request.offers;
    o->claim_count += queue->asking && request.max > 0;
}

/* ---- looking ---- */

static bool may_ask(const struct outside_queue *queue) {
    return !queue->asking && queue->limit && !queue->of->draining;
}

/* Sends the service's next request, if one is due. Without room, its calls are only counted now and then.
 * A backlog needs no Claim while the offer keeps bringing its calls. */
static void poll_queue(struct outside_queue *queue) {
    uint64_t now_ns = loop_now_ns(queue->of->loop);
    if (!may_ask(queue) || now_ns < queue->paused_until_ns)
        return;
    uint32_t count = outside_queue_claimable(queue);
    bool stands = outside_offer_stands(queue);
    if (now_ns - queue->counted_ns >= (stands              ? CHECK_NS
                                       : may_exceed(queue) ? STARVED_NS
                                                           : RECOUNT_NS) ||
        (count && !queue->waiting && !stands))
        count_waiting(queue);
    else if (count && queue->waiting && (!stands || now_ns - queue->offer.leased_ns >= FLOWING_NS))
        claim(queue, false);
    else if (queue->starving && may_exceed(queue))
        claim(queue, true);
}

static void on_scanned(void *context, const struct mrn_gateway_answer *a) {
    struct outside *o = context;
    uint64_t count, claimable;
    o->scanning = false;
    if (!read_waiting(o, a, &count, &claimable))
        return;
    for (struct outside_queue *q = SLIST_FIRST(&o->queues); count && q; q = SLIST_NEXT(q, link))
        if (!is_active(q) && may_ask(q))
            count_waiting(q);
    if (o->active_ns > o->scanned_ns)
        outside_claims_look(o);
}

/* Even a Waiting for no service reports calls that no gateway claims. */
static void look(void *context) {
    struct outside *o = context;
    uint32_t idle[SERVICES_MAX];
    Maroon__V1__WaitingRequest request = MAROON__V1__WAITING_REQUEST__INIT;
    bool any_active = false;
    look_in(o, look_pause_ms(o));
    for (struct outside_queue *q = SLIST_FIRST(&o->queues); q; q = SLIST_NEXT(q, link))
        if (!q->asking && outside_offer_needs_claim(q))
            claim(q, false);
    if (o->draining)
        return;
    request.services = idle;
    for (struct outside_queue *queue = SLIST_FIRST(&o->queues); queue;
         queue = SLIST_NEXT(queue, link)) {
        if (!queue->limit)
            continue;
        if (is_active(queue) || request.n_services == SERVICES_MAX) {
            any_active = true;
            poll_queue(queue);
        } else {
            queue->backlog_ns = 0;
            idle[request.n_services++] = queue->id;
        }
    }
    if (o->scanning || (any_active && !request.n_services))
        return;
    o->scanned_ns = loop_now_ns(o->loop);
    o->scanning = nodes_read(o->nodes, "Waiting", &request, on_scanned, o) != NULL;
}
