/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a hold known where its data is. Any thread.
 *
 * A hold lives in one state, but a colleague's data folder, or a new or restored state, reaches the
 * same rows. So each hold leaves a mark in its stores, and every plan and step reads the marks. One
 * whose hold this state does not know refuses the jobs on its tables. A mark is
 *
 *     {"id", "hold": NAME, "added_ms", "installation", "database", "tables": [TABLE]}
 *
 * A TABLE has those keys of a selection that say where the items are, and never which. */
#include <inttypes.h>
#include <string.h>

#include "base/hash.h"
#include "base/json_build.h"
#include "base/named.h"
#include "base/shell.h"
#include "base/words.h"
#include "engine/legal/legal_private.h"
#include "engine/operation/stored.h"
#include "engine/plan/builder.h"
#include "engine/queue/generation.h"
#include "sql/db/sqldb.h"

constexpr size_t WHEN_BYTES = 40;

/* ---- writing ---- */

static void add_table(const json_t *selection, bool has_databases, json_t **tables)
{
    static const char *const keys[] = {"database", "table", "kin", "columns", "is_partitioned"};
    json_t *table = json_object();
    for (size_t i = has_databases ? 0 : 1; i < sizeof keys / sizeof keys[0]; i++) {
        (void)json_object_set(table, keys[i], json_object_get(selection, keys[i]));
    }
    if (json_object_get(selection, "filter") != nullptr) { /* then those are a part of it */
        (void)json_object_del(table, "columns");
    }
    dr_json_push(tables, table);
}

void legal_marks_note(json_t *places, const char *url, const json_t *selection)
{
    if (places == nullptr) {
        return;
    }
    const bool has_databases = dr_is_listed("database", dr_or_empty(legal_rules(url)->keys));
    const char *database = has_databases ? dr_json_get_string(selection, "database") : "";
    if (json_object_get(places, url) == nullptr) {
        (void)json_object_set_new_nocheck(places, url, json_object());
    }
    json_t *databases = json_object_get(places, url);
    json_t *tables = json_array();
    (void)json_array_extend(tables, json_object_get(databases, database));
    add_table(selection, has_databases, &tables);
    DR_JSON_EACH (relative, json_object_get(selection, "children")) {
        add_table(relative, has_databases, &tables);
    }
    (void)json_object_set_new(databases, database, tables);
}

static enum dr_code read_marks(struct dr_store *store, const char *database, json_t **out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *texts = json_array();
    *out = json_array();
    DR_TRY(dr_store_read_marks(store, database, texts, err));
    DR_JSON_EACH (text, texts) {
        json_t *mark = json_loads(json_string_value(text), 0, nullptr);
        const char *id = dr_json_get_string(mark, "id");
        if (id[0] == '\0' || id[strspn(id, "0123456789abcdef")] != '\0') {
            json_decref(mark);
            return dr_fail(err, DR_REFUSED,
                           "the mark of a legal hold in this store is damaged; see "
                           "docs/guides/holds.md for where it is");
        }
        DR_TRY(dr_json_add(*out, mark, err));
    }
    return DR_OK;
}

static enum dr_code is_own(struct dr_queue *q, const json_t *mark, bool *out, struct dr_err *err)
{
    return dr_queue_is_own_installation(q, dr_json_get_string(mark, "installation"), out, err);
}

/* The name under which a hold was added. A state that takes over a copy may append to it. */
static bool has_name(const json_t *mark, const char *name)
{
    const char *marked = dr_json_get_string(mark, "hold");
    return strlen(marked) == strcspn(name, "~") && dr_starts_with(name, marked);
}

static enum dr_code remove_mark(struct dr_store *store, const json_t *mark, struct dr_err *err)
{
    const struct dr_legal_mark gone = {dr_json_get_text(mark, "database"),
                                       .id = dr_json_get_text(mark, "id")};
    return dr_store_write_mark(store, &gone, err);
}

