/* The application of feed.py and feed_history.py. */
#include <inttypes.h>

#include "notes.h"

static void set_size(uint64_t id, uint32_t size) {
    struct notes_note note;
    notes_note_get(id, &note);
    note.size = size;
    notes_note_save(&note);
}

/* Writes the row twice. */
enum mrn_code notes_put(const struct notes_note *request, struct notes_done *response) {
    struct notes_note note = *request, old;
    set_size(note.id, 999);
    notes_note_get(note.id, &old);
    note.mrn_change = old.mrn_change;
    notes_note_save(&note);
    mrn_log(MRN_LOG_INFO, "put %" PRIu64, note.id);
    response->id = note.id;
    return MRN_CODE_OK;
}

enum mrn_code notes_fail(const struct notes_note *request, struct notes_done *response) {
    notes_put(request, response);
    notes_note_delete(1);
    mrn_log(MRN_LOG_ERROR, "about to fail");
    return mrn_fail(MRN_CODE_ABORTED, "on purpose");
}

enum mrn_code notes_drop(const struct notes_done *request, struct notes_done *response) {
    mrn_log(MRN_LOG_DEBUG, "drop %" PRIu64 "\nfor good", request->id);
    notes_note_delete(request->id);
    return MRN_CODE_OK;
}

/* Three steps commit, the fourth fails, and a compensation deletes the first one's row. */
enum mrn_code notes_saga(struct mrn_task *task, const struct notes_done *request,
                         struct notes_done *response) {
    notes_drop_on_failure(task, request);
    set_size(request->id, 1);
    mrn_sleep(task, 1000);
    set_size(request->id + 1, 2);
    mrn_sleep(task, 0);
    set_size(request->id + 1, 3);
    mrn_sleep(task, 0);
    set_size(request->id + 2, 4);
    return mrn_fail(MRN_CODE_ABORTED, "on second thoughts");
}

/* Waits for a note, then writes what only version 1 has. */
enum mrn_code notes_late(struct mrn_task *task, const struct notes_done *request,
                         struct notes_done *response) {
    struct notes_note note;
    while (!notes_note_get(request->id, &note))
        notes_note_wait(task, &note, MRN_FOREVER);
    note.legacy = NOTES_FINAL;                  // v1
    notes_note_save(&note);                     // v1
    struct notes_draft draft = {.id = note.id}; // v1
    draft.text = note.body_text;                // v1
    notes_draft_insert(&draft);                 // v1
    return MRN_CODE_OK;
}

enum mrn_code notes_ticks(struct mrn_task *task, const struct notes_done *request,
                          struct notes_done *response) {
    struct notes_tick tick;
    uint32_t count = 0;
    for (uint32_t id = 0; id < 7; id++)
        if (notes_tick_get(id, &tick) && tick.count > count)
            count = tick.count;
    for (;; mrn_sleep(task, request->id)) {
        notes_tick_get(++count % 7, &tick);
        tick.count = count;
        notes_tick_save(&tick);
    }
}

/* One step for each row. */
enum mrn_code notes_fill(struct mrn_task *task, const struct notes_done *request,
                         struct notes_done *response) {
    for (uint32_t i = 0; i < request->id; i++, mrn_sleep(task, 0))
        set_size(1000000 + i, i);
    return MRN_CODE_OK;
}

enum mrn_code notes_family(struct mrn_task *task, const struct notes_done *request,
                           struct notes_done *response) {
    enum mrn_code code = notes_fill_answer(task, notes_fill_ask(task, request), response);
    return code != MRN_CODE_OK ? code : post_send(task, request, response);
}
