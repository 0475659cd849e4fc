/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the archives of an export, and names its files. The first happens where the queue is, the
 * second where the files are written. Main thread, or that of a client's connection. */
#include "cli/commands/get_back/export_list.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "archive/keys/keys.h"
#include "base/hash.h"
#include "base/instant.h"
#include "base/json_build.h"
#include "base/words.h"
#include "cli/commands/get_back/look_private.h"
#include "cli/state/state.h"
#include "engine/archive_view/returns.h"
#include "engine/operation/show.h"

constexpr size_t DAY_BYTES = sizeof "2026-01-01" - 1;

/* ---- one archive ---- */

/* The day is that on which the operation was stored, so every machine chooses the same names. A
 * period that takes only a share of it is in the name too, so the next period's export fits in. */
static enum dr_code add_names(const struct dr_rows *rows, const struct dr_rows_query *query,
                              json_t **archive, struct dr_err *err)
{
    struct dr_manifest manifest;
    dr_wall_ms created_at = 0;
    DR_AUTO(str) struct dr_str name = {};
    const struct dr_archive_location *location = dr_rows_location(rows);
    const enum dr_code rc = dr_manifest_load(location, &manifest, err);
    const char *created = dr_json_get_string(manifest.facts, "created_at");
    const bool has_day = dr_parse_instant(created, &created_at);
    dr_str_addf(&name, "op-%" PRId64 "-%.12s",
                location->written_op_id != 0 ? location->written_op_id : location->op_id,
                location->op_uid[0] != '\0' ? location->op_uid : location->installation);
    if (query->from > created_at) {
        dr_str_addf(&name, "-since-%" PRId64, query->from / 1000);
    }
    dr_json_put(archive, "day",
                has_day ? json_stringn(created, DAY_BYTES) : json_string("unknown"));
    dr_json_put(archive, "operation", json_string(name.data));
    dr_manifest_fini(&manifest);
    if (rc == DR_UNREACHABLE || rc == DR_NOMEM) {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

/* The lines of JSON name their own columns. */
static json_t *group_of(const struct dr_rows *rows, const struct dr_archived_table *table,
                        const char *format)
{
    const struct dr_sql_shape *shape = &table->shape;
    const char *store = dr_json_get_string(dr_rows_manifest(rows), "store");
    uint64_t hash = dr_fnv1a(DR_FNV_START, store, strlen(store) + 1);
    for (uint32_t i = 0; strcmp(format, "jsonl") != 0 && i < shape->column_count; i++) {
        hash = dr_fnv1a(hash, shape->column[i].name, strlen(shape->column[i].name) + 1);
    }
    return json_sprintf("%" PRIx64 " %s.%s", hash, shape->schema, shape->table);
}

enum dr_code dr_cli_export_describe(struct dr_rows *rows, const struct dr_rows_query *query,
                                    const struct dr_export_options *options, bool needs_names,
                                    json_t **out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str name = {};
    DR_AUTO(json) json_t *companions = nullptr;
    DR_AUTO(json) json_t *tables = json_array();
    *out = json_pack("{s:b, s:s, s:s}", "empty", dr_rows_table_count(rows) == 0, "day", "",
                     "operation", "");
    DR_TRY(needs_names ? add_names(rows, query, out, err) : DR_OK);
    DR_TRY(dr_rows_select(rows, query, err));
    DR_TRY(dr_export_companions(rows, query, options, &companions, err));
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *table = dr_rows_table_at(rows, i);
        if (dr_export_has_table(query, table)) {
            dr_str_clear(&name);
            dr_export_add_path(rows, table, options->format, &name);
            dr_json_push(&tables, json_pack("{s:I, s:s, s:s, s:o, s:s}", "index", (json_int_t)i,
                                            "table", table->shown, "name", dr_str_text(&name),
                                            "group", group_of(rows, table, options->format),
                                            "action", dr_rows_action(table)));
        }
    }
    dr_json_put(out, "tables", json_incref(tables));
    dr_json_put(out, "companions", json_incref(companions));
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

void dr_cli_export_warn_of_returns(struct dr_cli *c, const struct dr_op *op,
                                   const struct dr_export_options *options)
{
    DR_AUTO(free) char *warning = dr_returns_warning(c->queue, op);
    if (warning != nullptr) {
        options->warn(options->warn_arg, warning);
    }
}

/* ---- several operations ---- */

/* --table may name an operation's target, such as an alias, which stands for all of its tables. */
enum dr_code dr_cli_export_open(struct dr_cli *c, int64_t op_id, struct dr_cli_rows *out,
                                struct dr_err *err)
{
    struct dr_op op;
    const struct dr_archived_table *table = nullptr;
    struct dr_err ignored = {};
    dr_cli_read_look(c, out);
    DR_TRY(dr_queue_op(c->queue, op_id, &op, err));
    c->error_source = DR_AT_NOTHING;
    DR_TRY(dr_archive_view_open(c->queue, &op, &out->rows, err));
    if (out->look.table != nullptr && dr_history_names_table(out->look.table, op.target) &&
        dr_rows_find_table(out->rows, out->look.table, &table, &ignored) != DR_OK) {
        out->look.table =
            dr_rows_table_count(out->rows) == 1 ? dr_rows_table_at(out->rows, 0)->shown : nullptr;
    }
    return DR_OK;
}

struct choice {
    struct dr_cli *c;
    const struct dr_op_filter *filter;
    const struct dr_export_options *options;
    json_t *archives;
    struct dr_err misfit; /* why an archive could not be asked */
};

DR_PRINTF(2, 3) static void warn(const struct choice *x, const char *fmt, ...)
{
    va_list list;
    va_start(list, fmt);
    DR_AUTO(free) char *message = dr_vasprintf(fmt, list);
    va_end(list);
    x->options->warn(x->options->warn_arg, message);
}

static bool is_search(const struct dr_archive_view *look)
{
    return look->table == nullptr && (look->filter != nullptr || look->key_count > 0);
}

/* As in archive find, a filter without a table asks every table that has its columns. */
static enum dr_code describe_each_table(struct choice *x, struct dr_rows *rows,
                                        struct dr_rows_query query, json_t **out,
                                        struct dr_err *err)
{
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        DR_AUTO(json) json_t *one = nullptr;
        query.table = dr_rows_table_at(rows, i);
        dr_err_clear(err);
        const enum dr_code rc = dr_cli_export_describe(rows, &query, x->options, true, &one, err);
        if (rc == DR_OK && *out == nullptr) {
            *out = json_incref(one);
        } else if (rc == DR_OK) {
            (void)json_array_extend(json_object_get(*out, "tables"),
                                    json_object_get(one, "tables"));
            (void)json_object_update(json_object_get(*out, "companions"),
                                     json_object_get(one, "companions"));
        } else if (rc != DR_INPUT) {
            return rc;
        }
    }
    if (*out == nullptr) {
        return DR_INPUT;
    }
    dr_err_clear(err);
    return DR_OK;
}

static enum dr_code describe_op(struct choice *x, const struct dr_op *op, struct dr_cli_rows *r,
                                json_t **out, struct dr_err *err)
{
    DR_AUTO(look_query) struct dr_rows_query query = {};
    DR_TRY(dr_cli_export_open(x->c, op->id, r, err));
    r->look.from = x->filter->from;
    r->look.upto = x->filter->upto;
    DR_TRY(dr_archive_view_query(r->rows, &r->look, &query, err));
    DR_TRY(is_search(&r->look) && dr_rows_table_count(r->rows) > 1 && !dr_rows_has_parts(r->rows)
               ? describe_each_table(x, r->rows, query, out, err)
               : dr_cli_export_describe(r->rows, &query, x->options, true, out, err));
    dr_json_put(out, "id", json_integer(op->id));
    return DR_OK;
}

/* A column may be missing in some archives, as in those of other tables. */
static enum dr_code add_op(struct choice *x, const struct dr_op *op, struct dr_err *err)
{
    struct dr_cli_rows r = {};
    DR_AUTO(json) json_t *archive = nullptr;
    const enum dr_code rc = describe_op(x, op, &r, &archive, err);
    const bool is_misfit = r.rows != nullptr && (rc == DR_INPUT || rc == DR_NOT_FOUND);
    const bool is_expected = is_search(&r.look) && x->c->word_count == 0;
    dr_cli_close_rows(&r);
    if (is_misfit) {
        x->misfit = *err;
        if (!is_expected) {
            warn(x, "operation %" PRId64 " is left out: %s", op->id, err->msg);
        }
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    dr_cli_export_warn_of_returns(x->c, op, x->options);
    return json_array_insert(x->archives, 0, archive) == 0 ? DR_OK : dr_fail_text(err);
}

/* An export is not encrypted, so a person's erased data gets there only when it is named. */
static enum dr_code add_match(struct dr_history_walk *w, const struct dr_op *op, struct dr_err *err)
{
    char items[DR_SHOW_ITEMS_BYTES];
    const bool is_private = dr_uid_is_private(op->uid);
    if (op->items_done == 0 || op->source_op != 0 || op->is_atomic ||
        (is_private ? op->parent_id != 0 : op->has_children)) {
        return DR_OK;
    }
    if (is_private || op->is_irreversible || op->is_archive_expired) {
        warn(w->arg, "operation %" PRId64 " (%s) is left out: %s", op->id,
             dr_show_items(op, op->items_done, items),
             is_private            ? "it is the erasure of a person"
             : op->is_irreversible ? "it kept no archive"
                                   : "its archive has expired");
        return DR_OK;
    }
    return add_op(w->arg, op, err);
}

static enum dr_code add_matches(struct choice *x, struct dr_err *err)
{
    char count[32];
    uint64_t pruned = 0;
    struct dr_history_walk walk = {.filter = x->filter, .each = add_match, .arg = x};
    DR_TRY(dr_history_each(x->c->queue, &walk, err));
    DR_TRY(dr_history_pruned_items(x->c->queue, x->filter, &pruned, err));
    if (pruned > 0) {
        warn(x, "operations that the cleanup has removed are left out; they changed %s item%s",
             dr_human_count(pruned, count, sizeof count), pruned == 1 ? "" : "s");
    }
    return DR_OK;
}

static enum dr_code add_named(struct choice *x, struct dr_err *err)
{
    DR_AUTO(set) struct dr_set seen = {};
    for (uint32_t i = x->c->word_count; i-- > 0;) {
        struct dr_op op;
        if (!dr_parse_i64(x->c->word[i], &op.id)) {
            return dr_fail(err, DR_USAGE, "\"%.60s\" is not the number of an operation",
                           x->c->word[i]);
        }
        DR_TRY(dr_queue_op(x->c->queue, op.id, &op, err));
        DR_TRY(dr_set_add(&seen, &op.id, sizeof op.id) ? add_op(x, &op, err) : DR_OK);
    }
    return DR_OK;
}

enum dr_code dr_cli_export_choose(struct dr_cli *c, const struct dr_op_filter *filter,
                                  const struct dr_export_options *options, json_t **out,
                                  struct dr_err *err)
{
    struct choice x = {c, filter, options, .archives = *out = json_array()};
    DR_TRY(dr_cli_queue(c, true, err));
    DR_TRY(c->word_count > 0 ? add_named(&x, err) : add_matches(&x, err));
    c->error_source = DR_AT_NOTHING;
    if (json_array_size(*out) == 0 && x.misfit.code != DR_OK) {
        *err = x.misfit;
        return err->code;
    }
    return json_array_size(*out) == 0 ? dr_history_check_names(c->queue, filter, err) : DR_OK;
}

/* ---- files ---- */

const char *dr_cli_export_action(const json_t *archive)
{
    const json_t *first = json_array_get(json_object_get(archive, "tables"), 0);
    return dr_json_get_text_or(first, "action", "deleted");
}

struct layout {
    const char *format;
    bool is_by_day, sets_changes_apart;
    json_t *files;
    json_t *by_group;
    struct dr_set paths; /* in lower case, for file systems that ignore it */
    bool is_inside;
};

static void dr_auto_layout(struct layout *l)
{
    json_decref(l->by_group);
    dr_set_fini(&l->paths);
}

/* A table has a folder with one folder a day, as query engines expect. Files that come with
 * companions stay together instead. */
static char *path_of(const struct layout *l, const json_t *archive, const char *name)
{
    const char *day = dr_json_get_string(archive, "day");
    const char *operation = dr_json_get_string(archive, "operation");
    if (!l->is_by_day) {
        return dr_strdup(name);
    }
    if (json_object_size(json_object_get(archive, "companions")) > 0) {
        return dr_asprintf("day=%s/%s/%s", day, operation, name);
    }
    return dr_asprintf("%.*s/day=%s/%s.%s", (int)(strlen(name) - strlen(l->format) - 1), name, day,
                       operation, l->format);
}

/* No table's file or folder has such a name, because "=" is encoded in those. */
static char *full_path_of(const struct layout *l, const json_t *archive, const char *name)
{
    const char *action = dr_cli_export_action(archive);
    DR_AUTO(free) char *path = path_of(l, archive, name);
    if (!l->sets_changes_apart || strcmp(action, "deleted") == 0) {
        return dr_strdup(path);
    }
    return dr_asprintf("action=%s/%s", action, path);
}

static bool take_path(struct layout *l, const char *path)
{
    DR_AUTO(free) char *lower = dr_strdup(path);
    for (char *at = lower; *at != '\0'; at++) {
        *at = (char)(*at >= 'A' && *at <= 'Z' ? *at - 'A' + 'a' : *at);
    }
    return dr_set_add_text(&l->paths, lower);
}

/* The daemon chooses the names, but not where they lie on this machine. */
static json_t *add_file(struct layout *l, const json_t *archive, const char *name, bool has_rows)
{
    DR_AUTO(free) char *first = full_path_of(l, archive, name);
    DR_AUTO(free) char *path = dr_strdup(first);
    for (unsigned n = 2; has_rows && !take_path(l, path); n++) {
        dr_free(path);
        path = dr_asprintf("%.*s~%u.%s", (int)(strlen(first) - strlen(l->format) - 1), first, n,
                           l->format);
    }
    l->is_inside = l->is_inside && name[0] != '\0' && !dr_starts_with(path, "../") &&
                   strstr(path, "/../") == nullptr;
    json_t *file = json_pack("{s:s}", "path", path);
    return json_array_append_new(l->files, file) == 0 ? file : nullptr;
}

static void add_table(struct layout *l, const json_t *archive, const json_t *table)
{
    const char *name = dr_json_get_string(table, "name");
    const char *action = dr_cli_export_action(archive);
    DR_AUTO(free)
    char *group = dr_asprintf("%s %s", l->sets_changes_apart ? action : "",
                              dr_json_get_text_or(table, "group", name));
    json_t *file = l->is_by_day ? nullptr : json_object_get(l->by_group, group);
    l->is_inside = l->is_inside && strlen(name) > strlen(l->format);
    if (file == nullptr && l->is_inside) {
        file = add_file(l, archive, name, true);
        (void)json_object_set(file, "table", json_object_get(table, "table"));
        (void)json_object_set_new(file, "action", json_string(action));
        (void)json_object_set_new(file, "parts", json_array());
        (void)json_object_set(l->by_group, group, file);
    }
    (void)json_array_append_new(json_object_get(file, "parts"),
                                json_pack("{s:I, s:I, s:s}", "id",
                                          dr_json_get_integer(archive, "id"), "index",
                                          dr_json_get_integer(table, "index"), "table",
                                          dr_json_get_string(table, "table")));
}

enum dr_code dr_cli_export_lay_out(const json_t *archives, const char *format,
                                   struct dr_export_layout layout, json_t **out, struct dr_err *err)
{
    DR_AUTO(layout)
    struct layout l = {format,
                       layout.is_by_day,
                       layout.sets_changes_apart,
                       *out = json_array(),
                       json_object(),
                       .is_inside = archives != nullptr};
    DR_JSON_EACH (archive, archives) {
        l.is_inside = l.is_inside && json_is_array(json_object_get(archive, "tables"));
        DR_JSON_EACH (table, json_object_get(archive, "tables")) {
            add_table(&l, archive, table);
        }
        DR_JSON_MEMBERS (name, text, json_object_get(archive, "companions")) {
            l.is_inside = l.is_inside && json_is_string(text);
            (void)json_object_set(add_file(&l, archive, name, false), "text", text);
        }
    }
    return l.is_inside ? DR_OK
                       : dr_fail(err, DR_UNREACHABLE, "this is not a list of files from drover");
}
