/* Calls and watches of maroon/client.h with a callback of any type, for the typed clients. The call
 * stores the closure, so that they need no memory of their own. libmaroon does not export these.
 *
 * Threads, ownership, errors: as mrn_client_submit and mrn_client_watch. The closure is copied. */
#ifndef MAROON_GATEWAY_CLIENT_CLOSURE_H
#define MAROON_GATEWAY_CLIENT_CLOSURE_H

#include <maroon/client.h>

struct client_closure {
    void (*deliver)(const struct client_closure *closure, const struct mrn_client_result *result);
    void (*callback)(void); /* these four are for `deliver` */
    void *user;
    const void *context;
    uint64_t ticket;
};

int client_submit_closure(struct mrn_client *client, const struct mrn_client_request *request,
                          const struct client_closure *closure);

int client_watch_closure(struct mrn_client *client, const struct mrn_client_request *request,
                         const struct client_closure *closure, struct mrn_client_watch **ret_watch);

#endif
