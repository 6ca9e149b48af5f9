/* number: parses JSON numbers exactly. Unlike with a double, an integer keeps all 64 bits in any
 * notation (100, 1e2, 100.0). Input is NUL-terminated. Pure. */
#ifndef MAROON_TRANSCODE_NUMBER_H
#define MAROON_TRANSCODE_NUMBER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Returns the length of the JSON number at `at`, or 0. */
size_t number_length(const char *at, const char *end);

/* These return false if the text is not a JSON number, has a fraction, or is out of range.
 * Leading zeros are accepted. */
bool number_unsigned(const char *text, uint64_t max, uint64_t *ret);
bool number_signed(const char *text, int64_t min, int64_t max, int64_t *ret);

/* These return false if the text is not a number, or overflows. */
bool number_double(const char *text, double *ret);
bool number_float(const char *text, float *ret);

/* Whether `text` is an integer whose digits a double does not keep. */
bool number_is_rounded(const char *text);

#endif
