/* policy: the keys of outside-file that can be set for a service or for one of its methods.
 *
 * Purity: types only. */
#ifndef MAROON_OUTSIDE_POLICY_H
#define MAROON_OUTSIDE_POLICY_H

#include <stdbool.h>
#include <stdint.h>

#define POLICY_STATUS_FIRST 400
#define POLICY_STATUS_COUNT 200
#define POLICY_NOT_STARTED UINT8_MAX
#define POLICY_PATH_BYTES 128

enum policy_unusable { POLICY_UNUSABLE_HOLD = 1, POLICY_UNUSABLE_EMPTY, POLICY_UNUSABLE_RETRY };

/* In a section of the file, 0 means that the key is not set. */
struct policy {
    uint32_t timeout_ms, attempts, pause_ms, pause_max_ms, retry_for_s;
    uint32_t route_at_once; /* of each route action */
    uint32_t wait_for_s;    /* may be set to 0; its default depends on the application */
    bool has_wait_for_s;
    uint32_t on_unusable; /* enum policy_unusable */
    /* For each 4xx status that the key `status` declares final, its enum mrn_code plus 1.
     * POLICY_NOT_STARTED for each status of the key `not-started`. */
    uint8_t statuses[POLICY_STATUS_COUNT];
    char error_message[POLICY_PATH_BYTES]; /* REST: where an error has its message */
};

#endif
