/* Fuzzes JSON conversion against the libraries that it bypasses: jansson must parse the same values,
 * protobuf-c must pack and unpack the same messages, and libc must convert numbers alike.
 *
 * The first byte selects a type. The rest is used as JSON, as protobuf, and as the choices of two
 * generators that follow the type. */
#include <assert.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "schema/descriptors.h"
#include "transcode/from_json.h"
#include "transcode/number.h"
#include "transcode/transcode.h"
#include "transcode/unpack.h"

#define ONE_OF(list) (list)[choose(sizeof(list) / sizeof(list)[0])]
#define DEPTH_MAX 5

extern const unsigned char shapes_set[];
extern const size_t shapes_set_bytes;
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct descriptors *descriptors;
static struct bytes choices;

/* ---- generators ---- */

static unsigned choose(size_t count) {
    return choices.at < choices.end ? (unsigned)(*choices.at++ % count) : 0;
}

static bool rarely(void) {
    return choose(48) == 1;
}

static uint64_t choose_bits(void) {
    uint64_t bits = 0;
    for (unsigned i = choose(10); i > 0; i--)
        bits = bits << 8 | choose(256);
    return bits;
}

static const struct plan *choose_plan(void) {
    return plan_of(&descriptors->messages[choose(descriptors->message_count)]);
}

static void write_string(struct buffer *out, bool base64) {
    static const char *const TEXT[] = {
        "a",       "b",       "twelve bytes", "\xc3\xa9", "\xf0\x9f\x98\x80",
        "\\n",     "\\\"",    "\\\\",         "\\/",      "\\u0000",
        "\\u0001", "\\u001f", "\\u0061",      "\\u20AC",  "\\ud83d\\ude00",
        "0",       ",",       "\\ud83d",      "\\ude00"};
    static const char *const BASE64[] = {"QUJD", "z9", "Y", "+",        "/",
                                         "-",    "_",  "=", "0aZk1bYl", "AZaz09+/bcdefghi"};
    buffer_add_text(out, "\"");
    for (unsigned i = choose(rarely() ? 100 : 5); i > 0; i--)
        buffer_add_text(out, base64 && !rarely() ? ONE_OF(BASE64) : ONE_OF(TEXT));
    buffer_add_text(out, "\"");
}

static void write_message(struct buffer *out, const struct plan_type *type, int depth);

static void write_value(struct buffer *out, const struct plan_type *type, unsigned index,
                        int depth) {
    static const char *const ODD[] = {"null",
                                      "[]",
                                      "{}",
                                      "-0",
                                      "1e2",
                                      "1.50",
                                      "\"NaN\"",
                                      "\"-Infinity\"",
                                      "\"007\"",
                                      "1e400",
                                      "18446744073709551615",
                                      "18446744073709551616",
                                      "-9223372036854775808",
                                      "{\"a\":1,\"a\":2}",
                                      "\"NEW\"",
                                      "true"};
    const ProtobufCFieldDescriptor *f = &type->shape.fields[index];
    const ProtobufCEnumDescriptor *names = f->descriptor;
    if (choose(16) == 1)
        buffer_add_text(out, ONE_OF(ODD));
    else if (type->fields[index].type)
        write_message(out, type->fields[index].type, depth + 1);
    else if (f->type == PROTOBUF_C_TYPE_BYTES)
        write_string(out, !type->fields[index].is_text);
    else if (f->type == PROTOBUF_C_TYPE_BOOL)
        buffer_add_text(out, choose(2) ? "true" : "false");
    else if (f->type == PROTOBUF_C_TYPE_ENUM && choose(4)) {
        const char *name = names->values[choose(names->n_values)].name;
        json_write_string(out, name, strlen(name));
    } else if (type->fields[index].is_real)
        json_write_double(out, (double)(int64_t)choose_bits() / 1000);
    else
        json_write_integer(out, choose(4) ? choose_bits() % INT32_MAX : choose_bits(),
                           choose(8) == 1, choose(2));
}

static void write_field(struct buffer *out, const struct plan_type *type, unsigned index,
                        int depth) {
    static const char *const KEYS[] = {"\"0\"",   "\"1\"",    "\"-7\"",
                                       "\"300\"", "\"true\"", "\"false\""};
    const struct plan_type *entry = type->fields[index].is_map ? type->fields[index].type : NULL;
    if (type->shape.fields[index].label != PROTOBUF_C_LABEL_REPEATED || rarely()) {
        write_value(out, type, index, depth);
        return;
    }
    buffer_add_text(out, entry ? "{" : "[");
    for (unsigned i = depth < DEPTH_MAX ? choose(rarely() ? 100 : 4) : 0; i > 0; i--) {
        if (entry && entry->fields->is_text)
            write_string(out, false);
        else if (entry)
            buffer_add_text(out, ONE_OF(KEYS));
        buffer_add_text(out, entry ? ":" : "");
        write_value(out, entry ? entry : type, entry ? 1 : index, depth);
        buffer_add_text(out, i > 1 ? "," : "");
    }
    buffer_add_text(out, entry ? "}" : "]");
}

