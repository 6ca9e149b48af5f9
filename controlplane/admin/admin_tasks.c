#include "controlplane/admin/admin_tasks.h"

#include <microhttpd.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "applications/applications.h"
#include "common/codes.h"
#include "common/decimal.h"
#include "common/log.h"
#include "controlplane/admin/admin_calls.h"
#include "controlplane/admin/admin_clock.h"
#include "controlplane/admin/admin_requests.h"
#include "maroon/application.h"
#include "maroon/error.h"
#include "proto/reasons.h"
#include "proto/repairs.h"
#include "proto/tasks.pb-c.h"
#include "runtime/exec/read.h"
#include "schema/descriptors.h"
#include "schema/schema.h"
#include "transcode/json_read.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

#define SERVICE "maroon.v1.Tasks"
#define METHOD_BYTES 200
#define KEY_BYTES 64
#define BESIDE_BYTES 64 /* the rest of a ChangeRequest */
static_assert(sizeof(struct wire_order_call) + KEY_BYTES + ADMIN_TASKS_RESPONSE_BYTES +
                      BESIDE_BYTES <=
                  WIRE_ORDER_MAX_BYTES,
              "a resolution fits an order");

static const char *const stages[] = {"unknown", "waiting", "undoing", "paused", "ended"};
static const char *const changes[] = {"",     "cancel",  "retry",     "pause",  "resume", "move",
                                      "skip", "resolve", "reconcile", "repair", "release"};

/* Its place in `words`; 0: it is none of them. */
static uint32_t place_of(const char *word, const char *const *words, size_t count) {
    for (size_t i = 1; i < count; i++)
        if (!strcmp(word, words[i]))
            return (uint32_t)i;
    return 0;
}

static const char *stage_name(uint32_t stage) {
    return stages[stage < sizeof stages / sizeof *stages ? stage : 0];
}

/* ---- what the request says ---- */

static bool is_set(const char *value) {
    return value && strcmp(value, "0") != 0 && strcmp(value, "false") != 0;
}

/* False, with a sentence: an argument is wrong. Texts stay the request's. */
static bool which(admin_argument argument, void *context, Maroon__V1__ListRequest *ret_list,
                  const char **ret_why) {
    const char *method = argument(context, "method"), *stage = argument(context, "stage");
    const char *older = argument(context, "older_s"), *after = argument(context, "after");
    uint64_t older_s = 0;
    maroon__v1__list_request__init(ret_list);
    *ret_why = NULL;
    if (method && strlen(method) > METHOD_BYTES)
        *ret_why = "method is longer than any";
    else if (method && !method[0])
        *ret_why = "method is empty: name a method, service or package, or leave it out";
    else if (stage && !place_of(stage, stages, sizeof stages / sizeof *stages))
        *ret_why = "stage is none of waiting, undoing, paused, ended";
    else if (older && (!decimal_read(older, &older_s) || older_s > UINT64_MAX / 1000000))
        *ret_why = "older_s is no number of seconds";
    else if (after && (!decimal_read(after, &ret_list->after) || ret_list->after == UINT64_MAX))
        *ret_why = "after is no id";
    if (*ret_why)
        return false;
    if (method)
        ret_list->method = (char *)(uintptr_t)method;
    if (stage)
        ret_list->stage =
            (Maroon__V1__Stage)place_of(stage, stages, sizeof stages / sizeof *stages);
    ret_list->older_us = older_s * 1000000;
    ret_list->ended = is_set(argument(context, "ended"));
    return true;
}

/* ---- answers ---- */

struct asked {
    admin_tasks_done done;
    void *context;
    const struct admin_setup *setup;
    /* NULL: it cannot be read */
    json_t *(*to_json)(const struct admin_setup *setup, const struct question *answer);
    const struct call_stats *stats; /* set if the answer lists scheduled methods */
};

static char *text_of(json_t *root) {
    char *text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return text;
}

static void refuse(admin_tasks_done done, void *context, unsigned status, const char *message) {
    json_t *root = json_object();
    (void)json_object_set_new(root, "message", admin_text(message));
    done(context, status, text_of(root));
}

static void set_text(json_t *object, const char *name, const char *text) {
    (void)json_object_set_new(object, name, admin_text(text ? text : ""));
}

/* Sets the message of a call or compensation that failed with `code`. */
static void set_message(json_t *object, uint32_t code, const char *stored) {
    struct reason_message reason;
    set_text(object, "message", reason_text(code, stored ? stored : "", &reason));
}

