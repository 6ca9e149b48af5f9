/* wire_orders: what an operator orders of applications that are deployed: the bytes behind a control
 * of kind ORDER. Each order is one of these structs; of a PIECE, its part of the code follows.
 *
 * An order can be repeated: what is done already is done once. An activation or a prune has one
 * outcome for each nonce: who wants to try it again draws another. What cannot be done changes
 * nothing, and leaves its reason under the order's nonce (runtime_order_outcome).
 *
 * Pure. */
#ifndef MAROON_PROTO_WIRE_ORDERS_H
#define MAROON_PROTO_WIRE_ORDERS_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "proto/wire_hash.h"

#define WIRE_CODE_MAX_BYTES (UINT32_C(4) << 20)
#define WIRE_APPLICATION_NAME_BYTES 64

enum wire_order_kind {
    WIRE_ORDER_OFFER = 1,    /* code of this hash and length is coming */
    WIRE_ORDER_PIECE = 2,    /* its next bytes: pieces come one after the other */
    WIRE_ORDER_ACTIVATE = 3, /* from here on its application is this code */
    WIRE_ORDER_PRUNE = 4,    /* what the active code does not have is gone: versions, tables */
    WIRE_ORDER_CALL = 5,     /* a call of a method of maroon.v1.Tasks: proto/tasks.proto */
    WIRE_ORDER_REMOVE = 6    /* FEATURE_REMOVAL: deletes an application; a wire_order_prune */
};

#pragma pack(push, 1)

struct wire_order_head {
    uint16_t kind;
    uint64_t nonce; /* drawn by who asks; the outcome is found under it */
};

/* Also says again of code that is there that it is to be activated next: its indexes are made
 * (runtime_prepare). */
struct wire_order_offer {
    struct wire_order_head head;
    struct wire_hash code; /* BLAKE2b-256 of the file */
    uint32_t length_bytes; /* 1 .. WIRE_CODE_MAX_BYTES */
};

struct wire_order_piece {
    struct wire_order_head head;
    struct wire_hash code;
    uint32_t offset_bytes; /* of the bytes that follow, at least 1 */
};

struct wire_order_activate {
    struct wire_order_head head;
    struct wire_hash code;
    struct wire_hash
        replaces; /* code that must be the active one until then; zeros: there is none */
};

struct wire_order_prune {
    struct wire_order_head head;
    char name[WIRE_APPLICATION_NAME_BYTES]; /* of the application; zeros behind it */
};

/* The request follows, as protobuf's bytes. The response is the outcome's text, as JSON's. */
struct wire_order_call {
    struct wire_order_head head;
    uint32_t service, method; /* wire_name_id of each */
};

#pragma pack(pop)

static_assert(sizeof(struct wire_order_head) == 10, "on the wire");
static_assert(sizeof(struct wire_order_offer) == 46, "on the wire");
static_assert(sizeof(struct wire_order_piece) == 46, "on the wire");
static_assert(sizeof(struct wire_order_activate) == 74, "on the wire");
static_assert(sizeof(struct wire_order_prune) == 74, "on the wire");
static_assert(sizeof(struct wire_order_call) == 18, "on the wire");

/* Whether the bytes are an order: of a known kind, and as long as it says. */
static inline bool wire_order_allowed(const void *order, size_t length_bytes) {
    struct wire_order_head head;
    if (length_bytes < sizeof head)
        return false;
    memcpy(&head, order, sizeof head);
    switch (head.kind) {
    case WIRE_ORDER_OFFER: return length_bytes == sizeof(struct wire_order_offer);
    case WIRE_ORDER_PIECE: return length_bytes > sizeof(struct wire_order_piece);
    case WIRE_ORDER_ACTIVATE: return length_bytes == sizeof(struct wire_order_activate);
    case WIRE_ORDER_PRUNE:
    case WIRE_ORDER_REMOVE: return length_bytes == sizeof(struct wire_order_prune);
    case WIRE_ORDER_CALL: return length_bytes >= sizeof(struct wire_order_call);
    }
    return false;
}

#endif
