/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a shard's definition and manages its triggers on PostgreSQL. */
#include <string.h>

#include "adapters/postgres_mysql/shard/shard_private.h"

/* Built-in types have smaller OIDs, and their binary form is the same on every server. */
#define FIRST_OWN_OID "16384"

static void take_columns(struct dr_sql_script *x, struct dr_sql_rows rows,
                         struct sql_shard_table *t)
{
    t->column = dr_arena_array(x->arena, rows.count + 1, sizeof *t->column);
    t->is_binary = t->is_hashed = true;
    for (; t->column_count < rows.count; t->column_count++) {
        const struct dr_sql_cell *v = rows.at[t->column_count];
        const char *quoted = dr_sql_name(x, v[0].text);
        t->column[t->column_count] =
            (struct sql_shard_column){.name = v[0].text,
                                      .quoted = quoted,
                                      .definition = v[1].text,
                                      .select = quoted,
                                      .key_text = dr_sql_format(x, "%s::text", quoted),
                                      .kind = SQL_SHARD_QUOTED,
                                      .key_at = (uint32_t)v[3].number,
                                      .is_generated = v[2].number != 0,
                                      .sequence = v[5].text};
        t->is_binary = t->is_binary && v[4].number != 0;
        t->is_hashed = t->is_hashed && v[7].number != 0;
    }
}

static void take_uniques(struct dr_sql_script *x, struct dr_sql_rows rows,
                         struct sql_shard_table *t)
{
    t->unique = dr_arena_array(x->arena, rows.count + 1, sizeof *t->unique);
    for (; t->unique_count < rows.count; t->unique_count++) {
        const struct dr_sql_cell *v = rows.at[t->unique_count];
        t->unique[t->unique_count] = (struct sql_shard_unique){
            dr_sql_cell(&rows, t->unique_count, 0), v[1].text, (uint32_t)v[2].number};
    }
}

/* Types whose equal values are equal bytes (not numeric: 1.0 is 1.00; not float: 0 is -0): boolean,
 * bytea, "char", integers, text, oid, varchar, date, time, timestamps, uuid. */
#define EXACT_TYPES "(16, 17, 18, 20, 21, 23, 25, 26, 1043, 1082, 1083, 1114, 1184, 2950)"
/* char(n) and numeric(p, s), whose values are padded alike. */
#define EXACT_WITH_LENGTH "(1042, 1700)"

#define RELATION                                                                                   \
    "(SELECT c.oid FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = "          \
    "c.relnamespace WHERE n.nspname = %s AND c.relname = %s)"

enum dr_code sql_shard_load_postgres(struct dr_sql_script *x, const char *table,
                                     struct sql_shard_table *t)
{
    const char *schema = dr_sql_literal(x, x->info->schema);
    const char *name = dr_sql_literal(x, table);
    const struct dr_sql_rows columns = dr_sql_query(
        x,
        "SELECT a.attname::text, pg_catalog.format_type(a.atttypid, a.atttypmod) || CASE WHEN "
        "a.attcollation <> 0 AND a.attcollation <> y.typcollation THEN (SELECT ' COLLATE ' || "
        "pg_catalog.quote_ident(m.nspname) || '.' || pg_catalog.quote_ident(l.collname) FROM "
        "pg_catalog.pg_collation l JOIN pg_catalog.pg_namespace m ON m.oid = l.collnamespace WHERE "
        "l.oid = a.attcollation) ELSE '' END, (a.attgenerated <> '')::int, COALESCE((SELECT "
        "u.o::int FROM pg_catalog.pg_index i, unnest(i.indkey::int2[]) WITH ORDINALITY AS u(n, o) "
        "WHERE i.indrelid = a.attrelid AND i.indisprimary AND u.n = a.attnum AND u.o <= "
        "i.indnkeyatts), 0), (a.atttypid < " FIRST_OWN_OID ")::int, "
        "pg_catalog.pg_get_serial_sequence(a.attrelid::regclass::text, a.attname), a.attnum, "
        "(pg_catalog.current_setting('server_version_num')::int >= 140000 AND (a.atttypid "
        "IN " EXACT_TYPES " OR a.atttypid IN " EXACT_WITH_LENGTH
        " AND a.atttypmod >= 0) AND NOT EXISTS (SELECT FROM pg_catalog.pg_collation d WHERE d.oid "
        "= "
        "a.attcollation AND NOT d.collisdeterministic))::int FROM "
        "pg_catalog.pg_attribute a JOIN pg_catalog.pg_type y ON y.oid = a.atttypid WHERE "
        "a.attrelid = " RELATION " AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum",
        schema, name);
    const struct dr_sql_rows uniques =
        dr_sql_query(x,
                     "SELECT (SELECT string_agg('(' || pg_catalog.pg_get_indexdef(i.indexrelid, "
                     "k, false) || ') AS drover_e' || k, ', ' ORDER BY k) FROM generate_series(1, "
                     "i.indnkeyatts::int) k), pg_catalog.pg_get_expr(i.indpred, i.indrelid), "
                     "i.indnkeyatts::int FROM pg_catalog.pg_index i WHERE i.indrelid = " RELATION
                     " AND i.indisunique AND NOT i.indisprimary AND i.indislive ORDER BY "
                     "i.indexrelid",
                     schema, name);
    take_columns(x, columns, t);
    take_uniques(x, uniques, t);
    return x->rc;
}

