/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the values of a document that masks replace. A path leads through arrays as it does in a
 * query, so mongodb_mask_query selects the documents that have such a value. Pure. */
#include <ctype.h>
#include <inttypes.h>
#include <string.h>

#include "adapters/mongodb/documents/document_private.h"
#include "base/hex.h"
#include "base/json_build.h"
#include "base/words.h"

struct visit {
    struct mongodb_masker *masker;
    const struct dr_mask *mask;
    const struct dr_item *item;
    bson_t *set;
    bool is_comparing;
    struct mongodb_mask_state state;
};

/* A value of the archived document, and what is in its place now. */
struct position {
    bson_iter_t value, now;
    bool is_there;   /* `now` is valid */
    bool may_differ; /* it is in an array, whose elements may have moved */
};

void mongodb_masker_fini(struct mongodb_masker *m)
{
    bson_destroy(m->elements);
    dr_str_fini(&m->path);
    dr_str_fini(&m->text);
    dr_str_fini(&m->token);
}

/* ---- one value ---- */

/* The bytes of a value, as its type and all that follows its name. */
static void add_raw(const bson_iter_t *it, struct dr_str *out)
{
    DR_AUTO(document) bson_t one = BSON_INITIALIZER;
    (void)bson_append_iter(&one, "", 0, it);
    dr_str_addn(out, bson_get_data(&one), one.len);
}

static bool is_identical(const bson_iter_t *a, const bson_iter_t *b)
{
    bson_t left = BSON_INITIALIZER, right = BSON_INITIALIZER;
    (void)bson_append_iter(&left, "", 0, a);
    (void)bson_append_iter(&right, "", 0, b);
    const bool are_equal = bson_equal(&left, &right);
    bson_destroy(&left);
    bson_destroy(&right);
    return are_equal;
}

static bool has_text(const bson_iter_t *it, const char *text)
{
    uint32_t bytes = 0;
    const char *own = BSON_ITER_HOLDS_UTF8(it) ? bson_iter_utf8(it, &bytes) : nullptr;
    return own != nullptr && bytes == strlen(text) && memcmp(own, text, bytes) == 0;
}

static bool is_replaced(const struct dr_mask *mask, const bson_iter_t *it)
{
    uint32_t bytes = 0;
    const char *text = BSON_ITER_HOLDS_UTF8(it) ? bson_iter_utf8(it, &bytes) : "";
    if (BSON_ITER_HOLDS_NULL(it) || BSON_ITER_HOLDS_UNDEFINED(it)) {
        return false;
    }
    return mask->kind == DR_MASK_TEXT
               ? !has_text(it, mask->text)
               : mask->kind == DR_MASK_NULL || !dr_mask_is_token(text, bytes);
}

/* Texts and whole numbers have the hash that they have in SQL. */
static struct dr_mask_source source_of(struct visit *v, const bson_iter_t *it)
{
    struct dr_str *text = &v->masker->text;
    uint32_t bytes = 0;
    text->len = 0;
    if (BSON_ITER_HOLDS_UTF8(it)) {
        const char *own = bson_iter_utf8(it, &bytes);
        dr_str_addn(text, own, bytes);
    } else if (BSON_ITER_HOLDS_INT(it)) {
        dr_str_addf(text, "%" PRId64, bson_iter_as_int64(it));
    } else {
        add_raw(it, text);
    }
    return (struct dr_mask_source){.key = v->item->key,
                                   .key_bytes = v->item->key_len,
                                   .position = dr_str_text(&v->masker->path),
                                   .value = dr_str_text(text),
                                   .value_bytes = text->len};
}

