/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the table of people for a draft. Any thread.
 *
 * Names and columns rank the tables. But a side table such as "erased_users" looks as good as the
 * real one, so the rows of the best few have the last word. */
#include "management/draft/map_private.h"
#include "sql/table/evidence.h"

constexpr size_t NAME_BYTES = 200;
constexpr size_t CONTENDERS_MAX = 8;

/* ---- keys ---- */

static bool is_unique(const json_t *table, const char *column)
{
    return dr_json_get_flag(draft_column(table, column), "is_unique");
}

/* The unique column that foreign keys refer to. A table of people may have any but its address. */
static const char *find_unique_column(const json_t *table, bool has_people)
{
    DR_JSON_EACH (child, json_object_get(table, "children")) {
        const char *column = dr_json_get_text(json_object_get(child, "link"), "references");
        if (is_unique(table, column)) {
            return name_of(draft_column(table, column));
        }
    }
    DR_JSON_EACH (column, has_people ? columns_of(table) : nullptr) {
        if (is_unique(table, name_of(column)) && !dr_guess_is_email(table, column)) {
            return name_of(column);
        }
    }
    return nullptr;
}

/* An erasure takes a unique column for the key, even if it allows NULL. */
static void take_nullable_key(json_t *table, bool has_people)
{
    json_t *key = json_object_get(table, "key");
    const char *column =
        json_array_size(key) == 0 ? find_unique_column(table, has_people) : nullptr;
    if (column != nullptr) {
        (void)json_array_append_new(key, json_string(column));
    }
}

/* ---- by names ---- */

/* How much the table looks like that of the application's people; 0: not at all. */
static size_t rank_as_people(const json_t *outline, const json_t *t)
{
    const bool has_address = draft_own_address(t) != nullptr,
               is_staff = dr_guess_contains_staff(name_of(t));
    if (!draft_is_usable(t) || dr_guess_is_membership(t) ||
        !(dr_guess_contains_people(name_of(t)) ||
          (has_address && (is_staff || draft_is_called(t, "account"))))) {
        return 0;
    }
    const bool is_free = draft_column(t, "user_id") == nullptr || dr_guess_is_key(t, "user_id");
    const size_t signs =
        1U + 8U * is_free + 4U * has_address + 2U * !is_staff + draft_is_in_default(outline, t);
    return (signs * DR_OUTLINE_TABLES_MAX + dr_json_get_length(t, "children")) * NAME_BYTES -
           strlen(name_of(t));
}

json_t *draft_choose_people(const struct drafter *d)
{
    json_t *best = nullptr;
    DR_JSON_EACH (table, d->tables) {
        if (!is_placed(table) &&
            (draft_own_address(table) != nullptr ||
             (d->people == nullptr && draft_key_of(table) != nullptr)) &&
            rank_of(table) > rank_of(best)) {
            best = table;
        }
    }
    return best;
}

/* ---- by rows ---- */

/* A new link for dr_evidence_measure, from the key of `table` to that of `other`, which may be
 * NULL. */
static json_t *make_link(const json_t *table, const json_t *other)
{
    const char *column =
        draft_key_of(table) != nullptr ? draft_key_of(table) : draft_own_address(table);
    const bool is_number = dr_guess_has_class(draft_column(table, column), "number");
    return json_pack("{s:s, s:s, s:s, s:s*, s:s*, s:b}", "database", database_of(table), "child",
                     name_of(table), "column", column, "table", name_of(other), "references",
                     draft_key_of(other), "is_number", is_number);
}

static const json_t *key_column(const json_t *table)
{
    return draft_column(table, draft_key_of(table));
}

/* Whether a column other than the key is called like an id of `other`. */
static bool has_ids_of(const json_t *table, const json_t *other)
{
    DR_JSON_EACH (column, columns_of(table)) {
        if (column != key_column(table) && dr_guess_refers_to(column, name_of(other))) {
            return true;
        }
    }
    return false;
}

/* An empty table loses, unless the other one serves it or is only the staff. */
static bool loses_by_being_empty(const json_t *table, const json_t *other)
{
    return dr_json_get_integer(table, "rows") == 0 && dr_json_get_integer(other, "rows") > 0 &&
           dr_json_get_length(other, "children") >= dr_json_get_length(table, "children") &&
           !dr_guess_contains_staff(name_of(other)) && !has_ids_of(other, table);
}

