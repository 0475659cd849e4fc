/* SPDX-License-Identifier: Apache-2.0 */
/* The checks that need a survey and that several kinds share. Pure. */
#include "engine/plan/plan_private.h"

#include <inttypes.h>
#include <string.h>

#include "base/redact.h"
#include "base/suggest.h"
#include "data/consent.h"
#include "data/warning.h"
#include "engine/plan/walk.h"
#include "engine/plan/whole.h"
#include "sql/table/guard.h"

const char *dr_plan_short_name(const struct dr_plan *p, const struct dr_collection *c)
{
    size_t length = strlen(p->request->database);
    bool is_inside = strncmp(c->name, p->request->database, length) == 0 && c->name[length] == '.';
    return is_inside ? c->name + length + 1 : "";
}

const struct dr_collection *dr_plan_find(const struct dr_plan *p, const char *name)
{
    for (uint32_t i = 0; i < p->survey->collection_count; i++) {
        if (strcmp(dr_plan_short_name(p, &p->survey->collection[i]), name) == 0) {
            return &p->survey->collection[i];
        }
    }
    return nullptr;
}

bool dr_plan_is_wanted(const struct dr_plan *p, const struct dr_collection *c)
{
    const struct dr_names *named = &p->request->collections;
    for (uint32_t i = 0; i < named->count; i++) {
        if (strcmp(named->name[i], dr_plan_short_name(p, c)) == 0) {
            return true;
        }
    }
    return named->count == 0;
}

enum dr_code dr_plan_guard_names(const struct dr_plan *p, struct dr_err *err)
{
    const struct dr_names *named = &p->request->collections;
    for (uint32_t i = 0; i < named->count; i++) {
        if (dr_plan_find(p, named->name[i]) == nullptr) {
            struct dr_candidates names = {.wanted = named->name[i]};
            for (uint32_t k = 0; k < p->survey->collection_count; k++) {
                dr_candidates_add(&names, dr_plan_short_name(p, &p->survey->collection[k]));
            }
            return dr_fail(err, DR_NOT_FOUND, "%s.%s: no such collection%s", p->request->database,
                           named->name[i], dr_candidates_text(&names));
        }
    }
    return DR_OK;
}

/* The least that a sample leaves likely, or NULL if the matches were counted. */
static const json_t *at_least(const struct dr_plan *p, const struct dr_collection *c)
{
    const json_t *facts = json_object_get(json_object_get(p->extra, "collections"), c->name);
    return json_object_get(json_object_get(facts, "filter"), "at_least");
}

bool dr_plan_is_estimate(const struct dr_plan *p, const struct dr_collection *c)
{
    return at_least(p, c) != nullptr;
}

enum dr_code dr_plan_guard_filter(const struct dr_plan *p, const struct dr_collection *c,
                                  const char *item, struct dr_err *err)
{
    if (c->filter_error != nullptr) {
        return dr_fail(err, DR_INPUT, "%s: %s", c->name, c->filter_error);
    }
    const bool selects_none = c->selected == DR_EXTENT_COUNTED && c->rows_matched == 0;
    if (selects_none || dr_plan_accept_share(p, c)) {
        return DR_OK;
    }
    if (c->selected != DR_EXTENT_COUNTED) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_ALL, err,
            "%s: every %s may be selected: the count failed, and no %s was found that "
            "stays; set ‹whole_collection›: true if that is intended, or let the count "
            "finish (for an SQL server, raise read_timeout in the URL)",
            c->name, item, item);
    }
    if (dr_plan_is_estimate(p, c)) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_ALL, err,
            "%s: the filter matches every %s that was sampled, and perhaps all %" PRIu64
            "; set ‹whole_collection›: true if that is intended%s",
            c->name, item, c->rows_total, dr_plan_earlier_shares_text(p, c));
    }
    return DR_REFUSE_WITHOUT(DR_CONSENT_ALL, err,
                             "%s: the filter matches every %s (%" PRIu64
                             "); set ‹whole_collection›: true if that is intended%s",
                             c->name, item, c->rows_total, dr_plan_earlier_shares_text(p, c));
}

bool dr_plan_may_keep_all(const struct dr_collection *c, uint64_t referenced)
{
    return c->referenced == DR_EXTENT_COUNTED ? referenced > 0 && referenced >= c->rows_matched
                                              : c->referenced != DR_EXTENT_PART;
}

static enum dr_code refuse_hidden(const struct dr_plan *p, struct dr_err *err)
{
    for (uint32_t i = 0; i < p->survey->collection_count; i++) {
        const struct dr_collection *c = &p->survey->collection[i];
        if (c->sight == DR_SEES_ALL || !dr_plan_is_wanted(p, c)) {
            continue;
        }
        const enum dr_code rc = DR_REFUSE_WITHOUT(
            DR_CONSENT_ROW_SECURITY, err,
            "%s: row security shows this login no row at all, so rows may be due that "
            "it cannot see; use a login that sees them, such as one with BYPASSRLS, or "
            "set ‹allow_row_security›: true if this login has no rows",
            c->name);
        DR_TRY(dr_causes_defer(p->request->causes, rc, err));
    }
    return dr_causes_raise(p->request->causes, err);
}

