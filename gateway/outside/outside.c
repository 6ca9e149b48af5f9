/* Which outside calls this gateway has: looks for those that wait, claims some, keeps their leases. */
#include "gateway/outside/internal.h"

#include <assert.h>
#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "gateway/server/catalog.h"
#include "proto/wire.h"

#define LOOK_BUSY_MS 5 /* while there is work, and for a moment after */
#define LOOK_IDLE_MS 100
#define LOOK_RARELY_MS 5000 /* no application calls anybody */
#define LOOK_FAILED_MS 500
#define BUSY_NS UINT64_C(2000000000)
#define PAUSE_LEAST_MS 10 /* others were faster, or what waits is of a service that was left out */
#define PAUSE_MOST_MS 1000
#define FILE_MS 1000
#define LEASE_LEAST_US 1000000
#define LOOP_MS 1000

static struct outside outside;
static pthread_t thread;
static _Atomic bool runs, ends;

static void look(void *context);

static void look_in(struct outside *o, uint64_t ms) {
    loop_timer_set(o->loop, &o->look_timer, ms, look, o);
}

static bool is_needed(const struct outside *o) {
    struct catalog *catalog = catalog_take();
    bool needed = o->call_count || (catalog && catalog->outside_count);
    catalog_give(catalog);
    return needed;
}

/* ---- which services have enough ---- */

/* With those whose service is not known yet. A settling call does not count, so that the claim for
 * its successor can share an epoch with its result. */
static uint32_t count_calls(const struct outside *o, const char *service) {
    uint32_t count = 0;
    for (const struct outside_call *call = o->calls; call; call = call->next)
        count += !call->settling && (!call->ask || !strcmp(call->ask->service, service));
    return count;
}

/* Together they leave room for each other. */
static uint32_t limit_of(const struct outside *o, const struct services_entry *service) {
    uint32_t share = OUTSIDE_CALLS_MAX / o->services->count;
    share = share ? share : 1;
    return service->at_once < share ? service->at_once : share;
}

/* Without keys, a call that another gateway may have sent must not be sent again, and only the nodes
 * know of a gateway that crashed. Only the nodes can keep a REST call from a gateway of an earlier
 * release, which would send it to the wrong path and report the 404 as a refusal. */
bool outside_needs_level(const struct services_entry *service) {
    return !*service->key_header || service->protocol == SERVICES_REST;
}

static bool may_call(const struct outside *o, const struct services_entry *service) {
    return !outside_needs_level(service) || o->nodes_track_doubt;
}

/* Returns how many more calls of this service may be claimed. */
static uint32_t room_for(const struct outside *o, const struct services_entry *service) {
    if (!may_call(o, service))
        return 0;
    uint32_t limit = limit_of(o, service), calls = count_calls(o, service->name);
    return limit > calls ? limit - calls : 0;
}

/* None of them is to get more calls before one has ended. */
static bool is_full(const struct outside *o) {
    uint32_t i = 0, listed = o->services ? o->services->count : 0;
    while (i < listed && !room_for(o, o->services->entries[i]))
        i++;
    return listed && i == listed;
}

static uint32_t id_of(const struct services_entry *service) {
    return wire_name_id(service->name, strlen(service->name));
}

/* Lists services of which more are wanted. All that are given may be of one of them, so the one with least
 * room says how many. When so many were given the last time, that one is left out for once: else it would
 * hold up the others. */
static size_t list_wanted(const struct outside *o, uint32_t wanted[SERVICES_MAX],
                          uint32_t *ret_room) {
    size_t count = 0;
    uint32_t most = 0, listed = o->services ? o->services->count : 0;
    for (uint32_t i = 0; i < listed && o->short_of_room; i++) {
        uint32_t room = room_for(o, o->services->entries[i]);
        most = room > most ? room : most;
    }
    *ret_room = OUTSIDE_CALLS_MAX - o->call_count;
    for (uint32_t i = 0; i < listed; i++) {
        const struct services_entry *service = o->services->entries[i];
        uint32_t room = room_for(o, service);
        if (!room || room < most / 2)
            continue;
        wanted[count++] = id_of(service);
        if (room < *ret_room)
            *ret_room = room;
    }
    return count;
}

