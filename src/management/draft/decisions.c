/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the "links" of a map with an outline: which decisions name nothing, and which links have
 * none. Pure. */
#include "management/draft/draft_private.h"

static void add_finding(json_t *findings, const char *type, bool fails, const char *text,
                        json_t *about)
{
    (void)json_object_update_new(
        about, json_pack("{s:s, s:b, s:s}", "type", type, "fails", fails, "text", text));
    (void)json_array_append_new(findings, about);
}

static json_t *describe_entry(const struct dr_subject_link *entry)
{
    return json_pack("{s:s, s:s, s:s, s:[s]}", "link", entry->name, "where", entry->where, "table",
                     entry->table, "columns", entry->column);
}

/* The check of a draft goes by its proposals, so that each question is reported only once. */
static void mark_link(json_t *table, json_t *link, const struct dr_subject_link *entry)
{
    const bool owns = entry->proposed == DR_SUBJECT_OWNER ||
                      (entry->proposed == DR_SUBJECT_SAME_PERSON && !entry->goes_up);
    set_mark(link, "is_decided", true);
    if (!dr_json_get_flag(link, "is_owner")) { /* in another map */
        set_mark(link, "is_owner", owns);
        set_mark(link, "is_mention", !owns);
    }
    DR_JSON_EACH (name, columns_of(link)) {
        set_mark(draft_column(table, json_string_value(name)), "is_decided", true);
    }
}

/* Sets is_used[] for the entries that name a foreign key. */
static void mark_foreign_keys(const json_t *outline, const struct dr_subject_map *m,
                              const char *url, bool *is_used)
{
    DR_JSON_EACH (table, json_object_get(outline, "tables")) {
        DR_JSON_EACH (link, links_of(table)) {
            DR_AUTO(str) struct dr_str columns = {};
            draft_add_link_columns(link, &columns);
            const struct dr_subject_link *entry = dr_subject_find_link(
                m, url, database_of(table), name_of(table), dr_str_text(&columns));
            if (entry != nullptr && entry->when == nullptr) {
                mark_link(table, link, entry);
                is_used[entry - m->link] = true;
            } else if (!dr_json_get_flag(link, "is_owner")) {
                set_mark(link, "is_mention", true);
            }
        }
    }
}

/* Whether the outline may lack the table, because it is of another database of the same server. */
static bool may_be_elsewhere(const json_t *outline, const char *name)
{
    return strchr(name, '.') != nullptr && draft_store(outline)->identity.is_server_wide;
}

/* Marks a link that has no foreign key. Returns what is wrong with it, or NULL. */
static const char *mark_named(const json_t *outline, const struct dr_subject_link *entry)
{
    json_t *table = draft_find_table(outline, nullptr, entry->table);
    DR_AUTO(json) json_t *columns = dr_subject_link_columns(entry->column);
    if (table == nullptr) {
        return may_be_elsewhere(outline, entry->table) ? nullptr : "is in no table of the store";
    }
    DR_JSON_EACH (name, columns) {
        if (draft_column(table, json_string_value(name)) == nullptr) {
            return "is not a column of that table";
        }
        set_mark(draft_column(table, json_string_value(name)), "is_decided", true);
    }
    if (entry->to_table == nullptr) {
        const bool has_effect =
            entry->identity != nullptr || entry->proposed == DR_SUBJECT_UNRELATED;
        return has_effect ? nullptr : "has no foreign key; say under \"to\" what it refers to";
    }
    const json_t *parent = draft_find_table(outline, nullptr, entry->to_table);
    if (parent == nullptr) {
        return may_be_elsewhere(outline, entry->to_table) ? nullptr
                                                          : "refers to a table that is missing";
    }
    DR_AUTO(json) json_t *keys = dr_subject_link_columns(entry->to_column);
    DR_JSON_EACH (name, keys) {
        if (draft_column(parent, json_string_value(name)) == nullptr) {
            return "refers to a column that is missing";
        }
    }
    DR_AUTO(json)
    json_t *link = json_pack("{s:O, s:s, s:s}", "columns", columns, "database", database_of(parent),
                             "table", name_of(parent));
    if (entry->when == nullptr && json_array_append((json_t *)links_of(table), link) == 0) {
        (void)draft_add_child(outline, table, link);
        mark_link(table, link, entry);
    }
    return nullptr;
}

void draft_mark_links(json_t *outline, const struct dr_subject_map *m, const char *url,
                      json_t *findings)
{
    if (url == nullptr) {
        return;
    }
    DR_AUTO(free) bool *is_used = dr_calloc(m->link_count + 1, sizeof *is_used);
    set_mark(outline, "needs_decisions", true);
    mark_foreign_keys(outline, m, url, is_used);
    for (uint32_t i = 0; i < m->link_count; i++) {
        const struct dr_subject_link *entry = &m->link[i];
        if (strcmp(entry->url, url) != 0) {
            continue;
        }
        const char *mistake = is_used[i] ? nullptr : mark_named(outline, entry);
        if (mistake != nullptr) {
            add_finding(findings, "missing", true, mistake, describe_entry(entry));
        } else if (entry->proposed == DR_SUBJECT_NO_MEANING && entry->review == nullptr) {
            add_finding(findings, "undecided", false,
                        "is undecided, so an erasure that meets it is not verified",
                        describe_entry(entry));
        }
    }
}

void draft_find_undecided(const json_t *outline, json_t *findings)
{
    const bool is_needed = dr_json_get_flag(outline, "needs_decisions");
    DR_JSON_EACH (table, is_needed ? json_object_get(outline, "tables") : nullptr) {
        DR_JSON_EACH (link, links_of(table)) {
            const bool touches = dr_json_get_flag(table, "is_placed") ||
                                 dr_json_get_flag(draft_parent(outline, link), "is_placed");
            if (!touches || dr_json_get_flag(link, "is_decided") || draft_is_ours(table)) {
                continue;
            }
            DR_AUTO(str) struct dr_str name = {};
            if (!draft_is_in_default(outline, table)) {
                dr_str_addf(&name, "%s.", database_of(table));
            }
            dr_str_addf(&name, "%s.", name_of(table));
            draft_add_link_columns(link, &name);
            add_finding(
                findings, "undecided", true,
                "has no decision; list it under \"links\" as owner, mention, same_person or "
                "unrelated",
                json_pack("{s:s, s:s, s:s, s:O}", "link", name.data, "database", database_of(table),
                          "table", name_of(table), "columns", columns_of(link)));
        }
    }
}
