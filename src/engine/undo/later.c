/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a rollback from restoring what a later operation has deleted. Runs on the step's thread.
 *
 * A rollback may be repeated, and writes every item that is missing. But an item may be missing
 * because it was restored and then purged again. So the keys of a step's items are compared with
 * those in the archives of later operations, and an item that is there, or may be, is not written.
 * That takes reading those archives; what was read serves all steps of a round. */
#include "engine/undo/later.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "archive/rows/cell.h"
#include "base/array.h"
#include "base/compare.h"
#include "base/hash.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/address/address.h"
#include "engine/archive_registry/inventory.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/stored.h"
#include "engine/queue/later.h"
#include "engine/queue/step_env.h"
#include "engine/undo/identity.h"
#include "engine/undo/references.h"
#include "sql/text/traits.h"

/* 64 MiB for a table. Beyond that, the answer is unknown. */
enum { KEYS_MAX = 8 * 1024 * 1024, REASON_BYTES = 256, ID_BYTES = 24 };

/* What later operations have taken from one table. */
struct taken {
    uint64_t name; /* a hash of the table's name, key and columns */
    uint64_t *key; /* hashes; sorted between looks */
    size_t count, room;
    json_t *seen;        /* {ID: [the progress of that operation when it was read, is_unknown]} */
    int64_t unknown_op;  /* one of those that may have taken any row, or 0 */
    bool has_whole_rows; /* some hashes are of all columns */
};

struct dr_later {
    uint64_t round; /* a hash of the operation, its round and its options */
    struct taken *table;
    size_t table_count, table_room;
    json_t *is_same_store; /* {ID: BOOL} */
    /* The step at hand. */
    int64_t step_id;
    uint64_t token;
    bool is_first_return;
    json_t *ops;     /* as at the last look */
    uint64_t frames; /* of the step, as at the last look */
    struct dr_choice known, unknown;
    uint64_t known_count;
    struct dr_reject known_reject, unknown_reject;
    char known_reason[REASON_BYTES], unknown_reason[REASON_BYTES];
};

struct look {
    const struct dr_step_env *env;
    const struct dr_lease *lease;
    struct dr_later *later;
    struct dr_later_ops found;
    struct dr_op other;
    bool is_same_collection; /* both jobs have one table, the same under two names */
    bool is_reference;       /* the items at hand are reset references, not deleted rows */
    struct dr_sqldb *db;     /* PostgreSQL's catalog, once it is needed */
    struct dr_set kin;       /* "schema.name" of each table that shares rows with the one at hand */
    bool is_kin_read;
    struct dr_str text;
};

void dr_later_destroy(struct dr_later *later)
{
    if (later == NULL) {
        return;
    }
    for (size_t i = 0; i < later->table_count; i++) {
        dr_free(later->table[i].key);
        json_decref(later->table[i].seen);
    }
    dr_free(later->table);
    json_decref(later->is_same_store);
    json_decref(later->ops);
    dr_choice_fini(&later->known);
    dr_choice_fini(&later->unknown);
    dr_free(later);
}

/* ---- the same store ---- */

/* A sharded table is reached through the catalog or through a front, under any schema. */
static bool is_sharded(const struct look *k)
{
    return dr_starts_with(k->lease->store_url, "catalog:") ||
           dr_starts_with(k->other.store_url, "catalog:");
}

/* Some ids end with a restart, so this asks both stores today. */
static bool may_be_same_today(const struct look *k, const char *planned)
{
    struct dr_store_identity own = {0};
    struct dr_store_identity other = {0};
    struct dr_err ignored = {0};
    const struct dr_store_description *store = dr_store_describe(k->other.store_url);
    const char *node = store != NULL && store->identity.is_server_wide ? k->lease->node : NULL;
    if (dr_store_identify(k->env->session.store, node, &own, &ignored) != DR_OK ||
        !dr_identity_has_id(own.database) || dr_identity_shares_word(own.database, planned)) {
        return true;
    }
    const enum dr_code rc = dr_address_identify(k->other.store_url, node, &other, &ignored);
    if (rc != DR_OK) {
        return rc != DR_NOT_FOUND;
    }
    return !dr_identity_has_id(other.database) ||
           dr_identity_shares_word(own.database, other.database) ||
           (node != NULL && strcmp(own.history, other.history) == 0);
}

