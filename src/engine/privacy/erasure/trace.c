/* SPDX-License-Identifier: Apache-2.0 */
/* Follows erased people through the archives. An order that was purged last week is known only to
 * its archive, and so are the identifiers by which its items belong to the person. Their hashes are
 * added to the record, until a pass finds no more. Any thread. */
#include <string.h>

#include "archive/keys/keys.h"
#include "base/hash.h"
#include "base/words.h"
#include "engine/kind.h"
#include "engine/operation/cause.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/erasure_private.h"

constexpr int REST_FACTOR = 10;

enum pass {
    PASS_OWN,    /* finds the people's further identifiers */
    PASS_OTHERS, /* finds those of them that archived items of others have too */
};

struct tracing {
    struct dr_queue *queue;
    struct tombstones *list;
    uint64_t work; /* a hash of the erasures in the list */
    json_t *plain; /* for dr_erasure_recollect: {IDENTIFIER: [VALUE]} of what is added */
    struct dr_recollection noticed; /* with an unread archive, it is tried again the next time */
    bool is_live;                   /* the table's rows were only masked, or have come back */
    bool has_people;                /* the archive has a table of people */
    const char *updated;            /* during follow_own: see dr_erasure_list_updated */
    enum pass pass;
    bool has_added;
};

bool erasure_is_in_force(const struct dr_erasure *e)
{
    return e->state != DR_ERASURE_ROLLED_BACK && e->started_at != 0;
}

static enum dr_code add_untraced(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct tracing *t = arg;
    const int64_t facts[] = {e->id, e->received_at, e->done_at};
    if (e->is_traced || !erasure_is_in_force(e)) {
        return DR_OK;
    }
    t->work = dr_fnv1a_numbers(t->work, facts, sizeof facts / sizeof facts[0]);
    return tombstones_add(t->queue, e, false, &t->list, err);
}

bool erasure_may_have_items(const struct dr_op *op)
{
    return op->archive_until != 0 && !op->is_archive_expired && !op->is_irreversible &&
           op->source_op == 0 && op->started_at != 0 && !op->has_children;
}

static enum dr_code note_archive(void *arg, const struct dr_op *op, struct dr_err *err)
{
    dr_wall_ms *oldest = arg;
    if (erasure_may_have_items(op) && (*oldest == 0 || op->started_at < *oldest)) {
        *oldest = op->started_at;
    }
    return DR_OK;
}

enum dr_code dr_erasure_oldest_archive(struct dr_queue *q, dr_wall_ms *at_out, struct dr_err *err)
{
    *at_out = 0;
    return dr_each_op_of(q, DR_OPS_KEPT, note_archive, at_out, err);
}

static enum dr_code note_update(void *names, const struct dr_op *op, struct dr_err *err)
{
    const bool is_update = dr_kinds_is_update(op->kind) && !op->is_archive_expired;
    dr_str_add(names, is_update && !strstr(dr_str_text(names), op->target) ? op->target : "");
    return DR_OK;
}

enum dr_code dr_erasure_list_updated(struct dr_queue *q, struct dr_str *out, struct dr_err *err)
{
    return dr_each_op(q, note_update, out, err);
}

struct exported_value {
    struct tombstones *tombstones;
    json_t *plain, *rivals, *shared, *live;
    int64_t *doubted_op;
    enum pass pass;
    dr_wall_ms at; /* when the row was archived */
    const char *name, *place;
    json_t *values; /* the row's, by their identifiers */
    bool has_failed;
};

/* Somebody else's item had this key, before the person's item or after it. */
static bool take_key(void *arg, const char *value, size_t bytes)
{
    struct exported_value *g = arg;
    struct tombstones *m = g->tombstones;
    char hash[DR_KEYED_HASH_BYTES];
    const dr_wall_ms seen =
        erasure_sets_time(&m->seen, g->name, erasure_hash(m->stored.key, value, bytes, hash));
    struct erasure_sets *sets = seen != 0 && seen < g->at ? &m->reused : &m->former;
    const json_t *op = json_object_getn(json_object_get(g->live, g->name), value, bytes);
    const bool is_key = strchr(g->name, '.') != nullptr; /* no row continues an identity */
    if (*g->doubted_op == 0 && sets == &m->reused && is_key) {
        *g->doubted_op = json_integer_value(op);
    }
    (void)json_object_deln(json_object_get(g->rivals, g->name), value, bytes);
    if (erasure_sets_time(&m->sets, g->name, hash) >= g->at &&
        erasure_sets_time(sets, g->name, hash) < g->at) {
        erasure_sets_add(sets, g->name, m->stored.key, value, bytes, g->at);
        m->added++;
    }
    return false;
}

