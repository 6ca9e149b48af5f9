/* import_command: `maroonctl import`. Returns the exit status. */
#ifndef MAROON_CTL_IMPORT_COMMAND_H
#define MAROON_CTL_IMPORT_COMMAND_H

struct ctl_options;

int ctl_import(const struct ctl_options *options);

#endif
