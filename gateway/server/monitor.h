/* monitor: GET /v1/monitor, a WebSocket (RFC 6455) on which each transaction's way is told: one
 * text message of JSON per event: {"event":"sent|committed|executed|sealed","id":"..."}; executed
 * also has "epoch", "latencyUs", "code".
 *
 * A watcher that does not read fast enough loses events and is told how many
 * ({"event":"lost","count":N}); nothing waits for it.
 * Threads: one of its own; monitor_event: the gateway library's; monitor_accept and monitor_add:
 * the loop's; facts: any.
 * Ownership: a WebSocket's request, link and early bytes stay the transport's. The monitor uses them
 * until it resumes the request.
 * Errors: a bad handshake is answered by the caller, with the reason monitor_accept returns. */
#ifndef MAROON_GATEWAY_MONITOR_H
#define MAROON_GATEWAY_MONITOR_H

#include <stdint.h>

#include "gateway/gateway.h"

#define MONITOR_WATCHERS_MAX 64

struct link;
struct monitor;
struct request;

struct monitor_facts {
    uint32_t watchers;
    uint64_t lost; /* events, summed over watchers */
};

/* Returns NULL when there is no memory or thread for it. */
struct monitor *monitor_start(void);

/* Ends all WebSockets and the thread; before loop_stop. After it upgrades are closed at once.
 */
void monitor_stop(struct monitor *monitor);
void monitor_free(struct monitor *monitor); /* after loop_stop */

/* The gateway's observer; `user` is the monitor. Cheap while nobody watches. */
void monitor_event(void *user, const struct mrn_gateway_event *event);

/* Makes the response to a handshake, with status 101. Returns NULL, or why it is refused. */
const char *monitor_accept(struct request *request);
/* Takes a suspended request and its detached link, once that response has been sent. `early` is what
 * arrived after the handshake. */
void monitor_add(struct monitor *monitor, struct request *request, struct link *link,
                 const uint8_t *early, size_t early_bytes);

void monitor_facts(struct monitor *monitor, struct monitor_facts *ret_facts);

#endif
