/* The file cluster.json in a data directory: the parts of genesis that replaying the journal needs.
 * A node never reads it. It lets `maroonctl restore --from-dir` work after etcd is lost.
 *
 * Threads: any; the functions block. */
#ifndef MAROON_DUMP_CLUSTER_FILE_H
#define MAROON_DUMP_CLUSTER_FILE_H

#include "common/identity.h"
#include "config/config.h"
#include "controlplane/control.h"

#define DUMP_CLUSTER_FILE "cluster.json"

struct dump_cluster_file {
    char cluster[CONTROL_NAME_MAX];
    uint64_t cluster_id, configuration_id;
    uint64_t restored_seq; /* 0: the cluster started empty */
    struct wire_digest_key digest_key;
    struct wire_hash origin_hash;
    struct wire_hash genesis_hash; /* all zero in a file of release 0.3.0 */
    struct control_limits limits;
};

/* Writes the file into config->data_dir, unless it is current. A failure is logged, and need not stop
 * the node. `config` holds the limits that the cluster was created with. */
void dump_cluster_file_save(const struct config *config, const struct control_identity *identity);

/* Returns 0, MRN_ERR_CORRUPT, or an error of files_read. */
int dump_cluster_file_load(const char *data_dir, struct dump_cluster_file *ret_file);

#endif
