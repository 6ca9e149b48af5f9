#include "gateway/auth/verdict.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/text.h"

bool verdict_refuse(struct verdict *verdict, enum verdict_kind kind, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(verdict->text, sizeof verdict->text, format, arguments);
    va_end(arguments);
    text_clean_string(verdict->text);
    verdict->kind = kind;
    return false;
}

const char *verdict_name(enum verdict_kind kind) {
    static const char *const names[VERDICT_COUNT] = {
        [VERDICT_OK] = "ok",
        [VERDICT_MISSING] = "missing",
        [VERDICT_MALFORMED] = "malformed",
        [VERDICT_ALGORITHM] = "algorithm",
        [VERDICT_ISSUER] = "issuer",
        [VERDICT_AUDIENCE] = "audience",
        [VERDICT_CLAIM] = "claim",
        [VERDICT_EXPIRED] = "expired",
        [VERDICT_UNKNOWN_KEY] = "unknown_key",
        [VERDICT_SIGNATURE] = "signature",
        [VERDICT_TOO_LARGE] = "too_large",
        [VERDICT_UNAVAILABLE] = "unavailable",
        [VERDICT_THROTTLED] = "throttled",
        [VERDICT_FORBIDDEN] = "forbidden",
    };
    return names[kind];
}
