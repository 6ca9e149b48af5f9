#include "controlplane/admin/admin_loss.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/decimal.h"
#include "common/log.h"
#include "controlplane/membership.h"
#include "controlplane/rollback.h"
#include "runtime/snapshot/chain.h"

static const char *const STEPS[] = {[LOSS_NONE] = "",           [LOSS_STOP] = "stop",
                                    [LOSS_RESTORE] = "restore", [LOSS_FETCH] = "fetch",
                                    [LOSS_INSTALL] = "install", [LOSS_RESTART] = "restart"};

struct loss_request {
    enum loss_step step;
    uint64_t attempt;
    uint64_t dump_seq;               /* of restore */
    const char *processes;           /* of restore */
    uint64_t from, configuration_id; /* of fetch */
    const char *address;             /* of fetch; may be NULL */
    uint8_t empty_nodes;             /* this and the rest are of restore */
    bool has_target, is_forced;
    struct loss_target target;
};

/* Returns 0 for an argument that is absent or malformed. */
static uint64_t number(struct admin_request *request, const char *name) {
    uint64_t value = 0;
    return admin_request_number(request, name, &value) ? value : 0;
}

static enum loss_step step_of(struct admin_request *request) {
    const char *name = admin_request_argument(request, "step");
    enum loss_step step = name ? LOSS_RESTART : LOSS_NONE;
    while (step != LOSS_NONE && strcmp(name, STEPS[step]) != 0)
        step--;
    return step;
}

static bool has_completed(const struct loss *loss, enum loss_step step) {
    return atomic_load(&loss->requested) == step && atomic_load(&loss->completed) == step &&
           !loss->error;
}

/* This and the next two return NULL, or the reason for a refusal. */
static const char *read_processes(const struct admin_setup *setup, const char *list) {
    const struct arbiter_member *registered = arbiter_members(setup->arbiter);
    struct arbiter_member *nodes = setup->config->loss->nodes;
    char tokens[LOSS_PROCESSES_BYTES], *rest = tokens;
    snprintf(tokens, sizeof tokens, "%s", list ? list : "");
    memset(nodes, 0, WIRE_NODES_MAX * sizeof *nodes);
    for (const char *text; *tokens && (text = strsep(&rest, ","));) {
        uint64_t token;
        uint32_t i = decimal_read(text, &token) ? 0 : WIRE_NODES_MAX;
        while (i < WIRE_NODES_MAX &&
               (!arbiter_is_registered(&registered[i]) || registered[i].process_token != token))
            i++;
        if (i == WIRE_NODES_MAX)
            return "a node has restarted meanwhile, or is not registered";
        nodes[i] = registered[i];
    }
    const uint8_t own = setup->config->node_index;
    return nodes[own].incarnation || wire_nodes_have(setup->config->loss->empty_nodes, own)
               ? NULL
               : "`processes` lacks this node";
}

struct wire_members admin_loss_members(const struct admin_setup *setup) {
    struct mailbox_facts facts;
    if (!setup->mailbox)
        return arbiter_genesis(setup->arbiter)->cluster_id
                   ? arbiter_listed(setup->arbiter)
                   : wire_members_genesis(0, setup->config->node_count, setup->config->quorum);
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    return membership_newest(setup->arbiter, &facts);
}

static const char *read_restore(const struct admin_setup *setup,
                                const struct loss_request *request) {
    struct loss *loss = setup->config->loss;
    const uint64_t dump_seq = request->dump_seq;
    loss->members = admin_loss_members(setup);
    loss->empty_nodes = request->empty_nodes;
    loss->target = request->target;
    loss->accepts_lost_revocations = request->is_forced;
    loss->dump = dump_seq && setup->rollback ? setup->rollback->dump : (struct loss_epoch){0};
    if (loss->dump.seq != dump_seq)
        return "this node knows another dump as the newest";
    return read_processes(setup, request->processes);
}

static const char *read_fetch(const struct admin_setup *setup, const struct loss_request *request) {
    struct loss *loss = setup->config->loss;
    const uint64_t from = request->from;
    const char *address = request->address        ? request->address
                          : from < WIRE_NODES_MAX ? arbiter_members(setup->arbiter)[from].admin
                                                  : "";
    if (!*address || strlen(address) >= sizeof loss->source || strpbrk(address, "/@?# "))
        return "the source has no usable admin address";
    snprintf(loss->source, sizeof loss->source, "%s", address);
    loss->configuration_id = request->configuration_id;
    return NULL;
}

/* Returns NULL, or the reason for a refusal. */
static const char *begin_step(const struct admin_setup *setup, const struct loss_request *request) {
    const enum loss_step step = request->step;
    const uint64_t attempt = request->attempt;
    struct loss *loss = setup->config->loss;
    if (!loss || !setup->config->durable)
        return "this node has no journal; set durability = disk, or give `maroonctl restore` new "
               "data directories";
    if (step == LOSS_RESTART) {
        if (loss->attempt ||
            !setup->mailbox) /* an empty node may have lost its attempt in a restart */
            loss->wake(step);
        return NULL;
    }
    if (loss->attempt != attempt && (loss->attempt || step != LOSS_STOP))
        return loss->attempt ? "another restore has stopped this node"
                             : "this node has restarted meanwhile";
    if (atomic_load(&loss->requested) == step)
        return NULL;
    if (!has_completed(loss, step == LOSS_STOP      ? LOSS_NONE
                             : step == LOSS_INSTALL ? LOSS_RESTORE
                                                    : LOSS_STOP))
        return "the previous step has not succeeded";

    const char *refusal = step == LOSS_RESTORE ? read_restore(setup, request)
                          : step == LOSS_FETCH ? read_fetch(setup, request)
                                               : NULL;
    if (refusal)
        return refusal;
    mrn_log_warning("loss_step", "step=%s attempt=%" PRIu64, STEPS[step], attempt);
    loss->attempt = attempt;
    loss->has_target = request->has_target;
    atomic_store(&loss->requested, step);
    loss->wake(step);
    return NULL;
}

