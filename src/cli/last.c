/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the operation that "last" stands for: the newest that the command can use. Main thread.
 *
 * A command that deletes, or cannot be taken back, must not reach further than its user expects. So
 * it passes over only what cannot have been meant, and stops at anything else. */
#include <string.h>

#include "base/words.h"
#include "cli/look_cmd.h"
#include "cli/remote_private.h"
#include "engine/privacy/subject/subject.h"

enum { PATH_BYTES = 64, FIRST_PAGE_OPS = 4, PAGE_OPS = 200, PAGES_MAX = 26 };

enum verdict {
    TAKE,
    PASS,
    TAKE_UNLESS_OTHER, /* the command has an answer for it, but an older one may need the command */
    GIVE_UP,
};

static bool has(const json_t *op, const char *key, const char *text)
{
    return strcmp(dr_json_get_string(op, key), text) == 0;
}

static bool has_ended(const json_t *op)
{
    return dr_json_get_present(op, "ended_at") != NULL;
}

static json_int_t count_of(const json_t *op, const char *group, const char *key)
{
    return dr_json_get_integer(json_object_get(op, group), key);
}

static bool is_restore(const json_t *op)
{
    return dr_json_get_integer(op, "source") != 0;
}

static bool has_archive(const json_t *op)
{
    return !is_restore(op) && !dr_json_get_flag(op, "irreversible") &&
           !dr_json_get_flag(op, "archive_expired") && !dr_json_get_flag(op, "atomic") &&
           count_of(op, "items", "done") > 0;
}

static enum verdict for_rows(const json_t *op, bool is_newest)
{
    return has_archive(op) && dr_json_get_length(op, "children") == 0 ? TAKE : PASS;
}

static enum verdict for_archive(const json_t *op, bool is_newest)
{
    return has_archive(op) ? TAKE : PASS;
}

static enum verdict for_expiry(const json_t *op, bool is_newest)
{
    return dr_json_get_present(op, "archive_until") != NULL && !is_restore(op) ? TAKE : GIVE_UP;
}

/* After a lost reply, a count of 0 is no proof. So all planned items must be known to have stayed.
 */
static bool has_left_everything(const json_t *op)
{
    return count_of(op, "items", "done") == 0 &&
           count_of(op, "items", "late") + count_of(op, "items", "held") >=
               count_of(op, "items", "estimated");
}

/* It takes one that is rolled back, so that a repeated command undoes no second operation. It also
 * takes an irreversible one, which the rollback then refuses. */
static enum verdict for_rollback(const json_t *op, bool is_newest)
{
    const bool has_count = !dr_json_get_flag(op, "atomic") && !dr_json_get_flag(op, "irreversible");
    const bool is_empty = has(op, "status", "planned") ||
                          (has_count && has_ended(op) && !has(op, "wish", "rollback") &&
                           has_left_everything(op) && dr_json_get_length(op, "children") == 0);
    return is_restore(op) || is_empty ? PASS : TAKE;
}

static enum verdict for_open(const json_t *op, bool is_newest)
{
    if (is_newest) {
        return has_ended(op) ? TAKE_UNLESS_OTHER : TAKE;
    }
    return has_ended(op) || has(op, "status", "planned") ? PASS : TAKE;
}

/* An operation is often paused for a restore from its archive. */
static enum verdict for_resume(const json_t *op, bool is_newest)
{
    if (is_restore(op) && has_ended(op) && !has(op, "status", "stopped")) {
        return is_newest ? TAKE_UNLESS_OTHER : PASS;
    }
    return is_newest || has(op, "status", "paused") ? TAKE : GIVE_UP;
}

static enum verdict for_quarantine(const json_t *op, bool is_newest)
{
    return count_of(op, "steps", "failed") + count_of(op, "steps", "undo_failed") > 0 ? TAKE : PASS;
}

static enum verdict for_undone(const json_t *op, bool is_newest)
{
    return has(op, "wish", "rollback") || count_of(op, "items", "undone") > 0 ? TAKE : PASS;
}

static enum verdict for_conflicts(const json_t *op, bool is_newest)
{
    return is_restore(op) ? TAKE : for_undone(op, is_newest);
}

static enum verdict for_erasure(const json_t *op, bool is_newest)
{
    return has(op, "kind", dr_subject_service()->kind->name) ? TAKE : PASS;
}

static enum verdict for_any(const json_t *op, bool is_newest)
{
    return TAKE;
}

static const struct use {
    const char *commands; /* between commas; "subject" stands for its group */
    enum verdict (*judge)(const json_t *op, bool is_newest);
    const char *wanted; /* NULL: of the newest, an archive */
} uses[] = {
    {",archive show,archive export,restore,", for_rows, "has archived rows"},
    {",archive list,archive verify,", for_archive, "has an archive"},
    {",archive expire,", for_expiry, NULL},
    {",rollback,archive restore,", for_rollback, "has changed anything"},
    {",pause,stop,", for_open, ""},
    {",resume,", for_resume, ""},
    {",quarantine list,quarantine retry,", for_quarantine, "has steps in quarantine"},
    {",rollbacks,", for_undone, "was rolled back"},
    {",archive conflicts,", for_conflicts, "was rolled back or is a restore"},
    {",subject,", for_erasure, "is an erasure"},
    {"", for_any, ""},
};