static void append_mask(struct visit *v, const bson_iter_t *it)
{
    struct mongodb_masker *m = v->masker;
    const char *path = dr_str_text(&m->path);
    if (v->mask->kind == DR_MASK_NULL) {
        (void)bson_append_null(v->set, path, -1);
    } else if (v->mask->kind == DR_MASK_TEXT) {
        (void)bson_append_utf8(v->set, path, -1, v->mask->text, -1);
    } else {
        const struct dr_mask_source from = source_of(v, it);
        m->token.len = 0;
        dr_mask_add_token(v->mask, m->keys, &from, DR_MASK_DIGITS, &m->token);
        (void)bson_append_utf8(v->set, path, -1, dr_str_text(&m->token), -1);
    }
}

/* Only a token shows which value it stands for. */
static bool contains_mask(struct visit *v, const struct position *p)
{
    uint32_t bytes = 0;
    if (!dr_mask_makes_token(v->mask)) {
        return !p->may_differ && (v->mask->kind == DR_MASK_NULL ? BSON_ITER_HOLDS_NULL(&p->now)
                                                                : has_text(&p->now, v->mask->text));
    }
    const char *text = BSON_ITER_HOLDS_UTF8(&p->now) ? bson_iter_utf8(&p->now, &bytes) : "";
    const struct dr_mask_source from = source_of(v, &p->value);
    const bool is_exact = v->mask->kind == DR_MASK_RANDOM || v->masker->has_same_key;
    return (is_exact || !p->may_differ) &&
           dr_mask_is_token_of(v->mask, v->masker->keys, is_exact, &from, text, bytes);
}

static void visit_value(struct visit *v, const struct position *p)
{
    if (!is_replaced(v->mask, &p->value) || (p->is_there && is_identical(&p->value, &p->now))) {
        return;
    }
    if (!v->is_comparing) {
        append_mask(v, &p->value);
    } else if (p->is_there && contains_mask(v, p)) {
        (void)bson_append_iter(v->set, dr_str_text(&v->masker->path), -1, &p->value);
        v->state.masked++;
        v->state.is_same_document = v->state.is_same_document || v->mask->kind != DR_MASK_NULL;
    } else if (v->state.overwritten == nullptr) {
        v->state.overwritten = v->mask->name;
    }
}

/* ---- chosen elements ---- */

/* A pattern is a text in any case, quoted between ^ and \z. */
static bool equals(const bson_iter_t *it, const bson_iter_t *wanted)
{
    if (BSON_ITER_HOLDS_REGEX(wanted) && BSON_ITER_HOLDS_UTF8(it)) {
        const char *at = bson_iter_regex(wanted, nullptr), *text = bson_iter_utf8(it, nullptr);
        for (at += *at == '^';
             *text != '\0' && tolower((uint8_t)*text) == tolower((uint8_t)at[*at == '\\']);
             text++) {
            at += 1 + (*at == '\\');
        }
        return *text == '\0' && strcmp(at, "\\z") == 0;
    }
    return BSON_ITER_HOLDS_NUMBER(it) && BSON_ITER_HOLDS_NUMBER(wanted)
               ? bson_iter_as_int64(it) == bson_iter_as_int64(wanted) &&
                     bson_iter_as_double(it) == bson_iter_as_double(wanted)
               : is_identical(it, wanted);
}

// NOLINTNEXTLINE(misc-no-recursion): the server limits the depth of a document
static bool meets(const bson_iter_t *it, const char *path, const bson_iter_t *condition)
{
    const int bytes = (int)strcspn(path, ".");
    const bool is_array = BSON_ITER_HOLDS_ARRAY(it);
    bson_iter_t inner, list;
    if (!is_array && bytes > 0) {
        return bson_iter_recurse(it, &inner) && bson_iter_find_w_len(&inner, path, bytes) &&
               meets(&inner, path + bytes + (path[bytes] == '.'), condition);
    }
    bool is_met = false;
    if (is_array && bson_iter_recurse(it, &inner)) {
        while (!is_met && bson_iter_next(&inner)) {
            is_met = meets(&inner, path, condition);
        }
    } else if (bson_iter_recurse(condition, &list) && bson_iter_find(&list, "$in") &&
               bson_iter_recurse(&list, &inner)) {
        while (!is_met && bson_iter_next(&inner)) {
            is_met = equals(it, &inner);
        }
    }
    return is_met;
}

