#include "ctl/app/app_admin.h"

#include <stdlib.h>
#include <string.h>

#include "common/buffer.h"
#include "ctl/ctl.h"
#include "maroon/error.h"
#include "proto/reasons.h"
#include "proto/wire_import.h"
#include "runtime/deploy/usage.h"
#include "runtime/runtime.h"
#include "schema/app_config.h"
#include "schema/stored.h"

/* Returns NULL before the first deployment, and for a native build. */
static const struct app_version *find_active(const struct runtime *runtime, uint32_t *ret_slot) {
    struct runtime_version code;
    for (*ret_slot = 0; *ret_slot < runtime_version_slots(runtime); ++*ret_slot)
        if (runtime_version_at(runtime, *ret_slot, &code) && code.status == RUNTIME_VERSION_ACTIVE)
            return app_versions_find(&code.hash);
    return NULL;
}

/* ---- deployments ---- */

static struct schema_plan *make_plan(const struct runtime *runtime, uint32_t active_slot,
                                     const struct schema *next) {
    struct schema_plan_version versions[APPLICATIONS_MAX];
    struct schema_plan_basis basis = {.versions = versions};
    struct runtime_version code;
    struct census census = {0};
    (void)runtime_census_advance(runtime, UINT32_MAX, &census);
    for (uint32_t slot = 0; slot < runtime_version_slots(runtime); slot++) {
        if (!runtime_version_at(runtime, slot, &code) || code.version == 0)
            continue;
        const struct schema *schema = app_versions_find(&code.hash)->application->schema;
        versions[basis.version_count++] =
            (struct schema_plan_version){schema, code.version, code.calls, code.child_calls,
                                         runtime_unstarted_calls(runtime, slot)};
        if (slot == active_slot)
            basis.active = schema;
    }
    size_t stored_bytes = 0;
    const void *stored_set = runtime_stored_schema(runtime, active_slot, &stored_bytes);
    struct schema *stored = ctl_must(schema_stored_open(stored_set, stored_bytes, NULL));
    struct codes_usage usage;
    basis.stored = stored;
    runtime_usage(runtime, &usage);
    runtime_usage_basis(&usage, active_slot, &basis);
    runtime_census_basis(&census, &basis);
    struct schema_plan *plan = ctl_must(schema_plan_open(&basis, next));
    schema_close(stored);
    return plan;
}

static bool plan_accepts(const struct runtime *runtime, uint32_t active_slot,
                         const struct schema *next, uint32_t allowed, FILE *out) {
    char needs[SCHEMA_ALLOW_TEXT_BYTES];
    struct schema_plan *plan = make_plan(runtime, active_slot, next);
    const uint32_t obstacles = plan->marks & (SCHEMA_REFUSED | (SCHEMA_NEEDS_ANY & ~allowed));
    schema_plan_print(plan, out);
    if (obstacles & SCHEMA_REFUSED)
        fputs("nothing was changed: the plan cannot be carried out\n", out);
    else if (obstacles)
        fprintf(out, "nothing was changed: this deployment needs allow \"%s\"\n",
                schema_allow_text(plan->marks, needs));
    schema_plan_close(plan);
    return !obstacles;
}

static int upload(struct app_epochs *epochs, const struct app_version *version,
                  struct runtime_order_outcome *ret_outcome) {
    struct wire_order_offer offer = {
        {WIRE_ORDER_OFFER, 0}, version->hash, (uint32_t)version->file_bytes};
    const struct wire_order_piece piece = {{WIRE_ORDER_PIECE, 0}, version->hash, 0};
    int error = app_epochs_order(epochs, &offer, sizeof offer, ret_outcome);
    if (error || ret_outcome->code != MRN_CODE_OK)
        return error;
    struct buffer whole = {0};
    buffer_add(&whole, &piece, sizeof piece);
    buffer_add(&whole, version->file, version->file_bytes);
    error = app_epochs_order(epochs, whole.bytes, (uint32_t)whole.length_bytes, ret_outcome);
    free(whole.bytes);
    return error;
}

int app_admin_deploy(struct app_epochs *epochs, const struct app_version *version, uint32_t allowed,
                     FILE *out, bool *ret_deployed) {
    const struct runtime *runtime = app_epochs_runtime(epochs);
    const struct schema *next = version->application->schema;
    struct wire_order_activate activate = {{WIRE_ORDER_ACTIVATE, 0}, version->hash, {{0}}};
    struct runtime_order_outcome outcome;
    struct reason_message reason;
    uint32_t slot;
    const struct app_version *active = find_active(runtime, &slot);
    *ret_deployed = active == version;
    if (active && strcmp(active->application->schema->name, next->name) != 0) {
        fprintf(out, "nothing was changed: this is a version of %s, not of %s\n", next->name,
                active->application->schema->name);
        return 0;
    }
    if (active == version || (active && !plan_accepts(runtime, slot, next, allowed, out)))
        return 0;
    if (active)
        activate.replaces = active->hash;
    int error = upload(epochs, version, &outcome);
    if (!error && outcome.code == MRN_CODE_OK)
        error = app_epochs_order(epochs, &activate, sizeof activate, &outcome);
    *ret_deployed = !error && outcome.code == MRN_CODE_OK;
    if (!error && !*ret_deployed)
        fprintf(out, "nothing was changed: %s\n", reason_text(outcome.code, outcome.text, &reason));
    return error;
}

