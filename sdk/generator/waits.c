/* Functions of durable calls: what methods begin, wait for, ask and have undone. Those of a method or
 * table that older headers did not have give way where a name is taken. */
#include "sdk/generator/plugin.h"

#include <string.h>

#include "schema/app_config.h"

#define CHILD_NAME_MAX_BYTES 390 /* with a suffix, plugin_take would refuse a longer name */

struct called {
    char name[PLUGIN_NAME_BYTES - 16]; /* payments_pay */
    char by[PLUGIN_NAME_BYTES];
    char request[PLUGIN_NAME_BYTES], response[PLUGIN_NAME_BYTES];
};

static void describe(struct plugin_text *text, const struct schema_method *method,
                     struct called *ret_called) {
    char name[PLUGIN_NAME_BYTES];
    schema_method_name(method, name);
    snprintf(ret_called->name, sizeof ret_called->name, "%.490s", name);
    snprintf(ret_called->by, sizeof ret_called->by, "%.250s.%.250s", method->service, method->name);
    plugin_type_name(text->schema, method->request->name, ret_called->request);
    plugin_type_name(text->schema, method->response->name, ret_called->response);
}

bool plugin_waits(const struct schema *schema) {
    for (uint32_t i = 0; i < schema->method_count; i++)
        if (schema->methods[i].durable)
            return true;
    return false;
}

/* The first statement of a function that waits. */
static const char *note_wait(const struct plugin_text *text) {
    return text->schema->semantics >= 2 ? "mrn_note_wait(task);" : "(void)task;";
}

/* Begins `static inline TYPE NAME_word(`. False: the name is something else's. */
static bool begin(struct plugin_text *text, const char *type, const char *name, const char *word,
                  const char *by) {
    char full[PLUGIN_NAME_BYTES];
    snprintf(full, sizeof full, "%.490s%s", name, word);
    if (plugin_is_taken(&text->functions, full)) {
        if (!text->report->failed) /* otherwise it follows from a reported collision */
            plugin_diagnose(text->report, PLUGIN_WARNING, plugin_subject(by),
                            "%s gets no function `%s`, because a method or an index has that name; "
                            "rename one of them if you need it",
                            by, full);
        return false;
    }
    plugin_take(&text->functions, full, by);
    fprintf(text->out, "static inline %s%s(", type, full);
    return true;
}

/* `prefix` precedes the method's position. */
static void write_cleanup(struct plugin_text *text, const struct called *called, const char *prefix,
                          uint32_t place) {
    if (text->schema->semantics >= 2 && begin(text, "void ", called->name, "_on_end", called->by))
        fprintf(text->out,
                "struct mrn_task *task, const struct %s *request) {\n"
                "    (void)task;\n    mrn_task_on_end(%s%u, request);\n}\n",
                called->request, prefix, place);
}

/* ---- methods of the application ---- */

static void write_own(struct plugin_text *text, uint32_t place) {
    const struct schema_method *method = &text->schema->methods[place];
    FILE *out = text->out;
    struct called called;
    if (method->reads)
        return;
    describe(text, method, &called);
    const char *type = "uint64_t ";
    if (method->queue != NULL) {
        fputs("/* These two return 0 if the queue is full. */\n", out);
        type = "__attribute__((warn_unused_result)) uint64_t ";
    }
    if (begin(text, type, called.name, "_begin", called.by))
        fprintf(out, "const struct %s *request) {\n    return mrn_task_begin(%u, request, 0);\n}\n",
                called.request, place);
    if (begin(text, type, called.name, "_later", called.by))
        fprintf(out,
                "uint64_t delay_us, const struct %s *request) {\n"
                "    return mrn_task_begin(%u, request, MRN_SPAN_US(delay_us));\n}\n",
                called.request, place);
    if (plugin_waits(text->schema) && !method->durable &&
        begin(text, "void ", called.name, "_on_failure", called.by))
        fprintf(out,
                "struct mrn_task *task, const struct %s *request) {\n"
                "    (void)task;\n    mrn_task_on_failure(%u, request);\n}\n",
                called.request, place);
    if (plugin_waits(text->schema) && !method->durable)
        write_cleanup(text, &called, "", place);
    fputc('\n', out);
}

/* ---- rows ---- */