/* How far `rest` lies after the array of the chosen elements, in the mask's name; 1 without any. */
static long past_array(const struct visit *v, const char *rest)
{
    if (v->masker->elements == nullptr) {
        return 1;
    }
    const long walked = rest - v->mask->name - (*rest != '\0'); /* without the last dot */
    return walked - (long)strlen(dr_or_empty(mongodb_text(v->masker->elements, "only.array")));
}

static bool is_spared(const struct visit *v, const char *rest, const bson_iter_t *element)
{
    bson_iter_t any, field;
    if (past_array(v, rest) != 0) {
        return false;
    }
    const bool has_list = mongodb_list(v->masker->elements, "only.any", &any);
    while (has_list && bson_iter_next(&any)) {
        bool has_all = bson_iter_recurse(&any, &field);
        while (has_all && bson_iter_next(&field)) {
            has_all = meets(element, bson_iter_key(&field), &field);
        }
        if (has_all) {
            return false;
        }
    }
    return true;
}

/* ---- paths ---- */

/* Whether a mask leads into this field of a document at the first `bytes` of `path`. */
static bool is_masked_field(const struct dr_masks *masks, const char *path, size_t bytes,
                            const char *field)
{
    const size_t end = bytes + strlen(field);
    bool is_masked = false;
    for (const struct dr_mask *m = masks->mask; !is_masked && m < masks->mask + masks->count; m++) {
        is_masked = strncmp(m->name, path, bytes) == 0 &&
                    strncmp(m->name + bytes, field, end - bytes) == 0 &&
                    (m->name[end] == '\0' || m->name[end] == '.');
    }
    return is_masked;
}

/* Whether a document has kept its fields without a mask. Both iterators are before the first.
 * Others go on writing in the arrays of a chosen element. */
static bool has_kept_others(const struct mongodb_masker *m, const char *path, size_t bytes,
                            const bson_iter_t *before, const bson_iter_t *now)
{
    bson_iter_t field = *before;
    bool has_kept = true;
    while (has_kept && bson_iter_next(&field)) {
        bson_iter_t other = *now;
        has_kept = (m->elements != nullptr && BSON_ITER_HOLDS_ARRAY(&field)) ||
                   is_masked_field(&m->masks, path, bytes, bson_iter_key(&field)) ||
                   (bson_iter_find(&other, bson_iter_key(&field)) && is_identical(&field, &other));
    }
    return has_kept;
}

static bool is_shorter(const struct position *p)
{
    bson_iter_t now = p->now;
    bson_iter_t before = p->value;
    bool has_next = true;
    while (has_next && bson_iter_next(&before)) {
        has_next = bson_iter_next(&now);
    }
    return !has_next;
}

/* Turns a place that holds a document or array into the start of its members. */
static struct position enter(const struct position *p)
{
    struct position inner = {.may_differ = p->may_differ};
    (void)bson_iter_recurse(&p->value, &inner.value);
    inner.is_there = p->is_there && bson_iter_type(&p->now) == bson_iter_type(&p->value) &&
                     bson_iter_recurse(&p->now, &inner.now);
    return inner;
}

static void visit_field(struct visit *v, struct position *start, const char *rest);

static void visit_elements(struct visit *v, const struct position *array, const char *rest)
{
    struct dr_str *path = &v->masker->path;
    const size_t bytes = path->len;
    struct position p = enter(array);
    p.may_differ = p.may_differ || (p.is_there && is_shorter(&p));
    for (uint32_t i = 0; bson_iter_next(&p.value); i++) {
        p.is_there = p.is_there && bson_iter_next(&p.now);
        path->len = bytes;
        dr_str_addf(path, ".%" PRIu32, i);
        if (past_array(v, rest) == 0 && BSON_ITER_HOLDS_ARRAY(&p.value)) {
            visit_elements(v, &p, rest);
        } else if (is_spared(v, rest, &p.value)) {
            continue;
        } else if (*rest == '\0') {
            visit_value(v, &p);
        } else if (BSON_ITER_HOLDS_DOCUMENT(&p.value)) {
            struct position inner = enter(&p);
            inner.may_differ = inner.may_differ || (inner.is_there && past_array(v, rest) >= 0 &&
                                                    !has_kept_others(v->masker, v->mask->name,
                                                                     (size_t)(rest - v->mask->name),
                                                                     &inner.value, &inner.now));
            visit_field(v, &inner, rest);
        }
    }
}

