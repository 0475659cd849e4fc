/* SPDX-License-Identifier: Apache-2.0 */
/* Fills the templates of a lookup with the values of one item. Runs on the search's thread.
 *
 * The result selects what is erased, so a value must not reach beyond its owner. Wildcards in a
 * value are quoted, a value that others share is left out, and one that would change the structure
 * of a key or path fails the search. */
#include <string.h>

#include "base/words.h"
#include "jobs/subject_erase/walk/values_private.h"

/* One reference may have a list of values. The others give their only value to each tuple. */
static const char *text_for_tuple(const json_t *texts, size_t n)
{
    return json_string_value(json_array_get(texts, json_array_size(texts) > 1 ? n : 0));
}

/* ---- separators ---- */

static bool is_separator(char c)
{
    return c == ':' || c == '/';
}

static void refuse_if_in_value(struct maker *m, const struct dr_subject_term *t, uint32_t i,
                               char separator)
{
    if (strchr(dr_str_text(&m->value), separator) != nullptr) {
        subject_fail(m->search, DR_REFUSED,
                     "%s: a value of %s contains the separator \"%c\", so it could name what "
                     "belongs to somebody else; use an id in the template",
                     t->where, t->piece[i].text, separator);
    }
}

/* Adds m->value with the literal text after it to m->stems, if anything may follow those. Whether
 * somebody else's value begins like that is asked later, by subject_check_stems. */
static void note_stem(struct maker *m, const char *after)
{
    const enum dr_subject_by by = m->lookup->by;
    const size_t bytes = strcspn(after, "*?[");
    const bool is_open_ended =
        by == DR_SUBJECT_BY_PREFIX || (by == DR_SUBJECT_BY_PATTERN && after[bytes] != '\0');
    if (bytes == 0 || !is_open_ended || m->path_count != 1) {
        return;
    }
    const bool is_stand_in = m->site->take != nullptr;
    if (is_stand_in || m->site->sharing == DR_SUBJECT_SHARED_ERASE) {
        return;
    }
    if (m->stems == nullptr) {
        m->stems = json_object();
    }
    DR_AUTO(free) char *stem = dr_asprintf("%s%.*s", dr_str_text(&m->value), (int)bytes, after);
    const int result = json_object_set_new_nocheck(m->stems, stem, json_stringn(after, bytes));
    (void)subject_have(m->search, result == 0);
}

/* Refuses m->value, for piece `i`, if it contains a separator that stands next to it in the
 * template: with "4:cart" for its value, user:{id}:* would take the keys of user 4. May add to
 * m->stems. */
static void check_separators(struct maker *m, const struct dr_subject_term *t, uint32_t i)
{
    const enum dr_subject_by by = m->lookup->by;
    if (by == DR_SUBJECT_BY_FIELDS) {
        return;
    }
    const char *before = i > 0 ? t->piece[i - 1].text : "";
    const char *after = i + 1 < t->piece_count ? t->piece[i + 1].text : "";
    /* What an application has stored may be a path of its own, if it names one key or object, or is
     * the whole template. */
    const bool is_stored = m->person == NO_PERSON;
    const bool is_whole_template = i == 0 && (*after == '\0' || strcmp(after, "/") == 0);
    if (is_stored && (by == DR_SUBJECT_BY_KEY || is_whole_template)) {
        return;
    }
    /* Before a wildcard, any character ends the value. */
    const bool has_wildcard_after = by == DR_SUBJECT_BY_PATTERN && strpbrk(after, "*?[") != nullptr;
    if (has_wildcard_after || is_separator(after[0])) {
        refuse_if_in_value(m, t, i, after[0]);
    }
    const size_t before_bytes = strlen(before);
    if (before_bytes > 0 && is_separator(before[before_bytes - 1])) {
        refuse_if_in_value(m, t, i, before[before_bytes - 1]);
    }
    note_stem(m, after);
}

static bool has_dot_segment(const char *path)
{
    while (*path != '\0') {
        const size_t len = strcspn(path, "/");
        if ((len == 1 || len == 2) && strspn(path, ".") == len) {
            return true;
        }
        path += len;
        if (*path == '/') {
            path++;
        }
    }
    return false;
}

/* ---- one term ---- */

