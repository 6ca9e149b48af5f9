/* The application of child_calls.py and large_calls.py. */
#include "brood.h"

#define PERIOD 251 /* of the data; a prime, so that a part in the wrong place shows */

enum { GATE, WORKED, NOTED };

static void add(uint32_t id, uint32_t more) {
    struct brood_counter counter;
    brood_counter_get(id, &counter);
    counter.value += more;
    brood_counter_save(&counter);
}

/* ---- fan-out ---- */

enum mrn_code brood_fan_out(struct mrn_task *task, const struct brood_size *size,
                            struct brood_size *sum) {
    for (uint32_t i = 1; i <= size->count; i++)
        (void)brood_work_ask(task, &(struct brood_size){.count = i});
    for (uint32_t i = 0; i < size->count; i++) {
        struct brood_size number;
        enum mrn_code code = brood_work_answer(task, mrn_wait_any(task, MRN_FOREVER), &number);
        if (code != MRN_CODE_OK)
            return code;
        sum->count += number.count;
    }
    return MRN_CODE_OK;
}

enum mrn_code brood_work(struct mrn_task *task, const struct brood_size *number,
                         struct brood_size *response) {
    struct brood_counter gate;
    for (brood_counter_get(GATE, &gate); gate.value < number->count;)
        brood_counter_wait(task, &gate, MRN_FOREVER);
    add(WORKED, 1);
    *response = *number;
    return MRN_CODE_OK;
}

enum mrn_code brood_open(const struct brood_size *size, struct brood_size *response) {
    add(GATE, size->count);
    return MRN_CODE_OK;
}

enum mrn_code brood_read(const struct brood_counter *request, struct brood_counter *counter) {
    brood_counter_get(request->id, counter);
    return MRN_CODE_OK;
}

/* ---- sizes ---- */

static struct brood_parcel make(uint32_t length_bytes) {
    uint8_t *data = mrn_alloc(length_bytes);
    for (uint32_t i = 0; i < length_bytes && i < PERIOD; i++)
        data[i] = (uint8_t)(i + 1);
    for (uint32_t at = PERIOD; at < length_bytes; at *= 2)
        memcpy(data + at, data, length_bytes - at < at ? length_bytes - at : at);
    return (struct brood_parcel){.data = {data, length_bytes}};
}

/* Returns the length of data that is as `make` makes it. Compares words, to stay within the fuel. */
static uint32_t check(const struct brood_parcel *parcel) {
    const uint8_t *data = parcel->data.data;
    uint32_t length_bytes = parcel->data.length_bytes, at = 0;
    uint64_t different = 0;
    for (; at < length_bytes && at < PERIOD; at++)
        different |= data[at] ^ (at + 1);
    for (uint64_t a, b; at + sizeof a <= length_bytes; at += sizeof a) {
        __builtin_memcpy(&a, data + at, sizeof a);
        __builtin_memcpy(&b, data + at - PERIOD, sizeof b);
        different |= a ^ b;
    }
    for (; at < length_bytes; at++)
        different |= data[at] ^ data[at - PERIOD];
    if (different != 0)
        mrn_stop(MRN_CODE_DATA_LOSS, "the data has changed");
    return length_bytes;
}

/* Otherwise the data would count toward the memory of the waiting call. */
static void drop(const struct brood_parcel *parcel) {
    if (parcel->data.length_bytes > 0)
        memset((void *)(uintptr_t)parcel->data.data, 0, parcel->data.length_bytes);
}

enum mrn_code brood_consume(struct mrn_task *task, const struct brood_parcel *parcel,
                            struct brood_size *size) {
    size->count = check(parcel);
    drop(parcel);
    mrn_sleep(task, 1);
    return MRN_CODE_OK;
}

enum mrn_code brood_produce(struct mrn_task *task, const struct brood_size *size,
                            struct brood_parcel *parcel) {
    mrn_sleep(task, 1);
    *parcel = make(size->count);
    return MRN_CODE_OK;
}

enum mrn_code brood_hold(struct mrn_task *task, const struct brood_size *size,
                         struct brood_size *response) {
    struct brood_parcel parcel = make(size->count);
    for (uint32_t i = 0; i < 3 + size->more; i++)
        mrn_sleep(task, 1);
    response->count = check(&parcel);
    return MRN_CODE_OK;
}

enum mrn_code brood_ask_child(struct mrn_task *task, const struct brood_size *size,
                              struct brood_size *response) {
    struct brood_parcel parcel = make(size->count);
    for (uint32_t i = 0; i < size->more; i++)
        (void)brood_consume_ask(task, &parcel);
    uint32_t place = brood_consume_ask(task, &parcel);
    drop(&parcel);
    return brood_consume_answer(task, place, response);
}

/* Passes the child's message on as an SDK does. */
enum mrn_code brood_hear_child(struct mrn_task *task, const struct brood_size *size,
                               struct brood_size *response) {
    struct brood_parcel parcel;
    char message[1100] = "the child failed: ";
    enum mrn_code code = brood_produce_call(task, size, &parcel);
    if (code != MRN_CODE_OK) {
        (void)mrn_call_error(message + strlen(message), 1024);
        return mrn_fail(code, message);
    }
    response->count = check(&parcel);
    return MRN_CODE_OK;
}

enum mrn_code brood_relay(struct mrn_task *task, const struct brood_size *size,
                          struct brood_size *response) {
    struct brood_parcel parcel = make(size->count);
    uint32_t place = size->binary ? binary_echo_ask(task, &parcel) : mirror_echo_ask(task, &parcel);
    drop(&parcel);
    enum mrn_code code = mirror_echo_answer(task, place, &parcel);
    response->count = check(&parcel);
    return code;
}

enum mrn_code brood_compensate(struct mrn_task *task, const struct brood_size *size,
                               struct brood_size *response) {
    struct brood_parcel parcel = make(size->count);
    for (uint32_t i = 0; i <= size->more; i++)
        brood_note_on_failure(task, &parcel);
    binary_echo_on_failure(task, &parcel);
    drop(&parcel);
    mrn_sleep(task, 1);
    return mrn_fail(MRN_CODE_ABORTED, "compensated");
}

enum mrn_code brood_note(const struct brood_parcel *parcel, struct brood_size *size) {
    add(NOTED, check(parcel));
    return MRN_CODE_OK;
}

/* ---- an agent loop ---- */

enum mrn_code brood_converse(struct mrn_task *task, const struct brood_size *turns,
                             struct brood_size *response) {
    struct brood_conversation conversation = {.temperature = 0.25};
    for (uint32_t turn = 0; turn < turns->count; turn++) {
        struct brood_reply reply;
        enum mrn_code code = model_chat(task, &conversation, &reply);
        if (code != MRN_CODE_OK)
            return code;
        if (reply.scores.count != 1 || reply.scores.entries[0].value != turn + 0.5)
            return mrn_fail(MRN_CODE_DATA_LOSS, "the scores have changed");
        mrn_append(&conversation.messages, reply.text);
        response->count += reply.text.length_bytes;
    }
    return MRN_CODE_OK;
}
