/* What the gateway says about itself. */
#include "gateway/server/server.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/call_stats.h"
#include "common/clock.h"
#include "common/http/otlp.h"
#include "common/log_relay.h"
#include "common/metrics.h"
#include "common/text.h"
#include "dataplane/net/net.h"
#include "gateway/client_system.h"
#include "gateway/outside/outside.h"
#include "gateway/outside/route_calls.h"
#include "gateway/server/connections.h"
#include "gateway/server/learn.h"
#include "gateway/server/members.h"
#include "gateway/server/results.h"
#include "gateway/server/tls.h"
#include "gateway/server/tracing.h"
#include "gateway/watch/watch.h"
#include "proto/wire.h"
#include "security/summary.h"
#include <maroon/error.h>

#define LATENCY_BUCKETS 24 /* up to 8 s */

void server_call_started(struct request *r, const char *service, const char *method) {
    const uint32_t service_id = wire_name_id(service, strlen(service));
    const uint32_t method_id = wire_name_id(method, strlen(method));
    const uint64_t ids = (uint64_t)service_id << 32 | method_id;
    r->method_key = wire_method_key(service_id, method_id);
    r->started_ns = clock_read_ns(CLOCK_MONOTONIC);
    r->stats = call_stats_find(r->server->calls, ids);
    if (r->stats)
        return;
    char name[APP_LOG_NAME_MAX_BYTES + 1];
    snprintf(name, sizeof name, "%s/%s", service, method);
    r->stats = call_stats_add(r->server->calls, ids, name);
}

void server_call_ended(struct request *r) {
    uint32_t code = !server_has_response(r) ? MRN_CODE_CANCELED
                    : r->response.failed    ? r->response.code
                                            : MRN_CODE_OK;
    if (r->span)
        r->span->code = code;
    if (!r->stats)
        return;
    call_stats_increment(&r->stats->by_code[code < MRN_CODE_COUNT ? code : MRN_CODE_UNKNOWN]);
    call_stats_time(r->server->calls, r->stats, clock_read_ns(CLOCK_MONOTONIC) - r->started_ns, 1);
    r->stats = NULL;
}

static void latency(struct metric metric, const struct mrn_gateway_facts *f) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < LATENCY_BUCKETS; i++) {
        sum += f->latency[i];
        fprintf(metric.out, "maroon_%s_bucket{le=\"%.6f\"} %" PRIu64 "\n", metric.name,
                (double)((UINT64_C(1) << i) - 1) / 1e6, sum);
    }
    fprintf(metric.out,
            "maroon_%s_bucket{le=\"+Inf\"} %" PRIu64
            "\nmaroon_%s_sum %.6f\nmaroon_%s_count %" PRIu64 "\n",
            metric.name, f->latency_count, metric.name, (double)f->latency_sum_us / 1e6,
            metric.name, f->latency_count);
}

static void drops(struct metric metric, const struct mrn_gateway_facts *f) {
    const char *name;
    for (uint32_t i = 0; (name = mrn_gateway_drop_name(i)) != NULL; i++)
        metric_series(metric, "reason", name, f->rx_dropped[i]);
}

static void paths(struct metric metric, struct mrn_gateway *gateway) {
    struct mrn_gateway_members m;
    char node[12];
    mrn_gateway_members(gateway, &m);
    for (uint32_t i = 0; i < m.count; i++) {
        snprintf(node, sizeof node, "%u", m.members[i].index);
        metric_series(metric, "node", node, m.members[i].path_bytes);
    }
}

static void limits(struct metric metric) {
    for (int i = 0; i < LIMITS_COUNT; i++)
        metric_series(metric, "limit", limits_name((enum limits_kind)i),
                      limits_count((enum limits_kind)i));
}

static void protocols(struct metric metric, const struct connections_facts *f) {
    for (int i = 0; i < CONNECTIONS_PROTOCOLS; i++)
        metric_series(metric, "protocol", connections_protocol_name((enum connections_protocol)i),
                      f->by_protocol[i]);
}

static void refusals(struct metric metric, const struct connections_facts *f) {
    for (int i = 0; i < CONNECTIONS_REFUSALS; i++)
        metric_series(metric, "reason", connections_refusal_name((enum connections_refusal)i),
                      f->refusals[i]);
}

static void outside_calls(struct metric metric, const struct outside_facts *f) {
    metric_series(metric, "outcome", "answered", f->answered);
    metric_series(metric, "outcome", "not_done", f->not_done);
    metric_series(metric, "outcome", "unknown", f->unknown);
    metric_series(metric, "outcome", "held", f->held);
    metric_series(metric, "outcome", "late", f->late);
}

