/* SPDX-License-Identifier: Apache-2.0 */
/* The commands schema, policy suggest, and subject map, convert, check and review. Main thread. */
#include "base/file.h"
#include "base/shell.h"
#include "base/text.h"
#include "base/words.h"
#include "cli/commands/draft/draft.h"
#include "cli/output/output.h"
#include "engine/privacy/subject/review.h"
#include "engine/schema/schema.h"
#include "management/draft/draft.h"
#include "management/policy/policy.h"
#include "management/policy/runner.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

constexpr int TABLES_DEFAULT = 20;
constexpr int FILES_MAX = 256;

/* clang-format off */
#define OPT_SOURCE \
    {"url", "URL", "the database, or the name of a store", DR_OPT_TEXT, \
     .is_required = true, .is_url = true}, \
    {"database", "NAME", "only this database or schema (default: the URL's; PostgreSQL: all)", \
     .type = DR_OPT_TEXT}
/* clang-format on */

const struct dr_option dr_cli_policy_suggest_options[] = {
    OPT_SOURCE,
    {"limit", "N", "look at the N largest tables (default 20)", .type = DR_OPT_U64},
    {},
};

#define OPT_OUTPUT {"output", "FILE", "write the map to this new file", .type = DR_OPT_TEXT}

const struct dr_option dr_cli_subject_map_options[] = {
    OPT_SOURCE,
    {"people", "TABLE", "the table with one row for each person (default: a guess)",
     .type = DR_OPT_TEXT},
    {"ask", nullptr, "ask the questions in turn, with samples of rows", .type = DR_OPT_FLAG},
    OPT_OUTPUT,
    {},
};

const struct dr_option dr_cli_subject_convert_options[] = {
    {"map", "FILE", "the old map (default: the data folder's)", .type = DR_OPT_TEXT},
    OPT_OUTPUT,
    {},
};

#define OPT_VERBOSE {"verbose", nullptr, "give each finding a line of its own", .type = DR_OPT_FLAG}

const struct dr_option dr_cli_subject_check_options[] = {
    {"map", "FILE", "a map (default: the data folder's); may be repeated", DR_OPT_TEXT,
     .is_many = true},
    {"url", "URL", "also check this store; may be repeated", DR_OPT_TEXT, .is_many = true,
     .is_url = true},
    {"database", "NAME", "the database or schema of --url (default: the URL's; PostgreSQL: all)",
     .type = DR_OPT_TEXT},
    {"fail-on", "TYPE", "fail for warnings of this type, or for all; may be repeated", DR_OPT_TEXT,
     .is_many = true},
    OPT_VERBOSE,
    {},
};

const struct dr_option dr_cli_subject_review_options[] = {
    {"map", "FILE", "the map (default: the data folder's)", .type = DR_OPT_TEXT},
    OPT_VERBOSE,
    {},
};

enum dr_code dr_cli_schema(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    static const char *const names[] = {
        [DR_SCHEMA_JOB] = "job",
        [DR_SCHEMA_CONFIG] = "config",
        [DR_SCHEMA_POLICIES] = "policies",
        [DR_SCHEMA_MAP] = "map",
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(c->word[0], names[i]) == 0) {
            json_t *schema = nullptr;
            DR_TRY(dr_schema_create((enum dr_schema)i, &schema, err));
            return dr_cli_put_json(schema, err);
        }
    }
    return dr_fail(err, DR_USAGE, "the schemas are policies, job, config and map, not \"%.40s\"",
                   c->word[0]);
}

/* A map has a person's decisions, so none is replaced. This is checked before the questions, and
 * again after them. */
static enum dr_code check_output(const struct dr_cli *c, struct dr_err *err)
{
    const char *path = dr_args_text(c->args, "output", nullptr);
    if (path == nullptr) {
        return DR_OK;
    }
    int fd = -1;
    if (dr_file_open(path, O_WRONLY | O_CREAT | O_EXCL, &fd, err) != DR_OK) {
        dr_wrap(err, "--output needs the name of a new file");
        return err->code = DR_INPUT;
    }
    (void)close(fd);
    (void)unlink(path);
    return DR_OK;
}

/* `replaced` is the map that the new one is for, or NULL. A review is saved beside its map, so it
 * must come after the move. */
