/* sessions: sign-in to the console with the admin token.
 *
 * A session has two random secrets, and a request needs both: the id, in an HttpOnly cookie, and the
 * key, in the header Maroon-Console. Browsers send a cookie to every port of its host, so the cookie
 * alone would let another server on the reader's machine act as the user.
 *
 * Sessions are kept in memory. One ends at sign-out, after 12 hours, when the token changes, or when it
 * is the least recently used of 64 and another user signs in.
 *
 * Threads: any. */
#ifndef MAROON_READER_CONSOLE_SESSIONS_H
#define MAROON_READER_CONSOLE_SESSIONS_H

#include "controlplane/admin/admin_access.h"
#include "reader/request.h"

/* Returns whether the request belongs to a session, and the token with which that signed in. The token
 * may have been replaced since then. */
bool console_session_token(struct reader *reader, const struct request *request,
                           char ret_token[ADMIN_TOKEN_BYTES]);

/* Returns whether the user may change the cluster, and the token to send to the nodes. The token is ""
 * on a reader that has neither a token nor an identity, and therefore listens only on loopback. */
bool console_may_act(struct reader *reader, struct request *request,
                     char ret_token[ADMIN_TOKEN_BYTES]);

void console_get_session(struct reader *reader, struct request *request);
void console_sign_in(struct reader *reader, struct request *request);
void console_sign_out(struct reader *reader, struct request *request);

#endif
