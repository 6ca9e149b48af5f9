#include "sink/options.h"

#include <ctype.h>
#include <getopt.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/config_lines.h"
#include "sink/database.h"
#include "sink/memory.h"
#include "sink/names.h"

#define LETTERS_AND_DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define LIST_MAX_BYTES 4096
#define FILE_MAX_BYTES 65536
#define NO_TARGET "the first argument must be `postgres`, the only kind of sink"
#define FIRST_KEY_FLAG 256 /* above all short options */

enum key {
    KEY_FROM,
    KEY_TO,
    KEY_SCHEMA,
    KEY_TABLES,
    KEY_KEEP_EXPIRED,
    KEY_TOKEN_FILE,
    KEY_IDENTITY_FILE,
    KEY_METRICS,
    KEY_BATCH_MS,
    KEY_BUFFER_BYTES,
    KEY_CONFIG,
    KEY_COUNT
};

static const struct {
    const char *name, *argument, *fallback, *help;
} keys[KEY_COUNT] = {
    [KEY_FROM] = {"from", "HOST:PORT,...", "127.0.0.1:5100",
                  "The readers. The sink uses one, and fails over to the next."},
    [KEY_TO] = {"to", "CONNINFO", "",
                "The database, as a libpq connection string or URI. Required."},
    [KEY_SCHEMA] = {"schema", "NAME", "public",
                    "The schema for the tables and the cursor. It is created if necessary."},
    [KEY_TABLES] = {"tables", "A,B", "",
                    "Copy only these tables (shop.Order) or applications (shop)."},
    [KEY_KEEP_EXPIRED] =
        {"keep-expired", "A,B", "",
         "Move the expired rows of these tables or applications to TABLE_expired."},
    [KEY_TOKEN_FILE] = {"admin-token-file", "FILE", "", "The token that the readers require."},
    [KEY_IDENTITY_FILE] = {"identity-file", "FILE", "",
                           "An identity with the role data, for readers that use TLS."},
    [KEY_METRICS] = {"metrics", "HOST:PORT", "", "Serve Prometheus metrics on this address."},
    [KEY_BATCH_MS] = {"batch-ms", "N", "100",
                      "The shortest time between two transactions, 0 to 10000."},
    [KEY_BUFFER_BYTES] = {"buffer-bytes", "N", "16777216",
                          "Changes beyond this size wait in temporary tables instead of memory."},
    [KEY_CONFIG] = {"config", "FILE", "",
                    "Read the options above from lines of `name = value`. Flags override them."},
};

static char *values[KEY_COUNT];

static void print_help(void) {
    puts("Usage: maroon-sink postgres --to CONNINFO [OPTION]...\n\n"
         "Copies the tables of a maroon cluster to PostgreSQL, and keeps them current.\n"
         "Each change is applied exactly once.\n");
    for (size_t i = 0; i < KEY_COUNT; i++) {
        printf("  --%s %s\n      %s\n", keys[i].name, keys[i].argument, keys[i].help);
        if (keys[i].fallback[0] != '\0')
            printf("      Default: %s\n", keys[i].fallback);
    }
    puts("  --resync\n      Load all rows again, in one transaction, and continue from there.\n"
         "  --take-over\n      Make this database the one that keeps the expired rows, in place of "
         "another.\n"
         "  --once\n      Exit after catching up, or at the first error, instead of retrying.\n"
         "  --check-config\n      Check the options and exit.\n"
         "  --help, --version\n\n"
         "Exit status: 0 success, 1 failure, 2 invalid options, 3 --resync is needed.\n\n"
         "Example:\n"
         "  maroon-sink postgres --from r0:5100,r1:5100 --to 'service=analytics'");
}

static _Noreturn __attribute__((format(printf, 1, 2))) void refuse(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    fputs("maroon-sink: ", stderr);
    vfprintf(stderr, format, arguments);
    fputs("; see maroon-sink --help\n", stderr);
    va_end(arguments);
    exit(SINK_EXIT_USAGE);
}

static enum key find_key(const char *name) {
    enum key key = KEY_FROM;
    while (key < KEY_COUNT && strcmp(keys[key].name, name) != 0)
        key++;
    return key;
}

