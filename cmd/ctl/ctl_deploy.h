/* ctl_deploy: `maroonctl app deploy | versions | activate | prune`, for operators: what becomes of
 * applications in a cluster that runs. Each returns the exit status. */
#ifndef MAROON_CTL_DEPLOY_H
#define MAROON_CTL_DEPLOY_H

#include "ctl/ctl.h"

/* `path`: an application's file, or the folder in which it is built. */
int ctl_deploy(const struct ctl_options *options, const char *path);
/* For `app dev`: deploys a file, and only warns about changes that need --allow. Uses `nodes`, `quorum`
 * and `yes` of the options. Returns false after printing why nothing was changed. */
bool ctl_deploy_file(const struct ctl_options *options, const char *path);
int ctl_versions(const struct ctl_options *options);
/* `code`: the first digits of a version's hash. */
int ctl_activate(const struct ctl_options *options, const char *name, const char *code);
int ctl_prune(const struct ctl_options *options, const char *name);
/* For `app dev`: prunes if the inactive versions together are larger than `limit_bytes`. Returns whether
 * it did. Prints nothing, and replaces stderr with /dev/null. */
bool ctl_prune_above(const struct ctl_options *options, const char *name, uint64_t limit_bytes);

/* ---- between the files here ---- */

/* /v1/applications of every node, by its place in the options; NULL: no answer. */
struct ctl_listed {
    json_t *nodes[CTL_NODES_MAX];
    int count, answered, leader; /* leader: a place, or -1 */
};
void ctl_list(const struct ctl_options *options, struct ctl_listed *ret_listed);
void ctl_list_free(struct ctl_listed *listed);
/* The version with this hash as a node has it; NULL: it has none. */
const json_t *ctl_list_code(const json_t *node, const char *code);
/* The active version of an application there. */
const json_t *ctl_list_active(const json_t *node, const char *name);
/* A text that may be absent or null: "" then. */
const char *ctl_said(const json_t *object, const char *name);
/* Whether a node has all of it. */
bool ctl_list_complete(const json_t *version);

enum ctl_ordered {
    CTL_DONE,
    CTL_NOT_YET, /* the same is possible later */
    CTL_REFUSED  /* or nobody answers: said on stderr */
};
/* Asks the leader, whoever it is by then, until the order under the nonce of `path` has an outcome. */
enum ctl_ordered ctl_order(const struct ctl_options *options, const char *path, uint64_t nonce);
/* The same; *ret_message gets what a done order says, malloc'ed. NULL: nobody asks. */
enum ctl_ordered ctl_order_told(const struct ctl_options *options, const char *path, uint64_t nonce,
                                char **ret_message);

uint64_t ctl_nonce(void);
/* The plan is shown, and the operator says yes, here or by --yes. */
bool ctl_agreed(const struct ctl_options *options, const char *question);

#endif
