/* options: the sink's command line and configuration file.
 *
 * Threads: one, at the start. Ownership: the strings live until the process ends. */
#ifndef MAROON_SINK_OPTIONS_H
#define MAROON_SINK_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SINK_READERS_MAX 16
#define SINK_ADDRESS_BYTES 200

enum sink_exit { SINK_EXIT_OK, SINK_EXIT_FAILED, SINK_EXIT_USAGE, SINK_EXIT_NEEDS_RESYNC };

/* A string that is not set is empty. */
struct sink_options {
    char readers[SINK_READERS_MAX][SINK_ADDRESS_BYTES];
    size_t reader_count;
    const char *to, *schema, *tables, *keep_expired, *token_file, *identity_file, *metrics;
    uint64_t batch_ms, buffer_bytes;
    bool resync, take_over, once;
};

/* Exits after --help, --version and --check-config, and with a message if an option is invalid. It overwrites
 * the connection string in `argv`, so that ps does not show a password. */
void options_parse(int argc, char **argv, struct sink_options *ret_options);

#endif
