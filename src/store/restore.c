/* SPDX-License-Identifier: Apache-2.0 */
/* Names the results of a restore, and looks up the operator's options. Pure. */
#include "store/restore.h"

#include <string.h>

#include "data/decision.h"
#include "store/restore_decision.h"

const char *dr_reject_cause_name(enum dr_reject_cause cause)
{
    static const char *const names[] = {
#define X(name, text, disposition) text,
        DR_REJECT_MAP(X)
#undef X
    };
    return names[cause];
}

enum dr_disposition dr_reject_disposition(enum dr_reject_cause cause)
{
    static const enum dr_disposition fates[] = {
#define X(name, text, disposition) DR_DISPOSITION_##disposition,
        DR_REJECT_MAP(X)
#undef X
    };
    return fates[cause];
}

const char *dr_disposition_name(enum dr_disposition disposition)
{
    static const char *const names[] = {"conflict", "misfit", "damaged"};
    return names[disposition];
}

struct dr_reject dr_reject_held(const char *hold, const char *doubt, struct dr_arena *a)
{
    const char *name = dr_arena_printf(a, "%.*s", (int)strcspn(hold, "/"), hold);
    struct dr_reject reject = {DR_REJECT_HELD, .hold = name};
    if (doubt != nullptr) {
        reject.reason = dr_arena_printf(a, "it may be under legal hold %s: %s", name, doubt);
    } else {
        reject.reason = dr_arena_printf(
            a, "it is under legal hold %s, and can be put back after the release", name);
    }
    return reject;
}

const char *dr_difference_name(enum dr_difference_kind kind)
{
    static const char *const names[] = {"column_added",   "column_dropped", "column_renamed",
                                        "column_retyped", "table_missing",  "table_renamed",
                                        "table_triggers", "trigger_effects"};
    return names[kind];
}

/* Takes the reference of `entry`. */
static enum dr_code add_once(json_t *differences, json_t *entry, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(differences); i++) {
        if (json_equal(json_array_get(differences, i), entry)) {
            json_decref(entry);
            return DR_OK;
        }
    }
    return dr_json_add(differences, entry, err);
}

static enum dr_code add_difference(const struct dr_restore *restore, const char *kind,
                                   const struct dr_difference *d, const char *warning,
                                   struct dr_err *err)
{
    if (restore == nullptr || restore->differences == nullptr) {
        return DR_OK;
    }
    json_t *entry = json_pack("{s:s, s:s, s:s?, s:s?, s:s?, s:b, s:s*}", "kind", kind, "table",
                              d->table, "column", d->column, "from", d->from, "to", d->to,
                              "settled", d->is_settled, "warning", warning);
    return add_once(restore->differences, entry, err);
}

enum dr_code dr_restore_differ(const struct dr_restore *restore, const struct dr_difference *d,
                               struct dr_err *err)
{
    return add_difference(restore, dr_difference_name(d->kind), d, nullptr, err);
}

enum dr_code dr_restore_warn(const struct dr_restore *restore, const char *table,
                             const char *column, const char *text, struct dr_err *err)
{
    const struct dr_difference d = {.table = table, .column = column, .is_settled = true};
    return add_difference(restore, "column_warning", &d, text, err);
}

enum dr_code dr_restore_add_decision(const struct dr_restore *restore, const char *table,
                                     const char *column, const char *name, const char *text,
                                     struct dr_err *err)
{
    if (restore->differences == nullptr) {
        return DR_OK;
    }
    json_t *entry = json_pack("{s:s, s:s, s:s?, s:n, s:n, s:b, s:s, s:s}", "kind", "decision",
                              "table", table, "column", column, "from", "to", "settled", false,
                              "accept", name, "message", text);
    return add_once(restore->differences, entry, err);
}

void dr_restore_list_decisions(const json_t *differences, struct dr_warnings *list)
{
    DR_JSON_EACH (d, differences) {
        const char *name = dr_json_get_text(d, "accept");
        if (name != nullptr) {
            dr_require_decision(list, DR_LOSS_DATA_AT_RISK, name, nullptr, "%s",
                                dr_json_get_string(d, "message"));
        }
    }
}

