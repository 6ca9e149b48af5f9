#include "sink/session.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "sink/batch.h"
#include "sink/catalog.h"
#include "sink/cursor_row.h"
#include "sink/name_check.h"
#include "sink/status.h"
#include "sink/values.h"

#define SILENCE_MAX_MS 10000 /* a reader sends a heartbeat every second */
#define SNAPSHOT_SILENCE_MAX_MS 120000
#define SNAPSHOT_IDLE_TIMEOUT "SET LOCAL idle_in_transaction_session_timeout = '180s'"
#define STANDSTILL_MAX_MS 15000
#define CONFIRM_INTERVAL_MS 1000
#define CONFIRM_BACKOFF_MS 10000 /* an attempt that times out stops the feed meanwhile */
#define CONFIRM_IDLE_MS 60000    /* claims the archives after an upgrade, even if no row expires */
#define CONFIRM_ATTEMPTS_MAX 30  /* with --once */
#define BATCH_USES_MAX 1000
#define RECORD_DEPTH_MAX 4096 /* a reader nests up to 1,024 messages, and a list or map in each */

struct session {
    const struct sink_options *options;
    struct feed_request request;
    struct session_result *result;
    bool ended;

    struct database database;
    struct cursor_row row; /* its catalog includes the changes of the open transaction */
    struct batch *batch;   /* NULL before the first schema record */
    uint32_t batch_uses;
    bool in_transaction;

    struct feed_position received; /* of the last commit record */
    uint64_t current_us;           /* what that record means for the lag */
    bool wants_snapshot;           /* until it has been committed */
    bool in_snapshot;              /* the snapshot record has arrived */
    bool is_same_cluster;          /* that record names the stored cursor's cluster */
    bool in_epoch;                 /* records have followed the last commit record */
    bool has_unsaved_commit;
    enum name_verdict names; /* for the last schema record */
    uint64_t change_count, saved_ms, moved_ms;

    uint64_t archived_epoch;  /* of the last entry that has arrived */
    uint64_t confirmed_epoch; /* up to which the cluster has no entries; 0: unknown */
    uint64_t confirm_due_ms;
    bool confirm_fails;
};

struct record {
    const char *line;
    size_t line_bytes;
    struct token *op, *table, *values, *tx, *n, *epoch, *cursor, *time_us,
        *behind_us; /* NULL if absent */
};

static __attribute__((format(printf, 3, 4))) bool end(struct session *session, enum session_end why,
                                                      const char *format, ...) {
    if (!session->ended) {
        va_list arguments;
        va_start(arguments, format);
        vsnprintf(session->result->error, FEED_ERROR_BYTES, format, arguments);
        va_end(arguments);
        session->result->end = why;
        session->ended = true;
    }
    return false;
}

static bool is_healthy(struct session *session) {
    if (database_failed(&session->database))
        return end(session, SESSION_POSTGRES_FAILED, "%s", session->database.error);
    return !session->ended;
}

static bool begin(struct session *session) {
    if (session->in_transaction)
        return is_healthy(session);
    if (!cursor_row_begin(&session->database, session->options->schema, &session->row))
        return is_healthy(session) &&
               end(session, SESSION_CONFLICT, "another sink has written to this schema");
    if (session->wants_snapshot)
        database_run(&session->database, SNAPSHOT_IDLE_TIMEOUT);
    session->in_transaction = true;
    return is_healthy(session);
}

static void advance_status(const struct feed_position *position, uint64_t current_us) {
    sink_status.epoch = position->epoch;
    sink_status.current_us = current_us;
}

/* Autovacuum cannot freeze temporary tables, and the server refuses all writes once a table is 2^31
 * transactions old. Heartbeats count as uses, so an idle sink drops its tables too. */
static void renew_batch(struct session *session) {
    if (++session->batch_uses % BATCH_USES_MAX != 0)
        return;
    batch_destroy(session->batch);
    session->batch =
        batch_create(&session->database, session->options->schema, session->row.catalog);
}

