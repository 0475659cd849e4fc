/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of warnings, and their JSON form. Pure. */
#include "data/warning.h"

#include <assert.h>
#include <string.h>

#include "base/json_build.h"
#include "base/secret.h"
#include "base/str.h"
#include "base/words.h"

constexpr int WARNINGS_MAX = 1000;
constexpr size_t TEXT_BYTES = 4096;

struct dr_warnings {
    struct dr_arena *arena;
    struct dr_warning *first, *last;
    size_t count;
};

#define X(code, name, risk, lifetime, is_hint) static_assert(DR_RISK_##risk != DR_RISK_LOSS);
DR_WARNING_MAP(X)
#undef X

static const struct dr_warning_type types[DR_WARNING_CODE_COUNT] = {
#define X(code, name, lifetime) {name, DR_RISK_LOSS, DR_LASTS_##lifetime, false},
    DR_LOSS_MAP(X)
#undef X
#define X(code, name, risk, lifetime, is_hint) {name, DR_RISK_##risk, DR_LASTS_##lifetime, is_hint},
        DR_WARNING_MAP(X)
#undef X
};

const struct dr_warning_type *dr_warning_type(enum dr_warning_code code)
{
    return &types[code];
}

struct dr_warnings *dr_warnings_create(struct dr_arena *a)
{
    return dr_arena_memdup(a, &(struct dr_warnings){.arena = a}, sizeof(struct dr_warnings));
}

struct dr_warning *dr_warnings_first(const struct dr_warnings *list)
{
    return list == nullptr ? nullptr : list->first;
}

/* Names from a store need not be valid UTF-8; then only their ASCII is kept. */
static void make_valid(char *text)
{
    DR_AUTO(json) json_t *valid = json_string(text);
    for (; valid == nullptr && *text != '\0'; text++) {
        if ((unsigned char)*text > 0x7f) {
            *text = '?';
        }
    }
}

static const char *keep(struct dr_arena *a, const char *text)
{
    if (text == nullptr) {
        return nullptr;
    }
    char *copy = dr_arena_strdup(a, text);
    make_valid(copy);
    return copy;
}

static void append(struct dr_warnings *list, struct dr_warning *w)
{
    w->next = nullptr;
    *(list->last == nullptr ? &list->first : &list->last->next) = w;
    list->last = w;
    list->count++;
}

void dr_warnings_add(struct dr_warnings *list, const struct dr_warning *w)
{
    if (list != nullptr) {
        const struct dr_warning copy = {.code = w->code,
                                        .is_hint = w->is_hint || types[w->code].is_hint,
                                        .text = keep(list->arena, w->text),
                                        .collection = keep(list->arena, w->collection),
                                        .accept = keep(list->arena, w->accept),
                                        .is_accepted = w->is_accepted,
                                        .policy = keep(list->arena, w->policy),
                                        .cited = w->cited};
        append(list, dr_arena_memdup(list->arena, &copy, sizeof copy));
    }
}

void dr_warnings_add_all(struct dr_warnings *list, const struct dr_warnings *from)
{
    for (const struct dr_warning *w = dr_warnings_first(from); w != nullptr; w = w->next) {
        dr_warnings_add(list, w);
    }
}

DR_PRINTF(3, 0)
static struct dr_warning *add_once(struct dr_warnings *list, struct dr_warning added,
                                   const char *fmt, va_list args)
{
    char text[TEXT_BYTES];
    assert(types[added.code].risk != DR_RISK_LOSS || added.accept != nullptr);
    if (list == nullptr) {
        return nullptr;
    }
    (void)dr_secret_vformat(text, sizeof text, fmt, args);
    dr_cited_take(&added.cited, text);
    make_valid(text);
    added.text = text;
    if (list->count >= WARNINGS_MAX && added.accept == nullptr) {
        added =
            (struct dr_warning){.code = DR_WARN_OTHER, .text = "further warnings are not shown"};
    }
    for (struct dr_warning *w = list->first; w != nullptr; w = w->next) {
        if (strcmp(w->text, added.text) == 0 &&
            (added.accept == nullptr || dr_is_same_text(w->accept, added.accept))) {
            return w;
        }
    }
    dr_warnings_add(list, &added);
    return list->last;
}

struct dr_warning *dr_warn(struct dr_warnings *list, enum dr_warning_code code, const char *fmt,
                           ...)
{
    va_list args;
    va_start(args, fmt);
    struct dr_warning *added = add_once(list, (struct dr_warning){.code = code}, fmt, args);
    va_end(args);
    return added;
}

