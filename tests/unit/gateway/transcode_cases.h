/* transcode_cases: tables of texts for the transcoder's tests. A case is a JSON text and what comes
 * back of it by way of protobuf; or, behind '!', words of the refusal. */
#ifndef MAROON_TEST_TRANSCODE_CASES_H
#define MAROON_TEST_TRANSCODE_CASES_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "transcode/transcode.h"
#include <maroon/error.h>

struct transcode_case {
    const char *json, *result;
};

/* The text's way to protobuf and back; the refusal behind '!'. The caller frees it. */
static inline char *transcode_there_and_back(const ProtobufCMessageDescriptor *type,
                                             const char *json, size_t bytes) {
    char result[TRANSCODE_TEXT_BYTES + 1] = "!", *back = NULL;
    uint8_t *packed = NULL;
    size_t length;
    int error = gateway_transcode_in(type, json, bytes, &packed, &length, result + 1);
    if (error) {
        assert_int_equal(error, MRN_ERR_MALFORMED);
        assert_null(packed);
        assert_true(strlen(result) > 10);
        return strdup(result);
    }
    assert_int_equal(gateway_transcode_out(type, packed, length, &back), 0);
    free(packed);
    return back;
}

static inline void transcode_cases_check(const ProtobufCMessageDescriptor *type,
                                         const struct transcode_case *cases, size_t count) {
    for (size_t i = 0; i < count; i++) {
        const char *wanted = cases[i].result;
        char *result = transcode_there_and_back(type, cases[i].json, strlen(cases[i].json));
        if (*wanted == '!' ? *result != '!' || !strstr(result, wanted + 1) : strcmp(result, wanted))
            fail_msg("%s\nwanted: %s\nis:     %s", cases[i].json, wanted, result);
        free(result);
    }
}

#define TRANSCODE_CASES(type, ...)                                             \
    do {                                                                       \
        static const struct transcode_case cases_[] = {__VA_ARGS__};           \
        transcode_cases_check(type, cases_, sizeof cases_ / sizeof cases_[0]); \
    } while (0)

#endif
