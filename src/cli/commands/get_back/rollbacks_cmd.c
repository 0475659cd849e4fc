/* SPDX-License-Identifier: Apache-2.0 */
/* The command rollbacks. Main thread, or that of a client's connection. */
#include "base/mem.h"
#include "cli/commands/get_back/get_back.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/show.h"

constexpr int RUNS_PAGE = 64;
constexpr size_t WHEN_BYTES = 40;

static json_t *run_json(const struct dr_rollback_run *r)
{
    char started[WHEN_BYTES];
    char ended[WHEN_BYTES];
    return json_pack("{s:I,s:I,s:s,s:o,s:o,s:I,s:s,s:s,s:s,s:I,s:I,s:I,s:I,s:o}", "id",
                     (json_int_t)r->id, "operation", (json_int_t)r->op_id, "trigger", r->trigger,
                     "by", dr_show_text_json(r->by), "reason", dr_show_text_json(r->reason),
                     "to_step", (json_int_t)r->to_step, "started",
                     dr_show_when(r->started_at, started, WHEN_BYTES), "ended",
                     dr_show_when(r->ended_at, ended, WHEN_BYTES), "result", r->result, "steps",
                     (json_int_t)r->steps, "undone", (json_int_t)r->undone, "failed",
                     (json_int_t)r->failed, "worked_ms", (json_int_t)r->worked_ms, "first_error",
                     dr_show_text_json(dr_encryption_conceal(r->first_error)));
}

static const struct dr_column columns[] = {{.is_number = true}, {}, {}, {}, {}, {.is_prose = true}};

static void add_row(const struct dr_rollback_run *r, struct dr_cli_table *table)
{
    char when[WHEN_BYTES];
    char took[32];
    struct dr_str *cell = table->cell;
    dr_str_addf(&cell[0], "%lld", (long long)r->id);
    dr_str_addf(&cell[1], "op %lld", (long long)r->op_id);
    dr_str_add(&cell[2], dr_show_when(r->started_at, when, sizeof when));
    dr_str_add(&cell[3], r->trigger);
    dr_str_add(&cell[4], r->result);
    dr_str_addf(&cell[5], "%llu of %llu steps in %s", (unsigned long long)r->undone,
                (unsigned long long)r->steps, dr_human_ms(r->worked_ms, took, sizeof took));
    if (r->reason[0] != '\0') {
        dr_str_addf(&cell[5], "; %s", r->reason);
    }
    if (r->first_error[0] != '\0') {
        dr_str_addf(&cell[5], "; could not be undone at once: %s",
                    dr_encryption_conceal(r->first_error));
    }
    dr_cli_table_end_row(table);
}

enum dr_code dr_cli_rollbacks(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op = {.id = 0};
    DR_AUTO(free) struct dr_rollback_run *run = dr_calloc(RUNS_PAGE, sizeof *run);
    DR_AUTO(json) json_t *list = c->is_json ? json_array() : nullptr;
    uint32_t count = RUNS_PAGE;
    int64_t before = 0;
    DR_AUTO(cli_table) struct dr_cli_table table = {};
    dr_cli_table_init(&table, columns, sizeof columns / sizeof columns[0]);
    DR_TRY(c->word_count > 0 ? dr_cli_op(c, &op, err) : dr_cli_queue(c, true, err));
    while (count == RUNS_PAGE) {
        DR_TRY(dr_queue_rollbacks(c->queue, op.id, before, run, RUNS_PAGE, &count, err));
        for (uint32_t i = 0; i < count; i++) {
            before = run[i].id;
            if (list == nullptr) {
                add_row(&run[i], &table);
            } else {
                DR_TRY(dr_json_add(list, run_json(&run[i]), err));
            }
        }
    }
    dr_cli_table_finish(&table);
    if (list == nullptr && before == 0) {
        dr_cli_say(c, "there have been no rollbacks");
    }
    return list != nullptr ? dr_cli_put_json(json_incref(list), err) : DR_OK;
}
