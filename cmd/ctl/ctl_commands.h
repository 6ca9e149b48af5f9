/* ctl_commands: the table of maroonctl's commands. Dispatch, help, warnings about flags, shell
 * completion, the man page and docs/reference/maroonctl.md all come from it. After a change to the
 * table, run `make docs`.
 *
 * Threads: any; the table is constant. */
#ifndef MAROON_CTL_COMMANDS_H
#define MAROON_CTL_COMMANDS_H

#include "ctl/ctl.h"
#include "ctl/ctl_flags.h"

#define CTL_COMMAND_FLAGS_MAX 24
#define CTL_COMMAND_EXAMPLES_MAX 3

struct ctl_command_flag {
    const char *name; /* in ctl_flags; "--flag=VALUE" overrides the placeholder */
    const char *text; /* NULL: the text in ctl_flags */
};

/* Which members a command uses in addition to --admin (ctl_discovery_follow_members). */
enum ctl_follows {
    CTL_FOLLOWS_NONE,    /* any node can serve it, or it finds the nodes itself */
    CTL_FOLLOWS_CURRENT, /* a read of the state: the leader, if the first node lags */
    CTL_FOLLOWS_READY,   /* a change: those that are not catching up */
    CTL_FOLLOWS_ALL,     /* a change: all */
    CTL_FOLLOWS_VIEW,    /* a report: all */
    CTL_FOLLOWS_TABLE /* the same, but none with --json, which has one entry per listed address */
};

struct ctl_command {
    const char *name;      /* "status", or a family and a subcommand: "app deploy" */
    const char *section;   /* heading in the help; only the first command of a section has it */
    const char *arguments; /* synopsis; NULL: the command takes none */
    const char *summary;   /* one line, without a period */
    const char *description;
    const char *note; /* ends the description of several adjacent commands; may be NULL */
    const char *examples[CTL_COMMAND_EXAMPLES_MAX + 1]; /* at least one; without "maroonctl " */
    struct ctl_command_flag flags[CTL_COMMAND_FLAGS_MAX + 1];
    /* Flags that are an error rather than a warning, because the command would do something other than
     * what the user intended. Separated by spaces; may be NULL. */
    const char *rejects;
    const char *choices; /* arguments for completion, separated by spaces; may be NULL */
    int (*run)(const struct ctl_options *options); /* returns the exit status */
    uint32_t arguments_min, arguments_max;
    unsigned sets; /* enum ctl_flag_set, or-ed */
    enum ctl_follows follows;
    bool is_advanced; /* few users need it, so the overview lists it only with --all */
    bool takes_paths; /* arguments complete to files and directories */
    bool raw_streams; /* it runs the user's code, which may use stdout and stderr in any way */
};

/* Ends with an entry whose name is NULL. The commands of a family are adjacent. */
extern const struct ctl_command ctl_commands[];

/* The command that the first one or two words name; NULL if there is none. */
const struct ctl_command *ctl_command_find(const char *const *words, uint32_t word_count);

/* "deploy" for the command "app deploy" and the family "app"; NULL if it is not in that family. */
const char *ctl_command_in_family(const struct ctl_command *command, const char *family);

/* Whether `word` is the first word of commands that have two. */
bool ctl_command_is_family(const char *word);

/* What the flag does in this command; NULL if it does not apply. */
const char *ctl_command_flag_text(const struct ctl_command *command, const struct ctl_flag *flag);

/* Finds the command that the options name, and checks its arguments and flags. Warnings and errors go to
 * stderr. Returns NULL after an error, for which the exit status is 2. */
const struct ctl_command *ctl_command_check(const struct ctl_options *options);

/* Reports `problem` and the synopsis of the command on stderr. Returns 2, the exit status. */
int ctl_command_misused(const struct ctl_command *command, const char *problem);

/* Reports on stderr that the words name no command, and suggests the nearest one. */
void ctl_command_unknown(const char *const *words, uint32_t word_count);

/* The flag that `word` is probably a misspelling of; NULL if there is none. */
const char *ctl_flag_nearest(const char *word);

#endif
