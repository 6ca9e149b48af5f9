/* What a node does while it waits for a key file (runtime/state/key_files.h).
 *
 * A read waits in the middle of an epoch, on the execution thread. The standby runs the other stages
 * meanwhile, so the node still votes, and a leader hands over because its execution stalls. */
#include <stdio.h>

#include "common/log.h"
#include "dataplane/stages/internal.h"

#define START_ALIVE_NS UINT64_C(600000000000) /* a repair may replay much of the log */

void stage_keys_start_waits(struct stage *s) {
    atomic_store(&s->status->heartbeat_ns, stage_clock_ns() + START_ALIVE_NS);
    if (s->setup.on_start_waits)
        s->setup.on_start_waits(s->setup.context);
}

static void on_wait(void *context, bool begins) {
    struct stage *s = context;
    if (!begins) {
        standby_wait_end(&s->standby);
        return;
    }
    standby_wait_begin(&s->standby);
    if (atomic_load(&s->is_starting))
        stage_keys_start_waits(s);
}

static void on_problem(void *context, const char *text) {
    struct stage *s = context;
    char padded[MAILBOX_KEY_PROBLEM_BYTES] = "";
    snprintf(padded, sizeof padded, "%s", text);
    mailbox_text_store(s->status->key_files.problem, padded, sizeof padded);
    if (*text)
        mrn_log_warning("key_file_waits", "why=%s", mrn_log_quote(text));
    else
        mrn_log_info("key_file_wait_ended", "node=%u", s->setup.identity->node_index);
}

/* A running node first hands over, so a signal alone stops only a starting one. */
static bool is_stopping(void *context) {
    struct stage *s = context;
    if (atomic_load(&s->stop) || atomic_load(&s->failed))
        return true;
    if (!atomic_load(&s->is_starting))
        return false;
    atomic_store(&s->status->heartbeat_ns, stage_clock_ns() + START_ALIVE_NS);
    return s->setup.interrupted && *s->setup.interrupted;
}

struct key_files_waiter stage_keys_waiter(struct stage *s) {
    return (struct key_files_waiter){on_wait, on_problem, is_stopping, s};
}

bool stage_keys_stall_execution(const struct stage *s) {
    const struct key_files *files = s->execute.key_files;
    return standby_is_waiting(&s->standby) ||
           (key_files_are_backlogged(files) && key_files_error(files));
}
