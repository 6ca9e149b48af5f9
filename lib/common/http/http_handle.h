/* http_handle: a libcurl handle with its headers, credentials and response. It speaks HTTP/1.1, with or
 * without TLS, and ignores proxies in the environment. The caller sets the URL and timeouts, and runs it.
 *
 * Threads: one at a time.
 * Ownership: start with zeros, don't move the struct while it is open, and always close it.
 * Errors: libcurl's codes. */
#ifndef MAROON_HTTP_HANDLE_H
#define MAROON_HTTP_HANDLE_H

#include <curl/curl.h>

#include "common/buffer.h"

struct http_handle {
    CURL *easy;
    struct curl_slist *headers, *connect_to;
    struct buffer body; /* of the response, followed by a NUL */
    size_t body_max_bytes;
    bool too_large;
    char error[CURL_ERROR_SIZE];
};

/* For mutual TLS. The URL names the host that the server's certificate must list, and the connection goes
 * to `address`. Only the identity's CAs are trusted. */
struct http_identity {
    const char *key_pem, *chain_pem, *ca_pem; /* not copied: they must outlive the transfer */
    const char *address;                      /* "HOST:PORT" */
};

/* Opening a handle again resets everything but its connections. */
CURLcode http_handle_open(struct http_handle *handle, size_t body_max_bytes);
void http_handle_close(struct http_handle *handle);

CURLcode http_handle_add_header(struct http_handle *handle, const char *header);
CURLcode http_handle_use_token(struct http_handle *handle, const char *token);
CURLcode http_handle_use_identity(struct http_handle *handle, const struct http_identity *identity);
CURLcode http_handle_trust_only(struct http_handle *handle, const char *ca_file);

/* The default write function, which appends to the body of the handle in `context`. */
size_t http_handle_collect(char *bytes, size_t size, size_t count, void *context);

/* These return 0 or NULL if the response has no status or no such header. */
long http_handle_status(const struct http_handle *handle);
const char *http_handle_header(const struct http_handle *handle, const char *name);

/* Describes the failure of a transfer. */
const char *http_handle_error(const struct http_handle *handle, CURLcode code);

#endif