/* A stop that also rolls back gets the newest, whatever that is. */
static const struct use *use_of(const struct dr_cli *c)
{
    const char *name = c->command->name;
    const bool undoes = dr_command_is(c->command, "stop") && dr_args_has(c->args, "now");
    DR_AUTO(free)
    char *word = dr_asprintf(",%s,", undoes                             ? ""
                                     : dr_starts_with(name, "subject ") ? "subject"
                                                                        : name);
    const struct use *use = uses;
    while (use->commands[0] != '\0' && strstr(use->commands, word) == NULL) {
        use++;
    }
    return use;
}

/* The next operations below `before`. */
static enum dr_code read_page(struct dr_cli *c, int64_t before, json_t **out, struct dr_err *err)
{
    const uint32_t limit = before == INT64_MAX ? FIRST_PAGE_OPS : PAGE_OPS;
    if (c->server != NULL) {
        char path[PATH_BYTES];
        DR_AUTO(json) json_t *page = NULL;
        const struct dr_cli_request request = {
            .method = "GET", .path = path, .is_repeatable = true};
        (void)snprintf(path, sizeof path, "/operations?limit=%u&before=%lld", limit,
                       (long long)before);
        DR_TRY(dr_cli_request(c, &request, &page, err));
        *out = json_incref(json_object_get(page, "operations"));
        return DR_OK;
    }
    DR_AUTO(free) struct dr_op *op = dr_calloc(limit, sizeof *op);
    uint32_t count = 0;
    DR_TRY(dr_cli_queue(c, true, err));
    DR_TRY(dr_queue_ops(c->queue, before, op, limit, &count, err));
    *out = json_array();
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(dr_json_add(*out, dr_show_op_brief_json(c->queue, &op[i]), err));
    }
    return DR_OK;
}

/* The parts of an operation, such as those of an erasure, do not count. */
static enum dr_code search(struct dr_cli *c, const struct use *use, json_t **out,
                           int64_t *newest_out, struct dr_err *err)
{
    for (int64_t before = INT64_MAX, pages = 0; before != 0 && pages < PAGES_MAX; pages++) {
        DR_AUTO(json) json_t *page = NULL;
        DR_TRY(read_page(c, before, &page, err));
        before = 0;
        DR_JSON_EACH (op, page) {
            before = dr_json_get_integer(op, "id");
            const enum verdict verdict =
                dr_json_get_integer(op, "parent") != 0 ? PASS : use->judge(op, *newest_out == 0);
            *newest_out =
                *newest_out == 0 && dr_json_get_integer(op, "parent") == 0 ? before : *newest_out;
            if (verdict == TAKE || verdict == TAKE_UNLESS_OTHER) {
                json_decref(*out);
                *out = json_incref(op);
            }
            if (verdict == TAKE || verdict == GIVE_UP) {
                return DR_OK;
            }
        }
    }
    return DR_OK;
}

enum dr_code dr_cli_find_last(struct dr_cli *c, struct dr_err *err)
{
    DR_AUTO(json) json_t *op = NULL;
    DR_AUTO(str) struct dr_str text = {0};
    int64_t newest = 0;
    if (c->last_text[0] != '0') {
        return DR_OK;
    }
    const struct use *use = use_of(c);
    DR_TRY(search(c, use, &op, &newest, err));
    if (op == NULL && newest != 0 && use->wanted == NULL) {
        return dr_fail(err, DR_NOT_FOUND,
                       "the last operation, %lld, has no archive; name another by its number",
                       (long long)newest);
    }
    if (op == NULL) {
        return newest == 0
                   ? dr_fail(err, DR_NOT_FOUND, "there is no last operation: nothing was run yet")
                   : dr_fail(err, DR_NOT_FOUND, "no recent operation %s; drover status lists them",
                             use->wanted);
    }
    (void)snprintf(c->last_text, sizeof c->last_text, "%lld", dr_json_get_integer(op, "id"));
    dr_cli_add_visible(json_object_get(op, "target"), &text);
    dr_str_addf(&text, ", %s",
                dr_json_get_flag(op, "interrupted") ? DR_SHOW_INTERRUPTED
                                                    : dr_json_get_string(op, "status"));
    if (dr_json_get_integer(op, "id") != newest) {
        dr_str_addf(&text, " (drover %s cannot use a later one)", c->command->name);
    }
    (void)fprintf(stderr, "last is operation %s: %s of %s\n", c->last_text,
                  dr_json_get_string(op, "kind"), dr_str_text(&text));
    c->error_source = DR_AT_NOTHING;
    return DR_OK;
}
