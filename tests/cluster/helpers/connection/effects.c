/* Every way in which a call can end. Each case compares the reported effect with the counter. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/cluster/helpers/connection/harness.h"

#define SHORT_US 50000

static struct mrn_client_options keyed(const char *key) {
    return (struct mrn_client_options){.key = key, .key_bytes = strlen(key)};
}

static struct mrn_gateway_caller teller(const char *id) {
    struct mrn_gateway_caller caller;
    CHECK(mrn_gateway_caller_init(&caller, id) == 0);
    CHECK(mrn_gateway_caller_add_role(&caller, "teller") == 0);
    return caller;
}

static void refusals(void) {
    struct mrn_client *client = open_with(NULL);
    const uint64_t id = new_counter();
    const struct mrn_gateway_caller caller = teller("ann");
    struct mrn_client_result r = EXPECT(call(client, "Add", (struct step){.id = id}), OK, APPLIED);
    CHECK(reading_of(r).value == 1 && r.epoch != 0 && r.id.number != 0 && !r.is_running);

    r = EXPECT(call(client, "Add", (struct step){.id = id, .failure = 1}), ABORTED, NONE);
    CHECK(strcmp(r.message, "as requested") == 0 && !r.is_retryable && r.length_bytes == 0);
    r = EXPECT(call(client, "Add", (struct step){.id = id, .failure = 2}), INTERNAL, NONE);
    CHECK(strstr(r.message, "unreachable") && !strstr(r.message, "[maroon:"));
    EXPECT(call(client, "Slow", (struct step){.id = id, .failure = 1}), ABORTED, NONE);
    EXPECT(call(client, "Missing", (struct step){.id = id}), UNIMPLEMENTED, NONE);
    EXPECT(call(client, "Guarded", (struct step){.id = id}), UNAUTHENTICATED, NONE);
    r = EXPECT(call(client, "Place", (struct step){.id = 3}), UNIMPLEMENTED, NONE);
    CHECK(strstr(r.message, "names partition 3") && !r.is_retryable);
    CHECK(counter_of(client, id).value == 1);
    EXPECT(call(client, "Guarded", (struct step){.id = id, .options.caller = &caller}), OK,
           APPLIED);

    const struct step queued = {.id = id, .sleep_us = FOREVER_US, .options.kind = MRN_CLIENT_START};
    EXPECT(call(client, "Queued", queued), OK, APPLIED);
    EXPECT(call(client, "Queued", queued), OK, APPLIED);
    CHECK(EXPECT(call(client, "Queued", queued), RESOURCE_EXHAUSTED, NONE).is_retryable);
    mrn_client_close(client);
}

static void bad_input(void) {
    struct mrn_client *client = NULL;
    char error[MRN_CLIENT_ERROR_BYTES], key[MRN_CLIENT_KEY_MAX_BYTES + 2] = "";
    CHECK(mrn_client_open((const char *[]){"nonsense=1", NULL}, &client, error) < 0);
    CHECK(!client && strstr(error, "nonsense"));
    mrn_client_close(client);

    client = open_ready(NULL);
    const struct mrn_gateway_caller broken = {.length_bytes = 3, .bytes = "abc"};
    memset(key, 'k', MRN_CLIENT_KEY_MAX_BYTES + 1);
    const char caller_key[80] = "the shape of a caller's key";
    const struct mrn_client_options invalid[] = {keyed(key),
                                                 keyed(""),
                                                 {.key = caller_key, .key_bytes = 80},
                                                 {.caller = &broken},
                                                 {.kind = (enum mrn_client_kind)9}};
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
        EXPECT(call(client, "Add", (struct step){.options = invalid[i]}), INVALID_ARGUMENT, NONE);
    EXPECT(await(client, (struct mrn_client_id){0}, 0), INVALID_ARGUMENT, UNKNOWN);
    EXPECT(call(client, "Add", (struct step){.padding_bytes = 1 << 20}), RESOURCE_EXHAUSTED, NONE);
    mrn_client_close(client);
}

static void keys(void) {
    struct mrn_client *first = open_with(NULL), *second = open_with(NULL);
    const struct mrn_gateway_caller caller = teller("ann");
    char key[MRN_CLIENT_KEY_MAX_BYTES + 1];
    struct step step = {.id = new_counter()};
    snprintf(key, sizeof key, "%0255llu", (unsigned long long)step.id);
    step.options = keyed(key);
    CHECK(reading_of(EXPECT(call(first, "Add", step), OK, APPLIED)).value == 1);
    CHECK(reading_of(EXPECT(call(second, "Add", step), OK, APPLIED)).value == 1);

    char action[512];
    snprintf(action, sizeof action, "add_over_http %llu %s", (unsigned long long)step.id, key);
    ask(action);
    step.sequence = 7;
    CHECK(strstr(EXPECT(call(first, "Add", step), FAILED_PRECONDITION, NONE).message, "another"));
    CHECK(counter_of(first, step.id).value == 1);
    step.options.caller = &caller;
    CHECK(reading_of(EXPECT(call(first, "Add", step), OK, APPLIED)).value == 2);

    key[0] = 'd';
    step = (struct step){.id = step.id, .failure = 1, .sleep_us = 1000, .options = keyed(key)};
    const struct mrn_client_id id = EXPECT(call(first, "Slow", step), ABORTED, APPLIED).id;
    CHECK(EXPECT(call(second, "Slow", step), ABORTED, APPLIED).id.number == id.number);
    CHECK(counter_of(first, step.id).value == 3);
    mrn_client_close(first);
    mrn_client_close(second);
}

static void reads(void) {
    struct mrn_client *writer = open_with(NULL), *reader = open_with(NULL);
    const struct mrn_gateway_caller caller = teller("ann");
    struct step step = {.id = new_counter()};
    const uint64_t epoch = EXPECT(call(writer, "Add", step), OK, APPLIED).epoch;
    step.options = (struct mrn_client_options){
        .kind = MRN_CLIENT_READ, .after_epoch = epoch, .caller = &caller};
    struct mrn_client_result r = EXPECT(call(reader, "Get", step), OK, NONE);
    CHECK(reading_of(r).value == 1 && r.epoch >= epoch && r.id.number == 0);

    step.failure = 1;
    CHECK(!EXPECT(call(reader, "Get", step), ABORTED, NONE).is_retryable);
    step.failure = 0;
    CHECK(EXPECT(call(reader, "Add", step), OK, APPLIED).id.number != 0);
    EXPECT(call(reader, "Missing", step), UNIMPLEMENTED, NONE);
    step.padding_bytes = 5000;
    CHECK(reading_of(EXPECT(call(reader, "Get", step), OK, APPLIED)).value == 2);

    step.padding_bytes = 0;
    step.options.after_epoch = UINT64_C(1) << 50;
    step.options.timeout_us = SHORT_US;
    r = call(reader, "Get", step);
    CHECK(r.code != MRN_CODE_OK && r.effect == MRN_EFFECT_NONE && r.is_retryable);
    mrn_client_close(writer);
    mrn_client_close(reader);
}

/* Waits until the call is known to be running. */
static struct mrn_client_result await_running(struct mrn_client *client, struct mrn_client_id id) {
    for (uint64_t timeout_us = SHORT_US; timeout_us < PATIENCE_US; timeout_us *= 2) {
        const struct mrn_client_result r =
            EXPECT(await(client, id, timeout_us), DEADLINE_EXCEEDED, UNKNOWN);
        if (r.is_running)
            return r;
    }
    fail(__FILE__, __LINE__, "the call is not reported as running");
}

