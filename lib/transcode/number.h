/* number: JSON's numbers as text, without a loss: a whole number keeps all its 64 bits in each of
 * its forms (100, 1e2, 100.0), as a double would not. Texts are NUL-terminated. Pure. */
#ifndef MAROON_TRANSCODE_NUMBER_H
#define MAROON_TRANSCODE_NUMBER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Length of the number that stands at `at` by JSON's grammar; 0: none. */
size_t number_length(const char *at, const char *end);

/* The number's value; false: no number by the grammar (leading zeros are let pass), one with a
 * fraction, or out of range. */
bool number_unsigned(const char *text, uint64_t max, uint64_t *ret);
bool number_signed(const char *text, int64_t min, int64_t max, int64_t *ret);

/* False: no number, or too large. */
bool number_double(const char *text, double *ret);
bool number_float(const char *text, float *ret);

/* Whether `text` is an integer whose digits a double does not keep. */
bool number_is_rounded(const char *text);

#endif
