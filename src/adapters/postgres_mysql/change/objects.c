/* SPDX-License-Identifier: Apache-2.0 */
/* PostgreSQL's large objects, which are neither deleted nor archived. A column's entry in the
 * schema lists as "large_objects" those of its values that named one. A row whose object has gone
 * since is a misfit. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"

static const char list_name[] = "large_objects";

static json_t *columns_of(const json_t *schema)
{
    return json_object_get(json_array_get(json_object_get(schema, "tables"), 0), "columns");
}

/* ---- archiving ---- */

static enum dr_code note_column(struct sql_store *s, const struct sql_store_table *t,
                                const struct dr_batch *batch, uint32_t at, json_t *column,
                                struct dr_err *err)
{
    DR_AUTO(str) struct dr_str oids = {};
    DR_AUTO(free) struct dr_value *row = dr_calloc(t->archived_count + 1, sizeof *row);
    DR_AUTO(json) json_t *existing = json_array();
    dr_str_add(&oids, "{0");
    for (uint64_t i = 0; i < batch->count; i++) {
        uint32_t count = 0;
        DR_TRY(dr_values_decode(batch->item[i].value, batch->item[i].value_len, row,
                                t->archived_count + 1, &count, err));
        dr_str_addf(&oids, ",%" PRId64, dr_sql_int(&row[at]));
    }
    dr_str_addc(&oids, '}');
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    dr_sql_bind_text(&x, oids.data);
    const struct dr_sql_rows found =
        dr_sql_query(&x, "SELECT oid::int8 FROM pg_catalog.pg_largeobject_metadata"
                         " WHERE oid = ANY (?::oid[]) ORDER BY 1");
    DR_TRY(x.rc);
    for (size_t i = 0; i < found.count; i++) {
        DR_TRY(dr_json_add(existing, json_integer(found.at[i][0].number), err));
    }
    if (json_array_size(existing) > 0) {
        DR_TRY(dr_json_set(column, list_name, json_incref(existing), err));
    }
    return DR_OK;
}

static enum dr_code note_objects(struct sql_store *s, const struct sql_store_table *t,
                                 struct dr_batch *batch, struct dr_err *err)
{
    DR_AUTO(json) json_t *schema = nullptr;
    size_t bytes = strlen(t->schema_text);
    DR_TRY(dr_json_parse_upto("schema", t->schema_text, bytes, bytes, &schema, err));
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct sql_store_column *c = &t->column[i];
        if (c->is_oid && c->read != nullptr) {
            DR_TRY(note_column(s, t, batch, c->archived_at,
                               json_array_get(columns_of(schema), c->archived_at), err));
        }
    }
    DR_AUTO(free) char *text = dr_json_text_in_order(schema);
    batch->schema = text == nullptr ? nullptr : dr_arena_strdup(batch->arena, text);
    return batch->schema == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code sql_store_set_schema(struct sql_store *s, const struct sql_store_table *t,
                                  struct dr_batch *batch, struct dr_err *err)
{
    for (uint32_t i = 0; batch->count > 0 && i < t->column_count; i++) {
        if (t->column[i].is_oid) {
            return note_objects(s, t, batch, err);
        }
    }
    batch->schema = dr_arena_strdup(batch->arena, t->schema_text);
    return DR_OK;
}

/* ---- restoring ---- */

static int compare_oids(const void *oid, const void *row)
{
    int64_t x = *(const int64_t *)oid;
    int64_t y = (*(const struct dr_sql_cell *const *)row)->number;
    return (x > y) - (x < y);
}

static enum dr_code reject_by_column(struct sql_store *s, struct dr_sql_batch *b, uint32_t at,
                                     const json_t *list, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    const char *reason =
        dr_arena_printf(b->arena,
                        "the large object that column %s points to has been removed; restore the "
                        "object from a backup, then roll back again",
                        b->shape.column[at].name);
    DR_AUTO(free) char *text = dr_json_text(list);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    dr_sql_bind_text(&x, text);
    const struct dr_sql_rows lost = dr_sql_query(
        &x,
        "SELECT wanted::int8 FROM unnest(translate(?::text, '[]', '{}')::oid[]) wanted WHERE NOT "
        "EXISTS (SELECT FROM pg_catalog.pg_largeobject_metadata WHERE oid = wanted) ORDER BY 1");
    for (uint64_t i = 0; lost.count > 0 && i < b->batch->count; i++) {
        int64_t oid = b->row[i].outcome == DR_ROW_PENDING ? dr_sql_int(&b->row[i].value[at]) : 0;
        if (bsearch(&oid, lost.at, lost.count, sizeof(struct dr_sql_cell *), compare_oids) !=
            nullptr) {
            dr_sql_batch_reject(b, i, DR_REJECT_REFUSED, reason);
        }
    }
    return x.rc;
}

enum dr_code sql_store_reject_lost_objects(struct sql_store *s, struct dr_sql_batch *b,
                                           struct dr_err *err)
{
    const struct dr_restore *restore = b->range->restore;
    const struct dr_fit_location position = {restore == nullptr ? nullptr : restore->fit,
                                             b->shape.schema, b->shape.table, nullptr};
    for (uint32_t at = 0; s->is_pg && at < b->shape.column_count; at++) {
        const json_t *list = json_object_get(json_array_get(columns_of(b->schema), at), list_name);
        if (json_array_size(list) > 0 && !dr_fit_drops(&position, b->shape.column[at].name)) {
            DR_TRY(reject_by_column(s, b, at, list, err));
        }
    }
    return DR_OK;
}
