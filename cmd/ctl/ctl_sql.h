/* ctl_sql: `maroonctl sql`. Threads: one. Errors: reported on stderr. */
#ifndef MAROON_CTL_SQL_H
#define MAROON_CTL_SQL_H

#include "ctl/ctl.h"

/* Returns the exit status. */
int ctl_sql(const struct ctl_options *options);

#endif