/* ---- claiming ---- */

static struct outside_call *find_call(const struct outside *o, uint64_t id) {
    struct outside_call *call = o->calls;
    while (call && call->id != id)
        call = call->next;
    return call;
}

static void renew(void *context);

static void take_claim(struct outside *o, const Maroon__V1__ClaimResponse *response) {
    o->claimed_ns = o->asked_ns;
    o->lease_us = response->lease_us > LEASE_LEAST_US ? response->lease_us : LEASE_LEAST_US;
    for (size_t i = 0; i < response->n_over; i++) {
        struct outside_call *call = find_call(o, response->over[i]);
        if (call && !call->decided) /* an answer that is on its way is told to be late */
            outside_call_end(call);
    }
    for (size_t i = 0; i < response->n_asks && o->call_count < OUTSIDE_CALLS_MAX; i++)
        if (!find_call(o, response->asks[i]->id))
            outside_call_begin(o, response->asks[i]->id);
    o->pause_ms = response->n_asks                  ? 0
                  : o->pause_ms * 2 > PAUSE_MOST_MS ? PAUSE_MOST_MS
                  : o->pause_ms                     ? o->pause_ms * 2
                                                    : PAUSE_LEAST_MS;
    if (o->asked_for)
        o->backlog = response->n_asks == o->asked_for && o->backlog > o->asked_for
                         ? o->backlog - o->asked_for
                         : 0;
    o->short_of_room = response->n_asks && response->n_asks == o->asked_for && !o->short_of_room;
    if (response->n_asks)
        o->active_ns = loop_now_ns(o->loop);
    if (o->call_count)
        loop_timer_set(o->loop, &o->renew_timer, o->lease_us / 3000, renew, o);
}

static void on_claimed(void *context, const struct mrn_gateway_answer *a) {
    struct outside *o = context;
    o->asks = NULL;
    Maroon__V1__ClaimResponse *response =
        a->error || a->code ? NULL
                            : maroon__v1__claim_response__unpack(NULL, a->length_bytes, a->bytes);
    if (!response) {
        o->backlog = 0;
        look_in(o, LOOK_FAILED_MS);
        loop_timer_set(o->loop, &o->renew_timer, LOOK_FAILED_MS, renew, o);
        return;
    }
    take_claim(o, response);
    maroon__v1__claim_response__free_unpacked(response, NULL);
    look_in(o, o->woken ? 0 : o->pause_ms);
    o->woken = false;
}

/* Claims some that wait, if `more`, and renews the leases of those that it has. False: there is no room
 * for more. */
static bool claim(struct outside *o, bool more) {
    assert(!o->asks); /* `asked_ns` dates the lease, so claims must not overlap */
    assert(o->call_count <= OUTSIDE_CALLS_MAX); /* one request renews every lease */
    uint32_t wanted[SERVICES_MAX], room;
    size_t wanted_count = list_wanted(o, wanted, &room);
    if (more && (!room || !wanted_count))
        return false;
    uint64_t held[OUTSIDE_CALLS_MAX];
    Maroon__V1__ClaimRequest request = MAROON__V1__CLAIM_REQUEST__INIT;
    for (const struct outside_call *call = o->calls; call; call = call->next)
        held[request.n_held++] = call->id;
    request.gateway = o->number;
    request.max = o->asked_for = more ? room : 0;
    request.held = held;
    request.long_messages = o->nodes_track_doubt;
    request.services = wanted;
    request.n_services = more ? wanted_count : 0;
    o->asked_ns = loop_now_ns(o->loop);
    o->asks = nodes_call(o->nodes, "Claim", &request, on_claimed, o);
    if (!o->asks)
        look_in(o, LOOK_FAILED_MS);
    return true;
}

bool outside_leases_expired(const struct outside *o) {
    return loop_now_ns(o->loop) - o->claimed_ns > o->lease_us * 1000;
}

