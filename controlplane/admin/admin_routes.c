#include "controlplane/admin/admin_routes.h"
#include "controlplane/admin/admin_app_config.h"
#include "controlplane/admin/admin_archive.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/decimal.h"
#include "common/log.h"
#include "controlplane/admin/admin_audit.h"
#include "controlplane/admin/admin_calls.h"
#include "controlplane/admin/admin_clock.h"
#include "controlplane/admin/admin_confirm.h"
#include "controlplane/admin/admin_damage.h"
#include "controlplane/admin/admin_deploy.h"
#include "controlplane/admin/admin_loss.h"
#include "controlplane/admin/admin_members.h"
#include "controlplane/admin/admin_members_change.h"
#include "controlplane/admin/admin_readers.h"
#include "controlplane/admin/admin_revoked.h"
#include "controlplane/admin/admin_security.h"
#include "controlplane/admin/admin_snapshots.h"
#include "controlplane/admin/admin_tasks.h"
#include "maroon/error.h"

#define EPOCHS_LIMIT 100
#define EPOCHS_WAIT_MAX_MS 25000
#define WAITING_MS 500
#define WAITING_MAX (ADMIN_CALLERS_MAX / 2)   /* one more: the first of them has waited enough */
#define HEARTBEAT_MAX_NS UINT64_C(2000000000) /* older: the dataplane does not turn any more */

/* The process token tells a tool which registration (nodes/<index>) this is. */
static enum MHD_Result healthz(struct admin *admin, struct admin_request *request) {
    struct MHD_Connection *connection = request->connection;
    const struct mailbox_status *status = mailbox_status(admin->setup.mailbox);
    uint64_t heartbeat_ns = atomic_load_explicit(&status->heartbeat_ns, memory_order_relaxed);
    bool turns = clock_read_ns(CLOCK_MONOTONIC) < heartbeat_ns + HEARTBEAT_MAX_NS;
    char *body = NULL;
    if (asprintf(&body,
                 "{\"status\":\"%s\",\"node\":%u,\"incarnation\":\"%" PRIu64
                 "\",\"processToken\":\"%" PRIu64 "\"}\n",
                 turns ? "ok" : "dataplane does not turn", admin->setup.config->node_index,
                 admin->setup.identity->incarnation, admin->setup.identity->process_token) < 0)
        body = NULL;
    return admin_reply(connection, turns ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE,
                       "application/json", body);
}

static enum MHD_Result readyz(struct admin *admin, struct admin_request *request) {
    struct MHD_Connection *connection = request->connection;
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(admin->setup.mailbox), &facts);
    const char *why = admin_not_ready(&facts);
    return why ? admin_reply_message(connection, MHD_HTTP_SERVICE_UNAVAILABLE, why)
               : admin_reply_message(connection, MHD_HTTP_OK, "ready");
}

static enum MHD_Result dump(struct admin *admin, struct admin_request *request) {
    struct MHD_Connection *connection = request->connection;
    if (!admin->setup.dumps)
        return admin_reply_message(connection, MHD_HTTP_CONFLICT,
                                   "no store is configured (store-url)");
    if (!dump_turns_ask(admin->setup.dumps))
        return admin_reply_message(connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                                   "this node cannot write dumps now; see maroonctl status");
    return admin_reply_message(connection, MHD_HTTP_ACCEPTED, "asked; see dumps in /v1/status");
}

static enum MHD_Result accept_loss(struct admin *admin, struct admin_request *request) {
    (void)admin;
    return admin_reply_message(request->connection, MHD_HTTP_GONE,
                               "this route was removed; run `maroonctl accept-loss --yes`");
}

/* ---- log ranges ---- */

static void stretch_answered(void *context, int error, const char *path, uint64_t seq) {
    struct admin_request *request = context;
    request->error = error;
    request->seq = seq;
    if (!error) {
        request->fd = open(path, O_RDONLY | O_CLOEXEC);
        if (request->fd < 0)
            request->error = MRN_ERR_IO;
    }
    admin_request_wake(request);
}

