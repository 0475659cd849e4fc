/* SPDX-License-Identifier: Apache-2.0 */
/* Adds the children and the certificate's step to the plan, and says what it does. Pure. */
#include <string.h>

#include "data/warning.h"
#include "engine/job/children.h"
#include "engine/plan/builder.h"
#include "jobs/subject_erase/kind_private.h"

static bool has_relatives(const struct subject_site *site)
{
    const struct dr_sql_table *t = site->table;
    return site->is_related || t->child_count + t->foreign_key_count + t->trigger_count > 0 ||
           t->dialect == DR_SQL_SQLITE;
}

/* Whether their jobs may touch the same items, or depend on each other's. */
static bool are_related(const struct subject_site *a, const struct subject_site *b)
{
    if (strcmp(a->place->url, b->place->url) != 0) {
        return false;
    }
    if (a->table != nullptr) {
        return a->table == b->table || (has_relatives(a) && has_relatives(b));
    }
    return a->place->table == nullptr || strcmp(a->place->table, b->place->table) == 0;
}

/* Gives the same number to steps of one stage that must keep their order. An item's undo has to
 * know whether the item that it was found from is back. */
static size_t *find_chains(const struct subject_erasure *e)
{
    size_t *chain = dr_calloc(e->step_count + 1, sizeof *chain);
    for (size_t i = 0; i < e->step_count; i++) {
        const struct subject_site *site = e->step[i].site;
        chain[i] = i;
        for (size_t k = i; k-- > 0 && e->step[k].stage == e->step[i].stage;) {
            const size_t joined = chain[k];
            if (joined == chain[i] || !(are_related(e->step[k].site, site) ||
                                        subject_is_found_from(&e->search, e->step[k].site, site))) {
                continue;
            }
            for (size_t n = 0; n < i; n++) {
                chain[n] = chain[n] == joined ? i : chain[n];
            }
        }
    }
    return chain;
}

/* The steps of a chain run in their order, and are undone in the reverse one. */
static int64_t step_before(const size_t *chain, size_t i)
{
    for (size_t k = i; k-- > 0;) {
        if (chain[k] == chain[i]) {
            return (int64_t)k + 1;
        }
    }
    return 0;
}

static void add_child(struct dr_plan *p, const struct subject_erasure *e, const size_t *chain,
                      size_t i)
{
    const struct subject_step *step = &e->step[i];
    const bool is_again = step->stage == SUBJECT_STAGE_LOOK_AGAIN;
    const struct dr_child child = {
        .node = dr_plan_text(p, "%.100s", step->site->place->store),
        .title = dr_plan_text(
            p, "%s %s", is_again ? "look again in" : dr_subject_action_name(step->site->action),
            step->site->name),
        .stage = step->stage,
        .job = step->job,
        .estimated = step->estimated,
        .is_repeated = is_again,
        .wait_for = step_before(chain, i)};
    const int64_t number = dr_plan_add_child(p, &child);
    if (child.wait_for != 0 && !p->has_failed) {
        dr_plan_undo_after(p, child.wait_for, number);
    }
}

/* The numbers of the sites whose jobs must take their rows out of the way of the head's family. */
static json_t *blockers_json(const struct subject_search *s, const struct subject_site *head)
{
    json_t *numbers = json_array();
    for (size_t i = 0; head->action == DR_SUBJECT_DELETE && i < s->site_count; i++) {
        const struct subject_site *other = s->site[i];
        if (subject_must_follow(s, head->root, other)) {
            const struct subject_site *owner = other->has_own_job ? other : other->root;
            dr_json_push(&numbers, json_integer((json_int_t)owner->index));
        }
    }
    return numbers;
}

/* {"site": NUMBER, "again": BOOL, "tables": {NAME IN ITS CERTIFICATE: NUMBER},
 *  "blockers": [NUMBER]} */
