#include "controlplane/dump/dump_turns_legacy.h"

#include "maroon/error.h"

#define MARK_OLD_NS UINT64_C(4000000000) /* besides the time between two looks */

static void on_snapshot(void *context, int error, struct snapshot_chain *chain, uint64_t seq) {
    struct dump_turns *turns = context;
    turns->waiting = false;
    if (!turns->dumper)
        return;

    const bool is_unchanged = error == MRN_ERR_NOT_FOUND; /* since the newest dump */
    if (error && !is_unchanged) {
        turns->snapshot_error = error;
        turns->snapshot_failures++;
        return;
    }
    /* If the level has been raised meanwhile, only a dump of the log answers the operator. */
    if ((is_unchanged || (dumper_take(turns->dumper, chain) && seq >= turns->asked_seq)) &&
        !turns->archives)
        turns->asked &= turns->must_look;
}

void dump_turns_legacy_begin(struct dump_turns *turns) {
    struct dumper_status status;
    dumper_status(turns->dumper, &status);
    turns->tried_ns = loop_now_ns(turns->loop);
    turns->waiting = true;
    dumper_announce(turns->dumper);

    /* A cached snapshot may be older than the operator's request. */
    const bool later = turns->asked && turns->asked_seq > status.latest_seq;
    snapshot_want(turns->snapshot, later ? turns->asked_seq - 1 : status.latest_seq, 0, on_snapshot,
                  turns);
}

bool dump_turns_legacy_look_first(struct dump_turns *turns) {
    if (!turns->must_look || turns->archives)
        return false;
    turns->must_look = !dumper_peek(turns->dumper);
    return true;
}

bool dump_turns_legacy_other_is_dumping(const struct dumper_status *status, uint64_t now_ns,
                                        uint64_t look_ns) {
    return status->other_ns && now_ns - status->other_ns < look_ns + MARK_OLD_NS;
}
