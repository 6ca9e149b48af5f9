/* maroonctl task: lists and shows durable calls. Any node answers these reads
 * (controlplane/admin/admin_tasks.h). */
#include <curl/curl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/clock.h"
#include "common/decimal.h"
#include "controlplane/admin/admin_advice.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_history.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_task.h"
#include "transcode/json_read.h"

#define SHOWN 100
#define METHOD_BYTES 200
#define WAITS_BYTES 200
#define SEARCH_MS 3000 /* for one pass over the calls, in `status` */
#define LONG_LEAST_S 60
#define LONG_FACTOR 4
#define LONG_SHOWN 5

/* ---- what the words say ---- */

bool ctl_task_read_span(const char *text, uint64_t *ret_s) {
    static const struct {
        const char *unit;
        uint64_t s;
    } units[] = {{"", 1}, {"s", 1}, {"m", 60}, {"h", 3600}, {"d", 86400}};
    char *end;
    uint64_t number = strtoull(text, &end, 10);
    if (text[0] < '0' || text[0] > '9' || number > UINT32_MAX)
        return false;
    for (size_t i = 0; i < sizeof units / sizeof *units; i++)
        if (!strcmp(end, units[i].unit)) {
            *ret_s = number * units[i].s;
            return true;
        }
    return false;
}

bool ctl_task_id(const char *word, uint64_t *ret_id) {
    if (decimal_read(word, ret_id) && *ret_id != 0)
        return true;
    fprintf(stderr, "maroonctl: \"%.100s\" is not a call ID; see `maroonctl task list`\n", word);
    return false;
}

static bool check_filter(const struct ctl_options *options, const char *method, uint64_t *ret_s) {
    const char *stage = options->stage;
    if (options->older && !ctl_task_read_span(options->older, ret_s))
        fprintf(stderr,
                "maroonctl: --older %.100s: expected a duration such as 90s, 10m, 2h or 3d\n",
                options->older);
    else if (method && (!method[0] || strlen(method) > METHOD_BYTES))
        fprintf(stderr,
                "maroonctl: the method name is %s: give a name like shop.v1.Shop/Checkout, or "
                "--all\n",
                method[0] ? "too long" : "empty");
    else if (stage && (strlen(stage) > 20 || stage[strspn(stage, "abcdefghijklmnopqrstuvwxyz")]))
        fprintf(stderr, "maroonctl: --stage must be waiting, undoing, paused or ended\n");
    else
        return true;
    return false;
}

bool ctl_task_filter(const struct ctl_options *options, const char *method,
                     char ret_query[CTL_TASK_PATH_BYTES]) {
    uint64_t older_s = 0;
    char older[40] = "";
    if (!check_filter(options, method, &older_s))
        return false;
    char *escaped = method ? curl_easy_escape(NULL, method, 0) : NULL;
    if (older_s)
        snprintf(older, sizeof older, "&older_s=%" PRIu64, older_s);
    /* Without memory the name is empty, which nodes refuse. */
    snprintf(ret_query, CTL_TASK_PATH_BYTES, "%s%s%s%s%s", method ? "&method=" : "",
             escaped ? escaped : "", options->stage ? "&stage=" : "",
             options->stage ? options->stage : "", older);
    curl_free(escaped);
    return true;
}

/* ---- reading ---- */

json_t *ctl_task_ask(const struct ctl_options *options, const char *path, bool loud) {
    for (int i = 0; i < options->node_count; i++) {
        char *body = NULL;
        long status = ctl_http_wait(options->nodes[i], "GET", path, CTL_STALL_TIMEOUT_MS, &body);
        json_t *answer = status == 200 ? json_read_plain(body) : NULL;
        if (!answer && loud)
            fprintf(stderr, "maroonctl: %s: %s\n", options->nodes[i],
                    body ? ctl_message(body) : "no answer");
        free(body);
        if (answer || status == 400 || status == 404)
            return answer;
    }
    return NULL;
}

bool ctl_task_knows_method(const json_t *page, const char *method) {
    if (!json_is_true(json_object_get(page, "unknownMethod")))
        return true;
    return ctl_fail("no application has a method, service or package \"%s\"; `maroonctl task "
                    "list` shows the full names",
                    method);
}

