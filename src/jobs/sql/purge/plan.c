/* SPDX-License-Identifier: Apache-2.0 */
/* "sql.purge": the rows of one table that an expression selects, or the whole table at once.
 *
 *   rows      one walk along a key, whose evidence (the server's own EXPLAIN) the survey brings
 *   truncate  one command, without undo
 *   drop      rename, hold until a date, drop: only the last has no undo
 *
 * Pure: reads request and survey, allocates from the plan's arena. */
#include <string.h>

#include "base/clock.h"
#include "data/consent.h"
#include "data/warning.h"
#include "engine/plan/nightly.h"
#include "engine/plan/walk.h"
#include "engine/plan/whole.h"
#include "jobs/sql/purge/kind.h"
#include "obs/log.h"
#include "sql/text/sqltext.h"

enum { DATE_BYTES = 40, URL_BYTES = 512, TREE_LEVELS_MANY = 100 };

static const struct dr_sql_purge *wants(const struct dr_plan *p)
{
    return p->request->details;
}

/* The job's expression, with its ages. NULL: it has only a list. */
static const char *expression_of(const struct dr_plan *p)
{
    const json_t *moment = json_object_get(p->request->json, "moment");
    return p->request->age == NULL ? wants(p)->where : dr_json_get_text(moment, "where");
}

/* --- refusals -------------------------------------------------------------------------------- */

static enum dr_code guard_cascades(struct dr_plan *p, const char *remedy, struct dr_err *err)
{
    if (p->survey->sql->cascades != NULL) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_CHILDREN, err,
            "%s: deleting its rows would change rows of %s, which would not be archived; %s",
            p->target, p->survey->sql->cascades, remedy);
    }
    return DR_OK;
}

static bool lacks_key(const struct dr_plan *p, const struct dr_sql_survey *f)
{
    return f->key == NULL && (!f->needs_no_key || p->request->mask != NULL);
}

static enum dr_code guard_key(struct dr_plan *p, const struct dr_sql_survey *f, struct dr_err *err)
{
    if (lacks_key(p, f) && !wants(p)->allow_no_key) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_NO_KEY, err,
            "%s: no usable key: no primary key and no unique index over columns that "
            "are never NULL. Add one, or set \"allow_no_key\": true to change rows one "
            "at a time by all their columns, which is slow",
            p->target);
    }
    return DR_OK;
}

static enum dr_code guard_all(struct dr_plan *p, const struct dr_collection *c,
                              const struct dr_sql_survey *f, struct dr_err *err)
{
    if (c->selected != DR_EXTENT_COUNTED) {
        return dr_plan_guard_filter(p, c, "row", err);
    }
    if (dr_plan_accept_share(p, c)) {
        return DR_OK;
    }
    if (c->sight != DR_SEES_ALL) { /* TRUNCATE and DROP would take the hidden rows too */
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_ALL, err,
            "%s: the expression selects all %s rows that row security shows this "
            "login; hidden rows were not counted, and stay. Set \"whole_collection\": "
            "true if that is intended",
            p->target, dr_plan_count_text(p, c->rows_total));
    }
    const char *earlier = dr_plan_earlier_shares_text(p, c);
    if (p->request->mask != NULL || earlier[0] != '\0') {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_ALL, err,
            "%s: all %s rows would be %s; set \"whole_collection\": true if that is intended%s",
            p->target, dr_plan_count_text(p, c->rows_total), p->request->kind->say.done, earlier);
    }
    return DR_REFUSE_WITHOUT(
        DR_CONSENT_ALL, err,
        "%s: the expression selects all %s rows. If you mean that, set "
        "\"whole_collection\": true. \"mode\": \"truncate\" or \"mode\": \"drop\" is "
        "faster, but keeps no archive%s%s",
        p->target, dr_plan_count_text(p, c->rows_total), f->advice == NULL ? "" : "; ",
        f->advice == NULL ? "" : f->advice);
}

/* A walk along a unique key needs no consent for a backlog, and reads no more on later nights. In a
 * small table, the server may pass over an index that it has used before. */
static bool may_scan(const struct dr_plan *p, const struct dr_collection *c,
                     const struct dr_sql_survey *f)
{
    return (f->uses_index && f->is_unique && dr_plan_is_nightly(p)) ||
           (p->request->earlier_items > 0 &&
            (f->uses_index || c->rows_total <= DR_SQL_SORTED_ROWS_MAX));
}

