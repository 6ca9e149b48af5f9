/* GET /v1/tx/<id> of a durable call that has not ended: where it stands, since when, and on what it
 * waits. */
#include "gateway/server/server.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/clock.h"
#include "common/text.h"
#include "gateway/client_system.h"
#include "gateway/core/task_state.h"
#include "gateway/server/failures.h"
#include "proto/reasons.h"
#include "proto/tasks.pb-c.h"
#include <maroon/error.h>

#define SHOW_TIMEOUT_US 3000000
#define TIME_BYTES 40

/* It may have gone on since it was looked at. One that has ended just now stands where it stood. */
static void take_line(struct request *r, const Maroon__V1__TaskLine *line, uint64_t epoch_seq) {
    if (line->stage < MAROON__V1__STAGE__STAGE_WAITING ||
        line->stage > MAROON__V1__STAGE__STAGE_PAUSED)
        return;
    r->answer.outcome =
        MRN_GATEWAY_WAITING + (uint32_t)(line->stage - MAROON__V1__STAGE__STAGE_WAITING);
    r->answer.epoch_seq = epoch_seq;
    r->changed_us = line->changed_us;
    struct reason_message error;
    r->waits_for =
        strdup(!line->blocked            ? line->waits_for
               : failures_are_visible(r) ? reason_text(MRN_CODE_UNKNOWN, line->waits_for, &error)
               : line->retried           ? "an automatic retry"
                                         : "an operator");
}

static void on_show(void *user, const struct mrn_gateway_answer *answer) {
    struct request *r = user;
    Maroon__V1__TaskFacts *facts =
        answer->error || answer->code
            ? NULL
            : maroon__v1__task_facts__unpack(NULL, answer->length_bytes, answer->bytes);
    if (facts && facts->line)
        take_line(r, facts->line, answer->epoch_seq);
    if (facts)
        maroon__v1__task_facts__free_unpacked(facts, NULL);
    server_resume(r);
}

/* On what does it wait? */
static void show(struct request *r) {
    Maroon__V1__TaskKey key = MAROON__V1__TASK_KEY__INIT;
    uint8_t bytes[16];
    key.id = r->answer.id;
    const struct mrn_gateway_read read = {.service = TASK_SERVICE,
                                          .method = TASK_SHOW,
                                          .bytes = bytes,
                                          .length_bytes = maroon__v1__task_key__pack(&key, bytes),
                                          .timeout_us = SHOW_TIMEOUT_US,
                                          .never_ordered = true};
    if (mrn_gateway_read_as(r->server->gateway, r->caller, &read, on_show, r))
        server_resume(r);
}

static void on_end(void *user, const struct mrn_gateway_answer *answer) {
    struct request *r = user;
    if (answer->error == MRN_ERR_TIMEOUT) {
        show(r);
        return;
    }
    if (!answer->error) /* else the gateway stops: it stands where it stood */
        server_take_answer(r, answer);
    server_resume(r);
}

void server_await_task(struct request *r) {
    uint64_t now_ms = clock_now_ms();
    if (now_ms >= r->wait_until_ms ||
        gateway_await_as(r->server->gateway, r->caller, r->answer.id,
                         1000 * (r->wait_until_ms - now_ms), on_end, r))
        show(r);
}

/* As protobuf writes a Timestamp in JSON. */
static void write_time(uint64_t time_us, char ret_text[TIME_BYTES]) {
    time_t seconds = (time_t)(time_us / 1000000);
    struct tm parts;
    gmtime_r(&seconds, &parts);
    size_t end = strftime(ret_text, TIME_BYTES, "%Y-%m-%dT%H:%M:%S", &parts);
    snprintf(ret_text + end, TIME_BYTES - end, ".%06uZ", (unsigned)(time_us % 1000000));
}

void server_answer_task(struct request *r) {
    static const char *const states[] = {"waiting", "undoing", "paused"};
    const struct mrn_gateway_answer *a = &r->answer;
    char begun[TIME_BYTES], changed[TIME_BYTES];
    const char *waits_for = r->waits_for ? r->waits_for : "";
    Maroon__V1__TaskState *state = maroon__v1__task_state__unpack(NULL, a->length_bytes, a->bytes);
    char *text = state ? malloc(512 + TEXT_ESCAPED_MAX(strlen(waits_for))) : NULL;
    if (text) {
        write_time(state->begun_us, begun);
        write_time(r->changed_us ? r->changed_us : state->changed_us, changed);
        size_t at = (size_t)snprintf(text, 512,
                                     "{\"id\":\"%" PRIu64 "\",\"state\":\"%s\",\"epoch\":\"%" PRIu64
                                     "\",\"begun\":\"%s\",\"since\":\"%s\",\"waitsFor\":\"",
                                     a->id, states[a->outcome - MRN_GATEWAY_WAITING], a->epoch_seq,
                                     begun, changed);
        at += text_escape(text + at, waits_for, strlen(waits_for));
        text[at++] = '"';
        text[at++] = '}';
        server_respond(r, 200, "application/json", text, at);
    }
    if (state)
        maroon__v1__task_state__free_unpacked(state, NULL);
    server_add_id(r);
}
