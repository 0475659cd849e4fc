/* SPDX-License-Identifier: Apache-2.0 */
/* What legal holds mean for every store: names, patterns, and commands that must not run. */
#include "store/legal_hold.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/json_scan.h"
#include "base/words.h"
#include "store/description.h"
#include "store/handle.h"

constexpr size_t BLOCK_BYTES = 4096;

void dr_store_set_legal_holds(struct dr_store *s, json_t *list)
{
    list = json_array_size(list) > 0 ? list : nullptr;
    if (s->holds.stored == list || json_equal(s->holds.stored, list)) {
        return;
    }
    dr_legal_holds_read(&s->holds, list);
    if (s->ops->legal != nullptr) {
        s->ops->legal->use(s->impl, &s->holds);
    }
}

struct dr_legal_holds *dr_store_legal_holds(struct dr_store *s)
{
    return &s->holds;
}

enum dr_code dr_store_guard_legal(const struct dr_store *s, struct dr_err *err)
{
    return s->holds.first == nullptr || s->ops->legal != nullptr
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "legal hold %s may concern %s, and this kind of store cannot leave held "
                         "items out",
                         s->holds.first->name, s->shown_url);
}

enum dr_code dr_store_examine_legal(struct dr_store *s, json_t *stored,
                                    const struct dr_set *archived, struct dr_legal_count *out,
                                    struct dr_err *err)
{
    static const char from_maps[] = "own exact_types"; /* no request can have these */
    const struct dr_store_description *store = dr_store_describe(s->shown_url);
    if (s->ops->legal == nullptr || store == nullptr || store->holds == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: this kind of store has no legal holds",
                       s->shown_url);
    }
    DR_JSON_MEMBERS (key, value, stored) {
        if (!dr_is_listed(key, store->holds->keys) && !dr_is_listed(key, from_maps)) {
            return dr_fail(err, DR_INPUT, "‹%s› does not apply to %s; a hold there takes: %s", key,
                           s->shown_url, dr_legal_shown_keys(store->holds));
        }
    }
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    struct dr_legal_hold hold = {.arena = arena, .archived = archived, .is_exact = true};
    dr_legal_hold_read(&hold, stored);
    DR_TRY(s->ops->legal->examine(s->impl, &hold, out, err));
    hold.gap_id = out->gap_id[0] != '\0' ? out->gap_id : nullptr;
    hold.is_exact = !hold.is_strict || out->undecided == 0;
    return json_object_update_new(stored, dr_legal_hold_json(&hold)) == 0 ? DR_OK
                                                                          : dr_fail_text(err);
}

enum dr_code dr_store_count_legal(struct dr_store *s, const struct dr_legal_hold *hold,
                                  struct dr_legal_count *out, struct dr_err *err)
{
    const struct dr_legal_ops *ops = s->ops->legal;
    out->items = 0;
    out->uncounted[0] = out->gap_id[0] = '\0';
    return ops != nullptr
               ? ops->count(s->impl, hold, out, err)
               : dr_fail(err, DR_UNSUPPORTED, "%s cannot count a legal hold", s->shown_url);
}

static bool has_marks(const struct dr_store *s)
{
    return s->ops->legal != nullptr && s->ops->legal->read_marks != nullptr;
}

enum dr_code dr_store_read_marks(struct dr_store *s, const char *database, json_t *texts,
                                 struct dr_err *err)
{
    return has_marks(s) ? s->ops->legal->read_marks(s->impl, database, texts, err) : DR_OK;
}

enum dr_code dr_store_write_mark(struct dr_store *s, const struct dr_legal_mark *mark,
                                 struct dr_err *err)
{
    return has_marks(s) ? s->ops->legal->write_mark(s->impl, mark, err) : DR_OK;
}

enum dr_code dr_legal_fail_lost_field(const struct dr_legal_hold *hold, const char *field,
                                      struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED,
                   "legal hold %s selects by %s, which no item of %s has any more; if it was "
                   "renamed, add a hold with the new name and release %s",
                   hold->name, field, hold->table, hold->name);
}

