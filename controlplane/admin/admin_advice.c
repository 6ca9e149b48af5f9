#include "controlplane/admin/admin_advice.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/decimal.h"

#define TIME_BYTES 32
#define ARGUMENTS_BYTES 128

static const char *text_of(const json_t *object, const char *name) {
    const char *text = json_string_value(json_object_get(object, name));
    return text ? text : "";
}

static uint64_t number_of(const json_t *object, const char *name) {
    uint64_t number;
    return decimal_read(text_of(object, name), &number) ? number : 0;
}

static bool is_set(const json_t *object, const char *name) {
    return json_is_true(json_object_get(object, name));
}

static bool has_text(const json_t *object, const char *name, const char *text) {
    return !strcmp(text_of(object, name), text);
}

static const char *time_of(const json_t *object, const char *name, char ret_text[TIME_BYTES]) {
    const time_t time_s = (time_t)(number_of(object, name) / 1000000);
    struct tm parts;
    if (!gmtime_r(&time_s, &parts) || !strftime(ret_text, TIME_BYTES, "%F %T UTC", &parts))
        ret_text[0] = '\0';
    return ret_text;
}

/* ---- external calls ---- */

/* Whether a retry would make its next attempt happen sooner. */
static bool awaits_attempt(const json_t *external) {
    if (is_set(external, "takenOver"))
        return false;
    return is_set(external, "held") ||
           (!number_of(external, "gateway") &&
            number_of(external, "leaseUs") > number_of(external, "logicalTimeUs"));
}

static json_t *external_state(const json_t *external) {
    char at[TIME_BYTES];
    if (is_set(external, "held") && number_of(external, "heldUs"))
        return json_sprintf("held since %s", time_of(external, "heldUs", at));
    if (is_set(external, "held"))
        return json_string("held");
    if (is_set(external, "takenOver"))
        return json_string("taken over by its method, so it gets no further attempt");
    if (is_set(external, "untaken"))
        return json_string("which no gateway may call");
    if (number_of(external, "gateway"))
        return json_string("a gateway is calling it and schedules its attempts");
    if (awaits_attempt(external))
        return json_sprintf("next attempt at %s", time_of(external, "leaseUs", at));
    return json_string("no gateway has it yet");
}

static json_t *external_remedy(const json_t *external) {
    if (is_set(external, "held"))
        return json_string(
            is_set(external, "resolvable")
                ? "ask the service whether it did the work, and resolve it with the answer"
                : "release it in the gateways' outside-file before you retry");
    if (is_set(external, "takenOver"))
        return json_string("");
    if (is_set(external, "untaken"))
        return json_sprintf(
            "add it with its url to the gateways' outside-file, as the section [%s]",
            text_of(external, "service"));
    return json_string(*text_of(external, "message")
                           ? "check the service, and its section in the gateways' outside-file"
                           : "");
}

/* ---- compensations ---- */

static const json_t *find_by_id(const json_t *array, const char *id) {
    const json_t *item;
    size_t place;
    json_array_foreach(array, place, item) {
        if (has_text(item, "id", id))
            return item;
    }
    return nullptr;
}

static json_t *undo_condition(const json_t *call, const json_t *undo) {
    const char *id = text_of(undo, "attachedTo");
    if (!*id)
        return json_string("");
    const json_t *external = find_by_id(json_object_get(call, "outside"), id);
    if (external)
        return json_sprintf("only if %s/%s succeeds", text_of(external, "service"),
                            text_of(external, "method"));
    if (find_by_id(json_object_get(call, "children"), id))
        return json_sprintf("only if child call %s succeeds", id);
    return json_string("only if the call that it is attached to succeeds");
}

static json_t *undo_state(const json_t *undo) {
    char at[TIME_BYTES];
    if (!number_of(undo, "attempts"))
        return json_string("");
    return json_sprintf("attempts: %s, next at %s", text_of(undo, "attempts"),
                        time_of(undo, "dueUs", at));
}

/* ---- commands ---- */

