#include "runtime/tasks/children.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/exec/report.h"
#include "runtime/tasks/attachments.h"
#include "runtime/tasks/finished.h"
#include "runtime/tasks/ids.h"
#include "runtime/tasks/module_rules.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/orphans.h"
#include "runtime/tasks/queues/queues.h"
#include "runtime/tasks/repair/checkpoints.h"
#include "runtime/tasks/repair/history.h"
#include "runtime/tasks/started.h"

static struct runtime *runtime_here(void) {
    return module_current->context->runtime;
}

/* ---- links ---- */

bool tasks_child_link(const struct runtime *runtime, uint64_t id, struct maroon_child *ret_link) {
    if (!tasks_id_is_assigned(runtime, id) || tasks_is_legacy(runtime))
        return false;
    const struct generations *links = &tasks_table(runtime, TASKS_TABLE_CHILD)->rows;
    return runtime_generations_count(links) > 0 && runtime_generations_read(links, &id, ret_link);
}

uint64_t tasks_awaiting_parent(const struct runtime *runtime, uint64_t id) {
    struct maroon_child link;
    return tasks_child_link(runtime, id, &link) && link.state < CHILD_RELEASED ? link.parent : 0;
}

static bool find_at(uint64_t parent, enum child_state state, uint32_t place,
                    struct maroon_child *ret_link) {
    struct maroon_child_scan scan = maroon_child_by_parent_from(parent, state, place);
    return maroon_child_next(&scan, ret_link) && ret_link->place == place;
}

static bool find_open(const struct maroon_task *parent, uint32_t place,
                      struct maroon_child *ret_link) {
    for (enum child_state state = CHILD_RUNNING; state < CHILD_RELEASED; state++)
        if (tasks_open_children(parent) > 0 && find_at(parent->id, state, place, ret_link))
            return true;
    return false;
}

/* Finds the first child in this state that a wait with these flags is for. */
static bool find_awaited(const struct maroon_task *parent, enum child_state state, uint32_t flags,
                         struct maroon_child *ret_link) {
    if (tasks_waits_for_any(flags)) {
        struct maroon_child_scan scan = maroon_child_by_parent(parent->id, state);
        while (maroon_child_next(&scan, ret_link))
            if (state == CHILD_RUNNING || !(ret_link->canceled & CHILD_DORMANT))
                return true;
        return false;
    }
    for (uint64_t place = flags >> 8; place < parent->places; place += TASKS_WAIT_PLACES)
        if (find_at(parent->id, state, (uint32_t)place, ret_link))
            return true;
    return false;
}

static void set_state(struct maroon_child *link, enum child_state state) {
    link->state = state;
    maroon_child_save(link);
}

/* Returns the state of a link that the parent no longer needs. */
static enum child_state abandoned(struct maroon_task *parent, bool leaves_work) {
    call_set(parent, CALL_OPEN_CHILDREN, tasks_open_children(parent) - 1);
    if (!leaves_work)
        return CHILD_RELEASED;
    call_set(parent, CALL_MAY_HAVE_ORPHANS, true);
    return CHILD_ADOPTED;
}

static bool may_leave_work(const struct runtime *runtime, const struct maroon_task *ended) {
    return (ended->asks > 0 || call_get(ended, CALL_MAY_HAVE_ORPHANS) ||
            tasks_queue_has_call(runtime, ended->id)) &&
           runtime_has(runtime, FEATURE_SETTLED_CHILDREN);
}

/* The caller stores the parent. A child that has ended winds down in its own turn, or else can be
 * forgotten from now on. */
static void release(struct runtime *runtime, struct maroon_task *parent,
                    struct maroon_child *link) {
    assert(link->state < CHILD_RELEASED && tasks_open_children(parent) > 0);
    if (link->state == CHILD_RUNNING) {
        set_state(link, abandoned(parent, tasks_has_guardian(runtime, parent->id)));
        return;
    }
    struct maroon_task child = tasks_get(runtime, link->id);
    bool leaves_work = may_leave_work(runtime, &child);
    call_set_turn(runtime, &child,
                  leaves_work ? call_turn_now(runtime) : tasks_forget_turn(runtime, &child));
    set_state(link, abandoned(parent, leaves_work));
}

