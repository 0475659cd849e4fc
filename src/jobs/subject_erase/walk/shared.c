/* SPDX-License-Identifier: Apache-2.0 */
/* Asks whether somebody else has a value too, before it is used to find further items: the id of a
 * shared address, that of all guests, or the name of a default avatar. */
#include <fnmatch.h>
#include <string.h>

#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/search.h"

constexpr int THIRD_PARTIES_MAX = 10000;

bool subject_is_placeholder(const char *text)
{
    return dr_guess_is_placeholder(text, strlen(text));
}

static bool has_item(const struct subject_site *site, const char *id, size_t bytes)
{
    return !site->is_mention && site->place->elements == nullptr &&
           !dr_set_has(site->withheld, id, bytes) &&
           (dr_set_has(&site->seen.ids, id, bytes) || dr_set_has(&site->claimed, id, bytes));
}

bool subject_share_items(const struct subject_site *a, const struct subject_site *b)
{
    const struct dr_subject_place *p = a->place, *q = b->place;
    return a->table == b->table &&
           (a->table != nullptr ||
            (strcmp(p->url, q->url) == 0 &&
             strcmp(dr_or_empty(p->database), dr_or_empty(q->database)) == 0 &&
             strcmp(dr_or_empty(p->table), dr_or_empty(q->table)) == 0));
}

bool subject_is_own(const struct subject_search *s, const struct dr_sql_table *t, const char *id,
                    size_t bytes)
{
    for (size_t i = 0; i < s->site_count; i++) {
        if (s->site[i]->table == t && has_item(s->site[i], id, bytes)) {
            return true;
        }
    }
    return false;
}

void subject_note_third_party(struct subject_search *s, const struct dr_sql_table *t, json_t *row,
                              const char *id, size_t bytes)
{
    struct subject_rowset *rows = &s->table[subject_table_index(s, t)].third_parties;
    if (rows->ids.count < THIRD_PARTIES_MAX) {
        subject_rowset_add(rows, row, id, bytes);
    }
}

bool subject_claim_third_parties(struct subject_search *s)
{
    bool is_any = false;
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        const struct dr_set *ids =
            site->table != nullptr && !site->is_mention
                ? &s->table[subject_table_index(s, site->table)].third_parties.ids
                : nullptr;
        for (size_t n = 0, bytes = 0; ids != nullptr && n < ids->count; n++) {
            const char *id = dr_set_key(ids, n, &bytes);
            is_any |=
                dr_set_has(&site->seen.ids, id, bytes) && dr_set_add(&site->claimed, id, bytes);
        }
    }
    for (size_t i = 0; is_any && i < s->table_count; i++) {
        subject_rowset_fini(&s->table[i].third_parties);
    }
    return is_any;
}

/* ---- asking the source ---- */

struct probe {
    struct subject_search *search;
    const struct subject_site *source;
    const char *const *path;
    uint32_t count;
    json_t *taken;
    const json_t *asked; /* the combinations that may be taken */
};

/* An address that somebody has only claimed is not theirs. */
static bool is_unconfirmed(const struct probe *p, const json_t *row)
{
    const struct dr_subject_place *place = p->source->place;
    for (const struct dr_subject_lookup *l = place->lookup; l < place->lookup + place->lookup_count;
         l++) {
        if (dr_is_same_text(l->term[0].field, p->path[0]) && !subject_lookup_is_confirmed(l, row)) {
            return true;
        }
    }
    return false;
}

static void take_item(void *arg, json_t *row, const char *id, size_t bytes)
{
    const struct probe *p = arg;
    const struct dr_sql_table *t = p->source->table;
    const char *elements = p->source->place->elements;
    bool is_own =
        t != nullptr ? subject_is_own(p->search, t, id, bytes) : has_item(p->source, id, bytes);
    if (elements != nullptr && !subject_is_within(p->path[0], elements)) {
        is_own = dr_set_has(&p->source->seen.ids, id, bytes);
    }
    if (is_own || is_unconfirmed(p, row)) {
        return;
    }
    DR_AUTO(json) json_t *theirs = json_object();
    subject_combine(p->search, row, p->path, p->count, theirs);
    DR_JSON_MEMBERS (value, tuple, theirs) {
        if (json_object_get(p->asked, value) != nullptr) {
            subject_put(p->search, p->taken, value, json_incref(tuple));
        }
    }
    if (t != nullptr && elements == nullptr) {
        subject_note_third_party(p->search, t, row, id, bytes);
    }
}

