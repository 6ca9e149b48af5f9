#include "controlplane/admin/admin_audit.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/secrets.h"
#include "common/text.h"
#include "controlplane/admin/admin_app_config.h"
#include "controlplane/admin/audit_file.h"

/* The sustained rate is low, so that a flood needs days to push older records out of the files. */
#define LIMIT_BURST 100
#define LIMIT_INTERVAL_MS 10000
#define SUMMARY_MS 10000
#define REPEATS_MS 300000
#define REPEATS_MAX 256
#define STALLED_MS 1000 /* changes no longer wait for the disk */
#define STALLED_ALARM_MS 5000
#define TEXT_BYTES 1024
#define REFUSED_TEXT_BYTES 65
#define REFUSED_ARGUMENTS_MAX 4

/* Each has its own limit, so that anonymous requests cannot hide those of a known caller. */
enum limit { LIMIT_ANONYMOUS, LIMIT_FORBIDDEN, LIMIT_NODE, LIMIT_COUNT };

struct admin_audit {
    struct loop *loop;
    struct audit_file *file;
    loop_timer_handler progress;
    void *context;
    struct loop_timer summary_timer, repeats_timer;
    json_t *repeats; /* by access_key: null, or the latest repeat with its count */
    struct {
        uint64_t paid_ms; /* when the records so far fit the rate again */
        uint64_t skipped;
    } limits[LIMIT_COUNT];
    uint64_t changes, lost_reported;
    int error_logged;
};

/* ---- records ---- */

static void set(json_t *object, const char *name, json_t *value) {
    (void)json_object_set_new(object, name, value);
}

/* Text from a client, without control characters and cut to fewer than `max_bytes`. */
static const char *clean_bytes(const char *text, size_t bytes, size_t max_bytes,
                               char ret_text[TEXT_BYTES]) {
    size_t length = bytes < max_bytes ? bytes : max_bytes - 1;
    memcpy(ret_text, text, length);
    size_t whole = text_clean(ret_text, length);
    memset(ret_text + whole, '?', length - whole); /* an incomplete character must not vanish */
    ret_text[length] = '\0';
    return ret_text;
}

static const char *clean(const char *text, size_t max_bytes, char ret_text[TEXT_BYTES]) {
    return clean_bytes(text, strlen(text), max_bytes, ret_text);
}

static json_t *new_record(const char *event) {
    struct timespec now = clock_read(CLOCK_REALTIME);
    struct tm parts;
    char seconds[32];
    strftime(seconds, sizeof seconds, "%Y-%m-%dT%H:%M:%S", gmtime_r(&now.tv_sec, &parts));
    return json_pack("{so ss}", "time", json_sprintf("%s.%06ldZ", seconds, now.tv_nsec / 1000),
                     "event", event);
}

/* `response` and `request` are messages of an application. */
static bool is_secret(const char *name) {
    return !strcasecmp(name, "response") || !strcasecmp(name, "request") || secrets_is_name(name);
}

struct arguments {
    json_t *object;
    size_t count_max, text_bytes;
};

/* Records what handlers see: the first of two arguments with one name, a name in its full length
 * even if it contains a NUL, and a value up to its first NUL. */
static enum MHD_Result add_argument(void *context, enum MHD_ValueKind kind, const char *name,
                                    size_t name_bytes, const char *value, size_t value_bytes) {
    (void)kind, (void)value_bytes;
    const struct arguments *arguments = context;
    char key[TEXT_BYTES], text[TEXT_BYTES], masked[TEXT_BYTES];
    value = is_secret(name) ? "(omitted)" : value ? value : "";
    if (!strcasecmp(name, "values")) {
        admin_app_config_mask(value, masked, sizeof masked);
        value = masked;
    }
    if (!json_object_get(arguments->object,
                         clean_bytes(name, name_bytes, arguments->text_bytes, key)))
        set(arguments->object, key, json_string(clean(value, arguments->text_bytes, text)));
    return json_object_size(arguments->object) < arguments->count_max ? MHD_YES : MHD_NO;
}