/* Other gateways make the calls now. Outcomes that are already known are still reported. */
static void end_leases(struct outside *o) {
    if (!outside_leases_expired(o))
        return;
    for (struct outside_call *call = o->calls, *next; call; call = next) {
        next = call->next;
        if (!call->decided)
            outside_call_end(call);
    }
}

static void renew(void *context) {
    struct outside *o = context;
    if (o->asks) /* a claim renews them, too */
        loop_timer_set(o->loop, &o->renew_timer, LOOK_IDLE_MS, renew, o);
    else if (o->call_count)
        (void)claim(o, false);
}

/* ---- looking ---- */

/* No gateway takes what is asked of this service. Said once, and once more after it was over. */
static void log_untaken(struct outside *o, const char *service) {
    if (!strcmp(service, o->untaken))
        return;
    snprintf(o->untaken, sizeof o->untaken, "%s", service);
    const struct services_entry *listed = services_find(o->services, service);
    if (listed && !may_call(o, listed))
        mrn_log_warning("outside_needs_level",
                        "service=%s why=\"%s is not safe at the cluster's "
                        "level, so its calls wait\" do=\"raise the level: see maroonctl level\"",
                        service,
                        *listed->key_header ? "protocol = rest" : "idempotency-header = none");
    if (*service && !listed)
        mrn_log_warning("outside_not_listed",
                        "service=%s why=\"calls wait for it, and no gateway has it in its "
                        "outside-file\" do=\"add [%s] with its url there, at all gateways\"",
                        service, service);
}

/* A method may make its next call after a short wait. Polling adds about a quarter to that wait. */
static uint64_t busy_pause_ms(const struct outside *o) {
    uint64_t pause_ms = 1 + (loop_now_ns(o->loop) - o->active_ns) / 1000000 / 4;
    return pause_ms < LOOK_BUSY_MS ? pause_ms : LOOK_BUSY_MS;
}

static void on_waiting(void *context, const struct mrn_gateway_answer *a) {
    struct outside *o = context;
    o->asks = NULL;
    Maroon__V1__WaitingResponse *response =
        a->error || a->code ? NULL
                            : maroon__v1__waiting_response__unpack(NULL, a->length_bytes, a->bytes);
    uint64_t count = response ? response->count : 0;
    bool failed = !response;
    if (response) {
        o->nodes_track_doubt = response->level != 0;
        log_untaken(o, response->untaken);
        maroon__v1__waiting_response__free_unpacked(response, NULL);
    }
    if (count)
        o->backlog = count;
    if (count && claim(o, true))
        return;
    bool busy = o->call_count || loop_now_ns(o->loop) - o->active_ns < BUSY_NS;
    bool full = is_full(o);
    o->pause_ms = full ? PAUSE_MOST_MS : 0; /* the end of a call looks again */
    look_in(o, failed         ? (is_needed(o) ? LOOK_FAILED_MS : LOOK_RARELY_MS)
               : o->woken     ? 0
               : full         ? PAUSE_MOST_MS
               : busy         ? busy_pause_ms(o)
               : is_needed(o) ? LOOK_IDLE_MS
                              : LOOK_RARELY_MS);
    o->woken = false;
}

/* Asks only for services of which there may be more calls: what waits for the others cannot be claimed. */
static void look(void *context) {
    struct outside *o = context;
    Maroon__V1__WaitingRequest request = MAROON__V1__WAITING_REQUEST__INIT;
    uint32_t services[SERVICES_MAX], listed = o->services ? o->services->count : 0;
    end_leases(o);
    if (o->asks || (o->backlog && claim(o, true)))
        return; /* its answer looks again */
    request.services = services;
    for (uint32_t i = 0; i < listed; i++)
        if (room_for(o, o->services->entries[i]))
            services[request.n_services++] = id_of(o->services->entries[i]);
    o->asks = nodes_read(o->nodes, "Waiting", &request, on_waiting, o);
    if (!o->asks)
        look_in(o, LOOK_FAILED_MS);
}

