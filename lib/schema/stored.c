/* The stored schema: tables of all versions since the last prune, each found by its names. It is
 * written as a descriptor set and read back as any other, which also finds what became too large. */
#include "schema/stored.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "schema/index_extended.h"
#include "schema/join.h"
#include "schema/slots.h"

/* ---- tables ---- */

static void check_keys(struct joining *j, const struct schema_table *stored,
                       const struct schema_table *next, const char *name) {
    bool same = stored->key_count == next->key_count;
    for (uint32_t i = 0; same && i < next->key_count; i++)
        same = stored->key[i]->number == next->key[i]->number;
    if (!same)
        JOIN_REFUSE(
            j, KEY,
            "%s has another key than before: make a new table of it, and a method that copies "
            "the rows",
            name);
}

static void check_field_bounded(struct joining *j, const struct schema_field *field,
                                const struct schema_message *other, const char *name) {
    const struct schema_field *same = join_find(other, field->number);
    if (same == NULL || same->kind != SCHEMA_SPAN || !join_compatible(field, same))
        return;
    if (!schema_is_slot(same)) /* `other` is the next version */
        JOIN_REFUSE_FIELD(j, UNBOUNDED_INDEX, name, field,
                          "is stored in the key or in an index, and this version leaves it "
                          "unbounded: declare (maroon.max_bytes) = %u on it, because only indexed "
                          "fields have a default bound",
                          field->max_bytes);
    JOIN_REFUSE_FIELD(j, UNBOUNDED_INDEX, name, field,
                      "is in the key or in an index, and is unbounded in some version: keep "
                      "(maroon.max_bytes) on it, or raise the cluster to level 9");
}

/* Refuses if the `other` version has no bound on a field of the key or of an index. */
static void check_bounded(struct joining *j, const struct schema_table *table,
                          const struct schema_message *other, const char *name) {
    for (uint32_t i = 0; i < table->key_count; i++)
        check_field_bounded(j, table->key[i], other, name);
    for (uint32_t i = 0; i < table->index_count; i++)
        for (uint32_t p = 0; p < table->indexes[i].named_count; p++)
            check_field_bounded(j, table->indexes[i].parts[p].field, other, name);
}

/* ---- indexes ---- */

struct index_list {
    const struct schema_index *indexes[SCHEMA_INDEXES_MAX];
    uint32_t count;
};

bool schema_index_same_fields(const struct schema_index *a, const struct schema_index *b) {
    bool same = a->part_count == b->part_count;
    for (uint32_t i = 0; same && i < a->part_count; i++)
        same = a->parts[i].field->number == b->parts[i].field->number &&
               a->parts[i].optional == b->parts[i].optional;
    return same;
}

static bool is_listed(const struct index_list *list, const struct schema_index *index) {
    for (uint32_t i = 0; i < list->count; i++)
        if (schema_index_same_fields(list->indexes[i], index))
            return true;
    return false;
}

/* A version can outlive a prune that removed its fields, if it was uploaded again just before. */
static bool has_fields(const struct joining *j, const struct schema_table *stored,
                       const struct schema_index *index) {
    for (uint32_t i = 0; i < index->named_count; i++) {
        const struct schema_field *wanted = index->parts[i].field;
        const struct schema_field *field = join_find(stored->message, wanted->number);
        enum schema_kind kind;
        if (field == NULL || field->max_count > 0 ||
            !join_kinds(j->indexes_slots && field->element == NULL ? join_value_kind(field)
                                                                   : field->kind,
                        wanted->kind, &kind))
            return false;
        if (index->parts[i].optional && field->has_offset == SCHEMA_NOWHERE)
            return false;
    }
    return true;
}

/* Adds the indexes that `version` has on this table. Returns false if there would be too many. */
static bool keep_indexes(const struct joining *j, const struct schema_table *stored,
                         const struct schema *version, struct index_list *list) {
    for (uint32_t t = 0; t < version->table_count; t++) {
        const struct schema_table *table = &version->tables[t];
        if (schema_stored_place(j->stored, version, t) != (uint32_t)(stored - j->stored->tables))
            continue;
        for (uint32_t i = 0; i < table->index_count; i++) {
            if (is_listed(list, &table->indexes[i]) || !has_fields(j, stored, &table->indexes[i]))
                continue;
            if (list->count == SCHEMA_INDEXES_MAX)
                return false;
            list->indexes[list->count++] = &table->indexes[i];
        }
    }
    return true;
}

#define INDEX_OPTIONS_MAX 2

