/* known: the JSON forms of Timestamp, Duration and FieldMask. Pure. */
#ifndef MAROON_TRANSCODE_KNOWN_H
#define MAROON_TRANSCODE_KNOWN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KNOWN_TIME_BYTES 40

struct known_time {
    int64_t seconds;
    int32_t nanos; /* never negative in a timestamp; has the sign of a duration */
};

/* "2024-02-29T12:00:00.5+01:00", from year 1 to 9999. */
bool known_timestamp_read(const char *text, struct known_time *ret);
/* "-1.5s", up to 10,000 years. */
bool known_duration_read(const char *text, struct known_time *ret);

/* These write UTC, with the fewest of 0, 3, 6 or 9 fractional digits. False: out of range. */
bool known_timestamp_write(struct known_time time, char text[KNOWN_TIME_BYTES]);
bool known_duration_write(struct known_time time, char text[KNOWN_TIME_BYTES]);

/* These convert a field mask's path: "user.displayName" <-> "user.display_name". `to` must hold
 * twice the input. They return false if the path cannot be converted. */
bool known_path_read(const char *text, size_t bytes, uint8_t *to, size_t *ret_bytes);
bool known_path_write(const char *path, size_t bytes, char *to, size_t *ret_bytes);

#endif
