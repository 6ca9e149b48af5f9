/* Methods of lanes.proto. */
#include "lanes.h"

enum mrn_code lanes_fill(const struct lanes_job *job, struct lanes_lane *lane) {
    lanes_lane_get(job->lane, lane);
    while (lanes_work_begin(&(struct lanes_job){.lane = job->lane, .number = lane->accepted}))
        lane->accepted++;
    lanes_lane_save(lane);
    return MRN_CODE_OK;
}

enum mrn_code lanes_release(const struct lanes_job *job, struct lanes_lane *lane) {
    lanes_lane_get(job->lane, lane);
    lane->released = lane->accepted;
    lanes_lane_save(lane);
    return MRN_CODE_OK;
}

enum mrn_code lanes_look(const struct lanes_job *job, struct lanes_lane *lane) {
    lanes_lane_get(job->lane, lane);
    return MRN_CODE_OK;
}

enum mrn_code lanes_work(struct mrn_task *task, const struct lanes_job *job,
                         struct lanes_lane *lane) {
    lanes_lane_get(job->lane, lane);
    lane->out_of_order += job->number != lane->started;
    lane->started++;
    if (lane->started - lane->ended > lane->most_running)
        lane->most_running = lane->started - lane->ended;
    lanes_lane_save(lane);

    mrn_sleep(task, MRN_SECOND / 10); /* so that faults meet a queue that is draining */
    for (lanes_lane_get(job->lane, lane); lane->released <= job->number;)
        lanes_lane_wait(task, lane, MRN_FOREVER);
    lane->ended++;
    lanes_lane_save(lane);
    return MRN_CODE_OK;
}
