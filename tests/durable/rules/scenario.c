#include "scenario.h"

#include <stdio.h>
#include <string.h>

#include "clock.h"
#include "gateway/outside/pace.h"
#include "proto/minmax.h"
#include "tests/sim/sim_random.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define ONE_OF(...) ((const uint16_t[]){__VA_ARGS__}[below(COUNT(((uint16_t[]){__VA_ARGS__})))])
#define DEPTH_MAX 2
#define ROWS_TO_REFUSE 12 /* of ballast: new calls no longer fit */
#define ROWS_TO_PARK 360  /* nor do steps, which may use 32 MiB more */

const struct target TARGETS[TARGET_COUNT] = {
    [TARGET__RUN] = {.name = "Run"},
    [TARGET__SERIAL] = {.name = "Serial"},
    [TARGET__PACED] = {.name = "Paced"},
    [TARGET__LOOK] = {"Look", SERVICE_BANK, .impatient = true},
    [TARGET__PAY] = {"Pay", SERVICE_BANK, .writes = true, .keyed = true},
    [TARGET__SEND] = {"Send", SERVICE_MAIL, .writes = true, .impatient = true},
    [TARGET__THINK] = {"Think", SERVICE_WORK, .writes = false},
    [TARGET__GRANT] = {"Grant", SERVICE_WORK, .writes = true, .keyed = true},
    [TARGET__PRINT] = {"Print", SERVICE_WORK, .writes = true},
    [TARGET__REFUND] = {"Refund", SERVICE_BANK, .writes = true, .keyed = true},
    [TARGET__UNDO] = {.name = "Undo"}};

static const uint8_t KIND_WEIGHTS[] = {
    [KIND__FAIL] = 2,   [KIND__BUG] = 3,        [KIND__SLEEP] = 3,      [KIND__WAIT] = 2,
    [KIND__IF_ROW] = 1, [KIND__IF_CONFIG] = 1,  [KIND__IF_OUTCOME] = 2, [KIND__CALL] = 12,
    [KIND__BEGIN] = 1,  [KIND__AWAIT] = 6,      [KIND__RACE] = 2,       [KIND__ON_FAILURE] = 4,
    [KIND__ON_END] = 1, [KIND__CHECKPOINT] = 4, [KIND__CANCEL] = 1};
#define X(name, function, weight) [ACTION_##name] = (weight),
static const uint8_t ACTION_WEIGHTS[] = {ACTIONS(X)};
#undef X

struct scenario scenario;

/* Each seed leaves out some kinds of operations and actions, so that the others meet more often. */
static struct {
    struct sim_random random;
    uint8_t kinds[COUNT(KIND_WEIGHTS)], actions[ACTION_DUMP];
    uint32_t trouble_percent;
    enum trouble usual_trouble;
    Target favorite;
    bool attaches;
} mix;

static uint32_t below(size_t bound) {
    return (uint32_t)sim_random_below(&mix.random, bound);
}

static bool chance(uint32_t percent) {
    return below(100) < percent;
}

static void vary(const uint8_t *weights, size_t count, uint8_t *ret_weights) {
    ret_weights[0] = 1;
    for (size_t i = 1; i < count; i++)
        ret_weights[i] = (uint8_t)(weights[i] * ONE_OF(0, 1, 1, 3));
}

static uint32_t choose(const uint8_t *weights, size_t count) {
    uint32_t total = 0, chosen = 0;
    for (uint32_t i = 0; i < count; i++) {
        total += weights[i];
        if (below(total) < weights[i])
            chosen = i;
    }
    return chosen;
}

uint32_t scenario_draw(uint64_t subject, uint32_t bound) {
    return (uint32_t)(sim_random_mix(sim_random_mix(scenario.seed) + subject) % bound);
}

/* ---- programs ---- */

static Target any_request(void) {
    return (Target)(TARGET__LOOK + below(TARGET__REFUND - TARGET__LOOK));
}

static void add_trouble(struct operation *op) {
    op->refused = chance(20);
    if (!chance(mix.trouble_percent))
        return;
    op->trouble = chance(50) ? mix.usual_trouble : 1 + below(TROUBLE_COUNT - 1);
    op->troubled = (uint8_t)ONE_OF(1, 1, 3, 6);
    if (op->trouble == TROUBLE_KILLS && chance(30))
        op->reaction = ACTION_CANCEL;
}

