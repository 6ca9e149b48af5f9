#include "capture/note.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

#include "common/secrets.h"
#include "schema/build/build.h"
#include "schema/http_options.h"
#include "schema/join.h"

#define DEPTH_MAX 32
#define VALUE_MAX_BYTES 256 /* a longer string gets no term */

uint64_t note_term(enum note_term_kind kind, const void *bytes, size_t length_bytes) {
    const uint8_t key[crypto_shorthash_siphash24_KEYBYTES] = {(uint8_t)kind};
    uint64_t term;
    crypto_shorthash_siphash24((uint8_t *)&term, bytes, length_bytes, key);
    return term;
}

bool note_has_term(struct bytes terms, uint64_t term) {
    for (size_t i = 0; i < note_term_count(terms); i++)
        if (note_term_at(terms, i) == term)
            return true;
    return false;
}

/* ---- requests ---- */

/* The fields of a message that are secret because of where the message is. */
enum inherited { INHERITED_NONE, INHERITED_MAP_VALUE, INHERITED_ALL };

struct copying {
    struct buffer *out, *terms;
    uint32_t value_count;
};

static bool binds_secret_header(const struct schema_message *type,
                                const struct schema_field *field) {
    const Schema__Message *declared = type->declared;
    for (size_t i = 0; declared && i < declared->n_field; i++) {
        size_t length_bytes;
        if (declared->field[i]->number != (int32_t)field->number)
            continue;
        const uint8_t *header =
            build_option_bytes(declared->field[i]->options, HTTP_OPTION_HEADER, &length_bytes);
        if (!header)
            return false;
        const uint8_t *colon = memchr(header, ':', length_bytes); /* as in "Cookie:name" */
        return secrets_is_name_bytes(header, colon ? (size_t)(colon - header) : length_bytes);
    }
    return false;
}

bool note_is_secret(const struct schema_message *type, const struct schema_field *field) {
    return secrets_is_name(field->name) || binds_secret_header(type, field);
}

bool note_has_secret_key(struct bytes entry) {
    for (struct pb_reader item = {.rest = entry}; pb_next(&item);) {
        const struct bytes key = pb_bytes(item.value);
        if (item.number == 1 && secrets_is_name_bytes(key.at, pb_length(key)))
            return true;
    }
    return false;
}

static void add_value(struct copying *c, const void *text, size_t length_bytes) {
    if (!c->terms || length_bytes == 0 || length_bytes > VALUE_MAX_BYTES ||
        c->value_count == NOTE_VALUES_MAX)
        return;
    uint64_t term = note_term(NOTE_TERM_VALUE, text, length_bytes);
    buffer_add(c->terms, &term, sizeof term);
    c->value_count++;
}

static void add_integer(struct copying *c, const struct schema_field *element, uint64_t bits) {
    char text[24];
    if (element->coding == SCHEMA_ZIGZAG)
        bits = pb_unzigzag(bits);
    if (element->kind == SCHEMA_INT32)
        bits = (uint64_t)(int64_t)(int32_t)bits;
    if (element->kind == SCHEMA_INT32 || element->kind == SCHEMA_INT64)
        add_value(c, text, (size_t)snprintf(text, sizeof text, "%" PRId64, (int64_t)bits));
    else if (element->kind == SCHEMA_UINT32 || element->kind == SCHEMA_UINT64)
        add_value(c, text, (size_t)snprintf(text, sizeof text, "%" PRIu64, bits));
}

static void add_integers(struct copying *c, const struct schema_field *element,
                         struct pb_reader item) {
    unsigned wire_type = element->coding != SCHEMA_FIXED ? PB_VARINT
                         : element->value_bytes == 4     ? PB_FIXED32
                                                         : PB_FIXED64;
    struct bytes packed = pb_bytes(item.value);
    if (item.wire_type != PB_DELIMITED)
        add_integer(c, element, item.value.bits);
    while (c->value_count < NOTE_VALUES_MAX && pb_read_value(&packed, wire_type, &item.value))
        add_integer(c, element, item.value.bits);
}

/* NOLINTBEGIN(misc-no-recursion): at most DEPTH_MAX deep */

static bool copy_message(struct copying *c, const struct schema_message *type, struct bytes bytes,
                         enum inherited inherited, uint32_t depth);

/* The length always takes two bytes. They suffice even if every string grows to SECRETS_HIDDEN. */
static bool copy_nested(struct copying *c, const struct schema_message *type,
                        const struct pb_reader *item, enum inherited inherited, uint32_t depth) {
    pb_put_tag(c->out, item->number, PB_DELIMITED);
    buffer_add(c->out, "\0", 2);
    size_t start_bytes = c->out->length_bytes;
    if (!copy_message(c, type, pb_bytes(item->value), inherited, depth + 1) || c->out->failed)
        return false;
    size_t length_bytes = c->out->length_bytes - start_bytes;
    c->out->bytes[start_bytes - 2] = (uint8_t)(length_bytes | 128);
    c->out->bytes[start_bytes - 1] = (uint8_t)(length_bytes >> 7);
    return true;
}

