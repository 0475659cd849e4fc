/* SPDX-License-Identifier: Apache-2.0 */
/* Derives from a table's description (sql/table/table.h) what statements need: how columns are
 * compared, which indexes can be walked, the key, and the joins to its children. Pure. */
#include <string.h>
#include <strings.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/words.h"

/* ---- columns ---- */

static enum sql_store_class class_of(bool is_pg, const char *type)
{
    static const struct {
        enum sql_store_class class;
        const char *mariadb, *postgres;
    } classes[] = {
        {SQL_STORE_INT, "tinyint smallint mediumint int bigint year", "int2 int4 int8 bool"},
        {SQL_STORE_FLOAT, "float double", "float4 float8"},
        {SQL_STORE_DECIMAL, "decimal", "numeric"},
        {SQL_STORE_TEXT, "char varchar tinytext text mediumtext longtext", "text varchar bpchar"},
        {SQL_STORE_BLOB, "binary varbinary tinyblob blob mediumblob longblob", "bytea"},
        {SQL_STORE_TIME, "date datetime timestamp time", "date timestamp timestamptz time timetz"},
    };
    for (size_t i = 0; i < sizeof classes / sizeof classes[0]; i++) {
        if (dr_is_listed(type, is_pg ? classes[i].postgres : classes[i].mariadb)) {
            return classes[i].class;
        }
    }
    return SQL_STORE_PLAIN;
}

/* A 64th member is compared as a sign, and an empty one cannot be seen in a value. */
static bool is_plain_set(const char *type)
{
    uint32_t members = 1;
    for (const char *at = type; *at != '\0'; at++) {
        members += *at == ',';
    }
    return members < 64 && strstr(type, "(''") == nullptr && strstr(type, ",''") == nullptr;
}

/* ENUM and SET are sorted by number but compared as text, BIT and geometry are neither. */
static void derive_mariadb_column(struct dr_arena *a, const char *base, struct sql_store_column *c)
{
    const char *details = c->type + strcspn(c->type, "(");
    c->is_unsigned = strcasestr(c->type, "unsigned") != nullptr;
    c->is_sortable = c->class != SQL_STORE_PLAIN || dr_is_listed(base, "uuid inet4 inet6");
    c->class = c->is_sortable || dr_is_listed(base, "enum set json") ? c->class : SQL_STORE_BLOB;
    c->param = c->class != SQL_STORE_DECIMAL ? "?"
                                             : dr_arena_printf(a, "CAST(? AS DECIMAL%.*s)",
                                                               (int)strcspn(details, " "), details);
    c->is_duration = strcmp(base, "time") == 0;
    if (c->is_duration) { /* MySQL would read a bare parameter as a date, and lose 100 hours */
        c->param = "CAST(CAST(? AS CHAR) AS TIME(6))";
    }
    if (strcmp(base, "bit") == 0) {
        c->param = "CAST(CONV(HEX(?), 16, 10) AS UNSIGNED)";
        c->rank = c->param;
        c->is_sortable = true;
    }
    /* The catalog shows "?" for a character it cannot hold; such a name would not be found. */
    if ((strcmp(base, "enum") == 0 || (strcmp(base, "set") == 0 && is_plain_set(c->type))) &&
        strchr(c->type, '?') == nullptr) {
        c->is_sortable = true;
        c->rank = dr_arena_printf(a, "FIELD(CAST(? AS BINARY), %s", details + 1);
    }
}

