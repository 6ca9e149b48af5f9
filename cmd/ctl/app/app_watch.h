/* app_watch: detects changes to the files that an application is built from.
 *
 * It watches the source files in and below the application's directory, unless the language knows that
 * the build does not read them. It also watches the files that the build lists or that a Makefile names,
 * and everything that C and .proto files include or import, wherever it is, even if it does not exist
 * yet. It polls file status, so it works with editors that save by renaming, with symbolic links, on
 * shared file systems, and when a file is replaced by an older one.
 *
 * Threads: one. Ownership: the caller's, until app_watch_close. Errors: exits when out of memory. */
#ifndef MAROON_CTL_APP_WATCH_H
#define MAROON_CTL_APP_WATCH_H

#include <stdbool.h>

struct app_language;
struct app_watch;

/* `directory` must outlive the watch. */
struct app_watch *app_watch_open(const char *directory, const struct app_language *language);
void app_watch_close(struct app_watch *watch);

/* Call before each build: finds the inputs and records their status. */
void app_watch_before_build(struct app_watch *watch);

/* Call after each build, so that files which the build itself rewrites do not cause endless builds. */
void app_watch_after_build(struct app_watch *watch);

/* Returns true if an input has changed since the last build started, and no file has changed since the
 * previous scan. Call it about every APP_WATCH_POLL_MS; it skips scans if they are slow. */
#define APP_WATCH_POLL_MS 100
bool app_watch_changed(struct app_watch *watch);

#endif
