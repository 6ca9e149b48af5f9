#include "runtime/exec/lookahead.h"

#include <string.h>

#include "runtime/exec/callers.h"
#include "runtime/internal.h"
#include "schema/codec/bytes.h"
#include "schema/codec/varint.h"

enum {
    FIELDS = 32,       /* higher field numbers are ignored */
    ELEMENTS_MAX = 32, /* later nested messages are ignored */
    REQUEST_MAX_BYTES = 2048,
    GROUP_BODIES = 32,
    GROUP_KEYS = 48, /* a group with this many keys takes no further request */
    KEYS_MAX = 96,
    READ_BODIES = 256,
    SCORE_GAIN = 3, /* a rule survives if it holds for a quarter of the calls */
    SCORE_TRUSTED = 4,
    SCORE_MAX = 16
};

/* ---- requests, read without their schema ---- */

struct value {
    uint64_t number;      /* or the length of `bytes` */
    const uint8_t *bytes; /* NULL: it is a number */
};

struct request_fields {
    uint64_t present; /* bits and indexes as in lookahead_rule.sources */
    struct value values[2 * FIELDS];
    uint32_t element_count;
    struct { /* the length-delimited fields, which may be messages */
        uint32_t number;
        struct bytes bytes;
    } elements[ELEMENTS_MAX];
};

/* False at the end of the input, or where it is malformed. */
static inline bool read_field(struct bytes *in, uint64_t *ret_number, struct value *ret_value) {
    uint64_t tag, length_bytes;
    if (in->at == in->end || !varint_take(in, &tag))
        return false;
    *ret_number = tag >> 3;
    *ret_value = (struct value){0};
    if ((tag & 7) == WIRE_VARINT)
        return varint_take(in, &ret_value->number);
    const bool delimited = (tag & 7) == WIRE_DELIMITED;
    length_bytes = (tag & 7) == WIRE_FIXED64 ? sizeof(uint64_t) : sizeof(uint32_t);
    if ((delimited && !varint_take(in, &length_bytes)) ||
        length_bytes > (uint64_t)(in->end - in->at))
        return false;
    if (delimited)
        *ret_value = (struct value){length_bytes, in->at};
    else
        for (uint32_t i = 0; i < length_bytes; i++)
            ret_value->number |= (uint64_t)in->at[i] << 8 * i;
    in->at += length_bytes;
    return true;
}

/* `first` is 0 for the request, and FIELDS for a nested message. */
static void read_message(struct request_fields *fields, struct bytes in, uint32_t first) {
    struct value value;
    for (uint64_t number; read_field(&in, &number, &value);) {
        if (number == 0 || number >= FIELDS)
            continue;
        fields->present |= UINT64_C(1) << (first + number);
        fields->values[first + number] = value;
        if (first == 0 && value.bytes != NULL && fields->element_count < ELEMENTS_MAX) {
            fields->elements[fields->element_count].number = (uint32_t)number;
            fields->elements[fields->element_count++].bytes =
                (struct bytes){value.bytes, value.bytes + value.number};
        }
    }
}

static void read_request(struct request_fields *fields, const uint8_t *bytes, size_t length_bytes) {
    fields->present = fields->element_count = 0;
    if (length_bytes > REQUEST_MAX_BYTES)
        length_bytes = REQUEST_MAX_BYTES;
    if (length_bytes > 0)
        read_message(fields, (struct bytes){bytes, bytes + length_bytes}, 0);
}

static void read_element(struct request_fields *fields, uint32_t element) {
    fields->present &= UINT32_MAX;
    read_message(fields, fields->elements[element].bytes, FIELDS);
}

/* Stores a value in a field of a zeroed key. False: the field cannot have this value. */
static inline bool put_value(const struct schema_field *field, struct value value, uint8_t *key) {
    const uint32_t half = (uint32_t)value.number;
    if (field->kind == SCHEMA_TEXT || field->kind == SCHEMA_BYTES) {
        if (value.bytes == NULL || value.number > field->max_bytes)
            return false;
        memcpy(key + field->offset, value.bytes, value.number);
        if (field->kind == SCHEMA_BYTES)
            memcpy(key + field->length_offset, &half, sizeof half);
        return true;
    }
    if (field->value_bytes == sizeof value.number)
        memcpy(key + field->offset, &value.number, sizeof value.number);
    else if (field->value_bytes == sizeof half)
        memcpy(key + field->offset, &half, sizeof half);
    else
        key[field->offset] = value.number != 0;
    return value.bytes == NULL;
}

/* NULL if the application has no such table, or prefetching does not apply to it. */
static const struct row_table *eligible_table(const struct row_application *application,
                                              uint32_t number) {
    if (number >= application->schema->table_count)
        return NULL;
    const struct row_table *table = &application->tables[number];
    return table->schema->key_count <= LOOKAHEAD_KEY_FIELDS &&
                   runtime_table_is_large(table->rows.list[0].rows)
               ? table
               : NULL;
}

