#include "schema/partition.h"

#include "schema/build/build.h"
#include "schema/codec/pb_reader.h"
#include "schema/join.h"

static bool can_be_key(const struct schema_field *field) {
    return field->max_count == 0 && field->choice == 0 &&
           (field->kind == SCHEMA_TEXT || field->span == SCHEMA_SPAN_TEXT ||
            (field->kind == SCHEMA_UINT32 && field->coding == SCHEMA_VARINT));
}

const struct schema_field *schema_partition_key(const struct schema_message *message) {
    const Schema__Message *declared = message->declared;
    for (size_t i = 0; i < declared->n_field; i++) {
        if (build_option_number(declared->field[i]->options, SCHEMA_PARTITION_OPTION) == 0)
            continue;
        const struct schema_field *field = join_find(message, (uint32_t)declared->field[i]->number);
        if (field != NULL && can_be_key(field))
            return field;
    }
    return NULL;
}

static uint32_t partition_of_text(const uint8_t *text, uint64_t length_bytes) {
    if (length_bytes < 3 || text[0] != 'p' || text[1] < '1' || text[1] > '9')
        return 0;
    const uint32_t first = (uint32_t)(text[1] - '0');
    if (text[2] == '.')
        return first;
    if (length_bytes < 4 || text[2] < '0' || text[2] > '9' || text[3] != '.')
        return 0;
    return 10 * first + (uint32_t)(text[2] - '0');
}

/* pb_next would stop at a tag or length that is padded beyond five bytes, which the decoder accepts. */
uint32_t schema_partition_of(const struct schema_field *key, const void *bytes,
                             size_t length_bytes) {
    const uint64_t key_tag =
        (uint64_t)key->number << 3 | (key->kind == SCHEMA_UINT32 ? PB_VARINT : PB_DELIMITED);
    struct bytes in = bytes_of(bytes, length_bytes);
    uint32_t partition = 0;
    for (uint64_t tag; in.at < in.end && varint_take(&in, &tag);) {
        const uint64_t wire = tag & 7;
        uint64_t number = wire == PB_FIXED64 ? 8 : 4; /* a varint, or the length of a value */
        if ((wire == PB_VARINT || wire == PB_DELIMITED) && !varint_take(&in, &number))
            break;
        if (wire != PB_VARINT && number > pb_length(in))
            break;
        if (tag == key_tag)
            partition = wire == PB_VARINT ? (uint32_t)number : partition_of_text(in.at, number);
        if (wire != PB_VARINT)
            in.at += number;
    }
    return partition;
}
