/* Positions count 8-byte words since the start and never wrap; a record may wrap around the end of the
 * ring. The ring is accessed through relaxed atomics, so a reader that overlaps the writer reads defined
 * values, which it then discards.
 *
 * Memory ordering:
 *   - The writer advances `tail`, issues a release fence, and only then overwrites words. The reader
 *     copies words, issues an acquire fence, and loads `tail` again: if it saw an overwritten word, it
 *     sees a tail beyond that word.
 *   - The writer stores `head`, then `newest`, with release after a record's words. The reader loads
 *     them with acquire in the opposite order, so it sees every record up to `newest`. */
#include "common/app_log.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "maroon/error.h"

#define WORD_BYTES sizeof(uint64_t)

/* Followed by the application's name, the method's name and the text, each with a terminating NUL. */
struct record {
    uint64_t word_count; /* of the whole record; the writer reads this word to evict it */
    uint64_t sequence, epoch, time_us, call_id;
    uint32_t suppressed;
    uint16_t text_bytes;
    uint8_t level, kind, code, read, truncated, application_bytes, method_bytes;
};
#define RECORD_MAX_WORDS                                                                    \
    ((sizeof(struct record) + 2 * (size_t)APP_LOG_NAME_MAX_BYTES + MRN_LOG_MAX_BYTES + 3) / \
         WORD_BYTES +                                                                       \
     1)

struct app_log {
    uint64_t word_count;
    _Atomic uint64_t tail, head; /* the oldest record starts at `tail`, the next one at `head` */
    _Atomic uint64_t newest;
    _Atomic uint64_t words[];
};

