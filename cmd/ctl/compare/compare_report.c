/* Counts the calls that differ, and reports them. */
#include <inttypes.h>
#include <stdlib.h>

#include "common/text.h"
#include "ctl/compare/compare_private.h"
#include "ctl/ctl.h"
#include "ctl/ctl_deploy.h"

#define PRINTED_CONSEQUENCES_MAX 10
#define SYSTEM_METHOD "(system)" /* an expiry, an import or a change of the configuration */

static const char *method_name(const struct difference *difference) {
    return difference->method ? difference->method->name : SYSTEM_METHOD;
}

/* ---- counting ---- */

/* Whether `name` is `text`, or its start up to a dot or colon. */
static bool is_prefix(const char *name, size_t length, const char *text) {
    return length > 0 && strncmp(name, text, length) == 0 && strchr(".:", text[length]) != NULL;
}

static bool is_ignored(const char *names, const struct difference *difference) {
    char qualified[COMPARE_NAME_BYTES + COMPARE_PATH_BYTES];
    if (*names == '\0')
        return false;
    snprintf(qualified, sizeof qualified, "%s:%s", method_name(difference), difference->what);
    for (size_t length; *names != '\0'; names += length + (names[length] == ',')) {
        length = strcspn(names, ",");
        if (is_prefix(names, length, difference->what) || is_prefix(names, length, qualified))
            return true;
    }
    return false;
}

/* A call's earliest difference decides whether it is a cause. */
void compare_note(struct comparison *comparison, const struct difference *difference) {
    struct compared_call *call = compare_call(comparison, difference->call);
    call->differs = true;
    if (difference->method) /* its call may have started before the window */
        difference->method->exercised = true;
    if (call->reported)
        return;
    if (is_ignored(comparison->ignored, difference)) {
        comparison->has_ignored = true;
        return;
    }
    if (call->difference_index == 0) {
        buffer_add(&comparison->differences, difference, sizeof *difference);
        call->difference_index =
            (uint32_t)(comparison->differences.length_bytes / sizeof *difference);
        return;
    }
    struct difference *kept =
        (struct difference *)(void *)comparison->differences.bytes + call->difference_index - 1;
    if (difference->position < kept->position ||
        (difference->position == kept->position && difference->rank < kept->rank) ||
        (kept->rank == RANK_UNFINISHED && difference->rank < kept->rank))
        *kept = *difference;
}

void compare_note_added(struct comparison *comparison, const char *kind, const char *name) {
    char key[COMPARE_PATH_BYTES + 16];
    snprintf(key, sizeof key, "%s %s", kind, name);
    if (!json_object_get(comparison->added, key))
        json_object_set_new(comparison->added, key, json_true());
}

static struct difference_group *find_group(const struct comparison *comparison,
                                           const struct difference *difference, bool consequence) {
    struct difference_group *groups = (void *)comparison->groups.bytes;
    for (size_t i = 0; i < comparison->groups.length_bytes / sizeof *groups; i++)
        if (groups[i].first.method == difference->method && groups[i].consequence == consequence &&
            strcmp(groups[i].first.what, difference->what) == 0)
            return &groups[i];
    return NULL;
}

/* A step that only one side ran has usually lost or gained its turn through another call, as in a queue. */
static bool is_consequence(const struct comparison *comparison,
                           const struct difference *difference) {
    if (comparison->groups.length_bytes == 0 && !comparison->has_ignored)
        return false;
    return difference->exposed ||
           (difference->one_sided && !find_group(comparison, difference, false));
}

static int by_position(const void *left, const void *right) {
    const struct difference *a = left, *b = right;
    if (a->position != b->position)
        return a->position < b->position ? -1 : 1;
    return a->one_sided != b->one_sided ? b->one_sided - a->one_sided
                                        : (a->call > b->call) - (a->call < b->call);
}