static bool is_inherited(const struct maroon_task *parent, const struct maroon_child *link) {
    return link->place < tasks_checkpoint_of(runtime_here(), parent).inherited;
}

static void set_flags(struct maroon_child *link, uint32_t flags) {
    if (link->canceled == flags)
        return;
    link->canceled = flags;
    maroon_child_save(link);
}

/* Releases a child that the method has not collected in this step. */
static void give_up(struct runtime *runtime, struct maroon_task *parent,
                    struct maroon_child *link) {
    const struct maroon_task child = tasks_get(runtime, link->id);
    if ((link->canceled & CHILD_UNRECEIVED) && call_has_ended(&child) &&
        child.result != MRN_CODE_OK && !tasks_step_has_error(runtime, parent->id, link->place)) {
        char name[200], message[TASKS_MESSAGE_MAX_BYTES + 1] = "";
        struct reason_message formatted;
        tasks_method_name(runtime, call_version(&child), child.service, child.method, name);
        tasks_finished_message(runtime, &child, message);
        report_unreceived(runtime, parent, false, name, child.result,
                          reason_text(child.result, message, &formatted));
    }
    release(runtime, parent, link);
}

static void release_all(struct runtime *runtime, struct maroon_task *parent,
                        enum child_state state) {
    struct maroon_child_scan scan = maroon_child_by_parent(parent->id, state);
    struct maroon_child link;
    while (maroon_child_next(&scan, &link))
        give_up(runtime, parent, &link);
}

/* ---- within the parent's method ---- */

/* Dormant children are older than the others, and the oldest of them have the highest places. */
static bool is_older(const struct maroon_child *link, const struct maroon_child *other) {
    if ((link->canceled ^ other->canceled) & CHILD_DORMANT)
        return link->canceled & CHILD_DORMANT;
    return link->canceled & CHILD_DORMANT ? link->place > other->place : link->place < other->place;
}

/* Replaces `oldest` if this state has an older unawaited child. */
static void find_unawaited(uint64_t parent, enum child_state state, struct maroon_child *oldest) {
    struct maroon_child_scan scan = maroon_child_by_parent(parent, state);
    struct maroon_child link;
    while (maroon_child_next(&scan, &link))
        if ((link.canceled & CHILD_UNAWAITED) && is_older(&link, oldest))
            *oldest = link;
}

/* Gives up the oldest unawaited child, preferably one that has ended. Returns false if there is none. */
static bool make_room(struct runtime *runtime, struct maroon_task *parent) {
    const struct row_application *application = module_enter(tasks_application(runtime));
    struct maroon_child oldest = {.place = MRN_WAIT_OVER};
    find_unawaited(parent->id, CHILD_NOTIFIED, &oldest);
    find_unawaited(parent->id, CHILD_ENDED, &oldest);
    if (oldest.id == 0)
        find_unawaited(parent->id, CHILD_RUNNING, &oldest);

    if (oldest.id != 0 && oldest.state == CHILD_RUNNING)
        set_state(&oldest, abandoned(parent, true));
    else if (oldest.id != 0)
        give_up(runtime, parent, &oldest);
    (void)module_enter(application);
    return oldest.id != 0;
}

uint32_t mrn_task_call(uint32_t method, const void *request) {
    struct task_step *step = tasks_waiting_step();
    const struct schema *schema = module_current->application->schema;
    if (!runtime_has(runtime_here(), FEATURE_CHILD_CALLS)) /* only native code gets here */
        module_stop(MRN_CODE_UNIMPLEMENTED,
                    "child calls need cluster level 8: run `maroonctl upgrade`");
    if (tasks_is_legacy(runtime_here()))
        module_stop_reason(REASON_CHILD_TABLES, NULL, "%s", "");
    if (method >= schema->method_count)
        module_stop(MRN_CODE_INTERNAL, "a method that the schema does not have");
    if (tasks_open_children(&step->task) == TASKS_CHILDREN_MAX &&
        !make_room(runtime_here(), &step->task))
        module_stop_reason(REASON_CHILDREN_LIMIT, NULL, "%d", TASKS_CHILDREN_MAX);
    tasks_queue_check_child(runtime_here(), step->task.id, &schema->methods[method]);
    struct deferred_call *deferred = tasks_defer(step, &schema->methods[method], false, request);
    deferred->child = true;
    deferred->position = method;
    deferred->place = step->task.places++;
    call_set(&step->task, CALL_OPEN_CHILDREN, tasks_open_children(&step->task) + 1);
    return deferred->place;
}