/* Looks as soon as no Waiting or Claim is in flight. */
static void look_soon(void *context) {
    struct outside *o = context;
    o->active_ns = loop_now_ns(o->loop);
    if (o->asks)
        o->woken = true;
    else
        look_in(o, 0);
}

void outside_call_settling(struct outside *o) {
    if (o->backlog)
        look_soon(o);
}

void outside_call_ended(struct outside *o) {
    atomic_store(&o->counts.calls, o->call_count);
    o->pause_ms = 0;
    look_soon(o);
}

/* ---- the file ---- */

/* `successors` and `services` may be NULL. */
static void close_tokens(struct services *services, const struct services *successors) {
    for (uint32_t i = 0; services && i < services->count; i++) {
        struct services_entry *service = services->entries[i];
        const struct services_entry *successor = services_find(successors, service->name);
        oauth_close(service->tokens, successor ? successor->tokens : NULL);
        service->tokens = NULL;
    }
}

static struct services *open_file(struct outside *o, char ret_text[SERVICES_TEXT_BYTES]) {
    struct services *services = services_open(o->file, ret_text);
    for (uint32_t i = 0; services && i < services->count; i++) {
        struct services_entry *service = services->entries[i];
        if (!service->oauth.token_url)
            continue;
        service->tokens = oauth_open(o->loop, o->http, service, &services->secrets);
        if (!service->tokens) {
            snprintf(ret_text, SERVICES_TEXT_BYTES, "the gateway is out of memory");
            close_tokens(services, NULL);
            services_close(services);
            return NULL;
        }
    }
    return services;
}

static void use(struct outside *o, struct services *services) {
    struct services *before = o->services;
    for (size_t i = 0; before && i < before->secrets.count; i++)
        (void)secrets_add(&services->secrets, before->secrets.texts[i]);
    o->services = services;
    atomic_store(&o->counts.away, 0);
    close_tokens(before, services);
    services_close(before);
    catalog_give(o->checked);
    o->checked = NULL;
    atomic_store(&o->counts.services, services->count);
    mrn_log_info("outside_services", "file=%s services=%u", mrn_log_quote(o->file),
                 services->count);
    if (*services->warning)
        mrn_log_warning("outside_file_unclear", "why=%s", mrn_log_quote(services->warning));
}

/* `method` may be NULL. */
static bool is_declared(const struct catalog *catalog, const char *service, const char *method) {
    for (uint32_t i = 0; i < catalog->outside_count; i++) {
        const ProtobufCServiceDescriptor *s = catalog->outside[i].descriptor;
        if (!strcmp(s->name, service) &&
            (!method || protobuf_c_service_descriptor_get_method_by_name(s, method)))
            return true;
    }
    return false;
}

static void log_unused(const struct outside *o, unsigned line, const char *service,
                       const char *method) {
    char section[2 * SERVICES_NAME_BYTES + 2];
    snprintf(section, sizeof section, "[%s%s%s]", service, method ? "/" : "", method ? method : "");
    mrn_log_warning(
        "outside_section_unused",
        "file=%s line=%u section=%s why=\"no deployed application declares this external "
        "%s\" do=\"check the spelling\"",
        mrn_log_quote(o->file), line, mrn_log_quote(section), method ? "method" : "service");
}

/* Names the sections that apply to nothing, whenever the file or the applications change. */
static void check_sections(struct outside *o) {
    struct catalog *catalog = catalog_take();
    bool changed = catalog != o->checked;
    catalog_give(o->checked);
    o->checked = catalog;
    if (!changed || !catalog || !catalog->outside_count)
        return;
    for (uint32_t i = 0; i < o->services->count; i++) {
        const struct services_entry *service = o->services->entries[i];
        if (!is_declared(catalog, service->name, NULL)) {
            log_unused(o, service->line, service->name, NULL);
            continue;
        }
        for (const struct services_method *m = service->methods; m; m = m->next)
            if (!is_declared(catalog, service->name, m->name))
                log_unused(o, m->line, service->name, m->name);
    }
}

