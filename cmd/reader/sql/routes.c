#include "reader/sql/routes.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"
#include "reader/sql/child.h"
#include "sql/types.h"

/* So much is held back, so that a query that fails early gets an error status. */
#define HELD_BYTES (256 << 10)

#define BODY_DEPTH_MAX 3      /* the body, "params", and a typed value */
#define PARAMETERS_MAX 250000 /* as in Debian's SQLite */
#define SPARE_PARAMETERS 4096 /* for the other members, and for the gaps before ?NNN */

static const struct format {
    const char *name, *content_type;
    enum sql_format format;
} FORMATS[] = {{"json", "application/json", SQL_FORMAT_ENVELOPE},
               {"objects", "application/json", SQL_FORMAT_OBJECTS},
               {"jsonl", "application/x-ndjson", SQL_FORMAT_JSONL},
               {"csv", "text/csv; charset=utf-8", SQL_FORMAT_CSV},
               {"postgres-csv", "text/csv; charset=utf-8", SQL_FORMAT_POSTGRES_CSV},
               {"table", "text/plain; charset=utf-8", SQL_FORMAT_TABLE}};

/* ---- the response ---- */

struct response {
    struct sql_child child;
    enum sql_format format;
    int64_t end; /* REQUEST_STREAM_END or _FAILED once the child is done; else 0 */
    size_t held_bytes, sent_bytes; /* of `held` */
    char held[HELD_BYTES];
};

static void hold_failure(struct response *response) {
    const char *error = response->child.error;
    char escaped[TEXT_ESCAPED_MAX(SQL_ERROR_BYTES)];
    text_escape(escaped, error, strlen(error));
    const int length =
        response->format == SQL_FORMAT_ENVELOPE
            ? snprintf(response->held, HELD_BYTES, "\n],\"error\":\"%s\"}\n", escaped)
            : snprintf(response->held, HELD_BYTES, "%c%s\n", SQL_FAILURE_MARK,
                       text_clean_string(response->child.error));
    response->held_bytes = (size_t)length;
    response->sent_bytes = 0;
}

static int64_t response_read(void *context, char *buffer, size_t capacity_bytes) {
    struct response *response = context;
    if (response->sent_bytes == response->held_bytes && response->end == 0) {
        const int64_t count = sql_child_read(&response->child, buffer, capacity_bytes);
        if (count >= 0)
            return count;
        response->end = count;
        if (count == REQUEST_STREAM_FAILED)
            hold_failure(response);
    }
    size_t count = response->held_bytes - response->sent_bytes;
    count = count < capacity_bytes ? count : capacity_bytes;
    memcpy(buffer, response->held + response->sent_bytes, count);
    response->sent_bytes += count;
    return count > 0 ? (int64_t)count : response->end;
}

static void response_close(void *context) {
    struct response *response = context;
    sql_child_stop(&response->child);
    free(response);
}

/* Reads until the buffer is full or the child is done. False: the client has gone. */
static bool hold_first_bytes(struct response *response, struct request *request) {
    while (response->end == 0 && response->held_bytes < HELD_BYTES) {
        const int64_t count =
            sql_child_read(&response->child, response->held + response->held_bytes,
                           HELD_BYTES - response->held_bytes);
        if (count < 0)
            response->end = count;
        else if (request_is_abandoned(request))
            return false;
        else
            response->held_bytes += (size_t)count;
    }
    return true;
}

static void respond(struct reader *reader, struct request *request, const struct sql_job *job,
                    const struct format *format) {
    struct response *response = malloc(sizeof *response);
    char epoch[SQL_UINT64_DIGITS + 1];
    if (response == NULL) {
        request_reply_error(request, 503, "cannot allocate memory for the query");
        return;
    }
    struct sql_child *child = &response->child;
    response->format = format->format;
    response->held_bytes = response->sent_bytes = 0;
    response->end = sql_child_start(child, reader, request, job) ? 0 : REQUEST_STREAM_FAILED;
    if (!hold_first_bytes(response, request)) {
        request_reply_error(request, 503, "the query was canceled");
    } else if (response->end == REQUEST_STREAM_FAILED) {
        request_reply_error(request, child->http_status, "%s", child->error);
    } else {
        snprintf(epoch, sizeof epoch, "%" PRIu64, child->position.epoch);
        request_add_header(request, "Maroon-Epoch", epoch);
        request_add_header(request, "Maroon-Stale", child->is_stale ? "true" : "false");
        if (response->end == 0) {
            request_reply_stream(request, 200, format->content_type,
                                 &(struct request_stream){response_read, response_close, response});
            return;
        }
        request_reply(request, 200, format->content_type, response->held, response->held_bytes);
    }
    response_close(response);
}

/* ---- the request ---- */

static const char *const OPTIONS[] = {"format", "maxRows", "timeoutMs",
                                      "wait",   "waitMs",  "allowStale"};

static bool is_member(const char *name) {
    for (size_t i = 0; i < sizeof OPTIONS / sizeof OPTIONS[0]; i++)
        if (strcmp(name, OPTIONS[i]) == 0)
            return true;
    return strcmp(name, "sql") == 0 || strcmp(name, "params") == 0;
}

/* A tree of JSON can take 80 times the memory of its text. So a body is parsed only if it has no more
 * values than a valid one with as many parameter marks in its statement. */
static bool has_plausible_shape(const char *text, size_t length_bytes) {
    size_t depth = 0, values = 0, marks = 0;
    bool in_string = false;
    for (size_t i = 0; i < length_bytes && depth <= BODY_DEPTH_MAX; i++) {
        const char c = text[i];
        in_string ^= c == '"';
        if (in_string) {
            marks += depth == 1 && (c == '?' || c == ':' || c == '@' || c == '$');
            i += c == '\\';
        } else {
            values += c == ',';
            depth += c == '[' || c == '{';
            depth -= depth > 0 && (c == ']' || c == '}');
        }
    }
    return depth <= BODY_DEPTH_MAX &&
           values <= SPARE_PARAMETERS + (marks < PARAMETERS_MAX ? marks : PARAMETERS_MAX);
}

