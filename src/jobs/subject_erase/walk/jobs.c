/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the ordinary jobs that read, delete or mask a site's items. Values go into lists of the
 * job, never into a text that a store would parse. Pure. */
#include <assert.h>
#include <string.h>

#include "jobs/subject_erase/walk/search.h"
#include "sql/table/columns.h"

/* A job stays well below the 4 MiB of a JSON text. */
constexpr size_t JOB_BYTES_MAX = 2 * 1024 * 1024;
constexpr int TUPLES_MAX = 100000;

struct writer {
    struct subject_search *search;
    const struct subject_site *site;
    enum subject_use use;
    json_t *jobs;
    json_t *spared; /* see dr_subject_selection */
};

const char *dr_subject_text(const struct dr_subject_selection *sel, size_t n, uint32_t term)
{
    return json_string_value(json_array_get(json_array_get(sel->tuples, n), term));
}

json_t *dr_subject_keys(const struct dr_subject_selection *sel)
{
    json_t *keys = json_array();
    for (size_t n = sel->from; n < sel->upto; n++) {
        json_t *tuple = json_array_get(sel->tuples, n);
        dr_json_push(&keys,
                     json_incref(json_array_size(tuple) == 1 ? json_array_get(tuple, 0) : tuple));
    }
    return keys;
}

static bool is_masking(const struct writer *w)
{
    return w->use != SUBJECT_READ && w->site->action == DR_SUBJECT_MASK;
}

/* ---- SQL ---- */

const char *subject_shown_name(struct subject_search *s, const struct subject_site *head,
                               const struct dr_sql_table *t)
{
    return strcmp(t->schema, head->table->schema) == 0
               ? t->listed_name
               : dr_arena_printf(s->arena, "%s.%s", t->schema, t->listed_name);
}

static json_t *names_json(const char *const *name, uint32_t count)
{
    json_t *list = json_array();
    for (uint32_t i = 0; i < count; i++) {
        dr_json_push(&list, json_string(name[i]));
    }
    return list;
}

static bool goes_before(const struct writer *w, const struct subject_link *l)
{
    for (size_t i = 0; i < w->search->site_count; i++) {
        const struct subject_site *site = w->search->site[i];
        if (site->table == l->table && site->root == l->parent->root && site->root != site &&
            site->action == DR_SUBJECT_DELETE && site->has_own_job) {
            return true;
        }
    }
    return false;
}

/* A dry plan comes before the masks, so it acts as if they had set the reference to NULL. The same
 * for rows that an earlier job deletes, and for those that would keep each other. */
static const char *rule_name(const struct writer *w, const struct subject_link *l)
{
    if (l->rule != SUBJECT_GONE_BEFORE) {
        return l->rule == SUBJECT_SET_NULL ? "set null" : "delete";
    }
    if (w->use != SUBJECT_PREVIEW && !l->is_in_cycle) {
        return "keep";
    }
    bool can_be_reset = l->table->key.count > 0 && !subject_key_allows_null(l->table);
    for (uint32_t i = 0; i < l->key->columns.count; i++) {
        const struct dr_sql_column *c = dr_sql_table_column(l->table, l->key->child_column[i]);
        /* In SQLite, a column of the primary key may be nullable. */
        const bool is_key = dr_sql_columns_have(&l->table->key, (uint32_t)(c - l->table->column));
        can_be_reset &= c->is_nullable && !is_key;
    }
    if (can_be_reset) {
        return "set null";
    }
    if (l->is_in_cycle || goes_before(w, l)) {
        return "delete";
    }
    return "gone";
}

/* A job looks for a name with a dot in two ways, so the schema is only named if necessary. */
static json_t *table_json(const struct writer *w, const char *schema, const char *name)
{
    return strcmp(schema, w->site->table->schema) == 0 && strchr(name, '.') == nullptr
               ? json_string(name)
               : json_sprintf("%s.%s", schema, name);
}

