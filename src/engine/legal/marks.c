/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a hold known where its data is. Any thread.
 *
 * A hold lives in one state, but a colleague's data folder, or a new or restored state, reaches the
 * same rows. So each hold leaves a mark in its stores, and every plan reads the marks. One whose
 * hold this state does not know refuses the jobs on its tables. A mark is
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
#include "engine/plan/builder.h"
#include "engine/queue/generation.h"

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
        const struct dr_legal_mark gone = {dr_json_get_text(mark, "database"),
                                           .id = dr_json_get_text(mark, "id")};
        DR_TRY(dr_store_write_mark(store, &gone, err));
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

struct recognition {
    const json_t *mark;
    bool is_active, is_released;
};

static void recognize(void *arg, const struct dr_legal_row *row)
{
    struct recognition *r = arg;
    if (has_name(r->mark, row->name) && row->added_at == dr_json_get_integer(r->mark, "added_ms")) {
        r->is_active |= row->released_at == 0;
        r->is_released |= row->released_at != 0;
    }
}

/* Releasing a copy of another installation's hold does not release the original. */
static enum dr_code is_known(struct dr_queue *q, const json_t *mark, bool *out, struct dr_err *err)
{
    struct recognition r = {.mark = mark};
    DR_TRY(q == nullptr ? DR_OK : dr_queue_legal_holds(q, true, recognize, &r, err));
    *out = r.is_active;
    return !r.is_active && r.is_released ? is_own(q, mark, out, err) : DR_OK;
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

/* DR_REFUSED if one of the store's holds concerns a table that the plan changes. */
static enum dr_code guard_tables(struct dr_store *store, const struct dr_plan *p,
                                 struct dr_err *err)
{
    const char *database = p->request->database;
    const json_t *tree = json_object_get(p->facts, "tree");
    DR_JSON_EACH (line, tree) {
        if (!dr_json_has_text(line, "action", "keep")) {
            DR_TRY(guard_table(store, dr_json_get_string(line, "table"), database, err));
        }
    }
    for (uint32_t i = 0; tree == nullptr && i < p->part_count; i++) {
        const char *name = p->part[i]->collection;
        DR_TRY(name != nullptr ? guard_table(store, name, database, err)
                               : dr_store_guard_legal_table(store, database, nullptr, err));
    }
    return DR_OK;
}

/* Its condition is not known, so the mark stands for holds on whole tables. They go to a second
 * handle, because the plan still borrows what the first has read. */
static enum dr_code guard_mark(const struct dr_plan *p, const json_t *mark, struct dr_err *err)
{
    struct dr_store *store = nullptr;
    DR_AUTO(json) json_t *holds = json_deep_copy(json_object_get(mark, "tables"));
    DR_JSON_EACH (hold, holds) {
        (void)json_object_update_new(
            hold,
            json_pack("{s:s, s:b}", "name", dr_json_get_string(mark, "hold"), "certain", true));
    }
    DR_TRY(dr_store_open(p->request->store_url, &store, err));
    dr_store_set_legal_holds(store, holds);
    const enum dr_code rc = guard_tables(store, p, err);
    dr_store_close(store);
    return rc;
}

static enum dr_code refuse(const struct dr_plan *p, const json_t *mark, struct dr_err *err)
{
    char when[WHEN_BYTES];
    char url[DR_URL_BYTES];
    const char *name = dr_json_get_string(mark, "hold");
    return dr_fail(
        err, DR_REFUSED,
        "%s is under legal hold %.100s, which this state does not know; installation %.32s added "
        "it on %.10s. Run the job with that one's --data, --state or --server. Only if the hold "
        "has "
        "ended, remove its mark: drover legal-hold release %s --url %s",
        p->target, name, dr_json_get_string(mark, "installation"),
        dr_wall_text(dr_json_get_integer(mark, "added_ms"), when, sizeof when),
        dr_shell_quote(name).text,
        dr_shell_quote(dr_named_show(p->request->store_url, url, sizeof url)).text);
}

enum dr_code dr_legal_hold_guard_marks(struct dr_queue *q, const struct dr_plan *p,
                                       struct dr_store *store, struct dr_err *err)
{
    DR_AUTO(json) json_t *marks = nullptr;
    if (store == nullptr || p->request->is_only_read || p->request->source_op != 0) {
        return DR_OK;
    }
    DR_TRY(read_marks(store, p->request->database, &marks, err));
    DR_JSON_EACH (mark, marks) {
        bool is_recognized = false;
        DR_TRY(is_known(q, mark, &is_recognized, err));
        const enum dr_code rc = is_recognized ? DR_OK : guard_mark(p, mark, err);
        if (rc != DR_OK) {
            return rc == DR_REFUSED ? refuse(p, mark, err) : rc;
        }
    }
    return DR_OK;
}