static void combine_each(struct subject_search *s, const json_t *items, const char *const *path,
                         uint32_t count, json_t *set)
{
    DR_JSON_EACH (item, items) {
        subject_combine(s, item, path, count, set);
    }
}

/* Shows take_item the items that have the values of one of `items`. */
static void ask_by_fields(struct probe *p, const json_t *items)
{
    struct dr_subject_term term[DR_KEY_PARTS_MAX];
    struct dr_subject_place place = *p->source->place;
    struct dr_subject_lookup lookup = {.source = p->source->place, .term = term};
    for (; lookup.term_count < p->count; lookup.term_count++) {
        const char *path = p->path[lookup.term_count];
        term[lookup.term_count] = (struct dr_subject_term){
            .field = path, .where = place.where, .piece_count = 1, .piece = {{path, true}}};
    }
    place.lookup = &lookup;
    place.lookup_count = 1;
    subject_site_stand_in(p->search, p->source, &place, items, take_item, p);
}

/* The pattern for the keys that the lookup finds for anybody. In the arena. */
static const char *widen_template(struct subject_search *s, const struct dr_subject_lookup *l)
{
    DR_AUTO(str) struct dr_str pattern = {};
    for (uint32_t i = 0; i < l->term->piece_count; i++) {
        const struct dr_subject_piece *piece = &l->term->piece[i];
        if (piece->is_reference) {
            dr_str_addc(&pattern, '*');
            continue;
        }
        for (const char *at = piece->text; *at != '\0'; at++) {
            if (l->by != DR_SUBJECT_BY_PATTERN && strchr("*?[]\\", *at) != nullptr) {
                dr_str_addc(&pattern, '\\');
            }
            dr_str_addc(&pattern, *at);
        }
    }
    return dr_arena_strdup(s->arena, dr_str_text(&pattern));
}

/* Keys cannot be searched by their contents, so this shows take_item everybody's. */
static void ask_by_patterns(struct probe *p)
{
    struct dr_subject_place place = *p->source->place;
    DR_AUTO(free) struct dr_subject_term *term = dr_calloc(place.lookup_count, sizeof *term);
    DR_AUTO(free) struct dr_subject_lookup *lookup = dr_calloc(place.lookup_count, sizeof *lookup);
    for (uint32_t i = 0; i < place.lookup_count; i++) {
        term[i] =
            (struct dr_subject_term){.where = place.where,
                                     .piece_count = 1,
                                     .piece = {{widen_template(p->search, &place.lookup[i])}}};
        lookup[i] = (struct dr_subject_lookup){
            .by = DR_SUBJECT_BY_PATTERN, .term_count = 1, .term = &term[i]};
    }
    place.lookup = lookup;
    DR_AUTO(json) json_t *anybody = json_pack("[{}]");
    subject_site_stand_in(p->search, p->source, &place, anybody, take_item, p);
}

/* Asking a bucket would mean reading everybody's objects. */
bool subject_can_ask_for_owners(const struct subject_site *source)
{
    const bool *finds_by = source->place->traits->finds_by;
    return finds_by[DR_SUBJECT_BY_FIELDS] || finds_by[DR_SUBJECT_BY_PATTERN];
}

/* Adds to p.taken what other items of the source have in common with one of `items`, if it can be
 * asked. Also adds placeholders, and what an erasure that can be undone has shared. Notes the other
 * rows as third parties. */