static json_t *relations_json(const struct writer *w)
{
    json_t *list = json_array();
    for (size_t i = 0; i < w->search->link_count; i++) {
        const struct subject_link *l = w->search->link[i];
        const struct dr_sql_foreign_key *k = l->key;
        if (l->parent->root == w->site->root && l->rule != SUBJECT_AS_DECLARED) {
            dr_json_push(
                &list,
                json_pack("{s:o, s:o, s:o, s:o, s:s}", "table",
                          table_json(w, k->child_schema, k->child_table), "column",
                          names_json(k->child_column, k->columns.count), "of",
                          table_json(w, l->parent->table->schema, l->parent->table->listed_name),
                          "references", names_json(k->parent_column, k->columns.count), "on_delete",
                          rule_name(w, l)));
        }
    }
    return list;
}

static bool has_parent_with_nullable_key(const struct writer *w)
{
    for (size_t i = 0; i < w->search->link_count; i++) {
        const struct subject_site *parent = w->search->link[i]->parent;
        if (parent->root == w->site->root && subject_key_allows_null(parent->table)) {
            return true;
        }
    }
    return false;
}

static json_t *sql_job(const struct writer *w, const struct dr_subject_selection *sel)
{
    const struct dr_sql_table *t = w->site->table;
    assert(t != nullptr);
    const bool is_family = !is_masking(w) && w->site->has_links;
    json_t *columns = names_json(sel->column, sel->column_count);
    for (uint32_t i = 0; sel->lookup != nullptr && i < sel->lookup->term_count; i++) {
        dr_json_push(&columns, json_string(sel->lookup->term[i].field));
    }
    json_t *job = json_pack("{s:s, s:s, s:s, s:o, s:o}", "kind",
                            is_masking(w) ? "sql.mask"
                            : is_family   ? "sql.purge-family"
                                          : "sql.purge",
                            "database", t->schema, "table", t->listed_name, "keys",
                            dr_subject_keys(sel), "keys_columns", columns);
    if (is_family) {
        dr_json_put(&job, "relations", relations_json(w));
    }
    const bool lacks_key = t->key.count == 0 || subject_key_allows_null(t);
    if (is_family ? has_parent_with_nullable_key(w) : lacks_key) {
        dr_json_put(&job, "allow_no_key", json_true());
    }
    return job;
}

/* ---- the other stores ---- */

bool dr_subject_may_be(const struct dr_subject_term *t, enum dr_subject_type type, const char *text)
{
    DR_AUTO(str) struct dr_str form = {};
    dr_str_add(&form, text);
    return t->piece_count == 1 && (t->type == type || t->type == DR_SUBJECT_ANY) &&
           subject_convert(type, &form) && strcmp(dr_str_text(&form), text) == 0;
}

const char *dr_subject_fragment(const char *value, struct dr_str *out)
{
    dr_str_clear(out);
    for (size_t len = 0; *value != '\0' && *value != '@'; value += len + (len == 0)) {
        len = strspn(value, "abcdefghijklmnopqrstuvwxyz0123456789");
        if (len > out->len) {
            dr_str_clear(out);
            dr_str_addn(out, value, len);
        }
    }
    return dr_str_text(out);
}

uint32_t dr_subject_count_varying(const struct dr_subject_lookup *l)
{
    uint32_t count = 0;
    while (count < l->term_count && !l->term[count].is_constant) {
        count++;
    }
    return count;
}

/* ---- choosing ---- */

constexpr int CONDITION_BYTES = 400;

