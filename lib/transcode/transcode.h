/* transcode: JSON <-> protobuf bytes, by protobuf-c's descriptors and protobuf's JSON mapping.
 *
 *   in       both spellings of a field's name; numbers quoted or not, whole ones in any form (100,
 *            1e2, 100.0) with all their 64 bits; bytes as base64, standard or URL-safe, padded or
 *            not; enums by name or number; null = absent
 *   refused  unknown fields, a field or a key given twice, numbers out of range, text that is not
 *            UTF-8; in JSON and in protobuf, messages nested deeper than 32
 *   out      lowerCamelCase, 64-bit integers as strings; what can't be absent is printed when it is
 *            zero, too
 *
 * Maps, Timestamp, Duration, wrappers, Struct, Value, FieldMask have the forms of the mapping; an
 * Any holds the types that plan_find knows. Text may have U+0000, also in keys of maps;
 * a handler that reads text as a C string sees it up to there.
 *
 * Threads: any.
 * Ownership: results are malloc'ed, the caller frees them.
 * Errors: enum mrn_error, with a sentence for the client. */
#ifndef MAROON_TRANSCODE_H
#define MAROON_TRANSCODE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#define TRANSCODE_TEXT_BYTES 256

/* Canonical protobuf bytes of a JSON object. MALFORMED, NO_MEMORY. */
int gateway_transcode_in(const ProtobufCMessageDescriptor *type, const char *json,
                         size_t json_bytes, uint8_t **ret_bytes, size_t *ret_length_bytes,
                         char *ret_error);

/* The same of what a program that we do not run has written: fields and names of enums that are not known
 * are skipped, and so is null in a list or a map. A number may fill a string, or a Timestamp with seconds since 1970. Its
 * refusals show no values. */
int gateway_transcode_lenient(const ProtobufCMessageDescriptor *type, const char *json,
                              size_t json_bytes, uint8_t **ret_bytes, size_t *ret_length_bytes,
                              char *ret_error);

/* Either of the two, for a tree that json_read has parsed. */
struct json_t;
int gateway_transcode_value(const ProtobufCMessageDescriptor *type, struct json_t *value,
                            bool lenient, uint8_t **ret_bytes, size_t *ret_length_bytes,
                            char *ret_error);

/* Canonical protobuf bytes of protobuf bytes: checked against the type. Same errors. */
int gateway_transcode_check(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                            size_t length_bytes, uint8_t **ret_bytes, size_t *ret_length_bytes,
                            char *ret_error);

/* JSON text (NUL-terminated) of protobuf bytes. Same errors. */
int gateway_transcode_out(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                          size_t length_bytes, char **ret_json);

/* The same, but MISMATCH when the type lacks fields that the bytes have: they would be left out. */
int gateway_transcode_out_whole(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                                size_t length_bytes, char **ret_json);

enum transcode_style {
    TRANSCODE_REST =
        1, /* the response's header fields are left out, and every Timestamp has a fraction */
    TRANSCODE_NULLS = 2, /* an unset field is null, unless it is in a oneof */
    TRANSCODE_INT64_NUMBERS = 4,
    TRANSCODE_PROTO_NAMES = 8
};

/* As gateway_transcode_out, with the flags of enum transcode_style. A `number` other than 0 selects the value of that field:
 * an absent message is then written as one without fields, and any other absent field as null. */
int gateway_transcode_out_styled(const ProtobufCMessageDescriptor *type, uint32_t number,
                                 unsigned style, const uint8_t *bytes, size_t length_bytes,
                                 char **ret_json);

/* Whether that JSON has all that the bytes have: fields that the type lacks are left out. */
bool gateway_transcode_whole(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                             size_t length_bytes);

#endif
