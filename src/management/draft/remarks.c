/* SPDX-License-Identifier: Apache-2.0 */
/* Prints what a check has found. A large schema has the same remark for many tables, so those are
 * summed up: the text once, and then the names. Pure.
 *
 * A remark is {"line", "group": its store and text, "store", "text", "item", "may_be_cut"}. */
#include "management/draft/draft_private.h"

constexpr size_t SINGLE_LINES_MAX = 3;
constexpr size_t LINE_BYTES = 100;
constexpr size_t CUT_AFTER = 8;

void draft_remarks_add(json_t *remarks, const struct draft_remark *r)
{
    DR_AUTO(str) struct dr_str line = {}, item = {};
    dr_str_addf(&line, "%s: %s %s", r->where != nullptr ? r->where : r->store, r->name, r->text);
    dr_str_add(&item, r->name);
    if (r->columns != nullptr) {
        draft_add_names(&line, " ", r->columns);
        draft_add_names(&item, " (", r->columns);
        dr_str_addc(&item, ')');
    }
    DR_AUTO(str) struct dr_str text = {};
    dr_str_add(&text, r->text);
    if (dr_str_text(&text)[text.len - 1] != ':') {
        dr_str_add(&text, r->columns != nullptr ? " the columns in brackets:" : ":");
    }
    (void)json_array_append_new(remarks, json_pack("{s:s, s:s++, s:s, s:s, s:s, s:b}", "line",
                                                   line.data, "group", r->store, "\n", text.data,
                                                   "store", r->store, "text", text.data, "item",
                                                   item.data, "may_be_cut", r->may_be_cut));
}

void draft_remarks_add_line(json_t *remarks, const char *line)
{
    (void)json_array_append_new(remarks, json_pack("{s:o}", "line", json_string_nocheck(line)));
}

static void print_group(const json_t *group, struct dr_str *out)
{
    const json_t *first = json_array_get(group, 0);
    const size_t count = json_array_size(group);
    const bool is_cut = dr_json_get_flag(first, "may_be_cut") && count > CUT_AFTER;
    const size_t shown = is_cut ? CUT_AFTER : count;
    size_t used = LINE_BYTES;
    dr_str_addf(out, "%s: each of these %zu %s", dr_json_get_string(first, "store"), count,
                dr_json_get_string(first, "text"));
    for (size_t i = 0; i < shown; i++) {
        const char *item = dr_json_get_string(json_array_get(group, i), "item");
        if (used + strlen(" ,") + strlen(item) > LINE_BYTES) {
            dr_str_add(out, "\n ");
            used = 1;
        }
        dr_str_addf(out, " %s%s", item, i + 1 < count ? "," : "");
        used += strlen(" ,") + strlen(item);
    }
    if (is_cut) {
        dr_str_addf(out, "\n  and %zu more, which --verbose shows", count - shown);
    }
    dr_str_addc(out, '\n');
}

void draft_remarks_print(const json_t *remarks, bool is_verbose, struct dr_str *out)
{
    DR_AUTO(json) json_t *groups = json_object();
    DR_JSON_EACH (remark, is_verbose ? nullptr : remarks) {
        const char *key = dr_json_get_text(remark, "group");
        if (key != nullptr && json_object_get(groups, key) == nullptr) {
            (void)json_object_set_new(groups, key, json_array());
        }
        (void)json_array_append(json_object_get(groups, key), remark);
    }
    DR_JSON_EACH (remark, remarks) {
        const json_t *group = json_object_get(groups, dr_json_get_text(remark, "group"));
        if (json_array_size(group) <= SINGLE_LINES_MAX) {
            dr_str_addf(out, "%s\n", dr_json_get_string(remark, "line"));
        } else if (json_array_get(group, 0) == remark) {
            print_group(group, out);
        }
    }
}
