/* From a request to the bytes that libcurl sends: URL and headers. */
#include <curl/curl.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "controlplane/store/s3_internal.h"
#include "maroon/error.h"

#define CONNECT_TIMEOUT_MS 5000
#define BULK_BYTES 262144 /* answers that may be larger */
#define LINE_BYTES 192

/* Content-MD5 is Base64 of the hash whose hex we have. */
static void content_md5(const char *hex, char ret_text[32]) {
    unsigned char hash[16];
    size_t count = 0;
    sodium_hex2bin(hash, sizeof hash, hex, 32, NULL, &count, NULL);
    sodium_bin2base64(ret_text, 32, hash, count, sodium_base64_VARIANT_ORIGINAL);
}

void s3_escape(struct buffer *out, const char *text, size_t count) {
    if (count == 0) /* libcurl would take the whole string */
        return;
    char *escaped = curl_easy_escape(NULL, text, (int)count);
    if (escaped)
        buffer_add(out, escaped, strlen(escaped));
    else
        out->failed = true;
    curl_free(escaped);
}

static int compare_parameters(const void *left, const void *right) {
    return strcmp(((const struct s3_parameter *)left)->name,
                  ((const struct s3_parameter *)right)->name);
}

/* libcurl 7.88 signs the URL as it is, so this writes its canonical form. */
static void write_url(const struct s3_request *request, const struct s3_place *place,
                      struct buffer *url) {
    buffer_printf(url, "%s://%s/", place->https ? "https" : "http", place->host);
    if (place->path_style)
        buffer_printf(url, "%s%s", request->s3->bucket, *request->key ? "/" : "");
    for (const char *at = request->key; *at;) {
        const size_t count = strcspn(at, "/");
        s3_escape(url, at, count);
        at += count;
        if (*at)
            buffer_add(url, at++, 1);
    }

    struct s3_parameter query[S3_QUERY_MAX];
    memcpy(query, request->query, sizeof query);
    qsort(query, request->query_count, sizeof *query, compare_parameters);
    for (size_t i = 0; i < request->query_count; i++) {
        buffer_printf(url, "%c%s=", i ? '&' : '?', query[i].name);
        s3_escape(url, query[i].value, strlen(query[i].value));
    }
}

int s3_request_send(struct s3_request *request, const struct s3_keys *keys,
                    void (*done)(void *context, const struct http_answer *answer)) {
    struct s3_store *s3 = request->s3;
    const struct s3_place *place = request->redirect ? request->redirect : &s3->place;
    struct buffer url = {0};
    write_url(request, place, &url);
    struct http_tls tls = {.ca_file = s3->ca_file};
    bool body = request->body || strcmp(request->method, "POST") == 0;
    struct http_options options = {
        .url = buffer_text(&url),
        .method = request->method,
        .body = body ? (request->body ? request->body : "") : NULL,
        .body_bytes = request->body_bytes,
        .body_borrowed = true,
        .send_max_bytes_per_s = s3->store.upload_bytes_per_s,
        .connect_timeout_ms = CONNECT_TIMEOUT_MS,
        .stall_timeout_s = s3->stall_timeout_s,
        .answer_max_bytes = request->answer_max_bytes,
        .bulk = request->answer_max_bytes > BULK_BYTES,
        .headers = {"content-type: application/octet-stream"},
        .aws_keys = &(struct http_aws_keys){"s3", place->region, keys->access_key, keys->secret_key,
                                            keys->token},
        .tls = &tls,
        .done = done,
        .context = request,
    };

    char lines[S3_HEADERS_MAX + 2][LINE_BYTES], md5[32];
    size_t count = 0;
    snprintf(lines[count++], LINE_BYTES, "x-amz-content-sha256: %s", request->body_sha256);
    if (request->body_md5[0]) {
        content_md5(request->body_md5, md5);
        snprintf(lines[count++], LINE_BYTES, "content-md5: %s", md5);
    }
    for (size_t i = 0; i < request->header_count; i++)
        snprintf(lines[count++], LINE_BYTES, "%s: %s", request->headers[i].name,
                 request->headers[i].value);
    for (size_t i = 0; i < count; i++)
        options.headers[1 + i] = lines[i];

    const int error =
        url.failed ? MRN_ERR_NO_MEMORY : http_client_call(s3->http, &options, &request->call);
    buffer_free(&url);
    return error;
}
