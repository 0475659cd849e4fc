/* SPDX-License-Identifier: Apache-2.0 */
/* The commands help, manual, completion and version. Main thread. */
#include <stdio.h>
#include <string.h>

#include "base/build.h"
#include "base/version.h"
#include "cli/commands/commands.h"
#include "cli/help/help.h"
#include "cli/output/output.h"

/* Scripts read the field "parts", so it keeps to these four. "built_in" names every part. */
static const char built_parts[] = ""
#ifdef DROVER_API
                                  " api"
#endif
#ifdef DROVER_RAFT
                                  " raft"
#endif
#ifdef DROVER_GRPC
                                  " grpc"
#endif
#ifdef DROVER_TOKENSERVER
                                  " tokenserver"
#endif
    ;

enum dr_code dr_cli_version(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    const char *included = dr_build_included();
    const char *left_out = dr_build_left_out();
    if (c->is_json) {
        return dr_cli_put_json(json_pack("{s:s, s:s, s:s, s:s, s:s}", "version", DROVER_VERSION,
                                         "stores", dr_store_schemes(), "parts",
                                         built_parts[0] == '\0' ? "" : built_parts + 1, "built_in",
                                         included, "left_out", left_out),
                               err);
    }
    (void)printf("drover %s\nstores: %s\nparts:%s\n", DROVER_VERSION, dr_store_schemes(),
                 built_parts[0] == '\0' ? " none" : built_parts);
    (void)printf("built in: %s\nleft out: %s\n", included[0] == '\0' ? "none" : included,
                 left_out[0] == '\0' ? "none" : left_out);
    return DR_OK;
}

enum dr_code dr_cli_help(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str out = {};
    uint32_t used = 0;
    const char *words = nullptr;
    const struct dr_command *command = dr_command_find(c->word, c->word_count, &used);
    if (command != nullptr) {
        words = command->name;
        dr_help_command(command, &out);
    } else if (c->word_count == 0) {
        dr_help_overview(&out);
    } else if (c->word_count == 1 && strcmp(c->word[0], "all") == 0) {
        dr_help_all(&out);
    } else if (c->word_count == 1 && dr_help_group(c->word[0], &out)) {
        words = c->word[0];
    } else {
        return dr_command_unknown(c->word, c->word_count, err);
    }
    /* --help beside a command's usual options still prints text. */
    const bool is_beside_command = command != nullptr && dr_args_has(c->args, "help");
    if (dr_args_has(c->args, "json") && !is_beside_command) {
        return dr_cli_put_json(dr_help_json(words), err);
    }
    dr_cli_put_text(&out);
    return DR_OK;
}

enum dr_code dr_cli_manual(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str out = {};
    if (c->word_count == 0) {
        dr_help_manual(&out);
    } else if (!dr_help_group_manual(c->word[0], &out)) {
        return dr_fail(err, DR_USAGE, "\"%.60s\" is not a group of commands, such as sql or table",
                       c->word[0]);
    }
    dr_cli_put_text(&out);
    return DR_OK;
}

enum dr_code dr_cli_completion(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str out = {};
    DR_TRY(dr_help_completion(c->word[0], &out, err));
    dr_cli_put_text(&out);
    return DR_OK;
}
