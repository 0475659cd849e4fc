/* SPDX-License-Identifier: Apache-2.0 */
/* BSON as mongodump writes it: the documents one after another, in DATABASE/COLLECTION.bson. Beside
 * it, COLLECTION.metadata.json has the options and indexes of a collection that was dropped. */
#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "archive/export/format_private.h"
#include "base/hash.h"
#include "base/json_build.h"
#include "base/json_scan.h"
#include "store/command.h"
#include "store/command_upgrade.h"

/* mongorestore takes a name of exactly this length with "%24" in it as cut short, and reads the
 * whole one from the metadata. */
constexpr size_t STEM_BYTES_MAX = 238;
constexpr int HASH_DIGITS = 16;
constexpr size_t DATABASE_BYTES_MAX = 64;
constexpr size_t ARENA_BYTES = 16384;

static enum dr_code begin(const struct dr_archived_table *table, struct dr_rows *rows,
                          const struct dr_export_options *options, void **state_out,
                          struct dr_str *out, struct dr_err *err)
{
    *state_out = nullptr;
    return table->kind == DR_ARCHIVED_DOCUMENT
               ? DR_OK
               : dr_fail(err, DR_INPUT, "bson is only for MongoDB documents; choose jsonl instead");
}

static enum dr_code add(void *state, const struct dr_archived_row *row, struct dr_str *out,
                        struct dr_err *err)
{
    dr_str_addn(out, row->item->value, row->item->value_len);
    return DR_OK;
}

/* ---- names; mongorestore decodes that of a file, but not that of a folder ---- */

static void add_percent(const char *name, bool encodes_capitals, struct dr_str *out)
{
    for (const char *at = name; *at != '\0'; at++) {
        const unsigned char c = (unsigned char)*at;
        const bool is_kept = islower(c) || isdigit(c) || c == '_' ||
                             (isupper(c) && !encodes_capitals) ||
                             (at > name && (c == '.' || c == '-'));
        dr_str_addf(out, is_kept ? "%c" : "%%%02X", c);
    }
}

static void add_folder(const char *database, struct dr_str *out)
{
    bool is_safe = *database != '\0' && *database != '-' && strlen(database) <= DATABASE_BYTES_MAX;
    for (const char *at = database; *at != '\0'; at++) {
        is_safe = is_safe && !iscntrl((unsigned char)*at) && strchr("/\\. \"$", *at) == nullptr;
    }
    if (is_safe) {
        dr_str_addf(out, "%s/", database);
    } else { /* no server allows such a name */
        dr_str_addf(out, "%016" PRIx64 "/", dr_fnv1a(DR_FNV_START, database, strlen(database)));
    }
}

/* Appends the path without its extension. False if the name had to be cut short. */
static bool add_stem(const struct dr_rows *rows, const char *database, const char *name,
                     struct dr_str *out)
{
    bool has_twin = false; /* where file names ignore case */
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        const char *other = dr_rows_table_at(rows, i)->shape.table;
        has_twin = has_twin || (strcasecmp(other, name) == 0 && strcmp(other, name) != 0);
    }
    add_folder(database, out);
    const size_t from = out->len;
    add_percent(name, has_twin, out);
    if (out->len - from < STEM_BYTES_MAX) {
        return true;
    }
    out->len = from + STEM_BYTES_MAX - strlen("%24") - HASH_DIGITS;
    dr_str_addf(out, "%%24%016" PRIx64, dr_fnv1a(DR_FNV_START, name, strlen(name)));
    return false;
}

static void add_path(const struct dr_rows *rows, const struct dr_archived_table *table,
                     struct dr_str *out)
{
    (void)add_stem(rows, table->shape.schema == nullptr ? "" : table->shape.schema,
                   table->shape.table, out);
}

/* ---- metadata ---- */

struct collection {
    const char *database, *name;
    json_t *options, *indexes; /* NULL: not known */
};

/* Sets *files to NULL if a text is not UTF-8. */
static void put_metadata(const struct dr_rows *rows, const struct collection *c, json_t **files)
{
    DR_AUTO(str) struct dr_str path = {};
    const bool is_name_whole = add_stem(rows, c->database, c->name, &path);
    dr_str_add(&path, ".metadata.json");
    if (c->options != nullptr || !is_name_whole) {
        json_t *metadata = json_pack("{s:s, s:s, s:O*, s:O*}", "collectionName", c->name, "type",
                                     "collection", "options", c->options, "indexes", c->indexes);
        DR_AUTO(free) char *text = metadata == nullptr ? nullptr : dr_json_text_in_order(metadata);
        dr_json_put(files, dr_str_text(&path), text == nullptr ? nullptr : json_string(text));
        json_decref(metadata);
    }
}

