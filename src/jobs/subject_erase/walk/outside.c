/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the values that outside places will get. It calls nobody. The search's thread. */
#include "engine/outside/outside.h"
#include "base/unicode.h"
#include "base/words.h"
#include "data/warning.h"
#include "jobs/subject_erase/walk/search.h"

/* The values that the lookup would search a store for, so none that somebody else has too. If some
 * are missing, it warns and clears *is_complete. */
static json_t *collect(struct subject_search *s, const struct dr_subject_place *p, uint32_t lookup,
                       bool *is_complete)
{
    DR_AUTO(json) json_t *tuples = json_array(), *people = json_object();
    struct dr_subject_place one = *p;
    one.lookup += lookup;
    one.lookup_count = 1;
    struct subject_values values = {.tuples = tuples, .people = people};
    struct subject_site site = {.place = &one, .sharing = p->sharing, .values = &values};
    const bool is_pending = one.lookup->source != nullptr && one.lookup->source->is_pending;
    if (!is_pending && subject_values_make(s, &site) && p->sharing == DR_SUBJECT_UNDECIDED) {
        *is_complete = false;
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s: values of %s are left out, because somebody else has them too; give the entry "
                "\"shared: keep\" or \"shared: erase\"",
                p->name, one.lookup->term->field);
    }
    if (!site.is_searched || site.is_partial) {
        *is_complete = false;
        dr_warn(s->warnings, DR_WARN_NOT_SEARCHED,
                "%s: %s is not known for everybody in this request", p->name,
                one.lookup->term->field);
    }
    json_t *texts = json_array();
    DR_JSON_EACH (tuple, tuples) {
        json_t *text = json_array_get(tuple, 0);
        if (!subject_is_mask(s, json_string_value(text))) {
            subject_push(s, texts, json_incref(text));
        }
    }
    return texts;
}

/* The site's column with the lookup's values, if it names an account or is a key, and the erasure
 * removes those values. Otherwise NULL. */
static const char *vacated_column(const struct subject_site *site,
                                  const struct dr_subject_lookup *l)
{
    const char *name = l->term->piece[0].text;
    if (l->source == nullptr) {
        name = subject_identity_field(site, name);
    }
    if (site->table == nullptr || site->is_mention || name == nullptr ||
        (l->source != nullptr && l->source != site->place) || subject_rows_are_sifted(site, name) ||
        !(site->is_person || dr_is_same_text(name, subject_key_of(site)))) {
        return nullptr;
    }
    return site->action == DR_SUBJECT_DELETE || json_object_get(site->place->mask, name) != nullptr
               ? name
               : nullptr;
}

/* During the undo period, the person may sign up again, or somebody else may get their id. Appends
 * selections for subject_rows_are_gone that would show it. */
static void add_vacated(struct subject_search *s, const struct dr_subject_lookup *l,
                        const json_t *texts, json_t *selections)
{
    DR_AUTO(set) struct dr_set sent = {};
    DR_JSON_EACH (text, texts) {
        (void)dr_set_add_text(&sent, json_string_value(text));
    }
    for (uint32_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        const char *column = vacated_column(site, l);
        DR_AUTO(json) json_t *keys = json_array();
        DR_JSON_EACH (row, column != nullptr ? subject_source_items(site) : nullptr) {
            const char *value = dr_json_get_string(row, column);
            if (dr_set_has_text(&sent, value)) {
                subject_push(s, keys, json_pack("[s]", value));
            }
        }
        if (json_array_size(keys) > 0) {
            subject_push(s, selections,
                         json_pack("{s:s, s:s, s:s, s:[s], s:O}", "store", site->place->url,
                                   "database", site->table->schema, "table",
                                   site->table->listed_name, "keys_columns", column, "keys", keys));
        }
    }
}

/* An address that is only written in the person's rows may not be theirs, so it is not sent. */
static void warn_of_unsent(struct subject_search *s, const struct dr_subject_place *p, json_t *sent)
{
    DR_AUTO(json) json_t *unsent = json_object();
    DR_JSON_MEMBERS (value, kind, s->other_addresses) {
        if (strcmp(json_string_value(kind), SUBJECT_ADDRESSES) == 0) {
            subject_put(s, unsent, value, json_true());
        }
    }
    DR_AUTO(str) struct dr_str folded = {};
    bool gets_addresses = false;
    DR_JSON_MEMBERS (name, texts, sent) {
        DR_JSON_EACH (text, texts) {
            dr_unicode_fold(json_string_value(text), json_string_length(text), &folded);
            gets_addresses |= strchr(dr_str_text(&folded), '@') != nullptr;
            (void)json_object_del(unsent, dr_str_text(&folded));
        }
    }
    if (gets_addresses && json_object_size(unsent) > 0) {
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s: further addresses in the person's rows that are not sent: %zu; add their "
                "column to \"send\", or let the entries of people and addresses find each other",
                p->name, json_object_size(unsent));
    }
}

void subject_outside_collect(struct subject_search *s)
{
    (void)json_array_clear(s->outside);
    (void)json_array_clear(s->sent);
    (void)json_object_clear(s->vacated);
    for (uint32_t i = 0; subject_ok(s) && i < s->map->outside_count; i++) {
        const struct dr_subject_place *p = &s->map->outside[i];
        json_t *sent = json_object();
        size_t count = 0;
        bool is_complete = true;
        for (uint32_t k = 0; k < p->lookup_count; k++) {
            json_t *texts = collect(s, p, k, &is_complete);
            count += json_array_size(texts);
            subject_put(s, sent, p->lookup[k].term->field, texts);
            if (s->is_erasing && p->sharing != DR_SUBJECT_SHARED_ERASE) {
                add_vacated(s, &p->lookup[k], texts,
                            subject_member(s->vacated, p->name, json_array));
            }
        }
        warn_of_unsent(s, p, sent);
        subject_push(s, s->sent, sent);
        subject_push(s, s->outside,
                     json_pack("{ss ss sb sI sb ss sn sn si sn}", "place", p->name, "party",
                               p->store, "early", p->is_early, "values", (json_int_t)count,
                               "complete", is_complete, "status",
                               count > 0 ? "pending" : "nothing to send", "confirmed_by", "at",
                               "attempts", 0, "error"));
        if (s->is_erasing && !dr_outside_has_party(p->store)) {
            subject_fail(s, DR_INPUT, "%s: the configuration has no such party under \"outside\"",
                         p->where);
        }
        if (s->is_erasing && p->is_early && count > 0) {
            dr_warn(s->warnings, DR_WARN_ABOUT_UNDO,
                    "%s is outside the stores and is told early; a rollback cannot undo that",
                    p->name);
        }
    }
}