bool tasks_child_ends_wait(struct task_step *step, uint32_t flags, uint32_t *ret_place) {
    const struct row_application *before = module_enter(tasks_application(runtime_here()));
    struct maroon_child link;
    bool over = find_awaited(&step->task, CHILD_ENDED, flags, &link);
    if (over) {
        set_state(&link, CHILD_NOTIFIED);
        step->ready = link.place; /* no wait has returned it before */
    } else if (!tasks_waits_for_any(flags)) {
        over = find_awaited(&step->task, CHILD_NOTIFIED, flags, &link);
    }
    (void)module_enter(before);
    if (over)
        *ret_place = link.place;
    return over;
}

/* The link's position may refer to another version. */
static const struct schema_method *inherited_method(const struct schema *schema,
                                                    const struct maroon_child *link) {
    const struct maroon_task child = tasks_get(runtime_here(), link->id);
    return tasks_method_in(schema, child.service, child.method);
}

bool tasks_child_adopt(const struct task_step *step, uint32_t place,
                       const struct schema_method *wanted) {
    const struct row_application *application = module_enter(tasks_application(runtime_here()));
    struct maroon_child link;
    const bool found = find_open(&step->task, place, &link) &&
                       inherited_method(application->schema, &link) == wanted &&
                       !((link.canceled & CHILD_DORMANT) &&
                         tasks_keeps_level_9(runtime_here(), &step->task, application->code));
    if (found)
        set_flags(&link, link.canceled & ~(uint32_t)(CHILD_UNAWAITED | CHILD_DORMANT));
    if (found && link.state == CHILD_NOTIFIED)
        set_state(&link, CHILD_ENDED);
    (void)module_enter(application);
    return found;
}

/* Returns the response type of the ended child at `place`, or NULL. */
static const struct schema_message *find_ended(uint32_t place, struct maroon_child *ret_link) {
    const struct maroon_task *parent = &tasks_waiting_step()->task;
    if (tasks_open_children(parent) == 0)
        return NULL;
    const struct row_application *application = module_enter(tasks_application(runtime_here()));
    bool found = find_at(parent->id, CHILD_NOTIFIED, place, ret_link) ||
                 find_at(parent->id, CHILD_ENDED, place, ret_link);
    (void)module_enter(application);
    if (found && is_inherited(parent, ret_link)) {
        const struct schema_method *method = inherited_method(application->schema, ret_link);
        return method != NULL ? method->response : NULL;
    }
    if (!found || ret_link->method >= application->schema->method_count)
        return NULL;
    return application->schema->methods[ret_link->method].response;
}

const struct schema_message *tasks_child_response(uint32_t place) {
    struct maroon_child link;
    return find_ended(place, &link);
}

/* The child's message is in its stored form. A reason is marked as relayed, so that it is not taken
 * for a failure of the parent's own step (blocked.h). */
static uint32_t fail_as_child(struct maroon_task *parent, uint32_t code, const char *stored) {
    struct mrn_context *context = module_current->context;
    const uint32_t mark_bytes = reason_mark_of(stored, strlen(stored)).length_bytes;
    const bool relays = reason_is_stored(stored + mark_bytes);
    if (relays)
        call_set(parent, CALL_RELAYS_REASON, true);
    (void)(relays ? runtime_fail_relayed : runtime_fail)(context, (enum mrn_code)code,
                                                         stored + mark_bytes);
    return runtime_mark(context, (enum mrn_code)code, stored, mark_bytes);
}

