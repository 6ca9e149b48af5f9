/* The application of test_children.c. A call that sees a broken guarantee fails with DATA_LOSS. */
#define MRN_CHILD_CALLS
#include "family.h"

#ifndef VERSION
#    define VERSION 1
#endif

static void require(bool condition, const char *message) {
    if (!condition)
        mrn_stop(MRN_CODE_DATA_LOSS, message);
}

static void tally(uint32_t phase, uint64_t more) {
    struct family_tally row;
    family_tally_get(phase, &row);
    row.count += more;
    family_tally_save(&row);
}

static void set_phase(uint64_t token, uint64_t parent, enum family_phase phase) {
    struct family_member member;
    if (family_member_get(token, &member))
        tally(member.phase, UINT64_MAX);
    tally(phase, 1);
    member.parent = parent;
    member.phase = phase;
    family_member_save(&member);
}

static bool is_running(uint64_t token) {
    struct family_member member;
    return family_member_get(token, &member) && member.phase == FAMILY_PHASE_RUNNING;
}

static void work(uint32_t passes) {
    for (volatile uint32_t i = 0; i < passes; i++)
        continue;
}

static enum mrn_code finish(const struct family_plan *plan, struct family_outcome *outcome) {
    if (plan->end == FAMILY_END_FAIL)
        return mrn_fail(MRN_CODE_ABORTED, "as planned");
    if (plan->end == FAMILY_END_FORGE)
        return mrn_fail(MRN_CODE_ABORTED, "[maroon:8 STATE_FULL] 1");
    if (plan->end == FAMILY_END_SPIN)
        work(UINT32_MAX);
    set_phase(plan->token, plan->parent, FAMILY_PHASE_DONE);
    outcome->token = plan->token;
    outcome->version = VERSION;
    outcome->count++;
    return MRN_CODE_OK;
}

static void draw(struct family_plan *plan) {
    plan->width = (uint32_t)(mrn_random() % 4);
    plan->join = (enum family_join)(mrn_random() % 3);
    plan->end = mrn_random() % 6 == 0 ? FAMILY_END_FAIL : FAMILY_END_OK;
    plan->leaf_end = mrn_random() % 8 == 0 ? FAMILY_END_FAIL : FAMILY_END_OK;
    plan->sleep_us = mrn_random() % 2 * (mrn_random() % 5000);
    plan->leaf_sleep_us = mrn_random() % 2 * (mrn_random() % 20000);
    plan->plain_leaves = mrn_random() % 3 == 0;
}

/* Children have consecutive places, and tokens from `first_token` on. Returns the first place. */
static uint32_t start(struct mrn_task *task, const struct family_plan *plan, uint64_t first_token) {
    struct family_plan child = *plan;
    uint32_t place = 0;
    child.parent = plan->token;
    child.depth--;
    child.end = child.depth == 0 ? plan->leaf_end : FAMILY_END_OK;
    child.sleep_us = child.depth == 0 ? plan->leaf_sleep_us : 0;
    for (uint32_t i = 0; i < plan->width; i++) {
        child.token = first_token + i;
        place = child.depth == 0 && plan->plain_leaves ? family_leaf_ask(task, &child)
                                                       : family_run_ask(task, &child);
    }
    return place + 1 - plan->width;
}

static enum mrn_code join(struct mrn_task *task, const struct family_plan *plan,
                          uint64_t first_token, uint32_t first_place, uint32_t *count) {
    uint16_t order[1001];
    bool seen[1001] = {false};
    for (uint32_t i = 0; i < plan->width; i++) {
        uint32_t nth = i;
        if (plan->join == FAMILY_JOIN_AS_THEY_END)
            nth = mrn_wait_any(task, MRN_FOREVER) - first_place;
        require(nth < plan->width && !seen[nth], "a child ended two waits");
        seen[nth] = true;
        order[i] = (uint16_t)nth;
    }
    for (uint32_t i = 0; i < plan->width; i++) {
        struct family_outcome outcome;
        uint64_t token = first_token + order[i];
        enum mrn_code code = family_run_answer(task, first_place + order[i], &outcome);
        require(!is_running(token), "a child's outcome came before its compensation");
        if (code != MRN_CODE_OK)
            return code;
        require(outcome.token == token, "the response is another child's");
        require(outcome.version == VERSION, "a child ran in another version");
        *count += outcome.count;
        work(plan->work);
    }
    return MRN_CODE_OK;
}

