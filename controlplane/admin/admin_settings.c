/* Settings of the cluster: what rules, and what this node was started with. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "controlplane/admin/admin.h"
#include "controlplane/admin/admin_usage.h"
#include "controlplane/arbiter/budget.h"
#include "controlplane/arbiter/initial_settings.h"

static struct wire_setting_fact fact_of(const struct mailbox_status *status, uint32_t place) {
    return (struct wire_setting_fact){.value = atomic_load(&status->settings[place].value),
                                      .least = atomic_load(&status->settings[place].least),
                                      .busy_s = atomic_load(&status->settings[place].busy_s),
                                      .fixed = atomic_load(&status->settings[place].fixed)};
}

static uint32_t place_of(const char *name) {
    const struct wire_setting_spec *spec;
    uint32_t place = 0;
    while ((spec = wire_setting_at(place)) != NULL && strcmp(spec->name, name) != 0)
        place++;
    return place;
}

/* A value that can be changed is the state's, once there is one; the others are those of genesis. */
static json_t *setting_json(const struct admin_setup *setup, const char *name, uint64_t founding,
                            uint64_t configured) {
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    json_t *one = json_object();
    uint32_t place = place_of(name);
    uint64_t value = founding, initial = 0;
    if (place < WIRE_SETTINGS_COUNT && atomic_load(&status->settings[place].value)) {
        value = atomic_load(&status->settings[place].value);
        if (wire_setting_is_room(wire_setting_at(place)->setting))
            admin_number(one, "inUse", atomic_load(&status->usage[place].used));
    }
    if (place < WIRE_SETTINGS_COUNT) {
        initial = arbiter_genesis(setup->arbiter)->initial_settings[place];
        if (setup->config->is_default[place])
            configured = value; /* the node leaves it to the cluster */
    }
    (void)json_object_set_new(one, "name", json_string(name));
    admin_number(one, "value", value);
    bool pending = initial && !atomic_load(&status->settings[place].was_set);
    bool original = value == (initial && !pending ? initial : founding);
    (void)json_object_set_new(one, "source", json_string(original ? "founding" : "set"));
    admin_number(one, "configured", configured);
    return one;
}

/* It has no configuration key, and its default depends on the level. */
static json_t *max_work_json(const struct admin_setup *setup) {
    const struct wire_setting_fact fact =
        fact_of(mailbox_status(setup->mailbox), place_of("max-work"));
    const uint64_t initial = fact.fixed ? WIRE_MAX_WORK_LEAST : WIRE_MAX_WORK_DEFAULT;
    return setting_json(setup, "max-work", initial, fact.value != 0 ? fact.value : initial);
}

uint32_t admin_partitions(const struct admin_setup *setup) {
    const uint32_t least = arbiter_genesis_partition(arbiter_genesis(setup->arbiter)) + 1;
    const uint64_t count = fact_of(mailbox_status(setup->mailbox), place_of("partitions")).value;
    return count > least ? (uint32_t)count : least;
}

static void add_partitions(const struct admin_setup *setup, json_t *list) {
    const uint32_t partition = arbiter_genesis_partition(arbiter_genesis(setup->arbiter));
    (void)json_array_append_new(
        list, setting_json(setup, "partition", partition, setup->config->partition));
    (void)json_array_append_new(
        list, setting_json(setup, "partitions", partition + 1, admin_partitions(setup)));
}

char *admin_settings_json(const struct admin_setup *setup) {
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    const struct control_limits *founding = &arbiter_genesis(setup->arbiter)->limits;
    const struct control_limits *configured = &setup->config->limits;
    json_t *root = json_object(), *list = json_array();
    (void)json_object_set_new(root, "node", json_integer(setup->config->node_index));
#define CONTROL_LIMIT(field, name, key) \
    (void)json_array_append_new(list, setting_json(setup, key, founding->field, configured->field));
#include "controlplane/control_limits.def"
#undef CONTROL_LIMIT
    (void)json_array_append_new(list,
                                setting_json(setup, "dump-keep", 0, setup->config->dump_keep));
    (void)json_array_append_new(list, max_work_json(setup));
    add_partitions(setup, list);
    (void)json_object_set_new(root, "settings", list);
    (void)json_object_set_new(root, "usage", admin_usage_json(setup));
    (void)json_object_set_new(root, "level", json_integer(facts.level));
    admin_number(root, "smallestNodeBytes",
                 budget_smallest_node_bytes(arbiter_members(setup->arbiter)));
    struct budget_limits limits;
    if (level_has(facts.level, FEATURE_KEY_FILES) &&
        budget_auto(arbiter_members(setup->arbiter), 0, 0, &limits)) {
        json_t *automatic = json_object();
        admin_number(automatic, "state-bytes", limits.state_bytes);
        admin_number(automatic, "idempotency-bytes", limits.key_bytes);
        admin_number(automatic, "idempotency-keys", limits.key_count);
        (void)json_object_set_new(root, "auto", automatic);
    }
    char *text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return text;
}

static bool is_limit(const char *name) {
    static const char *const names[] = {
#define CONTROL_LIMIT(field, name, key) key,
#include "controlplane/control_limits.def"
#undef CONTROL_LIMIT
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (strcmp(names[i], name) == 0)
            return true;
    return false;
}

bool admin_setting_refused(const struct admin_setup *setup, const char *name, uint64_t value,
                           char ret_why[CONTROL_WHY_BYTES], bool *ret_soon) {
    const struct control_config *config = setup->config;
    uint32_t place = place_of(name);
    if (ret_soon)
        *ret_soon = false;
    if (place == WIRE_SETTINGS_COUNT) {
        snprintf(ret_why, CONTROL_WHY_BYTES, "%.64s %s", name,
                 is_limit(name) ? "cannot be changed: a cluster keeps the value it was made with"
                                : "is no setting of a cluster; maroonctl settings lists them");
        return true;
    }
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    if (initial_settings_next(arbiter_genesis(setup->arbiter), status) && ret_soon) {
        snprintf(ret_why, CONTROL_WHY_BYTES,
                 "the new cluster is still applying its initial settings: retry");
        *ret_soon = true;
        return true;
    }
    struct wire_setting_fact fact = fact_of(status, place);
    const struct wire_setting_spec *spec = wire_setting_at(place);
    fact.most = wire_setting_most(spec->setting, status->level);
    if (wire_setting_refused(spec, &fact, value, ret_why) ||
        (value > fact.value && spec->setting == WIRE_SETTING_idempotency_bytes &&
         admin_usage_disk_refuses(setup, value, ret_why)) ||
        (value > fact.value && config->setting_fits &&
         !config->setting_fits(config->setting_context, spec->setting, value, ret_why)))
        return true;
    if (!ret_soon || spec->setting != WIRE_SETTING_results_kept)
        return false;

    *ret_soon = admin_gateways_exceed(setup, value, ret_why);
    return *ret_soon;
}
