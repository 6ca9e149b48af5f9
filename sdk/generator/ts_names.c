/* What the declarations of a schema are called in TypeScript. */
#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "schema/app_config.h"
#include "schema/places.h"
#include "sdk/generator/ts.h"

static const char RESERVED[] =
    "arguments await break case catch class const continue debugger default delete do else enum "
    "eval export extends false finally for function globalThis if implements import in instanceof "
    "interface let new null package private protected public return static super switch this throw "
    "true try typeof undefined var void while with yield";
static const char RESERVED_TYPES[] =
    "any as bigint boolean infer keyof never number object readonly "
    "string symbol type unique unknown";
/* Members of the test library's object beside the services, and what testing.ts exports. */
static const char RESERVED_SERVICES[] = "sandbox then";
static const char TEST_EXPORTS[] = "start";

const char *ts_format(struct ts *ts, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    size_t room_bytes = (size_t)vsnprintf(NULL, 0, format, arguments) + 1;
    va_end(arguments);
    char *text = plugin_must(places_keep(&ts->strings, room_bytes, 1));
    va_start(arguments, format);
    vsnprintf(text, room_bytes, format, arguments);
    va_end(arguments);
    return text;
}

bool ts_is_among(const char *word, const char *list) {
    size_t length = strlen(word);
    for (const char *at = list; length > 0 && (at = strstr(at, word)) != NULL; at++)
        if ((at == list || at[-1] == ' ') && (at[length] == ' ' || at[length] == '\0'))
            return true;
    return false;
}

/* ---- spelling ---- */

static const char *join_words(struct ts *ts, const char *name, bool capital) {
    char *joined = plugin_must(places_keep(&ts->strings, strlen(name) + 1, 1)), *to = joined;
    for (; *name != '\0'; name++) {
        if (*name != '_')
            *to++ = capital ? (char)toupper((unsigned char)*name) : *name;
        capital = *name == '_';
    }
    return isalpha((unsigned char)*joined) ? joined : ts_format(ts, "_%s", joined);
}

const char *ts_camel(struct ts *ts, const char *name, bool capital) {
    char snake[SCHEMA_NAME_BYTES];
    schema_snake(name, snake);
    return join_words(ts, snake, capital);
}

const char *ts_field_name(struct ts *ts, const struct schema_field *field) {
    return join_words(ts, field->name, false);
}

const char *ts_identifier(struct ts *ts, const char *name) {
    return ts_is_among(name, RESERVED) ? ts_format(ts, "%s_", name) : name;
}

static bool ends_with(const char *text, const char *ending) {
    size_t length = strlen(text), ending_length = strlen(ending);
    return length >= ending_length && strcmp(text + length - ending_length, ending) == 0;
}

static const char *plural(struct ts *ts, const char *name) {
    static const char *const SIBILANTS[] = {"ss", "us", "x", "z", "ch", "sh"};
    int length = (int)strlen(name);
    for (size_t i = 0; i < sizeof SIBILANTS / sizeof SIBILANTS[0]; i++)
        if (ends_with(name, SIBILANTS[i]))
            return ts_format(ts, "%ses", name);
    if (length > 1 && ends_with(name, "y") && strchr("aeiou", name[length - 2]) == NULL)
        return ts_format(ts, "%.*sies", length - 1, name);
    return ends_with(name, "s") ? name : ts_format(ts, "%ss", name);
}

/* ---- scopes ---- */

static const char *subject_of(const struct ts_scope *scope, const char *name) {
    for (size_t i = 0; i < scope->count; i++)
        if (strcmp(scope->names[i].name, name) == 0)
            return scope->names[i].subject;
    return NULL;
}

static const char *name_in(const struct ts_scope *scope, const char *subject) {
    for (size_t i = 0; i < scope->count; i++)
        if (strcmp(scope->names[i].subject, subject) == 0)
            return scope->names[i].name;
    return NULL;
}

void ts_take(struct ts *ts, struct ts_scope *scope, const char *name, const char *subject) {
    const char *other = subject_of(scope, name);
    if (other != NULL)
        plugin_diagnose(ts->report, PLUGIN_ERROR, plugin_subject(subject),
                        "%s and %s would both be `%s` in TypeScript; rename one", other, subject,
                        name);
    scope->names = plugin_must(realloc(scope->names, (scope->count + 1) * sizeof scope->names[0]));
    scope->names[scope->count++] = (struct ts_name){name, subject};
}

const char *ts_name_of(const struct ts *ts, const char *full_name) {
    const char *name = name_in(&ts->module, full_name);
    return name != NULL ? name : "unknown"; /* only after an error in the schema */
}

static const char *table_subject(struct ts *ts, const struct schema_table *table) {
    return ts_format(ts, "table %s", table->message->name);
}

const char *ts_table_name(struct ts *ts, const struct schema_table *table) {
    return ts_name_of(ts, table_subject(ts, table));
}

const char *ts_method_subject(struct ts *ts, const struct schema_method *method) {
    return ts_format(ts, "%s.%s", method->service, method->name);
}

const char *ts_handler_name(struct ts *ts, const struct schema_method *method) {
    return name_in(method->action ? &ts->actions : &ts->handlers, ts_method_subject(ts, method));
}

const char *ts_global(struct ts *ts, const char *name) {
    return subject_of(&ts->module, name) != NULL ? ts_format(ts, "globalThis.%s", name) : name;
}

/* ---- choosing ---- */

