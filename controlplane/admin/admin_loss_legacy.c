#include "controlplane/admin/admin_loss_legacy.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/buffer.h"
#include "common/log.h"
#include "controlplane/admin/admin_loss.h"
#include "controlplane/catchup/peer_request.h"
#include "controlplane/loss_survey.h"
#include "controlplane/membership.h"

#define FORGIVING_LEVEL_MAX 9 /* releases that know no higher level accept a loss node by node */
#define PATIENCE_NS UINT64_C(60000000000) /* for each wait in which no node runs a step */
#define POLL_MS 200
#define STATUS_TIMEOUT_MS 5000
#define STATUS_MAX_BYTES (1U << 20)

struct member {
    struct admin_acceptance *acceptance;
    struct peer_request request;
    struct buffer body;
    json_t *status;   /* of this round; NULL: it did not respond */
    uint64_t process; /* its token, if it takes part in this node's attempt */
};

struct admin_acceptance {
    struct admin *admin;
    struct http_client *http;
    struct loop_timer timer;
    struct member members[WIRE_NODES_MAX];
    uint32_t pending_count; /* of this round's requests */
    uint64_t attempt;       /* 0 until this node stops */
    uint64_t deadline_ns;
};

static const json_t *step_of(const json_t *status) {
    return json_object_get(status, "loss");
}

static bool is_done(const json_t *status, const char *step) {
    return loss_status_has(step_of(status), "step", step) &&
           json_is_true(json_object_get(step_of(status), "done"));
}

static void be_patient(struct admin_acceptance *acceptance) {
    acceptance->deadline_ns = loop_now_ns(acceptance->admin->loop) + PATIENCE_NS;
}

static bool is_overdue(const struct admin_acceptance *acceptance) {
    return loop_now_ns(acceptance->admin->loop) >= acceptance->deadline_ns;
}

/* This and the next functions return NULL, or the reason to give up. */
static const char *begin(struct admin_acceptance *acceptance, struct loss_request request) {
    request.attempt = acceptance->attempt;
    be_patient(acceptance);
    return admin_loss_begin(&acceptance->admin->setup, &request);
}

/* ---- before the node stops ---- */

static const char *find_obstacle(struct loss_survey *survey, uint64_t attempt) {
    bool has_begun = false, all_accept = true;
    for (uint32_t i = 0; i < survey->count; i++) {
        const json_t *status = survey->nodes[i].status;
        has_begun |= loss_status_number(step_of(status), "attempt") == attempt;
        all_accept &= json_is_true(json_object_get(status, "lossAccepted"));
    }
    if (has_begun) /* that node has found no obstacle, and its stop may hide the loss */
        return NULL;

    const char *refusal = loss_survey_refusal(survey);
    if (refusal)
        return refusal;
    if (!all_accept)
        return "a node that responds has not received the request, or runs an older release";
    if (loss_survey_is_early(survey))
        return "the nodes are still comparing their logs with the newest dump";
    return loss_survey_choose(survey, NULL);
}

static const char *stop_if_agreed(struct admin_acceptance *acceptance) {
    struct loss_survey survey = {0};
    uint64_t attempt = 0;
    bool is_serving = false;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        struct member *member = &acceptance->members[i];
        member->process = loss_status_number(member->status, "processToken");
        attempt ^= member->process;
        is_serving |= loss_status_has(member->status, "role", "leader") &&
                      json_is_true(json_object_get(member->status, "ready"));
        if (member->status)
            loss_survey_add(&survey, NULL, member->status);
    }

    /* An old request must not accept a later loss. */
    const char *obstacle = find_obstacle(&survey, attempt | 1);
    if (obstacle)
        return is_serving || is_overdue(acceptance) ? obstacle : NULL;
    acceptance->attempt = attempt | 1;
    return begin(acceptance, (struct loss_request){.step = LOSS_STOP});
}

/* ---- after it has stopped ---- */

