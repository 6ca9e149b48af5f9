/* app sandbox: runs a module for the test libraries of TypeScript and Rust. docs/internals/sandbox.md
 * specifies the protocol. */
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <maroon/error.h>

#include "ctl/app/app_calls.h"
#include "ctl/app/app_image.h"
#include "ctl/app/app_logs.h"
#include "ctl/ctl.h"
#include "ctl/ctl_app.h"

#define PROTOCOL_VERSION 1
#define EVENT_DEPTH_MAX 32
#define COMMAND_CPU_MAX_S 60
#define ERROR_BYTES 4096

struct sandbox {
    const struct app_version *project;
    const struct schema *schema;
    struct app_calls *calls;
    struct app_image image;
    uint32_t event_depth; /* events that the client has not ended yet */
    bool event_failed;    /* `error` tells why an event stopped the current command */
    bool input_ended;
    char error[ERROR_BYTES];
};

/* Carries out a command and fills the reply. Returns false after `fail`. */
typedef bool (*operation)(struct sandbox *sandbox, const json_t *command, json_t *reply);

__attribute__((format(printf, 2, 3))) static bool fail(struct sandbox *sandbox, const char *format,
                                                       ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(sandbox->error, sizeof sandbox->error, format, arguments);
    va_end(arguments);
    return false;
}

/* Takes the result of a function of app_calls.h or app_image.h. */
static bool succeeded(struct sandbox *sandbox, const char *error) {
    return !error || (!sandbox->event_failed && fail(sandbox, "%s", error));
}

/* ---- lines ---- */

/* A message may have been cut inside a character, or may not be UTF-8 at all. */
static json_t *text_value(const char *text) {
    json_t *value = json_string(text);
    if (value)
        return value;
    char *ascii = ctl_must(strdup(text));
    for (char *at = ascii; *at; at++)
        if ((unsigned char)*at >= 0x80)
            *at = '?';
    value = ctl_must(json_string(ascii));
    free(ascii);
    return value;
}

static void set(json_t *object, const char *name, json_t *value) {
    (void)json_object_set_new(object, name, ctl_must(value));
}

/* Writes the object and frees it. */
static void send_line(json_t *object) {
    (void)json_dumpf(object, stdout, JSON_COMPACT);
    putchar('\n');
    fflush(stdout);
    json_decref(object);
}

static void send_error(const char *text) {
    json_t *reply = ctl_must(json_object());
    set(reply, "error", text_value(text));
    send_line(reply);
}

/* Returns the next object, or NULL at the end of the input. Replies to lines that are not objects. */
static json_t *receive(struct sandbox *sandbox) {
    char *line = NULL;
    size_t capacity = 0;
    json_t *command = NULL;
    while (!command && !sandbox->input_ended) {
        json_error_t error;
        ssize_t length = getline(&line, &capacity, stdin);
        sandbox->input_ended = length < 0;
        if (sandbox->input_ended)
            break;
        command = json_loadb(line, (size_t)length, 0, &error);
        if (json_is_object(command))
            break;
        (void)fail(sandbox, "a command must be one JSON object on a line: %s",
                   command ? "this is an array" : error.text);
        send_error(sandbox->error);
        json_decref(command);
        command = NULL;
    }
    free(line);
    return command;
}

/* ---- members of commands ---- */

static bool read_number(struct sandbox *sandbox, const json_t *command, const char *name,
                        uint64_t *ret_number) {
    const json_t *value = json_object_get(command, name);
    const char *digits = json_string_value(value);
    errno = 0;
    *ret_number = digits ? strtoull(digits, NULL, 10) : (uint64_t)json_integer_value(value);
    if (digits ? *digits && !digits[strspn(digits, "0123456789")] && !errno
               : json_is_integer(value) && json_integer_value(value) >= 0)
        return true;
    return fail(sandbox, "`%s` must be a non-negative integer", name);
}

/* An absent member is "". */
static bool read_text(struct sandbox *sandbox, const json_t *command, const char *name,
                      const char **ret_text) {
    const json_t *value = json_object_get(command, name);
    *ret_text = json_is_string(value) ? json_string_value(value) : "";
    return !value || json_is_string(value) || fail(sandbox, "`%s` must be a string", name);
}

