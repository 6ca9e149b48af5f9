/* GET /v1/applications/plan: what activating a version would change, and whether it may proceed. */
#include <microhttpd.h>
#include <stdlib.h>
#include <string.h>

#include "common/codes.h"
#include "controlplane/admin/admin_deploy.h"
#include "controlplane/dump/dump_object.h"
#include "runtime/deploy/usage.h"
#include "schema/changes/plan.h"
#include "schema/stored.h"

struct planning {
    const struct codes_page *page;
    struct schema **schemas, *stored;  /* by position on the page */
    const struct codes_entry **listed; /* the entry of each of basis.versions */
    struct schema_plan_basis basis;
    const struct codes_entry *next, *active;
    uint64_t waiting_calls;
};

static bool is_former(const struct planning *p, const struct codes_entry *entry) {
    return entry->status == CODES_REPLACED && entry != p->next;
}

/* Most deployments change only code. Former versions with the same schema count as one, so that
 * planning takes no longer with each of them. */
static bool merge_version(struct planning *p, const struct codes_entry *entry) {
    for (uint32_t i = 0; is_former(p, entry) && i < p->basis.version_count; i++) {
        const struct codes_entry *other = p->listed[i];
        struct schema_plan_version *version = &p->basis.versions[i];
        if (!is_former(p, other) || other->child_calls != entry->child_calls ||
            other->schema.length_bytes != entry->schema.length_bytes ||
            memcmp(other->schema.bytes, entry->schema.bytes, entry->schema.length_bytes) != 0)
            continue;
        version->calls += entry->calls;
        version->unstarted_calls += entry->unstarted_calls;
        version->number = version->number > entry->version ? version->number : entry->version;
        return true;
    }
    return false;
}

/* Returns false without memory. The node has accepted these schemas, so nothing else can fail. */
static bool open_version(struct planning *p, uint32_t i) {
    const struct codes_entry *entry = &p->page->entries[i];
    const struct codes_schema *bytes = &entry->schema;
    struct schema_error error;
    if (!bytes->bytes)
        return false;
    p->waiting_calls += entry->calls - entry->unstarted_calls;
    if (merge_version(p, entry))
        return true;
    p->schemas[i] = schema_open(bytes->bytes, bytes->length_bytes, &error);
    if (entry->version > 0) {
        p->listed[p->basis.version_count] = entry;
        p->basis.versions[p->basis.version_count++] =
            (struct schema_plan_version){p->schemas[i], entry->version, entry->calls,
                                         entry->child_calls, entry->unstarted_calls};
    }
    if (entry->status != CODES_ACTIVE)
        return p->schemas[i] != NULL;
    if (bytes->stored)
        p->stored = schema_stored_open(bytes->stored, bytes->stored_bytes, NULL);
    p->active = entry;
    p->basis.active = p->schemas[i];
    p->basis.stored = p->stored;
    return p->schemas[i] && p->stored;
}

/* Opens the active version of another application. Returns false without memory. */
static bool open_other(struct planning *p, uint32_t i) {
    const struct codes_schema *bytes = &p->page->entries[i].schema;
    struct schema_error error;
    if (bytes->bytes)
        p->schemas[i] = schema_open(bytes->bytes, bytes->length_bytes, &error);
    if (p->schemas[i])
        p->basis.others[p->basis.other_count++] = p->schemas[i];
    return p->schemas[i] || (bytes->bytes && !error.no_memory);
}

/* NULL without memory. */
static struct schema_plan *make_plan(struct planning *p) {
    const struct codes_page *page = p->page;
    p->schemas = calloc(page->count, sizeof(struct schema *));
    p->listed = calloc(page->count, sizeof(struct codes_entry *));
    p->basis.versions = calloc(page->count, sizeof *p->basis.versions);
    if (!p->schemas || !p->listed || !p->basis.versions)
        return NULL;
    for (uint32_t i = 0; i < page->count; i++) {
        const struct codes_entry *entry = &page->entries[i];
        bool needed = entry == p->next ||
                      (entry->version > 0 && !strcmp(entry->application, p->next->application));
        if (needed ? !open_version(p, i) : entry->status == CODES_ACTIVE && !open_other(p, i))
            return NULL;
    }
    runtime_usage_basis(&page->usage, p->active ? p->active->place : UINT32_MAX, &p->basis);
    return schema_plan_open(&p->basis, p->schemas[p->next - page->entries]);
}

