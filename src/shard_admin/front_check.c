/* SPDX-License-Identifier: Apache-2.0 */
/* Finds what a front would get wrong, before anything is changed. New columns and a user's
 * statement are tried out: on PostgreSQL in a transaction that is rolled back, and on MariaDB on an
 * empty table of drover's own. */
#include <stdlib.h>
#include <string.h>

#include "shard_admin/front_private.h"

#include <text/shard_admin/sql/mariadb_facts.sql.h>
#include <text/shard_admin/sql/mariadb_powerless.sql.h>
#include <text/shard_admin/sql/mariadb_settings.sql.h>
#include <text/shard_admin/sql/postgres_facts.sql.h>

#define TRIAL "drover_trial"
#define TRIAL_LOCK "MD5(CONCAT(DATABASE(), ' " TRIAL "'))"

constexpr int TRIAL_WAIT_S = 2;
constexpr int TRIAL_TIME_S = 10;
constexpr int DEADLOCK_WAIT_S_MAX = 15;
constexpr int SAMPLE_ROWS = 16;

const json_t *admin_facts(struct admin_script *x, const char *table)
{
    const char *query =
        x->sql.is_pg ? postgres_facts_sql
                     : admin_replace(x, mariadb_facts_sql, "{settings}", mariadb_settings_sql);
    query = admin_replace(x, query, "{powerless}", mariadb_powerless_sql);
    const json_t *lines = admin_query(x, admin_replace(x, query, "{shard}", table));
    json_t *facts =
        admin_keep(x, json_pack("{s:[],s:[],s:[],s:[],s:[],s:[],s:[],s:[],s:[],s:[],s:[]}",
                                "columns", "rules", "key", "hash", "numbered", "flaws", "loose",
                                "settings", "outdated", "places", "broken"));
    for (size_t i = 0; dr_sql_ok(&x->sql) && i < json_array_size(lines); i++) {
        const char *line = admin_at(lines, i);
        const size_t bytes = strcspn(line, " ");
        if (json_array_append_new(json_object_getn(facts, line, bytes),
                                  json_string_nocheck(line + bytes + 1)) != 0) {
            x->sql.rc = dr_fail_text(x->sql.err);
        }
    }
    return facts;
}

/* The first of this kind of facts that `one` has and `other` lacks, or NULL. */
static const char *only_in(const json_t *one, const json_t *other, const char *kind)
{
    const json_t *list = json_object_get(one, kind);
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (!admin_lists(json_object_get(other, kind), admin_at(list, i))) {
            return admin_at(list, i);
        }
    }
    return nullptr;
}

enum dr_code dr_front_describe(struct dr_store *s, const char *table, json_t **out,
                               struct dr_err *err)
{
    struct admin_script x = admin_begin(s, nullptr, err);
    if (dr_sql_ok(&x.sql)) {
        x.sql.rc = dr_shard_check_name(table, err);
    }
    const json_t *facts = admin_facts(&x, table);
    if (dr_json_get_length(facts, "columns") == 0) {
        dr_sql_fail(&x.sql, DR_NOT_FOUND, "there is no table %s", table);
    }
    *out = dr_sql_ok(&x.sql) ? json_incref((json_t *)facts) : nullptr;
    return admin_end(&x);
}

enum dr_code dr_front_compare(const json_t *front, const json_t *shard, bool with_rules,
                              struct dr_err *err)
{
    const char *on_front = only_in(front, shard, "columns");
    const char *on_shard = only_in(shard, front, "columns");
    if (on_front != nullptr && on_shard != nullptr) {
        return dr_fail(err, DR_REFUSED, "the router has %s, but the shard has %s", on_front,
                       on_shard);
    }
    if (on_shard != nullptr) {
        return dr_fail(err, DR_REFUSED, "only the shard has %s", on_shard);
    }
    if (on_front == nullptr && with_rules) {
        on_front = only_in(front, shard, "rules");
    }
    return on_front == nullptr ? DR_OK
                               : dr_fail(err, DR_REFUSED, "only the router has %s", on_front);
}

