#include "config/config_internal.h"

#include <arpa/inet.h>
#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include <maroon/error.h>

#include "common/text.h"

static void *field_of(struct config *config, const struct config_key *key) {
    return (char *)config + key->offset_bytes;
}

static uint64_t number_of(const struct config *config, const struct config_key *key) {
    const char *field = (const char *)config + key->offset_bytes;
    if (key->size_bytes == sizeof(uint64_t)) {
        uint64_t number;
        memcpy(&number, field, sizeof number);
        return number;
    }
    uint32_t number;
    assert(key->size_bytes == sizeof number);
    memcpy(&number, field, sizeof number);
    return number;
}

static void number_set(struct config *config, const struct config_key *key, uint64_t number) {
    if (key->size_bytes == sizeof(uint64_t)) {
        memcpy(field_of(config, key), &number, sizeof number);
        return;
    }
    uint32_t narrow = (uint32_t)number;
    assert(key->size_bytes == sizeof narrow && narrow == number);
    memcpy(field_of(config, key), &narrow, sizeof narrow);
}

/* Units that mean one thing only: MB is 10^6 bytes to some and 2^20 to others, m a minute or a
 * thousandth. The first of a kind is what the others are counted in. */
static const struct unit {
    const char *name;
    char kind; /* 'b'ytes or 't'ime */
    uint64_t factor;
} units[] = {
    {"bytes", 'b', 1},
    {"B", 'b', 1},
    {"K", 'b', UINT64_C(1) << 10},
    {"KiB", 'b', UINT64_C(1) << 10},
    {"M", 'b', UINT64_C(1) << 20},
    {"MiB", 'b', UINT64_C(1) << 20},
    {"G", 'b', UINT64_C(1) << 30},
    {"GiB", 'b', UINT64_C(1) << 30},
    {"T", 'b', UINT64_C(1) << 40},
    {"TiB", 'b', UINT64_C(1) << 40},
    {"us", 't', 1},
    {"ms", 't', 1000},
    {"s", 't', 1000000},
    {"min", 't', 60000000},
    {"h", 't', UINT64_C(3600000000)},
};

static const struct unit *unit_find(const char *name) {
    for (size_t i = 0; i < sizeof units / sizeof *units; i++)
        if (strcasecmp(units[i].name, name) == 0)
            return &units[i];
    return NULL;
}

/* "4096", "4M", "1 GiB", "500 ms": what the key's own unit can say exactly. */
static int number_parse(const struct config_key *key, const char *text, uint64_t *ret_number) {
    char digits[32];
    size_t length = strspn(text, "0123456789");
    if (length >= sizeof digits)
        return MRN_ERR_INVALID;
    memcpy(digits, text, length);
    digits[length] = '\0';
    uint64_t number;
    if (config_number_parse(digits, &number) != 0)
        return MRN_ERR_INVALID;
    const char *suffix = text + length + strspn(text + length, " \t");
    if (*suffix != '\0' && strcasecmp(suffix, key->unit) != 0) {
        const struct unit *from = unit_find(suffix), *to = unit_find(key->unit);
        if (from == NULL || to == NULL || from->kind != to->kind ||
            __builtin_mul_overflow(number, from->factor, &number) || number % to->factor != 0)
            return MRN_ERR_INVALID;
        number /= to->factor;
    }
    *ret_number = number;
    return 0;
}

const char *config_value_hint(const struct config_key *key, const char *text) {
    const char *suffix = text + strspn(text, "0123456789");
    suffix += strspn(suffix, " \t");
    const struct unit *unit = unit_find(key->unit);
    if (strstr(text, "\xe2\x80\x9c") || strstr(text, "\xe2\x80\x9d") ||
        strstr(text, "\xe2\x80\x9e"))
        return " (quotes are \" or ')";
    if (key->kind != CONFIG_KIND_NUMBER || suffix == text || unit == NULL)
        return "";
    if (unit->kind == 'b' && strlen(suffix) == 2 && toupper((unsigned char)suffix[1]) == 'B')
        return " (write KiB, MiB, GiB or TiB, powers of 1024)";
    return unit->kind != 'b' && strcasecmp(suffix, "m") == 0 ? " (write ms or min)" : "";
}

