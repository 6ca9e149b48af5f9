#include "controlplane/admin/admin_queues.h"

#include <inttypes.h>

#include "common/metrics.h"
#include "controlplane/admin/admin.h"

#define ALARM_PERCENT 80
#define ALARM_AGE_S 900
#define ALARM_UNLIMITED_CALLS 10000

/* Returns false after the last queue. */
static bool read_name(const struct mailbox_status *status, uint32_t index,
                      char ret_name[MAILBOX_SERVICE_BYTES]) {
    return index < MAILBOX_QUEUES &&
           mailbox_text_load(status->queues[index].method, ret_name, MAILBOX_SERVICE_BYTES);
}

static uint64_t figure_of(const struct mailbox_status *status, uint32_t index,
                          enum mailbox_queue_figure figure) {
    return atomic_load(&status->queues[index].figures[figure]);
}

json_t *admin_queues_json(const struct mailbox_status *status) {
    json_t *queues = json_array();
    char name[MAILBOX_SERVICE_BYTES];
    for (uint32_t i = 0; read_name(status, i, name); i++) {
        json_t *queue = json_pack("{so}", "method", admin_text(name));
        admin_number(queue, "queued", figure_of(status, i, MAILBOX_QUEUED));
        admin_number(queue, "running", figure_of(status, i, MAILBOX_RUNNING));
        admin_number(queue, "oldestS", figure_of(status, i, MAILBOX_OLDEST_S));
        admin_number(queue, "backlogPercent", figure_of(status, i, MAILBOX_BACKLOG_PERCENT));
        (void)json_array_append_new(queues, queue);
    }
    return queues;
}

static void by_queue(struct metric metric, const struct mailbox_status *status,
                     enum mailbox_queue_figure figure) {
    char name[MAILBOX_SERVICE_BYTES];
    for (uint32_t i = 0; read_name(status, i, name); i++)
        metric_series(metric, "method", name, figure_of(status, i, figure));
}

void admin_queues_metrics(const struct mailbox_status *status, FILE *out) {
#define METRICS_QUEUES
#include "common/metrics.def"
}

/* Returns the highest value of a figure, and writes the name of its queue. */
static uint64_t find_highest(const struct mailbox_status *status, enum mailbox_queue_figure figure,
                             char ret_name[MAILBOX_SERVICE_BYTES]) {
    uint32_t highest = 0;
    for (uint32_t i = 1; read_name(status, i, ret_name); i++)
        if (figure_of(status, i, figure) > figure_of(status, highest, figure))
            highest = i;
    return read_name(status, highest, ret_name) ? figure_of(status, highest, figure) : 0;
}

void admin_queues_alarms(const struct mailbox_status *status, struct alarms *alarms) {
    char name[MAILBOX_SERVICE_BYTES];
    const uint64_t percent = find_highest(status, MAILBOX_BACKLOG_PERCENT, name);
    if (percent >= ALARM_PERCENT)
        ALARM_RAISE(alarms, queue_filling, name, percent);
    const uint64_t age_s = find_highest(status, MAILBOX_OLDEST_S, name);
    if (age_s >= ALARM_AGE_S)
        ALARM_RAISE(alarms, queue_stalled, name, age_s / 60);
    const uint64_t queued = find_highest(status, MAILBOX_QUEUED_UNLIMITED, name);
    if (queued >= ALARM_UNLIMITED_CALLS)
        ALARM_RAISE(alarms, queue_unlimited, name, queued);
}
