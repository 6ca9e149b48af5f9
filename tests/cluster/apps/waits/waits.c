#include "waits.h"

#define LOOKED_AT 500

static void came_to(struct waits_call *call, uint64_t id) {
    waits_call_get(id, call);
    call->steps++;
}

enum mrn_code waits_sleep(struct mrn_task *task, const struct waits_plan *request,
                          struct waits_call *response) {
    uint64_t id = mrn_task_id(task);
    for (uint64_t i = 0; i < request->steps; i++) {
        came_to(response, id);
        response->due_us = mrn_time_us() + request->sleep_us;
        waits_call_save(response);
        mrn_sleep(task, request->sleep_us);
        waits_call_get(id, response);
        uint64_t now_us = mrn_time_us();
        uint64_t late_us = now_us - response->due_us;
        response->early += now_us < response->due_us;
        if (now_us >= response->due_us && late_us > response->late_us)
            response->late_us = late_us;
        waits_call_save(response);
    }
    waits_call_get(id, response);
    response->ended++;
    waits_call_save(response);
    return MRN_CODE_OK;
}

enum mrn_code waits_watch(struct mrn_task *task, const struct waits_plan *request,
                          struct waits_call *response) {
    uint64_t id = mrn_task_id(task);
    struct waits_mark mark;
    for (uint64_t i = 0; i < request->steps; i++) {
        came_to(response, id);
        waits_call_save(response);
        waits_mark_get(request->mark, &mark);
        while (mark.value <= i)
            waits_mark_wait(task, &mark, MRN_FOREVER);
    }
    waits_call_get(id, response);
    response->ended++;
    waits_call_save(response);
    return MRN_CODE_OK;
}

enum mrn_code waits_crowd(const struct waits_plan *request, struct waits_sums *response) {
    for (; response->calls < request->count; response->calls++)
        waits_sleep_begin(request);
    return MRN_CODE_OK;
}

enum mrn_code waits_set(const struct waits_mark *request, struct waits_mark *response) {
    waits_mark_get(request->name, response);
    response->value += request->value;
    waits_mark_save(response);
    return MRN_CODE_OK;
}

enum mrn_code waits_yearly(const struct waits_nothing *request, struct waits_nothing *response) {
    (void)request;
    (void)response;
    return MRN_CODE_OK;
}

enum mrn_code waits_sum(const struct waits_after *request, struct waits_sums *response) {
    struct waits_call_scan scan = waits_call_all_after(request->id);
    struct waits_call call;
    while (waits_call_next(&scan, &call)) {
        if (response->calls == LOOKED_AT) {
            response->after = call.id - 1;
            return MRN_CODE_OK;
        }
        response->calls++;
        response->ended += call.ended > 0;
        response->more_than_once += call.ended > 1;
        response->early += call.early;
        if (call.late_us > response->late_us)
            response->late_us = call.late_us;
    }
    return MRN_CODE_OK;
}