static void write_table(struct plugin_text *text, uint32_t place) {
    const struct schema_table *table = &text->schema->tables[place];
    FILE *out = text->out;
    char name[PLUGIN_NAME_BYTES], by[PLUGIN_NAME_BYTES];
    plugin_type_name(text->schema, table->message->name, name);
    snprintf(by, sizeof by, "table %.400s", table->message->name);
    const bool is_strict = text->schema->is_strict;
    if (begin(text, "bool ", name, "_wait", by))
        fprintf(out,
                "struct mrn_task *task, struct %s *row, uint64_t limit_us) {\n"
                "    %s\n"
                "    uint32_t place = mrn_task_watch(%u, row);\n"
                "    place = mrn_task_wait(MRN_SPAN_US(limit_us), MRN_WAIT_FOR(place));\n"
                "    %s(%u, row, %s);\n"
                "    return place != MRN_WAIT_OVER;\n}\n",
                name, note_wait(text), place, is_strict ? "mrn_row_reload" : "mrn_row_get", place,
                is_strict ? "row->mrn_change != 0" : "row");
    if (begin(text, "uint32_t ", name, "_watch", by))
        fprintf(out,
                "struct mrn_task *task, const struct %s *row) {\n"
                "    %s\n    return mrn_task_watch(%u, row);\n}\n",
                name, text->schema->semantics >= 2 ? "mrn_note_watch(task);" : "(void)task;",
                place);
    fputc('\n', out);
}

/* ---- services outside ---- */

static void write_outside(struct plugin_text *text, uint32_t place) {
    FILE *out = text->out;
    struct called called;
    describe(text, &text->schema->outside[place], &called);
    static const char *const WORDS[] = {"", "_ask", "_answer", "_on_failure"};
    for (size_t i = 0; i < sizeof WORDS / sizeof WORDS[0]; i++) {
        char full[PLUGIN_NAME_BYTES];
        snprintf(full, sizeof full, "%s%s", called.name, WORDS[i]);
        plugin_take(&text->functions, full, called.by);
    }
    fprintf(out,
            "static inline uint32_t %s_ask(struct mrn_task *task, const struct %s *request) {\n"
            "    (void)task;\n    return mrn_task_ask(%u, request);\n}\n",
            called.name, called.request, place);
    fprintf(
        out,
        "static inline enum mrn_code %s_answer(struct mrn_task *task, uint32_t place, struct %s "
        "*ret_response) {\n    %s\n"
        "    mrn_task_wait(UINT64_MAX, MRN_WAIT_FOR(place));\n"
        "    return (enum mrn_code)mrn_task_answer(place, ret_response);\n}\n",
        called.name, called.response, note_wait(text));
    fprintf(
        out,
        "static inline enum mrn_code %s(struct mrn_task *task, const struct %s *request, struct "
        "%s *ret_response) {\n"
        "    return %s_answer(task, %s_ask(task, request), ret_response);\n}\n",
        called.name, called.request, called.response, called.name, called.name);
    fprintf(out,
            "static inline void %s_on_failure(struct mrn_task *task, const struct %s *request) {\n"
            "    (void)task;\n    mrn_task_on_failure(MRN_OUTSIDE + %u, request);\n}\n",
            called.name, called.request, place);
    write_cleanup(text, &called, "MRN_OUTSIDE + ", place);
    fputc('\n', out);
}

/* ---- child calls ---- */

/* Like `begin`, without a warning: most applications that have such a name do not use child calls. */
static bool begin_child(struct plugin_text *text, const char *type, const struct called *called,
                        const char *word) {
    char full[PLUGIN_NAME_BYTES];
    snprintf(full, sizeof full, "%.490s%s", called->name, word);
    if (strlen(called->name) < CHILD_NAME_MAX_BYTES &&
        !plugin_is_reserved(full, text->functions.scope) &&
        !plugin_is_taken(&text->functions, full))
        return begin(text, type, called->name, word, called->by);
    fprintf(text->out, "/* %s is left out, because the name is not available. */\n", full);
    return false;
}

static void write_child(struct plugin_text *text, uint32_t place) {
    FILE *out = text->out;
    struct called called;
    describe(text, &text->schema->methods[place], &called);
    if (begin_child(text, "uint32_t ", &called, "_ask"))
        fprintf(out,
                "struct mrn_task *task, const struct %s *request) {\n"
                "    (void)task;\n    return mrn_task_call(%u, request);\n}\n",
                called.request, place);
    if (begin_child(text, "enum mrn_code ", &called, "_answer"))
        fprintf(out,
                "struct mrn_task *task, uint32_t place, struct %s *ret_response) {\n"
                "    %s\n    mrn_task_wait(UINT64_MAX, MRN_WAIT_FOR(place));\n"
                "    return (enum mrn_code)mrn_task_answer(place, ret_response);\n}\n",
                called.response, note_wait(text));
    if (begin_child(text, "enum mrn_code ", &called, "_call"))
        fprintf(out,
                "struct mrn_task *task, const struct %s *request, struct %s *ret_response) {\n"
                "    %s\n    uint32_t place = mrn_task_call(%u, request);\n"
                "    mrn_task_wait(UINT64_MAX, MRN_WAIT_FOR(place));\n"
                "    return (enum mrn_code)mrn_task_answer(place, ret_response);\n}\n",
                called.request, called.response, note_wait(text), place);
    fputc('\n', out);
}