static enum MHD_Result reply_stretch(struct admin_request *request) {
    struct stat facts;
    char seq[24];
    if (request->error == MRN_ERR_NOT_FOUND)
        return admin_reply_message(request->connection, MHD_HTTP_NOT_FOUND,
                                   "the journal begins later");
    if (request->error || fstat(request->fd, &facts) < 0)
        return admin_reply_message(request->connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                                   "no snapshot now");
    struct MHD_Response *response =
        admin_response_from_file(request, request->fd, (uint64_t)facts.st_size);
    if (!response)
        return MHD_NO;
    request->fd = -1; /* the response's */
    snprintf(seq, sizeof seq, "%" PRIu64, request->seq);
    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, "application/octet-stream");
    MHD_add_response_header(response, "Maroon-Epoch", seq);
    return admin_queue(request->connection, MHD_HTTP_OK, response);
}

static enum MHD_Result await_stretch(struct admin_request *request) {
    return request->answered ? reply_stretch(request) : admin_reply_later(request);
}

static enum MHD_Result get_salvage(struct admin *admin, struct admin_request *request) {
    const char *hex = admin_request_argument(request, "hash");
    struct wire_hash hash;
    uint64_t seq;
    if (request->answered)
        return reply_stretch(request);
    if (!admin_request_number(request, "after", &seq) || !hex || strlen(hex) != 2 * sizeof hash ||
        sodium_hex2bin(hash.bytes, sizeof hash, hex, strlen(hex), NULL, NULL, NULL))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "after must be a number, and hash 64 hexadecimal digits");
    if (!admin->setup.stretches)
        return admin_reply_message(request->connection, MHD_HTTP_NOT_FOUND, "no such epochs here");
    stretches_salvage(admin->setup.stretches, seq, &hash, "", stretch_answered, request);
    return await_stretch(request);
}

static enum MHD_Result get_stretch(struct admin *admin, struct admin_request *request) {
    uint64_t after = 0;
    struct mailbox_facts facts;
    if (request->answered)
        return reply_stretch(request);
    if (!admin_request_number(request, "after", &after))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "after is not a number");
    enum MHD_Result result;
    const char *follow = admin_request_argument(request, "follow");
    if (follow && strcmp(follow, "1") == 0 && admin_readers_stream(request, after, &result))
        return result;
    mailbox_facts_read(mailbox_status(admin->setup.mailbox), &facts);
    if (!admin->setup.stretches || facts.exec_seq <= after ||
        facts.role == MAILBOX_ROLE_QUARANTINED)
        return admin_reply_message(request->connection, MHD_HTTP_NOT_FOUND, "no such epochs here");
    stretches_want(admin->setup.stretches, after, facts.exec_seq, &facts.exec_hash,
                   stretch_answered, request);
    return await_stretch(request);
}

/* ---- epochs ---- */

static bool have_epoch(const struct admin_request *request) {
    const struct epochs_entry *newest =
        epochs_newest(arbiter_epochs(request->admin->setup.arbiter));
    return newest && newest->seq >= request->epochs_from;
}

static bool has_arrived(const struct admin_request *request) {
    return request->audit_position
               ? admin_audit_is_written(request->admin->setup.audit, request->audit_position)
               : have_epoch(request);
}

/* Lets those go on for whom there is something by now, or whose time is over. */
void admin_waiting_look(struct admin *admin, bool all) {
    struct admin_request **link = &admin->waiting;
    uint64_t now_ns = loop_now_ns(admin->loop);
    bool resumed = false;
    while (*link) {
        struct admin_request *request = *link;
        if (!all && !has_arrived(request) && now_ns < request->wait_until_ns) {
            link = &request->next_waiting;
            continue;
        }
        *link = request->next_waiting;
        request->waits = false;
        request->waited = !request->audit_position;
        MHD_resume_connection(request->connection);
        resumed = true;
    }
    if (resumed)
        admin_run_soon(admin);
}

