/* The thread of external calls: its outside-file, limits and gauges, and its start and stop. */
#include "gateway/outside/internal.h"

#include <inttypes.h>
#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/log.h"
#include "gateway/outside/route_calls.h"
#include "gateway/server/catalog.h"
#include "proto/wire_settings.h"
#include "schema/route_actions.h"

#define TICK_MS 1000
#define STOP_MS 1000
#define LEASE_USUAL_NS UINT64_C(10000000000) /* until a Claim reports it */
#define BACKLOG_LOGGED_S 60
#define BACKLOG_ALARM_S 2
#define CALLS_LEAST 100       /* are allowed however short descriptors are */
#define SPARE_DESCRIPTORS 512 /* for name lookups, token requests and secrets */
#define QUEUES_MAX (SERVICES_MAX * (1 + WIRE_PARTITIONS_MAX)) /* of the listed services */

static struct outside outside;
static pthread_t thread;
static _Atomic bool runs, drains, drained, ends;

static struct {
    pthread_mutex_t mutex;
    char at_ceiling[DESTINATION_NAME_BYTES]; /* a service, or "" */
    uint32_t count;
    struct {
        char label[DESTINATION_NAME_BYTES];
        uint64_t values[OUTSIDE_GAUGE_COUNT];
    } services[QUEUES_MAX];
} gauges = {.mutex = PTHREAD_MUTEX_INITIALIZER};

/* ---- limits ---- */

/* Raises the soft limit on descriptors, and returns how many of the wanted calls it allows. It warns
 * unless that covers the `configured` ones. */
static uint32_t fit_descriptors(const struct outside *o, uint32_t configured, uint32_t wanted) {
    struct rlimit limit;
    rlim_t others = o->other_descriptors + SPARE_DESCRIPTORS, needed = others + wanted;
    if (getrlimit(RLIMIT_NOFILE, &limit) || limit.rlim_cur >= needed)
        return wanted;
    const struct rlimit raised = {needed < limit.rlim_max ? needed : limit.rlim_max,
                                  limit.rlim_max};
    rlim_t allowed = setrlimit(RLIMIT_NOFILE, &raised) ? limit.rlim_cur : raised.rlim_cur;
    uint32_t fitting = allowed > others + CALLS_LEAST ? (uint32_t)(allowed - others) : CALLS_LEAST;
    if (fitting >= configured)
        return fitting < wanted ? fitting : wanted;
    mrn_log_warning("few_descriptors_for_external_calls",
                    "at_once=%u used=%u do=\"let this process open %" PRIu64
                    " files (ulimit -n, LimitNOFILE), or lower watches-max\"",
                    configured, fitting, (uint64_t)(others + configured));
    return fitting;
}

static uint32_t capped(const struct outside_queue *queue, uint32_t cap) {
    return queue->limit < cap ? queue->limit : cap;
}

static uint32_t total_calls(const struct outside *o, uint32_t cap) {
    uint32_t total = 0;
    for (struct outside_queue *q = SLIST_FIRST(&o->queues); q; q = SLIST_NEXT(q, link))
        total += capped(q, cap);
    return total;
}

/* If descriptors are short, the highest limits are lowered first. Limits that adapt share what is left. */
static void set_limits(struct outside *o) {
    uint32_t adapting = 0;
    for (struct outside_queue *q = SLIST_FIRST(&o->queues); q; q = SLIST_NEXT(q, link)) {
        const struct services_entry *service = services_find(o->services, q->service);
        q->limit = service ? service->at_once : 0;
        q->keyless = service && !*service->key_header;
        q->adapts = service && !service->sets_at_once && !q->keyless;
        adapting += q->adapts;
        if (!service)
            q->waiting = q->backlog_ns = 0;
    }

    uint32_t cap = SERVICES_AT_ONCE_MAX;
    const uint32_t configured = total_calls(o, cap);
    const uint32_t fitting =
        fit_descriptors(o, configured, configured + adapting * (PACE_CEILING - PACE_LEAST));
    const uint32_t share = adapting && fitting > configured ? (fitting - configured) / adapting : 0;
    while (cap > 1 && total_calls(o, cap) > fitting)
        cap--;
    for (struct outside_queue *q = SLIST_FIRST(&o->queues); q; q = SLIST_NEXT(q, link)) {
        q->limit = capped(q, cap);
        pace_set_bounds(&q->pace, q->limit, q->limit + (q->adapts ? share : 0));
    }
    http_client_keep_connections(o->http, fitting);
}