enum MHD_Result admin_loss_step(struct admin *admin, struct admin_request *request) {
    const struct loss_request asked = {
        .step = step_of(request),
        .attempt = number(request, "attempt"),
        .dump_seq = number(request, "dump"),
        .processes = admin_request_argument(request, "processes"),
        .from = number(request, "from"),
        .configuration_id = number(request, "configuration"),
        .address = admin_request_argument(request, "address"),
        .empty_nodes = (uint8_t)number(request, "empty"),
        .has_target = number(request, "backup") != 0,
        .is_forced = number(request, "force") != 0,
        .target = {number(request, "cluster"), number(request, "epoch"), number(request, "time")}};
    if (asked.step == LOSS_NONE || !asked.attempt)
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "step or attempt is invalid; use `maroonctl accept-loss`");
    const char *refusal = begin_step(&admin->setup, &asked);
    return admin_reply_message(request->connection, refusal ? MHD_HTTP_CONFLICT : MHD_HTTP_ACCEPTED,
                               refusal ? refusal : "requested; see loss in /v1/status");
}

/* `path` may be NULL. */
static enum MHD_Result reply_file(struct admin_request *request, const char *path) {
    struct stat file;
    const int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    struct MHD_Response *response =
        fd < 0 || fstat(fd, &file) ? NULL
                                   : admin_response_from_file(request, fd, (uint64_t)file.st_size);
    if (response) {
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, "application/octet-stream");
        return admin_queue(request->connection, MHD_HTTP_OK, response);
    }
    if (fd >= 0)
        close(fd);
    return admin_reply_message(request->connection, MHD_HTTP_NOT_FOUND,
                               "this node has no restored state");
}

enum MHD_Result admin_loss_state(struct admin *admin, struct admin_request *request) {
    char folder[MAILBOX_PATH_MAX + 32], path[SNAPSHOT_PATH_BYTES];
    uint64_t seq;
    snprintf(folder, sizeof folder, "%s/" LOSS_DIRECTORY "/snapshots",
             admin->setup.config->data_dir);
    return reply_file(request, snapshot_path_newest(folder, UINT64_MAX, path, &seq) ? NULL : path);
}

enum MHD_Result admin_loss_omitted(struct admin *admin, struct admin_request *request) {
    char path[MAILBOX_PATH_MAX + 64];
    snprintf(path, sizeof path, "%s/" LOSS_DIRECTORY "/" LOSS_OMITTED_FILE,
             admin->setup.config->data_dir);
    return reply_file(request, path);
}

static json_t *report_json(const struct loss_report *report) {
    json_t *object =
        json_pack("{s:b, s:o, s:o}", "fromLog", report->is_from_log, "warning",
                  admin_text(report->warning), "problem", admin_text(report->omissions.problem));
    admin_number(object, "clusterId", report->cluster_id);
    admin_number(object, "seq", report->seq);
    admin_number(object, "timeUs", report->time_us);
    admin_number(object, "publishedSeq", report->published_seq);
    admin_number(object, "storedSeq", report->stored_seq);
    admin_number(object, "omittedEpochs", report->omissions.epoch_count);
    admin_number(object, "omittedWrites", report->omissions.write_count);
    admin_number(object, "heldCalls", report->omissions.held_count);
    return object;
}

static json_t *progress_json(const struct loss *loss) {
    json_t *object = json_pack("{s:s?, s:s?}", "activity", atomic_load(&loss->activity), "unit",
                               atomic_load(&loss->unit));
    admin_number(object, "done", atomic_load(&loss->done));
    admin_number(object, "total", atomic_load(&loss->total));
    return object;
}

json_t *admin_loss_json(const struct admin_setup *setup) {
    const struct loss *loss = setup->config->loss;
    if (!loss || !loss->attempt)
        return json_null();
    const enum loss_step step = atomic_load(&loss->requested);
    const bool is_done = atomic_load(&loss->completed) == step;
    json_t *object = json_pack("{s:s, s:b, s:o}", "step", STEPS[step], "done", is_done, "error",
                               is_done && loss->error ? admin_text(loss->text) : json_null());
    admin_number(object, "attempt", loss->attempt);
    (void)json_object_set_new(object, is_done ? "report" : "progress",
                              is_done ? report_json(&loss->report) : progress_json(loss));
    if (is_done) {
        admin_number(object, "lastTerm", loss->log_end.term);
        admin_number(object, "lastSeq", loss->log_end.seq);
        admin_number(object, "configurationId", loss->configuration_id);
    }
    return object;
}
