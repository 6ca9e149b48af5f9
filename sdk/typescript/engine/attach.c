/* Translates the last argument of onFailureOf into the text for mrn_task_attach. */
#include <stdio.h>
#include <string.h>

#include "engine.h"

/* Appends the field's name in the .proto file, and then `separator`. Returns NULL after an exception. */
static const struct field *append_field(const struct message *message, JSAtom name, char separator,
                                        struct attached_fields *to) {
    const struct field *field = layout_field(message, name);
    const bool is_renamed = field != NULL && field->proto_name != JS_ATOM_NULL;
    const char *text = JS_AtomToCString(ctx, is_renamed ? field->proto_name : name);
    if (text == NULL)
        return NULL;

    to->length_bytes += (uint32_t)snprintf(
        to->text + to->length_bytes, sizeof to->text - to->length_bytes, "%s%c", text, separator);
    const bool fits = to->length_bytes < sizeof to->text;
    if (field == NULL)
        JS_ThrowTypeError(ctx, "onFailureOf: %s has no field %s", message->name, text);
    else if (!fits)
        JS_ThrowRangeError(ctx, "onFailureOf: the field names exceed %zu bytes", sizeof to->text);
    JS_FreeCString(ctx, text);
    return fits ? field : NULL;
}

static bool append_path(const struct message *message, const char *path,
                        struct attached_fields *to) {
    for (const char *rest = path; message != NULL;) {
        const char *end = strchrnul(rest, '.');
        JSAtom name = JS_NewAtomLen(ctx, rest, (size_t)(end - rest));
        const struct field *field = append_field(message, name, *end == '.' ? '.' : ',', to);
        JS_FreeAtom(ctx, name);
        if (field == NULL || *end == '\0')
            return field != NULL;
        message = field->kind == KIND_BOXED ? field->element->message : field->message;
        rest = end + 1;
    }
    JS_ThrowTypeError(ctx, "onFailureOf: %s leads through a field that is not a message", path);
    return false;
}

bool attach_describe(const struct message *request, const struct message *response,
                     JSValueConst fields, struct attached_fields *ret_fields) {
    JSPropertyEnum *names;
    uint32_t count;
    ret_fields->length_bytes = 0;
    if (JS_IsUndefined(fields))
        return true;
    if (JS_GetOwnPropertyNames(ctx, &names, &count, fields, JS_GPN_STRING_MASK | JS_GPN_ENUM_ONLY) <
        0)
        return false;

    bool valid = true;
    for (uint32_t i = 0; i < count; i++) {
        JSValue source = valid ? JS_GetProperty(ctx, fields, names[i].atom) : JS_UNDEFINED;
        if (!JS_IsUndefined(source)) {
            const char *path = JS_ToCString(ctx, source);
            valid = path != NULL && append_field(request, names[i].atom, '=', ret_fields) != NULL &&
                    append_path(response, path, ret_fields);
            JS_FreeCString(ctx, path);
        }
        JS_FreeValue(ctx, source);
        JS_FreeAtom(ctx, names[i].atom);
    }
    js_free(ctx, names);

    ret_fields->length_bytes -= ret_fields->length_bytes > 0; /* the last comma */
    return valid;
}
