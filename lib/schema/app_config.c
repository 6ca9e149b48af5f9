#include "schema/app_config.h"

#include "schema/build/build.h"

const struct schema_table *schema_config(const struct schema *schema) {
    for (uint32_t i = 0; schema->semantics >= 2 && i < schema->table_count; i++) {
        const struct schema_table *table = &schema->tables[i];
        const Schema__Message *declared = table->message->declared;
        if (table->key_bytes == sizeof(bool) &&
            build_option_number(declared->options, SCHEMA_CONFIG_OPTION) != 0)
            return table;
    }
    return NULL;
}
