/* sim_expiry_app: the methods of leases.proto. They report what does not hold in sim_calls_wrong. They
 * have a file of their own, because maroon/app.h conflicts with the node's headers. One thread. */
#ifndef MAROON_SIM_EXPIRY_APP_H
#define MAROON_SIM_EXPIRY_APP_H

#include <stdint.h>

#include <maroon/module.h>

#define SIM_LEASES 12

enum sim_lease_kind {
    SIM_LEASE_FUTURE,
    SIM_LEASE_WATCHED, /* the same, and then waits without a limit until the row changes */
    SIM_LEASE_PAST,
    SIM_LEASE_FOREVER,
    SIM_LEASE_DELETE,
    SIM_LEASE_FAIL, /* writes a time in the past, and then fails */
    SIM_LEASE_KINDS
};

extern const struct mrn_module sim_leases_module;
/* Set by Audit: the earliest time of a lease that exists; UINT64_MAX: there is none. */
extern uint64_t sim_leases_first_us;

/* The state of a waiting call. */
struct sim_lease_wait {
    uint64_t change, number;
};
extern struct sim_lease_wait sim_lease_wait;
uint32_t sim_lease_resume(void);

#endif
