/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a later operation concerns the same store, the same table and the same item as
 * the step that is undone. Runs on the step's thread.
 *
 * URLs, names and column types may all have changed between the two. Where stores or tables cannot
 * be told apart, they count as the same, so that a deleted item is rather left out than written. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "archive/rows/cell.h"
#include "base/hash.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/address/address.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/stored.h"
#include "engine/undo/identity.h"
#include "engine/undo/later_private.h"
#include "sql/text/traits.h"

/* ---- the same store ---- */

bool later_is_sharded(const struct later_look *look)
{
    return dr_starts_with(look->lease->store_url, "catalog:") ||
           dr_starts_with(look->other.store_url, "catalog:");
}

/* Some ids end with a restart, so this asks both stores for today's. `planned` is the id in the
 * plan of look->other. True in case of doubt. */
static bool may_be_same_today(const struct later_look *look, const char *planned)
{
    struct dr_store_identity own = {};
    struct dr_store_identity other = {};
    struct dr_err ignored = {};
    const struct dr_store_description *store = dr_store_describe(look->other.store_url);
    const bool is_server_wide = store != nullptr && store->identity.is_server_wide;
    const char *node = is_server_wide ? look->lease->node : nullptr;

    enum dr_code rc = dr_store_identify(look->env->session.store, node, &own, &ignored);
    if (rc != DR_OK || !dr_identity_has_id(own.database)) {
        return true;
    }
    if (dr_identity_shares_word(own.database, planned)) {
        return true;
    }
    rc = dr_address_identify(look->other.store_url, node, &other, &ignored);
    if (rc == DR_NOT_FOUND) {
        return false;
    }
    if (rc != DR_OK || !dr_identity_has_id(other.database)) {
        return true;
    }
    if (dr_identity_shares_word(own.database, other.database)) {
        return true;
    }
    return node != nullptr && strcmp(own.history, other.history) == 0;
}

/* Compares the ids in both plans, and then today's. */
static enum dr_code compare_store_ids(const struct later_look *look, bool *may_be_same_out,
                                      struct dr_err *err)
{
    struct dr_undo_facts own = {};
    struct dr_undo_facts other = {};
    DR_TRY(dr_queue_undo_facts(look->env->queue, look->lease->op_id, &own, err));
    json_decref(own.fit);
    DR_TRY(dr_queue_undo_facts(look->env->queue, look->other.id, &other, err));
    json_decref(other.fit);
    *may_be_same_out = dr_identity_shares_word(own.store.database, other.store.database);
    if (!*may_be_same_out) {
        *may_be_same_out = may_be_same_today(look, other.store.database);
    }
    return DR_OK;
}

enum dr_code later_may_be_same_store(struct later_look *look, bool *may_out, struct dr_err *err)
{
    const char *own_url = look->lease->store_url;
    const char *other_url = look->other.store_url;
    char id[LATER_ID_BYTES];
    (void)snprintf(id, sizeof id, "%" PRId64, look->other.id);
    const json_t *remembered = json_object_get(look->later->is_same_store, id);
    if (json_is_true(remembered) || dr_url_is_same_location(own_url, other_url)) {
        *may_out = true;
        return DR_OK;
    }
    *may_out = false;
    if (remembered != nullptr || !dr_url_is_same_engine(own_url, other_url)) {
        return DR_OK;
    }
    DR_TRY(compare_store_ids(look, may_out, err));
    (void)json_object_set_new(look->later->is_same_store, id, json_boolean(*may_out));
    return DR_OK;
}

/* ---- the same table ---- */

static struct dr_fit_location location_of(const struct later_look *look,
                                          const struct dr_archived_table *own)
{
    return (struct dr_fit_location){look->env->undo->restore.fit, own->shape.schema,
                                    own->shape.table, nullptr};
}

enum dr_code later_read_kin(struct later_look *look, const struct dr_archived_table *own,
                            struct dr_err *err)
{
    const struct dr_sql_traits *sql = dr_sql_traits_of(look->lease->store_url);
    if (look->is_kin_read || sql == nullptr || !sql->has_child_tables) {
        return DR_OK;
    }
    const struct dr_fit_location location = location_of(look, own);
    const char *renamed = dr_fit_table_name(&location);
    const char *table = renamed != nullptr ? renamed : own->shape.table;
    char schema[DR_NAME_BYTES];
    if (renamed != nullptr && strchr(renamed, '.') != nullptr) {
        dr_copy_text(schema, sizeof schema, renamed);
        schema[strcspn(schema, ".")] = '\0';
        table = strchr(renamed, '.') + 1;
    } else {
        dr_copy_text(schema, sizeof schema, own->shape.schema);
    }
    look->is_kin_read = true;
    return dr_identity_kin(look->lease->store_url, dr_step_guards(look->env), &look->db, schema,
                           table, &look->kin, err);
}

