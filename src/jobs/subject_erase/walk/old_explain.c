/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the meanings that the walk gives to the links of a map without "links", so that
 * `subject convert` can write them down. It is a search for nobody, so it reads no rows. */
#include "jobs/subject_erase/walk/search.h"

/* NULL if the schema says what the link refers to. */
static const char *name_target(struct subject_search *s, const struct subject_link *l)
{
    if (l->is_declared || l->key->is_implied) {
        return nullptr;
    }
    const struct dr_sql_foreign_key target = {.columns.count = l->key->columns.count,
                                              .child_column = l->key->parent_column};
    return subject_link_name(s, l->parent->table, &target);
}

/* An older map passes "shared" on to the children, while a link needs its own. */
static enum dr_subject_sharing sharing_of(const struct subject_search *s,
                                          const struct subject_link *l,
                                          enum dr_subject_meaning meaning)
{
    if (meaning == DR_SUBJECT_OWNER && l->parent->action == DR_SUBJECT_DELETE &&
        subject_is_plainly_deleted(s, l->table)) {
        return DR_SUBJECT_SHARED_ERASE;
    }
    if (l->child == nullptr || l->child->is_mention || l->child->action == DR_SUBJECT_KEEP) {
        return DR_SUBJECT_UNDECIDED;
    }
    return l->child->sharing;
}

/* Adds the link to `links`, by its store and name. Where roots disagree, it has no meaning. */
static void explain_link(struct subject_search *s, const struct subject_link *l, json_t *links)
{
    const struct subject_reference r = {l->parent->table, l->table, .key = l->key};
    const char *store = l->parent->place->store, *name = subject_link_name(s, l->table, l->key);
    const char *key = dr_arena_printf(s->arena, "%s\n%s", store, name);
    const bool only_clears = l->child != nullptr && l->child->is_mention;
    const enum dr_subject_meaning meaning = only_clears ? DR_SUBJECT_MENTION : l->meaning;
    const char *word = dr_subject_meaning_name(meaning);
    json_t *known = json_object_get(links, key);
    if (known == nullptr) {
        const char *shared = dr_subject_sharing_name(sharing_of(s, l, meaning));
        subject_put(s, links, key,
                    json_pack("{s:s, s:s, s:s, s:s*, s:s*, s:b}", "store", store, "link", name,
                              "meaning", word, "to", name_target(s, l), "shared", shared,
                              "is_guessed", subject_role_given(s, &r) == SUBJECT_NO_ROLE));
    } else if (!dr_json_has_text(known, "meaning", word) && !subject_leads_back(s, l, false)) {
        subject_put(s, known, "meaning",
                    json_string(dr_subject_meaning_name(DR_SUBJECT_NO_MEANING)));
    }
}

/* An older map never follows a key upwards, except by a place with "find", which stays. */
static void explain_parents(struct subject_search *s, const struct subject_site *site,
                            json_t *links)
{
    for (uint32_t i = 0; i < site->table->foreign_key_count; i++) {
        const char *name = subject_link_name(s, site->table, &site->table->foreign_key[i]);
        const char *key = dr_arena_printf(s->arena, "%s\n%s", site->place->store, name);
        if (json_object_get(links, key) == nullptr &&
            site->table->foreign_key[i].columns.count > 0) {
            subject_put(s, links, key,
                        json_pack("{s:s, s:s, s:s, s:b}", "store", site->place->store, "link", name,
                                  "meaning", dr_subject_meaning_name(DR_SUBJECT_UNRELATED),
                                  "is_guessed", true));
        }
    }
}

/* With "links", the rows of a masked person go unless a place keeps them. */
static bool needs_place_to_stay(const struct subject_search *s, const struct subject_link *l)
{
    return l->child != nullptr && !l->child->is_listed && l->child->action == DR_SUBJECT_KEEP &&
           subject_is_anchor(s, l->parent->table);
}

static json_t *explain(struct subject_search *s)
{
    DR_AUTO(json) json_t *links = json_object(), *kept = json_object();
    json_t *people = json_object(), *mentions = json_array();
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        explain_link(s, l, links);
        if (needs_place_to_stay(s, l)) {
            subject_put(s, kept, subject_record_table(s, l->child),
                        json_pack("{s:s, s:s, s:s}", "root", l->parent->root->name, "table",
                                  subject_shown_name(s, l->parent->root, l->table), "reason",
                                  l->child->reason));
        }
    }
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->table != nullptr && !site->is_mention) {
            explain_parents(s, site, links);
        }
        if (subject_site_starts_at_identity(site) && site->place->traits->can_hold_people) {
            subject_put(s, people, site->name, json_boolean(site->is_person));
        }
        if (site->is_mention && site->root != site) {
            subject_push(s, mentions, json_string(site->name));
        }
    }
    return json_pack("{s:O, s:o, s:o, s:O}", "links", links, "people", people, "mentions", mentions,
                     "kept", kept);
}

enum dr_code subject_explain_map(const struct dr_subject_map *map, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *nobody = json_array();
    struct subject_search s = {.map = map, .people = nobody, .keeps_connections = true};
    subject_search_run(&s);
    *out = subject_ok(&s) ? explain(&s) : nullptr;
    (void)subject_have(&s, *out != nullptr);
    const enum dr_code rc = subject_ok(&s) ? DR_OK : dr_fail_as(err, s.rc, &s.err);
    subject_tables_close(&s);
    subject_search_fini(&s);
    return rc;
}