static enum dr_code may_be_same_store(struct look *k, bool *may_out, struct dr_err *err)
{
    char id[ID_BYTES];
    struct dr_undo_facts own = {0};
    struct dr_undo_facts other = {0};
    (void)snprintf(id, sizeof id, "%" PRId64, k->other.id);
    const json_t *known = json_object_get(k->later->is_same_store, id);
    *may_out =
        json_is_true(known) || dr_url_is_same_location(k->lease->store_url, k->other.store_url);
    if (*may_out || known != NULL ||
        !dr_url_is_same_engine(k->lease->store_url, k->other.store_url)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_undo_facts(k->env->queue, k->lease->op_id, &own, err));
    json_decref(own.fit);
    DR_TRY(dr_queue_undo_facts(k->env->queue, k->other.id, &other, err));
    json_decref(other.fit);
    *may_out = dr_identity_shares_word(own.store.database, other.store.database) ||
               may_be_same_today(k, other.store.database);
    (void)json_object_set_new(k->later->is_same_store, id, json_boolean(*may_out));
    return DR_OK;
}

/* ---- the same table ---- */

static struct dr_fit_location location_of(const struct look *k, const struct dr_archived_table *own)
{
    return (struct dr_fit_location){k->env->undo->restore.fit, own->shape.schema, own->shape.table,
                                    NULL};
}

static enum dr_code find_kin(struct look *k, const struct dr_archived_table *own,
                             struct dr_err *err)
{
    char schema[DR_NAME_BYTES];
    const struct dr_fit_location location = location_of(k, own);
    const char *renamed = dr_fit_table_name(&location);
    const char *table = renamed != NULL ? renamed : own->shape.table;
    const char *dot = renamed != NULL ? strchr(renamed, '.') : NULL;
    const struct dr_sql_traits *sql = dr_sql_traits_of(k->lease->store_url);
    if (k->is_kin_read || sql == NULL || !sql->has_child_tables) {
        return DR_OK;
    }
    dr_copy_text(schema, sizeof schema, dot != NULL ? renamed : own->shape.schema);
    if (dot != NULL) {
        schema[strcspn(schema, ".")] = '\0';
    }
    k->is_kin_read = true;
    return dr_identity_kin(k->lease->store_url, &k->db, schema, dot != NULL ? dot + 1 : table,
                           &k->kin, err);
}

/* Whether `text` is "schema.name", for the name that `own` had or that it gets by an option, or for
 * its kin. With a `schema`, the text may also be a name in that schema. Redis has only one table.
 */
static bool is_name_of(struct look *k, const struct dr_archived_table *own, const char *schema,
                       const char *text)
{
    const struct dr_fit_location location = location_of(k, own);
    const char *const names[] = {own->shape.table, dr_fit_table_name(&location)};
    const bool is_home = schema != NULL && (is_sharded(k) || own->kind == DR_ARCHIVED_JSON ||
                                            strcasecmp(schema, own->shape.schema) == 0);
    const char *dot = strchr(text, '.');
    dr_str_clear(&k->text);
    dr_str_addf(&k->text, "%s.%s", schema != NULL ? schema : "", text);
    bool is_match = own->kind == DR_ARCHIVED_KEY || k->is_same_collection ||
                    dr_set_has_text(&k->kin, text) ||
                    dr_set_has_text(&k->kin, dr_str_text(&k->text));
    for (size_t i = 0; i < 2 && names[i] != NULL && !is_match; i++) {
        dr_str_clear(&k->text);
        dr_str_addf(&k->text, "%s.%s", own->shape.schema, names[i]);
        is_match =
            strcasecmp(text, dr_str_text(&k->text)) == 0 ||
            ((is_home || strchr(names[i], '.') != NULL) && strcasecmp(text, names[i]) == 0) ||
            (is_sharded(k) && dot != NULL && strcasecmp(dot + 1, names[i]) == 0);
    }
    return is_match;
}

