/* Methods of desk.proto. */
#include "desk.h"

#define NOTES_PER_STEP 10
#define FAN_MAX 64

enum mrn_code desk_pay(struct mrn_task *task, const struct desk_order *request,
                       struct desk_receipt *response) {
    bank_refund_on_failure(task, request);
    return bank_charge(task, request, response);
}

enum mrn_code desk_payout(struct mrn_task *task, const struct desk_order *request,
                          struct desk_receipt *response) {
    mrn_sleep(task, 86400 * MRN_SECOND);
    return MRN_CODE_OK;
}

enum mrn_code desk_crowd(const struct desk_size *request, struct desk_result *response) {
    const struct desk_order order = {.wish = ""};
    for (uint32_t i = 0; i < request->count; i++)
        (void)desk_payout_begin(&order);
    return MRN_CODE_OK;
}

enum mrn_code desk_reply(struct mrn_task *task, const struct desk_size *request,
                         struct desk_blob *response) {
    mrn_sleep(task, 1);
    response->data_bytes = request->count;
    for (uint32_t i = 0; i < request->count; i++)
        response->data[i] = (uint8_t)(i + (i >> 8));
    return MRN_CODE_OK;
}

/* Returns which of the counters from `id` on changed. */
enum mrn_code desk_watch(struct mrn_task *task, const struct desk_size *request,
                         struct desk_result *response) {
    uint32_t first = 0;
    for (uint32_t i = 0; i < request->count; i++) {
        struct desk_counter counter;
        (void)desk_counter_get(request->id + i, &counter);
        uint32_t place = desk_counter_watch(task, &counter);
        first = i == 0 ? place : first;
    }
    response->value = mrn_wait_any(task, MRN_FOREVER) - first;
    return MRN_CODE_OK;
}

/* Opens all calls before it takes the first response. Returns how many matched their request. */
enum mrn_code desk_fan(struct mrn_task *task, const struct desk_size *request,
                       struct desk_result *response) {
    uint32_t places[FAN_MAX];
    struct desk_note note = {.id = request->id, .padding_bytes = request->bytes};
    for (note.number = 0; note.number < request->count; note.number++)
        places[note.number] = bank_echo_ask(task, &note);
    for (uint32_t i = 0; i < request->count; i++)
        response->value += bank_echo_answer(task, places[i], &note) == MRN_CODE_OK &&
                           note.number == i && note.padding_bytes == request->bytes;
    return MRN_CODE_OK;
}

/* Registers compensations, then waits until its counter is touched. */
enum mrn_code desk_saga(struct mrn_task *task, const struct desk_size *request,
                        struct desk_result *response) {
    struct desk_note note = {.id = request->id, .padding_bytes = request->bytes};
    struct desk_counter go;
    for (note.number = 1; note.number <= request->count; note.number++) {
        if (request->external)
            bank_echo_on_failure(task, &note);
        else
            desk_undo_on_failure(task, &note);
        if (note.number % NOTES_PER_STEP == 0)
            mrn_sleep(task, 0);
    }
    if (!desk_counter_get(request->id, &go))
        (void)desk_counter_wait(task, &go, MRN_FOREVER);
    return request->fails ? mrn_fail(MRN_CODE_ABORTED, "as requested") : MRN_CODE_OK;
}

/* Counter id + 1 counts the compensations. It stops counting if they do not come newest first. */
enum mrn_code desk_undo(const struct desk_note *request, struct desk_result *response) {
    struct desk_counter count, last;
    (void)desk_counter_get(request->id + 1, &count);
    if (!desk_counter_get(request->id + 2, &last) || last.value == request->number + 1) {
        count.value++;
        last.value = request->number;
    }
    desk_counter_save(&count);
    desk_counter_save(&last);
    return MRN_CODE_OK;
}

enum mrn_code desk_touch(const struct desk_size *request, struct desk_result *response) {
    struct desk_counter counter;
    (void)desk_counter_get(request->id, &counter);
    response->value = ++counter.value;
    desk_counter_save(&counter);
    return MRN_CODE_OK;
}

enum mrn_code desk_count(const struct desk_size *request, struct desk_result *response) {
    struct desk_counter counter;
    (void)desk_counter_get(request->id, &counter);
    response->value = counter.value;
    return MRN_CODE_OK;
}