static enum dr_code remove_marks(struct dr_queue *q, struct dr_store *store, const char *database,
                                 struct legal_unmarking *u, struct dr_err *err)
{
    DR_AUTO(json) json_t *marks = nullptr;
    DR_TRY(read_marks(store, database, &marks, err));
    DR_JSON_EACH (mark, marks) {
        bool may_remove = u->takes_foreign;
        if (!has_name(mark, u->name) || dr_json_get_integer(mark, "added_ms") == u->kept_ms) {
            continue;
        }
        DR_TRY(may_remove ? DR_OK : is_own(q, mark, &may_remove, err));
        if (!may_remove) {
            u->foreign++;
            continue;
        }
        DR_TRY(remove_mark(store, mark, err));
        u->removed++;
    }
    return DR_OK;
}

enum dr_code legal_marks_remove(struct dr_queue *q, const char *url, const char *database,
                                struct legal_unmarking *u, struct dr_err *err)
{
    struct dr_store *store = nullptr;
    DR_TRY(dr_named_check(url, err));
    DR_TRY(dr_store_open(url, &store, err));
    const enum dr_code rc = remove_marks(q, store, database, u, err);
    dr_store_close(store);
    return rc;
}

static enum dr_code write_mark(struct dr_queue *q, struct dr_store *store,
                               const struct dr_legal_row *hold, const char *database,
                               json_t *tables, struct dr_err *err)
{
    DR_AUTO(json)
    json_t *mark = json_pack("{s:s, s:I, s:s, s:s*, s:O}", "hold", hold->name, "added_ms",
                             (json_int_t)hold->added_at, "installation", dr_queue_installation(q),
                             "database", database, "tables", tables);
    DR_AUTO(free) char *content = mark == nullptr ? nullptr : dr_json_text_in_order(mark);
    if (content == nullptr) {
        return dr_fail_text(err);
    }
    DR_AUTO(free) char *id = dr_asprintf("%016" PRIx64, dr_fnv1a_text(DR_FNV_START, content));
    DR_TRY(dr_json_set(mark, "id", json_string(id), err));
    DR_AUTO(free) char *text = dr_json_text_in_order(mark);
    DR_TRY(dr_store_write_mark(store, &(struct dr_legal_mark){database, id, text}, err));
    /* An add that was killed, or a release that could not reach the store, has left an older one.
     */
    struct legal_unmarking older = {.name = hold->name, .kept_ms = hold->added_at};
    return remove_marks(q, store, database, &older, err);
}

enum dr_code legal_marks_write(struct dr_queue *q, const struct dr_legal_row *hold, const char *url,
                               const json_t *databases, struct dr_err *err)
{
    struct dr_store *store = nullptr;
    enum dr_code rc = dr_store_open(url, &store, err);
    DR_JSON_MEMBERS (database, tables, databases) {
        if (rc == DR_OK) {
            rc = write_mark(q, store, hold, database[0] != '\0' ? database : nullptr, tables, err);
        }
    }
    dr_store_close(store);
    return rc;
}

/* ---- plans ---- */

/* {"ADDED_MS NAME": whether it is active} */
static void take_known(void *known, const struct dr_legal_row *row)
{
    DR_AUTO(free)
    char *key =
        dr_asprintf("%" PRId64 " %.*s", row->added_at, (int)strcspn(row->name, "~"), row->name);
    if (!dr_json_get_flag(known, key)) {
        (void)json_object_set_new(known, key, json_boolean(row->released_at == 0));
    }
}

/* The marks whose holds this state does not know. Releasing a copy of another installation's hold
 * does not release the original. With `may_write`, it removes those that an own release has left.
 */
