/* `maroonctl app remove`. */
#include <curl/curl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "ctl/ctl_app.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_http.h"

#define PAUSE_US 20000
#define TRIES 500

/* A node refreshes its counts periodically, so this waits for counts that include epoch `seq`. Returns
 * NULL after printing why there are none. */
static json_t *fetch_contents(const char *node, const char *escaped_name, uint64_t seq) {
    char path[1024];
    snprintf(path, sizeof path, "/v1/applications/contents?name=%.900s", escaped_name);
    for (int i = 0;; i++) {
        char *body = NULL;
        long status = ctl_http(node, "GET", path, &body);
        json_t *contents = status == 200 && body ? json_loads(body, 0, NULL) : NULL;
        if (!contents)
            fprintf(stderr, "maroonctl: %s: %s\n", node, ctl_message(body));
        free(body);
        if (!contents || ctl_number(contents, "execSeq") >= seq || i == TRIES)
            return contents;
        json_decref(contents);
        (void)usleep(PAUSE_US);
    }
}

static json_t *contents_of(const struct ctl_options *options, const char *escaped_name) {
    struct ctl_listed listed;
    json_t *contents = NULL;
    ctl_list(options, &listed);
    if (!listed.answered)
        fprintf(stderr, "maroonctl: %s: %s\n", options->nodes[0],
                ctl_http_no_node("no node answers"));
    else
        contents = fetch_contents(listed.addresses[listed.best], escaped_name,
                                  ctl_number(listed.nodes[listed.best], "execSeq"));
    ctl_list_free(&listed);
    return contents;
}

static void print_contents(const char *name, const json_t *contents) {
    const json_t *tables = json_object_get(contents, "tables"), *table;
    const uint64_t versions = ctl_number(contents, "versions");
    const uint64_t calls = ctl_number(contents, "waitingCalls");
    struct ctl_table rows = {0};
    size_t i;
    printf("%s has %" PRIu64 " version%s and %zu table%s\n", name, versions,
           versions == 1 ? "" : "s", json_array_size(tables),
           json_array_size(tables) == 1 ? "" : "s");
    if (json_array_size(tables) > 0) {
        ctl_table_row(&rows, 2, "TABLE", "ROWS");
        json_array_foreach(tables, i, table)
            ctl_table_row(&rows, 2, ctl_text(table, "name"), ctl_text(table, "rows"));
        ctl_table_print(&rows, stdout);
    }
    if (calls > 0)
        printf("durable calls that have not ended, and prevent the removal: %" PRIu64 "\n", calls);
    fflush(stdout);
}

/* So that `app versions` and a new deployment see the removal, whichever node they ask. */
static void wait_for_nodes(const struct ctl_options *options, const char *name) {
    for (int i = 0, behind = 1; behind > 0 && i < TRIES; i++) {
        struct ctl_listed listed;
        ctl_list(options, &listed);
        behind = 0;
        for (int n = 0; n < listed.count; n++)
            behind += ctl_list_active(listed.nodes[n], name) != NULL;
        ctl_list_free(&listed);
        if (behind > 0)
            (void)usleep(PAUSE_US);
    }
}

int ctl_app_remove(const struct ctl_options *options) {
    const char *name = options->words[2];
    char *escaped_name = ctl_must(curl_easy_escape(NULL, name, 0));
    char path[1024], question[256];
    const uint64_t nonce = ctl_nonce();
    json_t *contents = contents_of(options, escaped_name);
    snprintf(path, sizeof path, "/v1/applications/remove?name=%.900s&nonce=%" PRIu64, escaped_name,
             nonce);
    curl_free(escaped_name);
    if (!contents)
        return 1;
    print_contents(name, contents);
    json_decref(contents);
    snprintf(question, sizeof question,
             "Permanently delete %.64s with all its versions, rows and schedules?", name);
    if (!ctl_agreed(options, question) || ctl_order(options, path, nonce) != CTL_DONE)
        return 1;
    wait_for_nodes(options, name);
    printf("%s is removed\n", name);
    return 0;
}
