/* The `cert` commands that work on files and contact no node. Each returns the exit status. */
#ifndef MAROON_CTL_CERT_H
#define MAROON_CTL_CERT_H

#include "ctl/ctl.h"

int ctl_cert_init(const struct ctl_options *options);
int ctl_cert_issue(const struct ctl_options *options);
int ctl_cert_rotate(const struct ctl_options *options);
int ctl_cert_show(const struct ctl_options *options);

/* What `cert show --json` prints for a file; the caller owns it. NULL after an error on stderr. */
json_t *ctl_cert_describe(const char *path);

/* Prints `value` on one line, and releases it. */
void ctl_cert_print_json(json_t *value);

#endif