/* At least the bytes that a tuple takes in a job. */
static size_t weigh(const struct writer *w, const json_t *tuple)
{
    constexpr int PUNCTUATION = 8;
    const bool has_forms =
        w->site->place->traits->key_field != nullptr; /* a filter tries each type */
    size_t bytes = 0;
    for (size_t i = 0; i < json_array_size(tuple); i++) {
        const json_t *value = json_array_get(tuple, i);
        bytes +=
            (json_dumpb(value, nullptr, 0, JSON_ENCODE_ANY) + PUNCTUATION) * (has_forms ? 4 : 1);
        bytes += has_forms && i > 0 ? CONDITION_BYTES : 0;
    }
    size_t most = w->site->place->elements != nullptr ? 3 : 1; /* its filter repeats them */
    DR_JSON_MEMBERS (path, spellings, w->site->spellings) {
        most = json_array_size(spellings) > most ? json_array_size(spellings) : most;
    }
    return bytes * most;
}

/* A mention is cleared only in the column that names the person. */
static json_t *mask_json(const struct writer *w, const struct dr_subject_selection *sel)
{
    const struct dr_sql_table *t = w->site->table;
    const uint32_t count =
        sel->lookup != nullptr ? dr_subject_count_varying(sel->lookup) : sel->column_count;
    json_t *own = json_object();
    DR_JSON_MEMBERS (name, mask, (w->site->is_mention ? w->site->place->mask : nullptr)) {
        for (uint32_t i = 0; i < count; i++) {
            const char *field =
                sel->lookup != nullptr ? sel->lookup->term[i].field : sel->column[i];
            if (t != nullptr ? dr_sql_table_column(t, field) == dr_sql_table_column(t, name)
                             : strcmp(field, name) == 0) {
                dr_json_put(&own, name, json_incref(mask));
            }
        }
    }
    if (own != nullptr && json_object_size(own) == 0) {
        json_decref(own);
        return subject_masks_resolve(w->search, w->site);
    }
    return own;
}

/* Takes the job. Each job has a plan, so a place with many lookups gains by having few jobs. */
static void push_job(struct writer *w, json_t *job)
{
    const struct dr_store_subject *traits = w->site->place->traits;
    json_t *last = json_array_get(w->jobs, json_array_size(w->jobs) - 1);
    if (traits->join_jobs != nullptr && last != nullptr && job != nullptr &&
        traits->join_jobs(last, job)) {
        json_decref(job);
    } else {
        subject_push(w->search, w->jobs, job);
    }
}

/* The person may well be the only one in a table, and a missing index must not prevent an erasure.
 */
static void add_jobs(struct writer *w, struct dr_subject_selection sel)
{
    const struct dr_subject_place *p = w->site->place;
    const size_t count = json_array_size(sel.tuples);
    const size_t most = p->traits->tuples_max > 0 ? p->traits->tuples_max : TUPLES_MAX;
    sel.place = p;
    sel.is_masking = is_masking(w);
    sel.spared = w->spared;
    sel.spellings = w->site->spellings;
    for (; subject_ok(w->search) && sel.upto < count; sel.from = sel.upto) {
        for (size_t bytes = 0;
             sel.upto < count && bytes < JOB_BYTES_MAX && sel.upto - sel.from < most;) {
            bytes += weigh(w, json_array_get(sel.tuples, sel.upto++));
        }
        json_t *job = p->traits->is_sql ? sql_job(w, &sel) : p->traits->select_job(&sel);
        dr_json_put(&job, "store", json_string(p->url));
        dr_json_put(&job, "allow_scan", json_true());
        dr_json_put(&job, "whole_collection", json_true());
        if (is_masking(w)) {
            dr_json_put(&job, "mask", mask_json(w, &sel));
        }
        if (w->use == SUBJECT_READ) {
            dr_json_put(&job, "irreversible", json_true()); /* so that no undo is checked */
        } else if (p->option != nullptr) {
            (void)subject_have(w->search, json_object_update(job, (json_t *)p->option) == 0);
        }
        push_job(w, job);
    }
}

