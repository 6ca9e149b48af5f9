/* The calls that this gateway has claimed, and the renewal of their leases.
 *
 * A round of renewals names every call, in batches that are all in flight together. If a round is late,
 * another gateway may have claimed any of the calls. None of them is then sent again under its current
 * claim, but requests in flight finish, because the nodes accept a response from any gateway. */
#include "gateway/outside/internal.h"

#define FAILED_PAUSE_MS 500

static void renew(void *context);

static struct outside_calls *bucket_of(struct outside *o, uint64_t id) {
    return &o->buckets[id * UINT64_C(0x9e3779b97f4a7c15) >> (64 - OUTSIDE_BUCKET_BITS)];
}

struct outside_call *outside_leases_find(struct outside *o, uint64_t id) {
    struct outside_call *call = LIST_FIRST(bucket_of(o, id));
    while (call && call->id != id)
        call = LIST_NEXT(call, bucket_link);
    return call;
}

/* `leased_ns` may come from the library's thread, and be later than the loop's clock. */
bool outside_leases_overdue(const struct outside *o) {
    return !LIST_EMPTY(&o->calls) && loop_now_ns(o->loop) > o->leased_ns + o->lease_ns;
}

bool outside_call_is_leased(const struct outside_call *call) {
    return call->claimed_ns > call->of->lapsed_ns && !outside_leases_overdue(call->of);
}

static void schedule_round(struct outside *o) {
    uint64_t now_ns = loop_now_ns(o->loop),
             due_ns = o->leased_ns + o->lease_ns / OUTSIDE_ROUNDS_PER_LEASE;
    if (!o->renewal_count)
        loop_timer_set(o->loop, &o->renew_timer,
                       due_ns > now_ns ? (due_ns - now_ns) / OUTSIDE_NS_PER_MS : 0, renew, o);
}

void outside_leases_add(struct outside_call *call) {
    struct outside *o = call->of;
    if (LIST_EMPTY(&o->calls) || call->claimed_ns < o->leased_ns) {
        o->leased_ns = call->claimed_ns;
        schedule_round(o);
    }
    if (call->claimed_ns < o->renewing_ns) /* the round in flight has missed it */
        o->renewing_ns = call->claimed_ns;
    LIST_INSERT_HEAD(&o->calls, call, link);
    LIST_INSERT_HEAD(bucket_of(o, call->id), call, bucket_link);
    atomic_fetch_add(&o->counts.calls, 1);
}

void outside_leases_remove(struct outside_call *call) {
    LIST_REMOVE(call, link);
    LIST_REMOVE(call, bucket_link);
    atomic_fetch_sub(&call->of->counts.calls, 1);
}

static void on_looked_up(void *context, const struct mrn_gateway_answer *a) {
    struct outside_call *call = context;
    call->question = NULL;
    if (!a->error && a->code == MRN_CODE_NOT_FOUND)
        outside_call_end(call);
}

/* The nodes did not renew this lease. If it had not expired, nobody needs the call any more. Otherwise
 * another gateway may have it, so a request continues, unless it is a read that nobody needs. */
static void end_lease(struct outside *o, uint64_t id) {
    struct outside_call *call = outside_leases_find(o, id);
    if (!call || !call->renewed || call->stage >= OUTSIDE_DECIDED)
        return;

    if (!call->http || outside_call_is_leased(call))
        outside_call_end(call);
    else if (call->state.reads && !call->question) {
        Maroon__V1__AskKey key = MAROON__V1__ASK_KEY__INIT;
        key.id = id;
        call->question = nodes_read(o->nodes, "Asked", &key, on_looked_up, call);
    }
}

static void end_round(struct outside *o) {
    if (o->renewal_failed) {
        loop_timer_set(o->loop, &o->renew_timer, FAILED_PAUSE_MS, renew, o);
        return;
    }
    if (outside_leases_overdue(o))
        o->lapsed_ns = loop_now_ns(o->loop);
    if (o->leased_ns < o->renewing_ns)
        o->leased_ns = o->renewing_ns;
    schedule_round(o);
}

static void on_renewed(void *context, const struct mrn_gateway_answer *a) {
    struct outside *o = context;
    Maroon__V1__ClaimResponse *response =
        a->error || a->code ? NULL
                            : maroon__v1__claim_response__unpack(NULL, a->length_bytes, a->bytes);
    o->renewal_failed |= !response;
    if (response) {
        for (size_t i = 0; i < response->n_over; i++)
            end_lease(o, response->over[i]);
        maroon__v1__claim_response__free_unpacked(response, NULL);
    }
    if (--o->renewal_count == 0)
        end_round(o);
}

static void renew(void *context) {
    struct outside *o = context;
    struct outside_call *call = LIST_FIRST(&o->calls);
    if (!call)
        return;
    o->renewing_ns = loop_now_ns(o->loop);
    o->renewal_failed = false;
    while (call) {
        uint64_t held[OUTSIDE_BATCH_CALLS];
        Maroon__V1__ClaimRequest request = MAROON__V1__CLAIM_REQUEST__INIT;
        request.gateway = o->number;
        request.held = held;
        for (; call && request.n_held < OUTSIDE_BATCH_CALLS; call = LIST_NEXT(call, link)) {
            held[request.n_held++] = call->id;
            call->renewed = true;
        }
        if (nodes_call(o->nodes, "Claim", &request, on_renewed, o))
            o->renewal_count++;
        else
            o->renewal_failed = true;
    }
    if (!o->renewal_count)
        end_round(o);
}