static bool is_named_in(struct look *k, const struct dr_archived_table *own, const char *schema,
                        json_t *j)
{
    static const char *const naming[] = {"target", "collection", "table"};
    bool is_named = false;
    for (size_t i = 0; i < sizeof naming / sizeof naming[0]; i++) {
        const char *text = dr_json_get_text(j, naming[i]);
        is_named = is_named || (text != NULL && is_name_of(k, own, schema, text));
    }
    for (size_t i = 0; i < json_array_size(j); i++) {
        is_named = is_named || is_named_in(k, own, schema, json_array_get(j, i));
    }
    DR_JSON_MEMBERS (key, value, j) {
        is_named = is_named || is_named_in(k, own, schema, value);
    }
    return is_named;
}

/* For an operation whose archive cannot tell: whether its plan names the table. */
static enum dr_code is_in_plan(struct look *k, const struct dr_archived_table *own, bool *is_out,
                               struct dr_err *err)
{
    char schema[DR_NAME_BYTES];
    DR_AUTO(json) json_t *plan = NULL;
    const enum dr_code rc = dr_job_read_summary(k->env->queue, k->other.id, &plan, err);
    dr_copy_text(schema, sizeof schema, k->other.target);
    schema[strcspn(schema, ".")] = '\0';
    *is_out = json_object_get(plan, "parts") == NULL || is_named_in(k, own, schema, plan);
    return rc;
}

static json_t *read_job_member(const struct look *k, int64_t op_id, const char *key)
{
    DR_AUTO(free) char *text = NULL;
    struct dr_err ignored = {0};
    if (dr_encryption_request(k->env->queue, op_id, &text, &ignored) != DR_OK) {
        return NULL;
    }
    DR_AUTO(json) json_t *job = json_loads(text, 0, NULL);
    return json_incref(json_object_get(job, key));
}

/* A job on points may name an alias. Its key "resolved" has the collection. */
static bool is_same_collection(const struct look *k)
{
    DR_AUTO(json) json_t *own = read_job_member(k, k->lease->op_id, "resolved");
    DR_AUTO(json) json_t *other = read_job_member(k, k->other.id, "resolved");
    return json_equal(own, other);
}

/* ---- the same item ---- */

/* The columns that tell the rows of a table apart: its key, or else all of them. */
static uint32_t count_columns(const struct dr_archived_table *t)
{
    return t->kind != DR_ARCHIVED_SQL_ROW ? 0
           : t->shape.key.count > 0       ? t->shape.key.count
                                          : t->shape.column_count;
}

static uint32_t column_at(const struct dr_archived_table *t, uint32_t n)
{
    return t->shape.key.count > 0 ? t->shape.key.at[n] : n;
}

static bool is_column(const struct look *k, const struct dr_archived_table *own, uint32_t i,
                      const char *name)
{
    const struct dr_fit_location location = location_of(k, own);
    const char *renamed = dr_fit_column_name(&location, own->shape.column[i].name);
    return strcasecmp(name, own->shape.column[i].name) == 0 ||
           (renamed != NULL && strcasecmp(name, renamed) == 0);
}

/* Whether `name` may be one of the reset columns of `own`, which has only those and its key. */
static bool is_reset_column(const struct look *k, const struct dr_archived_table *own,
                            const char *name)
{
    bool is_reset = false;
    for (uint32_t i = 0; i < own->shape.column_count; i++) {
        is_reset = is_reset || is_column(k, own, i, name);
    }
    for (uint32_t n = 0; n < own->shape.key.count; n++) {
        is_reset = is_reset && !is_column(k, own, column_at(own, n), name);
    }
    return is_reset;
}

static bool masks_other_columns(const struct look *k, const struct dr_archived_table *own)
{
    DR_AUTO(json) json_t *mask = read_job_member(k, k->other.id, "mask");
    bool are_others = json_object_size(mask) > 0;
    DR_JSON_MEMBERS (name, rule, mask) {
        are_others = are_others && !is_reset_column(k, own, name);
    }
    return are_others;
}

