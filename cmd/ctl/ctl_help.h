/* ctl_help: renders the command table as help text, as Markdown and as completion scripts.
 *
 * Threads: one. Errors: the caller checks the stream. */
#ifndef MAROON_CTL_HELP_H
#define MAROON_CTL_HELP_H

#include "ctl/ctl_commands.h"

/* The commands `help` and `completion`. They return the exit status. */
int ctl_help(const struct ctl_options *options);
int ctl_completion(const struct ctl_options *options);

/* Handles --help, which always succeeds, whatever else is on the command line. */
void ctl_help_for(int argc, char *const argv[]);

/* Lists the common commands by section. */
void ctl_help_overview(FILE *out);

/* Lists the subcommands of a family, such as "app". */
void ctl_help_family(const char *family, FILE *out);

/* Prints the "Usage:" line. */
void ctl_help_synopsis(const struct ctl_command *command, FILE *out);

#endif