static void durable_calls(void) {
    struct mrn_client *client = open_ready(NULL), *other = open_with(NULL);
    struct step step = {.id = new_counter(), .sleep_us = 1000};
    CHECK(reading_of(EXPECT(call(client, "Slow", step), OK, APPLIED)).value == 1);
    step.failure = 1;
    struct mrn_client_result r = EXPECT(call(client, "Slow", step), ABORTED, APPLIED);
    CHECK(!r.is_running && !r.is_retryable);
    EXPECT(await(other, r.id, 0), ABORTED, APPLIED);

    step = (struct step){.id = step.id, .sleep_us = 200000, .options.kind = MRN_CLIENT_START};
    r = EXPECT(call(client, "Slow", step), OK, APPLIED);
    CHECK(r.is_running && r.length_bytes == 0);
    CHECK(reading_of(EXPECT(await(other, r.id, 0), OK, APPLIED)).value == 3);
    CHECK(!EXPECT(await(client, r.id, 0), OK, APPLIED).is_running);
    CHECK(!EXPECT(call(client, "Add", step), OK, APPLIED).is_running);

    /* A trap pauses the call. */
    step = (struct step){
        .id = step.id, .failure = 2, .sleep_us = 1000, .options.timeout_us = 4 * SHORT_US};
    r = EXPECT(call(client, "Slow", step), DEADLINE_EXCEEDED, UNKNOWN);
    CHECK(strstr(await_running(other, r.id).message, "still running"));
    CHECK(counter_of(other, step.id).value == 5);
    mrn_client_close(client);
    mrn_client_close(other);
}

