/* What both kinds of restore tell the operator about the omitted epochs (ctl_restore.h). */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/text.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_restore.h"
#include "transcode/json_read.h"

static bool create_file(const char *name, const char *suffix,
                        char ret_path[RESTORE_OMITTED_PATH_BYTES]) {
    if (snprintf(ret_path, RESTORE_OMITTED_PATH_BYTES, "%s%s", name, suffix) >=
        RESTORE_OMITTED_PATH_BYTES) {
        errno = ENAMETOOLONG;
        return false;
    }
    const int fd = open(ret_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return fd >= 0 && close(fd) == 0;
}

bool ctl_restore_create_list(const struct ctl_options *options, const char *stem,
                             char ret_path[RESTORE_OMITTED_PATH_BYTES]) {
    bool is_created = options->out ? create_file(options->out, "", ret_path)
                                   : create_file(stem, ".jsonl", ret_path);
    for (uint32_t number = 2; !is_created && errno == EEXIST && !options->out; number++) {
        char suffix[24];
        snprintf(suffix, sizeof suffix, ".%" PRIu32 ".jsonl", number);
        is_created = create_file(stem, suffix, ret_path);
    }
    if (is_created)
        return true;
    (void)ctl_fail("nothing was changed: cannot create %s: %s; name another file with --out",
                   ret_path, strerror(errno));
    ret_path[0] = '\0';
    return false;
}

static void print_methods(FILE *out, const char *path) {
    FILE *file = fopen(path, "re");
    json_t *counts = ctl_must(json_object()), *count;
    char *line = NULL, name[400];
    const char *counted;
    size_t room = 0;
    while (file && getline(&line, &room, file) > 0) {
        json_t *write = json_read_plain(line);
        snprintf(name, sizeof name, "%.320s, %.20s", ctl_said(write, "method"),
                 ctl_said(write, "outcome"));
        (void)json_object_set_new(
            counts, text_clean_string(name),
            json_integer(json_integer_value(json_object_get(counts, name)) + 1));
        json_decref(write);
    }
    json_object_foreach(counts, counted, count) {
        fprintf(out, "%10" JSON_INTEGER_FORMAT "  %s\n", json_integer_value(count), counted);
    }
    json_decref(counts);
    free(line);
    if (file)
        (void)fclose(file);
}

void ctl_restore_print_omissions(FILE *out, const struct loss_omissions *omissions,
                                 const char *path) {
    char problem[DUMP_TEXT_BYTES];
    if (omissions->write_count) {
        fprintf(out,
                "omitted epochs: %" PRIu64
                "; their external writes, which the restore does not undo, are listed in %s:\n",
                omissions->epoch_count, path);
        print_methods(out, path);
    } else if (omissions->epoch_count) {
        fprintf(out, "omitted epochs: %" PRIu64 ", which sent no external writes\n",
                omissions->epoch_count);
    }
    if (omissions->held_count)
        fprintf(out, "omitted calls whose retries are held: %" PRIu64 "\n", omissions->held_count);
    snprintf(problem, sizeof problem, "%s", omissions->problem);
    if (*problem)
        fprintf(out,
                "warning: the omitted writes are not all accounted for, so check the services' "
                "records: %s\n",
                text_clean_string(problem));
    (void)fflush(out);
}

void ctl_restore_print_next_steps(const struct loss_omissions *omissions, const char *path) {
    printf("Its durable calls are paused. Continue with "
           "docs/how-to/manage-durable-calls.md#after-an-outage-or-a-restore:\n"
           "  maroonctl task resume --all               # lets them run, but holds their writes\n");
    if (omissions->write_count)
        printf("  maroonctl task resolve %s   # answers the held writes that were already sent\n",
               path);
    printf("  maroonctl task resume --all --reconciled  # sends the writes that are still held\n");
    if (omissions->held_count)
        printf("  maroonctl task release --all              # after you have settled the omitted "
               "calls' writes\n");
}
