/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the columns in which the independent search looks for each kind of value. Pure. */
#include <string.h>

#include "base/array.h"
#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/check/verify_private.h"
#include "sql/table/outline.h"

/* Whether the column is the key of "users", `identity` is like "user_id", and the map looks into no
 * table of that kind. */
static bool is_missed_key(const struct verifier *v, const json_t *table, const json_t *column,
                          const char *identity)
{
    const json_t *best = nullptr;
    if (!dr_guess_is_key(table, dr_json_get_string(column, "name")) ||
        strchr(identity, '.') != nullptr ||
        !dr_guess_is_id_of(identity, dr_json_get_string(table, "name"))) {
        return false;
    }
    DR_JSON_EACH (other, v->tables) {
        const char *name = dr_json_get_string(other, "name");
        if (!dr_guess_is_id_of(identity, name) || !dr_guess_contains_people(name) ||
            dr_guess_is_membership(other)) {
            continue;
        }
        if (json_object_get(json_object_get(v->mapped, name), "columns") != nullptr) {
            return false;
        }
        best = best == nullptr || strlen(name) < strlen(dr_json_get_string(best, "name")) ? other
                                                                                          : best;
    }
    return best == table;
}

static bool is_newer_than_review(const struct verifier *v, const json_t *table, const char *column)
{
    DR_JSON_EACH (row, v->command.changed) {
        if (dr_json_has_text(row, "table", dr_json_get_string(table, "name")) &&
            dr_json_has_text(row, "database", dr_json_get_string(table, "database"))) {
            return dr_json_lists(json_object_get(row, "columns"), column);
        }
    }
    return false;
}

static bool may_contain(const struct verifier *v, const struct target *t, const json_t *column,
                        const struct value_kind *kind)
{
    const char *name = kind->name, *own = dr_json_get_string(column, "name");
    const json_t *compared = json_object_get(t->mapped.columns, own);
    if ((kind->is_unique || !kind->is_id) && dr_guess_has_class(column, "text id") &&
        is_newer_than_review(v, t->table, own)) {
        return true;
    }
    if (kind->is_id) {
        return compared != nullptr ? json_object_get(compared, name) != nullptr
               : kind->of == nullptr
                   ? is_missed_key(v, t->table, column, name)
                   : dr_guess_is_loose_reference(v->index, t->table, column, kind->of);
    }
    return json_object_get(compared, name) != nullptr ||
           (strcmp(name, SUBJECT_ADDRESSES) == 0
                ? (dr_guess_has_class(column, "text other") &&
                   dr_outline_has_word(own, "email emails e_mail")) ||
                      (dr_json_get_flag(column, "is_binary") &&
                       dr_outline_has_word(own, "text body comment message description")) ||
                      dr_guess_is_email(t->table, column) ||
                      dr_guess_may_hide_values(dr_json_get_string(t->table, "name"), column)
                : dr_outline_has_word(own, name) && !dr_guess_is_about_value(own) &&
                      dr_guess_has_class(column, "text number other"));
}

/* The "when" of a polymorphic reference that the map lacks, such as owner_type = User; or NULL.
 * Adds its column to t->conditions. */
static json_t *guess_when(struct verifier *v, const struct target *t, const json_t *column,
                          const char *people)
{
    char word[DR_GUESS_WORD_BYTES];
    const char *type = people[0] != '\0' ? dr_guess_type_column(t->table, column) : nullptr;
    json_t *model = json_object_get(v->content_types, people);
    if (model == nullptr &&
        strchr(people, '_') == nullptr) { /* the model has named its table itself */
        model = json_object_get(v->content_types, dr_guess_singular(people, word));
    }
    const char *generic =
        model != nullptr ? dr_guess_content_type_column(t->table, column) : nullptr;
    if (type == nullptr && generic == nullptr) {
        return nullptr;
    }
    subject_put(&v->memory, t->conditions, generic != nullptr ? generic : type, json_null());
    return generic != nullptr
               ? json_pack("[{s:O}]", generic, model)
               : json_pack("[{s:s}, {s:s}]", type, dr_guess_singular(people, word), type, people);
}

/* The length of the kind's rare ids, if the column can hold them and has no foreign key; or 0. */
static size_t rare_bytes(const struct target *t, const json_t *column,
                         const struct value_kind *kind)
{
    const char *id = kind->rare;
    const bool is_binary = id[0] == '\\'; /* \x and two digits for each byte */
    const bool fits = dr_guess_has_class(column, "text id json other") &&
                      is_binary == dr_json_get_flag(column, "is_binary") &&
                      dr_guess_link(t->table, column) == nullptr;
    return !fits ? 0 : is_binary ? strlen(id) / 2 - 1 : strlen(id);
}

/* The column's key in command.of_others, with or without its schema; or NULL. */
static const char *find_link_of_others(const struct verifier *v, const struct target *t,
                                       const char *column)
{
    const char *schema = dr_json_get_string(t->table, "database");
    DR_AUTO(free)
    char *name = dr_asprintf("%s.%s.%s", schema, dr_json_get_string(t->table, "name"), column);
    void *entry = json_object_iter_at(v->command.of_others, name);
    if (entry == nullptr) {
        entry = json_object_iter_at(v->command.of_others, name + strlen(schema) + 1);
    }
    return json_object_iter_key(entry);
}

/* Whether a column of an SQL table may hold JSON with such a value under a telling key. Addresses
 * and rare ids are found anywhere in its text. */