static void write_children(struct plugin_text *text) {
    fputs("/* ---- child calls: _call starts one and waits for its result. _ask and _answer do the "
          "same in two steps,\n * so that several run at once ---- */\n\n",
          text->out);
    for (uint32_t i = 0; i < text->schema->method_count; i++)
        write_child(text, i);
}

/* ---- checkpoints ---- */

/* `prefix` precedes the method's position. */
static void write_inherited(struct plugin_text *text, const struct schema_method *method,
                            const char *prefix, uint32_t place) {
    struct called called;
    describe(text, method, &called);
    if (begin_child(text, "uint32_t ", &called, "_inherited"))
        fprintf(text->out,
                "struct mrn_task *task, uint32_t *ret_places, uint32_t room) {\n"
                "    (void)task;\n    return mrn_task_list_inherited(%s%u, ret_places, room);\n}\n",
                prefix, place);
    if (*prefix == '\0' && method->durable &&
        begin_child(text, "enum mrn_code ", &called, "_continue_with"))
        fprintf(text->out,
                "struct mrn_task *task, const struct %s *request) {\n"
                "    (void)task;\n    mrn_task_continue(%u, request);\n}\n",
                called.request, place);
}

static void write_checkpoints(struct plugin_text *text) {
    const struct schema *schema = text->schema;
    fputs(
        "/* ---- checkpoints: _continue_with commits the step, and starts that method in the "
        "active "
        "version. It does\n * not return. _inherited lists the places of the calls that were open "
        "then, for _answer ---- */\n\n",
        text->out);
    for (uint32_t i = 0; i < schema->method_count; i++)
        write_inherited(text, &schema->methods[i], "", i);
    for (uint32_t i = 0; i < schema->outside_count; i++)
        write_inherited(text, &schema->outside[i], "MRN_OUTSIDE + ", i);
    fputc('\n', text->out);
}

/* ---- attached compensations ---- */

static void write_attachable(struct plugin_text *text, const struct schema_method *method) {
    struct called called;
    describe(text, method, &called);
    fprintf(text->out, "typedef struct %s mrn_attachable_%s;\n", called.response, called.name);
}

static void write_attachables(struct plugin_text *text) {
    const struct schema *schema = text->schema;
    fputs("/* ---- for mrn_on_failure_of: the responses of all calls but durable children ---- "
          "*/\n\n",
          text->out);
    for (uint32_t i = 0; i < schema->method_count; i++)
        if (!schema->methods[i].durable)
            write_attachable(text, &schema->methods[i]);
    for (uint32_t i = 0; i < schema->outside_count; i++)
        write_attachable(text, &schema->outside[i]);
    fputc('\n', text->out);
}

/* ---- all of it ---- */

void plugin_write_waits(struct plugin_text *text) {
    const struct schema *schema = text->schema;
    FILE *out = text->out;
    fputs(
        "\n/* ---- calls that methods begin: at once when this one is done, or so much later. Each "
        "returns the\n * call's number. _on_failure: called when the durable call that says so "
        "fails, newest first ---- */\n\n",
        out);
    for (uint32_t i = 0; i < schema->method_count; i++)
        write_own(text, i);
    if (schema->semantics >= 2)
        fputs("/* An error of the method, and not a bug that pauses its call. */\n"
              "#define mrn_stop(code, message) mrn_call_stop((uint32_t)(code) | MRN_DELIBERATE, "
              "message)\n\n",
              out);
    if (!plugin_waits(schema))
        return;
    if (schema->table_count > 0)
        fputs("/* ---- _wait: until the row is not as in this copy any more, which is then as it "
              "is now; false: the\n * time is over. _watch: mrn_wait_any waits for it, and returns "
              "this place ---- */\n\n",
              out);
    for (uint32_t i = 0; i < schema->table_count; i++)
        if (&schema->tables[i] != schema_config(schema))
            write_table(text, i);
    if (schema->outside_count > 0)
        fputs(
            "/* ---- services outside: asks, and waits for the answer. _ask and _answer: the same "
            "in two steps,\n * so that several are made at once; mrn_wait_any tells which answer "
            "comes first ---- */\n\n",
            out);
    for (uint32_t i = 0; i < schema->outside_count; i++)
        write_outside(text, i);
    write_children(text);
    if (schema->semantics < 2)
        return;
    write_checkpoints(text);
    write_attachables(text);
}
