/* Descriptors that are made from a descriptor set while the program runs are what protoc-c writes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "known.pb-c.h"
#include "presence.pb-c.h"
#include "schema/descriptors.h"
#include "shapes.pb-c.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

extern const unsigned char shapes_set[];
extern const size_t shapes_set_bytes;

static const ProtobufCMessageDescriptor *find(const struct descriptors *d, const char *name) {
    for (uint32_t i = 0; i < d->message_count; i++)
        if (!strcmp(d->messages[i].name, name))
            return &d->messages[i];
    fail_msg("no %s", name);
    return NULL;
}

static void same_enum(const ProtobufCEnumDescriptor *a, const ProtobufCEnumDescriptor *b) {
    assert_string_equal(a->name, b->name);
    assert_int_equal(a->n_values, b->n_values);
    for (unsigned i = 0; i < a->n_values; i++) {
        assert_int_equal(a->values[i].value, b->values[i].value);
        assert_string_equal(a->values[i].name, b->values[i].name);
        assert_ptr_equal(protobuf_c_enum_descriptor_get_value(a, a->values[i].value),
                         &a->values[i]);
        assert_ptr_equal(protobuf_c_enum_descriptor_get_value_by_name(a, a->values[i].name),
                         &a->values[i]);
    }
}

static void same_message(const struct descriptors *d, const ProtobufCMessageDescriptor *theirs) {
    const ProtobufCMessageDescriptor *ours = find(d, theirs->name);
    assert_int_equal(ours->n_fields, theirs->n_fields);
    for (unsigned i = 0; i < ours->n_fields; i++) {
        const ProtobufCFieldDescriptor *a = &ours->fields[i], *b = &theirs->fields[i];
        assert_string_equal(a->name, b->name);
        assert_int_equal(a->id, b->id);
        assert_int_equal(a->label, b->label);
        assert_int_equal(a->type, b->type);
        assert_int_equal(a->flags, b->flags);
        assert_ptr_equal(protobuf_c_message_descriptor_get_field(ours, a->id), a);
        assert_ptr_equal(protobuf_c_message_descriptor_get_field_by_name(ours, a->name), a);
        if (a->type == PROTOBUF_C_TYPE_ENUM)
            same_enum(a->descriptor, b->descriptor);
        else if (a->type == PROTOBUF_C_TYPE_MESSAGE)
            assert_ptr_equal(a->descriptor,
                             find(d, ((const ProtobufCMessageDescriptor *)b->descriptor)->name));
    }
}

static void test_as_protoc_c(void **state) {
    (void)state;
    struct descriptors *d = descriptors_open(shapes_set, shapes_set_bytes, NULL);
    assert_non_null(d);
    same_message(d, &shapes__v1__shape__descriptor);
    same_message(d, &shapes__v1__maps__descriptor);
    same_message(d, &shapes__v1__maps__sums_of_abentry__descriptor);
    same_message(d, &presence__v1__order__descriptor);
    same_message(d, &google__protobuf__value__descriptor);
    same_message(d, &google__protobuf__struct__descriptor);
    descriptors_close(d);
}

/* Also under their own owner: plans end with them. */
static void test_json(void **state) {
    (void)state;
    static const char json[] = "{\"left\":7,\"numbers\":[\"1\",\"2\"],\"texts\":[\"a\"]}";
    struct plan_owner owner = {.declared = NULL};
    struct descriptors *d = descriptors_open(shapes_set, shapes_set_bytes, &owner);
    uint8_t *ours, *theirs;
    size_t our_bytes, their_bytes;
    char text[TRANSCODE_TEXT_BYTES], *back, *their_back;
    const ProtobufCMessageDescriptor *type = find(d, shapes__v1__shape__descriptor.name);
    assert_int_equal(gateway_transcode_in(type, json, strlen(json), &ours, &our_bytes, text), 0);
    assert_int_equal(gateway_transcode_in(&shapes__v1__shape__descriptor, json, strlen(json),
                                          &theirs, &their_bytes, text),
                     0);
    assert_int_equal(our_bytes, their_bytes);
    assert_memory_equal(ours, theirs, our_bytes);
    assert_int_equal(gateway_transcode_out(type, ours, our_bytes, &back), 0);
    assert_int_equal(
        gateway_transcode_out(&shapes__v1__shape__descriptor, ours, our_bytes, &their_back), 0);
    assert_non_null(strstr(back, "\"left\":7"));
    assert_int_equal(strlen(back) > 0, strlen(their_back) > 0);
    assert_non_null(atomic_load(&owner.plans));
    type = find(d, shapes__v1__renamed__descriptor.name);
    uint32_t renamed = 0;
    for (unsigned i = 0; i < type->n_fields; i++)
        renamed += type->fields[i].reserved2 != NULL;
    assert_true(renamed > 0);
    free(ours);
    free(theirs);
    free(back);
    free(their_back);
    plan_owner_end(&owner);
    descriptors_close(d);
}

/* A set that was cut or damaged anywhere is refused, or makes descriptors that can be used. */
static void test_damaged_sets(void **state) {
    (void)state;
    uint8_t *copy = malloc(shapes_set_bytes);
    uint32_t refused = 0;
    assert_non_null(copy);
    for (size_t i = 0; i < shapes_set_bytes; i++) {
        struct descriptors *d = descriptors_open(shapes_set, i, NULL);
        refused += d == NULL;
        descriptors_close(d);
        memcpy(copy, shapes_set, shapes_set_bytes);
        copy[i] ^= (uint8_t)(1 + i % 255);
        descriptors_close(descriptors_open(copy, shapes_set_bytes, NULL));
    }
    assert_true(refused > shapes_set_bytes / 2);
    free(copy);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_as_protoc_c),
                                       cmocka_unit_test(test_json),
                                       cmocka_unit_test(test_damaged_sets)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