const char *sql_shard_flaw_postgres(struct dr_sql_script *x, const char *table)
{
    const char *schema = dr_sql_literal(x, x->info->schema);
    const char *name = dr_sql_literal(x, table);
    return dr_sql_string(
        x,
        "SELECT CASE WHEN c.relkind <> 'r' THEN 'it is partitioned' WHEN c.relrowsecurity THEN 'it "
        "hides rows (row level security)' WHEN c.relhasrules THEN 'it has rules' WHEN EXISTS "
        "(SELECT FROM pg_catalog.pg_trigger g WHERE g.tgrelid = c.oid AND NOT g.tgisinternal) THEN "
        "'it has triggers' WHEN EXISTS (SELECT FROM pg_catalog.pg_inherits h WHERE h.inhrelid = "
        "c.oid OR h.inhparent = c.oid) THEN 'it inherits' WHEN EXISTS (SELECT FROM "
        "pg_catalog.pg_constraint x WHERE (x.conrelid = c.oid OR x.confrelid = c.oid) AND "
        "x.contype "
        "= 'f') THEN 'it has a foreign key' WHEN EXISTS (SELECT FROM pg_catalog.pg_constraint x "
        "WHERE x.conrelid = c.oid AND x.contype = 'x') THEN 'it has an exclusion constraint' WHEN "
        "EXISTS (SELECT FROM pg_catalog.pg_constraint x WHERE x.conrelid = c.oid AND "
        "x.condeferrable) THEN 'it has a deferrable constraint' WHEN NOT EXISTS (SELECT FROM "
        "pg_catalog.pg_index i WHERE i.indrelid = c.oid AND i.indisprimary) THEN 'it has no "
        "primary "
        "key' END FROM pg_catalog.pg_class c WHERE c.oid = " RELATION,
        schema, name);
}

/* ---- triggers ---- */

static const char *const function_of[] = {"drover_capture_", "drover_fence_"};
static const char *const trigger_of[] = {"drover_capture", "drover_fence"};

/* The function runs as its owner, so writers need no grant on the log. Keys are compared as text,
 * because their type's operator may not be on the search path. An extra entry is harmless. */