/* The end of the call arrives, but not the packet that says it has begun. */
static struct mrn_client_result lose_acceptance(struct mrn_client *client) {
    struct mrn_client *other = open_ready(NULL);
    const struct step step = {.id = new_counter(), .failure = 1, .sleep_us = 300000};
    static struct outcome outcome;
    submit(client, "Slow", step, &outcome);
    CHECK(mrn_client_poll(client, 0) == 0);
    const int socket = last_socket();
    while (counter_of(other, step.id).value == 0)
        continue;
    discard_packets(socket);
    EXPECT(call(other, "Slow", step), ABORTED, APPLIED); /* it ends after the first */
    poll_until(client, &outcome, 1);
    mrn_client_close(other);
    return outcome.result;
}

static void lost_acceptance(void) {
    struct mrn_client *client = open_ready(NULL);
    EXPECT(lose_acceptance(client), ABORTED, APPLIED);
    mrn_client_close(client);
}

static void timeouts(void) {
    struct mrn_client *client = open_ready(NULL), *other = open_ready(NULL);
    struct step step = {.id = new_counter(), .options.timeout_us = SHORT_US};
    drops_sends = true;
    const uint64_t since_us = now_us();
    const struct mrn_client_result r =
        EXPECT(call(client, "Add", step), DEADLINE_EXCEEDED, UNKNOWN);
    CHECK(now_us() - since_us >= SHORT_US && r.id.number != 0 && r.is_retryable);
    EXPECT(await(client, r.id, SHORT_US), DEADLINE_EXCEEDED, UNKNOWN);

    /* The connection has no key range yet, so the call must never execute. */
    struct mrn_client *unheard = open_with(NULL);
    const struct mrn_client_result unsent = EXPECT(call(unheard, "Add", step), UNAVAILABLE, NONE);
    CHECK(strstr(unsent.message, "no node answers") && unsent.id.number == 0);
    step.options.kind = MRN_CLIENT_READ;
    EXPECT(call(unheard, "Get", step), UNAVAILABLE, NONE);
    drops_sends = false;

    EXPECT(await(other, r.id, SHORT_US), DEADLINE_EXCEEDED, UNKNOWN);
    CHECK(reading_of(EXPECT(await(client, r.id, 0), OK, APPLIED)).value == 1);
    CHECK(reading_of(EXPECT(await(other, r.id, 0), OK, APPLIED)).value == 1);
    CHECK(counter_of(unheard, step.id).value == 1);
    mrn_client_close(unheard);
    mrn_client_close(client);
    mrn_client_close(other);
}

/* More calls time out than the window holds. Exactly those with an unknown effect may execute. */
static void timeouts_behind_window(void) {
    enum { COUNT = 6000 };
    static struct outcome outcomes[COUNT];
    struct mrn_client *client = open_ready(NULL);
    struct step step = {.id = new_counter(), .options.timeout_us = SHORT_US};
    drops_sends = true;
    for (step.sequence = 1; step.sequence <= COUNT; step.sequence++)
        submit(client, "Add", step, &outcomes[step.sequence - 1]);
    uint64_t unknown = 0;
    for (uint32_t i = 0; i < COUNT; i++) {
        poll_until(client, &outcomes[i], 1);
        const struct mrn_client_result r = outcomes[i].result;
        CHECK(r.effect != MRN_EFFECT_APPLIED && r.is_retryable);
        CHECK((r.effect == MRN_EFFECT_UNKNOWN) == (r.id.number != 0));
        unknown += r.effect == MRN_EFFECT_UNKNOWN;
    }
    drops_sends = false;
    const struct reading counter = counter_of(client, step.id);
    CHECK(unknown > 0 && unknown < COUNT && counter.value <= unknown && counter.inversions == 0);
    mrn_client_close(client);
}

static void sealed(void) {
    struct mrn_client *client = open_ready(NULL), *other = open_ready(NULL);
    const struct step step = {.id = new_counter(), .options.timeout_us = SHORT_US};
    drops_sends = true;
    const struct mrn_client_id id =
        EXPECT(call(client, "Add", step), DEADLINE_EXCEEDED, UNKNOWN).id;
    drops_sends = false;
    CHECK(EXPECT(await(other, id, 0), ABORTED, NONE).is_retryable);
    EXPECT(await(client, id, 0), ABORTED, NONE);
    CHECK(counter_of(client, step.id).value == 0);
    mrn_client_close(client);
    mrn_client_close(other);
}

