/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that fix a selection share. fix.c explains the whole. */
#pragma once

#include "base/set.h"
#include "sql/select/select_private.h"

constexpr size_t SELECTION_FIX_BLOCK_BYTES = 64 * 1024;

struct fixing {
    struct dr_sqldb *db;
    const struct dr_sql_selection *selection;
    struct dr_sql_table *table;
    struct dr_arena *arena;   /* the caller's */
    struct dr_arena *scratch; /* reset for each condition */
    struct dr_str sql;        /* the next query */

    /* The results. */
    struct dr_sql_fixed *fixed;
    struct dr_spool *slices;
    struct dr_spool *keys; /* takes their place at first if there are costly terms; or NULL */

    /* What is selected. */
    struct selection_verdict verdict;
    struct selection_list list;
    struct selection_kept kept;
    struct selection_ranking ranking; /* without a table unless the newest rows are kept */

    bool has_login_mode;     /* the session has it now */
    bool doubts_conversions; /* some text of the table fails as a number; see fix.c */

    /* How a row is named. */
    enum selection_lookup lookup;
    struct dr_sql_column key[DR_KEY_PARTS_MAX];
    struct dr_str hash;              /* slice.hash points to it */
    struct dr_str reads, read_names; /* the query's select list, and its aliases */
    uint32_t read_count;
    struct dr_str order;

    /* While the rows are read. */
    struct selection_slice slice;
    struct dr_str text;                    /* of the condition that is being made */
    struct dr_str literals, last_literals; /* of a row, each ended by a NUL */
    /* The hashes of rows that a list has found already: 'a' and 'A' may find the same one. */
    struct dr_set seen;
    uint64_t last_row; /* the hash of its name */
    bool is_last_new;  /* no earlier part of the list has found that row */
    bool counts_first; /* no part of the list has lacked a row so far */
};

/* ---- fix_names.c ---- */

/* Sets the fields under "How a row is named", prepares x->slice, and sets the key and the watched
 * columns in x->fixed. Changes the verdict's is_watched and is_tested to the columns of the two
 * hashes, and may clear its if_touched. */
DR_MUST enum dr_code selection_fix_choose_names(struct fixing *x, struct dr_err *err);

/* ---- fix_rows.c ---- */

/* Sends x->sql, which must return a count, and adds that to *sum. Clears x->sql. */
DR_MUST enum dr_code selection_fix_send_count(struct fixing *x, uint64_t *sum, struct dr_err *err);
/* Appends a query for the number of rows that meet `where` to x->sql. */
void selection_fix_write_count(struct fixing *x, const char *where);
/* Resets x->scratch, empties `slice`, and gives its condition AND `further`, which may be "", as a
 * checked expression. *out lives in x->scratch. */
DR_MUST enum dr_code selection_fix_take_condition(struct fixing *x, struct selection_slice *slice,
                                                  const char *further, const char **out,
                                                  struct dr_err *err);
/* Reads the rows that meet `where`, stores their slices, and adds them to x->fixed->rows. Resets
 * x->scratch. DR_REFUSED for a row with NULL in its key, or with several different kept values. */
DR_MUST enum dr_code selection_fix_collect(struct fixing *x, const char *where, struct dr_err *err);
/* If the selection asks for it, warns of NULLs that a mask leaves in the rows that meet `where`.
 * May leave a transaction open. A failure only loses the warning. */
void selection_fix_warn_of_nulls(const struct fixing *x, const char *where);

/* ---- fix_list.c ---- */

/* Fills x->list, watches its columns, and sets verdict.why and fixed->list_columns. DR_REFUSED if
 * no index finds the keys and a scan is not allowed. */
DR_MUST enum dr_code selection_fix_read_list(struct fixing *x, struct dr_err *err);
/* As selection_fix_collect for the whole list. Also sets fixed's listed, found and list_hash. */
DR_MUST enum dr_code selection_fix_collect_list(struct fixing *x, struct dr_err *err);
