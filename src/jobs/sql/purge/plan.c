/* SPDX-License-Identifier: Apache-2.0 */
/* Plans "sql.purge": the rows of one table that an expression selects, or the whole table at once.
 *
 *   rows      one walk along a key, chosen by the server's own EXPLAIN, which the survey brings
 *   truncate  one command, without undo (plan_table.c)
 *   drop      rename, wait until a date, drop: only the last has no undo (plan_table.c)
 *
 * Pure: reads request and survey, allocates from the plan's arena. */
#include <string.h>

#include "base/words.h"
#include "data/consent.h"
#include "data/decision.h"
#include "data/warning.h"
#include "engine/plan/nightly.h"
#include "engine/plan/walk.h"
#include "engine/plan/whole.h"
#include "jobs/sql/purge/kind.h"
#include "jobs/sql/purge/plan_private.h"
#include "obs/log.h"
#include "sql/text/sqltext.h"

constexpr size_t URL_BYTES = 512;
constexpr int TREE_LEVELS_MANY = 100;
constexpr uint64_t BATCH_ROWS = 1000;

static const struct dr_sql_purge *purge_of(const struct dr_plan *p)
{
    return p->request->details;
}

/* The job's expression, with its ages. NULL: it has only a list. */
static const char *expression_of(const struct dr_plan *p)
{
    if (p->request->age == nullptr) {
        return purge_of(p)->where;
    }
    return dr_stored_moment_of(p->request->json).where;
}

static bool expression_mentions(const struct dr_plan *p, const char *column)
{
    const char *expression = expression_of(p);
    return expression != nullptr && column != nullptr && dr_sql_has_name(expression, column);
}

/* --- refusals -------------------------------------------------------------------------------- */

static enum dr_code guard_cascades(struct dr_plan *p, const char *remedy, struct dr_err *err)
{
    if (p->survey->sql->cascades != nullptr) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_CHILDREN, err,
            "%s: deleting its rows would change rows of %s, which would not be archived; %s",
            p->target, p->survey->sql->cascades, remedy);
    }
    return DR_OK;
}

/* A hypertable can be purged by its time alone, but a mask always needs a key. */
static bool lacks_key(const struct dr_plan *p, const struct dr_sql_survey *f)
{
    return f->key == nullptr && (!f->needs_no_key || p->request->mask != nullptr);
}

/* Each row's deletion may read the whole table, unless an index or its position leads to it. A mask
 * needs consent in any case, because its undo may not find the row. */
static bool is_light_without_key(const struct dr_plan *p, const struct dr_collection *c,
                                 const struct dr_sql_survey *f)
{
    const bool is_found_quickly = f->serves || dr_sql_purge_dialect(p->request) == DR_SQL_POSTGRES;
    const uint64_t scans = is_found_quickly ? c->rows_matched / BATCH_ROWS : c->rows_matched;
    return p->request->mask == nullptr && dr_plan_is_scan_light(c, scans);
}

static enum dr_code guard_key(struct dr_plan *p, const struct dr_collection *c,
                              const struct dr_sql_survey *f, struct dr_err *err)
{
    if (lacks_key(p, f) && !purge_of(p)->allow_no_key && !is_light_without_key(p, c, f)) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_NO_KEY, err,
            "%s: no usable key: no primary key and no unique index over columns that "
            "are never NULL. Add one, or set ‹allow_no_key›: true to change rows one "
            "at a time by all their columns, which is slow",
            p->target);
    }
    return DR_OK;
}