static json_t *describe(const char *event, const struct admin_request *request, const char *method,
                        const char *path, bool refused) {
    static const char *const proofs[] = {[ADMIN_PROOF_NONE] = "none",
                                         [ADMIN_PROOF_CERTIFICATE] = "certificate",
                                         [ADMIN_PROOF_TOKEN] = "token",
                                         [ADMIN_PROOF_REFUSED] = "invalid-certificate"};
    const struct admin_connection *connection = admin_callers_connection(request->connection);
    struct arguments arguments = {json_object(), refused ? REFUSED_ARGUMENTS_MAX : SIZE_MAX,
                                  refused ? REFUSED_TEXT_BYTES : TEXT_BYTES};
    char text[TEXT_BYTES];
    json_t *record = new_record(event);
    set(record, "name", admin_text(request->caller.name));
    set(record, "serial", admin_text(request->caller.serial));
    set(record, "auth", json_string(proofs[request->proof]));
    set(record, "address", admin_text(connection->address));
    set(record, "tls", json_boolean(connection->tls.session));
    set(record, "method", json_string(clean(method, arguments.text_bytes, text)));
    set(record, "route", json_string(clean(path, arguments.text_bytes, text)));
    MHD_get_connection_values_n(request->connection, MHD_GET_ARGUMENT_KIND, add_argument,
                                &arguments);
    set(record, "arguments", arguments.object);
    json_t *body = refused ? NULL : admin_request_json(request);
    if (body)
        set(record, "body", body);
    if (request->change_number)
        admin_number(record, "change", request->change_number);
    return record;
}

/* Takes `record`. Returns as audit_file_append does. */
static uint64_t emit(struct admin_audit *audit, json_t *record, uint64_t records, bool sync) {
    char *line = json_dumps(record, JSON_COMPACT);
    json_decref(record);
    if (!line)
        return 0;
    mrn_log_always(MRN_LOG_INFO, "audit", "%s", line);
    uint64_t position = audit_file_append(audit->file, line, records, sync);
    free(line);
    return position;
}

/* ---- what is missing from the log ---- */

static void emit_skipped(struct admin_audit *audit, const char *kind, uint64_t count,
                         uint64_t records) {
    if (!count)
        return;
    json_t *record = new_record("skipped");
    set(record, "kind", json_string(kind));
    admin_number(record, "count", count);
    (void)emit(audit, record, records, false);
}

/* If the report of lost records is lost too, they count as lost again. So the file is retried until
 * it works, which also clears the alarm. */
static void summarize(void *context) {
    static const char *const kinds[LIMIT_COUNT] = {"anonymous", "forbidden", "node"};
    struct admin_audit *audit = context;
    for (int i = 0; i < LIMIT_COUNT; i++) {
        emit_skipped(audit, kinds[i], audit->limits[i].skipped, 1);
        audit->limits[i].skipped = 0;
    }
    uint64_t lost = audit_file_status(audit->file).lost - audit->lost_reported;
    audit->lost_reported += lost;
    emit_skipped(audit, "lost", lost, lost);
}

static void summarize_later(struct admin_audit *audit) {
    if (!audit->summary_timer.set)
        loop_timer_set(audit->loop, &audit->summary_timer, SUMMARY_MS, summarize, audit);
}

static bool within_limit(struct admin_audit *audit, enum limit limit) {
    uint64_t now_ms = clock_now_ms(), *paid_ms = &audit->limits[limit].paid_ms;
    if (*paid_ms < now_ms)
        *paid_ms = now_ms;
    if ((*paid_ms - now_ms) / LIMIT_INTERVAL_MS < LIMIT_BURST - 1) {
        *paid_ms += LIMIT_INTERVAL_MS;
        return true;
    }
    audit->limits[limit].skipped++;
    summarize_later(audit);
    return false;
}

static void emit_repeats(void *context);

static void on_progress(void *context) {
    struct admin_audit *audit = context;
    struct audit_file_status status = audit_file_status(audit->file);
    if (status.error && status.error != audit->error_logged)
        mrn_log_warning("audit_not_written",
                        "why=%s do=\"make audit.log in data-dir writable, or free some space\"",
                        mrn_log_quote(strerror(status.error)));
    audit->error_logged = status.error;
    if (status.lost > audit->lost_reported) {
        emit_repeats(audit); /* the record that they repeat may be among the lost */
        summarize_later(audit);
    }
    audit->progress(audit->context);
}

/* ---- repeated data accesses ---- */

/* Who read what, as malloc'ed text. NULL if the access always gets its own record. The client's port
 * and the positions of the application log and of a reader are left out, because they change from poll to
 * poll. */
static char *access_key(const json_t *record, const char *path, const char *host) {
    json_t *copy = strcmp(path, "/v1/snapshot") != 0 ? json_deep_copy(record) : NULL;
    if (!copy)
        return NULL;
    (void)json_object_del(copy, "time");
    set(copy, "address", admin_text(host));
    if (strcmp(path, "/v1/logs") == 0 || strcmp(path, "/v1/reader") == 0)
        (void)json_object_del(json_object_get(copy, "arguments"), "after");
    if (strcmp(path, "/v1/reader") == 0)
        (void)json_object_del(json_object_get(copy, "arguments"), "lag_ms");
    /* A replay reads thousands of objects, and a sink confirms a new epoch every second. */
    if (strcmp(path, "/v1/archive") == 0 || strcmp(path, "/v1/expired/confirm") == 0 ||
        strcmp(path, "/v1/changes/confirm") == 0)
        (void)json_object_del(copy, "arguments");
    char *key = json_dumps(copy, JSON_COMPACT);
    json_decref(copy);
    return key;
}

