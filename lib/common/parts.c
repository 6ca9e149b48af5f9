#include "common/parts.h"

#include <assert.h>

#include <maroon/error.h>

static int start_next(const struct parts *parts) {
    const struct part *part = &parts->table[parts->running];
    if (parts->interrupted && *parts->interrupted)
        return MRN_ERR_CLOSED;
    return part->start ? part->start(parts->context) : 0;
}

int parts_start(struct parts *parts, const char **ret_failed) {
    assert(parts->running == 0);
    while (parts->running < parts->count) {
        int error = start_next(parts);
        if (error) {
            if (ret_failed)
                *ret_failed = parts->table[parts->running].name;
            parts_stop(parts);
            return error;
        }
        parts->running++;
    }
    return 0;
}

void parts_stop(struct parts *parts) {
    while (parts->running) {
        const struct part *part = &parts->table[--parts->running];
        if (part->stop)
            part->stop(parts->context);
    }
}