static const struct config_key *number_key(const char *name) {
    int place = config_key_find(name, strlen(name));
    return place < 0 || config_keys[place].kind != CONFIG_KIND_NUMBER ? NULL : &config_keys[place];
}

bool config_number_take(struct config *config, const char *name, uint64_t number) {
    const struct config_key *key = number_key(name);
    if (key == NULL || number < key->least || number > key->greatest)
        return false;
    number_set(config, key, number);
    return true;
}

int config_number_read(const char *name, const char *text, uint64_t *ret_number, char *ret_error) {
    const struct config_key *key = number_key(name);
    char allowed[CONFIG_VALUE_TEXT_BYTES];
    if (key != NULL && number_parse(key, text, ret_number) == 0 && *ret_number >= key->least &&
        *ret_number <= key->greatest)
        return 0;
    if (key == NULL)
        snprintf(ret_error, CONFIG_ERROR_BYTES,
                 "unknown setting \"%.64s\"; see `maroonctl settings`", name);
    else
        snprintf(ret_error, CONFIG_ERROR_BYTES, "%s = \"%.80s\" is not allowed%s; allowed: %.200s",
                 name, text, config_value_hint(key, text), config_value_allowed(key, allowed));
    text_clean_string(ret_error);
    return MRN_ERR_INVALID;
}

static int number_from_text(struct config *config, const struct config_key *key, const char *text) {
    uint64_t number;
    const char *word = config_number_word(key);
    if (word != NULL && strcmp(text, word) == 0) {
        number_set(config, key, key->default_number);
        return 0;
    }
    if (number_parse(key, text, &number) != 0 || number < key->least || number > key->greatest)
        return MRN_ERR_INVALID;
    number_set(config, key, number);
    return 0;
}

/* Copies word number `index` of "a|b|c" into `word` (32 bytes). Returns false when there is none.
 */
static bool word_at(const char *words, unsigned index, char *word) {
    while (index-- > 0) {
        words = strchr(words, '|');
        if (words == NULL)
            return false;
        words++;
    }
    size_t length = strcspn(words, "|");
    assert(length < 32);
    memcpy(word, words, length);
    word[length] = '\0';
    return true;
}

/* "AF-Packet" is "af_packet". */
static bool word_is(const char *word, const char *text) {
    while (*word != '\0' && *word == (*text == '-' ? '_' : tolower((unsigned char)*text))) {
        word++;
        text++;
    }
    return *word == '\0' && *text == '\0';
}

static int word_from_text(struct config *config, const struct config_key *key, const char *text) {
    char word[32];
    if (strcmp(key->words, "off|on") == 0) {
        static const char *const offs[] = {"false", "no", "0"}, *const ons[] = {"true", "yes", "1"};
        for (int i = 0; i < 3; i++)
            text = word_is(offs[i], text) ? "off" : word_is(ons[i], text) ? "on" : text;
    }
    for (unsigned i = 0; word_at(key->words, i, word); i++) {
        if (word_is(word, text)) {
            number_set(config, key, i);
            return 0;
        }
    }
    return MRN_ERR_INVALID;
}

static bool https_valid(const char *text) {
    char entry[256];
    int more;
    while ((more = config_list_next(&text, entry, sizeof entry)) == 1) {
        size_t scheme = strncmp(entry, "https://", 8) == 0  ? 8
                        : strncmp(entry, "http://", 7) == 0 ? 7
                                                            : 0;
        if (scheme == 0 || entry[scheme] == '\0' || strpbrk(entry + scheme, "/ ?#") != NULL)
            return false;
    }
    return more == 0;
}

static bool endpoint_valid(const char *text) {
    char entry[96];
    int more;
    if (strcmp(text, "off") == 0)
        return true;
    while ((more = config_list_next(&text, entry, sizeof entry)) == 1) {
        uint64_t port;
        const char *colon = strrchr(entry, ':');
        if (colon == NULL || colon == entry || strstr(entry, "://") != NULL ||
            config_number_parse(colon + 1, &port) != 0 || port > 65535)
            return false;
    }
    return more == 0;
}

static bool printable(const char *text) {
    for (; *text != '\0'; text++)
        if (iscntrl((unsigned char)*text))
            return false;
    return true;
}

