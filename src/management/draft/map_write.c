/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a drafted map as YAML: the places, the questions, and then the links that need none. It
 * writes names and counts, and never a value of a row. Pure. */
#include "base/named.h"
#include "management/draft/map_private.h"

constexpr size_t LINE_BYTES = 100;

static const char heading[] =
    "# What has a review does nothing. Correct it if need be, and remove the review to confirm "
    "it.\n"
    "#   owner: the row is the person's      same_person: both rows, or this address, are the "
    "person\n"
    "#   mention: the column becomes NULL    unrelated: nothing happens\n"
    "#   undecided: replace this word with one of the four\n"
    "# Add caches and files under places, and then run drover subject review --map FILE\n"
    "version: 3\n";

/* Writes "review: >-" and the words of `text` in lines below it. */
static void add_review(struct dr_str *out, const char *text, int indent)
{
    size_t used = LINE_BYTES;
    dr_str_addf(out, "%*sreview: >-", indent, "");
    for (size_t bytes = 0; *text != '\0'; text += bytes + strspn(text + bytes, " \n")) {
        bytes = strcspn(text, " \n");
        if (used + bytes >= LINE_BYTES) {
            dr_str_addf(out, "\n%*s", indent + 1, "");
            used = (size_t)indent + 1;
        }
        dr_str_addf(out, " %.*s", (int)bytes, text);
        used += bytes + 1;
    }
    dr_str_addc(out, '\n');
}

// NOLINTNEXTLINE(misc-no-recursion)
void draft_add_places(struct dr_str *out, json_t *places, int indent)
{
    DR_JSON_MEMBERS (name, place, places) {
        const bool is_block = json_object_get(place, "review") != nullptr ||
                              json_object_get(place, "children") != nullptr ||
                              json_object_get(place, "find") != nullptr;
        dr_str_addf(out, "%*s", indent, "");
        draft_add_name(out, name);
        dr_str_add(out, is_block ? ":\n" : ": ");
        if (!is_block) {
            draft_add_value(out, place);
            dr_str_addc(out, '\n');
            continue;
        }
        DR_JSON_MEMBERS (key, value, place) {
            if (strcmp(key, "review") == 0) {
                add_review(out, json_string_value(value), indent + 2);
            } else if (strcmp(key, "children") == 0 && json_object_size(value) > 0) {
                dr_str_addf(out, "%*schildren:\n", indent + 2, "");
                draft_add_places(out, value, indent + 4);
            } else {
                dr_str_addf(out, "%*s%s: ", indent + 2, "", key);
                draft_add_value(out, value);
                dr_str_addc(out, '\n');
            }
        }
    }
}

/* ---- links ---- */

static const char *name_target(const struct drafter *d, const struct candidate *c)
{
    if (c->identity != nullptr) {
        return c->identity;
    }
    /* A user may change the meaning to same_person, which needs the target. */
    const bool may_be_same = c->goes_up && c->proposal.question != NO_QUESTION;
    const bool is_same = c->proposal.meaning == DR_SUBJECT_SAME_PERSON;
    if (c->key == nullptr || (c->foreign_key != nullptr && !is_same && !may_be_same)) {
        return nullptr;
    }
    return dr_arena_printf(d->arena, "%s.%s", draft_table_name(d, c->parent), c->key);
}

static void add_link(const struct drafter *d, const struct candidate *c, struct dr_str *out)
{
    const char *to = name_target(d, c);
    DR_AUTO(str) struct dr_str evidence = {};
    DR_AUTO(json)
    json_t *item = to == nullptr ? json_string(c->name)
                                 : json_pack("{s:s, s:s, s:O*, s:s*}", "link", c->name, "to", to,
                                             "when", c->when, "confirmed_by", c->confirmed_by);
    if (c->proposal.question != NO_QUESTION) {
        draft_add_evidence(c, &evidence);
    }
    dr_str_add(out, "        - ");
    draft_add_value(out, item);
    dr_str_addf(out, "%s%s\n", evidence.len > 0 ? "  # " : "", dr_str_text(&evidence));
}

/* `group` has the indexes of candidates with the same proposal. */
static void add_entry(const struct drafter *d, const json_t *group, struct dr_str *out)
{
    const struct proposal p = d->candidate[json_integer_value(json_array_get(group, 0))].proposal;
    dr_str_addf(out, "    - %s:\n", dr_subject_meaning_name(p.meaning));
    DR_JSON_EACH (index, group) {
        add_link(d, &d->candidate[json_integer_value(index)], out);
    }
    if (p.sharing != DR_SUBJECT_UNDECIDED) {
        dr_str_addf(out, "      shared: %s\n", dr_subject_sharing_name(p.sharing));
    }
    if (p.question != NO_QUESTION) {
        add_review(out, draft_question_text(p.question), 6);
    }
}

