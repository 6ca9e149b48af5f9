/* tables: the rows of durable calls and the messages of maroon.v1.Tasks, with the functions that
 * protoc-gen-maroon generates from tables.proto and proto/tasks.proto. The functions must run
 * within module_system or module_enter (runtime/exec/module.h), and stop the call on failure. */
#ifndef MAROON_RUNTIME_TASKS_TABLES_H
#define MAROON_RUNTIME_TASKS_TABLES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <maroon/application.h>
#include <maroon/module.h>

#define MAROON_APP_H /* its names clash with those of maroon/application.h */
#include "runtime/maroon.h"
#undef MAROON_APP_H

/* Schema indexes of the tables, for direct access. */
enum {
    TASKS_TABLE_TASK = 0,
    TASKS_TABLE_PIECE = 1,
    TASKS_TABLE_WATCH = 2,
    TASKS_TABLE_CHANGED = 3,
    TASKS_TABLE_JOINED = 4,
    TASKS_TABLE_HELD = 5,
    TASKS_TABLE_SCHEDULE = 6,
    TASKS_TABLE_OUTSIDE = 7,
    TASKS_TABLE_ON_FAILURE = 8,
    TASKS_TABLE_DELIVERY = 9, /* level 8 */
    TASKS_TABLE_CHILD = 10,
    TASKS_TABLE_LARGE_CHUNK = 11,
    TASKS_TABLE_SMALL_CHUNK = 12,
    TASKS_TABLE_QUEUE = 13, /* level 9, once a queue has been deployed */
    TASKS_TABLE_QUEUE_KEY = 14,
    TASKS_TABLE_QUEUE_CALL = 15
};
#define TASKS_LEVEL_8_TABLES 13
#define TASKS_TABLES 16

#endif
