#include "dataplane/journal/journal_follow.h"

#include "dataplane/journal/journal_walk.h"

static int walk_to_end(struct journal_walk *walk, char *text) {
    int error = 0;
    for (bool ended = false; !error && !ended;)
        error = journal_walk_step(walk, &ended, text);
    journal_walk_close(walk);
    return error;
}

int journal_follow(const char *directory, uint64_t from, journal_follow_fn *each, void *context,
                   char text[JOURNAL_TEXT_BYTES]) {
    struct journal_walk *walk;
    int error = journal_walk_open(directory, from, each, context, &walk, text);
    return error ? error : walk_to_end(walk, text);
}

int journal_follow_all(const char *directory, journal_follow_fn *each, void *context,
                       char text[JOURNAL_TEXT_BYTES]) {
    struct journal_walk *walk;
    int error = journal_walk_open(directory, 0, each, context, &walk, text);
    if (error)
        return error;
    walk->stable = UINT64_MAX;
    return walk_to_end(walk, text);
}
