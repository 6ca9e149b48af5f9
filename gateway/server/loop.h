/* loop: the transports, run round by round on the thread that has the packets. So a call goes from its socket to
 * the nodes and back without a change of threads.
 *
 *   a call is submitted -> its request is held --answered within LOOP_HOLD_US--> the next rounds send the answer
 *                                              '--not--> its connection is suspended, as for any long wait
 *
 * To suspend and resume an HTTP/1.1 connection takes three system calls. A held one takes none, but each round looks at it.
 *
 * Threads: start, drain and stop: main's; wake: any; the rest: the loop's. That is the library's thread, and main's once
 * the gateway has stopped.
 * Ownership: the listeners are the caller's. */
#ifndef MAROON_SERVER_LOOP_H
#define MAROON_SERVER_LOOP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <maroon/gateway.h>

#define LOOP_HOLD_US 5000
/* Packets have a turn after so much of a round, so the nodes work while the rest is read. A clock would cost more. */
#define LOOP_TURN_BYTES 32768

struct server;

/* Starts the transports. `local_listener` may be -1. Returns false if there is no memory or descriptor. */
bool loop_start(struct server *server, int listener, int local_listener);
/* For the end: from now on no connection is accepted, and idle ones are closed. true: only watchers are left. */
bool loop_drain(void);
/* After the gateway has stopped: rounds in the caller's thread, until one brings nothing. */
void loop_run(void);
/* Closes all connections. */
void loop_stop(void);

/* The first member of whatever owns a socket that is not libmicrohttpd's. A handler may free its own watcher, but no other. */
struct loop_watcher;
typedef void (*loop_handler)(struct loop_watcher *watcher, uint32_t events);
struct loop_watcher {
    loop_handler ready;
};

/* `events` are epoll's. */
bool loop_watch(int socket, struct loop_watcher *watcher, uint32_t events);
void loop_rewatch(int socket, struct loop_watcher *watcher, uint32_t events);
void loop_unwatch(int socket);
/* Under load, listeners alone are not worth a system call in every round. */
bool loop_watch_listener(int socket, struct loop_watcher *watcher);
void loop_unwatch_listener(int socket);

/* A connection was resumed; a daemon without a thread does not notice that by itself. */
void loop_wake(void);

/* One more request is held. Returns until when, for loop_is_past. */
uint64_t loop_hold(void);
bool loop_is_past(uint64_t until_us);
/* One fewer. */
void loop_release(void);
/* A request got further, or a held one has its answer: another round follows at once. */
void loop_moved(void);
/* A request has been read, or answered. */
void loop_count(size_t body_bytes);
/* In a long round packets now have their turn, so answers may come and resume connections. Not from
 * libmicrohttpd's notifications: around those it may hold the lock that resuming takes. */
void loop_take_turns(void);

#endif