static void derive_column(struct sql_store_table *t, const struct dr_sql_column *from)
{
    bool is_pg = t->described->dialect == DR_SQL_POSTGRES;
    struct sql_store_column *c = &t->column[t->column_count++];
    *c = (struct sql_store_column){.name = from->name,
                                   .quoted = from->quoted,
                                   .type = from->cast_type,
                                   .class = class_of(is_pg, from->base_type),
                                   .is_nullable = !from->has_not_null,
                                   .is_generated = from->is_generated};
    t->stored_count += !c->is_generated;
    if (from->is_archived) {
        c->archived_at = t->archived_count++;
        c->read = strcmp(from->read, c->quoted) == 0 ? c->quoted : from->read;
    }
    if (!is_pg) {
        derive_mariadb_column(t->arena, from->base_type, c);
        return;
    }
    c->is_bool = strcmp(from->base_type, "bool") == 0;
    c->is_oid = strcmp(from->base_type, "oid") == 0;
    c->is_sortable = true; /* any type with a B-tree index has an order */
    c->param = dr_arena_printf(t->arena, "?::%s", c->type);
}

/* ---- indexes ---- */

/* TimescaleDB's default index, which the server reads backwards just as well. */
static bool is_backward_time(const struct sql_store_table *t, const struct dr_sql_index *from)
{
    const struct dr_sql_index_part *part = from->part;
    return t->time != nullptr && from->part_count == 1 && !from->is_unique &&
           strcmp(from->method, "btree") == 0 && part->column == t->time - t->column &&
           part->is_descending && !part->has_own_order;
}

/* An index whose order is not that of plain comparisons of its columns cannot be followed. */
static struct sql_store_index derive_index(const struct sql_store_table *t,
                                           const struct dr_sql_index *from)
{
    struct sql_store_index x = {.shown = {.name = from->name, .is_unique = from->is_unique},
                                .is_primary = from->is_primary};
    bool is_whole = from->is_valid && from->predicate == nullptr;
    bool is_ordered = strcmp(from->method, "btree") == 0;
    bool is_key = from->is_unique;
    for (uint32_t k = 0; k < from->part_count; k++) {
        const struct dr_sql_index_part *part = &from->part[k];
        if (part->column < 0 || x.shown.field_count == DR_KEY_PARTS_MAX) {
            is_whole = false;
            continue;
        }
        const struct sql_store_column *c = &t->column[part->column];
        x.column[x.shown.field_count] = part->column;
        x.shown.field[x.shown.field_count++] = c->name;
        x.has_enum = x.has_enum || c->rank != nullptr;
        is_whole = is_whole && c->is_sortable && part->collation == nullptr;
        is_ordered =
            is_ordered && part->prefix == 0 && !part->is_descending && !part->has_own_order;
        is_key = is_key && !c->is_nullable;
    }
    x.shown.is_partial = !is_whole || !is_ordered;
    x.is_backward = is_whole && is_backward_time(t, from);
    x.is_strict = is_key && !x.shown.is_partial;
    x.is_loose_key = is_key && is_whole && !is_ordered;
    return x;
}

/* Stored operations rely on this order of choice. */
enum key_sort { KEY_PLAIN, KEY_WITH_ENUM, KEY_LOOSE };

/* The primary key, else the index of fewest columns, by name among equals. */
static void choose_key(struct sql_store_table *t, enum key_sort sort)
{
    const struct sql_store_index *best = nullptr;
    for (uint32_t i = 0; t->key_count == 0 && i < t->index_count; i++) {
        const struct sql_store_index *x = &t->index[i];
        bool is_fit = sort == KEY_LOOSE ? x->is_loose_key
                                        : x->is_strict && (!x->has_enum || sort == KEY_WITH_ENUM);
        if (is_fit && (x->is_primary || best == nullptr ||
                       (!best->is_primary && x->shown.field_count < best->shown.field_count))) {
            best = x;
        }
    }
    if (best != nullptr) {
        t->key_count = best->shown.field_count;
        t->key_index = best->shown.name;
        memcpy(t->key, best->column, sizeof t->key);
    }
}

static bool derive_keys(struct sql_store_table *t)
{
    choose_key(t, KEY_PLAIN);
    struct sql_store_table by_enum = *t;
    choose_key(&by_enum, KEY_WITH_ENUM);
    choose_key(&by_enum, KEY_LOOSE);
    if (t->key_count > 0 || by_enum.key_count == 0) {
        return true;
    }
    t->by_enum = dr_arena_memdup(t->arena, &by_enum, sizeof by_enum);
    return true;
}