static bool read_method(struct sandbox *sandbox, const json_t *command, bool external,
                        uint32_t *ret_method) {
    const char *name = json_string_value(json_object_get(command, "method"));
    uint32_t count = external ? sandbox->schema->outside_count : sandbox->schema->method_count;
    uint64_t position;
    *ret_method = 0;
    if (name) {
        const char *error = app_calls_find(sandbox->calls, external, name, ret_method);
        return !error || fail(sandbox, "%.200s: %s", name, error);
    }
    if (!read_number(sandbox, command, "method", &position) || position >= count)
        return fail(sandbox, "`method` must be a name, or a position among the %u %smethods", count,
                    external ? "external " : "");
    *ret_method = (uint32_t)position;
    return true;
}

static bool read_message(struct sandbox *sandbox, const json_t *command, const char *name,
                         const struct schema_message *type, struct app_bytes *ret_bytes) {
    struct app_image *image = &sandbox->image;
    const char *hex;
    return read_text(sandbox, command, name, &hex) &&
           succeeded(sandbox, app_image_read(image, type, hex)) &&
           succeeded(sandbox, app_calls_encode(sandbox->calls, type, image->bytes, &image->memory,
                                               ret_bytes));
}

static bool write_message(struct sandbox *sandbox, json_t *reply, const char *name,
                          const struct schema_message *type, struct app_bytes bytes) {
    json_t *hex = NULL;
    if (!succeeded(sandbox, app_image_write(&sandbox->image, type, bytes, &hex)))
        return false;
    set(reply, name, hex);
    return true;
}

static bool read_answer(struct sandbox *sandbox, const json_t *command, uint32_t method,
                        struct app_outcome *ret_answer) {
    uint64_t code = MRN_CODE_OK;
    if (json_object_get(command, "code") && !read_number(sandbox, command, "code", &code))
        return false;
    if (code > MRN_CODE_UNAUTHENTICATED)
        return fail(sandbox, "`code` is %" PRIu64 ", but must be 0 to %d", code,
                    MRN_CODE_UNAUTHENTICATED);
    *ret_answer = (struct app_outcome){.code = (enum mrn_code)code, .message = ""};
    ret_answer->is_fault = code != MRN_CODE_OK && json_is_true(json_object_get(command, "crashed"));
    if (code != MRN_CODE_OK)
        return read_text(sandbox, command, "message", &ret_answer->message);
    return read_message(sandbox, command, "response", sandbox->schema->outside[method].response,
                        &ret_answer->response);
}

static bool read_call(struct sandbox *sandbox, const json_t *command, uint64_t *ret_id) {
    return read_number(sandbox, command, "call", ret_id) &&
           (app_calls_method_of(sandbox->calls, *ret_id) != SCHEMA_NOWHERE ||
            fail(sandbox, "call %" PRIu64 " was not started by `begin`", *ret_id));
}

/* Reads `method` and `number`, which name a request that a mock got. */
static bool read_request(struct sandbox *sandbox, const json_t *command, uint32_t *ret_method,
                         uint32_t *ret_number) {
    uint64_t number;
    if (!read_method(sandbox, command, true, ret_method) ||
        !read_number(sandbox, command, "number", &number))
        return false;
    uint32_t count = app_outside_count(app_calls_outside(sandbox->calls), *ret_method);
    *ret_number = (uint32_t)number;
    return number < count ||
           fail(sandbox, "%s has no request %" PRIu64 ": it got %u, and the first is number 0",
                sandbox->schema->outside[*ret_method].name, number, count);
}

/* ---- calls and time ---- */

static bool begin_call(struct sandbox *sandbox, const json_t *command, uint64_t *ret_id) {
    uint32_t method;
    struct app_bytes request;
    return read_method(sandbox, command, false, &method) &&
           read_message(sandbox, command, "request", sandbox->schema->methods[method].request,
                        &request) &&
           succeeded(sandbox, app_calls_begin(sandbox->calls, method, request, ret_id));
}

static bool await_call(struct sandbox *sandbox, uint64_t id, json_t *reply) {
    const struct schema_method *method =
        &sandbox->schema->methods[app_calls_method_of(sandbox->calls, id)];
    struct app_outcome outcome;
    if (!succeeded(sandbox, app_calls_await(sandbox->calls, id, &outcome)))
        return false;
    set(reply, "code", json_integer(outcome.code));
    set(reply, "message", text_value(outcome.message));
    if (outcome.http_status != 0 || *outcome.http_body != '\0') {
        set(reply, "status", json_integer(outcome.http_status));
        set(reply, "body", text_value(outcome.http_body));
    }
    set(reply, "response", json_string(""));
    return outcome.code != MRN_CODE_OK ||
           write_message(sandbox, reply, "response", method->response, outcome.response);
}

