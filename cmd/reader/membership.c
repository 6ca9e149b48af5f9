#include "reader/membership.h"

#include <stdlib.h>
#include <string.h>

#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/arbiter/json_file.h"
#include "controlplane/dump/dump_object.h"
#include "maroon/error.h"

#define MEMBERS_FILE "members.json"
#define FILE_MAX_BYTES 16384
#define ADDRESS_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._:[]"

/* The address becomes part of a URL. */
static bool is_address(const char *text) {
    return text && strlen(text) < CONTROL_ADDRESS_MAX && strchr(text, ':') &&
           !text[strspn(text, ADDRESS_CHARACTERS)];
}

static bool parse_member(const json_t *json, struct membership *membership) {
    const json_t *number = json_object_get(json, "index");
    const char *role = json_string_value(json_object_get(json, "role"));
    const char *admin = json_string_value(json_object_get(json, "admin"));
    json_int_t index = json_integer_value(number);
    if (!json_is_integer(number) || index < 0 || index >= WIRE_NODES_MAX || !role)
        return false;
    membership->members |= (uint8_t)(1U << index);
    if (strcmp(role, "non-voter") != 0)
        membership->voters |= (uint8_t)(1U << index);
    strncpy(membership->admin[index], is_address(admin) ? admin : "", CONTROL_ADDRESS_MAX - 1);
    return true;
}

bool membership_parse(const json_t *json, uint64_t cluster_id, struct membership *ret_membership) {
    const json_t *members = json_object_get(json, "members");
    struct membership membership = {.cluster_id = cluster_id};
    for (size_t i = 0; i < json_array_size(members); i++)
        if (!parse_member(json_array_get(members, i), &membership))
            return false;
    if (!membership.members ||
        arbiter_json_u64(json, "committedGeneration", UINT64_MAX, &membership.generation))
        return false;
    *ret_membership = membership;
    return true;
}

struct wire_lineage membership_parse_lineage(const json_t *json) {
    struct wire_lineage lineage = {0};
    bool valid = !arbiter_json_u64(json, "origin", UINT64_MAX, &lineage.origin) &&
                 !arbiter_json_u64(json, "founding", UINT64_MAX, &lineage.founding);
    return valid ? lineage : (struct wire_lineage){0};
}

struct wire_hash membership_parse_genesis(const json_t *json) {
    const char *text = json_string_value(json_object_get(json, "genesisHash"));
    struct wire_hash hash;
    return text && dump_name_of_text(text, &hash) ? hash : (struct wire_hash){{0}};
}

bool membership_equal(const struct membership *a, const struct membership *b) {
    return a->cluster_id == b->cluster_id && a->lineage.origin == b->lineage.origin &&
           !memcmp(&a->genesis_hash, &b->genesis_hash, sizeof a->genesis_hash) &&
           a->generation == b->generation && a->members == b->members && a->voters == b->voters &&
           !memcmp(a->admin, b->admin, sizeof a->admin);
}

bool membership_load(const struct config *config, struct membership *ret_membership) {
    char *text;
    if (json_file_read(config->data_dir, MEMBERS_FILE, FILE_MAX_BYTES, &text))
        return false;
    json_t *json = json_loads(text, 0, NULL);
    const char *configured = json_string_value(json_object_get(json, "configured"));
    uint64_t cluster_id;
    bool loaded = configured && !strcmp(configured, config->admin) &&
                  !arbiter_json_u64(json, "clusterId", UINT64_MAX, &cluster_id) &&
                  membership_parse(json, cluster_id, ret_membership);
    if (loaded) {
        ret_membership->lineage = membership_parse_lineage(json);
        ret_membership->genesis_hash = membership_parse_genesis(json);
    }
    json_decref(json);
    free(text);
    return loaded;
}

int membership_save(const struct config *config, const struct membership *membership) {
    json_t *members = json_array();
    int failed = 0;
    for (int i = 0; i < WIRE_NODES_MAX; i++) {
        const char *role = membership->voters >> i & 1 ? "voter" : "non-voter";
        if (membership->members >> i & 1)
            failed |=
                json_array_append_new(members, json_pack("{si ss ss}", "index", i, "role", role,
                                                         "admin", membership->admin[i]));
    }
    char genesis[65];
    dump_name_text(&membership->genesis_hash, genesis);
    json_t *json =
        json_pack("{ss ss so so so so so}", "configured", config->admin, "genesisHash", genesis,
                  "clusterId", arbiter_json_number(membership->cluster_id), "origin",
                  arbiter_json_number(membership->lineage.origin), "founding",
                  arbiter_json_number(membership->lineage.founding), "committedGeneration",
                  arbiter_json_number(membership->generation), "members", members);
    char *text = failed ? NULL : json_dumps(json, JSON_INDENT(1));
    int error = text ? json_file_write(config->data_dir, MEMBERS_FILE, text) : MRN_ERR_NO_MEMORY;
    free(text);
    json_decref(json);
    return error;
}
