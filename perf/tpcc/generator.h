/* tpcc_generator: the initial rows (clause 4.3) and the transaction inputs (clauses 2.4 to 2.8) of TPC-C.
 * The same arguments always produce the same sequence.
 *
 * Threads: one at a time for each generator.
 * Ownership: plain memory.
 * Errors: none. */
#ifndef MAROON_PERF_TPCC_GENERATOR_H
#define MAROON_PERF_TPCC_GENERATOR_H

#include <stdbool.h>

#include "perf/tpcc/record.h"

#define TPCC_SERVICE "tpcc.v1.Tpcc"
#define TPCC_SHRINK_MAX 100
#define TPCC_DECK 100

/* In the order of the fields of SeedRequest. */
enum tpcc_table {
    TPCC_WAREHOUSES,
    TPCC_DISTRICTS,
    TPCC_CUSTOMERS,
    TPCC_HISTORY,
    TPCC_ORDERS,
    TPCC_NEW_ORDERS,
    TPCC_ORDER_LINES,
    TPCC_ITEMS,
    TPCC_STOCK,
    TPCC_TABLES
};
enum tpcc_kind {
    TPCC_NEW_ORDER,
    TPCC_PAYMENT,
    TPCC_ORDER_STATUS,
    TPCC_DELIVERY,
    TPCC_STOCK_LEVEL,
    TPCC_KINDS
};

extern const char *const TPCC_TABLE_NAMES[TPCC_TABLES]; /* in SQL */
extern const char *const TPCC_METHODS[TPCC_KINDS];

struct tpcc_generator {
    uint64_t random;
    uint32_t warehouses, items;
    uint32_t customers, last_names; /* per district */
    uint32_t deck[TPCC_DECK], cards_left;
};

struct tpcc_input {
    enum tpcc_kind kind;
    bool rolls_back; /* a New-Order with an unused item number */
    struct tpcc_record request;
};

/* The row is valid until the callback returns. */
typedef void (*tpcc_row_callback)(void *context, enum tpcc_table table,
                                  const struct tpcc_record *row);

/* `shrink`, from 1 to TPCC_SHRINK_MAX, divides the specified numbers of items, customers and orders. */
void tpcc_generator_init(struct tpcc_generator *generator, uint32_t warehouses, uint32_t shrink,
                         uint64_t seed);

/* Calls back with each initial row. The rows of a table come in key order. */
void tpcc_generator_populate(struct tpcc_generator *generator, tpcc_row_callback callback,
                             void *context);

/* Draws the next transaction of a terminal. Terminals are numbered from 0, and spread evenly over the warehouses. */
void tpcc_generator_input(struct tpcc_generator *generator, uint32_t terminal,
                          struct tpcc_input *ret_input);

#endif
