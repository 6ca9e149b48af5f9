/* The application of outside_lines.py and perf/slow_services.py. */
#include "sender.h"

enum mrn_code sender_run(struct mrn_task *task, const struct sender_job *job,
                         struct sender_job *response) {
    enum mrn_code code = MRN_CODE_OK;
    for (uint32_t i = 0; i < job->count && code == MRN_CODE_OK; i++)
        code = receiver_post(task, job, response);
    return code;
}

enum mrn_code sender_deliver(struct mrn_task *task, const struct sender_job *job,
                             struct sender_job *response) {
    return sender_run_call(task, job, response);
}

enum mrn_code sender_reindex(struct mrn_task *task, const struct sender_job *job,
                             struct sender_job *response) {
    return receiver_index(task, job, response);
}