static uint16_t add_routine(Target target, uint32_t key, int origin) {
    scenario.routines[scenario.routine_count] = (struct routine){target, key, origin};
    return (uint16_t)scenario.routine_count++;
}

static uint32_t depth_of(int routine) {
    const int origin = scenario.routines[routine].origin;
    return origin < 0 ? 0 : 1 + depth_of(origin / STRIDE);
}

/* The descendants of a queued call may use only later queues. */
static Target any_method(int parent) {
    const Target target = ONE_OF(TARGET__RUN, TARGET__RUN, TARGET__SERIAL, TARGET__PACED);
    for (; parent >= 0; parent = parent_of(parent))
        if (scenario.routines[parent].target >= target)
            return TARGET__RUN;
    return target;
}

static void write_call(int number) {
    struct operation *op = &scenario.ops[number];
    const int routine = number / STRIDE;
    if (scenario.routine_count < ROUTINES_MAX / 3 && depth_of(routine) < DEPTH_MAX &&
        (op->kind == KIND__BEGIN || chance(25))) {
        op->target = any_method(op->kind == KIND__CALL ? routine : -1);
        op->object = add_routine(op->target, chance(25), number);
        op->ms = op->kind == KIND__BEGIN ? ONE_OF(0, 1500) : 0;
        return;
    }
    op->kind = KIND__CALL;
    op->target = chance(40) ? mix.favorite : any_request();
    if (mix.attaches && TARGETS[op->target].writes && chance(40))
        op->undo = ONE_OF(TARGET__UNDO, TARGET__REFUND);
    add_trouble(op);
}

static void write_routine(int routine) {
    uint16_t open[STRIDE];
    uint32_t open_count = 0;
    const uint32_t length = 2 + below(depth_of(routine) ? 7 : STRIDE - 2);
    for (uint16_t i = 0; i < length; i++) {
        struct operation *op = &scenario.ops[routine * STRIDE + i];
        op->kind = open_count && chance(20) ? KIND__AWAIT : choose(mix.kinds, COUNT(mix.kinds));
        if ((op->kind == KIND__AWAIT && !open_count) || (op->kind == KIND__FAIL && i < length / 2))
            op->kind = KIND__CALL;
        if (i > 0 && op[-1].kind == KIND__CHECKPOINT && chance(20)) /* as in repairable calls */
            op->kind = KIND__WAIT;
        if (i > 0 && op[-1].kind == KIND__WAIT && chance(30))
            op->kind = KIND__BUG;
        if (op->kind == KIND__WAIT && chance(40))
            op->reaction = ACTION_TOUCH;
        else if (chance(8))
            op->reaction = chance(40) ? ACTION_CANCEL : choose(mix.actions, COUNT(mix.actions));

        if (op->kind == KIND__CALL || op->kind == KIND__BEGIN)
            write_call(routine * STRIDE + i);
        if (op->kind == KIND__CALL)
            open[open_count++] = i;
        if (op->kind == KIND__SLEEP || op->kind == KIND__WAIT || op->kind == KIND__RACE)
            op->ms = ONE_OF(1, 5, 300, 1000, 2500);
        if (op->kind == KIND__WAIT || op->kind == KIND__IF_ROW)
            op->object = (uint16_t)below(CELLS);
        if (op->kind == KIND__RACE || op->kind == KIND__AWAIT)
            op->lazy = chance(40);
        if (op->kind == KIND__CANCEL)
            op->object = (uint16_t)below(scenario.routine_count);
        if (op->kind == KIND__ON_FAILURE || op->kind == KIND__ON_END) {
            op->undo = ONE_OF(TARGET__UNDO, TARGET__REFUND);
            add_trouble(op);
        }
        if (op->kind == KIND__AWAIT) {
            const uint32_t chosen = below(open_count);
            op->object = open[chosen];
            open[chosen] = open[--open_count];
            op->ms = ONE_OF(0, 0, 0, 0, 3, 300, 2000);
            op->handling = chance(10) ? HANDLING__THROW_LATER : below(2);
        }
    }
}

/* ---- actions ---- */

