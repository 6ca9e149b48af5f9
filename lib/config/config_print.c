#include "config/config_internal.h"

#include <inttypes.h>
#include <string.h>

#include "config/version.h"

const char *config_program_name(enum config_program program) {
    switch (program) {
    case CONFIG_NODE: return "maroon-node";
    case CONFIG_GATEWAY: return "maroon-gateway";
    case CONFIG_CTL: return "maroonctl";
    case CONFIG_READER: return "maroon-reader";
    }
    return "?";
}

static const char *source_name(enum config_source source) {
    switch (source) {
    case CONFIG_SOURCE_DEFAULT: return "default";
    case CONFIG_SOURCE_FILE: return "file";
    case CONFIG_SOURCE_ENVIRONMENT: return "environment";
    case CONFIG_SOURCE_FLAG: return "flag";
    }
    return "?";
}

void config_print(const struct config *config, FILE *out) {
    char flag[64], value[CONFIG_VALUE_TEXT_BYTES];
    for (const char *note = config->notes; *note != '\0'; note += strcspn(note, "\n") + 1) {
        fputs("# note: ", out);
        fwrite(note, 1, strcspn(note, "\n"), out);
        fputc('\n', out);
    }
    for (uint32_t i = 0; i < config_key_count; i++) {
        const struct config_key *key = &config_keys[i];
        if (key->field == NULL || (key->programs & config->program) == 0)
            continue;
        const char *unused = config_unused_reason(config, i);
        fprintf(out, "%s = %s%s%s  # %s%s%s\n", config_key_flag(key, flag),
                config_value_text(config, key, value), *key->unit != '\0' ? "  # " : "", key->unit,
                source_name((enum config_source)config->source[i]),
                unused != NULL ? "; not used because " : "", unused != NULL ? unused : "");
    }
    if (config->joins)
        fprintf(out, "# joins an existing cluster%s",
                config->durability_auto ? " and takes its durability" : "");
    else
        fprintf(out, "# nodes %" PRIu32 ", quorum %" PRIu32, config->node_count, config->quorum);
    fprintf(out, ", config file %s, digest %016" PRIx64 "\n",
            config->config_file[0] != '\0' ? config->config_file : "none", config->digest);
}

/* The unit of a size or a time; "" for counts and ports, which the description explains. */
static const char *unit_shown(const struct config_key *key) {
    static const char *const measures[] = {"bytes", "bytes/s", "MiB", "s", "ms", "us"};
    for (size_t i = 0; i < sizeof measures / sizeof measures[0]; i++)
        if (strcmp(key->unit, measures[i]) == 0)
            return key->unit;
    return "";
}

const char *config_default_text(const struct config_key *key, char *text) {
    if (key->kind != CONFIG_KIND_NUMBER)
        return key->default_text[0] != '\0' ? key->default_text : "empty";
    if (config_number_word(key) != NULL)
        return config_number_word(key);
    const char *unit = unit_shown(key);
    snprintf(text, 64, "%" PRIu64 "%s%s", key->default_number, *unit != '\0' ? " " : "", unit);
    return text;
}

const char *config_values_label(const struct config_key *key) {
    switch (key->kind) {
    case CONFIG_KIND_NUMBER: return "range";
    case CONFIG_KIND_WORD: return "values";
    case CONFIG_KIND_TEXT: break;
    }
    return "format";
}

const char *config_values_text(const struct config_key *key, char *text) {
    if (key->kind != CONFIG_KIND_NUMBER)
        return config_value_allowed(key, text);
    snprintf(text, CONFIG_VALUE_TEXT_BYTES, "%" PRIu64 "-%" PRIu64 "%s%s", key->least,
             key->greatest, config_number_word(key) ? ", or " : "",
             config_number_word(key) ? config_number_word(key) : "");
    return text;
}

/* Prints a description as indented lines that fit a terminal of 80 columns. */
static void print_wrapped(const char *text, FILE *out) {
    const size_t width = 74;
    while (*text != '\0') {
        size_t length = strlen(text);
        if (length > width) {
            length = width;
            while (length > 0 && text[length] != ' ')
                length--;
            if (length == 0)
                length = strcspn(text, " ");
        }
        fprintf(out, "      %.*s\n", (int)length, text);
        text += length + strspn(text + length, " ");
    }
}

static bool is_common(const struct config_key *key) {
    return (key->programs & CONFIG_KEY_COMMON) != 0;
}

static void print_help_key(const struct config_key *key, FILE *out) {
    char flag[64], value[64], allowed[CONFIG_VALUE_TEXT_BYTES];
    fprintf(out, "  --%s%s%s%s\n", config_key_flag(key, flag),
            key->environment != NULL ? "  [" : "", key->environment != NULL ? key->environment : "",
            key->environment != NULL ? "]" : "");
    print_wrapped(key->sentence, out);
    fprintf(out, "      default: %s; %s: %s\n", config_default_text(key, value),
            config_values_label(key), config_values_text(key, allowed));
}