static void emit_repeats(void *context) {
    struct admin_audit *audit = context;
    const char *key;
    json_t *latest;
    json_object_foreach(audit->repeats, key, latest) {
        if (json_is_null(latest))
            continue;
        uint64_t count = (uint64_t)json_integer_value(json_object_get(latest, "count"));
        json_t *record = new_record("repeated");
        (void)json_object_update_missing(record, latest);
        (void)json_object_set(record, "last", json_object_get(latest, "time"));
        admin_number(record, "count", count);
        (void)emit(audit, record, count, false);
    }
    (void)json_object_clear(audit->repeats);
}

/* Takes `record`. The first access of a kind is written at once, so a crash loses only a count. */
static void record_access(struct admin_audit *audit, const struct admin_request *request,
                          const char *path, json_t *record) {
    char *key = access_key(record, path, admin_callers_connection(request->connection)->host);
    const json_t *previous = key ? json_object_get(audit->repeats, key) : NULL;
    if (previous) {
        set(record, "count",
            json_integer(json_integer_value(json_object_get(previous, "count")) + 1));
        set(audit->repeats, key, record);
    } else if (request->caller.roles & IDENTITY_ROLE_NODE && !within_limit(audit, LIMIT_NODE)) {
        json_decref(record);
    } else if (emit(audit, record, 1, false) && key &&
               json_object_size(audit->repeats) < REPEATS_MAX) {
        set(audit->repeats, key, json_null());
        if (!audit->repeats_timer.set)
            loop_timer_set(audit->loop, &audit->repeats_timer, REPEATS_MS, emit_repeats, audit);
    }
    free(key);
}

/* ---- the interface ---- */

struct admin_audit *admin_audit_open(struct loop *loop, const char *directory,
                                     loop_timer_handler progress, void *context) {
    struct admin_audit *audit = calloc(1, sizeof *audit);
    if (!audit)
        return NULL;
    *audit = (struct admin_audit){.loop = loop, .progress = progress, .context = context};
    audit->repeats = json_object();
    audit->file = audit->repeats ? audit_file_open(loop, directory, on_progress, audit) : NULL;
    if (audit->file)
        return audit;
    json_decref(audit->repeats);
    free(audit);
    return NULL;
}

void admin_audit_close(struct admin_audit *audit) {
    if (!audit)
        return;
    emit_repeats(audit);
    summarize(audit);
    loop_timer_clear(audit->loop, &audit->repeats_timer);
    loop_timer_clear(audit->loop, &audit->summary_timer);
    json_decref(audit->repeats);
    audit_file_close(audit->file);
    free(audit);
}

uint64_t admin_audit_start(struct admin_audit *audit, struct admin_request *request,
                           const char *method, const char *path) {
    if (!audit)
        return 0;
    request->change_number = ++audit->changes;
    uint64_t position = emit(audit, describe("start", request, method, path, false), 1, true);
    return audit_file_status(audit->file).busy_ms < STALLED_MS ? position : 0;
}

bool admin_audit_is_written(struct admin_audit *audit, uint64_t position) {
    return !audit || audit_file_status(audit->file).done >= position;
}

void admin_audit_result(struct admin_audit *audit, struct admin_request *request,
                        const char *method, const char *path, unsigned status) {
    bool change = request->change_number != 0;
    if (!audit)
        return;
    json_t *record = describe(change ? "result" : "access", request, method, path, false);
    set(record, "status", json_integer(status));
    if (change)
        (void)emit(audit, record, 1, false);
    else
        record_access(audit, request, path, record);
}

void admin_audit_refusal(struct admin_audit *audit, struct admin_request *request,
                         const char *method, const char *path, unsigned status,
                         const char *reason) {
    if (!audit || !within_limit(audit, request->proof == ADMIN_PROOF_CERTIFICATE ? LIMIT_FORBIDDEN
                                                                                 : LIMIT_ANONYMOUS))
        return;
    json_t *record = describe("refusal", request, method, path, true);
    set(record, "status", json_integer(status));
    set(record, "reason", admin_text(reason));
    (void)emit(audit, record, 1, false);
}

void admin_audit_alarms(struct admin_audit *audit, struct alarms *alarms) {
    if (!audit)
        return;
    struct audit_file_status status = audit_file_status(audit->file);
    if (!status.error && status.busy_ms < STALLED_ALARM_MS && status.lost == audit->lost_reported)
        return;
    ALARM_RAISE(alarms, audit_log_unwritable,
                status.error ? strerror(status.error) : "writes failed or were too slow");
}