/* Brings PostgreSQL up to the last commit record. */
static bool save(struct session *session) {
    const struct feed_position *position = &session->received;
    assert(!session->in_epoch);                              /* PostgreSQL sees only whole epochs */
    assert(session->in_snapshot == session->wants_snapshot); /* no change precedes the snapshot */
    /* Only a snapshot of another cluster can move the cursor back. */
    assert(session->in_snapshot || position->epoch >= session->row.position.epoch);
    /* Changes always advance the cursor, so a restart cannot apply them again. */
    assert(session->in_snapshot || session->change_count == 0 ||
           position->epoch > session->row.position.epoch);
    if (session->in_transaction || strcmp(position->cursor, session->row.position.cursor) != 0) {
        if (!begin(session))
            return false;
        const struct batch_snapshot snapshot = {
            .time_us = position->time_us,
            .stored_epoch = session->row.position.epoch,
            .is_other_cluster = strncmp(position->cursor, session->row.position.cursor,
                                        CURSOR_CLUSTER_DIGITS) != 0};
        batch_apply(session->batch, session->in_snapshot ? &snapshot : NULL);
        cursor_row_commit(&session->database, session->options->schema, position);
        if (!is_healthy(session))
            return false;
        sink_status.batches++;
        sink_status.changes += session->change_count;
        session->saved_ms = session->moved_ms = clock_now_ms();
    }
    if (session->in_snapshot) {
        sink_status.snapshots++;
        mrn_log_info("snapshot_loaded", "cursor=%s rows=%" PRIu64, position->cursor,
                     session->change_count);
    }
    advance_status(position, session->current_us);
    session->row.position = *position;
    session->in_transaction = session->has_unsaved_commit = false;
    session->in_snapshot = session->wants_snapshot = false;
    session->request.silence_max_ms = SILENCE_MAX_MS;
    session->change_count = 0;
    session->result->progressed = true;
    renew_batch(session);
    return is_healthy(session);
}

/* The cluster may lose a confirmation, so this repeats it until the entries are gone. Returns false while another
 * attempt could help. */
static bool confirm_archives(struct session *session) {
    const json_t *tables = json_object_get(session->row.catalog, "tables");
    const struct feed_position *saved = &session->row.position;
    char error[FEED_ERROR_BYTES];
    bool are_gone = true, fails = false, is_foreign = false;
    for (size_t i = 0; i < json_array_size(tables) && !fails; i++) {
        const json_t *table = json_array_get(tables, i);
        if (!member_flag(table, "storesArchive"))
            continue;
        const long status =
            feed_confirm(session->options, session->request.reader, saved->cursor,
                         (uint64_t)member_number(table, "id"), session->row.owner, error);
        fails = status != 200 && status != 202 && status != 409;
        is_foreign |= status == 409;
        if ((fails || status == 409) && !session->confirm_fails)
            mrn_log_warning("confirm_failed", "table=%s why=%s",
                            mrn_log_quote(member_text(table, "name")), mrn_log_quote(error));
        are_gone &= status == 200 || status == 409;
    }
    session->confirm_fails = fails || is_foreign;
    session->confirm_due_ms = clock_now_ms() + (fails ? CONFIRM_BACKOFF_MS : CONFIRM_INTERVAL_MS);
    if (are_gone)
        session->confirmed_epoch = saved->epoch;
    return are_gone;
}

/* An open transaction may have a catalog that the stored cursor does not go with. */
static bool is_confirmation_due(const struct session *session) {
    const bool has_entries =
        session->confirmed_epoch == 0 || session->confirmed_epoch < session->archived_epoch;
    return !session->wants_snapshot && !session->in_transaction && session->batch != NULL &&
           clock_now_ms() >= session->confirm_due_ms + (has_entries ? 0 : CONFIRM_IDLE_MS);
}