/* The rows of the link's parent whose children need a job, because they do not go with them. */
static json_t *list_parents(const struct subject_search *s, const struct subject_link *l)
{
    if (l->child->action == DR_SUBJECT_MASK || l->parent->action != DR_SUBJECT_DELETE) {
        return json_incref(l->parent->rows);
    }
    json_t *rows = json_array();
    for (size_t n = 0; l->parent->blocked > 0 && n < l->parent->seen.ids.count; n++) {
        if (subject_is_blocked(s, l->parent, n)) {
            (void)json_array_append(rows, json_array_get(l->parent->seen.rows, n));
        }
    }
    return rows;
}

/* Marks the site's rows that refer to a blocked row. dr_free the result. */
static bool *mark_under_blocked(struct subject_search *s, const struct subject_site *site)
{
    bool *is_under = dr_calloc(site->seen.ids.count + 1, sizeof *is_under);
    for (size_t i = 0; i < s->link_count; i++) {
        const struct dr_sql_foreign_key *k = s->link[i]->key;
        if (s->link[i]->child != site) {
            continue;
        }
        DR_AUTO(json) json_t *parents = list_parents(s, s->link[i]), *values = json_object();
        DR_JSON_EACH (row, parents) {
            subject_combine(s, row, k->parent_column, k->columns.count, values);
        }
        for (size_t n = 0; n < site->seen.ids.count; n++) {
            const json_t *row = json_array_get(site->seen.rows, n);
            const char *value = subject_join(s, row, k->child_column, k->columns.count);
            is_under[n] |= json_object_get(values, value) != nullptr;
        }
    }
    return is_under;
}

/* The rows that the site's own job takes. */
static json_t *list_taken(struct subject_search *s, const struct subject_site *site)
{
    if (site->blocked == 0 && !site->is_under_blocked) {
        return json_incref(site->rows);
    }
    DR_AUTO(free) bool *is_under = site->is_under_blocked ? mark_under_blocked(s, site) : nullptr;
    json_t *rows = json_array();
    for (size_t n = 0; n < site->seen.ids.count; n++) {
        if (!subject_is_blocked(s, site, n) && (is_under == nullptr || is_under[n])) {
            (void)json_array_append(rows, json_array_get(site->seen.rows, n));
        }
    }
    return rows;
}

static void add_by_values(struct writer *w)
{
    const struct subject_site *site = w->site;
    for (uint32_t i = 0; site->root == site && i < site->place->lookup_count; i++) {
        const json_t *asked =
            w->use == SUBJECT_LOOK_AGAIN ? json_array_get(site->asked, i) : nullptr;
        add_jobs(w, (struct dr_subject_selection){
                        .lookup = &site->place->lookup[i],
                        .tuples = json_is_array(asked) ? asked : site->values[i].tuples});
    }
    for (size_t i = 0; i < w->search->link_count; i++) {
        const struct subject_link *l = w->search->link[i];
        const uint32_t count = l->key->columns.count;
        if (l->child == site && !l->is_repeated) {
            DR_AUTO(json) json_t *parents = list_parents(w->search, l);
            json_t *tuples = subject_tuples_of(w->search, parents, 0, l->key->parent_column, count);
            (void)json_array_extend(tuples, l->gone_keys);
            add_jobs(w, (struct dr_subject_selection){.column = l->key->child_column,
                                                      .column_count = count,
                                                      .tuples = tuples});
            json_decref(tuples);
        }
    }
}

static void add_by_keys(struct writer *w)
{
    const struct dr_sql_table *t = w->site->table;
    const char *column[DR_KEY_PARTS_MAX];
    if (t == nullptr) {
        add_jobs(w, (struct dr_subject_selection){.tuples = w->site->keys});
        return;
    }
    for (uint32_t i = 0; i < t->key.count; i++) {
        column[i] = t->column[t->key.at[i]].name;
    }
    DR_AUTO(json) json_t *rows = list_taken(w->search, w->site);
    DR_AUTO(json) json_t *tuples = subject_tuples_of(w->search, rows, 0, column, t->key.count);
    add_jobs(w, (struct dr_subject_selection){
                    .column = column, .column_count = t->key.count, .tuples = tuples});
}

