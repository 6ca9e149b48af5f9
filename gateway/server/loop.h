/* loop: libmicrohttpd, run round by round on the thread that has the packets. So a call goes from its socket to
 * the nodes and back without a change of threads.
 *
 *   a call is submitted -> its request is held --answered within LOOP_HOLD_US--> the next rounds send the answer
 *                                              '--not--> its connection is suspended, as for any long wait
 *
 * To suspend and resume a connection takes three system calls. A held one takes none, but each round looks at it.
 *
 * Threads: start and drain: main's; wake and add: any; the rest: the loop's. That is the library's thread, and main's once the
 * gateway has stopped.
 * Ownership: the daemon is the caller's, which ends it after the gateway has stopped. */
#ifndef MAROON_SERVER_LOOP_H
#define MAROON_SERVER_LOOP_H

#include <microhttpd.h>
#include <stdbool.h>

#include <maroon/gateway.h>

#define LOOP_HOLD_US 5000

/* `daemon` uses epoll and has no thread. */
void loop_start(struct MHD_Daemon *daemon, struct mrn_gateway *gateway);
/* For the end: from now on no connection is accepted, and idle ones are closed. true: only watchers are left. */
bool loop_drain(void);
/* After the gateway has stopped: rounds in the caller's thread, until one brings nothing. */
void loop_run(void);

/* A connection was resumed; a daemon without a thread does not notice that by itself. */
void loop_wake(void);
/* Takes a connection of the Unix socket; closes it if there is no memory. */
void loop_add(int socket);

/* One more request is held. Returns until when, for loop_is_past. */
uint64_t loop_hold(void);
bool loop_is_past(uint64_t until_us);
/* One fewer. */
void loop_release(void);
/* A request got further, or a held one has its answer: another round follows at once. */
void loop_moved(void);
/* A request has been read, or answered. */
void loop_count(size_t body_bytes);
/* In a long round packets now have their turn, so answers may come and resume connections. Only from the handler
 * of requests: around its other callbacks libmicrohttpd may hold the lock that resuming takes. */
void loop_take_turns(void);

#endif
