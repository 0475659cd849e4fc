/* SPDX-License-Identifier: Apache-2.0 */
/* Describes a table from the catalog. Runs on the thread of the connection. */
#include <strings.h>

#include <text/sql/table/catalog/postgres_restrictions.sql.h>
#include <text/sql/table/catalog/timescale_table.sql.h>

#include "sql/db/sqldb_catalog.h"
#include "sql/table/table_private.h"

constexpr size_t BLOCK_BYTES = 8192;

static void take_table(struct sql_reading *r, const struct dr_value *v)
{
    struct dr_sql_table *t = r->table;
    t->listed_name = sql_table_text(r, &v[0]);
    t->is_view = sql_table_is_true(&v[1]);
    t->is_special = sql_table_is_true(&v[2]);
    t->is_system = sql_table_is_true(&v[3]);
    t->is_transactional = sql_table_is_true(&v[4]);
    t->is_partitioned = sql_table_is_true(&v[5]);
    t->is_versioned = sql_table_is_true(&v[6]);
    t->has_row_security = sql_table_is_true(&v[7]);
    t->may_hide_rows = sql_table_is_true(&v[8]);
    t->encoding = sql_table_text(r, &v[9]);
    t->has_deferrable = sql_table_is_true(&v[10]);
    t->has_deferrable_trigger = sql_table_is_true(&v[11]);
    t->can_check_itself = sql_table_is_true(&v[12]);
    t->is_without_rowid = sql_table_is_true(&v[13]);
    t->sight = DR_SEES_ALL;
    if (t->dialect == DR_SQL_POSTGRES) {
        t->identity = sql_table_text(r, &v[14]);
        r->lacks_partitions = !sql_table_is_true(&v[15]);
        r->lacks_triggers = r->lacks_partitions && !sql_table_is_true(&v[16]);
        r->lacks_children = r->lacks_partitions && !sql_table_is_true(&v[17]);
        r->lacks_parents = !sql_table_is_true(&v[18]);
        r->has_restrictions = t->has_row_security || !r->lacks_partitions || !r->lacks_parents ||
                              sql_table_is_true(&v[19]);
        r->has_timescale = sql_table_is_true(&v[20]);
    }
}

/* Its chunks inherit from it, but rows are routed to them as to partitions. */
static void take_hypertable(struct sql_reading *r, const struct dr_value *v)
{
    r->table->is_partitioned = true;
    r->table->hypertable =
        (struct dr_sql_hypertable){.time_column = sql_table_text(r, &v[0]),
                                   .has_compressed_chunks = sql_table_is_true(&v[1]),
                                   .aggregates = sql_table_text(r, &v[2])};
}

static void take_restrictions(struct sql_reading *r, const struct dr_value *v)
{
    struct dr_sql_table *t = r->table;
    t->may_hide_rows = sql_table_is_true(&v[0]);
    t->has_deferrable = sql_table_is_true(&v[1]);
    t->has_deferrable_trigger = sql_table_is_true(&v[2]);
    t->can_check_itself = sql_table_is_true(&v[3]);
    t->sight = (enum dr_sight)v[4].i;
}

static void read_facts(struct sql_reading *r, unsigned facts, bool needs_rows)
{
    static const struct {
        unsigned fact;
        void (*read)(struct sql_reading *r);
    } steps[] = {{0, sql_table_read_indexes},
                 {0, sql_table_read_parents},
                 {0, sql_table_read_triggers},
                 {DR_SQL_CHILDREN, sql_table_read_children},
                 {DR_SQL_STORAGE, sql_table_read_storage},
                 {DR_SQL_STORAGE, sql_table_read_shard},
                 {DR_SQL_PRIVILEGES, sql_table_read_privileges}};
    const struct dr_sql_table *t = r->table;
    r->lists_unenforced = (facts & DR_SQL_UNENFORCED) != 0;
    sql_table_ask(r, r->sql->table, take_table);
    if ((facts & DR_SQL_ONLY_TO_READ) != 0) {
        r->has_restrictions = t->has_row_security;
        r->lacks_triggers = true;
    }
    sql_table_ask(r, r->has_timescale ? timescale_table_sql : nullptr, take_hypertable);
    sql_table_ask(r, r->has_restrictions ? postgres_restrictions_sql : nullptr, take_restrictions);
    if (t->has_row_security && t->sight == DR_SEES_ALL) { /* perhaps only while it was empty */
        r->x.is_remembered = false;
        sql_table_ask(r, postgres_restrictions_sql, take_restrictions);
        r->x.is_remembered = true;
    }
    bool is_virtual = t->is_special && t->dialect == DR_SQL_SQLITE;
    bool has_rows = !t->is_view && (!t->is_special || is_virtual);
    if (r->x.rc == DR_OK && (t->listed_name == nullptr || (needs_rows && !has_rows))) {
        r->x.rc = dr_fail(r->x.err, DR_NOT_FOUND, "there is no table %s.%s", t->schema, t->name);
    }
    sql_table_read_columns(r);
    for (size_t i = 0; r->x.rc == DR_OK && has_rows && i < sizeof steps / sizeof steps[0]; i++) {
        if ((facts & steps[i].fact) == steps[i].fact) {
            steps[i].read(r);
        }
    }
}

static enum dr_code read_table(struct dr_sqldb *db, const char *schema, const char *name,
                               unsigned facts, bool needs_rows, struct dr_sql_table **out,
                               struct dr_err *err)
{
    struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    struct dr_sql_table *t = dr_arena_alloc(a, sizeof *t);
    *t = (struct dr_sql_table){.arena = a,
                               .dialect = dr_sqldb_info(db)->dialect,
                               .schema = dr_arena_strdup(a, schema),
                               .name = dr_arena_strdup(a, name),
                               .rows_estimate = -1};
    struct sql_reading r = sql_table_reading(db, t, err);
    t->quoted = dr_sql_table_name(&r.x, schema, name);
    dr_sqldb_catalog_begin();
    read_facts(&r, facts, needs_rows);
    dr_sqldb_catalog_end();
    dr_sql_script_fini(&r.x);
    *out = dr_sql_ok(&r.x) ? t : nullptr;
    dr_arena_destroy(*out == nullptr ? a : nullptr);
    return r.x.rc;
}

enum dr_code dr_sql_table_read(struct dr_sqldb *db, const char *schema, const char *name,
                               unsigned facts, struct dr_sql_table **out, struct dr_err *err)
{
    return read_table(db, schema, name, facts, false, out, err);
}

enum dr_code dr_sql_table_describe(struct dr_sqldb *db, const char *schema, const char *name,
                                   struct dr_sql_table **out, struct dr_err *err)
{
    return read_table(db, schema, name, 0, true, out, err);
}

void dr_sql_table_destroy(struct dr_sql_table *t)
{
    if (t != nullptr) {
        dr_arena_destroy(t->arena);
    }
}

bool dr_sql_table_has_parent(const struct dr_sql_table *t, const char *name)
{
    for (uint32_t i = 0; i < t->foreign_key_count; i++) {
        if (!t->foreign_key[i].is_self && strcasecmp(t->foreign_key[i].parent_table, name) == 0) {
            return true;
        }
    }
    return false;
}