/* ---- learning ---- */

/* Fills in the rule's sources. False: some field of the key has none. */
static bool find_sources(const struct request_fields *fields, const struct schema_table *schema,
                         const uint8_t *key, struct lookahead_rule *rule) {
    for (uint32_t i = 0; i < schema->key_count; i++) {
        const struct schema_field *field = schema->key[i];
        rule->sources[i] = 0;
        for (uint64_t left = fields->present; left != 0; left &= left - 1) {
            uint8_t built[SCHEMA_LONG_KEY_MAX_BYTES];
            memset(built + field->offset, 0, field->value_bytes);
            if (put_value(field, fields->values[__builtin_ctzll(left)], built) &&
                memcmp(built + field->offset, key + field->offset, field->value_bytes) == 0)
                rule->sources[i] |= left & -left;
        }
        if (rule->sources[i] == 0)
            return false;
    }
    return true;
}

/* Narrows a rule that agrees with the observation, which removes coincidences, or adds a new one. */
static void merge_rule(struct lookahead *lookahead, const struct lookahead_rule *observed,
                       uint32_t key_count) {
    struct lookahead_method *method = lookahead->sampled;
    for (uint32_t r = 0; r < method->rule_count; r++) {
        struct lookahead_rule *rule = &method->rules[r];
        bool agrees = rule->table == observed->table && rule->nested == observed->nested;
        for (uint32_t i = 0; i < key_count; i++)
            agrees &= (rule->sources[i] & observed->sources[i]) != 0;
        if (!agrees)
            continue;
        for (uint32_t i = 0; i < key_count; i++)
            rule->sources[i] &= observed->sources[i];
        rule->confirmed = true;
        return;
    }
    if (method->rule_count < LOOKAHEAD_RULES) {
        method->rules[method->rule_count++] = *observed;
        lookahead->rule_count++;
    }
}

void runtime_lookahead_learn(struct runtime *runtime, uint32_t number, const void *key) {
    struct lookahead *lookahead = &runtime->lookahead;
    const struct row_table *table = eligible_table(runtime->context.method->application, number);
    struct lookahead_rule observed = {.table = number, .confirmed = true};
    struct request_fields fields;
    if (table == NULL || lookahead->keys_left == 0)
        return;
    lookahead->keys_left--;
    read_request(&fields, lookahead->request, lookahead->request_bytes);
    for (uint32_t i = 0; !find_sources(&fields, table->schema, key, &observed); i++) {
        if (i == fields.element_count)
            return;
        read_element(&fields, i);
        observed.nested = (uint8_t)fields.elements[i].number;
    }
    merge_rule(lookahead, &observed, table->schema->key_count);
}

void runtime_lookahead_end_sample(struct lookahead *lookahead) {
    struct lookahead_method *method = lookahead->sampled;
    for (uint32_t r = method->rule_count; r-- > 0;) {
        struct lookahead_rule *rule = &method->rules[r];
        int score = rule->score + (rule->confirmed ? SCORE_GAIN : -1);
        rule->score = (uint8_t)(score < SCORE_MAX ? score : SCORE_MAX);
        rule->confirmed = false;
        if (score == 0) {
            *rule = method->rules[--method->rule_count];
            lookahead->rule_count--;
        }
    }
    lookahead->sampled = NULL;
}

/* ---- predicting ---- */

struct group {
    uint32_t count;
    struct table_lookup lookups[KEYS_MAX];
    uint64_t *free; /* in `keys` */
    uint64_t keys[KEYS_MAX * KEY_WORDS];
};

static void add_key(struct group *group, const struct row_table *table,
                    const struct lookahead_rule *rule, const struct request_fields *fields) {
    const struct schema_table *schema = table->schema;
    const size_t words = (schema->key_bytes + 7) / 8;
    struct_clear_words(group->free, words * sizeof(uint64_t));
    for (uint32_t i = 0; i < schema->key_count; i++) {
        const uint64_t sources = rule->sources[i] & fields->present; /* zeros are not sent */
        if (sources != 0 && !put_value(schema->key[i], fields->values[__builtin_ctzll(sources)],
                                       (uint8_t *)group->free))
            return;
    }
    runtime_table_lookup_begin(&group->lookups[group->count++], table->rows.list[0].rows,
                               group->free);
    group->free += words;
}

/* Applies the rules for the request itself (`nested` is 0), or for one of its nested messages. */
static void apply_rules(struct group *group, const struct row_application *application,
                        const struct lookahead_method *method, const struct request_fields *fields,
                        uint32_t nested) {
    for (uint32_t r = 0; r < method->rule_count && group->count < KEYS_MAX; r++) {
        const struct lookahead_rule *rule = &method->rules[r];
        if (rule->nested != nested || rule->score < SCORE_TRUSTED)
            continue;
        const struct row_table *table = eligible_table(application, rule->table);
        if (table != NULL)
            add_key(group, table, rule, fields);
    }
}