static bool is_pattern_syntax(const struct maker *m, char c)
{
    return m->lookup->by == DR_SUBJECT_BY_PATTERN && strchr("*?[]\\", c) != nullptr;
}

/* Appends text of the template to m->text, and to m->start. A wildcard before the first value
 * begins m->start anew, and one after it ends m->start. */
static void add_template_text(struct maker *m, const char *text)
{
    for (; *text != '\0'; text++) {
        const bool is_wildcard = is_pattern_syntax(m, *text);
        if (is_wildcard && m->start_state == BEFORE_VALUE) {
            dr_str_clear(&m->start);
            m->values->has_wild_start = true;
        } else if (is_wildcard) {
            m->start_state = AFTER_WILDCARD;
        } else if (m->start_state != AFTER_WILDCARD) {
            dr_str_addc(&m->start, *text);
        }
        dr_str_addc(&m->text, *text);
    }
}

/* Appends m->value to m->start, and to m->text with its wildcards quoted. */
static void add_value_text(struct maker *m)
{
    for (const char *at = dr_str_text(&m->value); *at != '\0'; at++) {
        if (m->start_state != AFTER_WILDCARD) {
            dr_str_addc(&m->start, *at);
            m->start_state = AFTER_VALUE;
        }
        if (is_pattern_syntax(m, *at)) {
            dr_str_addc(&m->text, '\\');
        }
        dr_str_addc(&m->text, *at);
    }
}

/* Whether a value from a binary column is to be replaced by the text that it holds. */
static bool needs_text(const struct maker *m, const struct dr_subject_term *t)
{
    if (!subject_type_is_plain(t->type) || m->site->given != nullptr) {
        return false;
    }
    if (m->site->table == nullptr) {
        return true;
    }
    const struct dr_sql_column *c = dr_sql_table_column(m->site->table, t->field);
    return c == nullptr || c->logical != DR_LOGICAL_BINARY;
}

/* In a prefix such as "{folder}/", a stored folder may have its slash already. */
static void drop_doubled_slash(struct maker *m, const struct dr_subject_term *t, uint32_t i)
{
    const bool is_folder = m->lookup->by == DR_SUBJECT_BY_PREFIX && t->piece_count == 2 && i == 0;
    struct dr_str *value = &m->value;
    if (!is_folder || m->person != NO_PERSON || value->len <= 1) {
        return;
    }
    if (value->data[value->len - 1] == t->piece[1].text[0]) {
        value->len--;
        value->data[value->len] = '\0';
    }
}

/* Appends `value` for piece `i` of the term. False if it cannot have the term's type. */
static bool fill_reference(struct maker *m, const struct dr_subject_term *t, uint32_t i,
                           const char *value)
{
    dr_str_clear(&m->value);
    dr_str_add(&m->value, value);
    if (needs_text(m, t)) {
        (void)subject_decode_bytes(m->source, t->piece[i].text, &m->value);
    }
    const bool has_type = subject_convert(t->type, &m->value);
    if (!has_type) {
        return false;
    }
    drop_doubled_slash(m, t, i);
    check_separators(m, t, i);
    add_value_text(m);
    return true;
}

/* Sets m->text and m->start to a term of the item's tuple number `n`. False if the store cannot
 * have that text there. */
static bool fill_term(struct maker *m, uint32_t term, size_t n)
{
    const struct dr_subject_term *t = &m->lookup->term[term];
    m->start_state = BEFORE_VALUE;
    dr_str_clear(&m->text);
    dr_str_clear(&m->start);
    for (uint32_t i = 0; i < t->piece_count; i++) {
        const json_t *texts = m->texts[term][i];
        if (texts == nullptr) {
            add_template_text(m, t->piece[i].text);
            continue;
        }
        const bool is_filled = fill_reference(m, t, i, text_for_tuple(texts, n));
        if (!is_filled) {
            return false;
        }
    }
    if (m->site->place->traits->has_path_keys && has_dot_segment(dr_str_text(&m->text))) {
        subject_fail(
            m->search, DR_REFUSED,
            "%s: a value makes \".\" or \"..\" a part of the path; use an id in the template",
            t->where);
    }
    if (m->site->table == nullptr || subject_rows_are_sifted(m->site, t->field)) {
        return true;
    }
    return subject_rows_fit(m->site->table, t, &m->text);
}

/* ---- one tuple ---- */

/* Adds m->person to the list at `key`; without a person, only the key. Returns whether it is new.
 */
