/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the patterns of "protect" with the names that stores really have. Any thread. */
#include <string.h>

#include "base/named.h"
#include "base/suggest.h"
#include "base/url.h"
#include "data/decision.h"
#include "data/warning.h"
#include "engine/request/protect.h"
#include "sql/db/script.h"
#include "sql/db/sqldb_spare.h"
#include "sql/table/outline.h"
#include "sql/text/traits.h"

constexpr int STORES_MAX = 64;
constexpr int BYTES_PER_MISTAKE = 4;
constexpr int MISTAKES_MAX = 2;

/* Each row is a database or schema, and a table or NULL. */
static const char *const name_lists[] = {
    [DR_SQL_MARIADB] = "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES UNION ALL "
                       "SELECT SCHEMA_NAME, NULL FROM information_schema.SCHEMATA",
    [DR_SQL_POSTGRES] =
        "SELECT nspname::text, relname::text FROM pg_catalog.pg_namespace n LEFT JOIN "
        "pg_catalog.pg_class ON n.oid = relnamespace AND relkind IN ('r', 'p', 'f', 'v') UNION ALL "
        "SELECT datname::text, NULL FROM pg_catalog.pg_database",
    [DR_SQL_SQLITE] = "SELECT schema, name FROM pragma_table_list",
};

struct search {
    json_t *patterns; /* that have not matched yet */
    const char *catalog;
};

static void remove_matching(const struct search *s, const char *database, const char *table)
{
    DR_AUTO(json) json_t *names = json_array();
    dr_protect_add_names(names, s->catalog, database, table);
    for (size_t k = 0; k < json_array_size(names); k++) {
        for (size_t i = json_array_size(s->patterns); i-- > 0;) {
            if (dr_protect_matches(json_string_value(json_array_get(s->patterns, i)),
                                   json_string_value(json_array_get(names, k)))) {
                (void)json_array_remove(s->patterns, i);
            }
        }
    }
}

static enum dr_code take_name(void *search, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(256);
    remove_matching(search, dr_sql_text(a, &v[0]), dr_sql_text(a, &v[1]));
    return DR_OK;
}

/* Removes the patterns that match in the store. DR_UNSUPPORTED if it cannot list its names.
 * `lender` may be NULL. */
static enum dr_code search_store(struct dr_sqldb *lender, const char *store, const char *database,
                                 json_t *patterns)
{
    struct dr_err ignored = {};
    struct search s = {.patterns = patterns};
    if (dr_sql_traits_of(store) != nullptr) {
        struct dr_sqldb *db = nullptr;
        DR_TRY(dr_sqldb_borrow(lender, store, &db, &ignored));
        const struct dr_sqldb_info *info = dr_sqldb_info(db);
        s.catalog = dr_sql_has_schemas(dr_sql_traits_of(store)) ? info->database : nullptr;
        const enum dr_code rc =
            dr_sqldb_query(db, name_lists[info->dialect], nullptr, 0, take_name, &s, &ignored);
        dr_sqldb_close(db);
        return rc;
    }
    if (dr_url_rules(store)->host_is_database) {
        DR_AUTO(free) char *bucket = nullptr;
        DR_TRY(dr_url_decode(dr_url_split(store, true).hosts, &bucket, &ignored));
        remove_matching(&s, dr_or_empty(bucket), nullptr);
    }
    DR_AUTO(json) json_t *outline = nullptr;
    const enum dr_code rc = dr_outline_read(store, database, nullptr, false, &outline, &ignored);
    DR_JSON_EACH (table, json_object_get(outline, "tables")) {
        remove_matching(&s, dr_json_get_text(table, "database"), dr_json_get_text(table, "name"));
    }
    return rc == DR_INPUT ? DR_UNSUPPORTED : rc;
}