static enum dr_code guard_plan(struct dr_plan *p, const struct dr_collection *c,
                               const struct dr_sql_survey *f, struct dr_err *err)
{
    if (p->request->allow_scan || f->uses_index || f->serves || f->key == NULL ||
        c->rows_total == 0 || may_scan(p, c, f)) {
        return DR_OK;
    }
    return DR_REFUSE_WITHOUT(
        DR_CONSENT_SCAN, err,
        "%s: the statement uses no index (%s): every batch would read or sort the whole "
        "table. Refresh the table's statistics (ANALYZE), set \"key\" to indexed "
        "columns, or set \"allow_scan\": true",
        p->target, f->plan);
}

/* --- strategy of rows ------------------------------------------------------------------------ */

/* An index whose first column the expression names, other than the one that the job chose. Without
 * a choice the survey has tried them all. */
static const struct dr_index *find_better(const struct dr_plan *p, const struct dr_collection *c,
                                          const struct dr_sql_survey *f)
{
    for (uint32_t i = 0; i < c->index_count; i++) {
        const struct dr_index *x = &c->index[i];
        bool is_walked = f->key_index != NULL && strcmp(x->name, f->key_index) == 0;
        if (wants(p)->key_count > 0 && expression_of(p) != NULL && !is_walked && !x->is_partial &&
            x->field_count > 0 && dr_sql_has_name(expression_of(p), x->field[0])) {
            return x;
        }
    }
    return NULL;
}

static enum dr_code need_consent(struct dr_plan *p, const struct dr_collection *c,
                                 const struct dr_sql_survey *f, struct dr_err *err)
{
    if (p->request->allow_scan || c->rows_total == 0 || may_scan(p, c, f)) {
        return DR_OK;
    }
    const struct dr_index *better = find_better(p, c, f);
    const char *rows = dr_plan_count_text(p, c->rows_total);
    const char *matched = dr_plan_count_text(p, c->rows_matched);
    if (better == NULL) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_SCAN, err,
            "%s: no index serves the expression, so scan (low) would read %s rows for "
            "the %s that match. Set \"allow_scan\": true to accept that, "
            "or %s",
            p->target, rows, matched,
            f->new_index != NULL ? dr_plan_text(p, "run %s", f->new_index) : "create an index");
    }
    return DR_REFUSE_WITHOUT(
        DR_CONSENT_SCAN, err,
        "%s: a walk by its key would scan (low) %s rows for the %s that match. Index %s "
        "fits better: use \"key\": [\"%s\"], or set \"allow_scan\": "
        "true",
        p->target, rows, matched, better->name, better->field[0]);
}

static enum dr_code choose_strategy(struct dr_plan *p, const struct dr_collection *c,
                                    const struct dr_sql_survey *f, struct dr_walk *w,
                                    struct dr_err *err)
{
    bool is_many = dr_sql_is_many(c->rows_matched, c->rows_total);
    const char *walk = lacks_key(p, f)  ? "without a key, row by row"
                       : f->key == NULL ? "chunk by chunk"
                                        : dr_plan_text(p, "by the %skey (%s)",
                                                       f->is_unique ? "unique " : "", f->key);
    if (f->key_index != NULL) {
        walk = dr_plan_text(p, "%s, index %s", walk, f->key_index);
    }
    const char *matched = dr_plan_count_text(p, c->rows_matched);
    const char *rows = dr_plan_count_text(p, c->rows_total);
    w->part.strategy = f->uses_index && f->is_unique && is_many ? DR_BY_CHUNK_RANGE
                       : f->serves                              ? DR_BY_INDEXED
                                                                : DR_BY_FULL_SCAN;
    const char *how = w->part.strategy == DR_BY_CHUNK_RANGE ? "many of the rows read match"
                      : w->part.strategy == DR_BY_INDEXED   ? "an index serves the expression"
                                                            : "no index serves the expression";
    w->part.why = dr_plan_text(p, "%s: %s, %s of %s%s rows (%s: %s)", walk, how, matched,
                               c->is_total_estimated ? "about " : "", rows, f->dialect, f->plan);
    return w->part.strategy == DR_BY_FULL_SCAN ? need_consent(p, c, f, err) : DR_OK;
}