static void look_at_file(void *context) {
    struct outside *o = context;
    static char told[SERVICES_TEXT_BYTES];
    char text[SERVICES_TEXT_BYTES];
    loop_timer_set(o->loop, &o->file_timer, FILE_MS, look_at_file, o);
    check_sections(o);
    if (!services_changed(o->services))
        return;
    struct services *services = open_file(o, text);
    if (services) {
        use(o, services);
        *told = '\0';
    } else if (strcmp(text, told) != 0) {
        memcpy(told, text, sizeof told);
        mrn_log_warning(
            "outside_file_refused",
            "why=%s do=\"correct the file; until then the gateway uses the last valid version\"",
            mrn_log_quote(text));
    }
}

/* ---- start and end ---- */

bool outside_check(const char *file, char ret_text[OUTSIDE_TEXT_BYTES]) {
    _Static_assert((int)OUTSIDE_TEXT_BYTES == SERVICES_TEXT_BYTES, "a sentence fits");
    if (!*file || !strcmp(file, "off"))
        return true;
    struct services *services = services_open(file, ret_text);
    services_close(services);
    return services != NULL;
}

static void *run(void *context) {
    struct outside *o = context;
    look_in(o, 0);
    if (o->services)
        look_at_file(o);
    while (!atomic_load(&ends))
        loop_run_once(o->loop, LOOP_MS);
    outside_reports_flush(o);
    while (o->calls)
        outside_call_give_back(o->calls);
    nodes_forget(o->asks);
    close_tokens(o->services, NULL);
    http_client_destroy(o->http);
    o->http = NULL;
    return NULL;
}

bool outside_start(struct mrn_gateway *gateway, const char *file) {
    struct outside *o = &outside;
    char text[SERVICES_TEXT_BYTES];
    if (!strcmp(file, "off"))
        return true;
    snprintf(o->file, sizeof o->file, "%s", file);
    do
        randombytes_buf(&o->number, sizeof o->number);
    while (!o->number);
    atomic_store(&ends, false);
    o->lease_us = LEASE_LEAST_US;
    o->loop = loop_create();
    o->http = o->loop ? http_client_create(o->loop) : NULL;
    o->nodes = o->http ? nodes_open(o->loop, gateway, look_soon, o) : NULL;
    if (!o->nodes)
        return false;
    struct services *services = *file ? open_file(o, text) : NULL;
    if (services)
        use(o, services);
    else if (*file)
        mrn_log_warning("outside_file_refused", "why=%s", mrn_log_quote(text));
    atomic_store(&runs, !pthread_create(&thread, NULL, run, o));
    return atomic_load(&runs);
}

void outside_stop(void) {
    if (!atomic_exchange(&runs, false))
        return;
    atomic_store(&ends, true);
    nodes_wake(outside.nodes);
    pthread_join(thread, NULL);
}

void outside_free(void) {
    struct outside *o = &outside;
    nodes_free(o->nodes);
    services_close(o->services);
    catalog_give(o->checked);
    o->checked = NULL;
    o->nodes_track_doubt = false;
    o->backlog = 0;
    if (o->loop)
        loop_destroy(o->loop);
    o->nodes = NULL;
    o->services = NULL;
    o->loop = NULL;
    o->asks = NULL;
    o->look_timer = o->renew_timer = o->file_timer = (struct loop_timer){0};
}

void outside_facts(struct outside_facts *f) {
    const struct outside *o = &outside;
    *f = (struct outside_facts){.calls = atomic_load(&o->counts.calls),
                                .attempts = atomic_load(&o->counts.attempts),
                                .answered = atomic_load(&o->counts.answered),
                                .not_done = atomic_load(&o->counts.not_done),
                                .unknown = atomic_load(&o->counts.unknown),
                                .held = atomic_load(&o->counts.held),
                                .late = atomic_load(&o->counts.late),
                                .services = atomic_load(&o->counts.services),
                                .away = atomic_load(&o->counts.away)};
}