static void auth_failures(struct metric metric, const struct auth_facts *f) {
    for (enum verdict_kind kind = VERDICT_OK + 1; kind < VERDICT_COUNT; kind++)
        metric_series(metric, "reason", verdict_name(kind), f->failures[kind]);
}

static void key_fetches(struct metric metric, const struct auth_facts *f) {
    metric_series(metric, "outcome", "ok", f->key_fetches);
    metric_series(metric, "outcome", "failed", f->failed_key_fetches);
}

static void rate_limited(struct metric metric, const struct auth_facts *f) {
    metric_series(metric, "limit", "caller", f->limited_callers);
    metric_series(metric, "limit", "address", f->limited_addresses);
    metric_series(metric, "limit", "share", f->limited_shares);
}

static void gateway_alarms(struct metric metric, const struct server *server) {
    struct alarms alarms = {0};
    security_alarms(net_security(server->net), &alarms);
    outside_alarms(&alarms);
    alarms_write(metric, IN_GATEWAY, &alarms);
}

void server_metrics(struct request *r) {
    struct auth_facts auth;
    struct outside_facts outside;
    struct connections_facts connections;
    struct results_facts kept;
    struct mrn_gateway_facts f;
    struct mrn_gateway_undelivered undelivered;
    struct monitor_facts monitor;
    char *text = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&text, &length);
    if (!out)
        return;
    mrn_gateway_facts(r->server->gateway, &f);
    mrn_gateway_undelivered(r->server->gateway, &undelivered);
    monitor_facts(r->server->monitor, &monitor);
    connections_facts(&connections);
    results_facts(&kept);
    auth_facts(&auth);
    outside_facts(&outside);
    struct net_link link;
    net_link(r->server->net, &link);
    const struct watch_facts watches = watch_facts();
    const struct gateway_watch_stats watch_reads = gateway_watch_stats(r->server->gateway);
#define METRICS_GATEWAY
#include "common/metrics.def"
    otlp_write_metrics(out);
    security_write_metrics(net_security(r->server->net), out);
    if (fclose(out) == 0)
        server_respond(r, 200, "text/plain; version=0.0.4", text, length);
    else
        free(text);
}

/* `context` points to the end of an open JSON array. */
static void append_alarm(void *context, const char *text) {
    char **end = context;
    *end = stpcpy(*end, (*end)[-1] == '[' ? "\"" : ",\"");
    *end += text_escape(*end, text, strlen(text));
    *end = stpcpy(*end, "\"");
}

/* Writes the last members of the status, and its closing brace. Returns their length. */
#define SECURITY_JSON_BYTES \
    (128 + (SECURITY_ALARMS_MAX + 1) * (TEXT_ESCAPED_MAX(ALARM_TEXT_BYTES) + 3))
static size_t security_json(const struct server *server, char *ret_text) {
    struct security *security = net_security(server->net);
    uint32_t refusal = gateway_refusal(server->gateway);
    char *end = stpcpy(ret_text, ",\"security\":\"");
    end = stpcpy(end, security_mode_name(security_mode(security)));
    end = stpcpy(end, "\",\"refused\":");
    if (refusal == IDENTITY_ACCEPTED)
        end = stpcpy(end, "null");
    else
        end = stpcpy(stpcpy(stpcpy(end, "\""), identity_refusal_name(refusal)), "\"");
    end = stpcpy(end, ",\"alarms\":[");
    struct alarms alarms = {.on_text = append_alarm, .context = &end};
    security_alarms(security, &alarms);
    outside_alarms(&alarms);
    return (size_t)(stpcpy(end, "]}") - ret_text);
}

