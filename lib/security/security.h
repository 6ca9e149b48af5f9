/* The security state of one node or gateway: its mode, its current identity and the revoked names.
 *
 * Every function accepts NULL for `security`, which stands for a process with security off.
 * Threads: any. Functions marked "lock-free" may run on a dataplane thread in every pass. The others
 * take a mutex that is never held during I/O or public-key operations. */
#ifndef MAROON_SECURITY_H
#define MAROON_SECURITY_H

#include "security/identity.h"

#define SECURITY_UNTRUSTED_WARNING                                                      \
    "none of the identity's trusted CAs signed its certificate: add the missing CA or " \
    "intermediate CA"

struct alarms; /* common/alarms.h */
struct config;
struct revocations; /* security/revocations.h */
struct security;

struct security_setup {
    const char *identity_path;
    enum security_mode mode; /* not SECURITY_OFF */
    enum identity_role
        role;            /* that our certificate must list: node, gateway, or data for a reader */
    const char *cluster; /* that it must name; NULL: any, and later files must name the same */
};

/* Loads the identity, and starts a thread that loads it again within a second of a change. A file that
 * is broken, or whose chain does not fit a handshake, is an error here and an alarm later. Returns as
 * identity_load does. */
int security_open(const struct security_setup *setup, struct security **ret_security,
                  char ret_error[IDENTITY_ERROR_BYTES]);

/* The same by the keys `identity-file` and `security`. With security off, *ret_security is NULL. */
int security_open_from_config(const struct config *config, enum identity_role role,
                              struct security **ret_security, char ret_error[IDENTITY_ERROR_BYTES]);
void security_close(struct security *security);

/* Loads and checks the identity as a node or gateway would at its start, without a thread or a log line.
 * `ret_identity` may be NULL; with security off, *ret_identity is NULL. */
int security_check_config(const struct config *config, struct identity **ret_identity,
                          char ret_error[IDENTITY_ERROR_BYTES]);

/* Checks the cluster, the role, a node's DNS name and the chain's length. Returns 0 or MRN_ERR_INVALID. */
int security_check_fit(const struct security_setup *setup, const struct identity_facts *facts,
                       char ret_error[IDENTITY_ERROR_BYTES]);

/* Whether the alarm certificate_expires applies to an identity now, and then its message. */
bool security_expiry_warning(const struct identity_facts *facts,
                             char ret_text[IDENTITY_ERROR_BYTES]);

enum security_mode security_mode(const struct security *security); /* lock-free */

/* The current identity, which the caller must release. NULL with security off. */
struct identity *security_identity(struct security *security);

/* Lock-free. Increases whenever another identity is loaded. */
uint32_t security_identity_version(const struct security *security);

/* Lives as long as `security`. NULL with security off. */
struct revocations *security_revocations(struct security *security);

/* The same for the report of its links (security/report.h). */
struct security_report *security_report(struct security *security);

/* identity_verify with the current identity, and then the check for revocation. */
enum identity_refusal security_verify(struct security *security, gnutls_session_t session,
                                      uint32_t roles, struct peer_identity *ret_peer,
                                      char ret_error[IDENTITY_ERROR_BYTES]);

/* Whether a peer that was accepted earlier would be accepted now: IDENTITY_ACCEPTED, IDENTITY_REVOKED,
 * IDENTITY_EXPIRED, or IDENTITY_WRONG_CA once its CA has been dropped. */
enum identity_refusal security_recheck(struct security *security, const struct peer_identity *peer);

/* Raises the alarms about our own identity. The thread also logs each change. */
void security_identity_alarms(struct security *security, struct alarms *alarms);

#endif