static void add_value(struct exported_value *g, const char *name, const char *value, size_t bytes)
{
    struct tombstones *m = g->tombstones;
    char hash[DR_KEYED_HASH_BYTES];
    const bool is_known =
        erasure_sets_have(&m->sets, name, erasure_hash(m->stored.key, value, bytes, hash));
    const dr_wall_ms seen = erasure_sets_time(&m->seen, name, hash);
    const bool is_news =
        g->pass == PASS_OTHERS ? is_known : !is_known || (seen != 0 && seen < g->at);
    if (!is_news || bytes == 0 || bytes > ERASURE_VALUE_BYTES_MAX ||
        erasure_sets_have(&m->shared, name, hash)) {
        return;
    }
    m->added++;
    erasure_sets_add(g->pass == PASS_OWN ? &m->seen : &m->shared, name, m->stored.key, value, bytes,
                     g->at);
    if (g->pass == PASS_OTHERS && g->shared != nullptr) {
        json_t *set = json_object_get(g->shared, name);
        g->has_failed |=
            (set == nullptr && json_object_set_new(g->shared, name, set = json_object()) != 0) ||
            json_object_setn_nocheck(set, value, bytes, json_true()) != 0;
    }
    if (is_known) {
        return;
    }
    erasure_sets_add(&m->sets, name, m->stored.key, value, bytes, m->until);
    if (g->place != nullptr && strchr(name, '.') == nullptr) {
        erasure_sets_add(&m->bound, g->place, m->stored.key, value, bytes, 0);
    }
    if (erasure_sets_have(&m->reused, name, hash)) { /* live items may be the next owner's */
        return;
    }
    if (g->plain != nullptr && json_object_get(g->plain, name) == nullptr) {
        (void)json_object_set_new(g->plain, name, json_array());
    }
    g->has_failed |=
        g->plain != nullptr && json_array_append_new(json_object_get(g->plain, name),
                                                     json_stringn_nocheck(value, bytes)) != 0;
}

static bool take_exported_value(void *arg, const char *value, size_t bytes)
{
    struct exported_value *g = arg;
    if (g->pass == PASS_OTHERS && strchr(g->name, '.') == nullptr) { /* identities stay on record */
        (void)take_key(g, value, bytes);
    }
    add_value(g, g->name, value, bytes);
    g->has_failed |=
        json_object_set_new(g->values, g->name, json_stringn_nocheck(value, bytes)) != 0;
    return false;
}

static void add_combinations(struct exported_value *g)
{
    DR_EACH_PLACE (place, g->tombstones->places) {
        DR_AUTO(str) struct dr_str name = {};
        DR_AUTO(str) struct dr_str value = {};
        if (erasure_join(place, g->values, &name, &value)) {
            add_value(g, dr_str_text(&name), dr_str_text(&value), value.len);
        }
    }
}

/* The person's newest item with the key decides. `op_id` is 0 if that is surely gone. */
static void note_live(struct exported_value *g, const char *name, int64_t op_id)
{
    char hash[DR_KEYED_HASH_BYTES];
    const char *key = dr_json_get_text(g->values, name);
    if (key == nullptr || g->live == nullptr) {
        return;
    }
    (void)erasure_hash(g->tombstones->stored.key, key, strlen(key), hash);
    if (erasure_sets_time(&g->tombstones->seen, name, hash) <= g->at) {
        DR_AUTO(json) json_t *more = json_pack("{s:{s:I}}", name, key, (json_int_t)op_id);
        (void)json_object_update_recursive(g->live, more);
    }
}

/* Limits the key that an address has led to, g->name, to the time of the operation. Before and
 * after that, it may have been somebody else's. Changes former, seen and reused. */