static void write_members(struct buffer *out, const struct plan_type *type, int depth,
                          const char *separator) {
    const unsigned count = depth < DEPTH_MAX ? type->shape.n_fields : 0;
    for (unsigned i = choose(count < 5 ? count + 1 : 6); i > 0; i--, separator = ",") {
        const unsigned index = choose(count);
        const char *name =
            choose(2) ? type->fields[index].json_name : type->shape.fields[index].name;
        buffer_add_text(out, separator);
        if (rarely())
            write_string(out, false);
        else
            json_write_string(out, name, strlen(name));
        buffer_add_text(out, rarely() ? " :\n" : ":");
        write_field(out, type, index, depth);
    }
}

static void write_message(struct buffer *out, const struct plan_type *type, int depth) {
    static const char *const TIMES[] = {"\"1970-01-01T00:00:00Z\"",
                                        "\"1924-02-29T12:00:00.5+01:00\"", "1700000000"};
    switch (type->kind) {
    case PLAN_BARE:
    case PLAN_VALUE: write_field(out, type, choose(type->shape.n_fields), depth); return;
    case PLAN_TIMESTAMP: buffer_add_text(out, ONE_OF(TIMES)); return;
    case PLAN_DURATION: buffer_add_text(out, choose(2) ? "\"-1.5s\"" : "\"0s\""); return;
    case PLAN_FIELD_MASK: buffer_add_text(out, choose(2) ? "\"a,b.cD\"" : "\"\""); return;
    case PLAN_MESSAGE:
        buffer_add_text(out, "{");
        write_members(out, type, depth, "");
        break;
    case PLAN_ANY:
        type = choose_plan()->types;
        buffer_add_text(out, "{\"@type\":\"x/");
        buffer_add_text(out, type->shape.name);
        buffer_add_text(out, type->kind == PLAN_MESSAGE ? "\"" : "\",\"value\":");
        if (type->kind == PLAN_MESSAGE)
            write_members(out, type, depth, ",");
        else
            write_message(out, type, depth + 1);
        break;
    }
    buffer_add_text(out, "}");
}

static void encode_number(struct take *t, unsigned wire_type) {
    const uint64_t bits = choose(2) ? choose_bits() : (uint64_t)choose(2) << 32 * choose(2);
    if (wire_type == PB_VARINT)
        pb_put_varint(&t->out, bits);
    else
        buffer_add(&t->out, (const char *)&bits, wire_type == PB_FIXED64 ? 8 : 4);
}

/* Fields may be unordered, repeated, unknown, or of the wrong wire type. */
static void encode_message(struct take *t, const struct plan_type *type, int depth) {
    const unsigned count = depth < DEPTH_MAX ? type->shape.n_fields : 0;
    for (unsigned i = choose(count < 3 ? count + 1 : 6), index = choose(256); i > 0; i--) {
        index = (index + choose(3)) % count;
        const struct plan_field *field = &type->fields[index];
        const bool packed =
            type->shape.fields[index].label == PROTOBUF_C_LABEL_REPEATED && choose(2);
        const unsigned wire_type = rarely() ? choose(8) : packed ? PB_DELIMITED : field->wire_type;
        pb_put_tag(&t->out, rarely() ? choose(256) : type->shape.fields[index].id, wire_type);
        if (wire_type != PB_DELIMITED) {
            encode_number(t, wire_type);
            continue;
        }
        const size_t start = take_begin_delimited(t);
        if (field->type)
            encode_message(t, field->type, depth + 1);
        else if (field->is_text && choose(4))
            write_string(&t->out, false);
        else
            for (unsigned n = choose(4); n > 0; n--)
                encode_number(t, field->wire_type);
        (void)take_end_delimited(t, start);
    }
}

static void maybe_corrupt(void *bytes, size_t length_bytes) {
    if (length_bytes && choose(6) == 1)
        ((uint8_t *)bytes)[choose_bits() % length_bytes] = (uint8_t)choose(256);
}

/* ---- checks ---- */

