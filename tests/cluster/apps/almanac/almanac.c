#include "almanac.h"

static enum mrn_code write_note(uint32_t id, uint32_t seconds, struct almanac_note *note) {
    almanac_note_get(id, note);
    note->id = id;
    note->writes++;
    note->has_until = seconds > 0;
    note->until.seconds = seconds > 0 ? (int64_t)(mrn_time_us() / MRN_SECOND + seconds) : 0;
    almanac_note_save(note);
    mrn_log(MRN_LOG_INFO, "note %u", (unsigned)id);
    return MRN_CODE_OK;
}

enum mrn_code almanac_put(const struct almanac_span *request, struct almanac_note *response) {
    return write_note(request->id, request->seconds, response);
}

enum mrn_code almanac_get(const struct almanac_span *request, struct almanac_note *response) {
    almanac_note_get(request->id, response);
    return MRN_CODE_OK;
}

enum mrn_code almanac_sleep(struct mrn_task *task, const struct almanac_span *request,
                            struct almanac_note *response) {
    if (request->until_date)
        mrn_sleep_until(task, mrn_time_us() + request->seconds * MRN_SECOND);
    else
        mrn_sleep(task, request->seconds * MRN_SECOND);
    return write_note(request->id, 0, response);
}

enum mrn_code almanac_wait(struct mrn_task *task, const struct almanac_span *request,
                           struct almanac_note *response) {
    struct almanac_note note = {.id = request->id};
    almanac_note_wait(task, &note, request->seconds * MRN_SECOND);
    return write_note(request->id, 0, response);
}

enum mrn_code almanac_daily(const struct almanac_nothing *request, struct almanac_note *response) {
    return write_note(0, 0, response);
}
