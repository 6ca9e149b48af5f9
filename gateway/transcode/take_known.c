#include <stdlib.h>
#include <string.h>

#include "gateway/transcode/known.h"
#include "gateway/transcode/take.h"
#include <maroon/error.h>

/* Seconds since 1970, up to the end of the year 9999. */
static bool is_unix_time(const json_t *value) {
    return json_is_integer(value) && json_integer_value(value) >= 0 &&
           json_integer_value(value) <= INT64_C(253402300799);
}

static int take_time(struct take *t, const char *name, const json_t *value,
                     ProtobufCMessage *message) {
    bool is_duration = plan_type_of(message)->kind == PLAN_DURATION;
    struct known_time time;
    size_t bytes;
    const char *text = json_read_string(value, &bytes);
    if (t->lenient && !is_duration && is_unix_time(value))
        time = (struct known_time){.seconds = json_integer_value(value)};
    else if (!text || strlen(text) != bytes ||
             !(is_duration ? known_duration_read : known_timestamp_read)(text, &time))
        return take_refuse(t, name,
                           is_duration ? "must be a duration like \"1.5s\""
                                       : "must be a time like \"2000-12-31T23:59:59Z\"",
                           value);
    *(int64_t *)plan_member(message, 0) = time.seconds;
    *(int32_t *)plan_member(message, 1) = time.nanos;
    return 0;
}

static int take_mask(struct take *t, const char *name, const json_t *value,
                     ProtobufCMessage *message) {
    size_t bytes = 0, count = 1;
    const char *text = json_read_string(value, &bytes);
    if (!text)
        return take_refuse(t, name, "must be a string of field names", value);
    if (!bytes)
        return 0;
    const char *end = text + bytes;
    for (size_t i = 0; i < bytes; i++)
        count += text[i] == ',';
    ProtobufCBinaryData *paths = calloc(count, sizeof *paths);
    if (!paths)
        return MRN_ERR_NO_MEMORY;
    *(void **)plan_member(message, 0) = paths;
    size_t *taken =
        (size_t *)((uint8_t *)message + message->descriptor->fields[0].quantifier_offset);
    for (; *taken < count; text++) {
        const char *comma = memchr(text, ',', (size_t)(end - text));
        size_t length = (size_t)((comma ? comma : end) - text);
        ProtobufCBinaryData *path = &paths[(*taken)++];
        if (!(path->data = malloc(2 * length + 1)))
            return MRN_ERR_NO_MEMORY;
        if (!known_path_read(text, length, path->data, &path->len))
            return take_refuse(t, name, "must be names like \"amount,user.displayName\"", value);
        text += length;
    }
    return 0;
}

/* The message within, from the object that holds its fields beside "@type", or its own form under
 * "value". */
static int take_within(struct take *t, const struct plan_type *type, const char *name,
                       json_t *object, ProtobufCMessage **ret) {
    if (type->kind == PLAN_MESSAGE)
        return take_message(t, type, name, object, ret);
    json_t *value = json_object_get(object, "value");
    return value && json_object_size(object) == 1
               ? take_message(t, type, name, value, ret)
               : take_refuse(t, name, "must have \"value\" beside this \"@type\", and nothing else",
                             NULL);
}

static int pack_into(const ProtobufCMessage *message, ProtobufCBinaryData *to) {
    size_t length = protobuf_c_message_get_packed_size(message);
    if (!(to->data = malloc(length + 1)))
        return MRN_ERR_NO_MEMORY;
    to->len = protobuf_c_message_pack(message, to->data);
    return 0;
}

static int take_any(struct take *t, const char *name, json_t *object, ProtobufCMessage *message) {
    if (!json_is_object(object))
        return take_refuse(t, name, "must be an object with \"@type\"", object);
    if (!json_object_size(object))
        return 0;
    json_t *url = json_object_get(object, "@type");
    size_t bytes = 0;
    const char *text = url ? json_read_string(url, &bytes) : NULL;
    const char *slash = text && strlen(text) == bytes ? strrchr(text, '/') : NULL;
    if (!slash)
        return take_refuse(t, name, "must have an \"@type\" like \"type.googleapis.com/a.b.C\"",
                           url);
    const struct plan_type *type = plan_find(t->plan, slash + 1);
    if (!type)
        return take_refuse(
            t, name, "must hold a type that the application's schema declares or imports", url);
    ProtobufCBinaryData *members[] = {plan_member(message, 0), plan_member(message, 1)};
    if (!(members[0]->data = malloc(bytes)))
        return MRN_ERR_NO_MEMORY;
    memcpy(members[0]->data, text, bytes);
    members[0]->len = bytes;
    json_object_del(object, "@type"); /* and `text` with it */
    ProtobufCMessage *within = NULL;
    int error = take_within(t, type, name, object, &within);
    if (!error)
        error = pack_into(within, members[1]);
    protobuf_c_message_free_unpacked(within, NULL);
    return error;
}

int take_known(struct take *t, const char *name, json_t *value, ProtobufCMessage *message) {
    switch (plan_type_of(message)->kind) {
    case PLAN_TIMESTAMP:
    case PLAN_DURATION: return take_time(t, name, value, message);
    case PLAN_FIELD_MASK: return take_mask(t, name, value, message);
    case PLAN_ANY: return take_any(t, name, value, message);
    case PLAN_MESSAGE:
    case PLAN_BARE:
    case PLAN_VALUE: break;
    }
    return take_refuse(t, name, "has a type this gateway does not know", NULL);
}