static json_t *step_json(struct subject_search *s, const struct subject_step *step)
{
    const struct subject_site *head = step->site;
    json_t *tables = json_object();
    for (size_t i = 0; head->table != nullptr && i < s->site_count; i++) {
        if (s->site[i]->root == head->root && s->site[i]->action == DR_SUBJECT_DELETE &&
            !s->site[i]->is_unreached && head->action == DR_SUBJECT_DELETE) {
            dr_json_put(&tables, subject_shown_name(s, head, s->site[i]->table),
                        json_integer((json_int_t)i));
        }
    }
    for (size_t i = 0; json_object_size(tables) > 0 && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        const struct dr_sql_table partition = {.schema = l->key->child_schema,
                                               .listed_name = l->key->child_table};
        if (l->key->root_table != nullptr && l->child != nullptr && l->child->root == head->root &&
            l->child->action == DR_SUBJECT_DELETE) {
            dr_json_put(&tables, subject_shown_name(s, head, &partition),
                        json_integer((json_int_t)l->child->index));
        }
    }
    return json_pack("{s:I, s:b, s:o, s:o}", "site", (json_int_t)head->index, "again",
                     step->stage == SUBJECT_STAGE_LOOK_AGAIN, "tables", tables, "blockers",
                     blockers_json(s, head));
}

/* Takes the reference of `command`. */
static void add_own_step(struct dr_plan *p, enum subject_stage stage, const char *node,
                         const char *title, json_t *command)
{
    const char *undo = p->request->irreversible ? nullptr : "{\"" SUBJECT_RUNNER "\":\"withdraw\"}";
    (void)dr_plan_add_step(p, &(struct dr_plan_step){.kind = DR_STEP_COPY,
                                                     .node = node,
                                                     .query = dr_plan_json_text(p, command),
                                                     .rollback_query = undo,
                                                     .stage = stage,
                                                     .is_estimate_known = true,
                                                     .title = title});
}

/* {"SCHEMA.TABLE.COLUMN": the kind of ids in it} for the links without a decision. */
static json_t *undecided_json(const struct subject_search *s)
{
    json_t *all = json_object();
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (l->meaning == DR_SUBJECT_NO_MEANING && l->key->columns.count == 1) {
            DR_AUTO(free)
            char *name = dr_asprintf("%s.%s.%s", l->table->schema, l->table->listed_name,
                                     l->key->child_column[0]);
            dr_json_put(&all, name,
                        json_sprintf("%s.%s", l->parent->name, l->key->parent_column[0]));
        }
    }
    return all;
}

/* Returns the number of steps. */
static size_t add_searches(struct dr_plan *p, struct subject_search *s)
{
    DR_AUTO(json) json_t *commands = subject_verify_commands(s);
    const size_t count = json_array_size(commands);
    for (size_t i = 0; i < count; i++) {
        json_t *command = json_array_get(commands, i);
        const char *store = dr_plan_text(p, "%.100s", dr_json_get_text(command, "name"));
        subject_put(s, command, "undecided", undecided_json(s));
        add_own_step(p, SUBJECT_STAGE_VERIFY, store, "search for what is left",
                     json_incref(command));
    }
    return count;
}

static json_t *site_json(struct dr_plan *p, const struct subject_search *s,
                         const struct subject_site *site)
{
    const struct dr_sql_table *t = site->table;
    const char *database = t != nullptr ? t->schema : site->place->database;
    const char *table = t != nullptr ? t->listed_name : site->place->table;
    if (database != nullptr && table != nullptr) {
        table = dr_plan_text(p, "%s.%s", database, table);
    }
    const uint64_t count = site->count - subject_count_repeated(s, site) - site->counted_elsewhere;
    json_t *json = json_pack(
        "{s:s*, s:s, s:s, s:s, s:s?, s:I, s:b, s:I, s:I, s:b}", "table", table, "place", site->name,
        "store", site->place->store, "action", dr_subject_action_name(site->action), "reason",
        site->reason, "count", (json_int_t)count, "searched",
        site->is_searched && !site->is_partial, "root", (json_int_t)site->root->index, "shared",
        (json_int_t)site->shared, "keeps_shared", site->sharing == DR_SUBJECT_SHARED_KEEP);
    dr_json_put(&json, "blocked", json_integer((json_int_t)site->blocked));
    dr_json_put(&json, "counted_elsewhere", json_integer((json_int_t)site->counted_elsewhere));
    dr_json_put(&json, "is_unreached", json_boolean(site->is_unreached));
    return json;
}

