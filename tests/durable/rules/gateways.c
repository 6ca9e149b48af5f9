#include "gateways.h"

/* Its interface has one instance on a thread. The model needs several, on none. */
#include "gateway/outside/outside.c" // NOLINT(bugprone-suspicious-include)

#include "clock.h"
#include "node.h"
#include "proto/levels.h"
#include "proto/parts.h"
#include "proto/wire.h"
#include <maroon/error.h>

#define GATEWAYS_MAX 2
#define LOST_ONE_IN 30 /* of the leases, and of the responses to Answer */

struct nodes {
    struct nodes *older;
    struct loop loop;
    uint32_t range;
    struct outside outside;
};

struct nodes_question {
    struct nodes *gateway;
    nodes_callback callback;
    void *context;
    struct mrn_gateway_answer answer;
    uint8_t *bytes;
    bool is_lost;
};

extern const unsigned char rules_set[];
extern const size_t rules_set_bytes;

static struct nodes *gateways[GATEWAYS_MAX], *newest;
static const char *file_path;

/* ---- level 9 ----
 *
 * Only the gateways of earlier releases serve this level, but nodes must still replay their work and finish their calls.
 * These functions make today's gateway act like one of them. */

/* Without lines, every waiting call can be claimed, and none is starved. */
static void count_claimable(const Maroon__V1__WaitingRequest *request,
                            struct mrn_gateway_answer *answer) {
    static uint8_t bytes[4096];
    Maroon__V1__WaitingResponse *response =
        maroon__v1__waiting_response__unpack(NULL, answer->length_bytes, answer->bytes);
    response->claimable = request->starved ? 0 : (uint32_t)response->count;
    assert(protobuf_c_message_get_packed_size(&response->base) <= sizeof bytes);
    answer->length_bytes = protobuf_c_message_pack(&response->base, bytes);
    answer->bytes = bytes;
    maroon__v1__waiting_response__free_unpacked(response, NULL);
}

static Maroon__V1__Outcome outcome_of_level_9(struct nodes *gateway,
                                              const Maroon__V1__AnswerRequest *answer) {
    if (answer->outcome == MAROON__V1__OUTCOME__OUTCOME_FAULT)
        return outside_leases_find(&gateway->outside, answer->ask)->state.reads
                   ? MAROON__V1__OUTCOME__OUTCOME_ANSWERED
                   : MAROON__V1__OUTCOME__OUTCOME_NOT_DONE;
    return answer->outcome == MAROON__V1__OUTCOME__OUTCOME_CRASHED
               ? MAROON__V1__OUTCOME__OUTCOME_UNKNOWN
               : answer->outcome;
}

/* ---- gateway/outside/nodes.h ---- */

static struct nodes_question *new_question(struct nodes *gateway, nodes_callback callback,
                                           void *context) {
    struct nodes_question *question = allocate(sizeof *question);
    *question = (struct nodes_question){gateway, callback, .context = context};
    return question;
}

static void deliver(void *context) {
    struct nodes_question *question = context;
    if (question->callback)
        question->callback(question->context, &question->answer);
    free(question->bytes);
    free(question);
}

static void send_answer(void *context, const struct mrn_gateway_answer *answer) {
    struct nodes_question *question = context;
    question->answer = *answer;
    question->answer.bytes = question->bytes = allocate(answer->length_bytes + 1);
    if (answer->length_bytes)
        memcpy(question->bytes, answer->bytes, answer->length_bytes);
    if (question->is_lost)
        question->answer.error = MRN_ERR_TIMEOUT;
    /* A pinned request saves its gateway a read, which must not shift the times of a run with moves. */
    clock_after(&question->gateway->loop, node_twins ? 0 : 1, deliver, question);
}

struct nodes_question *nodes_read(struct nodes *nodes, const char *method, const void *request,
                                  nodes_callback callback, void *context) {
    struct nodes_question *question = new_question(nodes, callback, context);
    struct mrn_gateway_answer answer = node_read(TASKS, method, request);
    if (!answer.error && !strcmp(method, "Waiting") && !level_has(node_level(), FEATURE_LINES))
        count_claimable(request, &answer);
    send_answer(question, &answer);
    return question;
}

struct nodes_question *nodes_call(struct nodes *nodes, const char *method, const void *request,
                                  nodes_callback callback, void *context) {
    struct nodes_question *question = new_question(nodes, callback, context);
    Maroon__V1__AnswerRequest answer;
    if (!strcmp(method, "Answer")) {
        answer = *(const Maroon__V1__AnswerRequest *)request;
        request = &answer;
        if (!level_has(node_level(), FEATURE_DECISIONS))
            answer.outcome = outcome_of_level_9(nodes, &answer);
        question->is_lost = !scenario_draw(now_ms, LOST_ONE_IN);
        trace("gateway %u reports %s for request %" PRIu64 "%s: %s", nodes->range,
              maroon__v1__outcome__descriptor.values[answer.outcome].name, answer.ask,
              question->is_lost ? ", and gets no response" : "", answer.message);
    }
    (void)node_submit(nodes->range, TASKS, method, request, send_answer, question);
    return question;
}