/* How long calls of "shop.v1.Shop/Checkout" usually wait; 0: not known. */
static uint64_t usual_us(const struct mailbox_status *status, const char *name) {
    const char *slash = name ? strrchr(name, '/') : NULL;
    if (!slash)
        return 0;
    uint64_t method = (uint64_t)wire_name_id(name, (size_t)(slash - name)) << 32 |
                      wire_name_id(slash + 1, strlen(slash + 1));
    const struct mailbox_wait *wait = &status->calls.waits[mailbox_wait_place(method)];
    return atomic_load(&wait->method) == method ? atomic_load(&wait->usual_us) : 0;
}

static void set_repair(json_t *object, const Maroon__V1__TaskLine *line) {
    const struct repair_text text = repair_text_of((uint32_t)line->repair);
    if (!text.name)
        return;
    set_text(object, "repair", text.name);
    set_text(object, "repairNote", text.note);
    if (!line->blocked)
        return;
    set_text(object, "waitsFor", line->retried ? "an automatic retry" : "an operator");
    set_message(object, MRN_CODE_UNKNOWN, line->waits_for);
}

static json_t *line_json(const struct admin_setup *setup, const Maroon__V1__TaskLine *line) {
    json_t *object = json_object();
    admin_number(object, "id", line->id);
    set_text(object, "method", line->method);
    set_text(object, "stage", stage_name((uint32_t)line->stage));
    set_text(object, "waitsFor", line->waits_for);
    admin_number(object, "begunUs", line->begun_us);
    admin_number(object, "changedUs", line->changed_us);
    admin_number(object, "version", line->version);
    admin_number(object, "steps", line->steps);
    set_repair(object, line);
    (void)json_object_set_new(object, "restored", json_boolean(line->restored));
    admin_number(object, "usualWaitUs", usual_us(mailbox_status(setup->mailbox), line->method));
    if (line->stage == MAROON__V1__STAGE__STAGE_ENDED)
        set_text(object, "code", mrn_code_text(line->code));
    return object;
}

static json_t *list_json(const struct admin_setup *setup, const struct question *answer) {
    Maroon__V1__ListResponse *list =
        maroon__v1__list_response__unpack(NULL, answer->answer_bytes, answer->answer);
    if (!list)
        return NULL;
    json_t *root = json_object(), *tasks = json_array();
    for (size_t i = 0; i < list->n_tasks; i++)
        (void)json_array_append_new(tasks, line_json(setup, list->tasks[i]));
    (void)json_object_set_new(root, "tasks", tasks);
    admin_number(root, "count", list->count);
    admin_number(root, "after", list->after);
    (void)json_object_set_new(root, "unknownMethod", json_boolean(list->unknown_method));
    (void)json_object_set_new(root, "ambiguous", json_boolean(list->ambiguous));
    maroon__v1__list_response__free_unpacked(list, NULL);
    return root;
}

/* Its lines have a difference in place of what the calls wait for. */
static json_t *dry_run_json(const struct admin_setup *setup, const struct question *answer) {
    Maroon__V1__ListResponse *list =
        maroon__v1__list_response__unpack(NULL, answer->answer_bytes, answer->answer);
    json_t *root = list ? list_json(setup, answer) : NULL;
    for (size_t i = 0; root && i < list->n_tasks; i++) {
        json_t *line = json_array_get(json_object_get(root, "tasks"), i);
        (void)json_object_del(line, "waitsFor");
        (void)json_object_del(line, "message");
        set_text(line, "difference", list->tasks[i]->waits_for);
        (void)json_object_set_new(line, "blocked", json_boolean(list->tasks[i]->blocked));
    }
    if (list)
        maroon__v1__list_response__free_unpacked(list, NULL);
    return root;
}

static json_t *undo_json(const Maroon__V1__Undo *undo) {
    json_t *object = json_object();
    set_text(object, "method", undo->method);
    admin_number(object, "attempts", undo->attempts);
    set_message(object, MRN_CODE_UNKNOWN, undo->message);
    admin_number(object, "dueUs", undo->due_us);
    admin_number(object, "step", undo->step);
    if (undo->attached_to != 0)
        admin_number(object, "attachedTo", undo->attached_to);
    return object;
}

static json_t *ask_keys_json(Maroon__V1__AskKey *const *keys, size_t count) {
    json_t *array = json_array();
    for (size_t i = 0; i < count; i++) {
        json_t *ask = json_object();
        admin_number(ask, "id", keys[i]->id);
        (void)json_array_append_new(array, ask);
    }
    return array;
}

