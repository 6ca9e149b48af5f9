#include "common/http/http_identity.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

static CURLcode set_pem(CURL *easy, CURLoption option, const char *pem) {
    struct curl_blob blob = {(void *)(uintptr_t)pem, strlen(pem), CURL_BLOB_NOCOPY};
    return curl_easy_setopt(easy, option, &blob);
}

CURLcode http_identity_apply(CURL *easy, const struct http_identity *identity,
                             struct curl_slist **ret_list) {
    char connect_to[256];
    snprintf(connect_to, sizeof connect_to, "::%s", identity->address);
    *ret_list = curl_slist_append(NULL, connect_to);
    if (!*ret_list)
        return CURLE_OUT_OF_MEMORY;
    /* This fails only with TLS libraries that have no such default to remove. */
    (void)curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
    if (curl_easy_setopt(easy, CURLOPT_CONNECT_TO, *ret_list) ||
        curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "https") ||
        curl_easy_setopt(easy, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_3) ||
        curl_easy_setopt(easy, CURLOPT_SSL_SESSIONID_CACHE, 0L) ||
        curl_easy_setopt(easy, CURLOPT_CAINFO, NULL) ||
        set_pem(easy, CURLOPT_CAINFO_BLOB, identity->ca_pem) ||
        set_pem(easy, CURLOPT_SSLCERT_BLOB, identity->chain_pem) ||
        set_pem(easy, CURLOPT_SSLKEY_BLOB, identity->key_pem))
        return CURLE_NOT_BUILT_IN;
    return CURLE_OK;
}