static bool on_pause(void *context, uint64_t *wait_ms) {
    struct session *session = context;
    if (is_confirmation_due(session))
        (void)confirm_archives(session);
    if (session->in_epoch || session->wants_snapshot)
        return true;
    if (session->has_unsaved_commit) {
        uint64_t now_ms = clock_now_ms(), due_ms = session->saved_ms + session->options->batch_ms;
        if (now_ms < due_ms) {
            *wait_ms = due_ms - now_ms;
            return true;
        }
        if (!save(session))
            return false;
    }
    /* A reader that is cut off from its cluster looks like an idle cluster. */
    if (session->options->reader_count > 1 &&
        clock_now_ms() - session->moved_ms > STANDSTILL_MAX_MS)
        return end(session, SESSION_STANDSTILL, "the cursor has not moved");
    return true;
}

/* ---- records ---- */

static bool malformed(struct session *session, const char *what) {
    return end(session, SESSION_FEED_FAILED,
               "the feed has an invalid or unexpected %s record after epoch %" PRIu64
               "; check that --from names readers, and upgrade maroon-sink if they are newer",
               what, session->received.epoch);
}

static uint64_t number_of(const struct token *value) {
    return token_string(value) != NULL ? strtoull(value->text, NULL, 10) : 0;
}

static bool on_change(struct session *session, const struct record *record, enum change_kind kind) {
    const uint64_t epoch = number_of(record->epoch);
    if (session->batch == NULL ||
        !batch_add(session->batch, kind, record->table, record->values, epoch))
        return malformed(session, record->op->text);
    if (kind == CHANGE_ARCHIVE)
        session->archived_epoch = epoch;
    session->in_epoch = true;
    session->change_count++;
    if (batch_memory_bytes(session->batch) < session->options->buffer_bytes)
        return true;
    if (begin(session))
        batch_stage(session->batch);
    return is_healthy(session);
}

static bool on_commit(struct session *session, const struct record *record) {
    struct feed_position position = {.time_us = number_of(record->time_us)};
    const char *cursor = token_string(record->cursor);
    if (cursor == NULL || strlen(cursor) >= CURSOR_BYTES || !cursor_parse(cursor, &position))
        return malformed(session, "commit");
    bool is_heartbeat = record->behind_us != NULL;
    if (session->batch == NULL || (is_heartbeat && position.time_us == 0))
        return true; /* the reader has not reached the cursor yet */
    bool is_same_cluster = strncmp(cursor, session->received.cursor, CURSOR_CLUSTER_DIGITS) == 0;
    if (session->in_snapshot && is_same_cluster && position.epoch < session->received.epoch)
        return end(session, SESSION_FEED_FAILED,
                   "the reader is at epoch %" PRIu64 ", before the stored epoch %" PRIu64
                   "; wait until it has caught up",
                   position.epoch, session->received.epoch);
    bool is_in_order = position.epoch > session->received.epoch ||
                       (position.epoch == session->received.epoch && !session->in_epoch);
    if (!session->in_snapshot && (!is_same_cluster || !is_in_order))
        return malformed(session, "commit");
    session->received = position;
    session->current_us = position.time_us;
    if (is_heartbeat) /* an idle cluster's logical time does not advance */
        session->current_us = clock_read_us(CLOCK_REALTIME) - number_of(record->behind_us);
    session->in_epoch = false;
    session->has_unsaved_commit = true;
    bool is_due = clock_now_ms() >= session->saved_ms + session->options->batch_ms;
    if (!session->in_snapshot && !is_due)
        return true;
    if (!save(session))
        return false;
    if (is_confirmation_due(session)) /* a busy feed may never pause between transactions */
        (void)confirm_archives(session);
    return true;
}

static bool wrong_names(struct session *session) {
    return end(session, SESSION_WRONG_NAMES, "an item of --tables or --keep-expired has no effect");
}

