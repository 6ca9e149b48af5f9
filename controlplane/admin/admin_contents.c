/* GET /v1/applications/contents: what removing an application would delete. */
#include <microhttpd.h>
#include <stdlib.h>
#include <string.h>

#include "common/codes.h"
#include "controlplane/admin/admin_deploy.h"
#include "schema/stored.h"

/* Returns false without memory. */
static bool add_tables(json_t *tables, const struct codes_page *page, uint32_t position) {
    const struct codes_schema *bytes = &page->entries[position].schema;
    const struct codes_usage *usage = &page->usage;
    struct schema *stored =
        bytes->stored ? schema_stored_open(bytes->stored, bytes->stored_bytes, NULL) : NULL;
    for (uint32_t i = 0; stored && i < usage->table_count; i++) {
        const struct codes_table *table = &usage->tables[i];
        if (table->active != page->entries[position].place || table->place >= stored->table_count)
            continue;
        json_t *object = json_object();
        (void)json_object_set_new(
            object, "name", admin_text(schema_table_name(stored, &stored->tables[table->place])));
        admin_number(object, "rows", table->rows);
        (void)json_array_append_new(tables, object);
    }
    bool done = stored != NULL;
    schema_close(stored);
    return done;
}

static unsigned answer(const struct codes_page *page, const char *name, char **ret_body) {
    json_t *root = json_object(), *tables = json_array();
    uint64_t versions = 0, calls = 0;
    bool done = true;
    for (uint32_t i = 0; i < page->count; i++) {
        const struct codes_entry *entry = &page->entries[i];
        if (strcmp(entry->application, name) != 0)
            continue;
        versions++;
        calls += entry->calls;
        if (entry->status == CODES_ACTIVE)
            done = add_tables(tables, page, i);
    }
    admin_number(root, "execSeq", page->usage.exec_seq);
    admin_number(root, "versions", versions);
    admin_number(root, "waitingCalls", calls);
    (void)json_object_set_new(root, "tables", tables);
    *ret_body = done ? json_dumps(root, JSON_COMPACT) : NULL;
    json_decref(root);
    return done ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE;
}

unsigned admin_deploy_contents(const struct admin_setup *setup, const char *name, char **ret_body) {
    if (!name || !*name)
        return admin_say(MHD_HTTP_BAD_REQUEST, "the argument `name` is missing", ret_body);
    const struct codes_page *page = codes_lock(mailbox_codes(setup->mailbox));
    uint32_t i = 0;
    while (i < page->count && strcmp(page->entries[i].application, name) != 0)
        i++;
    unsigned status =
        i < page->count
            ? answer(page, name, ret_body)
            : admin_say(MHD_HTTP_NOT_FOUND,
                        "no deployed application has this name; see `maroonctl app versions`",
                        ret_body);
    codes_unlock(mailbox_codes(setup->mailbox));
    return status;
}
