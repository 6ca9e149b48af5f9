/* Identifiers in Rust. */
#include <assert.h>
#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "schema/places.h"
#include "sdk/generator/rust.h"

static const char KEYWORDS[] =
    " abstract as async await become box break const continue do dyn else enum extern false final "
    "fn for gen if impl in let loop macro match mod move mut override priv pub ref return static "
    "struct trait true try type typeof unsafe unsized use virtual where while yield ";
/* These cannot be raw identifiers. */
static const char PATH_KEYWORDS[] = " _ crate self super ";
/* A glob import of the generated code must not hide these. */
static const char PRELUDE[] = " Box Default From Option Result String Vec ";

const char *rust_format(struct rust *rust, const char *format, ...) {
    va_list arguments;
    char *text = NULL;
    va_start(arguments, format);
    int length = vasprintf(&text, format, arguments);
    va_end(arguments);
    text = plugin_must(length < 0 ? NULL : text);
    char *kept = plugin_must(places_keep(&rust->strings, (size_t)length + 1, 1));
    memcpy(kept, text, (size_t)length + 1);
    free(text);
    return kept;
}

static bool is_among(struct rust *rust, const char *words, const char *name) {
    return strstr(words, rust_format(rust, " %s ", name)) != NULL;
}

const char *rust_snake(struct rust *rust, const char *name) {
    char snake[SCHEMA_NAME_BYTES];
    schema_snake(name, snake);
    return rust_format(rust, "%s%s%s", is_among(rust, KEYWORDS, snake) ? "r#" : "", snake,
                       is_among(rust, PATH_KEYWORDS, snake) ? "_" : "");
}

const char *rust_pascal(struct rust *rust, const char *name) {
    char *pascal = plugin_must(places_keep(&rust->strings, strlen(name) + 1, 1)), *to = pascal;
    bool has_lower = strpbrk(name, "abcdefghijklmnopqrstuvwxyz") != NULL, starts_word = true;
    for (const unsigned char *c = (const unsigned char *)name; *c != '\0'; c++) {
        if (isalnum(*c))
            *to++ = (char)(starts_word ? toupper(*c) : has_lower ? *c : tolower(*c));
        starts_word = !isalnum(*c);
    }
    if (!isalpha((unsigned char)*pascal))
        return rust_format(rust, "X%s", pascal);
    return strcmp(pascal, "Self") == 0 ? "Self_" : pascal;
}

/* ---- scopes ---- */

static const struct rust_name *find(const struct rust_scope *scope, const char *name) {
    for (size_t i = 0; i < scope->count; i++) {
        assert(scope->names[i].name != NULL);
        if (strcmp(scope->names[i].name, name) == 0)
            return &scope->names[i];
    }
    return NULL;
}

void rust_take(struct rust *rust, struct rust_scope *scope, const char *name, const char *subject) {
    const struct rust_name *other = find(scope, name);
    if (other != NULL)
        plugin_diagnose(rust->report, PLUGIN_ERROR, subject,
                        "%s and %s would both be `%s` in Rust; rename one", other->subject, subject,
                        name);
    scope->names = plugin_must(realloc(scope->names, (scope->count + 1) * sizeof scope->names[0]));
    scope->names[scope->count++] = (struct rust_name){name, subject};
}

void rust_scope_close(struct rust_scope *scope) {
    free(scope->names);
    *scope = (struct rust_scope){0};
}

/* ---- types ---- */

const char *rust_type_name(const struct rust *rust, const char *full_name) {
    for (size_t i = 0; i < rust->types.count; i++)
        if (strcmp(rust->types.names[i].subject, full_name) == 0)
            return rust->types.names[i].name;
    return NULL;
}

/* Joins the components of a dotted name. */
static const char *join(struct rust *rust, const char *name) {
    const char *joined = "";
    for (size_t length; *name != '\0'; name += length + (name[length] == '.')) {
        length = strcspn(name, ".");
        const char *part = rust_format(rust, "%.*s", (int)length, name);
        bool is_kept = isupper((unsigned char)*part) && strcmp(part, "Self") != 0;
        joined = rust_format(rust, "%s%s", joined, is_kept ? part : rust_pascal(rust, part));
    }
    return joined;
}

/* Tries the name without its package, then with it, then with underscores added. The first round only
 * names the top-level declarations of the application's file, which therefore keep their names. */
static void name_type(struct rust *rust, const char *full_name, bool first_round) {
    const Schema__File *file = plugin_file_of(rust->report, full_name);
    size_t package_bytes = file->package != NULL ? strlen(file->package) : 0;
    bool in_package = package_bytes > 0 && strncmp(full_name, file->package, package_bytes) == 0 &&
                      full_name[package_bytes] == '.';
    const char *local = in_package ? full_name + package_bytes + 1 : full_name;
    bool is_own = file == rust->report->files[rust->report->file_count - 1] && !strchr(local, '.');
    if ((first_round && !is_own) || rust_type_name(rust, full_name) != NULL)
        return;
    const char *name = join(rust, local);
    if (find(&rust->types, name) != NULL || is_among(rust, PRELUDE, name))
        name = join(rust, full_name);
    while (find(&rust->types, name) != NULL || is_among(rust, PRELUDE, name))
        name = rust_format(rust, "%s_", name);
    rust_take(rust, &rust->types, name, full_name);
}

static void name_oneofs(struct rust *rust, const struct schema_message *message) {
    for (uint32_t i = 0; i < message->field_count; i++)
        if (message->fields[i].choice != 0) {
            const char *name = rust_oneof_name(rust, message, message->fields[i].choice, NULL);
            name_type(rust, rust_format(rust, "%s.%s", message->name, name), false);
        }
}

void rust_name_types(struct rust *rust) {
    const struct schema *schema = rust->schema;
    for (int round = 0; round < 2; round++) {
        for (uint32_t i = 0; i < schema->message_count; i++)
            if (rust_has_struct(schema->messages[i]))
                name_type(rust, schema->messages[i]->name, round == 0);
        for (uint32_t i = 0; i < schema->enum_count; i++)
            name_type(rust, schema->enums[i]->name, round == 0);
        for (uint32_t i = 0; i < schema->method_count; i++)
            name_type(rust, schema->methods[i].service, round == 0);
    }
    for (uint32_t i = 0; i < schema->message_count; i++)
        if (rust_has_struct(schema->messages[i]))
            name_oneofs(rust, schema->messages[i]);
}