/* NULL without memory. */
static json_t *lines_json(const struct schema_plan *plan) {
    char *text = NULL, *rest;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    if (!out)
        return NULL;
    schema_plan_print(plan, out);
    json_t *lines = fclose(out) == 0 ? json_array() : NULL;
    for (char *line = lines ? strtok_r(text, "\n", &rest) : NULL; line;
         line = strtok_r(NULL, "\n", &rest))
        (void)json_array_append_new(lines, admin_text(line));
    free(text);
    return lines;
}

/* `refused` also covers missing flags, so that a maroonctl that does not know them stops as well. */
static char *plan_body(const struct planning *p, const struct schema_plan *plan, uint32_t allowed) {
    char flags[SCHEMA_ALLOW_TEXT_BYTES], code[65];
    json_t *lines = lines_json(plan);
    bool impossible = (plan->marks & SCHEMA_REFUSED) != 0;
    bool refused = impossible || (plan->marks & SCHEMA_NEEDS_ANY & ~allowed) != 0;
    json_t *root =
        lines ? json_pack("{s:o, s:b, s:b, s:s, s:o}", "name", admin_text(p->next->application),
                          "refused", refused, "impossible", impossible, "needs",
                          schema_allow_text(plan->marks, flags), "plan", lines)
              : NULL;
    if (!root)
        return NULL;
    admin_number(root, "execSeq", p->page->usage.exec_seq);
    admin_number(root, "waitingCalls", p->waiting_calls);
    admin_number(root, "stateBytesAfter", plan->after_bytes);
    if (plan->marks & SCHEMA_WIDENS_ACCESS)
        (void)json_object_set_new(root, "widensAccess", json_true());
    if (p->active) {
        dump_name_text(&p->active->hash, code);
        (void)json_object_set_new(root, "replaces", json_string(code));
    }
    char *body = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return body;
}

static unsigned answer(struct planning *p, const struct wire_hash *code, uint32_t allowed,
                       char **ret_body) {
    p->next = codes_find(p->page, code);
    if (!p->next || p->next->status == CODES_COMING)
        return admin_say(MHD_HTTP_NOT_FOUND, "this node does not have that code", ret_body);
    struct schema_plan *plan = make_plan(p);
    *ret_body = plan ? plan_body(p, plan, allowed) : NULL;
    schema_plan_close(plan);
    if (!*ret_body)
        return admin_say(MHD_HTTP_SERVICE_UNAVAILABLE, "no memory for the plan", ret_body);
    return MHD_HTTP_OK;
}

unsigned admin_deploy_plan(const struct admin_setup *setup, const char *code, const char *allow,
                           char **ret_body) {
    struct wire_hash hash;
    uint32_t allowed = 0;
    if (!code || !dump_name_of_text(code, &hash))
        return admin_say(MHD_HTTP_BAD_REQUEST, "code is missing, or not 64 hex digits", ret_body);
    if (allow && *allow && !schema_allow_parse(allow, &allowed))
        return admin_say(MHD_HTTP_BAD_REQUEST,
                         "allow must be a comma-separated list of package, stored-values, "
                         "waiting-calls and workers",
                         ret_body);
    struct planning p = {.page = codes_lock(mailbox_codes(setup->mailbox))};
    runtime_census_basis(codes_census(mailbox_codes(setup->mailbox)), &p.basis);
    unsigned status = answer(&p, &hash, allowed, ret_body);
    for (uint32_t i = 0; p.schemas && i < p.page->count; i++)
        schema_close(p.schemas[i]);
    codes_unlock(mailbox_codes(setup->mailbox));
    schema_close(p.stored);
    free((void *)p.schemas);
    free((void *)p.listed);
    free(p.basis.versions);
    return status;
}
