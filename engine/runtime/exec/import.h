/* import: executes the transactions of `maroonctl import` (proto/wire_import.h).
 *
 * Its methods are not in the runtime's method table, so reads, child calls, compensations and schedules
 * cannot reach them. Rows are written by the functions that applications call.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_IMPORT_H
#define MAROON_RUNTIME_IMPORT_H

#include <stdint.h>

#include <maroon/code.h>

struct method_entry;
struct mrn_context;
struct row_application;
struct schema_memory;
struct runtime;
struct wire_hash;

/* Returns NULL for any other method, and below FEATURE_IMPORT. The caller must require
 * WIRE_BODY_SYSTEM. The entry has no application. */
const struct method_entry *runtime_import_method(const struct runtime *runtime, uint32_t service,
                                                 uint32_t method);

/* Returns NULL unless this module is active. */
const struct row_application *runtime_active_application(const struct runtime *runtime,
                                                         const struct wire_hash *code);

/* Like module_system, but `function` has this application's tables, with spans in `memory`. */
enum mrn_code runtime_edit_rows(struct mrn_context *context,
                                const struct row_application *application,
                                const struct schema_memory *memory, void (*function)(void *user),
                                void *user);

/* Gateways must not use the ranges below this number. */
uint32_t runtime_import_ranges(const struct runtime *runtime);

#endif
