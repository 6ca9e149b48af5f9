/* import_gateway: sends the requests of proto/wire_import.h to gateways, several at a time. A request
 * is repeated, at the next gateway, until it has an outcome; all of them are safe to repeat.
 *
 * Threads: one. Errors: reported on stderr; exits when out of memory. */
#ifndef MAROON_CTL_IMPORT_GATEWAY_H
#define MAROON_CTL_IMPORT_GATEWAY_H

#include "ctl/ctl.h"
#include "proto/reasons.h"

#define IMPORT_IN_FLIGHT 4

struct import_gateway;

struct import_answer {
    uint32_t slot;
    bool ok;
    const uint8_t *bytes; /* if ok; valid until the slot is used again */
    size_t length_bytes;
    /* Otherwise. */
    int64_t row; /* the position of the row that failed, or -1 */
    char message[REASON_TEXT_BYTES];
};

/* Returns NULL after reporting an invalid flag. */
struct import_gateway *import_gateway_open(const struct ctl_import_flags *flags);
void import_gateway_close(struct import_gateway *gateway);

/* Starts a request in a free slot below IMPORT_IN_FLIGHT. The bytes must stay until it is answered. */
void import_gateway_send(struct import_gateway *gateway, uint32_t slot, const char *method,
                         const void *bytes, size_t length_bytes);

/* Waits for the outcome of any request, which frees its slot. Returns false if none is in flight. */
bool import_gateway_receive(struct import_gateway *gateway, struct import_answer *ret_answer);

/* Whether a request was repeated that may have been executed. */
bool import_gateway_repeated(const struct import_gateway *gateway);

#endif
