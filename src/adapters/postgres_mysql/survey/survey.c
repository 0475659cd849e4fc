/* SPDX-License-Identifier: Apache-2.0 */
/* Surveys a database (in PostgreSQL, a schema): its tables, indexes, triggers and references. */
#include <stdlib.h>
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/redact.h"
#include "base/words.h"
#include "data/warning.h"
#include "store/filter_fit.h"
#include "store/legal_hold.h"

constexpr int BYTES_STEP = 1 << 20;

/* ---- one table ---- */

static void copy_indexes(const struct sql_store_table *t, struct dr_arena *a,
                         struct dr_collection *out)
{
    struct dr_index *x = dr_arena_array(a, t->index_count + 1, sizeof *x);
    for (uint32_t i = 0; i < t->index_count; i++) {
        x[i] = t->index[i].shown;
        /* A filter compares an ENUM as text, which no index serves. */
        x[i].is_partial = x[i].is_partial || t->index[i].has_enum;
        x[i].name = dr_arena_strdup(a, x[i].name);
        for (uint32_t k = 0; k < x[i].field_count; k++) {
            x[i].field[k] = dr_arena_strdup(a, x[i].field[k]);
        }
    }
    out->index = x;
    out->index_count = t->index_count;
}

static void warn_of_table(const struct sql_store_table *t, struct dr_warnings *warnings)
{
    if (t->key_count == 0 && t->by_enum == nullptr && t->time == nullptr && !t->is_view) {
        dr_warn(warnings, DR_WARN_SLOW,
                "has no usable key: its rows can only be deleted one at a time");
    }
    if (t->described->is_versioned) {
        dr_warn(warnings, DR_WARN_ITEMS_STAY,
                "keeps the history of its rows itself: what is deleted stays there");
    }
    if (t->described->may_hide_rows && t->described->sight == DR_SEES_ALL) {
        dr_warn(warnings, DR_WARN_ROW_SECURITY,
                "has row security: rows that this login may only read block the run");
    }
}

enum dr_code sql_store_describe(struct sql_store *s, struct sql_store_table *t, bool may_drop,
                                struct dr_arena *a, struct dr_collection *out,
                                struct dr_warnings *warnings, struct dr_err *err)
{
    struct dr_chunk *chunk = dr_arena_alloc(a, sizeof *chunk);
    out->name = dr_arena_strdup(a, t->shown);
    *chunk = (struct dr_chunk){.node = "main"};
    out->sharding = DR_UNSHARDED;
    out->chunk = chunk;
    out->chunk_count = t->is_view ? 0 : 1;
    out->epoch = t->epoch;
    out->is_view = t->is_view;
    out->is_system = t->is_system;
    out->sight = t->described->sight;
    out->has_triggers = dr_sql_table_fires_users(t->described, DR_SQL_ON_DELETE);
    for (uint32_t i = 0; i < t->child_count; i++) {
        out->has_reference =
            out->has_reference || !t->child[i].is_self || t->child[i].rule != nullptr;
    }
    /* Statistics of small tables fluctuate, and a repeated survey must give the same result. */
    out->bytes_total = t->bytes / BYTES_STEP * BYTES_STEP;
    if (t->legal.refusal != nullptr) {
        out->refusal = dr_arena_strdup(a, t->legal.refusal);
        out->withheld = dr_withheld_copy(t->legal.withheld, a);
    }
    warn_of_table(t, warnings);
    out->shard_of =
        t->described->shard_of == nullptr ? nullptr : dr_arena_strdup(a, t->described->shard_of);
    copy_indexes(t, a, out);
    dr_sql_obstacles(t->described, a, &out->obstacles);
    if (t->is_view || t->is_system) {
        return DR_OK;
    }
    const struct dr_store_command drop = {
        .action = DR_DO_DROP_TABLE, .schema = t->schema, .table = t->name};
    out->drop_text = dr_store_command_text(&drop, a);
    out->schema = dr_arena_strdup(a, t->schema);
    out->table = dr_arena_strdup(a, t->name);
    return may_drop ? sql_store_find_drop_refusal(s, t, a, &out->drop_refusal, err) : DR_OK;
}

/* ---- counting ---- */

/* A failing count is a warning: the table can still be worked on. */
static enum dr_code soften(enum dr_code rc, struct dr_warnings *warnings, struct dr_err *err)
{
    if (rc == DR_OK || rc == DR_NOMEM) {
        return rc;
    }
    dr_warn(warnings, DR_WARN_COUNT_FAILED, "%s", err->msg);
    dr_err_clear(err);
    return DR_OK;
}

static enum dr_code count_table(struct sql_store *s, struct sql_store_table *t,
                                const struct dr_filter *filter, uint64_t *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(s->db, nullptr, err);
    dr_str_addf(&q.text, "SELECT count(*) FROM %s", t->from);
    if (filter != nullptr) {
        dr_str_add(&q.text, " WHERE ");
        sql_store_add_filter(&q, t, filter);
    }
    *out = (uint64_t)dr_sql_send_number(&q);
    return q.rc;
}