/* Returns "schema.name", which is valid until look->text is used again. */
static const char *qualify(struct later_look *look, const char *schema, const char *name)
{
    dr_str_clear(&look->text);
    dr_str_addf(&look->text, "%s.%s", schema, name);
    return dr_str_text(&look->text);
}

static bool is_kin(struct later_look *look, const char *schema, const char *text)
{
    const char *qualified = qualify(look, schema != nullptr ? schema : "", text);
    return dr_set_has_text(&look->kin, text) || dr_set_has_text(&look->kin, qualified);
}

/* Whether `text`, as read in `schema`, is a way to write `name`, one of the names of `own`. */
static bool spells_name(struct later_look *look, const struct dr_archived_table *own,
                        const char *name, const char *schema, const char *text)
{
    const char *qualified = qualify(look, own->shape.schema, name);
    if (strcasecmp(text, qualified) == 0) {
        return true;
    }
    const bool ignores_schema = later_is_sharded(look) || own->kind == DR_ARCHIVED_JSON;
    const bool is_own_schema =
        schema != nullptr && (ignores_schema || strcasecmp(schema, own->shape.schema) == 0);
    const bool name_has_schema = strchr(name, '.') != nullptr;
    if ((is_own_schema || name_has_schema) && strcasecmp(text, name) == 0) {
        return true;
    }
    const char *dot = strchr(text, '.');
    return later_is_sharded(look) && dot != nullptr && strcasecmp(dot + 1, name) == 0;
}

bool later_is_name_of(struct later_look *look, const struct dr_archived_table *own,
                      const char *schema, const char *text)
{
    const bool is_only_table = own->kind == DR_ARCHIVED_KEY; /* as in Redis */
    if (is_only_table || look->is_same_collection || is_kin(look, schema, text)) {
        return true;
    }
    if (spells_name(look, own, own->shape.table, schema, text)) {
        return true;
    }
    const struct dr_fit_location location = location_of(look, own);
    const char *renamed = dr_fit_table_name(&location);
    return renamed != nullptr && spells_name(look, own, renamed, schema, text);
}

/* Whether a part of a plan names the table, at any depth. */
static bool is_named_in(struct later_look *look, const struct dr_archived_table *own,
                        const char *schema, json_t *part)
{
    static const char *const name_keys[] = {"target", "collection", "table"};
    for (size_t i = 0; i < sizeof name_keys / sizeof name_keys[0]; i++) {
        const char *text = dr_json_get_text(part, name_keys[i]);
        if (text != nullptr && later_is_name_of(look, own, schema, text)) {
            return true;
        }
    }
    DR_JSON_EACH (element, part) {
        if (is_named_in(look, own, schema, element)) {
            return true;
        }
    }
    DR_JSON_MEMBERS (key, value, part) {
        if (is_named_in(look, own, schema, value)) {
            return true;
        }
    }
    return false;
}

enum dr_code later_is_in_plan(struct later_look *look, const struct dr_archived_table *own,
                              bool *is_out, struct dr_err *err)
{
    char schema[DR_NAME_BYTES];
    DR_AUTO(json) json_t *plan = nullptr;
    const enum dr_code rc = dr_job_read_summary(look->env->queue, look->other.id, &plan, err);
    dr_copy_text(schema, sizeof schema, look->other.target);
    schema[strcspn(schema, ".")] = '\0';
    *is_out = json_object_get(plan, "parts") == nullptr || is_named_in(look, own, schema, plan);
    return rc;
}

/* A new reference, or NULL if the job lacks that member or cannot be read. */
static json_t *read_job_member(const struct later_look *look, int64_t op_id, const char *key)
{
    DR_AUTO(free) char *text = nullptr;
    struct dr_err ignored = {};
    const enum dr_code rc = dr_encryption_request(look->env->queue, op_id, &text, &ignored);
    if (rc != DR_OK) {
        return nullptr;
    }
    DR_AUTO(json) json_t *job = json_loads(text, 0, nullptr);
    return json_incref(json_object_get(job, key));
}

