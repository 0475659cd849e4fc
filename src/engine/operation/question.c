/* SPDX-License-Identifier: Apache-2.0 */
/* Words the questions, and chooses their answers. Any thread. */
#include "engine/operation/question.h"

#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "base/words.h"
#include "engine/kind.h"
#include "engine/operation/show.h"
#include "engine/plan/totals.h"
#include "engine/plan/warnings.h"
#include "store/description.h"

constexpr size_t WHAT_BYTES = 1024;
constexpr size_t ITEMS_BYTES = 768;
constexpr int FEW_ITEMS = 100;

json_t *dr_question_create(const char *text, const char *target)
{
    return json_pack("{s:o, s:o}", "text", dr_show_text_json(text), "target",
                     dr_show_text_json(target));
}

json_t *dr_question_about(const char *text, const struct dr_op *op)
{
    json_t *question = dr_question_create(text, op->target);
    const char *dot = strchr(op->target, '.');
    /* The name of a bucket or a host has dots too. */
    if (dot != nullptr && dot[1] != '\0' && dr_is_listed(dr_show_noun(op), "rows documents")) {
        dr_json_put(&question, "table", dr_show_text_json(dot + 1));
    }
    if (strcmp(dr_kinds_words(op->kind)->verb, "erase") == 0) { /* its target is "1 person" */
        dr_json_put(&question, "table", json_string("yes"));
    }
    /* A restore overwrites nothing. */
    if (op->source_op != 0 && op->items_estimated <= FEW_ITEMS) {
        dr_json_put(&question, "yes_no", json_true());
    }
    return question;
}

/* "1 row of app.users and 266 rows of 12 other tables", with the tables in which the plan found
 * items. It is split that way only if `items` is the plan's own count. */
static const char *name_items(const struct dr_op *op, const json_t *summary, uint64_t items,
                              char buf[ITEMS_BYTES])
{
    char count[DR_SHOW_ITEMS_BYTES], rest[DR_SHOW_ITEMS_BYTES];
    const json_t *layout = json_object_get(summary, "layout");
    const json_t *lines = json_object_get(layout, op->source_op != 0 ? "tables" : "tree");
    DR_AUTO(json)
    json_t *sums =
        dr_plan_sum_by_table(lines != nullptr ? lines : json_object_get(summary, "parts"));
    const char *dot = strchr(op->target, '.');
    const char *noun = dr_nouns_of(op->store_url)->collection;
    const uint64_t own = dr_json_get_count(sums, op->target) +
                         (dot != nullptr ? dr_json_get_count(sums, dot + 1) : 0);
    const size_t tables = json_object_size(sums);
    (void)dr_show_items(op, items, count);
    if (tables < 2) {
        (void)snprintf(buf, ITEMS_BYTES, "%s of %s", count, op->target);
    } else if (own == 0) {
        (void)snprintf(buf, ITEMS_BYTES, "%s in %zu %ss of %s", count, tables, noun, op->target);
    } else if (items != dr_json_get_count(summary, "estimated") || items < own) {
        (void)snprintf(buf, ITEMS_BYTES, "%s of %s and of related %ss", count, op->target, noun);
    } else {
        (void)snprintf(buf, ITEMS_BYTES, "%s of %s and %s of %zu other %s%s",
                       dr_show_items(op, own, count), op->target,
                       dr_show_items(op, items - own, rest), tables - 1, noun,
                       tables > 2 ? "s" : "");
    }
    return buf;
}

/* Whether the plan is of a file with lines that could not be counted exactly. */
static bool is_approximate(const json_t *summary)
{
    return dr_json_get_flag(json_object_get(summary, "layout"), "approximate");
}

/* Appends the items that a job will change, as exactly as its plan knows their number. */
static void add_planned_items(const struct dr_op *op, const json_t *summary, struct dr_str *out)
{
    char named[ITEMS_BYTES];
    /* Steps that are commands have no count of their own. */
    const uint64_t selected =
        dr_show_has_count(op) ? op->items_estimated : dr_json_get_count(summary, "estimated");
    const uint64_t staying = dr_json_get_count(summary, "staying");
    const uint64_t items = selected > staying ? selected - staying : 0;
    const bool is_exact =
        !is_approximate(summary) && !json_is_false(json_object_get(summary, "estimate_known"));
    if (!is_exact && items == 0) {
        dr_str_addf(out, "an unknown number of %s of %s", dr_show_noun(op), op->target);
    } else {
        dr_str_addf(out, "%s%s", is_exact ? "" : "about ", name_items(op, summary, items, named));
    }
}

