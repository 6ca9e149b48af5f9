#include <string.h>

#include "large.h"

#define PERIOD 251

enum mrn_code large_make(const struct large_length *request, struct large_blob *response) {
    struct large_setting setting = {0};
    uint8_t *bytes = mrn_alloc(request->length + PERIOD);
    (void)large_setting_get(0, &setting);
    for (uint32_t i = 0; i < PERIOD; i++)
        bytes[i] = (uint8_t)((i + setting.shift) % PERIOD);
    for (uint32_t done = PERIOD; done < request->length; done *= 2)
        memcpy(bytes + done, bytes, done < request->length - done ? done : request->length - done);
    response->payload = (struct mrn_bytes){bytes, request->length};
    return MRN_CODE_OK;
}

enum mrn_code large_shift(const struct large_setting *request, struct large_setting *response) {
    (void)large_setting_get(0, response);
    response->shift = request->shift;
    large_setting_save(response);
    return MRN_CODE_OK;
}
