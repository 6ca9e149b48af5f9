#include "ctl/ctl_sql.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/io.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_state.h"
#include "proto/utf8.h"
#include "sql/sql.h"

#define WAIT_DEFAULT_S 10
#define WAIT_MAX_S 60

static const struct format {
    const char *name, *reader_name;
    enum sql_format format;
} FORMATS[] = {{"table", "table", SQL_FORMAT_TABLE},
               {"csv", "csv", SQL_FORMAT_CSV},
               {"postgres-csv", "postgres-csv", SQL_FORMAT_POSTGRES_CSV},
               {"json", "objects", SQL_FORMAT_OBJECTS},
               {"jsonl", "jsonl", SQL_FORMAT_JSONL}};

struct command {
    const char *sql;
    const struct format *format;
    bool
        is_raw; /* a file or a pipe: CSV keeps its control characters, and other formats escape them */
    int write_error; /* errno */
    /* What a reader has sent after SQL_FAILURE_MARK. */
    bool has_failed;
    size_t error_bytes;
    char error[SQL_ERROR_BYTES];
};

static bool write_output(void *user, const char *bytes, size_t length_bytes) {
    struct command *command = user;
    const bool written = command->is_raw ? io_write_all(STDOUT_FILENO, bytes, length_bytes)
                                         : fwrite(bytes, 1, length_bytes, stdout) == length_bytes;
    if (!written)
        command->write_error = errno;
    return written;
}

static int report_failure(const struct command *command, const char *message) {
    (void)fflush(stdout);
    if (command->write_error == 0)
        fprintf(stderr, "maroonctl: %s\n", message);
    else if (command->is_raw) /* otherwise main reports it */
        fprintf(stderr, "maroonctl: cannot write to standard output: %s\n",
                strerror(command->write_error));
    return 1;
}

/* ---- on a copy of the state ---- */

static int run_locally(struct runtime *runtime, void *context) {
    struct command *command = context;
    struct runtime_facts facts;
    runtime_facts(runtime, &facts);
    const struct sql_query query = {.runtime = runtime,
                                    .time_us = facts.logical_time_us,
                                    .sql = command->sql,
                                    .format = command->format->format,
                                    .write = write_output,
                                    .user = command};
    return sql_run(&query, command->error) == SQL_OK ? 0 : report_failure(command, command->error);
}

/* ---- on a reader ---- */

static bool receive(void *user, const char *bytes, size_t length_bytes) {
    struct command *command = user;
    if (!command->has_failed) {
        const char *mark = memchr(bytes, SQL_FAILURE_MARK, length_bytes);
        if (!write_output(command, bytes, mark ? (size_t)(mark - bytes) : length_bytes))
            return false;
        if (!mark)
            return true;
        command->has_failed = true;
        length_bytes -= (size_t)(mark + 1 - bytes);
        bytes = mark + 1;
    }
    const size_t room_bytes = sizeof command->error - 1 - command->error_bytes;
    length_bytes = length_bytes < room_bytes ? length_bytes : room_bytes;
    memcpy(command->error + command->error_bytes, bytes, length_bytes);
    command->error_bytes += length_bytes;
    return true;
}

/* `body` is the reader's error, or why there was no complete response. */
static int report_response(struct command *command, const char *address, long status,
                           const char *body, bool has_output) {
    char message[SQL_ERROR_BYTES + 300];
    json_t *parsed = status != 0 ? json_loads(body, 0, NULL) : NULL;
    const char *said = json_string_value(json_object_get(parsed, "message"));
    command->error[strcspn(command->error, "\n")] = '\0';
    if (command->has_failed || has_output)
        snprintf(message, sizeof message, "the result is incomplete: %s",
                 command->has_failed ? command->error : body);
    else if (status == 0)
        snprintf(message, sizeof message, "%.200s: %s; check --reader", address, body);
    else if (status == 401 || status == 403 || status == 426)
        snprintf(message, sizeof message, "%.200s: %s", address,
                 ctl_http_no_node(said ? said : "access was refused"));
    else if (said && status == 412)
        snprintf(message, sizeof message,
                 "%s; raise --wait-s, pass --allow-stale, or query a node without --reader", said);
    else if (said && status != 404 && status != 405)
        snprintf(message, sizeof message, "%s", said);
    else
        snprintf(message, sizeof message,
                 "%.200s is not a reader (HTTP status %ld); a reader's default port is 5100",
                 address, status);
    json_decref(parsed);
    return report_failure(command, message);
}

