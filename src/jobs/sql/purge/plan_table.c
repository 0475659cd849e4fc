/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the modes "truncate" and "drop" of "sql.purge", which remove a whole table's rows without
 * an archive. Pure. */
#include <string.h>

#include "base/clock.h"
#include "data/consent.h"
#include "data/decision.h"
#include "data/warning.h"
#include "jobs/sql/purge/kind.h"
#include "jobs/sql/purge/plan_private.h"

constexpr size_t DATE_BYTES = 40;

struct command_step {
    uint32_t stage;
    const char *title;
    const struct dr_store_command *command;
    const char *undo; /* NULL: it cannot be undone */
};

static void add_command(struct dr_plan *p, struct dr_plan_part *part, struct command_step s)
{
    const char *node = part->surveyed->chunk[0].node;
    const struct dr_plan_step step = {.kind = DR_STEP_COMMAND,
                                      .stage = s.stage,
                                      .node = node,
                                      .query = dr_plan_command_text(p, s.command),
                                      .rollback_query = s.undo,
                                      .is_estimate_known = true,
                                      .title =
                                          dr_plan_text(p, "%s %s on %s", s.title, p->target, node)};
    (void)dr_plan_add_steps(p, &(struct dr_step_source){.count = 1, .step = step, .part = part});
}

/* Adds the step that waits for the end of the grace period. */
static void add_grace_period(struct dr_plan *p, struct dr_plan_part *part, const char *soft_dropped)
{
    const int64_t until = dr_sql_purge_of(p->request)->grace_until;
    char date[DATE_BYTES];
    (void)dr_wall_text(until, date, sizeof date);
    if (until > p->request->planned_at) {
        dr_plan_add_scope(p, "hold", "kept as %s until %s, then dropped", soft_dropped, date);
    } else {
        dr_require_decision(p->warnings, DR_LOSS_DATA_AT_RISK, "no-grace-period", p->target,
                            "its grace period ended at %s, so it would be dropped at once", date);
    }
    const struct dr_store_command wait = {.action = DR_DO_WAIT_UNTIL, .until = until};
    add_command(p, part,
                (struct command_step){.stage = DR_STAGE_VERIFY,
                                      .title = dr_plan_text(p, "wait until %s:", date),
                                      .command = &wait,
                                      .undo = DR_PLAN_UNDO_NOTHING});
}

static void add_drop(struct dr_plan *p, struct dr_plan_part *part)
{
    const struct dr_sql_purge *purge = dr_sql_purge_of(p->request);
    const char *schema = p->request->database;
    const char *soft_dropped = dr_plan_text(p, "%s%s", purge->table, DR_SOFT_DROPPED_SUFFIX);
    const struct dr_store_command rename = {
        .action = DR_DO_RENAME, .schema = schema, .table = purge->table, .to = soft_dropped};
    const struct dr_store_command back = {
        .action = DR_DO_RENAME, .schema = schema, .table = soft_dropped, .to = purge->table};
    const struct dr_store_command drop = {
        .action = DR_DO_DROP_AFTER_GRACE, .schema = schema, .table = soft_dropped};
    add_command(p, part,
                (struct command_step){.stage = DR_STAGE_ERASE,
                                      .title = dr_plan_text(p, "rename to %s:", soft_dropped),
                                      .command = &rename,
                                      .undo = dr_plan_command_text(p, &back)});
    if (purge->grace_until > 0) {
        add_grace_period(p, part, soft_dropped);
    }
    add_command(p, part,
                (struct command_step){
                    .stage = DR_STAGE_DROP, .title = "drop with its rows", .command = &drop});
}

static void add_truncate(struct dr_plan *p, struct dr_plan_part *part)
{
    const struct dr_store_command truncate = {.action = DR_DO_TRUNCATE,
                                              .schema = p->request->database,
                                              .table = dr_sql_purge_of(p->request)->table};
    add_command(
        p, part,
        (struct command_step){.stage = DR_STAGE_ERASE, .title = "truncate", .command = &truncate});
}

