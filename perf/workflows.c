#include "perf/workflows.h"

#include <string.h>

#include "perf/probe.h"
#include "proto/tasks.pb-c.h"
#include <maroon/code.h>
#include <maroon/error.h>

#define GATEWAY 1
#define OFFER_US 100000

static uint32_t name_id(const char *name) {
    return wire_name_id(name, strlen(name));
}

static void submit(struct perf_workflows *w, uint64_t now_us, const char *method,
                   const ProtobufCMessage *message) {
    uint8_t bytes[128];
    const uint32_t length_bytes = (uint32_t)protobuf_c_message_pack(message, bytes);
    const int error = perf_client_submit_system(w->client, now_us, name_id("maroon.v1.Tasks"),
                                                name_id(method), bytes, length_bytes, w);
    if (error)
        probe_die("%s: %s", method, mrn_error_text(error));
    w->sent_us = now_us;
}

static void answer(struct perf_workflows *w, uint64_t now_us, const struct wire_lease *lease) {
    static uint8_t receipt[] = {1 << 3, 100}; /* its balance */
    if (lease->number != w->next_lease++)
        probe_die("lease %u is out of order", lease->number);

    Maroon__V1__AnswerRequest request = MAROON__V1__ANSWER_REQUEST__INIT;
    request.ask = lease->ask;
    request.gateway = GATEWAY;
    request.outcome = MAROON__V1__OUTCOME__OUTCOME_ANSWERED;
    request.response = (ProtobufCBinaryData){sizeof receipt, receipt};
    request.attempts = 1;
    request.offer_end = w->next_lease + PERF_WORKFLOWS_MAX;
    submit(w, now_us, "Answer", &request.base);
}

static bool take_frame(void *context, uint64_t now_us, uint8_t node,
                       const struct wire_frame *frame) {
    (void)node;
    struct perf_workflows *w = context;
    if (frame->kind != WIRE_RESULT)
        return false;

    const struct wire_result *result = (const void *)frame->payload;
    if (frame->flags & WIRE_RESULT_LEASE) {
        answer(w, now_us, (const void *)(result + 1));
        return true;
    }

    for (uint32_t i = 0; result->code != WIRE_CODE_BEGUN && i < w->count; i++) {
        if (w->calls[i].id != result->id)
            continue;
        const struct gateway_core_done done = {.user = w->calls[i].user,
                                               .id = result->id,
                                               .epoch_seq = result->epoch_seq,
                                               .code = result->code};
        w->calls[i] = w->calls[--w->count];
        w->done(w->context, done.user, &done);
        return true;
    }
    return false;
}

void perf_workflows_poll(struct perf_workflows *w, uint64_t now_us) {
    if (w->sent_us && now_us - w->sent_us > OFFER_US)
        probe_die("%u workflows make no progress", w->count);
    if (w->sent_us)
        return;

    uint32_t provider = name_id("workflow.v1.Provider");
    Maroon__V1__ClaimRequest claim = MAROON__V1__CLAIM_REQUEST__INIT;
    claim.gateway = GATEWAY;
    claim.max = PERF_WORKFLOWS_MAX;
    claim.line = 1;
    claim.n_services = 1;
    claim.services = &provider;
    claim.long_messages = claim.offers = true;
    perf_client_intercept(w->client, take_frame, w);
    submit(w, now_us, "Claim", &claim.base);
}

bool perf_workflows_take(struct perf_workflows *w, const struct gateway_core_done *done) {
    if (done->user == w) {
        if (done->code != MRN_CODE_OK)
            probe_die("a Claim or Answer failed with code %u", done->code);
        return true;
    }
    if (done->code != WIRE_CODE_BEGUN)
        return false;

    w->calls[w->count].id = done->id;
    w->calls[w->count++].user = done->user;
    return true;
}