/* The table as if it had no key, so that all its columns are compared. */
static struct dr_archived_table without_key(const struct dr_archived_table *t)
{
    struct dr_archived_table whole = *t;
    whole.shape.key.count = 0;
    return whole;
}

/* Finds those columns in another archive's table. Format 1 names no key, although there may be one,
 * so its rows cannot be recognised after an update. */
static bool find_columns(const struct look *k, const struct dr_archived_table *own,
                         const struct dr_archived_table *other, uint32_t *column_out)
{
    bool is_found = true;
    for (uint32_t n = 0; is_found && n < count_columns(own); n++) {
        const struct dr_sql_column *wanted = &own->shape.column[column_at(own, n)];
        is_found = false;
        for (uint32_t i = 0; !is_found && i < other->shape.column_count; i++) {
            column_out[n] = i;
            is_found = is_column(k, own, column_at(own, n), other->shape.column[i].name) &&
                       dr_identity_keeps_text(wanted, &other->shape.column[i]);
        }
        is_found = is_found && (wanted->type != NULL || own->shape.key.count > 0);
    }
    return is_found;
}

/* Values are compared as text, which find_columns has allowed. `column` NULL: the row's own. */
static uint64_t hash_row(struct look *k, const struct dr_archived_row *row, const uint32_t *column,
                         uint32_t count)
{
    dr_str_clear(&k->text);
    if (row->table->kind != DR_ARCHIVED_SQL_ROW) {
        dr_rows_add_key(row, &k->text);
    }
    for (uint32_t n = 0; n < count; n++) {
        const uint32_t i = column != NULL ? column[n] : column_at(row->table, n);
        dr_cell_add_text(row->table, i, &row->value[i], &k->text);
        dr_str_addc(&k->text, row->value[i].type == DR_V_NULL ? '\2' : '\1');
    }
    return dr_fnv1a(DR_FNV_START, dr_str_text(&k->text), k->text.len);
}

/* ---- reading the later operations ---- */

/* DR_UNSUPPORTED if the rows cannot be compared. */
static enum dr_code add_keys(struct look *k, const struct dr_archived_table *own,
                             struct dr_rows *rows, const struct dr_archived_table *other,
                             struct taken *t, struct dr_err *err)
{
    const struct dr_archived_row *row = NULL;
    DR_AUTO(free) uint32_t *column = dr_calloc(count_columns(own) + 1, sizeof *column);
    if (!find_columns(k, own, other, column)) {
        return dr_fail(err, DR_UNSUPPORTED, "the columns differ");
    }
    DR_TRY(dr_rows_select(rows, &(struct dr_rows_query){.table = other}, err));
    enum dr_code rc = DR_OK;
    while ((rc = dr_rows_next(rows, &row, err)) == DR_OK && row != NULL) {
        if (t->count >= KEYS_MAX) {
            return dr_fail(err, DR_UNSUPPORTED, "there are too many keys");
        }
        DR_ARRAY_GROW(t->key, t->count, t->room);
        t->key[t->count++] = hash_row(k, row, column, count_columns(own));
    }
    return rc;
}

/* A table that is gone may have been a partition. Its rows count if all values are equal. */
static enum dr_code add_whole_rows(struct look *k, const struct dr_archived_table *own,
                                   struct dr_rows *rows, const struct dr_archived_table *other,
                                   struct taken *t, struct dr_err *err)
{
    const struct dr_archived_table whole = without_key(own);
    const size_t before = t->count;
    const enum dr_code rc = add_keys(k, &whole, rows, other, t, err);
    t->has_whole_rows = t->has_whole_rows || t->count > before;
    return rc == DR_UNSUPPORTED && t->count == before ? DR_OK : rc;
}

static enum dr_code read_table(struct look *k, const struct dr_archived_table *own,
                               struct dr_rows *rows, const struct dr_archived_table *other,
                               struct taken *t, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str name = {0};
    dr_str_addf(&name, "%s.%s", other->shape.schema, other->shape.table);
    const bool is_named = other->kind == own->kind && is_name_of(k, own, NULL, dr_str_text(&name));
    bool is_same =
        is_named || (k->is_kin_read && !k->is_reference &&
                     other->shape.column_count == own->shape.column_count &&
                     dr_identity_may_be_gone(k->lease->store_url, &k->db, &other->shape));
    if (is_same && !is_sharded(k)) {
        DR_TRY(may_be_same_store(k, &is_same, err));
    }
    if (!is_same) {
        return DR_OK;
    }
    return (is_named ? add_keys : add_whole_rows)(k, own, rows, other, t, err);
}

