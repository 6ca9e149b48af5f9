#include "ctl/ctl_restore_source.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "controlplane/revocation/revocation_file.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_state.h"
#include "maroon/error.h"
#include "security/identity.h"

static int fail(const char *node, int error, const char *problem, char *text) {
    snprintf(text, DUMP_TEXT_BYTES, "%.120s: %.190s", node, problem);
    return error;
}

static int identify_node(struct ctl_restore_source *source, char *text) {
    const char *node = source->options->from_node;
    struct dump_manifest *origin = &source->directory.origin;
    char *body = NULL;
    int error = 0;
    const long code = ctl_http(node, "GET", "/v1/status", &body);
    json_t *status = code == 200 && body ? json_loads(body, 0, NULL) : NULL;
    if (!status)
        error = fail(node, MRN_ERR_UNAVAILABLE, ctl_http_no_node(ctl_message(body)), text);
    else if (!ctl_number(status, "execSeq"))
        error = fail(node, MRN_ERR_NOT_FOUND, "the node has not received the state yet", text);
    else if (!strcmp(ctl_text(status, "role"), "quarantined"))
        error = fail(node, MRN_ERR_MISMATCH,
                     "the node is quarantined, because its results differ from the cluster's; "
                     "restore from another node or from a dump",
                     text);
    snprintf(origin->cluster, sizeof origin->cluster, "%.63s", ctl_text(status, "cluster"));
    origin->cluster_id = ctl_number(status, "clusterId");
    origin->head.configuration_id = ctl_number(status, "configurationId");
    source->has_leader = json_is_integer(json_object_get(status, "leader"));
    snprintf(source->name, sizeof source->name, "node %.8s at %.200s", ctl_text(status, "node"),
             node);
    json_decref(status);
    free(body);
    return error;
}

static int read_revoked_of_node(const char *node, struct revocations *revoked) {
    char *body = NULL;
    const long code = ctl_http(node, "GET", "/v1/revoked", &body);
    json_t *response = code == 200 && body ? json_loads(body, 0, NULL) : NULL;
    const json_t *names = json_object_get(response, "names");
    int error = json_is_array(names) ? 0 : MRN_ERR_UNAVAILABLE;
    for (size_t i = 0; !error && i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        error = name && identity_name_is_valid(name) ? revocations_add(revoked, name)
                                                     : MRN_ERR_MALFORMED;
        error = error == MRN_ERR_EXISTS ? 0 : error;
    }
    json_decref(response);
    free(body);
    return error;
}

int ctl_restore_source_open(const struct ctl_options *options,
                            struct ctl_restore_source *ret_source, struct revocations *revoked,
                            char *text) {
    *ret_source = (struct ctl_restore_source){.options = options};
    if (options->from_dir)
        snprintf(ret_source->name, sizeof ret_source->name, "the directory %.200s",
                 options->from_dir);
    int error = options->from_dir
                    ? restore_directory_open(options->from_dir, options->to_epoch, options->force,
                                             &ret_source->directory, text)
                    : identify_node(ret_source, text);
    if (error)
        return error;
    error = options->from_dir ? revocation_file_load(options->from_dir, revoked)
                              : read_revoked_of_node(options->from_node, revoked);
    if (!error || error == MRN_ERR_NOT_FOUND || options->force)
        return 0;
    return fail(ret_source->name, error,
                "cannot read the revoked names, so the new cluster might accept revoked "
                "certificates; add --force, and then revoke them again",
                text);
}

bool ctl_restore_source_confirm(const struct ctl_restore_source *source) {
    const struct dump_manifest *origin = &source->directory.origin;
    fprintf(stderr,
            "This creates a new cluster from %s, of cluster %s (id %016" PRIx64 ").\n"
            "Whatever that node had not received is lost.\n"
            "The old cluster's nodes are not stopped. If they are only cut off, both clusters will "
            "accept writes.\n",
            source->name, origin->cluster, origin->cluster_id);
    if (source->options->to_epoch != RESTORE_NEWEST)
        fprintf(stderr, "All epochs after %" PRIu64 " are dropped.\n", source->options->to_epoch);
    if (source->has_leader)
        fprintf(stderr, "WARNING: the node reports a leader, so the old cluster may be running.\n");
    return ctl_agreed(source->options, "Create the new cluster?");
}

int ctl_restore_source_load(struct ctl_restore_source *source, struct restore_state *state,
                            const char *scratch, const struct restore_hooks *hooks, char *text) {
    const char *node = source->options->from_node;
    struct dump_manifest *origin = &source->directory.origin;
    const uint64_t configuration_id = origin->head.configuration_id;
    if (!node)
        return restore_directory_replay(&source->directory, state, scratch, hooks, text);
    int error = ctl_state_download(node, scratch) == 200
                    ? restore_state_head(scratch, &origin->head, text)
                    : fail(node, MRN_ERR_UNAVAILABLE,
                           ctl_http_no_node("cannot download the node's state; see its log, or "
                                            "stop it and use --from-dir"),
                           text);
    if (!error && origin->head.configuration_id != configuration_id)
        error = fail(node, MRN_ERR_MISMATCH, "a node of another cluster responds there now", text);
    if (!error)
        error = restore_state_load(state, origin, scratch, scratch, hooks, text);
    (void)unlink(scratch);
    return error;
}