static enum dr_code guard_children(struct dr_plan *p, const struct dr_collection *c,
                                   const struct dr_sql_survey *f, struct dr_err *err)
{
    if (f->may_cascade) {
        DR_TRY(
            guard_cascades(p,
                           "use --with-children, which deletes the children first. Purging only "
                           "rows without children needs a key, the right to read every child, and "
                           "an expression that does not query a table that cascades to itself",
                           err));
    } else if (c->referenced == DR_EXTENT_UNKNOWN) {
        DR_TRY(
            guard_cascades(p,
                           "no selected row without children was found in time; raise "
                           "read_timeout in the URL, or use --with-children or --skip-referenced",
                           err));
    } else if (dr_plan_may_keep_all(c, f->references.rows) && !dr_plan_is_nightly(p)) {
        DR_TRY(guard_cascades(
            p, "use --with-children or --skip-referenced, or purge the children first", err));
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
    const enum dr_code rc = dr_plan_guard_collection(p, c, err);
    const bool has_remedy = !c->is_view && !c->is_system && c->refusal == NULL;
    DR_TRY(has_remedy ? dr_causes_defer(causes, rc, err) : rc);
    DR_TRY(dr_causes_defer(causes, dr_plan_guard_sight(p, false, err), err));
    return dr_causes_defer(causes, guard_key(p, f, err), err);
}

static void tell_tree(struct dr_plan *p, const struct dr_sql_survey *f, struct dr_plan_part *part)
{
    const uint64_t chained = f->references.chained;
    const uint64_t levels = f->references.levels;
    const char *remedy =
        dr_plan_text(p, "--cut-chain %s sets the references to purged rows to NULL instead",
                     f->references.column != NULL ? f->references.column : "COLUMN");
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

static void tell_references(struct dr_plan *p, const struct dr_sql_survey *f,
                            struct dr_plan_part *part)
{
    part->staying = f->references.rows + (f->references.is_counted ? f->references.chained : 0);
    if (f->references.rows > 0) {
        dr_warn(part->warnings, DR_WARN_REFERENCED_ROWS,
                "%s of the selected rows will stay, because rows of %s%s refer to "
                "them; --with-children deletes those too, --set-null TABLE.COLUMN unlinks them",
                dr_plan_count_text(p, f->references.rows),
                strchr(f->references.tables, ',') != NULL ? "one or more of " : "",
                f->references.tables[0] != '\0' ? f->references.tables : "other tables");
    }
    if (f->references.is_tree) {
        tell_tree(p, f, part);
    }
}

static void plan_move(struct dr_plan *p, struct dr_walk *w)
{
    const struct dr_dest_survey *move = &wants(p)->move;
    char url[URL_BYTES];
    p->is_move = w->range.is_moved = dr_sql_purge_is_move(p->request);
    if (!w->range.is_moved) {
        return;
    }
    dr_plan_add_scope(p, "moved to", "%s.%s in %s%s", move->dest.schema, move->dest.table,
                      dr_url_redact(move->dest.url, url, sizeof url),
                      move->is_missing ? " (a new table)" : "");
    if (move->new_ledger != NULL) {
        dr_plan_add_scope(p, "ledger", "%s.%s (a new table)", move->dest.schema, move->new_ledger);
    }
    dr_warnings_add_all(w->part.warnings, move->warnings);
}

static enum dr_code plan_rows(struct dr_plan *p, const struct dr_collection *c,
                              const struct dr_sql_survey *f, struct dr_walk *w, struct dr_err *err)
{
    DR_TRY(guard_table(p, c, f, err));
    dr_sql_purge_tell_selection(p);
    plan_move(p, w);
    if (f->new_index != NULL && !f->serves) {
        dr_plan_advise_index(p, f->new_index);
    }
    const bool is_all_dropped = dr_sql_purge_plan_partitions(p, w);
    if (c->rows_matched == 0 && c->chunk[0].is_rows_known && !is_all_dropped) {
        w->part.strategy = f->serves ? DR_BY_INDEXED : DR_BY_FULL_SCAN;
        w->part.why = "no steps";
        dr_warn(w->part.warnings, DR_WARN_SKIPPED, "%s",
                c->rows_held > 0 ? "only held rows match"
                : json_object_get(p->request->json, "mask") != NULL
                    ? "no selected row has a value to mask"
                    : "no row matches");
        return DR_OK;
    }
    DR_TRY(dr_causes_defer(p->request->causes, guard_all(p, c, f, err), err));
    if (is_all_dropped) {
        w->part.strategy = DR_BY_CHUNK_RANGE;
        w->part.why = "whole partitions are dropped; a walk takes what is written meanwhile";
    } else {
        DR_TRY(guard_plan(p, c, f, err));
        DR_TRY(choose_strategy(p, c, f, w, err));
    }
    if (lacks_key(p, f)) {
        dr_warn(w->part.warnings, p->request->mask != NULL ? DR_WARN_INCOMPLETE_UNDO : DR_WARN_SLOW,
                "%s",
                p->request->mask != NULL
                    ? "without a key: rows are masked one at a time, and a rollback finds "
                      "only those that have not changed since"
                : f->serves ? "without a key: rows may have to be deleted one at a time"
                            : "without a key: rows may have to be deleted one at a time, and each "
                              "deletion may read the whole table");
    }
    if (f->advice != NULL && p->request->mask == NULL) {
        dr_warn(w->part.warnings, DR_WARN_SLOW, "%s", f->advice);
    }
    w->range.is_spec_of_request = true;
    w->part.estimated = c->chunk[0].rows;
    w->part.is_estimate_known = c->chunk[0].is_rows_known;
    tell_references(p, f, &w->part);
    dr_walk_add_steps(p, w, 1);
    if (p->table_count > 0) {
        /* Neither a dropped partition nor a mask leaves free space. */
        p->table[0].rows = p->request->mask != NULL ? 0 : w->chunk->rows;
    }
    return DR_OK;
}

/* --- whole tables ---------------------------------------------------------------------------- */

static void add_command(struct dr_plan *p, struct dr_plan_part *part, uint32_t stage,
                        const char *query, const char *undo, const char *title)
{
    const char *node = part->surveyed->chunk[0].node;
    const struct dr_plan_step step = {.kind = DR_STEP_COMMAND,
                                      .stage = stage,
                                      .node = node,
                                      .query = query,
                                      .rollback_query = undo,
                                      .is_estimate_known = true,
                                      .title =
                                          dr_plan_text(p, "%s %s on %s", title, p->target, node)};
    (void)dr_plan_add_steps(p, &(struct dr_step_source){.count = 1, .step = step, .part = part});
}

static void add_drop(struct dr_plan *p, struct dr_plan_part *part)
{
    const struct dr_sql_purge *want = wants(p);
    const char *schema = p->request->database;
    char date[DATE_BYTES];
    const char *soft_dropped = dr_plan_text(p, "%s%s", want->table, DR_SOFT_DROPPED_SUFFIX);
    const struct dr_store_command rename = {
        .action = DR_DO_RENAME, .schema = schema, .table = want->table, .to = soft_dropped};
    const struct dr_store_command back = {
        .action = DR_DO_RENAME, .schema = schema, .table = soft_dropped, .to = want->table};
    const struct dr_store_command grace = {.action = DR_DO_WAIT_UNTIL, .until = want->grace_until};
    const struct dr_store_command drop = {
        .action = DR_DO_DROP_AFTER_GRACE, .schema = schema, .table = soft_dropped};
    add_command(p, part, DR_STAGE_ERASE, dr_plan_command_text(p, &rename),
                dr_plan_command_text(p, &back), dr_plan_text(p, "rename to %s:", soft_dropped));
    if (want->grace_until > 0) {
        (void)dr_wall_text(want->grace_until, date, sizeof date);
        const char *kept = dr_plan_text(p, "kept as %s until %s, then dropped", soft_dropped, date);
        if (want->grace_until > p->request->planned_at) {
            dr_plan_add_scope(p, "hold", "%s", kept);
        } else {
            dr_warn(p->warnings, DR_WARN_DATA_AT_RISK, "%s", kept);
        }
        add_command(p, part, DR_STAGE_VERIFY, dr_plan_command_text(p, &grace), DR_PLAN_UNDO_NOTHING,
                    dr_plan_text(p, "hold until %s:", date));
    }
    add_command(p, part, DR_STAGE_DROP, dr_plan_command_text(p, &drop), NULL, "drop with its rows");
}

static enum dr_code guard_whole(struct dr_plan *p, const struct dr_collection *c,
                                const struct dr_sql_survey *f, struct dr_err *err)
{
    bool is_drop = wants(p)->mode == DR_SQL_DROP;
    struct dr_collection seen = *c;
    seen.has_triggers = false; /* neither DROP nor TRUNCATE runs row triggers */
    seen.obstacles = NULL;
    seen.refusal = NULL;
    DR_TRY(dr_plan_guard_collection(p, &seen, err));
    if (c->has_reference) {
        return dr_fail(err, DR_REFUSED,
                       "%s: other tables refer to it, so the server would refuse %s or they would "
                       "lose what they refer to; purge the children first and drop their "
                       "constraints, or use \"mode\": \"rows\" or --with-children",
                       p->target, is_drop ? "to drop it" : "TRUNCATE");
    }
    if (c->sight != DR_SEES_ALL && c->rows_total == 0 && !p->request->allow_row_security) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_ROW_SECURITY, err,
            "%s: row security shows this login no row at all, but %s would destroy the "
            "hidden rows; use a login that sees them, or set \"allow_row_security\": "
            "true if that is intended",
            p->target, is_drop ? "dropping the table" : "TRUNCATE");
    }
    /* One command removes every row, so nothing can stop it at the limit. */
    if (p->request->tuning.max_items > 0 &&
        (c->selected != DR_EXTENT_COUNTED || c->sight != DR_SEES_ALL)) {
        return dr_fail(err, DR_REFUSED,
                       "%s: its rows could not all be counted, so the limit cannot be kept; %s, or "
                       "leave out \"max_items\"",
                       p->target,
                       c->sight != DR_SEES_ALL ? "use a login with BYPASSRLS"
                                               : "raise read_timeout in the URL");
    }
    if (is_drop && c->drop_refusal != NULL) {
        return dr_fail(err, DR_REFUSED, "%s cannot be dropped: %s", p->target, c->drop_refusal);
    }
    if (!is_drop && strcmp(f->dialect, "sqlite") == 0) {
        return dr_fail(
            err, DR_REFUSED,
            "%s: SQLite has no TRUNCATE; use \"mode\": \"drop\", or \"mode\": \"rows\" with "
            "\"whole_collection\": true",
            p->target);
    }
    if ((p->can & DR_CAN_COMMAND) == 0) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s: this store runs no commands; use \"mode\": \"rows\"", p->target);
    }
    return DR_OK;
}