bool app_admin_check(const void *file, size_t file_bytes, char ret_error[WASM_ERROR_BYTES]) {
    if (wasm_check(file, file_bytes, ret_error) != WASM_RIGHT)
        return false;
    const struct app_version version = {
        .file = file, .file_bytes = file_bytes, .hash = wire_hash_blake2b(file, file_bytes)};
    struct wire_order_activate activate = {{WIRE_ORDER_ACTIVATE, 0}, version.hash, {{0}}};
    struct runtime_order_outcome outcome = {.code = MRN_CODE_OK};
    struct reason_message reason;
    struct app_epochs *epochs = NULL;
    int error = app_epochs_open_dry(&epochs);
    if (!error)
        error = upload(epochs, &version, &outcome);
    if (!error && outcome.code == MRN_CODE_OK)
        error = app_epochs_order(epochs, &activate, sizeof activate, &outcome);
    app_epochs_close(epochs);
    if (error)
        snprintf(ret_error, WASM_ERROR_BYTES, "cannot check it: %s", mrn_error_text(error));
    else if (outcome.code != MRN_CODE_OK)
        snprintf(ret_error, WASM_ERROR_BYTES, "no cluster accepts it: %.400s",
                 reason_text(outcome.code, outcome.text, &reason));
    return !error && outcome.code == MRN_CODE_OK;
}

/* ---- imports ---- */

static bool has_name(const struct schema *schema, const struct schema_table *table,
                     const char *name) {
    for (uint32_t i = 0; i < table->was_count; i++)
        if (!strcmp(table->was[i], name))
            return true;
    return !strcmp(schema_table_name(schema, table), name);
}

/* Either version may have renamed the table. */
static bool find_table(const struct schema *active, const struct schema *schema,
                       const struct schema_table *table, uint32_t *ret_table) {
    for (*ret_table = 0; *ret_table < active->table_count; ++*ret_table) {
        const struct schema_table *other = &active->tables[*ret_table];
        if (has_name(schema, table, schema_table_name(active, other)) ||
            has_name(active, other, schema_table_name(schema, table)))
            return true;
    }
    return false;
}

static int import_row(struct app_epochs *epochs, struct wire_import_rows head, struct app_bytes row,
                      FILE *out) {
    static const char PREFIX[] = WIRE_IMPORT_ROW_PREFIX "0: ";
    const uint32_t row_bytes = (uint32_t)row.length_bytes;
    struct buffer body = {0};
    struct reason_message reason;
    uint64_t id;
    buffer_add(&body, &head, sizeof head);
    buffer_add(&body, &row_bytes, sizeof row_bytes);
    buffer_add(&body, row.bytes, row.length_bytes);
    const struct app_transaction transaction = {.caller = APP_OPERATOR,
                                                .service = WIRE_IMPORT_SERVICE,
                                                .method = WIRE_IMPORT_ROWS,
                                                .bytes = body.bytes,
                                                .length_bytes = (uint32_t)body.length_bytes};
    int error = app_epochs_call(epochs, &transaction, &id);
    free(body.bytes);
    const struct app_result *result = error ? NULL : app_epochs_result(epochs, id);
    if (!result || result->code == MRN_CODE_OK)
        return error;
    const char *text = (const char *)result->bytes;
    text += strncmp(text, PREFIX, strlen(PREFIX)) ? 0 : strlen(PREFIX);
    fprintf(out, "cannot store the row: %s", reason_text(result->code, text, &reason));
    return 0;
}

/* Names every field, so that the message replaces the whole configuration. */
static int configure(struct app_epochs *epochs, const struct app_version *active,
                     struct app_bytes values, FILE *out) {
    const struct schema_table *table = schema_config(active->application->schema);
    const struct schema_message *message = table->message;
    const struct wire_order_configure head = {{WIRE_ORDER_CONFIGURE, 0},
                                              active->hash,
                                              (uint16_t)(message->field_count - table->key_count)};
    struct runtime_order_outcome outcome;
    struct reason_message reason;
    struct buffer order = {0};
    buffer_add(&order, &head, sizeof head);
    for (uint32_t i = table->key_count; i < message->field_count; i++)
        buffer_add(&order, &message->fields[i].number, sizeof(uint32_t));
    buffer_add(&order, values.bytes, values.length_bytes);
    int error = app_epochs_order(epochs, order.bytes, (uint32_t)order.length_bytes, &outcome);
    free(order.bytes);
    if (!error && outcome.code != MRN_CODE_OK)
        fprintf(out, "cannot set the configuration: %s",
                reason_text(outcome.code, outcome.text, &reason));
    return error;
}

int app_admin_seed(struct app_epochs *epochs, const struct schema *schema, uint32_t table,
                   struct app_bytes row, FILE *out) {
    uint32_t slot, position;
    const struct app_version *active = find_active(app_epochs_runtime(epochs), &slot);
    if (!active)
        fputs("a native build cannot be seeded; run this test without --native", out);
    else if (!find_table(active->application->schema, schema, &schema->tables[table], &position))
        fprintf(out, "the active version has no table %s",
                schema_table_name(schema, &schema->tables[table]));
    else if (&active->application->schema->tables[position] ==
             schema_config(active->application->schema))
        return configure(epochs, active, row, out);
    else
        return import_row(epochs,
                          (struct wire_import_rows){active->hash, position, WIRE_IMPORT_REPLACE},
                          row, out);
    return 0;
}
