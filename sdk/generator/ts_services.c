/* Services: the clients in index.ts, the author's functions in main.ts, and the clients in testing.ts. */
#include <stdlib.h>
#include <string.h>

#include "schema/route_actions.h"
#include "sdk/generator/ts.h"

struct methods {
    const struct schema_method *list;
    uint32_t count;
    bool external;
};

static struct methods methods_of(const struct ts *ts, bool external) {
    const struct schema *schema = ts->schema;
    return external ? (struct methods){schema->outside, schema->outside_count, true}
                    : (struct methods){schema->methods, schema->method_count, false};
}

/* The methods of a service are consecutive. */
static bool is_first(struct methods methods, uint32_t i) {
    return i == 0 || strcmp(methods.list[i - 1].service, methods.list[i].service) != 0;
}

static bool is_last(struct methods methods, uint32_t i) {
    return i + 1 == methods.count || is_first(methods, i + 1);
}

static const char *both_types(struct ts *ts, const struct schema_method *method) {
    return ts_format(ts, "%s, %s", ts_message_type(ts, method->request),
                     ts_message_type(ts, method->response));
}

/* ---- index.ts ---- */

static void write_client(struct ts *ts, struct methods methods, uint32_t i) {
    const struct schema_method *method = &methods.list[i];
    const char *request = ts_message_type(ts, method->request);
    if (schema_is_route_action(method))
        return;
    ts_write_comment(ts, "  ", ts_method_subject(ts, method), NULL);
    ts_print(ts, "  %s: $createClient($layout, %u, %s) as $.%sCallable<%s>",
             ts_camel(ts, method->name, false), i, methods.external ? "true" : "false",
             !methods.external && method->durable ? "Durable" : "", both_types(ts, method));
    if (!methods.external && !method->reads)
        ts_print(ts, " & $.Startable<%s>", request);
    if (methods.external || (!method->reads && !method->durable))
        ts_print(ts, " & $.Compensation<%s> & $.Cleanup<%s> & $.Attachable<%s>", request, request,
                 request);
    if (!methods.external && method->durable)
        ts_print(ts, " & $.Checkpoint<%s>", both_types(ts, method));
    else
        ts_print(ts, " & $.Inherited<%s>", ts_message_type(ts, method->response));
    ts_print(ts, ",\n");
}

static void write_clients(struct ts *ts, struct methods methods) {
    struct ts_scope scope = {0};
    for (uint32_t i = 0; i < methods.count; i++) {
        const struct schema_method *method = &methods.list[i];
        if (is_first(methods, i)) {
            scope.count = 0;
            ts_print(ts, "\n");
            ts_write_comment(ts, "", method->service, NULL);
            ts_print(ts, "export const %s = {\n", ts_name_of(ts, method->service));
        }
        if (methods.external) /* a collision of own methods was reported for their functions */
            ts_take(ts, &scope, ts_camel(ts, method->name, false), ts_method_subject(ts, method));
        write_client(ts, methods, i);
        if (is_last(methods, i))
            ts_print(ts, "} as const;\n");
    }
    free(scope.names);
}

void ts_write_clients(struct ts *ts) {
    write_clients(ts, methods_of(ts, false));
    write_clients(ts, methods_of(ts, true));
}

/* ---- main.ts ---- */

/* The builder finds a method by the text "$app.NAME " in the line of an error. */
void ts_write_handlers(struct ts *ts) {
    ts_print(ts, "\n$methods.serve($layout, [\n");
    for (uint32_t i = 0; i < ts->schema->method_count; i++) {
        const struct schema_method *method = &ts->schema->methods[i];
        const char *name = ts_handler_name(ts, method);
        bool is_void = method->response->field_count == 0;
        ts_print(ts, "  [\"%s\", $app.%s satisfies $methods.%s%sHandler<%s>],\n", name, name,
                 method->durable ? "Durable" : "", is_void ? "Void" : "",
                 is_void ? ts_message_type(ts, method->request) : both_types(ts, method));
    }
    ts_print(ts, "]);\n");
}

/* ---- actions.ts ---- */

void ts_write_app_client(struct ts *ts) {
    struct methods methods = methods_of(ts, false);
    ts_print(ts, "\ntype $App = {\n");
    for (uint32_t i = 0; i < methods.count; i++) {
        const struct schema_method *method = &methods.list[i];
        if (is_first(methods, i))
            ts_print(ts, "  readonly %s: {\n", ts_name_of(ts, method->service));
        if (!method->internal) {
            ts_write_comment(ts, "    ", ts_method_subject(ts, method), NULL);
            ts_print(ts, "    readonly %s: $.AppMethod<%s>;\n", ts_camel(ts, method->name, false),
                     both_types(ts, method));
        }
        if (is_last(methods, i))
            ts_print(ts, "  };\n");
    }
    ts_print(ts, "};\n");
}

/* ---- testing.ts ---- */

static void write_test_clients(struct ts *ts, struct methods methods) {
    for (uint32_t i = 0; i < methods.count; i++) {
        const struct schema_method *method = &methods.list[i];
        if (is_first(methods, i)) {
            ts_write_comment(ts, "  ", method->service, NULL);
            ts_print(ts, "  readonly %s: {\n", ts_name_of(ts, method->service));
        }
        ts_write_comment(ts, "    ", ts_method_subject(ts, method), NULL);
        ts_print(ts, "    readonly %s: $.%s<%s>;\n", ts_camel(ts, method->name, false),
                 schema_is_route_action(method) ? "Callable"
                 : methods.external             ? "Mock"
                                                : "TestMethod",
                 both_types(ts, method));
        if (is_last(methods, i))
            ts_print(ts, "  };\n");
    }
}

void ts_write_test_clients(struct ts *ts) {
    ts_print(ts, "\ninterface $Application {\n  readonly sandbox: $.Sandbox<{\n");
    for (uint32_t i = 0; i < ts->schema->table_count; i++) {
        const struct schema_table *table = &ts->schema->tables[i];
        ts_print(ts, "    %s: %s;\n", ts_table_name(ts, table),
                 ts_name_of(ts, table->message->name));
    }
    ts_print(ts, "%s  }>;\n", ts->schema->table_count > 0 ? "" : "    [table: string]: never;\n");
    write_test_clients(ts, methods_of(ts, false));
    write_test_clients(ts, methods_of(ts, true));
    ts_print(ts, "}\n");
}