static bool is_wanted(const struct dr_rows *rows, const struct dr_rows_query *query,
                      const struct collection *c)
{
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *t = dr_rows_table_at(rows, i);
        if (t->kind == DR_ARCHIVED_DOCUMENT && strcmp(t->shape.schema, c->database) == 0 &&
            strcmp(t->shape.table, c->name) == 0) {
            return dr_export_has_table(query, t);
        }
    }
    return query->table == nullptr && query->filter == nullptr &&
           query->key_count == 0; /* it was empty */
}

/* The undo of a drop is "create", and then perhaps "createIndexes". Sets c->name if it is one. */
static enum dr_code read_definition(const struct dr_store_command *first, struct dr_arena *a,
                                    struct collection *c, struct dr_err *err)
{
    for (const struct dr_store_command *one = first; one != nullptr; one = one->next) {
        if (one->action != DR_DO_DOCUMENT || one->document == nullptr || one->schema == nullptr) {
            continue;
        }
        DR_AUTO(json) json_t *command = json_loads(one->document, JSON_ALLOW_NUL, nullptr);
        const char *created = dr_json_get_text(command, "create");
        if (command == nullptr) {
            return dr_fail_text(err);
        }
        if (created != nullptr && c->options == nullptr) {
            c->database = one->schema;
            c->name = dr_arena_strdup(a, created);
            c->options = json_incref(command);
            (void)json_object_del(command, "create");
        } else if (json_object_get(command, "createIndexes") != nullptr && c->indexes == nullptr) {
            c->indexes = json_incref(json_object_get(command, "indexes"));
        }
    }
    return DR_OK;
}

static enum dr_code put_definition(const struct dr_rows *rows, const struct dr_rows_query *query,
                                   const char *undo, struct collection *c, json_t **files,
                                   struct dr_err *err)
{
    struct dr_store_command *first = nullptr;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(ARENA_BYTES);
    DR_TRY(dr_store_command_decode(dr_store_upgrade_commands("mongodb:", undo, a), a, &first, err));
    DR_TRY(read_definition(first, a, c, err));
    if (c->name != nullptr && is_wanted(rows, query, c)) {
        put_metadata(rows, c, files);
    }
    return DR_OK;
}

static enum dr_code put_dropped(const struct dr_rows *rows, const struct dr_rows_query *query,
                                const char *undo, json_t **files, struct dr_err *err)
{
    struct collection c = {};
    enum dr_code rc = put_definition(rows, query, undo, &c, files, err);
    json_decref(c.options);
    json_decref(c.indexes);
    return rc;
}

static enum dr_code put_all_dropped(const struct dr_rows *rows, const struct dr_rows_query *query,
                                    json_t **files, struct dr_err *err)
{
    const json_t *manifest = dr_rows_manifest(rows);
    const char *store = dr_json_get_text(manifest, "store");
    const json_t *commands = store != nullptr && dr_glob_match("mongodb*", store)
                                 ? json_object_get(manifest, "commands")
                                 : nullptr;
    enum dr_code rc =
        manifest == nullptr ? dr_fail(err, DR_NOT_FOUND, "the archive has no manifest") : DR_OK;
    for (size_t i = 0; rc != DR_NOMEM && i < json_array_size(commands); i++) {
        const char *undo = dr_json_get_text(json_array_get(commands, i), "rollback");
        const bool is_for_store = undo != nullptr && !dr_json_scan_has_key(undo, "do");
        const enum dr_code one = is_for_store ? put_dropped(rows, query, undo, files, err) : DR_OK;
        rc = one == DR_OK ? rc : one;
    }
    return rc;
}

static enum dr_code companions(const struct dr_rows *rows, const struct dr_rows_query *query,
                               const struct dr_export_options *options, json_t **files,
                               struct dr_err *err)
{
    struct dr_err why = {};
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *t = dr_rows_table_at(rows, i);
        if (t->kind != DR_ARCHIVED_DOCUMENT) {
            return DR_OK; /* begin refuses it */
        }
        if (dr_export_has_table(query, t)) {
            put_metadata(rows,
                         &(struct collection){t->shape.schema, t->shape.table, nullptr, nullptr},
                         files);
        }
    }
    const enum dr_code rc = put_all_dropped(rows, query, files, &why);
    if (rc != DR_OK && rc != DR_NOMEM && options->warn != nullptr) {
        dr_wrap(&why, "the options and indexes of a dropped collection may be missing");
        options->warn(options->warn_arg, why.msg);
    }
    return rc == DR_NOMEM ? dr_fail_nomem(err) : *files == nullptr ? dr_fail_text(err) : DR_OK;
}

const struct dr_export_format dr_export_bson = {
    .name = "bson",
    .media_type = "application/bson",
    .is_binary = true,
    .begin = begin,
    .add = add,
    .destroy = dr_free,
    .add_path = add_path,
    .companions = companions,
};
