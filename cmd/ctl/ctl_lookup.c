/* Matches a command line with the command table, and explains what does not match. */
#include <string.h>

#include "ctl/ctl_commands.h"
#include "ctl/ctl_help.h"
#include "proto/minmax.h"

#define NAME_BYTES 64
#define TOO_FAR 3 /* with this many edits, a word is not a misspelling */

const char *ctl_command_in_family(const struct ctl_command *command, const char *family) {
    size_t length = strlen(family);
    bool member = !strncmp(command->name, family, length) && command->name[length] == ' ';
    return member ? command->name + length + 1 : NULL;
}

bool ctl_command_is_family(const char *word) {
    for (const struct ctl_command *command = ctl_commands; command->name; command++)
        if (ctl_command_in_family(command, word))
            return true;
    return false;
}

const struct ctl_command *ctl_command_find(const char *const *words, uint32_t word_count) {
    if (word_count == 0 || strchr(words[0], ' '))
        return NULL;
    for (const struct ctl_command *command = ctl_commands; command->name; command++) {
        const char *second = ctl_command_in_family(command, words[0]);
        if (second ? word_count > 1 && !strcmp(second, words[1]) : !strcmp(command->name, words[0]))
            return command;
    }
    return NULL;
}

const char *ctl_command_flag_text(const struct ctl_command *command, const struct ctl_flag *flag) {
    for (const struct ctl_command_flag *own = command->flags; own->name; own++)
        if (ctl_flag_find(own->name) == flag)
            return own->text ? own->text : flag->text;
    return flag->set & (command->sets | CTL_SET_GLOBAL) ? flag->text : NULL;
}

/* ---- suggestions ---- */

/* Edit distance, in which swapping two adjacent letters is one edit. At most TOO_FAR. */
static unsigned distance(const char *typed, const char *known) {
    unsigned edits[NAME_BYTES][NAME_BYTES] = {{0}};
    size_t rows = strlen(typed), columns = strlen(known);
    if (rows >= NAME_BYTES || columns >= NAME_BYTES)
        return TOO_FAR;
    for (size_t i = 0; i <= rows; i++)
        for (size_t j = 0; j <= columns; j++) {
            if (i == 0 || j == 0) {
                edits[i][j] = (unsigned)(i + j);
                continue;
            }
            edits[i][j] = min_of(edits[i - 1][j - 1] + (typed[i - 1] != known[j - 1]),
                                 min_of(edits[i - 1][j], edits[i][j - 1]) + 1);
            if (i > 1 && j > 1 && typed[i - 1] == known[j - 2] && typed[i - 2] == known[j - 1])
                edits[i][j] = min_of(edits[i][j], edits[i - 2][j - 2] + 1);
        }
    bool mostly_kept = 2 * (size_t)edits[rows][columns] <= columns;
    return mostly_kept ? min_of(edits[rows][columns], TOO_FAR) : TOO_FAR;
}

const char *ctl_flag_nearest(const char *word) {
    char name[NAME_BYTES];
    const char *nearest = NULL;
    unsigned best = TOO_FAR;
    word += strspn(word, "-");
    snprintf(name, sizeof name, "%.*s", (int)strcspn(word, "="), word);
    for (const struct ctl_flag *flag = ctl_flags; flag->name; flag++) {
        unsigned edits = distance(name, flag->name + 2);
        nearest = edits < best ? flag->name : nearest;
        best = min_of(edits, best);
    }
    return nearest;
}

/* The number of edits to the command, allowing for a family that was left out. */
static unsigned distance_to(const struct ctl_command *command, const char *const *words,
                            uint32_t word_count) {
    char both[2 * NAME_BYTES];
    const char *space = strchr(command->name, ' ');
    if (ctl_command_is_family(words[0])) {
        const char *second = ctl_command_in_family(command, words[0]);
        return second && word_count > 1 ? distance(words[1], second) : TOO_FAR;
    }
    if (!space)
        return distance(words[0], command->name);
    snprintf(both, sizeof both, "%.63s %.63s", words[0], word_count > 1 ? words[1] : "");
    return min_of(distance(both, command->name), distance(words[0], space + 1));
}