/* Two other connections hold the range in turn, so the first cannot learn where its own ids ended. */
static void lost_range(void) {
    struct mrn_client *client = open_ready("key-range=5000");
    const struct step step = {.id = new_counter()};
    struct outcome outcome = {0};
    submit(client, "Add", step, &outcome);
    CHECK(mrn_client_poll(client, 0) == 0);
    const int socket = last_socket();
    mrn_client_close(open_ready("key-range=5000"));
    struct mrn_client *successor = open_ready("key-range=5000");
    CHECK(mrn_client_start_thread(successor) == 0);
    discard_packets(socket);
    poll_until(client, &outcome, 1);
    CHECK(EXPECT(outcome.result, UNKNOWN, UNKNOWN).id.number != 0);
    CHECK(counter_of(client, step.id).value == 1);
    mrn_client_close(client);
    mrn_client_close(successor);
}

static void awaits(void) {
    enum { COUNT = 500, LATER = 6000 };
    static struct outcome started[COUNT], ended[COUNT], later;
    struct mrn_client *client = open_with(NULL), *other = open_with(NULL);
    const struct mrn_gateway_caller ann = teller("ann"), bob = teller("bob");
    struct step step = {.id = new_counter(), .sleep_us = 100000, .options.kind = MRN_CLIENT_START};
    for (uint32_t i = 0; i < COUNT; i++) {
        step.failure = i % 4 / 2;
        submit(client, i % 2 ? "Slow" : "Add", step, &started[i]);
    }
    for (uint32_t i = 0; i < COUNT; i++) {
        poll_until(client, &started[i], 1);
        const struct mrn_client_options options = {.kind = MRN_CLIENT_AWAIT,
                                                   .id = started[i].result.id};
        submit(other, "Add", (struct step){.options = options}, &ended[i]);
    }
    CHECK(mrn_client_start_thread(client) == 0);
    for (uint32_t i = 0; i < COUNT; i += 4) {
        for (uint32_t k = 0; k < 4; k++)
            poll_until(other, &ended[i + k], 1);
        EXPECT(ended[i].result, OK, APPLIED);
        EXPECT(ended[i + 1].result, OK, APPLIED);
        EXPECT(ended[i + 2].result, ABORTED, NONE);
        EXPECT(ended[i + 3].result, ABORTED, APPLIED);
        CHECK(ended[i].reading.value == started[i].reading.value);
    }

    step = (struct step){.id = step.id, .options.caller = &ann};
    const struct mrn_client_id id = EXPECT(call(client, "Add", step), OK, APPLIED).id;
    step.options = (struct mrn_client_options){.kind = MRN_CLIENT_AWAIT, .id = id, .caller = &ann};
    EXPECT(call(other, "Add", step), OK, APPLIED);
    step.options.caller = &bob;
    EXPECT(call(other, "Add", step), PERMISSION_DENIED, UNKNOWN);

    for (uint32_t i = 0; i < LATER; i++)
        submit(client, "Add", (struct step){.id = step.id}, &later);
    (void)counter_of(client, step.id);
    CHECK(!EXPECT(await(other, started[0].result.id, 0), UNKNOWN, UNKNOWN).is_retryable);
    mrn_client_close(client);
    mrn_client_close(other);
}

/* The new cluster gives the same numbers to other calls. */
static void replaced_cluster(void) {
    enum { COUNT = 4 };
    struct mrn_client *client = open_ready(NULL);
    struct step step = {
        .id = new_counter(), .sleep_us = FOREVER_US, .options.kind = MRN_CLIENT_START};
    const struct mrn_client_id id = EXPECT(call(client, "Slow", step), OK, APPLIED).id;
    struct outcome across = {0};
    const struct mrn_client_options options = {
        .kind = MRN_CLIENT_AWAIT, .id = id, .timeout_us = PATIENCE_US};
    submit(client, "Slow", (struct step){.options = options}, &across);
    (void)counter_of(client, step.id);
    ask("replace_cluster");

    struct mrn_client *later = open_ready(NULL);
    bool is_reused = false;
    step = (struct step){.id = step.id, .sleep_us = 1000};
    for (uint32_t i = 0; i < COUNT; i++)
        is_reused |= EXPECT(call(later, "Slow", step), OK, APPLIED).id.number == id.number;
    CHECK(is_reused);
    const struct mrn_client_result r = EXPECT(await(later, id, 0), UNKNOWN, UNKNOWN);
    CHECK(!r.is_retryable && memcmp(&r.id, &id, sizeof id) == 0);
    poll_until(client, &across, 1);
    CHECK(!EXPECT(across.result, UNKNOWN, UNKNOWN).is_retryable);
    mrn_client_close(client);
    mrn_client_close(later);
}