static void set_family(json_t *root, const Maroon__V1__TaskFacts *facts) {
    json_t *children = json_array();
    for (size_t i = 0; i < facts->n_children; i++) {
        const Maroon__V1__ChildLine *line = facts->children[i];
        json_t *child = json_object();
        admin_number(child, "id", line->id);
        set_text(child, "method", line->method);
        set_text(child, "stage", stage_name((uint32_t)line->stage));
        if (line->stage == MAROON__V1__STAGE__STAGE_ENDED)
            set_text(child, "code", mrn_code_text(line->code));
        (void)json_array_append_new(children, child);
    }
    admin_number(root, "parent", facts->parent);
    (void)json_object_set_new(root, "parentWaits", json_boolean(facts->parent_waits));
    (void)json_object_set_new(root, "children", children);
    (void)json_object_set_new(root, "moreChildren", json_boolean(facts->more_children));
    admin_number(root, "openChildren", facts->open_children);
}

static json_t *show_json(const struct admin_setup *setup, const struct question *answer) {
    Maroon__V1__TaskFacts *facts =
        maroon__v1__task_facts__unpack(NULL, answer->answer_bytes, answer->answer);
    if (!facts || !facts->line) {
        if (facts)
            maroon__v1__task_facts__free_unpacked(facts, NULL);
        return NULL;
    }
    json_t *root = line_json(setup, facts->line), *undo = json_array();
    admin_number(root, "savedBytes", facts->saved_bytes);
    admin_number(root, "historyBytes", facts->history_bytes);
    (void)json_object_set_new(root, "historyDropped", json_boolean(facts->history_dropped));
    set_message(root, facts->line->code ? facts->line->code : MRN_CODE_UNKNOWN, facts->message);
    admin_number(root, "lateAnswers", facts->late);
    admin_number(root, "skipped", facts->skipped);
    for (size_t i = 0; i < facts->n_undo; i++)
        (void)json_array_append_new(undo, undo_json(facts->undo[i]));
    admin_number(root, "undoCount", facts->undo_total);
    (void)json_object_set_new(root, "undo", undo);
    (void)json_object_set_new(root, "outside", ask_keys_json(facts->asks, facts->n_asks));
    (void)json_object_set_new(root, "moreOutside", json_boolean(facts->more_asks));
    if (facts->caller[0])
        set_text(root, "caller", facts->caller);
    set_family(root, facts);
    maroon__v1__task_facts__free_unpacked(facts, NULL);
    return root;
}

static json_t *asked_json(const struct admin_setup *setup, const struct question *answer) {
    Maroon__V1__Ask *ask = maroon__v1__ask__unpack(NULL, answer->answer_bytes, answer->answer);
    if (!ask)
        return NULL;
    json_t *root = json_object();
    admin_number(root, "id", ask->id);
    admin_number(root, "task", ask->task);
    set_text(root, "service", ask->service);
    if (ask->destination)
        admin_number(root, "partition", ask->destination - 1);
    set_text(root, "method", ask->method);
    set_text(root, "key", ask->key);
    admin_number(root, "gateway", ask->gateway);
    admin_number(root, "leaseUs", ask->lease_us);
    admin_number(root, "begunUs", ask->begun_us);
    admin_number(root, "unknown", ask->unknown);
    (void)json_object_set_new(root, "untaken", json_boolean(ask->untaken));
    (void)json_object_set_new(root, "takenOver", json_boolean(ask->taken_over));
    (void)json_object_set_new(root, "undoes", json_boolean(ask->undoes));
    struct reason_message reason; /* only the nodes' own messages are stored as reasons */
    bool own = ask->held ||
               reason_number(ask->message, strlen(ask->message)) == REASON_NO_ROOM_FOR_RESPONSE;
    set_text(root, "message",
             own ? reason_text(MRN_CODE_UNKNOWN, ask->message, &reason) : ask->message);
    admin_number(root, "requestBytes", ask->long_request_bytes + ask->request.len);
    (void)json_object_set_new(root, "held", json_boolean(ask->held));
    (void)json_object_set_new(root, "inDoubt", json_boolean(ask->in_doubt));
    (void)json_object_set_new(root, "resolvable", json_boolean(ask->level != 0));
    admin_number(root, "heldUs", ask->held_us);
    admin_number(root, "firstClaimedUs", ask->first_claimed_us);
    char *request = ask->held ? admin_requests_show(setup, ask) : NULL;
    if (request)
        (void)json_object_set_new(root, "request", json_read_plain(request));
    free(request);
    maroon__v1__ask__free_unpacked(ask, NULL);
    return root;
}

