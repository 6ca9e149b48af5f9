#include "controlplane/restore/restore_writes.h"

#include <inttypes.h>
#include <jansson.h>
#include <search.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "controlplane/dump/dump_time.h"
#include "controlplane/restore/restore_message.h"
#include "maroon/error.h"
#include "runtime/tasks/external/takeover.h"
#include "schema/schema.h"
#include "transcode/json_read.h"

/* Each entry of a tree starts with its id. */
struct origin {
    uint64_t id; /* of a durable call */
    struct runtime_omitted_call client_call;
    bool is_listed;
};

struct open_write {
    uint64_t id, call;
    json_t *line;
};

static void *must(void *memory) {
    if (!memory)
        abort();
    return memory;
}

static int compare_ids(const void *a, const void *b) {
    const uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

static void *find(void *const *tree, uint64_t id) {
    void *const *found = tfind(&id, tree, compare_ids);
    return found ? *found : NULL;
}

static void *add(void **tree, const void *entry, size_t entry_bytes) {
    void *copy = memcpy(must(malloc(entry_bytes)), entry, entry_bytes);
    void *stored = *(void **)must(tsearch(copy, tree, compare_ids));
    if (stored != copy)
        free(copy);
    return stored;
}

/* ---- whose call it is ---- */

static void on_keyed(void *user, uint64_t id, const uint8_t key[16]) {
    struct restore_writes *writes = user;
    writes->keyed.id = id;
    memcpy(writes->keyed.key, key, sizeof writes->keyed.key);
}

/* Most keyed transactions start no durable call, so they get an entry only when they do. */
static struct origin *origin_of(struct restore_writes *writes, uint64_t id) {
    if (id != 0 && id == writes->keyed.id)
        return add(&writes->origins, &(struct origin){.id = id, .client_call = writes->keyed},
                   sizeof(struct origin));
    return find(&writes->origins, id);
}

/* This includes a call that only joins a queue now. */
static void on_request(void *user, const struct runtime_request *request) {
    if (request->method->durable)
        (void)origin_of(user, request->call);
}

static void on_event(void *user, const struct runtime_event *event) {
    struct restore_writes *writes = user;
    if (event->kind != RUNTIME_EVENT_CREATED)
        return;

    /* The id of a call whose creation was rolled back is used again. */
    const struct origin *creator = origin_of(writes, event->other);
    struct origin *created =
        creator ? add(&writes->origins, &(struct origin){.id = event->call}, sizeof *created)
                : find(&writes->origins, event->call);
    if (created)
        created->client_call = creator ? creator->client_call : (struct runtime_omitted_call){0};
}

/* ---- the list ---- */

static json_t *id_json(uint64_t id) {
    return json_sprintf("%" PRIu64, id);
}

/* A message that no schema describes becomes a string in base64. */
static json_t *message_json(const struct restore_writes *writes,
                            const struct replay_message *message) {
    char *text = restore_message_json(writes->runtime, message, false);
    json_t *value = text ? json_read_plain(text) : NULL;
    free(text);
    if (value)
        return value;
    const size_t text_bytes =
        sodium_base64_encoded_len(message->length_bytes, sodium_base64_VARIANT_ORIGINAL);
    text = must(malloc(text_bytes));
    value = json_string(sodium_bin2base64(text, text_bytes, message->bytes, message->length_bytes,
                                          sodium_base64_VARIANT_ORIGINAL));
    free(text);
    return value;
}

static struct open_write *open_write(struct restore_writes *writes,
                                     const struct runtime_external *external) {
    char time[DUMP_TIME_BYTES];
    const struct replay_message request = {.method = external->method,
                                           .bytes = external->request,
                                           .length_bytes = external->request_bytes};
    json_t *line = must(json_pack("{s:s, s:o, s:s, s:s, s:b, s:o, s:s}", "time",
                                  dump_time_text(writes->time_us, time), "call",
                                  id_json(external->call), "method", external->method, "key",
                                  external->key, "compensation", external->is_compensation,
                                  "request", message_json(writes, &request), "outcome", "unknown"));
    return add(&writes->open_writes, &(struct open_write){external->id, external->call, line},
               sizeof(struct open_write));
}

static void list_write(struct restore_writes *writes, struct open_write *write, bool may_be_done) {
    const struct origin *origin = find(&writes->origins, write->call);
    struct origin *first =
        origin && may_be_done ? find(&writes->origins, origin->client_call.id) : NULL;
    if (first) {
        (void)json_object_set_new(write->line, "clientCall", id_json(first->id));
        if (!first->is_listed)
            (void)fwrite(&first->client_call, sizeof first->client_call, 1, writes->calls);
        first->is_listed = true;
    }
    (void)json_dumpf(write->line, writes->list, JSON_COMPACT);
    (void)fputc('\n', writes->list);
    writes->count++;

    (void)tdelete(write, &writes->open_writes, compare_ids);
    json_decref(write->line);
    free(write);
}

/* A method's verdict is no refusal: the service may have contradicted it later. */
static bool is_settled_as_not_done(const struct runtime_external *external) {
    return external->code == MRN_CODE_UNAVAILABLE &&
           external->answer_bytes == strlen(TAKEOVER_NOT_DONE_TEXT) &&
           memcmp(external->answer, TAKEOVER_NOT_DONE_TEXT, external->answer_bytes) == 0;
}

static void on_external(void *user, const struct runtime_external *external) {
    struct restore_writes *writes = user;
    struct open_write *write = find(&writes->open_writes, external->id);
    if (!external->is_write || (!write && !external->may_be_sent))
        return;
    if (!write)
        write = open_write(writes, external);
    if (external->kind != RUNTIME_EVENT_EXTERNAL_RESPONDED)
        return;
    if (is_settled_as_not_done(external)) {
        list_write(writes, write, true);
        return;
    }

    const bool is_done = external->code == MRN_CODE_OK;
    const struct replay_message response = {external->method, true, external->answer,
                                            external->answer_bytes, NULL};
    (void)json_object_set_new(write->line, "outcome", json_string(is_done ? "done" : "refused"));
    if (is_done)
        (void)json_object_set_new(write->line, "response", message_json(writes, &response));
    else
        (void)json_object_set_new(write->line, "code", json_string(mrn_code_text(external->code)));
    list_write(writes, write, is_done);
}

void restore_writes_observe(struct restore_writes *writes, struct runtime *runtime,
                            uint64_t time_us) {
    writes->runtime = runtime;
    writes->time_us = time_us;
    writes->observer = (struct runtime_observer){.event = on_event,
                                                 .request = on_request,
                                                 .keyed = on_keyed,
                                                 .external = on_external,
                                                 .user = writes};
    runtime_observe(runtime, &writes->observer);
}

void restore_writes_end_cluster(struct restore_writes *writes) {
    while (writes->open_writes) /* a tree's root points to its entry */
        list_write(writes, *(struct open_write **)writes->open_writes, true);
    tdestroy(writes->origins, free);
    writes->origins = NULL;
    writes->keyed.id = 0;
}