/* Refuses a selection of every row without consent. Records the selected share in the plan. */
static enum dr_code guard_all_rows(struct dr_plan *p, const struct dr_collection *c,
                                   const struct dr_sql_survey *f, struct dr_err *err)
{
    if (c->selected != DR_EXTENT_COUNTED) {
        return dr_plan_guard_filter(p, c, "row", err);
    }
    const bool is_accepted = dr_plan_accept_share(p, c);
    if (is_accepted) {
        return DR_OK;
    }
    if (c->sight != DR_SEES_ALL) { /* TRUNCATE and DROP would take the hidden rows too */
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_ALL, err,
            "%s: the expression selects all %s rows that row security shows this "
            "login; hidden rows were not counted, and stay. Set ‹whole_collection›: "
            "true if that is intended",
            p->target, dr_plan_count_text(p, c->rows_total));
    }
    const char *earlier = dr_plan_earlier_shares_text(p, c);
    if (p->request->mask != nullptr || earlier[0] != '\0') {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_ALL, err,
            "%s: all %s rows would be %s; set ‹whole_collection›: true if that is intended%s",
            p->target, dr_plan_count_text(p, c->rows_total), p->request->kind->say.done, earlier);
    }
    return DR_REFUSE_WITHOUT(
        DR_CONSENT_ALL, err,
        "%s: the expression selects all %s rows. If you mean that, set "
        "‹whole_collection›: true. ‹mode›: \"truncate\" or ‹mode›: \"drop\" is "
        "faster, but keeps no archive%s%s",
        p->target, dr_plan_count_text(p, c->rows_total), f->advice == nullptr ? "" : "; ",
        dr_or_empty(f->advice));
}

/* Whether the walk may read more than it selects: by consent, or because it needs none. */
static bool may_scan(const struct dr_plan *p, const struct dr_collection *c,
                     const struct dr_sql_survey *f)
{
    const uint64_t scans = f->uses_index ? 1 : c->rows_matched / BATCH_ROWS;
    if (p->request->allow_scan || c->rows_total == 0 || dr_plan_is_scan_light(c, scans)) {
        return true;
    }
    /* A walk along a unique key needs no consent for a backlog: later nights read no more. */
    if (f->uses_index && f->is_unique && dr_plan_is_nightly(p)) {
        return true;
    }
    return p->request->earlier_items > 0 && f->uses_index;
}

/* Refuses a walk whose every batch would read the whole table. */
static enum dr_code guard_unindexed_walk(struct dr_plan *p, const struct dr_collection *c,
                                         const struct dr_sql_survey *f, struct dr_err *err)
{
    if (f->uses_index || f->serves || f->key == nullptr || may_scan(p, c, f)) {
        return DR_OK;
    }
    return DR_REFUSE_WITHOUT(
        DR_CONSENT_SCAN, err,
        "%s: the statement uses no index (%s): every batch would read or sort the whole "
        "table. Refresh the table's statistics (ANALYZE), set ‹key› to indexed "
        "columns, or set ‹allow_scan›: true",
        p->target, f->plan);
}

/* --- strategy of rows ------------------------------------------------------------------------ */

/* An index whose first column the expression names, other than the one that the job chose. Without
 * a choice the survey has tried them all. */
static const struct dr_index *find_better_index(const struct dr_plan *p,
                                                const struct dr_collection *c,
                                                const struct dr_sql_survey *f)
{
    if (purge_of(p)->key_count == 0) {
        return nullptr;
    }
    for (uint32_t i = 0; i < c->index_count; i++) {
        const struct dr_index *x = &c->index[i];
        const bool is_walked = f->key_index != nullptr && strcmp(x->name, f->key_index) == 0;
        const bool is_usable = !x->is_partial && x->field_count > 0;
        if (!is_walked && is_usable && expression_mentions(p, x->field[0])) {
            return x;
        }
    }
    return nullptr;
}

/* Refuses a walk that reads the whole table once, and suggests an index. */
static enum dr_code guard_full_scan(struct dr_plan *p, const struct dr_collection *c,
                                    const struct dr_sql_survey *f, struct dr_err *err)
{
    if (may_scan(p, c, f)) {
        return DR_OK;
    }
    const struct dr_index *better = find_better_index(p, c, f);
    const char *rows = dr_plan_count_text(p, c->rows_total);
    const char *matched = dr_plan_count_text(p, c->rows_matched);
    if (better == nullptr) {
        const char *remedy = "create an index";
        if (f->new_index != nullptr) {
            remedy = dr_plan_text(p, "run %s", f->new_index);
        }
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_SCAN, err,
            "%s: no index serves the expression, so a full table scan would read %s rows for "
            "the %s that match. Set ‹allow_scan›: true to accept that, "
            "or %s",
            p->target, rows, matched, remedy);
    }
    return DR_REFUSE_WITHOUT(
        DR_CONSENT_SCAN, err,
        "%s: a scan by its key would read %s rows for the %s that match. Index %s "
        "fits better: use ‹key›: [\"%s\"], or set ‹allow_scan›: "
        "true",
        p->target, rows, matched, better->name, better->field[0]);
}