static json_t *holds_json(const struct admin_setup *setup, const struct question *answer) {
    Maroon__V1__HoldsResponse *holds =
        maroon__v1__holds_response__unpack(NULL, answer->answer_bytes, answer->answer);
    (void)setup;
    if (!holds)
        return NULL;
    json_t *root = json_object();
    (void)json_object_set_new(root, "outside", ask_keys_json(holds->asks, holds->n_asks));
    admin_number(root, "after", holds->after);
    maroon__v1__holds_response__free_unpacked(holds, NULL);
    return root;
}

static json_t *clock_json(const struct admin_setup *setup, const struct question *answer) {
    const struct runtime_clock_method *methods = (const void *)answer->answer;
    json_t *root = json_object(), *list = json_array();
    (void)setup;
    for (uint32_t i = 0; i < answer->answer_bytes / sizeof *methods; i++) {
        json_t *object = json_object();
        set_text(object, "method", methods[i].name);
        set_text(object, "every", methods[i].every);
        if (*methods[i].zone)
            set_text(object, "zone", methods[i].zone);
        admin_number(object, "nextUs", methods[i].next_us);
        admin_number(object, "running", methods[i].running);
        admin_number(object, "leftOut", methods[i].left_out);
        (void)json_array_append_new(list, object);
    }
    (void)json_object_set_new(root, "methods", list);
    (void)json_object_set_new(
        root, "truncated",
        json_boolean(answer->answer_bytes + sizeof *methods > QUESTION_ANSWER_BYTES));
    return root;
}

static void answered(void *context, const struct question *answer) {
    struct asked *asked = context;
    json_t *root = NULL;
    if (!answer)
        refuse(asked->done, asked->context, MHD_HTTP_SERVICE_UNAVAILABLE,
               "this node did not get to it within 5 s: ask again, or another node");
    else if (answer->error == MRN_ERR_AGAIN)
        refuse(asked->done, asked->context, MHD_HTTP_SERVICE_UNAVAILABLE,
               "this node makes the machine code of an application: ask again, or another node");
    else if (answer->error == MRN_ERR_UNSUPPORTED)
        refuse(asked->done, asked->context, MHD_HTTP_CONFLICT,
               "there are durable calls from cluster level 5 on: once all nodes run this version, "
               "`maroonctl upgrade` raises the level");
    else if (answer->error)
        refuse(asked->done, asked->context, MHD_HTTP_SERVICE_UNAVAILABLE,
               mrn_error_text(answer->error));
    else if (answer->code == MRN_CODE_OK && (root = asked->to_json(asked->setup, answer)) != NULL) {
        if (asked->stats)
            admin_calls_schedules(asked->stats, json_object_get(root, "methods"));
        admin_number(root, "epoch", answer->epoch_seq);
        admin_number(root, "logicalTimeUs", answer->logical_time_us);
        asked->done(asked->context, MHD_HTTP_OK, text_of(root));
    } else {
        char why[ADMIN_ALARM_BYTES];
        snprintf(why, sizeof why, "%.*s", (int)answer->answer_bytes, (const char *)answer->answer);
        refuse(asked->done, asked->context,
               answer->code == MRN_CODE_NOT_FOUND ? MHD_HTTP_NOT_FOUND : MHD_HTTP_CONFLICT, why);
    }
    free(asked);
}

static void ask(struct admin_reads *reads, const char *method, const void *request, size_t bytes,
                const struct asked *what) {
    struct asked *asked = malloc(sizeof *asked);
    if (!asked) {
        what->done(what->context, MHD_HTTP_INTERNAL_SERVER_ERROR, NULL);
        return;
    }
    *asked = *what;
    admin_reads_ask(reads, method, request, bytes, answered, asked);
}

void admin_tasks_list(const struct admin_setup *setup, struct admin_reads *reads,
                      admin_argument argument, void *context, admin_tasks_done done) {
    uint8_t bytes[QUESTION_REQUEST_BYTES];
    Maroon__V1__ListRequest list;
    const char *why;
    if (!which(argument, context, &list, &why)) {
        refuse(done, context, MHD_HTTP_BAD_REQUEST, why);
        return;
    }

    list.single = is_set(argument(context, "single"));
    list.dry_run = is_set(argument(context, "dry_run"));
    size_t count = maroon__v1__list_request__pack(&list, bytes);
    ask(reads, "List", bytes, count,
        &(struct asked){done, context, setup, list.dry_run ? dry_run_json : list_json, NULL});
}

/* TaskKey and AskKey are alike. */
static void ask_by_id(const struct admin_setup *setup, struct admin_reads *reads,
                      admin_argument argument, const char *method, struct asked what) {
    Maroon__V1__TaskKey key = MAROON__V1__TASK_KEY__INIT;
    uint8_t bytes[32];
    const char *id = argument(what.context, "id");
    if (!id || !decimal_read(id, &key.id)) {
        refuse(what.done, what.context, MHD_HTTP_BAD_REQUEST, "id is missing, or no number");
        return;
    }
    size_t count = maroon__v1__task_key__pack(&key, bytes);
    what.setup = setup;
    ask(reads, method, bytes, count, &what);
}

