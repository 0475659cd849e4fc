/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the options of `sql purge` and `tenant drop` into a sql.purge-family job. Main thread. */
#include "jobs/sql/family_options.h"

#include <string.h>

#include "base/json_build.h"
#include "base/words.h"

/* One name, or a list of those that are joined by "+". */
static json_t *columns_json(const char *from, const char *upto)
{
    const char *plus = memchr(from, '+', (size_t)(upto - from));
    if (plus == nullptr) {
        return json_stringn(from, (size_t)(upto - from));
    }
    json_t *names = json_array();
    for (; plus != nullptr; from = plus + 1, plus = memchr(from, '+', (size_t)(upto - from))) {
        dr_json_push(&names, json_stringn(from, (size_t)(plus - from)));
    }
    dr_json_push(&names, json_stringn(from, (size_t)(upto - from)));
    return names;
}

/* The next ",KEY=", or the end of the text. Other commas belong to a name or value. */
static const char *find_setting(const char *text)
{
    const char *at = strchrnul(text, ',');
    while (*at != '\0' && at[1 + strcspn(at + 1, ",=")] != '=') {
        at = strchrnul(at + 1, ',');
    }
    return at;
}

static enum dr_code add_setting(json_t *relation, const char *key, const char *value,
                                struct dr_err *err)
{
    if (strcmp(key, "references") == 0) {
        return dr_json_set(relation, key, columns_json(value, strchr(value, '\0')), err);
    }
    if (dr_is_listed(key, "on_delete on-delete")) {
        const char *rule = dr_is_listed(value, "set-null set_null") ? "set null" : value;
        return dr_json_set(relation, "on_delete", json_string(rule), err);
    }
    if (!dr_starts_with(key, "when.")) {
        return dr_fail(err, DR_USAGE,
                       "--relation: expected references, when.COLUMN or on_delete, not \"%.80s\"",
                       key);
    }
    if (json_object_get(relation, "when") == nullptr) {
        DR_TRY(dr_json_set(relation, "when", json_object(), err));
    }
    return dr_json_set(json_object_get(relation, "when"), key + strlen("when."), json_string(value),
                       err);
}

/* "notes.owner=users,when.type=User", or the JSON of a job's relation. The caller releases *out. */
static enum dr_code parse_relation(const char *text, json_t **out, struct dr_err *err)
{
    if (text[0] == '{') {
        return dr_json_parse("--relation", text, strlen(text), out, err);
    }
    const char *sign = strchr(text, '=');
    const char *dot = sign == nullptr ? nullptr : memrchr(text, '.', (size_t)(sign - text));
    if (dot == nullptr) {
        return dr_fail(err, DR_USAGE,
                       "--relation: expected TABLE.COLUMN=PARENT, such as events.user_id=users");
    }
    const char *at = find_setting(sign);
    *out = json_pack("{s:s#, s:o, s:s#}", "table", text, (int)(dot - text), "column",
                     columns_json(dot + 1, sign), "of", sign + 1, (int)(at - sign - 1));
    while (*out != nullptr && *at != '\0') {
        sign = strchr(at, '=');
        DR_AUTO(free) char *key = dr_strndup(at + 1, (size_t)(sign - at - 1));
        at = find_setting(sign);
        DR_AUTO(free) char *value = dr_strndup(sign + 1, (size_t)(at - sign - 1));
        DR_TRY(add_setting(*out, key, value, err));
    }
    return DR_OK;
}

static enum dr_code add_relations(struct dr_draft *d, struct dr_err *err)
{
    const json_t *given = json_object_get(d->given, "relation");
    if (given != nullptr) {
        DR_TRY(dr_json_set(d->job, "relations", json_array(), err));
    }
    for (size_t i = 0; i < json_array_size(given); i++) {
        DR_AUTO(json) json_t *relation = nullptr;
        DR_TRY(parse_relation(json_string_value(json_array_get(given, i)), &relation, err));
        DR_TRY(dr_json_add(json_object_get(d->job, "relations"), json_incref(relation), err));
    }
    return DR_OK;
}

static enum dr_code add_tenant(struct dr_draft *d, const char *text, struct dr_err *err)
{
    const char *sign = strchr(text, '=');
    if (sign == nullptr) {
        return dr_fail(err, DR_USAGE, "--tenant: expected COLUMN=VALUE, such as account_id=42");
    }
    json_t *tenant = json_pack("{s:s#, s:s, s:O*}", "column", text, (int)(sign - text), "value",
                               sign + 1, "row", json_object_get(d->given, "tenant-row"));
    return dr_json_set(d->job, "tenant", tenant, err);
}

enum dr_code dr_sql_family_adopt(struct dr_draft *d, const char *option, struct dr_err *err)
{
    static const struct dr_option own[] = {DR_OPTIONS_FAMILY, {}};
    const json_t *given = json_object_get(d->given, option);
    given = json_is_false(given) ? nullptr : given;
    bool is_skipping = (dr_json_get_flag(d->job, "skip_referenced") ||
                        json_object_get(d->job, "set_null") != nullptr) &&
                       json_object_get(d->job, "table") != nullptr;
    if (given == nullptr && !is_skipping && json_object_get(d->job, "cut_chain") == nullptr) {
        for (const struct dr_option *o = own; o->name != nullptr; o++) {
            if (json_object_get(d->given, o->name) != nullptr) {
                const bool may_mean_newest =
                    strcmp(o->name, "keep") == 0 && json_object_get(d->job, "table") != nullptr;
                return dr_fail(err, DR_USAGE, "--%s needs --%s%s", o->name, option,
                               may_mean_newest ? "; to keep the newest rows, use --keep-newest"
                                               : "");
            }
        }
        return DR_OK;
    }
    DR_TRY(dr_json_set(d->job, "kind", json_string(DR_SQL_FAMILY_NAME), err));
    DR_TRY(dr_json_set(d->job, "with_children", json_boolean(given != nullptr), err));
    DR_TRY(json_is_string(given) ? add_tenant(d, json_string_value(given), err) : DR_OK);
    return add_relations(d, err);
}
