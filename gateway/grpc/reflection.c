#include "gateway/grpc/reflection.h"

#include <stdlib.h>

#include "proto/utf8.h"
#include <maroon/code.h>

#define NESTING_MAX 64

/* Field numbers of reflection.proto. */
enum {
    REQUEST_HOST = 1,
    REQUEST_FILE_BY_NAME = 3,
    REQUEST_FILE_BY_SYMBOL = 4,
    REQUEST_FILE_BY_EXTENSION = 5,
    REQUEST_EXTENSION_NUMBERS = 6,
    REQUEST_LIST_SERVICES = 7,
    RESPONSE_HOST = 1,
    RESPONSE_REQUEST = 2,
    RESPONSE_FILES = 4,
    RESPONSE_EXTENSION_NUMBERS = 5,
    RESPONSE_SERVICES = 6,
    RESPONSE_ERROR = 7
};

static void put_not_found(struct buffer *out, const char *message, struct bytes name) {
    struct buffer error = {0}, text = {0};
    buffer_add_text(&text, message);
    buffer_add_bytes(&text, name);
    pb_put_number(&error, 1, MRN_CODE_NOT_FOUND);
    pb_put_message(&error, 2, &text);
    pb_put_message(out, RESPONSE_ERROR, &error);
}

/* Writes a file, and after it all that it imports. */
static void put_files(struct buffer *out, const struct files *files, const struct file *first) {
    struct buffer response = {0};
    size_t *queue = calloc(files->count, sizeof *queue), count = 0;
    bool *queued = calloc(files->count, sizeof *queued);
    response.failed = !queue || !queued;
    if (queue && queued) {
        queue[count++] = (size_t)(first - files->list);
        queued[queue[0]] = true;
    }
    for (size_t i = 0; i < count; i++) {
        struct bytes file = buffer_bytes(&files->list[queue[i]].descriptor);
        pb_put_bytes(&response, 1, file);
        for (struct bytes name; pb_next_of(&file, FILE_DEPENDENCY, &name);) {
            const struct file *imported = files_find(files, name);
            if (imported && !queued[imported - files->list]) {
                queued[imported - files->list] = true;
                queue[count++] = (size_t)(imported - files->list);
            }
        }
    }
    free(queue);
    free(queued);
    pb_put_message(out, RESPONSE_FILES, &response);
}

/* ---- symbols ---- */

enum scope { IN_FILE, IN_MESSAGE, IN_ENUM, IN_SERVICE, IN_LEAF };

/* The fields of each kind of descriptor that declare names. */
static const struct {
    enum scope outer;
    uint32_t number;
    enum scope inner;
} MEMBERS[] = {{IN_FILE, FILE_MESSAGE, IN_MESSAGE},      {IN_FILE, FILE_ENUM, IN_ENUM},
               {IN_FILE, FILE_SERVICE, IN_SERVICE},      {IN_FILE, FILE_EXTENSION, IN_LEAF},
               {IN_MESSAGE, MESSAGE_NESTED, IN_MESSAGE}, {IN_MESSAGE, MESSAGE_ENUM, IN_ENUM},
               {IN_MESSAGE, MESSAGE_FIELD, IN_LEAF},     {IN_MESSAGE, MESSAGE_EXTENSION, IN_LEAF},
               {IN_MESSAGE, MESSAGE_ONEOF, IN_LEAF},     {IN_ENUM, ENUM_VALUE, IN_LEAF},
               {IN_SERVICE, SERVICE_METHOD, IN_LEAF}};

/* Removes "PREFIX." from the start of `name`. */
static bool enter(struct bytes *name, struct bytes prefix) {
    size_t length = pb_length(prefix);
    if (pb_length(*name) <= length || name->at[length] != '.' ||
        memcmp(name->at, prefix.at, length) != 0)
        return false;
    name->at += length + 1;
    return true;
}

static bool declares(struct bytes descriptor, enum scope scope, struct bytes name, uint32_t depth) {
    for (size_t i = 0; depth < NESTING_MAX && i < sizeof MEMBERS / sizeof MEMBERS[0]; i++)
        for (struct bytes rest = descriptor, member;
             MEMBERS[i].outer == scope && pb_next_of(&rest, MEMBERS[i].number, &member);) {
            struct bytes own = pb_last_bytes(member, DESCRIPTOR_NAME), inside = name;
            /* The values of an enum belong to the scope around it. */
            bool searched = enter(&inside, own) || MEMBERS[i].inner == IN_ENUM;
            if (pb_equal(own, name) ||
                (searched && declares(member, MEMBERS[i].inner, inside, depth + 1)))
                return true;
        }
    return false;
}

static const struct file *find_symbol(const struct files *files, struct bytes symbol) {
    for (size_t i = 0; i < files->count; i++) {
        struct bytes file = buffer_bytes(&files->list[i].descriptor), name = symbol;
        struct bytes package = pb_last_bytes(file, FILE_PACKAGE);
        if ((!pb_length(package) || enter(&name, package)) && declares(file, IN_FILE, name, 0))
            return &files->list[i];
    }
    return NULL;
}

