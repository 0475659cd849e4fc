/* SPDX-License-Identifier: Apache-2.0 */
/* What an action asks of the client for which a daemon runs it: roles, a record of the rows that it
 * gets, and a confirmation. A connection's thread. */
#include "cli/invocation/served.h"

enum dr_code dr_cli_need(struct dr_cli *c, enum dr_api_role role, const char *what,
                         struct dr_err *err)
{
    if (c->served == nullptr) {
        return DR_OK;
    }
    enum dr_code rc = c->served->call->need(c->served->call->call, role, what, err);
    if (rc != DR_OK) {
        c->error_source = DR_AT_NOTHING;
    }
    return rc;
}

enum dr_code dr_cli_audit_rows(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    char line[DR_REASON_BYTES];
    const char *table = dr_args_text(c->args, "table", nullptr);
    if (c->served == nullptr) {
        return DR_OK;
    }
    (void)snprintf(line, sizeof line, "read %s rows with drover %s%s%s",
                   dr_option_find(c->command->options, "sample") != nullptr ||
                           dr_command_is(c->command, "submit")
                       ? "a sample of"
                       : "archived",
                   c->command->name, table != nullptr ? ", from table " : "",
                   table != nullptr ? table : "");
    enum dr_code rc = c->served->call->audit(c->served->call->call, op_id, line, err);
    if (rc != DR_OK) {
        c->error_source = DR_AT_DATA;
    }
    return rc;
}

enum dr_code dr_cli_audit_search(struct dr_cli *c, const json_t *found, struct dr_err *err)
{
    int64_t last = 0;
    DR_TRY(dr_cli_audit_rows(c, 0, err));
    for (size_t i = 0; i < json_array_size(found); i++) {
        const int64_t op_id = dr_json_get_integer(json_array_get(found, i), "operation");
        if (op_id != last) {
            DR_TRY(dr_cli_audit_rows(c, op_id, err));
        }
        last = op_id;
    }
    return DR_OK;
}

enum dr_code dr_served_confirm(struct dr_served *s, json_t *question, struct dr_err *err)
{
    if (s->confirmed != nullptr && dr_json_has_text(question, "target", s->confirmed)) {
        (void)fflush(stderr);
        dr_str_clear(&s->messages); /* the client has shown them above the question */
        return DR_OK;
    }
    s->question = json_incref(question);
    return dr_fail(err, DR_REFUSED, "%s Pass --yes to confirm",
                   dr_json_get_string(question, "text"));
}