bool tasks_step_relays(const struct task_step *step) {
    return call_get(&step->task, CALL_RELAYS_REASON);
}

/* Returns the code of an ended child. `ret_response` may be NULL. */
static uint32_t read_outcome(const struct maroon_child *link, const struct schema_message *response,
                             void *ret_response) {
    const struct maroon_task child = tasks_get(runtime_here(), link->id);
    char error[SCHEMA_ERROR_BYTES];
    if (ret_response == NULL)
        return child.result;

    const uint64_t mark = module_scratch_mark();
    uint8_t *bytes = module_scratch(child.saved_bytes + 1);
    pieces_read(runtime_here(), child.id, PIECE_TASK, 0, bytes, child.saved_bytes);
    bytes[child.saved_bytes] = '\0';
    history_note_response(&module_current->step->history, bytes, child.saved_bytes);
    if (child.result != MRN_CODE_OK) {
        memset(ret_response, 0, response->bytes);
        (void)fail_as_child(&module_current->step->task, child.result, (const char *)bytes);
    } else if (!module_decode(response, bytes, child.saved_bytes, ret_response, error)) {
        module_stop(MRN_CODE_INTERNAL, error);
    }
    module_scratch_release(mark);
    return child.result;
}

bool tasks_child_collect(uint32_t place, void *ret_response, uint32_t *ret_code) {
    struct maroon_child link;
    const struct schema_message *response = find_ended(place, &link);
    if (response == NULL)
        return false;

    struct task_step *step = module_current->step;
    const struct row_application *application = module_enter(tasks_application(runtime_here()));
    if (is_inherited(&step->task, &link))
        set_flags(&link, link.canceled & ~(uint32_t)(CHILD_UNRECEIVED | CHILD_UNAWAITED));
    else
        release(runtime_here(), &step->task, &link);
    (void)module_enter(application);

    *ret_code = read_outcome(&link, response, ret_response);
    if (*ret_code != MRN_CODE_OK)
        tasks_note_error(step, place);
    return true;
}

bool tasks_child_peek(uint32_t place, void *ret_response, uint32_t *ret_code) {
    const struct row_application *application = module_enter(tasks_application(runtime_here()));
    struct maroon_child link;
    const bool found = find_open(&module_current->step->task, place, &link);
    if (found)
        set_flags(&link, link.canceled | CHILD_UNAWAITED);
    (void)module_enter(application);

    const struct schema_message *response = found ? find_ended(place, &link) : NULL;
    *ret_code = response != NULL ? read_outcome(&link, response, ret_response) : MRN_WAIT_OVER;
    return found;
}

/* ---- the parent ---- */

void tasks_child_start(struct runtime *runtime, struct maroon_task *parent,
                       const struct deferred_call *deferred, bool succeeded) {
    uint32_t code = runtime->context.method->application->code;
    struct maroon_child link = {.parent = parent->id,
                                .state = CHILD_RUNNING,
                                .place = deferred->place,
                                .method = deferred->position};
    link.id = tasks_queue_begin_child(runtime, parent, deferred, code);
    link.canceled = (deferred->is_attached ? CHILD_ATTACHED : 0) |
                    (deferred->is_unawaited ? CHILD_UNAWAITED : 0);
    if (deferred->is_attached)
        tasks_attachments_bind(runtime->deployment->step, link.place, link.id);
    if (succeeded)
        link.state = abandoned(parent, tasks_has_guardian(runtime, parent->id));
    maroon_child_insert(&link);
    tasks_started_add(runtime, code);
}

void tasks_child_notified(const struct maroon_task *parent, uint32_t place) {
    struct maroon_child link;
    if (tasks_open_children(parent) > 0 && find_at(parent->id, CHILD_ENDED, place, &link))
        set_state(&link, MUTANT(child_reported_twice) ? CHILD_ENDED : CHILD_NOTIFIED);
}

static int compare_places(const void *a, const void *b) {
    const struct maroon_child *left = a, *right = b;
    return (left->place > right->place) - (left->place < right->place);
}