static void confine_account(struct exported_value *g, const struct dr_op *op)
{
    struct tombstones *m = g->tombstones;
    char hash[DR_KEYED_HASH_BYTES];
    const char *key = dr_json_get_text(g->values, g->name);
    if (key == nullptr) {
        return;
    }
    const size_t bytes = strlen(key);
    (void)erasure_hash(m->stored.key, key, bytes, hash);
    const dr_wall_ms former = erasure_sets_time(&m->former, g->name, hash);
    if (former == 0 || former >= op->created_at) {
        (void)erasure_set_remove(erasure_sets_open(&m->former, g->name), hash);
        erasure_sets_add(&m->former, g->name, m->stored.key, key, bytes, op->created_at - 1);
    }
    const dr_wall_ms end = op->ended_at != 0 ? op->ended_at : INT64_MAX;
    erasure_sets_add(&m->seen, g->name, m->stored.key, key, bytes, end);
    erasure_sets_add(&m->reused, g->name, m->stored.key, key, bytes, end);
}

static void take_gifts(struct tracing *t, const struct dr_op *op, bool may_be_live,
                       struct tombstones *m, struct erasure_item *item,
                       const struct erasure_place *place)
{
    const bool is_erased = dr_uid_is_private(op->uid) && op->status != DR_O_ROLLED_BACK;
    struct exported_value g = {.tombstones = m,
                               .plain = t->plain,
                               .rivals = t->noticed.rivals,
                               .shared = t->noticed.shared,
                               .live = is_erased ? nullptr : t->noticed.live,
                               .doubted_op = &t->noticed.doubted_op,
                               .name = erasure_text(place->gives, place->key),
                               .place = place->name,
                               .pass = t->pass,
                               .at = item->at,
                               .values = json_object()};
    if (t->pass == PASS_OTHERS && g.name != nullptr) {
        (void)erasure_item_values(item, place->key, take_key, &g);
    }
    DR_EACH_FIELD (f, t->pass == PASS_OWN ? place->gives : place->shares) {
        g.name = f->text;
        if (g.name != nullptr) {
            (void)erasure_item_values(item, f->path, take_exported_value, &g);
        }
    }
    DR_EACH_FIELD (f, t->pass == PASS_OWN && t->has_people ? place->leads : nullptr) {
        g.name = f->text;
        (void)erasure_item_values(item, f->path, take_exported_value, &g);
        confine_account(&g, op);
    }
    add_combinations(&g);
    if (t->pass == PASS_OWN && place->is_person) {
        note_live(&g, erasure_text(place->gives, place->key), may_be_live ? op->id : 0);
    }
    item->has_failed |= g.has_failed;
    json_decref(g.values);
}

static bool has_gifts(const struct erasure_place *place)
{
    return erasure_first(place->gives) != nullptr || erasure_first(place->leads) != nullptr;
}

static bool gives_rows(const struct tracing *t, const struct erasure_place *place)
{
    const char *dot = strrchr(dr_or_empty(place->table), '.');
    return t->pass == PASS_OWN && dot != nullptr && strcasestr(t->updated, dot + 1) != nullptr;
}

static bool is_own_part(const struct dr_op *op, const struct tombstones *m)
{
    return op->parent_id != 0 && op->parent_id == m->stored.record.op_id;
}

/* What is in the erasure's own archives was judged while it was live. */
static bool is_theirs(const struct dr_op *op, const struct tombstones *m, struct erasure_item *item,
                      const struct erasure_place *place)
{
    struct tombstones alone = *m;
    alone.next = nullptr;
    return is_own_part(op, m) ? erasure_item_fits(item, m, place)
                              : erasure_item_owner(item, &alone, m, place) == ERASURE_THEIRS ||
                                    erasure_item_continues(item, m, place);
}

static void note_lead(json_t *leads, struct erasure_item *item, const struct tombstones *m,
                      const struct erasure_place *place)
{
    if (leads != nullptr && erasure_item_fits(item, m, place)) {
        const json_t *value = json_object_iter_value(json_object_iter(item->fitting));
        item->has_failed |=
            json_object_set_nocheck(leads, json_string_value(value), json_true()) != 0;
    }
}

static bool take_rival(void *set, const char *value, size_t bytes)
{
    return json_object_setn_nocheck(set, value, bytes, json_true()) != 0;
}

/* Whether the place finds items by an identity, although an id may name another owner. */
static bool may_have_rivals(const struct tracing *t, const struct erasure_place *place)
{
    return json_object_size(t->noticed.rivals) > 0 && t->pass == PASS_OWN &&
           place->distance != ERASURE_NO_DISTANCE && !place->names_owner;
}

