/* schema: the compiled form of a .proto file: messages as flat structs, tables with their keys
 * and indexes, and methods. protoc-gen-maroon generates an application's header from it, and
 * nodes use it to read and write the same structs, so the two layouts always agree.
 *
 *   descriptor set --schema_open--> schema        protobuf bytes <--schema_decode, _encode--> struct
 *
 * A flat struct has C's natural alignment and no pointers. Its fields are in declaration order,
 * except that a table's key comes first and the row's change number (`mrn_change`) last.
 *
 *   string      char x[max_bytes + 1], NUL-terminated
 *   bytes       uint32_t x_bytes; uint8_t x[max_bytes]
 *   repeated T  uint32_t x_count; T x[max_count]
 *   optional T, and each message:  bool has_x; T x
 *   in a oneof: like optional; at most one member is present
 *
 * ABI 2 adds float, double, and spans for unbounded values (spans.h, docs/internals/abi.md).
 *
 * Purity: memory only.
 * Threads: one thread builds a schema. After that it is immutable, and any thread may read it.
 * Ownership: the schema owns everything that it points to, until schema_close.
 * Errors: struct schema_error, whose text names the message, the field and the reason. */
#ifndef MAROON_SCHEMA_H
#define MAROON_SCHEMA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <maroon/application.h>
#include <maroon/module.h>

#include "schema/access.h"
#include "schema/clock.h"
#include "schema/well_known.h"

#define SCHEMA_ERROR_BYTES 512
#define SCHEMA_NAME_BYTES 512
#define SCHEMA_PATH_MAX 40
#define SCHEMA_MESSAGE_MAX_BYTES (UINT32_C(256) << 10)
#define SCHEMA_DEPTH_MAX 16
#define SCHEMA_TABLES_MAX 100
#define SCHEMA_METHODS_MAX 1000
#define SCHEMA_DECLARED_MAX 5000       /* messages and enums in all files */
#define SCHEMA_FIELDS_MAX 10000        /* fields in use, and enum values */
#define SCHEMA_INDEXES_MAX 16          /* per table */
#define SCHEMA_INDEX_KEY_MAX_BYTES 256 /* the indexed fields plus the table's key */
/* ABI 2 has these limits instead of MRN_TABLE_KEY_MAX_BYTES and SCHEMA_INDEX_KEY_MAX_BYTES. */
#define SCHEMA_LONG_KEY_MAX_BYTES 160
#define SCHEMA_LONG_INDEX_KEY_MAX_BYTES 512

enum schema_kind { /* a value's C type */
                   SCHEMA_BOOL,
                   SCHEMA_INT32,
                   SCHEMA_UINT32,
                   SCHEMA_ENUM,
                   SCHEMA_INT64,
                   SCHEMA_UINT64,
                   SCHEMA_TEXT,
                   SCHEMA_BYTES,
                   SCHEMA_MESSAGE,
                   SCHEMA_FLOAT, /* the last three need ABI 2 */
                   SCHEMA_DOUBLE,
                   SCHEMA_SPAN
};

/* What a field of kind SCHEMA_SPAN refers to. */
enum schema_span_kind {
    SCHEMA_SPAN_NONE,
    SCHEMA_SPAN_TEXT,
    SCHEMA_SPAN_BYTES,
    SCHEMA_SPAN_LIST,
    SCHEMA_SPAN_MAP,    /* a list of entries, which are messages with a key and a value */
    SCHEMA_SPAN_MESSAGE /* one message, which would otherwise contain itself */
};

enum schema_coding { /* a value's protobuf encoding */
                     SCHEMA_VARINT,
                     SCHEMA_ZIGZAG,
                     SCHEMA_FIXED,
                     SCHEMA_DELIMITED
};

#define SCHEMA_NOWHERE UINT32_MAX

struct schema_message;
struct schema_enum;
struct schema_codec_plan;
struct schema_span_calls;
struct schema_queue;
struct http_headers;

struct schema_field {
    const char *name;
    uint32_t number;
    enum schema_kind kind;
    enum schema_coding coding;
    const struct schema_message *message; /* for SCHEMA_MESSAGE */
    const struct schema_enum *values;     /* for SCHEMA_ENUM */
    uint32_t max_bytes;                   /* for SCHEMA_TEXT and SCHEMA_BYTES */
    uint32_t max_count;                   /* 0: not repeated */
    uint32_t choice;                      /* its oneof, numbered from 1; 0: none */
    uint32_t offset;                      /* of the value, or of the first element */
    uint32_t value_bytes;
    uint32_t has_offset, count_offset, length_offset; /* SCHEMA_NOWHERE: it has none */
    /* For SCHEMA_SPAN, where max_bytes and max_count are 0 and `message` is NULL. */
    enum schema_span_kind span;
    uint32_t limit; /* the declared bound on its count; 0: none */
    /* For a LIST, MAP or MESSAGE span: one element, at offset 0. Its value_bytes is the stride. */
    const struct schema_field *element;
};