void admin_tasks_show(const struct admin_setup *setup, struct admin_reads *reads,
                      admin_argument argument, void *context, admin_tasks_done done) {
    ask_by_id(setup, reads, argument, "Show",
              (struct asked){.done = done, .context = context, .to_json = show_json});
}

void admin_tasks_outside(const struct admin_setup *setup, struct admin_reads *reads,
                         admin_argument argument, void *context, admin_tasks_done done) {
    ask_by_id(setup, reads, argument, "Asked",
              (struct asked){.done = done, .context = context, .to_json = asked_json});
}

void admin_tasks_clock(const struct admin_setup *setup, struct admin_reads *reads,
                       admin_argument argument, void *context, admin_tasks_done done) {
    (void)argument;
    ask(reads, NULL, NULL, 0,
        &(struct asked){done, context, setup, clock_json, mailbox_call_stats(setup->mailbox)});
}

void admin_tasks_held(const struct admin_setup *setup, struct admin_reads *reads,
                      admin_argument argument, void *context, admin_tasks_done done) {
    Maroon__V1__HoldsRequest request = MAROON__V1__HOLDS_REQUEST__INIT;
    uint8_t bytes[32];
    const char *after = argument(context, "after");
    if (after && !decimal_read(after, &request.after)) {
        refuse(done, context, MHD_HTTP_BAD_REQUEST, "after is not a number");
        return;
    }
    ask(reads, "Holds", bytes, maroon__v1__holds_request__pack(&request, bytes),
        &(struct asked){done, context, setup, holds_json, NULL});
}

/* ---- the schema of a call's version ---- */

static bool has_service(const void *set, size_t set_bytes, const char *service) {
    struct schema_error error;
    struct schema *schema = set ? schema_open(set, set_bytes, &error) : NULL;
    bool found = false;
    for (uint32_t i = 0; schema && i < schema->method_count; i++)
        found |= !strcmp(schema->methods[i].service, service);
    schema_close(schema);
    return found;
}

/* Versions are numbered per application, so several codes may have this number. */
static json_t *deployed_set_json(struct codes *codes, const char *service, uint64_t version) {
    const struct codes_page *page = codes_lock(codes);
    json_t *root = NULL;
    for (uint32_t i = 0; i < page->count && !root; i++) {
        const struct codes_schema *set = &page->entries[i].schema;
        if (page->entries[i].version == version &&
            has_service(set->bytes, set->length_bytes, service))
            root = admin_descriptor_set_json(set->bytes, set->length_bytes);
    }
    codes_unlock(codes);
    return root;
}

static json_t *configured_set_json(const struct control_config *config, const char *service) {
    for (uint32_t i = 0; i < config->application_count; i++) {
        size_t set_bytes = 0;
        if (!mrn_service_find(&config->applications[i], 1, service))
            continue;
        const void *set = applications_schema_of(config->applications[i], &set_bytes);
        return admin_descriptor_set_json(set, set_bytes);
    }
    return NULL;
}

void admin_tasks_schema(const struct admin_setup *setup, struct admin_reads *reads,
                        admin_argument argument, void *context, admin_tasks_done done) {
    const char *service = argument(context, "service"), *text = argument(context, "version");
    uint64_t version;
    (void)reads;
    if (!service || !text || !decimal_read(text, &version)) {
        refuse(done, context, MHD_HTTP_BAD_REQUEST, "service and a numeric version are required");
        return;
    }
    json_t *root = version ? deployed_set_json(mailbox_codes(setup->mailbox), service, version)
                           : configured_set_json(setup->config, service);
    if (root)
        done(context, MHD_HTTP_OK, text_of(root));
    else
        refuse(done, context, MHD_HTTP_NOT_FOUND, "this node has no such version of that service");
}

