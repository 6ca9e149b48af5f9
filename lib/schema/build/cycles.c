/* Finds the messages that would contain themselves: the strongly connected components of the graph of
 * message fields, by Tarjan's algorithm. Lists without a bound and maps are spans anyway, so they are
 * no edges. */
#include "schema/build/build.h"

#define TYPE_MESSAGE 11
#define LABEL_REPEATED 3

static struct build_message *contained(struct build *build, const Schema__Field *field) {
    bool bounded = field->options != NULL && field->options->max_count != 0;
    if (field->type != TYPE_MESSAGE || field->type_name == NULL ||
        (field->label == LABEL_REPEATED && !bounded))
        return NULL;
    struct build_message *held = build_lookup_message(build, field->type_name);
    bool entry =
        held != NULL && held->declared->options != NULL && held->declared->options->map_entry;
    return entry && field->label == LABEL_REPEATED ? NULL : held;
}

/* Returns the earliest visit that `message` reaches among those with an unknown cycle. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DECLARED_MAX small frames */
static uint32_t visit(struct build *build, struct build_message *message) {
    uint32_t earliest = message->visit = ++build->visit_count, below = build->visited_count;
    build->visited[build->visited_count++] = message;
    for (size_t i = 0; i < message->declared->n_field; i++) {
        struct build_message *inner = contained(build, message->declared->field[i]);
        if (inner == NULL || inner->cycle != 0)
            continue;
        uint32_t reached = inner->visit != 0 ? inner->visit : visit(build, inner);
        earliest = reached < earliest ? reached : earliest;
    }
    while (earliest == message->visit && build->visited_count > below)
        build->visited[--build->visited_count]->cycle = earliest;
    return earliest;
}

bool build_in_cycle(struct build *build, struct build_message *outer, struct build_message *inner) {
    if (build->visited == NULL)
        build->visited = build_keep(build, build->message_count, sizeof(void *));
    if (outer->visit == 0)
        (void)visit(build, outer);
    return outer->cycle == inner->cycle;
}