/* ---- extensions ---- */

struct extensions {
    struct bytes type;
    uint64_t wanted_number;
    bool found;
    struct buffer numbers; /* an ExtensionNumberResponse */
};

static void find_extensions(struct bytes descriptor, struct extensions *search, uint32_t depth) {
    uint32_t extension = depth ? MESSAGE_EXTENSION : FILE_EXTENSION;
    uint32_t message = depth ? MESSAGE_NESTED : FILE_MESSAGE;
    for (struct pb_reader field = {.rest = descriptor}; depth < NESTING_MAX && pb_next(&field);) {
        if (field.number == message)
            find_extensions(pb_bytes(field.value), search, depth + 1);
        if (field.number != extension)
            continue;
        struct bytes extendee = pb_last_bytes(pb_bytes(field.value), FIELD_EXTENDEE);
        uint64_t number = pb_last(pb_bytes(field.value), FIELD_NUMBER).bits;
        if (enter(&extendee, pb_text("")) && pb_equal(extendee, search->type)) {
            search->found |= number == search->wanted_number;
            pb_put_number(&search->numbers, 2, number);
        }
    }
}

static const struct file *find_extension(const struct files *files, struct bytes request) {
    struct extensions search = {.type = pb_last_bytes(request, 1),
                                .wanted_number = pb_last(request, 2).bits};
    size_t i = 0;
    while (i < files->count && !search.found)
        find_extensions(buffer_bytes(&files->list[i++].descriptor), &search, 0);
    free(search.numbers.bytes);
    return search.found ? &files->list[i - 1] : NULL;
}

static void put_extension_numbers(struct buffer *out, const struct files *files,
                                  struct bytes type) {
    struct extensions search = {.type = type};
    pb_put_bytes(&search.numbers, 1, type);
    for (size_t i = 0; i < files->count; i++)
        find_extensions(buffer_bytes(&files->list[i].descriptor), &search, 0);
    pb_put_message(out, RESPONSE_EXTENSION_NUMBERS, &search.numbers);
}

/* ---- requests ---- */

static void put_services(struct buffer *out, const struct files *files) {
    struct buffer response = {0};
    for (size_t i = 0; i < files->count; i++) {
        struct bytes file = buffer_bytes(&files->list[i].descriptor);
        for (struct bytes rest = file, service; pb_next_of(&rest, FILE_SERVICE, &service);) {
            struct buffer name = {0}, entry = {0};
            files_write_name(&name, file, service);
            pb_put_message(&entry, 1, &name);
            pb_put_message(&response, 1, &entry);
        }
    }
    pb_put_message(out, RESPONSE_SERVICES, &response);
}

static bool is_text(struct bytes bytes) {
    return utf8_is_valid(bytes.at, pb_length(bytes));
}

/* Finds the member of the request's oneof. */
static bool read_request(struct bytes request, struct pb_reader *ret_question) {
    *ret_question = (struct pb_reader){0};
    for (struct pb_reader field = {.rest = request}; pb_next(&field);) {
        bool asks = field.number >= REQUEST_FILE_BY_NAME && field.number <= REQUEST_LIST_SERVICES;
        if (!asks && field.number != REQUEST_HOST)
            continue;
        bool valid = field.number == REQUEST_FILE_BY_EXTENSION
                         ? pb_is_valid(pb_bytes(field.value)) &&
                               is_text(pb_last_bytes(pb_bytes(field.value), 1))
                         : is_text(pb_bytes(field.value));
        if (field.wire_type != PB_DELIMITED || !valid)
            return false;
        if (asks)
            *ret_question = field;
    }
    return pb_is_valid(request) && ret_question->number;
}

bool reflection_respond(const struct files *files, struct bytes request, struct buffer *out) {
    struct pb_reader question;
    if (!read_request(request, &question))
        return false;
    pb_put_bytes(out, RESPONSE_HOST, pb_last_bytes(request, REQUEST_HOST));
    pb_put_bytes(out, RESPONSE_REQUEST, request);
    if (question.number == REQUEST_LIST_SERVICES) {
        put_services(out, files);
        return true;
    }
    const struct bytes subject = pb_bytes(question.value);
    bool by_name = question.number == REQUEST_FILE_BY_NAME;
    bool by_extension = question.number == REQUEST_FILE_BY_EXTENSION;
    const struct file *file = by_name        ? files_find(files, subject)
                              : by_extension ? find_extension(files, subject)
                                             : find_symbol(files, subject);
    if (!file && by_extension)
        put_not_found(out, "no such extension of ", pb_last_bytes(subject, 1));
    else if (!file)
        put_not_found(out, by_name ? "no such file: " : "no such symbol: ", subject);
    else if (question.number == REQUEST_EXTENSION_NUMBERS)
        put_extension_numbers(out, files, subject);
    else
        put_files(out, files, file);
    return true;
}
