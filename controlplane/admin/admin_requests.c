#include "controlplane/admin/admin_requests.h"

#include <stdlib.h>

#include "applications/applications.h"
#include "common/codes.h"
#include "schema/descriptors.h"
#include "schema/schema.h"
#include "transcode/masked.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

/* Fails if the descriptor set lacks the method, or a field that the request has. */
static char *show_with(const void *set, size_t set_bytes, const Maroon__V1__Ask *ask) {
    struct schema_error error;
    struct schema *schema = set ? schema_open(set, set_bytes, &error) : NULL;
    if (!schema)
        return NULL;

    struct plan_owner plans = {.declared = NULL};
    struct descriptors *types = descriptors_of_schema(schema, &plans);
    plans.declared = types;
    const ProtobufCMethodDescriptor *method =
        descriptors_method(types, ask->service, ask->method, NULL);
    const void *bytes = ask->request.len > 0 ? (const void *)ask->request.data : "";
    char *json = NULL, *masked = NULL;
    if (method && !gateway_transcode_out_whole(method->input, bytes, ask->request.len, &json))
        masked = masked_json(json, method->input);

    free(json);
    plan_owner_end(&plans);
    descriptors_close(types);
    schema_close(schema);
    return masked;
}

/* A call that has ended has no version, so the others are tried after the call's own. */
static char *show_deployed(struct codes *codes, const Maroon__V1__Ask *ask) {
    const struct codes_page *page = codes_lock(codes);
    char *text = NULL;
    for (int pass = 0; pass < 2; pass++) {
        for (uint32_t i = page->count; !text && i-- > 0;) {
            const struct codes_entry *entry = &page->entries[i];
            if (entry->version != 0 && (entry->version == ask->task_version) == (pass == 0))
                text = show_with(entry->schema.bytes, entry->schema.length_bytes, ask);
        }
    }
    codes_unlock(codes);
    return text;
}

char *admin_requests_show(const struct admin_setup *setup, const Maroon__V1__Ask *ask) {
    if (ask->long_request_bytes != 0)
        return NULL;
    char *text = show_deployed(mailbox_codes(setup->mailbox), ask);
    for (uint32_t i = 0; !text && i < setup->config->application_count; i++) {
        size_t set_bytes = 0;
        const void *set = applications_schema_of(setup->config->applications[i], &set_bytes);
        text = show_with(set, set_bytes, ask);
    }
    return text;
}
