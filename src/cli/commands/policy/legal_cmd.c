/* SPDX-License-Identifier: Apache-2.0 */
/* The commands legal-hold add, list and release. Main thread, or a connection's in the daemon. */
#include <stdio.h>

#include "base/words.h"
#include "cli/commands/policy/policy.h"
#include "cli/job/job.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/expiry/erasures.h"
#include "engine/legal/legal_hold.h"
#include "engine/option_shared.h"
#include "engine/plan/columns.h"
#include "engine/privacy/subject/subject.h"
#include "engine/queue/shared.h"
#include "engine/request/paths.h"
#include "store/description.h"

/* A help text that begins with a colon gets the stores that take the option in front of it. */
static struct dr_option add_options[] = {
    {"url", "URL", "the database or bucket, or its name in the configuration", DR_OPT_TEXT,
     .key = "store", .is_url = true},
    DR_OPTION_MAP,
    {"note", "TEXT", "why the items must be kept, for the record", DR_OPT_TEXT, .key = "reason",
     .is_required = true},
    {"database", "NAME", "the database or schema; without a table, all of it is held", DR_OPT_TEXT,
     .key = "database"},
    {"table", "NAME", "the table or collection; without a condition, all of it is held",
     DR_OPT_TEXT, .key = "table"},
    {"index", "NAME", ": the indices, aliases, data streams or patterns", DR_OPT_TEXT,
     .key = "index"},
    {"query", "QUERY", ": the documents that match, as in a purge", DR_OPT_QUERY, .key = "query"},
    {"where", "EXPRESSION", "SQL: the rows for which this is true", DR_OPT_TEXT, .key = "where"},
    {"with-children", nullptr, "SQL: also the rows that refer to those, on any level (default)",
     DR_OPT_FLAG, .key = "with_children"},
    {"without-children", nullptr,
     "SQL: only those rows, and neither their children nor their parents", .type = DR_OPT_FLAG},
    {"filter", "QUERY", ": the documents or points that match", DR_OPT_QUERY, .key = "filter"},
    {"match", "PATTERN", ": the keys that match, such as 'user:42:*'; may be repeated", DR_OPT_TEXT,
     .key = "match", .is_many = true},
    {"prefix", "FOLDER", ": the objects below this folder; may be repeated", DR_OPT_TEXT,
     .key = "prefixes", .is_many = true},
    {"key", "KEY", ": the key or object with this name; may be repeated", DR_OPT_TEXT,
     .key = "keys", .is_many = true},
    {"accept", "NAME", "record a decision that a refusal has asked for; may be repeated",
     DR_OPT_TEXT, .key = "accept", .is_many = true},
    {},
};
const struct dr_option dr_cli_legal_list_options[] = {
    {"all", nullptr, "also show the holds that were released", .type = DR_OPT_FLAG},
    {},
};
const struct dr_option dr_cli_legal_release_options[] = {
    {"note", "TEXT", "why the hold ends, for the record", .type = DR_OPT_TEXT},
    {"url", "URL",
     "remove the hold's mark from this store, even if another installation has left it",
     DR_OPT_TEXT, .is_url = true},
    {},
};

const struct dr_option *dr_cli_legal_add_options(void)
{
    for (struct dr_option *o = add_options; o->name != nullptr; o++) {
        struct dr_str text = {}; /* kept until the process ends */
        const char *last = nullptr;
        for (const struct dr_store_description *const *s = dr_store_descriptions();
             o->help[0] == ':' && *s != nullptr; s++) {
            if ((*s)->holds != nullptr && dr_is_listed(o->key, dr_legal_shown_keys((*s)->holds))) {
                dr_str_addf(&text, "%s%s", text.len > 0 ? ", " : "", dr_or_empty(last));
                last = (*s)->title;
            }
        }
        if (last != nullptr) {
            dr_str_addf(&text, "%s%s%s", text.len > 0 ? " and " : "", last, o->help);
            o->help = text.data;
        }
    }
    return add_options;
}

