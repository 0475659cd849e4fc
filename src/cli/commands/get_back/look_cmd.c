/* SPDX-License-Identifier: Apache-2.0 */
/* The commands archive show and archive find, and opening an archive for them. Main thread. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/commands/get_back/get_back.h"
#include "cli/commands/get_back/look_private.h"
#include "cli/invocation/served.h"
#include "cli/output/output.h"
#include "cli/state/state.h"

constexpr int ROWS_SHOWN_DEFAULT = 20;
constexpr int HITS_SHOWN_DEFAULT = 100;
constexpr size_t COUNT_BYTES = 32;

void dr_cli_read_look(const struct dr_cli *c, struct dr_cli_rows *out)
{
    *out = (struct dr_cli_rows){.key = dr_calloc(c->args->given_count + 1, sizeof *out->key)};
    out->look = (struct dr_archive_view){.table = dr_args_text(c->args, "table", nullptr),
                                         .filter = dr_args_text(c->args, "filter", nullptr),
                                         .key = out->key,
                                         .wants_cells = !c->is_json};
    for (uint32_t i = 0; i < c->args->given_count; i++) {
        if (strcmp(c->args->given[i].option->name, "key") == 0) {
            out->key[out->look.key_count++] = c->args->given[i].text;
        }
    }
}

static enum dr_code keep_number(struct dr_bare_archives *list, const char *path, int64_t op_id,
                                struct dr_err *err)
{
    size_t kept = 0;
    for (size_t i = 0; i < list->count; i++) {
        if (list->at[i].op_id == op_id) {
            list->at[kept++] = list->at[i];
        }
    }
    list->count = kept;
    return kept > 0 ? DR_OK
                    : dr_fail(err, DR_NOT_FOUND, "%s has no archive of operation %lld", path,
                              (long long)op_id);
}

/* An archive can be read without a queue, but one that is there knows who was erased. */
static enum dr_code try_queue(struct dr_cli *c, struct dr_err *err)
{
    enum dr_code rc = c->queue != nullptr ? DR_OK : dr_cli_queue(c, true, err);
    if (rc != DR_OK && rc != DR_NOMEM) {
        if (rc != DR_NOT_FOUND) {
            dr_cli_warn("erased people are not left out: %s", err->msg);
        }
        dr_err_clear(err);
        rc = DR_OK;
    }
    c->error_source = DR_AT_NOTHING;
    return rc;
}

/* `op_id` chooses among several archives, unless it is 0. */
static enum dr_code open_folder(struct dr_cli *c, const char *path, int64_t op_id,
                                struct dr_cli_rows *r, struct dr_err *err)
{
    char example[DR_REPOSITORY_PATH_BYTES];
    c->error_source = DR_AT_NOTHING;
    DR_TRY(dr_bare_archives_find(path, &r->bare, err));
    if (op_id != 0) {
        DR_TRY(keep_number(&r->bare, path, op_id, err));
    }
    if (r->bare.count > 1) {
        return dr_fail(
            err, DR_INPUT, "%s holds %zu archives%s; name one of their folders, such as %s", path,
            r->bare.count, op_id != 0 ? " with that number" : "",
            dr_archive_folder_path(&r->bare.at[r->bare.count - 1], example, sizeof example));
    }
    DR_TRY(try_queue(c, err));
    r->about = dr_archive_view_about_bare(&r->bare.at[0]);
    return dr_archive_view_open_bare(c->queue, &r->bare.at[0], &r->rows, err);
}

