/* SPDX-License-Identifier: Apache-2.0 */
/* Follows renames back into older archives and cold tiers. Runs on the search's thread.
 *
 * An erasure's record names tables and columns as the map does. Every archive that it concerns
 * exists when it is planned. So the plan compares them with today's tables, and the record gets a
 * further place for each older set of names. Nothing that reads the record knows of renames.
 *
 * former:  {KEY: {"url", "table": today's, "was": its archived name,
 *                 "columns": {TODAY'S: ARCHIVED}, "nulls": {ARCHIVED: null} that are gone}}
 * unclear: {"TABLE" or "TABLE.COLUMN": {"url", "text": for people, "is_tier"}} */
#include "jobs/subject_erase/walk/former.h"

#include <string.h>

#include "archive/tier/layout.h"
#include "archive/tier/names.h"
#include "base/words.h"
#include "data/decision.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/trace.h"
#include "engine/queue/tier.h"

struct follower {
    struct subject_search *search;
    struct subject_archives *archives;
    struct tombstones *marks;
    struct dr_set seen; /* the archived tables that were compared, with all their names */
};

/* One archived table. */
struct old_table {
    const struct dr_sql_shape *archived;
    struct dr_sql_shape shape; /* with the names that its tier has learnt since */
    uint32_t *archived_at;     /* for each column of `shape` */
    const json_t *layout;      /* NULL without a tier */
    const char *folder;
};

static const char *full_name(struct subject_search *s, const char *schema, const char *table)
{
    return dr_arena_printf(s->arena, "%s.%s", schema, table);
}

static const char *name_of(struct subject_search *s, const struct dr_sql_table *t)
{
    return full_name(s, t->schema, t->listed_name);
}

/* ---- tables ---- */

static bool has_nearby_place(const struct follower *f, const struct subject_table *t)
{
    if (t->table == nullptr) {
        return false;
    }
    DR_AUTO(free) char *name = dr_asprintf("%s.%s", t->table->schema, t->table->listed_name);
    DR_EACH_PLACE (place, f->marks->nearby) {
        if (dr_is_same_text(place->store, t->url) && dr_is_same_text(place->table, name)) {
            return true;
        }
    }
    return false;
}

static const struct subject_table *find_by_name(const struct follower *f,
                                                const struct dr_sql_shape *shape)
{
    const struct subject_search *s = f->search;
    for (const struct subject_table *t = s->table; t < s->table + s->table_count; t++) {
        if (t->table != nullptr && dr_is_same_text(t->table->schema, shape->schema) &&
            dr_is_same_text(t->table->listed_name, shape->table) && has_nearby_place(f, t)) {
            return t;
        }
    }
    return nullptr;
}

static bool is_gone(const struct subject_table *beside, const struct dr_sql_shape *shape)
{
    DR_AUTO(sql_table) struct dr_sql_table *table = nullptr;
    return dr_sql_table_describe(beside->db, shape->schema, shape->table, &table,
                                 &(struct dr_err){}) == DR_NOT_FOUND;
}

static void note_unclear(struct follower *f, const struct old_table *old,
                         const struct subject_table *today, const char *name, const char *text)
{
    const bool is_tier = old->layout != nullptr;
    if (is_tier || json_object_get(f->archives->unclear, name) == nullptr) {
        subject_put(
            f->search, f->archives->unclear, name,
            json_pack("{s:s, s:s, s:b}", "url", today->url, "text", text, "is_tier", is_tier));
    }
}

/* The table that has gone on under another name, or NULL. */
static const struct subject_table *find_renamed(struct follower *f, const struct old_table *old)
{
    struct subject_search *s = f->search;
    const struct subject_table *best = nullptr;
    size_t same_count = 0;
    for (const struct subject_table *t = s->table; t < s->table + s->table_count; t++) {
        if (!has_nearby_place(f, t)) {
            continue;
        }
        const struct dr_sql_shape today = dr_lineage_shape_of(t->table);
        const enum dr_likeness likeness = dr_lineage_compare(&old->shape, &today);
        if (likeness == DR_SAME_TABLE || (likeness == DR_ALIKE && best == nullptr)) {
            best = t;
        }
        same_count += likeness == DR_SAME_TABLE;
    }
    if (best == nullptr || dr_json_get_flag(old->layout, "is_dropped")) {
        return nullptr;
    }
    const bool has_same_number = old->shape.identity != nullptr &&
                                 dr_is_same_text(old->shape.identity, best->table->identity);
    if (!has_same_number && !is_gone(best, &old->shape)) {
        return nullptr;
    }
    if (same_count == 1) {
        return best;
    }
    const char *name = best->table->listed_name;
    note_unclear(f, old, best, old->shape.table,
                 old->layout == nullptr
                     ? dr_arena_printf(s->arena, "it is gone, and may be called %s now", name)
                     : dr_arena_printf(s->arena,
                                       "it is gone, and may be called %s now. Say what happened: "
                                       "drover tier --table %s --rename-to %s, or --dropped",
                                       name, old->folder, name));
    return nullptr;
}

