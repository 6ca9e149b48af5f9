#include "gateway/grpc/framing.h"

#include "proto/utf8.h"

#define TIMEOUT_DIGITS_MAX 8

enum grpc_framing grpc_read_frame(struct bytes in, struct grpc_frame *ret_frame) {
    *ret_frame = (struct grpc_frame){.flags = pb_length(in) ? *in.at : 0, .message = pb_text("")};
    if (ret_frame->flags & ~GRPC_FLAG_COMPRESSED)
        return GRPC_FRAME_BAD_FLAGS;
    if (pb_length(in) < GRPC_PREFIX_BYTES)
        return GRPC_FRAME_NO_PREFIX;
    for (int i = 1; i < GRPC_PREFIX_BYTES; i++)
        ret_frame->length_bytes = ret_frame->length_bytes << 8 | in.at[i];
    in.at += GRPC_PREFIX_BYTES;
    bool whole = ret_frame->length_bytes <= pb_length(in);
    ret_frame->message = whole ? bytes_of(in.at, ret_frame->length_bytes) : in;
    return whole ? GRPC_FRAME_WHOLE : GRPC_FRAME_INCOMPLETE;
}

void grpc_write_prefix(uint8_t *out, uint8_t flags, size_t length_bytes) {
    out[0] = flags;
    for (int i = 1; i < GRPC_PREFIX_BYTES; i++)
        out[i] = (uint8_t)(length_bytes >> (32 - 8 * i));
}

bool grpc_parse_timeout(const char *text, uint64_t *ret_timeout_us) {
    uint64_t number = 0;
    size_t digits = 0;
    for (; digits < TIMEOUT_DIGITS_MAX && text[digits] >= '0' && text[digits] <= '9'; digits++)
        number = 10 * number + (uint64_t)(text[digits] - '0');
    if (!digits || !text[digits] || text[digits + 1])
        return false;
    switch (text[digits]) {
    case 'H': number *= UINT64_C(3600000000); break;
    case 'M': number *= 60000000; break;
    case 'S': number *= 1000000; break;
    case 'm': number *= 1000; break;
    case 'u': break;
    case 'n': number = (number + 999) / 1000; break;
    default: return false; /* not a unit */
    }
    *ret_timeout_us = number ? number : 1;
    return true;
}

/* Returns the first character, or U+FFFD for an invalid byte, and removes it from `text`. */
static struct bytes take_character(struct bytes *text) {
    size_t length = *text->at < 0x80 ? 1 : *text->at < 0xe0 ? 2 : *text->at < 0xf0 ? 3 : 4;
    bool valid = length == 1 || (length <= pb_length(*text) && utf8_is_valid(text->at, length));
    struct bytes character = valid ? bytes_of(text->at, length) : pb_text("\xef\xbf\xbd");
    text->at += valid ? length : 1;
    return character;
}

void grpc_encode_message(struct bytes message, struct grpc_message *ret_message) {
    char *encoded = ret_message->encoded;
    size_t end = 0;
    ret_message->text_bytes = 0;
    while (pb_length(message)) {
        struct bytes character = take_character(&message);
        size_t length = pb_length(character);
        if (ret_message->text_bytes + length > GRPC_MESSAGE_BYTES ||
            end + 3 * length > GRPC_ENCODED_MESSAGE_BYTES)
            break;
        memcpy(ret_message->text + ret_message->text_bytes, character.at, length);
        ret_message->text_bytes += length;
        for (const uint8_t *at = character.at; at < character.end; at++)
            if ((*at > ' ' && *at <= '~' && *at != '%') || (*at == ' ' && end))
                encoded[end++] = (char)*at;
            else {
                encoded[end++] = '%';
                encoded[end++] = "0123456789ABCDEF"[*at >> 4];
                encoded[end++] = "0123456789ABCDEF"[*at & 15];
            }
    }
    if (end &&
        encoded[end - 1] == ' ') { /* a header's value neither starts nor ends with a space */
        memcpy(encoded + end - 1, "%20", 4);
        end += 2;
    }
    encoded[end] = 0;
}
