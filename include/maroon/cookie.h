/* cookie: builds the value of a Set-Cookie field, and decodes the cookie when it comes back
 * (docs/reference/rest-routes.md).
 *
 * Ownership: results are in memory from mrn_alloc, which lasts until the call ends.
 * Threads: that of the call.
 * Errors: an invalid name, path or domain stops the call. */
#ifndef MAROON_COOKIE_H
#define MAROON_COOKIE_H

#include <maroon/values.h>

enum mrn_same_site { MRN_SAME_SITE_LAX = 0, MRN_SAME_SITE_STRICT, MRN_SAME_SITE_NONE };

#define MRN_COOKIE_DELETE (-1)

/* Zeros give "Path=/; SameSite=Lax; Secure; HttpOnly". */
struct mrn_cookie_options {
    int64_t max_age_s; /* 0: until the browser closes; or MRN_COOKIE_DELETE */
    const char *path, *domain;
    enum mrn_same_site same_site;
    bool allow_http;    /* leaves out Secure */
    bool allow_scripts; /* leaves out HttpOnly */
};

/* mrn_cookie_format("theme", request->theme, .max_age_s = 3600): a struct mrn_string for a Set-Cookie field. The
 * value is a string, bytes or a C string. What a cookie cannot hold is percent-encoded. */
#define mrn_cookie_format(name, value, ...)                  \
    mrn_cookie_write(MRN_ALLOCATOR, (name), MRN_VIEW(value), \
                     __extension__(struct mrn_cookie_options){__VA_ARGS__})

/* Reverses that encoding, and keeps a malformed escape as it is. Returns a struct mrn_bytes, because a client can
 * send escapes that are not UTF-8. */
#define mrn_cookie_decode(value) mrn_cookie_read(MRN_ALLOCATOR, MRN_VIEW(value))

/* ---- what the macros call ---- */

static inline bool mrn_cookie_allows(char character, const char *forbidden) {
    while (*forbidden != '\0' && *forbidden != character)
        forbidden++;
    return character >= ' ' && character <= '~' && *forbidden == '\0';
}

static inline bool mrn_cookie_allows_all(const char *text, const char *forbidden) {
    while (mrn_cookie_allows(*text, forbidden))
        text++;
    return *text == '\0';
}

static inline const char *mrn_cookie_encode(mrn_allocator *alloc, struct mrn_string value) {
    char *encoded = alloc(UINT64_C(3) * value.length_bytes + 1), *to = encoded;
    for (uint32_t i = 0; i < value.length_bytes; i++) {
        if (mrn_cookie_allows(value.data[i], " \"%,;\\")) {
            *to++ = value.data[i];
        } else {
            *to++ = '%';
            *to++ = "0123456789ABCDEF"[(uint8_t)value.data[i] >> 4];
            *to++ = "0123456789ABCDEF"[(uint8_t)value.data[i] & 15];
        }
    }
    *to = '\0';
    return encoded;
}

static inline struct mrn_string mrn_cookie_write(mrn_allocator *alloc, const char *name,
                                                 struct mrn_string value,
                                                 struct mrn_cookie_options options) {
    const char *path = options.path ? options.path : "/",
               *domain = options.domain ? options.domain : "";
    if (*name == '\0' || !mrn_cookie_allows_all(name, " \"(),/:;<=>?@[\\]{}"))
        mrn_call_stop(MRN_CODE_INTERNAL,
                      "a cookie's name is invalid; use letters, digits, - and _");
    if (!mrn_cookie_allows_all(path, ";") || !mrn_cookie_allows_all(domain, ";"))
        mrn_call_stop(MRN_CODE_INTERNAL,
                      "a cookie's path and domain must be printable ASCII without \";\"");

    const long long max_age_s = options.max_age_s > 0 ? options.max_age_s : 0;
    const char *max_age =
        options.max_age_s ? mrn_string_format(alloc, "; Max-Age=%lld", max_age_s).data : "";
    const char *same_site = options.same_site == MRN_SAME_SITE_STRICT ? "Strict"
                            : options.same_site == MRN_SAME_SITE_NONE ? "None"
                                                                      : "Lax";
    return mrn_string_format(alloc, "%s=%s%s%s%s; Path=%s; SameSite=%s%s%s", name,
                             mrn_cookie_encode(alloc, value), max_age, *domain ? "; Domain=" : "",
                             domain, path, same_site, options.allow_http ? "" : "; Secure",
                             options.allow_scripts ? "" : "; HttpOnly");
}

/* Returns the value of the hexadecimal digit at this position, or -1. */
static inline int mrn_cookie_digit(struct mrn_string text, uint32_t at) {
    const int digit = at < text.length_bytes ? (uint8_t)text.data[at] : 0, letter = digit | 0x20;
    if (digit >= '0' && digit <= '9')
        return digit - '0';
    return letter >= 'a' && letter <= 'f' ? letter - 'a' + 10 : -1;
}

static inline struct mrn_bytes mrn_cookie_read(mrn_allocator *alloc, struct mrn_string value) {
    uint8_t *decoded = alloc(value.length_bytes + UINT64_C(1));
    uint32_t length_bytes = 0;
    for (uint32_t at = 0; at < value.length_bytes;) {
        const int high = mrn_cookie_digit(value, at + 1), low = mrn_cookie_digit(value, at + 2);
        const bool is_escape = value.data[at] == '%' && high >= 0 && low >= 0;
        decoded[length_bytes++] = (uint8_t)(is_escape ? 16 * high + low : value.data[at]);
        at += is_escape ? 3 : 1;
    }
    return (struct mrn_bytes){decoded, length_bytes};
}

#endif
