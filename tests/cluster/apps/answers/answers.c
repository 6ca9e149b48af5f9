/* Answers as the request wants them, for tests of the HTTP that they are told in. */
#include "answers.h"

static enum mrn_code give(const struct answers_wanted *request, struct answers_given *response) {
    if (request->code)
        return mrn_fail((enum mrn_code)request->code, request->text);
    mrn_copy(response->text, request->text);
    return MRN_CODE_OK;
}

enum mrn_code answers_give(const struct answers_wanted *request, struct answers_given *response) {
    return give(request, response);
}

enum mrn_code answers_look(const struct answers_wanted *request, struct answers_given *response) {
    return give(request, response);
}

enum mrn_code answers_later(struct mrn_task *task, const struct answers_wanted *request,
                            struct answers_given *response) {
    mrn_sleep(task, request->delay_us);
    return give(request, response);
}
