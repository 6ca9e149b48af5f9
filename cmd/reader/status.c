#include "reader/status.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/http/otlp.h"
#include "common/metrics.h"
#include "config/config.h"
#include "controlplane/admin/admin.h"
#include "reader/feed/routes.h"
#include "reader/nodes.h"
#include "reader/reader_private.h"
#include "reader/room.h"
#include "reader/server.h"
#include "security/security.h"
#include "security/summary.h"

#define READY_LAG_MS 5000

static uint64_t lag_epochs(const struct reader_status *status, const struct nodes_view *cluster) {
    uint64_t epoch = status->position.epoch;
    return cluster->newest_epoch > epoch ? cluster->newest_epoch - epoch : 0;
}

/* The reason, or NULL if the reader is ready. */
static const char *not_ready(const struct reader_status *status, const struct nodes_view *cluster) {
    if (status->phase != READER_FOLLOWING)
        return status->reason;
    if (!cluster->cluster_id)
        return "no leader or follower responds";
    bool lags = !status->was_current || status->lag_ms > READY_LAG_MS;
    return lags ? "the reader lags behind the cluster" : NULL;
}

void status_healthz(struct reader *reader, struct request *request) {
    (void)reader;
    request_reply_json(request, 200, json_pack("{ss}", "status", "ok"));
}

/* The route is open to everybody, so it leaves the details to /v1/status. */
void status_readyz(struct reader *reader, struct request *request) {
    struct reader_status status;
    struct nodes_view cluster;
    reader_status(reader, &status);
    nodes_view(reader->nodes, &cluster);
    const char *why = not_ready(&status, &cluster);
    if (status.phase != READER_FOLLOWING)
        request_reply_error(request, 503, "%s; see /v1/status", reader_phase_name(status.phase));
    else
        request_reply_error(request, why ? 503 : 200, "%s", why ? why : "ready");
}

static void collect_alarms(struct reader *reader, const struct reader_status *status,
                           struct alarms *alarms) {
    struct server *server = reader->server;
    if (status->phase == READER_STOPPED)
        ALARM_RAISE(alarms, reader_stopped, status->reason);
    alarms_add_board(alarms, &reader->alarms);
    room_alarms(reader, alarms);
    if (server)
        server_audit_alarms(server, alarms);
    security_identity_alarms(reader->security, alarms);
}

static void reader_alarms(struct metric metric, struct reader *reader,
                          const struct reader_status *status) {
    struct alarms alarms = {0};
    collect_alarms(reader, status, &alarms);
    alarms_write(metric, IN_READER, &alarms);
}

void status_metrics(struct reader *reader, struct request *request) {
    struct reader_status status;
    struct nodes_view cluster;
    char *text = NULL;
    size_t text_bytes = 0;
    reader_status(reader, &status);
    nodes_view(reader->nodes, &cluster);
    FILE *out = open_memstream(&text, &text_bytes);
    if (out) {
#define METRICS_READER
#include "common/metrics.def"
        feed_write_metrics(reader, out);
        otlp_write_metrics(out);
        security_write_metrics(reader->security, out);
    }
    if (out && fclose(out) == 0)
        request_reply(request, 200, "text/plain; version=0.0.4", text, text_bytes);
    else
        request_reply_json(request, 500, NULL);
    free(text);
}

static json_t *text_or_null(const char *text) {
    return text && *text ? admin_text(text) : json_null();
}

static json_t *nodes_json(const struct nodes_view *cluster) {
    json_t *array = json_array();
    for (uint32_t i = 0; i < cluster->count; i++) {
        const struct node_state *node = &cluster->node[i];
        if (!cluster->slot[i].listed)
            continue;
        json_t *object =
            json_pack("{so sb sb so so}", "address", admin_text(cluster->slot[i].address), "voter",
                      cluster->slot[i].voter, "reachable", node->reachable, "role",
                      text_or_null(node->role), "error", text_or_null(node->error));
        int member = cluster->slot[i].member;
        (void)json_object_set_new(object, "index", member < 0 ? json_null() : json_integer(member));
        admin_number(object, "epoch", node->newest_epoch);
        (void)json_array_append_new(array, object);
    }
    return array;
}

static json_t *alarms_json(struct reader *reader, const struct reader_status *status) {
    json_t *array = json_array();
    struct alarms alarms = admin_alarms_into(array);
    collect_alarms(reader, status, &alarms);
    return array;
}

void status_get(struct reader *reader, struct request *request) {
    struct reader_status status;
    struct nodes_view cluster;
    reader_status(reader, &status);
    nodes_view(reader->nodes, &cluster);
    const char *why = not_ready(&status, &cluster);
    const char *node = status.node < 0 ? NULL : cluster.slot[status.node].address;
    json_t *root = json_pack(
        "{ss sb so si si ss so so so so}", "state", reader_phase_name(status.phase), "ready", !why,
        "notReady", text_or_null(why), "level", (int)status.level, "newestLevel",
        (int)wire_level_newest, "security", security_mode_name(security_mode(reader->security)),
        "following", text_or_null(node), "nodes", nodes_json(&cluster), "gateway",
        text_or_null(reader->config->gateway), "alarms", alarms_json(reader, &status));
    admin_number(root, "clusterId", status.position.cluster_id);
    admin_number(root, "epoch", status.position.epoch);
    admin_number(root, "timeUs", status.position.time_us);
    admin_number(root, "lagEpochs", lag_epochs(&status, &cluster));
    admin_number(root, "lagMs", status.lag_ms);
    admin_number(root, "checkpointEpoch", status.checkpoint_epoch);
    request_reply_json(request, 200, root);
}
