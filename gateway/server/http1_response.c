#include "gateway/server/http1_response.h"

#include <string.h>

static const char *reason_phrase(unsigned status) {
    switch (status) {
    case 101: return "Switching Protocols";
    case 200: return "OK";
    case 201: return "Created";
    case 202: return "Accepted";
    case 204: return "No Content";
    case 301: return "Moved Permanently";
    case 302: return "Found";
    case 303: return "See Other";
    case 304: return "Not Modified";
    case 307: return "Temporary Redirect";
    case 308: return "Permanent Redirect";
    case 400: return "Bad Request";
    case 401: return "Unauthorized";
    case 403: return "Forbidden";
    case 404: return "Not Found";
    case 405: return "Method Not Allowed";
    case 406: return "Not Acceptable";
    case 408: return "Request Timeout";
    case 409: return "Conflict";
    case 413: return "Content Too Large";
    case 415: return "Unsupported Media Type";
    case 421: return "Misdirected Request";
    case 422: return "Unprocessable Content";
    case 426: return "Upgrade Required";
    case 429: return "Too Many Requests";
    case 431: return "Request Header Fields Too Large";
    case 500: return "Internal Server Error";
    case 501: return "Not Implemented";
    case 503: return "Service Unavailable";
    case 504: return "Gateway Timeout";
    case 505: return "HTTP Version Not Supported";
    default: return "Unknown"; /* all other statuses; clients ignore the phrase */
    }
}

/* Collects the many short strings of a head, so that the link gets them in one piece. */
struct writer {
    struct link *link;
    bool failed;
    size_t length;
    char bytes[512];
};

static inline void add_bytes(struct writer *w, const char *text, size_t length) {
    if (length <= sizeof w->bytes - w->length) {
        memcpy(w->bytes + w->length, text, length);
        w->length += length;
        return;
    }
    w->failed |= !link_append(w->link, w->bytes, w->length) || !link_append(w->link, text, length);
    w->length = 0;
}

static inline void add(struct writer *w, const char *text) {
    add_bytes(w, text, strlen(text));
}

/* Leaves out a value that would break the line. */
static inline void add_header(struct writer *w, const char *name, const char *value) {
    size_t length = strcspn(value, "\r\n");
    if (value[length])
        return;
    add(w, "\r\n");
    add(w, name);
    add(w, ": ");
    add_bytes(w, value, length);
}

bool http1_append_head(struct link *link, const struct response *response, bool http_1_1,
                       bool keeps_alive) {
    char number[RESPONSE_NUMBER_BYTES];
    struct writer w; /* `bytes` is not cleared */
    w.link = link;
    w.failed = false;
    w.length = 0;
    add(&w, "HTTP/1.1 ");
    add(&w, response_number(response->status, number));
    add(&w, " ");
    add(&w, reason_phrase(response->status));
    add_header(&w, "Date", response_date());
    if (response->status == 101)
        add_header(&w, "Connection", "Upgrade");
    else if (!keeps_alive || !http_1_1)
        add_header(&w, "Connection", keeps_alive ? "Keep-Alive" : "close");
    if (response->type)
        add_header(&w, "Content-Type", response->type);
    for (struct response_header header = {0}; response_next_header(response, &header);)
        add_header(&w, header.name, header.value);
    if (response->stream && http_1_1)
        add_header(&w, "Transfer-Encoding", "chunked");
    else if (!response->stream && !response_is_bodiless(response))
        add_header(&w, "Content-Length", response_number(response->body_bytes, number));
    add(&w, "\r\n\r\n");
    return !w.failed && link_append(link, w.bytes, w.length);
}
