/* Keeps a set of revoked names and the keys /maroon/CLUSTER/revoked/NAME equal to their union.
 *
 * It reads all keys, watches them, and writes those that are missing. A watch misses changes when etcd
 * is restored from a backup, so it also counts the keys every second, and reads them again after any
 * discrepancy or failure and once a minute. It retries until it is closed.
 *
 * Threads: the loop's.
 * Ownership: everything in the setup must outlive revocation_etcd_close. */
#ifndef MAROON_REVOCATION_ETCD_H
#define MAROON_REVOCATION_ETCD_H

#include "controlplane/etcd/etcd.h"
#include "security/revocations.h"

struct revocation_etcd;

struct revocation_etcd_setup {
    struct loop *loop;
    struct etcd *etcd;
    const char *cluster;
    struct revocations *names;
    bool read_only;
    /* The set may have grown, or etcd may hold more of it. May be NULL; must not close. */
    void (*changed)(void *context);
    void *context;
};

struct revocation_etcd_status {
    bool read;                      /* all keys have been read at least once */
    bool complete;                  /* etcd holds every name of the set */
    bool overflow;                  /* etcd holds names for which the set has no room */
    char failure[ETCD_MESSAGE_MAX]; /* of the last request; "" if it succeeded */
};

/* NULL without memory. */
struct revocation_etcd *revocation_etcd_open(const struct revocation_etcd_setup *setup);
void revocation_etcd_close(struct revocation_etcd *keys); /* NULL is allowed */

/* Call this after adding a name to the set. */
void revocation_etcd_write(struct revocation_etcd *keys);

bool revocation_etcd_holds(const struct revocation_etcd *keys, const char *name);
struct revocation_etcd_status revocation_etcd_status(const struct revocation_etcd *keys);

#endif