static inline bool schema_is_integer(const struct schema_field *field) {
    return field->kind >= SCHEMA_INT32 && field->kind <= SCHEMA_UINT64;
}

struct schema_message {
    const char *name;            /* fully qualified: shop.v1.Order */
    struct schema_field *fields; /* in struct order */
    uint32_t *by_number;         /* indexes into `fields`, sorted by field number */
    uint32_t field_count;
    uint32_t bytes, align;
    uint32_t change_offset;               /* SCHEMA_NOWHERE: not a table */
    bool chooses;                         /* it has a oneof, or holds a message that does */
    bool spans;                           /* it has a span, or holds a message that does */
    bool plain;                           /* no field is repeated, optional or a message */
    enum well_known well_known;           /* according to its name */
    const struct schema_codec_plan *plan; /* codec/plan.h */
    const void *declared;                 /* private to lib/schema */
};

struct schema_enum {
    const char *name; /* fully qualified */
    const void *declared;
};

struct schema_piece { /* up to eight bytes of a part, within one word of the key */
    uint32_t offset;  /* in the row; the change number follows, so an 8-byte load is safe */
    uint32_t lies;    /* the exact offset of these bytes in the row */
    uint8_t bytes;
    uint8_t word, right, left; /* shift the loaded value right, then left, into this word */
    enum schema_piece_kind { SCHEMA_PIECE_NUMBER, SCHEMA_PIECE_TEXT, SCHEMA_PIECE_BOOL } kind;
    bool first;      /* it starts its part */
    uint64_t shared; /* all ones if the previous piece is in the same word */
    uint64_t mask, sign;
};

/* The bytes of an integer that fall within one word of a key: (load rotated left & mask) ^ flip. */
struct schema_term {
    uint32_t offset; /* of an 8-byte load, as for a piece */
    uint8_t word, rotation;
    uint64_t mask, flip;
    uint64_t shared; /* all ones if the previous term is in the same word */
};

struct schema_part { /* a field in the key of an index */
    const struct schema_field *field;
    uint32_t at_bytes, bytes;
    uint64_t sign;      /* the bit to flip so that negative numbers sort first */
    uint32_t offset;    /* of the field */
    bool text;          /* the field is a string */
    uint32_t piece_end; /* the number of pieces up to the end of this part */
    /* ABI 2: the part starts with the field's `has` flag. In a stored schema, a field can have a flag
     * that an index ignores, because only another version declares it optional. */
    bool optional;
    const struct schema_field *seconds, *nanos; /* of a Timestamp or Duration; otherwise NULL */
};

struct schema_index {
    const char *name;
    bool unique;
    uint32_t named_count; /* parts that the index declares; the table's key follows them */
    uint32_t named_bytes;
    struct schema_part *parts;
    uint32_t part_count;
    struct schema_piece *pieces;
    bool lasting;       /* all parts belong to the table's key, so updates never affect it */
    uint32_t words;     /* length of its key, in 64-bit words */
    uint64_t last_mask; /* the used bits of the last word */
    struct schema_piece *key_pieces; /* of the table's key */
    uint32_t key_piece_count;
    /* ABI 2: a part is optional, bytes or a float. Such an index has no pieces (index_extended.c). */
    bool extended;
    uint32_t key_bytes; /* of its table */
    /* If all parts are integers or times, these make the key, provided that optional ones are set.
     * Otherwise there are none. */
    struct schema_term *terms;
    uint32_t term_count;
    bool whole_words; /* each word of the key is a 64-bit integer */
};

struct schema_table {
    const struct schema_message *message;
    const struct schema_field **key;
    uint32_t key_count, key_bytes; /* the key is at the start of the struct */
    bool word_key;                 /* the key is one 64-bit integer */
    bool half_key;                 /* the key is one 32-bit integer */
    bool exact_key;   /* the key has only integers and no padding, so schema_copy_key is a memcpy */
    bool simple;      /* word_key, exact_value, and no indexes */
    bool exact_value; /* the message is plain, and every byte after the key is in an integer */
    /* For each byte after the key: 0 within an integer field, otherwise 0xff. NULL unless the
     * message is plain. */
    const uint8_t *checked_mask;
    uint32_t max_rows;
    struct schema_index *indexes;
    uint32_t index_count;
    char *const *was; /* its former names */
    uint32_t was_count;
    /* ABI 2. Both point into `indexes`, and are NULL without the option and in a stored schema. */
    const struct schema_index *by_key;  /* `ordered`: its fields are those of the key */
    const struct schema_index *expiry;  /* `expires`: its only named field is that Timestamp */
    const struct schema_field *expires; /* that field, or NULL */
    bool archives;                      /* it has both `expires` and `archive` */
    bool has_check;                     /* only generators use it */
};

