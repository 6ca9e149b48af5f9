#include "ctl/ctl_help.h"

#include <string.h>

#define LINE_COLUMNS 80
#define NAME_COLUMNS 14
#define FLAG_COLUMNS 28 /* where the text of a flag starts */

static const char PURPOSE[] =
    "maroonctl develops and deploys maroon applications, and operates clusters.";
static const char FLAG_RULES[] =
    "Flags may appear anywhere on the command line. A flag that does not apply to the command "
    "causes a warning, or an error if ignoring it would be unsafe.";
static const char EXIT_STATUS[] = "The exit status is 0 on success, 1 if the command failed, and 2 "
                                  "if the command line is invalid.";

static const struct {
    enum ctl_flag_set set;
    const char *title, *anchor;
} SETS[] = {{CTL_SET_NODES, "Connection flags", "connection-flags"},
            {CTL_SET_STORE, "Object store flags", "object-store-flags"},
            {CTL_SET_ETCD, "etcd flags", "etcd-flags"},
            {CTL_SET_GLOBAL, "Global flags", "global-flags"}};
#define SET_COUNT (sizeof SETS / sizeof *SETS)

static void print_usage(const struct ctl_command *command, FILE *out) {
    fprintf(out, "maroonctl %s%s%s%s\n", command->name, command->arguments ? " " : "",
            command->arguments ? command->arguments : "",
            command->flags[0].name || command->sets ? " [FLAGS]" : "");
}

/* ---- text ---- */

/* Wraps `text`. The cursor is at column `indent`, and each further line starts there. */
static void print_wrapped(const char *text, int indent, FILE *out) {
    for (int column = indent; *text; text += strspn(text, " ")) {
        int length = (int)strcspn(text, " ");
        if (column > indent && column + 1 + length > LINE_COLUMNS)
            column = fprintf(out, "\n%*s", indent, "") - 1;
        column += fprintf(out, "%s%.*s", column > indent ? " " : "", length, text);
        text += length;
    }
    fputc('\n', out);
}

/* The flag with the text and the placeholder that one command gives it. */
static struct ctl_flag describe_flag(const struct ctl_command_flag *own) {
    struct ctl_flag flag = *ctl_flag_find(own->name);
    const char *equals = strchr(own->name, '=');
    flag.value = equals ? equals + 1 : flag.value;
    flag.text = own->text ? own->text : flag.text;
    return flag;
}

static void print_flag(const struct ctl_flag *flag, const char *text, FILE *out) {
    int used = fprintf(out, "  %s%s%s", flag->name, flag->value ? " " : "",
                       flag->value ? flag->value : "");
    if (used + 2 > FLAG_COLUMNS) {
        fputc('\n', out);
        used = 0;
    }
    fprintf(out, "%*s", FLAG_COLUMNS - used, "");
    print_wrapped(text, FLAG_COLUMNS, out);
}

static void print_sets(unsigned sets, FILE *out) {
    for (size_t i = 0; i < SET_COUNT; i++) {
        if (!(sets & SETS[i].set))
            continue;
        fprintf(out, "\n%s:\n", SETS[i].title);
        for (const struct ctl_flag *flag = ctl_flags; flag->name; flag++)
            if (flag->set == SETS[i].set)
                print_flag(flag, flag->text, out);
    }
}

void ctl_help_synopsis(const struct ctl_command *command, FILE *out) {
    fputs("Usage: ", out);
    print_usage(command, out);
}

static void print_command(const struct ctl_command *command, FILE *out) {
    ctl_help_synopsis(command, out);
    fprintf(out, "\n%s.\n\n", command->summary);
    print_wrapped(command->description, 0, out);
    if (command->note)
        print_wrapped(command->note, 0, out);
    fprintf(out, "\nExample%s:\n", command->examples[1] ? "s" : "");
    for (const char *const *example = command->examples; *example; example++)
        fprintf(out, "  maroonctl %s\n", *example);
    if (command->flags[0].name)
        fputs("\nFlags:\n", out);
    for (const struct ctl_command_flag *own = command->flags; own->name; own++) {
        const struct ctl_flag flag = describe_flag(own);
        print_flag(&flag, flag.text, out);
    }
    print_sets(command->sets, out);
}

