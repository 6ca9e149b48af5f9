/* The HTTP/1.1 parser must see the same requests however their bytes are split. The first byte is the size of the pieces. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/server/http1_parser.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void mix(uint64_t *hash, const void *bytes, size_t length) {
    for (size_t i = 0; i < length; i++)
        *hash = (*hash ^ ((const uint8_t *)bytes)[i]) * UINT64_C(0x100000001b3);
}

static void mix_field(void *hash, const char *name, const char *value) {
    assert(!strpbrk(name, "\r\n") && !(value && strpbrk(value, "\r\n")));
    mix(hash, name, strlen(name) + 1);
    mix(hash, value, value ? strlen(value) + 1 : 0);
}

static uint64_t hash_requests(const uint8_t *data, size_t size, size_t piece_bytes) {
    struct http1_parser parser = {0};
    struct fields fields;
    uint64_t hash = 1;
    fields_init(&fields);
    for (size_t at = 0, end = 0, count = 0; !parser.error; at += count) {
        char *input = malloc(end > at ? end - at : 1); /* exact, so that ASan sees any overrun */
        memcpy(input, data + at, end - at);
        enum http1_event event = http1_parse(&parser, &fields, input, end - at, &count);
        free(input);
        assert(count <= end - at && (event == HTTP1_ERROR) == (parser.error != NULL));
        if (event == HTTP1_MORE && end == size)
            break;
        if (event == HTTP1_MORE)
            end = size - end < piece_bytes ? size : end + piece_bytes;
        else if (event == HTTP1_DATA)
            mix(&hash, data + at, count);
        else if (event == HTTP1_END || event == HTTP1_ERROR) {
            mix_field(&hash, fields_text(&fields, fields.method_at),
                      fields_text(&fields, fields.path_at));
            fields_each(&fields, TRANSPORT_HEADER, mix_field, &hash);
            fields_each(&fields, TRANSPORT_ARGUMENT, mix_field, &hash);
            mix(&hash, &at, sizeof at);
            fields_free(&fields);
            fields_init(&fields);
            parser = (struct http1_parser){.error = parser.error};
        }
    }
    fields_free(&fields);
    return hash + (uintptr_t)parser.error;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size &&
        hash_requests(data + 1, size - 1, size) != hash_requests(data + 1, size - 1, data[0] + 1u))
        abort();
    return 0;
}
