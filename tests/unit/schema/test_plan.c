/* What the plan says of four versions of a shop, each over the one before. */
#include <assert.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "schema/changes/plan.h"
#include "schema/stored.h"

static const char *const *sets; /* files: first, second, third, reused; prompt, waiting */

static struct schema *open_set(uint32_t version) {
    static char bytes[1 << 20];
    struct schema_error error;
    FILE *file = fopen(sets[version], "rb");
    assert(file != NULL);
    size_t count = fread(bytes, 1, sizeof bytes, file);
    fclose(file);
    struct schema *schema = schema_open(bytes, count, &error);
    if (schema == NULL)
        fail_msg("%s", error.text);
    return schema;
}

static uint32_t row_bytes(const struct schema_table *table) {
    return table->message->bytes;
}

/* Each table has 412,000 rows or a few more, in a state of 1 GiB. */
static void fill_sizes(struct schema_plan_basis *basis) {
    const struct schema *tables = basis->stored != NULL ? basis->stored : basis->active;
    basis->row_bytes = row_bytes;
    basis->state_bytes = 1 << 30;
    for (uint32_t i = 0; tables != NULL && i < tables->table_count; i++) {
        basis->tables[i].rows = 412000 + i;
        basis->tables[i].settled_bytes = basis->tables[i].rows * row_bytes(&tables->tables[i]);
        basis->used_bytes += basis->tables[i].settled_bytes;
    }
    basis->settled_bytes = basis->used_bytes;
}

/* Returns the plan's marks. */
static uint32_t check(const struct schema *stored, const struct schema *active,
                      const struct schema *next, const char *wanted) {
    struct schema_plan_basis basis = {
        .active = active,
        .stored = stored,
        .versions = &(struct schema_plan_version){.schema = active, .number = 1},
        .version_count = active != NULL};
    char *text = NULL;
    size_t length;
    FILE *out = open_memstream(&text, &length);
    fill_sizes(&basis);
    struct schema_plan *plan = schema_plan_open(&basis, next);
    assert_non_null(plan);
    schema_plan_print(plan, out);
    fclose(out);
    assert_string_equal(text, wanted);
    uint32_t marks = plan->marks;
    schema_plan_close(plan);
    free(text);
    return marks;
}

/* The stored schema after this version. */
static struct schema *follow(struct schema *stored, const struct schema *next, bool prune) {
    struct schema_stored made;
    struct schema_error error;
    if (!schema_stored_next(stored, next, prune, &made, &error))
        fail_msg("%s", error.text);
    struct schema *opened = schema_stored_open(made.bytes, made.length_bytes, NULL);
    assert_non_null(opened);
    free(made.bytes);
    schema_close(stored);
    return opened;
}

static void first_version(void **state) {
    (void)state;
    struct schema *first = open_set(0);
    assert_int_equal(
        check(NULL, NULL, first,
              "  Order      + table\n"
              "  Order      184 bytes per row              168 in the state, 16 in indexes\n"
              "  Customer   + table\n"
              "  Customer   56 bytes per row               56 in the state, 0 in indexes\n"
              "  Item       + table\n"
              "  Item       32 bytes per row               32 in the state, 0 in indexes\n"
              "  state      0.0 KiB -> 0.0 KiB of 1.0 GiB\n"
              "  clients    old ones keep working\n"),
        0);
    schema_close(first);
}

static void additions_need_no_flag(void **state) {
    (void)state;
    struct schema *first = open_set(0), *second = open_set(1);
    assert_int_equal(
        check(NULL, first, second,
              "  Order       lines.sku string 16 -> string 32\n"
              "  Order       + note string 64\n"
              "  Order       + index by_stage                   412,000 rows\n"
              "  Order       rows move                          412,000 rows, in the background\n"
              "  Order       184 -> 328 bytes per row           296 in the state, 32 in indexes\n"
              "  Customer    + unique index by_email            412,001 rows, refused if two rows "
              "have the same values\n"
              "  Customer    56 -> 96 bytes per row             56 in the state, 40 in indexes\n"
              "  Product     was Item\n"
              "  Product     sku string 16 -> string 32\n"
              "  Product     stock uint32 -> uint64\n"
              "  Product     rows move                          412,002 rows, in the background\n"
              "  Product     32 -> 56 bytes per row             56 in the state, 0 in indexes\n"
              "  state       100.6 MiB -> 160.3 MiB of 1.0 GiB\n"
              "! Line        sku string 16 -> string 32         generated C clients cannot decode "
              "longer ones\n"
              "  Shop.Cancel + method\n"
              "  clients     those that use what is marked get errors\n"),
        SCHEMA_BREAKS_CLIENTS);
    schema_close(first);
    schema_close(second);
}