struct reference_search {
    struct look *look;
    const struct dr_archived_table *own;
    struct taken *taken;
};

static enum dr_code read_section(void *arg, struct dr_rows *rows, struct dr_archived_position first,
                                 struct dr_err *err)
{
    const struct reference_search *s = arg;
    const struct dr_archived_table *other = dr_rows_table_at(rows, 0);
    for (uint32_t i = 0; i < other->shape.column_count; i++) {
        if (is_reset_column(s->look, s->own, other->shape.column[i].name)) {
            return read_table(s->look, s->own, rows, other, s->taken, err);
        }
    }
    return DR_OK;
}

/* Adds the rows in which the other operation has reset the same reference. */
static enum dr_code read_references(struct reference_search *s, struct dr_err *err)
{
    DR_AUTO(inventory) struct dr_inventory v = {0};
    DR_TRY(dr_inventory_take(s->look->env->queue, &s->look->other, &v, err));
    for (size_t i = 0; i < v.expected.count; i++) {
        DR_TRY(dr_references_each(&v.location, &v.expected.at[i],
                                  (struct dr_references_visitor){read_section, s}, err));
    }
    return DR_OK;
}

/* *is_whole_out: the archive has shown all that its operation took from the table. */
static enum dr_code read_archive(struct look *k, const struct dr_archived_table *own,
                                 struct taken *t, bool *is_whole_out, struct dr_err *err)
{
    struct dr_rows *rows = NULL;
    enum dr_code rc = dr_archive_view_open_whole(k->env->queue, &k->other, &rows, err);
    for (uint32_t i = 0; rc == DR_OK && i < dr_rows_table_count(rows); i++) {
        rc = read_table(k, own, rows, dr_rows_table_at(rows, i), t, err);
    }
    if (rc == DR_OK && k->is_reference) {
        rc = read_references(&(struct reference_search){k, own, t}, err);
    }
    *is_whole_out =
        rc == DR_OK && dr_rows_gaps(rows).damaged_frames + dr_rows_gaps(rows).damaged_items == 0;
    dr_rows_close(rows);
    if (rc == DR_NOMEM || rc == DR_STOPPED) {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

/* The archive of an operation that is deleting right now is not complete. An erasure needs none:
 * its record keeps its people out (engine/privacy/erasure/sieve.h). */
static enum dr_code read_op(struct look *k, const struct dr_archived_table *own, struct taken *t,
                            bool *is_unknown_out, struct dr_err *err)
{
    bool is_whole = false;
    *is_unknown_out = false;
    if (k->other.has_children || (k->is_reference && masks_other_columns(k, own)) ||
        !(is_sharded(k) ? own->kind == DR_ARCHIVED_SQL_ROW
                        : dr_url_is_same_engine(k->lease->store_url, k->other.store_url))) {
        return DR_OK;
    }
    k->is_same_collection = own->kind == DR_ARCHIVED_JSON && is_same_collection(k);
    DR_TRY(find_kin(k, own, err));
    if (k->other.count[DR_S_LEASED] == 0) {
        DR_TRY(read_archive(k, own, t, &is_whole, err));
    }
    if (!is_whole && !dr_uid_is_private(k->other.uid)) {
        DR_TRY(is_in_plan(k, own, is_unknown_out, err));
    }
    if (*is_unknown_out && !is_sharded(k)) {
        DR_TRY(may_be_same_store(k, is_unknown_out, err));
    }
    return DR_OK;
}

static struct taken *find_taken(const struct look *k, const struct dr_archived_table *own)
{
    struct dr_later *later = k->later;
    uint64_t name = dr_fnv1a(DR_FNV_START, own->shape.schema, strlen(own->shape.schema) + 1);
    name = dr_fnv1a(name, own->shape.table, strlen(own->shape.table) + 1);
    name = dr_fnv1a(name, &k->is_reference, sizeof k->is_reference);
    for (uint32_t n = 0; n < own->shape.key.count; n++) {
        name = dr_fnv1a(name, &own->shape.key.at[n], sizeof *own->shape.key.at);
    }
    for (uint32_t i = 0; own->kind == DR_ARCHIVED_SQL_ROW && i < own->shape.column_count; i++) {
        const struct dr_sql_column *c = &own->shape.column[i];
        name = dr_fnv1a(name, c->name, strlen(c->name) + 1);
        name = c->type == NULL ? name : dr_fnv1a(name, c->type, strlen(c->type) + 1);
    }
    for (size_t i = later->table_count; i-- > 0;) {
        if (later->table[i].name == name) {
            return &later->table[i];
        }
    }
    DR_ARRAY_GROW(later->table, later->table_count, later->table_room);
    later->table[later->table_count] = (struct taken){.name = name, .seen = json_object()};
    return &later->table[later->table_count++];
}

/* An operation that has gone on is read again from its beginning, so keys repeat. */
static void sort_keys(struct taken *t)
{
    size_t kept = 1;
    qsort(t->key, t->count, sizeof *t->key, dr_compare_uint64);
    for (size_t i = 1; i < t->count; i++) {
        t->key[kept] = t->key[i];
        kept += t->key[i] != t->key[kept - 1];
    }
    t->count = kept;
}

/* Reads one of found.ops, unless it has not gone on since it was read. */
static enum dr_code read_entry(struct look *k, const struct dr_archived_table *own, struct taken *t,
                               const json_t *entry, struct dr_err *err)
{
    char name[ID_BYTES];
    const int64_t id = json_integer_value(json_array_get(entry, 0));
    json_t *progress = json_array_get(entry, 1);
    (void)snprintf(name, sizeof name, "%" PRId64, id);
    const json_t *seen = json_object_get(t->seen, name);
    bool is_unknown = json_is_true(json_array_get(seen, 1));
    if (!json_equal(json_array_get(seen, 0), progress)) {
        DR_TRY(dr_queue_op(k->env->queue, id, &k->other, err));
        DR_TRY(read_op(k, own, t, &is_unknown, err));
        (void)json_object_set_new(t->seen, name, json_pack("[O, b]", progress, is_unknown));
    }
    t->unknown_op = is_unknown && json_is_true(json_array_get(entry, 2)) ? id : t->unknown_op;
    return DR_OK;
}

/* Reads the operations that are new, or have gone on since they were read. */
static enum dr_code catch_up(struct look *k, const struct dr_archived_table *own, struct taken *t,
                             struct dr_err *err)
{
    const size_t sorted = t->count;
    enum dr_code rc = DR_OK;
    t->unknown_op = 0;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(k->found.ops); i++) {
        rc = read_entry(k, own, t, json_array_get(k->found.ops, i), err);
    }
    dr_set_fini(&k->kin);
    k->is_kin_read = false;
    if (t->count > sorted) {
        sort_keys(t);
    }
    return rc;
}

/* ---- the step's items ---- */

/* A rollback that was once complete stays so. Any other must not end well by leaving items out
 * that may never have been back. */
static void set_unknown_reject(const struct look *k, int64_t unknown_op)
{
    struct dr_later *later = k->later;
    (void)snprintf(later->unknown_reason, REASON_BYTES,
                   "operation %" PRId64 " may have deleted or changed it since; drover rollback "
                   "%" PRId64 " --undo-later puts it back",
                   unknown_op, k->lease->op_id);
    later->unknown_reject = (struct dr_reject){
        .cause = k->found.was_complete ? DR_REJECT_LATER : DR_REJECT_LATER_UNKNOWN,
        .reason = later->unknown_reason};
}

static bool is_taken(struct look *k, const struct taken *t, const struct dr_archived_row *row)
{
    const uint64_t key = hash_row(k, row, NULL, count_columns(row->table));
    return t->count > 0 && bsearch(&key, t->key, t->count, sizeof key, dr_compare_uint64) != NULL;
}

static enum dr_code mark_items(struct look *k, struct dr_rows *rows,
                               struct dr_archived_position first, struct dr_err *err)
{
    struct dr_later *later = k->later;
    const struct dr_archived_table *table = NULL;
    const struct dr_archived_row *row = NULL;
    const struct taken *t = NULL;
    enum dr_code rc = DR_OK;
    while ((rc = dr_rows_next(rows, &row, err)) == DR_OK && row != NULL) {
        const struct dr_archived_position *at = &row->position;
        t = row->table == table ? t : find_taken(k, table = row->table);
        const struct dr_archived_table whole = without_key(table);
        const bool is_known =
            is_taken(k, t, row) ||
            (t->has_whole_rows &&
             is_taken(k, t, &(struct dr_archived_row){.table = &whole, .value = row->value}));
        later->known_count += is_known && at->part <= 1 && !k->is_reference;
        if (is_known || t->unknown_op != 0) {
            dr_choice_add_item(is_known ? &later->known : &later->unknown, later->step_id,
                               first.frame + at->frame, first.item + at->item);
        }
    }
    return rc;
}

/* The positions of `rows` count from `first`. */
static enum dr_code compare_rows(void *look, struct dr_rows *rows,
                                 struct dr_archived_position first, struct dr_err *err)
{
    struct look *k = look;
    bool is_any = false;
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        struct taken *t = find_taken(k, dr_rows_table_at(rows, i));
        DR_TRY(catch_up(k, dr_rows_table_at(rows, i), t, err));
        is_any = is_any || t->count > 0 || t->unknown_op != 0;
        if (t->unknown_op != 0) {
            set_unknown_reject(k, t->unknown_op);
        }
    }
    return is_any ? mark_items(k, rows, first, err) : DR_OK;
}

