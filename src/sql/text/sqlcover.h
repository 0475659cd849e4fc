/* SPDX-License-Identifier: Apache-2.0 */
/* Proves from a partition's bounds that an SQL expression selects every row that it could hold.
 * Only the shape of the expression is read here; the server evaluates its parts. */
#pragma once

#include "base/err.h"

/* What a partition allows in one column, as SQL constants. */
struct dr_sql_span {
    const char *column;
    bool is_list;
    const char *const *listed; /* ends with NULL */
    const char *low, *high;    /* of a range, inclusive; NULL: not bounded */
    bool is_high_open;         /* `high` itself is outside, and its type has no value just below */
    const struct dr_sql_span *outer; /* of the partition that this is a part of, or NULL */
};

struct dr_sql_cover {
    /* Whether the condition is true for each of the values (the list ends with NULL) in the column.
     * False if it uses another column, or if `constant` (may be NULL) uses any. */
    enum dr_code (*holds)(void *arg, const char *column, const char *const *values,
                          const char *condition, const char *constant, bool *out,
                          struct dr_err *err);
    void *arg;
    bool is_mariadb;
    /* Set if the proof rests on more than the order of the column's own values. */
    bool is_indirect;
};

/* `where` has passed dr_sql_check_where. *out is false for what cannot be proven. */
DR_MUST enum dr_code dr_sql_covers(struct dr_sql_cover *c, const char *where,
                                   const struct dr_sql_span *span, bool *out, struct dr_err *err);
/* Whether the text has this shape, such as "to_days ( @ )". In a shape, @ is the column, ' any
 * string and # any number. Case, blanks and quotes around names do not matter. */
bool dr_sql_has_shape(const char *text, const char *shape, const char *column);