/* A job on points may name an alias. Its key "resolved" has the collection. */
bool later_is_same_collection(const struct later_look *look)
{
    DR_AUTO(json) json_t *own = read_job_member(look, look->lease->op_id, "resolved");
    DR_AUTO(json) json_t *other = read_job_member(look, look->other.id, "resolved");
    return json_equal(own, other);
}

/* ---- the same item ---- */

uint32_t later_count_key_columns(const struct dr_archived_table *table)
{
    if (table->kind != DR_ARCHIVED_SQL_ROW) {
        return 0;
    }
    return table->shape.key.count > 0 ? table->shape.key.count : table->shape.column_count;
}

static uint32_t key_column_at(const struct dr_archived_table *table, uint32_t n)
{
    return table->shape.key.count > 0 ? table->shape.key.at[n] : n;
}

/* By its archived name, or by the one that an option gives it. */
static bool is_column_named(const struct later_look *look, const struct dr_archived_table *own,
                            uint32_t i, const char *name)
{
    const struct dr_fit_location location = location_of(look, own);
    const char *renamed = dr_fit_column_name(&location, own->shape.column[i].name);
    return strcasecmp(name, own->shape.column[i].name) == 0 ||
           (renamed != nullptr && strcasecmp(name, renamed) == 0);
}

bool later_is_reset_column(const struct later_look *look, const struct dr_archived_table *own,
                           const char *name)
{
    for (uint32_t n = 0; n < own->shape.key.count; n++) {
        if (is_column_named(look, own, key_column_at(own, n), name)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < own->shape.column_count; i++) {
        if (is_column_named(look, own, i, name)) {
            return true;
        }
    }
    return false;
}

bool later_masks_other_columns(const struct later_look *look, const struct dr_archived_table *own)
{
    DR_AUTO(json) json_t *mask = read_job_member(look, look->other.id, "mask");
    DR_JSON_MEMBERS (name, rule, mask) {
        if (later_is_reset_column(look, own, name)) {
            return false;
        }
    }
    return json_object_size(mask) > 0;
}

struct dr_archived_table later_without_key(const struct dr_archived_table *table)
{
    struct dr_archived_table whole = *table;
    whole.shape.key.count = 0;
    return whole;
}

/* Finds the column of `other` that has the name of a column of `own`, and its values in the same
 * text form. */
static bool find_column(const struct later_look *look, const struct dr_archived_table *own,
                        uint32_t own_column, const struct dr_archived_table *other,
                        uint32_t *column_out)
{
    for (uint32_t i = 0; i < other->shape.column_count; i++) {
        const struct dr_sql_column *candidate = &other->shape.column[i];
        if (is_column_named(look, own, own_column, candidate->name) &&
            dr_identity_keeps_text(&own->shape.column[own_column], candidate)) {
            *column_out = i;
            return true;
        }
    }
    return false;
}

bool later_find_key_columns(const struct later_look *look, const struct dr_archived_table *own,
                            const struct dr_archived_table *other, uint32_t *column_out)
{
    for (uint32_t n = 0; n < later_count_key_columns(own); n++) {
        const uint32_t own_column = key_column_at(own, n);
        /* Format 1 has no types and names no key, although there may be one. So its rows cannot be
         * recognised after an update. */
        if (own->shape.column[own_column].type == nullptr && own->shape.key.count == 0) {
            return false;
        }
        const bool is_found = find_column(look, own, own_column, other, &column_out[n]);
        if (!is_found) {
            return false;
        }
    }
    return true;
}

uint64_t later_hash_key(struct later_look *look, const struct dr_archived_row *row,
                        const uint32_t *column, uint32_t count)
{
    dr_str_clear(&look->text);
    if (row->table->kind != DR_ARCHIVED_SQL_ROW) {
        dr_rows_add_key(row, &look->text);
    }
    for (uint32_t n = 0; n < count; n++) {
        const uint32_t i = column != nullptr ? column[n] : key_column_at(row->table, n);
        dr_cell_add_text(row->table, i, &row->value[i], &look->text);
        dr_str_addc(&look->text, row->value[i].type == DR_V_NULL ? '\2' : '\1');
    }
    return dr_fnv1a(DR_FNV_START, dr_str_text(&look->text), look->text.len);
}