static void set(enum key key, const char *value) {
    free(values[key]);
    size_t bytes = strlen(value) + 1;
    values[key] = memcpy(sink_allocate(bytes), value, bytes);
}

static const char *get(enum key key) {
    return values[key] != NULL ? values[key] : keys[key].fallback;
}

/* A mark is part of a connection string that cannot end before it, as in password='a #b' or password = #b. */
static bool belongs_to_target(const char *value, const char *mark) {
    struct buffer before = {0};
    buffer_add(&before, value, (size_t)(mark - value));
    const char *text = config_lines_trim((char *)buffer_text(&before));
    const char *last = text + strlen(text) - (*text != '\0');
    bool belongs =
        database_check_target(text) != NULL || *last == '\\' ||
        (*last == '=' && strstr(text, "://") == NULL && database_check_target(value) == NULL);
    buffer_free(&before);
    return belongs;
}

/* Messages don't quote a line, because it may be part of a connection string. */
static void read_config(const char *path) {
    char text[FILE_MAX_BYTES + 1], *rest = text, error[CONFIG_LINES_WHY_BYTES];
    if (config_lines_load(path, text, FILE_MAX_BYTES, error) != 0)
        refuse("cannot read %s: %s", path, error);
    bool seen[KEY_COUNT] = {0};
    unsigned number = 0;
    for (char *name; (name = config_lines_next(&rest, &number)) != NULL;) {
        char *value = config_lines_split(name);
        if (value == NULL)
            refuse("%s:%u: expected `name = value`", path, number);
        enum key key = find_key(name);
        if (key >= KEY_CONFIG)
            refuse("%s:%u: unknown option", path, number);
        if (seen[key])
            refuse("%s:%u: %s is set twice", path, number, keys[key].name);
        seen[key] = true;
        const char *why = config_lines_value(value, key == KEY_TO ? belongs_to_target : NULL);
        if (why != NULL)
            refuse("%s:%u: %s: %s", path, number, keys[key].name, why);
        if (values[key] == NULL)
            set(key, value);
    }
}

static uint64_t get_number(enum key key, unsigned long long least, unsigned long long most) {
    const char *text = get(key);
    char *end;
    unsigned long long number = strtoull(text, &end, 10);
    if (!isdigit((unsigned char)text[0]) || *end != '\0' || number < least || number > most)
        refuse("--%s is \"%s\", but must be a number from %llu to %llu", keys[key].name, text,
               least, most);
    return number;
}

static void check_address(enum key key, const char *address) {
    const char *colon = strrchr(address, ':');
    char *end = NULL;
    unsigned long port = colon != NULL ? strtoul(colon + 1, &end, 10) : 0;
    if (port == 0 || port > 65535 || *end != '\0' || colon == address ||
        address[strspn(address, LETTERS_AND_DIGITS "._-:[]")] != '\0')
        refuse("--%s needs addresses of the form HOST:PORT, such as 127.0.0.1:%s", keys[key].name,
               key == KEY_FROM ? "5100" : "5200");
}

/* Returns the list without the blanks around its commas. */
static const char *get_list(enum key key) {
    if (values[key] == NULL)
        return get(key);
    char *list = values[key], *rest = list;
    size_t length = 0;
    for (char *item; (item = strsep(&rest, ",")) != NULL;) {
        item = config_lines_trim(item);
        size_t bytes = strlen(item);
        if (bytes > 0 && length > 0)
            list[length++] = ',';
        memmove(list + length, item, bytes);
        length += bytes;
    }
    list[length] = '\0';
    return list;
}

static bool has_stray_dot(const char *list) {
    for (const char *at = strchr(list, '.'); at != NULL; at = strchr(at + 1, '.'))
        if (at == list || at[-1] == ',' || at[1] == '\0' || at[1] == ',' || at[1] == '.')
            return true;
    return false;
}

static const char *get_tables(enum key key) {
    const char *list = get_list(key);
    if (list[strspn(list, LETTERS_AND_DIGITS "._,")] != '\0' || strlen(list) > LIST_MAX_BYTES ||
        has_stray_dot(list))
        refuse("--%s is \"%.100s\", but must be a list such as shop.Order,bank of up to %d bytes",
               keys[key].name, list, LIST_MAX_BYTES);
    return list;
}