static enum dr_code compare_segment(struct look *k, const struct dr_archive_object *segment,
                                    struct dr_rows *rows, struct dr_err *err)
{
    DR_TRY(compare_rows(k, rows, (struct dr_archived_position){0}, err));
    k->is_reference = true;
    const bool may_have_references = dr_rows_table_count(rows) == 0
                                         ? segment->frames > 0
                                         : dr_rows_table_at(rows, 0)->kind == DR_ARCHIVED_SQL_ROW;
    return may_have_references
               ? dr_references_each(&k->env->archive, segment,
                                    (struct dr_references_visitor){compare_rows, k}, err)
               : DR_OK;
}

static enum dr_code compare_step(struct look *k, struct dr_err *err)
{
    const struct dr_lease *l = k->lease;
    const struct dr_archive_object segment = {.id = l->step_id,
                                              .bytes = l->checkpoint.archive_bytes,
                                              .frames = l->checkpoint.archive_frames};
    struct dr_rows *rows = NULL;
    DR_TRY(dr_rows_open_for_undo(&k->env->archive, &segment, &rows, err));
    const enum dr_code rc = compare_segment(k, &segment, rows, err);
    dr_rows_close(rows);
    dr_sqldb_close(k->db);
    return rc;
}

static void forget_items(struct dr_later *later)
{
    dr_choice_fini(&later->known);
    dr_choice_fini(&later->unknown);
    json_decref(later->ops);
    later->ops = NULL;
    later->known_count = 0;
}

