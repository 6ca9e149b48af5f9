#include "common/http/http_handle.h"

#include <stdio.h>
#include <stdlib.h>

static void clear(struct http_handle *handle, CURL *easy) {
    curl_slist_free_all(handle->headers);
    curl_slist_free_all(handle->connect_to);
    buffer_free(&handle->body);
    *handle = (struct http_handle){.easy = easy};
}

CURLcode http_handle_open(struct http_handle *handle, size_t body_max_bytes) {
    if (handle->easy)
        curl_easy_reset(handle->easy);
    CURL *easy = handle->easy ? handle->easy : curl_easy_init();
    clear(handle, easy);
    handle->body_max_bytes = body_max_bytes;
    if (!easy || curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https") ||
        curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) ||
        curl_easy_setopt(easy, CURLOPT_PROXY, "") ||
        curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, handle->error) ||
        curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, http_handle_collect) ||
        curl_easy_setopt(easy, CURLOPT_WRITEDATA, handle))
        return CURLE_OUT_OF_MEMORY;
    return CURLE_OK;
}

void http_handle_close(struct http_handle *handle) {
    curl_easy_cleanup(handle->easy);
    clear(handle, NULL);
}

/* ---- the request ---- */

static CURLcode append(CURL *easy, CURLoption option, struct curl_slist **list, const char *text) {
    struct curl_slist *longer = curl_slist_append(*list, text);
    if (!longer)
        return CURLE_OUT_OF_MEMORY;
    *list = longer;
    return curl_easy_setopt(easy, option, longer);
}

CURLcode http_handle_add_header(struct http_handle *handle, const char *header) {
    return append(handle->easy, CURLOPT_HTTPHEADER, &handle->headers, header);
}

CURLcode http_handle_use_token(struct http_handle *handle, const char *token) {
    char *header;
    if (asprintf(&header, "Authorization: Bearer %s", token) < 0)
        return CURLE_OUT_OF_MEMORY;
    CURLcode code = http_handle_add_header(handle, header);
    explicit_bzero(header, strlen(header));
    free(header);
    return code;
}

/* libcurl would also trust the system's CA directory. Without that directory it would cache the file
 * for a day, and miss a rotation. Both options fail only with TLS libraries that lack the feature. */
CURLcode http_handle_trust_only(struct http_handle *handle, const char *ca_file) {
    (void)curl_easy_setopt(handle->easy, CURLOPT_CAPATH, NULL);
    (void)curl_easy_setopt(handle->easy, CURLOPT_CA_CACHE_TIMEOUT, 0L);
    return curl_easy_setopt(handle->easy, CURLOPT_CAINFO, ca_file);
}

static CURLcode set_pem(CURL *easy, CURLoption option, const char *pem) {
    struct curl_blob blob = {(void *)(uintptr_t)pem, strlen(pem), CURL_BLOB_NOCOPY};
    return curl_easy_setopt(easy, option, &blob);
}

CURLcode http_handle_use_identity(struct http_handle *handle,
                                  const struct http_identity *identity) {
    CURL *easy = handle->easy;
    char connect_to[256];
    snprintf(connect_to, sizeof connect_to, "::%s", identity->address);
    if (http_handle_trust_only(handle, NULL) ||
        curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "https") ||
        curl_easy_setopt(easy, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_3) ||
        curl_easy_setopt(easy, CURLOPT_SSL_SESSIONID_CACHE, 0L) ||
        set_pem(easy, CURLOPT_CAINFO_BLOB, identity->ca_pem) ||
        set_pem(easy, CURLOPT_SSLCERT_BLOB, identity->chain_pem) ||
        set_pem(easy, CURLOPT_SSLKEY_BLOB, identity->key_pem))
        return CURLE_NOT_BUILT_IN;
    return append(easy, CURLOPT_CONNECT_TO, &handle->connect_to, connect_to);
}

/* ---- the response ---- */

size_t http_handle_collect(char *bytes, size_t size, size_t count, void *context) {
    struct http_handle *handle = context;
    struct buffer *body = &handle->body;
    curl_off_t announced_bytes;
    handle->too_large = size * count > handle->body_max_bytes - body->length_bytes;
    if (handle->too_large)
        return 0;
    if (!body->bytes &&
        !curl_easy_getinfo(handle->easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &announced_bytes) &&
        announced_bytes > 0 && (uint64_t)announced_bytes <= handle->body_max_bytes)
        (void)buffer_reserve(body, (size_t)announced_bytes);
    buffer_add(body, bytes, size * count);
    (void)buffer_text(body);
    return body->failed ? 0 : size * count;
}

long http_handle_status(const struct http_handle *handle) {
    long status = 0;
    (void)curl_easy_getinfo(handle->easy, CURLINFO_RESPONSE_CODE, &status);
    return status;
}

const char *http_handle_header(const struct http_handle *handle, const char *name) {
    struct curl_header *header;
    return curl_easy_header(handle->easy, name, 0, CURLH_HEADER, -1, &header) ? NULL
                                                                              : header->value;
}

const char *http_handle_error(const struct http_handle *handle, CURLcode code) {
    return handle->error[0] ? handle->error : curl_easy_strerror(code);
}