static enum dr_code read_foreign_marks(struct dr_queue *q, struct dr_store *store,
                                       const char *database, bool may_write, json_t *foreign,
                                       struct dr_err *err)
{
    DR_AUTO(json) json_t *marks = nullptr;
    DR_AUTO(json) json_t *known = json_object();
    DR_TRY(read_marks(store, database, &marks, err));
    if (q != nullptr && json_array_size(marks) > 0) {
        DR_TRY(dr_queue_legal_holds(q, true, take_known, known, err));
    }
    DR_JSON_EACH (mark, marks) {
        DR_AUTO(free)
        char *key =
            dr_asprintf("%" JSON_INTEGER_FORMAT " %s", dr_json_get_integer(mark, "added_ms"),
                        dr_json_get_string(mark, "hold"));
        const json_t *is_active = json_object_get(known, key);
        bool is_left_over = false;
        DR_TRY(json_is_false(is_active) ? is_own(q, mark, &is_left_over, err) : DR_OK);
        if (is_left_over && may_write) {
            DR_UNUSED const enum dr_code ignored = remove_mark(store, mark, &(struct dr_err){});
        } else if (!is_left_over && !json_is_true(is_active)) {
            DR_TRY(dr_json_add(foreign, json_incref(mark), err));
        }
    }
    return DR_OK;
}

/* `shown` is a table, with or without its database. */
static enum dr_code guard_table(struct dr_store *store, const char *shown, const char *database,
                                struct dr_err *err)
{
    const char *dot = strchr(shown, '.');
    DR_AUTO(free) char *own = dot == nullptr ? nullptr : dr_strndup(shown, (size_t)(dot - shown));
    return dot == nullptr ? dr_store_guard_legal_table(store, database, shown, err)
                          : dr_store_guard_legal_table(store, own, dot + 1, err);
}

/* What a plan or a step changes. */
struct work {
    const char *url, *target, *database;
    const json_t *tree;  /* the tables of a family, or NULL */
    const json_t *names; /* otherwise these collections; null stands for all of the database */
};

/* DR_REFUSED if one of the store's holds concerns the work. */
static enum dr_code guard_tables(struct dr_store *store, const struct work *w, struct dr_err *err)
{
    DR_JSON_EACH (line, w->tree) {
        if (!dr_json_has_text(line, "action", "keep")) {
            DR_TRY(guard_table(store, dr_json_get_string(line, "table"), w->database, err));
        }
    }
    DR_JSON_EACH (name, w->tree == nullptr ? w->names : nullptr) {
        DR_TRY(json_is_string(name) ? guard_table(store, json_string_value(name), w->database, err)
                                    : dr_store_guard_legal_table(store, w->database, nullptr, err));
    }
    return DR_OK;
}

/* Its condition is not known, so a mark stands for holds on whole tables. */
static void obey_mark(struct dr_store *store, const json_t *mark)
{
    DR_AUTO(json) json_t *holds = json_deep_copy(json_object_get(mark, "tables"));
    DR_JSON_EACH (hold, holds) {
        (void)json_object_update_new(
            hold,
            json_pack("{s:s, s:b}", "name", dr_json_get_string(mark, "hold"), "certain", true));
    }
    dr_store_set_legal_holds(store, holds);
}

static enum dr_code refuse(const char *target, const char *url, const json_t *mark,
                           struct dr_err *err)
{
    char when[WHEN_BYTES];
    char shown[DR_URL_BYTES];
    const char *name = dr_json_get_string(mark, "hold");
    return dr_fail(err, DR_REFUSED,
                   "%s is under legal hold %.100s, which this state does not know; installation "
                   "%.32s added it on %.10s. Run the job with that one's --data, --state or "
                   "--server. Only if the hold has ended, remove its mark: drover legal-hold "
                   "release %s --url %s",
                   target, name, dr_json_get_string(mark, "installation"),
                   dr_wall_text(dr_json_get_integer(mark, "added_ms"), when, sizeof when),
                   dr_shell_quote(name).text,
                   dr_shell_quote(dr_named_show(url, shown, sizeof shown)).text);
}

