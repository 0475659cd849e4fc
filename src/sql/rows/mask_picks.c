/* SPDX-License-Identifier: Apache-2.0 */
/* mask_lookup.c's statement for MariaDB and MySQL. They have no arrays, but ELT picks from a list
 * by the position of the row's integer key:
 *
 *     UPDATE t SET price = ELT(position, 17, 23, 42) WHERE ...
 *
 * An IN list costs a search of the index for each key, which is more than the write itself. So keys
 * that lie close together are found by one scan of their range. A text then gives four digits for
 * each number of the range: its position, or 0000 if it is no key of the list. */
#include <assert.h>
#include <inttypes.h>

#include "base/words.h"
#include "sql/rows/mask_lookup_private.h"

constexpr int POSITION_DIGITS = 4;

/* ELT returns a string, which means another value to some types. */
bool sql_mask_can_pick(const struct masking *m)
{
    const struct sql_pair *key = key_pair(m, 0);
    bool can = m->target.key.count == 1 && key->to->logical == DR_LOGICAL_INTEGER &&
               sql_rows_is_plain_pair(&m->run, key);
    for (uint32_t i = 0; can && i < m->count; i++) {
        const struct sql_pair *p = column_pair(m, i);
        can = !p->is_loose && p->to->logical != DR_LOGICAL_OTHER &&
              !dr_is_listed(p->to->base_type, "year bit");
    }
    return can;
}

/* Only in the primary key does InnoDB pass a locked row that does not match, without waiting. */
bool sql_mask_can_pick_in_range(const struct masking *m, struct sql_list rising)
{
    const struct dr_sql_table *t = m->target.table;
    bool is_primary = false;
    for (const struct dr_sql_index *x = t->index; x < t->index + t->index_count; x++) {
        is_primary |= x->is_primary && x->part_count == 1 && x->part[0].column >= 0 &&
                      &t->column[x->part[0].column] == key_pair(m, 0)->to;
    }
    return !has_gaps(rising) || (is_primary && lie_close(rising));
}

static void add_digits(size_t position, struct dr_str *sql)
{
    char digits[POSITION_DIGITS];
    for (size_t i = POSITION_DIGITS; i-- > 0; position /= 10) {
        digits[i] = (char)('0' + position % 10);
    }
    dr_str_addn(sql, digits, sizeof digits);
}

static void add_position_in_text(struct masking *m, struct sql_list rising)
{
    struct dr_str *sql = &m->run.x.text;
    const int64_t first = first_key(rising.at[0])->i;
    dr_str_add(sql, "SUBSTRING(_binary '");
    for (int64_t offset = 0, n = 0; n < (int64_t)rising.count; offset++) {
        const bool is_key = first_key(rising.at[n])->i == first + offset;
        n += is_key;
        add_digits(is_key ? (size_t)n : 0, sql);
    }
    dr_str_addf(sql, "', (%s - (%" PRId64 ")) * %d + 1, %d)", key_pair(m, 0)->to->quoted, first,
                POSITION_DIGITS, POSITION_DIGITS);
}

/* INTERVAL is a binary search. */
static void add_position_in_list(struct masking *m, struct sql_list rising)
{
    struct dr_str *sql = &m->run.x.text;
    dr_str_addf(sql, "INTERVAL(%s", key_pair(m, 0)->to->quoted);
    for (size_t n = 0; n < rising.count; n++) {
        dr_str_addc(sql, ',');
        sql_rows_add_integer(first_key(rising.at[n])->i, sql);
    }
    dr_str_addc(sql, ')');
}

/* Appends the row's value among those that the items have for a column. */
static void add_pick(struct masking *m, struct sql_list rising, enum lookup_source source,
                     uint32_t column)
{
    struct sql_run *r = &m->run;
    dr_str_add(&r->x.text, "ELT(");
    if (!has_gaps(rising)) {
        dr_str_addf(&r->x.text, "%s - (%" PRId64 ") + 1", key_pair(m, 0)->to->quoted,
                    first_key(rising.at[0])->i);
    } else if (sql_mask_can_pick_in_range(m, rising)) {
        add_position_in_text(m, rising);
    } else {
        add_position_in_list(m, rising);
    }
    for (size_t n = 0; n < rising.count; n++) {
        dr_str_addc(&r->x.text, ',');
        sql_rows_add_in_zone(r, &m->target, column_pair(m, column),
                             value_of(rising.at[n], source, column));
    }
    dr_str_addc(&r->x.text, ')');
}

/* Compares the bytes that a read would give, so that no collation has a say. */
static void add_checks(struct masking *m, struct sql_list rising)
{
    for (uint32_t i = 0; m->is_unread && i < m->count; i++) {
        const struct sql_pair *p = column_pair(m, i);
        const bool is_text = p->to->logical == DR_LOGICAL_TEXT || p->to->logical == DR_LOGICAL_JSON;
        if (is_text && p->charset == nullptr) {
            dr_str_addf(&m->run.x.text, " AND CAST(CONVERT(%s USING utf8mb4) AS BINARY) <=> ",
                        p->to->quoted);
        } else {
            dr_str_addf(&m->run.x.text, " AND CAST(%s AS BINARY) <=> ", p->to->quoted);
        }
        add_pick(m, rising, FROM_NOW, i);
    }
}

/* The CASE keeps the server from computing a position outside the range, which could overflow. */
static void add_range(struct masking *m, struct sql_list rising)
{
    struct dr_str *sql = &m->run.x.text;
    const char *range = format_range(m, rising);
    dr_str_addf(sql, "%s AND CASE WHEN %s THEN TRUE", range, range);
    if (has_gaps(rising)) {
        dr_str_add(sql, " AND ");
        add_position_in_text(m, rising);
        dr_str_add(sql, " <> _binary '0000'");
    }
    add_checks(m, rising);
    dr_str_add(sql, " END");
}

void sql_mask_add_picks(struct masking *m, struct sql_list rising)
{
    struct dr_str *sql = &m->run.x.text;
    assert(rising.count < 10000); /* POSITION_DIGITS */
    dr_str_addf(sql, "UPDATE %s", m->target.from);
    for (uint32_t i = 0; i < m->count; i++) {
        dr_str_addf(sql, "%s%s = ", i == 0 ? " SET " : ", ", column_pair(m, i)->to->quoted);
        add_pick(m, rising, FROM_WANTED, i);
    }
    sql_mask_add_stamps(m);
    dr_str_add(sql, " WHERE ");
    if (sql_mask_can_pick_in_range(m, rising)) {
        add_range(m, rising);
    } else {
        sql_rows_add_keys(&m->run, rising);
        add_checks(m, rising);
    }
}
