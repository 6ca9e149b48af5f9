#include "ctl/ctl_admin.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"

#define POLL_MIN_US 2000 /* most commands finish at once */
#define POLL_MAX_US 40000
#define BACKOFF_MIN_MS 20
#define BACKOFF_MAX_MS 500
#define NOTICE_MS 5000
#define RESEND_MS 2000 /* a leader may drop a command that it has accepted */

struct run {
    const struct ctl_admin_command *command;
    struct ctl_discovery discovery;
    struct ctl_admin_attempt attempt;
    uint64_t term, send_at_ms, backoff_ms;
    bool lacks_leader, has_notified;
    char refusal[CTL_PROBLEM_BYTES]; /* of the last request; "": it was accepted */
};

struct ctl_response ctl_admin_post(const char *address, const char *path, const void *body,
                                   size_t body_bytes) {
    struct ctl_response response;
    char *text = NULL;
    const long status = ctl_http_send(address, path, body ? body : "", body_bytes, &text);
    json_t *json = text ? json_loads(text, 0, NULL) : NULL;

    snprintf(response.message, sizeof response.message, "%s", ctl_message(text));
    response.reason = admin_reason_of(status, json_string_value(json_object_get(json, "reason")),
                                      response.message);
    json_decref(json);
    free(text);
    return response;
}

static bool find_leader(struct run *run) {
    if (!ctl_discovery_find_leader(&run->discovery))
        return false;
    run->attempt.address = run->discovery.address;
    run->attempt.status = run->discovery.status;

    /* A failover loses the commands that were not committed. */
    const uint64_t term = ctl_number(run->attempt.status, "term");
    if (term != run->term) {
        run->term = term;
        run->attempt.is_accepted = false;
        run->send_at_ms = 0;
    }
    return true;
}

static enum ctl_admin_state send_request(struct run *run) {
    const struct ctl_admin_command *command = run->command;
    struct ctl_admin_attempt *attempt = &run->attempt;
    const struct ctl_response response =
        ctl_admin_post(attempt->address, attempt->path, command->body, command->body_bytes);

    attempt->is_accepted = response.reason == ADMIN_ACCEPTED;
    attempt->may_have_arrived |= attempt->is_accepted || response.reason == ADMIN_NO_RESPONSE;
    if (attempt->is_accepted) {
        run->refusal[0] = '\0';
        run->send_at_ms = clock_now_ms() + RESEND_MS;
        return command->check ? CTL_ADMIN_WAIT : CTL_ADMIN_DONE;
    }

    snprintf(run->refusal, sizeof run->refusal, "%.207s: %s", attempt->address, response.message);
    if (!admin_reason_is_transient(response.reason)) {
        fprintf(stderr, "maroonctl: %s\n", run->refusal);
        return CTL_ADMIN_FAILED;
    }
    run->send_at_ms = clock_now_ms() + run->backoff_ms;
    run->backoff_ms = run->backoff_ms < BACKOFF_MAX_MS / 2 ? 2 * run->backoff_ms : BACKOFF_MAX_MS;
    return CTL_ADMIN_WAIT;
}

/* Never returns CTL_ADMIN_SEND. */
static enum ctl_admin_state advance(struct run *run) {
    const struct ctl_admin_command *command = run->command;
    run->lacks_leader = !command->node && !find_leader(run);
    if (run->lacks_leader) {
        if (ctl_discovery_is_worth_retrying(&run->discovery))
            return CTL_ADMIN_WAIT;
        fprintf(stderr, "maroonctl: %s\n", run->discovery.problem);
        return CTL_ADMIN_FAILED;
    }

    const enum ctl_admin_state state =
        command->check ? command->check(command->context, &run->attempt) : CTL_ADMIN_SEND;
    if (state != CTL_ADMIN_SEND)
        return state;
    return clock_now_ms() < run->send_at_ms ? CTL_ADMIN_WAIT : send_request(run);
}

static void report_timeout(const struct run *run, uint64_t wait_s) {
    const char *cause = run->lacks_leader ? run->discovery.problem
                        : *run->refusal   ? run->refusal
                                          : run->command->advice;
    fprintf(stderr, "maroonctl: the command made no progress for %" PRIu64 " s, and %s: %s\n",
            wait_s, run->attempt.may_have_arrived ? "may still take effect" : "was not accepted",
            cause ? cause : "see `maroonctl status`");
}

bool ctl_admin_run(const struct ctl_options *options, const struct ctl_admin_command *command) {
    struct run run = {
        .command = command,
        .attempt = {.options = options, .address = command->node, .path = command->path},
        .backoff_ms = BACKOFF_MIN_MS};
    const uint64_t wait_s = command->wait_s ? command->wait_s : CTL_ADMIN_WAIT_S;
    uint64_t progress = 0, progress_ms = clock_now_ms();
    useconds_t poll_us = POLL_MIN_US;
    enum ctl_admin_state state;
    ctl_discovery_open(&run.discovery, options);

    /* One round starts after the time limit, because a single stalled request may have used it up. */
    for (bool is_last = false; (state = advance(&run)) == CTL_ADMIN_WAIT;) {
        if (run.attempt.progress != progress) {
            progress = run.attempt.progress;
            progress_ms = clock_now_ms();
        } else if (is_last) {
            report_timeout(&run, wait_s);
            break;
        }
        if (run.lacks_leader && !run.has_notified && clock_now_ms() - progress_ms >= NOTICE_MS) {
            fprintf(stderr, "waiting: %s\n", run.discovery.problem);
            run.has_notified = true;
        }

        (void)usleep(poll_us);
        poll_us = poll_us < POLL_MAX_US / 2 ? 2 * poll_us : POLL_MAX_US;
        is_last = (clock_now_ms() - progress_ms) / 1000 >= wait_s;
    }

    ctl_discovery_close(&run.discovery);
    return state == CTL_ADMIN_DONE;
}
