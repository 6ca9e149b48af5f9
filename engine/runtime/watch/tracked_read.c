#include "runtime/exec/read.h"
#include "runtime/watch/private.h"

static_assert(sizeof(struct wire_watch_list) + WATCH_TABLES * sizeof(uint16_t) +
                      WIRE_WATCH_READ_HASHES_MAX * sizeof(uint32_t) <=
                  WIRE_WATCH_LIST_MAX_BYTES,
              "the longest read set");
static_assert(WIRE_WATCH_CHANGE_HASHES_MAX * sizeof(uint32_t) <= WIRE_READ_PUSHED_BYTES,
              "older gateways take a list of changes");

int runtime_watch_open(struct runtime *runtime) {
    runtime->watch = runtime_state_reserve(sizeof *runtime->watch);
    return runtime->watch != NULL ? 0 : MRN_ERR_NO_MEMORY;
}

void runtime_watch_close(struct runtime *runtime) {
    runtime_state_release(runtime->watch, sizeof *runtime->watch);
}

void runtime_stop_recording(struct runtime *runtime) {
    runtime->rows.change_ring = NULL;
}

static int read_changes(struct runtime *runtime, const void *bytes, size_t length_bytes,
                        struct runtime_result *ret_result) {
    struct runtime_watch *watch = runtime->watch;
    struct wire_changes_request request;
    if (length_bytes < sizeof request) /* later releases may append fields */
        return MRN_ERR_UNSUPPORTED;
    memcpy(&request, bytes, sizeof request);
    *ret_result = (struct runtime_result){
        .epoch_seq = region(runtime)->exec_seq,
        .logical_time_us = region(runtime)->logical_time_us,
        .length_bytes = change_ring_write(&watch->ring, &request, watch->answer),
        .bytes = watch->answer};
    return 0;
}

/* The runtime's own methods read its tables and the time directly, without reporting it. */
static void add_durable_calls(struct runtime *runtime, uint32_t service, uint32_t method) {
    const struct method_entry *entry = runtime_method_find(runtime, service, method);
    if (entry != NULL &&
        (entry->application == NULL || entry->application->code != CATALOGUE_SYSTEM_CODE))
        return;
    read_set_add_table(&runtime->watch->read_set, WATCH_DURABLE_CALLS);
    read_set_add_volatile(&runtime->watch->read_set);
}

int runtime_read_tracked(struct runtime *runtime, uint64_t nonce, const char *caller,
                         uint32_t caller_bytes, uint32_t service, uint32_t method,
                         const void *request, size_t request_bytes,
                         struct runtime_result *ret_result) {
    struct runtime_watch *watch = runtime->watch;
    assert(!runtime->paused);
    if (runtime->stopped)
        return MRN_ERR_CLOSED;
    if (runtime->rows.change_ring == NULL) {
        change_ring_start(&watch->ring, runtime);
        runtime->rows.change_ring = &watch->ring;
    }
    if (service == WIRE_WATCH_SERVICE && method == WIRE_WATCH_CHANGES)
        return read_changes(runtime, request, request_bytes, ret_result);
    read_set_clear(&watch->read_set);
    runtime->rows.read_set = &watch->read_set;
    int error = runtime_read_as(runtime, nonce, caller, caller_bytes, service, method, request,
                                request_bytes, ret_result);
    runtime->rows.read_set = NULL;
    if (error != 0)
        return error;
    if (watch->read_set.tried_to_write)
        return MRN_ERR_UNSUPPORTED;
    if (ret_result->length_bytes > sizeof watch->answer - WIRE_WATCH_LIST_MAX_BYTES)
        return MRN_ERR_TOO_LARGE;
    add_durable_calls(runtime, service, method);
    uint32_t list_bytes = read_set_write(&watch->read_set, watch->answer);
    memcpy(watch->answer + list_bytes, ret_result->bytes, ret_result->length_bytes);
    ret_result->bytes = watch->answer;
    ret_result->length_bytes += list_bytes;
    return 0;
}
