/* app_outside: mocks of an application's external services. A mock does not respond until the test gives
 * it an answer. This file claims and answers external calls in the state, as a gateway does.
 * A method is identified by its position in schema.outside, and messages are encoded.
 *
 * Threads: one. Ownership: `epochs` and the schema must outlive it; answers are copied.
 * Errors: an int is 0 or an error of app_epochs.h. */
#ifndef MAROON_CTL_APP_OUTSIDE_H
#define MAROON_CTL_APP_OUTSIDE_H

#include <maroon/code.h>

#include "ctl/app/app_epochs.h"
#include "schema/schema.h"

struct app_bytes {
    const uint8_t *bytes;
    size_t length_bytes;
};

/* How a call ended. */
struct app_outcome {
    enum mrn_code code;
    const char *message;       /* "" with MRN_CODE_OK */
    struct app_bytes response; /* empty with any other code */
    uint32_t http_status;      /* a failure's own, or 0 */
    const char *http_body;     /* likewise, or ""; not for mocks */
    bool is_fault;             /* only for mocks: the error is a crash, and not a refusal */
};

struct app_outside;

struct app_outside *app_outside_open(const struct schema *schema, struct app_epochs *epochs);
void app_outside_close(struct app_outside *outside);

/* Sets the answer to all requests of the method, also to those that wait. */
void app_outside_answer(struct app_outside *outside, uint32_t method,
                        const struct app_outcome *answer);

/* Called once for each request of an intercepted method, between epochs. It may run further epochs. A
 * result other than 0 ends app_outside_serve. */
typedef int (*app_outside_listener)(void *user, uint32_t method, uint32_t number);
void app_outside_listen(struct app_outside *outside, app_outside_listener listener, void *user);

/* Replaces the method's fixed answer with calls of the listener. */
void app_outside_intercept(struct app_outside *outside, uint32_t method);

/* The number of requests that the method got. The functions below take a smaller `number`. */
uint32_t app_outside_count(const struct app_outside *outside, uint32_t method);
struct app_bytes app_outside_request(const struct app_outside *outside, uint32_t method,
                                     uint32_t number);

/* Sets the answer to one request, which app_outside_serve delivers. Returns false if it has one. */
bool app_outside_respond(struct app_outside *outside, uint32_t method, uint32_t number,
                         const struct app_outcome *answer);

/* Describes a durable call's wait for operators: "Order id 17, until 2026-01-02 03:00:00".
 * Returns whether the passage of time alone ends the wait. */
#define APP_OUTSIDE_TEXT_BYTES 400
bool app_outside_waits_for(struct app_outside *outside, uint64_t task,
                           char ret_text[APP_OUTSIDE_TEXT_BYTES]);

/* Whether the node is going to retry a read that has crashed. */
bool app_outside_retries_read(struct app_outside *outside);

/* Calls a read method of maroon.v1.Tasks. Returns the response, which the caller frees, or NULL. */
void *app_outside_read(struct app_epochs *epochs, const char *name, const ProtobufCMessage *request,
                       const ProtobufCMessageDescriptor *type);

/* Cancels a durable call, as an operator does. */
int app_outside_cancel(struct app_outside *outside, uint64_t task, bool *ret_cancelled);

/* Claims the pending external calls, and delivers the responses that are set. */
int app_outside_serve(struct app_outside *outside);

#endif
