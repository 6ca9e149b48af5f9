/* app_make: runs an application's Makefile so that the result always matches the sources.
 *
 * File times cannot be trusted for that: a Makefile may omit headers and imports, and flags, maroon
 * itself or a restored file can change without a newer time. So every source file that the Makefile
 * names is treated as modified. Targets that depend on no source, such as a directory or a download,
 * are left alone.
 *
 * Threads: one. Errors: printed on stderr. `target` may be "", for the Makefile's default goal. */
#ifndef MAROON_CTL_APP_MAKE_H
#define MAROON_CTL_APP_MAKE_H

#include <jansson.h>
#include <stdbool.h>

/* What make knows about a target. The sets are JSON objects whose keys are paths, absolute or relative
 * to the application's directory. */
struct app_make_plan {
    json_t *sources; /* files without a recipe, including makefiles; they need not exist */
    json_t *outputs; /* files with a recipe */
    char *commands;  /* the shell commands that app_make would run; never NULL */
};

/* Builds the target. Returns false if make fails. */
bool app_make(const char *directory, const char *target);

/* Asks make without building. If the Makefile has errors, the plan is incomplete and nothing is
 * printed. */
void app_make_plan(const char *directory, const char *target, struct app_make_plan *ret_plan);
void app_make_plan_free(struct app_make_plan *plan);

#endif