/* The member of `sets` for the identifier that is all of the field's text, or NULL. */
static json_t *set_of_field(const json_t *sets, const struct erasure_field *f)
{
    return f->text[0] == '{' ? json_object_getn(sets, f->text + 1, strlen(f->text) - 2) : nullptr;
}

static void note_rivals(struct tracing *t, const struct tombstones *m, struct erasure_item *item)
{
    DR_EACH_PLACE (way, m->nearby) {
        DR_EACH_FIELD (f, way->match) {
            json_t *set = set_of_field(t->noticed.rivals, f);
            if (set != nullptr && erasure_item_names_other(item, m, way)) {
                item->has_failed |= erasure_item_values(item, f->path, take_rival, set);
            }
        }
    }
}

static bool take_sought(void *set, const char *value, size_t bytes)
{
    return json_object_getn(set, value, bytes) != nullptr && take_rival(set, value, bytes);
}

static bool may_have_sought(const struct tracing *t, const struct erasure_place *place)
{
    DR_EACH_FIELD (f, t->pass == PASS_OWN ? place->match : nullptr) {
        if (set_of_field(t->noticed.sought, f) != nullptr) {
            return true;
        }
    }
    return false;
}

static void note_sought(struct tracing *t, const struct erasure_place *place,
                        struct erasure_item *item)
{
    DR_EACH_FIELD (f, erasure_place_has_table(place, item->row->table) ? place->match : nullptr) {
        json_t *set = set_of_field(t->noticed.sought, f);
        item->has_failed |= set != nullptr && erasure_item_values(item, f->path, take_sought, set);
    }
}

static enum dr_code follow_row(struct tracing *t, const struct dr_op *op, struct erasure_returns *r,
                               struct tombstones *m, struct erasure_item *item, struct dr_err *err)
{
    const uint64_t before = m->added;
    bool is_unknown = t->pass == PASS_OTHERS && !is_own_part(op, m);
    DR_EACH_PLACE (place, m->nearby) {
        is_unknown =
            is_unknown && (place->action == ERASURE_CLEAR || !is_theirs(op, m, item, place));
    }
    DR_EACH_PLACE (place, m->nearby) {
        if (may_have_rivals(t, place) && erasure_item_fits(item, m, place)) {
            note_rivals(t, m, item);
        }
        if (may_have_sought(t, place)) {
            note_sought(t, place, item);
        }
        DR_AUTO(str) struct dr_str key = {};
        if (gives_rows(t, place) && is_theirs(op, m, item, place) &&
            erasure_item_name_row(item, place, &key)) {
            add_value(&(struct exported_value){.tombstones = m, .at = item->at}, DR_ERASURE_ROWS,
                      key.data, key.len);
        }
        if (has_gifts(place) && erasure_place_has_table(place, item->row->table) &&
            (is_unknown || (t->pass == PASS_OWN && is_theirs(op, m, item, place)))) {
            DR_TRY(erasure_returns_read(r, err));
            take_gifts(t, op, t->is_live || r->since != 0, m, item, place);
            note_lead(is_unknown ? nullptr : t->noticed.leads, item, m, place);
            DR_TRY(is_unknown ? DR_OK : erasure_item_note_own(r, item, m, place, err));
        }
    }
    t->has_added |= m->added > before;
    return DR_OK;
}

static bool has_place(const struct tracing *t, const struct dr_archived_table *table,
                      bool (*fits)(const struct tracing *t, const struct erasure_place *place))
{
    for (const struct tombstones *m = t->list; m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            if (fits(t, place) && erasure_place_has_table(place, table)) {
                return true;
            }
        }
    }
    return false;
}

static bool gives_identifiers(const struct tracing *t, const struct erasure_place *place)
{
    return has_gifts(place) || gives_rows(t, place) || may_have_rivals(t, place) ||
           may_have_sought(t, place);
}

static bool is_dated(const struct tracing *t, const struct erasure_place *place)
{
    return place->created != nullptr;
}

static bool is_of_people(const struct tracing *t, const struct erasure_place *place)
{
    return place->is_person;
}

/* A settled row is another person's only by its time of creation. */
static enum dr_code follow_item(struct tracing *t, const struct dr_op *op, bool is_settled,
                                struct erasure_returns *r, struct erasure_item *item,
                                struct dr_err *err)
{
    for (struct tombstones *m = t->list; m != nullptr; m = m->next) {
        const uint64_t before = m->added;
        bool has_lasted = is_settled && !erasure_item_is_replaced(item, m);
        if (t->pass == PASS_OTHERS && !is_settled) {
            DR_TRY(erasure_item_has_lasted(r, item, m, &has_lasted, err));
        }
        DR_TRY(has_lasted ? DR_OK : follow_row(t, op, r, m, item, err));
        t->noticed.has_replaced |= is_settled && m->added > before;
    }
    return DR_OK;
}