enum dr_code dr_legal_count_missing(const struct dr_legal_hold *hold, struct dr_err *err)
{
    dr_err_clear(err);
    return hold->is_certain
               ? DR_OK
               : dr_fail(err, DR_NOT_FOUND, "this store does not have what the hold names");
}

enum dr_code dr_store_count_held(struct dr_store *s, const struct dr_range *range, uint64_t *out,
                                 struct dr_err *err)
{
    *out = 0;
    s->holds.is_inverted = true;
    enum dr_code rc = s->holds.first == nullptr ? DR_OK : dr_store_count(s, range, out, err);
    s->holds.is_inverted = false;
    return rc;
}

/* ---- names ---- */

/* Some servers ignore case. Where they do not, this holds too much rather than too little. */
static bool may_be_same(const char *a, const char *b)
{
    return a == nullptr || b == nullptr || strcasecmp(a, b) == 0;
}

bool dr_legal_names(const struct dr_legal_hold *hold, const char *database, const char *table)
{
    return may_be_same(hold->database, database) && may_be_same(hold->table, table);
}

/* Whether `c` is in the class that begins after the [ at *at. Moves *at past the class. */
static bool is_in_class(const char **at, unsigned char c)
{
    const unsigned char *p = (const unsigned char *)*at;
    const bool is_negated = *p == '^';
    bool is_in = false;
    for (p += is_negated; *p != '\0' && *p != ']'; p++) {
        if (p[0] == '\\' && p[1] != '\0') {
            is_in = *++p == c || is_in;
        } else if (p[1] == '-' && p[2] != '\0') {
            is_in = is_in || (p[0] <= c && c <= p[2]) || (p[2] <= c && c <= p[0]);
            p += 2;
        } else {
            is_in = is_in || *p == c;
        }
    }
    *at = (const char *)p + (*p == ']');
    return is_in != is_negated;
}

/* One byte against the next piece of a pattern, which is not a star. Moves *at past it. */
static bool fits_piece(const char **at, char c)
{
    const char first = *(*at)++;
    if (first == '[') {
        return is_in_class(at, (unsigned char)c);
    }
    return first == '\\' && **at != '\0' ? *(*at)++ == c : first == '?' || first == c;
}

/* The patterns of Redis. A key may contain any byte. */
static bool fits_pattern(const char *pattern, const char *key, size_t len)
{
    const char *after_star = nullptr;
    size_t star_at = 0;
    for (size_t i = 0; i < len;) {
        if (*pattern == '*') {
            after_star = ++pattern;
            star_at = i;
        } else if (*pattern != '\0' && fits_piece(&pattern, key[i])) {
            i++;
        } else if (after_star != nullptr) {
            pattern = after_star;
            i = ++star_at;
        } else {
            return false;
        }
    }
    return pattern[strspn(pattern, "*")] == '\0';
}

static int compare_key(const void *wanted, const void *listed)
{
    const struct dr_value *key = wanted;
    const char *text = *(const char *const *)listed;
    const size_t len = strlen(text);
    const int order = memcmp(key->data, text, key->len < len ? key->len : len);
    return order != 0 ? order : (key->len > len) - (key->len < len);
}

bool dr_legal_selects_key(const struct dr_legal_hold *hold, const char *key, size_t len)
{
    const struct dr_value wanted = {.data = key, .len = len};
    bool is_selected = hold->keys.count == 0 ? hold->match.count + hold->prefixes.count == 0
                                             : bsearch(&wanted, hold->keys.text, hold->keys.count,
                                                       sizeof(char *), compare_key) != nullptr;
    for (size_t i = 0; !is_selected && i < hold->match.count; i++) {
        is_selected = fits_pattern(hold->match.text[i], key, len);
    }
    for (size_t i = 0; !is_selected && i < hold->prefixes.count; i++) {
        const char *prefix = hold->prefixes.text[i];
        is_selected = strlen(prefix) <= len && memcmp(prefix, key, strlen(prefix)) == 0;
    }
    return is_selected;
}

