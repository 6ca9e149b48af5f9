/* A generated client on a mock connection, for test_stub.py. Each line of the input is a response in
 * hexadecimal. The program decodes it, sends it as a request, and prints that request or the error.
 * Without input, it prints a request that is written out in C, and checks the rest of the interface. */
#include <inttypes.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>

#include "every_client.h"
#include "gateway/client_closure.h"

#define BATCH_COUNT 8189

/* ---- The mock connection ---- */

static struct mrn_client_result answer = {.effect = MRN_EFFECT_APPLIED, .message = ""};
static struct mrn_client_request sent;
static uint8_t sent_bytes[1 << 20];
static struct client_closure pending;
static void (*while_waiting)(void);
static size_t malloc_count;

void *__real_malloc(size_t size_bytes);
void *__wrap_malloc(size_t size_bytes);
void *__wrap_malloc(size_t size_bytes) {
    malloc_count++;
    return __real_malloc(size_bytes);
}

static void record(const struct mrn_client_request *request) {
    assert(request->length_bytes <= sizeof sent_bytes);
    if (request->length_bytes > 0)
        memcpy(sent_bytes, request->bytes, request->length_bytes);
    sent = *request;
}

struct mrn_client_result mrn_client_call(struct mrn_client *client,
                                         const struct mrn_client_request *request) {
    (void)client;
    if (while_waiting != NULL)
        while_waiting();
    record(request);
    return answer;
}

/* The code is the error's number, so that the checks see which error the stub has chosen. */
struct mrn_client_result mrn_client_refusal(const struct mrn_client *client,
                                            const struct mrn_client_options *options, int error) {
    (void)client;
    const bool is_await = options->kind == MRN_CLIENT_AWAIT;
    return (struct mrn_client_result){.code = (enum mrn_code)(-error),
                                      .effect = is_await ? MRN_EFFECT_UNKNOWN : MRN_EFFECT_NONE};
}

static bool is_refusal(struct mrn_client_result result, int error) {
    return (int)result.code == -error;
}

int client_submit_closure(struct mrn_client *client, const struct mrn_client_request *request,
                          const struct client_closure *closure) {
    (void)client;
    record(request);
    pending = *closure;
    return 0;
}

int client_watch_closure(struct mrn_client *client, const struct mrn_client_request *request,
                         const struct client_closure *closure,
                         struct mrn_client_watch **ret_watch) {
    *ret_watch = NULL;
    return client_submit_closure(client, request, closure);
}

static void answer_with_request(void) {
    static uint8_t bytes[sizeof sent_bytes];
    answer.bytes = memcpy(bytes, sent_bytes, sent.length_bytes);
    answer.length_bytes = sent.length_bytes;
}

static void print_request(void) {
    for (size_t i = 0; i < sent.length_bytes; i++)
        printf("%02x", sent_bytes[i]);
    putchar('\n');
}

/* ---- Responses from the input ---- */

static const struct every_all NOTHING;

static void print_outcome(void *user, const struct mrn_client_result *result,
                          const struct every_all *response) {
    assert(result->effect == MRN_EFFECT_APPLIED && !result->is_retryable);
    if (result->code != MRN_CODE_OK) {
        /* NOLINTNEXTLINE(bugprone-suspicious-memory-comparison): the padding is zero too */
        assert(result->code == MRN_CODE_INTERNAL && !memcmp(response, &NOTHING, sizeof NOTHING));
        puts(result->message);
        return;
    }
    const int error = every_echo_submit(NULL, response, NULL, print_outcome, user);
    assert(error == 0);
    print_request();
}

/* Prints two lines: for a blocking call, and for a pipelined one. */
static void relay(const char *hex) {
    answer.length_bytes = strlen(hex) / 2;
    uint8_t *bytes = malloc(answer.length_bytes); /* exactly, so that ASan sees an overread */
    for (size_t i = 0; i < answer.length_bytes; i++)
        bytes[i] = (uint8_t)strtoul((char[]){hex[2 * i], hex[2 * i + 1], '\0'}, NULL, 16);
    answer.bytes = bytes;

    struct every_all response;
    const struct mrn_client_result result = every_echo(NULL, &NOTHING, NULL, &response);
    print_outcome(NULL, &result, &response);
    (void)every_echo_submit(NULL, &NOTHING, NULL, print_outcome, NULL);
    const struct client_closure closure = pending;
    closure.deliver(&closure, &answer);
    free(bytes);
}

/* ---- Requests in C ---- */

