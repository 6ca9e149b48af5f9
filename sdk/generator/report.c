/* Errors and warnings, each with its file, line and column. */
#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "sdk/generator/plugin.h"

/* Field numbers in protobuf's descriptors, which source locations use as path elements. */
enum { FILE_MESSAGE = 4, FILE_ENUM = 5, FILE_SERVICE = 6 };
enum { MESSAGE_FIELD = 2, MESSAGE_NESTED = 3, MESSAGE_ENUM = 4 };
enum { ENUM_VALUE = 2, SERVICE_METHOD = 2 };

struct plugin_diagnostic {
    uint32_t file;
    int32_t line, column; /* from 1; 0: the whole file */
    size_t number;        /* in the order of reporting */
    char *text;
};

struct place {
    uint32_t file, path_count;
    int32_t path[SCHEMA_PATH_MAX];
};

void *plugin_must(void *memory) {
    if (memory == NULL) {
        fputs("protoc-gen-maroon: out of memory\n", stderr);
        exit(1);
    }
    return memory;
}

/* ---- finding a declaration by its full name ---- */

/* If `name` starts with the component `first`, returns the remaining components; otherwise NULL. */
static const char *after(const char *name, const char *first) {
    assert(name != NULL && first != NULL);
    size_t length = strlen(first);
    if (strncmp(name, first, length) != 0 || (name[length] != '.' && name[length] != '\0'))
        return NULL;
    return name + length + (name[length] == '.');
}

static bool enter(struct place *place, int32_t list, size_t at) {
    if (place->path_count + 2 <= SCHEMA_PATH_MAX) {
        place->path[place->path_count++] = list;
        place->path[place->path_count++] = (int32_t)at;
    }
    return true;
}

/* An enum's values are in the scope that contains the enum. */
static bool find_enum(struct place *place, int32_t list, Schema__Enum *const *enums, size_t count,
                      const char *name) {
    for (size_t i = 0; i < count; i++) {
        if (strcmp(enums[i]->name, name) == 0)
            return enter(place, list, i);
        for (size_t v = 0; v < enums[i]->n_value; v++)
            if (strcmp(enums[i]->value[v]->name, name) == 0)
                return enter(place, list, i) && enter(place, ENUM_VALUE, v);
    }
    return false;
}

/* NOLINTNEXTLINE(misc-no-recursion): once per component of the name */
static bool find_message(struct place *place, int32_t list, Schema__Message *const *messages,
                         size_t count, const char *name) {
    for (size_t i = 0; i < count; i++) {
        const Schema__Message *message = messages[i];
        const char *rest = after(name, message->name);
        if (rest == NULL)
            continue;
        enter(place, list, i);
        for (size_t f = 0; f < message->n_field; f++)
            if (strcmp(message->field[f]->name, rest) == 0)
                return enter(place, MESSAGE_FIELD, f);
        if (!find_enum(place, MESSAGE_ENUM, message->enum_type, message->n_enum_type, rest))
            (void)find_message(place, MESSAGE_NESTED, message->nested_type, message->n_nested_type,
                               rest);
        return true;
    }
    return false;
}

static bool find_method(struct place *place, const Schema__File *file, const char *name) {
    for (size_t i = 0; i < file->n_service; i++) {
        const char *rest = after(name, file->service[i]->name);
        for (size_t m = 0; rest != NULL && m < file->service[i]->n_method; m++)
            if (strcmp(file->service[i]->method[m]->name, rest) == 0)
                return enter(place, FILE_SERVICE, i) && enter(place, SERVICE_METHOD, m);
        if (rest != NULL && *rest == '\0')
            return enter(place, FILE_SERVICE, i);
    }
    return false;
}