uint32_t tasks_children_inherit(struct runtime *runtime, struct maroon_task *parent,
                                uint32_t expired, uint32_t next) {
    struct maroon_child links[TASKS_CHILDREN_MAX];
    const uint32_t open = tasks_open_children(parent);
    uint32_t count = 0;
    assert(open <= TASKS_CHILDREN_MAX);
    for (enum child_state state = CHILD_RUNNING; count < open && state < CHILD_RELEASED; state++) {
        struct maroon_child_scan scan = maroon_child_by_parent(parent->id, state);
        while (count < open && maroon_child_next(&scan, &links[count]))
            count++;
    }
    qsort(links, count, sizeof *links, compare_places);

    const bool keeps = tasks_has_rule(runtime, FEATURE_KEPT_OUTCOMES);
    uint32_t older_count = 0;
    while (keeps && older_count < count && links[older_count].place < expired)
        older_count++;

    for (uint32_t i = 0; i < count; i++) {
        struct maroon_child *link = &links[(older_count + i) % count];
        const bool is_unreceived = link->state == CHILD_RUNNING
                                       ? !MUTANT(workflow_checkpoint_releases_child)
                                       : (link->canceled & CHILD_UNRECEIVED) != 0;
        if (link->place >= expired || (keeps && is_unreceived && !MUTANT(saga_outcome_forgotten))) {
            link->canceled |= keeps ? CHILD_UNRECEIVED | CHILD_UNAWAITED : 0;
            link->canceled |= link->place < expired ? CHILD_DORMANT : 0;
            link->place = next++;
            maroon_child_save(link);
        } else if (link->state == CHILD_RUNNING) {
            set_state(link, abandoned(parent, !MUTANT(workflow_checkpoint_releases_child)));
        } else {
            release(runtime, parent, link);
        }
    }
    return next;
}

void tasks_children_release(struct runtime *runtime, struct maroon_task *parent) {
    for (enum child_state state = CHILD_RUNNING; state < CHILD_RELEASED; state++)
        release_all(runtime, parent, state);
    assert(tasks_open_children(parent) == 0);
}

void tasks_children_cancel(struct runtime *runtime, struct maroon_task *parent) {
    release_all(runtime, parent, CHILD_ENDED);
    release_all(runtime, parent, CHILD_NOTIFIED);
    if (MUTANT(child_outlives_failure))
        release_all(runtime, parent, CHILD_RUNNING);
    struct maroon_child_scan scan = maroon_child_by_parent(parent->id, CHILD_RUNNING);
    struct maroon_child link;
    while (maroon_child_next(&scan, &link)) {
        struct maroon_task child = tasks_get(runtime, link.id);
        if (!tasks_cancel_child(runtime, &child, MRN_CODE_CANCELED))
            continue;
        link.canceled |= CHILD_CANCELED;
        maroon_child_save(&link);
    }
}

/* ---- the child ---- */

static void settle_attachments(struct runtime *runtime, const struct maroon_task *child,
                               uint64_t parent_id) {
    struct maroon_task parent = tasks_get(runtime, parent_id);
    const uint64_t mark = module_scratch_mark();
    uint8_t *response = module_scratch(child->saved_bytes + 1);
    pieces_read(runtime, child->id, PIECE_TASK, 0, response, child->saved_bytes);
    if (child->result == MRN_CODE_OK &&
        !tasks_attachments_fit(&parent, child->id, response, child->saved_bytes))
        module_stop_reason(REASON_ATTACHMENT, NULL, "%s", TASKS_COPIES_TOO_LARGE_TEXT);
    tasks_attachments_settle(&parent, child->id, child->result, response, child->saved_bytes);
    tasks_store(runtime, &parent);
    module_scratch_release(mark);
}

