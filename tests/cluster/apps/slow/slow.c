#ifndef __wasm__
#    include <unistd.h>
#endif

#include "slow.h"

enum mrn_code slow_write(const struct slow_duration *request, struct slow_duration *response) {
#ifdef __wasm__
    for (volatile uint32_t forever = request->ms; forever;)
        continue;
#else
    for (uint32_t i = 0; i < request->ms; i += 10) /* io_uring may interrupt a sleep */
        usleep(10000);
#endif
    *response = *request;
    return MRN_CODE_OK;
}

enum mrn_code slow_read(const struct slow_duration *request, struct slow_duration *response) {
    return slow_write(request, response);
}

enum mrn_code slow_longest(const struct slow_duration *request, struct slow_duration *response) {
    return slow_write(request, response);
}

enum mrn_code slow_quick(const struct slow_duration *request, struct slow_duration *response) {
    *response = *request;
    return MRN_CODE_OK;
}