/* ---- columns ---- */

/* The length of the column's name with which a path begins, such as "tags" in "tags[]"; or 0. */
static size_t match_head(const char *path, const char *column)
{
    const size_t bytes = strlen(column);
    return strncmp(path, column, bytes) == 0 && strchr(".[", path[bytes]) != nullptr ? bytes : 0;
}

/* Whether a place of the table finds or masks rows by the column. */
static bool is_needed(const struct follower *f, const char *table, const char *column)
{
    bool is_found = false;
    DR_EACH_PLACE (place, f->marks->nearby) {
        if (!dr_is_same_text(place->table, table)) {
            continue;
        }
        DR_EACH_FIELD (field, place->match) {
            is_found |= match_head(field->path, column) > 0;
        }
        DR_JSON_MEMBERS (path, rule, place->mask) {
            is_found |= match_head(path, column) > 0;
        }
    }
    return is_found;
}

/* A column of today's table that the erasure needs, and that the archive has by no name; or NULL.
 */
static const char *find_lacking(const struct follower *f, const struct subject_table *t,
                                const struct dr_sql_shape *today, const int *index, uint32_t count)
{
    for (uint32_t k = 0; k < today->column_count; k++) {
        bool is_archived = false;
        for (uint32_t i = 0; i < count; i++) {
            is_archived |= index[i] == (int)k;
        }
        if (!is_archived && is_needed(f, name_of(f->search, t->table), today->column[k].name)) {
            return today->column[k].name;
        }
    }
    return nullptr;
}

static void note_unclear_column(struct follower *f, const struct old_table *old,
                                const struct subject_table *t, const char *gone, const char *heir)
{
    struct subject_search *s = f->search;
    DR_AUTO(str) struct dr_str text = {};
    dr_str_addf(&text, "it is gone, and may be called %s now", heir);
    if (old->layout != nullptr) {
        dr_str_addf(&text,
                    ". Say what happened: drover tier --table %s --rename %s=%s, or "
                    "--dropped-column %s",
                    old->folder, gone, heir, gone);
    }
    note_unclear(f, old, t, full_name(s, old->shape.table, gone), dr_str_text(&text));
}

static bool is_masked(const struct follower *f, const char *table)
{
    bool has_mask = false;
    DR_EACH_PLACE (place, f->marks->nearby) {
        has_mask |= place->mask != nullptr && dr_is_same_text(place->table, table);
    }
    return has_mask;
}

/* A masked row stays in the tier with the columns that its table has lost, and a map cannot name
 * those. Adds the personal ones to `nulls`. */
static void decide_gone_columns(struct follower *f, const struct old_table *old,
                                const struct subject_table *t, const int *index, json_t *nulls)
{
    struct subject_search *s = f->search;
    for (uint32_t at = 0; at < old->archived->column_count; at++) {
        const char *name = old->archived->column[at].name;
        const char *last_name = name;
        bool is_gone = true;
        for (uint32_t i = 0; i < old->shape.column_count; i++) {
            if (old->archived_at[i] == at) {
                is_gone = index[i] < 0;
                last_name = old->shape.column[i].name;
            }
        }
        const json_t *is_personal =
            json_object_get(json_object_get(old->layout, "personal"), last_name);
        const char *full = full_name(s, old->shape.table, last_name);
        if (is_gone && json_is_true(is_personal)) {
            subject_put(s, nulls, name, json_null());
        } else if (is_gone && is_personal == nullptr &&
                   json_object_get(f->archives->unclear, full) == nullptr) {
            note_unclear(
                f, old, t, full,
                dr_arena_printf(s->arena,
                                "it is gone from the table, so the map's mask cannot name it. "
                                "Say whether erasures clear it: drover tier --table %s "
                                "--personal %s, or --not-personal %s",
                                old->folder, last_name, last_name));
        }
    }
}