void dr_warn_from(struct dr_warnings *list, enum dr_warning_code code,
                  const struct dr_cited_keys *cited, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    (void)add_once(list, (struct dr_warning){.code = code, .cited = *cited}, fmt, args);
    va_end(args);
}

void dr_warn_again(struct dr_warnings *list, const struct dr_warning *w, const char *fmt, ...)
{
    const struct dr_warning copy = {.code = w->code,
                                    .is_hint = w->is_hint,
                                    .accept = w->accept,
                                    .is_accepted = w->is_accepted,
                                    .cited = w->cited};
    va_list args;
    va_start(args, fmt);
    (void)add_once(list, copy, fmt, args);
    va_end(args);
}

void dr_warnings_sort(struct dr_warnings *list)
{
    struct dr_warning *rest = list->first;
    *list = (struct dr_warnings){.arena = list->arena};
    for (unsigned code = 0; code < DR_WARNING_CODE_COUNT; code++) {
        for (struct dr_warning **at = &rest; *at != nullptr;) {
            struct dr_warning *w = *at;
            if (w->code == code) {
                *at = w->next;
                append(list, w);
            } else {
                at = &w->next;
            }
        }
    }
}

const char *dr_warnings_join(const struct dr_warnings *list)
{
    DR_AUTO(str) struct dr_str text = {};
    if (dr_warnings_first(list) == nullptr) {
        return nullptr;
    }
    for (const struct dr_warning *w = list->first; w != nullptr; w = w->next) {
        dr_str_addf(&text, "%s%s", text.len > 0 ? "; " : "", w->text);
    }
    return dr_arena_strdup(list->arena, dr_str_text(&text));
}

/* ---- JSON ---- */

static json_t *record_json(const struct dr_warning *w)
{
    static const char *const risks[] = {"loss", "leftover", "service", "none"};
    static const char *const lifetimes[] = {"job", "plan", "run", "undo"};
    const struct dr_warning_type *type = &types[w->code];
    return json_pack("{s:s, s:s, s:s?, s:s, s:s, s:b, s:s*, s:o*, s:s*, s:o*}", "code", type->name,
                     "message", w->text, "collection", w->collection, "risk", risks[type->risk],
                     "lifetime", lifetimes[type->lifetime], "hint", w->is_hint, "accept", w->accept,
                     "accepted", w->is_accepted ? json_true() : nullptr, "policy", w->policy,
                     "job_keys", dr_cited_to_json(&w->cited));
}

json_t *dr_warning_json(enum dr_warning_code code, json_t *text)
{
    DR_AUTO(json) json_t *owned = text;
    return record_json(&(struct dr_warning){.code = code, .text = json_string_value(owned)});
}

json_t *dr_warnings_to_json(const struct dr_warnings *list)
{
    json_t *records = json_array();
    for (const struct dr_warning *w = dr_warnings_first(list); w != nullptr; w = w->next) {
        dr_json_push(&records, record_json(w));
    }
    return records;
}

static enum dr_warning_code find_code(const char *name)
{
    for (int code = 0; code < DR_WARNING_CODE_COUNT; code++) {
        if (strcmp(types[code].name, name) == 0) {
            /* NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): it may be a loss */
            return (enum dr_warning_code)code;
        }
    }
    return DR_WARN_OTHER;
}

void dr_warnings_add_json(struct dr_warnings *list, const json_t *records)
{
    DR_JSON_EACH (record, records) {
        struct dr_warning w = {.code = find_code(dr_json_get_string(record, "code")),
                               .is_hint = dr_json_get_flag(record, "hint"),
                               .text = dr_json_get_string(record, "message"),
                               .collection = dr_json_get_text(record, "collection"),
                               .accept = dr_json_get_text(record, "accept"),
                               .is_accepted = dr_json_get_flag(record, "accepted"),
                               .policy = dr_json_get_text(record, "policy")};
        dr_cited_add_json(&w.cited, json_object_get(record, "job_keys"));
        dr_warnings_add(list, &w);
    }
}

json_t *dr_warnings_to_texts(const struct dr_warnings *list)
{
    json_t *texts = json_array();
    for (const struct dr_warning *w = dr_warnings_first(list); w != nullptr; w = w->next) {
        dr_json_push(&texts, w->collection == nullptr
                                 ? json_string(w->text)
                                 : json_sprintf("%s: %s", w->collection, w->text));
    }
    return texts;
}