static enum dr_code check_address(struct dr_cli *c, const char *url, struct dr_err *err)
{
    const bool is_missing = url == nullptr && c->word_count == 1;
    if (is_missing || !dr_args_has(c->args, "note")) {
        return dr_fail(err, DR_USAGE,
                       "drover legal-hold add needs --%s; see drover help legal-hold add",
                       is_missing ? "url or a person" : "note");
    }
    if (url != nullptr && (c->word_count > 1 || dr_args_has(c->args, "map"))) {
        return dr_fail(err, DR_USAGE,
                       "with --url, choose rows by --where; to hold a person, leave out --url");
    }
    if (dr_args_has(c->args, "with-children") && dr_args_has(c->args, "without-children")) {
        return dr_fail(err, DR_USAGE, "give either --with-children or --without-children");
    }
    if (c->served != nullptr && dr_url_is_relative(url)) {
        return dr_fail(err, DR_USAGE, "with a daemon, --url needs an absolute path on its machine");
    }
    return DR_OK;
}

static void put_warnings(const json_t *record)
{
    const json_t *warnings = json_object_get(record, "warnings");
    for (size_t i = 0; i < json_array_size(warnings); i++) {
        dr_cli_warn("%s", json_string_value(json_array_get(warnings, i)));
    }
}

static void print_added(struct dr_cli *c, const json_t *record)
{
    struct dr_str out = {};
    put_warnings(record);
    dr_str_addf(&out, "legal hold %s is in force: ", dr_json_get_text(record, "name"));
    dr_print_count(&out, dr_json_get_count(record, "items"));
    dr_str_add(&out, dr_json_get_count(record, "items") == 1 ? " item in " : " items in ");
    dr_print_lines(&out, dr_json_get_text(record, "selection_text"));
    dr_str_addc(&out, '\n');
    dr_cli_put_text(&out);
}

static enum dr_code open_state(struct dr_cli *c, struct dr_err *err)
{
    const bool is_new = dr_cli_queue(c, true, &(struct dr_err){}) == DR_NOT_FOUND;
    DR_TRY(dr_cli_queue(c, false, err));
    if (is_new) {
        dr_cli_warn("this command has created the state in %s; jobs with another --data "
                    "or --state are refused on the held tables",
                    dr_queue_location(c->queue));
    }
    return DR_OK;
}

enum dr_code dr_cli_legal_add(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    DR_AUTO(json) json_t *request = json_pack("{s:s}", "name", c->word[0]);
    if (request == nullptr) {
        return dr_fail(err, DR_INPUT, "the name is not valid UTF-8");
    }
    DR_TRY(check_address(c, dr_args_text(c->args, "url", nullptr), err));
    DR_TRY(dr_cli_add_options(c, request, err));
    if (dr_args_has(c->args, "without-children")) {
        DR_TRY(dr_json_set(request, "with_children", json_false(), err));
    }
    if (c->word_count > 1) {
        DR_AUTO(json) json_t *words = nullptr, *person = nullptr;
        DR_TRY(dr_cli_take_words(c, &words, err));
        (void)json_array_remove(words, 0);
        DR_TRY(dr_subject_people_given(words, nullptr, &person, err));
        (void)json_object_update_new(request, json_pack("{s:O, s:s*}", "person", person, "map",
                                                        dr_args_text(c->args, "map", nullptr)));
    }
    DR_TRY(open_state(c, err));
    c->error_source = DR_AT_STORE;
    DR_TRY(dr_legal_hold_add(c->queue, request, c->who, &record, err));
    if (c->is_json) {
        DR_TRY(dr_cli_put_json(json_incref(record), err));
    } else {
        print_added(c, record);
    }
    (void)fflush(stdout);
    dr_cli_say(c, "it is kept in %s", dr_queue_location(c->queue));
    return DR_OK;
}

