/* SPDX-License-Identifier: Apache-2.0 */
/* Describes cold tiers as JSON. Changes nothing. */
#include "engine/tier/report.h"

#include <inttypes.h>
#include <string.h>

#include "base/json_build.h"
#include "base/words.h"
#include "engine/operation/show.h"
#include "engine/tier/tier_private.h"

struct reporter {
    struct dr_queue *queue;
    const struct dr_tier_question *question;
    const char *place;
    bool is_locked; /* somebody is changing its files now */
    json_t *tables, *problems;
    const json_t *layouts;
};

static void dr_auto_reporter(struct reporter *r)
{
    json_decref(r->tables);
    json_decref(r->problems);
}

/* ---- problems ---- */

static enum dr_code add_fault(struct tier_check *check, enum tier_fault fault, const char *name,
                              struct dr_tier_file *file, struct dr_err *err)
{
    static const struct {
        const char *code, *message;
    } faults[] = {
        [TIER_MISSING] = {"missing", "is missing; drover tier --repair writes it again"},
        [TIER_CHANGED] = {"changed", "has changed; drover tier --repair writes it again, if its "
                                     "archives are still there"},
        [TIER_UNKNOWN] = {"unknown", "is not in drover's record, and may repeat rows"},
        [TIER_LEFTOVER] = {"leftover", "is left from interrupted work, and may repeat rows; "
                                       "drover tier --repair removes it"},
    };
    struct reporter *r = check->arg;
    if (fault == TIER_LEFTOVER && r->is_locked) {
        return DR_OK;
    }
    DR_AUTO(free) char *message = dr_asprintf("%s %s", name, faults[fault].message);
    return dr_json_add(r->problems,
                       json_pack("{s:s, s:o, s:o}", "code", faults[fault].code, "file",
                                 dr_show_text_json(name), "message", dr_show_text_json(message)),
                       err);
}

static enum dr_code compare_files(struct reporter *r, struct dr_err *err)
{
    DR_AUTO(tier_place) struct dr_tier_place *place = nullptr;
    DR_TRY(dr_tier_place_open(r->place, &place, err));
    const struct dr_tier_io io = {.place = place};
    DR_JSON_EACH (table, r->tables) {
        struct tier_check check = {r->queue, &io, r->question->reads_files, add_fault, .arg = r};
        const enum dr_code rc = tier_check_table(&check, dr_json_get_string(table, "table"), err);
        dr_tier_files_fini(&check.files);
        DR_TRY(rc);
    }
    return DR_OK;
}

static enum dr_code add_stale_op(void *arg, const struct dr_tier_op *tier, const struct dr_op *op,
                                 struct dr_err *err)
{
    const struct reporter *r = arg;
    if (op->id == 0) {
        return DR_OK;
    }
    const char *advice =
        op->ended_at != 0 ? "drover tier --repair writes them" : "they are written at its end";
    DR_AUTO(free)
    char *message =
        dr_asprintf("the files of operation %" PRId64 " are not up to date (it is %s); %s", op->id,
                    dr_show_status(r->queue, op), advice);
    return dr_json_add(r->problems,
                       json_pack("{s:s, s:I, s:s}", "code", "behind", "operation",
                                 (json_int_t)op->id, "message", message),
                       err);
}

static enum dr_code find_problems(struct reporter *r, struct dr_err *err)
{
    struct dr_err why = {};
    if (compare_files(r, &why) != DR_OK) {
        DR_TRY(dr_json_add(
            r->problems,
            json_pack("{s:s, s:o}", "code", "unreachable", "message", dr_show_text_json(why.msg)),
            err));
    }
    return tier_each_op(r->queue, r->place, add_stale_op, r, err);
}

/* ---- tables ---- */

static json_t *period_json(int32_t period)
{
    char text[DR_TIER_PERIOD_BYTES];
    return period == DR_TIER_UNDATED ? json_null() : json_string(dr_tier_period_text(period, text));
}

static enum dr_code list_files(const struct reporter *r, struct dr_tier_files *files, json_t *table,
                               struct dr_err *err)
{
    json_t *list = json_array();
    DR_TRY(dr_json_set(table, "files", list, err));
    for (size_t i = 0; i < files->count; i++) {
        struct dr_tier_file *f = files->at[i];
        DR_TRY(dr_queue_tier_parts(r->queue, r->place, files, f, err));
        json_t *ids = json_array();
        for (size_t k = 0; k < f->part_count; k++) {
            if (k == 0 || f->part[k].op_id != f->part[k - 1].op_id) {
                dr_json_push(&ids, json_integer(f->part[k].op_id));
            }
        }
        DR_TRY(dr_json_add(list,
                           json_pack("{s:s, s:I, s:I, s:o}", "file", f->name, "rows",
                                     (json_int_t)f->rows, "bytes", (json_int_t)f->bytes,
                                     "operations", ids),
                           err));
    }
    return DR_OK;
}

