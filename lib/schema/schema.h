/* schema: what a .proto file says to maroon, worked out once: messages as flat structs, tables with
 * their keys and indexes, methods. protoc-gen-maroon writes an author's header from it and a node
 * reads and writes the same structs by it, so the two cannot differ.
 *
 *   descriptor set --schema_open--> schema        protobuf bytes <--schema_decode, _encode--> struct
 *
 * Flat structs: C's own alignment, no pointers. In order of the .proto, but the key of a table first
 * and the number of the row's last change (`mrn_change`) last.
 *
 *   string      char x[max_bytes + 1], ends with a zero
 *   bytes       uint32_t x_bytes; uint8_t x[max_bytes]
 *   repeated T  uint32_t x_count; T x[max_count]
 *   optional T, and each message:  bool has_x; T x
 *   in a oneof: as optional; at most one of them is there
 *
 * ABI 2 adds float, double, and spans for what has no bound (spans.h, docs/internals/abi.md).
 *
 * Purity: memory only.
 * Threads: one makes it; then any, as it does not change.
 * Ownership: the schema's, until schema_close.
 * Errors: a sentence in struct schema_error, which names message, field and reason. */
#ifndef MAROON_SCHEMA_H
#define MAROON_SCHEMA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <maroon/application.h>
#include <maroon/module.h>

#include "schema/access.h"

#define SCHEMA_ERROR_BYTES 512
#define SCHEMA_NAME_BYTES 512
#define SCHEMA_PATH_MAX 40
#define SCHEMA_MESSAGE_MAX_BYTES (UINT32_C(256) << 10)
#define SCHEMA_DEPTH_MAX 16
#define SCHEMA_TABLES_MAX 100
#define SCHEMA_METHODS_MAX 1000
#define SCHEMA_DECLARED_MAX 5000       /* messages and enums, of all files */
#define SCHEMA_FIELDS_MAX 10000        /* in use, and values of enums */
#define SCHEMA_INDEXES_MAX 16          /* of a table */
#define SCHEMA_INDEX_KEY_MAX_BYTES 256 /* all its fields, and the key of the table */
/* ABI 2 has these limits instead of MRN_TABLE_KEY_MAX_BYTES and SCHEMA_INDEX_KEY_MAX_BYTES. */
#define SCHEMA_LONG_KEY_MAX_BYTES 160
#define SCHEMA_LONG_INDEX_KEY_MAX_BYTES 512

