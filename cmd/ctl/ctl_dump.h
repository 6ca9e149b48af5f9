/* ctl_dump: what the commands that read a store without a cluster share. */
#ifndef MAROON_CTL_DUMP_H
#define MAROON_CTL_DUMP_H

#include "applications/applications.h"
#include "config/config.h"
#include "controlplane/dump/dump_read.h"
#include "controlplane/dump/dump_show.h"
#include "ctl/ctl.h"
#include "runtime/runtime.h"

struct dump_command {
    const struct ctl_options *options;
    struct dump_store store;
    struct dump_key key;
    char text[DUMP_TEXT_BYTES];
};

/* Opens the configured store, which the caller closes. Returns 0, or the exit status after reporting an
 * error. */
int ctl_dump_open(struct dump_command *ret_command, const struct ctl_options *options);

/* --cluster-id, or 0. */
uint64_t ctl_dump_cluster_id(const struct dump_command *command);

/* Says it on stderr; 1. */
int ctl_dump_failed(const struct dump_command *command, const char *what, int error);

uint64_t ctl_now_ns(void); /* monotonic */
/* Shows progress on stderr; `show` is a struct dump_show. For dump_read. */
void ctl_tell(void *show, const struct dump_progress *done);

/* Reads a key of the configured cluster, such as "dump/latest". NOT_FOUND: there is none, or no etcd is
 * configured; UNAVAILABLE: etcd does not respond. */
int ctl_etcd_read(const struct config *config, const char *name, char *ret_text, size_t room);

int ctl_restore(struct dump_command *command); /* restore DATA-DIR... */
/* restore --from-node or --from-dir, which needs no store. */
int ctl_restore_from_source(const struct ctl_options *options);
int ctl_cat(struct dump_command *command); /* dump cat */

/* Entry points for the command table. They open the store and return the exit status. */
int ctl_dump_list(const struct ctl_options *options);
int ctl_dump_verify(const struct ctl_options *options);
int ctl_dump_fetch(const struct ctl_options *options);
int ctl_dump_cat(const struct ctl_options *options);
int ctl_dump_prune(const struct ctl_options *options);
int ctl_dump_bootstrap(const struct ctl_options *options);
int ctl_dump_restore(const struct ctl_options *options);

/* The line of `status` with the age of the newest dump that any node knows. */
void ctl_dump_print_age(json_t *statuses[CTL_NODES_MAX]);

/* `dump now`: has a node take a dump, and waits until the store holds every epoch that was committed
 * when the command started. Returns the exit status. */
int ctl_dump_now(const struct ctl_options *options);

#endif