static void check_protobuf(const struct plan *plan, const uint8_t *bytes, size_t length_bytes) {
    size_t canonical_bytes;
    char *json = NULL, *expected = NULL;
    uint8_t *canonical = unpack_canonical(plan->types, bytes, length_bytes, 0, &canonical_bytes);
    (void)gateway_transcode_out(plan->root, bytes, length_bytes, &json);
    if (canonical)
        (void)gateway_transcode_out(plan->root, canonical, canonical_bytes, &expected);
    assert(canonical || !json);
    /* protobuf-c accepts some encodings of field 0, but not the one that it writes. */
    assert(expected ? json && !strcmp(json, expected)
                    : !json || !unpack_knows(plan->types, canonical, canonical_bytes));
    free(canonical);
    free(json);
    free(expected);
}

/* jansson is the reference, except that it limits numbers and keys, refuses lone surrogates, and skips
 * some zero bytes. */
static void check_syntax(const char *json, size_t json_bytes, bool accepted) {
    const size_t mark = json_bytes >= 3 && !memcmp(json, "\xef\xbb\xbf", 3) ? 3 : 0;
    json_error_t error;
    json_t *reference = json_loadb(json + mark, json_bytes - mark,
                                   JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_ANY |
                                       JSON_DECODE_INT_AS_REAL,
                                   &error);
    if (reference)
        assert(accepted || memchr(json, 0, json_bytes));
    else if (accepted)
        assert(json_error_code(&error) == json_error_numeric_overflow ||
               json_error_code(&error) == json_error_null_byte_in_key ||
               strstr(error.text, "invalid Unicode"));
    json_decref(reference);
}

static void check_json(const struct plan *plan, const char *json, size_t json_bytes, bool lenient) {
    char why[TRANSCODE_TEXT_BYTES] = "", tree_why[TRANSCODE_TEXT_BYTES] = "";
    uint8_t *bytes = NULL, *expected = NULL;
    size_t length_bytes = 0, expected_bytes = 0;
    const int error = (lenient ? gateway_transcode_lenient : gateway_transcode_in)(
        plan->root, json, json_bytes, &bytes, &length_bytes, why);
    json_t *tree = json_read(json, json_bytes, tree_why, sizeof tree_why);
    assert(tree || error);
    check_syntax(json, json_bytes, tree != NULL);
    if (tree && !plan->root_is_uint64_value) {
        const int tree_error = gateway_transcode_value(plan->root, tree, lenient, &expected,
                                                       &expected_bytes, tree_why);
        assert(error == tree_error && !strcmp(why, tree_why) && length_bytes == expected_bytes);
        assert(error || !memcmp(bytes, expected, length_bytes));
        free(expected);
    }
    json_decref(tree);
    if (error)
        return;
    /* Depth -1: a Value at the root counts as a level in protobuf, but not in JSON. */
    expected = unpack_canonical(plan->types, bytes, length_bytes, -1, &expected_bytes);
    assert(expected && length_bytes == expected_bytes && !memcmp(bytes, expected, length_bytes));
    maybe_corrupt(bytes, length_bytes);
    check_protobuf(plan, bytes, length_bytes);
    free(expected);
    free(bytes);
}

static void check_number(void) {
    char text[64];
    double real;
    float single;
    snprintf(text, sizeof text, "%" PRIu64 ".%ue%d", choose_bits(), choose(100),
             (int)choose(80) - 40);
    assert(number_double(text, &real) && real == strtod(text, NULL));
    assert(number_float(text, &single) ? single == strtof(text, NULL) : isinf(strtof(text, NULL)));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct plan_owner owner;
    if (!descriptors)
        owner.declared = descriptors = descriptors_open(shapes_set, shapes_set_bytes, &owner);
    if (!size)
        return 0;
    choices = (struct bytes){data, data + size};
    const struct plan *plan = choose_plan();
    const bool lenient = size % 2;
    check_json(plan, (const char *)data + 1, size - 1, lenient);
    check_protobuf(plan, data + 1, size - 1);

    struct take generated = {0};
    write_message(&generated.out, plan->types, 0);
    maybe_corrupt(generated.out.text, generated.out.length_bytes);
    check_json(plan, generated.out.text, generated.out.length_bytes, lenient);
    generated.out.length_bytes = 0;
    encode_message(&generated, plan->types, 0);
    maybe_corrupt(generated.out.text, generated.out.length_bytes);
    check_protobuf(plan, (const uint8_t *)generated.out.text, generated.out.length_bytes);
    free(generated.out.text);
    check_number();
    return 0;
}
