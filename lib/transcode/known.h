/* known: the texts that JSON has for protobuf's times and field masks. Pure. */
#ifndef MAROON_TRANSCODE_KNOWN_H
#define MAROON_TRANSCODE_KNOWN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KNOWN_TIME_BYTES 40

struct known_time {
    int64_t seconds;
    int32_t nanos; /* of a timestamp: forward from the second; of a duration: with its sign */
};

/* "2024-02-29T12:00:00.5+01:00", from year 1 to 9999. */
bool known_timestamp_read(const char *text, struct known_time *ret);
/* "-1.5s", up to 10,000 years. */
bool known_duration_read(const char *text, struct known_time *ret);

/* False: out of range. As short as 0, 3, 6 or 9 digits of a second allow, in UTC. */
bool known_timestamp_write(struct known_time time, char text[KNOWN_TIME_BYTES]);
bool known_duration_write(struct known_time time, char text[KNOWN_TIME_BYTES]);

/* A path of a field mask, "user.displayName" <-> "user.display_name". `to` has room for twice the
 * bytes. False: it has no such form. */
bool known_path_read(const char *text, size_t bytes, uint8_t *to, size_t *ret_bytes);
bool known_path_write(const char *path, size_t bytes, char *to, size_t *ret_bytes);

#endif