static struct action *add_action(enum action_kind kind, uint32_t object, uint32_t within_ms) {
    struct action *action = &scenario.actions[scenario.action_count++];
    *action = (struct action){.kind = kind, .object = object};
    action->at_ms = CLOCK_START_MS + 10 + below(within_ms);
    action->length_ms = ONE_OF(1, 300, 300, 2000, 2000, 6000, 11000);
    return action;
}

/* Many short jobs for one method, which hangs, is down or is out of quota. */
static void add_crowd(void) {
    const Target queue = ONE_OF(TARGET__SERIAL, TARGET__PACED);
    const uint32_t keys = ONE_OF(1, ROUTINES_MAX);
    const enum action_kind fault = ONE_OF(ACTION_NONE, ACTION_CRASH_SERVICE, ACTION_EXHAUST_QUOTA);
    add_action(fault, mix.favorite, 1)->length_ms = 6000;
    for (uint32_t i = 0; i < (keys > 1 ? 20 : 12); i++) {
        const uint16_t routine = add_routine(queue, 2 + i % keys, -1);
        struct operation *ops = &scenario.ops[routine * STRIDE];
        ops[0] = (struct operation){.kind = KIND__CALL,
                                    .target = mix.favorite,
                                    .trouble = fault ? TROUBLE_NONE : TROUBLE_HANGS,
                                    .troubled = 1};
        ops[1].kind = KIND__AWAIT;
        add_action(ACTION_START, routine, 500);
    }
}

/* Requests time out and then hang again, so the service's limit is full and has stopped growing. Then a call needs
 * another of its methods. */
static void add_stuck_service(void) {
    const uint32_t stuck_ms = TIMEOUT_MS + 1000;
    for (uint32_t i = 0; i <= PACE_LEAST; i++) {
        const uint16_t routine = add_routine(TARGET__RUN, 0, -1);
        struct operation *ops = &scenario.ops[routine * STRIDE];
        ops[0] =
            i ? (struct operation){KIND__CALL, TARGET__PAY, .trouble = TROUBLE_HANGS, .troubled = 2}
              : (struct operation){KIND__CALL, .target = TARGET__LOOK};
        ops[1].kind = KIND__AWAIT;
        add_action(ACTION_START, routine, 10)->at_ms += i ? 0 : stuck_ms;
    }
    scenario.heals_ms = max_of(scenario.heals_ms, CLOCK_START_MS + stuck_ms + 1000);
}

/* A call is canceled while it awaits a request in trouble. */
static void add_canceled_call(void) {
    const uint16_t routine = add_routine(TARGET__RUN, 0, -1);
    struct operation *ops = &scenario.ops[routine * STRIDE];
    ops[0] = (struct operation){KIND__ON_FAILURE, .undo = TARGET__UNDO};
    ops[1] = (struct operation){KIND__CALL, ONE_OF(TARGET__THINK, TARGET__GRANT), .troubled = 6};
    ops[1].trouble = ONE_OF(TROUBLE_SLOW, TROUBLE_KILLS);
    ops[2] = (struct operation){KIND__AWAIT, .object = 1, .reaction = ACTION_CANCEL};
    add_action(ACTION_START, routine, 10);
}

/* The same while its child has succeeded, runs a slow cleanup, and has left a child of its own. */
static void add_canceled_family(void) {
    const uint16_t root = add_routine(TARGET__RUN, 0, -1);
    const uint16_t child = add_routine(TARGET__RUN, 0, root * STRIDE);
    const uint16_t orphan = add_routine(TARGET__RUN, 0, child * STRIDE);
    struct operation *ops = &scenario.ops[root * STRIDE];
    ops[0] = (struct operation){KIND__CALL, .object = child};
    ops[1] = (struct operation){KIND__AWAIT, .reaction = ACTION_CANCEL};
    ops[STRIDE] = (struct operation){KIND__CALL, .object = orphan};
    ops[STRIDE + 1] = (struct operation){KIND__ON_END, .undo = TARGET__REFUND,
                                         .trouble = TROUBLE_HANGS, .troubled = 1};
    write_routine(orphan);
    ops[2 * STRIDE] = (struct operation){KIND__SLEEP, .ms = 1000};
    add_action(ACTION_START, root, 10);
}

/* Two jobs of one key each start a chain of children, the last of which makes a slow write. The jobs either time
 * out or return early. */
