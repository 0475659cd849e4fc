/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the files that read a description. */
#pragma once

#include "sql/db/script.h"
#include "sql/table/table.h"

/* Queries of the catalog, NULL where there is nothing to ask. Their parameters are the schema and
 * the table, in turn. The function that takes a query's rows shows its columns. */
struct sql_catalog {
    const char *table, *columns, *indexes, *parents, *triggers;
    const char *children, *storage, *partitions, *publication, *privileges;
};

struct sql_reading {
    struct dr_sql_script x; /* in the table's arena */
    const struct sql_catalog *sql;
    struct dr_sql_table *table;

    size_t room, inner_room[4]; /* of the arrays that the running query fills */
    bool lacks_parents, lacks_children, lacks_triggers, lacks_partitions; /* false if not known */
    bool lists_unenforced;
    bool has_restrictions, has_publications, has_shard_ledger, has_timescale, is_readable;
};

/* Takes one row. */
typedef void (*sql_take_fn)(struct sql_reading *r, const struct dr_value *v);

/* ---- reading.c ---- */
const struct sql_catalog *sql_table_catalog(enum dr_dialect dialect);
/* End it with dr_sql_script_fini. */
struct sql_reading sql_table_reading(struct dr_sqldb *db, struct dr_sql_table *t,
                                     struct dr_err *err);
void sql_table_ask(struct sql_reading *r, const char *sql, sql_take_fn take);
void sql_table_ask_about(struct sql_reading *r, const char *sql, const char *schema,
                         const char *name, sql_take_fn take);
/* Forgets the failure, and returns true, if it is about a missing table or privilege. */
bool sql_table_ignore_error(struct sql_reading *r);
const char *sql_table_text(struct sql_reading *r, const struct dr_value *v); /* NULL for NULL */
static inline bool sql_table_is_true(const struct dr_value *v)
{
    return v->type == DR_V_INT && v->i != 0;
}

/* ---- columns.c, keys.c, triggers.c, children.c, server.c ---- */
void sql_table_read_columns(struct sql_reading *r);
void sql_table_read_indexes(struct sql_reading *r);
void sql_table_read_triggers(struct sql_reading *r);
void sql_table_read_parents(struct sql_reading *r);
void sql_table_read_children(struct sql_reading *r);
/* MariaDB: whether the login may read every column. */
bool sql_table_is_readable(struct sql_reading *r, const char *schema, const char *name);
void sql_table_read_storage(struct sql_reading *r);
void sql_table_read_shard(struct sql_reading *r); /* shard.c */
void sql_table_read_privileges(struct sql_reading *r);

/* ---- reach.c ---- */
/* `code` is the body of one of the table's triggers, or NULL if that is unknown. */
bool sql_table_only_fills_row(const struct dr_sql_table *t, const char *code);

/* ---- hidden.c ---- */
void sql_table_look_for_hidden_cascade(struct sql_reading *r);
void sql_table_look_for_hidden_triggers(struct sql_reading *r);
/* For a login to which the catalog denies the privilege TRIGGER: whether its roles lack it too. */
bool sql_table_lacks_trigger_role(struct sql_reading *r);