/* Adds an option to the index, unless its content is all zeros. */
static void add_option(struct joining *j, Schema__Index *to, uint32_t number, const void *content,
                       size_t length_bytes) {
    uint8_t *data = build_keep(&j->build, 2 + length_bytes, 1);
    if (memcmp(data, content, length_bytes) == 0)
        return;
    data[0] = (uint8_t)(length_bytes | 0x80); /* a varint of two bytes */
    data[1] = (uint8_t)(length_bytes >> 7);
    memcpy(data + 2, content, length_bytes);
    if (to->base.unknown_fields == NULL)
        to->base.unknown_fields =
            build_keep(&j->build, INDEX_OPTIONS_MAX, sizeof to->base.unknown_fields[0]);
    to->base.unknown_fields[to->base.n_unknown_fields++] = (ProtobufCMessageUnknownField){
        number, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED, 2 + length_bytes, data};
}

/* Returns how many bytes of the field an index keeps if it is a slot of the joined message, and otherwise
 * 0. The bound never shrinks, because calls of older versions scan the same index. */
static uint16_t slot_bound(const struct schema_table *stored, const Schema__Message *joined,
                           const struct schema_field *field) {
    uint32_t bound = field->max_bytes;
    for (uint32_t i = 0; stored != NULL && i < stored->index_count; i++)
        for (uint32_t p = 0; p < stored->indexes[i].named_count; p++) {
            const struct schema_part *part = &stored->indexes[i].parts[p];
            if (part->field->number == field->number && index_extended_bound(part) > bound)
                bound = index_extended_bound(part);
        }
    for (size_t i = 0; i < joined->n_field; i++)
        if (joined->field[i]->number == (int32_t)field->number &&
            build_option(joined->field[i]->options, OPTION_SLOT_BYTES,
                         PROTOBUF_C_WIRE_TYPE_32BIT) != NULL)
            return (uint16_t)bound;
    return 0;
}

static Schema__Index *join_index(struct joining *j, const struct schema_table *stored,
                                 const struct schema_index *from, const Schema__Message *message) {
    uint8_t *optional = build_keep(&j->build, from->named_count, sizeof *optional);
    uint16_t *bounds = build_keep(&j->build, from->named_count, sizeof *bounds);
    Schema__Index *to = build_keep(&j->build, 1, sizeof *to);
    schema__index__init(to);
    to->name = (char *)from->name;
    to->n_fields = from->named_count;
    to->fields = build_keep(&j->build, from->named_count, sizeof(void *));
    for (uint32_t p = 0; p < from->named_count; p++) {
        to->fields[p] = join_field_name(message, from->parts[p].field);
        optional[p] = from->parts[p].optional;
        bounds[p] = j->indexes_slots ? slot_bound(stored, message, from->parts[p].field) : 0;
    }
    add_option(j, to, OPTION_OPTIONAL_PARTS, optional, from->named_count * sizeof *optional);
    add_option(j, to, OPTION_SLOT_BOUNDS, bounds, from->named_count * sizeof *bounds);
    return to;
}

/* Either table may be NULL. */
static void join_indexes(struct joining *j, const struct schema_table *stored,
                         const struct schema_table *next, Schema__Message *message) {
    Schema__Table *table = message->options->table;
    struct index_list list = {.count = 0};
    for (; next != NULL && list.count < next->index_count; list.count++)
        list.indexes[list.count] = &next->indexes[list.count];
    const uint32_t own_count = list.count;
    for (uint32_t i = 0; stored != NULL && i < j->keeping_count; i++) {
        if (keep_indexes(j, stored, j->keeping[i], &list))
            continue;
        j->crowded_table = schema_table_name(j->stored, stored);
        JOIN_REFUSE(j, INDEXES,
                    "%s would have more than %d indexes, counting those that versions with durable "
                    "methods keep: prune first",
                    message->name, SCHEMA_INDEXES_MAX);
    }
    table->n_index = list.count;
    table->index = build_keep(&j->build, list.count, sizeof(void *));
    for (uint32_t i = 0; i < list.count; i++) {
        Schema__Index *index = table->index[i] = join_index(j, stored, list.indexes[i], message);
        index->has_unique = index->unique = i < own_count && list.indexes[i]->unique;
    }
}

/* ---- a table ---- */

/* Names that the table had, without the one that it gets. */
static void join_names(struct joining *j, const struct schema_table *stored, const char *name,
                       Schema__Table *to) {
    if (stored == NULL || j->prune)
        return;
    const char *now = schema_table_name(j->stored, stored);
    to->was = build_keep(&j->build, stored->was_count + 1u, sizeof(void *));
    for (uint32_t i = 0; i < stored->was_count; i++)
        if (strcmp(stored->was[i], name) != 0)
            to->was[to->n_was++] = stored->was[i];
    if (strcmp(now, name) != 0)
        to->was[to->n_was++] = (char *)now;
}