/* ---- gauges ---- */

static void log_backlog(struct outside_queue *queue) {
    bool lasts = outside_queue_backlog_s(queue) >= BACKLOG_LOGGED_S;
    if (lasts && !queue->backlog_logged && !pace_outages(&queue->pace, outside_now_ms(queue->of))) {
        mrn_log_warning("outside_backlog",
                        "service=%s limit=%u why=\"calls have been queuing for %d s\" "
                        "do=\"raise at-once if the service can take more, or add gateways\"",
                        queue->name, queue->pace.limit, BACKLOG_LOGGED_S);
        queue->backlog_logged = true;
    }
    queue->backlog_logged &= lasts;
}

static void publish_gauges(const struct outside *o) {
    pthread_mutex_lock(&gauges.mutex);
    gauges.count = 0;
    *gauges.at_ceiling = '\0';
    for (const struct outside_queue *queue = SLIST_FIRST(&o->queues);
         queue && gauges.count < QUEUES_MAX; queue = SLIST_NEXT(queue, link)) {
        if (!queue->limit)
            continue;
        const uint32_t i = gauges.count++;
        uint64_t *values = gauges.services[i].values;
        char *label = memcpy(gauges.services[i].label, queue->name, sizeof queue->name);
        for (char *at = strpbrk(label, "\"\\"); at; at = strpbrk(at, "\"\\"))
            *at = '_';
        values[OUTSIDE_GAUGE_CALLS] = outside_queue_calls(queue);
        values[OUTSIDE_GAUGE_CALLS_MAX] = outside_queue_limit(queue);
        values[OUTSIDE_GAUGE_BACKLOG_S] = outside_queue_backlog_s(queue);
        if (!*gauges.at_ceiling && values[OUTSIDE_GAUGE_BACKLOG_S] >= BACKLOG_ALARM_S &&
            pace_is_at_ceiling(&queue->pace,
                               outside_queue_calls(queue) + queue->calls[OUTSIDE_SETTLING]))
            memcpy(gauges.at_ceiling, queue->name, sizeof queue->name);
    }
    pthread_mutex_unlock(&gauges.mutex);
}

void outside_write_gauge(struct metric metric, enum outside_gauge gauge) {
    pthread_mutex_lock(&gauges.mutex);
    for (uint32_t i = 0; i < gauges.count; i++)
        metric_series(metric, "service", gauges.services[i].label,
                      gauges.services[i].values[gauge]);
    pthread_mutex_unlock(&gauges.mutex);
}