static void say_written(const struct dr_cli *c, const char *path, const char *replaced)
{
    DR_AUTO(str) struct dr_str word = {};
    if (replaced == nullptr) {
        dr_shell_add_word(&word, path);
        dr_cli_say(c, "wrote %s; read it, and then run drover subject review --map %s", path,
                   word.data);
        return;
    }
    dr_shell_add_word(&word, replaced);
    dr_cli_say(c,
               "wrote %s; read it, decide each undecided link, put it in the place of %s, and "
               "then run drover subject review --map %s",
               path, replaced, word.data);
}

/* With --json, the draft is there both as text and as the values that it holds. */
static enum dr_code put_draft(const struct dr_cli *c, struct dr_str *text, const char *replaced,
                              struct dr_err *err)
{
    const char *path = dr_args_text(c->args, "output", nullptr);
    if (check_output(c, err) != DR_OK) {
        if (!c->is_json) {
            dr_cli_put_text(text); /* so that the answers are not lost */
        }
        return err->code;
    }
    if (path != nullptr) {
        DR_TRY(dr_file_replace(path, text->data, text->len, err));
        say_written(c, path, replaced);
    }
    if (!c->is_json) {
        if (path == nullptr) {
            dr_cli_put_text(text);
        }
        return DR_OK;
    }
    struct dr_yaml *file = nullptr;
    DR_TRY(dr_yaml_parse("draft.yaml", dr_str_text(text), &file, err));
    const enum dr_code rc = dr_cli_put_json(
        json_pack("{s:s, s:O}", "text", dr_str_text(text), "file", dr_yaml_root(file)), err);
    dr_yaml_destroy(file);
    return rc;
}

static enum dr_code plan_draft(const struct dr_job_rules *rules, json_t *keys, struct dr_err *err)
{
    json_t *job = nullptr;
    DR_AUTO(prepared) struct dr_prepared prepared = {};
    enum dr_error_source error_source;
    DR_TRY(dr_policy_job(&(struct dr_policy){.keys = keys}, &job, err));
    return dr_policy_prepare(rules, nullptr, job, true, &prepared, &error_source, err);
}

static enum dr_code draft(struct dr_cli *c, bool is_map, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    const uint64_t limit = dr_args_u64(c->args, "limit", TABLES_DEFAULT);
    if (!dr_args_has(c->args, "url")) {
        return dr_fail(err, DR_USAGE, "drover %s needs --url", c->command->name);
    }
    if (limit == 0 || limit > DR_POLICIES_MAX) {
        return dr_fail(err, DR_USAGE, "--limit must be 1 to %d", DR_POLICIES_MAX);
    }
    DR_AUTO(secret) char *url = dr_strdup(dr_args_text(c->args, "url", ""));
    const struct dr_draft_source source = {
        url, .database = dr_args_text(c->args, "database", nullptr),
        .people = is_map ? dr_args_text(c->args, "people", nullptr) : nullptr};
    const struct dr_draft_judge judge = {&c->config.rules, plan_draft};
    bool has_ended = false;
    const struct dr_draft_asker terminal = {dr_cli_ask_about_links, &has_ended};
    const struct dr_draft_asker *asker = dr_args_has(c->args, "ask") ? &terminal : nullptr;
    dr_cli_hide_urls(c->args);
    DR_TRY(check_output(c, err));
    c->error_source = DR_AT_STORE;
    DR_TRY(is_map ? dr_draft_map(&source, asker, &text, err)
                  : dr_draft_policies(&source, limit, &judge, &text, err));
    return put_draft(c, &text, nullptr, err);
}

enum dr_code dr_cli_policy_suggest(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return draft(c, false, err);
}

enum dr_code dr_cli_subject_map(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return draft(c, true, err);
}

enum dr_code dr_cli_subject_convert(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(subject_map) struct dr_subject_map *map = nullptr;
    DR_AUTO(str) struct dr_str text = {};
    c->error_source = DR_AT_NOTHING;
    DR_TRY(dr_subject_map_load(dr_args_text(c->args, "map", nullptr), &map, err));
    if (dr_subject_map_has_links(map)) {
        return dr_fail(err, DR_INPUT, "%s has version 3 already", map->name);
    }
    DR_TRY(check_output(c, err));
    c->error_source = DR_AT_STORE;
    DR_TRY(dr_draft_convert_map(map, &text, err));
    const bool is_file = strcmp(map->name, dr_text_source("-")) != 0;
    return put_draft(c, &text, is_file ? map->name : nullptr, err);
}

