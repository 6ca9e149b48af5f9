#include "ctl/app/app_repair.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/ctl.h"
#include "proto/reasons.h"
#include "proto/repairs.h"
#include "proto/tasks.pb-c.h"
#include "runtime/runtime.h"

/* Returns NULL if there is no such call. Free the result with free_facts. */
static Maroon__V1__TaskFacts *show(struct app_epochs *epochs, uint64_t id) {
    Maroon__V1__TaskKey key = MAROON__V1__TASK_KEY__INIT;
    key.id = id;
    return app_outside_read(epochs, "Show", &key.base, &maroon__v1__task_facts__descriptor);
}

static void free_facts(Maroon__V1__TaskFacts *facts) {
    if (facts)
        maroon__v1__task_facts__free_unpacked(facts, NULL);
}

static bool is_awaited_by(struct app_epochs *epochs, uint64_t id, uint64_t ancestor) {
    while (id != ancestor && id != 0) {
        Maroon__V1__TaskFacts *facts = show(epochs, id);
        id = facts && facts->parent_waits ? facts->parent : 0;
        free_facts(facts);
    }
    return id == ancestor;
}

/* Returns the lowest id above `after` that `root` selects, or 0. */
static uint64_t next_paused(struct app_epochs *epochs, uint64_t root, uint64_t after) {
    Maroon__V1__ListRequest request = MAROON__V1__LIST_REQUEST__INIT;
    struct runtime_calls_facts calls;
    uint64_t found = 0;
    runtime_calls_facts(app_epochs_runtime(epochs), &calls);
    request.stage = MAROON__V1__STAGE__STAGE_PAUSED;
    request.after = after;
    for (bool more = calls.blocked_id != 0; more && !found;) {
        Maroon__V1__ListResponse *page = ctl_must(app_outside_read(
            epochs, "List", &request.base, &maroon__v1__list_response__descriptor));
        for (size_t i = 0; i < page->n_tasks && !found; i++)
            if (is_awaited_by(epochs, page->tasks[i]->id, root))
                found = page->tasks[i]->id;
        request.after = page->after;
        more = page->after != 0;
        maroon__v1__list_response__free_unpacked(page, NULL);
    }
    return found;
}

bool app_repair_describe(struct app_epochs *epochs, uint64_t id, FILE *out) {
    struct reason_message reason;
    const uint64_t paused = next_paused(epochs, id, 0);
    if (!paused)
        return false;
    Maroon__V1__TaskFacts *facts = ctl_must(show(epochs, paused));
    fprintf(out, "call %" PRIu64 " of %s is paused: %s", paused, facts->line->method,
            reason_text(MRN_CODE_UNKNOWN, facts->message, &reason));
    free_facts(facts);
    return true;
}

static const char *obstacle(const Maroon__V1__TaskLine *line, bool has_target) {
    if (line->stage == MAROON__V1__STAGE__STAGE_ENDED)
        return "it has ended";
    if (has_target && line->repair != MAROON__V1__REPAIR__REPAIR_ENDING)
        return "only a paused call can continue at another method";
    if (line->repair == MAROON__V1__REPAIR__REPAIR_CURRENT)
        return "it is not paused, and already runs in the active version";
    const char *note = repair_text_of((uint32_t)line->repair).note;
    return *line->waits_for ? line->waits_for : note ? note : "it is no durable call";
}

static void explain_skip(struct app_epochs *epochs, uint64_t id, bool has_target, FILE *out) {
    Maroon__V1__ListRequest request = MAROON__V1__LIST_REQUEST__INIT;
    request.after = id - 1;
    request.single = request.ended = request.dry_run = true;
    Maroon__V1__ListResponse *page = ctl_must(
        app_outside_read(epochs, "List", &request.base, &maroon__v1__list_response__descriptor));
    if (page->n_tasks > 0)
        fprintf(out, "cannot repair call %" PRIu64 " of %s: %s", id, page->tasks[0]->method,
                obstacle(page->tasks[0], has_target));
    else
        fprintf(out, "cannot repair call %" PRIu64 ": it has ended", id);
    maroon__v1__list_response__free_unpacked(page, NULL);
}

