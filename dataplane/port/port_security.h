/* The part of a port that exists only with security on. It secures the session table, carries messages
 * between the table and the TLS engine, and applies changes of the identity and of the revoked names.
 *
 * Threads: the port's. Only open and close block or allocate. After a handshake or such a change, the
 * port briefly takes the mutex of security.h.
 * Ownership: the table and `security` must outlive it. */
#ifndef MAROON_PORT_SECURITY_H
#define MAROON_PORT_SECURITY_H

#include "common/sleeper.h"
#include "dataplane/net/session.h"

struct port_security;
struct security;

/* `config` is the table's. Returns 0, MRN_ERR_NO_MEMORY or MRN_ERR_IO. */
int port_security_open(struct security *security, struct net_sessions *sessions,
                       const struct net_session_config *config, struct port_security **ret_secure);
void port_security_close(struct port_security *secure); /* NULL is allowed; wipes the keys */

void port_security_wakes(struct port_security *secure, struct sleeper *sleeper);
bool port_security_has_work(const struct port_security *secure);

/* Before and after the packets of a pass. Passes with nothing but data may skip both for a moment. */
void port_security_begin(struct port_security *secure, uint64_t now_us);
void port_security_end(struct port_security *secure);

#endif