static const char *describe_walk(struct dr_plan *p, const struct dr_sql_survey *f)
{
    const char *walk;
    if (lacks_key(p, f)) {
        walk = "without a key, row by row";
    } else if (f->key == nullptr) {
        walk = "chunk by chunk";
    } else {
        walk = dr_plan_text(p, "by the %skey (%s)", f->is_unique ? "unique " : "", f->key);
    }
    if (f->key_index == nullptr) {
        return walk;
    }
    return dr_plan_text(p, "%s, index %s", walk, f->key_index);
}

/* Sets the walk's strategy, and the sentence that explains it. A full scan may be refused. */
static enum dr_code choose_strategy(struct dr_plan *p, const struct dr_collection *c,
                                    const struct dr_sql_survey *f, struct dr_walk *w,
                                    struct dr_err *err)
{
    const char *reason;
    if (f->uses_index && f->is_unique && dr_sql_is_many(c->rows_matched, c->rows_total)) {
        w->part.strategy = DR_BY_CHUNK_RANGE;
        reason = "many of the rows read match";
    } else if (f->serves) {
        w->part.strategy = DR_BY_INDEXED;
        reason = "an index serves the expression";
    } else {
        w->part.strategy = DR_BY_FULL_SCAN;
        reason = "no index serves the expression";
    }
    const char *walk = describe_walk(p, f);
    const char *matched = dr_plan_count_text(p, c->rows_matched);
    const char *rows = dr_plan_count_text(p, c->rows_total);
    w->part.why = dr_plan_text(p, "%s: %s, %s of %s%s rows (%s: %s)", walk, reason, matched,
                               c->is_total_estimated ? "about " : "", rows, f->dialect, f->plan);
    if (w->part.strategy == DR_BY_FULL_SCAN) {
        return guard_full_scan(p, c, f, err);
    }
    return DR_OK;
}

/* Where foreign keys cascade, the purge deletes only rows without children. This refuses it if that
 * cannot be checked, or if perhaps no row would go. */
static enum dr_code guard_children(struct dr_plan *p, const struct dr_collection *c,
                                   const struct dr_sql_survey *f, struct dr_err *err)
{
    if (f->may_cascade) {
        return guard_cascades(
            p,
            "use --with-children, which deletes the children first. Purging only "
            "rows without children needs a key, the right to read every child, and "
            "an expression that does not query a table that cascades to itself",
            err);
    }
    if (c->referenced == DR_EXTENT_UNKNOWN) {
        return guard_cascades(
            p,
            "no selected row without children was found in time; raise "
            "read_timeout in the URL, or use --with-children or --skip-referenced",
            err);
    }
    if (dr_plan_may_keep_all(c, f->references.rows) && !dr_plan_is_nightly(p)) {
        return guard_cascades(
            p, "use --with-children or --skip-referenced, or purge the children first", err);
    }
    return DR_OK;
}

/* What is wrong with the table itself is refused even on a night when nothing is due. Refusals go
 * to the request's causes, so that the guards of the selection can add theirs. */
static enum dr_code guard_table(struct dr_plan *p, const struct dr_collection *c,
                                const struct dr_sql_survey *f, struct dr_err *err)
{
    struct dr_causes *causes = p->request->causes;
    DR_TRY(guard_children(p, c, f, err));
    enum dr_code rc = dr_plan_guard_collection(p, c, err);
    const bool has_remedy = !c->is_view && !c->is_system && c->refusal == nullptr;
    if (has_remedy) {
        rc = dr_causes_defer(causes, rc, err);
    }
    DR_TRY(rc);
    DR_TRY(dr_causes_defer(causes, dr_plan_guard_sight(p, false, err), err));
    return dr_causes_defer(causes, guard_key(p, c, f, err), err);
}

