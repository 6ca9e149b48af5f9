/* The result of checking a credential. */
#ifndef MAROON_AUTH_VERDICT_H
#define MAROON_AUTH_VERDICT_H

#include <stdbool.h>

#define VERDICT_TEXT_BYTES 320

/* Each has a label in the metric auth_failures_total. */
enum verdict_kind {
    VERDICT_OK = 0,
    VERDICT_MISSING,
    VERDICT_MALFORMED,
    VERDICT_ALGORITHM,
    VERDICT_ISSUER,
    VERDICT_AUDIENCE,
    VERDICT_CLAIM,   /* `require` */
    VERDICT_EXPIRED, /* or not valid yet */
    VERDICT_UNKNOWN_KEY,
    VERDICT_SIGNATURE,
    VERDICT_TOO_LARGE,
    VERDICT_UNAVAILABLE, /* the credential could not be checked */
    VERDICT_THROTTLED,   /* its address has sent too many bad signatures */
    VERDICT_FORBIDDEN,
    VERDICT_COUNT
};

struct verdict {
    enum verdict_kind kind;
    char text[VERDICT_TEXT_BYTES]; /* for the client and the log; never holds a secret */
};

/* Returns false. */
__attribute__((format(printf, 3, 4))) bool
verdict_refuse(struct verdict *verdict, enum verdict_kind kind, const char *format, ...);

const char *verdict_name(enum verdict_kind kind);

#endif
