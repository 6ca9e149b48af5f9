/* Fetches the table's schema, validates the whole input, checks that it fits, and then sends it. */
#include "ctl/import/import_command.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ctl/ctl_commands.h"
#include "ctl/ctl_progress.h"
#include "ctl/import/import_batches.h"
#include "ctl/import/import_ids.h"
#include "ctl/import/import_reader.h"
#include "runtime/tables/row_blobs.h"
#include "schema/descriptors.h"
#include "transcode/plan.h"

#define PROGRESS_ROWS 4096
#define COPY_BYTES 65536
#define TRANSACTION_MIN_BYTES 1024

struct job {
    const struct ctl_options *options;
    struct import_gateway *gateway;
    struct wire_import_table about;
    struct schema *schema;
    struct plan_owner plans;
    struct descriptors *descriptors;
    struct import_table table;
    char name[2 * SCHEMA_NAME_BYTES]; /* "shop.Item" */
    const char *text;                 /* the mapped input */
    size_t text_bytes;
    struct import_spool spool;
    uint64_t blob_bytes;
    struct buffer value;
    struct wire_import_reserve ids;
};

/* ---- the input ---- */

static bool map_file(struct job *job, int fd) {
    struct stat facts;
    if (fstat(fd, &facts))
        return false;
    const size_t bytes = (size_t)facts.st_size;
    const char *text = bytes ? mmap(NULL, bytes, PROT_READ, MAP_PRIVATE, fd, 0) : "";
    if (text == MAP_FAILED)
        return false;
    job->text = text;
    job->text_bytes = bytes;
    return true;
}

static bool copy_and_map(struct job *job, int fd) {
    char buffer[COPY_BYTES];
    FILE *copy = import_temporary_file();
    uint64_t copied_bytes = 0;
    ssize_t got = -1;
    while (copy && (got = read(fd, buffer, sizeof buffer)) > 0 &&
           fwrite(buffer, 1, (size_t)got, copy) == (size_t)got) {
        copied_bytes += (uint64_t)got;
        ctl_progress("Reading", copied_bytes, 0, "bytes");
    }
    const bool done = got == 0 && fflush(copy) == 0 && map_file(job, fileno(copy));
    const int error = errno;
    if (copy)
        (void)fclose(copy);
    errno = error;
    return done;
}

static bool open_input(struct job *job, const char *path) {
    struct stat facts;
    const int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : STDIN_FILENO;
    const bool is_file =
        fd >= 0 && !fstat(fd, &facts) && S_ISREG(facts.st_mode) && lseek(fd, 0, SEEK_CUR) == 0;
    const bool done = fd >= 0 && (is_file ? map_file(job, fd) : copy_and_map(job, fd));
    if (!done)
        fprintf(stderr, "maroonctl: cannot read %s: %s\n", job->spool.source, strerror(errno));
    if (path && fd >= 0)
        (void)close(fd);
    return done;
}

/* ---- the table ---- */

static bool fetch_schema(struct job *job, const char *name, struct buffer *set) {
    struct wire_import_describe request = {0};
    struct import_answer answer;
    snprintf(request.name, sizeof request.name, "%s", name);
    do {
        const struct wire_hash before = job->about.code;
        request.schema_offset_bytes = (uint32_t)set->length_bytes;
        import_gateway_send(job->gateway, 0, WIRE_IMPORT_DESCRIBE, &request, sizeof request);
        (void)import_gateway_receive(job->gateway, &answer);
        if (!answer.ok || answer.length_bytes <= sizeof job->about) {
            fprintf(stderr, "maroonctl: %s\n",
                    answer.ok ? "the gateway's response is malformed" : answer.message);
            return false;
        }
        memcpy(&job->about, answer.bytes, sizeof job->about);
        if (set->length_bytes > 0 && memcmp(&before, &job->about.code, sizeof before) != 0)
            set->length_bytes = 0; /* another version became active */
        else
            buffer_add(set, answer.bytes + sizeof job->about,
                       answer.length_bytes - sizeof job->about);
    } while (set->length_bytes < job->about.schema_bytes &&
             set->length_bytes < WIRE_CODE_MAX_BYTES);
    return true;
}

