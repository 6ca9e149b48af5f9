#include <stdlib.h>
#include <string.h>

#include "transcode/known.h"
#include "transcode/to_json.h"
#include "transcode/transcode.h"
#include "transcode/unpack.h"

static void give_time(struct give *g, const struct plan_type *type, struct pb_value message) {
    char text[KNOWN_TIME_BYTES];
    struct known_time time = {(int64_t)pb_find(message, 1).value.bits,
                              (int32_t)pb_find(message, 2).value.bits};
    if (!(type->kind == PLAN_DURATION ? known_duration_write : known_timestamp_write)(time, text)) {
        g->out.failed = true;
        return;
    }
    if ((g->style & TRANSCODE_REST) && type->kind == PLAN_TIMESTAMP && !time.nanos)
        memcpy(text + strlen(text) - 1, ".000Z", sizeof ".000Z");
    json_write_string(&g->out, text, strlen(text));
}

static void give_mask(struct give *g, struct pb_value message) {
    struct pb_reader in = {.rest = pb_bytes(message)};
    buffer_add_text(&g->out, "\"");
    for (size_t i = 0; pb_next(&in) && in.number == 1 && !g->out.failed; i++) {
        size_t bytes = 0;
        char *text = malloc(in.value.bits + 1);
        if (text && known_path_write((const char *)in.value.data, in.value.bits, text, &bytes)) {
            buffer_add_text(&g->out, i ? "," : "");
            buffer_add(&g->out, text, bytes);
        } else
            g->out.failed = true;
        free(text);
    }
    buffer_add_text(&g->out, "\"");
}

static const struct plan_type *type_within(const struct plan *plan, struct pb_value url) {
    const char *slash = memrchr(url.data, '/', url.bits);
    char *name =
        slash ? strndup(slash + 1, url.bits - (size_t)(slash + 1 - (const char *)url.data)) : NULL;
    const struct plan_type *type = name ? plan_find(plan, name) : NULL;
    free(name);
    return type;
}

static void give_any(struct give *g, struct pb_value message) {
    struct pb_value url = pb_find(message, 1).value, within = pb_find(message, 2).value;
    if (!url.bits && !within.bits) {
        buffer_add_text(&g->out, "{}");
        return;
    }
    const struct plan_type *type = url.data ? type_within(g->plan, url) : NULL;
    uint8_t *copy;
    if (!type || !unpack_ordered(type, &within, g->depth, &copy)) {
        g->out.failed = true;
        return;
    }
    buffer_add_text(&g->out, "{\"@type\":");
    json_write_string(&g->out, (const char *)url.data, url.bits);
    if (type->kind == PLAN_MESSAGE)
        give_members(g, type, within, false);
    else {
        buffer_add_text(&g->out, ",\"value\":");
        give_message(g, type, within);
    }
    buffer_add_text(&g->out, "}");
    free(copy);
}

static void give_own_form(struct give *g, const struct plan_type *type, struct pb_value message) {
    switch (type->kind) {
    case PLAN_TIMESTAMP:
    case PLAN_DURATION: give_time(g, type, message); return;
    case PLAN_FIELD_MASK: give_mask(g, message); return;
    case PLAN_ANY: give_any(g, message); return;
    case PLAN_MESSAGE:
    case PLAN_BARE:
    case PLAN_VALUE: break;
    }
    g->out.failed = true;
}

void give_known(struct give *g, const struct plan_type *type, struct pb_value message) {
    const size_t start = g->out.length_bytes;
    if (g->out.failed)
        return;
    give_own_form(g, type, message);
    if (!g->out.failed || !plan_has_raw_known(g->plan))
        return;
    g->out.failed = false;
    g->out.length_bytes = start;
    buffer_add_text(&g->out, "{");
    give_members(g, type, message, true);
    buffer_add_text(&g->out, "}");
}
