/* comparisons: makes a statement's comparisons respect the types that SQLite lacks.
 *
 * SQLite compares any two values without an error, and forgets a column's type in an expression. This
 * pass finds the operands that are certainly times, enums, bools, floats or uint64 values. It wraps what
 * they are compared with in a conversion such as timestamp(), and refuses what cannot be right.
 * It does not resolve scopes: a name with two meanings in the statement has no known type.
 *
 * Internal to sql/. Threads: as the catalog. */
#ifndef MAROON_SQL_COMPARISONS_H
#define MAROON_SQL_COMPARISONS_H

#include "sql/catalog.h"
#include "sql/sql.h"

/* `statement` is the prepared query, so the catalog knows the queried tables. Sets *ret_sql to the
 * statement to run, which the caller releases with sqlite3_free, or to NULL if it needs no change.
 * Also sets `is_only_output` of the columns, and `equates_text_and_number` of the catalog.
 * SQL_OVER_LIMIT means no memory, and has no message. */
enum sql_status comparisons_rewrite(struct sql_catalog *catalog, sqlite3_stmt *statement,
                                    const struct sql_query *query, char **ret_sql,
                                    char ret_error[SQL_ERROR_BYTES]);

#endif
