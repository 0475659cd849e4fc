/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the statements that recreate a table. MariaDB reports them; for PostgreSQL they are
 * assembled from pg_get_*def. A table that cannot be recreated exactly gets a warning instead. */
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/words.h"
#include "data/warning.h"

/* Encodes the command that creates the table. */
static void add_table(const struct sql_store_table *t, const char *statement, struct dr_str *out)
{
    const struct dr_store_command create = {.action = DR_DO_CREATE_TABLE,
                                            .schema = t->schema,
                                            .table = t->name,
                                            .statement = statement};
    dr_store_command_encode(&create, out);
}

/* ---- MariaDB ---- */

/* In "CREATE TABLE "name" (", the name gets its schema. */
static void create_mariadb(struct dr_sql_script *x, const struct sql_store_table *t,
                           struct dr_str *out)
{
    const struct dr_sql_rows rows = dr_sql_query(x, "SHOW CREATE TABLE %s", t->quoted);
    const char *head = dr_sql_format(x, "CREATE TABLE %s", dr_sql_name(x, t->name));
    const char *shown = dr_sql_cell(&rows, 0, 1);
    if (rows.columns == 2 && dr_starts_with(shown, head)) {
        add_table(t, dr_sql_format(x, "CREATE TABLE %s%s", t->quoted, shown + strlen(head)), out);
    }
}

/* ---- PostgreSQL ---- */

#define RELATION                                                                                   \
    "(SELECT c.oid FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = "          \
    "c.relnamespace WHERE n.nspname = ?::text AND c.relname = ?::text)"

/* Returns the reasons why a table cannot be recreated, if any. */
static const char odd_sql[] =
    "SELECT CASE WHEN c.relkind <> 'r' THEN 'it is partitioned' WHEN c.relispartition THEN 'it is "
    "a partition' WHEN c.relhassubclass OR EXISTS (SELECT 1 FROM pg_catalog.pg_inherits i WHERE "
    "i.inhrelid = c.oid) THEN 'it inherits' WHEN c.reloftype <> 0 THEN 'it is of a type' WHEN "
    "c.relrowsecurity OR c.relforcerowsecurity THEN 'it has row level security' WHEN EXISTS "
    "(SELECT "
    "1 FROM pg_catalog.pg_trigger g WHERE g.tgrelid = c.oid AND NOT g.tgisinternal) THEN 'it has "
    "triggers' WHEN c.relhasrules THEN 'it has rules' WHEN c.relacl IS NOT NULL THEN 'it has "
    "grants' WHEN EXISTS (SELECT 1 FROM pg_catalog.pg_description d WHERE d.classoid = "
    "'pg_catalog.pg_class'::regclass AND d.objoid = c.oid) THEN 'it has comments' WHEN "
    "c.relreplident <> 'd' THEN 'it has a replica identity' WHEN EXISTS (SELECT 1 FROM "
    "pg_catalog.pg_publication_rel p WHERE p.prrelid = c.oid) THEN 'it is published' WHEN EXISTS "
    "(SELECT 1 FROM pg_catalog.pg_statistic_ext e WHERE e.stxrelid = c.oid) THEN 'it has extended "
    "statistics' WHEN EXISTS (SELECT 1 FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_type y ON "
    "y.oid = a.atttypid WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND "
    "(a.attstorage <> y.typstorage OR a.attacl IS NOT NULL OR EXISTS (SELECT 1 FROM "
    "unnest(a.attoptions) v WHERE v ~ '^n_distinct') OR "
    "a.attstattarget NOT IN (-1) OR a.attcompression <> '')) THEN 'columns have options' END FROM "
    "pg_catalog.pg_class c WHERE c.oid = " RELATION;

