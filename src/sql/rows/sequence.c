/* SPDX-License-Identifier: Apache-2.0 */
/* Moves a sequence that would give out a restored id past all ids of the table, and past those of
 * misfits, which may come back later. That precedes the commit, so a crash only leaves a gap.
 * AUTO_INCREMENT and SQLite follow an INSERT by themselves. */
#include <fnmatch.h>
#include <inttypes.h>
#include <string.h>

#include <text/sql/rows/postgres_sequence.sql.h>
#include <text/sql/rows/postgres_sequence_grant.sql.h>

#include "sql/rows/rows_private.h"

/* Ids in the last hundredth of the type's range were set by hand. Following them would use the
 * sequence up. */
static int64_t highest_id(const struct dr_sql_column *c)
{
    const char *type = c->base_type;
    const int64_t factor = strstr(c->type, "unsigned") != nullptr ? 2 : 1;
    const int64_t top = strcmp(type, "int2") == 0 || strcmp(type, "smallint") == 0
                            ? factor * INT16_MAX
                        : strcmp(type, "int4") == 0 || strcmp(type, "int") == 0 ? factor * INT32_MAX
                                                                                : INT64_MAX;
    return top - top / 100;
}

/* InnoDB keeps the counter where an INSERT has moved it, also if that is taken back. */
static void reserve(struct sql_run *r, const struct sql_target *t, const struct dr_sql_column *c,
                    int64_t id)
{
    if (t->table->is_transactional && !dr_sql_table_fires(t->table, DR_SQL_ON_INSERT)) {
        dr_sql_command(&r->x, "SAVEPOINT drover_reserve");
        dr_str_addf(&r->x.text,
                    "/*M!100201 SET STATEMENT check_constraint_checks = 0 FOR */ INSERT IGNORE "
                    "INTO %s (%s) VALUES (%" PRId64 ")",
                    t->table->quoted, c->quoted, id);
        r->checks_itself = true; /* so that its references need no parents */
        (void)sql_rows_attempt(r, nullptr, nullptr);
        r->checks_itself = false;
        dr_sql_command(&r->x, "ROLLBACK TO SAVEPOINT drover_reserve");
    }
}

static void advance(struct sql_run *r, const struct sql_target *t, uint32_t pair)
{
    const struct dr_sql_column *c = t->pair[pair].to;
    const int64_t top = highest_id(c);
    const char *rows =
        dr_sql_format(&r->x, "%s WHERE %s%s BETWEEN -%" PRId64 " AND %" PRId64, t->from, c->quoted,
                      r->x.is_pg && c->logical == DR_LOGICAL_TEXT ? "::numeric" : "", top, top);
    int64_t low = INT64_MAX;
    int64_t high = INT64_MIN;
    bool is_high_missing = false;
    for (const struct sql_item *item = t->item; item < t->item + t->item_count; item++) {
        int64_t id = 0;
        if (item->state != SQL_SAME && item->value != nullptr &&
            sql_rows_read_integer(&item->value[pair], &id) && id >= -top && id <= top) {
            is_high_missing = id > high ? item->state != SQL_WRITTEN : is_high_missing;
            low = id < low ? id : low;
            high = id > high ? id : high;
        }
    }
    if (low <= high && r->x.is_pg) {
        const char *ids = dr_sql_format(&r->x, "{%" PRId64 ",%" PRId64 "}", low, high);
        dr_str_addf(&r->x.text,
                    "WITH ends AS (SELECT ARRAY[min(%s), max(%s)]::numeric[] || '%s' FROM %s),",
                    c->quoted, c->quoted, ids, rows);
        (void)sql_rows_ask(r, postgres_sequence_sql, SQL_TEXTS(t->table->quoted, c->name, ids));
    } else if (low <= high && c->default_sql[0] == 'n') { /* MariaDB ignores a step backwards */
        const char *name = strchr(c->default_sql, '(') + 1;
        const int bytes = (int)strlen(name) - 1;
        dr_str_addf(
            &r->x.text,
            "SELECT CONCAT(IF(increment < 0, (SELECT LEAST(0 + COALESCE(MIN(%s), 0), %" PRId64
            ") FROM %s), (SELECT GREATEST(0 + COALESCE(MAX(%s), 0), %" PRId64 ") FROM "
            "%s))) FROM %.*s WHERE NOT cycle_option AND (IF(increment < 0, %" PRId64 ", %" PRId64
            ") - 1.0 * next_not_cached_value) / IF(increment, increment, 1) + cache_size >= 0",
            c->quoted, low, rows, c->quoted, high, rows, bytes, name, low, high);
        const char *end = sql_rows_ask(r, "", SQL_TEXTS(nullptr));
        if (end != nullptr) {
            dr_str_addf(&r->x.text, "DO SETVAL(%.*s, %s)", bytes, name, end);
            (void)sql_rows_attempt(r, nullptr, nullptr);
        }
    } else if (is_high_missing && high > 0) {
        reserve(r, t, c, high);
    }
}