static enum ctl_walked walk_page(struct ctl_task_walk *walk, const json_t *page) {
    const json_t *task;
    size_t place;
    if (!page || !ctl_task_knows_method(page, walk->method))
        return CTL_WALKED_FAILED;
    walk->living = ctl_number(page, "count");
    json_array_foreach(json_object_get(page, "tasks"), place, task) {
        if (!walk->visit(walk->user, page, task))
            return CTL_WALKED_SOME;
    }
    return CTL_WALKED_ALL;
}

enum ctl_walked ctl_task_walk(const struct ctl_options *options, struct ctl_task_walk *walk) {
    uint64_t after = 0, started_ms = clock_now_ms();
    for (;;) {
        char path[CTL_TASK_PATH_BYTES + 64];
        snprintf(path, sizeof path, "/v1/tasks?after=%" PRIu64 "%s", after, walk->query);
        json_t *page = ctl_task_ask(options, path, walk->loud);
        enum ctl_walked walked = walk_page(walk, page);
        after = ctl_number(page, "after");
        json_decref(page);
        if (walked != CTL_WALKED_ALL || !after)
            return walked;
        if (walk->limit_ms && clock_now_ms() - started_ms > walk->limit_ms)
            return CTL_WALKED_SOME;
    }
}

const char *ctl_task_span(uint64_t us, char ret_text[CTL_SPAN_BYTES]) {
    uint64_t s = us / 1000000;
    if (s < 120)
        snprintf(ret_text, CTL_SPAN_BYTES, "%" PRIu64 " s", s);
    else if (s < 7200)
        snprintf(ret_text, CTL_SPAN_BYTES, "%" PRIu64 " min", s / 60);
    else if (s < 172800)
        snprintf(ret_text, CTL_SPAN_BYTES, "%" PRIu64 " h", s / 3600);
    else
        snprintf(ret_text, CTL_SPAN_BYTES, "%" PRIu64 " d", s / 86400);
    return ret_text;
}

const char *ctl_task_time(uint64_t us, char ret_text[CTL_SPAN_BYTES]) {
    time_t s = (time_t)(us / 1000000);
    struct tm parts;
    if (!gmtime_r(&s, &parts) || !strftime(ret_text, CTL_SPAN_BYTES, "%Y-%m-%d %H:%M:%S", &parts))
        ret_text[0] = '\0';
    return ret_text;
}

static uint64_t since(const json_t *answer, const json_t *task) {
    uint64_t now_us = ctl_number(answer, "logicalTimeUs"), at_us = ctl_number(task, "changedUs");
    return now_us > at_us ? now_us - at_us : 0;
}

struct listing {
    struct ctl_table table;
    json_t *tasks;
    uint64_t max;
};

/* For a call that a bug or a deployment has paused, this is the first line of the error. */
static const char *waits_for(const json_t *task, char ret_text[WAITS_BYTES]) {
    const char *message = ctl_said(task, "message");
    if (!*message)
        return ctl_said(task, "waitsFor");

    const char *remedy = ctl_said(task, "waitsFor");
    if (!strcmp(remedy, "an operator"))
        remedy = admin_advice_repairs_alone(task) ? "repair" : "repair --at";
    snprintf(ret_text, WAITS_BYTES, "%s: %.*s", remedy, (int)strcspn(message, "\n"), message);
    return ret_text;
}

/* Stops at the first call that does not fit, so that the walk tells whether there are more. */
static bool add_row(void *user, const json_t *page, const json_t *task) {
    struct listing *listing = user;
    char span[CTL_SPAN_BYTES], stage[64], waits[WAITS_BYTES];
    const char *code = ctl_said(task, "code"); /* of one that has ended */
    if (json_array_size(listing->tasks) == listing->max)
        return false;
    (void)json_array_append_new(listing->tasks, json_deep_copy(task));
    snprintf(stage, sizeof stage, "%s%s%s", ctl_text(task, "stage"), *code ? ": " : "", code);
    ctl_table_row(&listing->table, 6, ctl_text(task, "id"), ctl_text(task, "method"), stage,
                  ctl_task_span(since(page, task), span), ctl_text(task, "steps"),
                  waits_for(task, waits));
    return true;
}

#define SCHEDULE_BYTES 160

