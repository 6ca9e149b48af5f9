/* An object store that only reads, through a node's GET /v1/archive. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "controlplane/store/object_store_internal.h"
#include "ctl/history/history_private.h"
#include "maroon/error.h"

struct relay_call {
    struct loop_timer timer; /* a store never calls `done` before it returns */
    struct relay *relay;
    char path[OBJECT_NAME_MAX + 32];
    void (*each)(void *context,
                 const struct object_store_entry *entry); /* NULL: it gets an object */
    object_store_done done;
    void *context;
};

struct relay {
    struct object_store store; /* first, so that it can be cast */
    const char *address;
    char file[HISTORY_PATH_BYTES];
};

/* Each line has a time and a path. */
static void list_lines(const struct relay_call *call, char *lines) {
    char *rest = NULL, *path;
    for (char *line = strtok_r(lines, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest)) {
        struct object_store_entry entry = {.modified_ms = strtoull(line, &path, 10)};
        entry.name = path + strspn(path, " ");
        call->each(call->context, &entry);
    }
}

/* A zero follows the bytes. */
static int read_file(const char *path, char **ret_bytes, size_t *ret_length_bytes) {
    struct stat status;
    FILE *file = fopen(path, "re");
    if (!file)
        return MRN_ERR_IO;
    const size_t size_bytes = fstat(fileno(file), &status) ? 0 : (size_t)status.st_size;
    *ret_bytes = ctl_must(calloc(size_bytes + 1, 1));
    *ret_length_bytes = fread(*ret_bytes, 1, size_bytes, file);
    (void)fclose(file);
    return *ret_length_bytes == size_bytes ? 0 : MRN_ERR_IO;
}

static int error_of(long status) {
    if (status == 401 || status == 403 || status == 426)
        return MRN_ERR_DENIED;
    return status == 404   ? MRN_ERR_NOT_FOUND
           : status == 422 ? MRN_ERR_CORRUPT
                           : MRN_ERR_UNAVAILABLE;
}

static void perform(void *context) {
    struct relay_call *call = context;
    struct relay *relay = call->relay;
    char text[DUMP_TEXT_BYTES], *bytes = NULL;
    size_t length_bytes = 0;
    const long status = ctl_http_file(relay->address, call->path, relay->file);
    struct object_store_answer answer = {
        .error = status == 200 ? read_file(relay->file, &bytes, &length_bytes) : error_of(status),
        .text = text};
    (void)unlink(relay->file);
    snprintf(text, sizeof text, "%.100s did not send %.160s (HTTP status %ld)%s", relay->address,
             strchr(call->path, '=') + 1, status,
             answer.error == MRN_ERR_DENIED ? "; it needs the role `data`" : "");

    if (!answer.error && call->each)
        list_lines(call, bytes);
    answer.bytes = (uint8_t *)bytes;
    answer.size_bytes = length_bytes;
    object_store_finish(&relay->store, call->done, call->context, &answer);
    free(answer.bytes);
    free(call);
}

static int start(struct object_store *store, const char *argument, const char *name,
                 struct relay_call wanted) {
    struct relay_call *call = ctl_must(malloc(sizeof *call));
    *call = wanted;
    call->relay = (struct relay *)store;
    snprintf(call->path, sizeof call->path, "/v1/archive?%s=%s", argument, name);
    loop_timer_set(store->loop, &call->timer, 0, perform, call);
    return 0;
}

static int relay_get(struct object_store *store, const char *name, uint64_t max_bytes, bool checked,
                     object_store_done done, void *context) {
    (void)max_bytes;
    (void)checked;
    return start(store, "name", name, (struct relay_call){.done = done, .context = context});
}

static int relay_list(struct object_store *store, const char *prefix,
                      void (*each)(void *context, const struct object_store_entry *entry),
                      object_store_done done, void *context) {
    return start(store, "prefix", prefix,
                 (struct relay_call){.each = each, .done = done, .context = context});
}

static void relay_close(struct object_store *store) {
    free(store);
}

void history_relay_open(struct history *history, const struct ctl_options *options,
                        const char *address) {
    static const struct object_store_kind KIND = {
        .close = relay_close, .get = relay_get, .list = relay_list};
    struct relay *relay = ctl_must(calloc(1, sizeof *relay));
    relay->store = (struct object_store){.kind = &KIND, .loop = ctl_must(loop_create())};
    relay->address = address;
    snprintf(relay->file, sizeof relay->file, "%s/object", history->directory);
    history->store =
        (struct dump_command){.options = options,
                              .store = {.loop = relay->store.loop, .store = &relay->store},
                              .key = {.is_relayed = true}};
    history->has_store = true;
}
