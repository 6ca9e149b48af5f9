/* net_names: resolves the nodes that are configured by host name (/dns4/HOST/udp/PORT).
 *
 *   unknown --resolved--> known --new address, and no response at the old one--> moved
 *
 * A lookup can take many seconds to fail, so each name has its own thread. A name is resolved
 * every 30 s, or every 1 to 8 s while it is unknown or its node is silent (net_names_want). A
 * failed lookup keeps the last address, because Docker and Kubernetes remove a stopped node from
 * DNS.
 *
 * Terms:
 *   number    a node's index in the configured list
 *   stand-in  a placeholder address, 0.0.0.1 to 0.0.0.7, for node 0 to 6. No host can have it;
 *             session.h substitutes the real address
 *   found     the address that DNS returned
 *   used      the address at which the node last responded, or is being tried
 *
 * Threads: one opens and closes; any may call the other functions. Only net_names_wait blocks.
 * Processes: fork waits for the lookups that are running (common/fork_guard.h).
 * Ownership: host names are copied. A thread that is still waiting for DNS after net_names_close
 * exits by itself.
 * Errors: reported to `told`, and retried. */
#ifndef MAROON_NET_NAMES_H
#define MAROON_NET_NAMES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/wire.h"

#define NET_NAME_BYTES 64
#define NET_NAMES_ANSWERS_MAX 16 /* addresses per name; the rest are ignored */

struct net_names;

/* A changed result. If `why` is NULL, the name resolves to `ipv4`, and `was` is its previous
 * address or 0. Otherwise `why` is the resolver's error. */
struct net_names_news {
    uint32_t number;
    const char *host;
    uint32_t was, ipv4;
    const char *why;
};

/* Fills up to `max` addresses and returns how many; 0 with *ret_why. May block. */
typedef uint32_t (*net_names_resolve)(const char *host, uint32_t *ret_ipv4, uint32_t max,
                                      const char **ret_why);

struct net_names_config {
    uint32_t count;                             /* of the list */
    char hosts[WIRE_NODES_MAX][NET_NAME_BYTES]; /* "": configured by address */
    /* Runs on a resolver thread, one call at a time. Must not call this module. May be NULL. */
    void (*told)(void *context, const struct net_names_news *news);
    void *context;
    net_names_resolve resolve; /* NULL: libc's */
};

/* Returns 0, or MRN_ERR_NO_MEMORY (also: no thread). */
int net_names_open(const struct net_names_config *config, struct net_names **ret_names);

/* Does not wait for the resolver. NULL is allowed. */
void net_names_close(struct net_names *names);

/* Waits until a name resolves, every name has failed once, or the timeout expires. Returns
 * whether a name has resolved. */
bool net_names_wait(struct net_names *names, uint32_t timeout_ms);

uint32_t net_names_found(const struct net_names *names, uint32_t number); /* 0: not known */

const char *net_names_host(const struct net_names *names, uint32_t number);

/* The address that a node's sessions use, shared with endpoints that rarely hear from it. */
uint32_t net_names_used(const struct net_names *names, uint32_t number); /* 0: not known */
void net_names_use(struct net_names *names, uint32_t number, uint32_t ipv4);

/* Requests an early lookup, because the node is silent. Never blocks. */
void net_names_want(struct net_names *names, uint32_t number);

static inline uint32_t net_names_stand_in(uint32_t number) {
    return number + 1;
}
/* Returns the node number of a stand-in, or WIRE_NODES_MAX for a real address. */
static inline uint32_t net_names_number(uint32_t ipv4) {
    return ipv4 >= 1 && ipv4 <= WIRE_NODES_MAX ? ipv4 - 1 : WIRE_NODES_MAX;
}

#endif