static bool op_call(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint64_t id;
    return begin_call(sandbox, command, &id) && await_call(sandbox, id, reply);
}

static bool op_begin(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint64_t id;
    if (!begin_call(sandbox, command, &id))
        return false;
    set(reply, "call", json_sprintf("%" PRIu64, id));
    return true;
}

static bool op_await(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint32_t method;
    uint64_t id;
    if (!read_method(sandbox, command, false, &method) || !read_call(sandbox, command, &id))
        return false;
    uint32_t actual = app_calls_method_of(sandbox->calls, id);
    if (actual != method)
        return fail(sandbox, "call %" PRIu64 " is a call of %s, not of %s", id,
                    sandbox->schema->methods[actual].name, sandbox->schema->methods[method].name);
    return await_call(sandbox, id, reply);
}

static bool op_waits(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint64_t id;
    if (!read_call(sandbox, command, &id))
        return false;
    set(reply, "waits", json_boolean(!app_calls_ended(sandbox->calls, id)));
    return true;
}

static bool op_cancel(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint64_t id;
    (void)reply;
    return read_number(sandbox, command, "call", &id) &&
           succeeded(sandbox, app_calls_cancel(sandbox->calls, id));
}

static bool op_paused(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint64_t id;
    if (!read_number(sandbox, command, "call", &id))
        return false;
    const char *paused = app_calls_paused(sandbox->calls, id);
    set(reply, "message", text_value(paused ? paused : ""));
    return true;
}

static bool op_dry_run(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    (void)command;
    set(reply, "message", text_value(app_calls_dry_run(sandbox->calls)));
    return true;
}

static bool op_repair(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    struct app_repair repair = {0};
    struct app_bytes request;
    uint32_t method;
    (void)reply;
    if (!read_number(sandbox, command, "call", &repair.id))
        return false;
    if (json_object_get(command, "method") || json_object_get(command, "request")) {
        if (!read_method(sandbox, command, false, &method))
            return false;
        repair.at = &sandbox->schema->methods[method];
        repair.request = json_object_get(command, "request") ? &request : NULL;
        if (repair.request &&
            !read_message(sandbox, command, "request", repair.at->request, &request))
            return false;
    }
    return succeeded(sandbox, app_calls_repair(sandbox->calls, &repair));
}

static bool op_as(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    static const char CLAIM[] = "claim:";
    const char *id, *roles, *member, *text;
    json_t *value;
    (void)reply;
    bool valid = read_text(sandbox, command, "id", &id) &&
                 read_text(sandbox, command, "roles", &roles) &&
                 succeeded(sandbox, app_calls_as(sandbox->calls, id, roles));
    json_object_foreach((json_t *)(uintptr_t)command, member, value) {
        if (valid && !strncmp(member, CLAIM, strlen(CLAIM)))
            valid = read_text(sandbox, command, member, &text) &&
                    succeeded(sandbox,
                              app_calls_add_claim(sandbox->calls, member + strlen(CLAIM), text));
    }
    if (!valid)
        (void)app_calls_as(sandbox->calls, "", "");
    return valid;
}

static bool op_skip(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint64_t time_us;
    (void)reply;
    return read_number(sandbox, command, "us", &time_us) &&
           succeeded(sandbox, app_calls_skip(sandbox->calls, time_us));
}

static bool op_time(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    (void)command;
    set(reply, "time_us", json_integer((json_int_t)app_calls_now_us(sandbox->calls)));
    return true;
}

/* ---- versions and rows ---- */

static bool op_deploy(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    const char *version, *allow, *plan;
    bool deployed;
    if (!read_text(sandbox, command, "version", &version) ||
        !read_text(sandbox, command, "allow", &allow) ||
        !succeeded(sandbox, app_calls_deploy(sandbox->calls, version, allow, &deployed, &plan)))
        return false;
    set(reply, "deployed", json_boolean(deployed));
    set(reply, "plan", text_value(plan));
    return true;
}

