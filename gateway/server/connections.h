/* connections: who holds one, and who makes room when there are too many.
 *
 *   opened -> IDLE -> RECEIVING -> SERVING -> ANSWERING -> IDLE ...
 *
 * Above `max` the one that was idle for longest is closed, then the one that has been sending its
 * request, or not reading its answer, for longest; never one that waits for the cluster. A few more
 * than `max` are let in, so that /healthz is answered whatever the others do; calls on them are
 * refused while `max` others are served.
 *
 * Threads: start: main's, before all else; the rest: the loop's.
 * Ownership: sockets are libmicrohttpd's; they are only shut down here. libmicrohttpd sends no
 * answer once it has read the end, so a request that still arrives on a closed one may not be
 * executed: connections_move says so. */
#ifndef MAROON_SERVER_CONNECTIONS_H
#define MAROON_SERVER_CONNECTIONS_H

#include <microhttpd.h>
#include <stdbool.h>
#include <stdint.h>

#define CONNECTIONS_RESERVE 64 /* above max */

enum connections_state {
    CONNECTIONS_IDLE = 0, /* also before the first request, and during headers */
    CONNECTIONS_RECEIVING,
    CONNECTIONS_SERVING,
    CONNECTIONS_ANSWERING,
    CONNECTIONS_WATCHING, /* a WebSocket */
    CONNECTIONS_STATES
};

struct connections_facts {
    uint32_t open, idle;
    uint64_t closed; /* to make room */
};

/* Returns how many the library may let in. Fewer than asked for when the system gives fewer
 * descriptors; the log says so. */
uint32_t connections_start(uint32_t max);

/* MHD_OPTION_NOTIFY_CONNECTION. */
void connections_notify(void *user, struct MHD_Connection *connection, void **context,
                        enum MHD_ConnectionNotificationCode code);

enum connections_verdict {
    CONNECTIONS_TAKEN = 0,
    CONNECTIONS_CROWDED, /* more than `max` are served, this one included */
    CONNECTIONS_ENDED    /* it was closed here, and does not move */
};
enum connections_verdict connections_move(struct MHD_Connection *connection,
                                          enum connections_state state);

/* libmicrohttpd overlooks the end of a connection that came together with its last bytes: its epoll tells of both
 * once. This tells it again of all whose client sends no more. */
void connections_tell_hangups(void);

/* For the end: closes those that were idle for a moment; returns how many others are left, watchers
 * aside. */
uint32_t connections_end_idle(void);

void connections_facts(struct connections_facts *ret_facts);

#endif
