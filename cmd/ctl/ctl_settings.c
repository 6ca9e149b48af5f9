/* settings: what rules the cluster, and which node was started with another value. set: another
 * value for all nodes. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/decimal.h"
#include "common/text.h"
#include "controlplane/arbiter/budget.h"
#include "ctl/ctl.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_task.h"

/* /v1/settings of a node; NULL, and why on stderr. */
static json_t *settings_of(const char *node) {
    char *body = NULL;
    json_t *answer = NULL;
    long status = ctl_http(node, "GET", "/v1/settings", &body);
    if (status == 200)
        answer = json_loads(body ? body : "", JSON_REJECT_DUPLICATES, NULL);
    if (!answer)
        (void)fprintf(stderr, "maroonctl: %s: %s\n", node, ctl_message(body));
    free(body);
    return answer;
}

static void others_print(const json_t *answer) {
    size_t place;
    const json_t *setting;
    json_array_foreach(json_object_get(answer, "settings"), place, setting) {
        const char *value = ctl_text(setting, "value"), *ours = ctl_text(setting, "configured");
        if (strcmp(value, ours) != 0)
            printf("node %s was started with %s = %s; the cluster's value applies\n",
                   ctl_text(answer, "node"), ctl_text(setting, "name"), ours);
    }
}

static void table_print(const json_t *answer) {
    struct ctl_table table = {0};
    size_t place;
    const json_t *setting;
    ctl_table_row(&table, 4, "SETTING", "VALUE", "IN USE", "FROM");
    json_array_foreach(json_object_get(answer, "settings"), place, setting) {
        const char *in_use = ctl_text(setting, "inUse");
        bool set = strcmp(ctl_text(setting, "source"), "set") == 0;
        ctl_table_row(&table, 4, ctl_text(setting, "name"), ctl_text(setting, "value"),
                      *in_use ? in_use : "-", set ? "maroonctl set" : "cluster creation");
    }
    ctl_table_print(&table, stdout);
}