/* Returns NULL, or the error. */
static const char *encode_response(const json_t *set_json, admin_argument argument, void *context,
                                   char ret_hex[2 * ADMIN_TASKS_RESPONSE_BYTES + 1],
                                   char error[TRANSCODE_TEXT_BYTES]) {
    const char *text = json_string_value(json_object_get(set_json, "descriptorSet")),
               *json = argument(context, "json");
    struct schema_error ignored;
    size_t length_bytes = text ? strlen(text) : 0;
    uint8_t *set = text ? malloc(length_bytes + 1) : NULL, *bytes = NULL;
    struct schema *schema =
        set && !sodium_base642bin(set, length_bytes, text, length_bytes, NULL, &length_bytes, NULL,
                                  sodium_base64_VARIANT_ORIGINAL)
            ? schema_open(set, length_bytes, &ignored)
            : NULL;
    free(set);
    if (!schema)
        return "this node has no such version of that service";

    struct plan_owner plans = {.declared = NULL};
    struct descriptors *types = descriptors_of_schema(schema, &plans);
    plans.declared = types;
    const ProtobufCMethodDescriptor *method =
        descriptors_method(types, argument(context, "external"), argument(context, "method"), NULL);
    const char *problem =
        !method ? "the call's version does not declare this method"
        : gateway_transcode_in(method->output, json, strlen(json), &bytes, &length_bytes, error)
            ? error
        : length_bytes > ADMIN_TASKS_RESPONSE_BYTES
            ? "the response has more than 768 bytes; leave out what the method does not read"
            : NULL;
    if (!problem && length_bytes > 0)
        (void)sodium_bin2hex(ret_hex, 2 * ADMIN_TASKS_RESPONSE_BYTES + 1, bytes, length_bytes);
    free(bytes);
    plan_owner_end(&plans);
    descriptors_close(types);
    schema_close(schema);
    return problem;
}

void admin_tasks_encode(const struct admin_setup *setup, struct admin_reads *reads,
                        admin_argument argument, void *context, admin_tasks_done done) {
    const char *service = argument(context, "service"), *text = argument(context, "version");
    char hex[2 * ADMIN_TASKS_RESPONSE_BYTES + 1] = "", error[TRANSCODE_TEXT_BYTES];
    uint64_t version;
    (void)reads;
    if (!service || !text || !decimal_read(text, &version) || !argument(context, "external") ||
        !argument(context, "method") || !argument(context, "json")) {
        refuse(done, context, MHD_HTTP_BAD_REQUEST,
               "service, a numeric version, external, method and json are required");
        return;
    }
    json_t *set = version ? deployed_set_json(mailbox_codes(setup->mailbox), service, version)
                          : configured_set_json(setup->config, service);
    const char *problem = encode_response(set, argument, context, hex, error);
    json_decref(set);
    if (problem)
        refuse(done, context, MHD_HTTP_BAD_REQUEST, problem);
    else
        done(context, MHD_HTTP_OK, text_of(json_pack("{s:s}", "response", hex)));
}

/* ---- changes ---- */

/* A change, from its request until it is ordered. */
struct change {
    const struct admin_setup *setup;
    admin_tasks_done done;
    void *context;
    char logged[2 * METHOD_BYTES]; /* "": a later portion, which is not logged again */
    char method[METHOD_BYTES + 1];
    bool resumes_all;
    size_t request_bytes;
    uint64_t retry_after_seq;
    struct {
        struct wire_order_call call;
        uint8_t request[WIRE_ORDER_MAX_BYTES - sizeof(struct wire_order_call)];
    } order;
};

static enum MHD_Result check_argument(void *context, enum MHD_ValueKind kind, const char *name,
                                      size_t name_bytes, const char *value, size_t value_bytes) {
    static const char *const NAMES[] = {
        "",      "change", "nonce", "id",      "step",     "method", "stage",   "older_s",
        "after", "ended",  "key",   "refused", "response", "at",     "request", "retry_after"};
    struct admin_tasks_arguments *arguments = context;
    uint32_t place = place_of(name, NAMES, sizeof NAMES / sizeof *NAMES);
    (void)kind;
    if (!place || strlen(name) != name_bytes || !value || strlen(value) != value_bytes ||
        (arguments->seen & UINT32_C(1) << place))
        snprintf(arguments->why, sizeof arguments->why,
                 "the argument \"%.40s\" is unknown, repeated, or has no valid value", name);
    arguments->seen |= UINT32_C(1) << place;
    return MHD_YES;
}

bool admin_tasks_change_allowed(struct MHD_Connection *connection,
                                struct admin_tasks_arguments *ret_arguments) {
    *ret_arguments = (struct admin_tasks_arguments){.seen = 0};
    (void)MHD_get_connection_values_n(connection, MHD_GET_ARGUMENT_KIND, check_argument,
                                      ret_arguments);
    return !ret_arguments->why[0];
}

static uint32_t code_of(const char *name) {
    for (uint32_t code = MRN_CODE_OK + 1; code < MRN_CODE_COUNT; code++)
        if (!strcmp(name, mrn_code_text(code)))
            return code;
    return MRN_CODE_OK;
}

