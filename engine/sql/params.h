/* params: binds the JSON values of a request to a statement's parameters. Internal to sql/. */
#ifndef MAROON_SQL_PARAMS_H
#define MAROON_SQL_PARAMS_H

#include <sqlite3.h>

#include "sql/sql.h"

/* The value for the parameter at `position`, which counts from 1; NULL if `params` has none. */
const json_t *params_value(sqlite3_stmt *statement, const json_t *params, int position);

/* `params` is an array, an object or NULL, and must outlive the statement. Returns false with a message
 * if a value is missing, invalid or unused. */
bool params_bind(sqlite3_stmt *statement, const json_t *params, char ret_error[SQL_ERROR_BYTES]);

#endif