/* An unknown name gives the application's own file. */
static struct place find(const struct plugin_report *report, const char *name) {
    for (uint32_t f = 0; f < report->file_count; f++) {
        const Schema__File *file = report->files[f];
        struct place place = {.file = f};
        const char *rest = file->package != NULL ? after(name, file->package) : name;
        if (rest != NULL &&
            (find_message(&place, FILE_MESSAGE, file->message_type, file->n_message_type, rest) ||
             find_enum(&place, FILE_ENUM, file->enum_type, file->n_enum_type, rest) ||
             find_method(&place, file, rest)))
            return place;
    }
    return (struct place){.file = report->file_count - 1};
}

const Schema__File *plugin_file_of(const struct plugin_report *report, const char *name) {
    return report->files[find(report, name).file];
}

bool plugin_declares(const struct plugin_report *report, const char *name) {
    return find(report, name).path_count > 0;
}

static const Schema__Location *location_at(const struct plugin_report *report,
                                           const struct place *place) {
    const Schema__SourceInfo *info = report->files[place->file]->source_code_info;
    for (size_t i = 0; info != NULL && place->path_count > 0 && i < info->n_location; i++) {
        const Schema__Location *location = info->location[i];
        if (location->n_path == place->path_count && location->n_span >= 2 &&
            memcmp(location->path, place->path, place->path_count * sizeof place->path[0]) == 0)
            return location;
    }
    return NULL;
}

const Schema__Location *plugin_location_of(const struct plugin_report *report, const char *name) {
    struct place place = find(report, name);
    return location_at(report, &place);
}

/* ---- collecting ---- */

/* Takes ownership of `text`. */
static void add(struct plugin_report *report, const struct place *place, char *text) {
    struct plugin_diagnostic added = {.file = place->file, .number = report->count, .text = text};
    const Schema__Location *location = location_at(report, place);
    if (location != NULL) {
        added.line = location->span[0] + 1;
        added.column = location->span[1] + 1;
    }
    report->list = plugin_must(realloc(report->list, (report->count + 1) * sizeof added));
    report->list[report->count++] = added;
}

static char *concatenate(const char *first, const char *second, const char *third) {
    char *text = NULL;
    return plugin_must(asprintf(&text, "%s%s%s", first, second, third) < 0 ? NULL : text);
}

void plugin_diagnose(struct plugin_report *report, enum plugin_severity severity,
                     const char *subject, const char *format, ...) {
    char text[4 * PLUGIN_NAME_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    struct place place = find(report, subject);
    add(report, &place, concatenate(severity == PLUGIN_WARNING ? "warning: " : "", text, ""));
    report->failed |= severity == PLUGIN_ERROR;
}

void plugin_schema_error(void *user, const struct schema_error *error, const char *advice) {
    struct plugin_report *report = user;
    struct place place = {.file = error->file, .path_count = error->path_count};
    memcpy(place.path, error->path, sizeof place.path);
    add(report, &place,
        concatenate(error->text, advice != NULL ? "; " : "", advice != NULL ? advice : ""));
    report->failed = true;
}

/* ---- printing ---- */

static int compare(const void *left, const void *right) {
    const struct plugin_diagnostic *a = left, *b = right;
    if (a->file != b->file)
        return a->file < b->file ? -1 : 1;
    if (a->line != b->line)
        return a->line < b->line ? -1 : 1;
    if (a->column != b->column)
        return a->column < b->column ? -1 : 1;
    return a->number < b->number ? -1 : a->number > b->number;
}

char *plugin_report_finish(struct plugin_report *report) {
    char *text = NULL;
    size_t length_bytes;
    FILE *out = plugin_must(open_memstream(&text, &length_bytes));
    if (report->count > 0)
        qsort(report->list, report->count, sizeof report->list[0], compare);
    for (size_t i = 0; i < report->count; i++) {
        const struct plugin_diagnostic *one = &report->list[i];
        fprintf(out, "\n%s:", report->files[one->file]->name);
        if (one->line > 0)
            fprintf(out, "%d:%d:", one->line, one->column);
        fprintf(out, " %s", one->text);
        free(one->text);
    }
    free(report->list);
    report->list = NULL;
    report->count = 0;
    return plugin_must(fclose(out) == 0 ? text : NULL);
}