/* The layout may have columns that no file has any more. */
static json_t *find_widest_columns(const struct dr_tier_files *files)
{
    const char *widest = "[]";
    for (size_t i = 0; i < files->count; i++) {
        widest = strlen(files->at[i]->columns) > strlen(widest) ? files->at[i]->columns : widest;
    }
    return dr_json_parse_stored(widest, strlen(widest));
}

static json_t *source_json(const json_t *layout)
{
    return json_sprintf("%s.%s", dr_json_get_string(layout, "schema"),
                        dr_json_get_string(layout, "table"));
}

static json_t *table_json(const char *folder, const json_t *layout,
                          const struct dr_tier_files *files)
{
    uint64_t rows = 0;
    uint64_t bytes = 0;
    int32_t first = DR_TIER_UNDATED;
    int32_t last = DR_TIER_UNDATED;
    for (size_t i = 0; i < files->count; i++) {
        rows += files->at[i]->rows;
        bytes += files->at[i]->bytes;
        last = files->at[i]->period;
        first = first == DR_TIER_UNDATED ? last : first;
    }
    return json_pack("{s:s, s:o, s:O, s:o, s:o, s:I, s:I, s:I, s:o, s:o, s:o}", "table", folder,
                     "source", source_json(layout), "by", json_object_get(layout, "by"), "time",
                     dr_json_share(layout, "time"), "keep", dr_json_share(layout, "keep"), "rows",
                     (json_int_t)rows, "bytes", (json_int_t)bytes, "file_count",
                     (json_int_t)files->count, "first", period_json(first), "last",
                     period_json(last), "columns", find_widest_columns(files));
}

static enum dr_code add_table(struct reporter *r, const char *folder, const json_t *layout,
                              struct dr_err *err)
{
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    DR_AUTO(str) struct dr_str sql = {};
    DR_TRY(dr_queue_tier_files(r->queue, r->place, folder, &files, err));
    json_t *table = table_json(folder, layout, &files);
    DR_TRY(dr_json_add(r->tables, table, err));
    if (r->question->dialect != nullptr && files.count > 0) {
        tier_add_views(r->queue, r->question->dialect, r->place, r->layouts, &files, &sql);
        DR_TRY(dr_json_set(table, "sql", json_string(dr_str_text(&sql)), err));
    }
    return r->question->lists_files ? list_files(r, &files, table, err) : DR_OK;
}

static enum dr_code add_place(struct dr_queue *q, const struct dr_tier_question *question,
                              const json_t *entry, json_t *list, struct dr_err *err)
{
    DR_AUTO(reporter)
    struct reporter r = {q,
                         question,
                         dr_json_get_string(entry, "place"),
                         dr_json_get_flag(entry, "locked"),
                         json_array(),
                         json_array(),
                         nullptr};
    DR_AUTO(json) json_t *layouts = nullptr;
    DR_TRY(dr_queue_tier_layouts(q, r.place, &layouts, err));
    r.layouts = layouts;
    DR_JSON_MEMBERS (folder, layout, layouts) {
        DR_AUTO(json) json_t *source = source_json(layout);
        const bool is_by_name = question->table != nullptr &&
                                json_object_get(layouts, question->table) == nullptr &&
                                (dr_is_same_text(question->table, json_string_value(source)) ||
                                 dr_json_has_text(layout, "table", question->table));
        if (question->table == nullptr || strcmp(question->table, folder) == 0 || is_by_name) {
            DR_TRY(add_table(&r, folder, layout, err));
        }
    }
    if (question->table != nullptr && json_array_size(r.tables) == 0) {
        return DR_OK;
    }
    if (!question->skips_check) {
        DR_TRY(find_problems(&r, err));
    }
    return dr_json_add(
        list,
        json_pack("{s:s, s:O, s:O}", "place", r.place, "tables", r.tables, "problems", r.problems),
        err);
}

enum dr_code dr_tier_report(struct dr_queue *q, const struct dr_tier_question *question,
                            json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *places = nullptr;
    *out = json_array();
    if (q != nullptr) {
        DR_TRY(dr_queue_tier_places(q, &places, err));
    }
    DR_JSON_EACH (entry, places) {
        if (question->place == nullptr || dr_json_has_text(entry, "place", question->place)) {
            DR_TRY(add_place(q, question, entry, *out, err));
        }
    }
    if (json_array_size(*out) > 0 || (question->place == nullptr && question->table == nullptr)) {
        return DR_OK;
    }
    return dr_fail(err, DR_NOT_FOUND, "no cold tier %s %s is on record; drover tier lists them",
                   question->table != nullptr ? "of" : "in",
                   question->table != nullptr ? question->table : question->place);
}