static void probe(struct probe p, const json_t *items)
{
    const bool *finds_by = p.source->place->traits->finds_by;
    DR_AUTO(json) json_t *asked = json_object();
    combine_each(p.search, items, p.path, p.count, asked);
    p.asked = asked;
    if (finds_by[DR_SUBJECT_BY_FIELDS]) {
        ask_by_fields(&p, items);
    } else if (finds_by[DR_SUBJECT_BY_PATTERN] && json_object_size(asked) > 0) {
        ask_by_patterns(&p);
    }
    DR_JSON_MEMBERS (id, tuple, asked) {
        if (subject_is_placeholder(id)) {
            subject_put(p.search, p.taken, id, json_true());
        }
    }
    subject_pick_undoable(p.search, p.source, p.path, p.count, true, asked, p.taken);
}

static bool is_unique(const struct subject_site *source, const char *const *path, uint32_t count)
{
    const char *key = subject_key_of(source) != nullptr ? subject_key_of(source) : "key";
    for (uint32_t i = 0; source->table == nullptr && i < count; i++) {
        if (strcmp(path[i], key) == 0) {
            return true;
        }
    }
    return source->table != nullptr && subject_is_unique(source->table, path, count);
}

/* As record.c names identifiers. */
static void add_name(const struct subject_site *source, const char *path, struct dr_str *name)
{
    dr_str_addf(name, "%s%s%s%s", name->len > 0 ? "\n" : "", source != nullptr ? source->name : "",
                source != nullptr ? "." : "", path);
}

const json_t *subject_shared_values(struct subject_search *s, struct subject_site *source,
                                    const char *const *path, uint32_t count)
{
    DR_AUTO(str) struct dr_str name = {};
    for (uint32_t i = 0; i < count; i++) {
        add_name(source, path[i], &name);
    }
    if (subject_ok(s) && json_object_get(s->shared_values, name.data) == nullptr &&
        !is_unique(source, path, count)) {
        json_t *known = json_object_get(s->known, name.data);
        DR_AUTO(json) json_t *items = json_copy(subject_source_items(source));
        json_t *taken = json_object();
        if (known != nullptr) {
            subject_push(s, items, json_pack("{s:O}", path[0], known));
        }
        if (subject_have(s, items != nullptr)) {
            probe((struct probe){s, source, path, count, .taken = taken}, items);
        }
        if (!subject_can_ask_for_owners(source)) { /* so anybody may have them */
            combine_each(s, items, path, count, taken);
        }
        (void)json_object_update(taken, json_object_get(s->archived_shared, name.data));
        subject_put(s, s->shared_values, name.data, taken);
    }
    return json_object_get(s->shared_values, dr_str_text(&name));
}

/* ---- lookups, backwards ---- */

const char *subject_identity_field(const struct subject_site *site, const char *identity)
{
    for (uint32_t k = 0; site->root == site && k < site->place->lookup_count; k++) {
        const struct dr_subject_term *t = subject_identity_term(&site->place->lookup[k]);
        if (t != nullptr && strcmp(t->piece[0].text, identity) == 0) {
            return t->field;
        }
    }
    return nullptr;
}

struct inversion {
    struct subject_search *search;
    const struct dr_subject_lookup *lookup;
    const char *path[DR_SUBJECT_TERMS_MAX * DR_SUBJECT_PIECES_MAX]; /* of each reference */
    const json_t *item;
    json_t *values, *sources; /* {PATH: TEXT}; and each such object that would find the item */
};