/* `item` starts at `start`, with its tag. */
static bool copy_item(struct copying *c, const struct schema_message *type,
                      const struct schema_field *field, const uint8_t *start,
                      const struct pb_reader *item, enum inherited inherited, uint32_t depth) {
    const struct schema_field *element = field->element ? field->element : field;
    enum schema_kind kind = join_value_kind(element);
    const struct bytes value = pb_bytes(item->value);
    bool has_length = kind == SCHEMA_TEXT || kind == SCHEMA_BYTES || kind == SCHEMA_MESSAGE;
    if (has_length && item->wire_type != PB_DELIMITED)
        return false;

    const bool is_secret =
        has_length && pb_length(value) > 0 &&
        (inherited == INHERITED_ALL || (inherited == INHERITED_MAP_VALUE && field->number == 2) ||
         note_is_secret(type, field));
    if (field->span == SCHEMA_SPAN_MAP)
        return copy_nested(
            c, element->message, item,
            is_secret || note_has_secret_key(value) ? INHERITED_MAP_VALUE : INHERITED_NONE, depth);
    /* A well-known type may stand for a number or a time, which is no secret. */
    if (is_secret && kind == SCHEMA_MESSAGE && strstr(element->message->name, WELL_KNOWN_PACKAGE))
        return copy_nested(c, element->message, item, INHERITED_ALL, depth);
    if (is_secret) {
        if (kind == SCHEMA_TEXT)
            pb_put_bytes(c->out, item->number, bytes_of(SECRETS_HIDDEN, sizeof SECRETS_HIDDEN - 1));
        return true;
    }
    if (kind == SCHEMA_MESSAGE)
        return copy_nested(c, element->message, item, INHERITED_NONE, depth);
    buffer_add(c->out, start, (size_t)(item->rest.at - start));
    if (kind == SCHEMA_TEXT)
        add_value(c, value.at, pb_length(value));
    else if (!has_length && c->terms)
        add_integers(c, element, *item);
    return true;
}

/* Sorts the fields by number, and drops unknown ones. The last value of a single field counts. */
static bool copy_message(struct copying *c, const struct schema_message *type, struct bytes bytes,
                         enum inherited inherited, uint32_t depth) {
    bool good = depth < DEPTH_MAX && pb_is_valid(bytes);
    for (uint32_t i = 0; good && i < type->field_count; i++) {
        const struct schema_field *field = &type->fields[type->by_number[i]];
        struct pb_reader item = {.rest = bytes}, last = {0};
        const uint8_t *last_start = NULL;
        for (const uint8_t *start = bytes.at; good && pb_next(&item); start = item.rest.at) {
            if (item.number == field->number && join_is_repeated(field)) {
                good = copy_item(c, type, field, start, &item, inherited, depth);
            } else if (item.number == field->number) {
                last = item;
                last_start = start;
            }
        }
        if (last_start)
            good = copy_item(c, type, field, last_start, &last, inherited, depth);
    }
    return good;
}

/* NOLINTEND(misc-no-recursion) */

bool note_copy_request(const struct schema_message *type, struct bytes request, struct buffer *out,
                       struct buffer *terms) {
    size_t out_bytes = out->length_bytes, term_bytes = terms ? terms->length_bytes : 0;
    if (pb_length(request) <= NOTE_REQUEST_MAX_BYTES &&
        copy_message(&(struct copying){.out = out, .terms = terms}, type, request, INHERITED_NONE,
                     0))
        return true;
    out->length_bytes = out_bytes;
    if (terms)
        terms->length_bytes = term_bytes;
    return false;
}

/* ---- the encoding ---- */

void note_write(const struct note *note, struct buffer *out) {
    pb_put_varint(out, note_term_count(note->terms));
    buffer_add(out, note->terms.at, pb_length(note->terms));
    if (*note->caller || note->has_request)
        buffer_add(out, note->caller, strlen(note->caller) + 1);
    if (note->has_request) {
        buffer_add(out, "\1", 1);
        buffer_add(out, note->request.at, pb_length(note->request));
    }
}

struct note note_take(struct capture_frame *frame) {
    struct note note = {.caller = ""};
    uint64_t count;
    if (frame->kind != CAPTURE_STEP || frame->number == 0 || frame->number > frame->payload_bytes)
        return note;
    frame->payload_bytes -= frame->number;
    struct bytes rest = bytes_of(frame->payload + frame->payload_bytes, frame->number);
    frame->number = 0;
    if (!pb_read_varint(&rest, &count) || count > note_term_count(rest))
        return note;
    note.terms = bytes_of(rest.at, count * sizeof(uint64_t));
    const uint8_t *end = memchr(note.terms.end, 0, (size_t)(rest.end - note.terms.end));
    if (!end)
        return note;
    note.caller = (const char *)note.terms.end;
    note.has_request = end + 1 < rest.end;
    if (note.has_request)
        note.request = (struct bytes){end + 2, rest.end};
    return note;
}