static bool has_counter(const struct dr_sql_column *c)
{
    const char *sql = c->default_sql;
    return sql != nullptr && (strcmp(sql, "DEFAULT") == 0 || fnmatch("nextval(*)", sql, 0) == 0);
}

void sql_rows_advance_sequences(struct sql_run *r, const struct sql_target *t)
{
    for (uint32_t k = 0; r->x.dialect != DR_SQL_SQLITE && k < t->written.count; k++) {
        if (has_counter(t->pair[t->written.at[k]].to)) {
            advance(r, t, t->written.at[k]);
        }
    }
}

/* ---- before the write ---- */

/* 0 if no row that is still to be written has a positive id. */
static int64_t find_highest_due(const struct sql_target *t, uint32_t pair)
{
    const int64_t top = highest_id(t->pair[pair].to);
    int64_t high = 0;
    for (size_t i = 0; i < t->part->row_count; i++) {
        const struct dr_sql_row *row = &t->part->row[i];
        int64_t id = 0;
        if (row->outcome == DR_ROW_PENDING && row->value != nullptr &&
            sql_rows_read_integer(&row->value[pair], &id) && id <= top && id > high) {
            high = id;
        }
    }
    return high;
}

/* A login that may not read the sequence cannot tell whether it was reset. A later id in the table
 * shows that the restored ones make nothing worse. Returns the GRANT that is missing, or NULL.
 * MariaDB lets no login insert into a table unless it may use its sequences. */
static const char *find_missing_grant(struct sql_run *r, const struct sql_target *t,
                                      const struct dr_sql_column *c, int64_t id)
{
    dr_str_addf(&r->x.text,
                "WITH beyond AS (SELECT NOT EXISTS (SELECT FROM %s WHERE %s%s >= %" PRId64 ")),",
                t->from, c->quoted, c->logical == DR_LOGICAL_TEXT ? "::numeric" : "", id);
    return sql_rows_ask(r, postgres_sequence_grant_sql,
                        SQL_TEXTS(t->table->quoted, c->name, dr_sql_format(&r->x, "%" PRId64, id)));
}

void sql_rows_judge_sequences(struct sql_run *r, struct sql_target *t)
{
    for (uint32_t k = 0; r->x.is_pg && k < t->written.count; k++) {
        const struct sql_pair *p = &t->pair[t->written.at[k]];
        const int64_t id = has_counter(p->to) ? find_highest_due(t, t->written.at[k]) : 0;
        const char *grant = id > 0 ? find_missing_grant(r, t, p->to, id) : nullptr;
        if (grant == nullptr) {
            continue;
        }
        /* One name for all tables, since the rollback of a family meets them one after another. */
        sql_rows_require_named(
            r, t, r->load->restore, "unmoved-sequences", p->from->name,
            dr_sql_format(&r->x,
                          "this login cannot move the sequence of %s past the restored ids. If it "
                          "was reset, the application's inserts will fail. Instead, run %s",
                          p->to->name, grant));
        t->is_refused = t->obstacle != nullptr;
    }
}