/* The last step knows all that the certificate needs, and what outside parties get. */
static void add_certificate(struct dr_plan *p, struct subject_erasure *e, size_t searches)
{
    struct subject_search *s = &e->search;
    json_t *sites = json_array();
    json_t *steps = json_array();
    for (size_t i = 0; i < s->site_count; i++) {
        dr_json_push(&sites, site_json(p, s, s->site[i]));
    }
    for (size_t i = 0; i < e->step_count; i++) {
        dr_json_push(&steps, step_json(s, &e->step[i]));
    }
    json_t *command =
        json_pack("{s:s, s:O, s:O, s:s?, s:I, s:o, s:o}", SUBJECT_RUNNER, "certify", "people",
                  json_object_get(p->request->json, "people_count"), "found",
                  json_object_get(p->facts, "found"), "note", p->request->note, "undo_days",
                  (json_int_t)(p->request->irreversible ? 0 : p->request->archive_days), "sites",
                  sites, "steps", steps);
    dr_json_put(&command, e->finishes != 0 ? SUBJECT_KEY_FINISH : "job",
                e->finishes != 0
                    ? json_pack("{s:I, s:I, s:O*}", "finishes", (json_int_t)e->finishes,
                                SUBJECT_KEY_DOUBTED, (json_int_t)e->doubted, "not_found_again",
                                e->not_found_again)
                    : json_incref(e->job));
    (void)json_object_set(command, "tier_rows", e->tier_rows);
    dr_json_put(&command, "searches", json_integer((json_int_t)searches));
    dr_json_put(&command, "sources", subject_list_sources(s));
    dr_json_put(&command, SUBJECT_KEY_PARENTS, json_incref(s->left_parents));
    dr_json_put(&command, SUBJECT_KEY_COPIES, json_incref(s->left_copies));
    dr_json_put(&command, SUBJECT_KEY_UNSEARCHED, json_incref(s->unsearched));
    dr_json_put(&command, SUBJECT_KEY_LINKS,
                json_pack("{s:O, s:O, s:O}", "links", s->decided_links, SUBJECT_KEY_OPEN_LINKS,
                          s->open_links, "unused_identities", s->unused_identities));
    dr_json_put(&command, "schema_reviewed", json_boolean(e->map->reviewed != nullptr));
    dr_json_put(&command, "unreviewed", json_incref(e->unreviewed));
    dr_json_put(&command, "unmasked", json_incref(e->unmasked));
    dr_json_put(&command, "changed", json_incref(e->changed));
    dr_json_put(&command, SUBJECT_KEY_REPEATED, json_incref(e->repeated));
    dr_json_put(&command, "others", json_integer((json_int_t)s->others));
    dr_json_put(&command, SUBJECT_KEY_REFUSED, json_incref(s->refused));
    if (e->map->outside_count > 0) {
        (void)json_object_update_new(command, json_pack("{sO sO sO sO*}", "outside", s->outside,
                                                        "sent", s->sent, "vacated", s->vacated,
                                                        "repeats", e->repeats));
    }
    add_own_step(p, SUBJECT_STAGE_CERTIFY, "drover", "write the certificate", command);
}