static int run_on_reader(struct command *command, const struct ctl_options *options) {
    const char *address = options->reader;
    const uint64_t wait_s = ctl_wait_s(options, WAIT_DEFAULT_S);
    json_t *request = ctl_must(json_pack("{s:s, s:s, s:i, s:b}", "sql", command->sql, "format",
                                         command->format->reader_name, "waitMs", (int)wait_s * 1000,
                                         "allowStale", options->allow_stale));
    char *text = ctl_must(json_dumps(request, JSON_COMPACT)), *body = NULL;
    struct ctl_http_stream stream = {.write = receive, .user = command};
    const long status = ctl_http_post_stream(address, "/v1/sql", text, &stream, &body);
    int exit_status = 0;
    if (status != 200 || command->has_failed || stream.epoch == UINT64_MAX)
        exit_status = report_response(command, address, status, ctl_must(body), stream.has_output);
    else if (stream.is_stale && fflush(stdout) == 0)
        fprintf(stderr,
                "maroonctl: warning: the result is of epoch %llu and may be stale, because the "
                "reader could not confirm that it is current\n",
                (unsigned long long)stream.epoch);
    free(body);
    free(text);
    json_decref(request);
    return exit_status;
}

/* ---- the command ---- */

static const struct format *find_format(const struct ctl_options *options) {
    const char *name = options->format ? options->format : options->json ? "json" : "table";
    for (size_t i = 0; i < sizeof FORMATS / sizeof FORMATS[0]; i++)
        if (strcmp(name, FORMATS[i].name) == 0)
            return &FORMATS[i];
    return NULL;
}

/* Returns NULL after reporting an error. The caller frees the statement. */
static char *read_statement(const struct ctl_options *options) {
    const char *argument = options->word_count > 1 ? options->words[1] : NULL;
    const char *problem = "pass the statement as an argument, or on standard input";
    char *text = ctl_must(calloc(SQL_STATEMENT_MAX_BYTES + 2, 1));
    ssize_t length = -1;
    if (argument && strcmp(argument, "-") != 0)
        length = snprintf(text, SQL_STATEMENT_MAX_BYTES + 2, "%s", argument);
    else if (argument || !isatty(STDIN_FILENO))
        length = io_read_all(STDIN_FILENO, text, SQL_STATEMENT_MAX_BYTES + 1);
    if (length > SQL_STATEMENT_MAX_BYTES)
        problem = "the statement is longer than 1 MiB";
    else if (length > 0 && (strlen(text) != (size_t)length || !utf8_is_valid(text, (size_t)length)))
        problem = "the statement is not UTF-8 text";
    else if (length > 0)
        return text;
    (void)ctl_command_misused(options->command, problem);
    free(text);
    return NULL;
}

int ctl_sql(const struct ctl_options *options) {
    struct command command = {.format = find_format(options)};
    const bool from_store = options->epoch != UINT64_MAX;
    if (!command.format)
        return ctl_command_misused(options->command,
                                   "--format must be table, csv, json, jsonl or postgres-csv");
    if (from_store && options->reader)
        return ctl_command_misused(options->command,
                                   "--epoch reads the object store, so it cannot use --reader");
    if (options->wait_s != UINT64_MAX && (options->wait_s < 1 || options->wait_s > WAIT_MAX_S))
        return ctl_command_misused(options->command, "--wait-s must be from 1 to 60");
    if (!options->reader && (options->allow_stale || options->wait_s != UINT64_MAX))
        return ctl_command_misused(options->command, "--wait-s and --allow-stale need --reader");
    char *sql = read_statement(options);
    if (!sql)
        return 2;
    command.sql = sql;
    command.is_raw = !isatty(STDOUT_FILENO);
    const int status = options->reader ? run_on_reader(&command, options)
                       : from_store    ? ctl_state_from_store(options, run_locally, &command)
                                       : ctl_state_from_node(options, run_locally, &command);
    free(sql);
    return status;
}