/* Tries every way in which the pieces of a term can spell `text`. NULL starts the term. */
// NOLINTNEXTLINE(misc-no-recursion): once for each piece
static void invert(struct inversion *v, uint32_t term, uint32_t piece, uint32_t path,
                   const char *text)
{
    const struct dr_subject_lookup *l = v->lookup;
    const struct dr_subject_term *t = &l->term[term];
    if (term == l->term_count) {
        subject_push(v->search, v->sources, json_copy(v->values));
    } else if (text == nullptr) {
        DR_AUTO(json) json_t *texts = json_array();
        subject_extract(v->search, v->item, dr_or_empty(t->field), texts);
        for (size_t i = 0; i < json_array_size(texts); i++) {
            text = json_string_value(json_array_get(texts, i));
            invert(v, term, 0, path,
                   t->type != DR_SUBJECT_BOOLEAN ? text
                   : strchr("1t", *text)         ? "true"
                                                 : "false");
        }
    } else if (piece < t->piece_count) {
        const struct dr_subject_piece *p = &t->piece[piece];
        const bool is_last = piece + 1 == t->piece_count && l->by != DR_SUBJECT_BY_PREFIX;
        for (size_t all = strlen(text), bytes = is_last ? all : 1; bytes <= all; bytes++) {
            DR_AUTO(free) char *part = dr_asprintf("%.*s", (int)bytes, text);
            if (p->is_reference
                    ? !subject_is_placeholder(part) &&
                          json_object_set_new(v->values, v->path[path], json_string(part)) == 0
                    : (l->by == DR_SUBJECT_BY_PATTERN ? fnmatch(p->text, part, 0)
                                                      : strcmp(p->text, part)) == 0) {
                invert(v, term, piece + 1, path + p->is_reference, text + bytes);
            }
        }
    } else {
        invert(v, term + 1, 0, path, nullptr);
    }
}

/* The store is only asked for values that the people's own items lack. */
static void ask_source(struct inversion *v, struct subject_site *source, uint32_t count,
                       json_t *items, json_t *found)
{
    struct subject_search *s = v->search;
    DR_AUTO(json) json_t *own = json_object(), *taken = json_object(), *values = json_object();
    DR_AUTO(json) json_t *sources = json_array(), *unknown = json_array(), *wanted = json_object();
    const json_t *shared =
        v->lookup->source != nullptr ? subject_shared_values(s, source, v->path, count) : nullptr;
    const char *id;
    json_t *item;
    DR_JSON_EACH (row, subject_source_items(source)) {
        subject_combine(s, row, v->path, count, own);
    }
    v->values = values;
    v->sources = sources;
    json_object_foreach(items, id, v->item)
    {
        (void)json_array_clear(sources);
        invert(v, 0, 0, 0, nullptr);
        DR_JSON_EACH (candidate, sources) {
            DR_AUTO(json) json_t *one = json_object();
            subject_combine(s, candidate, v->path, count, one);
            const char *value = dr_or_empty(json_object_iter_key(json_object_iter(one)));
            if (json_object_get(own, value) == nullptr) {
                subject_push(s, unknown, json_incref(candidate));
                subject_put(s, subject_member(wanted, value, json_object), id, json_true());
            } else if (json_object_get(shared, value) != nullptr) {
                subject_put(s, found, id, json_false());
            }
        }
    }
    probe((struct probe){s, source, v->path, count, .taken = taken}, unknown);
    json_object_foreach(taken, id, item)
    {
        (void)json_object_update(found, json_object_get(wanted, id));
    }
}

void subject_find_for_others(struct subject_search *s, const struct dr_subject_lookup *l,
                             json_t *items, json_t *found)
{
    for (size_t i = 0; json_object_size(items) > 0 && i < s->map->place_count; i++) {
        struct subject_site *site = s->site[i];
        struct inversion v = {.search = s, .lookup = l};
        uint32_t count = 0;
        bool gives = l->source != nullptr ? l->source == site->place
                                          : site->is_person || subject_is_lead(s, site);
        for (const struct dr_subject_term *t = l->term; t < l->term + l->term_count; t++) {
            for (uint32_t k = 0; gives && k < t->piece_count; k++) {
                v.path[count] = l->source != nullptr
                                    ? t->piece[k].text
                                    : subject_identity_field(site, t->piece[k].text);
                gives = !t->piece[k].is_reference || v.path[count++] != nullptr;
            }
        }
        if (gives && count <= DR_SUBJECT_TERMS_MAX) {
            ask_source(&v, site, count, items, found);
        }
    }
}

/* ---- patterns ---- */

struct stems {
    struct subject_search *search;
    const struct subject_site *site;
    const char *column, *where;
    json_t *stems;
};