bool dr_front_misplaces(const json_t *front, const char *shard, const char *url)
{
    const json_t *places = json_object_get(front, "places");
    DR_AUTO(free) char *location = dr_asprintf("%s %016llx", shard, admin_hash_of_url(url));
    return json_array_size(places) > 0 && !admin_lists(places, location);
}

static enum dr_code refuse_flaw(const json_t *facts, const json_t *before, struct dr_err *err)
{
    const char *flaw = only_in(facts, before, "flaws");
    return flaw == nullptr ? DR_OK : dr_fail(err, DR_REFUSED, "%s", flaw);
}

enum dr_code dr_front_check_table(struct dr_store *s, const char *table, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    DR_TRY(dr_front_describe(s, table, &facts, err));
    return refuse_flaw(facts, nullptr, err);
}

enum dr_code dr_front_slow_deadlock_s(struct dr_store *node, uint32_t *out, struct dr_err *err)
{
    struct admin_script x = admin_begin(node, nullptr, err);
    const char *seconds = "";
    if (x.sql.dialect == DR_SQL_MARIADB) {
        seconds =
            admin_text(&x, "SELECT @@global.innodb_lock_wait_timeout AS s FROM DUAL HAVING s > %d",
                       DEADLOCK_WAIT_S_MAX);
    }
    *out = (uint32_t)strtoul(seconds, nullptr, 10);
    return admin_end(&x);
}

/* --- trials --- */

static void begin_trial(struct admin_script *x)
{
    if (x->sql.is_pg) {
        dr_sql_begin(&x->sql);
        dr_sql_exec(&x->sql, "SET LOCAL lock_timeout = '%ds'", TRIAL_WAIT_S);
        dr_sql_exec(&x->sql, "SET LOCAL statement_timeout = '%ds'", TRIAL_TIME_S);
        return;
    }
    if (strcmp(admin_text(x, "SELECT GET_LOCK(" TRIAL_LOCK ", %d)", TRIAL_TIME_S), "1") != 0 &&
        dr_sql_ok(&x->sql)) {
        dr_sql_fail(&x->sql, DR_BUSY, "another plan is using the table " TRIAL);
    }
    dr_sql_exec(&x->sql, "DROP TABLE IF EXISTS " TRIAL);
}

/* What a lost connection leaves is dropped by the next trial. */
static enum dr_code end_trial(struct admin_script *x)
{
    struct admin_script end = admin_begin(x->store, nullptr, nullptr);
    if (x->sql.is_pg) {
        dr_sql_rollback(&end.sql);
    } else {
        dr_sql_exec(&end.sql,
                    "BEGIN NOT ATOMIC IF IS_USED_LOCK(" TRIAL_LOCK ") = CONNECTION_ID() THEN "
                    "DROP TABLE IF EXISTS " TRIAL "; DO RELEASE_LOCK(" TRIAL_LOCK "); END IF; END");
    }
    (void)admin_end(&end);
    return admin_end(x);
}

enum dr_code dr_front_try_columns(struct dr_store *node, const char *columns, const char *extra,
                                  json_t **facts_out, struct dr_err *err)
{
    const struct dr_shard_id id = {.name = TRIAL};
    struct dr_err ignored = {}; /* making the first shard says the same */
    struct admin_script x = admin_begin(node, nullptr, &ignored);
    x.id = &id;
    begin_trial(&x);
    dr_sql_exec(&x.sql, "CREATE TABLE " TRIAL " (%s) %s", admin_own_names(&x, columns), extra);
    const json_t *facts = admin_facts(&x, TRIAL);
    *facts_out = dr_sql_ok(&x.sql) ? json_incref((json_t *)facts) : nullptr;
    (void)end_trial(&x);
    if (x.sql.dialect == DR_SQL_MARIADB && dr_json_get_length(*facts_out, "loose") > 0) {
        return dr_fail(
            err, DR_REFUSED,
            "the unique index on %s would hold only within each shard; add the shard key to it",
            admin_at(json_object_get(*facts_out, "loose"), 0));
    }
    return refuse_flaw(*facts_out, nullptr, err);
}