/* Every node that takes part has completed a step. */
static const char *take_next_step(struct admin_acceptance *acceptance, struct loss_survey *survey) {
    const uint32_t own_index = acceptance->admin->setup.config->node_index;
    const json_t *own = acceptance->members[own_index].status;
    const struct loss_node *restored = NULL;
    uint32_t stopped_count = 0, fetched_count = 0;
    for (const struct loss_node *node = survey->nodes; node < survey->nodes + survey->count;
         node++) {
        restored = is_done(node->status, "restore") ? node : restored;
        stopped_count += is_done(node->status, "stop");
        fetched_count += is_done(node->status, "fetch");
    }

    if (is_done(own, "restore") && fetched_count == survey->count - 1)
        return begin(acceptance, (struct loss_request){.step = LOSS_INSTALL});
    if (is_done(own, "stop") && restored)
        return begin(acceptance,
                     (struct loss_request){.step = LOSS_FETCH,
                                           .from = restored->index,
                                           .configuration_id = restored->configuration});
    if (stopped_count < survey->count)
        return NULL;

    const char *refusal = loss_survey_choose(survey, NULL);
    if (refusal || survey->source->index != own_index)
        return refusal;
    char processes[LOSS_PROCESSES_BYTES];
    loss_survey_processes(survey, processes);
    return begin(acceptance,
                 (struct loss_request){.step = LOSS_RESTORE,
                                       .dump_seq = survey->uses_dump ? survey->dump_seq : 0,
                                       .processes = processes});
}

static const char *continue_attempt(struct admin_acceptance *acceptance) {
    struct loss_survey survey = {0};
    bool is_absent = false, is_running = false;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        const struct member *member = &acceptance->members[i];
        const json_t *step = step_of(member->status);
        if (!member->process)
            continue;
        if (member->status && loss_status_number(member->status, "processToken") != member->process)
            return "a node has restarted";
        if (!json_is_object(step)) {
            is_absent = true;
            continue;
        }
        if (loss_status_number(step, "attempt") != acceptance->attempt)
            return "the nodes disagree on which of them respond";
        if (json_is_string(json_object_get(step, "error")))
            return json_string_value(json_object_get(step, "error"));
        if (is_done(member->status, "install"))
            return "the restored state is installed";

        is_running |= !json_is_true(json_object_get(step, "done"));
        loss_survey_add(&survey, NULL, member->status);
        loss_node_note_step(&survey.nodes[survey.count - 1], member->status);
    }

    if (is_running && !is_absent)
        be_patient(acceptance);
    if (is_overdue(acceptance))
        return "a node does not respond, or takes no part";
    return is_absent || is_running ? NULL : take_next_step(acceptance, &survey);
}

/* ---- polling ---- */

static void start_round(void *context);

static void forget_statuses(struct admin_acceptance *acceptance) {
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        json_decref(acceptance->members[i].status);
        acceptance->members[i].status = NULL;
        buffer_free(&acceptance->members[i].body);
    }
}

static void end_round(struct admin_acceptance *acceptance) {
    const struct admin_setup *setup = &acceptance->admin->setup;
    char *own = admin_status_json(setup);
    acceptance->members[setup->config->node_index].status = own ? json_loads(own, 0, NULL) : NULL;
    free(own);

    const char *ending = !acceptance->members[setup->config->node_index].status ? "out of memory"
                         : acceptance->attempt ? continue_attempt(acceptance)
                                               : stop_if_agreed(acceptance);
    if (ending) {
        mrn_log_warning("loss_acceptance_ended", "why=%s", mrn_log_quote(ending));
        setup->config->loss->is_accepted = false;
        if (acceptance->attempt && setup->config->loss->attempt == acceptance->attempt)
            (void)begin(acceptance, (struct loss_request){.step = LOSS_RESTART});
    } else {
        loop_timer_set(acceptance->admin->loop, &acceptance->timer, POLL_MS, start_round,
                       acceptance);
    }
    forget_statuses(acceptance);
}

static bool on_data(void *context, const char *bytes, size_t count) {
    struct member *member = context;
    buffer_add(&member->body, bytes, count);
    return !member->body.failed && member->body.length_bytes <= STATUS_MAX_BYTES;
}

