/* What maroon's own gateway may ask of the library beside include/maroon/gateway.h. Programs that link
 * libmaroon cannot: these names do not leave it.
 *
 * Threads, ownership, errors: as gateway.h. */
#ifndef MAROON_GATEWAY_CLIENT_SYSTEM_H
#define MAROON_GATEWAY_CLIENT_SYSTEM_H

#include <maroon/gateway.h>

/* Submits a call of the system's own (WIRE_BODY_SYSTEM): of maroon.v1.Tasks. Its key is not looked at. */
int gateway_submit_system(struct mrn_gateway *gateway, const struct mrn_gateway_request *request,
                          mrn_gateway_callback callback, void *user);

/* Waits for the end of a durable call that mrn_gateway_query said to go on; its answer is as that of a
 * query, or TIMEOUT. Errors of mrn_gateway_query. */
int gateway_await(struct mrn_gateway *gateway, uint64_t id, uint64_t timeout_us,
                  mrn_gateway_callback callback, void *user);

/* The same on behalf of a caller, as mrn_gateway_query_as. */
int gateway_await_as(struct mrn_gateway *gateway, const struct mrn_gateway_caller *caller,
                     uint64_t id, uint64_t timeout_us, mrn_gateway_callback callback, void *user);

/* Makes every unanswered call whose `user` is among `users` time out within milliseconds. A
 * transaction that was sent still executes; one that was not is dropped. Sorts `users`. Only on
 * the library's thread, from a guest. */
void gateway_time_out(struct mrn_gateway *gateway, void **users, uint32_t count);

/* For how long nodes have been responding without any of them being the leader; 0 if there is a
 * leader, or no node responds. */
uint64_t gateway_leaderless_us(struct mrn_gateway *gateway);

/* While no node responds: why the handshake with one of them failed, as an enum identity_refusal
 * (proto/peer_identity.h). Otherwise, or if none failed, 0. */
uint32_t gateway_refusal(struct mrn_gateway *gateway);

/* How often a node and this gateway disagreed on whether packets may be plaintext, and the last such node. */
struct gateway_plaintext_refusal {
    uint64_t count;
    uint32_t ipv4;
    uint16_t port;
};
struct gateway_plaintext_refusal gateway_plaintext_refusal(struct mrn_gateway *gateway);

/* Durable calls that are waited for here. */
uint32_t gateway_lasting(struct mrn_gateway *gateway);

/* Whether a node has been heard that speaks a newer packet version than the first. */
bool gateway_heard_newer(struct mrn_gateway *gateway);

/* Before the first submission, once: `begun` is called whenever a durable call of this gateway waits for
 * the first time; it may wait for an outside service. On the library's thread. */
void gateway_on_begun(struct mrn_gateway *gateway, void (*begun)(void *user), void *user);

/* Work of the program that the library's thread does between its passes, so that calls need no change of threads.
 * Neither function may block. */
struct gateway_guest {
    int fd;                 /* readable when there is work */
    bool (*run)(void);      /* returns whether there was any */
    bool (*has_work)(void); /* of which `fd` does not tell */
};

/* Once; `guest` lives until the gateway has stopped. */
void gateway_host(struct mrn_gateway *gateway, const struct gateway_guest *guest);
/* By any thread, after it has made has_work true. */
void gateway_wake(struct mrn_gateway *gateway);
/* By a guest whose `run` takes long: one pass, callbacks included. */
void gateway_pass(struct mrn_gateway *gateway);

/* The library's clock. */
uint64_t gateway_clock_us(void);

#endif