void nodes_forget(struct nodes_question *question) {
    if (question)
        question->callback = NULL;
}

struct messages_limits nodes_limits(struct nodes *nodes) {
    (void)nodes;
    return (struct messages_limits){PARTS_MESSAGE_BYTES, PARTS_PART_BYTES, 1 << 20};
}

void nodes_wake(struct nodes *nodes) {
    (void)nodes;
}

static void take_lease(void *context, const struct mrn_gateway_answer *answer) {
    outside_offers_take(context, answer, answer->logical_time_us * 1000);
}

static void send_lease(void *context, const struct mrn_gateway_answer *answer) {
    struct nodes *gateway = context;
    if (scenario_draw(now_ms, LOST_ONE_IN))
        send_answer(new_question(gateway, take_lease, &gateway->outside), answer);
    else
        trace("gateway %u misses a lease", gateway->range);
}

/* ---- the interface ---- */

void gateways_prepare(const char *outside_file) {
    static const uint8_t ABI_2[] = {0xe8, 0xe0, 0x18, 2}; /* the generator's mark: field 50701 */
    char error[CATALOG_TEXT_BYTES];
    uint8_t *set = allocate(rules_set_bytes + sizeof ABI_2);
    memcpy(mempcpy(set, rules_set, rules_set_bytes), ABI_2, sizeof ABI_2);
    const struct catalog_application application = {
        .name = "rules", .schema = set, .schema_bytes = rules_set_bytes + sizeof ABI_2};
    catalog_use(catalog_make(&application, 1, error));
    free(set);

    mrn_log_set_level(MRN_LOG_ERROR);
    file_path = outside_file;
}

static struct nodes **slot_of(uint32_t index) {
    return &gateways[index % scenario.gateway_count];
}

void gateway_start(uint32_t index) {
    char error[SERVICES_TEXT_BYTES];
    struct nodes *gateway = *slot_of(index) = allocate(sizeof *gateway);
    struct outside *o = &gateway->outside;
    gateway->older = newest;
    newest = gateway;
    gateway->loop.poll_timer = &o->look_timer;
    o->number = gateway->range = node_connect(send_lease, gateway);
    o->lease_ns = LEASE_USUAL_NS;
    o->loop = &gateway->loop;
    o->http = http_client_create(o->loop);
    o->nodes = gateway;
    TAILQ_INIT(&o->reports);
    snprintf(o->file, sizeof o->file, "%s", file_path);

    struct services *services = open_file(o, error);
    if (!services) {
        puts(error);
        abort();
    }
    use(o, services);
    tick(o);
}

void gateway_crash(uint32_t index) {
    (*slot_of(index))->loop.dead = true;
    gateway_start(index);
}

void gateways_crash_all(void) {
    for (struct nodes *gateway = newest; gateway; gateway = gateway->older)
        gateway->loop.dead = true;
    for (uint32_t i = 0; i < scenario.gateway_count; i++)
        gateway_start(i);
}

void gateway_drain(uint32_t index) {
    struct outside *o = &(*slot_of(index))->outside;
    (void)give_back_calls(o, false);
    outside_claims_look(o);
    gateway_start(index);
}

static void on_response(void *context, const struct mrn_gateway_answer *answer) {
    struct nodes *gateway = context;
    if (answer->code == WIRE_CODE_BEGUN)
        clock_after(&gateway->loop, 1, outside_claims_wake, &gateway->outside);
}

uint64_t gateway_call(uint32_t index, const char *method, const void *request) {
    struct nodes *gateway = *slot_of(index);
    return node_submit(gateway->range, RUNNER, method, request, on_response, gateway);
}

/* ---- only the thread of outside.c uses these, and it never starts ---- */

struct nodes *nodes_open(struct loop *loop, struct mrn_gateway *gateway,
                         const struct nodes_listener *listener) {
    (void)loop, (void)gateway, (void)listener;
    return NULL;
}

void nodes_free(struct nodes *nodes) {
    (void)nodes;
}

struct loop *loop_create(void) {
    return NULL;
}

void loop_run_once(struct loop *loop, uint64_t max_wait_ms) {
    (void)loop, (void)max_wait_ms;
}

void loop_destroy(struct loop *loop) {
    (void)loop;
}

char *http_answer_take_body(const struct http_answer *answer) {
    (void)answer;
    return NULL;
}

void http_client_destroy(struct http_client *client) {
    (void)client;
}