/* "0 3 * * *", or "0 3 * * * in Europe/Berlin". */
static const char *schedule_text(const json_t *method, char ret_text[SCHEDULE_BYTES]) {
    const char *zone = ctl_said(method, "zone");
    snprintf(ret_text, SCHEDULE_BYTES, "%s%s%s", ctl_said(method, "every"), *zone ? " in " : "",
             zone);
    return ret_text;
}

/* Prints nothing unless the method is scheduled. */
static void print_schedule(const struct ctl_options *options, const char *name) {
    json_t *answer = ctl_task_ask(options, "/v1/tasks/clock", false);
    const json_t *method;
    char text[SCHEDULE_BYTES];
    size_t place;
    json_array_foreach(json_object_get(answer, "methods"), place, method) {
        if (!strcmp(ctl_said(method, "method"), name))
            printf("schedule    %s\n", schedule_text(method, text));
    }
    json_decref(answer);
}

/* Methods that run by the clock; nothing of nodes that do not tell. */
static void print_clock(const struct ctl_options *options) {
    json_t *answer = ctl_task_ask(options, "/v1/tasks/clock", false);
    const json_t *methods = json_object_get(answer, "methods"), *method;
    struct ctl_table table = {0};
    size_t place;
    if (json_array_size(methods)) {
        printf("\n");
        ctl_table_row(&table, 6, "SCHEDULED METHOD", "EVERY", "NEXT RUN (UTC)", "RUNNING",
                      "SKIPPED", "FAILING");
    }
    json_array_foreach(methods, place, method) {
        char at[CTL_SPAN_BYTES], schedule[SCHEDULE_BYTES], failing[128] = "-";
        uint64_t next_us = ctl_number(method, "nextUs");
        if (ctl_number(method, "failures"))
            snprintf(failing, sizeof failing, "%" PRIu64 " failed in a row: %.32s in call %" PRIu64,
                     ctl_number(method, "failures"), ctl_said(method, "failedCode"),
                     ctl_number(method, "failedCall"));
        ctl_table_row(&table, 6, ctl_said(method, "method"), schedule_text(method, schedule),
                      next_us ? ctl_task_time(next_us, at) : "paused",
                      ctl_number(method, "running") ? ctl_text(method, "running") : "-",
                      ctl_text(method, "leftOut"), failing);
    }
    if (json_array_size(methods))
        ctl_table_print(&table, stdout);
    if (json_is_true(json_object_get(answer, "truncated")))
        printf("only %zu scheduled methods can be shown; there may be more\n",
               json_array_size(methods));
    json_decref(answer);
}

int ctl_task_list(const struct ctl_options *options) {
    char filter[CTL_TASK_PATH_BYTES], query[CTL_TASK_PATH_BYTES + 16];
    const char *method = options->word_count > 2 ? options->words[2] : NULL;
    if (!ctl_task_filter(options, method, filter))
        return 2;
    snprintf(query, sizeof query, "%s%s", filter, options->all ? "&ended=1" : "");
    struct listing listing = {.tasks = json_array(), .max = options->count};
    if (!listing.max) /* a program that reads JSON would not notice a cut */
        listing.max = options->json ? UINT64_MAX : SHOWN;
    struct ctl_task_walk walk = {
        .query = query, .method = method, .loud = true, .visit = add_row, .user = &listing};
    ctl_table_row(&listing.table, 6, "ID", "METHOD", "STAGE", "SINCE", "STEPS", "WAITS FOR");
    enum ctl_walked walked = ctl_task_walk(options, &walk);
    if (walked != CTL_WALKED_FAILED && options->json) {
        (void)json_dumpf(listing.tasks, stdout, JSON_INDENT(2));
        printf("\n");
        if (walked == CTL_WALKED_SOME)
            fprintf(stderr, "maroonctl: more calls match; use --count N\n");
    }
    if (walked == CTL_WALKED_FAILED || options->json) {
        ctl_table_free(&listing.table);
    } else {
        ctl_table_print(&listing.table, stdout);
        printf("not ended: %" PRIu64 "%s\n", walk.living,
               walked == CTL_WALKED_SOME ? "; more calls match, use --count N" : "");
        if (!*filter)
            print_clock(options);
    }
    json_decref(listing.tasks);
    return walked == CTL_WALKED_FAILED;
}

/* ---- for `status` ---- */