static const char *missing_field(const struct sql_store_table *t, const struct dr_filter *f)
{
    for (uint32_t i = 0; f != nullptr && i < f->term_count; i++) {
        if (sql_store_column_find(t, f->term[i].field) < 0) {
            return f->term[i].field;
        }
    }
    return nullptr;
}

/* Only the server knows which texts it reads as a time. MariaDB makes NULL of any other, and
 * MySQL 9 of any parameter that is cast to TIME at once. */
static enum dr_code check_time(struct sql_store *s, const struct sql_store_column *c,
                               const struct dr_value *v, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(s->db, nullptr, err);
    bool is_time_of_day = strcspn(c->type, "(") == strlen("time") && c->type[0] == 't';
    dr_str_addf(&q.text, "SELECT count(CAST(%s AS %s))", s->is_pg ? "?" : "CAST(? AS CHAR)",
                s->is_pg         ? c->type
                : is_time_of_day ? "TIME(6)"
                                 : "DATETIME(6)");
    dr_sql_bind(&q, v);
    if (dr_sql_send_number(&q) > 0 || (!dr_sql_ok(&q) && dr_code_retry(q.rc) != DR_RETRY_NEVER)) {
        return q.rc;
    }
    dr_err_clear(err);
    return dr_fail(err, DR_INPUT,
                   "column \"%s\" is of type %s and cannot be compared with \"%.*s\"; write a time "
                   "such as \"2024-01-31 12:00:00\"",
                   c->name, c->type, (int)v->len, (const char *)v->data);
}

static enum dr_code fit_filter(struct sql_store *s, const struct sql_store_table *t,
                               const struct dr_filter *f, struct dr_arena *a,
                               struct dr_collection *c, struct dr_err *err)
{
    static const enum dr_field_class classes[] = {
        [SQL_STORE_INT] = DR_FIELD_NUMBER,     [SQL_STORE_FLOAT] = DR_FIELD_NUMBER,
        [SQL_STORE_DECIMAL] = DR_FIELD_NUMBER, [SQL_STORE_TEXT] = DR_FIELD_TEXT,
        [SQL_STORE_BLOB] = DR_FIELD_BLOB,      [SQL_STORE_TIME] = DR_FIELD_LITERAL,
        [SQL_STORE_PLAIN] = DR_FIELD_LITERAL};
    struct dr_field_type type[DR_FILTER_TERMS_MAX];
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; i < f->term_count; i++) {
        const struct dr_term *term = &f->term[i];
        const struct sql_store_column *column = &t->column[sql_store_column_find(t, term->field)];
        type[i] = (struct dr_field_type){classes[column->class], column->type};
        for (uint32_t k = 0; rc == DR_OK && k < term->value_count; k++) {
            if (column->class == SQL_STORE_TIME && term->value[k].type == DR_V_TEXT) {
                rc = check_time(s, column, &term->value[k], err);
            }
        }
    }
    rc = dr_filter_keep_error(rc, a, c, err);
    return rc == DR_OK ? dr_filter_fit(f, type, a, c, err) : rc;
}

static enum dr_code count_rows(struct sql_store *s, struct sql_store_table *t, struct dr_arena *a,
                               const struct dr_filter *filter, struct dr_collection *c,
                               struct dr_warnings *warnings, struct dr_err *err)
{
    struct dr_chunk *chunk = (struct dr_chunk *)c->chunk;
    const char *missing = missing_field(t, filter);
    c->missing_field = missing == nullptr ? nullptr : dr_arena_strdup(a, missing);
    DR_TRY(filter != nullptr && missing == nullptr ? fit_filter(s, t, filter, a, c, err) : DR_OK);
    const struct sql_store_walk w = {.table = t, .filter = c->filter};
    enum dr_code rc =
        filter != nullptr && missing == nullptr ? sql_store_filter_check(t, filter, err) : DR_OK;
    if (rc != DR_OK) {
        c->selected = DR_EXTENT_UNKNOWN;
        return soften(rc, warnings, err);
    }
    rc = count_table(s, t, nullptr, &c->rows_total, err);
    c->rows_matched = c->rows_total;
    if (missing != nullptr) {
        dr_warn(warnings, DR_WARN_NOT_FOUND, "has no field \"%s\"", missing);
        c->rows_matched = 0;
    } else if (rc == DR_OK && filter != nullptr) {
        rc = count_table(s, t, c->filter, &c->rows_matched, err);
        if (rc == DR_OK) {
            rc = sql_store_survey_listing(s, t, a, c, err);
        }
    }
    if (rc == DR_OK && c->rows_matched > 0) {
        rc = sql_store_count_held(s, &w, &c->rows_held, err);
        c->rows_matched -= c->rows_held < c->rows_matched ? c->rows_held : c->rows_matched;
    }
    if (rc != DR_OK) {
        sql_store_probe_selected(s, &w, c);
    }
    c->is_counted = rc == DR_OK;
    chunk->is_rows_known = rc == DR_OK;
    chunk->rows = c->rows_matched;
    return soften(rc, warnings, err);
}

/* ---- a database ---- */

