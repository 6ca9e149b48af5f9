/* row_key: finds the row that a request's `table` and `key` name. The row need not exist.
 *
 * Threads: any, with the state lock. */
#ifndef MAROON_READER_FEED_ROW_KEY_H
#define MAROON_READER_FEED_ROW_KEY_H

#include "capture/capture.h"
#include "reader/reader.h"

/* `table` is a name such as "shop.Order". `key` is the value as text, or for a key of several fields a
 * JSON array of strings or integers. Returns the row's stored_row_hash, or false and a message. */
bool row_key_hash(const struct capture *capture, const char *table, const char *key,
                  uint64_t *ret_hash, char ret_error[READER_ERROR_BYTES]);

#endif
