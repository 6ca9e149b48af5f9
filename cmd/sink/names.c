#include "sink/names.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "sink/values.h"

json_t *name_claim(json_t *taken, const char *stem, const char *suffix) {
    char name[2 * NAME_MAX_BYTES], ending[NAME_MAX_BYTES];
    for (unsigned attempt = 1;; attempt++) {
        if (attempt == 1)
            snprintf(ending, sizeof ending, "%.40s", suffix);
        else
            snprintf(ending, sizeof ending, "%.40s_%u", suffix, attempt);
        snprintf(name, sizeof name, "%.*s%s", NAME_MAX_BYTES - (int)strlen(ending), stem, ending);
        if (json_object_get(taken, name) == NULL)
            break;
    }
    json_object_set_new(taken, name, json_true());
    return json_string(name);
}

static json_t *claim_lowered(json_t *taken, const char *source, bool split_words) {
    const unsigned char *text = (const unsigned char *)source;
    char stem[NAME_MAX_BYTES + 2];
    size_t length = 0;
    for (size_t i = 0; text[i] != '\0' && length < NAME_MAX_BYTES; i++) {
        if (split_words && i > 0 && isupper(text[i]) && isalnum(text[i - 1]) &&
            (!isupper(text[i - 1]) || islower(text[i + 1])))
            stem[length++] = '_';
        stem[length++] = (char)(isalnum(text[i]) ? tolower(text[i]) : '_');
    }
    stem[length] = '\0';
    return name_claim(taken, length > 0 ? stem : "_", "");
}

json_t *name_claim_table(json_t *taken, const char *table) {
    return claim_lowered(taken, table, true);
}

json_t *name_claim_column(json_t *taken, const char *field) {
    return claim_lowered(taken, field, false);
}

static bool has_item(const char *list, const char *name) {
    for (const char *at = list; name != NULL && *at != '\0';) {
        size_t length = strcspn(at, ",");
        if (length == strlen(name) && memcmp(at, name, length) == 0)
            return true;
        at += length + (at[length] == ',');
    }
    return false;
}

bool name_is_listed(const char *list, const json_t *table) {
    const json_t *former = json_object_get(table, "was");
    for (size_t i = 0; i < json_array_size(former); i++)
        if (has_item(list, json_string_value(json_array_get(former, i))))
            return true;
    return has_item(list, member_text(table, "name")) ||
           has_item(list, member_text(table, "application"));
}
