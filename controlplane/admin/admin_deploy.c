#include "controlplane/admin/admin_deploy.h"

#include <inttypes.h>
#include <microhttpd.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/codes.h"
#include "common/decimal.h"
#include "common/log.h"
#include "controlplane/deploy/upload.h"
#include "controlplane/dump/dump_object.h"
#include "maroon/application.h"
#include "maroon/error.h"
#include "proto/reasons.h"

#define WAITS_LONG_MS 10000

static char *text_of(json_t *root) {
    char *text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return text;
}

unsigned admin_say(unsigned status, const char *message, char **ret_body) {
    json_t *root = json_object();
    (void)json_object_set_new(root, "message", admin_text(message));
    *ret_body = text_of(root);
    return status;
}

static void set_hash(json_t *object, const char *name, const struct wire_hash *hash) {
    char text[65];
    dump_name_text(hash, text);
    (void)json_object_set_new(object, name, json_string(text));
}

/* ---- what there is ---- */

static const char *status_name(enum codes_status status) {
    switch (status) {
    case CODES_COMING: return "coming";
    case CODES_STORED: return "stored";
    case CODES_ACTIVE: return "active";
    case CODES_REPLACED: return "replaced";
    }
    return "";
}

static json_t *entry_json(const struct codes_entry *entry) {
    json_t *object = json_object();
    set_hash(object, "code", &entry->hash);
    (void)json_object_set_new(object, "name", admin_text(entry->application));
    admin_number(object, "version", entry->version);
    (void)json_object_set_new(object, "status", json_string(status_name(entry->status)));
    (void)json_object_set_new(object, "ready", json_boolean(entry->ready));
    admin_number(object, "bytes", entry->length_bytes);
    admin_number(object, "receivedBytes", entry->received_bytes);
    admin_number(object, "changedUs", entry->changed_us);
    admin_number(object, "calls", entry->calls);
    admin_number(object, "progress", entry->progress);
    (void)json_object_set_new(object, "error",
                              entry->error[0] ? admin_text(entry->error) : json_null());
    return object;
}

static const char *code_name(uint32_t code) {
    switch (code) {
#define MRN_CODE(name, value, text, http) \
    case value: return text;
#include <maroon/code.def>
#undef MRN_CODE
    }
    return "unknown";
}

static json_t *outcome_json(const struct codes_outcome *outcome, bool with_errors) {
    json_t *object = json_object();
    admin_number(object, "nonce", outcome->nonce);
    admin_number(object, "epoch", outcome->seq);
    (void)json_object_set_new(object, "code", json_string(code_name(outcome->code)));
    struct reason_message reason;
    const char *message =
        with_errors || outcome->code == MRN_CODE_OK
            ? reason_text(outcome->code, outcome->text, &reason)
            : "the reason needs the role data, operate or deploy, or the admin token";
    (void)json_object_set_new(object, "message", admin_text(message));
    return object;
}

static uint64_t waits_ms(const struct admin_setup *setup) {
    uint64_t since_ms = atomic_load(&mailbox_status(setup->mailbox)->code_waits_ns) / 1000000;
    uint64_t now_ms = clock_now_ms();
    return since_ms && now_ms > since_ms ? now_ms - since_ms : 0;
}

unsigned admin_deploy_list(const struct admin_setup *setup, bool with_errors, char **ret_body) {
    struct mailbox_facts facts;
    struct wire_hash code;
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    json_t *root = json_object(), *list = json_array(), *orders = json_array();
    (void)json_object_set_new(root, "node", json_integer(setup->config->node_index));
    (void)json_object_set_new(root, "leads", json_boolean(facts.role == MAILBOX_ROLE_LEADER));
    (void)json_object_set_new(root, "level", json_integer(facts.level));
    (void)json_object_set_new(root, "targetLevel",
                              json_integer(arbiter_genesis(setup->arbiter)->protocol_version));
    admin_number(root, "execSeq", mailbox_executing_seq(mailbox_status(setup->mailbox)));
    admin_number(root, "waitsForMachineCodeMs", waits_ms(setup));
    const struct codes_page *page = codes_lock(mailbox_codes(setup->mailbox));
    for (uint32_t i = 0; i < page->count; i++)
        (void)json_array_append_new(list, entry_json(&page->entries[i]));
    for (uint32_t i = 0; i < page->outcome_count; i++)
        (void)json_array_append_new(orders, outcome_json(&page->outcomes[i], with_errors));
    codes_unlock(mailbox_codes(setup->mailbox));
    (void)json_object_set_new(root, "applications", list);
    (void)json_object_set_new(root, "orders", orders);
    if (upload_runs(setup->upload, &code))
        set_hash(root, "uploads", &code);
    (void)json_object_set_new(root, "uploadError",
                              *upload_error(setup->upload) ? admin_text(upload_error(setup->upload))
                                                           : json_null());
    *ret_body = text_of(root);
    return MHD_HTTP_OK;
}