/* ---- children ---- */

static void derive_child(struct sql_store_table *t, const struct dr_sql_foreign_key *k)
{
    DR_AUTO(str) struct dr_str quoted = {};
    DR_AUTO(str) struct dr_str columns = {};
    DR_AUTO(str) struct dr_str join = {};
    dr_sql_quote_table(&quoted, k->child_schema, k->child_table);
    for (uint32_t i = 0; i < k->columns.count; i++) {
        dr_str_add(&columns, i == 0 ? "" : ", ");
        dr_sql_quote_name(&columns, k->child_column[i]);
        dr_str_add(&join, i == 0 ? "drover_child." : " AND drover_child.");
        dr_sql_quote_name(&join, k->child_column[i]);
        dr_str_addf(&join, " %s %s.%s", k->has_period && i + 1 == k->columns.count ? "&&" : "=",
                    t->quoted, t->column[k->columns.at[i]].quoted);
    }
    struct sql_store_child *c = &t->child[t->child_count++];
    *c = (struct sql_store_child){
        .name = dr_arena_printf(t->arena, "%s.%s", k->child_schema, k->child_table),
        .rule = k->on_delete == DR_SQL_RESTRICT ? nullptr : dr_sql_action_name(k->on_delete),
        .quoted = dr_arena_strdup(t->arena, dr_str_text(&quoted)),
        .columns = dr_arena_strdup(t->arena, dr_str_text(&columns)),
        .join = dr_arena_strdup(t->arena, dr_str_text(&join)),
        .is_self = k->is_self,
        .is_readable = k->is_readable,
        .is_indexed = k->is_indexed};
}

/* ---- the table ---- */

struct sql_store_table *sql_store_table_derive(const struct dr_sqldb *db, struct dr_sql_table *from,
                                               uint64_t epoch)
{
    struct dr_arena *a = from->arena;
    struct sql_store_table *t = dr_arena_alloc(a, sizeof *t);
    *t = (struct sql_store_table){
        .arena = a,
        .described = from,
        .schema = from->schema,
        .name = from->name,
        .shown = dr_arena_printf(a, "%s.%s", from->schema, from->name),
        .quoted = from->quoted,
        .from = dr_arena_printf(a, "%s%s", from->heirs.count > 0 ? "ONLY " : "", from->quoted),
        .epoch = epoch,
        .column = dr_arena_array(a, from->column_count + 1, sizeof *t->column),
        .index = dr_arena_array(a, from->index_count + 1, sizeof *t->index),
        .child = dr_arena_array(a, from->child_count + 1, sizeof *t->child),
        .schema_text = dr_sql_batch_schema(db, from, a),
        .is_view = from->is_view || from->is_special,
        .is_system = from->is_system || strncasecmp(from->name, "drover_", strlen("drover_")) == 0,
        .is_partitioned = from->is_partitioned || from->partitions.count > 0,
        .is_transactional = from->is_transactional,
        .rows_estimate = from->rows_estimate,
        .bytes = from->bytes};
    bool is_good = t->schema_text != nullptr;
    for (uint32_t i = 0; is_good && i < from->column_count; i++) {
        derive_column(t, &from->column[i]);
    }
    const char *time = from->hypertable.time_column;
    const int time_at = time == nullptr ? -1 : sql_store_column_find(t, time);
    t->time = time_at < 0 ? nullptr : &t->column[time_at];
    for (uint32_t i = 0; is_good && i < from->index_count; i++) {
        if (!from->index[i].is_hidden) { /* which cannot be forced */
            t->index[t->index_count++] = derive_index(t, &from->index[i]);
        }
    }
    for (uint32_t i = 0; is_good && i < from->child_count; i++) {
        derive_child(t, &from->child[i]);
    }
    return is_good && derive_keys(t) ? t : nullptr;
}