static void add_scope(struct dr_plan *p, const struct subject_erasure *e)
{
    const struct subject_search *s = &e->search;
    DR_AUTO(str) struct dr_str missing = {};
    uint64_t counts[DR_SUBJECT_KEEP + 1] = {};
    uint64_t held = 0, shared = 0;
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        const uint64_t left_out = site->held + site->blocked + site->counted_elsewhere;
        counts[site->action] += site->count > left_out ? site->count - left_out : 0;
        const uint64_t repeated = subject_count_repeated(s, site);
        held += site->held > repeated ? site->held - repeated : 0;
        shared += site->shared;
    }
    dr_plan_add_scope(p, "found", "%s to delete, %s to mask and %s to keep",
                      dr_plan_count_text(p, counts[DR_SUBJECT_DELETE] - e->overlap),
                      dr_plan_count_text(p, counts[DR_SUBJECT_MASK]),
                      dr_plan_count_text(p, counts[DR_SUBJECT_KEEP]));
    DR_JSON_EACH (row, e->tier_rows) {
        dr_plan_add_scope(
            p, "cold tier",
            "%s: %s to delete, %s to mask and %s to keep, when the erasure becomes final",
            dr_json_get_string(row, "table"),
            dr_plan_count_text(p, dr_json_get_count(row, "delete")),
            dr_plan_count_text(p, dr_json_get_count(row, "mask")),
            dr_plan_count_text(p, dr_json_get_count(row, "keep")));
    }
    if (e->cleared > 0) {
        dr_plan_add_scope(p, "also", "other rows that lose their reference to a deleted row: %s",
                          dr_plan_count_text(p, e->cleared));
    }
    if (s->others > 0) {
        dr_plan_add_scope(p, "also", "other people whose items are changed or shared: %s",
                          dr_plan_count_text(p, s->others));
    }
    if (subject_count_blocked(s) > 0) {
        dr_plan_add_scope(p, "also", "rows of the person that stay because of an open link: %s",
                          dr_plan_count_text(p, subject_count_blocked(s)));
    }
    if (shared > 0) {
        dr_plan_add_scope(p, "also", "items that stay, because they also belong to others: %s",
                          dr_plan_count_text(p, shared));
    }
    dr_plan_add_scope(p, "note",
                      "there is no transaction across stores; after a crash or an outage, the rest "
                      "is finished");
    if (held > 0) {
        dr_warn(p->warnings, DR_WARN_ITEMS_STAY, "items that stay because of a legal hold: %s",
                dr_plan_count_text(p, held));
    }
    dr_subject_print_not_found(p->facts, &missing);
    if (missing.len > 0) {
        dr_warn(p->warnings, DR_WARN_NOT_FOUND, "%s", missing.data);
    }
    dr_warnings_add_all(p->warnings, s->warnings);
}

static void print_places(const struct dr_plan *p, uint64_t rows_max, struct dr_str *out)
{
    dr_subject_print_places(p->facts, out);
}

enum dr_code subject_erasure_plan(struct dr_plan *p, struct dr_err *err)
{
    struct subject_erasure *e = p->request->details;
    const uint64_t own = p->request->max_items, tuned = p->request->tuning.max_items;
    const uint64_t most = own == 0 || (tuned != 0 && tuned < own) ? tuned : own;
    uint64_t estimated = 0;
    p->facts = subject_search_json(&e->search);
    subject_finish_limit_people(e, p->facts, "people");
    subject_finish_limit_people(e, p->facts, "found");
    (void)json_object_set(p->facts, "retired", e->retired);
    (void)json_object_set(p->facts, "tier_rows", e->tier_rows);
    if (p->facts == nullptr) {
        return dr_fail_text(err);
    }
    for (size_t i = 0; i < e->step_count; i++) {
        estimated += e->step[i].estimated;
    }
    if (e->is_replay && estimated == 0 && e->finishes == 0) {
        return DR_OK; /* nobody is back */
    }
    DR_AUTO(free) size_t *chain = find_chains(e);
    for (size_t i = 0; i < e->step_count; i++) {
        add_child(p, e, chain, i);
    }
    if (most != 0 && estimated > most) {
        return dr_fail(err, DR_REFUSED,
                       "%s: %s items are selected, which is more than ‹max_items› allows",
                       p->target, dr_plan_count_text(p, estimated));
    }
    if (most != 0 && e->uncounted != nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "%s: its items could not be counted, so the limit cannot be kept; add an "
                       "index, raise read_timeout in the URL of an SQL server, or leave out "
                       "‹max_items›",
                       e->uncounted->name);
    }
    add_certificate(p, e, add_searches(p, &e->search));
    add_scope(p, e);
    p->print_details = print_places;
    return subject_ok(&e->search) ? DR_OK : dr_fail_text(err);
}
