/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the options of `sql purge` and `tenant drop` into a sql.purge-family job. Main thread. */
#include "jobs/sql/family_options.h"

#include <string.h>

/* "events.user_id=users", or the JSON of a job's relation. */
static enum dr_code parse_relation(const char *text, json_t **out, struct dr_err *err)
{
    if (text[0] == '{') {
        return dr_json_parse("--relation", text, strlen(text), out, err);
    }
    const char *sign = strchr(text, '=');
    const char *dot = sign == NULL ? NULL : memrchr(text, '.', (size_t)(sign - text));
    if (dot == NULL) {
        return dr_fail(err, DR_USAGE,
                       "--relation: expected TABLE.COLUMN=PARENT, such as events.user_id=users");
    }
    *out = json_pack("{s:s#, s:s#, s:s}", "table", text, (int)(dot - text), "column", dot + 1,
                     (int)(sign - dot - 1), "of", sign + 1);
    return DR_OK;
}

static enum dr_code add_relations(struct dr_draft *d, struct dr_err *err)
{
    const json_t *given = json_object_get(d->given, "relation");
    if (given != NULL) {
        DR_TRY(dr_json_set(d->job, "relations", json_array(), err));
    }
    for (size_t i = 0; i < json_array_size(given); i++) {
        json_t *relation = NULL;
        DR_TRY(parse_relation(json_string_value(json_array_get(given, i)), &relation, err));
        DR_TRY(dr_json_add(json_object_get(d->job, "relations"), relation, err));
    }
    return DR_OK;
}

static enum dr_code add_tenant(struct dr_draft *d, const char *text, struct dr_err *err)
{
    const char *sign = strchr(text, '=');
    if (sign == NULL) {
        return dr_fail(err, DR_USAGE, "--tenant: expected COLUMN=VALUE, such as account_id=42");
    }
    json_t *tenant =
        json_pack("{s:s#, s:s}", "column", text, (int)(sign - text), "value", sign + 1);
    return dr_json_set(d->job, "tenant", tenant, err);
}

enum dr_code dr_sql_family_adopt(struct dr_draft *d, const char *option, struct dr_err *err)
{
    static const struct dr_option own[] = {DR_OPTIONS_FAMILY, {0}};
    const json_t *given = json_object_get(d->given, option);
    given = json_is_false(given) ? NULL : given;
    bool is_skipping =
        dr_json_get_flag(d->job, "skip_referenced") && json_object_get(d->job, "table") != NULL;
    if (given == NULL && !is_skipping && json_object_get(d->job, "cut_chain") == NULL) {
        for (const struct dr_option *o = own; o->name != NULL; o++) {
            if (json_object_get(d->given, o->name) != NULL) {
                const bool may_mean_newest =
                    strcmp(o->name, "keep") == 0 && json_object_get(d->job, "table") != NULL;
                return dr_fail(err, DR_USAGE, "--%s needs --%s%s", o->name, option,
                               may_mean_newest ? "; to keep the newest rows, use --keep-newest"
                                               : "");
            }
        }
        return DR_OK;
    }
    DR_TRY(dr_json_set(d->job, "kind", json_string(DR_SQL_FAMILY_NAME), err));
    DR_TRY(dr_json_set(d->job, "with_children", json_boolean(given != NULL), err));
    DR_TRY(json_is_string(given) ? add_tenant(d, json_string_value(given), err) : DR_OK);
    return add_relations(d, err);
}
