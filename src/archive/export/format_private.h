/* SPDX-License-Identifier: Apache-2.0 */
/* What each format of an export provides. Its functions append to `out`, which the caller empties
 * between calls. */
#pragma once

#include "archive/export/export.h"

struct dr_export_format {
    const char *name; /* also the file's extension */
    const char *media_type;
    bool is_binary;
    bool needs_table; /* an empty file is not a valid one */
    /* Starts a table. It may read `rows` first, in which the table's rows are selected; the
     * caller selects them again afterwards. DR_INPUT if the format cannot hold the table. */
    enum dr_code (*begin)(const struct dr_archived_table *table, struct dr_rows *rows,
                          const struct dr_export_options *options, void **state_out,
                          struct dr_str *out, struct dr_err *err);
    enum dr_code (*add)(void *state, const struct dr_archived_row *row, struct dr_str *out,
                        struct dr_err *err);
    enum dr_code (*end)(void *state, struct dr_str *out, struct dr_err *err); /* may be NULL */
    void (*destroy)(void *state);                                             /* accepts NULL */
    /* Only a format that holds several tables has these: what comes before the first table, and
     * after the last. `count` is at least 1. */
    enum dr_code (*head)(const struct dr_archived_table *const *table, uint32_t count,
                         const struct dr_rows *rows, struct dr_str *out, struct dr_err *err);
    const char *tail;
    /* Only a format whose reader expects a certain folder has these: the path of a table's file
     * without its extension, and what dr_export_companions adds to the object *files. */
    void (*add_path)(const struct dr_rows *rows, const struct dr_archived_table *table,
                     struct dr_str *out);
    enum dr_code (*companions)(const struct dr_rows *rows, const struct dr_rows_query *query,
                               const struct dr_export_options *options, json_t **files,
                               struct dr_err *err);
};

extern const struct dr_export_format dr_export_jsonl;
extern const struct dr_export_format dr_export_csv;
extern const struct dr_export_format dr_export_parquet;
extern const struct dr_export_format dr_export_sql;
extern const struct dr_export_format dr_export_bson;