void compare_count(struct comparison *comparison) {
    struct difference *all = (void *)comparison->differences.bytes;
    const size_t count = comparison->differences.length_bytes / sizeof *all;
    if (count > 1)
        qsort(all, count, sizeof *all, by_position);
    for (size_t i = 0; i < count; i++) {
        const bool consequence = is_consequence(comparison, &all[i]);
        struct difference_group *group = find_group(comparison, &all[i], consequence);
        compare_call(comparison, all[i].call)->reported = true;
        if (group)
            group->count++;
        else
            buffer_add(&comparison->groups, &(struct difference_group){all[i], 1, consequence},
                       sizeof *group);
    }
    comparison->differences.length_bytes = 0;
}

/* ---- JSON ---- */

static json_t *clean_string(const char *text) {
    char copy[COMPARE_PATH_BYTES];
    snprintf(copy, sizeof copy, "%s", text);
    return json_string(text_clean_string(copy));
}

static json_t *group_json(const struct difference_group *group) {
    const struct difference *first = &group->first;
    char id[24];
    snprintf(id, sizeof id, "%" PRIu64, first->call);
    return json_pack("{s:I, s:o, s:o, s:{s:s, s:o, s:o}}", "calls", (json_int_t)group->count,
                     "method", clean_string(method_name(first)), "what", clean_string(first->what),
                     "first", "call", id, "before", clean_string(first->before), "after",
                     clean_string(first->after));
}

static int by_name(const void *left, const void *right) {
    return strcmp(((const struct compare_method *)left)->name,
                  ((const struct compare_method *)right)->name);
}

static void add_methods(const struct comparison *comparison, json_t *report) {
    json_t *idle = json_array(), *reads = json_array(), *heavy = json_array();
    struct compare_method *methods =
        ctl_must(calloc(comparison->methods.count + 1, sizeof *methods));
    size_t count = 0;
    for (size_t i = 0; i < comparison->methods.capacity; i++) {
        const struct compare_method *method = comparison->methods.slots[i].pointer;
        if (method && method->declared)
            methods[count++] = *method;
    }
    qsort(methods, count, sizeof *methods, by_name);
    for (const struct compare_method *method = methods; method < methods + count; method++) {
        if (!method->exercised)
            json_array_append_new(method->schema[COMPARE_CANDIDATE]->reads ? reads : idle,
                                  clean_string(method->name));
        if (method->near_limit)
            json_array_append_new(heavy, clean_string(method->name));
    }
    free(methods);
    json_object_set_new(report, "notExercised", idle);
    json_object_set_new(report, "readMethods", reads);
    json_object_set_new(report, "nearWorkLimit", heavy);
}

json_t *compare_report(const struct comparison *comparison) {
    const struct difference_group *groups = (const void *)comparison->groups.bytes;
    json_t *causes = json_array(), *consequences = json_array(), *added = json_array(), *value;
    const char *key;
    uint64_t differing = 0;
    for (size_t i = 0; i < comparison->groups.length_bytes / sizeof *groups; i++) {
        json_array_append_new(groups[i].consequence ? consequences : causes,
                              group_json(&groups[i]));
        differing += groups[i].count;
    }
    json_object_foreach(comparison->added, key, value)
        json_array_append_new(added, clean_string(key));
    json_t *report = ctl_must(
        json_pack("{s:s, s:I, s:I, s:o, s:o, s:o}", "application", comparison->application, "calls",
                  (json_int_t)comparison->call_count, "differing", (json_int_t)differing, "causes",
                  causes, "consequences", consequences, "new", added));
    json_object_set_new(
        report, "olderCalls",
        json_integer((json_int_t)(comparison->unmoved.count - comparison->skipped_count)));
    add_methods(comparison, report);
    return report;
}

/* ---- merging ---- */

static void add_number(json_t *object, const json_t *other, const char *name) {
    const uint64_t sum = ctl_number(object, name) + ctl_number(other, name);
    json_object_set_new(object, name, json_integer((json_int_t)sum));
}

/* `item` is a name or a group. */
static json_t *find_like(const json_t *array, const json_t *item) {
    for (size_t i = 0; i < json_array_size(array); i++) {
        json_t *other = json_array_get(array, i);
        if (json_is_string(item) ? json_equal(item, other)
                                 : !strcmp(ctl_said(item, "method"), ctl_said(other, "method")) &&
                                       !strcmp(ctl_said(item, "what"), ctl_said(other, "what")))
            return other;
    }
    return NULL;
}