static void add_hasty_jobs(void) {
    for (uint32_t job = 0; job < 2; job++) {
        uint16_t routine = add_routine(TARGET__SERIAL, 1, -1);
        struct operation *ops = &scenario.ops[routine * STRIDE];
        add_action(ACTION_START, routine, 10);
        ops[1] = (struct operation){ONE_OF(KIND__AWAIT, KIND__RACE), .ms = 300};
        for (uint32_t depth = 1 + below(DEPTH_MAX); depth > 0; depth--) {
            const Target target = depth == 1 && chance(30) ? TARGET__PACED : TARGET__RUN;
            routine = add_routine(target, 0, routine * STRIDE);
            ops[0] = (struct operation){KIND__CALL, target, .object = routine};
            ops = &scenario.ops[routine * STRIDE];
            ops[1].kind = KIND__AWAIT;
            ops[2].kind = ONE_OF(KIND__NONE, KIND__NONE, KIND__SLEEP);
        }
        ops[0] = (struct operation){KIND__CALL, TARGET__PAY, .troubled = 1};
        ops[0].trouble = ONE_OF(TROUBLE_SLOW, TROUBLE_HANGS, TROUBLE_LOSES);
    }
}

/* A call that fails with over 1 MiB of requests leaves their deletion to later epochs. */
static void add_large_call(void) {
    const uint16_t routine = add_routine(TARGET__RUN, 0, -1);
    struct operation *ops = &scenario.ops[routine * STRIDE];
    ops[0] = (struct operation){KIND__CALL, TARGET__LOOK, .padding_bytes = (1 << 20) - 7,
                                .trouble = TROUBLE_HANGS, .troubled = 1};
    for (uint32_t i = 1; i < 7; i++) {
        ops[i] = (struct operation){KIND__CALL, any_request(), .troubled = 3};
        ops[i].trouble = chance(30) ? TROUBLE_NONE : below(TROUBLE_COUNT);
    }
    ops[7] = (struct operation){KIND__RACE, .ms = 300, .lazy = true};
    ops[8] = (struct operation){KIND__SLEEP, .ms = 100};
    ops[9].kind = KIND__FAIL;
    add_action(ACTION_START, routine, 10);
}

/* Steps that find no room, and may take another branch once there is some. */
static void add_parked_calls(void) {
    for (uint32_t i = 0; i < 12; i++) {
        const uint16_t routine = add_routine(any_method(-1), 2 + i, -1);
        struct operation *ops = &scenario.ops[routine * STRIDE];
        ops[0] = (struct operation){KIND__SLEEP, .ms = 600};
        ops[1].kind = KIND__IF_CONFIG;
        ops[2].kind = ONE_OF(KIND__NONE, KIND__NONE, KIND__BUG, KIND__FAIL);
        ops[3] = (struct operation){KIND__CALL, any_request(), .padding_bytes = 50000};
        ops[3].reaction =
            ONE_OF(ACTION_NONE, ACTION_NONE, ACTION_NONE, ACTION_PAUSE, ACTION_CANCEL);
        ops[4] = (struct operation){ONE_OF(KIND__NONE, KIND__AWAIT, KIND__ON_END), .object = 3};
        if (ops[4].kind == KIND__ON_END)
            ops[4].undo = TARGET__UNDO;
        add_action(ACTION_START, routine, 10);
    }
    struct action *fill = add_action(ACTION_FILL, ROWS_TO_PARK, 100);
    fill->at_ms += 100;
    fill->length_ms = 2000;
    add_action(ACTION_CONFIGURE, 1, 1)->at_ms += 1000;
}

/* A call gives up on a write that is in trouble, and may guess wrongly. */
static void add_failover(void) {
    const uint16_t routine = add_routine(TARGET__RUN, 0, -1);
    struct operation *ops = &scenario.ops[routine * STRIDE];
    ops[0] = (struct operation){KIND__CALL, ONE_OF(TARGET__PAY, TARGET__SEND, TARGET__GRANT),
                                .undo = TARGET__REFUND, .troubled = 3};
    ops[0].trouble =
        ONE_OF(TROUBLE_SLOW, TROUBLE_SLOW, TROUBLE_HANGS, TROUBLE_LOSES, TROUBLE_THROWS);
    ops[1] = (struct operation){KIND__AWAIT, .ms = ONE_OF(0, 300, 300), .attempts = 1 + below(2),
                                .settlement = below(3)};
    ops[2].kind = ONE_OF(KIND__NONE, KIND__FAIL, KIND__CHECKPOINT);
    add_action(ACTION_START, routine, 1000);
}

