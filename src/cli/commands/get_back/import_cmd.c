/* SPDX-License-Identifier: Apache-2.0 */
/* The command archive import. Main thread. */
#include <stdio.h>
#include <string.h>

#include "archive/transfer/bare.h"
#include "cli/commands/get_back/get_back.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/import/import.h"
#include "engine/legal/legal_hold.h"
#include "engine/plan/columns.h"
#include "engine/tier/tier.h"

constexpr int DAY_BYTES = 10;

static void print_number(struct dr_str *out, long long number, const char *otherwise)
{
    if (number > 0) {
        dr_str_addf(out, "%lld", number);
    } else {
        dr_str_add(out, otherwise);
    }
}

static bool fill_row(void *answer, uint64_t row, struct dr_str *cell)
{
    const json_t *a = json_array_get(json_object_get(answer, "archives"), row);
    const bool is_new = strcmp(dr_json_get_text_or(a, "result", "-"), "imported") == 0;
    const bool is_dry_run = dr_json_get_flag(answer, "dry_run");
    print_number(&cell[0], dr_json_get_integer(a, "operation"), is_new ? "new" : "-");
    print_number(&cell[1], dr_json_get_integer(a, "was_operation"), "-");
    dr_str_add(&cell[2],
               is_new && is_dry_run ? "would import" : dr_json_get_text_or(a, "result", "-"));
    dr_str_add(&cell[3], dr_json_get_text_or(a, "target", "-"));
    dr_str_add(&cell[4], dr_json_get_text_or(a, "status", "-"));
    if (json_is_integer(json_object_get(a, "items"))) {
        dr_print_count(&cell[5], (uint64_t)dr_json_get_integer(a, "items"));
    } else {
        dr_str_add(&cell[5], "-");
    }
    dr_str_addf(&cell[6], "%.*s", DAY_BYTES, dr_json_get_text_or(a, "expires_at", "-"));
    dr_str_add(&cell[7], dr_json_get_text_or(a, "store", "-"));
    return true;
}

static void print_table(json_t *answer)
{
    static const struct dr_column columns[] = {{.head = "OP", .is_number = true},
                                               {.head = "WAS", .is_number = true, .drop_order = 3},
                                               {.head = "RESULT"},
                                               {.head = "TARGET"},
                                               {.head = "STATUS"},
                                               {.head = "ITEMS", .is_number = true},
                                               {.head = "KEPT UNTIL", .drop_order = 2},
                                               {.head = "STORE", .drop_order = 1}};
    DR_AUTO(str) struct dr_str out = {};
    dr_print_columns(columns, sizeof columns / sizeof columns[0],
                     dr_json_get_length(answer, "archives"), fill_row, answer, &out);
    dr_str_addf(&out, "\n%lld %s, %lld known already, %lld failed\n",
                dr_json_get_integer(answer, "imported"),
                dr_json_get_flag(answer, "dry_run") ? "to import" : "imported",
                dr_json_get_integer(answer, "known"), dr_json_get_integer(answer, "failed"));
    (void)fputs(dr_str_text(&out) + 1, stdout); /* without the table's empty first line */
}

static void print_remark(const char *prefix, const json_t *remark)
{
    DR_AUTO(str) struct dr_str line = {};
    dr_print_cell(&line, dr_json_get_text_or(remark, "message", "-"), 0, false);
    dr_cli_print_error("%s%s", prefix, dr_str_text(&line));
}

static void print_remarks(const struct dr_cli *c, const json_t *a)
{
    char prefix[DR_NAME_BYTES];
    const json_t *warnings = json_object_get(a, "warnings");
    const long long op_id = dr_json_get_integer(a, "operation");
    const long long was = dr_json_get_integer(a, "was_operation");
    (void)snprintf(
        prefix, sizeof prefix,
        op_id > 0 ? "operation %lld: " : "former operation %lld: ", op_id > 0 ? op_id : was);
    if (op_id > 0 && op_id != was) {
        dr_cli_say(c, "the former operation %lld is operation %lld here", was, op_id);
    }
    for (size_t i = 0; i < json_array_size(warnings); i++) {
        print_remark(prefix, json_array_get(warnings, i));
    }
    if (json_is_object(json_object_get(a, "error"))) {
        print_remark("", json_object_get(a, "error"));
    }
}

/* The first archive that failed decides. What is wrong with an archive itself counts as damage. */
static enum dr_exit exit_of(const json_t *answer)
{
    static const enum dr_code passed_on[] = {DR_FULL,     DR_READONLY, DR_BUSY,
                                             DR_CONFLICT, DR_DENIED,   DR_UNREACHABLE};
    const json_t *list = json_object_get(answer, "archives");
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *error = json_object_get(json_array_get(list, i), "error");
        for (size_t k = 0; k < sizeof passed_on / sizeof passed_on[0]; k++) {
            if (strcmp(dr_json_get_text_or(error, "code", "-"), dr_code_name(passed_on[k])) == 0) {
                return dr_exit_of(passed_on[k], DR_AT_DATA);
            }
        }
        if (json_is_object(error)) {
            return DR_EXIT_DAMAGED;
        }
    }
    return dr_json_get_integer(answer, "damaged") > 0 ? DR_EXIT_DAMAGED : DR_EXIT_DONE;
}

/* Neither a wrong path nor a dry run creates a data folder. */
static enum dr_code open_queue(struct dr_cli *c, struct dr_import *request, struct dr_err *err)
{
    struct dr_bare_archives found;
    const char *path = request->path != nullptr ? request->path : c->data_dir;
    enum dr_code rc = dr_bare_archives_find(path, &found, err);
    dr_bare_archives_fini(&found);
    if (rc != DR_OK && (rc != DR_NOT_FOUND || !dr_legal_hold_has_copies(path))) {
        return rc;
    }
    dr_err_clear(err);
    rc = dr_cli_queue(c, request->is_dry_run, err);
    if (rc == DR_NOT_FOUND && request->is_dry_run) {
        request->path = path;
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

enum dr_code dr_cli_archive_import(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_import request = {.path = c->word_count > 0 ? c->word[0] : c->context.archive_url,
                                .archive_url = c->context.archive_url,
                                .by = c->who,
                                .is_dry_run = dr_args_has(c->args, "dry-run")};
    DR_AUTO(json) json_t *answer = nullptr;
    DR_TRY(open_queue(c, &request, err));
    DR_TRY(dr_registry_import(c->queue, &request, &answer, err));
    DR_TRY(request.is_dry_run ? DR_OK : dr_tier_adopt(c->queue, c->who, answer, err));
    const json_t *list = json_object_get(answer, "archives");
    *exit_out = (int)exit_of(answer);
    if (c->is_json) {
        DR_TRY(dr_cli_put_json(json_incref(answer), err));
    } else {
        for (size_t i = 0; i < json_array_size(list); i++) {
            (void)dr_cli_mark_interrupted(c, json_array_get(list, i));
        }
        print_table(answer);
        DR_JSON_EACH (note, json_object_get(answer, "tiers")) {
            dr_cli_put_line("%s", json_string_value(note));
        }
    }
    (void)fflush(stdout);
    for (size_t i = 0; i < json_array_size(list); i++) {
        print_remarks(c, json_array_get(list, i));
    }
    return DR_OK;
}
