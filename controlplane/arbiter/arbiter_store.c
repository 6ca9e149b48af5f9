#include "controlplane/arbiter/arbiter_store.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"
#include "common/mirrored_file.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/arbiter/json_file.h"
#include "dataplane/journal/journal.h"
#include "maroon/application.h"
#include "maroon/error.h"

#define OWNER_FILE "owner.json"
#define OWNER_FORMAT "maroon owner 1"
#define NUMBER_BYTES 128

/* ---- the store's number ---- */

/* Releases up to 0.3.0 write and read only the first line. */
static void format_number(uint64_t incarnation, uint64_t token, char ret_text[NUMBER_BYTES]) {
    snprintf(ret_text, NUMBER_BYTES,
             "incarnation %" PRIu64 " token %" PRIu64 "\ncheck %" PRIu64 "\n", incarnation, token,
             incarnation ^ token);
}

static bool parse_number(const char *text, uint64_t *ret_incarnation, uint64_t *ret_token) {
    return sscanf(text, "incarnation %" SCNu64 " token %" SCNu64, ret_incarnation, ret_token) ==
               2 &&
           *ret_incarnation && *ret_token;
}

static bool number_is_intact(const char *text) {
    char expected[NUMBER_BYTES];
    uint64_t incarnation, token;
    if (!parse_number(text, &incarnation, &token))
        return false;
    format_number(incarnation, token, expected);
    const size_t length = strlen(text);
    return text[length - 1] == '\n' && !strncmp(text, expected, length);
}

int arbiter_store_load(const char *data_dir, uint64_t *ret_incarnation, uint64_t *ret_store_token) {
    char *text;
    int error = mirrored_file_read(data_dir, "incarnation", 4096, number_is_intact, &text);
    if (error)
        return error;
    (void)parse_number(text, ret_incarnation, ret_store_token);
    free(text);
    return 0;
}

int arbiter_store_save(const char *data_dir, uint64_t incarnation, uint64_t store_token) {
    char text[NUMBER_BYTES];
    format_number(incarnation, store_token, text);
    return mirrored_file_write(data_dir, "incarnation", text);
}

/* ---- owner.json ---- */

static int text_of(const json_t *root, const char *name, char *ret_text, size_t room) {
    const char *text = json_string_value(json_object_get(root, name));
    if (!text || strlen(text) >= room)
        return MRN_ERR_CORRUPT;
    snprintf(ret_text, room, "%s", text);
    return 0;
}

static int owner_load(const char *data_dir, struct arbiter_owner *ret_owner) {
    char *text;
    uint64_t node = 0;
    int error = json_file_read(data_dir, OWNER_FILE, 4096, &text);
    if (error)
        return error;
    json_t *root = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    const char *format = json_string_value(json_object_get(root, "format"));
    struct arbiter_owner owner = {.single = json_is_true(json_object_get(root, "single"))};
    if (!format || strcmp(format, OWNER_FORMAT) != 0 ||
        text_of(root, "cluster", owner.cluster, sizeof owner.cluster) ||
        text_of(root, "address", owner.address, sizeof owner.address) ||
        arbiter_json_u64(root, "node", WIRE_NODES_MAX - 1, &node) ||
        arbiter_json_u64(root, "incarnation", UINT64_MAX, &owner.incarnation) ||
        arbiter_json_u64(root, "storeToken", UINT64_MAX, &owner.token) ||
        arbiter_json_u64(root, "journal", UINT64_MAX, &owner.journal))
        error = MRN_ERR_CORRUPT;
    owner.node = (uint8_t)node;
    if (text_of(root, "applications", owner.applications, sizeof owner.applications))
        owner.applications[0] = '\0'; /* older builds do not name them */
    json_decref(root);
    free(text);
    if (!error)
        *ret_owner = owner;
    return error;
}

static int owner_save(const char *data_dir, const struct arbiter_owner *owner) {
    json_t *root = json_pack(
        "{s:s, s:s, s:i, s:s, s:b, s:o, s:o, s:o, s:s}", "format", OWNER_FORMAT, "cluster",
        owner->cluster, "node", (int)owner->node, "address", owner->address, "single",
        (int)owner->single, "incarnation", arbiter_json_number(owner->incarnation), "storeToken",
        arbiter_json_number(owner->token), "journal", arbiter_json_number(owner->journal),
        "applications", owner->applications);
    char *text = root ? json_dumps(root, JSON_INDENT(1)) : NULL;
    int error = text ? json_file_write(data_dir, OWNER_FILE, text) : MRN_ERR_NO_MEMORY;
    free(text);
    json_decref(root);
    if (error)
        mrn_log_error("store_not_signed", "file=%s/%s error=%s", mrn_log_quote(data_dir),
                      OWNER_FILE, mrn_error_name(error));
    return error;
}