static enum dr_code refuse_new_key(const json_t *before, struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED,
                   "the shard key %s decides where each row lives, so its values, type and "
                   "collation cannot be changed, and rows must be inserted through a router",
                   admin_at(json_object_get(before, "key"), 0));
}

void admin_need_same_hash(struct admin_script *x, const json_t *before)
{
    const json_t *now = admin_facts(x, x->id->name);
    if (dr_sql_ok(&x->sql) &&
        !json_equal(json_object_get(before, "hash"), json_object_get(now, "hash"))) {
        x->sql.rc = refuse_new_key(before, x->sql.err);
    }
}

static enum dr_code judge_change(const struct admin_script *x, const json_t *before,
                                 const json_t *after, bool is_alone)
{
    if (!json_equal(json_object_get(before, "hash"), json_object_get(after, "hash"))) {
        return refuse_new_key(before, x->sql.err);
    }
    /* Spider goes on after the highest number of an existing column. */
    if (dr_json_get_length(after, "numbered") > dr_json_get_length(before, "numbered") &&
        !(x->sql.dialect == DR_SQL_MARIADB && is_alone &&
          dr_json_get_length(after, "columns") == dr_json_get_length(before, "columns"))) {
        return dr_fail(x->sql.err, DR_REFUSED,
                       "every shard and router would number the column by itself and give out the "
                       "same numbers; add a plain column, and fill it through a router");
    }
    return dr_json_get_length(after, "flaws") > dr_json_get_length(before, "flaws")
               ? refuse_flaw(after, before, x->sql.err)
               : DR_OK;
}

/* Runs the statement on a stand-in for the table, and describes that before and after. A front on
 * PostgreSQL has no rows to rewrite, so it stands in for itself. Leaves *before_out NULL if there
 * is no stand-in. */
static const json_t *run_trial(struct admin_script *x, const char *statement,
                               const json_t **before_out)
{
    const char *name = x->id->name;
    const struct dr_sql_token table = admin_altered_table(x, statement, name);
    if (x->sql.is_pg && admin_is_front(x)) {
        *before_out = admin_facts(x, name);
        admin_change_postgres_front(x, statement);
        return admin_facts(x, name);
    }
    if (table.len == 0 ||
        (x->sql.dialect == DR_SQL_MARIADB && admin_has_word(x, statement, "PARTITION"))) {
        return nullptr;
    }
    dr_sql_exec(&x->sql,
                x->sql.is_pg ? "CREATE TABLE " TRIAL " (LIKE \"%s\" INCLUDING ALL)"
                             : "CREATE TABLE " TRIAL " LIKE \"%s\"",
                name);
    const json_t *before = admin_facts(x, TRIAL);
    *before_out = dr_sql_ok(&x->sql) ? before : nullptr;
    const char *tried = dr_sql_format(&x->sql, "%.*s" TRIAL "%s", (int)(table.at - statement),
                                      statement, table.at + table.len);
    dr_sql_exec(&x->sql, "%s",
                x->sql.dialect == DR_SQL_MARIADB ? admin_in_strict_mode(x, tried, TRIAL_WAIT_S)
                                                 : tried);
    return admin_facts(x, TRIAL);
}

