/* Why a call of ctl_http (ctl.h) did not get through to a secured node; streamed responses. Threads: one. */
#ifndef MAROON_CTL_HTTP_H
#define MAROON_CTL_HTTP_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "ctl/ctl_tls.h"

/* Long enough to outlast a stall of the node. */
#define CTL_STALL_TIMEOUT_MS 10000
/* For a request that another node could serve as well. */
#define CTL_PROBE_TIMEOUT_MS 3000

/* Whether a node has ever responded to this process at this address. */
bool ctl_http_was_node(const char *address);

struct ctl_options;

/* As ctl_statuses, but a node that has not joined a cluster yet is not reported on stderr: its response goes
 * to `ret_waiting`, unless that is NULL. Both arrays have CTL_NODES_MAX entries, for ctl_statuses_free. */
int ctl_statuses_or_waiting(const struct ctl_options *options, json_t *ret_statuses[],
                            json_t *ret_waiting[]);

/* Of the last call to this address. */
enum ctl_obstacle ctl_http_obstacle(const char *address);
bool ctl_http_timed_out(const char *address);

/* The last line of a command that could use no node: that access was refused, that TLS failed, or
 * `otherwise`. */
const char *ctl_http_no_node(const char *otherwise);

/* Reads only the first `count` bytes of a file from a node, and its length. Returns as ctl_http_file does. */
long ctl_http_peek(const char *address, const char *path, void *ret_bytes, size_t count,
                   uint64_t *ret_total_bytes);

struct ctl_http_stream {
    bool (*write)(void *user, const char *bytes, size_t length_bytes); /* false: abort */
    void *user;
    /* Set by the call. */
    bool has_output;
    uint64_t epoch; /* the header Maroon-Epoch; UINT64_MAX: the server is not a reader */
    bool is_stale;  /* the header Maroon-Stale */
};

/* Posts JSON to a reader, with the identity or the token. A result goes to `stream` as it arrives, and
 * any other response to *ret_body. Returns as ctl_http does, so 0 also for a truncated result. */
long ctl_http_post_stream(const char *address, const char *path, const char *json,
                          struct ctl_http_stream *stream, char **ret_body);

#endif
