/* SPDX-License-Identifier: Apache-2.0 */
/* Shows where a person is, and writes the access report. Only reads the stores. The main thread, or
 * a daemon's thread for a client. */
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "cli/commands/delete/delete.h"
#include "cli/invocation/served.h"
#include "cli/job/job.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/option_shared.h"
#include "engine/plan/columns.h"
#include "engine/privacy/subject/subject.h"

constexpr size_t WHEN_BYTES = 40;
constexpr int FORMAT_COUNT = 2;

static const char *const formats[FORMAT_COUNT] = {"json", "html"};

static enum dr_code search(struct dr_cli *c, enum dr_subject_detail detail, json_t **people_out,
                           json_t **out, struct dr_err *err)
{
    DR_AUTO(subject_map) struct dr_subject_map *map = nullptr;
    DR_AUTO(json) json_t *words = nullptr;
    DR_AUTO(json) json_t *given = nullptr;
    DR_TRY(dr_cli_take_words(c, &words, err));
    DR_TRY(
        dr_subject_people_given(words, dr_args_text(c->args, "people-from", nullptr), &given, err));
    DR_TRY(dr_subject_map_load(dr_args_text(c->args, "map", nullptr), &map, err));
    DR_TRY(dr_subject_map_check_version(map, err));
    DR_TRY(dr_subject_people_read(map, given, dr_args_text(c->args, "identity", nullptr),
                                  people_out, err));
    if (detail == DR_SUBJECT_ITEMS && json_array_size(*people_out) > 1) {
        return dr_fail(err, DR_USAGE, "a report is about one person; give each identity once");
    }
    struct dr_err why = {};
    if (dr_cli_queue(c, true, &why) != DR_OK && why.code != DR_NOT_FOUND) {
        dr_cli_warn("earlier archives are not searched: %s", why.msg);
    }
    c->error_source = DR_AT_STORE;
    DR_AUTO(json) json_t *request = json_object();
    DR_TRY(dr_cli_add_options(c, request, err));
    return dr_subject_service()->find(c->queue, map, *people_out, request, detail, out, err);
}

static void warn(const struct dr_cli *c, const json_t *found)
{
    const json_t *warnings = json_object_get(found, "warnings");
    DR_AUTO(str) struct dr_str text = {};
    dr_subject_print_not_found(found, &text);
    if (text.len > 0) {
        dr_cli_say(c, "%s", text.data);
    }
    for (size_t i = 0; i < json_array_size(warnings); i++) {
        dr_str_clear(&text);
        dr_print_cell(&text, json_string_value(json_array_get(warnings, i)), 0, false);
        dr_cli_warn("%s", dr_str_text(&text));
    }
}

static enum dr_code find(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *people = nullptr;
    DR_AUTO(json) json_t *found = nullptr;
    struct dr_str text = {};
    DR_TRY(search(c, DR_SUBJECT_COUNTS, &people, &found, err));
    if (c->is_json) {
        return dr_cli_put_json(json_incref(found), err);
    }
    dr_subject_print_places(found, &text);
    dr_cli_put_text(&text);
    warn(c, found);
    return DR_OK;
}

/* ---- the report ---- */

static int append_json(const char *data, size_t bytes, void *out)
{
    dr_str_addn(out, data, bytes);
    return 0;
}

static enum dr_code render(const json_t *report, const char *format, struct dr_str *out,
                           struct dr_err *err)
{
    if (strcmp(format, "html") == 0) {
        dr_subject_print_page(report, out);
        return DR_OK;
    }
    const bool is_dumped = json_dump_callback(report, append_json, out, JSON_INDENT(2)) == 0;
    dr_str_addc(out, '\n');
    return is_dumped ? DR_OK : dr_fail_text(err);
}

static enum dr_code write_new(const char *path, const struct dr_str *text, struct dr_err *err)
{
    int fd = -1;
    DR_TRY(dr_file_open(path, O_WRONLY | O_CREAT | O_EXCL, &fd, err));
    enum dr_code rc = dr_file_write_all(fd, path, text->data, text->len, err);
    if (rc == DR_OK) {
        rc = dr_file_sync(fd, path, err);
    }
    (void)close(fd);
    if (rc != DR_OK) {
        (void)unlink(path);
    }
    return rc;
}