static bool on_schema(struct session *session, const struct record *record, const json_t *json) {
    const struct sink_options *options = session->options;
    if (!json_is_array(json_object_get(json, "tables")) ||
        session->wants_snapshot != session->in_snapshot ||
        (session->in_snapshot && session->batch != NULL))
        return malformed(session, "schema");
    /* A stream that resumes starts with the tables at its cursor, so a name may still come to match. */
    session->names = name_check(options, json_object_get(json, "tables"));
    if ((session->names == NAMES_MISSPELT && session->batch == NULL) ||
        (session->names != NAMES_MATCH && session->in_snapshot && options->once))
        return wrong_names(session);
    if (session->batch != NULL) { /* earlier changes have the old columns */
        if (!begin(session))
            return false;
        batch_apply(session->batch, NULL);
        batch_destroy(session->batch);
    }
    struct catalog_change change = {.schema = options->schema,
                                    .keep_expired = options->keep_expired,
                                    .before = session->row.catalog,
                                    .record = json,
                                    .is_snapshot = session->in_snapshot,
                                    .is_same_cluster = session->is_same_cluster};
    struct buffer ddl = {0};
    if (!session->in_transaction)
        database_begin(&session->database);
    json_t *catalog = catalog_plan(&session->database, &change, &ddl);
    if (!session->in_transaction)
        database_run(&session->database, "COMMIT");
    const char *skipped = catalog_find_skipped_archive(session->row.catalog, catalog);
    if (skipped != NULL && !session->in_snapshot)
        end(session, SESSION_OTHER_TABLES,
            "--keep-expired now lists %s, but this sink has skipped its expired rows so far",
            skipped);
    bool differs =
        session->in_snapshot || ddl.length_bytes > 0 || !json_equal(catalog, session->row.catalog);
    if (differs && !session->ended && begin(session)) {
        database_run_ddl(&session->database, buffer_text(&ddl));
        cursor_row_set_catalog(&session->database, options->schema, options->tables, catalog);
        if (ddl.length_bytes > 0 && is_healthy(session))
            mrn_log_info("schema_changed", "epoch=%s tables=%zu",
                         mrn_log_quote(member_text(json, "epoch")),
                         json_array_size(json_object_get(catalog, "tables")));
    }
    buffer_free(&ddl);
    json_decref(session->row.catalog);
    session->row.catalog = catalog;
    session->batch = batch_create(&session->database, options->schema, catalog);
    session->in_epoch |= record->n != NULL;
    return is_healthy(session);
}

static bool on_other(struct session *session, const struct record *record) {
    json_t *json = json_loadb(record->line, record->line_bytes, 0, NULL);
    if (value_is(record->op, "schema")) {
        on_schema(session, record, json);
    } else if (value_is(record->op, "snapshot") && session->wants_snapshot &&
               !session->in_snapshot) {
        session->in_snapshot = true;
        session->is_same_cluster =
            strncmp(member_text(json, "cluster"), session->row.position.cursor,
                    CURSOR_CLUSTER_DIGITS) == 0;
        mrn_log_info("snapshot_started", "reader=%s epoch=%s", session->request.reader,
                     mrn_log_quote(member_text(json, "epoch")));
    } else if (value_is(record->op, "error")) {
        end(session,
            member_number(json, "status") == 410 ? SESSION_CURSOR_GONE : SESSION_FEED_FAILED,
            "%.500s", member_text(json, "message"));
    } else { /* to skip it might lose a change */
        end(session, SESSION_FEED_FAILED,
            "the feed has a record of the unexpected kind \"%.40s\"; upgrade maroon-sink",
            member_text(json, "op"));
    }
    json_decref(json);
    return !session->ended;
}

