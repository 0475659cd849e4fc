/* SPDX-License-Identifier: Apache-2.0 */
/* The command tier. Main thread, or that of a daemon's request. */
#include <inttypes.h>
#include <string.h>

#include "archive/tier/layout.h"
#include "base/file.h"
#include "base/words.h"
#include "cli/commands/get_back/get_back.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "data/age.h"
#include "engine/request/tier.h"
#include "engine/tier/report.h"
#include "engine/tier/tier.h"

constexpr size_t NUMBER_BYTES = 32;
constexpr int PROBLEMS_SHOWN_MAX = 50;

const struct dr_option dr_cli_tier_options[] = {
    {"table", "NAME", "only this table", .type = DR_OPT_TEXT},
    {"files", nullptr, "list each file", .type = DR_OPT_FLAG},
    {"verify", nullptr, "also read each file, and compare its checksums", .type = DR_OPT_FLAG},
    {"repair", nullptr, "first write missing and changed files again", .type = DR_OPT_FLAG},
    {"sql", "duckdb|athena|trino", "only print the statements that make the tables known there",
     .type = DR_OPT_TEXT},
    {"keep", "AGE", "with --table: remove its files at this age from now on, as 5y",
     .type = DR_OPT_TEXT},
    {"rename-to", "NAME", "with --table: it has this name in the database now",
     .type = DR_OPT_TEXT},
    {"dropped", nullptr, "with --table: it is gone, and has no other name", .type = DR_OPT_FLAG},
    {"rename", "OLD=NEW", "with --table: this column has another name now", .type = DR_OPT_TEXT},
    {"dropped-column", "COL", "with --table: this column is gone, and has no other name",
     .type = DR_OPT_TEXT},
    {"personal", "COL", "with --table: erasures clear this dropped column in masked rows",
     .type = DR_OPT_TEXT},
    {"not-personal", "COL", "with --table: erasures leave this dropped column as it is",
     .type = DR_OPT_TEXT},
    {},
};

/* ---- printing ---- */

static void add_sizes(const json_t *entry, struct dr_str *cell)
{
    char text[NUMBER_BYTES];
    dr_str_add(&cell[0], dr_human_count(dr_json_get_count(entry, "rows"), text, sizeof text));
    dr_str_add(&cell[1], dr_human_bytes(dr_json_get_count(entry, "bytes"), text, sizeof text));
}

static bool fill_table(void *list, uint64_t row, struct dr_str *cell)
{
    const json_t *table = json_array_get(list, row);
    const char *time = dr_json_get_text(table, "time");
    dr_cli_add_visible(json_object_get(table, "table"), &cell[0]);
    add_sizes(table, &cell[1]);
    dr_str_addf(&cell[3], "%" PRIu64, dr_json_get_count(table, "file_count"));
    dr_str_add(&cell[4], dr_json_get_text_or(table, "first", "-"));
    dr_str_add(&cell[5], dr_json_get_text_or(table, "last", "-"));
    dr_str_add(&cell[6], dr_json_get_text_or(table, "keep", "forever"));
    dr_str_add(&cell[7], dr_json_get_string(table, "by"));
    if (!dr_json_has_text(table, "by", "none")) {
        dr_str_addf(&cell[7], " of %s", time != nullptr ? time : "the parent");
    }
    return true;
}

static bool fill_file(void *list, uint64_t row, struct dr_str *cell)
{
    const json_t *file = json_array_get(list, row);
    dr_cli_add_visible(json_object_get(file, "file"), &cell[0]);
    add_sizes(file, &cell[1]);
    DR_JSON_EACH (id, json_object_get(file, "operations")) {
        dr_str_addf(&cell[3], "%s%lld", cell[3].len > 0 ? " " : "", json_integer_value(id));
    }
    return true;
}

static void print_verdict(const json_t *problems, bool has_read)
{
    const size_t count = json_array_size(problems);
    dr_cli_put_line("%s", "");
    for (size_t i = 0; i < count && i < PROBLEMS_SHOWN_MAX; i++) {
        dr_cli_put_line("problem: %s", dr_json_get_string(json_array_get(problems, i), "message"));
    }
    if (count > PROBLEMS_SHOWN_MAX) {
        dr_cli_put_line("and %zu more; --json lists all", count - PROBLEMS_SHOWN_MAX);
    } else if (count == 0) {
        dr_cli_put_line("the files match drover's record by %s",
                        has_read ? "their checksums" : "name and size; --verify reads them");
    }
}