static const char *with_underscores(struct ts *ts, const char *name) {
    char *copy = (char *)(uintptr_t)ts_format(ts, "%s", name);
    for (char *dot = copy; (dot = strchr(dot, '.')) != NULL;)
        *dot = '_';
    return copy;
}

static const char *package_of(const struct ts *ts, const char *full_name) {
    const char *package = plugin_file_of(ts->report, full_name)->package;
    return package != NULL ? package : "";
}

static bool is_own(const struct ts *ts, const char *full_name) {
    return strcmp(package_of(ts, full_name), ts->schema->package) == 0;
}

/* shop.v1.Order.Line is Order_Line. Another package's type keeps its package if the name is taken. */
static void name_type(struct ts *ts, const char *full_name) {
    size_t package_bytes = strlen(package_of(ts, full_name));
    const char *name = with_underscores(ts, full_name + package_bytes + (package_bytes > 0));
    if (ts_is_among(name, RESERVED) || ts_is_among(name, RESERVED_TYPES) ||
        ts_is_among(name, TEST_EXPORTS))
        name = ts_format(ts, "%s_", name);
    if (subject_of(&ts->module, name) != NULL && !is_own(ts, full_name))
        name = with_underscores(ts, full_name);
    ts_take(ts, &ts->module, name, full_name);
}

static void name_types(struct ts *ts, bool own) {
    const struct schema *schema = ts->schema;
    for (uint32_t i = 0; i < schema->enum_count; i++)
        if (is_own(ts, schema->enums[i]->name) == own)
            name_type(ts, schema->enums[i]->name);
    for (uint32_t i = 0; i < schema->message_count; i++)
        if (ts_has_interface(schema->messages[i]) && is_own(ts, schema->messages[i]->name) == own)
            name_type(ts, schema->messages[i]->name);
}

static void name_services(struct ts *ts, const struct schema_method *methods, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        const char *service = methods[i].service, *name = ts_camel(ts, plugin_last(service), false);
        if (name_in(&ts->module, service) != NULL)
            continue;
        if (ts_is_among(name, RESERVED) || ts_is_among(name, RESERVED_SERVICES))
            name = ts_format(ts, "%sService", name);
        if (subject_of(&ts->module, name) != NULL && !is_own(ts, service))
            name = ts_camel(ts, service, false);
        ts_take(ts, &ts->module, name, service);
    }
}

static void name_table(struct ts *ts, const struct schema_table *table) {
    const char *name = plural(ts, ts_camel(ts, ts_name_of(ts, table->message->name), false));
    if (table == schema_config(ts->schema))
        name = "config";
    else if (ts_is_among(name, RESERVED) || subject_of(&ts->module, name) != NULL)
        name = ts_format(ts, "%sTable", name);
    ts_take(ts, &ts->module, name, table_subject(ts, table));
}

/* The author's file imports the tables and clients, so a function cannot have one of their names. */
static void name_handlers(struct ts *ts) {
    const struct schema *schema = ts->schema;
    const char **names =
        plugin_must(places_keep(&ts->strings, schema->method_count, sizeof(char *)));
    for (uint32_t i = 0; i < schema->method_count; i++)
        names[i] = ts_camel(ts, schema->methods[i].name, false);
    for (uint32_t i = 0; i < schema->method_count; i++) {
        const struct schema_method *method = &schema->methods[i];
        bool qualified =
            ts_is_among(names[i], RESERVED) || subject_of(&ts->module, names[i]) != NULL;
        for (uint32_t other = 0; other < schema->method_count; other++)
            qualified |= strcmp(names[other], names[i]) == 0 &&
                         strcmp(schema->methods[other].service, method->service) != 0;
        const char *name = qualified ? ts_format(ts, "%s%s", ts_name_of(ts, method->service),
                                                 ts_camel(ts, method->name, true))
                                     : names[i];
        ts_take(ts, &ts->handlers, name, ts_method_subject(ts, method));
    }
}

static void name_actions(struct ts *ts) {
    const struct schema_method *methods = ts->schema->outside,
                               *end = methods + ts->schema->outside_count;
    for (const struct schema_method *method = methods; method < end; method++) {
        if (!method->action)
            continue;
        const char *name = ts_camel(ts, method->name, false);
        bool qualified = ts_is_among(name, RESERVED) || strcmp(name, "then") == 0;
        for (const struct schema_method *other = methods; other < end; other++)
            qualified |= other->action && strcmp(other->service, method->service) != 0 &&
                         strcmp(ts_camel(ts, other->name, false), name) == 0;
        if (qualified)
            name = ts_format(ts, "%s%s", ts_name_of(ts, method->service),
                             ts_camel(ts, method->name, true));
        ts_take(ts, &ts->actions, name, ts_method_subject(ts, method));
    }
}

void ts_choose_names(struct ts *ts) {
    const struct schema *schema = ts->schema;
    name_types(ts, true);
    name_types(ts, false);
    name_services(ts, schema->methods, schema->method_count);
    name_services(ts, schema->outside, schema->outside_count);
    for (uint32_t i = 0; i < schema->table_count; i++)
        name_table(ts, &schema->tables[i]);
    name_handlers(ts);
    for (const struct schema_table *table = schema->tables;
         table < schema->tables + schema->table_count; table++)
        if (table->has_check)
            ts_take(ts, &ts->handlers, ts_check_name(ts, table), table_subject(ts, table));
    name_actions(ts);
}