static bool open_table(struct job *job, const struct buffer *set) {
    struct schema_error error;
    job->schema = schema_open_abi(set->bytes, set->length_bytes, job->about.abi, &error);
    job->descriptors = descriptors_open(set->bytes, set->length_bytes, &job->plans);
    job->plans.declared = job->descriptors;
    job->plans.raw_known = true;
    if (job->schema && job->descriptors && job->about.table < job->schema->table_count &&
        job->about.max_transaction_bytes >= TRANSACTION_MIN_BYTES) {
        job->table.schema = &job->schema->tables[job->about.table];
        job->table.row_max_bytes = import_row_max_bytes(&job->about);
        snprintf(job->name, sizeof job->name, "%s.%s", job->schema->name,
                 schema_table_name(job->schema, job->table.schema));
        job->table.type = descriptors_message(job->descriptors, job->table.schema->message->name);
    }
    if (!job->table.type)
        fputs("maroonctl: the application's schema cannot be read; upgrade maroonctl\n", stderr);
    return job->table.type != NULL;
}

static bool describe(struct job *job, const char *name) {
    struct buffer set = {0};
    const bool done = fetch_schema(job, name, &set) && open_table(job, &set);
    free(set.bytes);
    return done;
}

/* ---- validation ---- */

static uint64_t span_cost_bytes(struct job *job, const struct schema_message *message,
                                const struct schema_field *field, const uint8_t *at) {
    char error[SCHEMA_ERROR_BYTES];
    struct schema_span span;
    memcpy(&span, at, sizeof span);
    size_t length_bytes = span.count;
    if (field->element && span.count > 0) {
        struct schema_heap heap;
        schema_heap_open(&heap, UINT64_MAX);
        length_bytes = schema_encode_value(message, field, span, &heap.memory,
                                           buffer_reserve(&job->value, job->table.row_max_bytes),
                                           job->table.row_max_bytes, error);
        schema_heap_close(&heap);
    }
    return length_bytes > SCHEMA_SLOT_INLINE_BYTES && length_bytes != SIZE_MAX
               ? runtime_row_blob_cost_bytes(length_bytes)
               : 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
static void count_blobs(struct job *job, const struct schema_message *message, const uint8_t *at) {
    for (uint32_t i = 0; message->spans && i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        for (uint32_t n = 0; n == 0 || n < field->max_count; n++) {
            const uint8_t *value = at + field->offset + (size_t)n * field->value_bytes;
            if (field->kind == SCHEMA_SPAN)
                job->blob_bytes += span_cost_bytes(job, message, field, value);
            else if (field->message)
                count_blobs(job, field->message, value);
        }
    }
}

static void on_row(void *user, const struct import_row *row) {
    struct job *job = user;
    import_spool_add(&job->spool, row);
    count_blobs(job, job->table.schema->message, row->fields);
    import_ids_add(&job->ids, job->table.schema, row->fields);
    if (job->spool.rows % PROGRESS_ROWS == 0)
        ctl_progress("Validating", row->read_bytes, row->total_bytes, "bytes");
}

static void on_message(void *user, bool is_error, const char *text) {
    const struct job *job = user;
    fprintf(stderr, "maroonctl: %s: %s%s\n", job->spool.source, is_error ? "" : "note: ", text);
}

static void on_advice(void *user, const char *text) {
    const struct job *job = user;
    fprintf(stderr, "maroonctl: %s: %s\n", job->spool.source, text);
}

static bool validate(struct job *job, const struct import_rules *rules) {
    const struct import_sink sink = {on_row, on_message, job, on_advice};
    job->spool.file = import_temporary_file();
    if (!job->spool.file)
        return false;
    const uint64_t errors = import_file_read(&job->table, rules, job->text, job->text_bytes, &sink);
    if (errors > 0)
        fprintf(stderr, "maroonctl: %" PRIu64 " error%s; nothing was imported\n", errors,
                errors == 1 ? "" : "s");
    return errors == 0;
}

/* ---- room ---- */

static uint64_t needed_bytes(const struct job *job, uint64_t new_rows) {
    const double share = new_rows ? (double)new_rows / (double)job->spool.rows : 0;
    return new_rows * job->about.row_bytes + (uint64_t)(share * (double)job->blob_bytes);
}

static bool fits(const struct job *job, uint64_t new_rows) {
    return new_rows == 0 || (needed_bytes(job, new_rows) <= job->about.free_bytes &&
                             job->about.rows + new_rows <= job->about.max_rows);
}

static bool check_room(const struct job *job, uint64_t new_rows) {
    const struct wire_import_table *about = &job->about;
    if (fits(job, new_rows))
        return true;
    if (about->rows + new_rows > about->max_rows)
        fprintf(stderr,
                "maroonctl: %s has %" PRIu64 " rows, and %" PRIu64
                " more would exceed its limit of %" PRIu64 "; raise max_rows in the schema\n",
                job->name, about->rows, new_rows, about->max_rows);
    else
        fprintf(stderr,
                "maroonctl: %" PRIu64 " new rows need %" PRIu64 " bytes, and the state has %" PRIu64
                " free; raise state-bytes above %" PRIu64 " with `maroonctl set state-bytes`\n",
                new_rows, needed_bytes(job, new_rows), about->free_bytes,
                about->state_bytes - about->free_bytes + needed_bytes(job, new_rows));
    return false;
}

/* ---- the command ---- */

static void print_totals(FILE *out, const struct import_totals *totals, const char *tense) {
    fprintf(out, "%" PRIu64 " %sinserted, %" PRIu64 " %sreplaced, %" PRIu64 " unchanged\n",
            totals->inserted, tense, totals->replaced, tense, totals->unchanged);
}

/* Rows that the table has already need no room and no ids, so a dry run counts the new ones if that
 * matters. It also finds the expired rows that a table with an archive refuses. Gateways have range 0 only if it is pinned. */
static bool check_first(struct job *job, uint32_t mode, struct import_totals *ret_totals) {
    *ret_totals = (struct import_totals){.inserted = job->spool.rows};
    const bool compares = job->table.schema->archives ||
                          (job->about.rows > 0 && (job->options->check || job->ids.ranges > 1 ||
                                                   !fits(job, job->spool.rows)));
    if ((!compares || import_batches_send(job->gateway, &job->about, mode | WIRE_IMPORT_DRY_RUN,
                                          &job->spool, ret_totals)) &&
        check_room(job, ret_totals->inserted))
        return true;
    fputs("maroonctl: nothing was imported\n", stderr);
    return false;
}

static bool has_unique_index(const struct schema_table *table) {
    for (uint32_t i = 0; i < table->index_count; i++)
        if (table->indexes[i].unique)
            return true;
    return false;
}

static bool load(struct job *job) {
    const uint32_t mode = job->options->replace ? WIRE_IMPORT_REPLACE : WIRE_IMPORT_INSERT;
    struct import_totals totals;
    if (!check_first(job, mode, &totals))
        return false;
    if (!job->options->check && totals.inserted > 0 && !import_ids_reserve(job->gateway, &job->ids))
        return false;
    if (!job->options->check &&
        !import_batches_send(job->gateway, &job->about, mode, &job->spool, &totals)) {
        fputs("maroonctl: the import stopped; fix the cause before you run it again; so far: ",
              stderr);
        print_totals(stderr, &totals, "");
        return false;
    }
    printf("%s: %" PRIu64 " row%s: ", job->name, job->spool.rows, job->spool.rows == 1 ? "" : "s");
    print_totals(stdout, &totals, job->options->check ? "would be " : "");
    if (job->options->check && job->options->replace && job->about.rows > 0 &&
        has_unique_index(job->table.schema))
        fputs("maroonctl: note: with --replace, --check does not compare unique values with those "
              "of the table's other rows\n",
              stderr);
    if (import_gateway_repeated(job->gateway) && totals.unchanged > 0)
        fputs("maroonctl: note: rows of a batch that was sent twice count as unchanged\n", stderr);
    return true;
}

static void close_job(struct job *job) {
    if (job->text_bytes > 0)
        (void)munmap((void *)(uintptr_t)job->text, job->text_bytes);
    if (job->spool.file)
        (void)fclose(job->spool.file);
    free(job->value.bytes);
    plan_owner_end(&job->plans);
    descriptors_close(job->descriptors);
    schema_close(job->schema);
    import_gateway_close(job->gateway);
}

int ctl_import(const struct ctl_options *options) {
    char error[IMPORT_MESSAGE_BYTES];
    struct import_rules rules;
    const char *path = options->word_count > 2 ? options->words[2] : NULL;
    if (!path && isatty(STDIN_FILENO))
        return ctl_command_misused(options->command, "name a file, or pipe the rows in");
    if (path && !strcmp(path, "-"))
        path = NULL;
    if (!import_rules_read(options, &rules, error))
        return ctl_command_misused(options->command, error);
    struct job job = {.options = options,
                      .gateway = import_gateway_open(&options->import),
                      .spool.source = path ? path : "standard input"};
    if (!job.gateway)
        return 2;
    const bool done = open_input(&job, path) && describe(&job, options->words[1]) &&
                      validate(&job, &rules) && load(&job);
    close_job(&job);
    return !done;
}