static void print_overview(bool lists_advanced, FILE *out) {
    fprintf(out, "Usage: maroonctl COMMAND [ARGUMENTS] [FLAGS]\n\n%s\n", PURPOSE);
    for (const struct ctl_command *command = ctl_commands; command->name; command++) {
        if (command->section)
            fprintf(out, "\n%s:\n", command->section);
        if (lists_advanced || !command->is_advanced)
            fprintf(out, "  %-*s %s\n", NAME_COLUMNS, command->name, command->summary);
    }
    print_sets(CTL_SET_NODES | CTL_SET_GLOBAL, out);
    fputc('\n', out);
    print_wrapped(FLAG_RULES, 0, out);
    print_wrapped(EXIT_STATUS, 0, out);
    fputs("\nRun `maroonctl COMMAND --help` for a command's flags and examples.\n", out);
    if (!lists_advanced)
        fputs("Run `maroonctl help --all` to see the advanced commands too.\n", out);
}

void ctl_help_overview(FILE *out) {
    print_overview(false, out);
}

void ctl_help_family(const char *family, FILE *out) {
    fprintf(out, "Usage: maroonctl %s COMMAND [ARGUMENTS] [FLAGS]\n\nCommands:\n", family);
    for (const struct ctl_command *command = ctl_commands; command->name; command++)
        if (ctl_command_in_family(command, family))
            fprintf(out, "  %-*s %s\n", NAME_COLUMNS, command->name, command->summary);
    fprintf(out, "\nRun `maroonctl %s COMMAND --help` for a command's flags and examples.\n",
            family);
}

/* ---- Markdown ---- */

static const char MARKDOWN_FLAG_HEADING[] = "\n| Flag | Meaning |\n|---|---|\n";

static void markdown_flag(const struct ctl_flag *flag, const char *text) {
    printf("| `%s%s%s` | %s |\n", flag->name, flag->value ? " " : "",
           flag->value ? flag->value : "", text);
}

/* The commands under one heading. The page states what they have in common only once. */
struct section {
    const struct ctl_command *begin, *end;
};

static struct section section_at(const struct ctl_command *begin) {
    const struct ctl_command *end = begin + 1;
    while (end->name && !end->section)
        end++;
    return (struct section){begin, end};
}

static bool same_text(const char *a, const char *b) {
    return a && b ? strcmp(a, b) == 0 : a == b;
}

/* The number of commands that take this flag with the same meaning. */
static unsigned count_uses(struct section commands, const struct ctl_command_flag *flag) {
    unsigned uses = 0;
    for (const struct ctl_command *command = commands.begin; command < commands.end; command++)
        for (const struct ctl_command_flag *own = command->flags; own->name; own++)
            uses += same_text(own->name, flag->name) && same_text(own->text, flag->text);
    return uses;
}

static void markdown_own_flag(const struct ctl_command_flag *own) {
    const struct ctl_flag flag = describe_flag(own);
    markdown_flag(&flag, flag.text);
}

static void markdown_notes(struct section section) {
    for (const struct ctl_command *command = section.begin; command < section.end; command++) {
        if (!command->note)
            continue;
        const bool first = command == section.begin || !same_text(command[-1].note, command->note);
        printf("%s`%s`", first ? "\nFor " : ", ", command->name);
        if (!same_text(command[1].note, command->note))
            printf(": %s\n", command->note);
    }
}

static void markdown_repeated_flags(struct section section) {
    unsigned listed = 0;
    for (const struct ctl_command *command = section.begin; command < section.end; command++) {
        const struct section earlier = {section.begin, command};
        for (const struct ctl_command_flag *own = command->flags; own->name; own++) {
            if (count_uses(section, own) == 1 || count_uses(earlier, own) > 0)
                continue;
            if (listed++ == 0)
                printf("\n| Flag of several commands | Meaning |\n|---|---|\n");
            markdown_own_flag(own);
        }
    }
}