/* Returns what is wrong with the arguments, or NULL. ret->response.data must point to
 * ADMIN_TASKS_RESPONSE_BYTES. */
static const char *read_resolution(admin_argument argument, void *context,
                                   Maroon__V1__Resolution *ret) {
    const char *key = argument(context, "key"), *refused = argument(context, "refused");
    const char *response = argument(context, "response");
    if (!argument(context, "id") || !key || !key[0] || strlen(key) > KEY_BYTES)
        return "resolve needs id, and the idempotency key as key";
    if (!refused == !response)
        return "resolve needs either response or refused";
    ret->key = (char *)(uintptr_t)key;
    if (refused) {
        ret->code = code_of(refused);
        ret->message = "an operator reported that the service refused the call";
        return ret->code ? NULL : "refused is not an error code such as failed_precondition";
    }
    if (sodium_hex2bin(ret->response.data, ADMIN_TASKS_RESPONSE_BYTES, response, strlen(response),
                       NULL, &ret->response.len, NULL) != 0)
        return "response is not hexadecimal, or has more than 768 bytes";
    return NULL;
}

/* Likewise, for the target of a repair. `resolution` receives its request. */
static const char *read_target(admin_argument argument, void *context,
                               Maroon__V1__ChangeRequest *request,
                               Maroon__V1__Resolution *resolution) {
    const char *at = argument(context, "at"), *hex = argument(context, "request");
    const char *slash = at ? strrchr(at, '/') : NULL;
    if (request->change != MAROON__V1__CHANGE__CHANGE_REPAIR)
        return at || hex ? "at and request apply only to repair" : NULL;
    if (request->step || (hex && !at))
        return "repair takes no step, and request only together with at";
    if (!at)
        return NULL;
    if (!slash)
        return "at is not a full method name, such as shop.v1.Shop/Recover";
    request->step = (uint64_t)wire_name_id(at, (size_t)(slash - at)) << 32 |
                    wire_name_id(slash + 1, strlen(slash + 1));
    request->resolution = hex ? resolution : NULL;
    if (hex && sodium_hex2bin(resolution->response.data, ADMIN_TASKS_RESPONSE_BYTES, hex,
                              strlen(hex), NULL, &resolution->response.len, NULL) != 0)
        return "request is not hexadecimal, or has more than 768 bytes";
    return NULL;
}

/* Returns what is wrong with the arguments, or NULL. */
static const char *read_head(admin_argument argument, void *context,
                             Maroon__V1__ChangeRequest *ret_request, uint64_t *ret_nonce) {
    const char *what = argument(context, "change"), *id = argument(context, "id");
    const char *nonce = argument(context, "nonce"), *step = argument(context, "step");
    ret_request->change =
        (Maroon__V1__Change)(what ? place_of(what, changes, sizeof changes / sizeof *changes) : 0);
    if (!ret_request->change)
        return "change is none of cancel, retry, pause, resume, move, skip, resolve, reconcile, "
               "repair, release";
    if (!nonce || !decimal_read(nonce, ret_nonce) || !*ret_nonce)
        return "nonce is missing, or no number above 0";
    if (id && (!decimal_read(id, &ret_request->id) || !ret_request->id))
        return "id is no number above 0";
    if (step && !decimal_read(step, &ret_request->step))
        return "step is no number";
    if (id &&
        (argument(context, "method") || argument(context, "stage") || argument(context, "older_s")))
        return "id cannot be combined with method, stage or older_s";
    return NULL;
}