static void clients_break(void **state) {
    (void)state;
    struct schema *second = open_set(1), *third = open_set(2);
    assert_int_equal(
        check(NULL, second, third,
              "  Order      max_rows 1000\n"
              "! Order      customer uint64 -> uint32          calls in flight and protobuf "
              "clients get wrong values: add a field with a new name and number; calls stop at a "
              "row whose value does not fit [--allow stored-values]\n"
              "  Order      lines.sku string 32 -> string 16   calls stop at a row whose value "
              "does not fit\n"
              "! Order      note -> remark                     JSON has the name\n"
              "! Order      - comment                          requests with it are refused; "
              "hidden until it is pruned\n"
              "  Order      - index by_customer\n"
              "  Order      - index by_stage\n"
              "! Stage      STAGE_OPEN -> STAGE_PLACED         JSON has the name; rows read as the "
              "new name [--allow stored-values]\n"
              "! Stage      - STAGE_PAID                       requests with it are refused; rows "
              "keep the number 2, which has no name any more [--allow stored-values]\n"
              "  Order      328 -> 296 bytes per row           296 in the state, 0 in indexes\n"
              "  Customer   - table                            hidden until it is pruned\n"
              "  Customer   96 -> 56 bytes per row             56 in the state, 0 in indexes\n"
              "  state      160.3 MiB -> 160.3 MiB of 1.0 GiB\n"
              "! Line       sku string 32 -> string 16         longer ones are refused\n"
              "! Shop.Find  writes                             calls by GET are refused\n"
              "! Shop.Join  - method                           calls of it are refused\n"
              "  clients    those that use what is marked get errors\n"),
        SCHEMA_BREAKS_CLIENTS | SCHEMA_NEEDS_STORED_VALUES);
    schema_close(second);
    schema_close(third);
}

static void a_used_number_is_refused(void **state) {
    (void)state;
    struct schema *first = open_set(0), *third = open_set(2), *reused = open_set(3);
    struct schema *stored = follow(follow(NULL, first, false), third, false);
    assert_int_equal(check(stored, third, reused,
                           "! tables     Order.priority is a uint64, and its number 5 was a "
                           "string: give it a number that was not used [refused]\n"
                           "  clients    notice nothing: this version cannot become active\n"),
                     SCHEMA_REFUSED);
    stored = follow(stored, third, true);
    assert_int_equal(
        check(stored, third, reused,
              "  Order      + priority uint64\n"
              "  Order      rows move                          412,000 rows, in the background\n"
              "  Order      200 -> 208 bytes per row           208 in the state, 0 in indexes\n"
              "  state      100.6 MiB -> 103.7 MiB of 1.0 GiB\n"
              "  clients    old ones keep working\n"),
        0);
    schema_close(stored);
    schema_close(first);
    schema_close(third);
    schema_close(reused);
}

static void durable_methods(void **state) {
    struct schema *prompt = open_set(4), *waiting = open_set(5);
    (void)state;
    assert_int_equal(
        check(NULL, prompt, waiting,
              "  state        0.0 KiB -> 0.0 KiB of 1.0 GiB\n"
              "  Shop.Place   + durable\n"
              "! Shop.Release + internal                     calls from outside are refused\n"
              "  Shop.Clean   now every \"@hourly\"\n"
              "  Shop.Refund  + internal method\n"
              "  Payments.Pay + outside call                 gateways must know where it is\n"
              "  clients      those that use what is marked get errors\n"),
        SCHEMA_BREAKS_CLIENTS);
    assert_int_equal(check(NULL, waiting, prompt,
                           "  state        0.0 KiB -> 0.0 KiB of 1.0 GiB\n"
                           "  Shop.Place   - durable                      waiting calls continue "
                           "in their version\n"
                           "  Shop.Release - internal\n"
                           "  Shop.Refund  - method\n"
                           "  Shop.Clean   now every \"0 3 * * *\"\n"
                           "  Payments.Pay - outside call\n"
                           "  clients      old ones keep working\n"),
                     0);
    schema_close(prompt);
    schema_close(waiting);
}

int main(int argument_count, char **arguments) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(first_version),   cmocka_unit_test(additions_need_no_flag),
        cmocka_unit_test(clients_break),   cmocka_unit_test(a_used_number_is_refused),
        cmocka_unit_test(durable_methods),
    };
    if (argument_count != 7)
        return 2;
    sets = (const char *const *)arguments + 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