/* In half of the seeds, waits for writes take them over. It draws by operation, so that a seed keeps its programs. */
static void add_takeovers(void) {
    for (uint32_t n = 0; scenario_draw(OPS_MAX, 2) && n < scenario.routine_count * STRIDE; n++) {
        struct operation *op = &scenario.ops[n];
        const uint32_t choice = scenario_draw(OPS_MAX + 1 + n, 18);
        if (op->kind != KIND__AWAIT || !is_request(&scenario.ops[n - n % STRIDE + op->object]))
            continue;
        op->attempts = (const uint32_t[]){0, 1, 1, 1, 2, 5}[choice / 3];
        op->settlement = (Settlement)(choice % 3);
    }
    if (scenario.routine_count + 1 < ROUTINES_MAX && chance(20))
        add_failover();
}

void scenario_generate(uint64_t seed, enum dialect dialect, bool upgrades) {
    sim_random_seed(&mix.random, seed, 0);
    vary(KIND_WEIGHTS, COUNT(KIND_WEIGHTS), mix.kinds);
    vary(ACTION_WEIGHTS, COUNT(mix.actions), mix.actions);
    mix.trouble_percent = ONE_OF(10, 40, 70);
    mix.usual_trouble = 1 + below(TROUBLE_COUNT - 1);
    mix.favorite = any_request();
    mix.attaches = dialect != DIALECT_C_LEVEL_9;

    const uint32_t length_ms = ONE_OF(60, 2000, 5000, 8000);
    scenario = (struct scenario){.seed = seed};
    scenario.gateway_count = ONE_OF(1, 1, 2);
    scenario.has_proxy = chance(50);
    scenario.checks_state = chance(5);
    scenario.heals_ms = CLOCK_START_MS + length_ms + ONE_OF(1000, 6000);

    for (uint32_t count = 2 + below(4); count > 0; count--) {
        const Target target = any_method(-1);
        add_action(ACTION_START, add_routine(target, chance(25), -1), length_ms / 2);
    }
    for (uint32_t routine = 0; routine < scenario.routine_count; routine++)
        write_routine((int)routine);
    if (chance(dialect == DIALECT_C_LEVEL_9 ? 8 : 1))
        add_large_call();
    if (chance(8))
        add_crowd();
    else if (chance(1))
        add_parked_calls();
    else if (chance(8))
        add_canceled_call();
    else if (chance(3))
        add_canceled_family();

    for (uint32_t count = below(20); count > 0; count--) {
        const enum action_kind kind = choose(mix.actions, COUNT(mix.actions));
        add_action(kind, below(1000), length_ms);
    }
    if (chance(4))
        add_action(ACTION_FILL, ROWS_TO_REFUSE, length_ms / 2);
    if (upgrades)
        add_action(ACTION_UPGRADE, 0, length_ms);
    if (scenario.routine_count + 2 * (1 + DEPTH_MAX) < ROUTINES_MAX && chance(8))
        add_hasty_jobs();
    if (dialect != DIALECT_C_LEVEL_9 && !upgrades)
        add_takeovers();
    if (scenario.routine_count + PACE_LEAST < ROUTINES_MAX && chance(8))
        add_stuck_service();
}

/* A call pays one of two payees, depending on a row that changes only in the lost history. */
static void add_payroll(uint32_t dump_ms) {
    const uint16_t routine = add_routine(TARGET__RUN, 0, -1);
    struct operation *ops = &scenario.ops[routine * STRIDE];
    ops[0] = (struct operation){KIND__SLEEP, .ms = (uint16_t)(dump_ms - CLOCK_START_MS + 100)};
    ops[1].kind = KIND__IF_ROW;
    ops[2] = ops[3] = (struct operation){KIND__CALL, .target = ONE_OF(TARGET__PAY, TARGET__GRANT)};
    ops[4] = (struct operation){KIND__AWAIT, .object = 3};
    add_action(ACTION_START, routine, 1);
    add_action(ACTION_TOUCH, 0, 1)->at_ms = dump_ms + 50;
}

