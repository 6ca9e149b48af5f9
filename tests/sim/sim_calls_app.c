#include "calls.h"

#include <stdio.h>

#include "tests/sim/sim_calls_app.h"

#define WAITS UINT32_MAX /* RUNTIME_CALL_WAITS */
#define NAPS 3
#define FAILED_ROW 1000 /* counts calls that failed, and behind it those that were undone */
#define UNDONE_ROW 1001
#define UNDO_NEWER UINT64_C(1) << 62 /* above a number: what was done for it */
#define UNDO_OLDER UINT64_C(1) << 61
#define STARTED UINT64_C(1) << 60
#define UNDO_PARENT 2 /* the kind of a parent's compensation */

bool module_task_wait(uint64_t limit_us, uint32_t flags, uint32_t *ret_place);

struct run { /* a call, as it is saved */
    struct calls_plan plan;
    struct calls_row row;
    uint64_t due_us;
    uint32_t step, woken, first;
};

static struct run now;
uint64_t sim_calls_seq, sim_calls_answers;
char sim_calls_wrong[160];

extern const struct mrn_module sim_calls_module, sim_calls_next_module;

const void *sim_calls_schema(uint32_t version, size_t *ret_bytes) {
    const struct mrn_module *module = version == 0 ? &sim_calls_module : &sim_calls_next_module;
    *ret_bytes = module->schema_bytes;
    return module->schema;
}

static void wrong(const char *what) {
    if (!sim_calls_wrong[0])
        snprintf(sim_calls_wrong, sizeof sim_calls_wrong, "call %llu: %s",
                 (unsigned long long)now.plan.number, what);
}

static void mark(uint64_t what) {
    struct calls_mark row;
    if (calls_mark_get(what, &row))
        wrong("was done twice");
    row.time_us = mrn_time_us();
    calls_mark_save(&row);
}

static void count(uint64_t id) {
    struct calls_row row;
    calls_row_get(id, &row);
    row.value++;
    row.seq = sim_calls_seq;
    calls_row_save(&row);
}

/* ---- steps: each ends with the wait before the next one ---- */

static bool waits(uint64_t limit_us, uint32_t flags) {
    now.step++;
    return !module_task_wait(limit_us, flags, &now.woken);
}

/* The second one only ends a step. */
static uint32_t nap(void) {
    for (;;) {
        uint64_t time_us = now.step == 1 ? 0 : now.plan.time_us;
        if (now.step > 0) {
            if (mrn_time_us() < now.due_us)
                wrong("went on before its time");
            mark(now.plan.number + now.step);
        }
        if (now.step == NAPS)
            return MRN_CODE_OK;
        now.due_us = mrn_time_us() + time_us;
        if (waits(time_us, MRN_WAIT_SLEEP | MRN_WAIT_FOR(MRN_WAIT_OVER)))
            return WAITS;
    }
}

static uint32_t watch(void) {
    struct calls_row row;
    if (now.step == 0) {
        calls_row_get(now.plan.row, &now.row);
        (void)mrn_task_watch(0, &now.row);
        if (waits(now.plan.time_us, 0))
            return WAITS;
    }
    calls_row_get(now.plan.row, &row);
    if (now.woken == MRN_WAIT_OVER && row.mrn_change != now.row.mrn_change &&
        row.seq < sim_calls_seq)
        wrong("its row changed, and it was not woken");
    if (now.woken != MRN_WAIT_OVER && row.mrn_change == now.row.mrn_change)
        wrong("was woken for nothing");
    mark(now.plan.number);
    return MRN_CODE_OK;
}

static uint32_t fail(void) {
    if (now.step == 0) {
        struct calls_plan undo = {.number = now.plan.number, .kind = 0};
        mrn_task_on_failure(SIM_CALLS_UNDO, &undo);
        undo.kind = 1;
        mrn_task_on_failure(SIM_CALLS_UNDO, &undo);
        count(FAILED_ROW);
        mark(now.plan.number | STARTED);
        if (waits(now.plan.time_us, MRN_WAIT_SLEEP | MRN_WAIT_FOR(MRN_WAIT_OVER)))
            return WAITS;
    }
    return mrn_fail(MRN_CODE_ABORTED, "as it was told");
}

static void take_answer(uint32_t place) {
    struct calls_done answer;
    uint32_t code = mrn_task_answer(place, &answer);
    if (code != MRN_CODE_OK && code != MRN_CODE_UNAVAILABLE) /* which is how gateways refuse */
        wrong("got an error although the work was done");
    if (code == MRN_CODE_OK && answer.number != now.plan.number + place)
        wrong("got the answer of another one");
    mark(now.plan.number + place);
    sim_calls_answers++;
}

static uint32_t pay(void) {
    if (now.step == 0) {
        struct calls_plan asked = now.plan;
        (void)mrn_task_ask(0, &asked);
        asked.number++;
        (void)mrn_task_ask(0, &asked);
        if (waits(now.plan.time_us, 0))
            return WAITS;
    }
    if (now.step == 1 && now.woken != MRN_WAIT_OVER) {
        now.first = now.woken + 1;
        if (waits(now.plan.time_us, 0))
            return WAITS;
    }
    if (now.first && now.woken + 1 == now.first)
        wrong("one answer ended two waits");
    if (now.first)
        take_answer(now.first - 1);
    if (now.first && now.woken != MRN_WAIT_OVER)
        take_answer(now.woken);
    return MRN_CODE_OK;
}

