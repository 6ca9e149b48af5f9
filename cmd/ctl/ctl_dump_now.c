/* dump now: requests a dump from a node and follows it in the node's status. Also the age of the last one. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/text.h"
#include "ctl/ctl.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_task.h"
#include "proto/minmax.h"

#define POLL_US 200000
#define ASK_AGAIN_MS 3000
#define SILENT_MS 30000 /* the node does not respond */
#define STALLED_MS \
    180000 /* it responds, but starts no dump; another node's turn takes up to 60 s */
#define SNAPSHOT_FAILURES 3 /* a single one may be transient */

struct watch {
    const struct ctl_options *options;
    struct ctl_discovery discovery;
    const char *node;
    uint64_t target_seq;                  /* the dump must reach this epoch */
    uint64_t failures, snapshot_failures; /* the node's counters before the request */
    uint64_t asked_ms, heard_ms, dumping_ms;
};

enum progress { RUNNING, STORED, FAILED };

static bool ask(struct watch *w) {
    const bool accepted =
        ctl_admin_run(w->options, &(struct ctl_admin_command){.path = "/v1/dump", .node = w->node});
    w->asked_ms = clock_now_ms();
    return accepted;
}

static bool start(struct watch *w, const char *node, const json_t *status) {
    const json_t *dumps = json_object_get(status, "dumps");
    w->node = node;
    w->failures = ctl_number(dumps, "failures");
    w->snapshot_failures = ctl_number(dumps, "snapshotFailures");
    return ask(w);
}

/* A node that is cut off would never reach the target, so the leader takes its place. */
static void ask_again(struct watch *w, const json_t *status, bool is_behind) {
    struct ctl_discovery *discovery = &w->discovery;
    if (ctl_discovery_find_leader(discovery) &&
        (is_behind || ctl_discovery_is_cut_off(discovery->status, status)))
        (void)start(w, discovery->address, discovery->status);
    else
        (void)ask(w);
}

static enum progress fail(const struct watch *w, const char *what, const json_t *why) {
    char text[1024];
    snprintf(text, sizeof text, "%s", json_is_string(why) ? json_string_value(why) : "");
    fprintf(stderr, "maroonctl: %s: %s%s%s\n", w->node, what, *text ? ": " : "",
            text_clean_string(text));
    return FAILED;
}

/* Whether a counter of the node has grown by `count`. It starts at 0 again after a restart. */
static bool has_grown(const json_t *dumps, const char *name, uint64_t *before, uint64_t count) {
    uint64_t now = ctl_number(dumps, name);
    *before = now < *before ? 0 : *before;
    return now >= *before + count;
}

static enum progress judge(struct watch *w, const json_t *status) {
    const json_t *dumps = json_object_get(status, "dumps");
    uint64_t now_ms = clock_now_ms(), stored_seq = ctl_number(dumps, "latestSeq");
    bool dumping = json_is_true(json_object_get(dumps, "dumping"));
    bool pending = dumping || json_is_true(json_object_get(dumps, "asked"));
    ctl_progress(dumping ? "Writing the dump" : "Waiting for the dump to start", 0, 0, NULL);
    w->heard_ms = now_ms;
    if (dumping ||
        json_is_true(json_object_get(json_object_get(status, "bootstrap"), "takingSnapshot")))
        w->dumping_ms = now_ms;
    if (has_grown(dumps, "failures", &w->failures, 1) &&
        json_is_string(json_object_get(dumps, "error")))
        return fail(w, "the dump failed", json_object_get(dumps, "why"));
    if (!pending && stored_seq >= w->target_seq) {
        printf("the store holds a dump of epoch %" PRIu64 "\n", stored_seq);
        return STORED;
    }
    if (has_grown(dumps, "snapshotFailures", &w->snapshot_failures, SNAPSHOT_FAILURES))
        return fail(w, "the node cannot take a snapshot for the dump (see its log)",
                    json_object_get(dumps, "snapshotError"));
    if (now_ms - w->dumping_ms >= STALLED_MS)
        return fail(w, "the node has not started the dump; see maroonctl status",
                    json_object_get(status, "notReady"));
    /* Only the leader can tell whether a dump that is ahead of this node belongs to another history. */
    const bool is_behind = stored_seq > ctl_number(status, "execSeq");
    if ((!pending || is_behind) &&
        now_ms - w->asked_ms >= ASK_AGAIN_MS) /* it lagged, or has restarted */
        ask_again(w, status, is_behind);
    return RUNNING;
}

static int wait_for_dump(struct watch *w) {
    enum progress progress = RUNNING;
    w->heard_ms = w->dumping_ms = clock_now_ms();
    while (progress == RUNNING) {
        char *body = NULL;
        (void)usleep(POLL_US);
        long answer = ctl_http(w->node, "GET", "/v1/status", &body);
        json_t *status = answer == 200 && body ? json_loads(body, 0, NULL) : NULL;
        if (status)
            progress = judge(w, status);
        else if (clock_now_ms() - w->heard_ms >= SILENT_MS)
            progress = fail(w, "the node stopped responding before the dump was stored", NULL);
        json_decref(status);
        free(body);
    }
    return progress == STORED ? 0 : 1;
}

/* commitSeq is refreshed periodically, so it may lack a write that was just acknowledged. */
static void raise_target(struct watch *w, const json_t *status) {
    w->target_seq = max_of(w->target_seq, ctl_number(status, "commitSeq"));
    w->target_seq = max_of(w->target_seq, ctl_number(status, "executingSeq"));
}

int ctl_dump_now(const struct ctl_options *options) {
    json_t *statuses[CTL_NODES_MAX];
    struct watch w = {.options = options, .target_seq = 1};
    if (!ctl_statuses(options, statuses))
        return 1;

    ctl_discovery_open(&w.discovery, options);
    if (!ctl_discovery_find_leader(&w.discovery))
        fprintf(stderr, "maroonctl: warning: the dump may lack the newest epochs: %s\n",
                w.discovery.problem);
    raise_target(&w, w.discovery.status);

    bool accepted = false;
    for (int i = 0; i < options->node_count; i++) {
        raise_target(&w, statuses[i]);
        accepted = accepted || (statuses[i] && start(&w, options->nodes[i], statuses[i]));
    }
    ctl_statuses_free(statuses);
    if (accepted)
        printf("%s: asked for a dump of epoch %" PRIu64 " or later\n", w.node, w.target_seq);
    (void)fflush(stdout);

    const int exit_status = accepted ? wait_for_dump(&w) : 1;
    ctl_discovery_close(&w.discovery);
    return exit_status;
}

void ctl_dump_print_age(json_t *statuses[CTL_NODES_MAX]) {
    const json_t *newest = NULL;
    bool has_store = false;
    for (int i = 0; i < CTL_NODES_MAX; i++) {
        const json_t *dumps = json_object_get(statuses[i], "dumps");
        has_store |= json_object_get(dumps, "latestAgeS") != NULL;
        if (ctl_number(dumps, "latestWallMs") > ctl_number(newest, "latestWallMs"))
            newest = dumps;
    }

    char age[CTL_SPAN_BYTES];
    if (newest)
        printf("last backup: %s ago, up to epoch %" PRIu64 "%s\n",
               ctl_task_span((uint64_t)json_integer_value(json_object_get(newest, "latestAgeS")) *
                                 1000000,
                             age),
               ctl_number(newest, "latestSeq"),
               json_is_true(json_object_get(newest, "diverged")) ? ", but of another history" : "");
    else if (has_store)
        printf("last backup: none yet\n");
}
