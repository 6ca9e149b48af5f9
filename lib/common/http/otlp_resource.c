#include "common/http/otlp_resource.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/config_lines.h"
#include "common/log.h"
#include "common/percent.h"
#include "common/text.h"

#define ATTRIBUTES_MAX 128 /* OpenTelemetry's default limit */
#define OWN_ATTRIBUTES 5
#define DEFAULT_SERVICE_NAME "maroon"

struct attributes {
    struct attribute {
        const char *key, *value;
        bool is_integer;
    } list[OWN_ATTRIBUTES + ATTRIBUTES_MAX];
    size_t count;
};

/* Replaces the attribute with the same key. Returns false if there are too many. */
static bool set(struct attributes *all, struct attribute attribute) {
    size_t index = 0;
    while (index < all->count && strcmp(all->list[index].key, attribute.key) != 0)
        index++;
    if (index == sizeof all->list / sizeof *all->list)
        return false;
    all->list[index] = attribute;
    if (index == all->count)
        all->count++;
    return true;
}

static const char *decode(char *text) {
    text = config_lines_trim(text);
    (void)percent_decode(text, text, strlen(text));
    return text;
}

/* Reads "key=value,key=value". The attributes point into `text`, which it changes. */
static bool read_list(char *text, struct attributes *all) {
    for (char *item; (item = strsep(&text, ",")) != NULL;) {
        const char *key = decode(strsep(&item, "="));
        if (!*key && !item)
            continue;
        if (!*key || !item || !set(all, (struct attribute){key, decode(item), false}))
            return false;
    }
    return true;
}

static void add_string(struct buffer *out, const char *text) {
    buffer_add_text(out, "\"");
    char *to = buffer_reserve(out, TEXT_ESCAPED_MAX(strlen(text)));
    if (to)
        out->length_bytes += text_escape(to, text, strlen(text));
    buffer_add_text(out, "\"");
}

void otlp_resource_write(struct buffer *out, const char *service_name) {
    char host[HOST_NAME_MAX + 1] = "", pid[24], instance[33];
    uint64_t random[2] = {0};
    (void)gethostname(host, sizeof host - 1);
    (void)!getrandom(random, sizeof random, 0);
    snprintf(pid, sizeof pid, "%ld", (long)getpid());
    snprintf(instance, sizeof instance, "%016" PRIx64 "%016" PRIx64, random[0], random[1]);
    const struct attributes own = {
        {{"service.name", service_name, false},
         {"service.instance.id", instance, false},
         {"host.name", host, false},
         {"process.pid", pid, true},
         {"process.executable.name", program_invocation_short_name, false}},
        OWN_ATTRIBUTES};

    struct attributes all = own;
    const char *variable = getenv("OTEL_RESOURCE_ATTRIBUTES");
    char *text = variable ? strdup(variable) : NULL;
    if (text && !read_list(text, &all)) {
        mrn_log_warning("otlp_attributes_ignored",
                        "why=\"OTEL_RESOURCE_ATTRIBUTES must be at most %d pairs KEY=VALUE, with "
                        "commas between them\"",
                        ATTRIBUTES_MAX);
        all = own;
    }
    if (strcmp(service_name, DEFAULT_SERVICE_NAME) != 0)
        all.list[0] = own.list[0];

    for (size_t i = 0; i < all.count; i++) {
        buffer_add_text(out, i ? ",{\"key\":" : "{\"key\":");
        add_string(out, all.list[i].key);
        buffer_printf(out,
                      ",\"value\":{\"%s\":", all.list[i].is_integer ? "intValue" : "stringValue");
        add_string(out, all.list[i].value);
        buffer_add_text(out, "}}");
    }
    free(text);
}
