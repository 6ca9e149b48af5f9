/* sizes.v1.Sizes: returns what it is given, or as many bytes as it is asked for. */
#include <string.h>

#include "sizes.h"

#define PERIOD 251

enum mrn_code sizes_copy(const struct sizes_blob *request, struct sizes_blob *response) {
    response->payload_bytes = request->payload_bytes;
    memcpy(response->payload, request->payload, request->payload_bytes);
    return MRN_CODE_OK;
}

enum mrn_code sizes_peek(const struct sizes_blob *request, struct sizes_blob *response) {
    return sizes_copy(request, response);
}

enum mrn_code sizes_make(const struct sizes_length *request, struct sizes_blob *response) {
    if (request->length > sizeof response->payload)
        return mrn_fail(MRN_CODE_OUT_OF_RANGE, "too long");
    response->payload_bytes = request->length;
    for (uint32_t i = 0; i < request->length && i < PERIOD; i++)
        response->payload[i] = (uint8_t)i;
    /* A loop over all bytes would exceed the work limit of a call. */
    for (uint32_t done = PERIOD; done < request->length; done *= 2)
        memcpy(response->payload + done, response->payload,
               done < request->length - done ? done : request->length - done);
    return MRN_CODE_OK;
}

enum mrn_code sizes_make_later(struct mrn_task *task, const struct sizes_length *request,
                               struct sizes_blob *response) {
    mrn_sleep(task, 1000);
    return sizes_make(request, response);
}

enum mrn_code sizes_say(const struct sizes_words *request, struct sizes_words *response) {
    *response = *request;
    return MRN_CODE_OK;
}

enum mrn_code sizes_sleep(struct mrn_task *task, const struct sizes_delay *request,
                          struct sizes_delay *response) {
    *response = *request;
    mrn_sleep(task, request->delay_us);
    return MRN_CODE_OK;
}