/* Whether the store would find other items by the values than the search has accepted. */
static bool is_inexact(const struct subject_site *site)
{
    for (uint32_t i = 0;
         site->table != nullptr && site->root == site && i < site->place->lookup_count; i++) {
        for (uint32_t k = 0; k < site->place->lookup[i].term_count; k++) {
            if (subject_rows_are_sifted(site, site->place->lookup[i].term[k].field)) {
                return true;
            }
        }
    }
    return site->place->elements == nullptr &&
           (site->near_misses > 0 || site->withheld->count > 0 || site->blocked > 0);
}

/* Whether a list of keys can name all rows of the site. */
static bool has_keyed_rows(const struct subject_site *site)
{
    const struct dr_sql_table *t = site->table;
    DR_JSON_EACH (row, subject_key_allows_null(t) ? site->rows : nullptr) {
        if (!subject_row_has_key(t, row)) {
            return false;
        }
    }
    return t->key.count > 0 && t->key.count <= DR_KEY_PARTS_MAX;
}

/* An erasure takes the items that were read, where they were. Looking again asks by the values, to
 * find what has been written since. */
json_t *subject_jobs(struct subject_search *s, const struct subject_site *site,
                     enum subject_use use)
{
    struct writer w = {s, site, use, json_array(), nullptr};
    const struct dr_sql_table *t = site->table;
    bool has_keys = t != nullptr ? has_keyed_rows(site) : site->place->traits->only_estimates;
    for (size_t i = 0; t == nullptr && site->place->elements == nullptr && i < s->site_count; i++) {
        /* The mask of another place may take away the values first. */
        has_keys |= i != site->index && s->site[i]->action == DR_SUBJECT_MASK &&
                    subject_share_items(site, s->site[i]) && json_array_size(site->keys) > 0;
    }
    const bool has_several_mentions = site->is_mention && json_object_size(site->place->mask) > 1;
    const bool needs_keys = use != SUBJECT_READ && is_inexact(site);
    DR_AUTO(set) struct dr_set spared = subject_items_withheld(site);
    for (size_t i = 0; needs_keys && i < spared.count; i++) {
        w.spared = i > 0 ? w.spared : json_array();
        subject_push(s, w.spared,
                     json_loads(dr_set_key(&spared, i, nullptr), JSON_DECODE_ANY, nullptr));
    }
    if (w.spared != nullptr) { /* an id alone could name somebody else's point under another key */
        add_by_values(&w);
        json_decref(w.spared);
    } else if (needs_keys && has_several_mentions) {
        subject_fail(
            s, DR_REFUSED,
            "%s: others are mentioned with similar values; give each column of the mask an "
            "entry of its own",
            site->place->where);
    } else if (needs_keys && t != nullptr && !has_keys && site->blocked > 0) {
        subject_fail(
            s, DR_REFUSED,
            "%s: open links keep some of the person's rows in %s, and others there have no "
            "key to tell them apart; settle the links that drover subject find shows",
            site->place->where, t->listed_name);
    } else if (needs_keys && t != nullptr && !has_keys) {
        subject_fail(s, DR_REFUSED,
                     "%s: the person's rows have no key, so they cannot be told from those "
                     "of others that have the same or similar values; add a primary key, or set "
                     "\"shared: erase\" or \"ignore_case\" to take those too",
                     site->place->where);
    } else if (needs_keys || (has_keys && !has_several_mentions && !site->is_under_blocked &&
                              use != SUBJECT_READ && use != SUBJECT_LOOK_AGAIN)) {
        add_by_keys(&w);
    } else {
        add_by_values(&w);
    }
    if (!subject_have(s, w.jobs != nullptr)) {
        json_decref(w.jobs);
        return nullptr;
    }
    return w.jobs;
}