/* Places are left for others: whoever waits has one. */
static void waiting_limit(struct admin *admin) {
    struct admin_request *first = admin->waiting; /* it came first: the list begins with the last */
    unsigned count = 1;
    for (; first->next_waiting; first = first->next_waiting)
        count++;
    if (count <= WAITING_MAX)
        return;
    first->wait_until_ns = 0;
    admin_waiting_look(admin, false);
}

static void on_waiting(void *context) {
    struct admin *admin = context;
    admin_waiting_look(admin, false);
    if (admin->waiting)
        loop_timer_set(admin->loop, &admin->waiting_timer, WAITING_MS, on_waiting, admin);
}

static void wait_for(struct admin *admin, struct admin_request *request, uint64_t wait_ms) {
    request->waits = true;
    request->wait_until_ns = loop_now_ns(admin->loop) + wait_ms * UINT64_C(1000000);
    request->next_waiting = admin->waiting;
    admin->waiting = request;
    admin_request_suspend(request);
    loop_timer_set(admin->loop, &admin->waiting_timer, WAITING_MS, on_waiting, admin);
    waiting_limit(admin);
}

void admin_wait_for_audit(struct admin *admin, struct admin_request *request) {
    wait_for(admin, request, WAITING_MS);
}

void admin_published(struct admin *admin) {
    admin_waiting_look(admin, false);
}

/* Absent: *number stays. False: it is none, or above `max`. */
static bool argument(struct admin_request *request, const char *name, uint64_t max,
                     uint64_t *number) {
    const char *text =
        MHD_lookup_connection_value(request->connection, MHD_GET_ARGUMENT_KIND, name);
    return !text || (decimal_read(text, number) && *number <= max);
}

static enum MHD_Result get_epochs(struct admin *admin, struct admin_request *request) {
    uint64_t wait_ms = 0;
    request->epochs_limit = EPOCHS_LIMIT;
    if (!argument(request, "from", UINT64_MAX, &request->epochs_from) ||
        !argument(request, "limit", EPOCHS_KEPT, &request->epochs_limit) ||
        !argument(request, "wait_ms", EPOCHS_WAIT_MAX_MS, &wait_ms))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "from, limit (to 300) and wait_ms (to 25000) are numbers");
    if (wait_ms && !request->waited && !have_epoch(request)) {
        wait_for(admin, request, wait_ms);
        return MHD_YES; /* called again when resumed */
    }
    return admin_reply(
        request->connection, MHD_HTTP_OK, "application/json",
        admin_epochs_json(&admin->setup, request->epochs_from, (uint32_t)request->epochs_limit));
}

static enum MHD_Result raise_term_base(struct admin *admin, struct admin_request *request) {
    uint64_t to = 0;
    if (!argument(request, "to", UINT64_MAX / 2, &to) || to == 0)
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST, "to is not a term");
    mrn_log_warning("term_base_asked", "to=%" PRIu64, to);
    arbiter_raise_term_base(admin->setup.arbiter, to);
    return admin_reply_message(request->connection, MHD_HTTP_ACCEPTED,
                               "asked; see termBase in /v1/status");
}

static enum MHD_Result upgrade(struct admin *admin, struct admin_request *request) {
    struct mailbox_facts facts;
    char why[ARBITER_WHY_BYTES];
    mailbox_facts_read(mailbox_status(admin->setup.mailbox), &facts);
    if (!facts.level)
        return admin_reply_message(request->connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                                   "this node is still starting");
    if (facts.level >= wire_level_newest) {
        snprintf(why, sizeof why,
                 "the cluster is of level %" PRIu32 ", the newest that this node's program knows",
                 facts.level);
        return admin_reply_message(request->connection, MHD_HTTP_OK, why);
    }
    if (!arbiter_all_know(admin->setup.arbiter, facts.level + 1, why))
        return admin_reply_message(request->connection, MHD_HTTP_CONFLICT, why);
    mrn_log_warning("upgrade_asked", "level=%" PRIu32, facts.level + 1);
    arbiter_fence(admin->setup.arbiter, facts.level + 1, false);
    return admin_reply_message(request->connection, MHD_HTTP_ACCEPTED,
                               "asked; see level in /v1/status");
}

