/* ctl_tls: the identity with which maroonctl calls nodes, and messages for its failures. */
#ifndef MAROON_CTL_TLS_H
#define MAROON_CTL_TLS_H

#include <curl/curl.h>
#include <stdbool.h>

#define CTL_TLS_MESSAGE_BYTES 1024

/* Calls use TLS with this identity from now on; NULL or "": plain HTTP. The path stays the caller's.
 * The file is read at the first call, because many commands call no node; if that fails, the program
 * exits with status 2. */
void ctl_tls_use(const char *identity_path);
bool ctl_tls_is_used(void);

/* Points a handle at a path on a node, with TLS if there is an identity. The caller frees *ret_list
 * with curl_slist_free_all after the transfer. */
CURLcode ctl_tls_direct(CURL *easy, const char *address, const char *path,
                        struct curl_slist **ret_list);

/* Whether a transfer failed in its TLS handshake; then the message gives the cause and the fix.
 * `detail` is libcurl's error text. */
bool ctl_tls_explain(CURLcode code, const char *detail, char ret_message[CTL_TLS_MESSAGE_BYTES]);

#endif