bool dr_legal_has_key(const struct dr_legal_holds *holds, const char *database, const void *key,
                      size_t len)
{
    for (const struct dr_legal_hold *hold = holds != nullptr ? holds->first : nullptr;
         hold != nullptr; hold = hold->next) {
        if (dr_legal_names(hold, database, nullptr) && dr_legal_selects_key(hold, key, len)) {
            return true;
        }
    }
    return false;
}

/* ---- whole tables ---- */

enum dr_code dr_store_guard_legal_table(struct dr_store *s, const char *database, const char *table,
                                        struct dr_err *err)
{
    const char *name = nullptr;
    DR_TRY(dr_store_guard_legal(s, err));
    if (s->holds.first == nullptr) {
        return DR_OK;
    }
    const struct dr_legal_ops *ops = s->ops->legal;
    const bool goes_by_name = table == nullptr || !ops->finds_by_items;
    for (const struct dr_legal_hold *hold = s->holds.first; name == nullptr && hold != nullptr;
         hold = hold->next) {
        name = goes_by_name && dr_legal_names(hold, database, table) ? hold->name : nullptr;
    }
    if (name == nullptr && table != nullptr && ops->find != nullptr) {
        DR_TRY(ops->find(s->impl, database, table, &name, err));
    }
    if (name == nullptr) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "%s is under legal hold %s, and this job cannot leave held items out",
                   table != nullptr ? table : database, name);
}

/* A table that waits for its drop is also held under its former name. */
static enum dr_code guard_renamed(struct dr_store *s, const struct dr_store_command *c,
                                  struct dr_arena *a, struct dr_err *err)
{
    const char *former = dr_arena_printf(
        a, "%.*s", (int)(strlen(c->table) - strlen(DR_SOFT_DROPPED_SUFFIX)), c->table);
    DR_TRY(dr_store_guard_legal_table(s, c->schema, c->table, err));
    return dr_store_guard_legal_table(s, c->schema, former, err);
}

static bool is_harmless_document(const char *document)
{
    static const char *const harmless[] = {"create",         "createIndexes",   "dropIndexes",
                                           "balancerStop",   "balancerStart",   "shardCollection",
                                           "enableSharding", "cleanupOrphaned", nullptr};
    for (const char *const *name = harmless; *name != nullptr; name++) {
        if (dr_json_scan_has_key(document, *name)) {
            return true;
        }
    }
    return false;
}

static enum dr_code guard_command(struct dr_store *s, const struct dr_store_command *c,
                                  struct dr_arena *a, struct dr_err *err)
{
    switch (c->action) {
    case DR_DO_DROP_TABLE:
    case DR_DO_TRUNCATE:
    case DR_DO_RENAME:
        return dr_store_guard_legal_table(s, c->schema, c->table, err);
    case DR_DO_DROP_AFTER_GRACE:
        return guard_renamed(s, c, a, err);
    case DR_DO_DROP_DATABASE:
        return dr_store_guard_legal_table(s, c->schema, nullptr, err);
    case DR_DO_DOCUMENT:
        return is_harmless_document(c->document)
                   ? DR_OK
                   : dr_store_guard_legal_table(s, c->schema, nullptr, err);
    case DR_DO_CREATE_TABLE:
    case DR_DO_CREATE_INDEX:
    case DR_DO_DROP_INDEX:
    case DR_DO_WAIT_UNTIL:
    case DR_DO_ADD_MEMBER:
    case DR_DO_REMOVE_MEMBER: /* only drover's own marks */
    case DR_DO_STATEMENT:     /* a definition */
    case DR_DO_ANALYZE:
        break;
    }
    return DR_OK;
}

enum dr_code dr_store_guard_legal_commands(struct dr_store *s, const char *text, struct dr_err *err)
{
    struct dr_store_command *c = nullptr;
    DR_TRY(dr_store_guard_legal(s, err));
    if (s->holds.first == nullptr || s->ops->legal->has_harmless_commands) {
        return DR_OK;
    }
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    DR_TRY(dr_store_command_decode(text, a, &c, err));
    for (; c != nullptr; c = c->next) {
        DR_TRY(guard_command(s, c, a, err));
    }
    return DR_OK;
}
