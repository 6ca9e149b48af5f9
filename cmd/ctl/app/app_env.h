/* app_env: reads a project's .env file, in the syntax of the dotenv package.
 *
 * Threads: one, because it changes the environment.
 * Errors: printed on stderr, without the values. The other lines still apply. */
#ifndef MAROON_CTL_APP_ENV_H
#define MAROON_CTL_APP_ENV_H

/* Adds the file's variables that the environment lacks. A missing file has none. */
void app_env_load(const char *path);

#endif
