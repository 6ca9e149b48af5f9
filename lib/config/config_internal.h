/* config_internal: the table of keys as data, shared by the files of this room.
 *
 * Pure; static const storage. Any thread may call. */
#ifndef MAROON_CONFIG_INTERNAL_H
#define MAROON_CONFIG_INTERNAL_H

#include "config/config.h"

enum config_kind { CONFIG_KIND_NUMBER, CONFIG_KIND_WORD, CONFIG_KIND_TEXT };

enum config_form { /* what the text of a key must look like */
                   CONFIG_FORM_PLAIN,
                   CONFIG_FORM_NAME,     /* a-z 0-9 - */
                   CONFIG_FORM_ZONE,     /* config_zone_is_valid */
                   CONFIG_FORM_PATH,     /* of a file or directory */
                   CONFIG_FORM_SECRET,   /* as PLAIN, never printed */
                   CONFIG_FORM_IPV4,     /* A.B.C.D */
                   CONFIG_FORM_IP,       /* IPv4 or IPv6 */
                   CONFIG_FORM_PREFIX,   /* A.B.C.D or A.B.C.D/BITS */
                   CONFIG_FORM_URL,      /* /ip4/A/udp/P */
                   CONFIG_FORM_URLS,     /* /ip4/A/udp/P,... */
                   CONFIG_FORM_LINKS,    /* A.B.C.D=PATH[:server],... */
                   CONFIG_FORM_CPUS,     /* number,... */
                   CONFIG_FORM_HTTPS,    /* http(s)://HOST:PORT,... */
                   CONFIG_FORM_ENDPOINT, /* HOST:PORT,... or off */
};

/* Beside the bits of enum config_program; config_keys.def explains them. */
#define CONFIG_KEY_COMMON 0x100
#define CONFIG_KEY_TUNING 0x200

struct config_key {
    const char *section;     /* title, at the first key of a section; else NULL */
    const char *field;       /* "heartbeat_interval_us" */
    const char *environment; /* short name, or NULL */
    const char *unit;
    const char *words;        /* WORD: "a|b|c" */
    const char *default_text; /* WORD, TEXT */
    const char *sentence;
    uint64_t default_number, least, greatest; /* NUMBER */
    size_t offset_bytes, size_bytes;          /* in struct config */
    enum config_kind kind;
    enum config_form form; /* TEXT */
    unsigned programs;     /* enum config_program and CONFIG_KEY_*, or-ed */
};

extern const struct config_key config_keys[];
extern const uint32_t config_key_count;

/* What the sources are read with. */
struct config_reader {
    struct config *config;
    enum config_source source;
    const char *where; /* "flag", "environment", "maroon.conf:12" */
    char *error;
    unsigned line[CONFIG_KEYS_MAX]; /* of the file, where a key stands; 0: nowhere */
    unsigned key_count;             /* of the file */
};

/* Writes the sentence, fit to be shown, into reader->error. Returns `code`. */
int config_refuse(struct config_reader *reader, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Adds a line to config->notes; what has no room is left off. */
void config_note(struct config *config, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Sets a key, `name` as the user wrote it; over what a weaker source said. */
int config_reader_set(struct config_reader *reader, int index, const char *name, const char *value);

/* The variable that sets `key`, if any of its names is set. The result may point to `name`. */
const char *config_environment_variable(const struct config_key *key, char *const environment[],
                                        char name[64]);

/* Each reads one source. Returns as config_load. */
int config_file_read(struct config_reader *reader, const char *path);
int config_environment_read(struct config_reader *reader, char *const environment[]);

/* Value of `name`; NULL when absent or empty (make and compose hand over empty ones), or when it is
 * Kubernetes' and not ours. */
const char *config_environment_value(char *const environment[], const char *name);

/* "; did you mean PREFIXkey?" when a key is spelt nearly so, else "" (`text`: 80 bytes). The prefix
 * says how to write it: "--", "MAROON_" or "". */
const char *config_key_nearest(const char *name, const char *prefix, char *text);

/* For a value that was refused: "; ..." with what is unclear about it, else "". */
const char *config_value_hint(const struct config_key *key, const char *text);

#define CONFIG_VALUE_TEXT_BYTES 1100 /* longest text of a value, and its end */

/* Index of the key called `name` (`length` bytes, '-' equals '_'), or -1. */
int config_key_find(const char *name, size_t length);

/* "heartbeat_interval_us" -> "heartbeat-interval-us" or, if `upper`,
 * "MAROON_HEARTBEAT_INTERVAL_US". `text` has 64 bytes. */
const char *config_key_flag(const struct config_key *key, char *text);
const char *config_key_environment(const struct config_key *key, char *text);

/* Sets the field of `key` from text. Returns 0, or MRN_ERR_INVALID with the field untouched. */
int config_value_set(struct config *config, const struct config_key *key, const char *text);

/* Sets the field of `key` to its default. */
void config_value_default(struct config *config, const struct config_key *key);

/* The field of `key` as text (CONFIG_VALUE_TEXT_BYTES). */
const char *config_value_text(const struct config *config, const struct config_key *key,
                              char *text);

/* Its default as text, with its unit (`text`: 64 bytes). */
const char *config_default_text(const struct config_key *key, char *text);
/* The values of `key` for --help and the manuals: a label ("range") and a text ("1-45535"), which
 * is written to `text` (CONFIG_VALUE_TEXT_BYTES). */
const char *config_values_label(const struct config_key *key);
const char *config_values_text(const struct config_key *key, char *text);

/* What is allowed for `key`, in words (CONFIG_VALUE_TEXT_BYTES). */
const char *config_value_allowed(const struct config_key *key, char *text);

/* Fills what is derived and checks values against each other. Returns as config_load. */
int config_check(struct config *config, char *ret_error);

/* Why the key at `index`, which the user has set, has no effect; NULL if it has one or is not set. */
const char *config_unused_reason(const struct config *config, uint32_t index);
/* Adds notes that list such keys. */
void config_note_unused(struct config *config);

/* Lists of the text forms. Each returns the number of entries (0 for ""), or MRN_ERR_INVALID. */
int config_urls_parse(const char *text, struct config_url *ret_urls, uint32_t max);
int config_links_parse(const char *text, struct config_link *ret_links, uint32_t max);
int config_cpus_parse(const char *text, uint32_t *ret_cpus, uint32_t max);

/* "10.1.2.3" or, when `ret_prefix_bits` is given, also "10.1.2.3/24" (else 24). 0 or
 * MRN_ERR_INVALID. */
int config_ipv4_parse(const char *text, uint32_t *ret_ipv4, uint32_t *ret_prefix_bits);

/* Plain decimal number, nothing else. Returns 0 or MRN_ERR_INVALID. */
int config_number_parse(const char *text, uint64_t *ret_number);

/* Steps through a comma-separated list: copies the next entry into `entry` (`room` bytes). Returns
 * 1; 0 at the end; MRN_ERR_INVALID for an empty or too long entry. */
int config_list_next(const char **cursor, char *entry, size_t room);

/* The word that stands for the default of a number, if that is outside its range; otherwise NULL. */
static inline const char *config_number_word(const struct config_key *key) {
    if (key->default_number == UINT64_MAX)
        return "none";
    return key->default_number < key->least ? "auto" : NULL;
}

#endif