/* The sequences of serial columns, each starting at its current value. */
static const char sequence_sql[] =
    "SELECT 'CREATE SEQUENCE ' || quote_ident(n.nspname) || '.' || quote_ident(x.relname) || ' AS "
    "' "
    "|| format_type(q.seqtypid, NULL) || ' INCREMENT BY ' || q.seqincrement || ' MINVALUE ' || "
    "q.seqmin || ' MAXVALUE ' || q.seqmax || ' START WITH ' || COALESCE(pg_sequence_last_value("
    "x.oid) + q.seqincrement, q.seqstart) || ' CACHE ' || q.seqcache || CASE WHEN q.seqcycle THEN "
    "' CYCLE' ELSE '' END, 'ALTER SEQUENCE ' || quote_ident(n.nspname) || '.' || "
    "quote_ident(x.relname) || ' OWNED BY ' || r.name || '.' || quote_ident(a.attname) FROM "
    "(SELECT " RELATION " AS oid, ?::text AS name) r JOIN pg_catalog.pg_depend d ON d.refobjid = "
    "r.oid AND d.refclassid = 'pg_catalog.pg_class'::regclass AND d.classid = "
    "'pg_catalog.pg_class'::regclass AND d.deptype = 'a' JOIN pg_catalog.pg_class x ON x.oid = "
    "d.objid AND x.relkind = 'S' JOIN pg_catalog.pg_sequence q ON q.seqrelid = x.oid JOIN "
    "pg_catalog.pg_namespace n ON n.oid = x.relnamespace JOIN pg_catalog.pg_attribute a ON "
    "a.attrelid = r.oid AND a.attnum = d.refobjsubid ORDER BY 1";

static const char line_sql[] =
    "SELECT quote_ident(a.attname) || ' ' || format_type(a.atttypid, a.atttypmod) || "
    "CASE WHEN a.attcollation <> y.typcollation THEN "
    "' COLLATE ' || quote_ident(m.nspname) || '.' || quote_ident(o.collname) ELSE '' END || "
    "CASE WHEN a.attgenerated <> '' THEN "
    "' GENERATED ALWAYS AS (' || pg_get_expr(e.adbin, e.adrelid) || ') ' || "
    "CASE a.attgenerated WHEN 's' THEN 'STORED' ELSE 'VIRTUAL' END "
    "WHEN a.attidentity <> '' THEN "
    "' GENERATED ' || CASE a.attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END || "
    "' AS IDENTITY (INCREMENT BY ' || q.seqincrement || ' MINVALUE ' || q.seqmin || "
    "' MAXVALUE ' || q.seqmax || ' START WITH ' || "
    "COALESCE(pg_sequence_last_value(q.seqrelid) + q.seqincrement, q.seqstart) || "
    "' CACHE ' || q.seqcache || CASE WHEN q.seqcycle THEN ' CYCLE' ELSE '' END || ')' "
    "WHEN e.adbin IS NOT NULL THEN ' DEFAULT ' || pg_get_expr(e.adbin, 0) ELSE '' END || "
    "CASE WHEN a.attnotnull THEN ' NOT NULL' ELSE '' END FROM (SELECT " RELATION " AS oid) r "
    "JOIN pg_catalog.pg_attribute a ON a.attrelid = r.oid "
    "JOIN pg_catalog.pg_type y ON y.oid = a.atttypid "
    "LEFT JOIN pg_catalog.pg_collation o ON o.oid = a.attcollation "
    "LEFT JOIN pg_catalog.pg_namespace m ON m.oid = o.collnamespace "
    "LEFT JOIN pg_catalog.pg_attrdef e ON e.adrelid = a.attrelid AND e.adnum = a.attnum "
    "LEFT JOIN pg_catalog.pg_depend d ON d.refobjid = a.attrelid AND d.refobjsubid = a.attnum "
    "AND d.deptype = 'i' AND d.classid = 'pg_catalog.pg_class'::regclass AND a.attidentity <> '' "
    "LEFT JOIN pg_catalog.pg_sequence q ON q.seqrelid = d.objid "
    "WHERE a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum";

static const char constraint_sql[] =
    "SELECT 'CONSTRAINT ' || quote_ident(f.conname) || ' ' || pg_get_constraintdef(f.oid) FROM "
    "pg_catalog.pg_constraint f WHERE f.conrelid = " RELATION " AND f.contype IN ('p', 'u', 'c', "
    "'x') ORDER BY position(f.contype::text in 'puxc'), f.conname";

/* Statements of their own, because tables may refer to each other. */
static const char foreign_key_sql[] =
    "SELECT format('ALTER TABLE %s ADD CONSTRAINT %I %s', r.name, f.conname, "
    "pg_get_constraintdef(f.oid)) FROM (SELECT " RELATION " AS oid, ?::text AS name) r JOIN "
    "pg_catalog.pg_constraint f ON f.conrelid = r.oid WHERE f.contype = 'f' AND f.conparentid = 0 "
    "ORDER BY 1";