json_t *admin_descriptor_set_json(const void *set, size_t set_bytes) {
    size_t room = sodium_base64_encoded_len(set_bytes, sodium_base64_VARIANT_ORIGINAL);
    char *text = set ? malloc(room) : NULL;
    json_t *root = text ? json_object() : NULL;
    if (root)
        (void)json_object_set_new(root, "descriptorSet",
                                  json_string(sodium_bin2base64(text, room, set, set_bytes,
                                                                sodium_base64_VARIANT_ORIGINAL)));
    free(text);
    return root;
}

unsigned admin_deploy_schema(const struct admin_setup *setup, const char *code, char **ret_body) {
    struct wire_hash hash;
    if (!code || !dump_name_of_text(code, &hash))
        return admin_say(MHD_HTTP_BAD_REQUEST, "code is missing, or not 64 hex digits", ret_body);
    const struct codes_entry *entry = codes_find(codes_lock(mailbox_codes(setup->mailbox)), &hash);
    json_t *root =
        entry ? admin_descriptor_set_json(entry->schema.bytes, entry->schema.length_bytes) : NULL;
    codes_unlock(mailbox_codes(setup->mailbox));
    if (!root)
        return admin_say(MHD_HTTP_NOT_FOUND, "this node does not have that code", ret_body);
    *ret_body = text_of(root);
    return MHD_HTTP_OK;
}

void admin_deploy_alarms(const struct admin_setup *setup, struct alarms *alarms) {
    if (waits_ms(setup) < WAITS_LONG_MS)
        return;
    const struct codes_page *page = codes_lock(mailbox_codes(setup->mailbox));
    const char *why = "";
    for (uint32_t i = 0; i < page->count && !why[0]; i++)
        why = page->entries[i].error;
    ALARM_RAISE(alarms, execution_stalled, why[0] ? ": " : "", why);
    codes_unlock(mailbox_codes(setup->mailbox));
}

/* ---- orders ---- */

const char *admin_orders_refused(const struct admin_setup *setup, unsigned *ret_status) {
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    *ret_status = MHD_HTTP_CONFLICT;
    return facts.role == MAILBOX_ROLE_LEADER ? NULL : "this node does not lead";
}

/* Until a new cluster's state has its number, an application would serve the keys of partition 0. */
static bool awaits_partition(const struct admin_setup *setup) {
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    return atomic_load(&status->settings[wire_setting_index(WIRE_SETTING_PARTITION)].value) !=
           arbiter_genesis_partition(arbiter_genesis(setup->arbiter));
}

unsigned admin_deploy_upload(const struct admin_setup *setup, void *file, size_t file_bytes,
                             char **ret_body) {
    unsigned status;
    struct mailbox_facts facts;
    const char *why = admin_orders_refused(setup, &status);
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    if (!why && (facts.level < arbiter_genesis(setup->arbiter)->protocol_version ||
                 awaits_partition(setup))) {
        why = "the cluster is still raising its level or applying its initial settings: retry";
        status = MHD_HTTP_SERVICE_UNAVAILABLE;
    }
    if (why) {
        free(file);
        return admin_say(status, why, ret_body);
    }
    struct wire_hash code = wire_hash_blake2b(file, file_bytes);
    int error = upload_begin(setup->upload, file, (uint32_t)file_bytes, &code);
    if (error == MRN_ERR_NO_MEMORY)
        return admin_say(MHD_HTTP_SERVICE_UNAVAILABLE, upload_error(setup->upload), ret_body);
    if (error)
        return admin_say(MHD_HTTP_CONFLICT, "another upload is under way: wait for its end",
                         ret_body);
    json_t *root = json_object();
    set_hash(root, "code", &code);
    *ret_body = text_of(root);
    return MHD_HTTP_ACCEPTED;
}

unsigned admin_orders_give(const struct admin_setup *setup, const void *bytes, size_t length_bytes,
                           char **ret_body) {
    struct mailbox_order order = {.length_bytes = (uint32_t)length_bytes};
    memcpy(order.bytes, bytes, length_bytes);
    if (mailbox_send_order(setup->mailbox, &order))
        return admin_say(MHD_HTTP_SERVICE_UNAVAILABLE, "too many orders wait: ask again", ret_body);
    return admin_say(MHD_HTTP_ACCEPTED, "ordered; see orders in /v1/applications", ret_body);
}