/* Lists the later operations, and starts afresh for another round. */
static enum dr_code begin_look(struct look *k, struct dr_err *err)
{
    struct dr_undo *undo = k->env->undo;
    const struct dr_lease *l = k->lease;
    const dr_wall_ms until = dr_json_get_integer(undo->restore.fit, DR_LATER_OPTION);
    const enum dr_code rc = dr_queue_later_ops(k->env->queue, l->op_id, until, &k->found, err);
    const uint64_t round = dr_fnv1a_numbers(
        dr_fnv1a(DR_FNV_START, l->op_uid, strlen(l->op_uid)),
        (const int64_t[]){l->op_id, l->undo_round, (int64_t)k->found.returns, until}, 4);
    if (undo->later == NULL || undo->later->round != round) {
        dr_later_destroy(undo->later);
        undo->later = dr_calloc(1, sizeof *undo->later);
        *undo->later = (struct dr_later){.round = round, .is_same_store = json_object()};
        (void)snprintf(undo->later->known_reason, REASON_BYTES,
                       "a later operation has deleted or changed it; drover rollback %" PRId64
                       " --undo-later puts it back",
                       l->op_id);
        undo->later->known_reject =
            (struct dr_reject){.cause = DR_REJECT_LATER, .reason = undo->later->known_reason};
    }
    k->later = undo->later;
    return rc;
}