static enum dr_code plan_table(struct dr_plan *p, const struct dr_collection *c,
                               const struct dr_sql_survey *f, struct dr_walk *w, struct dr_err *err)
{
    const struct dr_sql_purge *want = wants(p);
    const struct dr_store_command truncate = {
        .action = DR_DO_TRUNCATE, .schema = p->request->database, .table = want->table};
    DR_TRY(guard_whole(p, c, f, err));
    dr_plan_add_scope(p, "rows", "all of %s%s", p->target,
                      want->mode == DR_SQL_DROP ? ", and the table itself" : "");
    if (c->sight != DR_SEES_ALL) {
        dr_warn(p->warnings, DR_WARN_SELECTS_MORE,
                "rows that row security hides from this login go too");
    }
    w->part.strategy = DR_BY_CHUNK_RANGE;
    w->part.estimated = c->rows_total;
    if (want->mode == DR_SQL_DROP) {
        w->part.why = want->grace_until > 0
                          ? "the table is renamed, and dropped after the grace period"
                          : "the table is renamed, then dropped at once";
        add_drop(p, &w->part);
    } else {
        w->part.why = "the whole table is emptied by one command";
        add_command(p, &w->part, DR_STAGE_ERASE, dr_plan_command_text(p, &truncate), NULL,
                    "truncate");
    }
    return DR_OK;
}