/* Moves `start` to the field. It recurses once for each part of the mask's name. */
static void visit_field(struct visit *v, struct position *start, const char *rest)
{
    struct dr_str *path = &v->masker->path;
    const int bytes = (int)strcspn(rest, ".");
    if (!bson_iter_find_w_len(&start->value, rest, bytes)) {
        return;
    }
    start->is_there = start->is_there && bson_iter_find_w_len(&start->now, rest, bytes);
    dr_str_addf(path, "%s%.*s", path->len > 0 ? "." : "", bytes, rest);
    rest += bytes + (rest[bytes] == '.');
    if (BSON_ITER_HOLDS_ARRAY(&start->value) &&
        (*rest != '\0' || v->mask->kind != DR_MASK_NULL || past_array(v, rest) == 0)) {
        visit_elements(v, start, rest);
    } else if (is_spared(v, rest, &start->value)) {
        return;
    } else if (*rest == '\0') {
        visit_value(v, start);
    } else if (BSON_ITER_HOLDS_DOCUMENT(&start->value)) {
        struct position inner = enter(start);
        visit_field(v, &inner, rest);
    }
}

/* The time fills a field that is null or missing. In `set`, undefined stands for missing. */
static void visit_time(struct visit *v, const struct position *start)
{
    struct position p = *start;
    const char *name = v->mask->name;
    const int64_t at = v->masker->keys != nullptr ? v->masker->keys->now_ms : 0;
    const bool was_there = bson_iter_find(&p.value, name);
    const bool is_set = p.is_there && bson_iter_find(&p.now, name) && !BSON_ITER_HOLDS_NULL(&p.now);
    if (was_there && !BSON_ITER_HOLDS_NULL(&p.value)) {
        return;
    }
    if (!v->is_comparing) {
        (void)bson_append_date_time(v->set, name, -1, at);
    } else if (is_set && bson_iter_date_time(&p.now) == at) {
        v->state.masked += (was_there ? bson_append_null : bson_append_undefined)(v->set, name, -1);
    } else if (is_set) {
        v->state.overwritten = name;
    }
}

static char *fill_template(const char *template, const bson_iter_t *document)
{
    DR_AUTO(json) json_t *pieces = dr_mask_pieces(template);
    struct dr_str text = {};
    for (size_t i = 0; i < json_array_size(pieces); i++) {
        const char *piece = json_string_value(json_array_get(pieces, i));
        bson_iter_t start = *document, it;
        if (i % 2 == 0 || !bson_iter_find_descendant(&start, piece, &it)) {
            dr_str_add(&text, i % 2 == 0 ? piece : "");
        } else if (BSON_ITER_HOLDS_OID(&it)) {
            dr_str_add_hex(&text, bson_iter_oid(&it), sizeof(bson_oid_t));
        } else if (BSON_ITER_HOLDS_NUMBER(&it)) {
            dr_str_addf(&text, "%" PRId64, bson_iter_as_int64(&it));
        } else {
            dr_str_add(&text, dr_or_empty(bson_iter_utf8(&it, nullptr)));
        }
    }
    return dr_str_take(&text);
}