static bool may_hold_in_json(const struct verifier *v, const struct target *t, const json_t *column,
                             const struct value_kind *kind)
{
    const char *database = dr_json_get_string(t->table, "database");
    const char *table = dr_json_get_string(t->table, "name");
    const json_t *excused = v->command.not_personal;
    if (v->db == nullptr || dr_json_get_flag(column, "is_binary") ||
        !(dr_guess_has_class(column, "text") || dr_guess_may_hide_values(table, column)) ||
        subject_is_excused(excused, database, table, nullptr) ||
        subject_is_excused(excused, database, table, dr_json_get_string(column, "name"))) {
        return false;
    }
    if (kind->is_id) {
        return kind->of != nullptr;
    }
    return strcmp(kind->name, SUBJECT_ADDRESSES) != 0;
}

void verify_add_probe(struct verifier *v, struct target *t, const json_t *column,
                      const struct value_kind *kind)
{
    const char *name = kind->name, *own = dr_json_get_string(column, "name");
    const json_t *compared = json_object_get(t->mapped.columns, own);
    json_t *when = nullptr;
    bool is_suggested = false, is_free = false, is_json = false;
    size_t id_bytes = 0;
    if (kind->is_id && !v->is_excluding && kind->rare[0] == '\0' &&
        subject_is_excused(v->command.unrelated, dr_json_get_string(t->table, "database"),
                           dr_json_get_string(t->table, "name"), own)) {
        return;
    }
    if (v->is_excluding) {
        is_suggested = strcmp(t->mapped.key, own) == 0 && strcmp(t->mapped.ids, name) == 0;
    } else if (!kind->is_id || t->mapped.kept == 0 || json_is_object(t->mapped.kept_ids)) {
        is_suggested = may_contain(v, t, column, kind);
        when = is_suggested || compared != nullptr
                   ? json_incref(json_object_get(compared, name))
                   : guess_when(v, t, column, dr_or_empty(kind->of));
        id_bytes = is_suggested || when != nullptr ? 0 : rare_bytes(t, column, kind);
        is_free = id_bytes > 0 || (!is_suggested && strcmp(name, SUBJECT_ADDRESSES) == 0 &&
                                   dr_guess_has_class(column, "text other"));
        is_json =
            !is_suggested && !is_free && when == nullptr && may_hold_in_json(v, t, column, kind);
        is_free |=
            is_json && !dr_guess_may_hide_values(dr_json_get_string(t->table, "name"), column);
    }
    const bool is_binary = dr_json_get_flag(column, "is_binary") && (!is_free || id_bytes > 0);
    if (is_suggested || is_free || is_json || when != nullptr) {
        DR_ARRAY_GROW(t->probe, t->probe_count, t->probe_room);
        t->probe[t->probe_count++] =
            (struct probe){.column = own,
                           .kind = kind,
                           .when = when,
                           .link = kind->is_id ? nullptr : find_link_of_others(v, t, own),
                           .is_free = is_free,
                           .is_json = is_json,
                           .is_number = dr_guess_has_class(column, "number"),
                           .is_list = dr_guess_is_list(column),
                           .is_binary = is_binary,
                           .id_bytes = (int)id_bytes};
    }
}

void verify_add_missing(struct verifier *v, json_t *list, json_t *mapped, json_t *blank)
{
    json_t *missing = json_copy(mapped), *ignored;
    const char *name;
    (void)subject_have(&v->memory, missing != nullptr || mapped == nullptr);
    for (size_t i = 0; i < json_array_size(list); i++) {
        (void)json_object_del(missing, dr_json_get_string(json_array_get(list, i), "name"));
    }
    json_object_foreach(missing, name, ignored)
    {
        subject_put(&v->memory, blank, "name", json_string(name));
        subject_push(&v->memory, list, json_deep_copy(blank));
    }
    json_decref(missing);
    json_decref(blank);
}

void verify_target_fini(struct target *t)
{
    for (size_t i = 0; i < t->probe_count; i++) {
        json_decref(t->probe[i].when);
    }
    dr_free(t->probe);
    json_decref(t->conditions);
    json_decref(t->unlisted);
}

void verify_add_target(struct verifier *v, const json_t *table, const json_t *mapped)
{
    struct target t = {.table = table,
                       .mapped = {.is_in_map = mapped != nullptr,
                                  .key = dr_json_get_string(mapped, "key"),
                                  .ids = dr_json_get_string(mapped, "ids"),
                                  .kept = dr_json_get_integer(mapped, "kept"),
                                  .kept_ids = json_object_get(mapped, "kept_ids"),
                                  .id_columns = json_object_get(mapped, "id_columns"),
                                  .columns = json_object_get(mapped, "columns")},
                       .conditions = json_object(),
                       .unlisted = json_object(),
                       .is_large = dr_json_get_integer(table, "rows") > SAMPLE_ROWS ||
                                   dr_json_get_integer(table, "bytes") > WHOLE_BYTES_MAX,
                       .has_unlisted = !v->is_excluding && dr_json_get_flag(table, "is_sampled"),
                       .has_candidates = true};
    json_t *columns = json_object_get(table, "columns");
    (void)json_object_update(t.conditions, json_object_get(mapped, "conditions"));
    verify_add_missing(v, columns, t.mapped.columns, json_pack("{s:s}", "class", "other"));
    for (size_t i = 0; i < json_array_size(columns); i++) {
        for (size_t k = 0; k < v->command.kind_count; k++) {
            if (json_object_size(v->command.kind[k].set) > 0) {
                verify_add_probe(v, &t, json_array_get(columns, i), &v->command.kind[k]);
            }
        }
    }
    if (!dr_json_get_flag(table, "is_unfilled") &&
        (t.probe_count > 0 || t.has_unlisted || (mapped != nullptr && !v->is_excluding))) {
        v->target[v->target_count++] = t;
    } else {
        verify_target_fini(&t);
    }
}
