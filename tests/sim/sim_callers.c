#include "tests/sim/sim_callers.h"

#include <stdio.h>
#include <string.h>

#include "gateway/core/task_state.h"
#include "runtime/exec/read.h"
#include "tests/sim/sim_calls_app.h"
#include "tests/unit/runtime/vault_machine.h"

#define SLEEP_MAX_US 200000

enum who { ANONYMOUS, ANN, ANN_AS_STAFF, BOB, OPERATOR, WEBHOOK, CALLERS };
#define ENCODED(text) {sizeof text, text}
static const struct mrn_gateway_caller callers[CALLERS] = {
    [ANN] = ENCODED("acme:ann\0"),
    [ANN_AS_STAFF] = ENCODED("acme:ann\0staff\0"),
    [BOB] = ENCODED("acme:bob\0staff\0\0org\0seven"),
    [OPERATOR] = ENCODED("key:ops\0operator\0"),
    [WEBHOOK] = ENCODED("webhook:pay\0")};

enum { OPEN, STORE, KEEP, PEEK, METHODS };
static const struct {
    const char *name;
    uint32_t admitted; /* a bit for each caller */
} methods[METHODS] = {{"Open", (1 << CALLERS) - 1},
                      {"Store", 1 << ANN_AS_STAFF | 1 << BOB | 1 << OPERATOR},
                      {"Keep", 1 << ANN | 1 << ANN_AS_STAFF | 1 << BOB | 1 << OPERATOR},
                      {"Peek", 1 << ANN_AS_STAFF | 1 << BOB}};

static void wrong(const char *what) {
    if (!sim_calls_wrong[0])
        snprintf(sim_calls_wrong, sizeof sim_calls_wrong, "callers: %s", what);
}

static uint32_t name_id(const char *name) {
    return wire_name_id(name, strlen(name));
}

size_t sim_callers_request(uint64_t chance, struct wire_body_header *header, uint8_t *payload) {
    enum who who = (enum who)(chance % CALLERS);
    uint32_t method = (uint32_t)(chance >> 8) % METHODS;
    /* Anonymous calls have other keys, which a caller's retry would be allowed to find. */
    uint32_t key = (chance >> 12) % 2 ? 0 : 1 + method + (who == ANONYMOUS ? METHODS : 0);
    size_t count = vault_body_start(&callers[who], methods[method].name, key, header, payload);
    return count + vault_request(&callers[who], (enum vault_plan)((chance >> 16) % VAULT_PLANS),
                                 1 + (chance >> 24) % SLEEP_MAX_US, payload + count);
}

/* Returns false if the body is not from sim_callers_request. */
static bool identify(const struct runtime_body *body, enum who *ret_who, uint32_t *ret_method) {
    struct wire_body_header header;
    if (body->length_bytes < sizeof header)
        return false;
    memcpy(&header, body->bytes, sizeof header);
    if (header.service != name_id(VAULT_SERVICE))
        return false;
    const uint8_t *prefix = (const uint8_t *)body->bytes + sizeof header;
    if (header.flags & WIRE_BODY_EXTENDED)
        prefix += sizeof(struct wire_body_extension);
    *ret_who = header.flags & WIRE_BODY_CALLER ? ANN : ANONYMOUS;
    while (*ret_who != ANONYMOUS &&
           memcmp(prefix, &callers[*ret_who], caller_prefix_bytes(&callers[*ret_who])) != 0)
        ++*ret_who;
    for (*ret_method = 0; name_id(methods[*ret_method].name) != header.method;)
        ++*ret_method;
    return true;
}

/* Returns whether the rule refuses the call. */
static bool check_result(enum who who, uint32_t method, const struct runtime_result *result) {
    if (!(methods[method].admitted & 1U << who)) {
        if (result->code !=
            (who == ANONYMOUS ? MRN_CODE_UNAUTHENTICATED : MRN_CODE_PERMISSION_DENIED))
            wrong("a call got past its access rule");
        return true;
    }
    if (result->code != (method == KEEP ? WIRE_CODE_BEGUN : MRN_CODE_OK))
        wrong("a call that its rule admits has failed");
    else if (method != KEEP &&
             !vault_response_is_for(result->bytes, result->length_bytes, callers[who].bytes))
        wrong("a call got the result of another caller");
    return false;
}

