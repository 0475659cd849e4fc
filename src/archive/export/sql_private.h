/* SPDX-License-Identifier: Apache-2.0 */
/* Literals for a script that a database's own client runs. Pure.
 *
 * Unlike the literals that drover sends itself (sql/rows), these pass a client that has
 * commands of its own and changes line ends. So none contains a line break, and each ends at the
 * same place whatever the session says about backslashes. */
#pragma once

#include "archive/rows/cell.h"

typedef void export_literal_fn(struct dr_cells *cells, uint32_t column,
                               const struct dr_value *value, struct dr_str *out);
export_literal_fn export_add_postgres_literal, export_add_mysql_literal, export_add_sqlite_literal;

/* Whether MariaDB and MySQL may refuse the value in strict mode, although a table can hold it. */
bool export_is_enum_error(const struct dr_sql_column *column, const struct dr_value *value);