void scenario_add_restores(void) {
    uint32_t at_ms = scenario.actions[0].at_ms + ONE_OF(2, 10, 50, 500, 1500);
    scenario.restores = true;
    for (uint32_t n = 0; n < OPS_MAX;
         n++) /* the ledger could not tell a wrong guess from a lost write */
        scenario.ops[n].settlement = SETTLEMENT__OPEN;
    if (scenario.routine_count < ROUTINES_MAX && chance(20))
        add_payroll(at_ms);

    for (uint32_t i = 0, count = ONE_OF(1, 1, 2, 2, 3); i < count; i++) {
        if (i == 0 || chance(40)) /* or else it goes back to the same point */
            add_action(ACTION_DUMP, 0, 1)->at_ms = at_ms;
        at_ms += ONE_OF(30, 500, 3000, 6000);
        struct action *restore = add_action(ACTION_RESTORE, 0, 1);
        restore->at_ms = at_ms;
        for (uint32_t round = 0; round < 3; round++) {
            at_ms += round == 0 ? restore->length_ms + 5 : ONE_OF(5, 300, 1500);
            add_action(ACTION_RECONCILE, below(1000), 1)->at_ms = at_ms;
        }
        at_ms += ONE_OF(1, 300);
    }
    if (scenario.heals_ms < at_ms)
        scenario.heals_ms = at_ms;
}

/* ---- shrinking and printing ---- */

static bool try_without(void *part, size_t size_bytes, bool (*still_fails)(void)) {
    static const uint8_t zeros[STRIDE * sizeof(struct operation)];
    uint8_t saved[sizeof zeros];
    if (!memcmp(part, zeros, size_bytes))
        return false;
    memcpy(saved, part, size_bytes);
    memset(part, 0, size_bytes);
    if (still_fails())
        return true;
    memcpy(part, saved, size_bytes);
    return false;
}

void scenario_shrink(bool (*still_fails)(void)) {
#define TRY(part) (shrunk |= try_without(&(part), sizeof(part), still_fails))
    for (bool shrunk = true; shrunk;) {
        shrunk = false;
        for (uint32_t i = 0; i < scenario.action_count; i++)
            TRY(scenario.actions[i].kind);
        for (struct operation *op = scenario.ops; op < scenario.ops + OPS_MAX; op += STRIDE)
            shrunk |= try_without(op, STRIDE * sizeof *op, still_fails);
        for (struct operation *op = scenario.ops; op < scenario.ops + OPS_MAX; op++) {
            TRY(*op);
            TRY(op->trouble);
            TRY(op->refused);
            TRY(op->lazy);
            TRY(op->reaction);
            if (op->kind == KIND__CALL)
                TRY(op->undo);
        }
        TRY(scenario.has_proxy);
    }
#undef TRY
}

static void print_operation(uint32_t number) {
    static const char *const TROUBLES[] = {"",          "is slow", "hangs",           "loses",
                                           "throttles", "throws",  "kills the worker"};
    const struct operation *op = &scenario.ops[number];
    printf("  routine %u, op %u: %s", number / STRIDE, number,
           kind__descriptor.values[op->kind].name);
    if (op->kind == KIND__CALL || op->kind == KIND__BEGIN)
        printf(" %s", TARGETS[op->target].name);
    if (op->kind == KIND__AWAIT)
        printf(" op %u, %s", number / STRIDE * STRIDE + op->object,
               handling__descriptor.values[op->handling].name);
    else if (op->object)
        printf(" %u", op->object);
    if (op->ms)
        printf(", %u ms", op->ms);
    if (op->attempts)
        printf(", taken over after %u, settled as %s", op->attempts,
               settlement__descriptor.values[op->settlement].name);
    if (op->lazy)
        printf(", lazy");
    if (op->undo)
        printf(", compensated by %s", TARGETS[op->undo].name);
    if (op->trouble)
        printf(", %s x%u", TROUBLES[op->trouble], op->troubled);
    puts(op->refused ? ", refused" : "");
}

/* The trace shows the actions. */
void scenario_print(void) {
    printf("  gateways: %u%s\n", scenario.gateway_count,
           scenario.has_proxy ? "; the worker is behind a proxy" : "");
    for (uint32_t number = 0; number < OPS_MAX; number++)
        if (scenario.ops[number].kind)
            print_operation(number);
}
