/* The words and flags of all commands, in any order: a flag is a key of the configuration, which
 * config_load takes out, or one of ctl_flags. */
#include <string.h>

#include "common/text.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_security.h"
#include "schema/changes/plan.h"

#define TO_ADVICE "--to takes a node index for `leader --handover`; give addresses with --admin"
#define GRACE_S 3600 /* objects of a dump in progress are younger */

static bool number(const char *text, int base, uint64_t *ret_number) {
    char *end;
    if (!text || !*text || strspn(text, "0123456789abcdefABCDEF") != strlen(text))
        return false;
    *ret_number = strtoull(text, &end, base);
    return *end == '\0' && *ret_number != UINT64_MAX; /* which says that there is none */
}

static bool append_to_list(char list[CTL_LIST_BYTES], const char *value) {
    size_t at = strlen(list), room = CTL_LIST_BYTES - at;
    return (size_t)snprintf(list + at, room, "%s%s", at ? "," : "", value) < room;
}

/* `value` is NULL if the command line ends after the flag. */
static bool set_flag(struct ctl_options *o, const struct ctl_flag *flag, const char *value) {
    void *to = (char *)o + flag->field;
    uint32_t marks = 0;
    switch (flag->kind) {
    case CTL_FLAG_SWITCH: *(bool *)to = true; return true;
    case CTL_FLAG_DECIMAL: return number(value, 10, to);
    case CTL_FLAG_HEX: return number(value, 16, to);
    case CTL_FLAG_TEXT: *(const char **)to = value; return value && *value;
    case CTL_FLAG_LIST: return value && *value && append_to_list(to, value);
    case CTL_FLAG_ALLOW:
        if (!value || !schema_allow_parse(value, &marks))
            return false;
        *(uint32_t *)to |= marks;
        return true;
    case CTL_FLAG_CONFIG: break;
    }
    return false;
}

/* Reads "--flag", "--flag=VALUE" or "--flag VALUE". Returns the number of arguments used: 0 if `word`
 * is not a flag, and -1 if its value is missing or invalid. */
static int read_flag(struct ctl_options *o, const char *word, const char *next) {
    const struct ctl_flag *flag = ctl_flag_find(word);
    const char *equals = strchr(word, '=');
    if (!flag || flag->kind == CTL_FLAG_CONFIG || (equals && !flag->value))
        return 0;
    o->given[ctl_flag_index(flag)] = true;
    if (!set_flag(o, flag, equals ? equals + 1 : next))
        return -1;
    return flag->value && !equals ? 2 : 1;
}

static bool read_nodes(struct ctl_options *o, char *list) {
    for (char *node = strtok(list, ","); node; node = strtok(NULL, ",")) {
        if (o->node_count == CTL_NODES_MAX)
            return false;
        o->nodes[o->node_count++] = node;
    }
    return o->node_count > 0;
}

static bool refuse(char ret_error[CONFIG_ERROR_BYTES], const char *what, const char *word) {
    snprintf(ret_error, CONFIG_ERROR_BYTES, "%s%.200s", what, word);
    text_clean_string(ret_error);
    return false;
}

/* "--flag VALUE" or "--flag=VALUE"; `next` is NULL when nothing follows. */
static bool refuse_value(char ret_error[CONFIG_ERROR_BYTES], const char *word, const char *next) {
    int length = (int)strcspn(word, "=");
    const char *value = word[length] ? word + length + 1 : next;
    snprintf(ret_error, CONFIG_ERROR_BYTES, "%.*s: %s%.200s", length < 40 ? length : 40, word,
             value ? "this value is not allowed: " : "missing value", value ? value : "");
    text_clean_string(ret_error);
    return false;
}

static bool refuse_flag(char ret_error[CONFIG_ERROR_BYTES], const char *word) {
    const char *nearest = ctl_flag_nearest(word);
    snprintf(ret_error, CONFIG_ERROR_BYTES, "unknown flag: %.200s%s%s%s", word,
             nearest ? "; did you mean " : "", nearest ? nearest : "", nearest ? "?" : "");
    text_clean_string(ret_error);
    return false;
}

/* Turns the URL that a reader logs into HOST:PORT. The identity decides whether TLS is used. */
static bool read_reader_url(struct ctl_options *o, char ret_error[CONFIG_ERROR_BYTES]) {
    static char address[256];
    const char *url = o->reader;
    const bool is_https = url && strncmp(url, "https://", strlen("https://")) == 0;
    if (!url || (!is_https && strncmp(url, "http://", strlen("http://")) != 0))
        return true;
    const char *host = strchr(url, '/') + 2;
    const size_t length = strcspn(host, "/");
    if (length == 0 || length >= sizeof address || strlen(host + length) > 1)
        return refuse(ret_error, "--reader takes HOST:PORT, or a URL without a path: ", url);
    if (is_https && o->config->identity_file[0] == '\0')
        return refuse(ret_error, "--identity-file is required for ", url);
    snprintf(address, sizeof address, "%.*s", (int)length, host);
    o->reader = address;
    return true;
}

bool ctl_options_read(struct ctl_options *o, struct config *config,
                      char ret_error[CONFIG_ERROR_BYTES]) {
    *o = (struct ctl_options){.config = config, .json = config->json == CONFIG_ON};
    o->epoch = o->to_epoch = o->from = o->keep = o->quorum = o->cluster_id = UINT64_MAX;
    o->grace_s = GRACE_S;
    o->wait_s = o->to_node = UINT64_MAX;
    o->given_nodes = config_source_of(config, "admin") != CONFIG_SOURCE_DEFAULT;
    o->window_s = CTL_SECURITY_WINDOW_S;
    for (uint32_t i = 0; i < config->argument_count;) {
        const char *word = config->arguments[i];
        const char *next = i + 1 < config->argument_count ? config->arguments[i + 1] : NULL;
        int took = read_flag(o, word, next);
        if (took < 0 && ctl_flag_find(word) == ctl_flag_find("--to"))
            return refuse(ret_error, TO_ADVICE, "");
        if (took < 0)
            return refuse_value(ret_error, word, next);
        if (took == 0 && word[0] == '-' && word[1] != '\0') /* "-" is standard input */
            return refuse_flag(ret_error, word);
        if (took == 0) {
            if (o->word_count == CTL_WORDS_MAX)
                return refuse(ret_error, "too many arguments: ", word);
            o->words[o->word_count++] = word;
        }
        i += took ? (uint32_t)took : 1;
    }
    if (o->to_node != UINT64_MAX && (!o->word_count || strcmp(o->words[0], "leader") != 0))
        return refuse(ret_error, TO_ADVICE, "");
    if (!read_nodes(o, config->admin))
        return refuse(ret_error,
                      "--admin takes 1 to 16 addresses of the form HOST:PORT: ", config->admin);
    return read_reader_url(o, ret_error);
}
