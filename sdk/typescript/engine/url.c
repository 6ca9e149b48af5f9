/* URL and URLSearchParams, with ada, the parser of Node.js. JavaScript keeps the parts as strings. */
#include <string.h>

#include <ada_c.h>

#include "engine.h"
#include "text.h"

extern char url_tables_start[], url_tables_end[]; /* see build.sh */
/* Constructs ada's static objects. Without this reference, the linker would do that in every call. */
extern void __wasm_call_ctors(void);

static bool is_used;

struct utf8 {
    char *text;
    uint32_t length_bytes;
};

/* The caller frees `text` with js_free. It is NULL after an exception. */
static struct utf8 utf8_of(JSValueConst value) {
    struct utf8 utf8 = {0};
    utf8.text = (char *)text_to_utf8(value, UINT32_MAX, &utf8.length_bytes);
    return utf8;
}

static JSValue string_of(ada_string string) {
    return text_decode((const uint8_t *)string.data, (uint32_t)string.length);
}

static JSValue take_string(ada_owned_string owned) {
    JSValue string = string_of((ada_string){owned.data, owned.length});
    ada_free_owned_string(owned);
    return string;
}

/* ---- URL ---- */

static bool set_search(ada_url url, const char *text, size_t length_bytes) {
    ada_set_search(url, text, length_bytes);
    return true;
}

static bool set_hash(ada_url url, const char *text, size_t length_bytes) {
    ada_set_hash(url, text, length_bytes);
    return true;
}

/* In the order of runtime/web-url.ts. The origin follows them. */
static const struct {
    ada_string (*get)(ada_url url);
    bool (*set)(ada_url url, const char *text, size_t length_bytes);
} PARTS[] = {{ada_get_href, ada_set_href},         {ada_get_protocol, ada_set_protocol},
             {ada_get_username, ada_set_username}, {ada_get_password, ada_set_password},
             {ada_get_host, ada_set_host},         {ada_get_hostname, ada_set_hostname},
             {ada_get_port, ada_set_port},         {ada_get_pathname, ada_set_pathname},
             {ada_get_search, set_search},         {ada_get_hash, set_hash}};

/* Frees the URL. Returns undefined if it is invalid. */
static JSValue take_parts(ada_url url) {
    JSValue *parts, array = JS_UNDEFINED;
    if (ada_is_valid(url) &&
        !JS_IsException(array = qjs_new_array(ctx, COUNT(PARTS) + 1, &parts))) {
        for (size_t i = 0; i < COUNT(PARTS); i++)
            parts[i] = string_of(PARTS[i].get(url));
        parts[COUNT(PARTS)] = take_string(ada_get_origin(url));
    }
    ada_free(url);
    return array;
}

static JSValue url_parse(NATIVE_PARAMETERS) {
    const struct utf8 input = utf8_of(argv[0]);
    const struct utf8 base = JS_IsUndefined(argv[1]) ? (struct utf8){0} : utf8_of(argv[1]);
    JSValue parts = JS_EXCEPTION;
    if (input.text != NULL && JS_IsUndefined(argv[1]))
        parts = take_parts(ada_parse(input.text, input.length_bytes));
    else if (input.text != NULL && base.text != NULL)
        parts = take_parts(
            ada_parse_with_base(input.text, input.length_bytes, base.text, base.length_bytes));
    js_free(ctx, input.text);
    js_free(ctx, base.text);
    return parts;
}

static JSValue url_update(NATIVE_PARAMETERS) {
    const struct utf8 href = utf8_of(argv[0]), value = utf8_of(argv[2]);
    const uint32_t part = (uint32_t)JS_VALUE_GET_INT(argv[1]);
    JSValue parts = JS_EXCEPTION;
    if (href.text != NULL && value.text != NULL) {
        ada_url url = ada_parse(href.text, href.length_bytes);
        if (!PARTS[part % COUNT(PARTS)].set(url, value.text, value.length_bytes)) {
            ada_free(url); /* a setter that fails may have changed it */
            url = ada_parse(href.text, href.length_bytes);
        }
        parts = take_parts(url);
    }
    js_free(ctx, href.text);
    js_free(ctx, value.text);
    return parts;
}

/* ---- queries, as arrays of names and values in turn ---- */

static JSValue query_parse(NATIVE_PARAMETERS) {
    const struct utf8 input = utf8_of(argv[0]);
    if (input.text == NULL)
        return JS_EXCEPTION;

    ada_url_search_params query = ada_parse_search_params(input.text, input.length_bytes);
    ada_url_search_params_entries_iter entries = ada_search_params_get_entries(query);
    JSValue *at, array = qjs_new_array(ctx, 2 * (uint32_t)ada_search_params_size(query), &at);
    while (!JS_IsException(array) && ada_search_params_entries_iter_has_next(entries)) {
        const ada_string_pair entry = ada_search_params_entries_iter_next(entries);
        *at++ = string_of(entry.key);
        *at++ = string_of(entry.value);
    }
    ada_free_search_params_entries_iter(entries);
    ada_free_search_params(query);
    js_free(ctx, input.text);
    return array;
}

static struct utf8 element_of(JSValueConst array, uint32_t index) {
    JSValue element = JS_GetPropertyUint32(ctx, array, index);
    const struct utf8 utf8 = utf8_of(element);
    JS_FreeValue(ctx, element);
    return utf8;
}

static JSValue query_format(NATIVE_PARAMETERS) {
    ada_url_search_params query = ada_parse_search_params("", 0);
    bool is_complete = true;
    for (uint32_t i = 0; is_complete && i < (uint32_t)JS_VALUE_GET_INT(argv[1]); i += 2) {
        const struct utf8 name = element_of(argv[0], i), value = element_of(argv[0], i + 1);
        is_complete = name.text != NULL && value.text != NULL;
        if (is_complete)
            ada_search_params_append(query, name.text, name.length_bytes, value.text,
                                     value.length_bytes);
        js_free(ctx, name.text);
        js_free(ctx, value.text);
    }
    JSValue text = is_complete ? take_string(ada_search_params_to_string(query)) : JS_EXCEPTION;
    ada_free_search_params(query);
    return text;
}

/* ---- the image ---- */

static JSValue native_open_urls(NATIVE_PARAMETERS) {
    JSValue functions = JS_NewObject(ctx);
    engine_define(functions, "parse", url_parse, 2, 0);
    engine_define(functions, "update", url_update, 3, 0);
    engine_define(functions, "parseQuery", query_parse, 1, 0);
    engine_define(functions, "formatQuery", query_format, 2, 0);
    if (!is_used)
        __wasm_call_ctors();
    is_used = true;
    return functions;
}

void url_define(JSValueConst native) {
    engine_define(native, "openUrls", native_open_urls, 0, 0);
}

void url_trim_image(void) {
    if (!is_used)
        memset(url_tables_start, 0, (uintptr_t)url_tables_end - (uintptr_t)url_tables_start);
}
