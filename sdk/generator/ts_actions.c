/* actions.ts, which the author's actions import, and worker.ts, which lists them. */
#include <string.h>

#include "schema/route_actions.h"
#include "sdk/generator/ts.h"

/* A type of the schema keeps its name. */
static const char *context_name(struct ts *ts, bool is_route) {
    const char *name = is_route ? "RouteContext" : "Context";
    for (size_t i = 0; i < ts->module.count; i++)
        if (strcmp(ts->module.names[i].name, name) == 0)
            return ts_format(ts, "%s_", name);
    return name;
}

/* The reference gives actions the globals of Node.js, without a tsconfig.json of their own. */
void ts_write_action_types(struct ts *ts) {
    ts_print(ts, "/// <reference types=\"node\" />\n"
                 "import type * as $ from \"./maroon/context\";\n");
    ts_write_type_imports(ts);
    ts_print(ts, "export * from \"./maroon/actions\";\n");
    ts_write_app_client(ts);
    ts_print(ts,
             "\n/** The second parameter of an action: `key`, `signal` and `app`. */\n"
             "export type %s = $.ContextOf<$App>;\n"
             "/** A route action also gets `caller`. */\n"
             "export type %s = $.RouteContextOf<$App>;\n",
             context_name(ts, false), context_name(ts, true));
}

/* The builder finds an action by the text "$app.NAME " in the line of an error. */
void ts_write_worker(struct ts *ts) {
    const struct schema *schema = ts->schema;
    ts_print(ts, "import * as $app from \"../src/actions\";\n"
                 "import \"./actions\";\n"
                 "import type * as $context from \"./actions\";\n"
                 "import { layout as $layout } from \"./layout\";\n"
                 "import type * as $ from \"./maroon/common\";\n"
                 "import type * as $attempts from \"./maroon/attempts\";\n");
    ts_write_type_imports(ts);
    ts_print(ts, "\nconst $actions: $attempts.Action[] = [\n");
    for (uint32_t i = 0; i < schema->outside_count; i++) {
        const struct schema_method *method = &schema->outside[i];
        if (!method->action)
            continue;
        ts_print(ts,
                 "  { name: \"%s/%s\", method: $layout.externals[%u]!, idempotency: \"%s\", "
                 "run: $app.%s satisfies $attempts.Handler<%s, %s, $context.%s> },\n",
                 method->service, method->name, i,
                 method->reads        ? "NO_SIDE_EFFECTS"
                 : method->idempotent ? "IDEMPOTENT"
                                      : "NONE",
                 ts_handler_name(ts, method), ts_message_type(ts, method->request),
                 method->response->field_count == 0
                     ? "unknown"
                     : ts_format(ts, "$.Init<%s>", ts_message_type(ts, method->response)),
                 context_name(ts, schema_is_route_action(method)));
    }
    ts_print(ts, "];\n\nconst $paths = [\n");
    for (uint32_t i = 0; i < schema->method_count; i++)
        if (schema->methods[i].internal)
            ts_print(ts, "  undefined,\n");
        else
            ts_print(ts, "  \"%s/%s\",\n", schema->methods[i].service, schema->methods[i].name);
    ts_print(ts,
             "];\n\nexport default { version: %u, layout: $layout, actions: $actions, paths: "
             "$paths } satisfies "
             "$attempts.Project;\n",
             schema->version);
}