/* --- the plan of rows ------------------------------------------------------------------------ */

/* For a table that refers to itself: adds the order to the scope, and warns of rows that stay. */
static void note_tree(struct dr_plan *p, const struct dr_sql_survey *f, struct dr_plan_part *part)
{
    const uint64_t chained = f->references.chained;
    const uint64_t levels = f->references.levels;
    const char *column = f->references.column != nullptr ? f->references.column : "COLUMN";
    const char *remedy = dr_plan_text(
        p, "--cut-chain %s sets the references to purged rows to NULL instead", column);
    dr_plan_add_scope(p, "order", "leaves first, one pass for each level");
    /* Of fixed keys, the survey has seen only the first slice. */
    if (!f->references.is_counted || dr_json_get_integer(p->request->json, "slices") > 1) {
        dr_warn(part->warnings, DR_WARN_REFERENCED_ROWS,
                "rows in a cycle or above a row that stays will stay, and "
                "could not be counted; %s",
                remedy);
    } else if (chained > 0) {
        dr_warn(part->warnings, DR_WARN_REFERENCED_ROWS,
                "%s of the selected rows will stay, because rows of the same "
                "table that stay lead back to them; %s, and --with-children "
                "deletes those too",
                dr_plan_count_text(p, chained), remedy);
    } else if (levels > TREE_LEVELS_MANY) {
        dr_warn(part->warnings, DR_WARN_SLOW,
                "the rows form a chain that takes %s passes; %s, in one pass",
                dr_plan_count_text(p, levels), remedy);
    }
}

/* Sets part->staying to the selected rows that other rows refer to, and warns of them. */
static void note_references(struct dr_plan *p, const struct dr_sql_survey *f,
                            struct dr_plan_part *part)
{
    part->staying = f->references.rows;
    if (f->references.is_counted) {
        part->staying += f->references.chained;
    }
    if (f->references.rows > 0) {
        const char *tables = f->references.tables;
        const bool are_several = strchr(tables, ',') != nullptr;
        dr_warn(part->warnings, DR_WARN_REFERENCED_ROWS,
                "%s of the selected rows will stay, because rows of %s%s refer to "
                "them; --with-children deletes those too, --set-null TABLE.COLUMN unlinks them",
                dr_plan_count_text(p, f->references.rows), are_several ? "one or more of " : "",
                tables[0] != '\0' ? tables : "other tables");
    }
    if (f->references.is_tree) {
        note_tree(p, f, part);
    }
}

/* If the rows go to a history table, marks plan and range as a move, and names that table. */
static void plan_move(struct dr_plan *p, struct dr_walk *w)
{
    const struct dr_dest_survey *move = &purge_of(p)->move;
    char url[URL_BYTES];
    p->is_move = dr_sql_purge_is_move(p->request);
    w->range.is_moved = p->is_move;
    if (!p->is_move) {
        return;
    }
    dr_plan_add_scope(p, "moved to", "%s.%s in %s%s", move->dest.schema, move->dest.table,
                      dr_url_redact(move->dest.url, url, sizeof url),
                      move->is_missing ? " (a new table)" : "");
    if (move->new_ledger != nullptr) {
        dr_plan_add_scope(p, "ledger", "%s.%s (a new table)", move->dest.schema, move->new_ledger);
    }
    dr_warnings_add_all(w->part.warnings, move->warnings);
}

/* A plan without steps, which says why nothing is due. */
static void plan_nothing(const struct dr_plan *p, const struct dr_collection *c,
                         const struct dr_sql_survey *f, struct dr_plan_part *part)
{
    const char *why = "no row matches";
    if (c->rows_held > 0) {
        why = "only held rows match";
    } else if (json_object_get(p->request->json, "mask") != nullptr) {
        why = "no selected row has a value to mask";
    }
    part->strategy = f->serves ? DR_BY_INDEXED : DR_BY_FULL_SCAN;
    part->why = "no steps";
    dr_warn(part->warnings, DR_WARN_SKIPPED, "%s", why);
}