/* Those that wait for nothing but a time have theirs. */
static bool waits_long(const json_t *task, uint64_t since_us) {
    uint64_t usual_us = ctl_number(task, "usualWaitUs");
    const char *stage = ctl_text(task, "stage");
    return !strcmp(stage, "undoing") ||
           (!strcmp(stage, "waiting") && usual_us && since_us > LONG_FACTOR * usual_us &&
            strncmp(ctl_said(task, "waitsFor"), "until ", 6) != 0);
}

static bool print_long(void *user, const json_t *page, const json_t *task) {
    uint32_t *count = user;
    char span[CTL_SPAN_BYTES], usual[CTL_SPAN_BYTES];
    uint64_t since_us = since(page, task);
    if (!waits_long(task, since_us))
        return true;
    if (++*count > LONG_SHOWN)
        return false;
    printf("CALL %s %s ", ctl_text(task, "id"), ctl_said(task, "method"));
    if (!strcmp(ctl_text(task, "stage"), "undoing"))
        printf("has been compensating for %s\n", ctl_task_span(since_us, span));
    else
        printf("has waited for %s for %s; recent calls waited at most %s\n",
               ctl_said(task, "waitsFor"), ctl_task_span(since_us, span),
               ctl_task_span(ctl_number(task, "usualWaitUs"), usual));
    return true;
}

static void print_long_of(const struct ctl_options *options, const char *stage) {
    char query[64];
    uint32_t count = 0;
    snprintf(query, sizeof query, "&stage=%s&older_s=%d", stage, LONG_LEAST_S);
    struct ctl_task_walk walk = {
        .query = query, .limit_ms = SEARCH_MS, .visit = print_long, .user = &count};
    enum ctl_walked walked = ctl_task_walk(options, &walk);
    if (walked == CTL_WALKED_SOME || (walked == CTL_WALKED_FAILED && walk.living))
        printf("CALL %s: maroonctl task list --stage %s --older %ds\n",
               count > LONG_SHOWN ? "and more" : "not all calls could be checked in time", stage,
               LONG_LEAST_S);
}

/* Nodes filter by stage, so healthy calls cannot hide a stuck compensation. */
void ctl_task_long(const struct ctl_options *options, json_t *statuses[CTL_NODES_MAX]) {
    uint64_t living = 0, undoing = 0;
    for (int i = 0; i < options->node_count; i++) {
        living += ctl_number(json_object_get(statuses[i], "durableCalls"), "living");
        undoing += ctl_number(json_object_get(statuses[i], "durableCalls"), "undoing");
    }
    if (undoing)
        print_long_of(options, "undoing");
    if (living > undoing)
        print_long_of(options, "waiting");
}

/* ---- one of them ---- */

static void print_undo(const json_t *answer) {
    bool runs = !strcmp(ctl_text(answer, "stage"), "undoing");
    size_t place;
    const json_t *undo;
    json_array_foreach(json_object_get(answer, "undo"), place, undo) {
        printf("%-11s %s", place ? "" : runs ? "undoes" : "would undo", ctl_said(undo, "method"));
        if (*ctl_said(undo, "condition"))
            printf(", %s", ctl_said(undo, "condition"));
        if (*ctl_said(undo, "state"))
            printf(", %s: %s", ctl_said(undo, "state"), ctl_said(undo, "message"));
        printf("\n");
    }
    size_t shown = json_array_size(json_object_get(answer, "undo"));
    if (ctl_number(answer, "undoCount") > shown)
        printf("%-11s and %" PRIu64 " more\n", "", ctl_number(answer, "undoCount") - shown);
}

static void print_family(const json_t *answer) {
    const json_t *child;
    size_t place;
    if (*ctl_said(answer, "caller"))
        printf("caller      %s\n", ctl_said(answer, "caller"));
    if (ctl_number(answer, "parent"))
        printf("parent      %s%s\n", ctl_text(answer, "parent"),
               json_is_true(json_object_get(answer, "parentWaits"))
                   ? ""
                   : ", which no longer waits for it");
    json_array_foreach(json_object_get(answer, "children"), place, child) {
        const char *code = ctl_said(child, "code");
        printf("%-11s %s %s, %s%s%s\n", place ? "" : "children", ctl_text(child, "id"),
               ctl_said(child, "method"), ctl_said(child, "stage"), *code ? ": " : "", code);
    }
    if (json_is_true(json_object_get(answer, "moreChildren")))
        printf("%-11s and more; %" PRIu64 " are open\n", "", ctl_number(answer, "openChildren"));
}

