/* Prints the plan that follows a history of versions, for test_plan_rules.py.
 *
 *     print_plan LEVEL EXTERNAL-CALLS ROWS [SET CALLS ...] NEXT-SET
 *
 * The sets are activated in order. A path that repeats is the same version, so that is a rollback. Each
 * table has ROWS rows, and state-bytes is 1 MiB. A + before CALLS marks a module with child calls,
 * and /N after it says that N of the calls have not started. */
#include <stdlib.h>
#include <string.h>

#include "schema/changes/plan.h"
#include "schema/stored.h"

#define VERSIONS_MAX 200

static struct schema_plan_version versions[VERSIONS_MAX];
static struct schema_plan_basis basis = {.versions = versions};
static const char *paths[VERSIONS_MAX];

static void *must(void *made, const char *what) {
    if (made == NULL) {
        fprintf(stderr, "%s\n", what);
        exit(2);
    }
    return made;
}

/* The new version is not counted yet. */
static struct schema_plan_version *version_of(const char *path) {
    static char bytes[1 << 20];
    struct schema_error error;
    for (uint32_t i = 0; i < basis.version_count; i++)
        if (strcmp(paths[i], path) == 0)
            return &basis.versions[i];
    FILE *file = must(fopen(path, "rb"), path);
    size_t count = fread(bytes, 1, sizeof bytes, file);
    fclose(file);
    struct schema_plan_version *version = &basis.versions[basis.version_count];
    paths[basis.version_count] = path;
    version->schema = must(schema_open(bytes, count, &error), error.text);
    version->number = basis.version_count + 1;
    return version;
}

static void activate(const char *path, const char *calls) {
    static struct schema *stored;
    struct schema_plan_version *version = version_of(path);
    struct schema_stored made;
    struct schema_error error;
    basis.version_count += version == &basis.versions[basis.version_count];
    char *end;
    version->calls = (uint32_t)strtoul(calls, &end, 10);
    version->unstarted_calls = *end == '/' ? (uint32_t)strtoul(end + 1, NULL, 10) : 0;
    version->child_calls = *calls == '+';
    (void)schema_stored_next_keeping(stored, version->schema, NULL, 0, basis.indexes_slots, &made,
                                     &error);
    schema_close(stored);
    stored = schema_stored_open(must(made.bytes, error.text), made.length_bytes, NULL);
    free(made.bytes);
    basis.active = version->schema;
    basis.stored = must(stored, "no memory");
}

static uint32_t row_bytes(const struct schema_table *table) {
    return table->message->bytes;
}

int main(int count, char **arguments) {
    if (count < 5 || count % 2 == 0)
        return 2;
    basis.keeps_indexes = basis.charges_caller = basis.pauses_calls =
        strcmp(arguments[1], "8") >= 0;
    basis.indexes_slots = strcmp(arguments[1], "9") >= 0;
    basis.external_calls = strtoull(arguments[2], NULL, 10);
    for (int i = 4; i + 1 < count; i += 2)
        activate(arguments[i], arguments[i + 1]);
    basis.row_bytes = row_bytes;
    basis.state_bytes = 1 << 20;
    for (uint32_t i = 0; basis.stored != NULL && i < basis.stored->table_count; i++) {
        basis.tables[i].rows = strtoull(arguments[3], NULL, 10);
        basis.tables[i].settled_bytes = basis.tables[i].rows * row_bytes(&basis.stored->tables[i]);
        basis.used_bytes = basis.settled_bytes += basis.tables[i].settled_bytes;
    }
    struct schema_plan *plan =
        must(schema_plan_open(&basis, version_of(arguments[count - 1])->schema), "no memory");
    printf("%u\n", plan->marks);
    schema_plan_print(plan, stdout);
    schema_plan_close(plan);
    return 0;
}
