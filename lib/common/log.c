#include "common/log.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log_relay.h"
#include "common/secrets.h"
#include "common/text.h"
#include "maroon/error.h"

#define LINE_BYTES 2048
#define PLACES 1024 /* more than log in any program */
#define BURST 10    /* lines of one place that pass */
#define BURST_NS UINT64_C(10000000000)
#define QUOTES 8
#define QUOTE_BYTES 640 /* the longest sentence, the journal's, with its escapes */

static const char *const level_names[] = {"debug", "info", "warning", "error"};
static _Atomic int level_min = MRN_LOG_INFO;

void mrn_log_set_level(enum mrn_log_level level) {
    atomic_store(&level_min, (int)level);
}

/* How often each place logged lately. */
static struct {
    uint32_t hash; /* of the place; 0: free */
    uint64_t window_start_ns;
    uint32_t passed, held_back;
} rates[PLACES];
static pthread_mutex_t rates_lock = PTHREAD_MUTEX_INITIALIZER;

/* Each place has an entry of its own: what one repeats holds back no other's. */
static uint32_t place_of(const char *event, const char *file, int line) {
    uint32_t hash = (uint32_t)line * 2654435761u;
    for (const char *p = file; *p; p++)
        hash = (hash ^ (unsigned char)*p) * 16777619u;
    for (const char *p = event; *p; p++)
        hash = (hash ^ (unsigned char)*p) * 16777619u;
    hash |= 1;
    uint32_t place = hash / 2 % PLACES;
    for (uint32_t i = 0; i < PLACES && rates[place].hash && rates[place].hash != hash; i++)
        place = (place + 1) % PLACES;
    rates[place].hash = hash;
    return place;
}

/* Returns whether the line may pass, and how many of its kind were held back before it. */
static bool may_pass(const char *event, const char *file, int line, uint32_t *ret_held_back) {
    uint64_t now_ns = clock_read_ns(CLOCK_MONOTONIC);
    *ret_held_back = 0;
    pthread_mutex_lock(&rates_lock);
    uint32_t place = place_of(event, file, line);
    bool passes = true;
    if (now_ns - rates[place].window_start_ns > BURST_NS) {
        *ret_held_back = rates[place].held_back;
        rates[place].window_start_ns = now_ns;
        rates[place].passed = 1;
        rates[place].held_back = 0;
    } else if (rates[place].passed < BURST) {
        rates[place].passed++;
    } else {
        rates[place].held_back++;
        passes = false;
    }
    pthread_mutex_unlock(&rates_lock);
    return passes;
}

static size_t put_head(char *line, enum mrn_log_level level, const char *event) {
    struct timespec now = clock_read(CLOCK_REALTIME);
    struct tm broken;
    gmtime_r(&now.tv_sec, &broken);
    size_t used = strftime(line, 32, "%Y-%m-%dT%H:%M:%S", &broken);
    int more = snprintf(line + used, LINE_BYTES - used, ".%06ldZ %s %s", now.tv_nsec / 1000,
                        level_names[level], event);
    return used + (size_t)more;
}

void mrn_log_line(enum mrn_log_level level, const char *event, const char *file, int line,
                  const char *format, ...) {
    uint32_t held_back = 0;
    if ((int)level < atomic_load(&level_min) || (file && !may_pass(event, file, line, &held_back)))
        return;
    char text[LINE_BYTES];
    size_t used = put_head(text, level, event);
    if (*format)
        text[used++] = ' ';
    va_list arguments;
    va_start(arguments, format);
    int more = vsnprintf(text + used, sizeof text - used - 64, format, arguments);
    va_end(arguments);
    if (more > 0)
        used += (size_t)more < sizeof text - used - 64 ? (size_t)more : sizeof text - used - 65;
    used = text_clean(text, used);
    if (held_back > 0)
        used += (size_t)snprintf(text + used, 40, " held_back=%u", held_back);
    text[used++] = '\n';
    if (write(STDERR_FILENO, text, used) < 0)
        log_relay_lose();
}

const char *mrn_log_quote(const char *text) {
    static _Thread_local char buffers[QUOTES][QUOTE_BYTES];
    static _Thread_local unsigned next;
    bool plain = *text != '\0';
    for (const char *p = text; *p && plain; p++)
        plain = (unsigned char)*p > ' ' && *p != '"' && *p != '\\' && *p != '=';
    char *buffer = buffers[next++ % QUOTES];
    size_t used = 0;
    if (!plain)
        buffer[used++] = '"';
    for (const char *p = text; *p && used + 4 < QUOTE_BYTES; p++) {
        if (*p == '"' || *p == '\\')
            buffer[used++] = '\\';
        buffer[used++] = *p;
    }
    used = text_clean(buffer, used);
    buffer[used] = '\0';
    secrets_hide_credentials(buffer);
    if (!plain)
        memcpy(buffer + used, "\"", 2);
    return buffer;
}