static bool op_seed(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    const struct schema *schema = sandbox->schema;
    struct app_bytes row;
    uint64_t table;
    (void)reply;
    if (!read_number(sandbox, command, "table", &table) || table >= schema->table_count)
        return fail(sandbox, "`table` must be a position among the %u tables", schema->table_count);
    return read_message(sandbox, command, "row", schema->tables[table].message, &row) &&
           succeeded(sandbox, app_calls_seed(sandbox->calls, (uint32_t)table, row));
}

/* ---- mocks ---- */

static bool deliver_answers(struct sandbox *sandbox) {
    return succeeded(sandbox, app_calls_skip(sandbox->calls, 0));
}

static bool op_mock(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint32_t method;
    struct app_outcome answer;
    (void)reply;
    if (!read_method(sandbox, command, true, &method) ||
        !read_answer(sandbox, command, method, &answer))
        return false;
    app_outside_answer(app_calls_outside(sandbox->calls), method, &answer);
    return deliver_answers(sandbox);
}

static bool op_intercept(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint32_t method;
    (void)reply;
    if (!read_method(sandbox, command, true, &method))
        return false;
    app_outside_intercept(app_calls_outside(sandbox->calls), method);
    return deliver_answers(sandbox);
}

static bool set_answer(struct sandbox *sandbox, const json_t *command, uint32_t method,
                       uint32_t number) {
    struct app_outcome answer;
    return read_answer(sandbox, command, method, &answer) &&
           (app_outside_respond(app_calls_outside(sandbox->calls), method, number, &answer) ||
            fail(sandbox, "request %u of %s already has an answer", number,
                 sandbox->schema->outside[method].name));
}

static bool op_respond(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint32_t method, number;
    (void)reply;
    return read_request(sandbox, command, &method, &number) &&
           set_answer(sandbox, command, method, number) && deliver_answers(sandbox);
}

static bool op_asked(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint32_t method;
    if (!read_method(sandbox, command, true, &method))
        return false;
    set(reply, "count", json_integer(app_outside_count(app_calls_outside(sandbox->calls), method)));
    return true;
}

static bool write_request(struct sandbox *sandbox, json_t *reply, uint32_t method,
                          uint32_t number) {
    return write_message(sandbox, reply, "request", sandbox->schema->outside[method].request,
                         app_outside_request(app_calls_outside(sandbox->calls), method, number));
}

static bool op_request(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    uint32_t method, number;
    return read_request(sandbox, command, &method, &number) &&
           write_request(sandbox, reply, method, number);
}

static void execute(struct sandbox *sandbox, const json_t *command);

static bool is_op(const json_t *command, const char *name) {
    const char *op = json_string_value(json_object_get(command, "op"));
    return op && !strcmp(op, name);
}

/* Executes commands until the client ends the event. */
static bool await_return(struct sandbox *sandbox, uint32_t method, uint32_t number) {
    for (json_t *command; (command = receive(sandbox));) {
        bool ends = is_op(command, "return") || is_op(command, "hold"), valid = true;
        if (is_op(command, "return"))
            valid = set_answer(sandbox, command, method, number);
        else if (!ends)
            execute(sandbox, command);
        json_decref(command);
        if (ends)
            return valid;
    }
    return fail(sandbox, "the input ended during an event");
}

/* An app_outside_listener. */
static int on_request(void *user, uint32_t method, uint32_t number) {
    struct sandbox *sandbox = user;
    const struct schema_method *external = &sandbox->schema->outside[method];
    json_t *event = ctl_must(json_pack("{s:s, s:I, s:s++, s:I}", "event", "request", "method",
                                       (json_int_t)method, "name", external->service, "/",
                                       external->name, "number", (json_int_t)number));
    bool valid = sandbox->event_depth < EVENT_DEPTH_MAX
                     ? write_request(sandbox, event, method, number)
                     : fail(sandbox, "mock functions are nested more than %d deep, in %s",
                            EVENT_DEPTH_MAX, external->name);
    if (valid) {
        send_line(json_incref(event));
        sandbox->event_depth++;
        valid = await_return(sandbox, method, number);
        sandbox->event_depth--;
    }
    json_decref(event);
    sandbox->event_failed = !valid;
    return valid ? 0 : MRN_ERR_INVALID;
}

/* ---- the session ---- */

