/* app_image: converts between encoded messages and images in hexadecimal (docs/internals/abi.md). It
 * trusts nothing in an image.
 *
 * Threads: one. Ownership: an image holds one message, until it is used again.
 * Errors: functions return NULL, or a message that is valid as long as that. */
#ifndef MAROON_CTL_APP_IMAGE_H
#define MAROON_CTL_APP_IMAGE_H

#include <jansson.h>

#include "ctl/app/app_outside.h"
#include "schema/spans.h"

struct app_image {
    struct schema_memory memory; /* addresses are offsets in `bytes` */
    uint8_t *bytes;              /* starts with the struct */
    size_t used_bytes;
    char error[SCHEMA_ERROR_BYTES];
};

/* Returns false without memory. The image must not move while it is open. */
bool app_image_open(struct app_image *image);
void app_image_close(struct app_image *image);

/* Loads an image for encoding. "" is a message with default values. */
const char *app_image_read(struct app_image *image, const struct schema_message *type,
                           const char *hex);

/* Decodes a message, and returns its image as a new JSON string. */
const char *app_image_write(struct app_image *image, const struct schema_message *type,
                            struct app_bytes message, json_t **ret_hex);

#endif