static void print_choices(const json_t *answer) {
    const json_t *choice;
    size_t place;
    json_array_foreach(json_object_get(answer, "choices"), place, choice) {
        const char *arguments = ctl_said(choice, "arguments");
        printf("%-11s maroonctl task %s %s%s%s   %s\n", place ? "" : "you can",
               ctl_said(choice, "command"), ctl_text(answer, "id"), *arguments ? " " : "",
               arguments, ctl_said(choice, "effect"));
    }
}

/* What one does, or how it ended. */
static void print_stage(const json_t *answer) {
    char span[CTL_SPAN_BYTES];
    const char *code = ctl_said(answer, "code"), *message = ctl_said(answer, "message");
    ctl_task_span(since(answer, answer), span);
    if (!strcmp(ctl_text(answer, "stage"), "ended"))
        printf("stage       ended %s ago: %s%s%s\n", span, code, *message ? ": " : "", message);
    else
        printf("stage       %s for %s%s%s\n", ctl_text(answer, "stage"), span, *message ? ": " : "",
               message);
    printf("steps       %s\n", ctl_text(answer, "steps"));
    if (ctl_number(answer, "skipped"))
        printf("skipped     %s by an operator: compensations, or external calls with an unknown "
               "outcome\n",
               ctl_text(answer, "skipped"));
    if (ctl_number(answer, "lateAnswers"))
        printf("late        %s responses of external services arrived after the call stopped "
               "waiting; see outside_late in the gateways' logs\n",
               ctl_text(answer, "lateAnswers"));
}

static void print_call(const struct ctl_options *options, const json_t *answer) {
    char at[CTL_SPAN_BYTES];
    const json_t *external;
    size_t place;
    printf("call        %s\n", ctl_text(answer, "id"));
    if (!strcmp(ctl_said(answer, "stage"), "unknown")) {
        printf("stage       ended and forgotten; external calls that it started are still open\n");
    } else {
        printf("method      %s, version %s\n", ctl_said(answer, "method"),
               ctl_text(answer, "version"));
        print_schedule(options, ctl_said(answer, "method"));
        print_stage(answer);
        printf("started     %s UTC\n", ctl_task_time(ctl_number(answer, "begunUs"), at));
    }
    if (json_is_true(json_object_get(answer, "restored")))
        printf("restored    not reconciled yet, so its new writes are held\n");
    if (*ctl_said(answer, "waitsFor"))
        printf("waits for   %s\n", ctl_said(answer, "waitsFor"));
    if (*ctl_said(answer, "remedy"))
        printf("remedy      %s\n", ctl_said(answer, "remedy"));
    if (json_is_true(json_object_get(answer, "historyDropped")))
        printf(
            "history     dropped until its next checkpoint; `maroonctl app logs` has the cause\n");
    if (*ctl_said(answer, "repair") && strcmp(ctl_said(answer, "repair"), "current") != 0)
        printf("repair      %s\n", ctl_said(answer, "repairNote"));
    json_array_foreach(json_object_get(answer, "outside"), place, external) {
        ctl_task_external_print(external, place ? "" : "calls");
    }
    if (json_is_true(json_object_get(answer, "moreOutside")))
        printf("%-11s and more\n", "");
    print_family(answer);
    print_undo(answer);
    print_choices(answer);
}

int ctl_task_show(const struct ctl_options *options) {
    char path[64];
    uint64_t id;
    if (!ctl_task_id(options->words[2], &id))
        return 2;
    snprintf(path, sizeof path, "/v1/tasks/show?id=%" PRIu64, id);
    json_t *answer = ctl_task_ask(options, path, true);
    json_t *externals = answer ? ctl_task_externals(options, answer) : NULL;
    bool shown = externals != NULL;
    if (shown) {
        (void)json_object_set(answer, "outside", externals);
        admin_advice_add(answer);
    }
    if (shown && options->json) {
        (void)json_dumpf(answer, stdout, JSON_INDENT(2));
        printf("\n");
    } else if (shown) {
        print_call(options, answer);
    }
    const uint64_t begun_us = ctl_number(answer, "begunUs");
    json_decref(externals);
    json_decref(answer);
    if (shown && options->history) {
        printf("\n");
        shown = ctl_history(options, id, begun_us);
    }
    return shown ? 0 : 1;
}
