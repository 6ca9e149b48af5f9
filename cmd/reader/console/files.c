#include "reader/console/files.h"

#include <stdio.h>
#include <string.h>

#include "common/embedded.h"

#define STATIC_PREFIX "/console/static/"
#define API_PREFIX "/console/api/"

/* Trusted Types make the browser refuse innerHTML and the like, so data cannot become markup. */
#define POLICY                                                                              \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src " \
    "'self'; "                                                                              \
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "                         \
    "require-trusted-types-for 'script'; trusted-types 'none'"

extern const struct embedded_file console_files[]; /* web/ */

/* meson.build lists the same suffixes. */
static const char *content_type(const char *path) {
    const char *suffix = strrchr(path, '.');
    return !strcmp(suffix, ".html")  ? "text/html; charset=utf-8"
           : !strcmp(suffix, ".js")  ? "text/javascript; charset=utf-8"
           : !strcmp(suffix, ".css") ? "text/css; charset=utf-8"
                                     : "image/svg+xml";
}

static const struct embedded_file *find_file(const char *path) {
    if (!strncmp(path, API_PREFIX, strlen(API_PREFIX)))
        return NULL;
    const char *name = strncmp(path, STATIC_PREFIX, strlen(STATIC_PREFIX))
                           ? "index.html"
                           : path + strlen(STATIC_PREFIX);
    for (const struct embedded_file *file = console_files; file->path; file++)
        if (!strcmp(file->path, name))
            return file;
    return NULL;
}

void console_serve_file(struct reader *reader, struct request *request) {
    (void)reader;
    const struct embedded_file *file = find_file(request_path(request));
    if (!file) {
        request_reply_error(request, 404, "the console has no such file");
        return;
    }
    char etag[32];
    snprintf(etag, sizeof etag, "\"%s\"", file->digest);
    const char *cached = request_header(request, "If-None-Match");
    request_add_header(request, "Content-Security-Policy", POLICY);
    request_add_header(request, "Cross-Origin-Opener-Policy", "same-origin");
    request_add_header(request, "Referrer-Policy", "same-origin");
    request_add_header(request, "Cache-Control", "no-cache");
    request_add_header(request, "ETag", etag);
    request_reply(request, cached && !strcmp(cached, etag) ? 304 : 200, content_type(file->path),
                  file->text, file->length_bytes);
}