static void offer(json_t *choices, const char *command, const char *arguments, const char *effect) {
    (void)json_array_append_new(choices, json_pack("{ss ss ss}", "command", command, "arguments",
                                                   arguments, "effect", effect));
}

bool admin_advice_repairs_alone(const json_t *call) {
    return has_text(call, "repair", "possible") || has_text(call, "repair", "recorded") ||
           has_text(call, "repair", "unfixed") || has_text(call, "repair", "misread");
}

static void offer_repair(json_t *choices, const json_t *call) {
    if (admin_advice_repairs_alone(call))
        offer(choices, "repair", "", "once the fix is deployed");
    else if (has_text(call, "stage", "paused") && *text_of(call, "repair") &&
             !has_text(call, "repair", "ending"))
        offer(choices, "repair", "--at METHOD", "it continues with a recovery method");
}

/* `retries`: the call itself has an attempt that a retry would bring forward. */
static void offer_for_externals(json_t *choices, const json_t *call, bool retries) {
    const json_t *external;
    size_t place;
    bool holds = false;
    json_array_foreach(json_object_get(call, "outside"), place, external) {
        char arguments[ARGUMENTS_BYTES];
        retries |= awaits_attempt(external);
        holds |= is_set(external, "held") && awaits_attempt(external);
        snprintf(arguments, sizeof arguments, "--key %.64s --response JSON | --refused CODE",
                 text_of(external, "key"));
        if (is_set(external, "held") && is_set(external, "resolvable"))
            offer(choices, "resolve", arguments, "it continues with the service's answer");
    }
    if ((retries || is_set(call, "moreOutside")) && !has_text(call, "stage", "paused"))
        offer(choices, "retry", "",
              holds ? "the held call is sent again, so the service may do the work twice"
                    : "the next attempt is made now");
}

static json_t *choices_of(const json_t *call) {
    const bool undoing = has_text(call, "stage", "undoing");
    const bool paused = has_text(call, "stage", "paused");
    const bool waiting = has_text(call, "stage", "waiting");
    const bool has_externals = json_array_size(json_object_get(call, "outside")) > 0;
    const bool awaits_children = number_of(call, "openChildren") && !has_externals;
    json_t *choices = json_array();
    offer_repair(choices, call);
    if (paused)
        offer(choices, "resume", "",
              *text_of(call, "message") ? "it repeats the failed step" : "it continues");
    offer_for_externals(choices, call, undoing && !awaits_children && !has_externals);
    if (undoing && !awaits_children)
        offer(choices, "skip", "",
              has_externals ? "gives up on the external call, but runs the other compensations"
                            : "gives up on the current compensation");
    if (waiting || paused)
        offer(choices, "cancel", "", "it fails, and its compensations run");
    if ((waiting || paused) && !is_set(call, "parentWaits"))
        offer(choices, "move", "",
              "its compensations run, then it restarts in the active version with new keys");
    if (waiting || undoing)
        offer(choices, "pause", "", "it runs no step until it is resumed");
    return choices;
}

static json_t *call_remedy(const json_t *call) {
    if (has_text(call, "waitsFor", "room (parked)"))
        return json_string("delete rows, or raise state-bytes");
    if (is_set(call, "restored") || has_text(call, "waitsFor", "reconciliation (held)"))
        return json_sprintf("match it with the services' records since the restore point, then run "
                            "`maroonctl task resume %s --reconciled`",
                            text_of(call, "id"));
    return json_string("");
}

void admin_advice_add(json_t *call) {
    json_t *item;
    size_t place;
    json_array_foreach(json_object_get(call, "outside"), place, item) {
        (void)json_object_set_new(item, "state", external_state(item));
        (void)json_object_set_new(item, "remedy", external_remedy(item));
    }
    json_array_foreach(json_object_get(call, "undo"), place, item) {
        (void)json_object_set_new(item, "condition", undo_condition(call, item));
        (void)json_object_set_new(item, "state", undo_state(item));
    }
    (void)json_object_set_new(call, "remedy", call_remedy(call));
    (void)json_object_set_new(call, "choices", choices_of(call));
}
