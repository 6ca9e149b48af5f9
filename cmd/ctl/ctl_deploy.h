/* ctl_deploy: `maroonctl app deploy | versions | activate | prune`, which manage the
 * applications of a running cluster. Each command returns the exit status. */
#ifndef MAROON_CTL_DEPLOY_H
#define MAROON_CTL_DEPLOY_H

#include "ctl/ctl.h"

/* `path` is a module, or its project directory. */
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

/* ---- shared by these commands ---- */

/* Each node's /v1/applications, in the order of the options, and then the leader's if they lack it.
 * NULL: no response, or the node is cut off from the leader. */
struct ctl_listed {
    json_t *nodes[CTL_NODES_MAX];
    const char *addresses[CTL_NODES_MAX]; /* stay valid */
    int count, answered, leader;          /* leader: an index, or -1 */
    int best; /* the leader, or else the first node that responded, or else 0 */
};
void ctl_list(const struct ctl_options *options, struct ctl_listed *ret_listed);
void ctl_list_free(struct ctl_listed *listed);
/* Returns the node's entry for this hash, or NULL. */
const json_t *ctl_list_code(const json_t *node, const char *code);
/* Returns the node's entry for an application's active version. */
const json_t *ctl_list_active(const json_t *node, const char *name);
/* Returns a string member, or "" if it is absent or null. */
const char *ctl_said(const json_t *object, const char *name);
/* Whether the module is completely uploaded. */
bool ctl_list_complete(const json_t *version);

/* A number that changes while any node uploads, compiles, builds indexes or prunes. */
uint64_t ctl_list_progress(const struct ctl_listed *listed);

/* Times a wait for uploads, compilers, indexes or a prune. Starts as zeros. */
#define CTL_STALL_S 60
struct ctl_stall {
    uint64_t since_ms, progress;
};
/* Returns for how many seconds no node has reported any progress. */
uint64_t ctl_stalled_s(struct ctl_stall *stall, const struct ctl_listed *listed);

enum ctl_ordered {
    CTL_DONE,
    CTL_NOT_YET, /* a retry may succeed */
    CTL_REFUSED  /* or no node responds; reported on stderr */
};
/* Runs an admin command (ctl_admin.h) whose outcome the cluster stores under a nonce. */
enum ctl_ordered ctl_order(const struct ctl_options *options, const char *path, uint64_t nonce);
/* Like ctl_order, and returns a successful command's message, which the caller frees.
 * `ret_message` may be NULL. */
enum ctl_ordered ctl_order_told(const struct ctl_options *options, const char *path, uint64_t nonce,
                                char **ret_message);

uint64_t ctl_nonce(void);
/* Asks the operator to confirm the plan, unless --yes was given. */
bool ctl_agreed(const struct ctl_options *options, const char *question);

#endif
