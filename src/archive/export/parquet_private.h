/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the Parquet export share. */
#pragma once

#include "archive/export/format_private.h"
#include "archive/parquet/parquet.h"

/* Gives each column a type that holds all its selected values. Reads the rows to their end, and
 * warns of a column that does not keep its own type. */
DR_MUST enum dr_code parquet_choose_types(struct dr_cells *cells, struct dr_rows *rows,
                                          const struct dr_export_options *options,
                                          struct parquet_field *field, struct dr_err *err);
