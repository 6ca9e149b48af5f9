/* Chooses the planted bug of a program by $PLANTED_BUG, for revocation.py and tests/durable. */
#include <stdlib.h>
#include <string.h>

#include "common/mutant.h"

enum replica_mutant replica_mutant;

__attribute__((constructor)) static void choose_mutant(void) {
    const char *chosen = getenv("PLANTED_BUG");
#define MUTANT_DEF(name, sentence)            \
    if (chosen && strcmp(chosen, #name) == 0) \
        replica_mutant = REPLICA_MUTANT_##name;
#include "common/mutants.def"
#undef MUTANT_DEF
}