static bool add_person(struct maker *m, json_t *people, const char *key)
{
    json_t *list = json_object_get(people, key);
    const bool is_new = list == nullptr;
    if (m->person == NO_PERSON) {
        if (is_new) {
            subject_put(m->search, people, key, json_null());
        }
    } else if (json_is_array(list)) {
        subject_push(m->search, list, json_integer(m->person));
    } else {
        subject_put(m->search, people, key, json_pack("[I]", (json_int_t)m->person));
    }
    return is_new;
}

/* Whether others have the values of tuple `n` too, or they are a placeholder such as 0. Overwrites
 * m->id. */
static bool is_shared(struct maker *m, size_t n)
{
    if (m->site->given != nullptr || m->site->sharing == DR_SUBJECT_SHARED_ERASE) {
        return false;
    }
    dr_str_clear(&m->id);
    for (uint32_t i = 0; i < m->path_count; i++) {
        dr_str_addf(&m->id, "%s%s", i > 0 ? "\n" : "", text_for_tuple(m->path_texts[i], n));
    }
    if (json_object_get(m->shared, dr_str_text(&m->id)) != nullptr) {
        return true;
    }
    if (m->path_count == 1) {
        (void)subject_decode_bytes(m->source, m->path[0], &m->id);
    }
    return subject_ok(m->search) && !m->site->is_person &&
           subject_is_placeholder(dr_str_text(&m->id));
}

/* Appends the text of each term to `tuple`, and sets m->id. False if one does not fit the store. */
static bool fill_tuple(struct maker *m, size_t n, json_t *tuple)
{
    dr_str_clear(&m->id);
    for (uint32_t t = 0; t < m->lookup->term_count; t++) {
        const bool fits = fill_term(m, t, n);
        subject_push(m->search, tuple, json_string_nocheck(dr_str_text(&m->text)));
        subject_tuple_id_add(&m->lookup->term[t], dr_str_text(&m->text), &m->id);
        if (!fits || !subject_ok(m->search)) {
            return false;
        }
    }
    return true;
}

static void add_tuple(struct maker *m, size_t n)
{
    /* A stand-in without given items counts what the shared values would have found. */
    const bool wants_shared = m->site->take != nullptr && m->site->given == nullptr;
    if (is_shared(m, n) != wants_shared) {
        m->has_shared = true;
        return;
    }
    DR_AUTO(json) json_t *tuple = json_array();
    const bool fits = fill_tuple(m, n, tuple);
    if (!fits) {
        m->site->misfits++;
        return;
    }
    const bool is_new = add_person(m, m->values->people, m->id.data);
    if (is_new) {
        subject_push(m->search, m->values->tuples, json_incref(tuple));
    }
    if (m->person != NO_PERSON && m->lookup->by != DR_SUBJECT_BY_FIELDS) {
        (void)add_person(m, m->values->starts, dr_str_text(&m->start));
    }
}

/* ---- one item ---- */

/* Fills m->texts from the item. Returns how many tuples those give: the length of the one list
 * among them, or 1, or 0 if a reference has no value. */
static size_t extract_references(struct maker *m, const json_t *item)
{
    size_t count = 1;
    bool has_all = true;
    for (uint32_t t = 0; t < m->lookup->term_count; t++) {
        const struct dr_subject_term *term = &m->lookup->term[t];
        for (uint32_t i = 0; i < term->piece_count; i++) {
            json_t *texts = m->texts[t][i];
            if (texts == nullptr) {
                continue;
            }
            (void)json_array_clear(texts);
            subject_extract(m->search, item, term->piece[i].text, texts);
            const size_t size = json_array_size(texts);
            if (size > 1 && count > 1) {
                subject_fail(m->search, DR_REFUSED,
                             "%s: two of the values are lists, and drover cannot tell which of "
                             "their entries belong together; compare only one of them",
                             term->where);
            }
            if (size > 1) {
                count = size;
            } else if (size == 0) {
                has_all = false;
            }
        }
    }
    return has_all ? count : 0;
}

bool subject_tuples_add_item(struct maker *m, const json_t *item)
{
    const size_t count = extract_references(m, item);
    for (size_t n = 0; n < count && subject_ok(m->search); n++) {
        add_tuple(m, n);
    }
    return count > 0;
}