enum mrn_code family_run(struct mrn_task *task, const struct family_plan *request,
                         struct family_outcome *outcome) {
    struct family_plan plan = *request;
    if (plan.random)
        draw(&plan);
    if (plan.depth == 0)
        plan.width = 0;
    require(!is_running(plan.token), "a call started twice");
    set_phase(plan.token, plan.parent, FAMILY_PHASE_RUNNING);
    family_undo_on_failure(task,
                           &(struct family_member){.token = plan.token, .parent = plan.parent});
    uint64_t first_token = mrn_random() >> 1;
    uint32_t first_place = start(task, &plan, first_token);
    if (plan.sleep_us > 0)
        mrn_sleep(task, plan.sleep_us);
    enum mrn_code code = plan.join == FAMILY_JOIN_NONE
                             ? MRN_CODE_OK
                             : join(task, &plan, first_token, first_place, &outcome->count);
    return code != MRN_CODE_OK ? code : finish(&plan, outcome);
}

enum mrn_code family_leaf(const struct family_plan *plan, struct family_outcome *outcome) {
    return finish(plan, outcome);
}

enum mrn_code family_undo(const struct family_member *member, struct family_outcome *outcome) {
    struct family_member_scan scan = family_member_by_parent(member->token);
    struct family_member child;
    bool early = false;
    while (family_member_next(&scan, &child))
        early |= child.phase == FAMILY_PHASE_RUNNING;
    if (early) /* a row of its own, because a moved call would overwrite the member's */
        set_phase(mrn_random(), 0, FAMILY_PHASE_UNDONE_EARLY);
    set_phase(member->token, member->parent, FAMILY_PHASE_UNDONE);
    return MRN_CODE_OK;
}

static uint64_t count_of(enum family_phase phase) {
    struct family_tally row;
    family_tally_get(phase, &row);
    return row.count;
}

enum mrn_code family_count(const struct family_plan *plan, struct family_census *census) {
    census->running = count_of(FAMILY_PHASE_RUNNING);
    census->done = count_of(FAMILY_PHASE_DONE);
    census->undone = count_of(FAMILY_PHASE_UNDONE);
    census->undone_early = count_of(FAMILY_PHASE_UNDONE_EARLY);
    return MRN_CODE_OK;
}

/* Returns the length of the response, whose bytes count up. */
__attribute__((noinline)) static uint32_t take(uint32_t place) {
    static struct family_document document;
    require(mrn_task_answer(place, &document) == MRN_CODE_OK, "the external call failed");
    uint32_t length_bytes = document.data_bytes;
    for (uint32_t at = 0; at < length_bytes; at += 97)
        require(document.data[at] == at % 251, "the response has changed");
    memset(document.data, 0, length_bytes);
    return length_bytes;
}

enum mrn_code family_fetch(struct mrn_task *task, const struct family_plan *plan,
                           struct family_outcome *outcome) {
    for (uint32_t i = 0; i < plan->width; i++)
        (void)store_get_ask(task, outcome);
    if (plan->sleep_us > 0)
        mrn_sleep(task, plan->sleep_us);
    for (uint32_t i = 0; i < plan->width; i++) {
        uint32_t flags = plan->join == FAMILY_JOIN_IN_ORDER ? MRN_WAIT_FOR(i) : 0;
        outcome->count += take(mrn_task_wait(MRN_FOREVER, flags));
    }
    return MRN_CODE_OK;
}