void server_status(struct request *r) {
    struct mrn_gateway_facts f;
    struct mrn_gateway_undelivered undelivered;
    mrn_gateway_facts(r->server->gateway, &f);
    mrn_gateway_undelivered(r->server->gateway, &undelivered);
    struct mrn_gateway_members m;
    mrn_gateway_members(r->server->gateway, &m);
    struct outside_facts outside;
    outside_facts(&outside);
    struct net_link link;
    net_link(r->server->net, &link);
    char *t = malloc(2048 + MEMBERS_JSON_BYTES + SECURITY_JSON_BYTES), range[24] = "null",
         paths[12 * MRN_GATEWAY_NODES_MAX] = "";
    if (!t)
        return;
    for (uint32_t i = 0, end = 0; i < m.count; i++)
        end += (uint32_t)snprintf(paths + end, sizeof paths - end, "%s%u", i ? "," : "",
                                  m.members[i].path_bytes);
    if (f.range != MRN_GATEWAY_RANGE_NONE)
        snprintf(range, sizeof range, "\"%" PRIu64 "\"", f.range);
    int at = snprintf(
        t, 2048,
        "{\"ready\":%s,\"range\":%s,\"owner\":\"%" PRIu64
        "\",\"offset\":%u,\"committed\":%u,\"limit\":%u,\"outstanding\":%u,"
        "\"waiting\":%u,\"window\":%u,\"leader\":%d,\"nodesHeard\":%u,\"nodes\":%u,"
        "\"rangeTaken\":%s,"
        "\"rangeHeldBy\":\"%" PRIu64 "\",\"configurationId\":\"%" PRIu64
        "\",\"submitted\":\"%" PRIu64 "\",\"answered\":\"%" PRIu64 "\",\"resent\":\"%" PRIu64
        "\",\"windowFull\":\"%" PRIu64 "\",\"rangesSealed\":\"%" PRIu64
        "\",\"rangesLost\":\"%" PRIu64 "\",\"inDoubt\":\"%" PRIu64 "\",\"undelivered\":\"%" PRIu64
        "\",\"pathBytes\":[%s],\"linkLost\":%s,\"outsideCalls\":%" PRIu64
        ",\"outsideServices\":%" PRIu64 ",\"outsideServicesAway\":%" PRIu64,
        f.ready ? "true" : "false", range, f.owner, f.offset, f.committed, f.limit, f.outstanding,
        f.waiting, mrn_gateway_window(r->server->gateway),
        f.leader < m.count ? m.members[f.leader].index : -1, f.nodes_heard, m.count,
        f.range_outcome == WIRE_RANGE_TAKEN && f.range == MRN_GATEWAY_RANGE_NONE ? "true" : "false",
        f.range_held_by, f.configuration_id, f.submitted, f.answered, f.resent, f.window_full,
        f.sealed, f.lost, f.doubt, undelivered.count, paths, link.lost ? "true" : "false",
        outside.calls, outside.services, outside.away);
    struct catalog *catalog = catalog_take();
    if (catalog && catalog->partitions)
        at += snprintf(t + at, (size_t)(2048 - at), ",\"partition\":%u,\"partitions\":%u",
                       catalog->partition, catalog->partitions);
    catalog_give(catalog);
    at += (int)members_json(&m, t + at);
    server_respond(r, 200, "application/json", t, (size_t)at + security_json(r->server, t + at));
}

void server_ready(struct request *r) {
    struct mrn_gateway_facts f;
    mrn_gateway_facts(r->server->gateway, &f);
    if (atomic_load(&r->server->stopping)) {
        server_respond_text(r, 503, "text/plain", "the gateway stops\n");
        return;
    }
    struct net_link link;
    net_link(r->server->net, &link);
    if (net_link_is_down(&link)) {
        server_respond_text(r, 503, "text/plain", "the network port is down\n");
        return;
    }
    uint32_t refusal = gateway_refusal(r->server->gateway);
    if (refusal != IDENTITY_ACCEPTED) {
        char text[192];
        snprintf(text, sizeof text, "no node accepts this gateway: %s (%s); check identity-file\n",
                 security_refusal_text(refusal), identity_refusal_name(refusal));
        server_respond_text(r, 503, "text/plain", text);
        return;
    }
    if (gateway_is_cluster_old(r->server->gateway)) {
        server_respond_text(r, 503, "text/plain", mrn_error_text(MRN_ERR_OLD_CLUSTER));
        return;
    }
    char conflict[GATEWAY_CAUSE_BYTES];
    if (gateway_seeds_conflict(r->server->gateway, conflict)) {
        server_respond_text(r, 503, "text/plain", "node-urls names two clusters; see the log\n");
        return;
    }
    struct mrn_gateway_members members;
    mrn_gateway_members(r->server->gateway, &members);
    const char *leaderless = members.from_cluster
                                 ? "no leader heard among the members\n"
                                 : "no leader heard among the nodes in node-urls\n";
    bool ready = f.ready && learn_settled();
    const uint32_t outcome = f.range == MRN_GATEWAY_RANGE_NONE ? f.range_outcome : 0;
    const char *why = f.ready ? "no node has said yet which services there are\n"
                      : outcome == WIRE_RANGE_TAKEN
                          ? "the pinned key range is held by another gateway\n"
                      : outcome == WIRE_RANGE_EXHAUSTED             ? "no key range is free\n"
                      : gateway_leaderless_us(r->server->gateway)   ? leaderless
                      : gateway_commits_stopped(r->server->gateway) ? "commits have stopped\n"
                      : f.range == MRN_GATEWAY_RANGE_NONE           ? "no key range yet\n"
                                                                    : "no leader heard\n";
    server_respond_text(r, ready ? 200 : 503, "text/plain", ready ? "ready\n" : why);
}