static bool on_record(struct session *session, struct token *object, const char *line,
                      size_t line_bytes) {
    struct record record = {.line = line, .line_bytes = line_bytes};
    const struct {
        const char *name;
        struct token **value;
    } wanted[] = {{"op", &record.op},
                  {"table", &record.table},
                  {"n", &record.n},
                  {"tx", &record.tx},
                  {"row", &record.values},
                  {"key", &record.values},
                  {"epoch", &record.epoch},
                  {"cursor", &record.cursor},
                  {"timeUs", &record.time_us},
                  {"behindUs", &record.behind_us}};
    for (struct token *key = object + 1; key < token_after(object); key = token_after(key + 1)) {
        for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
            if (key->text[0] == wanted[i].name[0] && value_is(key, wanted[i].name)) {
                *wanted[i].value = key + 1;
                break;
            }
        }
    }
    if (value_is(record.op, "put"))
        return on_change(session, &record, CHANGE_PUT);
    if (value_is(record.op, "delete"))
        return on_change(session, &record, record.tx != NULL ? CHANGE_DELETE : CHANGE_EXPIRE);
    if (value_is(record.op, "archive"))
        return on_change(session, &record, CHANGE_ARCHIVE);
    if (value_is(record.op, "confirmed"))
        return (session->batch != NULL &&
                batch_set_confirmed(session->batch, record.table, number_of(record.epoch))) ||
               malformed(session, "confirmed");
    if (value_is(record.op, "commit"))
        return on_commit(session, &record);
    return on_other(session, &record);
}

/* Jansson cannot read rows: it rounds their numbers, and refuses a map key that contains U+0000. */
static bool on_line(void *context, const char *line, size_t line_bytes) {
    struct json_tokens document;
    bool valid = json_tokens_parse(&document, line, line_bytes, RECORD_DEPTH_MAX) &&
                 document.tokens->kind == TOKEN_OBJECT;
    bool continues =
        valid ? on_record(context, document.tokens, line, line_bytes) : malformed(context, "JSON");
    json_tokens_free(&document);
    return continues;
}

/* ---- the session ---- */

static void follow(struct session *session, const char *reader) {
    struct feed_position start = session->row.position;
    session->request = (struct feed_request){
        .options = session->options,
        .reader = reader,
        .after = session->wants_snapshot ? "snapshot" : start.cursor,
        .silence_max_ms = session->wants_snapshot ? SNAPSHOT_SILENCE_MAX_MS : SILENCE_MAX_MS,
        .on_line = on_line,
        .on_pause = on_pause,
        .context = session};
    session->received = start;
    session->moved_ms = clock_now_ms();
    char error[FEED_ERROR_BYTES];
    long status = feed_read(&session->request, error);
    if (is_healthy(session) && session->has_unsaved_commit && !session->in_epoch)
        save(session);
    if (error[0] != '\0')
        end(session, status == 410 ? SESSION_CURSOR_GONE : SESSION_FEED_FAILED, "%s", error);
    else if (!session->options->once || !session->result->progressed || session->in_epoch)
        end(session, SESSION_FEED_FAILED, "the reader ended the feed");
    else if (session->names != NAMES_MATCH)
        wrong_names(session);
    else
        end(session, SESSION_CAUGHT_UP, "caught up");

    if (session->result->end != SESSION_CAUGHT_UP)
        return;
    for (int attempt = 1; !confirm_archives(session) && attempt < CONFIRM_ATTEMPTS_MAX; attempt++)
        usleep(CONFIRM_INTERVAL_MS * 1000 / 4);
}

void session_run(const struct sink_options *options, const char *reader, bool resync,
                 struct session_result *ret_result) {
    *ret_result = (struct session_result){0};
    struct session session = {.options = options, .result = ret_result};
    database_open(&session.database, options->to);
    cursor_row_load(&session.database, options->schema, options->tables, &session.row);
    const struct feed_position *stored = &session.row.position;
    session.wants_snapshot = resync || stored->cursor[0] == '\0';
    if (stored->epoch > sink_status.epoch) /* from before this process, or by another sink */
        advance_status(stored, stored->time_us);
    if (is_healthy(&session) && !session.wants_snapshot && !session.row.same_tables)
        end(&session, SESSION_OTHER_TABLES,
            "the schema was loaded with --tables '%s', which differs from --tables '%.200s'",
            session.row.tables, options->tables);
    /* Lock early, or a second sink would always overtake the snapshot. */
    if (is_healthy(&session) && (!session.wants_snapshot || begin(&session)))
        follow(&session, reader);
    database_close(&session.database);
    batch_destroy(session.batch);
    json_decref(session.row.catalog);
}
