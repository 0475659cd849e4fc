/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the words and options that many commands share. Main thread, or that of a client's
 * connection. */
#include <string.h>

#include "base/secret.h"
#include "cli/invocation/served.h"

enum dr_code dr_cli_id(const struct dr_cli *c, uint32_t n, int64_t *out, struct dr_err *err)
{
    if (n >= c->word_count || !dr_parse_i64(c->word[n], out) || *out <= 0) {
        return dr_fail(err, DR_USAGE, "\"%.60s\" is not the number of %s; drover %s lists them%s",
                       n < c->word_count ? c->word[n] : "", n == 0 ? "an operation" : "a step",
                       n == 0 ? "status" : "steps OP",
                       n == 0 ? ", and last stands for the latest" : "");
    }
    return DR_OK;
}

bool dr_cli_has_kind_config(const struct dr_cli *c)
{
    return c->command != nullptr && c->command->kind != nullptr &&
           c->command->kind->form->reads_config && dr_args_has(c->args, "config");
}

const char *dr_cli_idempotency_key(const struct dr_cli *c)
{
    return dr_args_text(c->args, "idempotency-key",
                        c->served != nullptr ? c->served->call->idempotency_key : nullptr);
}

bool dr_cli_names_operation(const struct dr_cli *c)
{
    return dr_command_is(c->command, "run") && c->word[0][0] != '\0' &&
           c->word[0][strspn(c->word[0], "0123456789")] == '\0';
}

struct dr_cli_reason dr_cli_reason(const struct dr_cli *c)
{
    struct dr_cli_reason shown = {};
    const char *given = dr_args_text(c->args, "note", "");
    (void)dr_secret_hide(given, strlen(given), shown.text, sizeof shown.text);
    return shown;
}
