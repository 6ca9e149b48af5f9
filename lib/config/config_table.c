#include "config/config_internal.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define N CONFIG_NODE
#define G CONFIG_GATEWAY
#define C CONFIG_CTL
#define R CONFIG_READER
#define COMMON CONFIG_KEY_COMMON
#define TUNING CONFIG_KEY_TUNING
#define FIELD_SIZE(field) sizeof(((struct config *)0)->field)

/* A section's title is a row without a field, so that the table stays one list. */
const struct config_key config_keys[] = {
#define CONFIG_SECTION(title) {.section = title},
#define CONFIG_NUMBER(name, type, units, value, low, high, who, short_name, text) \
    {.kind = CONFIG_KIND_NUMBER,                                                  \
     .field = #name,                                                              \
     .unit = units,                                                               \
     .default_number = value,                                                     \
     .least = low,                                                                \
     .greatest = high,                                                            \
     .programs = who,                                                             \
     .environment = short_name,                                                   \
     .sentence = text,                                                            \
     .offset_bytes = offsetof(struct config, name),                               \
     .size_bytes = FIELD_SIZE(name)},
#define CONFIG_WORD(name, enumeration, list, value, who, short_name, text) \
    {.kind = CONFIG_KIND_WORD,                                             \
     .field = #name,                                                       \
     .unit = "",                                                           \
     .words = list,                                                        \
     .default_text = value,                                                \
     .programs = who,                                                      \
     .environment = short_name,                                            \
     .sentence = text,                                                     \
     .offset_bytes = offsetof(struct config, name),                        \
     .size_bytes = FIELD_SIZE(name)},
#define CONFIG_TEXT(name, room, shape, value, who, short_name, text) \
    {.kind = CONFIG_KIND_TEXT,                                       \
     .form = CONFIG_FORM_##shape,                                    \
     .field = #name,                                                 \
     .unit = "",                                                     \
     .default_text = value,                                          \
     .programs = who,                                                \
     .environment = short_name,                                      \
     .sentence = text,                                               \
     .offset_bytes = offsetof(struct config, name),                  \
     .size_bytes = FIELD_SIZE(name)},
#include "config/config_keys.def"
#undef CONFIG_SECTION
#undef CONFIG_NUMBER
#undef CONFIG_WORD
#undef CONFIG_TEXT
};

#undef N
#undef G
#undef C
#undef R
#undef COMMON
#undef TUNING

const uint32_t config_key_count = sizeof config_keys / sizeof config_keys[0];
_Static_assert(sizeof config_keys / sizeof config_keys[0] <= CONFIG_KEYS_MAX,
               "struct config has a source for each row");

static char plain(char c) {
    return c == '-' ? '_' : c;
}

static bool is_name(const char *name, size_t length, const char *field) {
    size_t at = 0;
    while (at < length && plain(name[at]) == field[at])
        at++;
    return at == length && field[at] == '\0';
}

int config_key_find(const char *name, size_t length) {
    for (uint32_t i = 0; i < config_key_count; i++) {
        const struct config_key *key = &config_keys[i];
        if (key->field != NULL && is_name(name, length, key->field))
            return (int)i;
    }
    return -1;
}

/* Changes, additions and omissions of letters that make one of the other; both short. */
static unsigned distance(const char *a, const char *b) {
    unsigned row[64];
    size_t length = strlen(b);
    for (size_t j = 0; j <= length; j++)
        row[j] = (unsigned)j;
    for (size_t i = 1; a[i - 1] != '\0'; i++) {
        unsigned diagonal = row[0];
        row[0] = (unsigned)i;
        for (size_t j = 1; j <= length; j++) {
            unsigned change = diagonal + (a[i - 1] != b[j - 1]);
            unsigned other = 1 + (row[j] < row[j - 1] ? row[j] : row[j - 1]);
            diagonal = row[j];
            row[j] = change < other ? change : other;
        }
    }
    return row[length];
}

const char *config_key_nearest(const char *name, const char *prefix, char *text) {
    char wanted[64] = "", key[64];
    unsigned best = 3; /* more is another word */
    name += strspn(name, "-");
    if (strncasecmp(name, "maroon_", 7) == 0)
        name += 7;
    for (size_t i = 0; i < sizeof wanted - 1 && name[i] != '\0'; i++)
        wanted[i] = (char)tolower((unsigned char)plain(name[i]));
    if (strncmp(wanted, "slice_", 6) == 0) /* 0.5.0 accepted this prefix */
        snprintf(wanted, sizeof wanted, "election_timeout_%s",
                 strcmp(wanted, "slice_max_us") == 0 ? "max_us" : "floor_us");
    text[0] = '\0';
    for (uint32_t i = 0; i < config_key_count; i++) {
        const char *field = config_keys[i].field;
        unsigned far = field != NULL ? distance(wanted, field) : best;
        if (far >= best || 2 * far > strlen(field))
            continue;
        best = far;
        if (strcmp(prefix, "MAROON_") == 0)
            config_key_environment(&config_keys[i], key);
        else
            config_key_flag(&config_keys[i], key);
        snprintf(text, 80, "; did you mean %s%s?", strcmp(prefix, "--") == 0 ? prefix : "", key);
    }
    return text;
}

const char *config_key_flag(const struct config_key *key, char *text) {
    snprintf(text, 64, "%s", key->field);
    for (char *c = text; *c != '\0'; c++)
        if (*c == '_')
            *c = '-';
    return text;
}

const char *config_key_environment(const struct config_key *key, char *text) {
    snprintf(text, 64, "MAROON_%s", key->field);
    for (char *c = text; *c != '\0'; c++)
        *c = (char)toupper((unsigned char)*c);
    return text;
}

enum config_source config_source_of(const struct config *config, const char *key) {
    int i = config_key_find(key, strlen(key));
    return i < 0 ? CONFIG_SOURCE_DEFAULT : (enum config_source)config->source[i];
}