/* Without a queue, the operation's folder may still be there. */
static enum dr_code open_operation(struct dr_cli *c, struct dr_cli_rows *r, struct dr_err *err)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    struct dr_err ignored = {};
    struct dr_op op;
    const enum dr_code rc = dr_cli_op(c, &op, err);
    if (rc == DR_OK) {
        r->about = dr_archive_view_about(c->queue, &op);
        if (dr_command_is(c->command, "archive show")) { /* an export keeps the stored status */
            (void)dr_cli_mark_interrupted(c, r->about);
        }
        c->error_source = DR_AT_NOTHING;
        DR_TRY(dr_archive_view_open(c->queue, &op, &r->rows, err));
        return dr_cli_audit_rows(c, op.id, err);
    }
    if (rc == DR_NOT_FOUND && c->queue == nullptr && dr_cli_id(c, 0, &op.id, &ignored) == DR_OK) {
        if (c->context.archive_url != nullptr) {
            dr_err_clear(err);
            return open_folder(c, c->context.archive_url, op.id, r, err);
        }
        (void)snprintf(path, sizeof path, DR_ARCHIVE_FOLDER, c->data_dir, op.id);
        if (open_folder(c, path, 0, r, &ignored) == DR_OK) {
            dr_err_clear(err);
            return DR_OK;
        }
    }
    return rc;
}

enum dr_code dr_cli_open_rows(struct dr_cli *c, struct dr_cli_rows *out, struct dr_err *err)
{
    const char *word = c->word[0];
    dr_cli_read_look(c, out);
    DR_TRY(word[strspn(word, "0123456789")] == '\0' ? open_operation(c, out, err)
                                                    : open_folder(c, word, 0, out, err));
    return out->about == nullptr ? dr_fail_text(err) : DR_OK;
}

void dr_cli_close_rows(struct dr_cli_rows *r)
{
    dr_rows_close(r->rows);
    dr_bare_archives_fini(&r->bare);
    json_decref(r->about);
    dr_free(r->key);
    *r = (struct dr_cli_rows){};
}

enum dr_code dr_cli_report_gaps(json_t *gaps, struct dr_err *err)
{
    enum dr_code rc = gaps == nullptr ? dr_fail_text(err) : DR_OK;
    DR_AUTO(str) struct dr_str text = {};
    (void)fflush(stdout);
    DR_JSON_EACH (gap, gaps) {
        const json_t *op = json_object_get(gap, "operation");
        const char *code = dr_json_get_text(gap, "code");
        dr_str_clear(&text);
        if (op != nullptr) {
            dr_str_addf(&text, "operation %lld: ", (long long)json_integer_value(op));
        }
        dr_cli_add_visible(json_object_get(gap, "message"), &text);
        if (rc == DR_OK && strcmp(code, DR_LOOK_DAMAGED) == 0) {
            rc = dr_fail(err, DR_CORRUPT, "%s", dr_str_text(&text));
        } else if (rc == DR_OK && strcmp(code, DR_LOOK_LOCKED) == 0) {
            rc = dr_fail(err, DR_REFUSED, "not every archive was searched: %s",
                         dr_json_get_text(gap, "message"));
        } else {
            dr_cli_warn("%s", dr_str_text(&text));
        }
    }
    json_decref(gaps);
    return rc;
}

/* "operation 7 (KIND of TARGET, STATUS; NOTE)" */
static void add_about(const json_t *about, struct dr_str *out)
{
    static const char *const before[][2] = {{" of ", "target"}, {", ", "status"}, {"; ", "note"}};
    const bool is_known = json_is_string(json_object_get(about, "kind"));
    dr_str_addf(out, "operation %lld", dr_json_get_integer(about, "operation"));
    if (is_known) {
        DR_AUTO(json) json_t *kind = json_string(dr_kinds_shown(dr_json_get_string(about, "kind")));
        dr_str_add(out, " (");
        dr_cli_add_visible(kind, out);
    }
    for (size_t i = 0; is_known && i < sizeof before / sizeof before[0]; i++) {
        const json_t *text = json_object_get(about, before[i][1]);
        dr_str_add(out, json_string_length(text) > 0 ? before[i][0] : "");
        dr_cli_add_visible(text, out);
    }
    dr_str_add(out, is_known ? ")" : "");
}

/* --- archive show ----------------------------------------------------------------------------- */

/* Rows are printed page by page, so that --limit 0 needs no more memory than a page. */
struct showing {
    struct dr_cli *c;
    struct dr_cli_rows *source;
    json_t *tables;
    uint64_t left, shown;
    bool is_begun, has_more;
};

