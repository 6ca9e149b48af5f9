/* Exact conversion between decimal and binary floating point, for the magnitudes that 128-bit integers
 * can handle. Results equal those of strtod and printf, which callers use for all other values. Pure. */
#ifndef MAROON_TRANSCODE_DECIMAL_H
#define MAROON_TRANSCODE_DECIMAL_H

#include <stdbool.h>
#include <stdint.h>

/* digits * 10^exponent */
struct decimal {
    uint64_t digits;
    int exponent;
};

/* Rounds to the precision of a double, or of a float if `single`. False: outside the supported range. */
bool decimal_to_binary(struct decimal number, bool single, double *ret);

/* Rounds a positive, finite value to the fewest digits that read back as that value, but to at least 15,
 * or 6 if it is a float. Returns their number, or 0 outside the supported range. */
int decimal_from_binary(double value, bool single, struct decimal *ret);

#endif
