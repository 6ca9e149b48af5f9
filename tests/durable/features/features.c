#ifndef VERSION /* for the linter */
#    include "features.h"
#elif VERSION == 1
#    include "features_1.h"
#else
#    include "features_2.h"
#endif

#define OPEN_CALLS_MAX 8

static struct mrn_bytes zeros(uint32_t length_bytes) {
    return (struct mrn_bytes){.data = mrn_alloc(length_bytes), .length_bytes = length_bytes};
}

static void write_note(uint64_t id, uint32_t length_bytes) {
    struct features_note note;
    (void)features_note_get(id, &note);
    note.rank = length_bytes;
    note.data = zeros(length_bytes);
#if VERSION == 1
    note.title = mrn_string_n("a title that is long enough for a chunk of its own", id % 50);
#endif
    features_note_save(&note);
}

static uint64_t move_notes(uint32_t count) {
    struct features_note_scan scan = features_note_by_rank();
    struct features_note note;
    uint64_t sum = 0;
    for (; count > 0 && features_note_next(&scan, &note); count--) {
        sum = sum * 31 + note.id;
        note.rank += 100;
        features_note_save(&note);
    }
    return sum;
}

static uint64_t count_notes(uint32_t skipped) {
    struct features_note_scan scan = features_note_by_rank();
    (void)features_note_scan_skip(&scan, skipped);
    return features_note_scan_count(scan);
}

static struct mrn_bytes draw(uint32_t length_bytes) {
    void *bytes = mrn_alloc(length_bytes);
    mrn_secure_random(bytes, length_bytes);
    return (struct mrn_bytes){.data = bytes, .length_bytes = length_bytes};
}

static void spin(uint32_t turns) {
    for (volatile uint32_t turn = 0; turn < turns; turn++) {
    }
}

enum mrn_code features_do(const struct features_job *job, struct features_reply *reply) {
    const struct features_job sleeper = {.kind = FEATURES_KIND_SLEEP, .count = job->count};
    switch ((int)job->kind) {
    case FEATURES_KIND_WRITE: write_note(job->id, job->count); break;
    case FEATURES_KIND_DELETE: reply->value = features_note_delete(job->id); break;
    case FEATURES_KIND_RESPOND: reply->data = zeros(job->count); break;
    case FEATURES_KIND_RANDOM: reply->value = mrn_random(); break;
    case FEATURES_KIND_SECURE_RANDOM: reply->data = draw(job->count); break;
    case FEATURES_KIND_CONFIG: reply->value = features_config().fee; break;
    case FEATURES_KIND_SCAN: reply->value = move_notes(job->count); break;
    case FEATURES_KIND_COUNT: reply->value = count_notes(job->count); break;
    case FEATURES_KIND_SPIN: spin(job->count); break;
    case FEATURES_KIND_BEGIN: reply->value = features_run_begin(&sleeper); break;
    case FEATURES_KIND_CANCEL: reply->value = mrn_cancel(job->id); break;
    case FEATURES_KIND_STOP: mrn_stop(MRN_CODE_ABORTED, "as planned");
    case FEATURES_KIND_TRAP: __builtin_trap();
    case FEATURES_KIND_FAIL_HTTP: return mrn_fail_http(MRN_CODE_ABORTED, "as planned", 418, "{}");
    case FEATURES_KIND_ABI: reply->value = mrn_abi(); break;
    default: break;
    }
    return MRN_CODE_OK;
}

enum mrn_code features_brief(const struct features_job *job, struct features_reply *reply) {
    return features_do(job, reply);
}

enum mrn_code features_heavy(const struct features_job *job, struct features_reply *reply) {
    return features_do(job, reply);
}

enum mrn_code features_undo(const struct features_job *job, struct features_reply *reply) {
    (void)reply;
    write_note(job->id, job->count);
    return MRN_CODE_OK;
}

static enum mrn_code pay(struct mrn_task *task, const struct features_job *job,
                         struct features_reply *reply) {
    partner_pay_on_failure(task, job);
    return partner_pay(task, job, reply);
}

enum mrn_code features_run(struct mrn_task *task, const struct features_job *job,
                           struct features_reply *reply) {
    const struct features_job sleeper = {.kind = FEATURES_KIND_SLEEP, .count = 100};
    mrn_sleep(task, MRN_SECOND);
    switch ((int)job->kind) {
    case FEATURES_KIND_SLEEP: mrn_sleep(task, job->count * MRN_SECOND); return MRN_CODE_OK;
    case FEATURES_KIND_ON_END: features_undo_on_end(task, job); return MRN_CODE_OK;
    case FEATURES_KIND_PAY: return pay(task, job, reply);
    case FEATURES_KIND_FORWARD:
        return pay(task, &(struct features_job){.account = {'p', (char)('0' + job->id), '.', 'a'}},
                   reply);
    case FEATURES_KIND_TIMEOUT:
        return features_run_answer(
            task, mrn_timeout(task, features_run_ask(task, &sleeper), MRN_SECOND), reply);
    case FEATURES_KIND_CONTINUE:
        for (uint32_t i = 0; i < job->count % OPEN_CALLS_MAX; i++)
            (void)partner_pay_ask(task, job);
        return features_next_continue_with(task, job);
    default: return features_do(job, reply);
    }
}

enum mrn_code features_next(struct mrn_task *task, const struct features_job *job,
                            struct features_reply *reply) {
    uint32_t places[OPEN_CALLS_MAX];
    (void)job;
    const uint32_t count = partner_pay_inherited(task, places, OPEN_CALLS_MAX);
    return count > 0 ? partner_pay_answer(task, places[0], reply) : MRN_CODE_OK;
}

enum mrn_code features_tick(const struct features_nothing *request, struct features_reply *reply) {
    (void)request;
    (void)reply;
    write_note(mrn_time_us() / MRN_SECOND, 0);
    return MRN_CODE_OK;
}