void outside_alarms(struct alarms *alarms) {
    pthread_mutex_lock(&gauges.mutex);
    if (*gauges.at_ceiling)
        ALARM_RAISE(alarms, external_calls_at_ceiling, gauges.at_ceiling);
    pthread_mutex_unlock(&gauges.mutex);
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
        service->queue = outside_queue_of(o, service->name, DESTINATION_NONE);
        if (service->oauth.token_url)
            service->tokens = oauth_open(o->loop, o->http, service, &services->secrets);
        if (!service->queue || (service->oauth.token_url && !service->tokens)) {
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
    set_limits(o);
    publish_gauges(o);
    for (struct outside_queue *q = SLIST_FIRST(&o->queues); q; q = SLIST_NEXT(q, link)) {
        q->away = false;
        q->quiet_until_ns = 0;
    }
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

static bool declares_unrepeatable_action(const struct catalog *catalog, const char *service) {
    for (uint32_t i = 0; i < catalog->outside_count; i++) {
        const struct schema *schema = catalog->outside[i].schema;
        for (uint32_t k = 0; schema && k < schema->outside_count; k++) {
            const struct schema_method *method = &schema->outside[k];
            if (method->action && !method->idempotent && !method->reads &&
                !schema_is_route_action(method) && !strcmp(method->service, service))
                return true;
        }
    }
    return false;
}

/* Whenever the file or the catalog changes: adds the queues of new partitions, and names the sections
 * that apply to nothing. */
static void check_sections(struct outside *o) {
    struct catalog *catalog = catalog_take();
    bool changed = catalog != o->checked;
    catalog_give(o->checked);
    o->checked = catalog;
    if (!changed || !catalog || !catalog->outside_count)
        return;
    const struct outside_queue *newest = SLIST_FIRST(&o->queues);
    const bool complete = outside_destinations_add(o, catalog);
    if (SLIST_FIRST(&o->queues) != newest)
        set_limits(o);
    if (!complete) { /* the next tick tries again */
        catalog_give(catalog);
        o->checked = NULL;
        return;
    }
    outside_claims_look(o); /* it looks rarely while no application has external services */
    for (uint32_t i = 0; i < o->services->count; i++) {
        const struct services_entry *service = o->services->entries[i];
        service->queue->has_unrepeatable_actions |=
            declares_unrepeatable_action(catalog, service->name);
        if (!is_declared(catalog, service->name, NULL)) {
            log_unused(o, service->line, service->name, NULL);
            continue;
        }
        for (const struct services_method *m = service->methods; m; m = m->next)
            if (!is_declared(catalog, service->name, m->name))
                log_unused(o, m->line, service->name, m->name);
    }
}

static void look_at_file(struct outside *o) {
    static char told[SERVICES_TEXT_BYTES];
    char text[SERVICES_TEXT_BYTES];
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

static void tick(void *context) {
    struct outside *o = context;
    loop_timer_set(o->loop, &o->tick_timer, TICK_MS, tick, o);
    look_at_file(o);
    check_sections(o);
    for (struct outside_queue *q = SLIST_FIRST(&o->queues); q; q = SLIST_NEXT(q, link)) {
        if (q->waiting)
            pace_tick(&q->pace, outside_now_ms(o));
        log_backlog(q);
    }
    publish_gauges(o);
}

/* ---- start and stop ---- */

bool outside_check(const char *file, char ret_text[OUTSIDE_TEXT_BYTES]) {
    _Static_assert((int)OUTSIDE_TEXT_BYTES == SERVICES_TEXT_BYTES, "a sentence fits");
    if (!*file || !strcmp(file, "off"))
        return true;
    struct services *services = services_open(file, ret_text);
    services_close(services);
    return services != NULL;
}

/* If the nodes do not confirm that an offer is withdrawn, they will not hear of the gateway again either. */
static bool is_idle(const struct outside *o) {
    return LIST_EMPTY(&o->calls) && !o->claim_count &&
           (!outside_offers_remain(o) || loop_now_ns(o->loop) >= o->withdrawn_by_ns);
}

/* Returns how many requests remain in flight. */
static uint32_t give_back_calls(struct outside *o, bool aborts) {
    uint32_t sent = 0;
    o->draining = true;
    for (struct outside_call *call = LIST_FIRST(&o->calls); call; call = LIST_NEXT(call, link)) {
        if (call->http && !aborts)
            sent++;
        else if (call->stage < OUTSIDE_DECIDED)
            outside_call_give_back(call);
    }
    return sent;
}

/* Whether a response may still come from a service, or has yet to reach the nodes. */
static bool awaits_responses(const struct outside *o) {
    const struct outside_call *call = LIST_FIRST(&o->calls);
    while (call && !call->http && call->report.outcome != MAROON__V1__OUTCOME__OUTCOME_ANSWERED)
        call = LIST_NEXT(call, link);
    return call != NULL;
}

/* If the nodes are unreachable, returning a call is worth only the length of its lease. */
static void drain(struct outside *o) {
    uint64_t until_ns = loop_now_ns(o->loop) + o->lease_ns;
    uint32_t sent = give_back_calls(o, false);
    o->withdrawn_by_ns = loop_now_ns(o->loop) + STOP_MS * OUTSIDE_NS_PER_MS;
    outside_claims_look(o);
    if (sent)
        mrn_log_info("outside_draining", "requests=%u", sent);
    while (!atomic_load(&ends) &&
           (route_calls_in_flight() ||
            (!is_idle(o) && (loop_now_ns(o->loop) < until_ns || awaits_responses(o)))))
        loop_run_once(o->loop, TICK_MS);
    atomic_store(&drained, true);
}

/* Their leases expire. */
static void drop_calls(struct outside *o) {
    TAILQ_INIT(&o->reports);
    o->report_count = 0;
    for (struct outside_call *call = LIST_FIRST(&o->calls), *next; call; call = next) {
        next = LIST_NEXT(call, link);
        outside_call_end(call);
    }
}

static void draw_number(struct outside *o) {
    do
        randombytes_buf(&o->number, sizeof o->number);
    while (!o->number);
}

/* A restored cluster may give the ids of lost requests to other calls, so the gateway starts again as a new one. */
static void change_cluster(void *context) {
    struct outside *o = context;
    if (!LIST_EMPTY(&o->calls))
        mrn_log_warning("outside_dropped",
                        "calls=%" PRIu64 " why=\"they were claimed from the previous cluster\" "
                        "do=\"compare maroonctl task held with the services' records\"",
                        atomic_load(&o->counts.calls));
    drop_calls(o);
    draw_number(o);
    for (struct outside_queue *q = SLIST_FIRST(&o->queues); q; q = SLIST_NEXT(q, link))
        q->offer = (struct outside_offer){0};
}

static void abandon_calls(struct outside *o) {
    uint64_t until_ns = loop_now_ns(o->loop) + STOP_MS * OUTSIDE_NS_PER_MS;
    if (!LIST_EMPTY(&o->calls))
        mrn_log_warning("outside_abandoned",
                        "calls=%" PRIu64 " why=\"the gateway stops before they have finished, so "
                        "they are in doubt\" do=\"raise drain-s, and stop gateways before nodes\"",
                        atomic_load(&o->counts.calls));
    for (const struct outside_call *call = LIST_FIRST(&o->calls); call;
         call = LIST_NEXT(call, link))
        if (call->http && call->external)
            mrn_log_warning("outside_abandoned_call",
                            "service=%s method=%s call=%" PRIu64
                            " key=%s do=\"see maroonctl task show %" PRIu64 "\"",
                            call->queue->name, call->external->method, call->external->task,
                            call->external->key, call->external->task);
    (void)give_back_calls(o, true);
    while (!is_idle(o) && loop_now_ns(o->loop) < until_ns)
        loop_run_once(o->loop, STOP_MS / 10);
    drop_calls(o);
}

static void *run(void *context) {
    struct outside *o = context;
    outside_claims_look(o);
    if (o->services)
        tick(o);
    while (!atomic_load(&drains) && !atomic_load(&ends)) {
        loop_run_once(o->loop, TICK_MS);
        route_calls_send();
    }
    route_calls_close();
    drain(o);
    route_calls_abort();
    abandon_calls(o);
    close_tokens(o->services, NULL);
    http_client_destroy(o->http);
    o->http = NULL;
    return NULL;
}

bool outside_start(struct mrn_gateway *gateway, const char *file, uint64_t other_descriptors) {
    struct outside *o = &outside;
    char text[SERVICES_TEXT_BYTES];
    if (!strcmp(file, "off"))
        return true;
    snprintf(o->file, sizeof o->file, "%s", file);
    draw_number(o);
    atomic_store(&drains, false);
    atomic_store(&drained, false);
    atomic_store(&ends, false);
    o->other_descriptors = other_descriptors;
    o->lease_ns = LEASE_USUAL_NS;
    TAILQ_INIT(&o->reports);
    o->loop = loop_create();
    o->http = o->loop ? http_client_create(o->loop) : NULL;
    const struct nodes_listener listener = {o, outside_claims_wake, outside_offers_take,
                                            change_cluster};
    o->nodes = o->http ? nodes_open(o->loop, gateway, &listener) : NULL;
    if (!o->nodes)
        return false;
    struct services *services = *file ? open_file(o, text) : NULL;
    if (services)
        use(o, services);
    else if (*file)
        mrn_log_warning("outside_file_refused", "why=%s", mrn_log_quote(text));
    atomic_store(&runs, !pthread_create(&thread, NULL, run, o));
    if (atomic_load(&runs))
        route_calls_open(o);
    return atomic_load(&runs);
}

void outside_drain(void) {
    atomic_store(&drains, true);
    if (atomic_load(&runs))
        nodes_wake(outside.nodes);
}

bool outside_is_drained(void) {
    return !atomic_load(&runs) || atomic_load(&drained);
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
    while (!SLIST_EMPTY(&o->queues)) {
        struct outside_queue *queue = SLIST_FIRST(&o->queues);
        SLIST_REMOVE_HEAD(&o->queues, link);
        free(queue);
    }
    publish_gauges(o);
    loop_destroy(o->loop);
    memset(o, 0, sizeof *o);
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
