#ifndef VERSION /* for the linter */
#    define VERSION 1
#    include "queued.h"
#elif VERSION == 1
#    include "queued_1.h"
#else
#    include "queued_2.h"
#endif

#define MILLISECOND (MRN_SECOND / 1000)

enum { OUTER, PLAIN, INNER, PACED, SHARED };

static void record(const struct queued_job *job, bool calls_child) {
    struct queued_event event = {.number = (uint32_t)queued_event_count(),
                                 .job = job->id,
                                 .calls_child = calls_child,
                                 .call = mrn_id(),
                                 .time_us = mrn_time_us()};
    queued_event_insert(&event);
}

static void call_child(struct mrn_task *task, const struct queued_job *job) {
    struct queued_job child = {
        .id = job->id + 1, .tenant = job->tenant, .sleep_ms = job->sleep_ms, .sends = job->sends};
    struct queued_nothing nothing;
    for (uint32_t i = 1; i < job->route_count; i++)
        child.route[child.route_count++] = job->route[i];
    record(job, true);
    switch (child.route[0]) {
    case OUTER: (void)jobs_outer_call(task, &child, &nothing); break;
    case PLAIN: (void)jobs_plain_call(task, &child, &nothing); break;
    case INNER: (void)jobs_inner_call(task, &child, &nothing); break;
    case SHARED: (void)jobs_shared_call(task, &child, &nothing); break;
    default: (void)jobs_paced_call(task, &child, &nothing); break;
    }
}

/* The last method records the number of its inherited calls as its job's id. */
static enum mrn_code leave_work(struct mrn_task *task, const struct queued_job *job) {
    struct queued_job rest = {
        .tenant = job->next_tenant, .next_tenant = job->next_tenant, .is_resumed = true};
    uint32_t place;
    if (!job->is_resumed) {
        (void)jobs_plain_ask(task, &(struct queued_job){.sleep_ms = job->sleep_ms});
        (void)provider_look_ask(task, &(struct queued_nothing){0});
    }
    if (job->rounds > 0) {
        rest.rounds = job->rounds - 1;
        return jobs_outer_continue_with(task, &rest);
    }
    rest.id = jobs_plain_inherited(task, &place, 1) + provider_look_inherited(task, &place, 1);
    record(&rest, false);
    return MRN_CODE_OK;
}

static enum mrn_code work(struct mrn_task *task, const struct queued_job *job) {
    if (job->rounds > 0 || job->is_resumed)
        return leave_work(task, job);
    if (job->has_bug && VERSION == 1)
        __builtin_trap();
    record(job, false);
    if (job->sends && job->route_count <= 1)
        return provider_send(task, &(struct queued_nothing){0}, &(struct queued_nothing){0});
    if (job->fails)
        jobs_undo_on_failure(task, &(struct queued_event){.time_us = mrn_time_us() + MRN_SECOND});
    if (job->deletes)
        (void)queued_event_get(0, &(struct queued_event){0});
    mrn_sleep(task, job->sleep_ms * MILLISECOND);
    if (job->deletes)
        (void)queued_event_delete(0);
    if (job->continues) {
        struct queued_job rest = *job;
        rest.continues = false;
        return jobs_plain_continue_with(task, &rest);
    }
    if (job->route_count > 1)
        call_child(task, job);
    return job->fails ? mrn_fail(MRN_CODE_ABORTED, "as planned") : MRN_CODE_OK;
}

#define JOB_METHOD(name)                                                    \
    enum mrn_code name(struct mrn_task *task, const struct queued_job *job, \
                       struct queued_nothing *response) {                   \
        (void)response;                                                     \
        return work(task, job);                                             \
    }
JOB_METHOD(jobs_outer)
JOB_METHOD(jobs_plain)
JOB_METHOD(jobs_inner)
JOB_METHOD(jobs_paced)
JOB_METHOD(jobs_shared)

enum mrn_code jobs_spawn(const struct queued_job *job, struct queued_event *response) {
    const uint64_t delay_us = job->delay_ms * MILLISECOND;
    switch (job->route[0]) {
    case OUTER: response->call = jobs_outer_later(delay_us, job); break;
    case PLAIN: response->call = jobs_plain_later(delay_us, job); break;
    case INNER: response->call = jobs_inner_later(delay_us, job); break;
    default: response->call = jobs_paced_later(delay_us, job); break;
    }
    return response->call != 0 ? MRN_CODE_OK : mrn_fail(MRN_CODE_RESOURCE_EXHAUSTED, "full");
}

enum mrn_code jobs_undo(const struct queued_event *request, struct queued_nothing *response) {
    (void)response;
    return mrn_time_us() < request->time_us ? mrn_fail(MRN_CODE_UNAVAILABLE, "not yet")
                                            : MRN_CODE_OK;
}

enum mrn_code jobs_trace(const struct queued_event *request, struct queued_events *response) {
    while (response->events_count < 100 &&
           queued_event_get(request->number + response->events_count,
                            &response->events[response->events_count]))
        response->events_count++;
    return MRN_CODE_OK;
}
