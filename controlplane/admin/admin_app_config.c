#include "controlplane/admin/admin_app_config.h"

#include <microhttpd.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "common/buffer.h"
#include "common/codes.h"
#include "common/decimal.h"
#include "common/log.h"
#include "common/secrets.h"
#include "proto/reasons.h"
#include "runtime/exec/app_config.h"
#include "schema/app_config.h"
#include "schema/descriptors.h"
#include "transcode/json_read.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

#define VALUES_MAX_BYTES 1000 /* the audit log records this much of an argument */

/* One request, and the configuration message of the active version that it names. */
struct config {
    struct wire_hash code;
    struct schema *schema;
    struct descriptors *types;
    struct plan_owner plans;
    const ProtobufCMessageDescriptor *type;
    unsigned status;
    char *body;
    admin_tasks_done done;
    void *context;
};

/* Always returns false. */
__attribute__((format(printf, 3, 4))) static bool refuse(struct config *config, unsigned status,
                                                         const char *format, ...) {
    char text[ADMIN_ALARM_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    config->status = admin_say(status, text, &config->body);
    return false;
}

static bool refuse_memory(struct config *config) {
    return refuse(config, MHD_HTTP_SERVICE_UNAVAILABLE, "the node is out of memory");
}

static bool open_config(struct config *config, const struct admin_setup *setup, const char *name) {
    struct schema_error error;
    bool found = false;
    const struct codes_page *page = codes_lock(mailbox_codes(setup->mailbox));
    for (uint32_t i = 0; name && !found && i < page->count; i++) {
        const struct codes_entry *entry = &page->entries[i];
        found = entry->status == CODES_ACTIVE && !strcmp(entry->application, name);
        config->code = entry->hash;
        if (found && entry->schema.bytes)
            config->schema = schema_open(entry->schema.bytes, entry->schema.length_bytes, &error);
    }
    codes_unlock(mailbox_codes(setup->mailbox));
    if (!found)
        return refuse(config, MHD_HTTP_NOT_FOUND, "no application \"%.64s\" is deployed",
                      name ? name : "");
    if (!config->schema)
        return refuse_memory(config);
    const struct schema_table *table = schema_config(config->schema);
    if (!table)
        return refuse(config, MHD_HTTP_NOT_FOUND,
                      "%s has no configuration; declare a message with the option (maroon.config)",
                      name);
    config->plans.declared = config->types = descriptors_of_schema(config->schema, &config->plans);
    config->type = descriptors_message(config->types, table->message->name);
    return (config->type && plan_of(config->type)) || refuse_memory(config);
}

static void close_config(struct config *config) {
    plan_owner_end(&config->plans);
    descriptors_close(config->types);
    schema_close(config->schema);
}

/* ---- showing ---- */

unsigned admin_app_config_schema(const struct admin_setup *setup, const char *name,
                                 char **ret_body) {
    struct config config = {0};
    if (open_config(&config, setup, name)) {
        const struct codes_entry *entry =
            codes_find(codes_lock(mailbox_codes(setup->mailbox)), &config.code);
        json_t *root =
            entry ? admin_descriptor_set_json(entry->schema.bytes, entry->schema.length_bytes)
                  : NULL;
        codes_unlock(mailbox_codes(setup->mailbox));

        config.status = MHD_HTTP_OK;
        if (json_object_set_new(root, "type", json_string(config.type->name)) == 0)
            config.body = json_dumps(root, JSON_COMPACT);
        else
            (void)refuse_memory(&config);
        json_decref(root);
    }
    close_config(&config);
    *ret_body = config.body;
    return config.status;
}

/* Lists every field under its name in the .proto file. An unset one is null. */
static bool describe(struct config *config, const struct question *answer) {
    const struct plan_type *type = plan_of(config->type)->types;
    char *text = NULL;
    (void)gateway_transcode_out(config->type, answer->answer, answer->answer_bytes, &text);
    json_t *set = json_read_plain(text), *values = json_object();
    for (unsigned i = 0; set && i < type->shape.n_fields; i++) {
        json_t *value = json_object_get(set, type->fields[i].json_name);
        if (type->shape.fields[i].id != SCHEMA_CONFIG_KEY_NUMBER)
            (void)json_object_set(values, type->shape.fields[i].name, value ? value : json_null());
    }
    json_t *root = json_pack("{so}", "values", values);
    admin_number(root, "epoch", answer->epoch_seq);
    config->status = MHD_HTTP_OK;
    config->body = set ? json_dumps(root, JSON_COMPACT) : NULL;
    json_decref(root);
    json_decref(set);
    free(text);
    return config->body != NULL;
}

static void finish(struct config *config) {
    config->done(config->context, config->status, config->body);
    close_config(config);
    free(config);
}

static void on_answer(void *context, const struct question *answer) {
    struct config *config = context;
    struct reason_message reason;
    if (!answer || answer->error)
        (void)refuse(config, MHD_HTTP_SERVICE_UNAVAILABLE,
                     "this node cannot read its state now; retry, or use another node");
    else if (answer->code != MRN_CODE_OK &&
             reason_format(answer->code, answer->answer, answer->answer_bytes, &reason))
        (void)refuse(config, MHD_HTTP_CONFLICT, "%s", reason.text);
    else if (answer->code != MRN_CODE_OK)
        (void)refuse(config, MHD_HTTP_CONFLICT, "%.*s", (int)answer->answer_bytes, answer->answer);
    else if (!describe(config, answer))
        (void)refuse(config, MHD_HTTP_CONFLICT,
                     "the configuration has no JSON form; query it with `maroonctl sql`");
    finish(config);
}

void admin_app_config_show(const struct admin_setup *setup, struct admin_reads *reads,
                           admin_argument argument, void *context, admin_tasks_done done) {
    struct config *config = calloc(1, sizeof *config);
    if (!config) {
        done(context, MHD_HTTP_INTERNAL_SERVER_ERROR, NULL);
        return;
    }
    config->done = done;
    config->context = context;
    if (open_config(config, setup, argument(context, "name")))
        admin_reads_ask(reads, RUNTIME_APP_CONFIG_READ, &config->code, sizeof config->code,
                        on_answer, config);
    else
        finish(config);
}

/* ---- changing ---- */

static bool add_value(const struct config *config, const char *name, json_t *value,
                      struct buffer *values, char ret_error[TRANSCODE_TEXT_BYTES]) {
    uint8_t *bytes = NULL;
    size_t length_bytes = 0;
    json_t *message = json_pack("{sO}", name, value);
    bool valid = message && !gateway_transcode_value(config->type, message, false, &bytes,
                                                     &length_bytes, ret_error);
    if (valid)
        buffer_add(values, bytes, length_bytes);
    free(bytes);
    json_decref(message);
    return valid;
}

/* A command line does not know the field's type, so it sends `true` or `[1,2]` as a string. */
static bool encode_value(struct config *config, const char *name, json_t *value,
                         struct buffer *values) {
    char error[TRANSCODE_TEXT_BYTES] = "the node is out of memory", unused[TRANSCODE_TEXT_BYTES];
    if (add_value(config, name, value, values, error))
        return true;
    size_t length_bytes;
    const char *text = json_read_string(value, &length_bytes);
    json_t *parsed = text ? json_read(text, length_bytes, unused, sizeof unused) : NULL;
    bool valid = parsed && !json_is_null(parsed) && add_value(config, name, parsed, values, error);
    json_decref(parsed);
    return valid || refuse(config, MHD_HTTP_BAD_REQUEST, "nothing was changed: %s", error);
}

/* Appends the field numbers, and then the values. */
static bool encode_change(struct config *config, json_t *change, struct buffer *order) {
    const struct plan_type *type = plan_of(config->type)->types;
    const size_t start_bytes = order->length_bytes;
    const char *name;
    json_t *value;
    json_object_foreach(change, name, value) {
        const unsigned index = plan_field_find(type, name);
        if (index == type->shape.n_fields ||
            type->shape.fields[index].id == SCHEMA_CONFIG_KEY_NUMBER)
            return refuse(config, MHD_HTTP_BAD_REQUEST,
                          "nothing was changed: %s has no field \"%.100s\"", config->type->name,
                          name);
        const uint32_t number = type->shape.fields[index].id;
        for (size_t at = start_bytes; at < order->length_bytes; at += sizeof number)
            if (!memcmp(order->bytes + at, &number, sizeof number))
                return refuse(config, MHD_HTTP_BAD_REQUEST,
                              "nothing was changed: the field %.100s is given twice", name);
        buffer_add(order, &number, sizeof number);
    }
    json_object_foreach(change, name, value) {
        if (!json_is_null(value) && !encode_value(config, name, value, order))
            return false;
    }
    return !order->failed || refuse_memory(config);
}

static bool encode_order(struct config *config, uint64_t nonce, const char *text,
                         struct buffer *order) {
    char error[TRANSCODE_TEXT_BYTES];
    json_t *change = json_read(text, strlen(text), error, sizeof error);
    const struct wire_order_configure head = {
        {WIRE_ORDER_CONFIGURE, nonce}, config->code, (uint16_t)json_object_size(change)};
    buffer_add(order, &head, sizeof head);
    bool valid = head.field_count > 0
                     ? encode_change(config, change, order)
                     : refuse(config, MHD_HTTP_BAD_REQUEST,
                              "values must be a JSON object that names each of its fields once");
    json_decref(change);
    if (valid && (strlen(text) > VALUES_MAX_BYTES || order->length_bytes > WIRE_ORDER_MAX_BYTES))
        return refuse(
            config, MHD_HTTP_BAD_REQUEST,
            "nothing was changed: one command can carry about 900 bytes; set fewer fields "
            "at once, and keep larger values in a table");
    return valid;
}

/* NOLINTNEXTLINE(misc-no-recursion): Jansson limits the depth */
static bool hide_secrets(json_t *json) {
    bool has_hidden = false;
    for (size_t i = 0; i < json_array_size(json); i++)
        has_hidden |= hide_secrets(json_array_get(json, i));
    for (void *at = json_object_iter(json); at; at = json_object_iter_next(json, at)) {
        json_t *value = json_object_iter_value(at);
        const bool is_secret = secrets_is_name(json_object_iter_key(at)) && !json_is_null(value);
        if (is_secret)
            (void)json_object_iter_set_new(json, at, json_string(SECRETS_HIDDEN));
        has_hidden |= is_secret || hide_secrets(value);
    }
    return has_hidden;
}

void admin_app_config_mask(const char *values, char *ret_text, size_t text_bytes) {
    json_t *json = json_loads(values, JSON_ALLOW_NUL, NULL);
    const bool is_plain = json && !hide_secrets(json);
    char *masked = json && !is_plain ? json_dumps(json, JSON_COMPACT) : NULL;
    snprintf(ret_text, text_bytes, "%s", is_plain ? values : masked ? masked : SECRETS_HIDDEN);
    secrets_hide_credentials(ret_text);
    free(masked);
    json_decref(json);
}

static bool read_request(struct config *config, const struct admin_setup *setup,
                         admin_argument argument, void *context, struct buffer *order) {
    const char *nonce_text = argument(context, "nonce"), *values = argument(context, "values");
    uint64_t nonce = 0;
    const char *why = admin_orders_refused(setup, &config->status);
    if (why)
        return refuse(config, config->status, "%s", why);
    if (!values || !nonce_text || !decimal_read(nonce_text, &nonce) || !nonce)
        return refuse(config, MHD_HTTP_BAD_REQUEST,
                      "the request needs values, and a nonce above 0");
    if (!open_config(config, setup, argument(context, "name")) ||
        !encode_order(config, nonce, values, order))
        return false;

    char masked[VALUES_MAX_BYTES + 1];
    admin_app_config_mask(values, masked, sizeof masked);
    mrn_log_warning("config_change_asked", "application=%s values=%s", config->schema->name,
                    mrn_log_quote(masked));
    return true;
}

unsigned admin_app_config_set(const struct admin_setup *setup, admin_argument argument,
                              void *context, char **ret_body) {
    struct config config = {0};
    struct buffer order = {0};
    if (read_request(&config, setup, argument, context, &order))
        config.status = admin_orders_give_once(setup, admin_orders_retry_after(argument, context),
                                               order.bytes, order.length_bytes, &config.body);
    buffer_free(&order);
    close_config(&config);
    *ret_body = config.body;
    return config.status;
}