/* Returns whether some store has listed its names. If one fails, any pattern may match there. */
static bool search_named_stores(json_t *patterns)
{
    DR_AUTO(json) json_t *named = dr_named_list();
    const json_t *stores = json_object_get(named, "stores");
    bool is_listed = false;
    for (size_t i = 0; i < json_array_size(stores) && json_array_size(patterns) > 0; i++) {
        DR_AUTO(free) char *record = nullptr;
        const char *name = dr_json_get_text(json_array_get(stores, i), "name");
        const bool is_known = i < STORES_MAX && dr_named_record(name, &record, nullptr) == DR_OK;
        const enum dr_code rc =
            is_known ? search_store(nullptr, record, nullptr, patterns) : DR_UNREACHABLE;
        if (rc != DR_OK && rc != DR_UNSUPPORTED) {
            (void)json_array_clear(patterns);
        }
        is_listed |= rc == DR_OK;
    }
    return is_listed;
}

json_t *dr_protect_find_unmatched(const struct dr_protect *protect)
{
    json_t *patterns = dr_protect_patterns(protect);
    if (!search_named_stores(patterns)) {
        (void)json_array_clear(patterns);
    }
    return patterns;
}

/* The name of which the pattern seems to be a misspelling, or NULL. logs_2025 is not one of
 * logs_2026, and short words are all alike. */
static const char *find_meant(const json_t *pattern, const json_t *names)
{
    const char *text = json_string_value(pattern);
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        const char *dot = strrchr(name, '.');
        const unsigned mistakes = dr_suggest_distance(text, name);
        if (mistakes <= MISTAKES_MAX &&
            mistakes <= strlen(dot != nullptr ? dot + 1 : name) / BYTES_PER_MISTAKE &&
            strcmp(text + strcspn(text, "0123456789"), name + strcspn(name, "0123456789")) == 0) {
            return name;
        }
    }
    return nullptr;
}

/* A pattern may be meant for another store, so a run looks only at those that nearly match. */
static void warn_of_unmatched(struct dr_request *r, const struct dr_protect *protect,
                              const json_t *names)
{
    DR_AUTO(json) json_t *patterns = dr_protect_patterns(protect);
    for (size_t i = json_array_size(patterns); !r->is_dry_run && i-- > 0;) {
        if (find_meant(json_array_get(patterns, i), names) == nullptr) {
            (void)json_array_remove(patterns, i);
        }
    }
    const bool is_listed = json_array_size(patterns) > 0 &&
                           search_store(r->lender, r->store_url, r->database, patterns) == DR_OK;
    DR_JSON_EACH (pattern, patterns) {
        const char *meant = find_meant(pattern, names);
        DR_AUTO(json) json_t *misspelt = meant == nullptr ? nullptr : json_pack("[O]", pattern);
        (void)search_named_stores(misspelt);
        if (json_array_size(misspelt) > 0 && (is_listed || r->is_dry_run)) {
            dr_require_decision(
                r->warnings, DR_LOSS_IDLE_GUARD, "unmatched-protect", json_string_value(pattern),
                "\"%s\" under \"protect\" matches nothing here; if it means %s, correct the "
                "configuration",
                json_string_value(pattern), meant);
        } else if (is_listed && meant == nullptr) {
            dr_warn(r->warnings, DR_WARN_UNUSED_GUARD,
                    "\"%s\" under \"protect\" matches nothing in this store",
                    json_string_value(pattern));
        }
    }
}

enum dr_code dr_protect_check_job(struct dr_request *r, const struct dr_protect *protect,
                                  struct dr_err *err)
{
    struct dr_sqldb *db = nullptr;
    if (protect->count == 0) {
        return DR_OK;
    }
    if (dr_sql_has_schemas(dr_sql_traits_of(r->store_url))) {
        DR_TRY(dr_request_connect(r, &db, err));
    }
    DR_AUTO(json)
    json_t *names = dr_protect_names(r, db == nullptr ? nullptr : dr_sqldb_info(db)->database);
    dr_sqldb_close(db);
    DR_TRY(dr_protect_guard(protect, names, err));
    warn_of_unmatched(r, protect, names);
    return DR_OK;
}