/* One command removes every row, so nothing can stop it at max_items. The plan must have counted
 * them all. */
static enum dr_code guard_max_items(const struct dr_plan *p, const struct dr_collection *c,
                                    struct dr_err *err)
{
    const bool sees_all = c->sight == DR_SEES_ALL;
    const bool has_counted_all = sees_all && c->selected == DR_EXTENT_COUNTED;
    if (p->request->tuning.max_items == 0 || has_counted_all) {
        return DR_OK;
    }
    const char *remedy = sees_all ? "raise read_timeout in the URL" : "use a login with BYPASSRLS";
    return dr_fail(err, DR_REFUSED,
                   "%s: its rows could not all be counted, so the limit cannot be kept; %s, or "
                   "leave out ‹max_items›",
                   p->target, remedy);
}

static enum dr_code guard_whole(struct dr_plan *p, const struct dr_collection *c,
                                struct dr_err *err)
{
    const bool is_drop = dr_sql_purge_of(p->request)->mode == DR_SQL_DROP;
    struct dr_collection seen = *c;
    seen.has_triggers = false; /* neither DROP nor TRUNCATE runs row triggers */
    seen.obstacles = nullptr;
    seen.refusal = nullptr;
    DR_TRY(dr_plan_guard_collection(p, &seen, err));
    if (c->has_reference) {
        return dr_fail(err, DR_REFUSED,
                       "%s: other tables refer to it, so the server would refuse %s or they would "
                       "lose what they refer to; purge the children first and drop their "
                       "constraints, or use ‹mode›: \"rows\" or --with-children",
                       p->target, is_drop ? "to drop it" : "TRUNCATE");
    }
    if (c->sight != DR_SEES_ALL && c->rows_total == 0 && !p->request->allow_row_security) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_ROW_SECURITY, err,
            "%s: row security shows this login no row at all, but %s would destroy the "
            "hidden rows; use a login that sees them, or set ‹allow_row_security›: "
            "true if that is intended",
            p->target, is_drop ? "dropping the table" : "TRUNCATE");
    }
    DR_TRY(guard_max_items(p, c, err));
    if (is_drop && c->drop_refusal != nullptr) {
        return dr_fail(err, DR_REFUSED, "%s cannot be dropped: %s", p->target, c->drop_refusal);
    }
    if (!is_drop && strcmp(p->survey->sql->dialect, "sqlite") == 0) {
        return dr_fail(err, DR_REFUSED,
                       "%s: SQLite has no TRUNCATE; use ‹mode›: \"drop\", or ‹mode›: \"rows\" with "
                       "‹whole_collection›: true",
                       p->target);
    }
    if ((p->can & DR_CAN_COMMAND) == 0) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: this store runs no commands; use ‹mode›: \"rows\"",
                       p->target);
    }
    return DR_OK;
}

enum dr_code dr_sql_purge_plan_table(struct dr_plan *p, const struct dr_collection *c,
                                     struct dr_plan_part *part, struct dr_err *err)
{
    const struct dr_sql_purge *purge = dr_sql_purge_of(p->request);
    DR_TRY(guard_whole(p, c, err));
    dr_plan_add_scope(p, "rows", "all of %s%s", p->target,
                      purge->mode == DR_SQL_DROP ? ", and the table itself" : "");
    if (c->sight != DR_SEES_ALL) {
        dr_warn(p->warnings, DR_WARN_TAKES_ALL,
                "rows that row security hides from this login go too");
    }
    part->strategy = DR_BY_CHUNK_RANGE;
    part->estimated = c->rows_total;
    if (purge->mode == DR_SQL_DROP) {
        part->why = purge->grace_until > 0
                        ? "the table is renamed, and dropped after the grace period"
                        : "the table is renamed, then dropped at once";
        add_drop(p, part);
    } else {
        part->why = "the whole table is emptied by one command";
        add_truncate(p, part);
    }
    return DR_OK;
}
