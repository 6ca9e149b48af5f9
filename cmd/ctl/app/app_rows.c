/* app rows: prints an application's tables from a node's snapshot. */
#include <string.h>

#include "ctl/ctl_app.h"
#include "ctl/ctl_rows.h"
#include "ctl/ctl_state.h"
#include "ctl/ctl_terminal.h"

struct selection {
    const char *application, *table; /* NULL: all */
};

/* Prints "counter/Number {...}". */
static void print_row(void *user, const struct ctl_row *row) {
    (void)user;
    printf("%s/%s ", row->table->application, row->table->name);
    if (!row->is_json) {
        ctl_terminal_inline(row->key);
        putchar(' ');
    }
    puts(row->value);
}

static int print_tables(struct runtime *runtime, void *context) {
    const struct selection *selection = context;
    struct stored_table tables[STORED_TABLES_MAX];
    const uint32_t table_count = stored_tables(runtime, tables);
    uint64_t row_count = 0;
    for (const struct stored_table *table = tables; table < tables + table_count; table++) {
        if ((selection->application && strcmp(selection->application, table->application) != 0) ||
            (selection->table && strcmp(selection->table, table->name) != 0))
            continue;
        ctl_rows_visit_table(table, print_row, NULL);
        row_count += stored_row_count(table);
    }
    if (row_count == 0)
        fprintf(stderr, "maroonctl: there are no such rows\n");
    return row_count > 0 ? 0 : 1;
}

int app_rows(const struct ctl_options *options, const char *name, const char *table) {
    return ctl_state_from_node(options, print_tables, &(struct selection){name, table});
}
