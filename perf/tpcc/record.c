#include "perf/tpcc/record.h"

#include <assert.h>
#include <string.h>

enum { VARINT = 0, DELIMITED = 2 }; /* protobuf wire types */

void tpcc_record_clear(struct tpcc_record *record) {
    record->field_count = record->line_count = record->text_bytes = 0;
}

void tpcc_record_number(struct tpcc_record *record, const char *name, int64_t number) {
    assert(record->field_count < TPCC_FIELDS_MAX);
    record->fields[record->field_count++] = (struct tpcc_field){.name = name, .number = number};
}

void tpcc_record_text(struct tpcc_record *record, const char *name, const char *text) {
    uint32_t bytes = (uint32_t)strlen(text) + 1;
    assert(record->field_count < TPCC_FIELDS_MAX &&
           record->text_bytes + bytes <= sizeof record->text);
    const char *copy = memcpy(record->text + record->text_bytes, text, bytes);
    record->fields[record->field_count++] = (struct tpcc_field){.name = name, .text = copy};
    record->text_bytes += bytes;
}

static uint8_t *put_varint(uint8_t *at, uint64_t value) {
    for (; value >= 128; value >>= 7)
        *at++ = (uint8_t)(value | 128);
    *at++ = (uint8_t)value;
    return at;
}

/* Writes a tag and a value or length, unless that is zero. */
static uint8_t *put_tagged(uint8_t *at, uint32_t number, uint32_t type, uint64_t value) {
    return value ? put_varint(put_varint(at, number << 3 | type), value) : at;
}

static uint8_t *put_delimited(uint8_t *at, uint32_t number, const void *data, size_t bytes) {
    return mempcpy(put_tagged(at, number, DELIMITED, bytes), data, bytes);
}

uint32_t tpcc_record_protobuf(const struct tpcc_record *record, uint8_t *ret_bytes) {
    uint8_t *at = ret_bytes;
    for (uint32_t i = 0; i < record->field_count; i++) {
        const struct tpcc_field *field = &record->fields[i];
        at = field->text ? put_delimited(at, i + 1, field->text, strlen(field->text))
                         : put_tagged(at, i + 1, VARINT, (uint64_t)field->number);
    }
    for (uint32_t i = 0; i < record->line_count; i++) {
        uint8_t line[32], *end = line;
        for (uint32_t k = 0; k < TPCC_LINE_FIELDS; k++)
            end = put_tagged(end, k + 1, VARINT, record->lines[i][k]);
        at = put_delimited(at, record->field_count + 1, line, (size_t)(end - line));
    }
    return (uint32_t)(at - ret_bytes);
}

uint32_t tpcc_record_nested(const struct tpcc_record *record, uint32_t number, uint8_t *ret_bytes) {
    uint8_t inner[TPCC_ENCODED_MAX_BYTES];
    uint32_t inner_bytes = tpcc_record_protobuf(record, inner);
    return (uint32_t)(put_delimited(ret_bytes, number, inner, inner_bytes) - ret_bytes);
}

char *tpcc_put_decimal(char *at, int64_t number) {
    char digits[20];
    uint32_t count = 0;
    uint64_t rest = number < 0 ? -(uint64_t)number : (uint64_t)number;
    if (number < 0)
        *at++ = '-';
    do {
        digits[count++] = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest);
    while (count)
        *at++ = digits[--count];
    return at;
}

uint32_t tpcc_record_json(const struct tpcc_record *record, char *ret_text) {
    char *at = ret_text;
    for (uint32_t i = 0; i < record->field_count; i++) {
        const struct tpcc_field *field = &record->fields[i];
        at = stpcpy(stpcpy(at, i ? ",\"" : "{\""), field->name);
        if (field->text)
            at = stpcpy(stpcpy(stpcpy(at, "\":\""), field->text), "\"");
        else
            at = tpcc_put_decimal(stpcpy(at, "\":"), field->number);
    }
    for (uint32_t i = 0; i < record->line_count; i++) {
        const uint32_t *line = record->lines[i];
        at = stpcpy(at, i ? "}," : ",\"lines\":[");
        at = tpcc_put_decimal(stpcpy(at, "{\"item\":"), line[TPCC_LINE_ITEM]);
        at = tpcc_put_decimal(stpcpy(at, ",\"warehouse\":"), line[TPCC_LINE_WAREHOUSE]);
        at = tpcc_put_decimal(stpcpy(at, ",\"quantity\":"), line[TPCC_LINE_QUANTITY]);
    }
    return (uint32_t)(stpcpy(at, record->line_count ? "}]}" : "}") - ret_text);
}

uint32_t tpcc_record_csv(const struct tpcc_record *record, char *ret_text) {
    char *at = ret_text;
    for (uint32_t i = 0; i < record->field_count; i++) {
        const struct tpcc_field *field = &record->fields[i];
        at = field->text ? stpcpy(at, field->text) : tpcc_put_decimal(at, field->number);
        *at++ = i + 1 < record->field_count ? ',' : '\n';
    }
    return (uint32_t)(at - ret_text);
}
