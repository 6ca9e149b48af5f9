/* --version. This is a library of its own, so that a new commit relinks only the programs. */
#include <inttypes.h>

#include "config/commit.h"
#include "config/config_internal.h"
#include "config/version.h"
#include "proto/wire.h"

void config_print_version(enum config_program program, FILE *out) {
    fprintf(out, "%s %s (commit %s, levels %d to %" PRIu32 ")\n", config_program_name(program),
            config_version(), MAROON_COMMIT, WIRE_LEVEL_FIRST, wire_level_newest);
}
