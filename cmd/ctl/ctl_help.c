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

void ctl_help_overview(FILE *out) {
    fprintf(out, "Usage: maroonctl COMMAND [ARGUMENTS] [FLAGS]\n\n%s\n", PURPOSE);
    for (const struct ctl_command *command = ctl_commands; command->name; command++) {
        if (command->section)
            fprintf(out, "\n%s:\n", command->section);
        fprintf(out, "  %-*s %s\n", NAME_COLUMNS, command->name, command->summary);
    }
    print_sets(CTL_SET_NODES | CTL_SET_GLOBAL, out);
    fputc('\n', out);
    print_wrapped(FLAG_RULES, 0, out);
    print_wrapped(EXIT_STATUS, 0, out);
    fputs("\nRun `maroonctl COMMAND --help` for a command's flags and examples.\n", out);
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

static void markdown_index(void) {
    printf("\n| Command | Purpose |\n|---|---|\n");
    for (const struct ctl_command *command = ctl_commands; command->name; command++) {
        printf("| [`%s`](#maroonctl-", command->name);
        for (const char *letter = command->name; *letter; letter++)
            putchar(*letter == ' ' ? '-' : *letter);
        printf(") | %s |\n", command->summary);
    }
}

static void markdown_command(const struct ctl_command *command) {
    printf("\n### maroonctl %s\n\n```text\n", command->name);
    print_usage(command, stdout);
    printf("```\n\n%s\n%s", command->description,
           command->flags[0].name ? MARKDOWN_FLAG_HEADING : "");
    for (const struct ctl_command_flag *own = command->flags; own->name; own++) {
        const struct ctl_flag flag = describe_flag(own);
        markdown_flag(&flag, flag.text);
    }
    for (size_t i = 0, listed = 0; i < SET_COUNT; i++)
        if (command->sets & SETS[i].set)
            printf("%s[%s](#%s)", listed++ ? ", " : "\nAccepts: ", SETS[i].title, SETS[i].anchor);
    printf("%s\n```sh\n", command->sets ? ".\n" : "");
    for (const char *const *example = command->examples; *example; example++)
        printf("maroonctl %s\n", *example);
    printf("```\n");
}

static void print_markdown(void) {
    printf("# maroonctl\n\n%s This page lists its commands. `make docs` generates it from "
           "`cmd/ctl/ctl_commands.c`, and `maroonctl COMMAND --help` prints the same "
           "text.\n\n%s\n\n%s "
           "Long operations show their progress when standard error is a terminal.\n",
           PURPOSE, FLAG_RULES, EXIT_STATUS);
    markdown_index();
    for (const struct ctl_command *command = ctl_commands; command->name; command++) {
        if (command->section)
            printf("\n## %s\n", command->section);
        markdown_command(command);
    }
    printf("\n## Shared flags\n\nThe connection, object store and etcd flags, except `--to`, are "
           "[configuration keys](configuration.md), so they can also be set in the environment or "
           "in a file. Keys from those sources never cause a warning.\n");
    for (size_t i = 0; i < SET_COUNT; i++) {
        printf("\n### %s\n%s", SETS[i].title, MARKDOWN_FLAG_HEADING);
        for (const struct ctl_flag *flag = ctl_flags; flag->name; flag++)
            if (flag->set == SETS[i].set)
                markdown_flag(flag, flag->text);
    }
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
    ctl_help_overview(stdout);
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