/* The setting that is asked for, or about; false: the answer is given, in *ret_result. */
static bool setting_asked(struct admin *admin, struct admin_request *request, const char *name,
                          bool change, uint64_t *ret_value, enum MHD_Result *ret_result) {
    char why[CONTROL_WHY_BYTES];
    bool soon = false;
    *ret_value = UINT64_MAX;
    if (!name || !argument(request, "value", UINT64_MAX - 1, ret_value) || *ret_value == UINT64_MAX)
        *ret_result = admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                          "name is missing, or value is not a number");
    else if (admin_setting_refused(&admin->setup, name, *ret_value, why, change ? &soon : NULL))
        *ret_result = admin_reply_message(
            request->connection, soon ? MHD_HTTP_SERVICE_UNAVAILABLE : MHD_HTTP_CONFLICT, why);
    else
        return true;
    return false;
}

static const char *name_asked(const struct admin_request *request) {
    return MHD_lookup_connection_value(request->connection, MHD_GET_ARGUMENT_KIND, "name");
}

static enum MHD_Result get_settings(struct admin *admin, struct admin_request *request) {
    const char *name = name_asked(request);
    enum MHD_Result result;
    uint64_t value;
    if (!name)
        return admin_reply(request->connection, MHD_HTTP_OK, "application/json",
                           admin_settings_json(&admin->setup));
    return !setting_asked(admin, request, name, false, &value, &result)
               ? result
               : admin_reply_message(request->connection, MHD_HTTP_OK, "the cluster can have it");
}

static enum MHD_Result set(struct admin *admin, struct admin_request *request) {
    const char *name = name_asked(request);
    struct mailbox_facts facts;
    enum MHD_Result result;
    uint64_t value;
    mailbox_facts_read(mailbox_status(admin->setup.mailbox), &facts);
    if (facts.role != MAILBOX_ROLE_LEADER)
        return admin_reply_message(request->connection, MHD_HTTP_CONFLICT,
                                   "this node does not lead");
    if (!setting_asked(admin, request, name, true, &value, &result))
        return result;
    mrn_log_warning("setting_asked", "what=%s value=%" PRIu64, name, value);
    struct mailbox_down message = {
        .kind = MAILBOX_DOWN_SETTING,
        .revision = wire_setting_pack(wire_setting_of_name(name)->setting, value)};
    admin->setup.send_down(admin->setup.context, &message);
    return admin_reply_message(request->connection, MHD_HTTP_ACCEPTED, "asked; see /v1/settings");
}

static enum MHD_Result status(struct admin *admin, struct admin_request *request) {
    return admin_reply(request->connection, MHD_HTTP_OK, "application/json",
                       admin_status_json(&admin->setup));
}

static enum MHD_Result metrics(struct admin *admin, struct admin_request *request) {
    return admin_reply(request->connection, MHD_HTTP_OK, "text/plain; version=0.0.4",
                       admin_metrics_text(&admin->setup));
}

/* ---- applications ---- */

static bool has_role(struct admin_request *request, enum identity_role role) {
    struct admin_route route = *request->route;
    route.role = role;
    return admin_request_is_allowed(request, &route);
}

static enum MHD_Result get_applications(struct admin *admin, struct admin_request *request) {
    /* A command's error can quote the keys of rows. Those who give commands need it, but monitors don't. */
    const bool with_errors = has_role(request, IDENTITY_ROLE_DATA) ||
                             has_role(request, IDENTITY_ROLE_OPERATE) ||
                             has_role(request, IDENTITY_ROLE_DEPLOY);
    char *body;
    unsigned code = admin_deploy_list(&admin->setup, with_errors, &body);
    return admin_reply(request->connection, code, "application/json", body);
}