static void put_members(const json_t *object)
{
    (void)json_dumpf(object, stdout, JSON_PRESERVE_ORDER | JSON_EMBED);
}

/* Takes the text of "row" out of the object. */
static void put_row(json_t *row)
{
    DR_AUTO(json) json_t *text = json_incref(json_object_get(row, "row"));
    (void)json_object_del(row, "row");
    (void)fputs("{", stdout);
    put_members(row);
    (void)printf(", \"row\": %s}", json_string_value(text));
}

static void put_head(struct showing *s)
{
    struct dr_str out = {};
    s->is_begun = true;
    if (s->c->is_json) {
        (void)fputs("{", stdout);
        put_members(s->source->about);
        (void)fputs(",\n\"tables\": ", stdout);
        (void)json_dumpf(s->tables, stdout, JSON_PRESERVE_ORDER);
        (void)fputs(",\n\"rows\": [", stdout);
        return;
    }
    add_about(s->source->about, &out);
    dr_str_add(&out, json_array_size(s->tables) == 0 ? " has archived no rows\n" : "\n\n");
    for (size_t i = 0; i < json_array_size(s->tables); i++) {
        dr_cli_print_table(json_array_get(s->tables, i), &out);
    }
    dr_cli_put_text(&out);
}

static void put_page(struct showing *s, const json_t *rows)
{
    struct dr_str out = {};
    if (!s->is_begun) {
        put_head(s);
    }
    for (size_t i = 0; s->c->is_json && i < json_array_size(rows); i++) {
        (void)fputs(s->shown + i > 0 ? ",\n" : "\n", stdout);
        put_row(json_array_get(rows, i));
    }
    if (!s->c->is_json) {
        dr_cli_print_rows(s->tables, rows, &out);
        dr_cli_put_text(&out);
    }
    s->shown += json_array_size(rows);
    s->left -= json_array_size(rows);
}

static enum dr_code show_pages(struct showing *s, struct dr_archive_view look, struct dr_err *err)
{
    DR_AUTO(json) json_t *page = nullptr;
    do {
        DR_AUTO(json) json_t *last = page;
        look.limit = s->left;
        look.wants_text = true;
        DR_TRY(dr_archive_view_rows(s->source->rows, &look, &page, err));
        put_page(s, json_object_get(page, "rows"));
        look.after = dr_json_get_text(page, "next");
    } while (look.after != nullptr && s->left > 0 && ferror(stdout) == 0);
    s->has_more = look.after != nullptr;
    return DR_OK;
}

/* Table by table, so that parents come first; a file line by line. */
static enum dr_code show_rows(struct showing *s, struct dr_err *err)
{
    struct dr_archive_view look = s->source->look;
    look.after = dr_args_text(s->c->args, "after", nullptr);
    if (look.table != nullptr || look.filter != nullptr || look.key_count > 0 ||
        dr_rows_has_parts(s->source->rows)) {
        return show_pages(s, look, err);
    }
    for (size_t i = 0; !s->has_more && i < json_array_size(s->tables); i++) {
        look.table = dr_rows_table_at(s->source->rows, (uint32_t)i)->shown;
        if (s->left > 0) {
            DR_TRY(show_pages(s, look, err));
        } else {
            const json_t *table = json_array_get(s->tables, i);
            s->has_more = dr_json_get_integer(table, "rows") > 0;
        }
    }
    if (!s->is_begun) {
        put_head(s);
    }
    return DR_OK;
}

static enum dr_code put_end(const struct showing *s, struct dr_err *err)
{
    char count[COUNT_BYTES];
    json_t *gaps = dr_archive_view_gaps(s->source->rows);
    if (s->c->is_json) {
        (void)printf("],\n\"more\": %s, \"gaps\": ", s->has_more ? "true" : "false");
        (void)json_dumpf(gaps, stdout, JSON_PRESERVE_ORDER);
        (void)fputs("}\n", stdout);
    } else if (s->has_more) {
        (void)fflush(stdout);
        dr_cli_say(s->c, "these are the first %s rows; --limit 0 shows all",
                   dr_human_count(s->shown, count, sizeof count));
    } else if (s->shown == 0 && json_array_size(s->tables) > 0) {
        (void)fputs("\nno row matches\n", stdout);
    }
    return dr_cli_report_gaps(gaps, err);
}

