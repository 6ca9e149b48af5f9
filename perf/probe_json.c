/* The gateway's JSON conversion alone: a transfer of perf/accounts, whose messages have string
 * fields, from JSON to protobuf, and its response from protobuf to JSON. The descriptors come from a
 * descriptor set, as those of a deployed application do.
 *
 * --type=NAME --json=TEXT converts that message in both directions instead. */
#include "perf/probe.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "perf/clock.h"
#include "schema/descriptors.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

static const char REQUEST[] =
    "{\"from\":\"user-0000017@example.com\",\"to\":\"user-0914203@example.com\",\"amount\":\"25\"}";
static const char RESPONSE[] = "{\"from\":\"user-0000017@example.com\",\"fromBalance\":"
                               "\"999999975\",\"toBalance\":\"1000000025\"}";

struct message {
    const ProtobufCMessageDescriptor *type;
    const char *json;
    uint8_t *bytes; /* as protobuf; the caller frees them */
    size_t length_bytes;
};

static struct descriptors *load_descriptors(const char *path, struct plan_owner *plans) {
    static uint8_t set[1 << 18];
    FILE *file = fopen(path, "rb");
    if (!file)
        probe_die("cannot open --descriptors=%s", path);
    size_t set_bytes = fread(set, 1, sizeof set, file);
    fclose(file);
    struct descriptors *descriptors = descriptors_open(set, set_bytes, plans);
    if (!descriptors)
        probe_die("%s is not a descriptor set: use protoc --include_imports -o FILE", path);
    return descriptors;
}

static const ProtobufCMessageDescriptor *find_type(const struct descriptors *all,
                                                   const char *name) {
    for (uint32_t i = 0; i < all->message_count; i++)
        if (!strcmp(all->messages[i].name, name))
            return &all->messages[i];
    probe_die("the descriptor set has no message %s", name);
}

static struct message from_json(const ProtobufCMessageDescriptor *type, const char *json) {
    struct message message = {.type = type, .json = json};
    char error[TRANSCODE_TEXT_BYTES];
    if (gateway_transcode_in(type, json, strlen(json), &message.bytes, &message.length_bytes,
                             error))
        probe_die("cannot convert %s: %s", json, error);
    return message;
}

/* The part that callgrind collects, by its name. */
void perf_json_measured(const struct message *request, const struct message *response,
                        uint64_t count);
__attribute__((noinline)) void perf_json_measured(const struct message *request,
                                                  const struct message *response, uint64_t count) {
    for (uint64_t i = 0; i < count; i++) {
        char *json = NULL;
        free(from_json(request->type, request->json).bytes);
        if (gateway_transcode_out_whole(response->type, response->bytes, response->length_bytes,
                                        &json) ||
            strcmp(json, response->json) != 0)
            probe_die("expected the response %s, got %s", response->json, json ? json : "an error");
        free(json);
    }
}

int probe_json(void) {
    static struct plan_owner plans;
    const char *path = probe_text("descriptors", "");
    const char *type = probe_text("type", ""), *json = probe_text("json", "{}");
    uint64_t count = probe_number("count", 100000);
    probe_options_end();
    struct descriptors *descriptors = load_descriptors(path, &plans);
    /* The first use of a type builds its plan. */
    struct message request =
        from_json(find_type(descriptors, *type ? type : "accounts.v1.TransferRequest"),
                  *type ? json : REQUEST);
    struct message response =
        from_json(find_type(descriptors, *type ? type : "accounts.v1.TransferResponse"),
                  *type ? json : RESPONSE);
    uint64_t start_ns = perf_clock_cpu_ns();
    perf_json_measured(&request, &response, count);
    probe_print(json_pack("{sf}", "cpu_ns_per_tx",
                          (double)(perf_clock_cpu_ns() - start_ns) / (double)count));
    free(request.bytes);
    free(response.bytes);
    plan_owner_end(&plans);
    descriptors_close(descriptors);
    return 0;
}
