/* SPDX-License-Identifier: Apache-2.0 */
/* The command schema. Main thread. */
#include <string.h>

#include "cli/draft_cmd.h"
#include "engine/schema/schema.h"

enum dr_code dr_cli_schema(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    static const char *const names[] = {
        [DR_SCHEMA_JOB] = "job",
        [DR_SCHEMA_CONFIG] = "config",
        [DR_SCHEMA_POLICIES] = "policies",
        [DR_SCHEMA_MAP] = "map",
    };
    (void)exit_out;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(c->word[0], names[i]) == 0) {
            json_t *schema = NULL;
            const enum dr_code rc = dr_schema_create((enum dr_schema)i, &schema, err);
            return rc == DR_OK ? dr_cli_put_json(schema, err) : rc;
        }
    }
    return dr_fail(err, DR_USAGE, "the schemas are policies, job, config and map, not \"%.40s\"",
                   c->word[0]);
}