struct mongodb_mask_state mongodb_mask_compare(struct mongodb_masker *m, const struct dr_item *item,
                                               const bson_t *now, bson_t *set)
{
    struct visit v = {.masker = m, .item = item, .set = set, .is_comparing = now != nullptr};
    struct position start = {};
    if (!bson_iter_init_from_data(&start.value, item->value, item->value_len)) {
        return v.state;
    }
    start.is_there = now != nullptr && bson_iter_init(&start.now, now);
    for (const struct dr_mask *mask = m->masks.mask; mask < m->masks.mask + m->masks.count;
         mask++) {
        DR_AUTO(free)
        char *text =
            mask->kind == DR_MASK_TEMPLATE ? fill_template(mask->text, &start.value) : nullptr;
        const struct dr_mask filled = {mask->name, DR_MASK_TEXT, .text = text};
        v.mask = text != nullptr ? &filled : mask;
        if (mask->kind == DR_MASK_NOW) {
            visit_time(&v, &start);
            continue;
        }
        m->path.len = 0;
        struct position at = start;
        visit_field(&v, &at, v.mask->name);
    }
    v.state.is_same_document = v.state.is_same_document || v.state.overwritten == nullptr ||
                               has_kept_others(m, "", 0, &start.value, &start.now);
    return v.state;
}

void mongodb_mask_changes(struct mongodb_masker *m, const struct dr_item *item, bson_t *set)
{
    (void)mongodb_mask_compare(m, item, nullptr, set);
}

/* ---- a masked copy ---- */

/* The server limits the depth of a document. */
static void copy_members(struct dr_str *path, bson_iter_t *it, const bson_t *set, bson_t *out)
{
    const size_t bytes = path->len;
    while (bson_iter_next(it)) {
        const char *name = bson_iter_key(it);
        bson_iter_t inner;
        bson_t child;
        path->len = bytes;
        dr_str_addf(path, "%s%s", bytes > 0 ? "." : "", name);
        if (bson_iter_init_find(&inner, set, dr_str_text(path))) {
            (void)bson_append_iter(out, name, -1, &inner);
        } else if (BSON_ITER_HOLDS_ARRAY(it) && bson_iter_recurse(it, &inner)) {
            (void)bson_append_array_begin(out, name, -1, &child);
            copy_members(path, &inner, set, &child);
            (void)bson_append_array_end(out, &child);
        } else if (BSON_ITER_HOLDS_DOCUMENT(it) && bson_iter_recurse(it, &inner)) {
            (void)bson_append_document_begin(out, name, -1, &child);
            copy_members(path, &inner, set, &child);
            (void)bson_append_document_end(out, &child);
        } else {
            (void)bson_append_iter(out, name, -1, it);
        }
    }
}

void mongodb_mask_copy(struct mongodb_masker *m, const struct dr_item *item, bson_t *out)
{
    DR_AUTO(document) bson_t set = BSON_INITIALIZER;
    bson_iter_t it;
    mongodb_mask_changes(m, item, &set);
    m->path.len = 0;
    if (bson_iter_init_from_data(&it, item->value, item->value_len)) {
        copy_members(&m->path, &it, &set, out);
    }
}

void mongodb_document_add_cleared(const void *document, size_t bytes, const json_t *paths,
                                  struct dr_str *out)
{
    bson_t set = BSON_INITIALIZER, copy = BSON_INITIALIZER;
    DR_AUTO(str) struct dr_str path = {};
    bson_iter_t it;
    for (size_t i = 0; i < json_array_size(paths); i++) {
        (void)bson_append_null(&set, json_string_value(json_array_get(paths, i)), -1);
    }
    if (bson_iter_init_from_data(&it, document, bytes)) {
        copy_members(&path, &it, &set, &copy);
    }
    dr_str_addn(out, bson_get_data(&copy), copy.len);
    bson_destroy(&copy);
    bson_destroy(&set);
}

/* ---- the query ---- */