/* ---- child calls: the one at place 0 fails, and the one at place 1 sleeps or is a parent ---- */

static uint64_t child_number(uint64_t parent, uint32_t place) {
    return ((parent + place + 1) * UINT64_C(0x9e3779b97f4a7c15) >> 8) * 4;
}

static bool has_mark(uint64_t what) {
    struct calls_mark row;
    return calls_mark_get(what, &row);
}

static void start_children(void) {
    struct calls_plan child = {.number = now.plan.number, .kind = UNDO_PARENT};
    mrn_task_on_failure(SIM_CALLS_UNDO, &child);
    count(FAILED_ROW);
    child = (struct calls_plan){.number = child_number(now.plan.number, 0),
                                .kind = SIM_CALL_FAIL,
                                .time_us = now.plan.time_us};
    (void)mrn_task_call(SIM_CALLS_RUN, &child);
    child = (struct calls_plan){.number = child_number(now.plan.number, 1),
                                .kind = now.plan.row > 1 ? SIM_CALL_PARENT : SIM_CALL_SLEEP,
                                .row = now.plan.row / 2,
                                .time_us = now.plan.time_us / 3 + 1};
    (void)mrn_task_call(SIM_CALLS_RUN, &child);
}

static void collect_children(void) {
    struct calls_done response;
    uint64_t second = child_number(now.plan.number, 1);
    if (mrn_task_answer(0, &response) != MRN_CODE_ABORTED ||
        !has_mark(child_number(now.plan.number, 0) | UNDO_OLDER))
        wrong("got a child's outcome before its compensations had run");
    uint32_t code = mrn_task_answer(1, &response);
    if (now.plan.row <= 1 && (code != MRN_CODE_OK || !has_mark(second + NAPS)))
        wrong("got a child's outcome before its end");
}

/* An impatient parent fails while its first child sleeps. */
static uint32_t parent(void) {
    bool impatient = now.plan.time_us % 3 == 0;
    if (now.step == 0) {
        start_children();
        if (waits(impatient ? now.plan.time_us / 2 + 1 : UINT64_MAX, 0))
            return WAITS;
    }
    if (impatient)
        return mrn_fail(MRN_CODE_ABORTED, "its children took too long");
    if (now.step == 1) {
        now.first = now.woken;
        if (waits(UINT64_MAX, 0))
            return WAITS;
    }
    if (now.woken + now.first != 1)
        wrong("one child ended two waits");
    else
        collect_children();
    count(UNDONE_ROW);
    return MRN_CODE_OK;
}

static void undo_parent(uint64_t number) {
    uint64_t child = child_number(number, 0);
    if (has_mark(child | STARTED) && !has_mark(child | UNDO_OLDER))
        wrong("was compensated before its child");
    mark(number | UNDO_OLDER);
    count(UNDONE_ROW);
}

static uint32_t go_on(void) {
    switch ((enum sim_call_kind)now.plan.kind) {
    case SIM_CALL_SLEEP: return nap();
    case SIM_CALL_WATCH: return watch();
    case SIM_CALL_FAIL: return fail();
    case SIM_CALL_PAY: return pay();
    case SIM_CALL_PARENT: return parent();
    case SIM_CALL_KINDS: break;
    }
    return MRN_CODE_INVALID_ARGUMENT;
}

/* ---- methods ---- */

enum mrn_code calls_run(struct mrn_task *task, const struct calls_plan *request,
                        struct calls_done *response) {
    (void)task, (void)response;
    now = (struct run){.plan = *request};
    return (enum mrn_code)go_on();
}

enum mrn_code calls_change(const struct calls_plan *request, struct calls_done *response) {
    (void)response;
    count(request->row);
    return MRN_CODE_OK;
}

enum mrn_code calls_undo(const struct calls_plan *request, struct calls_done *response) {
    struct calls_mark newer;
    (void)response;
    now = (struct run){.plan = *request};
    if (request->kind == UNDO_PARENT) {
        undo_parent(request->number);
        return MRN_CODE_OK;
    }
    if (request->kind == 0 && !calls_mark_get(request->number | UNDO_NEWER, &newer))
        wrong("an undo step was left out");
    mark(request->number | (request->kind ? UNDO_NEWER : UNDO_OLDER));
    if (request->kind == 0)
        count(UNDONE_ROW);
    return MRN_CODE_OK;
}

enum mrn_code calls_undone(const struct calls_plan *request, struct calls_done *response) {
    struct calls_row failed, undone;
    (void)request;
    calls_row_get(FAILED_ROW, &failed);
    calls_row_get(UNDONE_ROW, &undone);
    response->number = failed.value - undone.value;
    return MRN_CODE_OK;
}

/* ---- as machine code ---- */

uint32_t sim_calls_call(void *machine, uint32_t method, const void *request, void *response) {
    (void)machine;
    return sim_calls_module.entries[method].call(request, response);
}

uint32_t sim_calls_save(void *machine, void *buffer, uint32_t room_bytes) {
    (void)machine;
    if (sizeof now <= room_bytes)
        memcpy(buffer, &now, sizeof now);
    return sizeof now;
}

uint32_t sim_calls_resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                          uint32_t woken, void *response) {
    (void)machine, (void)method, (void)response;
    memcpy(&now, saved, saved_bytes < sizeof now ? saved_bytes : sizeof now);
    now.woken = woken;
    return go_on();
}
