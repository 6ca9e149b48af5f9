/* maroonctl task: commands for the calls and writes that a restore has left out. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/ctl_commands.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_task.h"
#include "ctl/ctl_task_resolve.h"
#include "transcode/json_read.h"

int ctl_task_release(const struct ctl_options *options) {
    char query[48] = "";
    uint64_t id, count = 0;
    if (options->all == (options->word_count > 2))
        return ctl_command_misused(options->command, "give either a call's ID or --all");
    if (!options->all && !ctl_task_id(options->words[2], &id))
        return 2;
    if (!options->all)
        snprintf(query, sizeof query, "&id=%" PRIu64, id);
    if (!ctl_agreed(
            options,
            "A retry of a released call runs it again, and repeats its writes. Continue?") ||
        !ctl_task_send(options, "release", query, &count))
        return 1;
    printf("released: %" PRIu64 " call%s\n", count, count == 1 ? "" : "s");
    return count == 0 && !options->all;
}

/* Returns the writes with a known outcome, by key and with their `line`, or NULL after reporting an error. */
static json_t *read_writes(const char *path) {
    FILE *file = fopen(path, "re");
    if (!file) {
        (void)ctl_fail("%s is neither a call's ID nor a file: %s", path, strerror(errno));
        return NULL;
    }
    json_t *writes = ctl_must(json_object());
    char *line = NULL;
    size_t room = 0;
    for (uint64_t number = 1; writes && getline(&line, &room, file) > 0; number++) {
        const char *text =
            line + (strncmp(line, "\xef\xbb\xbf", 3) == 0 ? 3 : 0); /* editors add it */
        if (!text[strspn(text, " \t\r\n")])
            continue;
        json_t *write = json_read_plain(text);
        const char *outcome = ctl_said(write, "outcome");
        const bool is_known = (!strcmp(outcome, "done") && json_object_get(write, "response")) ||
                              (!strcmp(outcome, "refused") && *ctl_said(write, "code"));
        if (!*ctl_said(write, "key") || (!is_known && strcmp(outcome, "unknown") != 0)) {
            (void)ctl_fail(
                "%s, line %" PRIu64
                ": expected a JSON object with a key, and with the outcome unknown, done and a "
                "response, or refused and a code",
                path, number);
            json_decref(writes);
            writes = NULL;
        } else if (is_known) {
            (void)json_object_set_new(write, "line", json_integer((json_int_t)number));
            (void)json_object_set(writes, ctl_said(write, "key"), write);
        }
        json_decref(write);
    }
    free(line);
    (void)fclose(file);
    return writes;
}

struct tally {
    uint64_t resolved_count, failed_count;
    size_t held_count; /* at the start of the last round */
};

/* Tries to resolve each held write that is listed, and removes it from `writes`. Returns false if no node responds. */
static bool resolve_round(const struct ctl_options *options, json_t *writes, struct tally *tally) {
    json_t *all_held = ctl_task_all_held(options, UINT64_MAX), *held;
    const char *id;
    if (!all_held)
        return false;
    json_object_foreach(all_held, id, held) {
        const char *key = ctl_said(held, "key");
        const json_t *write = json_object_get(writes, key);
        if (!write)
            continue;
        if (ctl_task_resolve_listed(options, ctl_number(held, "task"), write)) {
            tally->resolved_count++;
        } else {
            tally->failed_count++;
            (void)ctl_fail("%s, line %" PRIu64 ": the write of call %" PRIu64
                           " with the key %.64s is not resolved",
                           options->words[2], ctl_number(write, "line"), ctl_number(held, "task"),
                           key);
        }
        (void)json_object_del(writes, key);
    }
    tally->held_count = json_object_size(all_held);
    json_decref(all_held);
    return true;
}

int ctl_task_resolve_file(const struct ctl_options *options) {
    struct tally tally = {0};
    json_t *writes = read_writes(options->words[2]);
    bool is_running =
        writes &&
        ctl_agreed(options, "Enter the listed outcome for each held write with the same key?");
    /* A call that continues may reach its next listed write. */
    for (uint64_t before = UINT64_MAX; is_running && before != tally.resolved_count;) {
        before = tally.resolved_count;
        is_running = resolve_round(options, writes, &tally);
    }
    if (is_running)
        printf("resolved: %" PRIu64
               "; still held: %zu; listed writes that no restored call waits for: %zu\n",
               tally.resolved_count, tally.held_count, json_object_size(writes));
    json_decref(writes);
    return !is_running || tally.failed_count > 0;
}