bool sim_callers_executed(const struct runtime_epoch *epoch, const struct runtime_result *result) {
    const struct runtime_body *body = epoch->bodies;
    enum who who;
    uint32_t method;
    while (body->id != result->id)
        body++;
    return identify(body, &who, &method) && check_result(who, method, result);
}

static bool may_see(enum who viewer, enum who who) {
    return who == ANONYMOUS || viewer == OPERATOR ||
           strcmp(callers[viewer].bytes, callers[who].bytes) == 0;
}

static void check_durable_call(struct runtime *runtime, uint64_t id, enum who viewer,
                               enum who who) {
    uint8_t key[TASK_KEY_MAX_BYTES];
    struct runtime_result result;
    struct task_state state;
    if (runtime_read_as(runtime, 0, callers[viewer].bytes, callers[viewer].length_bytes,
                        name_id(TASK_SERVICE), name_id(TASK_LOOK), key, task_key_write(id, key),
                        &result) != 0 ||
        !task_state_read(result.bytes, result.length_bytes, &state))
        wrong("a durable call cannot be looked up");
    else if ((state.stage != TASK_UNKNOWN) != may_see(viewer, who))
        wrong("a durable call is shown to the wrong callers");
}

static void check_viewers(struct runtime *runtime, uint64_t id, enum who who) {
    struct runtime_range_facts range;
    struct runtime_result result;
    uint64_t durable_id;
    uint32_t copied;
    if (runtime_result_find(runtime, id, 0, &durable_id, sizeof durable_id, &result, &copied) !=
            RUNTIME_EXECUTED ||
        !runtime_range_find(runtime, wire_tx_range(id), &range))
        return;
    if (!runtime_result_is_visible(runtime, &result,
                                   &(struct runtime_viewer){.owner = range.owner}))
        wrong("a result is withheld from the range's owner");
    for (enum who viewer = 0; viewer < CALLERS; viewer++) {
        uint8_t digest[CALLER_DIGEST_BYTES];
        struct runtime_viewer asker = {viewer != ANONYMOUS ? digest : NULL, viewer == OPERATOR,
                                       range.owner + 1};
        caller_digest(callers[viewer].bytes, digest);
        if (runtime_result_is_visible(runtime, &result, &asker) != may_see(viewer, who))
            wrong("a result is shown to the wrong callers");
        if (result.code == WIRE_CODE_BEGUN)
            check_durable_call(runtime, durable_id, viewer, who);
    }
}

static void check_read(struct runtime *runtime, enum who who) {
    uint8_t request[VAULT_REQUEST_MAX_BYTES];
    struct runtime_result result;
    if (runtime_read_as(runtime, 0, callers[who].bytes, callers[who].length_bytes,
                        name_id(VAULT_SERVICE), name_id("Peek"), request,
                        vault_request(&callers[who], VAULT_SLEEP, 1, request), &result) != 0)
        wrong("a read was not answered");
    else
        (void)check_result(who, PEEK, &result);
}

void sim_callers_check(struct runtime *runtime, const struct runtime_epoch *epoch) {
    enum who who;
    uint32_t method;
    if (!runtime_has(runtime, FEATURE_CALLERS))
        return;
    check_read(runtime, (enum who)(epoch->seq % CALLERS));
    for (uint32_t i = 0; i < epoch->body_count; i++)
        if (identify(&epoch->bodies[i], &who, &method))
            check_viewers(runtime, epoch->bodies[i].id, who);
    if (vault_wrong_callers > 0)
        wrong("a method saw the wrong caller");
    vault_wrong_callers = 0;
}