bool config_zone_is_valid(const char *zone) {
    size_t length =
        strspn(zone, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.");
    return zone[length] == '\0' && length < sizeof((struct config *)NULL)->zone;
}

static bool form_valid(enum config_form form, const char *text) {
    struct config_url urls[CONFIG_NODES_MAX];
    struct config_link links[CONFIG_LINKS_MAX];
    uint32_t cpus[CONFIG_CPUS_MAX], ipv4, bits;
    if (!printable(text))
        return false;
    switch (form) {
    case CONFIG_FORM_PLAIN:
    case CONFIG_FORM_PATH:
    case CONFIG_FORM_SECRET: return true;
    case CONFIG_FORM_NAME:
        return *text != '\0' &&
               strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-") == strlen(text);
    case CONFIG_FORM_ZONE: return config_zone_is_valid(text);
    case CONFIG_FORM_IPV4: return *text == '\0' || config_ipv4_parse(text, &ipv4, NULL) == 0;
    case CONFIG_FORM_IP:
        return *text == '\0' || config_ipv4_parse(text, &ipv4, NULL) == 0 ||
               inet_pton(AF_INET6, text, &(struct in6_addr){0}) == 1;
    case CONFIG_FORM_PREFIX: return *text == '\0' || config_ipv4_parse(text, &ipv4, &bits) == 0;
    case CONFIG_FORM_URL: return config_urls_parse(text, urls, 1) >= 0;
    case CONFIG_FORM_URLS: return config_urls_parse(text, urls, CONFIG_NODES_MAX) >= 0;
    case CONFIG_FORM_LINKS: return config_links_parse(text, links, CONFIG_LINKS_MAX) >= 0;
    case CONFIG_FORM_CPUS: return config_cpus_parse(text, cpus, CONFIG_CPUS_MAX) >= 0;
    case CONFIG_FORM_HTTPS: return https_valid(text);
    case CONFIG_FORM_ENDPOINT: return endpoint_valid(text);
    }
    return false;
}

/* Lists as people write them and URLs as tools copy them: without the blanks around an entry, the
 * slash at the end of a URL, and the scheme where only one is spoken. */
static const char *plain_list(enum config_form form, const char *text,
                              char plain[CONFIG_VALUE_TEXT_BYTES]) {
    bool address = form == CONFIG_FORM_ENDPOINT;
    bool url =
        address || form == CONFIG_FORM_URL || form == CONFIG_FORM_URLS || form == CONFIG_FORM_HTTPS;
    if ((!url && form != CONFIG_FORM_LINKS && form != CONFIG_FORM_CPUS) ||
        strlen(text) >= CONFIG_VALUE_TEXT_BYTES)
        return text;
    char *to = plain;
    for (;;) {
        text += strspn(text, " \t");
        if (address && strncasecmp(text, "http://", 7) == 0 && strchr("/, \t", text[7]) == NULL)
            text += 7;
        size_t length = strcspn(text, ","), kept = length;
        while (kept > 1 && strchr(url ? " \t/" : " \t", text[kept - 1]) != NULL)
            kept--;
        memcpy(to, text, kept);
        to += kept;
        text += length;
        if (*text == '\0')
            break;
        *to++ = *text++;
    }
    *to = '\0';
    return plain;
}

int config_value_set(struct config *config, const struct config_key *key, const char *text) {
    char plain[CONFIG_VALUE_TEXT_BYTES];
    switch (key->kind) {
    case CONFIG_KIND_NUMBER: return number_from_text(config, key, text);
    case CONFIG_KIND_WORD: return word_from_text(config, key, text);
    case CONFIG_KIND_TEXT: break;
    }
    text = plain_list(key->form, text, plain);
    if (strlen(text) >= key->size_bytes || !form_valid(key->form, text))
        return MRN_ERR_INVALID;
    memset(field_of(config, key), 0, key->size_bytes);
    memcpy(field_of(config, key), text, strlen(text));
    return 0;
}

bool config_text_take(struct config *config, const char *name, const char *text) {
    int place = config_key_find(name, strlen(name));
    return place >= 0 && config_keys[place].kind == CONFIG_KIND_TEXT &&
           config_value_set(config, &config_keys[place], text) == 0;
}

void config_value_default(struct config *config, const struct config_key *key) {
    if (key->kind == CONFIG_KIND_NUMBER) {
        number_set(config, key, key->default_number);
        return;
    }
    int error = config_value_set(config, key, key->default_text);
    assert(error == 0); /* the table's defaults are allowed values */
    (void)error;
}

const char *config_value_text(const struct config *config, const struct config_key *key,
                              char *text) {
    uint64_t number;
    switch (key->kind) {
    case CONFIG_KIND_NUMBER:
        number = number_of(config, key);
        if (number == key->default_number && config_number_word(key) != NULL)
            return strcpy(text, config_number_word(key));
        snprintf(text, CONFIG_VALUE_TEXT_BYTES, "%" PRIu64, number);
        return text;
    case CONFIG_KIND_WORD:
        if (!word_at(key->words, (unsigned)number_of(config, key), text))
            strcpy(text, "?");
        return text;
    case CONFIG_KIND_TEXT: break;
    }
    const char *value = (const char *)config + key->offset_bytes;
    bool hide = key->form == CONFIG_FORM_SECRET && *value != '\0';
    snprintf(text, CONFIG_VALUE_TEXT_BYTES, "%s", hide ? "(set)" : value);
    return text;
}

static const char *form_words(enum config_form form) {
    switch (form) {
    case CONFIG_FORM_PLAIN: return "text";
    case CONFIG_FORM_NAME: return "letters a-z, digits and -";
    case CONFIG_FORM_ZONE: return "letters, digits, -, _ and .";
    case CONFIG_FORM_PATH: return "a path";
    case CONFIG_FORM_SECRET: return "text";
    case CONFIG_FORM_IPV4: return "an IPv4 address A.B.C.D";
    case CONFIG_FORM_IP: return "an IPv4 or IPv6 address";
    case CONFIG_FORM_PREFIX: return "A.B.C.D or A.B.C.D/BITS";
    case CONFIG_FORM_URL: return "one URL: /ip4/A.B.C.D/udp/PORT or /dns4/HOST/udp/PORT";
    case CONFIG_FORM_URLS: return "up to 7 of /ip4/A.B.C.D/udp/PORT or /dns4/HOST/udp/PORT";
    case CONFIG_FORM_LINKS: return "up to 8 of A.B.C.D=SOCKET[:server]";
    case CONFIG_FORM_CPUS: return "up to 7 CPU numbers";
    case CONFIG_FORM_HTTPS: return "http://HOST:PORT or https://HOST:PORT, comma-separated";
    case CONFIG_FORM_ENDPOINT: return "ADDRESS:PORT, or off";
    }
    return "?";
}

const char *config_value_allowed(const struct config_key *key, char *text) {
    switch (key->kind) {
    case CONFIG_KIND_NUMBER:
        snprintf(text, CONFIG_VALUE_TEXT_BYTES, "%" PRIu64 " to %" PRIu64 "%s%s%s%s", key->least,
                 key->greatest, *key->unit != '\0' ? " " : "", key->unit,
                 config_number_word(key) ? ", or " : "",
                 config_number_word(key) ? config_number_word(key) : "");
        return text;
    case CONFIG_KIND_WORD: snprintf(text, CONFIG_VALUE_TEXT_BYTES, "%s", key->words); return text;
    case CONFIG_KIND_TEXT: break;
    }
    snprintf(text, CONFIG_VALUE_TEXT_BYTES, "%s, at most %zu bytes", form_words(key->form),
             key->size_bytes - 1);
    return text;
}

const char *config_fabric_name(enum config_fabric fabric) {
    switch (fabric) {
    case CONFIG_FABRIC_UDP: return "udp";
    case CONFIG_FABRIC_AF_PACKET: return "af_packet";
    case CONFIG_FABRIC_AF_XDP: return "af_xdp";
    case CONFIG_FABRIC_MEMIF: return "memif";
    case CONFIG_FABRIC_VIRTIO_USER: return "virtio_user";
    case CONFIG_FABRIC_VHOST: return "vhost";
    case CONFIG_FABRIC_PCI: return "pci";
    }
    return "?";
}
