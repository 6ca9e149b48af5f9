#include "ctl/ctl_terminal.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

#include "common/io.h"
#include "common/text.h"
#include "ctl/ctl.h"

#define CHUNK_BYTES 4096
#define STATUS_BYTES 512

struct filter {
    int fd;
    char input[CHUNK_BYTES]; /* between writes: the start of an incomplete character */
    size_t input_bytes;
};

void ctl_terminal_status(const char *line) {
    static const char ERASE[] = "\r\033[K";
    static atomic_bool shown;
    char text[STATUS_BYTES];
    if (!atomic_exchange(&shown, line != NULL) && !line)
        return;
    snprintf(text, sizeof text, "%s%s", ERASE, line ? line : "");
    (void)io_write_all(STDERR_FILENO, text, strlen(text));
}

static ssize_t filter_write(void *cookie, const char *bytes, size_t count) {
    struct filter *filter = cookie;
    char output[TEXT_ESCAPED_MAX(CHUNK_BYTES)];
    ctl_terminal_status(NULL);
    for (size_t done = 0, used; done < count;) {
        size_t more = CHUNK_BYTES - filter->input_bytes;
        more = more < count - done ? more : count - done;
        memcpy(filter->input + filter->input_bytes, bytes + done, more);
        filter->input_bytes += more;
        done += more;
        size_t length = text_escape_controls(output, filter->input, filter->input_bytes, &used);
        filter->input_bytes -= used;
        memmove(filter->input, filter->input + used, filter->input_bytes);
        if (!io_write_all(filter->fd, output, length))
            return 0;
    }
    return (ssize_t)count;
}

static FILE *open_filter(struct filter *filter, int fd, int buffering) {
    filter->fd = fd;
    FILE *stream =
        ctl_must(fopencookie(filter, "w", (cookie_io_functions_t){.write = filter_write}));
    (void)setvbuf(stream, NULL, buffering, 0);
    return stream;
}

void ctl_terminal_protect(void) {
    static struct filter output, errors;
    stdout = open_filter(&output, STDOUT_FILENO, isatty(STDOUT_FILENO) ? _IOLBF : _IOFBF);
    stderr = open_filter(&errors, STDERR_FILENO, _IONBF);
}

void ctl_terminal_control(FILE *stream, const char *sequence) {
    (void)fflush(stream);
    (void)io_write_all(stream == stderr ? STDERR_FILENO : STDOUT_FILENO, sequence,
                       strlen(sequence));
}

void ctl_terminal_inline(const char *text) {
    for (; *text; text++)
        if (*text == '\n' || *text == '\t')
            printf("\\u%04x", *text);
        else
            putchar(*text);
}