static enum MHD_Result get_logs(struct admin *admin, struct admin_request *request) {
    char *body;
    unsigned code = admin_calls_logs(&admin->setup, admin_request_argument, request, &body);
    return admin_reply(request->connection, code, "application/json", body);
}

static enum MHD_Result get_plan(struct admin *admin, struct admin_request *request) {
    char *body;
    unsigned code = admin_deploy_plan(&admin->setup, admin_request_argument(request, "code"),
                                      admin_request_argument(request, "allow"), &body);
    return admin_reply(request->connection, code, "application/json", body);
}

static enum MHD_Result get_contents(struct admin *admin, struct admin_request *request) {
    char *body;
    unsigned code = admin_deploy_contents(&admin->setup, name_asked(request), &body);
    return admin_reply(request->connection, code, "application/json", body);
}

static enum MHD_Result get_config_schema(struct admin *admin, struct admin_request *request) {
    char *body;
    unsigned code =
        admin_app_config_schema(&admin->setup, admin_request_argument(request, "name"), &body);
    return admin_reply(request->connection, code, "application/json", body);
}

static enum MHD_Result get_schema(struct admin *admin, struct admin_request *request) {
    char *body;
    unsigned code =
        admin_deploy_schema(&admin->setup, admin_request_argument(request, "code"), &body);
    return admin_reply(request->connection, code, "application/json", body);
}

static enum MHD_Result order(struct admin *admin, struct admin_request *request, const char *what) {
    char *body;
    unsigned code = admin_deploy_order(&admin->setup, what, admin_request_argument, request, &body);
    return admin_reply(request->connection, code, "application/json", body);
}
static enum MHD_Result prepare(struct admin *admin, struct admin_request *request) {
    return order(admin, request, "prepare");
}
static enum MHD_Result activate(struct admin *admin, struct admin_request *request) {
    return order(admin, request, "activate");
}
static enum MHD_Result prune(struct admin *admin, struct admin_request *request) {
    return order(admin, request, "prune");
}
static enum MHD_Result remove_application(struct admin *admin, struct admin_request *request) {
    return order(admin, request, "remove");
}

static enum MHD_Result upload(struct admin *admin, struct admin_request *request) {
    char *body;
    if (request->file_bytes > WIRE_CODE_MAX_BYTES)
        return admin_reply_message(request->connection, MHD_HTTP_CONTENT_TOO_LARGE,
                                   "an application is at most 16 MiB");
    if (!request->file)
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "the file is missing");
    uint8_t *file = request->file;
    request->file = NULL;
    unsigned code = admin_deploy_upload(&admin->setup, file, request->file_bytes, &body);
    return admin_reply(request->connection, code, "application/json", body);
}

/* ---- durable calls ---- */

static enum MHD_Result ask_state(struct admin *admin, struct admin_request *request,
                                 void (*ask)(const struct admin_setup *setup,
                                             struct admin_reads *reads, admin_argument argument,
                                             void *context, admin_tasks_done done)) {
    if (!request->answered)
        ask(&admin->setup, admin->reads, admin_request_argument, request, admin_request_done);
    return admin_reply_later(request);
}

static enum MHD_Result list_tasks(struct admin *admin, struct admin_request *request) {
    return ask_state(admin, request, admin_tasks_list);
}
static enum MHD_Result show_task(struct admin *admin, struct admin_request *request) {
    return ask_state(admin, request, admin_tasks_show);
}
static enum MHD_Result show_outside(struct admin *admin, struct admin_request *request) {
    return ask_state(admin, request, admin_tasks_outside);
}
static enum MHD_Result show_clock(struct admin *admin, struct admin_request *request) {
    return ask_state(admin, request, admin_tasks_clock);
}
static enum MHD_Result change_tasks(struct admin *admin, struct admin_request *request) {
    struct admin_tasks_arguments arguments;
    if (!admin_tasks_change_allowed(request->connection, &arguments))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST, arguments.why);
    return ask_state(admin, request, admin_tasks_change);
}
static enum MHD_Result list_held(struct admin *admin, struct admin_request *request) {
    return ask_state(admin, request, admin_tasks_held);
}
static enum MHD_Result show_schema(struct admin *admin, struct admin_request *request) {
    return ask_state(admin, request, admin_tasks_schema);
}
static enum MHD_Result encode_response(struct admin *admin, struct admin_request *request) {
    return ask_state(admin, request, admin_tasks_encode);
}

