/* SPDX-License-Identifier: Apache-2.0 */
/* Turns rows into a file of another format, piece by piece, so that the caller can write to a
 * file or answer a request. Calls block. One thread per export. */
#pragma once

#include "archive/rows/rows.h"

struct dr_export_options {
    const char *format; /* "jsonl", "csv", "parquet", "sql" or "bson" */
    bool is_exact;      /* CSV: nothing is changed for the sake of spreadsheets */
    /* Told where a format cannot hold something as it was, in one line. May be NULL. */
    void (*warn)(void *arg, const char *message);
    void *warn_arg;
};

/* DR_INPUT lists the formats. `is_binary_out` may be NULL. */
DR_MUST enum dr_code dr_export_check_format(const char *format, bool *is_binary_out,
                                            struct dr_err *err);
bool dr_export_contains_several_tables(const char *format);
/* Whether an export of `query` has rows of this table, if any match. Select `query` first. */
bool dr_export_has_table(const struct dr_rows_query *query, const struct dr_archived_table *table);
/* Appends the path of a table's file in a folder, such as "users.csv". It differs for each table,
 * also where file names ignore case, and has at most one subfolder. The format must be valid. */
void dr_export_add_path(const struct dr_rows *rows, const struct dr_archived_table *table,
                        const char *format, struct dr_str *out);
/* The small files that belong into the folder as well: an object of their paths and texts. Release
 * *out in any case. */
DR_MUST enum dr_code dr_export_companions(const struct dr_rows *rows,
                                          const struct dr_rows_query *query,
                                          const struct dr_export_options *options, json_t **out,
                                          struct dr_err *err);

struct dr_export;
/* Selects `query` in `rows`, which it borrows until it is closed. query->table may be NULL if
 * the archive has one table, or the format can hold several. DR_INPUT says what does not fit. */
DR_MUST enum dr_code dr_export_open(struct dr_rows *rows, const struct dr_rows_query *query,
                                    const struct dr_export_options *options, struct dr_export **out,
                                    struct dr_err *err);
/* The next bytes of the file, borrowed until the next call. *bytes_out is 0 at the end. After an
 * error, only close the export. */
DR_MUST enum dr_code dr_export_next(struct dr_export *x, const void **data_out, size_t *bytes_out,
                                    struct dr_err *err);
uint64_t dr_export_count(const struct dr_export *x); /* rows so far */
const char *dr_export_media_type(const struct dr_export *x);
/* Such as "users.csv". Safe as a file's name and in a header, and differs for each table. */
const char *dr_export_file_name(const struct dr_export *x);
void dr_export_close(struct dr_export *x); /* accepts NULL */