/* Opens a handle of its own, because the caller still borrows what its handle has read. */
static enum dr_code guard_work(const json_t *foreign, const struct work *w, struct dr_err *err)
{
    struct dr_store *store = nullptr;
    enum dr_code rc = dr_store_open(w->url, &store, err);
    for (size_t i = 0; rc == DR_OK && i < json_array_size(foreign); i++) {
        obey_mark(store, json_array_get(foreign, i));
        rc = guard_tables(store, w, err);
        if (rc == DR_REFUSED) {
            rc = refuse(w->target, w->url, json_array_get(foreign, i), err);
        }
    }
    dr_store_close(store);
    return rc;
}

static enum dr_code guard_own_table(const struct dr_plan *p, struct dr_err *err)
{
    for (uint32_t i = 0; i < p->part_count; i++) {
        const char *name = dr_or_empty(p->part[i]->collection);
        const char *dot = strrchr(name, '.');
        if (p->part[i]->steps > 0 && strcmp(dot != nullptr ? dot + 1 : name, DR_LEGAL_MARKS) == 0) {
            return dr_fail(err, DR_REFUSED,
                           "%s has the marks of legal holds; to remove one, release its hold",
                           name);
        }
    }
    return DR_OK;
}

enum dr_code dr_legal_hold_guard_marks(struct dr_queue *q, const struct dr_plan *p,
                                       struct dr_store *store, struct dr_err *err)
{
    const struct dr_request *r = p->request;
    DR_AUTO(json) json_t *foreign = json_array();
    if (store == nullptr || r->is_only_read || r->source_op != 0) {
        return DR_OK;
    }
    DR_TRY(guard_own_table(p, err));
    DR_TRY(read_foreign_marks(q, store, r->database, !r->is_dry_run, foreign, err));
    if (json_array_size(foreign) == 0) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *names = json_array();
    for (uint32_t i = 0; i < p->part_count; i++) {
        const char *name = p->part[i]->collection;
        DR_TRY(dr_json_add(names, name != nullptr ? json_string_nocheck(name) : json_null(), err));
    }
    const struct work w = {r->store_url, p->target, r->database, json_object_get(p->facts, "tree"),
                           names};
    return guard_work(foreign, &w, err);
}

enum dr_code dr_legal_hold_guard_step(struct dr_queue *q, const struct dr_lease *lease,
                                      struct dr_store *store, struct dr_err *err)
{
    DR_AUTO(json) json_t *query = json_loads(lease->query, 0, nullptr);
    const char *name = dr_json_get_text(json_object_get(query, "range"), "collection");
    if (name == nullptr) {
        return DR_OK;
    }
    DR_AUTO(free) char *database = dr_strndup(name, strcspn(name, "."));
    DR_AUTO(json) json_t *foreign = json_array();
    DR_TRY(read_foreign_marks(q, store, database, false, foreign, err));
    if (json_array_size(foreign) == 0) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *summary = nullptr;
    DR_AUTO(json) json_t *names = json_pack("[s]", name);
    DR_TRY(names == nullptr ? dr_fail_text(err)
                            : dr_job_read_summary(q, lease->op_id, &summary, err));
    const struct work w = {lease->store_url, name, database,
                           json_object_get(json_object_get(summary, "layout"), "tree"), names};
    return guard_work(foreign, &w, err);
}

enum dr_code dr_legal_hold_guard_marks_on(struct dr_queue *q, const char *url, const char *table,
                                          struct dr_err *err)
{
    DR_AUTO(json) json_t *foreign = json_array();
    struct dr_store *store = nullptr;
    DR_TRY(dr_store_open(url, &store, err));
    const struct dr_sqldb *db = dr_store_connection(store);
    const char *schema = db != nullptr ? dr_sqldb_info(db)->schema : "main";
    enum dr_code rc = read_foreign_marks(q, store, schema, false, foreign, err);
    for (size_t i = 0; rc == DR_OK && i < json_array_size(foreign); i++) {
        obey_mark(store, json_array_get(foreign, i));
        rc = dr_store_guard_legal_table(store, schema, table, err);
        if (rc == DR_REFUSED) {
            rc = refuse(table, url, json_array_get(foreign, i), err);
        }
    }
    dr_store_close(store);
    return rc;
}