/* Matches every string that the mask replaces. */
static json_t *make_pattern(const struct dr_mask *mask)
{
    DR_AUTO(str) struct dr_str quoted = {};
    if (dr_mask_makes_token(mask)) {
        return json_sprintf("^(?!%s[%s]{%d})", DR_MASK_PREFIX, DR_MASK_ALPHABET,
                            DR_MASK_DIGITS_MIN);
    }
    if (mask->kind == DR_MASK_TEMPLATE) {
        dr_mask_add_pattern(mask->text, ".*", '.', &quoted);
    }
    for (const char *c = mask->text; mask->kind == DR_MASK_TEXT && *c != '\0'; c++) {
        dr_str_addf(&quoted, (unsigned char)*c < 0x80 ? "\\x%02x" : "%c", (unsigned char)*c);
    }
    return json_sprintf("^(?!%s\\z)", dr_str_text(&quoted));
}

/* $ne would ask that no element of an array is equal, so the other types are listed. */
static json_t *list_types(bool is_any)
{
    static const char *const names[] = {"number",
                                        "object",
                                        "binData",
                                        "objectId",
                                        "bool",
                                        "date",
                                        "regex",
                                        "symbol",
                                        "dbPointer",
                                        "javascript",
                                        "javascriptWithScope",
                                        "timestamp",
                                        "minKey",
                                        "maxKey",
                                        "string",
                                        "array"};
    json_t *list = json_array();
    for (size_t i = 0; i < sizeof names / sizeof names[0] - (is_any ? 0 : 2); i++) {
        dr_json_push(&list, json_string(names[i]));
    }
    return list;
}

/* Matches a string that only looks like the document's own mask. */
static json_t *query_lookalike(const struct dr_mask *m)
{
    json_t *parts = dr_mask_pieces(m->text);
    for (size_t i = 0; i < json_array_size(parts); i++) {
        const char *piece = json_string_value(json_array_get(parts, i));
        (void)json_array_set_new(parts, i,
                                 i % 2 == 0 ? json_pack("{ss}", "$literal", piece)
                                            : json_pack("{s{ss+ ss ss ss}}", "$convert", "input",
                                                        "$", piece, "to", "string", "onError", "",
                                                        "onNull", ""));
    }
    return json_pack("{s{s[{s[{ss+} s]} {s[s+ {so}]}]}}", "$expr", "$and", "$eq", "$type", "$",
                     m->name, "string", "$ne", "$", m->name, "$concat", parts);
}

/* Leaves out the first `skipped` bytes of each name. */
static json_t *query_unmasked(const struct dr_masks *masks, size_t skipped)
{
    json_t *any = json_array();
    for (const struct dr_mask *m = masks->mask; m < masks->mask + masks->count; m++) {
        const char *name = m->name + strnlen(m->name, skipped);
        const bool is_null = m->kind == DR_MASK_NULL;
        if (m->kind == DR_MASK_NOW) {
            dr_json_push(&any, json_pack("{sn}", name));
            continue;
        }
        if (m->kind == DR_MASK_TEMPLATE && !m->reads_masked && skipped == 0) {
            dr_json_push(&any, query_lookalike(m));
        }
        dr_json_push(&any, json_pack("{s:{s:o}}", name, "$type", list_types(is_null)));
        if (!is_null) {
            dr_json_push(&any, json_pack("{s:{s:o}}", name, "$regex", make_pattern(m)));
            dr_json_push(&any, json_pack("{s:{s:{s:s}}}", name, "$elemMatch", "$type", "array"));
        }
    }
    return json_pack("{s:o}", "$or", any);
}

/* An element that is replaced whole no longer matches the job's filter. */
json_t *mongodb_mask_query(const struct dr_masks *masks, const json_t *elements)
{
    const char *array = dr_json_get_text(elements, "array");
    if (array == nullptr || strcmp(array, masks->mask[0].name) == 0) {
        return query_unmasked(masks, 0);
    }
    return json_pack("{s:[{s:{s:{s:O, s:[o]}}}, {s:{s:{s:s}}, s:[o]}]}", "$or", array, "$elemMatch",
                     "$or", json_object_get(elements, "any"), "$and",
                     query_unmasked(masks, strlen(array) + 1), array, "$not", "$type", "array",
                     "$and", query_unmasked(masks, 0));
}