static void unite(json_t *array, const json_t *later) {
    for (size_t i = 0; i < json_array_size(later); i++) {
        json_t *item = json_array_get(later, i), *found = find_like(array, item);
        if (!found)
            json_array_append(array, item);
        else if (json_is_object(item))
            add_number(found, item, "calls");
    }
}

static void intersect(json_t *array, const json_t *later) {
    for (size_t i = json_array_size(array); i-- > 0;)
        if (!find_like(later, json_array_get(array, i)))
            json_array_remove(array, i);
}

void compare_merge(json_t *report, const json_t *later) {
    static const char *const UNITED[] = {"causes", "consequences", "new", "nearWorkLimit"};
    add_number(report, later, "calls");
    add_number(report, later, "differing");
    add_number(report, later, "olderCalls");
    for (size_t i = 0; i < sizeof UNITED / sizeof *UNITED; i++)
        unite(json_object_get(report, UNITED[i]), json_object_get(later, UNITED[i]));
    intersect(json_object_get(report, "notExercised"), json_object_get(later, "notExercised"));
    intersect(json_object_get(report, "readMethods"), json_object_get(later, "readMethods"));
}

/* ---- text ---- */

/* "24,420" */
static const char *grouped(uint64_t number, char ret_text[32]) {
    char *at = ret_text + 31;
    *at = '\0';
    for (int digits = 0; digits == 0 || number > 0; digits++, number /= 10) {
        if (digits > 0 && digits % 3 == 0)
            *--at = ',';
        *--at = (char)('0' + number % 10);
    }
    return at;
}

static int widest(const json_t *groups, size_t count, const char *member) {
    size_t width = 0;
    for (size_t i = 0; i < count; i++) {
        const size_t length =
            json_string_length(json_object_get(json_array_get(groups, i), member));
        width = length > width ? length : width;
    }
    return (int)width;
}

static void print_groups(const char *heading, const json_t *groups, size_t most) {
    const size_t count = json_array_size(groups) < most ? json_array_size(groups) : most;
    char number[32];
    if (count > 0)
        printf("%s\n", heading);
    for (size_t i = 0; i < count; i++) {
        const json_t *group = json_array_get(groups, i), *first = json_object_get(group, "first");
        printf("%9s  %-*s  %-*s  first %s: %s -> %s\n", grouped(ctl_number(group, "calls"), number),
               widest(groups, count, "method"), ctl_said(group, "method"),
               widest(groups, count, "what"), ctl_said(group, "what"), ctl_said(first, "call"),
               ctl_said(first, "before"), ctl_said(first, "after"));
    }
    if (count < json_array_size(groups))
        printf("%9s  and %zu more; --json lists all\n", "", json_array_size(groups) - count);
}

static void print_list(const char *heading, const json_t *names) {
    for (size_t i = 0; i < json_array_size(names); i++)
        printf("%s%s%s", i == 0 ? heading : ", ", json_string_value(json_array_get(names, i)),
               i + 1 == json_array_size(names) ? "\n" : "");
}

void compare_print(const json_t *report) {
    char calls[32], differing[32];
    printf("%s call%s replayed, %s differ\n", grouped(ctl_number(report, "calls"), calls),
           ctl_number(report, "calls") == 1 ? "" : "s",
           grouped(ctl_number(report, "differing"), differing));
    print_groups("causes:", json_object_get(report, "causes"), SIZE_MAX);
    print_groups("consequences, which depend on something that already differed:",
                 json_object_get(report, "consequences"), PRINTED_CONSEQUENCES_MAX);
    if (ctl_number(report, "olderCalls") > 0)
        printf("calls from before the window that kept their version, and were not compared: %s\n",
               grouped(ctl_number(report, "olderCalls"), calls));
    print_list("new, and not compared: ", json_object_get(report, "new"));
    print_list("over 80% of the work limit: ", json_object_get(report, "nearWorkLimit"));
    print_list("not exercised: ", json_object_get(report, "notExercised"));
    print_list("not tested, because reads are not recorded: ",
               json_object_get(report, "readMethods"));
}