static void check_stem(void *arg, json_t *row, const char *id, size_t bytes)
{
    const struct stems *c = arg;
    DR_AUTO(str) struct dr_str value = {};
    const char *text = dr_json_get_text(row, c->column);
    dr_str_add(&value, text != nullptr ? text : "");
    (void)subject_decode_bytes(c->site, c->column, &value);
    for (size_t n = 1; n <= value.len; n++) {
        if (json_object_getn(c->stems, value.data, n) != nullptr &&
            !subject_is_own(c->search, c->site->table, id, bytes)) {
            subject_fail(
                c->search, DR_REFUSED,
                "%s: another %s begins with the person's and the same separator, so this "
                "could name what belongs to somebody else; list them under \"keys\", or use an id",
                c->where, c->column);
        }
    }
}

static void check_column(struct stems c)
{
    const struct dr_sql_table *t = c.site->table;
    const struct dr_sql_column *column = t != nullptr ? dr_sql_table_column(t, c.column) : nullptr;
    const char *separator = json_string_value(json_object_iter_value(json_object_iter(c.stems)));
    if (column != nullptr && separator != nullptr &&
        (column->logical == DR_LOGICAL_TEXT || column->logical == DR_LOGICAL_BINARY)) {
        subject_rows_with(c.search, t, c.column, separator, check_stem, &c);
    }
}

void subject_check_stems(struct subject_search *s, const struct dr_subject_lookup *l,
                         const char *path, json_t *stems)
{
    if (l->source != nullptr) {
        check_column((struct stems){s, s->site[l->source->index], path, l->term[0].where, stems});
    }
    for (size_t i = 0; l->source == nullptr && i < s->map->place_count; i++) {
        for (uint32_t k = 0; s->site[i]->table != nullptr && k < s->site[i]->place->lookup_count;
             k++) {
            const struct dr_subject_term *t = subject_identity_term(&s->site[i]->place->lookup[k]);
            if (t != nullptr && strcmp(t->piece[0].text, path) == 0) {
                check_column((struct stems){s, s->site[i], t->field, l->term[0].where, stems});
            }
        }
    }
}

/* ---- what only archives know ---- */

void subject_drop_taken(struct subject_search *s, const struct subject_site *source,
                        const char *field, json_t *values)
{
    DR_AUTO(json) json_t *items = json_pack("[{s:O}]", field, values);
    DR_AUTO(json) json_t *taken = json_object();
    DR_AUTO(json) json_t *rest = json_array();
    if (subject_have(s, items != nullptr)) {
        probe((struct probe){s, source, &field, 1, .taken = taken}, items);
    }
    for (size_t i = 0; i < json_array_size(values); i++) {
        if (json_object_get(taken, json_string_value(json_array_get(values, i))) == nullptr) {
            subject_push(s, rest, json_incref(json_array_get(values, i)));
        }
    }
    (void)json_array_clear(values);
    (void)subject_have(s, json_array_extend(values, rest) == 0);
}

static void drop_taken_identity(struct subject_search *s, const char *identity, json_t *values)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        const bool names_people = site->is_person || subject_is_lead(s, site);
        for (uint32_t k = 0; names_people && k < site->place->lookup_count; k++) {
            const struct dr_subject_term *t = subject_identity_term(&site->place->lookup[k]);
            if (t != nullptr && strcmp(t->piece[0].text, identity) == 0) {
                subject_drop_taken(s, site, t->field, values);
            }
        }
    }
}

const json_t *subject_recalled_values(struct subject_search *s, struct subject_site *source,
                                      const char *path)
{
    DR_AUTO(str) struct dr_str name = {};
    add_name(source, path, &name);
    json_t *recalled = json_object_get(s->recalled, dr_str_text(&name));
    if (subject_ok(s) && recalled != nullptr && json_object_get(s->usable, name.data) == nullptr) {
        json_t *values = json_copy(recalled);
        if (source != nullptr) {
            subject_drop_taken(s, source, path, values);
        } else {
            drop_taken_identity(s, path, values);
        }
        subject_put(s, s->usable, name.data, values);
    }
    return json_object_get(s->usable, dr_str_text(&name));
}