static void get_readers(struct sink_options *options) {
    const char *at = get_list(KEY_FROM);
    do {
        size_t length = strcspn(at, ",");
        if (options->reader_count == SINK_READERS_MAX || length >= SINK_ADDRESS_BYTES)
            refuse("--from takes up to %d addresses of up to %d bytes", SINK_READERS_MAX,
                   SINK_ADDRESS_BYTES - 1);
        char *address = options->readers[options->reader_count++];
        snprintf(address, SINK_ADDRESS_BYTES, "%.*s", (int)length, at);
        check_address(KEY_FROM, address);
        at += length + (at[length] == ',');
    } while (*at != '\0');
}

static void get_all(struct sink_options *options) {
    options->to = get(KEY_TO);
    if (options->to[0] == '\0')
        refuse("--to is required, as in --to 'dbname=analytics'");
    const char *why = database_check_target(options->to);
    if (why != NULL)
        refuse("--to is invalid: %s", why);
    get_readers(options);
    options->schema = get(KEY_SCHEMA);
    if (options->schema[0] == '\0' || strlen(options->schema) > NAME_MAX_BYTES)
        refuse("--schema must have 1 to %d bytes", NAME_MAX_BYTES);
    options->tables = get_tables(KEY_TABLES);
    options->keep_expired = get_tables(KEY_KEEP_EXPIRED);
    options->token_file = get(KEY_TOKEN_FILE);
    options->identity_file = get(KEY_IDENTITY_FILE);
    options->metrics = get(KEY_METRICS);
    if (options->metrics[0] != '\0')
        check_address(KEY_METRICS, options->metrics);
    options->batch_ms = get_number(KEY_BATCH_MS, 0, 10000);
    options->buffer_bytes = get_number(KEY_BUFFER_BYTES, 1024, 1ULL << 30);
}

/* Returns whether --check-config is among the flags. Messages quote no value, because it may be a password. */
static bool read_flags(int argc, char **argv, struct sink_options *options) {
    struct option flags[KEY_COUNT + 7] = {[KEY_COUNT] = {"help", no_argument, NULL, 'h'},
                                          {"version", no_argument, NULL, 'v'},
                                          {"resync", no_argument, NULL, 'r'},
                                          {"take-over", no_argument, NULL, 't'},
                                          {"once", no_argument, NULL, 'o'},
                                          {"check-config", no_argument, NULL, 'c'}};
    /* getopt_long rejects an ambiguous abbreviation only if the options differ in `val`. */
    for (int key = 0; key < KEY_COUNT; key++)
        flags[key] = (struct option){keys[key].name, required_argument, NULL, FIRST_KEY_FLAG + key};

    bool has_target = false, check_only = false;
    for (int at = 1, flag; (flag = getopt_long(argc, argv, "-:h", flags, NULL)) != -1;
         at = optind) {
        switch (flag) {
        case 'h': print_help(); exit(SINK_EXIT_OK);
        case 'v': puts("maroon-sink " MAROON_VERSION); exit(SINK_EXIT_OK);
        case 'r': options->resync = true; break;
        case 't': options->take_over = true; break;
        case 'o': options->once = true; break;
        case 'c': check_only = true; break;
        case ':': refuse("%s needs a value", argv[at]);
        case '?': refuse("unknown option %.*s", (int)strcspn(argv[at], "="), argv[at]);
        case 1:
            if (has_target)
                refuse("argument %d is not an option; quote a connection string that has blanks",
                       at);
            has_target = strcmp(optarg, "postgres") == 0;
            if (!has_target)
                refuse(NO_TARGET);
            break;
        default: /* the flag of a key */
            set((enum key)(flag - FIRST_KEY_FLAG), optarg);
            if (flag == FIRST_KEY_FLAG + KEY_TO)
                memset(optarg, '*', strlen(optarg));
        }
    }
    if (!has_target)
        refuse(NO_TARGET);
    if (optind < argc)
        refuse("unknown option --");
    return check_only;
}

void options_parse(int argc, char **argv, struct sink_options *ret_options) {
    *ret_options = (struct sink_options){0};
    const bool check_only = read_flags(argc, argv, ret_options);
    if (values[KEY_CONFIG] != NULL)
        read_config(values[KEY_CONFIG]);
    get_all(ret_options);
    if (check_only)
        exit(SINK_EXIT_OK);
}
