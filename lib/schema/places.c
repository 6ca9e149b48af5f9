#include "schema/places.h"

#include <stdlib.h>
#include <string.h>

void *places_keep(void **chain, size_t count, size_t size) {
    const size_t head_bytes = 16;
    void **memory = calloc(1, head_bytes + count * size + 1);
    if (memory == NULL)
        return NULL;
    *memory = *chain;
    *chain = memory;
    return (unsigned char *)memory + head_bytes;
}

void places_free(void *chain) {
    for (void **memory = chain, **next; memory != NULL; memory = next) {
        next = *memory;
        free(memory);
    }
}

static const char *name_of(const void *items, size_t item_bytes, size_t name_at, unsigned place) {
    const char *name;
    memcpy(&name, (const unsigned char *)items + place * item_bytes + name_at, sizeof name);
    return name;
}

unsigned *places_by_name(void **chain, unsigned count, const void *items, size_t item_bytes,
                         size_t name_at) {
    unsigned *places = places_keep(chain, count, sizeof places[0]);
    for (unsigned i = 0; i < count && places != NULL; i++) {
        const char *name = name_of(items, item_bytes, name_at, i);
        unsigned j = i;
        for (; j > 0 && strcmp(name_of(items, item_bytes, name_at, places[j - 1]), name) > 0; j--)
            places[j] = places[j - 1];
        places[j] = i;
    }
    return places;
}

ProtobufCIntRange *places_ranges(void **chain, unsigned count, const void *items, size_t item_bytes,
                                 size_t number_at, unsigned *ret_count) {
    ProtobufCIntRange *made = places_keep(chain, (size_t)count + 1, sizeof made[0]);
    int before = 0;
    *ret_count = 0;
    for (unsigned i = 0; i < count && made != NULL; i++) {
        int number;
        memcpy(&number, (const unsigned char *)items + i * item_bytes + number_at, sizeof number);
        if (i == 0 || number != before + 1)
            made[(*ret_count)++] = (ProtobufCIntRange){number, i};
        before = number;
    }
    if (made != NULL)
        made[*ret_count] = (ProtobufCIntRange){0, count};
    return made;
}

bool places_json_name(const char *name, const char *json_name) {
    bool up = false;
    if (json_name == NULL)
        return false;
    for (; *name != '\0'; name++) {
        char wanted = up && *name >= 'a' && *name <= 'z' ? (char)(*name - 32) : *name;
        if (*name != '_' && *json_name++ != wanted)
            return true;
        up = *name == '_';
    }
    return *json_name != '\0';
}

/* Its numbers, ascending, each once. */
static unsigned enum_values(const Schema__Enum *declared, ProtobufCEnumValue *values) {
    unsigned count = 0;
    for (size_t i = 0; i < declared->n_value; i++) {
        const Schema__EnumValue *value = declared->value[i];
        unsigned j = count;
        while (j > 0 && values[j - 1].value > value->number)
            j--;
        if (j > 0 && values[j - 1].value == value->number)
            continue; /* an alias */
        memmove(&values[j + 1], &values[j], (count - j) * sizeof values[0]);
        values[j] = (ProtobufCEnumValue){value->name, value->name, value->number};
        count++;
    }
    return count;
}

bool places_enum(void **chain, const Schema__Enum *declared, ProtobufCEnumDescriptor *to) {
    const unsigned count = (unsigned)declared->n_value;
    ProtobufCEnumValue *values = places_keep(chain, count, sizeof values[0]);
    ProtobufCEnumValueIndex *names = places_keep(chain, count, sizeof names[0]);
    ProtobufCEnumValueIndex *sorted = places_keep(chain, count, sizeof sorted[0]);
    if (values == NULL || names == NULL || sorted == NULL)
        return false;
    to->n_values = enum_values(declared, values);
    to->values = values;
    for (unsigned i = 0; i < count; i++) {
        names[i].name = declared->value[i]->name;
        while (values[names[i].index].value != declared->value[i]->number)
            names[i].index++;
    }
    const unsigned *order = places_by_name(chain, count, names, sizeof names[0],
                                           offsetof(ProtobufCEnumValueIndex, name));
    to->value_ranges = places_ranges(chain, to->n_values, values, sizeof values[0],
                                     offsetof(ProtobufCEnumValue, value), &to->n_value_ranges);
    for (unsigned i = 0; i < count && order != NULL; i++)
        sorted[i] = names[order[i]];
    to->n_value_names = count;
    to->values_by_name = sorted;
    return order != NULL && to->value_ranges != NULL;
}
