/* The model test of the six rules (../README.md). run.py starts it.
 *
 * Each seed runs in a fork of a prepared node. That saves the deployment, and lets a crash be shrunk like
 * any other violation. */
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "clock.h"
#include "gateways.h"
#include "history.h"
#include "node.h"
#include "oracle.h"
#include "proto/wire.h"
#include "runtime/tasks/transitions.h"
#include "world.h"

#define TRANSITIONS_MAX 256
#define CPU_MAX_S 120 /* of one seed */

static const char USAGE[] =
    "usage: model [OPTION...] MODULE-DIRECTORY OUTSIDE-FILE\n"
    "  --first N, --seeds N   the seeds to run\n"
    "  --level 9              stay at level 9, and require the violations that it is frozen with\n"
    "  --only-c               run the seeds of TypeScript in C\n"
    "  --restores             add dumps and restores to every seed\n"
    "  --moves                move every call at every wait, and compare with a run without moves\n"
    "  --transitions          require every listed transition\n"
    "  --survey               count the violations, instead of shrinking the first\n"
    "  --violation N          shrink only this one, as the survey numbers them\n";

static struct {
    uint64_t first, seeds;
    uint64_t ignored; /* violations that do not stop the run */
    bool frozen, only_c, covers, restores, moves;
    const char *directory, *outside_file;
} options = {.first = 1, .seeds = 1000};

static struct { /* written by the forks */
    uint64_t violations, restored_seeds, moved_count, history_hash, transitions[TRANSITIONS_MAX];
} *shared;

static struct {
    uint64_t seeds, first;
} tally[VIOLATION_COUNT];
static enum violation shrinking;

static enum dialect dialect_of(uint64_t seed) {
    if (options.frozen || (seed % 5 == 1 && !options.moves))
        return DIALECT_C_LEVEL_9;
    return seed % 10 == 0 && !options.only_c ? DIALECT_TYPESCRIPT : DIALECT_C;
}

static bool upgrades(uint64_t seed) {
    return dialect_of(seed) == DIALECT_C_LEVEL_9 && !options.frozen;
}

static void count_transition(const struct transition *transition) {
    if (transition->name) {
        shared->transitions[transition - TRANSITIONS]++;
        return;
    }
    shared->violations |= 1 << UNLISTED;
    trace("VIOLATION: %s goes from state %u to %u",
          transition->machine == TRANSITION_OF_CALL ? "a call" : "a request", transition->from,
          transition->to);
}

/* Returns whether all of them have occurred. */
static bool print_rare_transitions(void) {
    bool complete = true;
    for (uint32_t i = 0; i < TRANSITION_COUNT; i++) {
        const struct transition *transition = &TRANSITIONS[i];
        if (transition->machine == TRANSITION_OF_EXTERNAL && transition->from == EXTERNAL_PENDING &&
            transition->to == EXTERNAL_HELD)
            continue; /* it takes --restores */
        if (shared->transitions[i] < 10)
            printf("%s: %" PRIu64 " times%s\n", TRANSITIONS[i].name, shared->transitions[i],
                   shared->transitions[i] ? "" : ", but it is REQUIRED");
        complete &= shared->transitions[i] > 0;
    }
    return complete;
}

/* Every result, every value that a method has seen, and the ledger. Times can differ, because a gateway needs fewer
 * reads for a pinned request. */
static uint64_t hash_outcomes(void) {
    uint64_t hash = 0;
    for (const struct call_history *call = history.calls; call < history.calls + ROUTINES_MAX;
         call++) {
        const uint32_t facts[] = {call->ends, call->code};
        hash = wire_hash_packet(hash, facts, sizeof facts);
    }
    for (const struct op_history *op = history.ops; op < history.ops + OPS_MAX; op++) {
        const uint32_t facts[] = {
            op->request.landings,  op->compensation.landings, op->value,          op->code,
            op->performed_ms != 0, op->received_ms != 0,      op->undo_event != 0};
        hash = wire_hash_packet(hash, facts, sizeof facts);
    }
    return hash;
}

static uint64_t play_once(void) {
    shared->violations = 1 << CRASH;
    const pid_t child = fork();
    if (child == 0) {
        (void)setrlimit(RLIMIT_CPU, &(struct rlimit){CPU_MAX_S, CPU_MAX_S});
        if (!clock_traces)
            close(STDERR_FILENO);
        history.upgraded_ms = upgrades(scenario.seed) ? UINT32_MAX : 0;
        world_run();
        shared->restored_seeds += history.restores > 0;
        shared->moved_count += node_moved_count;
        shared->history_hash = hash_outcomes();
        shared->violations ^= 1 << CRASH | oracle_check();
        _exit(0);
    }
    if (child < 0 || waitpid(child, NULL, 0) != child) {
        perror("cannot run a seed");
        exit(2);
    }
    return shared->violations;
}

/* Returns the scenario's violations. */
static uint64_t play(void) {
    const uint64_t violations = play_once(), hash = shared->history_hash;
    if (!options.moves || violations)
        return violations;

    trace("the same again, with moves");
    node_twins = TWINS_AND_MOVES;
    const uint64_t moved = play_once();
    node_twins = TWINS;
    return moved || shared->history_hash == hash ? moved : UINT64_C(1) << MOVE_SHOWS;
}

