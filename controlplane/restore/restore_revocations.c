#include "controlplane/restore/restore_revocations.h"

#include <stdio.h>

#include "common/mutant.h"
#include "controlplane/dump/dump_object.h"
#include "controlplane/revocation/revocation_etcd.h"
#include "controlplane/revocation/revocation_file.h"
#include "maroon/error.h"

#define TIMEOUT_NS UINT64_C(60000000000)

static int wait_for_keys(const struct revocation_etcd_setup *setup, char *ret_text) {
    struct revocation_etcd *keys = revocation_etcd_open(setup);
    if (!keys)
        return MRN_ERR_NO_MEMORY;
    struct revocation_etcd_status status;
    uint64_t deadline_ns = loop_now_ns(setup->loop) + TIMEOUT_NS;
    bool done;
    do {
        loop_run_once(setup->loop, 50);
        status = revocation_etcd_status(keys);
        done = setup->read_only ? status.read : status.complete;
    } while (!done && loop_now_ns(setup->loop) < deadline_ns);
    revocation_etcd_close(keys);
    if (status.overflow)
        snprintf(ret_text, DUMP_TEXT_BYTES,
                 "there are more than %d revoked names: delete the keys /maroon/%.63s/revoked/ in "
                 "etcd, and give the new cluster a new CA",
                 REVOCATIONS_MAX, setup->cluster);
    else if (!done)
        snprintf(ret_text, DUMP_TEXT_BYTES, "cannot %s the revoked names in etcd: %.250s",
                 setup->read_only ? "read" : "write", status.failure);
    return status.overflow ? MRN_ERR_FULL : done ? 0 : MRN_ERR_UNAVAILABLE;
}

static int synchronize(const struct control_config *config, const char *cluster,
                       struct revocations *names, bool read_only, char *ret_text) {
    if (config->arbiter != CONTROL_ARBITER_ETCD)
        return 0;
    struct loop *loop = loop_create();
    struct http_client *http = loop ? http_client_create(loop) : NULL;
    struct revocation_etcd_setup setup = {.loop = loop,
                                          .etcd =
                                              http ? etcd_create(loop, http, &config->etcd) : NULL,
                                          .cluster = cluster,
                                          .names = names,
                                          .read_only = read_only};
    int error = setup.etcd ? wait_for_keys(&setup, ret_text) : MRN_ERR_NO_MEMORY;
    if (error == MRN_ERR_NO_MEMORY)
        snprintf(ret_text, DUMP_TEXT_BYTES, "out of memory");
    etcd_destroy(setup.etcd);
    http_client_destroy(http);
    loop_destroy(loop);
    return error;
}

int restore_revocations_read(const struct control_config *config, const char *cluster,
                             struct revocations *names, char *ret_text) {
    return synchronize(config, cluster, names, true, ret_text);
}

int restore_revocations_write(const struct control_config *config, const char *const *dirs,
                              struct revocations *names, char *ret_text) {
    if (revocations_count(names) == 0 || MUTANT(revocation_lost_in_cluster_restore))
        return 0;
    int error = synchronize(config, config->cluster, names, false, ret_text);
    for (uint32_t i = 0; !error && i < config->node_count; i++) {
        error = revocation_file_save(dirs[i], names);
        if (error)
            snprintf(ret_text, DUMP_TEXT_BYTES, "cannot write %.250s/" REVOCATION_FILE, dirs[i]);
    }
    return error;
}
