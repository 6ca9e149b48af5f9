/* The requests of board.proto. */
#ifndef MAROON_SIM_WATCHES_APP_H
#define MAROON_SIM_WATCHES_APP_H

#include <maroon/module.h>

#define BOARD_SERVICE "board.v1.Board"
#define BOARD_COUNTERS 1100  /* READ_COUNTERS reads more keys than a read set holds */
#define BOARD_BULK_ROWS 1900 /* of WRITE_BULK and WRITE_REPEATEDLY */
#define BOARD_SPAN_US 200000 /* the longest that a post lives or a call sleeps */

enum board_write {
    WRITE_POST,
    WRITE_POST_VALUE, /* changes no index */
    WRITE_EXPIRING_POST,
    WRITE_POST_LATER, /* in a later step of the durable call */
    WRITE_AND_FAIL,
    WRITE_DELETE_POST,
    WRITE_COUNTER, /* `number` is its key */
    WRITE_DELETE_COUNTER,
    WRITE_TAG,
    WRITE_POP_TAG,
    WRITE_ORDINARY_KINDS,
    WRITE_BULK, /* counters from `number` on */
    WRITE_REPEATEDLY
};

enum board_read {
    READ_POST,
    READ_SCAN,
    READ_COUNTER,
    READ_COUNTERS,
    READ_COUNT,
    READ_TAG,
    READ_TAGS,
    READ_LONG, /* a counter, in a response of several packets */
    READ_TIME,
    READ_KINDS
};

/* Each version has these. A sleeping call keeps its request's number in board_sleeper. */
extern const struct mrn_module board_module_1, board_module_2;
void board_wake_1(void);
void board_wake_2(void);
extern uint64_t board_sleeper;

#endif
