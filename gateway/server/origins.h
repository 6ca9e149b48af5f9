/* origins: decides whether the web page behind a request may use this gateway.
 *
 * Browsers identify the page in Origin and Sec-Fetch-Site, which a page cannot forge. Other
 * clients send neither, and are not checked. The gateway's own host is the request's Host. The
 * owner of a DNS name can point it here (DNS rebinding), so over plain HTTP only IP addresses,
 * localhost and names without a dot are trusted.
 *
 * Pure.
 * Threads: any. */
#ifndef MAROON_ORIGINS_H
#define MAROON_ORIGINS_H

#include <stdbool.h>

enum origins_page {
    ORIGINS_OWN = 0, /* no page, or one of the gateway's own host */
    ORIGINS_ALLOWED, /* listed; it may also read the responses */
    ORIGINS_FOREIGN
};

/* `allowed`: "https://a.example,http://localhost:3000", or "*" for every page. The others are
 * headers; NULL: absent. */
enum origins_page origins_judge(const char *allowed, const char *origin, const char *fetch_site,
                                const char *host);

/* Whether the request comes from a page of the gateway's own host, or from one that is listed by name. `*` does not count. */
bool origins_trusts(const char *allowed, const char *origin, const char *fetch_site,
                    const char *host);

/* Whether the origin of a URL, which may be NULL, is listed by name. */
bool origins_lists_url(const char *allowed, const char *url);

/* Whether a GET may return application data. Over plain HTTP, a same-origin GET does not
 * identify its page, so a host name that could be rebound must be listed in `allowed`. */
bool origins_may_get(const char *allowed, const char *origin, const char *fetch_site,
                     const char *host);

/* Validates `allowed`. Returns NULL, or a message about the entry that it copies to `ret_entry`,
 * truncated to `room` bytes. */
const char *origins_check(const char *allowed, char *ret_entry, unsigned room);

#endif