static void count_result(void *user, const struct mrn_client_result *result,
                         const struct every_numbers *response) {
    (void)result;
    *(uint64_t *)user += response->u64;
}

static void check_literal(void) {
    struct every_all_by_number_entry entries[] = {{2, mrn_string_of("two")},
                                                  {-1, mrn_string_of("less")}};
    struct every_all all = {
        .has_numbers = true,
        .numbers = {.i32 = INT32_MIN, .u64 = UINT64_MAX, .real = 0.5, .color = EVERY_COLOR_BELOW},
        .text = mrn_string_of("text"),
        .word = "12345678",
        .digest_bytes = 2,
        .digest = {0, 255},
        .deltas = {(int64_t[]){INT64_MIN, 0}, 2},
        .few_count = 1,
        .few = {7},
        .by_number = {entries, 2},
        .has_maybe = true,
        .has_branch = true,
        .branch = {.has_left = true, .left = &(struct every_tree){.label = mrn_string_of("leaf")}},
        .has_at = true,
        .at = {.seconds = -1}};
    (void)every_echo(NULL, &all, NULL, NULL);
    print_request();

    answer_with_request();
    (void)every_echo(NULL, &all, NULL, &all);
    (void)every_echo(NULL, &all, NULL, &all); /* the request points into the last response */
    assert(answer.bytes != NULL && !memcmp(sent_bytes, answer.bytes, answer.length_bytes));
    assert(all.numbers.i32 == INT32_MIN && all.deltas.items[0] == INT64_MIN && all.has_maybe);
    assert(all.by_number.entries[0].key == -1 && !strcmp(all.word, "12345678"));
    assert(!strcmp(mrn_text_of(all.branch.left->label), "leaf") && !*mrn_text_of(all.name));
}

static void check_refusal(const struct every_all *request, int expected, const char *cause) {
    struct every_all response = {.has_at = true};
    sent.length_bytes = SIZE_MAX;
    const struct mrn_client_result result = every_echo(NULL, request, NULL, &response);
    assert(is_refusal(result, expected) && result.effect == MRN_EFFECT_NONE && !response.has_at);
    assert(strstr(result.message, cause) != NULL);
    const int error = every_echo_submit(NULL, request, NULL, print_outcome, NULL);
    assert(error == expected);
    assert(strstr(mrn_client_stub_error(), cause) != NULL && sent.length_bytes == SIZE_MAX);
}

static void check_refusals(void) {
    static uint8_t huge[9 << 20];
    struct every_all loop = {.has_tree = true, .tree = {.has_left = true, .left = &loop.tree}};
    const int invalid = MRN_ERR_INVALID;
    check_refusal(NULL, invalid, "NULL");
    check_refusal(&loop, invalid, "nested more than");
    check_refusal(&(struct every_all){.text = mrn_string_of("\xff")}, invalid, "All.text is not");
    check_refusal(&(struct every_all){.few_count = 4}, invalid, "few_count is 4");
    check_refusal(&(struct every_all){.batch = {NULL, 1}}, invalid, "invalid pointer");
    check_refusal(&(struct every_all){.has_name = true, .has_zero = true}, invalid, "oneof");
    check_refusal(&(struct every_all){.data = {huge, sizeof huge}}, MRN_ERR_TOO_LARGE,
                  "max-transaction-bytes");
}

static void check_kinds(void) {
    const struct every_numbers request = {.u64 = 5};
    const struct mrn_client_options options = {.timeout_us = 9, .key = "k", .key_bytes = 1};
    struct every_numbers response;
    struct mrn_client_watch *watch;
    uint64_t sum = 0;
    (void)every_count(NULL, &request, &options, NULL);
    assert(sent.options.kind == MRN_CLIENT_CALL && sent.options.timeout_us == 9);
    assert(sent.options.key_bytes == 1 && sent.method.name == every_count_method.name);
    answer_with_request();
    (void)every_look(NULL, &request, NULL, NULL);
    assert(sent.options.kind == MRN_CLIENT_READ);
    (void)every_look_linearizable(NULL, &request, NULL, NULL);
    assert(sent.options.kind == MRN_CLIENT_CALL);
    (void)every_wait_start_submit(NULL, &request, NULL, count_result, &sum);
    assert(sent.options.kind == MRN_CLIENT_START);
    (void)every_wait_await(NULL, (struct mrn_client_id){3, 4, 5}, NULL, &response);
    assert(sent.options.kind == MRN_CLIENT_AWAIT && sent.options.id.number == 3);
    assert(sent.length_bytes == 0 && response.u64 == 5);
    (void)every_look_watch(NULL, &request, NULL, count_result, &sum, &watch);
    answer.is_running = true; /* until the watch's last result */
    pending.deliver(&pending, &answer);
    pending.deliver(&pending, &answer);
    assert(sent.options.kind == MRN_CLIENT_READ && sum == 10);
    answer.is_running = false;

    const struct mrn_client_options start = {.kind = MRN_CLIENT_START};
    assert(is_refusal(every_wait(NULL, &request, &start, NULL), MRN_ERR_INVALID));
    assert(every_wait_await(NULL, sent.options.id, &start, NULL).effect == MRN_EFFECT_UNKNOWN);

    /* The bytes of a failure are not a response. */
    answer.code = MRN_CODE_DEADLINE_EXCEEDED;
    answer.effect = MRN_EFFECT_UNKNOWN;
    const struct mrn_client_result result = every_count(NULL, &request, NULL, &response);
    assert(result.code == answer.code && result.effect == answer.effect && response.u64 == 0);
    answer.code = MRN_CODE_OK;
    answer.effect = MRN_EFFECT_APPLIED;
}