static void add_settled(const struct drafter *d, struct proposal wanted, struct dr_str *out)
{
    DR_AUTO(json) json_t *group = json_array();
    for (size_t i = 0; i < d->count; i++) {
        const struct proposal p = d->candidate[i].proposal;
        if (d->candidate[i].is_touched && p.question == NO_QUESTION &&
            p.meaning == wanted.meaning && p.sharing == wanted.sharing) {
            dr_json_push(&group, json_integer((json_int_t)i));
        }
    }
    if (json_array_size(group) > 0) {
        add_entry(d, group, out);
    }
}

static void add_links(struct drafter *d, struct dr_str *out)
{
    DR_AUTO(str) struct dr_str entries = {};
    DR_AUTO(json) json_t *groups = draft_group_questions(d);
    DR_JSON_EACH (group, groups) {
        add_entry(d, group, &entries);
    }
    for (struct proposal p = {.meaning = DR_SUBJECT_OWNER}; p.meaning < DR_SUBJECT_MEANINGS;
         p.meaning++) {
        for (p.sharing = DR_SUBJECT_UNDECIDED; p.sharing <= DR_SUBJECT_SHARED_KEEP; p.sharing++) {
            add_settled(d, p, &entries);
        }
    }
    dr_str_add(out, "links:\n  ");
    draft_add_name(out, d->store);
    dr_str_addf(out, ":%s\n%s", entries.len > 0 ? "" : " []", dr_str_text(&entries));
}

/* ---- the file ---- */

/* Comments on what may be personal, and is not in the map. */
static void add_gaps(const struct drafter *d, struct dr_str *out)
{
    DR_JSON_EACH (table, d->tables) {
        DR_AUTO(json) json_t *personal = draft_personal_columns(table);
        for (size_t i = 0; !is_placed(table) && i < d->count; i++) {
            const struct candidate *c = &d->candidate[i];
            for (size_t n = json_array_size(personal);
                 c->table == table && c->is_touched && n-- > 0;) {
                if (strcmp(json_string_value(json_array_get(personal, n)), c->column) == 0) {
                    (void)json_array_remove(personal, n);
                }
            }
        }
        if (json_array_size(personal) > 0 && !is_placed(table)) {
            dr_str_add(out, "# Needs a link, an entry, or a reason under not_personal: ");
            draft_add_table(out, d->outline, table);
            draft_add_names(out, ", with ", personal);
            dr_str_addc(out, '\n');
        }
    }
    for (size_t i = 0; !is_sql(d) && i < d->count; i++) {
        if (d->candidate[i].is_touched && !draft_has_lookup(d, &d->candidate[i])) {
            dr_str_add(out, "# Not linked: ");
            draft_add_name(out, d->candidate[i].name);
            dr_str_addc(out, '\n');
        }
    }
}

/* Comments on the columns that may refer to the person's rows, but cannot be links. */
static void add_misfits(const struct drafter *d, struct dr_str *out)
{
    DR_JSON_EACH (misfit, d->misfits) {
        const json_t *table = json_object_get(misfit, "table");
        const json_t *parent = json_object_get(misfit, "parent");
        if (is_placed(parent)) {
            dr_str_add(out, "# Not linked: ");
            draft_add_column(out, d->outline, table, dr_json_get_text(misfit, "column"));
            dr_str_addf(out, ": %s ", dr_json_get_text(misfit, "reason"));
            draft_add_table(out, d->outline, parent);
            dr_str_addc(out, '\n');
        }
    }
}

static json_t *list_identities(const struct drafter *d)
{
    DR_AUTO(set) struct dr_set names = {};
    json_t *identities = json_array();
    DR_JSON_EACH (table, d->people_roots) {
        (void)dr_set_add_text(&names, draft_own_address(table) != nullptr ? "email" : nullptr);
    }
    for (size_t i = 0; i < d->count; i++) {
        (void)dr_set_add_text(&names,
                              d->candidate[i].is_touched ? d->candidate[i].identity : nullptr);
    }
    (void)dr_set_add_text(&names, draft_key_identity(d));
    for (size_t i = 0; i < names.count; i++) {
        dr_json_push(&identities, json_string(dr_set_key(&names, i, nullptr)));
    }
    return identities;
}

void draft_write_map(struct drafter *d, struct dr_str *out)
{
    DR_AUTO(json) json_t *identities = list_identities(d), *places = draft_make_places(d);
    dr_str_add(out, heading);
    draft_add_names(out, "identities: [", identities);
    dr_str_add(out, "]\n");
    if (!dr_named_is_name(d->source->url)) {
        dr_str_add(out, "stores:\n");
        draft_add_store(out, "  ", d->store, d->source->url);
    }
    if (is_sql(d)) {
        add_links(d, out);
    }
    dr_str_add(out, json_object_size(places) > 0 ? "places:\n" : "places: {}\n");
    add_gaps(d, out);
    add_misfits(d, out);
    draft_add_places(out, places, 2);
}
