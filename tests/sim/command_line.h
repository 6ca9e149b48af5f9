/* The command line that the simulators share. Only the main thread calls these functions. */
#ifndef MAROON_SIM_COMMAND_LINE_H
#define MAROON_SIM_COMMAND_LINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct command_line {
    uint64_t seeds, first_seed;
    bool tally, all_faults;
    bool has_own_flag;
};

/* Parses the common options and the program's own flag, and plants the mutant if one is named.
 * After an error, it prints the usage and exits with status 2. */
struct command_line command_line_parse(int argc, char **argv, const char *own_flag);

/* Plants a bug of common/mutants.def, or "none". Returns false if this build has no such mutant. */
bool command_line_plant(const char *mutant);

/* Reports the tallies as --tally and --all-faults request, and returns the exit status. */
int command_line_report(const struct command_line *options, const char *const names[],
                        const uint64_t tallies[], size_t count);

#endif