enum schema_kind { /* what a value is in C */
                   SCHEMA_BOOL,
                   SCHEMA_INT32,
                   SCHEMA_UINT32,
                   SCHEMA_ENUM,
                   SCHEMA_INT64,
                   SCHEMA_UINT64,
                   SCHEMA_TEXT,
                   SCHEMA_BYTES,
                   SCHEMA_MESSAGE,
                   SCHEMA_FLOAT, /* these three are of ABI 2 */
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

enum schema_coding { /* what it is in protobuf's bytes */
                     SCHEMA_VARINT,
                     SCHEMA_ZIGZAG,
                     SCHEMA_FIXED,
                     SCHEMA_DELIMITED
};

#define SCHEMA_NOWHERE UINT32_MAX

struct schema_message;
struct schema_enum;
struct schema_span_calls;

struct schema_field {
    const char *name;
    uint32_t number;
    enum schema_kind kind;
    enum schema_coding coding;
    const struct schema_message *message; /* of kind MESSAGE */
    const struct schema_enum *values;     /* of kind ENUM */
    uint32_t max_bytes;                   /* of TEXT and BYTES */
    uint32_t max_count;                   /* 0: not repeated */
    uint32_t choice;                      /* of the message's oneofs, from 1 on; 0: in none */
    uint32_t offset;                      /* of the value, or of the first */
    uint32_t value_bytes;
    uint32_t has_offset, count_offset, length_offset; /* SCHEMA_NOWHERE: it has none */
    /* Of kind SCHEMA_SPAN. Its max_bytes and max_count are 0, and its `message` is NULL. */
    enum schema_span_kind span;
    uint32_t limit; /* the declared bound on its count; 0: none */
    /* Of a LIST, MAP or MESSAGE: one element, at offset 0. Its value_bytes is the stride. */
    const struct schema_field *element;
};

/* A field that most messages have only such ones of: it has a short way through decode.c and encode.c. */
enum schema_short_kind {
    SCHEMA_SHORT_NONE, /* it has not */
    SCHEMA_SHORT_NUMBER,
    SCHEMA_SHORT_BOOL,
    SCHEMA_SHORT_TEXT,
    SCHEMA_SHORT_LONG_TEXT, /* through encode.c only */
    SCHEMA_SHORT_BYTES,     /* through decode.c only */
    SCHEMA_SHORT_MESSAGE,   /* of short fields, and so small that its length takes one byte */
    SCHEMA_SHORT_LIST       /* of such messages */
};
struct schema_short {
    enum schema_short_kind kind;
    uint8_t tag; /* the byte before it in protobuf's bytes */
    uint8_t bytes;
    bool sign;
    uint32_t offset, count_offset; /* the latter: of a count, a length or a `has` flag */
    uint32_t most;                 /* bytes of a text or of bytes, messages of a list */
    const struct schema_message *message;
};

struct schema_hole { /* bytes of a struct that belong to no field, or are the zero behind a text */
    uint32_t offset, end;
    uint64_t mask; /* of the eight bytes from `offset` on: these bits are others' */
};

struct schema_message {
    const char *name;            /* in full: shop.v1.Order */
    struct schema_field *fields; /* as they lie in the struct */
    uint32_t *by_number;         /* places in `fields`, by the fields' numbers */
    uint32_t field_count;
    uint32_t bytes, align;
    uint32_t change_offset;      /* SCHEMA_NOWHERE: no table */
    bool chooses;                /* it has a oneof, or holds a message that does */
    bool spans;                  /* it has a span, or holds a message that does */
    bool plain;                  /* each field is there once, and is no message */
    struct schema_short *shorts; /* in the order of by_number */
    bool numbers;                /* each field is one */
    uint32_t most_bytes;         /* as protobuf has it; 0: not known, as it has others */
    bool exact; /* plain, and all bytes are those of numbers: equal ones say the same */
    struct schema_hole *holes; /* of a plain one */
    uint32_t hole_count;
    const struct schema_field **checked; /* of a plain one: fields that not all bytes can be */
    uint32_t checked_count;
    const void *declared; /* between the files here */
};

struct schema_enum {
    const char *name; /* in full */
    const void *declared;
};

struct schema_piece { /* up to eight bytes of a part, within one word of the key */
    uint32_t
        offset; /* in the row. Eight bytes can be read there, as its change is behind all fields */
    uint32_t lies; /* where exactly these bytes lie in the row */
    uint8_t bytes;
    uint8_t word, right, left; /* its bits are moved out of what was read, then up in that word */
    enum schema_piece_kind { SCHEMA_PIECE_NUMBER, SCHEMA_PIECE_TEXT, SCHEMA_PIECE_BOOL } kind;
    bool first;      /* of its part */
    uint64_t shared; /* all bits: the piece before it is in the same word */
    uint64_t mask, sign;
};

struct schema_part { /* a field in the key of an index */
    const struct schema_field *field;
    uint32_t at_bytes, bytes;
    uint64_t sign;      /* the bit by which negative numbers come before others */
    uint32_t offset;    /* the field's */
    bool text;          /* it is one */
    uint32_t piece_end; /* its pieces, and those of all parts before it */
    /* ABI 2: the part starts with the field's `has` flag. In a stored schema, a field can have a flag
     * that an index ignores, because only another version declares it optional. */
    bool optional;
    const struct schema_field *seconds, *nanos; /* of a Timestamp or Duration; otherwise NULL */
};

struct schema_index {
    const char *name;
    bool unique;
    uint32_t named_count; /* of the parts, those that the index names; the key is behind them */
    uint32_t named_bytes;
    struct schema_part *parts;
    uint32_t part_count;
    struct schema_piece *pieces;
    bool lasting;       /* all parts are of the table's key: it never changes for a row */
    uint32_t words;     /* 64-bit, of its key */
    uint64_t last_mask; /* of the last one: bits that parts have */
    struct schema_piece *key_pieces; /* of the table's key */
    uint32_t key_piece_count;
    /* ABI 2: a part is optional, bytes or a float. Such an index has no pieces (index_extended.c). */
    bool extended;
    uint32_t key_bytes; /* of its table */
};

struct schema_table {
    const struct schema_message *message;
    const struct schema_field **key;
    uint32_t key_count, key_bytes; /* the struct's first bytes */
    bool word_key;                 /* the key is a number of 64 bits */
    bool half_key;                 /* or of 32 */
    bool simple;                   /* word_key, an exact message, and no indexes */
    bool exact_value; /* a plain message, and all bytes behind the key are those of numbers */
    /* For each byte behind the key: 0 within an integer field, otherwise 0xff. NULL unless the message is plain. */
    const uint8_t *checked_mask;
    uint32_t max_rows;
    struct schema_index *indexes;
    uint32_t index_count;
    char *const *was; /* names that it had */
    uint32_t was_count;
    /* ABI 2. Both point into `indexes`, and are NULL without the option and in a stored schema. */
    const struct schema_index *by_key;  /* `ordered`: its fields are those of the key */
    const struct schema_index *expiry;  /* `expires`: its only named field is that Timestamp */
    const struct schema_field *expires; /* that field, or NULL */
};

struct schema_method {
    const char *service, *name; /* the service in full */
    const struct schema_message *request, *response;
    bool reads;                                            /* NO_SIDE_EFFECTS */
    bool durable, internal;                                /* maroon/options.proto */
    const char *every;                                     /* "": not by the clock */
    uint32_t (*call)(const void *request, void *response); /* NULL until somebody knows it */
    struct schema_access allow; /* (maroon.allow), in either ABI; levels below 8 ignore it */
};

struct schema {
    const char *file, *package; /* that the set is of: the last one in it */
    char name[64];              /* of the application: the package without its version */
    uint32_t version;
    uint32_t abi;   /* 1 or 2 */
    bool has_rules; /* if so, every method that is not internal has an access rule */
    /* Those in use. What one holds is before it, but what its spans refer to need not be. */
    const struct schema_message **messages;
    uint32_t message_count;
    const struct schema_enum **enums;
    uint32_t enum_count;
    struct schema_table *tables;
    uint32_t table_count;
    struct schema_method *methods; /* service by service */
    uint32_t method_count;
    struct schema_method *outside; /* of services that are external */
    uint32_t outside_count;
    const ProtobufCMessageDescriptor *descriptors; /* of the messages; NULL until described */
    /* What runs its methods, by their places in `methods`; NULL: they have functions of their own. */
    uint32_t (*call)(void *machine, uint32_t method, const void *request, void *response);
    /* Of durable methods, as in struct runtime_machine (runtime/deployed.h). */
    uint32_t (*save)(void *machine, void *buffer, uint32_t room_bytes);
    uint32_t (*resume)(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response);
    uint64_t (*spent)(void *machine);
    const char *(*trap_location)(void *machine); /* may be NULL */
    /* Memory of a durable method, which lasts while it waits; NULL: there is no more. */
    void *(*alloc)(void *machine, uint64_t length_bytes);
    const struct schema_span_calls *span_calls; /* spans.h; NULL: `call` needs no help with spans */
    void *machine;
    void *memory; /* everything above, in a chain */
    void *set;    /* the set, for the names */
};

/* Why a version cannot follow the stored schema (stored.h). */
enum schema_refusal {
    SCHEMA_REFUSAL_NONE,
    SCHEMA_REFUSAL_KEY,             /* a table has another key */
    SCHEMA_REFUSAL_NUMBER,          /* of a field: it was that of another kind */
    SCHEMA_REFUSAL_NAME,            /* of a table: it is that of two */
    SCHEMA_REFUSAL_TABLES,          /* there would be too many */
    SCHEMA_REFUSAL_ROWS,            /* or indexes, which would be too large */
    SCHEMA_REFUSAL_INDEXES,         /* too many, with those that older versions keep */
    SCHEMA_REFUSAL_UNBOUNDED_INDEX, /* an indexed field is unbounded in some version */
    SCHEMA_REFUSAL_LIST_BOUND, /* a list loses or gains its bound, or a message its fixed size */
    SCHEMA_REFUSAL_ONEOF       /* a stored field joins or leaves a oneof */
};

struct schema_error {
    char text[SCHEMA_ERROR_BYTES];
    enum schema_refusal refusal;
    bool no_memory;                /* nothing is wrong with the schema */
    uint32_t file;                 /* in the set */
    int32_t path[SCHEMA_PATH_MAX]; /* of what is wrong, as protobuf's source info names places */
    uint32_t path_count;
};

/* Of a FileDescriptorSet in which each file comes after those it imports. NULL: ret_error says why.
 */
struct schema *schema_open(const void *set, size_t set_bytes, struct schema_error *ret_error);
/* The same by the rules of this ABI, whichever the set names. Nodes take a module's ABI from its
 * exports (wasm_abi), because released levels ignore the mark in the set. */
struct schema *schema_open_abi(const void *set, size_t set_bytes, uint32_t abi,
                               struct schema_error *ret_error);
void schema_close(struct schema *schema);

/* Appended to a descriptor set, these bytes mark it as ABI 2: field 50701 with the value 2. */
#define SCHEMA_ABI_2_MARK "\xe8\xe0\x18\x02"
#define SCHEMA_ABI_2_MARK_BYTES 4

/* ---- structs ---- */

/* These functions take messages without spans; spans.h has those for all messages. */

/* Protobuf's bytes into a struct that is all zeros. Of what comes twice the last counts, what is
 * unknown is skipped. False, with a sentence for the client: they are no such message, or have more
 * than fits. */
bool schema_decode(const struct schema_message *message, const uint8_t *bytes, size_t length_bytes,
                   void *ret_struct, char ret_error[SCHEMA_ERROR_BYTES]);

/* The same way back, to the end of a buffer. Returns how many bytes it took; SIZE_MAX: there is no
 * room, or with a sentence in ret_error, a value is none (a text that is not UTF-8, a count above
 * max_count). */
size_t schema_encode(const struct schema_message *message, const void *from, uint8_t *buffer,
                     size_t room_bytes, char ret_error[SCHEMA_ERROR_BYTES]);

/* The same to the buffer's beginning. */
size_t schema_encode_front(const struct schema_message *message, const void *from, uint8_t *buffer,
                           size_t room_bytes, char ret_error[SCHEMA_ERROR_BYTES]);

/* Copies what the fields say, and zeros for all the rest: holes, what lies behind a text's end, what
 * is not there. So equal rows have equal bytes. `to` does not overlap. NULL, or the first field
 * whose value is none. Every NaN becomes the same one. A span is copied as it is. */
const struct schema_field *schema_copy(const struct schema_message *message, void *to,
                                       const void *from);

/* The same of the table's key alone: its bytes, which the row begins with. */
void schema_copy_key(const struct schema_table *table, void *to, const void *from);

/* ---- keys of indexes: words that compare as the fields do ---- */

/* Of the first `count` parts; the rest of the key gets the bits of `rest`. */
void schema_index_key(const struct schema_index *index, const void *row, uint32_t count,
                      uint8_t rest, uint64_t *ret_key);

/* The same where the row lies over the key: parts are written one after the other, each before the next
 * one is read. So it was until level 5. */
void schema_index_key_over(const struct schema_index *index, const void *row, uint32_t count,
                           uint8_t rest, uint64_t *ret_key);

/* Both are rows of one key, and its place in the index is the same. It may also say no then: the keys
 * tell. */
bool schema_index_stays(const struct schema_table *table, const struct schema_index *index,
                        const void *before, const void *after);

/* The table's key, into the first bytes of a struct of zeros. */
void schema_index_row(const struct schema_index *index, const uint64_t *key, void *row);

/* Bytes that the first `count` parts take. */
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

/* OrderKey is order_key. */
void schema_snake(const char *name, char ret_name[SCHEMA_NAME_BYTES]);
/* The table without the package: Order. */
const char *schema_table_name(const struct schema *schema, const struct schema_table *table);
/* The author's function: shop_cancel for Cancel of shop.v1.Shop. */
void schema_method_name(const struct schema_method *method, char ret_name[SCHEMA_NAME_BYTES]);

/* ---- for the node ---- */

/* The application that the schema describes, as application.h has them, with protobuf-c's
 * descriptors made here; the schema's. NULL: no memory. */
const struct mrn_application *schema_application(struct schema *schema);

/* After that: the message's descriptor. */
const ProtobufCMessageDescriptor *schema_descriptor(const struct schema *schema,
                                                    const struct schema_message *message);

#endif