static void add_capture_body(struct dr_str *to, const struct dr_shard_id *id, const char *log,
                             const struct sql_shard_table *t)
{
    static const char now[] = "(extract(epoch FROM clock_timestamp()) * 1000000)::bigint";
    dr_str_addf(to,
                "() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = "
                "pg_catalog, pg_temp AS $drover$ -- " SQL_SHARD_STAMP
                "%s\nBEGIN IF TG_OP = 'TRUNCATE' "
                "THEN INSERT INTO %s (drover_at, drover_kind) VALUES (-1, 't'); RETURN NULL; END "
                "IF; IF TG_OP <> 'INSERT' THEN INSERT INTO %s (drover_at, drover_kind, %s) VALUES "
                "(%s, 'k', ",
                id->owner, log, log, t->keys, now);
    sql_shard_add_keys(to, t, "OLD.");
    dr_str_add(to, "); END IF; IF TG_OP = 'INSERT'");
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_addf(to, "%s NEW.%s::text IS DISTINCT FROM OLD.%s::text",
                    i > 0 ? " OR" : " OR TG_OP = 'UPDATE' AND (", t->key[i]->quoted,
                    t->key[i]->quoted);
    }
    dr_str_addf(to, ") THEN INSERT INTO %s (drover_at, drover_kind, %s) VALUES (%s, 'k', ", log,
                t->keys, now);
    sql_shard_add_keys(to, t, "NEW.");
    dr_str_add(to, "); END IF; RETURN NULL; END $drover$");
}

/* ENABLE ALWAYS makes the triggers fire for logical replication as well. */
static void add_fence_body(struct dr_str *to, const struct dr_shard_id *id)
{
    dr_str_addf(to,
                "() RETURNS trigger LANGUAGE plpgsql AS $drover$ -- " SQL_SHARD_STAMP
                "%s\nBEGIN IF pg_catalog.current_setting('drover.pass', true) IS DISTINCT FROM "
                "'%s' THEN RAISE EXCEPTION '" SQL_SHARD_REFUSAL
                "'; END IF; IF TG_OP = 'TRUNCATE' THEN "
                "RETURN NULL; END IF; IF TG_OP = 'DELETE' THEN RETURN OLD; END IF; RETURN NEW; "
                "END $drover$",
                id->owner, id->owner);
}

static enum dr_code make_function(struct dr_sql_script *x, const struct dr_shard_id *id,
                                  enum sql_shard_trigger what, const struct sql_shard_table *t)
{
    const char *log = sql_shard_location(x, SQL_SHARD_LOG, dr_shard_short_name(id).text);
    const char *function = sql_shard_location(x, function_of[what], dr_shard_short_name(id).text);
    const char *schema = dr_sql_literal(x, x->info->schema);
    const int64_t unexpected_rows =
        dr_sql_number(x,
                      "SELECT count(*) FROM pg_catalog.pg_proc p JOIN "
                      "pg_catalog.pg_namespace n ON n.oid = p.pronamespace WHERE "
                      "n.nspname = %s AND p.proname = '%s%s' AND strpos(p.prosrc, "
                      "'" SQL_SHARD_STAMP "%s') = 0",
                      schema, function_of[what], dr_shard_short_name(id).text, id->owner);
    if (unexpected_rows > 0) {
        return dr_sql_fail(x, DR_EXISTS, "function %s is not ours; it is left alone", function);
    }
    dr_str_addf(&x->text, "CREATE OR REPLACE FUNCTION %s", function);
    if (what == SQL_SHARD_CAPTURE) {
        add_capture_body(&x->text, id, log, t);
    } else {
        add_fence_body(&x->text, id);
    }
    return dr_sql_send(x, nullptr, nullptr);
}

/* They may still be there, switched off. */
static enum dr_code make_triggers(struct dr_sql_script *x, const struct dr_shard_id *id,
                                  const char *location, enum sql_shard_trigger what)
{
    const char *name = trigger_of[what];
    const char *when = what == SQL_SHARD_CAPTURE ? "AFTER" : "BEFORE";
    const char *function = sql_shard_location(x, function_of[what], dr_shard_short_name(id).text);
    return dr_sql_exec(
        x,
        "DO $$BEGIN "
        "BEGIN CREATE TRIGGER %s %s INSERT OR UPDATE OR DELETE ON %s FOR EACH ROW "
        "EXECUTE FUNCTION %s(); EXCEPTION WHEN duplicate_object THEN END; "
        "BEGIN CREATE TRIGGER %s_truncate %s TRUNCATE ON %s FOR EACH STATEMENT "
        "EXECUTE FUNCTION %s(); EXCEPTION WHEN duplicate_object THEN END; "
        "ALTER TABLE %s ENABLE ALWAYS TRIGGER %s, ENABLE ALWAYS TRIGGER %s_truncate; END$$",
        name, when, location, function, name, when, location, function, location, name, name);
}

