/* JSON Schemas say what the transcoder takes and gives. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/gateway/presence.pb-c.h"
#include "tests/unit/gateway/shapes.pb-c.h"
#include "transcode/schema.h"

#define REFERENCE(name) "{\"$ref\":\"" SCHEMA_PREFIX name "\"}"
#define LONG(sign, format) \
    "{\"type\":\"string\",\"format\":\"" format "\",\"pattern\":\"^" sign "[0-9]+$\"}"

struct field_case {
    const char *name, *schema;
};

static void check_fields(const ProtobufCMessageDescriptor *type, const struct field_case *cases,
                         size_t count) {
    json_t *schemas = json_object();
    assert_true(gateway_schema_add(schemas, type));
    const json_t *properties = json_object_get(json_object_get(schemas, type->name), "properties");
    for (size_t i = 0; i < count; i++) {
        char *text =
            json_dumps(json_object_get(properties, cases[i].name), JSON_COMPACT | JSON_ENCODE_ANY);
        if (!text || strcmp(text, cases[i].schema) != 0)
            fail_msg("%s\nwanted: %s\nis:     %s", cases[i].name, cases[i].schema, text);
        free(text);
    }
    json_decref(schemas);
}

#define FIELDS(type, ...)                                           \
    do {                                                            \
        static const struct field_case cases_[] = {__VA_ARGS__};    \
        check_fields(type, cases_, sizeof cases_ / sizeof *cases_); \
    } while (0)

static void fields_have_the_form_that_json_gives_them(void **state) {
    (void)state;
    FIELDS(&shapes__v1__shape__descriptor, {"bigCount", LONG("", "uint64")},
           {"signedValue", LONG("-?", "int64")},
           {"small", "{\"type\":\"integer\",\"minimum\":0,\"maximum\":4294967295}"},
           {"tiny", "{\"type\":\"integer\",\"format\":\"int32\"}"},
           {"flag", "{\"type\":\"boolean\"}"},
           {"colour", "{\"type\":\"string\",\"enum\":[\"COLOUR_NONE\",\"COLOUR_RED\"]}"},
           {"text", "{\"type\":\"string\"}"},
           {"data", "{\"type\":\"string\",\"contentEncoding\":\"base64\"}"},
           {"child", REFERENCE("shapes.v1.Shape")},
           {"numbers", "{\"type\":\"array\",\"items\":" LONG("", "uint64") "}"});
    FIELDS(&shapes__v1__maps__descriptor,
           {"byName", "{\"type\":\"object\",\"additionalProperties\":" LONG("", "uint64") "}"},
           {"sumsOfAB",
            "{\"type\":\"object\",\"additionalProperties\":" REFERENCE("shapes.v1.Sums") "}"},
           {"pairs", "{\"type\":\"array\",\"items\":" REFERENCE("shapes.v1.Maps.Pair") "}"});
}

static void known_types_stand_where_they_are_used(void **state) {
    (void)state;
    FIELDS(&shapes__v1__known__descriptor, {"at", "{\"type\":\"string\",\"format\":\"date-time\"}"},
           {"mask", "{\"type\":\"string\"}"},
           {"object", "{\"type\":\"object\",\"additionalProperties\":{}}"}, {"anything", "{}"},
           {"list", "{\"type\":\"array\",\"items\":{}}"}, {"wide", LONG("-?", "int64")},
           {"sums", REFERENCE("shapes.v1.Sums")});
}

static void referred_types_are_there(void **state) {
    (void)state;
    json_t *schemas = json_object(), *reference;
    assert_true(gateway_schema_add(schemas, &shapes__v1__known__descriptor));
    assert_true(gateway_schema_add(schemas, &shapes__v1__maps__descriptor));
    assert_non_null(json_object_get(schemas, "shapes.v1.Sums"));
    assert_non_null(json_object_get(schemas, "shapes.v1.Maps.Pair"));
    assert_int_equal(json_object_size(schemas), 6); /* both, Empty and a FloatValue of their own */
    reference = gateway_schema_reference(&shapes__v1__maps__descriptor);
    assert_string_equal(json_string_value(json_object_get(reference, "$ref")),
                        SCHEMA_PREFIX "shapes.v1.Maps");
    json_decref(reference);
    json_decref(schemas);
}

static void what_must_be_there_is_required(void **state) {
    (void)state;
    json_t *schemas = json_object();
    assert_true(gateway_schema_add(schemas, &presence__v1__order__descriptor));
    const json_t *required =
        json_object_get(json_object_get(schemas, "presence.v1.Order"), "required");
    size_t wanted = 0;
    for (unsigned i = 0; i < presence__v1__order__descriptor.n_fields; i++)
        wanted += presence__v1__order__descriptor.fields[i].label == PROTOBUF_C_LABEL_REQUIRED;
    assert_true(wanted > 0);
    assert_int_equal(json_array_size(required), wanted);
    json_decref(schemas);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(fields_have_the_form_that_json_gives_them),
        cmocka_unit_test(known_types_stand_where_they_are_used),
        cmocka_unit_test(referred_types_are_there),
        cmocka_unit_test(what_must_be_there_is_required),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