bool tasks_child_ended(struct runtime *runtime, const struct maroon_task *task) {
    struct maroon_child link;
    if (!tasks_child_link(runtime, task->id, &link))
        return false;
    tasks_observe_method(runtime,
                         (struct runtime_event){.kind = RUNTIME_EVENT_CHILD_ENDED,
                                                .call = link.parent,
                                                .other = task->id,
                                                .code = task->result},
                         call_version(task), task->service, task->method);
    if ((link.canceled & CHILD_ATTACHED) && link.state != CHILD_RELEASED)
        settle_attachments(runtime, task, link.parent);
    if (link.state >= CHILD_RELEASED)
        return false;
    assert(link.state == CHILD_RUNNING);
    struct maroon_task parent = tasks_get(runtime, link.parent);
    if (tasks_is_compensating(&parent)) {
        set_state(&link, abandoned(&parent, may_leave_work(runtime, task)));
        if (tasks_open_children(&parent) == 0)
            call_wake(runtime, &parent, 0);
        else
            tasks_store(runtime, &parent);
        return false;
    }
    link.canceled |= tasks_has_rule(runtime, FEATURE_KEPT_OUTCOMES) ? CHILD_UNRECEIVED : 0;
    set_state(&link, CHILD_ENDED);
    const bool is_dormant =
        (link.canceled & CHILD_DORMANT) && tasks_waits_for_any(parent.waits_for);
    if (tasks_waits_for(parent.waits_for, link.place) && !is_dormant && !tasks_woken(&parent) &&
        !MUTANT(child_end_lost))
        call_wake(runtime, &parent, link.place);
    return true;
}

void tasks_child_unlink(const struct runtime *runtime, uint64_t id) {
    struct maroon_child link;
    if (!tasks_child_link(runtime, id, &link))
        return;
    assert(link.state == CHILD_RELEASED);
    tasks_deadline_delete(id);
    (void)maroon_child_delete(id);
}

/* ---- for operators ---- */

void tasks_children_text(const struct runtime *runtime, const struct maroon_task *task,
                         char text[160]) {
    struct maroon_child link;
    char name[200];
    uint32_t flags = tasks_is_compensating(task) ? 0 : task->waits_for;
    if (!(tasks_open_children(task) > 0 && find_awaited(task, CHILD_RUNNING, flags, &link)) &&
        !(tasks_is_compensating(task) && tasks_awaited_orphan(task, &link)))
        return;
    struct maroon_task child = tasks_get(runtime, link.id);
    tasks_method_name(runtime, call_version(&child), child.service, child.method, name);
    snprintf(text, 160, "%schild call %" PRIu64 " %.100s%s",
             link.state >= CHILD_SETTLING ? "external calls of " : "", child.id, name,
             call_is_paused(&child) ? " (paused)" : "");
}

void tasks_children_show(const struct runtime *runtime, const struct maroon_task *task,
                         struct maroon_task_facts *facts) {
    static const enum child_state ORDER[] = {CHILD_RUNNING,  CHILD_ENDED,    CHILD_NOTIFIED,
                                             CHILD_ADOPTED,  CHILD_STOPPING, CHILD_SETTLING,
                                             CHILD_DRAINING, CHILD_RELEASED};
    const uint32_t room = sizeof facts->children / sizeof facts->children[0];
    struct maroon_child link;
    if (tasks_is_legacy(runtime))
        return;
    if (tasks_child_link(runtime, task->id, &link)) {
        facts->parent = link.parent;
        facts->parent_waits = link.state != CHILD_RELEASED;
    }
    facts->open_children = tasks_open_children(task);
    for (size_t i = 0; i < sizeof ORDER / sizeof ORDER[0]; i++) {
        struct maroon_child_scan scan = maroon_child_by_parent(task->id, ORDER[i]);
        while (!facts->more_children && maroon_child_next(&scan, &link)) {
            facts->more_children = facts->children_count == room;
            if (facts->more_children)
                break;
            struct maroon_task child = tasks_get(runtime, link.id);
            struct maroon_child_line *line = &facts->children[facts->children_count++];
            facts->open_children += link.state > CHILD_RELEASED && tasks_is_compensating(task);
            line->id = child.id;
            line->stage = (enum maroon_stage)child.stage;
            line->code = call_has_ended(&child) ? child.result : MRN_CODE_OK;
            tasks_method_name(runtime, call_version(&child), child.service, child.method,
                              line->method);
        }
    }
}