struct app_log *app_log_create(uint32_t capacity_bytes) {
    assert(capacity_bytes >= 4096 && (capacity_bytes & (capacity_bytes - 1)) == 0);
    struct app_log *log = mmap(NULL, sizeof *log + capacity_bytes, PROT_READ | PROT_WRITE,
                               MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (log == MAP_FAILED)
        return NULL;
    log->word_count = capacity_bytes / WORD_BYTES;
    return log;
}

void app_log_destroy(struct app_log *log) {
    if (log != NULL)
        munmap(log, sizeof *log + log->word_count * WORD_BYTES);
}

uint64_t app_log_newest(const struct app_log *log) {
    return atomic_load_explicit(&log->newest, memory_order_acquire);
}

static uint64_t word_at(const struct app_log *log, uint64_t position) {
    return atomic_load_explicit(&log->words[position & (log->word_count - 1)],
                                memory_order_relaxed);
}

/* ---- writing ---- */

/* The length of the prefix to keep: a UTF-8 character that straddles the limit is dropped. */
static size_t kept_bytes(const char *text, size_t text_bytes) {
    if (text_bytes <= MRN_LOG_MAX_BYTES)
        return text_bytes;
    const uint8_t *bytes = (const uint8_t *)text;
    size_t start = MRN_LOG_MAX_BYTES;
    while (start > MRN_LOG_MAX_BYTES - 3 && (bytes[start] & 0xc0) == 0x80)
        start--;
    return bytes[start] >= 0xc2 ? start : MRN_LOG_MAX_BYTES;
}

static char *put_string(char *to, const char *from, size_t length_bytes) {
    if (length_bytes > 0)
        memcpy(to, from, length_bytes);
    to[length_bytes] = '\0';
    return to + length_bytes + 1;
}

/* Returns the record's length in words. */
static uint64_t encode(const struct app_log_line *line, uint64_t sequence,
                       uint64_t ret_words[RECORD_MAX_WORDS]) {
    struct record record = {.sequence = sequence,
                            .epoch = line->epoch,
                            .time_us = line->time_us,
                            .call_id = line->call_id,
                            .suppressed = line->suppressed,
                            .text_bytes = (uint16_t)kept_bytes(line->text, line->text_bytes),
                            .level = (uint8_t)line->level,
                            .kind = (uint8_t)line->kind,
                            .code = (uint8_t)line->code,
                            .read = line->read,
                            .truncated = line->text_bytes > MRN_LOG_MAX_BYTES,
                            .application_bytes =
                                (uint8_t)strnlen(line->application, APP_LOG_NAME_MAX_BYTES),
                            .method_bytes = (uint8_t)strnlen(line->method, APP_LOG_NAME_MAX_BYTES)};
    size_t length_bytes =
        sizeof record + record.application_bytes + record.method_bytes + record.text_bytes + 3;
    record.word_count = (length_bytes + WORD_BYTES - 1) / WORD_BYTES;
    ret_words[record.word_count - 1] = 0;
    memcpy(ret_words, &record, sizeof record);
    char *at = (char *)ret_words + sizeof record;
    at = put_string(at, line->application, record.application_bytes);
    at = put_string(at, line->method, record.method_bytes);
    (void)put_string(at, line->text, record.text_bytes);
    return record.word_count;
}

void app_log_append(struct app_log *log, const struct app_log_line *line) {
    uint64_t words[RECORD_MAX_WORDS];
    uint64_t sequence = atomic_load_explicit(&log->newest, memory_order_relaxed) + 1;
    uint64_t count = encode(line, sequence, words), mask = log->word_count - 1;
    uint64_t head = atomic_load_explicit(&log->head, memory_order_relaxed);
    uint64_t tail = atomic_load_explicit(&log->tail, memory_order_relaxed);
    while (head + count - tail > log->word_count)
        tail += word_at(log, tail);
    atomic_store_explicit(&log->tail, tail, memory_order_relaxed);
    atomic_thread_fence(memory_order_release);
    for (uint64_t i = 0; i < count; i++)
        atomic_store_explicit(&log->words[(head + i) & mask], words[i], memory_order_relaxed);
    atomic_store_explicit(&log->head, head + count, memory_order_release);
    atomic_store_explicit(&log->newest, sequence, memory_order_release);
}

/* ---- reading ---- */

/* Returns the record's length in words. */
static uint64_t decode(const uint64_t *words, struct app_log_line *ret_line) {
    struct record record;
    memcpy(&record, words, sizeof record);
    const char *application = (const char *)words + sizeof record;
    const char *method = application + record.application_bytes + 1;
    *ret_line = (struct app_log_line){.sequence = record.sequence,
                                      .epoch = record.epoch,
                                      .time_us = record.time_us,
                                      .call_id = record.call_id,
                                      .level = (enum mrn_log_level)record.level,
                                      .kind = (enum app_log_kind)record.kind,
                                      .code = record.code,
                                      .suppressed = record.suppressed,
                                      .read = record.read,
                                      .truncated = record.truncated,
                                      .application = application,
                                      .method = method,
                                      .text = method + record.method_bytes + 1,
                                      .text_bytes = record.text_bytes};
    return record.word_count;
}

int app_log_read(const struct app_log *log, struct app_log_cursor *cursor,
                 app_log_callback callback, void *user) {
    uint64_t newest = app_log_newest(log);
    cursor->lost = 0;
    if (newest <= cursor->sequence)
        return 0;
    uint64_t *copy = malloc(log->word_count * WORD_BYTES);
    if (copy == NULL)
        return MRN_ERR_NO_MEMORY;
    uint64_t head = atomic_load_explicit(&log->head, memory_order_acquire);
    uint64_t start = head > log->word_count ? head - log->word_count : 0;
    for (uint64_t position = start; position < head; position++)
        copy[position - start] = word_at(log, position);
    atomic_thread_fence(memory_order_acquire);
    uint64_t position = atomic_load_explicit(&log->tail, memory_order_relaxed);
    assert(position >= start);
    while (position < head) {
        struct app_log_line line;
        position += decode(&copy[position - start], &line);
        if (line.sequence <= cursor->sequence)
            continue;
        cursor->lost += line.sequence - cursor->sequence - 1;
        cursor->sequence = line.sequence;
        callback(user, &line);
    }
    if (cursor->sequence < newest) { /* the writer overwrote the whole copy */
        cursor->lost = newest - cursor->sequence;
        cursor->sequence = newest;
    }
    free(copy);
    return 0;
}

const char *app_log_level_name(enum mrn_log_level level) {
    static const char *const NAMES[] = {"debug", "info", "warning", "error"};
    return NAMES[level];
}

const char *app_log_kind_name(enum app_log_kind kind) {
    static const char *const NAMES[APP_LOG_KIND_COUNT] = {
        [APP_LOG_MESSAGE] = "message",     [APP_LOG_TRAP] = "trap",
        [APP_LOG_SCHEDULED] = "scheduled", [APP_LOG_BACKGROUND] = "background",
        [APP_LOG_DURABLE] = "durable",     [APP_LOG_COMPENSATION] = "compensation",
        [APP_LOG_EXTERNAL] = "external",   [APP_LOG_BLOCKED] = "blocked",
        [APP_LOG_WORK] = "work",           [APP_LOG_ERROR] = "error",
        [APP_LOG_HISTORY] = "history"};
    return NAMES[kind];
}