static enum dr_code show(struct showing *s, struct dr_err *err)
{
    DR_TRY(dr_cli_open_rows(s->c, s->source, err));
    DR_TRY(dr_archive_view_tables(s->source->rows, &s->tables, err));
    DR_TRY(show_rows(s, err));
    return put_end(s, err);
}

enum dr_code dr_cli_archive_show(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_cli_rows source = {};
    const uint64_t limit = dr_args_u64(c->args, "limit", ROWS_SHOWN_DEFAULT);
    struct showing s = {.c = c, .source = &source, .left = limit == 0 ? UINT64_MAX : limit};
    const enum dr_code rc = show(&s, err);
    json_decref(s.tables);
    dr_cli_close_rows(&source);
    return rc;
}

/* --- archive find ----------------------------------------------------------------------------- */

static void add_return(const json_t *returned, struct dr_str *out)
{
    static const char *const sentences[][2] = {{"back", "put back by"},
                                               {"failed", "not put back by"},
                                               {"copied", "not put back, but copied elsewhere by"},
                                               {"unknown", "perhaps put back by"}};
    if (returned == nullptr) { /* an archive without its queue */
        return;
    }
    dr_str_add(out, json_is_null(returned) ? "not put back" : "");
    for (size_t i = 0; i < sizeof sentences / sizeof sentences[0]; i++) {
        if (strcmp(dr_json_get_string(returned, "state"), sentences[i][0]) == 0) {
            dr_str_addf(out, "%s the %s operation %lld", sentences[i][1],
                        strcmp(dr_json_get_string(returned, "by"), "restore") == 0 ? "restore in"
                                                                                   : "rollback of",
                        dr_json_get_integer(returned, "operation"));
        }
    }
    dr_str_add(out, dr_json_get_text(returned, "at") != nullptr ? " at " : "");
    dr_cli_add_visible(json_object_get(returned, "at"), out);
    dr_str_add(out, dr_json_get_text(returned, "reason") != nullptr ? ", because " : "");
    dr_cli_add_visible(json_object_get(returned, "reason"), out);
    dr_str_addc(out, '\n');
}

static void add_hit(const json_t *hit, struct dr_str *out)
{
    const json_t *deleted_at = json_object_get(hit, "deleted_at");
    const json_t *ended_at = json_object_get(hit, "ended_at");
    dr_str_add(out, out->len > 0 ? "\n" : "");
    dr_cli_add_visible(json_object_get(hit, "table"), out);
    dr_str_add(out, json_is_string(json_object_get(hit, "key")) ? " " : "");
    dr_cli_add_visible(json_object_get(hit, "key"), out);
    dr_str_addf(out, ": %s%s ", dr_json_get_flag(hit, "uncertain") ? "probably " : "",
                dr_json_get_string(hit, "action"));
    if (json_is_string(deleted_at) || json_is_string(ended_at)) {
        dr_str_add(out, json_is_string(deleted_at) ? "at " : "before ");
        dr_cli_add_visible(json_is_string(deleted_at) ? deleted_at : ended_at, out);
        dr_str_addc(out, ' ');
    }
    dr_str_add(out, "by ");
    add_about(hit, out);
    dr_str_add(out, dr_json_get_text(hit, "started_by") != nullptr ? ", started by " : "");
    dr_cli_add_visible(json_object_get(hit, "started_by"), out);
    dr_str_addc(out, '\n');
    add_return(json_object_get(hit, "returned"), out);
    dr_cli_print_row(hit, out);
}

