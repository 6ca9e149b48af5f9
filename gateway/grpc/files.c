#include "gateway/grpc/files.h"

#include <stdlib.h>

#include "schema/patch.h"

#define WELL_KNOWN "google/protobuf/"

struct renaming {
    struct bytes from, to;
};

struct source { /* one descriptor set */
    const struct catalog *catalog;
    const struct catalog_service
        *service; /* one that it declares; NULL for the gateway's own set */
    struct renaming *renamings;
    size_t renaming_count;
};

const struct file *files_find(const struct files *files, struct bytes name) {
    for (size_t i = 0; i < files->count; i++)
        if (pb_equal(files->list[i].name, name))
            return &files->list[i];
    return NULL;
}

void files_write_name(struct buffer *out, struct bytes file, struct bytes declaration) {
    struct bytes package = pb_last_bytes(file, FILE_PACKAGE);
    buffer_add_bytes(out, package);
    buffer_add_text(out, pb_length(package) ? "." : "");
    buffer_add_bytes(out, pb_last_bytes(declaration, DESCRIPTOR_NAME));
}

/* ---- rewriting a file ---- */

static bool is_public(const struct catalog_service *service, struct bytes method) {
    struct bytes name = pb_last_bytes(method, DESCRIPTOR_NAME);
    for (unsigned i = 0; i < service->descriptor->n_methods; i++)
        if (pb_equal(name, pb_text(service->descriptor->methods[i].name)))
            return !service->internal[i];
    return false;
}

static bool is_patch_copy(struct bytes name) {
    return patch_is_copy(name.at, pb_length(name));
}

/* Clients get the request type that the author declared. */
static void put_method(struct buffer *out, struct bytes method) {
    enum { METHOD_INPUT = 2 };
    struct buffer kept = {0};
    struct pb_reader field = {.rest = method};
    for (const uint8_t *start = method.at; pb_next(&field); start = field.rest.at)
        if (field.number == METHOD_INPUT && is_patch_copy(pb_bytes(field.value)))
            pb_put_bytes(&kept, METHOD_INPUT,
                         bytes_of(field.value.data, field.value.bits - strlen(PATCH_COPY_SUFFIX)));
        else
            buffer_add_bytes(&kept, (struct bytes){start, field.rest.at});
    pb_put_message(out, SERVICE_METHOD, &kept);
}

/* Writes a service with its public methods, if it has any and this source serves it. */
static void put_service(struct buffer *out, const struct source *source, struct bytes file,
                        struct bytes declaration) {
    struct buffer name = {0}, kept = {0};
    files_write_name(&name, file, declaration);
    buffer_add(&name, "", 1);
    out->failed |= name.failed;
    const struct catalog_service *service =
        name.failed ? NULL : catalog_find(source->catalog, (const char *)name.bytes);
    free(name.bytes);
    if (!service || service->set != source->service->set)
        return;
    bool has_methods = false;
    struct pb_reader field = {.rest = declaration};
    for (const uint8_t *start = declaration.at; pb_next(&field); start = field.rest.at)
        if (field.number != SERVICE_METHOD) {
            buffer_add_bytes(&kept, (struct bytes){start, field.rest.at});
        } else if (is_public(service, pb_bytes(field.value))) {
            has_methods = true;
            put_method(&kept, pb_bytes(field.value));
        }
    if (has_methods)
        pb_put_message(out, FILE_SERVICE, &kept);
    free(kept.bytes);
}

static struct bytes renamed(const struct source *source, struct bytes name) {
    for (size_t i = 0; i < source->renaming_count; i++)
        if (pb_equal(source->renamings[i].from, name))
            return source->renamings[i].to;
    return name;
}