/* Another cluster's node may have taken over the address, but so may the restored node itself. */
static void on_done(void *context, const struct http_answer *answer) {
    struct member *member = context;
    struct admin_acceptance *acceptance = member->acceptance;
    json_t *status = !answer->error && answer->status == 200
                         ? json_loadb(member->body.text, member->body.length_bytes, 0, NULL)
                         : NULL;
    const bool is_own_cluster =
        loss_status_number(status, "clusterId") == acceptance->admin->setup.identity->cluster_id;
    const bool is_member =
        loss_status_number(status, "node") == (uint64_t)(member - acceptance->members);
    if (is_member && (is_own_cluster || acceptance->attempt))
        member->status = status;
    else
        json_decref(status);

    acceptance->pending_count--;
    if (acceptance->pending_count == 0)
        end_round(acceptance);
}

static void start_round(void *context) {
    struct admin_acceptance *acceptance = context;
    const struct admin_setup *setup = &acceptance->admin->setup;
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    const uint8_t members = membership_newest(setup->arbiter, &facts).members;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        struct member *member = &acceptance->members[i];
        const char *address = arbiter_members(setup->arbiter)[i].admin;
        const struct http_options options = {
            .timeout_ms = STATUS_TIMEOUT_MS, .data = on_data, .done = on_done, .context = member};
        if (i == setup->config->node_index || !wire_nodes_have(members, i) || !address[0])
            continue;

        member->acceptance = acceptance;
        if (!peer_request_start(&member->request, acceptance->http, setup->config, address,
                                "/v1/status", &options))
            acceptance->pending_count++;
    }
    if (acceptance->pending_count == 0)
        end_round(acceptance);
}

void admin_loss_legacy_stop(struct admin *admin) {
    struct admin_acceptance *acceptance = admin->acceptance;
    if (!acceptance)
        return;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        peer_request_cancel(&acceptance->members[i].request);
    loop_timer_clear(admin->loop, &acceptance->timer);
    http_client_destroy(acceptance->http);
    forget_statuses(acceptance);
    free(acceptance);
    admin->acceptance = NULL;
}

/* ---- the request ---- */

/* Returns NULL, or the reason for a refusal. */
static const char *accept_by_restoring(struct admin *admin) {
    struct loss *loss = admin->setup.config->loss;
    if (!loss || !admin->setup.config->durable)
        return "this node has no journal; use `maroonctl restore`";
    if (loss->attempt)
        return loss->is_accepted ? NULL : "another accept-loss has stopped this node";

    if (!loss->is_accepted) {
        admin_loss_legacy_stop(admin);
        admin->acceptance = calloc(1, sizeof *admin->acceptance);
        if (!admin->acceptance)
            return "the node is out of memory";
        *admin->acceptance =
            (struct admin_acceptance){.admin = admin, .http = http_client_create(admin->loop)};
        if (!admin->acceptance->http)
            return "the node is out of memory";
        loop_timer_set(admin->loop, &admin->acceptance->timer, 0, start_round, admin->acceptance);
        loss->is_accepted = true;
    }
    be_patient(admin->acceptance);
    return NULL;
}

enum MHD_Result admin_loss_legacy_accept(struct admin *admin, struct admin_request *request) {
    const bool restores =
        arbiter_genesis(admin->setup.arbiter)->protocol_version > FORGIVING_LEVEL_MAX;
    const char *refusal = restores ? accept_by_restoring(admin) : NULL;
    if (refusal)
        return admin_reply_message(request->connection, MHD_HTTP_CONFLICT, refusal);

    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(admin->setup.mailbox), &facts);
    mrn_log_warning("loss_accepted",
                    "held_seq=%" PRIu64 " bound_seq=%" PRIu64 " missing_seq=%" PRIu64,
                    facts.acknowledged_seq, facts.damage.bound_seq, facts.damage.missing_seq);
    if (!restores)
        admin->setup.send_down(admin->setup.context,
                               &(struct mailbox_down){.kind = MAILBOX_DOWN_ACCEPT_LOSS});
    return admin_reply_message(request->connection, MHD_HTTP_ACCEPTED, "the loss is accepted");
}