static void suggest(const char *const *words, uint32_t word_count) {
    char nearest[NAME_BYTES] = "", family[NAME_BYTES];
    unsigned best = TOO_FAR;
    for (const struct ctl_command *command = ctl_commands; command->name; command++) {
        unsigned edits = distance_to(command, words, word_count);
        if (edits < best)
            snprintf(nearest, sizeof nearest, "%s", command->name);
        best = min_of(edits, best);
    }
    for (const struct ctl_command *command = ctl_commands; command->name; command++) {
        snprintf(family, sizeof family, "%.*s", (int)strcspn(command->name, " "), command->name);
        unsigned edits = distance(words[0], family);
        if (edits == 0 || edits >= best)
            continue;
        memcpy(nearest, family, sizeof nearest);
        best = edits;
    }
    if (*nearest)
        fprintf(stderr, "; did you mean \"%s\"?", nearest);
}

void ctl_command_unknown(const char *const *words, uint32_t word_count) {
    bool family = ctl_command_is_family(words[0]);
    if (family && word_count == 1) {
        fprintf(stderr, "maroonctl: %s needs a subcommand\n\n", words[0]);
        ctl_help_family(words[0], stderr);
        return;
    }
    fprintf(stderr, "maroonctl: unknown command \"%.200s%s%.200s\"", words[0], family ? " " : "",
            family ? words[1] : "");
    suggest(words, word_count);
    fprintf(stderr, "\nRun `maroonctl %s%s--help` for a list of commands.\n",
            family ? words[0] : "", family ? " " : "");
}

/* ---- arguments and flags ---- */

int ctl_command_misused(const struct ctl_command *command, const char *problem) {
    fprintf(stderr, "maroonctl: %s: %s\n", command->name, problem);
    ctl_help_synopsis(command, stderr);
    fprintf(stderr, "Run `maroonctl %s --help` for details.\n", command->name);
    return 2;
}

static bool is_listed(const char *list, const char *name) {
    while (list && *list) {
        size_t length = strcspn(list, " ");
        if (length == strlen(name) && !strncmp(list, name, length))
            return true;
        list += length + strspn(list + length, " ");
    }
    return false;
}

static void warn(const struct ctl_command *command, const char *flag) {
    fprintf(stderr, "maroonctl: warning: %s does not apply to \"%s\" and is ignored\n", flag,
            command->name);
}

/* Keys from the environment or a file get no warning, because they are shared by all commands. */
static void warn_about_flags(const struct ctl_command *command, const struct ctl_options *options) {
    char key[CTL_FLAG_BYTES];
    for (const struct ctl_flag *flag = ctl_flags; flag->name; flag++)
        if (options->given[ctl_flag_index(flag)] && !ctl_command_flag_text(command, flag))
            warn(command, flag->name);
    for (uint32_t i = 0; ctl_flag_of_key(i, key); i++) {
        const struct ctl_flag *flag = ctl_flag_find(key);
        if (config_source_of(options->config, key + 2) != CONFIG_SOURCE_FLAG)
            continue;
        if (!flag || !ctl_command_flag_text(command, flag))
            warn(command, key);
    }
}

static bool has_rejected_flag(const struct ctl_command *command,
                              const struct ctl_options *options) {
    for (const struct ctl_flag *flag = ctl_flags; flag->name; flag++) {
        if (!options->given[ctl_flag_index(flag)] || !is_listed(command->rejects, flag->name))
            continue;
        fprintf(stderr, "maroonctl: %s does not take %s; see `maroonctl %s --help`\n",
                command->name, flag->name, command->name);
        return true;
    }
    return false;
}

const struct ctl_command *ctl_command_check(const struct ctl_options *options) {
    const struct ctl_command *command = ctl_command_find(options->words, options->word_count);
    if (!command) {
        ctl_command_unknown(options->words, options->word_count);
        return NULL;
    }
    uint32_t count = options->word_count - (strchr(command->name, ' ') ? 2 : 1);
    if (count < command->arguments_min || count > command->arguments_max) {
        (void)ctl_command_misused(command, count < command->arguments_min ? "missing argument"
                                                                          : "too many arguments");
        return NULL;
    }
    if (has_rejected_flag(command, options))
        return NULL;
    warn_about_flags(command, options);
    return command;
}
