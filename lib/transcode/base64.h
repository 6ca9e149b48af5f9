/* Base64 for bytes fields. libsodium's codec runs in constant time, which makes it too slow for
 * every request. Don't use this one for keys. Pure. */
#ifndef MAROON_TRANSCODE_BASE64_H
#define MAROON_TRANSCODE_BASE64_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Writes (length_bytes + 2) / 3 * 4 characters of the standard alphabet, with padding. */
void transcode_base64_encode(const uint8_t *data, size_t length_bytes, char *to);

/* Accepts the standard or the URL-safe alphabet, padded or not. `to` has room for `length_bytes`. */
bool transcode_base64_decode(const char *text, size_t length_bytes, uint8_t *to, size_t *ret_bytes);

#endif