static const char *read_change(admin_argument argument, void *context, struct change *change) {
    Maroon__V1__ChangeRequest request = MAROON__V1__CHANGE_REQUEST__INIT;
    Maroon__V1__Resolution resolution = MAROON__V1__RESOLUTION__INIT;
    Maroon__V1__ListRequest list;
    uint8_t response[ADMIN_TASKS_RESPONSE_BYTES];
    uint64_t nonce = 0;
    const char *why = read_head(argument, context, &request, &nonce);
    if (why || !which(argument, context, &list, &why))
        return why;
    request.which = request.id && !list.after ? NULL : &list;
    resolution.response.data = response;
    if ((why = read_target(argument, context, &request, &resolution)) != NULL)
        return why;
    if (request.change == MAROON__V1__CHANGE__CHANGE_RESOLVE) {
        request.resolution = &resolution;
        if ((why = read_resolution(argument, context, &resolution)) != NULL)
            return why;
    }
    const char *key = argument(context, "key");
    if (request.change == MAROON__V1__CHANGE__CHANGE_RETRY && key) {
        if (!request.id || !key[0] || strlen(key) > KEY_BYTES)
            return "retry with a key needs id, and the idempotency key of a held call";
        request.resolution = &resolution;
        resolution.key = (char *)(uintptr_t)key;
    }
    if (maroon__v1__change_request__get_packed_size(&request) > sizeof change->order.request)
        return "request and method are too long together; name the calls by id";
    change->order.call = (struct wire_order_call){.head = {WIRE_ORDER_CALL, nonce},
                                                  .service = wire_name_id(SERVICE, strlen(SERVICE)),
                                                  .method = wire_name_id("Change", 6)};
    change->retry_after_seq = admin_orders_retry_after(argument, context);
    change->request_bytes = maroon__v1__change_request__pack(&request, change->order.request);
    /* Reconciling all calls clears the sign by which the resume would recognize a restore. */
    change->resumes_all = (request.change == MAROON__V1__CHANGE__CHANGE_RESUME ||
                           request.change == MAROON__V1__CHANGE__CHANGE_RECONCILE) &&
                          !request.id && maroon__v1__list_request__get_packed_size(&list) == 0;
    snprintf(change->method, sizeof change->method, "%s", list.method);
    if (!argument(context, "after"))
        snprintf(change->logged, sizeof change->logged, "change=%s id=%.24s",
                 changes[request.change], request.id ? argument(context, "id") : "-");
    if (request.change == MAROON__V1__CHANGE__CHANGE_RESOLVE)
        snprintf(change->logged, sizeof change->logged, "change=resolve id=%.24s key=%s code=%s",
                 argument(context, "id"), mrn_log_quote(resolution.key),
                 mrn_code_text(resolution.code));
    return NULL;
}

static void give_order(struct change *change) {
    char *body;
    if (change->logged[0])
        mrn_log_warning("calls_change_asked", "%s method=%s", change->logged,
                        mrn_log_quote(change->method[0] ? change->method : "-"));
    if (change->resumes_all)
        admin_clock_resume(change->setup, change->order.call.head.nonce);
    unsigned status =
        admin_orders_give_once(change->setup, change->retry_after_seq, &change->order,
                               sizeof change->order.call + change->request_bytes, &body);
    change->done(change->context, status, body);
}

/* Receives the page that check_method has requested. */
static void method_checked(void *context, unsigned status, char *body) {
    struct change *change = context;
    json_t *page = status == MHD_HTTP_OK && body ? json_loads(body, 0, NULL) : NULL;
    char why[ADMIN_ALARM_BYTES];
    if (!page) {
        change->done(change->context, status == MHD_HTTP_OK ? MHD_HTTP_SERVICE_UNAVAILABLE : status,
                     body);
        body = NULL;
    } else if (json_is_true(json_object_get(page, "unknownMethod"))) {
        snprintf(why, sizeof why, "no application has a method, service or package \"%s\"",
                 change->method);
        refuse(change->done, change->context, MHD_HTTP_NOT_FOUND, why);
    } else if (json_is_true(json_object_get(page, "ambiguous"))) {
        snprintf(
            why, sizeof why,
            "until the cluster has all its system tables, \"%s\" also selects the methods whose "
            "names start with it: "
            "change the calls by id, as `maroonctl task` does",
            change->method);
        refuse(change->done, change->context, MHD_HTTP_CONFLICT, why);
    } else {
        give_order(change);
    }
    json_decref(page);
    free(body);
    free(change);
}

/* An empty page of the list shows whether the method exists. */
static void check_method(struct change *change, struct admin_reads *reads) {
    Maroon__V1__ListRequest list = MAROON__V1__LIST_REQUEST__INIT;
    uint8_t bytes[QUESTION_REQUEST_BYTES];
    list.method = change->method;
    list.after = UINT64_MAX - 1;
    ask(reads, "List", bytes, maroon__v1__list_request__pack(&list, bytes),
        &(struct asked){method_checked, change, change->setup, list_json, NULL});
}

void admin_tasks_change(const struct admin_setup *setup, struct admin_reads *reads,
                        admin_argument argument, void *context, admin_tasks_done done) {
    struct change *change = calloc(1, sizeof *change);
    unsigned status = MHD_HTTP_BAD_REQUEST;
    if (!change) {
        done(context, MHD_HTTP_INTERNAL_SERVER_ERROR, NULL);
        return;
    }
    *change = (struct change){.setup = setup, .done = done, .context = context};
    const char *why = read_change(argument, context, change);
    if (!why)
        why = admin_orders_refused(setup, &status);
    if (!why && change->method[0]) {
        check_method(change, reads);
        return;
    }
    if (why)
        refuse(done, context, status, why);
    else
        give_order(change);
    free(change);
}
