#include "ctl/ctl_clock.h"

#include <inttypes.h>
#include <stdlib.h>

#include "ctl/ctl_admin.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_task.h"

#define SECOND_US 1000000
#define OFFSET_BYTES (CTL_SPAN_BYTES + 32)

static int64_t offset_of(const json_t *value) {
    return json_is_string(value) ? strtoll(json_string_value(value), NULL, 10) : 0;
}

static const char *offset_text(int64_t offset_us, char ret_text[OFFSET_BYTES]) {
    char span[CTL_SPAN_BYTES];
    if (llabs(offset_us) < SECOND_US)
        return "within 1 s of";
    /* Spans are rounded down, and a sample of a clock that is whole days off falls just short. */
    const uint64_t us = (uint64_t)llabs(offset_us);
    snprintf(ret_text, OFFSET_BYTES, "%s %s", ctl_task_span(us + us / 1000, span),
             offset_us > 0 ? "ahead of" : "behind");
    return ret_text;
}

static int64_t print_clocks(const json_t *clock) {
    char text[OFFSET_BYTES];
    const json_t *wall;
    size_t node;
    int64_t offset_us = offset_of(json_object_get(clock, "logicalOffsetUs"));
    printf("logical time: %s the majority of the voters' wall clocks%s\n",
           offset_text(offset_us, text),
           json_is_true(json_object_get(clock, "jumpWaits")) ? "; the jump waits for confirmation"
                                                             : "");
    json_array_foreach(json_object_get(clock, "wallOffsetsUs"), node, wall) {
        if (!json_is_null(wall))
            printf("wall clock of node %zu: %s the majority\n", node,
                   offset_text(offset_of(wall), text));
    }
    return offset_us;
}

static enum ctl_admin_state check_clocks(void *ret_offset_us, struct ctl_admin_attempt *attempt) {
    const json_t *clock = json_object_get(attempt->status, "clock");
    if (!clock) {
        fputs("maroonctl: the leader does not report clocks; upgrade maroon-node\n", stderr);
        return CTL_ADMIN_FAILED;
    }
    if (!json_is_object(clock))
        return CTL_ADMIN_WAIT;

    *(int64_t *)ret_offset_us = print_clocks(clock);
    return CTL_ADMIN_DONE;
}

/* Prints the leader's view, and returns the offset of logical time. It sends no command. */
static bool show(const struct ctl_options *options, int64_t *ret_offset_us) {
    const struct ctl_admin_command command = {
        .check = check_clocks,
        .context = ret_offset_us,
        .advice = "the leader does not know the clocks of a majority of the voters yet"};
    *ret_offset_us = 0;
    return ctl_admin_run(options, &command);
}

static bool submit(const struct ctl_options *options, const char *change) {
    char path[64];
    uint64_t nonce = ctl_nonce();
    snprintf(path, sizeof path, "/v1/clock/%s?nonce=%" PRIu64, change, nonce);
    return ctl_order(options, path, nonce) == CTL_DONE;
}

static int correct(const struct ctl_options *options, bool back, const char *effects) {
    int64_t offset_us;
    if (!show(options, &offset_us))
        return 1;
    if ((back ? offset_us : -offset_us) < SECOND_US) {
        printf("nothing was changed: logical time is not %s\n", back ? "ahead" : "behind");
        return 0;
    }
    puts(effects);
    if (!ctl_agreed(options, "Are the wall clocks right?") ||
        !submit(options, back ? "rewind" : "confirm"))
        return 1;
    printf("logical time has moved %s to the wall clocks\n", back ? "back" : "forward");
    return 0;
}

int ctl_clock_show(const struct ctl_options *options) {
    int64_t offset_us;
    return show(options, &offset_us) ? 0 : 1;
}

int ctl_clock_confirm(const struct ctl_options *options) {
    return correct(options, false,
                   "The jump fires every timer and deletes every expiring row that is due by then. "
                   "That cannot be undone.");
}

int ctl_clock_rewind(const struct ctl_options *options) {
    return correct(
        options, true,
        "Methods will see the time go back. Schedules will skip the times for which they have run. "
        "Times stored in rows do not change.");
}

void ctl_clock_confirm_waiting(const struct ctl_options *options) {
    json_t *status = ctl_http_json(options->nodes[0], "/v1/status");
    if (json_is_true(json_object_get(json_object_get(status, "clock"), "jumpWaits")))
        (void)submit(options, "confirm");
    json_decref(status);
}