static void print_place(const json_t *tier, const struct dr_tier_question *question)
{
    static const struct dr_column of_tables[] = {
        {.head = "TABLE"},
        {.head = "ROWS", .is_number = true},
        {.head = "SIZE", .is_number = true},
        {.head = "FILES", .is_number = true, .drop_order = 1},
        {.head = "FROM"},
        {.head = "TO"},
        {.head = "KEEP"},
        {.head = "BY", .drop_order = 2}};
    static const struct dr_column of_files[] = {{.head = "FILE"},
                                                {.head = "ROWS", .is_number = true},
                                                {.head = "SIZE", .is_number = true},
                                                {.head = "OPERATIONS", .is_prose = true}};
    json_t *tables = json_object_get(tier, "tables");
    DR_AUTO(json) json_t *files = json_array();
    dr_cli_put_line("%s", dr_json_get_string(tier, "place"));
    dr_cli_put_columns(of_tables, sizeof of_tables / sizeof of_tables[0], tables, fill_table);
    DR_JSON_EACH (table, tables) {
        (void)json_array_extend(files, json_object_get(table, "files"));
    }
    if (json_array_size(files) > 0) {
        dr_cli_put_line("%s", "");
        dr_cli_put_columns(of_files, sizeof of_files / sizeof of_files[0], files, fill_file);
    }
    print_verdict(json_object_get(tier, "problems"), question->reads_files);
}

static void print_sql(const json_t *tiers)
{
    DR_AUTO(str) struct dr_str text = {};
    DR_JSON_EACH (tier, tiers) {
        DR_JSON_EACH (table, json_object_get(tier, "tables")) {
            dr_str_add(&text, dr_json_get_string(table, "sql"));
        }
    }
    dr_cli_put_text(&text);
}

static void print_tiers(const json_t *tiers, const struct dr_tier_question *question)
{
    static const char none[] = "no cold tiers; drover sql purge --tier-to writes one";
    if (question->dialect != nullptr) {
        if (json_array_size(tiers) == 0) {
            dr_cli_warn("%s", none);
        }
        print_sql(tiers);
        return;
    }
    if (json_array_size(tiers) == 0) {
        dr_cli_put_line("%s", none);
    }
    for (size_t i = 0; i < json_array_size(tiers); i++) {
        if (i > 0) {
            dr_cli_put_line("%s", "");
        }
        print_place(json_array_get(tiers, i), question);
    }
}

/* ---- editing ---- */

/* *count_out is how many of those options are given. Free *old_name_out. */
static enum dr_code read_edit(const struct dr_cli *c, struct dr_tier_edit *out, char **old_name_out,
                              int *count_out, struct dr_err *err)
{
    const char *rename = dr_args_text(c->args, "rename", nullptr);
    *out = (struct dr_tier_edit){.keep = dr_args_text(c->args, "keep", nullptr),
                                 .table = dr_args_text(c->args, "rename-to", nullptr),
                                 .from = dr_args_text(c->args, "dropped-column", nullptr),
                                 .personal = dr_args_text(c->args, "personal", nullptr),
                                 .not_personal = dr_args_text(c->args, "not-personal", nullptr),
                                 .is_dropped = dr_args_has(c->args, "dropped")};
    *count_out = (out->keep != nullptr) + (out->table != nullptr) + (out->from != nullptr) +
                 (out->personal != nullptr) + (out->not_personal != nullptr) + out->is_dropped +
                 (rename != nullptr);
    if (out->keep != nullptr && !dr_age_parse_span(out->keep, &(struct dr_age_span){})) {
        return dr_fail(err, DR_USAGE, "--keep: expected an age such as 7y, or forever");
    }
    if (rename == nullptr) {
        return DR_OK;
    }
    const char *sign = strchr(rename, '=');
    if (sign == nullptr || sign == rename || sign[1] == '\0') {
        return dr_fail(err, DR_USAGE, "--rename: expected OLD=NEW, the two names of a column");
    }
    out->from = *old_name_out = dr_asprintf("%.*s", (int)(sign - rename), rename);
    out->to = sign + 1;
    return DR_OK;
}

static enum dr_code confirm_age(struct dr_cli *c, const char *place, const char *folder,
                                const char *keep, struct dr_err *err)
{
    char count[NUMBER_BYTES];
    uint64_t rows = 0;
    DR_TRY(dr_tier_count_aged(c->queue, place, folder, keep, &rows, err));
    DR_AUTO(free)
    char *what = dr_asprintf("This removes the rows of %s from %s when they are older than %s, and "
                             "%s rows now. There is no undo.",
                             folder, place, keep, dr_human_count(rows, count, sizeof count));
    return strcmp(keep, "forever") == 0 ? DR_OK : dr_cli_confirm(c, what, folder, err);
}

