#include "sink/name_check.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/log.h"
#include "sink/names.h"
#include "sink/values.h"

#define ITEM_BYTES 256
#define PROBLEM_BYTES 512

/* Compares without case, dots and underscores. */
static bool is_alike(const char *a, const char *b) {
    for (;; a++, b++) {
        a += strspn(a, "._");
        b += strspn(b, "._");
        if (*a == '\0' || tolower((unsigned char)*a) != tolower((unsigned char)*b))
            return *a == '\0' && *b == '\0';
    }
}

/* Returns the table or application of which `item` is another spelling, or NULL. */
static const char *find_alike(const json_t *tables, const char *item) {
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i);
        if (is_alike(item, member_text(table, "name")))
            return member_text(table, "name");
        if (is_alike(item, member_text(table, "application")))
            return member_text(table, "application");
    }
    return NULL;
}

static enum name_verdict check_item(const struct sink_options *options, const json_t *tables,
                                    const char *item, bool keeps, char ret_problem[PROBLEM_BYTES]) {
    bool is_listed = false;
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i);
        if (!name_is_listed(item, table))
            continue;
        if (!keeps || !json_is_false(json_object_get(table, "expires")))
            return NAMES_MATCH;
        is_listed = true;
    }
    const char *alike = is_listed ? NULL : find_alike(tables, item);
    if (is_listed)
        snprintf(ret_problem, PROBLEM_BYTES, "it names no table with the option expires");
    else if (alike != NULL)
        snprintf(ret_problem, PROBLEM_BYTES, "no table has this name; write %s", alike);
    else
        snprintf(ret_problem, PROBLEM_BYTES,
                 "no table or application%s has this name; write it as in the schema, such as "
                 "shop.OrderLine for shop_order_line",
                 keeps && options->tables[0] != '\0' ? " in --tables" : "");
    return keeps && alike != NULL ? NAMES_MISSPELT : NAMES_UNMATCHED;
}

enum name_verdict name_check(const struct sink_options *options, const json_t *tables) {
    static json_t *logged;
    json_t *found = json_object();
    enum name_verdict worst = NAMES_MATCH;
    for (int keeps = 0; keeps < 2; keeps++) {
        const char *option = keeps ? "--keep-expired" : "--tables";
        for (const char *at = keeps ? options->keep_expired : options->tables; *at != '\0';) {
            char item[ITEM_BYTES], problem[PROBLEM_BYTES], key[ITEM_BYTES + PROBLEM_BYTES + 32];
            size_t length = strcspn(at, ",");
            snprintf(item, sizeof item, "%.*s", (int)length, at);
            at += length + (at[length] == ',');
            enum name_verdict verdict = check_item(options, tables, item, keeps, problem);
            if (verdict == NAMES_MATCH)
                continue;
            worst = verdict > worst ? verdict : worst;
            snprintf(key, sizeof key, "%s %s %s", option, item, problem);
            json_object_set_new(found, key, json_true());
            if (json_object_get(logged, key) == NULL)
                mrn_log_always(MRN_LOG_WARNING, "name_unmatched", "option=%s name=%s why=%s",
                               option, item, mrn_log_quote(problem));
        }
    }
    json_decref(logged);
    logged = found;
    return worst;
}
