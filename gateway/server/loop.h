/* loop: runs the transports on the gateway library's thread, so that a call travels from its
 * socket to the nodes and back without a thread switch.
 *
 * Threads: the main thread calls start, drain and stop. The rest runs on the loop's thread: the
 * library's, or the main thread once the gateway has stopped.
 * Ownership: the listeners are the caller's. */
#ifndef MAROON_SERVER_LOOP_H
#define MAROON_SERVER_LOOP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gateway/gateway.h"

/* Packets are exchanged after this much input, so that the nodes work while the rest is read.
 * Counting bytes is cheaper than reading a clock. */
#define LOOP_TURN_BYTES 32768

struct server;

/* Starts the transports. `local_listener` may be -1. Returns false if there is no memory or descriptor. */
bool loop_start(struct server *server, int listener, int local_listener);
/* For shutdown: stops accepting connections, and closes idle ones. Returns true if only watchers
 * remain. */
bool loop_drain(void);
/* After the gateway has stopped: runs rounds on the calling thread until one finds no work. */
void loop_run(void);
/* Closes all connections. */
void loop_stop(void);

/* The first member of whatever owns a socket. A handler may free its own watcher, but no other. */
struct loop_watcher;
typedef void (*loop_handler)(struct loop_watcher *watcher, uint32_t events);
struct loop_watcher {
    loop_handler ready;
};

/* `events` are epoll's. */
bool loop_watch(int socket, struct loop_watcher *watcher, uint32_t events);
void loop_rewatch(int socket, struct loop_watcher *watcher, uint32_t events);
void loop_unwatch(int socket);

/* A request has been read. */
void loop_count(size_t body_bytes);
/* In a long round, lets the gateway send and receive packets. Requests may be resumed, but no transport is called. */
void loop_take_turns(void);

#endif
