#include "schema/well_known.h"

static const struct well_known_message MESSAGES[] = {
    {"Timestamp", WELL_KNOWN_TIMESTAMP, 2, {PROTOBUF_C_TYPE_INT64, PROTOBUF_C_TYPE_INT32}},
    {"Duration", WELL_KNOWN_DURATION, 2, {PROTOBUF_C_TYPE_INT64, PROTOBUF_C_TYPE_INT32}},
    {"BoolValue", WELL_KNOWN_WRAPPER, 1, {PROTOBUF_C_TYPE_BOOL}},
    {"Int32Value", WELL_KNOWN_WRAPPER, 1, {PROTOBUF_C_TYPE_INT32}},
    {"Int64Value", WELL_KNOWN_WRAPPER, 1, {PROTOBUF_C_TYPE_INT64}},
    {"UInt32Value", WELL_KNOWN_WRAPPER, 1, {PROTOBUF_C_TYPE_UINT32}},
    {"UInt64Value", WELL_KNOWN_WRAPPER, 1, {PROTOBUF_C_TYPE_UINT64}},
    {"FloatValue", WELL_KNOWN_WRAPPER, 1, {PROTOBUF_C_TYPE_FLOAT}},
    {"DoubleValue", WELL_KNOWN_WRAPPER, 1, {PROTOBUF_C_TYPE_DOUBLE}},
    {"StringValue", WELL_KNOWN_WRAPPER, 1, {PROTOBUF_C_TYPE_STRING}},
    {"BytesValue", WELL_KNOWN_WRAPPER, 1, {PROTOBUF_C_TYPE_BYTES}},
    {"Empty", WELL_KNOWN_EMPTY, 0, {}},
    {"FieldMask", WELL_KNOWN_FIELD_MASK, 1, {PROTOBUF_C_TYPE_STRING}},
    {"Any", WELL_KNOWN_ANY, 2, {PROTOBUF_C_TYPE_STRING, PROTOBUF_C_TYPE_BYTES}},
    {"Struct", WELL_KNOWN_STRUCT, 1, {PROTOBUF_C_TYPE_MESSAGE}},
    {"ListValue", WELL_KNOWN_LIST_VALUE, 1, {PROTOBUF_C_TYPE_MESSAGE}},
    {"Value",
     WELL_KNOWN_VALUE,
     6,
     {PROTOBUF_C_TYPE_ENUM, PROTOBUF_C_TYPE_DOUBLE, PROTOBUF_C_TYPE_STRING, PROTOBUF_C_TYPE_BOOL,
      PROTOBUF_C_TYPE_MESSAGE, PROTOBUF_C_TYPE_MESSAGE}},
};

const struct well_known_message *well_known_find(const char *full_name) {
    static const struct well_known_message NONE = {.name = "", .type = WELL_KNOWN_NONE};
    if (!well_known_is_in_package(full_name))
        return &NONE;
    for (size_t i = 0; i < sizeof MESSAGES / sizeof MESSAGES[0]; i++)
        if (strcmp(full_name + strlen(WELL_KNOWN_PACKAGE), MESSAGES[i].name) == 0)
            return &MESSAGES[i];
    return &NONE;
}