/* Whether the table only adds something to some or all of the people in `other`. Blocks. */
static bool extends(const struct drafter *d, const json_t *table, const json_t *other)
{
    const json_t *key = key_column(table), *other_key = key_column(other);
    const json_int_t lead = dr_json_get_integer(other, "rows") - dr_json_get_integer(table, "rows");
    if (key == nullptr || other_key == nullptr || lead < 0) {
        return false;
    }
    const bool is_named =
        dr_guess_refers_to(key, name_of(other)) && !dr_guess_refers_to(other_key, name_of(other));
    DR_AUTO(json) json_t *links = json_pack("[o]", make_link(table, other));
    struct dr_err ignored = {}; /* without evidence, the names decide */
    if ((lead == 0 && !is_named) || dr_evidence_measure(d->source->url, links, &ignored) != DR_OK) {
        return false;
    }
    const json_t *link = json_array_get(links, 0);
    const json_int_t found = dr_json_get_integer(link, "found");
    const bool is_number = dr_guess_has_class(key, "number");
    return found > 0 && 2 * found >= dr_json_get_integer(link, "sampled") &&
           (!is_number || dr_guess_refers_to(key, name_of(other)));
}

static bool is_side_table(const struct drafter *d, const json_t *table, const json_t *contenders)
{
    DR_JSON_EACH (other, contenders) {
        const bool is_rival = other != table && strcmp(database_of(other), database_of(table)) == 0;
        if (is_rival && (loses_by_being_empty(table, other) || extends(d, table, other))) {
            return true;
        }
    }
    return false;
}

/* A new list of the best tables, the best first. */
static json_t *list_contenders(const struct drafter *d)
{
    json_t *contenders = json_array();
    while (json_array_size(contenders) < CONTENDERS_MAX) {
        json_t *best = draft_choose_people(d);
        if (best == nullptr) {
            break;
        }
        set_mark(best, "is_placed", true);
        (void)json_array_append(contenders, best);
    }
    DR_JSON_EACH (table, contenders) {
        set_mark(table, "is_placed", false);
    }
    return contenders;
}

/* Sets their "rows", as far as evidence counts them. One that cannot be read counts as filled. */
static enum dr_code count_rows(const struct drafter *d, const json_t *tables, struct dr_err *err)
{
    DR_AUTO(json) json_t *links = json_array();
    DR_JSON_EACH (table, tables) {
        DR_TRY(dr_json_add(links, make_link(table, nullptr), err));
    }
    DR_TRY(dr_evidence_measure(d->source->url, links, err));
    for (size_t i = 0; i < json_array_size(tables); i++) {
        json_t *rows = json_object_get(json_array_get(links, i), "rows");
        DR_TRY(dr_json_set(json_array_get(tables, i), "rows",
                           rows != nullptr ? json_incref(rows) : json_integer(1), err));
    }
    return DR_OK;
}

static enum dr_code guess_people(struct drafter *d, struct dr_err *err)
{
    DR_AUTO(json) json_t *contenders = list_contenders(d);
    d->people = json_array_get(contenders, 0);
    if (json_array_size(contenders) < 2 || !is_sql(d)) {
        return DR_OK;
    }
    DR_TRY(count_rows(d, contenders, err));
    DR_JSON_EACH (table, contenders) {
        if (!is_side_table(d, table, contenders)) {
            d->people = table;
            break;
        }
    }
    return DR_OK;
}

/* ---- by the user's word ---- */

static enum dr_code take_named_people(struct drafter *d, struct dr_err *err)
{
    const char *name = d->source->people;
    d->people = draft_find_table(d->outline, nullptr, name);
    if (d->people == nullptr && d->source->database != nullptr) {
        d->people = draft_find_table(d->outline, d->source->database, name);
    }
    if (!draft_is_usable(d->people)) {
        return dr_fail(
            err, DR_INPUT,
            "--people: there is no table %.200s; write SCHEMA.TABLE for one in another schema",
            name);
    }
    take_nullable_key(d->people, true);
    if (draft_key_of(d->people) == nullptr && draft_own_address(d->people) == nullptr) {
        return dr_fail(
            err, DR_INPUT,
            "--people: %.200s has neither a unique column nor an email address to find a "
            "person by; write the map by hand (docs/guides/erasure.md)",
            name);
    }
    return DR_OK;
}

enum dr_code draft_find_people(struct drafter *d, struct dr_err *err)
{
    json_int_t rank_max = 0;
    DR_JSON_EACH (table, d->tables) {
        take_nullable_key(table, dr_guess_contains_people(name_of(table)));
        const json_int_t rank = (json_int_t)rank_as_people(d->outline, table);
        DR_TRY(dr_json_set(table, "rank", json_integer(rank), err));
        rank_max = rank > rank_max ? rank : rank_max;
    }
    DR_TRY(d->source->people != nullptr ? take_named_people(d, err) : guess_people(d, err));
    if (d->people == nullptr) {
        return DR_OK;
    }
    return dr_json_set(d->people, "rank", json_integer(rank_max + 1), err); /* it wins each guess */
}
