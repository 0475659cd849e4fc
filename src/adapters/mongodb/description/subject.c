/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the jobs that find, delete or mask a person's documents. Pure. */
#include <string.h>

#include "jobs/subject_erase/walk/selection.h"

static bool may_be_string(const struct dr_subject_term *t)
{
    return t->piece_count > 1 || t->type == DR_SUBJECT_ANY || t->type == DR_SUBJECT_STRING ||
           t->type == DR_SUBJECT_HEX;
}

static json_t *any_case_json(const char *text, struct dr_str *pattern)
{
    dr_str_clear(pattern);
    for (dr_str_addc(pattern, '^'); *text != '\0'; text++) {
        dr_str_addf(pattern, "%s%c", strchr("\\^$.|?*+()[]{}", *text) != nullptr ? "\\" : "",
                    *text);
    }
    dr_str_add(pattern, "\\z");
    return json_pack("{s:{s:s, s:s}}", "$regularExpression", "pattern", pattern->data, "options",
                     "i");
}

/* {"$in": [...]} with each type that the values of a term may have. */
static json_t *mongodb_condition(const struct dr_subject_selection *sel, uint32_t term, size_t from,
                                 size_t upto)
{
    const struct dr_subject_term *t = &sel->lookup->term[term];
    DR_AUTO(str) struct dr_str form = {};
    json_t *list = json_array();
    for (size_t n = from; n < upto; n++) {
        const char *text = dr_subject_text(sel, n, term);
        int64_t number = 0;
        if (may_be_string(t)) {
            dr_json_push(&list, t->ignores_case ? any_case_json(text, &form) : json_string(text));
        }
        if (dr_subject_may_be(t, DR_SUBJECT_INTEGER, text) && dr_parse_i64(text, &number)) {
            dr_json_push(&list, json_integer(number));
        }
        if (dr_subject_may_be(t, DR_SUBJECT_OBJECT_ID, text)) {
            dr_json_push(&list, json_pack("{s:s}", "$oid", text));
        }
        if (dr_subject_may_be(t, DR_SUBJECT_UUID, text)) {
            dr_json_push(&list, json_pack("{s:s}", "$uuid", text));
        }
        if (t->type == DR_SUBJECT_BOOLEAN) {
            dr_json_push(&list, json_boolean(text[0] == 't'));
        }
    }
    return json_pack("{s:o}", "$in", list);
}

static json_t *mongodb_filter(const struct dr_subject_selection *sel)
{
    const struct dr_subject_lookup *l = sel->lookup;
    if (l == nullptr) {
        return json_pack("{s:{s:o}}", "_id", "$in", dr_subject_keys(sel));
    }
    DR_AUTO(json) json_t *list = json_array();
    const uint32_t varying = dr_subject_count_varying(l);
    for (size_t n = sel->from; varying > 1 && n < sel->upto; n++) {
        json_t *all = json_object();
        for (uint32_t i = 0; i < varying; i++) {
            dr_json_put(&all, l->term[i].field, mongodb_condition(sel, i, n, n + 1));
        }
        dr_json_push(&list, all);
    }
    json_t *filter = varying > 1 ? json_pack("{s:O}", "$or", list)
                                 : json_pack("{s:o}", l->term[0].field,
                                             mongodb_condition(sel, 0, sel->from, sel->upto));
    for (uint32_t i = varying; i < l->term_count; i++) {
        dr_json_put(&filter, l->term[i].field, mongodb_condition(sel, i, 0, 1));
    }
    return filter;
}

static json_t *candidates_json(const struct dr_subject_probe *probe)
{
    DR_AUTO(str) struct dr_str text = {};
    DR_AUTO(json) json_t *list = json_array();
    bool is_any = probe->values == nullptr;
    DR_JSON_MEMBERS (value, given, probe->values) {
        int64_t number = 0;
        is_any |= value[0] == '\\'; /* bytes */
        dr_str_clear(&text);
        dr_str_add(&text, value);
        if (dr_parse_i64(value, &number)) {
            dr_json_push(&list, json_integer(number));
        } else if (subject_convert(DR_SUBJECT_OBJECT_ID, &text)) {
            dr_json_push(&list, json_pack("{s:s}", "$oid", text.data));
        } else if (subject_convert(DR_SUBJECT_UUID, &text)) {
            dr_json_push(&list, json_pack("{s:s}", "$uuid", text.data));
        }
        dr_json_push(&list, probe->is_id
                                ? json_incref(given)
                                : json_pack("{s:{s:s, s:s}}", "$regularExpression", "pattern",
                                            dr_subject_fragment(value, &text), "options", "i"));
    }
    return is_any ? json_pack("{s:b}", "$exists", true) : json_pack("{s:O}", "$in", list);
}

/* See mongodb_masker.elements. */
static json_t *elements_json(const struct dr_subject_selection *sel)
{
    const char *array = sel->place->elements;
    const size_t bytes = strlen(array);
    const size_t step = dr_subject_count_varying(sel->lookup) > 1 ? 1 : sel->upto - sel->from;
    json_t *any = json_array();
    for (size_t n = sel->from; n < sel->upto; n += step) {
        json_t *all = json_object();
        for (uint32_t i = 0; i < sel->lookup->term_count; i++) {
            const char *field = sel->lookup->term[i].field;
            if (strncmp(field, array, bytes) == 0 && strchr(".", field[bytes]) != nullptr) {
                dr_json_put(&all, field + bytes + (field[bytes] == '.'),
                            mongodb_condition(sel, i, n, n + step));
            }
        }
        dr_json_push(&any, all);
    }
    return json_pack("{s:s, s:o}", "array", array, "any", any);
}

static json_t *select_job(const struct dr_subject_selection *sel)
{
    json_t *job = json_pack("{s:s, s:s, s:[s], s:o, s:b}", "kind",
                            sel->is_masking ? "mongodb.mask" : "mongodb.purge", "database",
                            sel->place->database, "collections", sel->place->table, "filter",
                            mongodb_filter(sel), "exact_types", true);
    if (sel->is_masking && sel->place->elements != nullptr) {
        dr_json_put(&job, "elements", elements_json(sel));
    }
    return job;
}

static json_t *scan_job(const struct dr_subject_scan *scan)
{
    DR_AUTO(json) json_t *all = json_pack("{s:{s:b}}", "_id", "$exists", true), *any = json_array();
    for (size_t i = 0; i < scan->probe_count; i++) {
        const char *path = scan->probe[i].path; /* a filter cannot name every field */
        dr_json_push(&any, path[0] == '\0' || strchr(path, '$') != nullptr
                               ? json_incref(all)
                               : json_pack("{s:o}", path, candidates_json(&scan->probe[i])));
    }
    const bool is_narrowed = scan->probe_count > 0 && !scan->needs_all;
    json_t *filter = is_narrowed ? json_pack("{s:O}", "$or", any) : json_incref(all);
    return json_pack("{s:s, s:s, s:[s], s:o, s:b}", "kind", "mongodb.purge", "database",
                     scan->database, "collections", scan->table, "filter", filter, "exact_types",
                     is_narrowed);
}

const struct dr_store_subject dr_mongodb_subject = {
    .finds_by = {[DR_SUBJECT_BY_FIELDS] = true},
    .select_job = select_job,
    .scan_job = scan_job,
    .key_field = "_id",
    .precedence = 3,
    .needs_database = true,
    .can_mask = true,
    .can_ignore_case = true,
    .can_hold_people = true,
    .has_outline = true,
    .has_collations = true,
};
