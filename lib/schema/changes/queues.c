/* Lists the changes of queues. The nodes refuse those that are unsafe while a queue has calls, because
 * only they know at the moment of the activation. */
#include <string.h>

#include "schema/changes/changes.h"
#include "schema/queue.h"

static void describe(const struct schema_queue *queue, char ret_text[SCHEMA_WHAT_BYTES]) {
    char key[80] = "", concurrency[32] = "", rate[32] = "", total[32] = "";
    if (queue->key != NULL)
        snprintf(key, sizeof key, "key %.60s, ", queue->key->name);
    if (queue->concurrency != 0)
        snprintf(concurrency, sizeof concurrency, "concurrency %u, ", queue->concurrency);
    if (queue->interval_us != 0)
        snprintf(rate, sizeof rate, "rate %s, ", queue->rate);
    if (!queue->has_default_total)
        snprintf(total, sizeof total, " of %u", queue->total_backlog);
    snprintf(ret_text, SCHEMA_WHAT_BYTES, "%s%s%sbacklog %u%s", key, concurrency, rate,
             queue->backlog, total);
}

/* Returns a queue that follows this one in the active version, and precedes it in the next; or NULL. */
static const struct schema_method *find_overtaker(const struct changes *c,
                                                  const struct schema_method *active,
                                                  const struct schema_method *next) {
    for (const struct schema_method *other = c->next->methods; other < next; other++) {
        const struct schema_method *was =
            other->queue != NULL
                ? changes_find_method(c->active->methods, c->active->method_count, other)
                : NULL;
        if (was != NULL && was->queue != NULL && was > active)
            return other;
    }
    return NULL;
}

void changes_queue(struct changes *c, const char *name, const struct schema_method *active,
                   const struct schema_method *next) {
    char before[SCHEMA_WHAT_BYTES], after[SCHEMA_WHAT_BYTES];
    if (next->queue == NULL) {
        if (active->queue != NULL)
            changes_add(c, 0, name, "queued calls start at once", "- queue");
        return;
    }
    describe(next->queue, after);
    if (active->queue == NULL) {
        changes_add(c, 0, name, "calls that have started don't count", "+ queue %s", after);
        return;
    }
    describe(active->queue, before);
    const bool rekeys =
        schema_queue_key_number(active->queue) != schema_queue_key_number(next->queue);
    if (rekeys || strcmp(before, after) != 0)
        changes_add(c, 0, name, rekeys ? "another key: refused while the queue has calls" : "",
                    "now queue %s", after);
    const struct schema_method *overtaker = find_overtaker(c, active, next);
    if (overtaker != NULL)
        changes_add(c, 0, name, "refused while either queue has calls",
                    "queue now follows that of %.100s", overtaker->name);
}

/* ---- what waiting calls rely on ---- */

static bool has_queue(const struct schema_method *method) {
    return method != NULL && method->queue != NULL;
}

/* Returns what goes wrong for code that was written for the queue `old`, or NULL. `next` may be NULL. */
static const char *hazard(const struct schema_queue *old, const struct schema_queue *next) {
    if (next == NULL || (old->concurrency == 1 && next->concurrency != 1))
        return "waiting calls and their children no longer exclude each other";
    if (schema_queue_key_number(old) != schema_queue_key_number(next))
        return "children of waiting calls may lack the key, and run beside new calls";
    return NULL;
}

/* A waiting call may start a queued one at any later step, so an empty queue proves nothing. */
static void check_queues(struct changes *c) {
    const struct schema *old = c->old->schema, *active = c->active, *next = c->next;
    char name[SCHEMA_SUBJECT_BYTES], after[SCHEMA_WHAT_BYTES];
    for (const struct schema_method *o = old->methods; o < old->methods + old->method_count; o++) {
        const struct schema_method *a =
            changes_find_method(active->methods, active->method_count, o);
        const struct schema_method *n = changes_find_method(next->methods, next->method_count, o);
        if (!has_queue(o) || !has_queue(a) || n == NULL)
            continue;
        const char *note = hazard(a->queue, n->queue) != NULL ? hazard(o->queue, n->queue) : NULL;
        changes_method_name(o, name);
        if (n->queue == NULL) {
            changes_add(c, SCHEMA_NEEDS_WAITING_CALLS, name, note, "- queue");
            continue;
        }

        describe(n->queue, after);
        if (note != NULL)
            changes_add(c, SCHEMA_NEEDS_WAITING_CALLS, name, note, "now queue %s", after);
        if (n->queue->backlog < a->queue->backlog && n->queue->backlog < o->queue->backlog)
            changes_add(c, SCHEMA_WARNS, name, "children of waiting calls fail if it is full",
                        "now queue %s", after);
    }
}

/* ---- renamed methods ---- */

/* Only the runs of a durable method can overlap. */
static bool has_schedule(const struct schema_method *method) {
    return method != NULL && method->durable && *method->every != '\0';
}

/* Queues and schedules go by the name of their method. So one that arrives may be the successor of any
 * that c->old has and the next version lacks. */
static void check_successors(struct changes *c, bool (*has)(const struct schema_method *method),
                             const char *what) {
    const struct schema *old = c->old->schema, *active = c->active, *next = c->next;
    char name[SCHEMA_SUBJECT_BYTES], successor[SCHEMA_SUBJECT_BYTES], note[SCHEMA_ERROR_BYTES];
    for (const struct schema_method *n = next->methods; n < next->methods + next->method_count;
         n++) {
        if (!has(n) || has(changes_find_method(active->methods, active->method_count, n)))
            continue;
        changes_method_name(n, successor);
        snprintf(note, sizeof note, "if %s replaces it, old and new calls can run at once",
                 successor);
        for (const struct schema_method *o = old->methods; o < old->methods + old->method_count;
             o++) {
            changes_method_name(o, name);
            if (has(o) && changes_find_method(next->methods, next->method_count, o) == NULL)
                changes_add(c, SCHEMA_NEEDS_WAITING_CALLS, name, note, "- %s", what);
        }
    }
}

void changes_exclusions(struct changes *c) {
    c->unstarted_matter = true;
    for (uint32_t i = 0; i < c->basis->version_count; i++) {
        c->old = &c->basis->versions[i];
        if (c->old->calls == 0)
            continue;
        check_queues(c);
        check_successors(c, has_queue, "queue");
        check_successors(c, has_schedule, "schedule");
    }
    c->old = NULL;
    c->unstarted_matter = false;
}
