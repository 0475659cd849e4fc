/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "sql.update": a "sql.purge" whose ranges have computed masks. Its survey adds
 * "assignments" to the request, the checked text that follows SET. */
#include "jobs/sql/purge/kind.h"

#include <string.h>
#include <text/jobs/sql/update/schema.yaml.h>

#include "base/words.h"
#include "jobs/sql/purge/options.h"
#include "store/mask.h"

static const struct dr_option options[] = {
    {"url", "URL", "mysql://, mariadb:// or postgres://user@host/db, or sqlite:FILE", DR_OPT_TEXT,
     .key = "store", .is_url = true, .is_required = true},
    DR_OPTION_SQL_DATABASE,
    {"table", "NAME", "the table, or SCHEMA.TABLE", DR_OPT_TEXT, .key = "table",
     .is_required = true, .shown = 1, .traits = DR_KEY_TARGET},
    {"set", "COL=EXPR", "a new value, \"cents = price * 100\"; may be repeated", DR_OPT_TEXT,
     .key = "set", .is_many = true, .is_required = true, .shown = 6, .traits = DR_KEY_SELECTS},
    DR_OPTIONS_SQL_SELECTION,
    DR_OPTION_SQL_KEY,
    DR_OPTION_SQL_REPLICA,
    DR_OPTIONS_SQL_GUARDS,
    DR_OPTIONS_SQL_CONSENT,
    DR_OPTIONS_ERASE,
    {0},
};

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    return dr_sql_purge_form.finish(d, err);
}

static const struct dr_form form = {
    .command = "sql update",
    .summary = "update rows of an SQL table (short form of run)",
    .help = "Builds a sql.update job and runs it (docs/guides/update.md).",
    .options = options,
    .finish = finish,
};

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const json_t *set = NULL;
    (void)dr_jr_any(jr, "assignments", false, &set); /* every survey replaces it */
    (void)dr_jr_array(jr, "set", true, DR_MASKS_MAX, &set);
    DR_TRY(jr->rc);
    struct dr_masks m = {.mask = dr_arena_alloc(r->arena, DR_MASKS_MAX * sizeof *m.mask)};
    for (; m.count < json_array_size(set); m.count++) {
        const char *text = dr_or_empty(json_string_value(json_array_get(set, m.count)));
        m.mask[m.count] =
            (struct dr_mask){dr_arena_printf(r->arena, "%.*s", (int)strcspn(text, " ="), text),
                             DR_MASK_COMPUTED, ""};
    }
    r->mask = dr_masks_text(&m, r->arena);
    return dr_sql_purge_parse(jr, r, err);
}

static enum dr_code survey(const struct dr_request *r, struct dr_store *store,
                           struct dr_survey **out, struct dr_err *err)
{
    const json_t *set = json_object_get(r->json, "set");
    DR_AUTO(str) struct dr_str text = {0};
    for (size_t i = 0; i < json_array_size(set); i++) {
        dr_str_addf(&text, "%s%s", i > 0 ? ", " : "", json_string_value(json_array_get(set, i)));
    }
    DR_TRY(dr_json_set(r->json, "assignments", json_string(dr_str_text(&text)), err));
    return dr_sql_purge_survey(r, store, out, err);
}

const struct dr_kind dr_sql_update_kind = {
    .name = "sql.update",
    .summary = "Update the selected rows of an SQL table",
    .say = {"update", "updates", "updated", "rows"},
    .schema = schema_yaml,
    .form = &form,
    .keys = dr_sql_purge_keys,
    .has_own_database = true,
    .needs_spec = true,
    .details_bytes = sizeof(struct dr_sql_purge),
    .parse = parse,
    .survey = survey,
    .resolve = dr_sql_purge_resolve,
    .plan = dr_sql_purge_plan,
};