static void warn_of_missing_key(const struct dr_plan *p, const struct dr_sql_survey *f,
                                struct dr_plan_part *part)
{
    if (p->request->mask != nullptr) {
        dr_report_permitted(part->warnings, DR_LOSS_INCOMPLETE_UNDO, "allow_no_key",
                            "without a key: rows are masked one at a time, and a rollback finds "
                            "only those that have not changed since");
    } else if (f->serves) {
        dr_warn(part->warnings, DR_WARN_SLOW,
                "without a key: rows may have to be deleted one at a time");
    } else {
        dr_warn(part->warnings, DR_WARN_SLOW,
                "without a key: rows may have to be deleted one at a time, and each "
                "deletion may read the whole table");
    }
}

/* Adds the steps of the walk, with its estimate and its warnings. */
static void add_walk(struct dr_plan *p, const struct dr_collection *c,
                     const struct dr_sql_survey *f, struct dr_walk *w)
{
    if (lacks_key(p, f)) {
        warn_of_missing_key(p, f, &w->part);
    }
    if (f->advice != nullptr && p->request->mask == nullptr) {
        dr_warn(w->part.warnings, DR_WARN_SLOW, "%s", f->advice);
    }
    w->range.is_spec_of_request = true;
    w->part.estimated = c->chunk[0].rows;
    w->part.is_estimate_known = c->chunk[0].is_rows_known;
    note_references(p, f, &w->part);
    dr_walk_add_steps(p, w, 1);
    if (p->table_count > 0) {
        /* Neither a dropped partition nor a mask leaves free space. */
        p->table[0].rows = p->request->mask != nullptr ? 0 : w->chunk->rows;
    }
}

static enum dr_code plan_rows(struct dr_plan *p, const struct dr_collection *c,
                              const struct dr_sql_survey *f, struct dr_walk *w, struct dr_err *err)
{
    DR_TRY(guard_table(p, c, f, err));
    dr_sql_purge_tell_selection(p);
    plan_move(p, w);
    if (f->new_index != nullptr && !f->serves) {
        dr_plan_advise_index(p, f->new_index);
    }
    const bool is_all_dropped = dr_sql_purge_plan_partitions(p, w);
    if (c->rows_matched == 0 && c->chunk[0].is_rows_known && !is_all_dropped) {
        plan_nothing(p, c, f, &w->part);
        return DR_OK;
    }
    DR_TRY(dr_causes_defer(p->request->causes, guard_all_rows(p, c, f, err), err));
    if (is_all_dropped) {
        w->part.strategy = DR_BY_CHUNK_RANGE;
        w->part.why = "whole partitions are dropped; a scan takes what is written meanwhile";
    } else {
        DR_TRY(guard_unindexed_walk(p, c, f, err));
        DR_TRY(choose_strategy(p, c, f, w, err));
    }
    add_walk(p, c, f, w);
    return DR_OK;
}

enum dr_code dr_sql_purge_plan(struct dr_plan *p, struct dr_err *err)
{
    const struct dr_collection *c = dr_plan_find(p, purge_of(p)->table);
    if (c == nullptr || (c->chunk_count != 1 && !c->is_view)) {
        return dr_fail(err, DR_NOT_FOUND,
                       "%s: there is no such table; check ‹database› and ‹table›", p->target);
    }
    struct dr_walk *w = dr_plan_alloc(p, sizeof *w);
    if (p->survey->sql == nullptr) {
        return dr_fail(err, DR_INTERNAL, "%s: the survey has no query plan", p->target);
    }
    struct dr_sql_survey f = *p->survey->sql;
    if (f.uses_index && expression_mentions(p, f.first_column)) {
        f.serves = true;
    }
    if (c->shard_of != nullptr && purge_of(p)->mode == DR_SQL_ROWS) { /* for engine/undo/shard.h */
        p->facts = json_pack("{s:s}", "sharded_table", c->shard_of);
    }
    dr_walk_init(p, c, w);
    dr_plan_hash_keys(p);
    if (purge_of(p)->mode == DR_SQL_ROWS) {
        return plan_rows(p, c, &f, w, err);
    }
    return dr_sql_purge_plan_table(p, c, &w->part, err);
}