/* Names and versions: what a replay of the journal needs to come to the same state. */
static void applications_text(const struct control_config *config, char *ret_text, size_t room) {
    size_t used = 0;
    ret_text[0] = '\0';
    for (uint32_t i = 0; i < config->application_count && used < room; i++)
        used += (size_t)snprintf(ret_text + used, room - used, "%s%s:%" PRIu32, i ? "," : "",
                                 config->applications[i]->name, config->applications[i]->version);
}

static struct arbiter_owner owner_of(const struct control_config *config) {
    struct arbiter_owner owner = {
        .node = config->node_index,
        .single = config->arbiter == CONTROL_ARBITER_EMBEDDED,
    };
    snprintf(owner.cluster, sizeof owner.cluster, "%s", config->cluster);
    snprintf(owner.address, sizeof owner.address, "%s", config->address);
    applications_text(config, owner.applications, sizeof owner.applications);
    return owner;
}

int arbiter_store_draw(const struct control_config *config, uint64_t incarnation, uint64_t token) {
    struct arbiter_owner owner = owner_of(config);
    owner.incarnation = incarnation;
    owner.token = token;
    int error = owner_save(config->data_dir, &owner);
    return error ? error : arbiter_store_save(config->data_dir, incarnation, token);
}

/* ---- what is there ---- */

static bool owner_names_journal(const char *data_dir, const struct arbiter_store *store) {
    struct arbiter_owner owner;
    return store->journal && !owner_load(data_dir, &owner) && owner.journal == store->journal;
}

/* A damaged file counts as missing if owner.json has its copy. */
static int look_at_number(const char *data_dir, struct arbiter_store *store) {
    int error = arbiter_store_load(data_dir, &store->incarnation, &store->token);
    if (error && owner_names_journal(data_dir, store))
        return 0;
    if (error && error != MRN_ERR_NOT_FOUND) {
        mrn_log_error("incarnation_unreadable",
                      "file=%s/incarnation error=%s do=\"restore this file from a copy of the "
                      "directory; the journal cannot be used without it\"",
                      mrn_log_quote(data_dir), mrn_error_name(error));
        return error;
    }
    return 0;
}

static int look_at_journal(const char *data_dir, struct arbiter_store *store) {
    char path[MAILBOX_PATH_MAX + 16], text[JOURNAL_TEXT_BYTES];
    struct journal_identity identity;
    snprintf(path, sizeof path, "%s/journal", data_dir);
    int error = journal_identify(path, &identity, text);
    store->has_journal = error != MRN_ERR_NOT_FOUND;
    if (!error) {
        store->journal = identity.incarnation;
        memcpy(&store->journal_cluster, identity.cluster_id, sizeof store->journal_cluster);
    }
    if (error == MRN_ERR_IO || error == MRN_ERR_DENIED) {
        mrn_log_error("journal_unreadable", "why=%s", mrn_log_quote(text));
        return error;
    }
    return 0;
}

/* ---- may this node use it? ---- */

static int refuse_value(const struct control_config *config, const char *key, const char *ours,
                        const char *theirs, const char *what_to_do) {
    mrn_log_error("configuration_mismatch", "what=%s ours=%s store=%s dir=%s do=\"%s\"", key, ours,
                  theirs, mrn_log_quote(config->data_dir), what_to_do);
    return MRN_ERR_MISMATCH;
}

static int check_owner(const struct control_config *config, const struct arbiter_owner *owner) {
    if (strcmp(owner->cluster, config->cluster) != 0)
        return refuse_value(config, "cluster", config->cluster, owner->cluster,
                            "start with the store's cluster name, or use another data-dir");
    if (owner->node == config->node_index)
        return 0;
    mrn_log_error("store_of_other_node",
                  "dir=%s store=node_%u ours=node_%u cluster=%s address=%s do=\"start each node "
                  "with its own data-dir, or with an empty one; check data-dir, index and nodes\"",
                  mrn_log_quote(config->data_dir), owner->node, config->node_index, owner->cluster,
                  mrn_log_quote(owner->address));
    return MRN_ERR_MISMATCH;
}

/* A journal is executed anew at a start, so by the same applications. */
static int check_applications(const struct control_config *config,
                              const struct arbiter_owner *owner) {
    char ours[ARBITER_APPLICATIONS_BYTES];
    applications_text(config, ours, sizeof ours);
    if (!owner->journal || !owner->applications[0] || strcmp(owner->applications, ours) == 0)
        return 0;
    return refuse_value(config, "applications", ours, owner->applications,
                        "start the program that has the store's applications, or use another "
                        "data-dir");
}

static int refuse_journal(const struct control_config *config, const char *why) {
    mrn_log_error(
        "journal_of_other_store",
        "dir=%s/journal why=\"%s\" do=\"check that the right volumes are mounted; or start with "
        "another, empty data-dir and keep this one: the state comes from the peers\"",
        mrn_log_quote(config->data_dir), why);
    return MRN_ERR_MISMATCH;
}

