/* The filter of Tasks/List and Tasks/Change. A selector names a method, a service or a package. */
#include <stdio.h>
#include <string.h>

#include "runtime/exec/module.h"
#include "runtime/tasks/tasks.h"

#define NUMBERS_BYTES 17 /* "0a1b2c3d/4e5f6071": the name of a method that no version has */

static bool is_separator(char c) {
    return c == '.' || c == '/';
}

/* The selector must end where a part of the name does: "Shop/Pay" does not select "Shop/Payout". */
static bool selects_name(const char *selector, const char *name) {
    size_t length = strlen(selector);
    return strncmp(name, selector, length) == 0 &&
           (name[length] == '\0' || is_separator(name[length]) || is_separator(name[length - 1]));
}

static bool selects_method(const char *selector, const struct schema_method *method) {
    char name[2 * SCHEMA_NAME_BYTES];
    snprintf(name, sizeof name, "%s/%s", method->service, method->name);
    return selects_name(selector, name);
}

static bool selects_task(const struct runtime *runtime, const char *selector,
                         const struct maroon_task *task) {
    const struct schema_method *method =
        tasks_method_of(runtime, call_version(task), task->service, task->method);
    if (method != NULL && !tasks_is_legacy_call())
        return selects_method(selector, method);
    char name[200];
    tasks_method_name(runtime, call_version(task), task->service, task->method, name);
    return tasks_is_legacy_call() ? tasks_legacy_selects(selector, name)
                                  : selects_name(selector, name);
}

bool tasks_fits(const struct runtime *runtime, const struct maroon_list_request *which,
                const struct maroon_task *task) {
    uint64_t now_us = region(runtime)->logical_time_us;
    bool any = which->stage == MAROON_STAGE_UNKNOWN;
    if (call_state_of(task) == CALL_SCHEDULE || (!any && which->stage != task->stage) ||
        (any && !which->ended && call_has_ended(task)) ||
        (which->older_us != 0 &&
         (task->changed_us > now_us || now_us - task->changed_us < which->older_us)))
        return false;
    return which->method[0] == '\0' || selects_task(runtime, which->method, task);
}

bool tasks_schedule_fits(const struct runtime *runtime, const struct maroon_list_request *which,
                         const struct maroon_task *schedule) {
    return which->stage == MAROON_STAGE_UNKNOWN && which->older_us == 0 &&
           (which->method[0] == '\0' || selects_task(runtime, which->method, schedule));
}

bool tasks_selects_all(const struct maroon_change_request *request) {
    const struct maroon_list_request *which = &request->which;
    return !request->has_which || (which->after == 0 && which->method[0] == '\0' &&
                                   which->stage == MAROON_STAGE_UNKNOWN && which->older_us == 0);
}

static void check_method(const char *selector, const struct schema_method *method,
                         struct maroon_list_response *response) {
    char shown[200];
    bool selected = selects_method(selector, method);
    snprintf(shown, sizeof shown, TASKS_NAME_FORMAT, method->service, method->name);
    response->unknown_method &= !selected;
    response->ambiguous |= selected != tasks_legacy_selects(selector, shown);
}

void tasks_selector_check(const struct runtime *runtime, const char *selector,
                          struct maroon_list_response *response) {
    size_t length = strlen(selector);
    bool numbers = strspn(selector, "0123456789abcdef/") == length;
    response->unknown_method = !numbers || length != NUMBERS_BYTES;
    response->ambiguous = numbers && length != NUMBERS_BYTES;
    for (uint32_t i = 0; i <= runtime->method_mask; i++)
        if (runtime->methods[i].schema != NULL)
            check_method(selector, runtime->methods[i].schema, response);
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++) {
        const struct schema *schema = runtime->deployment->codes[i];
        for (uint32_t k = 0; schema != NULL && k < schema->method_count; k++)
            check_method(selector, &schema->methods[k], response);
    }
    response->ambiguous &= tasks_is_legacy(runtime);
}