/* The folder may hold another person's report, so nothing is replaced. */
static enum dr_code write_files(struct dr_cli *c, const json_t *report, const char *folder,
                                struct dr_err *err)
{
    char path[FORMAT_COUNT][PATH_MAX];
    c->error_source = DR_AT_NOTHING;
    for (size_t i = 0; i < FORMAT_COUNT; i++) {
        const int len = snprintf(path[i], PATH_MAX, "%s/report.%s", folder, formats[i]);
        if (len >= PATH_MAX || *folder == '\0' || access(path[i], F_OK) == 0) {
            return dr_fail(err, DR_INPUT, "--output needs a folder without a report.%s",
                           formats[i]);
        }
    }
    DR_TRY(dr_dir_make(folder, err));
    for (size_t i = 0; i < FORMAT_COUNT; i++) {
        DR_AUTO(str) struct dr_str text = {};
        DR_TRY(render(report, formats[i], &text, err));
        DR_TRY(write_new(path[i], &text, err));
    }
    if (c->is_json) {
        return dr_cli_put_json(json_pack("{s:[s, s]}", "files", path[0], path[1]), err);
    }
    dr_cli_say(c, "wrote %s and %s", path[0], path[1]);
    return DR_OK;
}

static enum dr_code export_report(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    char when[WHEN_BYTES];
    const char *folder = dr_args_text(c->args, "output", nullptr);
    const char *format = dr_args_text(c->args, "format", formats[0]);
    DR_AUTO(json) json_t *people = nullptr;
    DR_AUTO(json) json_t *found = nullptr;
    DR_AUTO(str) struct dr_str text = {};
    if (strcmp(format, formats[0]) != 0 && strcmp(format, formats[1]) != 0) {
        return dr_fail(err, DR_USAGE, "--format is json or html");
    }
    DR_TRY(search(c, DR_SUBJECT_ITEMS, &people, &found, err));
    DR_AUTO(json)
    json_t *report = json_pack("{s:O, s:s, s:O}", "about", json_array_get(people, 0), "created_at",
                               dr_wall_text(dr_wall_now(), when, sizeof when), "places",
                               json_object_get(found, "places"));
    (void)json_object_set(report, "outside", json_object_get(found, "outside"));
    warn(c, found);
    DR_TRY(report == nullptr ? dr_fail_text(err) : dr_cli_audit_rows(c, 0, err));
    if (folder != nullptr) {
        return write_files(c, report, folder, err);
    }
    DR_TRY(render(report, format, &text, err));
    dr_cli_put_text(&text);
    return DR_OK;
}

static const struct dr_option find_options[] = {DR_OPTIONS_SUBJECT, DR_OPTION_ACCEPT, {}};
static const struct dr_option export_options[] = {
    DR_OPTION_MAP,
    DR_OPTION_ACCEPT,
    {"output", "FOLDER", "write report.json and report.html there", .type = DR_OPT_TEXT},
    {"format", "json|html", "what to print without --output (default json)", .type = DR_OPT_TEXT},
    {},
};

const struct dr_command dr_cli_subject_find_command = {
    "subject find",
    "[IDENTITY=VALUE...]",
    0,
    DR_SUBJECT_IDENTITIES_MAX,
    "show where a person is",
    "Follows the map from an identity such as email=ann@example.com, and counts what each entry "
    "holds (docs/guides/erasure.md). Changes nothing.",
    find_options,
    .action = find,
    .reach = {DR_WAY_SENT, DR_ROLE_ROWS, .is_heavy = true}};
const struct dr_command dr_cli_subject_export_command = {
    "subject export",
    "IDENTITY=VALUE...",
    1,
    DR_SUBJECT_IDENTITIES_MAX,
    "write a person's access report",
    "Writes everything that the map leads to, as JSON and as a page to read "
    "(docs/guides/erasure.md). "
    "Only "
    "you can read the files, and none is replaced.",
    export_options,
    .action = export_report,
    .reach = {DR_WAY_SENT, DR_ROLE_ROWS, .is_heavy = true}};