/* ---- an application's configuration ---- */

static enum MHD_Result show_config(struct admin *admin, struct admin_request *request) {
    return ask_state(admin, request, admin_app_config_show);
}

static enum MHD_Result set_config(struct admin *admin, struct admin_request *request) {
    char *body;
    unsigned code = admin_app_config_set(&admin->setup, admin_request_argument, request, &body);
    return admin_reply(request->connection, code, "application/json", body);
}

/* ---- the table ---- */

/* Without security, the token guards every POST, and with `admin-token-for = data` also the routes of
 * the role `data`. tests/cluster/security/admin_tls.py reads these rows and tries each with every role. */
static const struct admin_route routes[] = {
    {ADMIN_GET, "/healthz", ADMIN_ROLE_NONE, healthz},
    {ADMIN_GET, "/readyz", ADMIN_ROLE_NONE, readyz},
    {ADMIN_GET, "/metrics", IDENTITY_ROLE_READ, metrics},
    {ADMIN_GET, "/v1/status", IDENTITY_ROLE_READ, status},
    {ADMIN_GET, "/v1/security", IDENTITY_ROLE_READ, admin_security_get},
    {ADMIN_GET, "/v1/epochs", IDENTITY_ROLE_READ, get_epochs},
    {ADMIN_GET, "/v1/settings", IDENTITY_ROLE_READ, get_settings},
    {ADMIN_GET, "/v1/archive", IDENTITY_ROLE_DATA, admin_archive_get},
    {ADMIN_GET, "/v1/snapshot", IDENTITY_ROLE_DATA, admin_snapshots_get},
    {ADMIN_GET, "/v1/key-file", IDENTITY_ROLE_DATA, admin_snapshots_key_file},
    {ADMIN_GET, "/v1/log-range", IDENTITY_ROLE_DATA, get_stretch},
    {ADMIN_GET, "/v1/stretch", IDENTITY_ROLE_DATA, get_stretch}, /* 0.5.0 uses this name */
    {ADMIN_GET, "/v1/salvage", IDENTITY_ROLE_DATA, get_salvage},
    {ADMIN_POST, "/v1/accept-loss", IDENTITY_ROLE_OPERATE, accept_loss},
    {ADMIN_POST, "/v1/loss", IDENTITY_ROLE_OPERATE, admin_loss_step},
    {ADMIN_GET, "/v1/loss/state", IDENTITY_ROLE_DATA, admin_loss_state},
    {ADMIN_GET, "/v1/loss/omitted", IDENTITY_ROLE_DATA, admin_loss_omitted},
    {ADMIN_GET, "/v1/reader", IDENTITY_ROLE_DATA, admin_readers_register},
    {ADMIN_POST, "/v1/expired/confirm", IDENTITY_ROLE_DATA, admin_confirm_archive},
    {ADMIN_POST, "/v1/handover", IDENTITY_ROLE_OPERATE, admin_handover},
    {ADMIN_GET, "/v1/members", IDENTITY_ROLE_READ, admin_members_get},
    {ADMIN_POST, "/v1/members", IDENTITY_ROLE_OPERATE, admin_members_change},
    {ADMIN_POST, "/v1/leader-zone", IDENTITY_ROLE_OPERATE, admin_leader_zone},
    {ADMIN_POST, "/v1/dump", IDENTITY_ROLE_OPERATE, dump},
    {ADMIN_POST, "/v1/term-base", IDENTITY_ROLE_OPERATE, raise_term_base},
    {ADMIN_POST, "/v1/upgrade", IDENTITY_ROLE_OPERATE, upgrade},
    {ADMIN_POST, "/v1/set", IDENTITY_ROLE_OPERATE, set},
    {ADMIN_POST, "/v1/clock/confirm", IDENTITY_ROLE_OPERATE, admin_clock_confirm},
    {ADMIN_POST, "/v1/clock/rewind", IDENTITY_ROLE_OPERATE, admin_clock_rewind},
    {ADMIN_GET, "/v1/revoked", IDENTITY_ROLE_READ, admin_revoked_get},
    {ADMIN_POST, "/v1/revoke", IDENTITY_ROLE_ADMIN, admin_revoke},
    {ADMIN_GET, "/v1/applications", IDENTITY_ROLE_READ, get_applications},
    {ADMIN_GET, "/v1/applications/plan", IDENTITY_ROLE_READ, get_plan},
    {ADMIN_GET, "/v1/applications/contents", IDENTITY_ROLE_READ, get_contents},
    {ADMIN_GET, "/v1/applications/schema", IDENTITY_ROLE_DATA, get_schema},
    {ADMIN_POST, "/v1/applications/upload", IDENTITY_ROLE_DEPLOY, upload},
    {ADMIN_POST, "/v1/applications/prepare", IDENTITY_ROLE_DEPLOY, prepare},
    {ADMIN_POST, "/v1/applications/activate", IDENTITY_ROLE_DEPLOY, activate},
    {ADMIN_POST, "/v1/applications/prune", IDENTITY_ROLE_DEPLOY, prune},
    {ADMIN_POST, "/v1/applications/remove", IDENTITY_ROLE_DEPLOY, remove_application},
    {ADMIN_GET, "/v1/applications/config", IDENTITY_ROLE_READ, show_config},
    {ADMIN_GET, "/v1/applications/config/schema", IDENTITY_ROLE_DEPLOY, get_config_schema},
    {ADMIN_POST, "/v1/applications/config", IDENTITY_ROLE_DEPLOY, set_config},
    {ADMIN_GET, "/v1/logs", IDENTITY_ROLE_DATA, get_logs},
    {ADMIN_GET, "/v1/tasks", IDENTITY_ROLE_DATA, list_tasks},
    {ADMIN_GET, "/v1/tasks/show", IDENTITY_ROLE_DATA, show_task},
    {ADMIN_GET, "/v1/tasks/outside", IDENTITY_ROLE_DATA, show_outside},
    {ADMIN_GET, "/v1/tasks/clock", IDENTITY_ROLE_DATA, show_clock},
    {ADMIN_GET, "/v1/tasks/held", IDENTITY_ROLE_DATA, list_held},
    {ADMIN_GET, "/v1/tasks/schema", IDENTITY_ROLE_DATA, show_schema},
    {ADMIN_GET, "/v1/tasks/encode", IDENTITY_ROLE_DATA, encode_response},
    {ADMIN_POST, "/v1/tasks/change", IDENTITY_ROLE_OPERATE, change_tasks},
};

/* Also for "http://node:9100/healthz" and "/healthz/". */
const struct admin_route *admin_route_find(const char *url, enum admin_method method) {
    const struct admin_route *found = NULL;
    const char *authority = strstr(url, "://");
    if (url[0] != '/' && authority)
        url = authority + 3 + strcspn(authority + 3, "/");
    size_t length = strlen(url);
    while (length > 1 && url[length - 1] == '/')
        length--;
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++)
        if (strlen(routes[i].path) == length && strncmp(routes[i].path, url, length) == 0 &&
            (!found || routes[i].method == method))
            found = &routes[i];
    return found;
}

bool admin_route_takes_json(const struct admin_route *route) {
    return route->answer == admin_members_change || route->answer == admin_leader_zone;
}

bool admin_route_takes_file(const struct admin_route *route) {
    return route->answer == upload;
}
