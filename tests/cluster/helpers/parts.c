/* Linked into a node by --wrap=parts_start: says on standard error which parts are started, and has one of them fail, or has SIGTERM
 * come as it starts. Parts are numbered by table and place: 0.0 is the node's first, 1.0 the first one of the table whose
 * start begins next.
 *
 *   PARTS_AT=TABLE.PLACE   PARTS_DO=fail|interrupt */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/parts.h"
#include <maroon/error.h>

#define PARTS_MAX 32

int __real_parts_start(struct parts *parts, const char **ret_failed);
int __wrap_parts_start(struct parts *parts, const char **ret_failed);

static struct part chosen; /* as it was */

static int fail(void *context) {
    (void)context;
    return MRN_ERR_NO_MEMORY;
}

static int be_interrupted(void *context) {
    raise(SIGTERM);
    return chosen.start ? chosen.start(context) : 0;
}

int __wrap_parts_start(struct parts *parts, const char **ret_failed) {
    static struct part tables[8][PARTS_MAX];
    static unsigned count;
    const char *at = getenv("PARTS_AT"), *what = getenv("PARTS_DO");
    unsigned table = count++;
    if (table >= sizeof tables / sizeof tables[0] || parts->count > PARTS_MAX)
        abort();
    for (unsigned i = 0; i < parts->count; i++) {
        char number[32];
        tables[table][i] = parts->table[i];
        snprintf(number, sizeof number, "%u.%u", table, i);
        fprintf(stderr, "part %s %s\n", number, parts->table[i].name);
        if (!at || !what || strcmp(at, number) != 0)
            continue;
        chosen = parts->table[i];
        tables[table][i].start = strcmp(what, "fail") == 0 ? fail : be_interrupted;
    }
    parts->table = tables[table];
    return __real_parts_start(parts, ret_failed);
}
