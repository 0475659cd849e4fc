/* SPDX-License-Identifier: Apache-2.0 */
/* The independent search (verify.c) in documents, and inside JSON columns. A worker's thread.
 *
 * An outline lists the fields of a few documents, and no server can search the others. So where
 * documents may have further fields, all of them are read. A field in which a value of the people
 * turns up then gets the probe that it would have had if the outline had listed it. */
#include <ctype.h>
#include <string.h>

#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/check/verify_private.h"
#include "sql/table/outline.h"

constexpr json_int_t NO_PROBE = -1;

/* ---- every value of a document ---- */

struct leaves {
    struct verifier *verifier;
    /* Gets each value, and each key as a value at "PATH.*". Returns whether it is the people's. */
    bool (*take)(struct leaves *l, const char *text, size_t bytes);
    void *arg;
    struct dr_str path; /* without indexes, and with * for a key that may identify somebody */
    bool is_text, is_in_list;
};

static bool take_scalar(void *leaves, const char *text, size_t bytes)
{
    struct leaves *l = leaves;
    (void)l->take(l, text, bytes);
    return true;
}

static void cut_path(struct leaves *l, size_t bytes)
{
    l->path.len = bytes;
    l->path.data[bytes] = '\0';
}

// NOLINTNEXTLINE(misc-no-recursion): the parser limits the depth
static void each_leaf(struct leaves *l, const json_t *value, bool is_in_list)
{
    l->is_text = json_is_string(value);
    l->is_in_list = is_in_list;
    const char *first = json_object_iter_key(json_object_iter((json_t *)value));
    const bool may_be_scalar = first == nullptr || first[0] == '$'; /* Extended JSON */
    if (may_be_scalar && !json_is_boolean(value) && erasure_json_value(value, take_scalar, l)) {
        return;
    }
    DR_JSON_EACH (element, value) {
        each_leaf(l, element, true);
    }
    const size_t bytes = l->path.len;
    const char *dot = bytes > 0 ? "." : "";
    DR_JSON_MEMBERS (key, member, value) {
        dr_str_addf(&l->path, "%s*", dot);
        l->is_text = true;
        const bool is_theirs = l->take(l, key, strlen(key));
        if (!is_theirs && strchr(key, '@') == nullptr && !isdigit((unsigned char)key[0])) {
            cut_path(l, bytes);
            dr_str_addf(&l->path, "%s%s", dot, key);
        }
        each_leaf(l, member, is_in_list);
        cut_path(l, bytes);
    }
}

/* ---- JSON columns ---- */

struct json_search {
    const struct probe *probe;
    bool is_found;
};

/* The last two names of the path, which are enough for "user_id" and "user.id". */
static const char *path_tail(const char *path)
{
    const char *tail = path, *last = path;
    for (const char *dot = strchr(path, '.'); dot != nullptr; dot = strchr(dot + 1, '.')) {
        tail = last;
        last = dot + 1;
    }
    return tail;
}

static bool take_json_value(struct leaves *l, const char *text, size_t bytes)
{
    struct json_search *search = l->arg;
    const struct value_kind *kind = search->probe->kind;
    if (search->is_found || !verify_contains(l->verifier, search->probe, text, bytes)) {
        return false;
    }
    const char *name = path_tail(dr_str_text(&l->path));
    if (kind->is_id) {
        DR_AUTO(json) json_t *column = json_pack("{s:s, s:s}", "name", name, "class", "number");
        search->is_found = column != nullptr && dr_guess_is_plain_reference(
                                                    l->verifier->current->table, column, kind->of);
    } else {
        search->is_found = dr_outline_has_word(name, kind->name) && !dr_guess_is_about_value(name);
    }
    return true;
}

bool verify_json_contains(struct verifier *v, const struct probe *probe, const char *data,
                          size_t bytes)
{
    DR_AUTO(json) json_t *document = json_loadb(data, bytes, JSON_ALLOW_NUL, nullptr);
    struct json_search search = {.probe = probe};
    struct leaves l = {.verifier = v, .take = take_json_value, .arg = &search};
    each_leaf(&l, document, false);
    dr_str_fini(&l.path);
    return search.is_found;
}

/* ---- fields that the outline lacks ---- */

struct reading {
    struct verifier *verifier;
    size_t listed_count; /* the probes for the outline's fields come first */
    uint64_t number;     /* of the current document, from 1 */
    const json_t *document;
    const struct dr_archived_row *row;
};

/* The index of the probe for that kind of value in the column, which is added if it is due. A probe
 * for a listed field counts by itself. */
static json_int_t find_probe(const struct reading *r, const json_t *column,
                             const struct value_kind *kind)
{
    struct target *t = r->verifier->current;
    const size_t count = t->probe_count;
    for (size_t i = 0; i < count; i++) {
        if (t->probe[i].kind == kind && dr_json_has_text(column, "name", t->probe[i].column)) {
            return i < r->listed_count ? NO_PROBE : (json_int_t)i;
        }
    }
    verify_add_probe(r->verifier, t, column, kind);
    return t->probe_count > count ? (json_int_t)count : NO_PROBE;
}