static void kinds_print(const json_t *answer) {
    const json_t *kinds = json_object_get(json_object_get(answer, "usage"), "stateBytes");
    struct ctl_table table = {0};
    if (!kinds)
        return;
    ctl_table_row(&table, 2, "IN THE STATE", "BYTES");
#define STATE_KIND(label, description) \
    ctl_table_row(&table, 2, description, ctl_text(kinds, #label));
#include "common/state_kinds.def"
    printf("\n");
    ctl_table_print(&table, stdout);
    printf("\n");
}

void ctl_usage_print(const json_t *answer) {
    const json_t *limits = json_object_get(json_object_get(answer, "usage"), "limits"), *limit;
    char span[CTL_SPAN_BYTES];
    size_t place;
    json_array_foreach(limits, place, limit) {
        uint64_t max = ctl_number(limit, "max"), full_in_s = ctl_number(limit, "fullInS");
        printf("%s%s %" PRIu64 "%%", place ? ", " : "usage: ", ctl_text(limit, "name"),
               max ? ctl_number(limit, "used") * 100 / max : 0);
        if (full_in_s)
            printf(" (full in %s)", ctl_task_span(full_in_s * 1000000, span));
    }
    if (json_array_size(limits))
        printf("\n");
}

int ctl_settings(const struct ctl_options *options) {
    const char *leader =
        options->node_count > 1 && !options->json ? ctl_discovery_leader_address(options) : NULL;
    json_t *answers = json_array();
    const json_t *shown = NULL; /* the leader's if possible, because another node may lag */
    for (int i = 0; i < options->node_count; i++) {
        json_t *answer = settings_of(options->nodes[i]);
        if (answer && (!shown || (leader && !strcmp(leader, options->nodes[i]))))
            shown = answer;
        if (answer)
            (void)json_array_append_new(answers, answer);
    }
    size_t count = json_array_size(answers), place;
    const json_t *answer;
    if (options->json) {
        (void)json_dumpf(answers, stdout, JSON_INDENT(2));
        printf("\n");
    } else if (count) {
        table_print(shown);
        kinds_print(shown);
        ctl_usage_print(shown);
        json_array_foreach(answers, place, answer) others_print(answer);
    }
    json_decref(answers);
    return count == (size_t)options->node_count ? 0 : 1;
}

/* Whether each node says that the cluster can have it; else why not, on stderr. */
static bool all_can(const struct ctl_options *options, const char *name, uint64_t value) {
    char path[128];
    long status = 200;
    snprintf(path, sizeof path, "/v1/settings?name=%s&value=%" PRIu64, name, value);
    for (int i = 0; i < options->node_count && status == 200; i++) {
        char *body = NULL;
        status = ctl_http(options->nodes[i], "GET", path, &body);
        if (status != 200)
            (void)fprintf(stderr, "maroonctl: %s: %s\n", options->nodes[i], ctl_message(body));
        free(body);
    }
    return status == 200;
}

static const json_t *find_setting(const json_t *answer, const char *name) {
    size_t place;
    const json_t *setting;
    json_array_foreach(json_object_get(answer, "settings"), place, setting) {
        if (strcmp(ctl_text(setting, "name"), name) == 0)
            return setting;
    }
    return NULL;
}

uint64_t ctl_setting(const struct ctl_options *options, const char *name) {
    uint64_t value = 0;
    for (int i = 0; i < options->node_count && value == 0; i++) {
        json_t *answer = ctl_http_json(options->nodes[i], "/v1/settings");
        value = ctl_number(find_setting(answer, name), "value");
        json_decref(answer);
    }
    return value;
}

struct change {
    const char *name;
    uint64_t value;
    bool is_applied; /* by the leader */
};

/* Returns `if_silent` if the node does not respond, or is cut off from the leader. */
static bool has_value(const char *node, const json_t *leader_status, const struct change *change,
                      bool if_silent) {
    json_t *answer = ctl_http_json(node, "/v1/settings");
    const json_t *setting = find_setting(answer, change->name);
    const bool is_silent = !answer || ctl_discovery_is_cut_off(leader_status, answer);
    const bool has =
        is_silent ? if_silent : setting && ctl_number(setting, "value") == change->value;
    json_decref(answer);
    return has;
}

/* The request has no nonce, and a second one could undo another operator's change. So once it has been
 * accepted, only a new leader that lacks the value gets it again. */
static enum ctl_admin_state check_change(void *context, struct ctl_admin_attempt *attempt) {
    struct change *change = context;
    if (attempt->may_have_arrived && !change->is_applied)
        change->is_applied = has_value(attempt->address, NULL, change, false);
    if (!change->is_applied)
        return attempt->is_accepted ? CTL_ADMIN_WAIT : CTL_ADMIN_SEND;

    for (int i = 0; i < attempt->options->node_count; i++)
        if (!has_value(attempt->options->nodes[i], attempt->status, change, true))
            return CTL_ADMIN_WAIT;
    return CTL_ADMIN_DONE;
}

static int change(const struct ctl_options *options, const char *name, uint64_t value) {
    char path[128];
    snprintf(path, sizeof path, "/v1/set?name=%s&value=%" PRIu64, name, value);
    const struct ctl_admin_command command = {
        .path = path,
        .check = check_change,
        .context = &(struct change){.name = name, .value = value},
        .advice = "a node still has another value; see `maroonctl settings`"};
    if (!ctl_admin_run(options, &command))
        return 1;

    printf("%s is %" PRIu64 " now\n", name, value);
    return 0;
}

/* Checks the budget against the cluster, and replaces 0 by the budget for its smallest node. */
static bool resolve_budget(const struct ctl_options *options, uint64_t *budget_bytes) {
    json_t *answer = settings_of(options->nodes[0]);
    if (!answer)
        return false;
    uint64_t node_bytes = ctl_number(answer, "smallestNodeBytes");
    uint32_t level = (uint32_t)ctl_number(answer, "level");
    json_decref(answer);
    const uint64_t half_bytes = *budget_bytes / 2;
    const uint64_t needed_bytes = budget_memory_needed(
        level, (struct budget_limits){half_bytes, half_bytes, WIRE_KEYS_UNCAPPED});
    if (!*budget_bytes && !node_bytes)
        (void)fprintf(
            stderr, "maroonctl: the nodes do not know their memory: give a size instead of auto\n");
    else if (*budget_bytes && node_bytes && needed_bytes > node_bytes)
        (void)fprintf(stderr,
                      "maroonctl: this budget needs %" PRIu64
                      " MiB on each node, but the smallest node has %" PRIu64 " MiB\n",
                      needed_bytes >> 20, node_bytes >> 20);
    else {
        *budget_bytes = *budget_bytes ? *budget_bytes : budget_of_memory(node_bytes);
        return true;
    }
    return false;
}

/* The cap on keys comes first, because it bounds the memory that idempotency-bytes takes. Returns -1 if
 * the cluster keeps its keys in memory. */
static int set_auto(const struct ctl_options *options) {
    static const char *const names[] = {"idempotency-keys", "idempotency-bytes", "state-bytes"};
    json_t *answer = ctl_http_json(options->nodes[0], "/v1/settings");
    const json_t *limits = json_object_get(answer, "auto");
    int status = limits ? 0 : -1;
    for (size_t i = 0; status == 0 && i < sizeof names / sizeof *names; i++) {
        const uint64_t value = ctl_number(limits, names[i]);
        status = !all_can(options, names[i], value) || change(options, names[i], value);
    }
    json_decref(answer);
    return status;
}

/* Changes nothing unless the cluster can have all three values. */
static int set_budget(const struct ctl_options *options, uint64_t budget_bytes) {
    if (!resolve_budget(options, &budget_bytes))
        return 1;
    const struct {
        const char *name;
        uint64_t value;
    } parts[] = {{"state-bytes", budget_part_bytes(budget_bytes, 0)},
                 {"idempotency-bytes", budget_part_bytes(budget_bytes, 0)},
                 {"idempotency-keys", WIRE_KEYS_UNCAPPED}};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        if (!all_can(options, parts[i].name, parts[i].value))
            return 1;
    if (2 * parts[0].value > budget_bytes)
        (void)fprintf(stderr,
                      "maroonctl: memory-budget is raised to its minimum of %" PRIu64 " MiB\n",
                      2 * parts[0].value >> 20);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        if (change(options, parts[i].name, parts[i].value))
            return 1;
    return 0;
}

/* A setting's value is written like that of its configuration key, but two have none. */
static bool read_value(const char *name, const char *word, uint64_t *ret_value,
                       char ret_error[CONFIG_ERROR_BYTES]) {
    if (strcmp(name, "idempotency-keys") == 0 && decimal_read(word, ret_value) &&
        *ret_value > WIRE_KEYS_UNCAPPED) /* the configuration key allows less */
        return true;
    if (strcmp(name, "max-work") != 0 && strcmp(name, "partitions") != 0)
        return config_number_read(name, word, ret_value, ret_error) == 0;
    snprintf(ret_error, CONFIG_ERROR_BYTES, "%s must be a plain number, without a suffix", name);
    return decimal_read(word, ret_value);
}

/* A node that is down must not prevent a change: it gets the value from the log. If all are down, the
 * list stays, so that the error names them. */
static struct ctl_options responding(const struct ctl_options *listed) {
    struct ctl_options options = *listed;
    options.node_count = 0;
    for (int i = 0; i < listed->node_count; i++) {
        char *body = NULL;
        if (ctl_http(listed->nodes[i], "GET", "/v1/settings", &body) != 0)
            options.nodes[options.node_count++] = listed->nodes[i];
        free(body);
    }
    return options.node_count > 0 ? options : *listed;
}

int ctl_set(const struct ctl_options *listed) {
    char text[CONFIG_ERROR_BYTES];
    const char *name = listed->words[1];
    bool is_budget = strcmp(name, "memory-budget") == 0;
    uint64_t value = 0;
    if (!(is_budget && strcmp(listed->words[2], "auto") == 0) &&
        !read_value(name, listed->words[2], &value, text)) {
        (void)fprintf(stderr, "maroonctl: %s\n", text);
        return 2;
    }

    const struct ctl_options options = responding(listed);
    if (is_budget) {
        const int status = value == 0 ? set_auto(&options) : -1;
        return status >= 0 ? status : set_budget(&options, value);
    }
    if (!all_can(&options, name, value) || change(&options, name, value))
        return 1;
    if (strcmp(name, "idempotency-span-s") == 0)
        (void)fprintf(stderr, "maroonctl: the span also applies to stored keys, so after you "
                              "shorten it, a retry of an older request runs again\n");
    return 0;
}