enum dr_code dr_sql_purge_plan(struct dr_plan *p, struct dr_err *err)
{
    const struct dr_collection *c = dr_plan_find(p, wants(p)->table);
    if (c == NULL || (c->chunk_count != 1 && !c->is_view)) {
        return dr_fail(err, DR_NOT_FOUND,
                       "%s: there is no such table; check \"database\" and \"table\"", p->target);
    }
    struct dr_walk *w = dr_plan_alloc(p, sizeof *w);
    if (p->survey->sql == NULL) {
        return dr_fail(err, DR_INTERNAL, "%s: the survey has no query plan", p->target);
    }
    struct dr_sql_survey f = *p->survey->sql;
    f.serves |= f.uses_index && expression_of(p) != NULL && f.first_column != NULL &&
                dr_sql_has_name(expression_of(p), f.first_column);
    if (c->shard_of != NULL && wants(p)->mode == DR_SQL_ROWS) { /* for engine/undo/shard.h */
        p->facts = json_pack("{s:s}", "sharded_table", c->shard_of);
    }
    dr_walk_init(p, c, w);
    dr_plan_hash_keys(p);
    return wants(p)->mode == DR_SQL_ROWS ? plan_rows(p, c, &f, w, err)
                                         : plan_table(p, c, &f, w, err);
}
