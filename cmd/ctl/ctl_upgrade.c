/* upgrade: the cluster goes on by the rules of the newest program that all its nodes run, level by
 * level. A node shuts older programs out in the arbiter, then the leader orders the step. */
#include <inttypes.h>
#include <stdlib.h>

#include "common/text.h"
#include "ctl/ctl.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_deploy.h"
#include "proto/levels.h"

struct levels {
    uint64_t level, newest; /* of the cluster; that some program knows. 0: nobody said */
    int place;              /* of the node that runs that program */
    char missing[512];      /* why the next level cannot be; "": it can */
    bool jump_waits;        /* logical time waits for `clock confirm` */
};

static struct levels levels_of(json_t *statuses[CTL_NODES_MAX]) {
    struct levels found = {0};
    for (int i = 0; i < CTL_NODES_MAX; i++) {
        uint64_t level = ctl_number(statuses[i], "level");
        uint64_t newest = ctl_number(statuses[i], "newestLevel");
        if (level > found.level)
            found.level = level;
        found.jump_waits |=
            json_is_true(json_object_get(json_object_get(statuses[i], "clock"), "jumpWaits"));
        if (newest <= found.newest)
            continue;
        const char *why = json_string_value(json_object_get(statuses[i], "notUpgradable"));
        found.newest = newest;
        found.place = i;
        snprintf(found.missing, sizeof found.missing, "%s", why ? why : "");
        text_clean_string(found.missing);
    }
    return found;
}

static struct levels levels_now(const struct ctl_options *options) {
    json_t *statuses[CTL_NODES_MAX];
    (void)ctl_statuses(options, statuses);
    struct levels levels = levels_of(statuses);
    ctl_statuses_free(statuses);
    return levels;
}

void ctl_level_print(json_t *statuses[CTL_NODES_MAX]) {
    struct levels levels = levels_of(statuses);
    if (!levels.level)
        return;
    printf("level %" PRIu64, levels.level);
    if (levels.newest > levels.level && levels.missing[0])
        printf("; not yet %" PRIu64 ": %s", levels.level + 1, levels.missing);
    else if (levels.newest > levels.level)
        printf("; all nodes support level %" PRIu64 ": maroonctl upgrade", levels.level + 1);
    printf("\n");
}

static enum ctl_admin_state check_step(void *context, struct ctl_admin_attempt *attempt) {
    const struct levels *before = context;
    json_t *status = ctl_http_json(attempt->address, "/v1/status");
    const uint64_t own = ctl_number(status, "level");
    json_decref(status);

    /* The node derives the next step from its own level, so the others count only if it is down. */
    const uint64_t level = own ? own : levels_now(attempt->options).level;
    if (level <= before->level)
        return attempt->is_accepted ? CTL_ADMIN_WAIT : CTL_ADMIN_SEND;

    printf("the cluster is now at level %" PRIu64 "\n", level);
    return CTL_ADMIN_DONE;
}

/* One level further. */
static bool step(const struct ctl_options *options, struct levels *before) {
    const struct ctl_admin_command command = {
        .path = "/v1/upgrade",
        .node = options->nodes[before->place],
        .check = check_step,
        .context = before,
        .advice = "check that there is a leader and that etcd responds, and look for level_fence "
                  "in the nodes' logs"};
    return ctl_admin_run(options, &command);
}

static void print_features(uint64_t level) {
#define LEVEL_FEATURE(name, since, description) \
    if (level == level_of(FEATURE_##name))      \
        printf("  + %s\n", description);
#include "proto/levels.def"
#undef LEVEL_FEATURE
}

/* Each reader is registered with all nodes, and is named once. */
static void print_old_readers(const struct ctl_options *options, uint64_t level) {
    json_t *statuses[CTL_NODES_MAX], *named = json_object(), *reader;
    size_t index;
    (void)ctl_statuses(options, statuses);
    for (int i = 0; i < CTL_NODES_MAX; i++)
        json_array_foreach(json_object_get(statuses[i], "readers"), index, reader) {
            uint64_t newest = ctl_number(reader, "newestLevel");
            if (newest >= level || !json_is_true(json_object_get(reader, "connected")) ||
                json_object_get(named, ctl_text(reader, "id")))
                continue;
            (void)json_object_set_new(named, ctl_text(reader, "id"), json_true());
            printf("the reader %s supports levels up to %" PRIu64 ": at level %" PRIu64
                   " it stops serving data until it is upgraded\n",
                   ctl_text(reader, "name"), newest, level);
        }
    json_decref(named);
    ctl_statuses_free(statuses);
}

int ctl_upgrade(const struct ctl_options *options) {
    struct levels levels = levels_now(options);
    if (!levels.newest) {
        fprintf(stderr, "maroonctl: no node reports its level; see `maroonctl status`\n");
        return 1;
    }
    if (levels.newest <= levels.level)
        printf("the cluster is at level %" PRIu64 ", the newest that these nodes support\n",
               levels.level);
    for (; levels.newest > levels.level; levels = levels_now(options)) {
        if (levels.missing[0]) {
            fprintf(stderr, "maroonctl: the cluster stays at level %" PRIu64 ": %s\n", levels.level,
                    levels.missing);
            return 1;
        }
        printf(
            "all nodes support level %" PRIu64
            ". After the upgrade, releases without this level cannot start: there is no way back\n",
            levels.level + 1);
        print_features(levels.level + 1);
        print_old_readers(options, levels.newest);
        if (options->check) {
            printf("the changelog lists the steps to take before and after the upgrade\n");
            return 0;
        }
        if (!step(options, &levels))
            return 1;
    }
    if (levels.jump_waits)
        printf("a jump of logical time waits for confirmation: if the clocks are right, run "
               "`maroonctl clock confirm`\n");
    if (!levels.level)
        fprintf(stderr, "maroonctl: no node reports the cluster's level; run the command again\n");
    return !levels.level;
}