static void submit_another(void) {
    const struct every_numbers request = {.u64 = 2};
    (void)every_count_submit(NULL, &request, NULL, count_result, NULL);
    assert(is_refusal(every_count(NULL, &request, NULL, NULL), MRN_ERR_DENIED));
}

static void check_callbacks_leave_a_waiting_request_alone(void) {
    while_waiting = submit_another;
    (void)every_count(NULL, &(struct every_numbers){.u64 = 1}, NULL, NULL);
    while_waiting = NULL;
    assert(sent.length_bytes == 2 && sent_bytes[1] == 1);
}

static jmp_buf landing;

static void jump_out(void *user, const struct mrn_client_result *result,
                     const struct every_numbers *response) {
    (void)user, (void)result, (void)response;
    longjmp(landing, 1);
}

static void deliver_pending(void) {
    pending.deliver(&pending, &answer);
}

/* A thread that still counted as being in a callback would never reuse the memory of responses. */
static void check_callbacks_that_jump_out(void) {
    const struct every_numbers request = {.u64 = 1};
    (void)every_count_submit(NULL, &request, NULL, jump_out, NULL);
    answer_with_request();
    const size_t before = malloc_count;
    while_waiting = deliver_pending;
    for (volatile int i = 0; i < 1000; i++) {
        if (setjmp(landing) == 0) {
            (void)every_count(NULL, &request, NULL, NULL);
            abort();
        }
    }
    while_waiting = NULL;
    assert(every_count(NULL, &request, NULL, NULL).code == MRN_CODE_OK && malloc_count == before);
}

static void check_batch(void *user, const struct mrn_client_result *result,
                        const struct every_all *response) {
    (void)user;
    assert(result->code == MRN_CODE_OK && response->batch.count == BATCH_COUNT);
    assert(response->batch.items[BATCH_COUNT - 1].f64 == BATCH_COUNT);
}

/* It runs in a thread of its own, so that LeakSanitizer checks the end of a thread. */
static void *check_steady_state(void *unused) {
    static struct every_numbers items[BATCH_COUNT];
    for (uint64_t i = 0; i < BATCH_COUNT; i++)
        items[i] = (struct every_numbers){.u64 = UINT64_MAX, .f64 = i + 1};
    struct every_all request = {.text = mrn_string_of("text"), .batch = {items, BATCH_COUNT}};
    struct every_all response;
    for (int round = 0; round < 3; round++) {
        const size_t before = malloc_count;
        (void)every_echo_submit(NULL, &request, NULL, check_batch, NULL);
        answer_with_request();
        pending.deliver(&pending, &answer);
        const struct mrn_client_result result = every_echo(NULL, &request, NULL, &response);
        check_batch(NULL, &result, &response);
        assert((malloc_count > before) == (round == 0));
    }
    return unused;
}

int main(void) {
    char *line = NULL;
    size_t capacity = 0;
    while (getline(&line, &capacity, stdin) > 0) {
        line[strcspn(line, "\n")] = '\0';
        relay(line);
    }
    free(line);
    if (answer.bytes != NULL)
        return 0;

    check_literal();
    check_refusals();
    check_kinds();
    check_callbacks_leave_a_waiting_request_alone();
    check_callbacks_that_jump_out();
    pthread_t thread;
    return pthread_create(&thread, NULL, check_steady_state, NULL) || pthread_join(thread, NULL);
}
