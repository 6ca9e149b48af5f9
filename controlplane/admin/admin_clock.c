#include "controlplane/admin/admin_clock.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/log.h"
#include "controlplane/admin/admin_deploy.h"

/* ---- commands ---- */

static unsigned submit(const struct admin_setup *setup, struct wire_order_head order,
                       char **ret_body) {
    struct mailbox_facts facts;
    unsigned status;
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    const char *why = admin_orders_refused(setup, &status);
    if (why)
        return admin_say(status, why, ret_body);
    if (!level_has(facts.level, FEATURE_GUARDED_TIME))
        return admin_say(MHD_HTTP_CONFLICT,
                         "correcting logical time needs cluster level 9; run `maroonctl upgrade`",
                         ret_body);
    mrn_log_warning("clock_change_asked", "change=%s offset_us=%" PRId64,
                    order.kind == WIRE_ORDER_REWIND ? "rewind" : "confirm",
                    facts.time.logical_offset_us);
    return admin_orders_give(setup, &order, sizeof order, ret_body);
}

static enum MHD_Result command(struct admin *admin, struct admin_request *request, uint16_t kind) {
    uint64_t nonce = 0;
    char *body;
    if (!admin_request_number(request, "nonce", &nonce) || !nonce)
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "nonce is missing, or no number above 0");
    unsigned status = submit(&admin->setup, (struct wire_order_head){kind, nonce}, &body);
    return admin_reply(request->connection, status, "application/json", body);
}

enum MHD_Result admin_clock_confirm(struct admin *admin, struct admin_request *request) {
    return command(admin, request, WIRE_ORDER_CONFIRM_JUMP);
}

enum MHD_Result admin_clock_rewind(struct admin *admin, struct admin_request *request) {
    return command(admin, request, WIRE_ORDER_REWIND);
}

void admin_clock_resume(const struct admin_setup *setup, uint64_t nonce) {
    char *body = NULL;
    if (atomic_load(&mailbox_status(setup->mailbox)->calls.restored))
        (void)submit(setup, (struct wire_order_head){WIRE_ORDER_CONFIRM_JUMP, ~nonce}, &body);
    free(body); /* if it fails, the alarm remains */
}

/* ---- reports ---- */

static json_t *offset_json(bool known, int64_t offset_us) {
    return known ? json_sprintf("%" PRId64, offset_us) : json_null();
}

json_t *admin_clock_json(const struct mailbox_facts *facts) {
    const struct time_facts *time = &facts->time;
    if (!time->known)
        return json_null();
    json_t *walls = json_array();
    for (uint32_t i = 0; time->sampled >> i; i++)
        (void)json_array_append_new(walls,
                                    offset_json(time->sampled >> i & 1, time->wall_offset_us[i]));
    return json_pack("{s:o,s:b,s:o}", "logicalOffsetUs",
                     offset_json(facts->role == MAILBOX_ROLE_LEADER, time->logical_offset_us),
                     "jumpWaits", time->jump_waits, "wallOffsetsUs", walls);
}

static const char *side(int64_t offset_us) {
    return offset_us > 0 ? "ahead of" : "behind";
}

static const char *remedy(const struct mailbox_facts *facts) {
    if (facts->time.logical_offset_us < 0)
        return level_has(facts->level, FEATURE_DURABLE_CALLS)
                   ? "it catches up within a minute, so correct the clocks now if they are wrong"
                   : "it catches up once no idempotency key is stored, or after maroonctl upgrade";
    return "if the clocks are right, run maroonctl clock rewind";
}

void admin_clock_alarms(const struct mailbox_facts *facts, struct alarms *alarms) {
    const struct time_facts *time = &facts->time;
    long long by_s = llabs(time->logical_offset_us) / 1000000;
    if (time->jump_waits)
        ALARM_RAISE(alarms, clock_jump_waits, by_s / 86400);
    else if (time->wrong)
        ALARM_RAISE(alarms, logical_time_wrong, by_s, side(time->logical_offset_us), remedy(facts));
    /* Below this level only the leader has samples, so it reports for all nodes. */
    bool only_own = level_has(facts->level, FEATURE_GUARDED_TIME);
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        if (wire_nodes_have(time->wrong_clocks, i) && (i == facts->node_index || !only_own))
            ALARM_RAISE(alarms, wall_clock_wrong, i, llabs(time->wall_offset_us[i]) / 1000000,
                        side(time->wall_offset_us[i]));
}

void admin_clock_metric(struct metric metric, int64_t offset_us) {
    fprintf(metric.out, "maroon_%s %.6f\n", metric.name, (double)offset_us / 1e6);
}
