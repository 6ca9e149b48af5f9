/* http_identity: configures a libcurl handle for mutual TLS with a node's admin port.
 *
 * The URL names the host that the server's certificate must list, and the connection goes to `address`.
 * Only the identity's CAs are trusted.
 * Threads: any. */
#ifndef MAROON_HTTP_IDENTITY_H
#define MAROON_HTTP_IDENTITY_H

#include <curl/curl.h>

struct http_identity {
    const char *key_pem, *chain_pem, *ca_pem; /* not copied: they must outlive the transfer */
    const char *address;                      /* "HOST:PORT" */
};

/* The caller frees *ret_list with curl_slist_free_all after the transfer, even on failure. */
CURLcode http_identity_apply(CURL *easy, const struct http_identity *identity,
                             struct curl_slist **ret_list);

#endif
