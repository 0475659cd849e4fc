/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "sql.mask": a "sql.purge" whose ranges have masks. Its survey adds "unmasked" to the
 * request, a condition by which the adapters leave out the rows that are masked already. */
#include "jobs/sql/purge/kind.h"
#include "sql/db/sqldb.h"

#include <text/jobs/sql/mask/schema.yaml.h>

#include "engine/plan/mask.h"
#include "jobs/sql/purge/access.h"
#include "jobs/sql/purge/options.h"
#include "sql/rows/mask.h"

static const struct dr_option options[] = {
    DR_OPTIONS_SQL_CHANGE(false, DR_OPTION_MASK),
    {},
};

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    if (json_object_get(d->given, "where") == nullptr &&
        json_object_get(d->given, "keys-from") == nullptr &&
        json_object_get(d->given, "older-than") == nullptr &&
        json_object_get(d->given, "keep-newest") == nullptr) {
        return dr_fail(err, DR_USAGE,
                       "drover sql mask needs --where, --keys-from or --older-than; see drover "
                       "help sql mask");
    }
    DR_TRY(dr_sql_purge_form.finish(d, err));
    return dr_draft_masks(d, err);
}

static const struct dr_form form = {
    .command = "sql mask",
    .summary = "mask columns in rows of an SQL table",
    .help = "Builds a sql.mask job and runs it, for MariaDB, MySQL, PostgreSQL and SQLite. The "
            "rows are selected as for sql purge, and stay in the table. Each is archived, and then "
            "the values of the --mask columns are replaced. NULL stays NULL, and masked values "
            "are not masked again. A rollback puts the values back (docs/guides/masking.md).",
    .options = options,
    .finish = finish,
};

struct sql_mask {
    struct dr_sql_purge purge; /* first, for the functions of that kind */
    struct dr_sql_mask_survey survey;
};

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct sql_mask *m = r->details;
    const json_t *ignored = nullptr;
    (void)dr_jr_any(jr, "unmasked", false, &ignored); /* every survey replaces it */
    DR_TRY(dr_request_read_mask(jr, r, &m->survey.masks, err));
    return dr_sql_purge_parse(jr, r, err);
}

static enum dr_code survey_masks(const struct dr_request *r, struct dr_store *store,
                                 struct dr_err *err)
{
    struct sql_mask *m = r->details;
    struct dr_sqldb *db = nullptr;
    DR_TRY(dr_sql_purge_find_table(r, store, err));
    DR_TRY(dr_sql_purge_check_reader(r, &m->survey.is_reader, err));
    DR_TRY(dr_request_connect(r, &db, err));
    m->survey.schema = r->database;
    m->survey.table = m->purge.table;
    m->survey.warnings = r->warnings;
    const enum dr_code rc = dr_sql_mask_survey(db, &m->survey, r->arena, err);
    dr_sqldb_close(db);
    DR_TRY(rc);
    ((struct dr_request *)r)->no_rehearsal = m->survey.no_rehearsal;
    return dr_json_set(r->json, "unmasked", json_string(m->survey.unmasked), err);
}

static enum dr_code survey(const struct dr_request *r, struct dr_store *store,
                           struct dr_survey **out, struct dr_err *err)
{
    DR_TRY(dr_sql_purge_suggest_tables(r, survey_masks(r, store, err), err));
    return dr_sql_purge_survey(r, store, out, err);
}

static enum dr_code resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err)
{
    const struct sql_mask *m = r->details;
    r->mask = dr_masks_text(&m->survey.masks, r->arena);
    if (r->mask == nullptr) {
        return dr_fail_text(err);
    }
    return dr_sql_purge_resolve(r, s, err);
}

static enum dr_code plan(struct dr_plan *p, struct dr_err *err)
{
    const struct sql_mask *m = p->request->details;
    dr_plan_tell_masks(p, &m->survey.masks);
    return dr_sql_purge_plan(p, err);
}

const struct dr_kind dr_sql_mask_kind = {
    .name = "sql.mask",
    .summary = "Mask columns in the selected rows of an SQL table",
    .say = {"mask", "masks", "masked", "rows"},
    .policy = {.engines = "sqlite mysql postgres", .keys = "mask", .table_key = "table"},
    .schema = schema_yaml,
    .form = &form,
    .keys = dr_sql_purge_keys,
    .has_own_database = true,
    .needs_spec = true,
    .details_bytes = sizeof(struct sql_mask),
    .parse = parse,
    .survey = survey,
    .resolve = resolve,
    .plan = plan,
};