/* The names, as "schema.table" and sorted. */
static const char **list_tables(struct dr_sql_script *x, const char *schema, size_t *count_out)
{
    dr_sql_bind_text(x, schema);
    if (dr_sql_number(
            x, x->is_pg
                   ? "SELECT count(*) FROM pg_catalog.pg_namespace WHERE nspname = ?::text"
                   : "SELECT count(*) FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = ?") ==
        0) {
        dr_sql_fail(x, DR_NOT_FOUND, "there is no %s \"%s\" (or this user cannot see it)",
                    x->is_pg ? "schema" : "database", schema);
    }
    dr_sql_bind_text(x, schema);
    const struct dr_sql_rows rows = dr_sql_query(
        x, x->is_pg ? "SELECT c.relname::text FROM pg_catalog.pg_class c JOIN "
                      "pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE "
                      "n.nspname = ?::text AND c.relkind IN ('r', 'p', 'v', 'm', "
                      "'f') AND NOT c.relispartition"
                    : "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = ? "
                      "AND TABLE_NAME <> '" DR_LEGAL_MARKS "'");
    const char **name = dr_arena_array(x->arena, rows.count + 1, sizeof *name);
    for (size_t i = 0; i < rows.count; i++) {
        name[i] = dr_sql_format(x, "%s.%s", schema, dr_sql_cell(&rows, i, 0));
    }
    qsort(name, rows.count, sizeof *name, dr_compare_texts);
    *count_out = rows.count;
    return name;
}

/* Without a filter all rows go, whether they have children or not. */
static enum dr_code survey_relatives(struct sql_store *s, struct sql_store_table *t,
                                     struct dr_arena *a, const struct dr_filter *filter,
                                     struct dr_collection *c, struct dr_warnings *warnings,
                                     struct dr_err *err)
{
    struct sql_store_walk w = {.table = t->by_enum != nullptr ? t->by_enum : t,
                               .filter = c->filter != nullptr ? c->filter : filter};
    struct dr_sql_references references = {};
    sql_store_plan_references(&w);
    enum dr_code rc = sql_store_survey_relatives(s, &w, c, err);
    c->keeps_parents = c->keeps_parents && filter != nullptr;
    const bool was_probed = c->selected == DR_EXTENT_PART || c->selected == DR_EXTENT_ALL;
    if (rc == DR_OK && w.checks_references && (c->rows_matched > 0 || was_probed)) {
        rc = sql_store_survey_references(s, &w, c, a, &references, warnings, err);
        c->rows_referenced = references.rows;
    }
    return soften(rc, warnings, err);
}

static enum dr_code examine_table(struct sql_store *s, const char *name,
                                  const struct dr_filter *filter, struct dr_survey *survey,
                                  struct dr_collection *c, struct dr_warnings *warnings,
                                  struct dr_err *err)
{
    struct sql_store_table *t = nullptr;
    sql_store_table_forget(s, name);
    DR_TRY(sql_store_table_get(s, name, &t, err));
    DR_TRY(sql_store_describe(s, t, true, survey->arena, c, warnings, err));
    if (t->is_view) {
        return DR_OK;
    }
    if (!t->is_system && survey->only == nullptr) {
        DR_TRY(sql_store_create_text(s, t, survey->arena, &c->create_text, warnings, err));
    }
    DR_TRY(count_rows(s, t, survey->arena, filter, c, warnings, err));
    return c->missing_field == nullptr && c->filter_error == nullptr
               ? survey_relatives(s, t, survey->arena, filter, c, warnings, err)
               : DR_OK;
}

enum dr_code sql_store_survey(void *impl, const char *database, const struct dr_filter *filter,
                              struct dr_survey *survey, struct dr_err *err)
{
    struct sql_store *s = impl;
    struct sql_store_vitals vitals;
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    size_t count = 0;
    static const char *const main_node = "main";
    survey->node = dr_arena_memdup(survey->arena, &main_node, sizeof(const char *));
    survey->node_count = 1;
    const char **name = list_tables(&x, database, &count);
    DR_TRY(x.rc);
    DR_TRY(sql_store_read_vitals(s, &vitals, err)); /* finds the brakes that cannot be read */
    survey->collection = dr_arena_array(survey->arena, count + 1, sizeof *survey->collection);
    for (size_t i = 0; i < count; i++) {
        if (survey->only != nullptr && strcmp(name[i] + strlen(database) + 1, survey->only) != 0) {
            continue;
        }
        struct dr_warnings *warnings = dr_warnings_create(survey->arena);
        struct dr_collection *c = &survey->collection[survey->collection_count];
        *c = (struct dr_collection){};
        const enum dr_code rc = examine_table(s, name[i], filter, survey, c, warnings, err);
        sql_store_add_blind(s, warnings);
        if (rc == DR_NOT_FOUND) { /* dropped while we looked */
            dr_err_clear(err);
            continue;
        }
        if (rc != DR_OK) {
            dr_wrap(err, "table %s", name[i]);
            return rc;
        }
        c->warnings = warnings;
        survey->collection_count++;
    }
    return DR_OK;
}
