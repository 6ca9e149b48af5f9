#include "tests/sim/command_line.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/mutant.h"

#ifdef MAROON_MUTANTS
enum replica_mutant replica_mutant;
#endif

bool command_line_plant(const char *mutant) {
#ifdef MAROON_MUTANTS
#    define MUTANT_DEF(name, sentence)              \
        if (strcmp(mutant, #name) == 0) {           \
            replica_mutant = REPLICA_MUTANT_##name; \
            return true;                            \
        }
#    include "common/mutants.def"
#    undef MUTANT_DEF
#endif
    return strcmp(mutant, "none") == 0;
}

static bool parse_number(const char *text, uint64_t *ret_number) {
    char *end;
    *ret_number = strtoull(text, &end, 10);
    return end != text && *end == 0;
}

struct command_line command_line_parse(int argc, char **argv, const char *own_flag) {
    struct command_line options = {.seeds = 1, .first_seed = 1};
    for (int i = 1; i < argc; i++) {
        const char *option = argv[i];
        bool valid = true;
        if (strcmp(option, own_flag) == 0)
            options.has_own_flag = true;
        else if (strcmp(option, "--tally") == 0)
            options.tally = true;
        else if (strcmp(option, "--all-faults") == 0)
            options.all_faults = true;
        else if (strcmp(option, "--seeds") == 0)
            valid = ++i < argc && parse_number(argv[i], &options.seeds);
        else if (strcmp(option, "--seed") == 0 || strcmp(option, "--seed-base") == 0)
            valid = ++i < argc && parse_number(argv[i], &options.first_seed);
        else
            valid = strcmp(option, "--mutant") == 0 && ++i < argc && command_line_plant(argv[i]);
        if (!valid) {
            fprintf(stderr,
                    "unknown option or invalid value: %s\n"
                    "usage: %s [--seed SEED | --seeds COUNT [--seed-base FIRST]] [--tally] "
                    "[--all-faults] [%s]\n"
                    "The -mutant build also takes --mutant NAME, a bug of common/mutants.def.\n",
                    option, argv[0], own_flag);
            exit(2);
        }
    }
    return options;
}

int command_line_report(const struct command_line *options, const char *const names[],
                        const uint64_t tallies[], size_t count) {
    int status = 0;
    for (size_t i = 0; i < count; i++) {
        if (options->tally)
            printf("%-32s %12" PRIu64 "\n", names[i], tallies[i]);
        if (options->all_faults && tallies[i] == 0) {
            printf("FAILED: %s never occurred; run more seeds\n", names[i]);
            status = 1;
        }
    }
    return status;
}
