/* libFuzzer target for what the gateway parses of gRPC: frames, grpc-timeout, reflection requests, gzip, encoding lists, and the
 * messages of errors. Each input goes to all of them. */
#include <assert.h>
#include <stdlib.h>

#include "common/percent.h"
#include "gateway/grpc/details.h"
#include "gateway/grpc/framing.h"
#include "gateway/grpc/gzip.h"
#include "gateway/grpc/reflection.h"
#include "proto/utf8.h"

#define INFLATED_MAX_BYTES 65536

extern const unsigned char grpc_own_files[];
extern const size_t grpc_own_files_bytes;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The catalog is empty. */
const struct catalog_service *catalog_find(const struct catalog *catalog, const char *service) {
    (void)catalog, (void)service;
    return NULL;
}

static void reflect(struct bytes request) {
    static struct files files;
    struct buffer out = {0};
    if (!files.count &&
        !files_open(&files, &(struct catalog){0}, bytes_of(grpc_own_files, grpc_own_files_bytes)))
        abort();
    if (reflection_respond(&files, request, &out)) {
        assert(pb_is_valid(request) && pb_is_valid(buffer_bytes(&out)));
        assert(pb_equal(pb_last_bytes(buffer_bytes(&out), 2), request));
    } else
        assert(!out.bytes);
    free(out.bytes);
}

static bool collect(void *user, struct bytes piece) {
    struct buffer *out = user;
    buffer_add_bytes(out, piece);
    return out->length_bytes <= INFLATED_MAX_BYTES;
}

static void read_frames(struct bytes in) {
    for (struct grpc_frame frame; grpc_read_frame(in, &frame) == GRPC_FRAME_WHOLE;) {
        uint8_t prefix[GRPC_PREFIX_BYTES];
        grpc_write_prefix(prefix, frame.flags, pb_length(frame.message));
        assert(!memcmp(prefix, in.at, sizeof prefix) && frame.message.end <= in.end);
        reflect(frame.message);
        in.at = frame.message.end;
    }
}

static void encode_error(struct bytes text) {
    struct grpc_message message;
    char decoded[sizeof message.encoded];
    grpc_encode_message(text, &message);
    size_t length = strlen(message.encoded);
    for (size_t i = 0; i < length; i++)
        assert(message.encoded[i] >= ' ' && message.encoded[i] <= '~');
    assert(length == 0 || (message.encoded[0] != ' ' && message.encoded[length - 1] != ' '));
    assert(percent_decode(decoded, message.encoded, length) == message.text_bytes);
    assert(!memcmp(decoded, message.text, message.text_bytes));
    assert(utf8_is_valid(message.text, message.text_bytes));
    struct details details = {.domain = DETAILS_DOMAIN};
    if (details_take_reason(&details, text))
        assert(text.at[strlen(details.reason)] == ':');
}

static void read_header(struct bytes value) {
    char *text = strndup((const char *)value.at, pb_length(value));
    uint64_t timeout_us;
    if (grpc_parse_timeout(text, &timeout_us))
        assert(timeout_us && timeout_us < UINT64_MAX / 2 && strlen(text) <= 9);
    bool accepted = gzip_is_accepted(text);
    assert(accepted || gzip_coding(text) != CODING_GZIP);
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct bytes in = bytes_of(data, size);
    struct buffer inflated = {0};
    read_frames(in);
    reflect(in);
    encode_error(in);
    read_header(in);
    gzip_inflate(in, collect, &inflated);
    free(inflated.bytes);
    return 0;
}
