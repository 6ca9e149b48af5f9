#include "gateway/server/origins.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

struct text {
    const char *at;
    size_t length;
};

static bool equal(struct text a, struct text b) {
    return a.length == b.length && !strncasecmp(a.at, b.at, a.length);
}

static bool ends_with(struct text t, const char *end) {
    size_t length = strlen(end);
    return t.length >= length && !strncasecmp(t.at + t.length - length, end, length);
}

/* The next entry of a comma-separated list, blanks around it aside. */
static bool next_entry(const char **cursor, struct text *ret_entry) {
    const char *at = *cursor + strspn(*cursor, ", \t");
    size_t length = strcspn(at, ",");
    *cursor = at + length;
    while (length && (at[length - 1] == ' ' || at[length - 1] == '\t'))
        length--;
    *ret_entry = (struct text){at, length};
    return length > 0;
}

static struct text without_end(struct text t, const char *end) {
    if (ends_with(t, end))
        t.length -= strlen(end);
    return t;
}

/* An origin as browsers write it: without a slash at the end, nor the port that goes without
 * saying. */
static struct text plain(struct text origin) {
    origin = without_end(origin, "/");
    return origin.length > 8 && !strncasecmp(origin.at, "https://", 8) ? without_end(origin, ":443")
                                                                       : without_end(origin, ":80");
}

static bool has_entry(const char *allowed, struct text wanted) {
    struct text entry;
    while (next_entry(&allowed, &entry))
        if (equal(plain(entry), wanted))
            return true;
    return false;
}

static bool listed(const char *allowed, struct text origin) {
    return has_entry(allowed, origin) || has_entry(allowed, (struct text){"*", 1});
}

/* Could a stranger's DNS give this host our address? */
static bool is_dns_name(struct text host) {
    if (*host.at == '[') /* IPv6 */
        return false;
    const char *colon = memchr(host.at, ':', host.length);
    if (colon)
        host.length = (size_t)(colon - host.at);
    return strspn(host.at, "0123456789.") < host.length && memchr(host.at, '.', host.length) &&
           !ends_with(host, ".localhost");
}

static bool is_own(struct text origin, const char *host) {
    bool secure = origin.length > 8 && !strncasecmp(origin.at, "https://", 8);
    size_t scheme = secure ? 8 : 7;
    if (!host || !*host || origin.length <= scheme ||
        (!secure && strncasecmp(origin.at, "http://", 7)))
        return false;
    struct text asked = without_end((struct text){host, strlen(host)}, secure ? ":443" : ":80");
    return equal((struct text){origin.at + scheme, origin.length - scheme}, asked) &&
           (secure || !is_dns_name(asked));
}

enum origins_page origins_judge(const char *allowed, const char *origin, const char *fetch_site,
                                const char *host) {
    if (!origin && !fetch_site)
        return ORIGINS_OWN;
    struct text page = plain((struct text){origin ? origin : "", origin ? strlen(origin) : 0});
    if (listed(allowed, page))
        return ORIGINS_ALLOWED;
    if (fetch_site) /* by its own view, whatever a proxy made of Host; "none": typed by the user */
        return strcasecmp(fetch_site, "same-origin") && strcasecmp(fetch_site, "none")
                   ? ORIGINS_FOREIGN
                   : ORIGINS_OWN;
    return is_own(page, host) ? ORIGINS_OWN : ORIGINS_FOREIGN;
}

bool origins_trusts(const char *allowed, const char *origin, const char *fetch_site,
                    const char *host) {
    if (!origin && !fetch_site)
        return false;
    return origins_judge("", origin, fetch_site, host) == ORIGINS_OWN ||
           (origin && strstr(origin, "://") &&
            has_entry(allowed, plain((struct text){origin, strlen(origin)})));
}

bool origins_lists_url(const char *allowed, const char *url) {
    const char *host = url ? strstr(url, "://") : NULL;
    if (!host)
        return false;
    host += strlen("://");
    return has_entry(allowed,
                     plain((struct text){url, (size_t)(host - url) + strcspn(host, "/?#")}));
}

bool origins_may_get(const char *allowed, const char *origin, const char *fetch_site,
                     const char *host) {
    char page[300];
    if (origin || fetch_site || !host || !is_dns_name((struct text){host, strlen(host)}))
        return true; /* judged by these, or no name */
    snprintf(page, sizeof page, "http://%s", host);
    return listed(allowed, plain((struct text){page, strlen(page)}));
}

const char *origins_check(const char *allowed, char *ret_entry, unsigned room) {
    struct text entry;
    while (next_entry(&allowed, &entry)) {
        snprintf(ret_entry, room, "%.*s", (int)entry.length, entry.at);
        struct text page = without_end(entry, "/");
        const char *scheme = strstr(ret_entry, "://");
        if (equal(entry, (struct text){"*", 1}))
            continue;
        if (!scheme || scheme == ret_entry || !scheme[3])
            return "an origin is SCHEME://HOST or SCHEME://HOST:PORT, as https://app.example";
        size_t head = (size_t)(scheme - ret_entry) + 3;
        for (size_t i = head; i < page.length; i++)
            if (strchr("/?#@* ", page.at[i]))
                return "an origin is SCHEME://HOST[:PORT] alone, without a path or a wildcard; * "
                       "alone allows every page";
    }
    return NULL;
}