enum dr_code dr_plan_guard_sight(struct dr_plan *p, bool takes_all, struct dr_err *err)
{
    const struct dr_collection *first = nullptr;
    uint32_t count = 0;
    bool is_believed = p->request->allow_row_security;
    for (uint32_t i = 0; i < p->survey->collection_count; i++) {
        const struct dr_collection *c = &p->survey->collection[i];
        if (c->sight == DR_SEES_ALL || !dr_plan_is_wanted(p, c)) {
            continue;
        }
        first = count++ == 0 ? c : first;
        /* A job that may take all of the login's rows finds none on the next night. */
        const bool may_be_emptied =
            c->sight == DR_SEES_OWN && (takes_all || dr_plan_may_find_none(p));
        is_believed = is_believed || c->rows_total > 0 || may_be_emptied;
    }
    if (first == nullptr) {
        return DR_OK;
    }
    if (!is_believed) {
        return refuse_hidden(p, err);
    }
    const char *names = count == 1
                            ? first->name
                            : dr_plan_text(p, "%s and %" PRIu32 " more", first->name, count - 1);
    dr_warn(p->warnings, DR_WARN_ROW_SECURITY,
            "row security applies to %s: rows that are hidden from this login stay, and "
            "rows that it may only read block the run",
            names);
    return DR_OK;
}

/* In an SQLite layout, a table has the whole name of its collection. */
static bool is_erased_too(const void *arg, const char *schema, const char *table)
{
    const struct dr_plan *p = arg;
    for (uint32_t i = 0; i < p->survey->collection_count; i++) {
        const struct dr_collection *c = &p->survey->collection[i];
        if (strcmp(c->name, table) == 0 || (strcmp(p->survey->database, schema) == 0 &&
                                            strcmp(dr_plan_short_name(p, c), table) == 0)) {
            return dr_plan_is_wanted(p, c) && !c->is_view;
        }
    }
    return false;
}

enum dr_code dr_plan_guard_collection(const struct dr_plan *p, const struct dr_collection *c,
                                      struct dr_err *err)
{
    if (c->is_view) {
        return dr_fail(
            err, DR_REFUSED,
            "%s is a view and holds no data; name the tables or collections that it reads from",
            c->name);
    }
    if (c->is_system) {
        return dr_fail(err, DR_REFUSED, "%s belongs to the database system and is never deleted",
                       c->name);
    }
    if (c->refusal != nullptr) {
        (void)dr_fail(err, DR_REFUSED, "%s: %s", c->name, c->refusal);
        return dr_withhold_from(err, c->withheld, DR_REFUSED);
    }
    const struct dr_sql_intent intent = {
        .events = p->request->mask != nullptr
                      ? DR_SQL_ON_UPDATE
                      : DR_SQL_ON_DELETE | (p->request->irreversible ? 0 : DR_SQL_ON_INSERT),
        .children = c->keeps_parents ? DR_CHILDREN_KEEP_PARENTS : DR_CHILDREN_IGNORED,
        .allows_triggers = p->request->allow_triggers,
        .covers = is_erased_too,
        .arg = p,
        .causes = p->request->causes};
    DR_TRY(dr_sql_guard(c->obstacles, c->name, &intent, err));
    if (c->has_triggers && p->request->mask == nullptr && !p->request->allow_triggers) {
        return DR_REFUSE_WITHOUT(DR_CONSENT_TRIGGERS, err,
                                 "%s has triggers, and what they change is not archived; set "
                                 "‹allow_triggers›: true to let them run",
                                 c->name);
    }
    if (!p->request->irreversible && (p->can & DR_CAN_RESTORE) == 0) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s: this store cannot put items back; set ‹irreversible›: true to delete "
                       "without undo",
                       c->name);
    }
    return DR_OK;
}

/* By how much the plan's total may be too high because of samples. */
static uint64_t count_doubtful(const struct dr_plan *p)
{
    uint64_t doubtful = 0;
    for (uint32_t i = 0; i < p->part_count; i++) {
        const struct dr_plan_part *part = p->part[i];
        const json_t *least = part->surveyed == nullptr ? nullptr : at_least(p, part->surveyed);
        if (least != nullptr && part->estimated > (uint64_t)json_integer_value(least)) {
            doubtful += part->estimated - (uint64_t)json_integer_value(least);
        }
    }
    return doubtful;
}

enum dr_code dr_plan_guard_items(const struct dr_plan *p, struct dr_err *err)
{
    uint64_t limit = p->request->max_items;
    uint64_t tuned = p->request->tuning.max_items;
    if (limit == 0 || (tuned != 0 && tuned < limit)) {
        limit = tuned;
    }
    uint64_t doubtful = count_doubtful(p);
    /* What cannot be told now is counted when it runs. */
    if (limit == 0 || p->estimated - doubtful <= limit || p->is_upper_bound) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "%s: %s%" PRIu64 " %s would be %s, ‹max_items› allows %" PRIu64
                   "; narrow the job or raise ‹max_items›",
                   p->target, doubtful > 0 ? "about " : "", p->estimated,
                   p->request->kind->say.items, p->request->kind->say.done, limit);
}