uint64_t admin_orders_retry_after(admin_argument argument, void *context) {
    const char *text = argument(context, "retry_after");
    uint64_t seq;
    if (!text)
        return 0;
    return decimal_read(text, &seq) && seq > 0 ? seq : 1;
}

unsigned admin_orders_give_once(const struct admin_setup *setup, uint64_t retry_after_seq,
                                const void *bytes, size_t length_bytes, char **ret_body) {
    const struct wire_order_retry retry = {WIRE_ORDER_RETRY, retry_after_seq};
    uint8_t order[WIRE_ORDER_MAX_BYTES];
    if (retry_after_seq == 0)
        return admin_orders_give(setup, bytes, length_bytes, ret_body);
    if (sizeof retry + length_bytes > sizeof order)
        return admin_say(MHD_HTTP_CONFLICT,
                         "the command is too long to be retried safely; check whether it took "
                         "effect before you repeat it",
                         ret_body);

    memcpy(order, &retry, sizeof retry);
    memcpy(order + sizeof retry, bytes, length_bytes);
    return admin_orders_give(setup, order, sizeof retry + length_bytes, ret_body);
}

static unsigned prune_or_remove(const struct admin_setup *setup, uint16_t kind, uint64_t nonce,
                                admin_argument argument, void *context, char **ret_body) {
    const char *name = argument(context, "name");
    struct wire_order_prune order = {.head = {kind, nonce}};
    if (!name || !name[0] || strlen(name) >= sizeof order.name)
        return admin_say(MHD_HTTP_BAD_REQUEST, "name is missing, or no application's", ret_body);
    memcpy(order.name, name, strlen(name));
    if (kind == WIRE_ORDER_REMOVE)
        mrn_log_warning("removal_asked", "application=%s", mrn_log_quote(name));
    else
        mrn_log_warning("prune_asked", "application=%s", mrn_log_quote(name));
    return admin_orders_give_once(setup, admin_orders_retry_after(argument, context), &order,
                                  sizeof order, ret_body);
}

unsigned admin_deploy_order(const struct admin_setup *setup, const char *what,
                            admin_argument argument, void *context, char **ret_body) {
    const char *nonce_text = argument(context, "nonce"), *code_text = argument(context, "code");
    const char *replaces_text = argument(context, "replaces");
    struct wire_hash code, replaces = {{0}};
    uint64_t nonce = 0;
    unsigned status;
    const char *why = admin_orders_refused(setup, &status);
    if (why)
        return admin_say(status, why, ret_body);
    if (!nonce_text || !decimal_read(nonce_text, &nonce) || !nonce)
        return admin_say(MHD_HTTP_BAD_REQUEST, "nonce is missing, or no number above 0", ret_body);
    if (!strcmp(what, "prune"))
        return prune_or_remove(setup, WIRE_ORDER_PRUNE, nonce, argument, context, ret_body);
    if (!strcmp(what, "remove"))
        return prune_or_remove(setup, WIRE_ORDER_REMOVE, nonce, argument, context, ret_body);
    if (!code_text || !dump_name_of_text(code_text, &code) ||
        (replaces_text && !dump_name_of_text(replaces_text, &replaces)))
        return admin_say(MHD_HTTP_BAD_REQUEST, "code or replaces is not 64 hex digits", ret_body);
    const struct codes_entry *found = codes_find(codes_lock(mailbox_codes(setup->mailbox)), &code);
    const struct codes_entry entry = found ? *found : (struct codes_entry){.status = CODES_COMING};
    codes_unlock(mailbox_codes(setup->mailbox));
    if (entry.status == CODES_COMING)
        return admin_say(MHD_HTTP_NOT_FOUND, "the cluster does not have that code", ret_body);
    if (!strcmp(what, "prepare")) {
        const struct wire_order_offer offer = {{WIRE_ORDER_OFFER, nonce}, code, entry.length_bytes};
        return admin_orders_give(setup, &offer, sizeof offer, ret_body);
    }
    if (!entry.ready) /* all would wait for this node */
        return admin_say(
            MHD_HTTP_SERVICE_UNAVAILABLE,
            entry.error[0] ? entry.error
                           : "this node leads, and is not ready for that code: POST "
                             "/v1/applications/prepare, and wait until /v1/applications says ready",
            ret_body);
    const struct wire_order_activate activate = {{WIRE_ORDER_ACTIVATE, nonce}, code, replaces};
    mrn_log_warning("activation_asked", "application=%s code=%.16s",
                    mrn_log_quote(entry.application), code_text);
    return admin_orders_give_once(setup, admin_orders_retry_after(argument, context), &activate,
                                  sizeof activate, ret_body);
}
