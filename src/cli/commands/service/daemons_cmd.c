/* SPDX-License-Identifier: Apache-2.0 */
/* The command daemons. */
#include "cli/commands/service/service.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/plan/columns.h"
#include "engine/queue/daemons.h"

constexpr size_t TIME_BYTES = 32;

static bool fill_row(void *list, uint64_t row, struct dr_str *cell)
{
    char ago[TIME_BYTES];
    const json_t *daemon = json_array_get(list, row);
    const json_t *owned = json_object_get(daemon, "operations");
    const json_int_t silent_ms = dr_json_get_integer(daemon, "silent_ms");
    dr_str_add(&cell[0], dr_json_get_string(daemon, "name"));
    dr_str_add(&cell[1], dr_json_get_string(daemon, "host"));
    dr_str_add(&cell[2], dr_json_get_string(daemon, "version"));
    dr_str_add(&cell[3], dr_json_get_string(daemon, "role"));
    dr_str_add(&cell[4], !dr_json_get_flag(daemon, "alive")   ? "dead"
                         : dr_json_get_flag(daemon, "leader") ? "leader"
                                                              : "alive");
    dr_str_addf(&cell[5], "%s ago",
                dr_human_ms(silent_ms > 0 ? (uint64_t)silent_ms : 0, ago, sizeof ago));
    dr_str_add(&cell[6], json_array_size(owned) == 0 ? "-" : "");
    for (size_t i = 0; i < json_array_size(owned); i++) {
        dr_str_addf(&cell[6], "%s%lld", i > 0 ? ", " : "",
                    (long long)json_integer_value(json_array_get(owned, i)));
    }
    return true;
}

static void print_table(struct dr_cli *c, json_t *list)
{
    static const struct dr_column columns[] = {{.head = "DAEMON"},
                                               {.head = "HOST", .drop_order = 1},
                                               {.head = "VERSION"},
                                               {.head = "ROLE"},
                                               {.head = "STATE"},
                                               {.head = "LAST SEEN", .is_number = true},
                                               {.head = "OPERATIONS", .is_prose = true}};
    if (json_array_size(list) == 0) {
        dr_cli_say(c, "%s",
                   dr_queue_is_shared(c->queue)
                       ? "no daemon works on this state; start one: drover serve"
                       : "a data folder has one owner; several daemons need --state "
                         "(docs/operating/daemons.md)");
        return;
    }
    dr_cli_put_columns(columns, sizeof columns / sizeof columns[0], list, fill_row);
}

enum dr_code dr_cli_daemons(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = nullptr;
    DR_TRY(dr_cli_queue(c, true, err));
    DR_TRY(dr_queue_daemons(c->queue, &list, err));
    if (c->is_json) {
        DR_TRY(dr_cli_put_json(
            json_pack("{s:b, s:O}", "shared", (int)dr_queue_is_shared(c->queue), "daemons", list),
            err));
    } else {
        print_table(c, list);
    }
    return DR_OK;
}