static bool op_log(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    char *text = NULL, *warning_text = NULL;
    size_t length_bytes, warning_bytes;
    (void)sandbox, (void)command;
    FILE *lines = ctl_must(open_memstream(&text, &length_bytes));
    FILE *warnings = ctl_must(open_memstream(&warning_text, &warning_bytes));
    bool failed = app_logs_take(lines, warnings);
    (void)fclose(lines);
    (void)fclose(warnings);
    set(reply, "text", text_value(ctl_must(text)));
    set(reply, "failed", json_boolean(failed));
    if (warning_bytes > 0)
        set(reply, "warnings", text_value(warning_text));
    free(text);
    free(warning_text);
    return true;
}

static bool start_runtime(struct sandbox *sandbox, const char *version) {
    const struct app_version *first = app_versions_named(version, sandbox->error);
    (void)app_logs_take(NULL, NULL);
    struct app_calls *calls =
        first ? app_calls_open(sandbox->project, first, sandbox->error) : NULL;
    if (!calls)
        return false;
    app_calls_close(sandbox->calls);
    sandbox->calls = calls;
    app_outside_listen(app_calls_outside(calls), on_request, sandbox);
    return true;
}

static bool op_reset(struct sandbox *sandbox, const json_t *command, json_t *reply) {
    const json_t *crash = json_object_get(command, "crash");
    const char *version;
    (void)reply;
    if (crash && !json_is_boolean(crash))
        return fail(sandbox, "`crash` must be true or false");
    if (sandbox->event_depth > 0)
        return fail(sandbox, "cannot reset during an event; send `return` or `hold` first");
    if (!read_text(sandbox, command, "version", &version) ||
        !start_runtime(sandbox, *version ? version : "."))
        return false;
    if (json_is_true(crash))
        app_calls_crash(sandbox->calls);
    return true;
}

static operation find_operation(const json_t *command) {
    static const struct {
        const char *name;
        operation run;
    } OPERATIONS[] = {
        {"call", op_call},       {"begin", op_begin},     {"await", op_await},
        {"waits", op_waits},     {"cancel", op_cancel},   {"skip", op_skip},
        {"time", op_time},       {"mock", op_mock},       {"intercept", op_intercept},
        {"respond", op_respond}, {"asked", op_asked},     {"request", op_request},
        {"log", op_log},         {"reset", op_reset},     {"as", op_as},
        {"deploy", op_deploy},   {"seed", op_seed},       {"paused", op_paused},
        {"repair", op_repair},   {"dry_run", op_dry_run},
    };
    for (size_t i = 0; i < sizeof OPERATIONS / sizeof *OPERATIONS; i++)
        if (is_op(command, OPERATIONS[i].name))
            return OPERATIONS[i].run;
    return NULL;
}

static void execute(struct sandbox *sandbox, const json_t *command) {
    operation run = find_operation(command);
    json_t *reply = ctl_must(json_object());
    if (sandbox->event_depth == 0)
        app_calls_limit_cpu(sandbox->calls, COMMAND_CPU_MAX_S);
    if (run && run(sandbox, command, reply))
        send_line(json_incref(reply));
    else if (run)
        send_error(sandbox->error);
    else if (is_op(command, "return") || is_op(command, "hold"))
        send_error("`return` and `hold` end an event, but none is open; use `respond`");
    else
        send_error("`op` must name a command of the sandbox protocol, such as \"call\"");
    sandbox->event_failed = false;
    json_decref(reply);
}

static bool load(struct sandbox *sandbox, const char *module) {
    sandbox->project = app_versions_start(".", module, sandbox->error);
    if (!sandbox->project)
        return false;
    sandbox->schema = sandbox->project->application->schema;
    return app_image_open(&sandbox->image) ? start_runtime(sandbox, ".")
                                           : fail(sandbox, "out of memory");
}

static void greet(const struct schema *schema) {
    bool durable = false;
    for (uint32_t i = 0; i < schema->method_count; i++)
        durable |= schema->methods[i].durable;
    send_line(ctl_must(json_pack("{s:i, s:s, s:b}", "protocol", PROTOCOL_VERSION, "application",
                                 schema->name, "durable", durable)));
}

int ctl_app_sandbox(const struct ctl_options *options) {
    struct sandbox sandbox = {0};
    bool loaded = load(&sandbox, options->words[2]);
    if (loaded)
        greet(sandbox.schema);
    else
        send_error(sandbox.error);
    for (json_t *command; loaded && (command = receive(&sandbox)); json_decref(command))
        execute(&sandbox, command);
    app_calls_close(sandbox.calls);
    app_image_close(&sandbox.image);
    return loaded ? 0 : 1;
}