static void follow_columns(struct follower *f, const struct old_table *old,
                           const struct subject_table *t)
{
    struct subject_search *s = f->search;
    const uint32_t count = old->shape.column_count;
    const struct dr_sql_shape today = dr_lineage_shape_of(t->table);
    DR_AUTO(free) int *index = dr_calloc(count + 1, sizeof *index);
    DR_AUTO(json) json_t *columns = json_object();
    dr_lineage_follow_columns(&old->shape, &today, index);
    const char *lacking = find_lacking(f, t, &today, index, count);
    for (uint32_t i = 0; i < count; i++) {
        const char *archived = old->archived->column[old->archived_at[i]].name;
        if (index[i] == DR_LINEAGE_UNCLEAR && lacking != nullptr) {
            note_unclear_column(f, old, t, old->shape.column[i].name, lacking);
        } else if (index[i] >= 0 && strcmp(archived, today.column[index[i]].name) != 0) {
            subject_put(s, columns, today.column[index[i]].name, json_string(archived));
        }
    }
    const char *name = name_of(s, t->table);
    const char *was = full_name(s, old->archived->schema, old->archived->table);
    DR_AUTO(json) json_t *nulls = json_object();
    if (old->layout != nullptr && is_masked(f, name)) {
        decide_gone_columns(f, old, t, index, nulls);
    }
    if (json_object_size(columns) + json_object_size(nulls) == 0 && strcmp(name, was) == 0) {
        return;
    }
    json_t *entry = json_pack("{s:s, s:s, s:s, s:O, s:O}", "url", t->url, "table", name, "was", was,
                              "columns", columns, "nulls", nulls);
    DR_AUTO(free) char *key = entry == nullptr ? nullptr : dr_json_text(entry);
    subject_put(s, f->archives->former, dr_or_empty(key), entry);
}

/* ---- archives ---- */

/* Fills old->shape, and returns whether those names are new to the follower. */
static bool apply_layout(struct follower *f, struct old_table *old, dr_wall_ms at)
{
    const struct dr_sql_shape *archived = old->archived;
    DR_AUTO(str) struct dr_str key = {};
    old->shape.schema = dr_json_get_text_or(old->layout, "schema", archived->schema);
    old->shape.table = dr_json_get_text_or(old->layout, "table", archived->table);
    old->shape.identity = archived->identity;
    dr_str_addf(&key, "%s\n%s\n%s\n%s", f->marks->nearby->store, dr_or_empty(old->folder),
                archived->schema, archived->table);
    for (uint32_t i = 0; i < archived->column_count; i++) {
        struct dr_sql_column column = archived->column[i];
        column.name = dr_tier_name_today(old->layout, column.name, at);
        dr_str_addf(&key, "\n%s=%s", archived->column[i].name, dr_or_empty(column.name));
        if (column.name != nullptr && column.after == nullptr) {
            old->archived_at[old->shape.column_count] = i;
            old->shape.column[old->shape.column_count++] = column;
        }
    }
    return dr_set_add(&f->seen, key.data, key.len);
}

static void follow_table(struct follower *f, const struct dr_op *op, const json_t *layouts,
                         const struct dr_sql_shape *archived)
{
    DR_AUTO(free) char *folder = nullptr;
    DR_AUTO(free) uint32_t *at = dr_calloc(archived->column_count + 1, sizeof *at);
    DR_AUTO(free)
    struct dr_sql_column *column = dr_calloc(archived->column_count + 1, sizeof *column);
    struct old_table old = {.archived = archived, .shape.column = column, .archived_at = at};
    old.layout = dr_tier_layout_find(layouts, archived, op->created_at, &folder);
    old.folder = old.layout != nullptr ? folder : nullptr;
    if (!apply_layout(f, &old, op->created_at)) {
        return;
    }
    const struct subject_table *today = find_by_name(f, &old.shape);
    if (today == nullptr) {
        today = find_renamed(f, &old);
    }
    if (today != nullptr) {
        follow_columns(f, &old, today);
    }
}

/* The second search reports an archive that cannot be read. */
static enum dr_code follow_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct follower *f = arg;
    struct dr_queue *q = f->archives->queue;
    DR_AUTO(tier_op) struct dr_tier_op tier = {};
    DR_AUTO(json) json_t *layouts = nullptr;
    struct dr_rows *rows = nullptr;
    bool is_concerned = false;
    DR_TRY(erasure_may_have_items(op) ? tombstones_select_for(f->marks, q, op, &is_concerned, err)
                                      : DR_OK);
    if (!is_concerned) {
        return DR_OK;
    }
    DR_TRY(dr_queue_tier_op(q, op->id, &tier, err));
    DR_TRY(tier.id != 0 ? dr_queue_tier_layouts(q, tier.place, &layouts, err) : DR_OK);
    if (dr_archive_view_open_whole(q, op, &rows, &(struct dr_err){}) != DR_OK) {
        return DR_OK;
    }
    for (uint32_t i = 0; i < dr_rows_table_count(rows) && !dr_rows_gaps(rows).lacks_types; i++) {
        const struct dr_archived_table *table = dr_rows_table_at(rows, i);
        if (table->kind == DR_ARCHIVED_SQL_ROW && table->shape.schema != nullptr) {
            follow_table(f, op, layouts, &table->shape);
        }
    }
    dr_rows_close(rows);
    return DR_OK;
}

