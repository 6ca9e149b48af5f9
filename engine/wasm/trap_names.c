#include "wasm/trap_names.h"

#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct trap_names {
    char unnamed[sizeof "function 4294967295"];
    uint32_t abi, count;
    char *by_function[]; /* NULL: it has no name */
};

static char *printable_copy(const uint8_t *name, uint32_t length_bytes) {
    if (length_bytes >= WASM_TRAP_LOCATION_BYTES)
        length_bytes = WASM_TRAP_LOCATION_BYTES - 1;
    char *copy = calloc(1, length_bytes + 1);
    for (uint32_t i = 0; copy != NULL && i < length_bytes; i++)
        copy[i] = (char)(name[i] >= ' ' && name[i] <= '~' ? name[i] : '?');
    return copy;
}

/* ---- Rust's legacy mangling: "_ZN", components that start with their length, and "E" ---- */

#define RUST_HASH_BYTES 17 /* the last component: "h" and 16 hexadecimal digits */

struct demangled {
    char text[WASM_TRAP_LOCATION_BYTES];
    uint32_t length_bytes;
};

static void append(struct demangled *out, const char *text, size_t length_bytes) {
    for (size_t i = 0; i < length_bytes && out->length_bytes < sizeof out->text; i++)
        out->text[out->length_bytes++] = text[i];
}

static void append_component(struct demangled *out, const char *at, const char *end) {
    static const struct {
        const char *escape, *text;
    } ESCAPES[] = {{"..", "::"},   {"$LT$", "<"},  {"$GT$", ">"},  {"$LP$", "("},  {"$RP$", ")"},
                   {"$RF$", "&"},  {"$BP$", "*"},  {"$C$", ","},   {"$u20$", " "}, {"$u27$", "'"},
                   {"$u2b$", "+"}, {"$u3b$", ";"}, {"$u3d$", "="}, {"$u5b$", "["}, {"$u5d$", "]"},
                   {"$u7b$", "{"}, {"$u7d$", "}"}};
    if (end - at >= 2 && memcmp(at, "_$", 2) == 0)
        at++;
    while (at < end && out->length_bytes < sizeof out->text) {
        const char *text = NULL;
        size_t taken_bytes = 1;
        for (size_t i = 0; text == NULL && i < sizeof ESCAPES / sizeof ESCAPES[0]; i++) {
            size_t escape_bytes = strlen(ESCAPES[i].escape);
            if (escape_bytes <= (size_t)(end - at) &&
                memcmp(at, ESCAPES[i].escape, escape_bytes) == 0) {
                text = ESCAPES[i].text;
                taken_bytes = escape_bytes;
            }
        }
        append(out, text != NULL ? text : at, text != NULL ? strlen(text) : 1);
        at += taken_bytes;
    }
}

/* Returns false if the name is not of this form. The hash and anything after it are dropped. */
static bool demangle_rust(const char *at, const char *end, struct demangled *out) {
    if (end - at < 3 || memcmp(at, "_ZN", 3) != 0)
        return false;
    for (at += 3;;) {
        ptrdiff_t length_bytes = 0;
        while (at < end && *at >= '0' && *at <= '9' && length_bytes < end - at)
            length_bytes = length_bytes * 10 + (*at++ - '0');
        if (length_bytes == 0 || length_bytes >= end - at)
            return false;
        if (at[length_bytes] == 'E')
            return length_bytes == RUST_HASH_BYTES && *at == 'h' && out->length_bytes > 0;
        if (out->length_bytes > 0)
            append(out, "::", 2);
        append_component(out, at, at + length_bytes);
        at += length_bytes;
    }
}

static char *readable_copy(const uint8_t *name, uint32_t length_bytes, uint32_t abi) {
    struct demangled out = {0};
    if (abi == 2 && demangle_rust((const char *)name, (const char *)name + length_bytes, &out))
        return printable_copy((const uint8_t *)out.text, out.length_bytes);
    return printable_copy(name, length_bytes);
}

/* ---- the names of a module ---- */

struct trap_names *trap_names_open(const struct module *module) {
    struct trap_names *names = calloc(1, sizeof *names + module->function_count * sizeof(char *));
    if (names == NULL)
        return NULL;
    names->abi = module->abi;
    names->count = module->function_count;
    struct reader section = module->names;
    for (uint32_t left = reader_u32(&section); left > 0 && section.wrong == NULL; left--) {
        uint32_t function = reader_u32(&section), length_bytes = reader_u32(&section);
        const uint8_t *name = reader_bytes(&section, length_bytes);
        if (name == NULL || length_bytes == 0 || function >= names->count ||
            names->by_function[function] != NULL)
            continue;
        names->by_function[function] = readable_copy(name, length_bytes, module->abi);
        if (names->by_function[function] == NULL) {
            trap_names_close(names);
            return NULL;
        }
    }
    return names;
}

void trap_names_close(struct trap_names *names) {
    for (uint32_t i = 0; names != NULL && i < names->count; i++)
        free(names->by_function[i]);
    free(names);
}

const char *trap_names_get(struct trap_names *names, uint32_t function) {
    assert(function < names->count);
    if (names->by_function[function] != NULL)
        return names->by_function[function];
    if (names->abi == 2) /* a number would be that of a function of the JavaScript engine */
        return "the application's code";
    snprintf(names->unnamed, sizeof names->unnamed, "function %u", function);
    return names->unnamed;
}
