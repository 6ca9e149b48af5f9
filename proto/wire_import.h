/* wire_import: the messages of `maroonctl import`. From FEATURE_IMPORT on, nodes execute them as
 * transactions of a service without a .proto, and only with WIRE_BODY_SYSTEM. A gateway sets that flag
 * for POST /maroon.Import/METHOD, and passes the bytes on unchanged.
 *
 *   Describe  request:  wire_import_describe
 *             response: wire_import_table, then the next part of the application's descriptor set
 *   Rows      request:  wire_import_rows, then each row as a uint32_t length and its canonical protobuf
 *                       encoding in the active version
 *             response: wire_import_counts
 *   Reserve   request:  wire_import_reserve
 *             response: a uint32_t, the number of reserved ranges that are still open. It needs
 *                       FEATURE_IMPORTED_IDS.
 *
 * Rows may stop early to bound its work; the client sends the rest again. If a row fails, the batch
 * changes nothing, and the message starts with WIRE_IMPORT_ROW_PREFIX, the row's position and ": ".
 *
 * Types only. All integers are little-endian. */
#ifndef MAROON_PROTO_WIRE_IMPORT_H
#define MAROON_PROTO_WIRE_IMPORT_H

#include "proto/wire_orders.h"

#define WIRE_IMPORT_SERVICE "maroon.Import"
#define WIRE_IMPORT_DESCRIBE "Describe"
#define WIRE_IMPORT_ROWS "Rows"
#define WIRE_IMPORT_RESERVE "Reserve"
#define WIRE_IMPORT_ROW_PREFIX "row "

#define WIRE_IMPORT_NAME_BYTES 256
#define WIRE_IMPORT_ROWS_MAX 1000 /* that one transaction handles */

/* A cluster's ids stay far below these bounds. A larger key is a hash or the like, and reserving all ids
 * up to it would use them up. */
#define WIRE_IMPORT_RANGES_MAX (UINT32_C(1) << 22)
#define WIRE_IMPORT_TASK_IDS_MAX (UINT64_C(1) << 44)

enum wire_import_mode {
    WIRE_IMPORT_INSERT = 0,  /* a different row with the same key is an error */
    WIRE_IMPORT_REPLACE = 1, /* it is replaced, except for fields that the active version lacks */
    WIRE_IMPORT_DRY_RUN = 2  /* a flag: count the rows, and write none */
};

#pragma pack(push, 1)

struct wire_import_describe {
    /* "shop.Item", "shop.v1.Item" or "shop_item", in any case; ends with a zero */
    char name[WIRE_IMPORT_NAME_BYTES];
    uint32_t schema_offset_bytes;
};

struct wire_import_table {
    struct wire_hash code; /* of the active version */
    uint32_t table;        /* its position in that version's schema */
    uint32_t abi;
    uint32_t schema_bytes; /* of the whole descriptor set */
    uint32_t row_bytes;    /* what a row counts against state-bytes, without its blobs */
    uint64_t rows, max_rows;
    uint64_t state_bytes, free_bytes;
    uint64_t max_transaction_bytes;
};

struct wire_import_rows {
    struct wire_hash code; /* the version that the rows were validated against */
    uint32_t table;
    uint32_t mode; /* enum wire_import_mode */
};

/* Takes the lowest ids of both kinds out of use. */
struct wire_import_reserve {
    uint32_t ranges;
    uint64_t task_ids; /* of the counter in call_ids.h */
};

/* Their sum is the number of leading rows that were handled. */
struct wire_import_counts {
    uint32_t inserted, replaced, unchanged;
};

#pragma pack(pop)

#endif