static void print_hits(const json_t *result)
{
    const json_t *found = json_object_get(result, "found");
    const json_int_t searched = dr_json_get_integer(result, "searched");
    const json_int_t others = dr_json_get_integer(result, "without_archive");
    const json_int_t pruned = dr_json_get_integer(result, "pruned_items");
    struct dr_str out = {};
    for (size_t i = 0; i < json_array_size(found); i++) {
        add_hit(json_array_get(found, i), &out);
    }
    if (dr_json_get_flag(result, "more")) {
        dr_str_add(&out, "\nthere are more; raise --limit, or use drover archive export\n");
    }
    if (json_array_size(found) == 0) {
        dr_str_addf(&out, "not found in %lld archive%s", (long long)searched,
                    searched == 1 ? "" : "s");
        if (others > 0) {
            dr_str_addf(&out, "; operations whose archive has expired or was never kept: %lld",
                        (long long)others);
        }
        if (pruned > 0) {
            dr_str_addf(&out, "; items of operations that the cleanup has removed: %lld",
                        (long long)pruned);
        }
        dr_str_addc(&out, '\n');
    }
    dr_cli_put_text(&out);
}

static enum dr_code search(struct dr_cli *c, struct dr_cli_rows *r, json_t **out,
                           struct dr_err *err)
{
    const enum dr_code rc = c->word_count > 0 ? DR_NOT_FOUND : dr_cli_queue(c, true, err);
    if (rc != DR_NOT_FOUND) {
        DR_TRY(rc);
        c->error_source = DR_AT_NOTHING;
        DR_TRY(dr_archive_view_find(c->queue, &r->look, out, err));
        const json_t *found = json_object_get(*out, "found");
        for (size_t i = 0; i < json_array_size(found); i++) {
            (void)dr_cli_mark_interrupted(c, json_array_get(found, i));
        }
        return dr_cli_audit_search(c, found, err);
    }
    c->error_source = DR_AT_NOTHING;
    dr_err_clear(err);
    const char *own = c->context.archive_url != nullptr ? c->context.archive_url : c->data_dir;
    DR_TRY(dr_bare_archives_find(c->word_count > 0 ? c->word[0] : own, &r->bare, err));
    DR_TRY(try_queue(c, err));
    return dr_archive_view_find_bare(c->queue, &r->bare, &r->look, out, err);
}

static bool names_operation(const char *word)
{
    const bool is_number = word[0] != '\0' && word[strspn(word, "0123456789")] == '\0';
    return (is_number || strcmp(word, "last") == 0) && access(word, F_OK) != 0;
}

static enum dr_code find(struct dr_cli *c, struct dr_cli_rows *r, struct dr_err *err)
{
    DR_AUTO(json) json_t *result = nullptr;
    r->look.limit = dr_args_u64(c->args, "limit", HITS_SHOWN_DEFAULT);
    r->look.value = dr_args_text(c->args, "value", nullptr);
    if (r->look.value != nullptr && r->look.value[0] == '\0') {
        return dr_fail(err, DR_USAGE, "--value must not be empty");
    }
    if (r->look.key_count == 0 && r->look.filter == nullptr && r->look.value == nullptr) {
        return dr_fail(err, DR_USAGE,
                       "drover archive find needs COLUMN=VALUE, --key or --filter; to search every "
                       "column, use --value");
    }
    if (c->word_count > 0 && names_operation(c->word[0])) {
        return dr_fail(err, DR_NOT_FOUND,
                       "archive find searches all operations; for only one, use drover archive "
                       "show %.20s COLUMN=VALUE",
                       c->word[0]);
    }
    DR_TRY(search(c, r, &result, err));
    if (c->is_json) {
        DR_TRY(dr_cli_put_json(json_incref(result), err));
    } else {
        print_hits(result);
    }
    return dr_cli_report_gaps(json_incref(json_object_get(result, "gaps")), err);
}

enum dr_code dr_cli_archive_find(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_cli_rows r;
    dr_cli_read_look(c, &r);
    const enum dr_code rc = find(c, &r, err);
    dr_cli_close_rows(&r);
    return rc;
}