static struct buffer rewrite(const struct source *source, struct bytes file, struct bytes name) {
    struct buffer out = {0};
    pb_put_bytes(&out, DESCRIPTOR_NAME, name);
    struct pb_reader field = {.rest = file};
    for (const uint8_t *start = file.at; pb_next(&field); start = field.rest.at)
        if (field.number == FILE_DEPENDENCY)
            pb_put_bytes(&out, FILE_DEPENDENCY, renamed(source, pb_bytes(field.value)));
        else if (field.number == FILE_SERVICE && source->service)
            put_service(&out, source, file, pb_bytes(field.value));
        else if (field.number == FILE_MESSAGE &&
                 is_patch_copy(pb_last_bytes(pb_bytes(field.value), DESCRIPTOR_NAME)))
            continue;
        else if (field.number != DESCRIPTOR_NAME && field.number != FILE_SOURCE_INFO)
            buffer_add_bytes(&out, (struct bytes){start, field.rest.at});
    return out;
}

/* ---- merging the sets ---- */

/* Clients know the well-known files by their names. The gateway's own files only fill gaps. */
static bool keeps_name(const struct source *source, struct bytes name) {
    return !source->service || (pb_length(name) > strlen(WELL_KNOWN) &&
                                !memcmp(name.at, WELL_KNOWN, strlen(WELL_KNOWN)));
}

/* Returns the file as it is served, or NULL if there is no memory. */
static const struct file *add_file(struct files *files, const struct source *source,
                                   struct bytes file, struct bytes name) {
    struct buffer descriptor = rewrite(source, file, name);
    const struct file *taken;
    while (!descriptor.failed && (taken = files_find(files, name))) {
        if (keeps_name(source, name) ||
            pb_equal(buffer_bytes(&taken->descriptor), buffer_bytes(&descriptor))) {
            free(descriptor.bytes);
            return taken;
        }
        struct buffer longer = {0};
        buffer_add_text(&longer, source->service->application);
        buffer_add_text(&longer, "/");
        buffer_add_bytes(&longer, name);
        free(descriptor.bytes);
        descriptor = rewrite(source, file, buffer_bytes(&longer));
        descriptor.failed |= longer.failed;
        free(longer.bytes);
        name = pb_last_bytes(buffer_bytes(&descriptor), DESCRIPTOR_NAME);
    }
    if (descriptor.failed) {
        free(descriptor.bytes);
        return NULL;
    }
    files->list[files->count] =
        (struct file){descriptor, pb_last_bytes(buffer_bytes(&descriptor), DESCRIPTOR_NAME)};
    return &files->list[files->count++];
}

/* A set lists each file after those that it imports. */
static bool add_set(struct files *files, struct source source, struct bytes set) {
    size_t count = 0;
    for (struct bytes rest = set, file; pb_next_of(&rest, SET_FILE, &file);)
        count++;
    struct file *grown = realloc(files->list, (files->count + count + 1) * sizeof *grown);
    if (!grown)
        return false;
    files->list = grown;
    source.renamings = calloc(count + 1, sizeof *source.renamings);
    bool complete = source.renamings != NULL;
    for (struct bytes file; complete && pb_next_of(&set, SET_FILE, &file);) {
        struct bytes name = pb_last_bytes(file, DESCRIPTOR_NAME);
        const struct file *added = add_file(files, &source, file, name);
        complete = added != NULL;
        if (added && !pb_equal(added->name, name))
            source.renamings[source.renaming_count++] = (struct renaming){name, added->name};
    }
    free(source.renamings);
    return complete;
}

bool files_open(struct files *ret_files, const struct catalog *catalog, struct bytes own) {
    bool complete = true;
    *ret_files = (struct files){0};
    for (uint32_t i = 0; complete && i < catalog->service_count; i++) {
        const struct catalog_service *service = &catalog->services[i];
        if (!i || service->set != service[-1].set)
            complete = add_set(ret_files, (struct source){.catalog = catalog, .service = service},
                               bytes_of(service->set, service->set_bytes));
    }
    if (complete && add_set(ret_files, (struct source){.catalog = catalog}, own))
        return true;
    files_close(ret_files);
    return false;
}

void files_close(struct files *files) {
    for (size_t i = 0; i < files->count; i++)
        free(files->list[i].descriptor.bytes);
    free(files->list);
    *files = (struct files){0};
}