static Schema__Message *join_tables(struct joining *j, const struct schema_table *stored,
                                    const struct schema_table *next) {
    const struct schema_table *one = next != NULL ? next : stored;
    const char *name = schema_table_name(next != NULL ? j->next : j->stored, one);
    if (stored != NULL && next != NULL)
        check_keys(j, stored, next, name);
    bool narrows = next != NULL && j->narrowing != NULL && j->narrowing[next - j->next->tables];
    struct join_pair pair = {stored != NULL && !narrows ? stored->message : NULL,
                             next != NULL ? next->message : NULL, name,
                             stored != NULL ? stored->message : NULL};
    if (pair.stored != NULL && next != NULL && !j->indexes_slots) {
        check_bounded(j, stored, next->message, name);
        check_bounded(j, next, stored->message, name);
    }
    size_t room_bytes = strlen(j->next->name) + strlen(name) + 3;
    char *full = build_keep(&j->build, 1, room_bytes);
    snprintf(full, room_bytes, ".%s.%s", j->next->name, name);
    Schema__Message *to = join_messages(j, pair, full);
    to->name = (char *)name;
    to->options = build_keep(&j->build, 1, sizeof *to->options);
    schema__message_options__init(to->options);
    Schema__Table *table = to->options->table = build_keep(&j->build, 1, sizeof *table);
    schema__table__init(table);
    table->has_max_rows = one->max_rows > 0;
    table->max_rows = one->max_rows;
    table->n_key = one->key_count;
    table->key = build_keep(&j->build, one->key_count, sizeof(void *));
    for (uint32_t i = 0; i < one->key_count; i++)
        table->key[i] = join_field_name(to, one->key[i]);
    join_indexes(j, stored, next, to);
    join_names(j, stored, name, table);
    return to;
}

/* ---- which table of the next version is which ---- */

struct matching {
    struct joining *j;
    uint32_t next[SCHEMA_TABLES_MAX]; /* for each stored table; SCHEMA_NOWHERE: hidden */
    bool found[SCHEMA_TABLES_MAX];    /* for each table of the next version */
};

static bool had_name(const struct schema_table *table, const char *name) {
    for (uint32_t i = 0; i < table->was_count; i++)
        if (strcmp(table->was[i], name) == 0)
            return true;
    return false;
}

/* The stored table that has the name, or has had it. */
static uint32_t find_name(const struct schema *stored, const char *name, bool had) {
    for (uint32_t i = 0; i < stored->table_count; i++)
        if (had ? had_name(&stored->tables[i], name)
                : strcmp(schema_table_name(stored, &stored->tables[i]), name) == 0)
            return i;
    return SCHEMA_NOWHERE;
}

static void match(struct matching *m, uint32_t table, const char *by, bool had) {
    const struct schema *next = m->j->next;
    const char *name = schema_table_name(next, &next->tables[table]);
    uint32_t place = m->found[table] ? SCHEMA_NOWHERE : find_name(m->j->stored, by, had);
    if (place == SCHEMA_NOWHERE)
        return;
    if (m->next[place] != SCHEMA_NOWHERE)
        JOIN_REFUSE(m->j, NAME,
                    "%s: rows of %s are now those of %s: take another name, or prune first", name,
                    by, schema_table_name(next, &next->tables[m->next[place]]));
    m->next[place] = table;
    m->found[table] = true;
}

/* By the name it has, then by those that either of them had. */
static void match_all(struct matching *m) {
    const struct schema *stored = m->j->stored, *next = m->j->next;
    memset(m->next, 0xff, sizeof m->next);
    for (uint32_t pass = 0; stored != NULL && pass < 4; pass++)
        for (uint32_t i = 0; i < next->table_count; i++) {
            const struct schema_table *table = &next->tables[i];
            const char *name = schema_table_name(next, table);
            if (pass % 2 == 0)
                match(m, i, name, pass == 2);
            for (uint32_t w = 0; pass % 2 == 1 && w < table->was_count; w++) {
                uint32_t old = find_name(stored, table->was[w], false);
                if (pass == 1 && m->found[i] && old != SCHEMA_NOWHERE)
                    JOIN_REFUSE(m->j, NAME, "%s: it was %s, but there is a %s already: prune first",
                                name, table->was[w], name);
                match(m, i, table->was[w], pass == 3);
            }
        }
}

/* ---- all of it ---- */

