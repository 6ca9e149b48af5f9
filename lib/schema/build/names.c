/* What things of a schema are called in C. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "schema/schema.h"

static bool is_upper(char c) {
    return c >= 'A' && c <= 'Z';
}

void schema_snake(const char *name, char ret_name[SCHEMA_NAME_BYTES]) {
    size_t at = 0;
    for (const char *c = name; *c != '\0' && at + 2 < SCHEMA_NAME_BYTES; c++) {
        bool begins = is_upper(*c) && c > name && c[-1] != '_' && c[-1] != '.' &&
                      (!is_upper(c[-1]) || (c[1] >= 'a' && c[1] <= 'z'));
        if (begins)
            ret_name[at++] = '_';
        ret_name[at++] = *c == '.' ? '_' : (char)tolower((unsigned char)*c);
    }
    ret_name[at] = '\0';
}

const char *schema_table_name(const struct schema *schema, const struct schema_table *table) {
    size_t package_bytes = strlen(schema->package);
    const char *name = table->message->name;
    bool inside = strncmp(name, schema->package, package_bytes) == 0 && name[package_bytes] == '.';
    return inside ? name + package_bytes + 1 : name;
}

void schema_method_name(const struct schema_method *method, char ret_name[SCHEMA_NAME_BYTES]) {
    char full[SCHEMA_NAME_BYTES];
    const char *dot = strrchr(method->service, '.');
    snprintf(full, sizeof full, "%s.%s", dot != NULL ? dot + 1 : method->service, method->name);
    schema_snake(full, ret_name);
}