static bool still_fails(void) {
    return play() >> shrinking & 1;
}

static void explain(uint64_t violations) {
    shrinking = (enum violation)__builtin_ctzll(violations);
    printf("seed %" PRIu64 " breaks rule %s\n", scenario.seed, VIOLATION_TEXTS[shrinking]);
    scenario_shrink(still_fails);
    scenario_print();
    clock_traces = true;
    (void)play();
}

/* Returns false after the first violation that is not expected. */
static bool run_seeds(enum dialect dialect) {
    const uint64_t expected =
        options.frozen && !options.ignored ? FROZEN_VIOLATIONS : options.ignored;
    uint64_t unexpected = 0;
    bool is_prepared = false;
    for (uint64_t seed = options.first; seed - options.first < options.seeds && !unexpected;
         seed++) {
        if (dialect_of(seed) != dialect)
            continue;
        if (!is_prepared) {
            node_create(options.directory, dialect);
            is_prepared = true;
        }
        scenario_generate(seed, dialect, upgrades(seed));
        if (options.restores)
            scenario_add_restores();
        const uint64_t violations = play();
        for (int i = 0; i < VIOLATION_COUNT; i++)
            if ((violations >> i & 1) && tally[i].seeds++ == 0)
                tally[i].first = seed;
        unexpected = violations & ~expected;
    }
    if (unexpected)
        explain(unexpected);
    if (is_prepared)
        node_destroy();
    return !unexpected;
}

/* Returns whether exactly the expected violations were found. */
static bool print_tally(void) {
    bool passed = true;
    for (int i = 0; i < VIOLATION_COUNT; i++) {
        const bool allowed = options.frozen && (FROZEN_VIOLATIONS >> i & 1);
        const bool required = options.frozen && (FREQUENT_VIOLATIONS >> i & 1);
        if (tally[i].seeds)
            printf("violation %2d: %5" PRIu64 " seeds, such as %" PRIu64 ", break rule %s\n", i,
                   tally[i].seeds, tally[i].first, VIOLATION_TEXTS[i]);
        else if (required)
            printf("NOT FOUND at level 9: rule %s\n", VIOLATION_TEXTS[i]);
        passed &= tally[i].seeds ? allowed : !required;
    }
    return passed;
}

static bool parse_options(int argc, char **argv) {
    static const struct option OPTIONS[] = {
        {"first", required_argument, NULL, 'f'}, {"seeds", required_argument, NULL, 'n'},
        {"level", required_argument, NULL, 'l'}, {"only-c", no_argument, NULL, 'c'},
        {"survey", no_argument, NULL, 's'},      {"violation", required_argument, NULL, 'v'},
        {"transitions", no_argument, NULL, 't'}, {"restores", no_argument, NULL, 'r'},
        {"moves", no_argument, NULL, 'm'},       {0}};
    for (int option; (option = getopt_long(argc, argv, "", OPTIONS, NULL)) != -1;) {
        char *end = NULL;
        const uint64_t number = optarg ? strtoull(optarg, &end, 10) : 0;
        if ((end && *end) || (option == 'l' && number != 9))
            return false;
        switch (option) {
        case 'f': options.first = number; break;
        case 'n': options.seeds = number; break;
        case 'l': options.frozen = true; break;
        case 'c': options.only_c = true; break;
        case 'r': options.restores = true; break;
        case 'm': options.moves = true; break;
        case 't': options.covers = true; break;
        case 's': options.ignored = UINT64_MAX; break;
        case 'v': options.ignored = ~(UINT64_C(1) << number % VIOLATION_COUNT); break;
        default: return false;
        }
    }
    if (argc != optind + 2 || options.restores + options.frozen + options.moves > 1)
        return false;
    node_twins = options.moves ? TWINS : NO_TWINS;
    options.directory = argv[optind];
    options.outside_file = argv[optind + 1];
    return true;
}

int main(int argc, char **argv) {
    if (!parse_options(argc, argv)) {
        fputs(USAGE, stderr);
        return 2;
    }
    setlinebuf(stdout);
    (void)prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0); /* each fork would clear or copy huge pages */
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED || TRANSITION_COUNT > TRANSITIONS_MAX)
        abort();
    transition_observer = count_transition;

    gateways_prepare(options.outside_file);
    for (enum dialect dialect = 0; dialect < DIALECT_COUNT; dialect++)
        if (!run_seeds(dialect))
            return 1;
    bool passed = print_tally();
    if (options.restores)
        printf("%" PRIu64 " seeds contain a restore\n", shared->restored_seeds);
    if (options.moves)
        printf("%" PRIu64 " moves\n", shared->moved_count);
    passed &= !options.moves || shared->moved_count > 0;
    if (options.covers)
        passed &= print_rare_transitions();
    printf("%" PRIu64 " seeds from %" PRIu64 ": %s\n", options.seeds, options.first,
           passed ? "passed" : "FAILED");
    return !passed;
}