void config_print_help(enum config_program program, FILE *out) {
    const char *section = NULL;
    bool uses_dpdk = program & (CONFIG_NODE | CONFIG_GATEWAY);
    fprintf(out, "usage: %s%s [--KEY VALUE | --KEY=VALUE]...%s\n", config_program_name(program),
            program == CONFIG_CTL ? " COMMAND" : "", uses_dpdk ? " [-- EAL ARGUMENTS]" : "");
    if (program == CONFIG_CTL)
        fputs("commands: status, top, epochs, ranges, leader, dump, verify\n", out);
    fputs("\nSet a key with a flag, an environment variable (MAROON_KEY_NAME, or the short\n"
          "name in brackets), or a `key = value` line in a config file. Flags override the\n"
          "environment, which overrides the file.\n\n"
          "  --config FILE       read a config file (environment: MAROON_CONFIG)\n"
          "  --check-config      validate, print each value with its source, and exit\n",
          out);
    if (uses_dpdk)
        fputs("  --preflight[=ROOT]  check that this machine suits the configuration; print ok,\n"
              "                      warn or fail for each check, and exit with 1 if any fails\n"
              "                      (for tests, ROOT/sys and ROOT/proc replace /sys and /proc)\n",
              out);
    fputs("  --help              print this help and exit\n"
          "  --version           print the version and exit\n",
          out);

    fputs("\nCommon keys\n", out);
    for (uint32_t i = 0; i < config_key_count; i++)
        if (is_common(&config_keys[i]) && (config_keys[i].programs & program) != 0)
            print_help_key(&config_keys[i], out);

    for (uint32_t i = 0; i < config_key_count; i++) {
        const struct config_key *key = &config_keys[i];
        if (key->section != NULL)
            section = key->section;
        if (key->field == NULL || (key->programs & program) == 0 || is_common(key))
            continue;
        if (section != NULL)
            fprintf(out, "\n%s\n", section);
        section = NULL;
        print_help_key(key, out);
    }
}

const char *config_version(void) {
    return MAROON_VERSION;
}

static void print_cell(const char *text, FILE *out) {
    for (; *text != '\0'; text++) {
        if (*text == '|')
            fputc('\\', out); /* a bar would end the cell */
        fputc(*text, out);
    }
}

static const char TABLE_HEADING[] =
    "\n| Key | Used by | Default | Values | Description |\n|---|---|---|---|---|\n";

static void print_row(const struct config_key *key, FILE *out) {
    char flag[64], value[64], allowed[CONFIG_VALUE_TEXT_BYTES];
    fprintf(out, "| `%s`", config_key_flag(key, flag));
    if (key->environment != NULL)
        fprintf(out, " (`%s`)", key->environment);
    fprintf(out, " | %s%s%s%s | %s | ", (key->programs & CONFIG_NODE) != 0 ? "N" : "",
            (key->programs & CONFIG_GATEWAY) != 0 ? "G" : "",
            (key->programs & CONFIG_CTL) != 0 ? "C" : "",
            (key->programs & CONFIG_READER) != 0 ? "R" : "", config_default_text(key, value));

    /* The page leaves the maximum length of a text to --help. */
    config_values_text(key, allowed);
    char *length = strstr(allowed, ", at most ");
    if (length != NULL)
        *length = '\0';
    print_cell(allowed, out);
    fputs(" | ", out);
    print_cell(key->sentence, out);
    fputs(" |\n", out);
}

/* Names the keys that have `mark`, in the section that starts at the row `title`. */
static void print_marked(uint32_t title, unsigned mark, const char *opening, FILE *out) {
    char flag[64];
    unsigned listed = 0;
    for (uint32_t i = title + 1; i < config_key_count && config_keys[i].section == NULL; i++)
        if ((config_keys[i].programs & mark) != 0)
            fprintf(out, "%s`%s`", listed++ ? ", " : opening,
                    config_key_flag(&config_keys[i], flag));
    if (listed)
        fputs(".\n", out);
}

static void print_section_heading(uint32_t title, FILE *out) {
    fprintf(out, "\n## %s\n", config_keys[title].section);
    print_marked(title, CONFIG_KEY_COMMON, "\n[Common keys](#common-keys): ", out);
    print_marked(title, CONFIG_KEY_TUNING, "\nTuning keys, which `--help` describes: ", out);
    fputs(TABLE_HEADING, out);
}

void config_print_markdown(FILE *out) {
    fputs("# Configuration\n\n"
          "This page lists the configuration keys of `maroon-node`, `maroon-gateway`, "
          "`maroon-reader` and `maroonctl`. `make docs` generates it from "
          "`lib/config/config_keys.def`.\n\n"
          "You can set a key in three ways, listed from highest to lowest precedence:\n\n"
          "1. A flag: `--heartbeat-interval-us 500`.\n"
          "2. An environment variable: `MAROON_HEARTBEAT_INTERVAL_US=500`. Some keys also have a "
          "short name, shown in parentheses.\n"
          "3. A line in the file named by `--config FILE` or `MAROON_CONFIG`: "
          "`heartbeat-interval-us = 500`.\n\n"
          "`--check-config` prints each value with its source, and `--help` the maximum length of "
          "each text. Arguments after `--` are passed to "
          "DPDK's environment abstraction layer (EAL).\n\n"
          "A config file also accepts `key: value` and quoted values, and `#` starts a comment. "
          "Sizes accept the suffixes K, M, G and T (powers of 1024; `4 MiB` equals `4M`). "
          "Durations accept us, ms, s, min and h.\n\n"
          "In the tables, N stands for `maroon-node`, G for `maroon-gateway`, C for "
          "`maroonctl` and R for `maroon-reader`.\n",
          out);

    fprintf(out, "\n## Common keys\n\nMost installations need only these.\n%s", TABLE_HEADING);
    for (uint32_t i = 0; i < config_key_count; i++)
        if (is_common(&config_keys[i]))
            print_row(&config_keys[i], out);

    for (uint32_t i = 0; i < config_key_count; i++) {
        if (config_keys[i].section != NULL)
            print_section_heading(i, out);
        else if ((config_keys[i].programs & (CONFIG_KEY_COMMON | CONFIG_KEY_TUNING)) == 0)
            print_row(&config_keys[i], out);
    }
}
