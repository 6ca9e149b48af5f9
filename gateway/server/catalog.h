/* catalog: the services that this gateway serves, with their descriptors. A catalog is replaced
 * as a whole, and a request keeps its catalog until it has been answered.
 *
 * Threads: any.
 * Ownership: reference-counted; the last catalog_give frees it. */
#ifndef MAROON_SERVER_CATALOG_H
#define MAROON_SERVER_CATALOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#define CATALOG_TEXT_BYTES 256

struct http_rules;
struct http_style;
struct rest_table;
struct schema;
struct schema_access;

struct catalog_application { /* input to catalog_make */
    const char *name;
    uint64_t version;
    const uint8_t *code; /* the module's 32-byte hash; NULL: built in */
    const void *schema;  /* descriptor set */
    size_t schema_bytes;
    const uint32_t *services; /* wire_name_id of each; NULL: those of the set's last file */
    uint32_t service_count;
};

struct catalog_service {
    const ProtobufCServiceDescriptor *descriptor;
    const bool *reads;           /* for each method: it is read-only */
    const bool *internal;        /* for each method: its application alone may call it */
    const bool *durable;         /* for each method: it may wait, for days */
    bool route_actions;          /* a worker serves its methods */
    const struct schema *schema; /* of the application; NULL if it is built in or unreadable */
    const void *set;             /* the descriptor set of its application */
    size_t set_bytes;
    const char *application;
    uint64_t version;
    uint32_t semantics; /* (maroon.semantics) of its application */
    char code[65];      /* hexadecimal; "": built in */

    const struct http_rules *routes;   /* for each method: its REST routes */
    const struct http_style *style;    /* (maroon.rest); NULL without semantics 2 */
    const struct schema_access *allow; /* for each method: its access rules */
    /* For each method: if it is a declared stream, the read method that it watches; otherwise NULL. */
    const ProtobufCMethodDescriptor *const *watches;
};

struct catalog {
    const struct catalog_service *services;
    uint32_t service_count;
    const struct catalog_service *outside; /* external services that its applications call */
    uint32_t outside_count;
    struct rest_table *routes;      /* of `services` */
    uint32_t partition, partitions; /* the cluster's settings; both 0 unless a node has sent them */
};

/* Builds a catalog from copies of its input. The caller holds the first reference. On failure,
 * returns NULL with a message in ret_text. */
struct catalog *catalog_make(const struct catalog_application *applications, uint32_t count,
                             char ret_text[CATALOG_TEXT_BYTES]);

/* Makes this the current catalog. */
void catalog_use(struct catalog *catalog);

/* Returns a reference to the current catalog, or NULL before the first catalog_use. */
struct catalog *catalog_take(void);
/* Returns another reference to a catalog that the caller holds. */
struct catalog *catalog_share(struct catalog *catalog);
void catalog_give(struct catalog *catalog);

const struct catalog_service *catalog_find(const struct catalog *catalog, const char *service);
/* Finds the response type of a method key, and takes the catalog that owns it. If the method is no
 * longer served, the type is that of the newest known version that had it. NULL: none is known. */
struct catalog *catalog_take_output(uint32_t method_key,
                                    const ProtobufCMessageDescriptor **ret_output);

#endif