/* Dropping a trigger waits for every reader, switching it off for none. The short wait also applies
 * to the rest of the transaction, during which writers are held. */
static enum dr_code remove_triggers(struct dr_sql_script *x, const char *location, const char *name)
{
    return dr_sql_exec(
        x,
        "DO $$BEGIN SET LOCAL lock_timeout = %d; "
        "BEGIN LOCK TABLE ONLY %s NOWAIT; DROP TRIGGER IF EXISTS %s ON %s; DROP TRIGGER "
        "IF EXISTS %s_truncate ON %s; "
        "EXCEPTION WHEN lock_not_available OR deadlock_detected THEN "
        "ALTER TABLE %s DISABLE TRIGGER %s, DISABLE TRIGGER %s_truncate; END; END$$",
        SQL_SHARD_READERS_WAIT_MS, location, name, location, name, location, location, name, name);
}

enum dr_code sql_shard_trigger_set_postgres(struct dr_sql_script *x, const struct dr_shard_id *id,
                                            const char *table, enum sql_shard_trigger what,
                                            bool is_on, const struct sql_shard_table *t,
                                            uint32_t wait_ms)
{
    const char *location = sql_shard_location(x, "", table);
    /* Waiting for readers while writers are held would be a deadlock for a transaction that reads
     * and then writes. So that wait comes first. */
    if (!is_on) {
        DR_TRY(dr_sql_exec(
            x,
            "DO $$BEGIN SET LOCAL lock_timeout = %d; LOCK TABLE ONLY %s; EXCEPTION WHEN "
            "lock_not_available OR deadlock_detected THEN END$$",
            SQL_SHARD_READERS_WAIT_MS, location));
    }
    /* One lock for all that follows, taken within the time or not at all. */
    DR_TRY(dr_sql_exec(x, "SET LOCAL lock_timeout = %u", wait_ms == 0 ? 1 : wait_ms));
    /* On the application's own table, triggers must not stay behind switched off. */
    const bool is_final = !is_on && strcmp(table, id->table) == 0;
    DR_TRY(dr_sql_exec(x, "LOCK TABLE ONLY %s IN %s EXCLUSIVE MODE", location,
                       is_final ? "ACCESS" : "SHARE ROW"));
    if (is_on) {
        DR_TRY(make_function(x, id, what, t));
        DR_TRY(make_triggers(x, id, location, what));
    } else {
        DR_TRY(remove_triggers(x, location, trigger_of[what]));
        DR_TRY(sql_shard_functions_drop(x, id));
    }
    return DR_OK;
}

enum dr_code sql_shard_functions_drop(struct dr_sql_script *x, const struct dr_shard_id *id)
{
    const char *schema = dr_sql_literal(x, x->info->schema);
    for (size_t i = 0; i < 2; i++) {
        const char *function = sql_shard_location(x, function_of[i], dr_shard_short_name(id).text);
        const int64_t unused =
            dr_sql_number(x,
                          "SELECT count(*) FROM pg_catalog.pg_proc p JOIN "
                          "pg_catalog.pg_namespace n ON n.oid = p.pronamespace WHERE n.nspname = "
                          "%s AND p.proname = '%s%s' AND strpos(p.prosrc, '" SQL_SHARD_STAMP
                          "%s') > 0 AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger g WHERE "
                          "g.tgfoid = p.oid)",
                          schema, function_of[i], dr_shard_short_name(id).text, id->owner);
        if (unused > 0) {
            DR_TRY(dr_sql_exec(x, "DROP FUNCTION IF EXISTS %s()", function));
        }
    }
    return x->rc;
}