/* Until when an irreversible job only renames what it removes; 0 if it does not. */
static dr_wall_ms grace_end(const json_t *job)
{
    return dr_json_get_integer(job, "hold_until");
}

static const char *describe_permanence(const struct dr_op *op, const json_t *job)
{
    if (!op->is_irreversible) {
        return "";
    }
    return grace_end(job) > dr_wall_now() ? " after the grace period, without an archive"
                                          : ", permanently and without an archive";
}

/* Kinds with a fixed store change structure, so their size is given in steps. */
static void describe(const struct dr_op *op, const json_t *job, const json_t *summary, char *buf,
                     size_t buf_bytes)
{
    char count[ITEMS_BYTES];
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    const struct dr_kind_words *say = dr_kinds_words(op->kind);
    if (kind != nullptr && kind->fixed_store != nullptr) {
        (void)snprintf(buf, buf_bytes, "This is %s of %s in %s steps.%s", dr_kinds_shown(op->kind),
                       op->target, dr_human_count(op->steps, count, sizeof count),
                       op->is_irreversible ? " It cannot be undone." : "");
    } else {
        DR_AUTO(str) struct dr_str items = {};
        add_planned_items(op, summary, &items);
        (void)snprintf(
            buf, buf_bytes, "This %s %s%s.%s", say->does, items.data, describe_permanence(op, job),
            is_approximate(summary) ? " Not every line has an exact count, so more may change."
                                    : "");
    }
}

json_t *dr_question_of_start(const struct dr_op *op, const json_t *job, const json_t *summary)
{
    char what[WHAT_BYTES];
    describe(op, job, summary, what, sizeof what);
    json_t *question = dr_question_about(what, op);
    if (op->id != 0 && grace_end(job) > op->created_at && grace_end(job) <= dr_wall_now()) {
        dr_json_put(
            &question, "warning",
            json_string("the grace period of this plan is over, so the table is dropped at once"));
    }
    return question;
}

json_t *dr_question_of_rollback(const struct dr_op *op, const json_t *summary, int64_t to_step)
{
    char what[WHAT_BYTES];
    char count[ITEMS_BYTES];
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    if (to_step != 0) {
        (void)snprintf(what, sizeof what, "This undoes the steps of %s after step %lld.",
                       op->target, (long long)to_step);
    } else if (op->is_atomic || !dr_show_has_count(op) ||
               (op->archive_until == 0 && !op->is_irreversible)) {
        (void)snprintf(what, sizeof what, "This undoes %s of %s.", dr_kinds_shown(op->kind),
                       op->target);
    } else if (op->items_undone > 0) {
        (void)snprintf(what, sizeof what,
                       "This puts back what is missing now of %s, even if your application has "
                       "deleted it since the last rollback; --dry-run counts it.",
                       name_items(op, summary, op->items_done, count));
    } else {
        (void)snprintf(what, sizeof what, "This puts back %s.",
                       name_items(op, summary, op->items_done, count));
    }
    json_t *question = dr_question_about(what, op);
    if (kind != nullptr && kind->rollback_warning != nullptr) {
        dr_json_put(&question, "warning", json_string(kind->rollback_warning));
    }
    return question;
}

json_t *dr_question_of_policy(const char *name, const char *approval_id)
{
    char target[DR_NAME_BYTES];
    (void)snprintf(target, sizeof target, "%s@%s", name, approval_id);
    return dr_question_create("This lets the policy run as shown.", target);
}

json_t *dr_question_show(const json_t *question, const char *typed)
{
    const char *target = dr_json_get_string(question, "target");
    const char *table = dr_json_get_text(question, "table");
    const char *name = table != nullptr && strcmp(typed, target) != 0 ? table : target;
    return json_pack("{s:s, s:s?, s:s?, s:[s, s*]}", "text", dr_json_get_string(question, "text"),
                     "warning", dr_json_get_text(question, "warning"), "name",
                     dr_json_get_flag(question, "yes_no") ? nullptr : name, "answers", target,
                     table);
}