static void add_event(const json_t *record, const char *what, const char *by, const char *at,
                      const char *reason, struct dr_str *out)
{
    const char *why = dr_json_get_text(record, reason);
    dr_str_addf(out, "    %s %.16s UTC by ", what, dr_json_get_text(record, at));
    dr_print_cell(out, dr_json_get_text(record, by), 0, false);
    dr_str_add(out, why != nullptr ? ": " : "");
    dr_print_cell(out, why != nullptr ? why : "", 0, false);
    dr_str_addc(out, '\n');
}

static bool fill_row(void *list, uint64_t row, struct dr_str *cell)
{
    enum { NAME, STATE, ITEMS, STORE, SELECTION, NOTES };
    const json_t *record = json_array_get(list, row);
    const bool is_active = dr_json_get_flag(record, "active");
    dr_str_add(&cell[NAME], dr_json_get_text(record, "name"));
    dr_str_add(&cell[STATE], is_active ? "active" : "released");
    dr_print_count(&cell[ITEMS], dr_json_get_count(record, "items"));
    dr_str_add(&cell[STORE], dr_json_get_text(record, "store"));
    dr_str_add(&cell[SELECTION], dr_json_get_text(record, "selection_text"));
    add_event(record, "added", "added_by", "added_at", "reason", &cell[NOTES]);
    if (!is_active) {
        add_event(record, "released", "released_by", "released_at", "release_reason", &cell[NOTES]);
    }
    return true;
}

static void print_list(json_t *list)
{
    static const struct dr_column columns[] = {{.head = "NAME"},
                                               {.head = "STATE"},
                                               {.head = "ITEMS", .is_number = true},
                                               {.head = "STORE", .drop_order = 1},
                                               {.head = "SELECTION", .is_prose = true}};
    if (json_array_size(list) == 0) {
        (void)puts("no legal holds");
        return;
    }
    dr_cli_put_columns(columns, sizeof columns / sizeof columns[0], list, fill_row);
}

enum dr_code dr_cli_legal_list(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = nullptr;
    enum dr_code rc = dr_cli_queue(c, true, err);
    if (rc == DR_NOT_FOUND) {
        dr_cli_say(c, "nothing is stored in %s yet",
                   c->state_url != nullptr ? "the state" : c->data_dir);
        list = json_array();
    } else {
        DR_TRY(rc);
        DR_TRY(dr_legal_hold_list(c->queue, dr_args_has(c->args, "all"), &list, err));
    }
    if (c->is_json) {
        return dr_cli_put_json(json_pack("{s:O}", "legal_holds", list), err);
    }
    print_list(list);
    return DR_OK;
}

enum dr_code dr_cli_legal_release(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    const struct dr_legal_release release = {.name = c->word[0],
                                             .by = c->who,
                                             .reason = dr_args_text(c->args, "note", nullptr),
                                             .url = dr_args_text(c->args, "url", nullptr)};
    if (release.url != nullptr) {
        DR_TRY(dr_cli_confirm(c,
                              "This removes the hold's mark, so any other installation can delete "
                              "the held items, even if the hold is still active.",
                              release.name, err));
    }
    DR_TRY(dr_cli_queue(c, release.url == nullptr, err));
    c->error_source = release.url != nullptr ? DR_AT_STORE : c->error_source;
    DR_TRY(dr_legal_hold_release(c->queue, &release, &record, err));
    dr_erasure_remind(c->queue, record);
    put_warnings(record);
    if (c->is_json) {
        return dr_cli_put_json(json_incref(record), err);
    }
    if (json_object_get(record, "released_at") == nullptr) {
        (void)printf("the mark of legal hold %s is removed\n", release.name);
        return DR_OK;
    }
    (void)printf("legal hold %s is released; the next run may delete what it held\n",
                 dr_json_get_text(record, "name"));
    return DR_OK;
}