static void dr_auto_look(struct look *k)
{
    json_decref(k->found.ops);
    dr_str_fini(&k->text);
}

static bool is_rollback(const struct dr_step_env *env)
{
    return env->queue != NULL && env->undo != NULL && env->undo->choice == NULL &&
           env->undo->restore.mode != DR_RESTORE_COMPARE && env->session.store != NULL;
}

static bool is_at(const struct dr_later *later, const struct dr_lease *l)
{
    return later != NULL && later->step_id == l->step_id && later->token == l->token;
}

enum dr_code dr_later_look(const struct dr_step_env *env, const struct dr_lease *l,
                           struct dr_err *err)
{
    if (!is_rollback(env) || (is_at(env->undo->later, l) && env->undo->later->is_first_return)) {
        return DR_OK;
    }
    DR_AUTO(look) struct look k = {.env = env, .lease = l};
    DR_TRY(begin_look(&k, err));
    if (!is_at(k.later, l)) {
        /* Nobody can have deleted an item that is on its way back for the first time. */
        k.later->is_first_return = k.found.returns == 1 && l->undo_round == 0 && !l->needs_probe &&
                                   l->tries + l->crash_count == 0;
        k.later->step_id = l->step_id;
        k.later->token = l->token;
        forget_items(k.later);
    }
    /* After a crash, the undo finds frames that the step's mark did not have. */
    if (!k.later->is_first_return && (!json_equal(k.later->ops, k.found.ops) ||
                                      k.later->frames != l->checkpoint.archive_frames)) {
        forget_items(k.later);
        k.later->frames = l->checkpoint.archive_frames;
        if (json_array_size(k.found.ops) > 0) {
            DR_TRY(compare_step(&k, err));
        }
        k.later->ops = json_incref(k.found.ops);
    }
    return DR_OK;
}

bool dr_later_has_frame(const struct dr_undo *u, uint64_t frame)
{
    return u->later != NULL && u->choice == NULL &&
           (dr_choice_frame(&u->later->known, u->step_id, frame) != NULL ||
            dr_choice_frame(&u->later->unknown, u->step_id, frame) != NULL);
}

const struct dr_reject *dr_later_reject(const struct dr_undo *u, uint64_t frame, uint64_t item)
{
    const struct dr_later *later = u->later;
    if (!dr_later_has_frame(u, frame)) {
        return NULL;
    }
    if (dr_choice_has_item(dr_choice_frame(&later->known, u->step_id, frame), item)) {
        return &later->known_reject;
    }
    return dr_choice_has_item(dr_choice_frame(&later->unknown, u->step_id, frame), item)
               ? &later->unknown_reject
               : NULL;
}

uint64_t dr_later_count(const struct dr_undo *u)
{
    return u->later != NULL && u->later->step_id == u->step_id ? u->later->known_count : 0;
}

enum dr_code dr_later_has_rerun(const struct dr_step_env *env, const struct dr_lease *l,
                                bool *has_out, struct dr_err *err)
{
    DR_AUTO(look) struct look k = {.env = env, .lease = l};
    *has_out = false;
    if (is_rollback(env)) {
        DR_TRY(begin_look(&k, err));
    }
    for (size_t i = 0; !*has_out && i < json_array_size(k.found.ops); i++) {
        const int64_t id = json_integer_value(json_array_get(json_array_get(k.found.ops, i), 0));
        DR_TRY(dr_queue_has_run(env->queue, id, l->query, has_out, err));
        if (*has_out) {
            DR_TRY(dr_queue_op(env->queue, id, &k.other, err));
            DR_TRY(may_be_same_store(&k, has_out, err));
        }
    }
    return DR_OK;
}
