/* The service of rest.proto, and requests to its routes without a server. */
#ifndef MAROON_TESTS_REST_FIXTURE_H
#define MAROON_TESTS_REST_FIXTURE_H

#include <stdlib.h>
#include <string.h>

#include "common/percent.h"
#include "gateway/rest/fill.h"
#include "tests/unit/gateway/routed_set.h"

extern const unsigned char rest_set[];
extern const size_t rest_set_bytes;

/* It lives as long as the program. */
static inline const struct catalog_service *rest_fixture_service(void) {
    static struct plan_owner owner;
    static struct catalog_service service;
    if (!owner.declared) {
        owner.declared = routed_set_open(rest_set, rest_set_bytes, &owner);
        const struct descriptors_service *books = owner.declared->services;
        service = (struct catalog_service){
            .descriptor = books->descriptor, .routes = books->routes, .allow = books->allow};
    }
    return &service;
}

/* As rest_fill. `query` may be NULL, and is decoded in place. */
static inline int rest_fixture_fill(const struct rest_match *match, char *query, const char *body,
                                    size_t body_bytes, uint8_t **ret_bytes,
                                    size_t *ret_length_bytes, char *ret_error) {
    enum { ARGUMENTS_MAX = 32 };
    struct argument arguments[ARGUMENTS_MAX + 1] = {0};
    for (struct argument *a = arguments; query && a < arguments + ARGUMENTS_MAX; a++) {
        char *value = strsep(&query, "&"), *name = strsep(&value, "=");
        a->name = name;
        a->name_bytes = percent_decode(name, name, strlen(name));
        a->value = value;
        a->value_bytes = value ? percent_decode(value, value, strlen(value)) : 0;
    }
    struct buffer derived = {0};
    int error = rest_fill(&(struct rest_input){match, arguments, body, body_bytes, &derived},
                          ret_bytes, ret_length_bytes, ret_error);
    return error ? error : rest_append_derived(&derived, ret_bytes, ret_length_bytes);
}

#endif