/* ---- options ---- */

static bool is_name(const json_t *j)
{
    return json_string_length(j) > 0 && strlen(json_string_value(j)) == json_string_length(j);
}

static bool is_list_of_names(const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (!is_name(json_array_get(list, i))) {
            return false;
        }
    }
    return json_is_array(list);
}

static bool is_map(json_t *map, bool is_of_names)
{
    DR_JSON_MEMBERS (name, value, map) {
        if (name[0] == '\0' || !(is_of_names ? is_name(value) : json_is_string(value))) {
            return false;
        }
    }
    return json_is_object(map);
}

enum dr_code dr_fit_check(const json_t *fit, struct dr_err *err)
{
    DR_JSON_MEMBERS (key, value, fit) {
        if (strcmp(key, DR_FIT_WITHOUT_TRIGGERS) == 0) {
            if (!json_is_boolean(value)) {
                return dr_fail(err, DR_INPUT, "%s: expected true or false", key);
            }
            continue;
        }
        bool is_list = strcmp(key, "drop_column") == 0 || strcmp(key, "convert_column") == 0;
        bool is_fill = strcmp(key, "fill_column") == 0;
        if (!is_list && !is_fill && strcmp(key, "rename_column") != 0 &&
            strcmp(key, "rename_table") != 0) {
            return dr_fail(err, DR_INPUT, "%.64s: unknown key", key);
        }
        if (is_list ? !is_list_of_names(value) : !is_map(value, !is_fill)) {
            return dr_fail(err, DR_INPUT, "%s: expected %s", key,
                           is_list   ? "a list of column names"
                           : is_fill ? "an object of column names and texts"
                                     : "an object of old and new names");
        }
    }
    return DR_OK;
}

/* What follows "part." in `text`, or NULL. */
static const char *after(const char *text, const char *part)
{
    size_t length = part == nullptr ? 0 : strlen(part);
    return length > 0 && text != nullptr && strncmp(text, part, length) == 0 && text[length] == '.'
               ? text + length + 1
               : nullptr;
}

static bool is_equal(const char *text, const char *name)
{
    return text != nullptr && strcmp(text, name) == 0;
}

/* 0 if `text` does not name the column, or with a NULL column the table. More is more exact. */
static int rank(const char *text, const struct dr_fit_location *p, const char *column)
{
    if (column == nullptr) {
        return is_equal(after(text, p->schema), p->table) ? 2 : is_equal(text, p->table);
    }
    for (const struct dr_fit_location *up = p; up != nullptr; up = up->ancestor) {
        if (is_equal(after(after(text, up->schema), up->table), column)) {
            return up == p ? 4 : 2;
        }
        if (is_equal(after(text, up->table), column)) {
            return up == p ? 3 : 2;
        }
    }
    return is_equal(text, column);
}

static bool is_listed(const struct dr_fit_location *p, const char *option, const char *column)
{
    const json_t *list = json_object_get(p->fit, option);
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (rank(json_string_value(json_array_get(list, i)), p, column) > 0) {
            return true;
        }
    }
    return false;
}

static const char *look_up(const struct dr_fit_location *p, const char *option, const char *column)
{
    const char *found = nullptr;
    int best = 0;
    DR_JSON_MEMBERS (name, value, json_object_get(p->fit, option)) {
        if (rank(name, p, column) > best) {
            best = rank(name, p, column);
            found = json_string_value(value);
        }
    }
    return found;
}

bool dr_fit_drops(const struct dr_fit_location *p, const char *column)
{
    return is_listed(p, "drop_column", column);
}

bool dr_fit_converts(const struct dr_fit_location *p, const char *column)
{
    return is_listed(p, "convert_column", column);
}

const char *dr_fit_column_name(const struct dr_fit_location *p, const char *column)
{
    return look_up(p, "rename_column", column);
}

const char *dr_fit_fill(const struct dr_fit_location *p, const char *column)
{
    return look_up(p, "fill_column", column);
}

const char *dr_fit_table_name(const struct dr_fit_location *p)
{
    return look_up(p, "rename_table", nullptr);
}