static enum dr_code put_findings(struct dr_cli *c, const struct dr_coverage_query *query,
                                 int *exit_out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    DR_AUTO(str) struct dr_str warnings = {};
    DR_AUTO(json) json_t *result = nullptr;
    dr_cli_hide_urls(c->args);
    c->error_source = DR_AT_STORE;
    DR_TRY(dr_draft_check_maps(query, &result, &text, &warnings, err));
    for (char *rest = warnings.data; rest != nullptr && rest[0] != '\0';) {
        const char *line = strsep(&rest, "\n");
        if (line[0] == ' ') {
            (void)fprintf(stderr, "%s\n", line);
        } else {
            dr_cli_warn("%s", line);
        }
    }
    if (query->schemas != nullptr && dr_json_get_length(result, "findings") == 0) {
        c->error_source = DR_AT_NOTHING;
        DR_TRY(dr_draft_save_review(query->map[0]->name, query->schemas, err));
        dr_str_addf(&text, "recorded as reviewed in %s" DR_REVIEW_SUFFIX "\n", query->map[0]->name);
    }
    if (c->is_json) {
        DR_TRY(dr_cli_put_json(json_incref(result), err));
    } else {
        dr_cli_put_text(&text);
    }
    if (dr_json_get_length(result, "findings") > 0) {
        *exit_out = DR_EXIT_UNHEALTHY;
        (void)fflush(stdout);
        dr_cli_say(
            c,
            "correct the map, or say why a table or TABLE.COLUMN stays out: not_personal: {STORE: "
            "{TABLE: REASON}}; then run drover subject review");
    }
    return DR_OK;
}

/* Fills the arrays that `query` points to. */
static enum dr_code check_maps(struct dr_cli *c, struct dr_subject_map **map,
                               struct dr_draft_source *source, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *fail_on = json_array();
    struct dr_coverage_query query = {.map = map,
                                      .source = source,
                                      .fail_on = fail_on,
                                      .is_verbose = dr_args_has(c->args, "verbose")};
    c->error_source = DR_AT_NOTHING;
    for (uint32_t i = 0; dr_args_nth(c->args, "fail-on", i) != nullptr; i++) {
        const char *type = dr_args_nth(c->args, "fail-on", i);
        if (!dr_is_listed(type, DR_SUBJECT_FINDING_TYPES)) {
            return dr_fail(err, DR_USAGE, "--fail-on must be one of: " DR_SUBJECT_FINDING_TYPES);
        }
        DR_TRY(dr_json_add(fail_on, json_string(type), err));
    }
    for (uint32_t i = 0; i == 0 || dr_args_nth(c->args, "map", i) != nullptr; i++) {
        DR_TRY(dr_subject_map_load_whole(dr_args_nth(c->args, "map", i), &map[query.map_count++],
                                         err));
        DR_TRY(dr_subject_map_check_version(map[i], err));
    }
    for (uint32_t i = 0; dr_args_nth(c->args, "url", i) != nullptr; i++) {
        source[i].url = dr_strdup(dr_args_nth(c->args, "url", i));
        source[query.source_count++].database = dr_args_text(c->args, "database", nullptr);
    }
    return put_findings(c, &query, exit_out, err);
}

enum dr_code dr_cli_subject_review(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(subject_map) struct dr_subject_map *map = nullptr;
    DR_AUTO(json) json_t *schemas = json_object();
    c->error_source = DR_AT_NOTHING;
    DR_TRY(dr_subject_map_load_whole(dr_args_text(c->args, "map", nullptr), &map, err));
    DR_TRY(dr_subject_map_check_version(map, err));
    const struct dr_coverage_query query = {.map = &map,
                                            .map_count = 1,
                                            .schemas = schemas,
                                            .is_verbose = dr_args_has(c->args, "verbose")};
    return put_findings(c, &query, exit_out, err);
}

enum dr_code dr_cli_subject_check(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_subject_map *map[FILES_MAX] = {};
    struct dr_draft_source source[FILES_MAX] = {};
    if (dr_args_nth(c->args, "map", FILES_MAX) != nullptr ||
        dr_args_nth(c->args, "url", FILES_MAX) != nullptr) {
        return dr_fail(err, DR_USAGE, "--map and --url may each be given %d times", FILES_MAX);
    }
    const enum dr_code rc = check_maps(c, map, source, exit_out, err);
    for (size_t i = 0; i < FILES_MAX; i++) {
        dr_subject_map_destroy(map[i]);
        dr_text_wipe((char *)source[i].url);
    }
    return rc;
}