#define SCHEMA_IDEMPOTENCY_SPAN_MAX_S 31536000
#define SCHEMA_WORK_DEFAULT 100000000 /* a rule of level 9 */

struct schema_method {
    const char *service, *name; /* `service` is fully qualified */
    const struct schema_message *request, *response;
    bool reads;              /* NO_SIDE_EFFECTS */
    bool durable, internal;  /* maroon/options.proto */
    bool action, idempotent; /* its service has (maroon.actions); IDEMPOTENT */
    const char *every;       /* its schedule; "": none */
    struct schema_zone zone; /* of `every` */
    uint32_t (*call)(const void *request, void *response); /* NULL until it is bound */
    uint32_t idempotency_span_s;                           /* 0: the cluster's setting */
    uint32_t work;                    /* (maroon.work), and at least SCHEMA_WORK_DEFAULT */
    struct schema_access allow;       /* (maroon.allow), in either ABI; levels below 8 ignore it */
    const struct schema_queue *queue; /* queue.h; NULL: it has none */
    const struct schema_field *partition_key; /* of `request` (partition.h); NULL: it has none */
    const struct http_headers
        *headers; /* http_options.h; NULL: no route, or no header in `response` */
};

struct schema {
    const char *file, *package; /* of the main file, which is the last in the set */
    char name[64];              /* of the application: the package without its version */
    uint32_t version;
    uint32_t abi;       /* 1 or 2 */
    uint32_t semantics; /* (maroon.semantics); 1 if the file does not set it */
    bool is_strict;     /* it has (maroon.strict) and semantics 2 */
    bool has_rules;     /* if so, every method that is not internal has an access rule */
    /* The messages in use. Each follows those that it embeds, but not necessarily those that its
     * spans refer to. */
    const struct schema_message **messages;
    uint32_t message_count;
    const struct schema_enum **enums;
    uint32_t enum_count;
    struct schema_table *tables;
    uint32_t table_count;
    struct schema_method *methods; /* grouped by service */
    uint32_t method_count;
    struct schema_method *outside; /* methods of external services */
    uint32_t outside_count;
    const ProtobufCMessageDescriptor *descriptors; /* NULL until schema_application */
    /* Runs the method with this index in `methods`. If NULL, each method has its own function. */
    uint32_t (*call)(void *machine, uint32_t method, const void *request, void *response);
    /* For durable methods; see struct runtime_machine (runtime/deployed.h). */
    uint32_t (*save)(void *machine, void *buffer, uint32_t room_bytes);
    uint32_t (*resume)(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response);
    uint64_t (*spent)(void *machine);
    const char *(*trap_location)(void *machine); /* may be NULL */
    /* Allocates memory that a durable method keeps while it waits. Returns NULL if none is left. */
    void *(*alloc)(void *machine, uint64_t length_bytes);
    const struct schema_span_calls *span_calls; /* spans.h; NULL: `call` needs no help with spans */
    void *machine;
    void *memory; /* the list of the schema's allocations */
    void *set;    /* the descriptor set, which owns the names */
};

/* Why a version cannot follow the stored schema (stored.h). */
enum schema_refusal {
    SCHEMA_REFUSAL_NONE,
    SCHEMA_REFUSAL_KEY,             /* a table's key has changed */
    SCHEMA_REFUSAL_NUMBER,          /* a field number is reused with another type */
    SCHEMA_REFUSAL_NAME,            /* a name refers to two tables */
    SCHEMA_REFUSAL_TABLES,          /* too many tables */
    SCHEMA_REFUSAL_ROWS,            /* rows or indexes would be too large */
    SCHEMA_REFUSAL_INDEXES,         /* too many, with those that older versions keep */
    SCHEMA_REFUSAL_UNBOUNDED_INDEX, /* an indexed field is unbounded in some version */
    SCHEMA_REFUSAL_LIST_BOUND, /* a list loses or gains its bound, or a message its fixed size */
    SCHEMA_REFUSAL_ONEOF       /* a stored field joins or leaves a oneof */
};

struct schema_error {
    char text[SCHEMA_ERROR_BYTES];
    enum schema_refusal refusal;
    bool no_memory;                /* nothing is wrong with the schema */
    uint32_t file;                 /* its index in the set */
    int32_t path[SCHEMA_PATH_MAX]; /* the error's location, as in protobuf's SourceCodeInfo */
    uint32_t path_count;
};

/* Compiles a FileDescriptorSet in which each file follows its imports. On failure, returns NULL
 * and fills in ret_error. */