static void markdown_command(struct section section, const struct ctl_command *command) {
    printf("\n### maroonctl %s\n\n", command->name);
    if (command->arguments)
        printf("Arguments: `%s`\n\n", command->arguments);
    printf("%s\n", command->description);

    unsigned rows = 0;
    for (const struct ctl_command_flag *own = command->flags; own->name; own++) {
        if (count_uses(section, own) > 1)
            continue;
        if (rows++ == 0)
            fputs(MARKDOWN_FLAG_HEADING, stdout);
        markdown_own_flag(own);
    }

    unsigned listed = 0;
    for (const struct ctl_command_flag *own = command->flags; own->name; own++)
        if (count_uses(section, own) > 1)
            printf("%s`%s`", listed++ ? ", " : "\nAccepts: ", describe_flag(own).name);
    for (size_t i = 0; i < SET_COUNT; i++)
        if (command->sets & SETS[i].set)
            printf("%s[%s](#%s)", listed++ ? ", " : "\nAccepts: ", SETS[i].title, SETS[i].anchor);
    if (listed)
        printf(".\n");
}

static void markdown_section(struct section section) {
    printf("\n## %s\n", section.begin->section);
    markdown_notes(section);
    markdown_repeated_flags(section);
    for (const struct ctl_command *command = section.begin; command < section.end; command++)
        markdown_command(section, command);
}

static void markdown_set(enum ctl_flag_set set, const char *title) {
    /* configuration.md describes these keys. */
    const bool names_only = set == CTL_SET_STORE || set == CTL_SET_ETCD;
    printf("\n### %s\n%s", title, names_only ? "" : MARKDOWN_FLAG_HEADING);

    unsigned listed = 0;
    for (const struct ctl_flag *flag = ctl_flags; flag->name; flag++) {
        if (flag->set != set)
            continue;
        if (names_only)
            printf("%s`%s`", listed++ ? ", " : "\n", flag->name);
        else
            markdown_flag(flag, flag->text);
    }
    if (listed)
        printf(".\n");
}

static void print_markdown(void) {
    printf("# maroonctl\n\n%s This page lists its commands. `make docs` generates it from "
           "`cmd/ctl/ctl_commands.c`. `maroonctl help` lists the common commands, "
           "`maroonctl help --all` shows all of them, and `maroonctl COMMAND "
           "--help` adds examples.\n\n%s\n\n%s "
           "Long operations show their progress when standard error is a terminal.\n",
           PURPOSE, FLAG_RULES, EXIT_STATUS);
    for (const struct ctl_command *first = ctl_commands; first->name; first = section_at(first).end)
        markdown_section(section_at(first));
    printf("\n## Shared flags\n\nThe connection, object store and etcd flags are "
           "[configuration keys](configuration.md), so they can also be set in the environment or "
           "in a file. Keys from those sources never cause a warning.\n");
    for (size_t i = 0; i < SET_COUNT; i++)
        markdown_set(SETS[i].set, SETS[i].title);
}

/* ---- commands ---- */

/* Returns false, and reports it, if the words name neither a command nor a family. */
static bool print_topic(const char *const *words, uint32_t word_count) {
    const struct ctl_command *command = ctl_command_find(words, word_count);
    if (command) {
        print_command(command, stdout);
    } else if (word_count == 0) {
        ctl_help_overview(stdout);
    } else if (word_count == 1 && ctl_command_is_family(words[0])) {
        ctl_help_family(words[0], stdout);
    } else {
        ctl_command_unknown(words, word_count);
        return false;
    }
    return true;
}

int ctl_help(const struct ctl_options *options) {
    if (options->markdown) {
        print_markdown();
        return 0;
    }
    if (!options->all)
        return print_topic(options->words + 1, options->word_count - 1) ? 0 : 2;
    print_overview(true, stdout);
    for (const struct ctl_command *command = ctl_commands; command->name; command++) {
        printf("\n\n");
        print_command(command, stdout);
    }
    return 0;
}

void ctl_help_for(int argc, char *const argv[]) {
    const char *words[2] = {"", ""};
    uint32_t word_count = 0;
    for (int i = 1; i < argc && word_count < 2 && strcmp(argv[i], "--") != 0; i++) {
        if (argv[i][0] != '-')
            words[word_count++] = argv[i];
        else if (ctl_flag_takes_next(argv[i]))
            i++;
    }
    if (!print_topic(words, word_count))
        ctl_help_overview(stdout);
}