/* Does the record mean what lies here? Without a journal of its own it means the number: a crash
 * may have come before the journal was named. One that can't be read is told by who opens it. */
static bool owner_speaks_of(const struct arbiter_owner *owner, const struct arbiter_store *store) {
    bool same_number = owner->token == store->token;
    if (!owner->journal) /* of a single node: none is signed without its journal */
        return !owner->single && (same_number || (!store->token && !store->has_journal));
    return store->journal ? owner->journal == store->journal : store->has_journal && same_number;
}

/* Is it of a node with etcd, or of one without? A directory that no build has signed tells it by
 * its other files. */
static int check_kind(const struct control_config *config, const struct arbiter_store *store) {
    char path[MAILBOX_PATH_MAX + 32];
    snprintf(path, sizeof path, "%s/embedded.json", config->data_dir);
    bool single = store->owned ? store->owner.single : access(path, F_OK) == 0;
    bool cluster = store->owned ? !store->owner.single : store->token != 0;
    if (!store->has_journal || single == cluster ||
        single == (config->arbiter == CONTROL_ARBITER_EMBEDDED))
        return 0;
    return refuse_value(config, "etcd-endpoints", single ? "set" : "none", single ? "none" : "set",
                        single ? "this directory belongs to a single node without etcd: add "
                                 "--arbiter-import to move it to etcd, or start it without "
                                 "etcd-endpoints"
                               : "this directory is of a node of a cluster: give it the cluster's "
                                 "etcd-endpoints, or use another data-dir");
}

/* A node of a cluster: number and journal must be one store. */
static int check_cluster_store(const struct control_config *config, struct arbiter_store *store) {
    const struct arbiter_owner *owner = &store->owner;
    if (store->owned && !store->token) { /* it was taken away while the journal was not there */
        store->incarnation = owner->incarnation;
        store->token = owner->token;
        return arbiter_store_save(config->data_dir, store->incarnation, store->token);
    }
    if (store->owned && store->token != owner->token)
        return refuse_journal(config, "it is not what the file incarnation beside it numbers");
    if (!store->owned && store->journal && store->token && owner->token == store->token)
        return refuse_journal(config, "another journal was here before");
    if (store->has_journal && !store->token)
        return refuse_journal(config, "the file incarnation, its number, is missing");
    return 0;
}

/* It has no peers that could tell it what it forgot. */
static int check_single_store(const struct control_config *config,
                              const struct arbiter_store *store) {
    if (store->has_journal || !store->owner.single || !store->owner.journal)
        return 0;
    mrn_log_error("journal_missing",
                  "dir=%s/journal do=\"this node had a journal here: check that its volume is "
                  "mounted, or restore the directory; a new node begins in an empty data-dir\"",
                  mrn_log_quote(config->data_dir));
    return MRN_ERR_NOT_FOUND;
}

int arbiter_store_look(const struct control_config *config, struct arbiter_store *ret_store) {
    struct arbiter_store store = {0};
    int error = look_at_journal(config->data_dir, &store);
    if (!error)
        error = look_at_number(config->data_dir, &store);
    if (error)
        return error;
    if (!config->durable && store.has_journal)
        return refuse_value(config, "durability", "memory", "disk",
                            "this directory holds data: start with --durability disk, or use "
                            "another data-dir for a node that keeps nothing");
    if (config->durable) {
        bool known = owner_load(config->data_dir, &store.owner) == 0;
        store.owned = known && owner_speaks_of(&store.owner, &store);
        error = check_kind(config, &store);
        if (!error && store.owned)
            error = check_owner(config, &store.owner);
        if (!error && store.owned)
            error = check_applications(config, &store.owner);
        if (!error)
            error = config->arbiter == CONTROL_ARBITER_ETCD ? check_cluster_store(config, &store)
                                                            : check_single_store(config, &store);
    }
    if (!error)
        *ret_store = store;
    return error;
}

int arbiter_store_sign(const struct control_config *config) {
    struct arbiter_owner before, owner = owner_of(config);
    struct arbiter_store store = {0};
    int error = look_at_journal(config->data_dir, &store);
    if (!error && !owner.single)
        error = arbiter_store_load(config->data_dir, &owner.incarnation, &owner.token);
    if (error)
        return error;
    owner.journal = store.journal;
    bool same = owner_load(config->data_dir, &before) == 0 && before.single == owner.single &&
                before.node == owner.node && before.token == owner.token &&
                before.journal == owner.journal && !strcmp(before.cluster, owner.cluster) &&
                !strcmp(before.address, owner.address) &&
                !strcmp(before.applications, owner.applications);

    /* Saving unchanged values only repairs the files, so a full disk must not stop the node then. */
    if (!owner.single)
        (void)arbiter_store_save(config->data_dir, owner.incarnation, owner.token);
    error = owner_save(config->data_dir, &owner);
    return same ? 0 : error;
}