void subject_former_find(struct subject_search *s, struct subject_archives *a,
                         const struct dr_erasure_record *record)
{
    DR_AUTO(tombstones) struct tombstones *marks = nullptr;
    struct dr_err why = {};
    a->former = json_object();
    a->unclear = json_object();
    enum dr_code rc = tombstones_draft(record, s->recorded, &marks, &why);
    struct follower f = {.search = s, .archives = a, .marks = marks};
    if (rc == DR_OK) {
        rc = dr_each_op_of(a->queue, DR_OPS_KEPT, follow_op, &f, &why);
    }
    dr_set_fini(&f.seen);
    if (rc != DR_OK) {
        subject_fail(s, rc, "%s", why.msg);
    }
}

/* ---- places ---- */

static const char *former_path(struct dr_arena *a, json_t *columns, const char *path)
{
    DR_JSON_MEMBERS (today, archived, path != nullptr ? columns : nullptr) {
        const size_t bytes = match_head(path, today);
        if (bytes > 0) {
            return dr_arena_printf(a, "%s%s", json_string_value(archived), path + bytes);
        }
    }
    return path;
}

static struct erasure_fields *former_fields(struct dr_arena *a, json_t *columns,
                                            const struct erasure_fields *fields)
{
    struct erasure_fields *copy = fields != nullptr ? erasure_fields_create(a) : nullptr;
    DR_EACH_FIELD (f, fields) {
        struct erasure_field *own = erasure_put(a, copy, former_path(a, columns, f->path), f->text);
        own->bytes = f->bytes;
        own->flag = f->flag;
    }
    return copy;
}

static struct erasure_place former_place(struct subject_search *s, json_t *entry,
                                         struct erasure_place p)
{
    struct dr_arena *a = s->arena;
    json_t *columns = json_object_get(entry, "columns");
    struct erasure_fields **lists[] = {&p.match,  &p.gives,  &p.shares, &p.leads,
                                       &p.agrees, &p.clears, &p.unique};
    p.table = dr_arena_strdup(a, dr_json_get_string(entry, "was"));
    p.key = former_path(a, columns, p.key);
    p.created = former_path(a, columns, p.created);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        *lists[i] = former_fields(a, columns, *lists[i]);
    }
    if (p.mask != nullptr) {
        json_t *mask = json_object();
        DR_JSON_MEMBERS (path, rule, p.mask) {
            subject_put(s, mask, former_path(a, columns, path), json_incref(rule));
        }
        (void)json_object_update(mask, json_object_get(entry, "nulls"));
        subject_push(s, s->former_masks, mask);
        p.mask = mask;
    }
    return p;
}

void subject_former_add_places(struct subject_search *s, const struct subject_archives *a)
{
    struct erasure_place *added = nullptr;
    if (s->former_masks == nullptr) {
        s->former_masks = json_array();
    }
    DR_JSON_MEMBERS (key, entry, a->former) {
        DR_EACH_PLACE (place, s->recorded) {
            if (dr_json_has_text(entry, "url", place->store) && place->table != nullptr &&
                dr_json_has_text(entry, "table", place->table)) {
                (void)erasure_places_add(s->arena, &added, former_place(s, entry, *place));
            }
        }
    }
    DR_EACH_PLACE (place, added) {
        (void)erasure_places_add(s->arena, &s->recorded, *place);
    }
}

/* ---- what is unclear ---- */

static const char *store_name(const struct subject_search *s, const char *url)
{
    for (uint32_t i = 0; i < s->map->place_count; i++) {
        if (dr_is_same_text(s->site[i]->place->url, url)) {
            return s->site[i]->place->store;
        }
    }
    return "";
}

void subject_former_report(struct subject_search *s, const struct subject_archives *a)
{
    DR_JSON_MEMBERS (name, entry, a->unclear) {
        const bool is_tier = dr_json_get_flag(entry, "is_tier");
        const char *where = is_tier ? "the cold tier" : "older archives";
        const char *text = dr_json_get_string(entry, "text");
        if (is_tier) {
            dr_require_decision(s->warnings, DR_LOSS_DATA_AT_RISK, "unclear-migration", name,
                                "the person may stay in the cold tier, which has %s: %s", name,
                                text);
        }
        subject_push(s, s->unsearched,
                     json_pack("{s:s, s:o, s:s}", "store",
                               store_name(s, dr_json_get_string(entry, "url")), "table",
                               json_sprintf("%s in %s", name, where), "reason", text));
    }
}