/* The connection is idle while the cluster is replaced by one with fewer epochs. */
static void read_after_replacement(void) {
    struct mrn_client *client = open_ready(NULL);
    struct step step = {.id = new_counter()};
    uint64_t epoch = 0;
    for (uint32_t i = 0; i < 1000; i++)
        epoch = EXPECT(call(client, "Add", step), OK, APPLIED).epoch;
    ask("replace_cluster");

    step.options.kind = MRN_CLIENT_READ;
    CHECK(reading_of(EXPECT(call(client, "Get", step), OK, NONE)).value == 0);

    struct outcome seen = {0};
    struct mrn_client_watch *watch;
    step.options.after_epoch = epoch + 1000000; /* a slow run must not reach it */
    const struct mrn_client_request request = request_of("Get", step);
    CHECK(mrn_client_watch(client, &request, keep_outcome, &seen, &watch) == 0);
    CHECK(strstr(EXPECT(call(client, "Get", step), FAILED_PRECONDITION, NONE).message, "restored"));
    poll_until(client, &seen, 1);
    CHECK(!EXPECT(seen.result, FAILED_PRECONDITION, NONE).is_running);
    mrn_client_close(client);
}

/* On a busy machine, a connection may fail to get its key range in the time that closing allows. */
static void close_at_once(void) {
    const uint64_t until_us = now_us() + PATIENCE_US / 4;
    for (uint32_t has_thread = 0; has_thread <= 1; has_thread++) {
        struct outcome outcome = {0};
        while (outcome.result.effect != MRN_EFFECT_APPLIED) {
            CHECK(now_us() < until_us);
            struct mrn_client *client = open_with(NULL);
            CHECK(!has_thread || mrn_client_start_thread(client) == 0);
            submit(client, "Add", (struct step){.id = 1}, &outcome);
            mrn_client_close(client);
        }
    }

    struct outcome unsent = {0};
    drops_sends = true;
    struct mrn_client *unheard = open_with(NULL);
    submit(unheard, "Add", (struct step){.id = 1}, &unsent);
    mrn_client_close(unheard);
    EXPECT(unsent.result, CANCELED, NONE);
}

static void close_with_calls(void) {
    enum { COUNT = 20000 };
    static struct outcome outcomes[COUNT], durable, lost;
    struct mrn_client *client = open_ready(NULL);
    const struct step step = {.id = new_counter()};
    submit(client, "Slow", (struct step){.id = 1, .sleep_us = FOREVER_US}, &durable);
    for (uint32_t i = 0; i < COUNT; i++)
        submit(client, "Add", step, &outcomes[i]);
    CHECK(mrn_client_poll(client, 0) >= 0);
    mrn_client_close(client);

    uint64_t effects[3] = {0};
    for (uint32_t i = 0; i < COUNT; i++) {
        CHECK(outcomes[i].count == 1);
        effects[outcomes[i].result.effect]++;
    }
    CHECK(durable.count == 1 && durable.result.effect == MRN_EFFECT_UNKNOWN);
    EXPECT(outcomes[COUNT - 1].result, CANCELED, NONE);
    client = open_ready(NULL);
    const uint64_t value = counter_of(client, step.id).value;
    CHECK(value >= effects[MRN_EFFECT_APPLIED] && value <= COUNT - effects[MRN_EFFECT_NONE]);

    drops_sends = true;
    submit(client, "Add", step, &lost);
    CHECK(mrn_client_poll(client, 0) == 0);
    mrn_client_close(client);
    CHECK(lost.count == 1 && lost.result.effect == MRN_EFFECT_UNKNOWN && lost.result.id.number);
}

static void refused_identity(void) {
    struct mrn_client *client = open_with(NULL);
    const struct step step = {.id = 1, .options.timeout_us = SHORT_US};
    const uint64_t until_us = now_us() + PATIENCE_US;
    while (!strstr(EXPECT(call(client, "Add", step), UNAVAILABLE, NONE).message, "identity-file"))
        CHECK(now_us() < until_us);
    mrn_client_close(client);
}

const struct test_case EFFECT_CASES[] = {{"refusals", refusals},
                                         {"bad_input", bad_input},
                                         {"keys", keys},
                                         {"reads", reads},
                                         {"durable_calls", durable_calls},
                                         {"lost_acceptance", lost_acceptance},
                                         {"timeouts", timeouts},
                                         {"timeouts_behind_window", timeouts_behind_window},
                                         {"sealed", sealed},
                                         {"lost_range", lost_range},
                                         {"awaits", awaits},
                                         {"replaced_cluster", replaced_cluster},
                                         {"read_after_replacement", read_after_replacement},
                                         {"close_at_once", close_at_once},
                                         {"close_with_calls", close_with_calls},
                                         {"refused_identity", refused_identity},
                                         {NULL, NULL}};