static enum dr_code edit(struct dr_cli *c, const struct dr_tier_question *question,
                         struct dr_err *err)
{
    const struct dr_tier_question which = {question->place, question->table, .skips_check = true};
    DR_AUTO(json) json_t *tiers = nullptr;
    DR_AUTO(free) char *old_name = nullptr;
    struct dr_tier_edit change;
    int count = 0;
    DR_TRY(read_edit(c, &change, &old_name, &count, err));
    if (count == 0) {
        return DR_OK;
    }
    if (count > 1 || question->table == nullptr) {
        return dr_fail(err, DR_USAGE, "give --table, and one change to it at a time");
    }
    DR_TRY(dr_tier_report(c->queue, &which, &tiers, err));
    const json_t *tier = json_array_get(tiers, 0);
    const json_t *tables = json_object_get(tier, "tables");
    if (json_array_size(tiers) > 1 || json_array_size(tables) > 1) {
        return dr_fail(err, DR_USAGE,
                       "several tables are called %s; give the place, and the table as drover tier "
                       "lists it",
                       question->table);
    }
    const char *place = dr_json_get_string(tier, "place");
    const char *folder = dr_json_get_string(json_array_get(tables, 0), "table");
    DR_TRY(change.keep != nullptr ? confirm_age(c, place, folder, change.keep, err) : DR_OK);
    return dr_tier_edit(c->queue, place, folder, &change, c->who, err);
}

/* ---- the command ---- */

static enum dr_code read_question(const struct dr_cli *c, char place[DR_TIER_PLACE_BYTES],
                                  struct dr_tier_question *out, struct dr_err *err)
{
    *out = (struct dr_tier_question){.table = dr_args_text(c->args, "table", nullptr),
                                     .lists_files = dr_args_has(c->args, "files"),
                                     .reads_files = dr_args_has(c->args, "verify"),
                                     .dialect = dr_args_text(c->args, "sql", nullptr)};
    out->skips_check = out->dialect != nullptr;
    if (out->dialect != nullptr && !dr_is_listed(out->dialect, DR_TIER_DIALECTS)) {
        return dr_fail(err, DR_USAGE, "--sql: expected duckdb, athena or trino");
    }
    if (c->word_count == 0) {
        return DR_OK;
    }
    const char *word = c->word[0];
    DR_AUTO(free)
    char *whole = dr_request_is_relative_tier(word) ? dr_path_absolute(word) : dr_strdup(word);
    out->place = place;
    return dr_tier_parse_place(whole, place, err);
}

static enum dr_code repair(const struct dr_cli *c, const struct dr_tier_question *question,
                           uint64_t *lost_rows, struct dr_err *err)
{
    const struct dr_tier_question which = {question->place, question->table, .skips_check = true};
    DR_AUTO(json) json_t *tiers = nullptr;
    DR_TRY(dr_tier_report(c->queue, &which, &tiers, err));
    DR_JSON_EACH (tier, tiers) {
        DR_TRY(dr_tier_repair(c->queue, dr_json_get_string(tier, "place"), c->who, lost_rows, err));
    }
    if (*lost_rows > 0) {
        dr_cli_warn("%" PRIu64 " rows were in missing files, and their archives have expired",
                    *lost_rows);
    }
    return DR_OK;
}

enum dr_code dr_cli_tier(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    char place[DR_TIER_PLACE_BYTES];
    struct dr_tier_question question;
    DR_AUTO(json) json_t *tiers = nullptr;
    uint64_t lost_rows = 0;
    DR_TRY(read_question(c, place, &question, err));
    DR_TRY(dr_cli_queue_if_any(c, err));
    DR_TRY(edit(c, &question, err));
    DR_TRY(dr_args_has(c->args, "repair") ? repair(c, &question, &lost_rows, err) : DR_OK);
    DR_TRY(dr_tier_report(c->queue, &question, &tiers, err));
    DR_JSON_EACH (tier, tiers) {
        *exit_out = dr_json_get_length(tier, "problems") > 0 ? DR_EXIT_DAMAGED : *exit_out;
    }
    if (c->is_json) {
        return dr_cli_put_json(
            json_pack("{s:O, s:I}", "tiers", tiers, "lost_rows", (json_int_t)lost_rows), err);
    }
    print_tiers(tiers, &question);
    return DR_OK;
}