static void join_all(struct joining *j, struct schema_stored *ret_stored) {
    Schema__File file = SCHEMA__FILE__INIT, *files = &file;
    Schema__FileSet set = SCHEMA__FILE_SET__INIT;
    struct matching m = {.j = j};
    uint32_t stored_count = j->stored != NULL ? j->stored->table_count : 0;
    match_all(&m);
    file.name = "rows";
    file.package = (char *)j->next->name;
    file.syntax = "proto3";
    file.message_type =
        build_keep(&j->build, (size_t)stored_count + j->next->table_count, sizeof(void *));
    for (uint32_t i = 0; i < stored_count + j->next->table_count; i++) {
        const struct schema_table *s = i < stored_count ? &j->stored->tables[i] : NULL, *n = NULL;
        if (i >= stored_count && !m.found[i - stored_count])
            n = &j->next->tables[i - stored_count];
        else if (i < stored_count && m.next[i] != SCHEMA_NOWHERE)
            n = &j->next->tables[m.next[i]];
        if (n == NULL && (s == NULL || j->prune))
            continue;
        if (file.n_message_type == SCHEMA_TABLES_MAX)
            JOIN_REFUSE(j, TABLES,
                        "with tables that are hidden there would be more than %d: prune first",
                        SCHEMA_TABLES_MAX);
        ret_stored->before[file.n_message_type] = s != NULL ? i : SCHEMA_NOWHERE;
        file.message_type[file.n_message_type++] = join_tables(j, s, n);
    }
    ret_stored->table_count = (uint32_t)file.n_message_type;
    join_types(j, &file);
    set.n_file = 1;
    set.file = &files;
    size_t set_bytes = schema__file_set__get_packed_size(&set);
    bool abi_2 = j->next->abi == 2 || (j->stored != NULL && j->stored->abi == 2);
    ret_stored->length_bytes = set_bytes + (abi_2 ? SCHEMA_ABI_2_MARK_BYTES : 0);
    ret_stored->bytes = malloc(ret_stored->length_bytes);
    if (ret_stored->bytes == NULL)
        build_no_memory(&j->build);
    schema__file_set__pack(&set, ret_stored->bytes);
    memcpy(ret_stored->bytes + set_bytes, SCHEMA_ABI_2_MARK, ret_stored->length_bytes - set_bytes);
}

/* Whether rows and indexes of the joined tables keep to the limits. */
static bool check_limits(const struct schema_stored *made, struct schema_error *error) {
    struct schema *schema = build_open(made->bytes, made->length_bytes, true, error);
    if (schema == NULL && !error->no_memory) {
        error->refusal = SCHEMA_REFUSAL_ROWS;
        size_t used = strlen(error->text);
        snprintf(error->text + used, sizeof error->text - used,
                 ". Fields of earlier versions count, too: prune first");
    }
    schema_close(schema);
    return schema != NULL;
}

static bool make_stored(struct joining *j, struct schema_stored *ret_stored,
                        struct schema_error *ret_error) {
    *ret_error = (struct schema_error){.text = "no memory for the schema", .no_memory = true};
    memset(ret_stored, 0, sizeof *ret_stored);
    struct schema *arena = calloc(1, sizeof *arena);
    if (arena == NULL)
        return false;
    ret_error->no_memory = false;
    j->build = (struct build){.schema = arena, .error = ret_error};
    j->refused_field = ret_stored->refused_field;
    if (setjmp(j->build.out) == 0) /* NOLINT(cert-err52-cpp) */
        join_all(j, ret_stored);
    ret_stored->crowded_table = j->crowded_table;
    schema_close(arena);
    if (ret_stored->bytes != NULL && check_limits(ret_stored, ret_error))
        return true;
    free(ret_stored->bytes);
    ret_stored->bytes = NULL;
    return false;
}

bool schema_stored_next(const struct schema *stored, const struct schema *next, bool prune,
                        struct schema_stored *ret_stored, struct schema_error *ret_error) {
    struct joining j = {.stored = stored, .next = next, .prune = prune};
    return make_stored(&j, ret_stored, ret_error);
}

bool schema_stored_next_keeping(const struct schema *stored, const struct schema *next,
                                const struct schema *const *keeping, uint32_t keeping_count,
                                bool indexes_slots, struct schema_stored *ret_stored,
                                struct schema_error *ret_error) {
    struct joining j = {.stored = stored,
                        .next = next,
                        .keeping = keeping,
                        .keeping_count = keeping_count,
                        .indexes_slots = indexes_slots};
    return make_stored(&j, ret_stored, ret_error);
}

bool schema_stored_prune(const struct schema *stored, const struct schema *next,
                         const bool *narrowing, struct schema_stored *ret_stored,
                         struct schema_error *ret_error) {
    struct joining j = {.stored = stored,
                        .next = next,
                        .prune = true,
                        .narrowing = narrowing,
                        .indexes_slots = true};
    return make_stored(&j, ret_stored, ret_error);
}

struct schema *schema_stored_open(const void *bytes, size_t length_bytes, bool *ret_no_memory) {
    struct schema_error error;
    struct schema *schema = build_open(bytes, length_bytes, true, &error);
    if (ret_no_memory != NULL)
        *ret_no_memory = error.no_memory;
    return schema;
}

uint32_t schema_stored_place(const struct schema *stored, const struct schema *active,
                             uint32_t table) {
    const char *name = schema_table_name(active, &active->tables[table]);
    uint32_t place = find_name(stored, name, false);
    return place != SCHEMA_NOWHERE ? place : find_name(stored, name, true);
}
