/* Keys from the environment, told from what Kubernetes puts there. */
#include "config/config_internal.h"

#include <string.h>

#include <maroon/error.h>

static bool ends_with(const char *text, size_t length, const char *end) {
    size_t count = strlen(end);
    return length >= count && strncmp(text + length - count, end, count) == 0;
}

/* "..._PORT_3000_UDP" and what follows */
static bool is_link_port(const char *name, size_t length) {
    for (size_t i = 0; i + 6 < length; i++) {
        const char *number = name + i + 6;
        size_t digits = strspn(number, "0123456789");
        if (strncmp(name + i, "_PORT_", 6) == 0 && digits > 0 &&
            (strncmp(number + digits, "_TCP", 4) == 0 || strncmp(number + digits, "_UDP", 4) == 0 ||
             strncmp(number + digits, "_SCTP", 5) == 0))
            return true;
    }
    return false;
}

/* For a Service called `maroon` every container of its namespace gets MAROON_SERVICE_HOST,
 * MAROON_PORT=tcp://10.0.0.1:3000 and so on. */
static bool is_service_link(const char *entry) {
    size_t length = strcspn(entry, "=");
    const char *value = entry[length] == '=' ? entry + length + 1 : "";
    bool url = strncmp(value, "tcp://", 6) == 0 || strncmp(value, "udp://", 6) == 0 ||
               strncmp(value, "sctp://", 7) == 0;
    if (ends_with(entry, length, "PORT") && url)
        return true;
    for (size_t i = 0; i + 13 <= length; i++)
        if (strncmp(entry + i, "_SERVICE_PORT", 13) == 0 &&
            (i + 13 == length || entry[i + 13] == '_'))
            return true;
    return ends_with(entry, length, "_SERVICE_HOST") || is_link_port(entry, length);
}

const char *config_environment_value(char *const environment[], const char *name) {
    size_t length = strlen(name);
    for (; environment != NULL && *environment != NULL; environment++)
        if (strncmp(*environment, name, length) == 0 && (*environment)[length] == '=')
            return (*environment)[length + 1] != '\0' && !is_service_link(*environment)
                       ? *environment + length + 1
                       : NULL;
    return NULL;
}

static bool is_known(const char *entry, size_t length) {
    char name[64];
    for (uint32_t i = 0; i < config_key_count; i++) {
        if (config_keys[i].field == NULL)
            continue;
        config_key_environment(&config_keys[i], name);
        if (strlen(name) == length && strncmp(name, entry, length) == 0)
            return true;
    }
    /* The last two are of our scripts, and whoever uses these may have exported them.
     * MAROON_COMPILERS is read by wasm/, and MAROON_AES_LIBRARY by proto/. */
    static const char *const others[] = {"MAROON_CONFIG", "MAROON_COMPILERS", "MAROON_CACHE",
                                         "MAROON_IMAGE", "MAROON_AES_LIBRARY"};
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        if (strlen(others[i]) == length && strncmp(others[i], entry, length) == 0)
            return true;
    return false;
}

/* A misspelt MAROON_... must not pass in silence. */
static int refuse_unknown(struct config_reader *reader, char *const environment[]) {
    const char *link = NULL;
    for (; environment != NULL && *environment != NULL; environment++) {
        const char *entry = *environment;
        size_t length = strcspn(entry, "=");
        char name[81], nearest[80];
        if (strncmp(entry, "MAROON_", 7) != 0)
            continue;
        if (is_service_link(entry)) {
            link = link != NULL ? link : entry;
            continue;
        }
        if (is_known(entry, length))
            continue;
        snprintf(name, sizeof name, "%.*s", (int)(length > 80 ? 80 : length), entry);
        if (reader->config->program != CONFIG_CTL)
            return config_refuse(reader, MRN_ERR_NOT_FOUND,
                                 "environment: unknown key \"%s\"%s; see --help", name,
                                 config_key_nearest(name, "MAROON_", nearest));
        config_note(reader->config, "environment: unknown key \"%s\"%s", name,
                    config_key_nearest(name, "MAROON_", nearest));
    }
    if (link != NULL)
        config_note(reader->config,
                    "environment: %.*s and the like are Kubernetes' links to a Service, and are "
                    "ignored (enableServiceLinks: false leaves them out)",
                    (int)strcspn(link, "="), link);
    return 0;
}

const char *config_environment_variable(const struct config_key *key, char *const environment[],
                                        char name[64]) {
    const char *used = config_key_environment(key, name);
    if (config_environment_value(environment, used) == NULL && key->environment != NULL)
        used = key->environment;
    return used;
}

int config_environment_read(struct config_reader *reader, char *const environment[]) {
    char name[64];
    reader->where = "environment";
    for (uint32_t i = 0; i < config_key_count; i++) {
        const struct config_key *key = &config_keys[i];
        if (key->field == NULL || (key->programs & reader->config->program) == 0)
            continue;
        const char *used = config_environment_variable(key, environment, name);
        const char *value = config_environment_value(environment, used);
        int error = value == NULL ? 0 : config_reader_set(reader, (int)i, used, value);
        if (error != 0)
            return error;
    }
    return refuse_unknown(reader, environment);
}
