/* version: the release of this build. Threads: any. */
#ifndef MAROON_CONFIG_VERSION_H
#define MAROON_CONFIG_VERSION_H

/* Returns the version in the top-level meson.build, such as "0.2.0". */
const char *config_version(void);

#endif
