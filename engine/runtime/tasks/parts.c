/* Messages that are too long for one read or one transaction travel between gateways and nodes in
 * parts (proto/tasks.proto). */
#include <inttypes.h>
#include <string.h>

#include "proto/parts.h"
#include "runtime/exec/module.h"
#include "runtime/tasks/callers.h"
#include "runtime/tasks/finished.h"
#include "runtime/tasks/room.h"

static struct runtime *runtime_here(void) {
    return module_current->context->runtime;
}

uint32_t tasks_part_bytes(const struct runtime *runtime) {
    uint32_t room_bytes = runtime->config.max_result_bytes;
    if (!tasks_has_large_calls(runtime) || room_bytes >= PARTS_PART_BYTES + TASKS_BESIDE_PART_BYTES)
        return PARTS_PART_BYTES;
    return room_bytes > 2 * TASKS_BESIDE_PART_BYTES ? room_bytes - TASKS_BESIDE_PART_BYTES
                                                    : room_bytes / 2;
}

/* ---- to a gateway ---- */

/* Sets the length of the part. False: there is none at this offset. */
static bool measure_part(uint32_t total_bytes, uint32_t offset_bytes,
                         struct maroon_part_response *response) {
    if (offset_bytes > total_bytes)
        return false;
    uint32_t left_bytes = total_bytes - offset_bytes, most_bytes = tasks_part_bytes(runtime_here());
    response->data_bytes = left_bytes < most_bytes ? left_bytes : most_bytes;
    return true;
}

static enum mrn_code refuse_offset(void) {
    return mrn_fail(module_current->context, MRN_CODE_INVALID_ARGUMENT,
                    "offset_bytes is beyond the end of the message");
}

static enum mrn_code read_part(uint64_t of, enum piece_kind kind, uint32_t start_bytes,
                               uint32_t total_bytes, uint32_t offset_bytes,
                               struct maroon_part_response *response) {
    if (!measure_part(total_bytes, offset_bytes, response))
        return refuse_offset();
    pieces_read(runtime_here(), of, kind, start_bytes + offset_bytes, response->data,
                response->data_bytes);
    return MRN_CODE_OK;
}

static enum mrn_code read_stored_part(const struct stored_key *key, uint32_t offset_bytes,
                                      struct maroon_part_response *response) {
    if (!measure_part(key->length_bytes, offset_bytes, response))
        return refuse_offset();
    runtime_key_store_read(runtime_here(), key, offset_bytes, response->data, response->data_bytes);
    return MRN_CODE_OK;
}

enum mrn_code tasks_part(const struct maroon_part_request *request,
                         struct maroon_part_response *response) {
    struct maroon_outside external;
    struct maroon_task task;
    struct stored_key key;
    if (request->ask != 0 && maroon_outside_get(request->ask, &external) &&
        external_is_open(&external))
        return read_part(external.text, PIECE_ASK, external.names_bytes, external.request_bytes,
                         request->offset_bytes, response);
    if (request->ask == 0 && maroon_task_get(request->task, &task) && call_has_ended(&task) &&
        task.result == MRN_CODE_OK && tasks_is_visible(runtime_here(), &task))
        return read_part(task.id, PIECE_TASK, 0, task.saved_bytes, request->offset_bytes, response);
    if (request->ask == 0 && runtime_key_store_find_call(runtime_here(), request->task, &key) &&
        key.code == MRN_CODE_OK && tasks_key_is_visible(runtime_here(), &key))
        return tasks_key_read_code(runtime_here(),
                                   read_stored_part(&key, request->offset_bytes, response));
    const enum mrn_code code =
        mrn_fail(module_current->context, MRN_CODE_NOT_FOUND, "the message is no longer stored");
    return request->ask == 0 ? tasks_key_read_code(runtime_here(), code) : code;
}

/* ---- from a gateway ---- */

void tasks_parts_drop(struct maroon_outside *external) {
    if (external->answer_bytes == 0)
        return;
    pieces_cut(external->id, PIECE_ANSWER, external->answer_bytes, 0);
    external->answer_bytes = 0;
    external_save(external);
}

/* The reservation counts, because it is released when the last part arrives. */
static bool has_room(const struct runtime *runtime, const struct maroon_outside *external,
                     uint32_t total_bytes) {
    const int64_t more_bytes = (int64_t)pieces_room(total_bytes) - tasks_queued_room(external) -
                               tasks_claimed_room(external);
    return more_bytes <= 0 ||
           tasks_response_fits(runtime, external, more_bytes - pieces_room(external->answer_bytes));
}

static void refuse_for_room(struct maroon_outside *external, uint32_t total_bytes) {
    char stored[REASON_STORED_BYTES];
    tasks_parts_drop(external);
    reason_print(stored, REASON_NO_ROOM_FOR_RESPONSE, "%" PRIu32 "|%" PRIu64, total_bytes,
                 runtime_here()->rules.state_bytes);
    memset(external->message, 0, sizeof external->message);
    (void)tasks_copy_message(external->message, sizeof external->message, stored, strlen(stored));
    external_save(external);
}

const uint8_t *tasks_parts_add(struct maroon_outside *external,
                               const struct maroon_answer_request *request,
                               struct maroon_answer_response *response) {
    struct runtime *runtime = runtime_here();
    uint32_t total_bytes = request->total_bytes;
    response->incomplete = true;
    if (request->offset_bytes == 0)
        tasks_parts_drop(external);
    response->stored_bytes = external->answer_bytes;
    if (request->offset_bytes != external->answer_bytes)
        return NULL;
    if (!has_room(runtime, external, total_bytes)) {
        refuse_for_room(external, total_bytes);
        response->stored_bytes = 0;
        response->no_room = true;
        return NULL;
    }
    pieces_write(external->id, PIECE_ANSWER, external->answer_bytes, request->response,
                 request->response_bytes);
    response->stored_bytes = external->answer_bytes += request->response_bytes;
    external_save(external);
    if (external->answer_bytes < total_bytes)
        return NULL;
    uint8_t *whole = module_scratch(total_bytes);
    pieces_read(runtime, external->id, PIECE_ANSWER, 0, whole, total_bytes);
    tasks_parts_drop(external);
    response->stored_bytes = 0;
    /* A delayed part of an earlier attempt's response may have been stored. */
    response->incomplete = parts_checksum(whole, total_bytes) != request->checksum;
    return response->incomplete ? NULL : whole;
}