/* A row that was masked or rolled back is settled: it stayed live, so it is not taken for another
 * person. After a conflict it may not have, and a stranger's rows must not be withheld. */
static enum dr_code follow_table(struct tracing *t, const struct dr_op *op, struct dr_rows *rows,
                                 const struct dr_archived_table *table, struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    struct erasure_returns returns = erasure_returns_of(t->queue, op);
    DR_TRY(dr_rows_select(rows, &(struct dr_rows_query){.table = table}, err));
    DR_TRY(dr_rows_next(rows, &row, err));
    const bool is_masked = row != nullptr && erasure_row_is_masked(row, nullptr);
    t->is_live = is_masked || op->status == DR_O_ROLLED_BACK;
    const bool is_settled =
        t->pass != PASS_OWN && (is_masked || (t->is_live && !returns.has_conflicts));
    if (is_settled && !has_place(t, table, is_dated)) {
        return DR_OK;
    }
    while (row != nullptr) {
        struct erasure_item item = erasure_item_of(row, op->created_at);
        const enum dr_code rc = follow_item(t, op, is_settled, &returns, &item, err);
        const enum dr_code ended = erasure_item_fini(&item, rc == DR_OK ? err : nullptr);
        DR_TRY(rc != DR_OK ? rc : ended);
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    return DR_OK;
}

static enum dr_code follow_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct tracing *t = arg;
    struct dr_rows *rows = nullptr;
    bool is_concerned = false;
    if (!erasure_may_have_items(op)) {
        return DR_OK;
    }
    DR_TRY(tombstones_select_for(t->list, t->queue, op, &is_concerned, err));
    if (!is_concerned) {
        return DR_OK;
    }
    enum dr_code rc = dr_archive_view_open_whole(t->queue, op, &rows, err);
    t->has_people = false;
    for (uint32_t i = 0; rc == DR_OK && i < dr_rows_table_count(rows); i++) {
        t->has_people |= has_place(t, dr_rows_table_at(rows, i), is_of_people);
    }
    for (uint32_t i = 0; rc == DR_OK && i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *table = dr_rows_table_at(rows, i);
        rc = has_place(t, table, gives_identifiers) ? follow_table(t, op, rows, table, err) : DR_OK;
    }
    dr_rows_close(rows);
    if (rc != DR_OK && rc != DR_NOMEM) { /* a key or a bucket that is missing here */
        t->noticed.has_unread |= rc != DR_CORRUPT;
        dr_err_clear(err);
        rc = DR_OK;
    }
    return rc;
}

static enum dr_code run_pass(struct tracing *t, enum pass pass, struct dr_err *err)
{
    bool is_needed = pass == PASS_OWN && t->updated[0] != '\0';
    for (const struct tombstones *m = t->list; m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->places) {
            is_needed |= has_gifts(place);
        }
    }
    t->pass = pass;
    t->has_added = false;
    return is_needed ? dr_each_op_of(t->queue, DR_OPS_KEPT, follow_op, t, err) : DR_OK;
}

static enum dr_code follow_own(struct tracing *t, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str updated = {};
    DR_TRY(t->list != nullptr ? dr_erasure_list_updated(t->queue, &updated, err) : DR_OK);
    t->updated = t->plain == nullptr ? dr_str_text(&updated) : "";
    do {
        DR_TRY(run_pass(t, PASS_OWN, err));
    } while (t->has_added);
    return DR_OK;
}

void erasure_trace_fit(struct tombstones *m, struct erasure_item *item)
{
    struct exported_value g = {.tombstones = m, .pass = PASS_OWN, .values = item->fitting};
    DR_JSON_MEMBERS (name, value, item->fitting) {
        add_value(&g, name, json_string_value(value), json_string_length(value));
    }
    add_combinations(&g);
    item->has_failed |= g.has_failed;
}

enum dr_code erasure_trace_tombstones(struct dr_queue *q, struct tombstones *m, struct dr_err *err)
{
    return follow_own(&(struct tracing){.queue = q, .list = m}, err);
}