/* The probe of an unlisted field for the current value, or NULL. */
static struct probe *probe_for(struct leaves *l, const struct value_kind *kind, const char *text,
                               size_t bytes)
{
    struct target *t = l->verifier->current;
    const char *class_name = "text";
    if (!l->is_text) {
        class_name = strspn(text, "-0123456789") >= bytes ? "number" : "id";
    }
    DR_AUTO(free)
    char *key = dr_asprintf("%s\n%s\n%s", dr_str_text(&l->path), class_name, kind->name);
    json_t *column = json_object_get(t->unlisted, key);
    if (column == nullptr) {
        column = json_pack("{s:s, s:s, s:b}", "name", dr_str_text(&l->path), "class", class_name,
                           "is_list", l->is_in_list);
        subject_put(&l->verifier->memory, t->unlisted, key, column);
        if (!subject_ok(&l->verifier->memory)) {
            return nullptr;
        }
        (void)json_object_set_new(column, "probe", json_integer(find_probe(l->arg, column, kind)));
    }
    const json_int_t index = dr_json_get_integer(column, "probe");
    return index != NO_PROBE ? &t->probe[index] : nullptr;
}

static bool may_hold(struct verifier *v, const struct value_kind *kind, const char *text,
                     size_t bytes)
{
    const bool has_room_for_id = kind->rare[0] != '\0' && bytes >= RARE_BYTES_MIN;
    const struct probe any = {.kind = kind, .id_bytes = has_room_for_id ? RARE_BYTES_MIN : 0};
    return verify_contains(v, &any, text, bytes);
}

static bool take_unlisted(struct leaves *l, const char *text, size_t bytes)
{
    struct verifier *v = l->verifier;
    const struct reading *r = l->arg;
    bool is_theirs = false;
    for (size_t i = 0; i < v->command.kind_count; i++) {
        const struct value_kind *kind = &v->command.kind[i];
        if (json_object_size(kind->set) == 0 || !may_hold(v, kind, text, bytes)) {
            continue;
        }
        is_theirs = true;
        struct probe *probe = probe_for(l, kind, text, bytes);
        if (probe != nullptr && probe->last_document != r->number &&
            verify_contains(v, probe, text, bytes)) {
            probe->last_document = r->number;
            verify_count_item(v, probe, r->document, r->row->item->key, r->row->item->key_len);
        }
    }
    return is_theirs;
}

/* ---- documents ---- */

static bool has_dotted_key(const json_t *document)
{
    DR_JSON_MEMBERS (key, ignored, document) {
        if (strchr(key, '.') != nullptr) {
            return true;
        }
    }
    return false;
}

/* A quick test for a document without dotted keys. It has few of a mapping's thousands of fields.
 */
static bool lacks_path(const json_t *document, const char *path)
{
    const size_t bytes = strcspn(path, ".[");
    return bytes > 0 && path[bytes] != '[' && json_object_getn(document, path, bytes) == nullptr;
}

/* verify_contains for each text at the probe's path, until one holds a value. It may drop values,
 * as that does. */
static bool document_contains(struct verifier *v, const struct probe *probe, const json_t *document)
{
    DR_AUTO(json) json_t *texts = json_array();
    subject_extract(&v->memory, document, probe->column, texts);
    DR_JSON_EACH (text, texts) {
        if (verify_contains(v, probe, json_string_value(text), json_string_length(text))) {
            return true;
        }
    }
    return false;
}

/* Counts a document in each probe that finds a value in it. DR_UNSUPPORTED if it could not be
 * parsed whole; what could be seen of it is counted all the same. */
static enum dr_code take_document(struct reading *r, const struct dr_archived_row *row,
                                  struct dr_err *err)
{
    struct verifier *v = r->verifier;
    DR_AUTO(json) json_t *item = subject_item_json(v->traits, row);
    DR_AUTO(json) json_t *document = subject_item_fields(v->traits, item);
    const bool is_plain = !has_dotted_key(document);
    for (size_t i = 0; i < r->listed_count; i++) {
        struct probe *probe = &v->current->probe[i];
        if (is_plain && lacks_path(document, probe->column)) {
            continue;
        }
        if (document_contains(v, probe, document)) {
            verify_count_item(v, probe, document, row->item->key, row->item->key_len);
        }
    }
    if (v->current->is_read_whole) {
        r->number++;
        r->document = document;
        r->row = row;
        struct leaves l = {.verifier = v, .take = take_unlisted, .arg = r};
        each_leaf(&l, document, false);
        dr_str_fini(&l.path);
    }
    if (document == nullptr || json_object_get(document, "$json") != nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "a document cannot be parsed");
    }
    return DR_OK;
}

static enum dr_code take_documents(void *arg, const struct dr_batch *batch, struct dr_rows *rows,
                                   struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    DR_TRY(dr_rows_next(rows, &row, err));
    while (row != nullptr) {
        DR_TRY(take_document(arg, row, err));
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    return DR_OK;
}

enum dr_code verify_read_documents(struct verifier *v, json_t *gaps, struct dr_err *err)
{
    const struct target *t = v->current;
    const size_t count = t->probe_count;
    DR_AUTO(free) struct dr_subject_probe *hint = dr_calloc(count + 1, sizeof *hint);
    for (size_t i = 0; i < count; i++) {
        const struct probe *probe = &t->probe[i];
        const bool is_many = json_object_size(probe->kind->set) > NARROWED_VALUES_MAX;
        hint[i] = (struct dr_subject_probe){.path = probe->column,
                                            .values = is_many ? nullptr : probe->kind->set,
                                            .is_id = probe->kind->is_id && !probe->is_free};
    }
    const struct dr_subject_scan scan = {.database = dr_json_get_string(t->table, "database"),
                                         .table = dr_json_get_string(t->table, "name"),
                                         .probe_count = count,
                                         .probe = hint,
                                         .needs_all = t->is_read_whole};
    struct reading r = {.verifier = v, .listed_count = count};
    const struct subject_visitor visitor = {.visit = take_documents, .arg = &r, .gaps = gaps};
    return subject_items_scan(v->traits, v->command.store, &scan, &visitor, err);
}