/* Returns the body as a JSON object, with the query arguments as members; or NULL after a reply. */
static json_t *read_body(struct request *request) {
    size_t length_bytes;
    json_error_t error;
    const char *text = request_body(request, &length_bytes), *name;
    json_t *body, *value;
    if (text[strspn(text, " \t\r\n")] == '{') {
        if (!has_plausible_shape(text, length_bytes)) {
            request_reply_error(
                request, 400,
                "the body has more values than the statement has parameters, or nests them; pass a "
                "list as one JSON string, and read it with json_each(?)");
            return NULL;
        }
        body = json_loadb(text, length_bytes, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &error);
        if (body == NULL)
            request_reply_error(request, 400, "the body is not valid JSON: %s", error.text);
    } else if ((body = json_pack("{s:s%}", "sql", text, length_bytes)) == NULL) {
        request_reply_error(request, 400, "the statement is not UTF-8");
    }
    json_object_foreach(body, name, value) {
        if (is_member(name))
            continue;
        request_reply_error(request, 400,
                            "unknown member \"%.100s\"; use sql, params, format, maxRows, "
                            "timeoutMs, wait, waitMs and allowStale",
                            name);
        json_decref(body);
        return NULL;
    }
    for (size_t i = 0; body != NULL && i < sizeof OPTIONS / sizeof OPTIONS[0]; i++) {
        const char *argument = request_argument(request, OPTIONS[i]);
        if (argument == NULL || json_object_get(body, OPTIONS[i]) != NULL)
            continue;
        value = json_loads(argument, JSON_DECODE_ANY, NULL);
        value = value != NULL ? value : json_string(argument);
        (void)json_object_set_new(body, OPTIONS[i], value != NULL ? value : json_null());
    }
    return body;
}

static const struct format *find_format(const json_t *name) {
    for (size_t i = 0; json_is_string(name) && i < sizeof FORMATS / sizeof FORMATS[0]; i++)
        if (strcmp(json_string_value(name), FORMATS[i].name) == 0)
            return &FORMATS[i];
    return name == NULL ? &FORMATS[0] : NULL;
}

/* Returns NULL, or what is wrong. */
static const char *read_job(const json_t *body, const struct format *format,
                            struct sql_job *ret_job) {
    const json_t *sql = json_object_get(body, "sql"), *wait = json_object_get(body, "wait");
    const json_t *max_rows = json_object_get(body, "maxRows");
    const json_t *timeout = json_object_get(body, "timeoutMs");
    json_t *params = json_object_get(body, "params");
    const json_int_t timeout_ms = timeout ? json_integer_value(timeout) : SQL_CHILD_TIMEOUT_MS;
    const json_t *longest_wait = json_object_get(body, "waitMs");
    const json_int_t wait_ms =
        longest_wait ? json_integer_value(longest_wait) : SQL_CHILD_WAIT_DEFAULT_MS;
    const json_t *allow_stale = json_object_get(body, "allowStale");
    if (!json_is_string(sql) || strlen(json_string_value(sql)) != json_string_length(sql))
        return "\"sql\" must be a string without U+0000";
    if (format == NULL)
        return "\"format\" must be json, objects, jsonl, csv, postgres-csv or table";
    if (params != NULL && !json_is_array(params) && !json_is_object(params))
        return "\"params\" must be an array or an object";
    if (max_rows != NULL &&
        (json_integer_value(max_rows) < 1 || format->format != SQL_FORMAT_ENVELOPE))
        return "\"maxRows\" must be a positive integer, and needs the format json";
    if (timeout_ms < 1 || timeout_ms > SQL_CHILD_TIMEOUT_MS)
        return "\"timeoutMs\" must be an integer from 1 to 30000";
    if (wait != NULL && !json_is_boolean(wait))
        return "\"wait\" must be true or false";
    if (wait_ms < 1 || wait_ms > SQL_CHILD_WAIT_MAX_MS)
        return "\"waitMs\" must be an integer from 1 to 60000";
    if (allow_stale != NULL && !json_is_boolean(allow_stale))
        return "\"allowStale\" must be true or false";
    *ret_job = (struct sql_job){.run = sql_run,
                                .query = {.sql = json_string_value(sql),
                                          .params = params,
                                          .format = format->format,
                                          .max_rows = (uint64_t)json_integer_value(max_rows)},
                                .timeout_ms = (uint32_t)timeout_ms,
                                .wait_ms = json_is_false(wait) ? 0 : (uint32_t)wait_ms,
                                .allows_stale = !json_is_false(allow_stale)};
    return NULL;
}

void sql_route_query(struct reader *reader, struct request *request) {
    struct sql_job job;
    json_t *body = read_body(request);
    if (body == NULL)
        return;
    const struct format *format = find_format(json_object_get(body, "format"));
    const char *problem = read_job(body, format, &job);
    if (problem != NULL)
        request_reply_error(request, 400, "%s", problem);
    else
        respond(reader, request, &job, format);
    json_decref(body);
}

void sql_route_tables(struct reader *reader, struct request *request) {
    const struct sql_job job = {.run = sql_describe,
                                .timeout_ms = SQL_CHILD_TIMEOUT_MS,
                                .wait_ms = SQL_CHILD_WAIT_DEFAULT_MS,
                                .allows_stale = true};
    respond(reader, request, &job, &FORMATS[0]);
}