static const char tail_sql[] =
    "SELECT CASE WHEN c.reloptions IS NULL THEN '' ELSE ' WITH (' || array_to_string(c.reloptions, "
    "', ') || ')' END || CASE WHEN s.spcname IS NULL THEN '' ELSE ' TABLESPACE ' || "
    "quote_ident(s.spcname) END, CASE WHEN c.relpersistence = 'u' THEN 'UNLOGGED ' ELSE '' END "
    "FROM "
    "pg_catalog.pg_class c LEFT JOIN pg_catalog.pg_tablespace s ON s.oid = c.reltablespace WHERE "
    "c.oid = " RELATION;

static const char index_sql[] =
    "SELECT pg_get_indexdef(i.indexrelid) FROM pg_catalog.pg_index i WHERE i.indrelid = " RELATION
    " AND i.indisvalid AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_constraint f WHERE f.conindid = "
    "i.indexrelid AND f.conrelid = i.indrelid AND f.contype IN ('p', 'u', 'x')) ORDER BY 1";

static struct dr_sql_rows ask(struct dr_sql_script *x, const struct sql_store_table *t,
                              const char *sql)
{
    dr_sql_bind_text(x, t->schema);
    dr_sql_bind_text(x, t->name);
    if (sql == sequence_sql || sql == foreign_key_sql) {
        dr_sql_bind_text(x, t->quoted);
    }
    return dr_sql_query(x, "%s", sql);
}

/* Joins the texts of a column. Without `between`, each is a statement and becomes a command. */
static const char *join(struct dr_sql_script *x, struct dr_sql_rows rows, uint32_t column,
                        const char *between)
{
    struct dr_str all = {};
    for (size_t i = 0; i < rows.count; i++) {
        const char *text = rows.at[i][column].text;
        if (text != nullptr && between == nullptr) {
            dr_store_command_encode(
                &(struct dr_store_command){.action = DR_DO_STATEMENT, .statement = text}, &all);
        } else if (text != nullptr) {
            dr_str_addf(&all, "%s%s", all.len > 0 ? between : "", text);
        }
    }
    return dr_sql_keep(x, &all);
}

static void create_postgres(struct dr_sql_script *x, const struct sql_store_table *t,
                            struct dr_str *out, struct dr_warnings *warnings)
{
    static const char next_line[] = ",\n    ";
    const char *anomaly = join(x, ask(x, t, odd_sql), 0, "");
    if (anomaly[0] != '\0') {
        dr_warn(warnings, DR_WARN_REMARK, "it could not be made again exactly: %s", anomaly);
        return;
    }
    const struct dr_sql_rows sequences = ask(x, t, sequence_sql);
    const char *columns = join(x, ask(x, t, line_sql), 0, next_line);
    const char *constraints = join(x, ask(x, t, constraint_sql), 0, next_line);
    const struct dr_sql_rows tail = ask(x, t, tail_sql);
    const char *indexes = join(x, ask(x, t, index_sql), 0, nullptr);
    const char *foreign_keys = join(x, ask(x, t, foreign_key_sql), 0, nullptr);
    dr_str_add(out, join(x, sequences, 0, nullptr));
    add_table(t,
              dr_sql_format(x, "CREATE %sTABLE %s (\n    %s%s%s)%s", dr_sql_cell(&tail, 0, 1),
                            t->quoted, columns, constraints[0] != '\0' ? next_line : "",
                            constraints, dr_sql_cell(&tail, 0, 0)),
              out);
    const char *const after[] = {join(x, sequences, 1, nullptr), indexes, foreign_keys};
    for (size_t i = 0; i < sizeof after / sizeof after[0]; i++) {
        dr_str_addf(out, "%s%s", after[i][0] != '\0' ? "\n" : "", after[i]);
    }
}

enum dr_code sql_store_create_text(struct sql_store *s, const struct sql_store_table *t,
                                   struct dr_arena *a, const char **out,
                                   struct dr_warnings *warnings, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    DR_AUTO(str) struct dr_str text = {};
    if (s->is_pg) {
        create_postgres(&x, t, &text, warnings);
    } else {
        create_mariadb(&x, t, &text);
    }
    *out = dr_sql_ok(&x) && text.len > 0 ? dr_arena_strdup(a, text.data) : nullptr;
    return x.rc;
}
