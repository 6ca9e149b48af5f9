/* ctl_task: `maroonctl task ...`: durable calls. */
#ifndef MAROON_CTL_TASK_H
#define MAROON_CTL_TASK_H

#include "ctl/ctl.h"

/* The commands return the exit status. */
int ctl_task_list(const struct ctl_options *options);
int ctl_task_show(const struct ctl_options *options);

/* Sends GET `path` to each node until one responds. Returns the body, which the caller frees, or
 * NULL if none responds or the request is refused. With `loud`, reports failures on stderr. */
json_t *ctl_task_ask(const struct ctl_options *options, const char *path, bool loud);

/* For `status`: prints the first calls whose compensation is stuck, or that wait much longer than
 * recent calls of their method. Reports when it leaves some out. */
void ctl_task_long(const struct ctl_options *options, json_t *statuses[CTL_NODES_MAX]);

/* Reads "90", "90s", "10m", "2h" or "3d". */
bool ctl_task_read_span(const char *text, uint64_t *ret_s);

#define CTL_SPAN_BYTES 32
const char *ctl_task_span(uint64_t us, char ret_text[CTL_SPAN_BYTES]); /* "12 min" */
const char *ctl_task_time(uint64_t us, char ret_text[CTL_SPAN_BYTES]); /* UTC */

/* ---- shared by the files of `task` ---- */

#define CTL_TASK_PATH_BYTES 2560

/* Reads a call's id. Returns false, and reports it on stderr, if `word` is not one. */
bool ctl_task_id(const char *word, uint64_t *ret_id);

/* Writes "&method=...&stage=...&older_s=...". `method` may be NULL. False: reported on stderr. */
bool ctl_task_filter(const struct ctl_options *options, const char *method,
                     char ret_query[CTL_TASK_PATH_BYTES]);

/* Whether an application has the method that `page` of the list was filtered by. False: reported. */
bool ctl_task_knows_method(const json_t *page, const char *method);

/* Visits the calls that a filter selects, across pages. */
struct ctl_task_walk {
    const char *query;  /* from ctl_task_filter */
    const char *method; /* of that filter, for messages; may be NULL */
    uint32_t limit_ms;  /* no page is requested after this time; 0: no limit */
    bool loud;          /* report failures on stderr */
    /* `page` has the time of the read. Returns false to stop. */
    bool (*visit)(void *user, const json_t *page, const json_t *task);
    void *user;
    uint64_t living; /* result: all calls of the cluster that have not ended */
};
enum ctl_walked {
    CTL_WALKED_ALL,
    CTL_WALKED_SOME,  /* stopped by `visit` or by the time limit */
    CTL_WALKED_FAILED /* no node answered, or no application has the method */
};
enum ctl_walked ctl_task_walk(const struct ctl_options *options, struct ctl_task_walk *walk);

/* ctl_task_change.c: the commands return the exit status. */
int ctl_task_change(const struct ctl_options *options);
int ctl_task_skip(const struct ctl_options *options);
int ctl_task_resolve(const struct ctl_options *options);

/* Returns the options with only the node that has executed the most, and so also the last command. */
struct ctl_options ctl_task_newest_node(const struct ctl_options *options);

struct schema;
/* Sends a change with these arguments in batches, and adds the changed calls to *count. False: reported. */
bool ctl_task_send(const struct ctl_options *options, const char *change, const char *query,
                   uint64_t *count);
/* Returns the schema of the active version of the call's application, which the caller closes, or NULL. */
struct schema *ctl_task_active_schema(const struct ctl_options *options, const json_t *call);

/* ctl_task_repair.c: ctl_task_change has checked that the calls are named by ids or by a filter. */
int ctl_task_repair(const struct ctl_options *options);

/* ctl_task_held.c */
int ctl_task_held(const struct ctl_options *options);
/* The held external calls by id, until there are more than `max`. NULL: reported on stderr. */
json_t *ctl_task_all_held(const struct ctl_options *options, uint64_t max);

int ctl_task_release(const struct ctl_options *options);
int ctl_task_resolve_file(const struct ctl_options *options);
/* Returns an array with the open external calls of `call`, a page of /v1/tasks/show or /v1/tasks/held.
 * NULL: no node answered. The caller frees it. */
json_t *ctl_task_externals(const struct ctl_options *options, const json_t *call);
/* Prints one of them for `task show`, after admin_advice_add. */
void ctl_task_external_print(const json_t *external, const char *label);

#endif