enum dr_code dr_front_try_change(struct dr_store *s, const struct dr_shard_id *id,
                                 const char *statement, bool is_alone, struct dr_err *err)
{
    static const char *const definitions[] = {"ALTER",  "CREATE",  "DROP", "GRANT",
                                              "REVOKE", "COMMENT", nullptr};
    struct admin_script x = admin_begin(s, id, err);
    const bool is_front = admin_is_front(&x);
    const char *text = admin_fill(&x, statement);
    const json_t *now = admin_facts(&x, id->name);
    if (dr_sql_ok(&x.sql) &&
        admin_writes_key(&x, text, id->name, admin_at(json_object_get(now, "key"), 0))) {
        x.sql.rc = refuse_new_key(now, err);
    } else if (dr_sql_ok(&x.sql) && admin_altered_table(&x, text, id->name).len > 0 &&
               admin_replaces_table(&x, text, is_front && x.sql.dialect == DR_SQL_MARIADB)) {
        dr_sql_fail(&x.sql, DR_REFUSED,
                    "the table's name, and the engine and partitions of a router, cannot be "
                    "changed; for options of the shards, add --on-routers never");
    }
    if (!dr_sql_ok(&x.sql) || !dr_sql_begins_with(text, definitions)) {
        return admin_end(&x);
    }
    const json_t *before = nullptr;
    begin_trial(&x);
    const json_t *after = run_trial(&x, text, &before);
    if (dr_sql_ok(&x.sql) && before != nullptr) {
        x.sql.rc = judge_change(&x, before, after, is_alone);
    } else if (!dr_sql_ok(&x.sql) && !is_front) { /* its stand-in lacks some names and rights */
        dr_sql_ignore_error(&x.sql, x.sql.rc);
    } else if (!dr_sql_ok(&x.sql) && x.sql.rc != DR_BUSY && x.sql.rc != DR_UNREACHABLE) {
        dr_wrap(err, "the statement would fail on the router");
        x.sql.rc = DR_REFUSED;
    }
    return end_trial(&x);
}

/* --- rows --- */

static bool has_stray_row_postgres(struct admin_script *x, const char *key, size_t shard,
                                   const struct dr_front *f)
{
    return json_array_size(admin_list(
               x,
               "SELECT 1 FROM (SELECT \"%s\" AS k FROM \"" ADMIN_PARTITION "%s\" LIMIT %d) "
               "x WHERE NOT satisfies_hash_partition('\"%s\"'::regclass, %zu, %zu, k)",
               admin_replace(x, key, "\"", "\"\""), admin_at(f->tables, shard), SAMPLE_ROWS,
               x->id->name, json_array_size(f->tables), shard)) > 0;
}

/* Only a literal makes MariaDB ask one partition. A row that is deleted meanwhile is missing from
 * the second sample. */
static bool has_stray_row_spider(struct admin_script *x, const char *key, size_t shard)
{
    const char *name = dr_sql_format(&x->sql, "\"%s\"", admin_replace(x, key, "\"", "\"\""));
    const char *sample = dr_sql_format(
        &x->sql,
        "SELECT CONCAT('_', CHARSET(CONCAT(%s)), ' x''', HEX(CONCAT(%s)), '''') FROM \"%s\" "
        "PARTITION (s%zu) ORDER BY %s LIMIT %d",
        name, name, x->id->name, shard, name, SAMPLE_ROWS);
    const json_t *keys = admin_query(x, sample);
    for (size_t i = 0; i < json_array_size(keys); i++) {
        if (json_array_size(admin_list(x, "SELECT 1 FROM \"%s\" WHERE %s = %s LIMIT 1", x->id->name,
                                       name, admin_at(keys, i))) == 0 &&
            admin_lists(admin_query(x, sample), admin_at(keys, i))) {
            return true;
        }
    }
    return false;
}

enum dr_code dr_front_check_rows(struct dr_store *s, const struct dr_front *f, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, &f->id, err);
    const char *key = admin_at(json_object_get(admin_facts(&x, f->id.name), "key"), 0);
    for (size_t shard = 0; dr_sql_ok(&x.sql) && shard < json_array_size(f->tables); shard++) {
        if (x.sql.is_pg ? has_stray_row_postgres(&x, key, shard, f)
                        : has_stray_row_spider(&x, key, shard)) {
            x.sql.rc =
                dr_fail(err, DR_REFUSED,
                        "this router would look for rows of %s in other shards: it hashes the "
                        "key %s differently from the router that wrote them",
                        admin_at(f->tables, shard), key);
        }
    }
    return admin_end(&x);
}