/* May be beyond the end of a malformed body. */
static uint32_t payload_offset(const struct runtime_body *body, uint16_t flags) {
    const char *caller;
    uint32_t at = wire_body_caller_at(body->bytes, body->length_bytes, flags), caller_bytes;
    if ((flags & WIRE_BODY_CALLER) && at < body->length_bytes)
        at += caller_read_prefix((const uint8_t *)body->bytes + at, body->length_bytes - at,
                                 &caller, &caller_bytes);
    return at;
}

static void add_body(struct group *group, const struct runtime *runtime,
                     const struct runtime_body *body) {
    struct wire_body_header header;
    struct request_fields fields;
    if (body->length_bytes < sizeof header)
        return;
    memcpy(&header, body->bytes, sizeof header);
    const struct method_entry *entry = runtime_method_find(runtime, header.service, header.method);
    if (entry == NULL || entry->schema == NULL)
        return;
    const struct lookahead_method *method = &runtime->lookahead.methods[entry->lookahead_slot];
    uint32_t at = payload_offset(body, header.flags), nested = 0;
    if (method->rule_count == 0 || at >= body->length_bytes)
        return;
    read_request(&fields, (const uint8_t *)body->bytes + at, body->length_bytes - at);
    apply_rules(group, entry->application, method, &fields, 0);
    for (uint32_t r = 0; r < method->rule_count; r++)
        nested |= UINT32_C(1) << method->rules[r].nested;
    for (uint32_t i = 0; nested > 1 && i < fields.element_count; i++)
        if (nested >> fields.elements[i].number & 1) {
            read_element(&fields, i);
            apply_rules(group, entry->application, method, &fields, fields.elements[i].number);
        }
}

uint32_t runtime_lookahead_prefetch(struct runtime *runtime, const struct runtime_body *bodies,
                                    uint32_t count) {
    struct group group;
    uint32_t done = 0;
    group.count = 0;
    group.free = group.keys;
    if (count > GROUP_BODIES)
        count = GROUP_BODIES;
    for (uint32_t i = 0; i < count; i++)
        __builtin_prefetch(bodies[i].bytes);
    while (done < count && group.count < GROUP_KEYS)
        add_body(&group, runtime, &bodies[done++]);
    runtime->lookahead.found_count += runtime_table_prefetch(group.lookups, group.count);
    return done;
}

/* A caller's key is stored under a hash that would cost more than the cache miss. */
void runtime_lookahead_prefetch_key(const struct runtime *runtime,
                                    const struct runtime_body *body) {
    struct wire_body_header header;
    if (body->length_bytes < sizeof header + sizeof(struct wire_body_extension))
        return;
    memcpy(&header, body->bytes, sizeof header);
    if ((header.flags & (WIRE_BODY_EXTENDED | WIRE_BODY_CALLER)) == WIRE_BODY_EXTENDED)
        runtime_key_store_prefetch(runtime,
                                   (const uint8_t *)body->bytes + sizeof header +
                                       offsetof(struct wire_body_extension, idempotency_key));
}

static void read_key(const struct runtime *runtime, const struct runtime_body *body,
                     enum key_read_ahead part) {
    struct wire_body_header header;
    const uint8_t *bytes = body->bytes;
    if (body->length_bytes < sizeof header + sizeof(struct wire_body_extension))
        return;
    memcpy(&header, bytes, sizeof header);
    if (!(header.flags & WIRE_BODY_EXTENDED))
        return;

    const uint8_t *key =
        bytes + sizeof header + offsetof(struct wire_body_extension, idempotency_key);
    const uint32_t at = wire_body_caller_at(bytes, body->length_bytes, header.flags);
    const char *caller;
    uint32_t caller_bytes;
    if ((header.flags & WIRE_BODY_CALLER) && at < body->length_bytes &&
        caller_read_prefix(bytes + at, body->length_bytes - at, &caller, &caller_bytes) != 0)
        runtime_sealed_keys_read_ahead(runtime, runtime_callers_key(key, caller).bytes, part);
    else
        runtime_sealed_keys_read_ahead(runtime, key, part);
}

uint32_t runtime_lookahead_read_keys(const struct runtime *runtime,
                                     const struct runtime_body *bodies, uint32_t count) {
    if (!runtime_sealed_keys_are_in_demand(runtime))
        return count;
    count = count < READ_BODIES ? count : READ_BODIES;
    for (uint32_t i = 0; i < count; i++)
        read_key(runtime, &bodies[i], KEY_READ_AHEAD_DIRECTORY);
    for (uint32_t i = 0; i < count; i++)
        read_key(runtime, &bodies[i], KEY_READ_AHEAD_RECORD);
    return count;
}