/* Returns the lowest id above `after` of a call that waits in an older version, or 0. */
static uint64_t next_older(struct app_epochs *epochs, uint64_t after) {
    Maroon__V1__ListRequest request = MAROON__V1__LIST_REQUEST__INIT;
    uint64_t found = 0;
    request.after = after;
    do {
        Maroon__V1__ListResponse *page = ctl_must(app_outside_read(
            epochs, "List", &request.base, &maroon__v1__list_response__descriptor));
        for (size_t i = 0; i < page->n_tasks && !found; i++)
            if (page->tasks[i]->repair != MAROON__V1__REPAIR__REPAIR_CURRENT &&
                page->tasks[i]->repair != MAROON__V1__REPAIR__REPAIR_ENDING)
                found = page->tasks[i]->id;
        request.after = page->after;
        maroon__v1__list_response__free_unpacked(page, NULL);
    } while (request.after != 0 && !found);
    return found;
}

static int send_change(struct app_epochs *epochs, uint64_t id, const struct app_repair *repair,
                       const struct app_result **ret_result) {
    Maroon__V1__ChangeRequest change = MAROON__V1__CHANGE_REQUEST__INIT;
    Maroon__V1__Resolution resolution = MAROON__V1__RESOLUTION__INIT;
    const struct schema_method *at = repair->at;
    change.change = MAROON__V1__CHANGE__CHANGE_REPAIR;
    change.id = id;
    if (at)
        change.step = (uint64_t)wire_name_id(at->service, strlen(at->service)) << 32 |
                      wire_name_id(at->name, strlen(at->name));
    if (repair->request) {
        resolution.response.data = (uint8_t *)(uintptr_t)repair->request->bytes;
        resolution.response.len = repair->request->length_bytes;
        change.resolution = &resolution;
    }
    uint8_t *bytes = ctl_must(malloc(maroon__v1__change_request__get_packed_size(&change)));
    const struct app_transaction transaction = {
        .caller = APP_OPERATOR,
        .service = "maroon.v1.Tasks",
        .method = "Change",
        .bytes = bytes,
        .length_bytes = (uint32_t)maroon__v1__change_request__pack(&change, bytes)};
    uint64_t transaction_id = 0;
    int error = app_epochs_call(epochs, &transaction, &transaction_id);
    *ret_result = app_epochs_result(epochs, transaction_id);
    free(bytes);
    return error;
}

/* Returns 1 after printing why the call was not repaired. */
static int repair_one(struct app_epochs *epochs, uint64_t id, const struct app_repair *repair,
                      FILE *out) {
    const struct app_result *result;
    struct reason_message reason;
    int error = send_change(epochs, id, repair, &result);
    if (error)
        return error;
    if (result->code != MRN_CODE_OK) {
        fprintf(out, "cannot repair call %" PRIu64 ": %s", id,
                reason_text(result->code, (const char *)result->bytes, &reason));
        return 1;
    }
    Maroon__V1__ChangeResponse *response =
        ctl_must(maroon__v1__change_response__unpack(NULL, result->length_bytes, result->bytes));
    const bool skipped = response->count == 0;
    maroon__v1__change_response__free_unpacked(response, NULL);
    if (skipped)
        explain_skip(epochs, id, repair->at != NULL, out);
    return skipped;
}

int app_repair(struct app_epochs *epochs, const struct app_repair *repair, FILE *out) {
    const uint64_t first = next_paused(epochs, repair->id, 0);
    const bool takes_older = !first && !repair->id && !repair->at;
    uint64_t id = takes_older ? next_older(epochs, 0) : first ? first : repair->id;
    int status = 0;
    if (!id)
        fputs("cannot repair: no call is paused", out);
    while (id && status == 0) {
        status = repair_one(epochs, id, repair, out);
        id = takes_older ? next_older(epochs, id) : first ? next_paused(epochs, repair->id, id) : 0;
    }
    return status < 0 ? status : 0;
}