/* A value that turns out to be another's may have led to further ones, so tracing starts again. */
static enum dr_code follow_all(struct tracing *t, struct dr_err *err)
{
    for (;;) {
        DR_TRY(follow_own(t, err));
        DR_TRY(run_pass(t, PASS_OTHERS, err));
        if (!t->has_added) {
            return DR_OK;
        }
        (void)json_object_clear(t->plain);
        for (struct tombstones *m = t->list; m != nullptr; m = m->next) {
            DR_TRY(tombstones_reset(m, err));
        }
    }
}

enum dr_code erasure_trace_in_memory(struct dr_queue *q, struct tombstones *list,
                                     struct dr_err *err)
{
    return follow_all(&(struct tracing){.queue = q, .list = list}, err);
}

static enum dr_code trace(struct tracing *t, struct dr_err *err)
{
    DR_TRY(follow_all(t, err));
    for (const struct tombstones *m = t->list; m != nullptr; m = m->next) {
        const bool is_complete = !t->noticed.has_unread && m->stored.record.done_at != 0;
        if (m->added > 0 || is_complete) {
            DR_TRY(tombstones_store(t->queue, m, is_complete, err));
        }
    }
    return DR_OK;
}

enum dr_code dr_erasure_recollect(struct dr_queue *q, const struct dr_erasure_record *erasure,
                                  struct erasure_place *places, struct dr_recollection *r,
                                  json_t **out, struct dr_err *err)
{
    struct tracing t = {.queue = q, .noticed = *r, .plain = *out = json_object()};
    DR_AUTO(tombstones) struct tombstones *tombstones = nullptr;
    DR_TRY(tombstones_draft(erasure, places, &tombstones, err));
    t.list = tombstones;
    const enum dr_code rc = follow_all(&t, err);
    *r = t.noticed;
    return rc;
}

/* An open erasure, or one with an archive that cannot be read, never becomes traced. Each step of a
 * rollback would then read all archives again, so the same work rests for a multiple of its time.
 */
static enum dr_code trace_unless_fresh(struct dr_queue *q, bool may_rest, struct dr_err *err)
{
    static _Atomic uint64_t last_work;
    static _Atomic dr_mono_ms rests_until;
    const dr_mono_ms begin = dr_mono_now();
    struct tracing t = {.queue = q, .work = DR_FNV_START};
    enum dr_code rc = dr_queue_each_unsettled_erasure(q, add_untraced, &t, err);
    if (rc == DR_OK && !(may_rest && t.work == last_work && begin < rests_until)) {
        rc = trace(&t, err);
        rests_until = rc == DR_OK ? dr_mono_now() + (dr_mono_now() - begin) * REST_FACTOR : 0;
        last_work = t.work;
    }
    tombstones_destroy(t.list);
    return rc;
}

enum dr_code dr_erasure_trace(struct dr_queue *q, struct dr_err *err)
{
    return trace_unless_fresh(q, true, err);
}

enum dr_code erasure_trace_now(struct dr_queue *q, struct dr_err *err)
{
    return trace_unless_fresh(q, false, err);
}

/* ---- what remains ---- */

struct census {
    struct dr_queue *queue;
    struct tombstones *tombstones;
    uint64_t count;
    dr_wall_ms until;
};

static enum dr_code count_archive(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct census *c = arg;
    bool is_concerned = false;
    const enum dr_code rc =
        erasure_may_have_items(op) && op->parent_id != c->tombstones->stored.record.op_id
            ? tombstones_select_for(c->tombstones, c->queue, op, &is_concerned, err)
            : DR_OK;
    c->count += is_concerned;
    const bool has_date = is_concerned && !op->is_kept_for_tier && !dr_cause_keeps_archive(op);
    c->until = has_date && op->archive_until > c->until ? op->archive_until : c->until;
    return rc;
}

enum dr_code dr_erasure_older_archives(struct dr_queue *q, const struct dr_erasure *e,
                                       uint64_t *count_out, dr_wall_ms *until_out,
                                       struct dr_err *err)
{
    struct census c = {.queue = q};
    enum dr_code rc = tombstones_add(q, e, false, &c.tombstones, err);
    if (rc == DR_OK) {
        rc = dr_each_op_of(q, DR_OPS_KEPT, count_archive, &c, err);
    }
    tombstones_destroy(c.tombstones);
    *count_out = c.count;
    *until_out = c.until;
    return rc;
}
