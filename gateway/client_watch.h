/* Watches in the client library: reads that are repeated when something that they read changes
 * (protocol.md §8). The library tracks read sets, asks the nodes for changes and schedules the reads.
 * Its user keeps the connections, shares one watch among equal requests and compares responses.
 *
 * The callback gets the answer to every read, also if it equals the previous one. The epochs of one
 * watch never decrease. Intermediate states may be skipped, but the latest is always delivered. While
 * no node answers, a watch keeps trying silently: a deadline for the first answer is up to the user.
 *
 * An answer with a `code` other than 0 is the method's own error, such as a refusal by an access rule.
 * The watch continues until it is closed. An answer with an `error` is the last one:
 *
 *   MRN_ERR_TOO_LARGE     the response is longer than the nodes can track
 *   MRN_ERR_UNSUPPORTED   the method does not exist (any more), or may write
 *   MRN_ERR_UNAVAILABLE   the nodes now belong to another cluster, whose epochs are unrelated
 *   MRN_ERR_NO_MEMORY
 *
 * Threads: the library's thread only, that is, from a guest or a callback (client_system.h), or any
 * one thread after mrn_gateway_stop. Callbacks run only within a pass, never within these functions,
 * and may call all of them, also to close their own watch.
 * Ownership: requests and callers are copied. An answer's bytes live until the callback returns. The
 * user closes every watch, also after an error, and before mrn_gateway_close. */
#ifndef MAROON_GATEWAY_CLIENT_WATCH_H
#define MAROON_GATEWAY_CLIENT_WATCH_H

#include "gateway/gateway.h"

struct gateway_watch;

struct gateway_watch_request {
    const char *service, *method;
    const void *bytes; /* the request in protobuf */
    size_t length_bytes;
    const struct mrn_gateway_caller *caller; /* NULL or empty: anonymous */
};

/* Sets watch-interval-ms and watch-reads-per-s. The defaults are 100 and 2,000. They limit repeated
 * reads; the first read of a watch and those of gateway_watch_refresh count as ordinary reads. */
void gateway_watch_limits(struct mrn_gateway *gateway, uint32_t interval_ms, uint32_t reads_per_s);

/* Starts a watch. Its first answer reflects everything that this gateway has answered before.
 * Errors: TOO_LARGE (request and caller exceed WIRE_READ_MAX_BYTES), INVALID (the caller), NO_MEMORY. */
int gateway_watch_open(struct mrn_gateway *gateway, const struct gateway_watch_request *request,
                       mrn_gateway_callback callback, void *user, struct gateway_watch **ret_watch);

/* The same with the wire_name_id of each name, instead of the request's strings. */
int gateway_watch_open_by_id(struct mrn_gateway *gateway, uint32_t service, uint32_t method,
                             const struct gateway_watch_request *request,
                             mrn_gateway_callback callback, void *user,
                             struct gateway_watch **ret_watch);

/* The latest epoch that this gateway has reported to any client. A client that joins an existing
 * watch needs an answer of at least this epoch to see its own writes. */
uint64_t gateway_watch_newest_epoch(const struct mrn_gateway *gateway);

/* Requests one more answer, of epoch `epoch_seq` or later, as soon as a node has that epoch. An epoch
 * that the cluster never reaches does not delay other answers. The watch remembers only the lowest
 * epoch requested, so repeat the call after each answer that is still too old for some client. */
void gateway_watch_refresh(struct mrn_gateway *gateway, struct gateway_watch *watch,
                           uint64_t epoch_seq);

/* From the callback, with an answer that lacks an epoch which a client has asked for since `since_us`.
 * Returns false if that epoch cannot be from this cluster. Otherwise another answer follows in time. */
bool gateway_watch_may_reach(struct mrn_gateway *gateway, struct gateway_watch *watch,
                             uint64_t since_us);

/* Ends the watch and frees it. The callback is not called again. */
void gateway_watch_close(struct mrn_gateway *gateway, struct gateway_watch *watch);

struct gateway_watch_stats {
    uint32_t watches;       /* open now */
    uint32_t due;           /* of those, waiting for their share of watch-reads-per-s */
    uint64_t reads;         /* answered, first reads included */
    uint64_t polls;         /* lists of changes received */
    uint64_t coarse_polls;  /* of those, lists that named whole tables or everything */
    uint64_t invalidations; /* times that a change matched a watch */
};

/* From any thread; up to 10 ms old. */
struct gateway_watch_stats gateway_watch_stats(struct mrn_gateway *gateway);

#endif