struct schema *schema_open(const void *set, size_t set_bytes, struct schema_error *ret_error);
/* Like schema_open, but uses `abi` regardless of the set's mark. Nodes take a module's ABI from
 * its exports (wasm_abi), because released levels ignore the mark. */
struct schema *schema_open_abi(const void *set, size_t set_bytes, uint32_t abi,
                               struct schema_error *ret_error);
void schema_close(struct schema *schema);

/* Appended to a descriptor set, these bytes mark it as ABI 2: field 50701 with the value 2. */
#define SCHEMA_ABI_2_MARK "\xe8\xe0\x18\x02"
#define SCHEMA_ABI_2_MARK_BYTES 4

/* ---- structs ---- */

/* These functions take messages without spans; spans.h has those for all messages. */

/* Decodes protobuf into a zeroed struct. If a field occurs twice, the last value wins; unknown
 * fields are skipped. Returns false, with a message for the client, if the input is malformed or
 * exceeds a bound. */
bool schema_decode(const struct schema_message *message, const uint8_t *bytes, size_t length_bytes,
                   void *ret_struct, char ret_error[SCHEMA_ERROR_BYTES]);

/* Encodes a struct at the end of `buffer`, and returns the length. Returns SIZE_MAX if the
 * buffer is too small or a value is invalid, such as a string that is not UTF-8 or a count above
 * max_count. Only an invalid value puts a message in ret_error. */
size_t schema_encode(const struct schema_message *message, const void *from, uint8_t *buffer,
                     size_t room_bytes, char ret_error[SCHEMA_ERROR_BYTES]);

/* Like schema_encode, but writes at the start of `buffer`. */
size_t schema_encode_front(const struct schema_message *message, const void *from, uint8_t *buffer,
                           size_t room_bytes, char ret_error[SCHEMA_ERROR_BYTES]);

/* Copies a struct in canonical form, so that equal rows have equal bytes: padding, unused string
 * bytes and absent fields become zeros, and all NaNs become the same NaN. Spans are copied
 * unchanged. The structs must not overlap. Returns the first invalid field, or NULL. */
const struct schema_field *schema_copy(const struct schema_message *message, void *to,
                                       const void *from);

/* Like schema_copy, for only the key at the start of a row. */
void schema_copy_key(const struct schema_table *table, void *to, const void *from);

/* ---- index keys: words that sort in the same order as the fields ---- */

/* Builds a key from the first `count` parts, and fills the remainder with the byte `rest`. */
void schema_index_key(const struct schema_index *index, const void *row, uint32_t count,
                      uint8_t rest, uint64_t *ret_key);

/* Like schema_index_key, but writes each part before it reads the next. This reproduces the
 * behavior of levels up to 5 when the row overlaps the key. */
void schema_index_key_over(const struct schema_index *index, const void *row, uint32_t count,
                           uint8_t rest, uint64_t *ret_key);

/* Whether an update of a row leaves its index key unchanged. False is inconclusive: the caller
 * must then compare the keys. */
bool schema_index_stays(const struct schema_table *table, const struct schema_index *index,
                        const void *before, const void *after);

/* Extracts the table's key from an index key into a zeroed row. */
void schema_index_row(const struct schema_index *index, const uint64_t *key, void *row);

/* Returns the length of the first `count` parts. */
uint32_t schema_index_bytes(const struct schema_index *index, uint32_t count);
static inline bool schema_index_same(const uint64_t *a, const uint64_t *b, uint32_t bytes) {
    for (; bytes >= 8; bytes -= 8, a++, b++)
        if (*a != *b)
            return false;
    return bytes == 0 || (*a ^ *b) >> (64 - 8 * bytes) == 0;
}

/* "id 17, sku tea", for messages. Bytes are written in hexadecimal. The text of a long key ends in
 * "..." if it does not fit. */
void schema_key_text(const struct schema_table *table, const void *row, char *text,
                     size_t room_bytes);

/* ---- names in C ---- */

/* Converts OrderKey to order_key. */
void schema_snake(const char *name, char ret_name[SCHEMA_NAME_BYTES]);
/* Returns the table's name without its package: Order. */
const char *schema_table_name(const struct schema *schema, const struct schema_table *table);
/* Writes the name of the method's C function: shop_cancel for shop.v1.Shop/Cancel. */
void schema_method_name(const struct schema_method *method, char ret_name[SCHEMA_NAME_BYTES]);

/* ---- for the node ---- */

/* Describes the schema as an application (maroon/application.h), with protobuf-c descriptors.
 * The schema owns the result. Returns NULL if out of memory. */
const struct mrn_application *schema_application(struct schema *schema);

/* Returns the message's descriptor. Call schema_application first. */
const ProtobufCMessageDescriptor *schema_descriptor(const struct schema *schema,
                                                    const struct schema_message *message);

#endif
