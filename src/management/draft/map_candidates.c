/* SPDX-License-Identifier: Apache-2.0 */
/* Lists what may be a link: each foreign key, and each column whose name suggests a table or an
 * address. A name only suggests; the data and then a person must agree. Any thread. */
#include <ctype.h>

#include "base/array.h"
#include "management/draft/map_private.h"
#include "sql/table/evidence.h"

constexpr int TEXT_COLUMNS_MAX = 8;
constexpr int ABBREVIATION_MIN = 3;
constexpr int TYPES_MAX = 100;

/* ---- tables ---- */

const char *draft_key_of(const json_t *table)
{
    const json_t *key = json_object_get(table, "key");
    return json_array_size(key) == 1 ? json_string_value(json_array_get(key, 0)) : nullptr;
}

bool draft_is_called(const json_t *table, const char *words)
{
    char word[DR_GUESS_WORD_BYTES];
    return dr_outline_has_word(dr_guess_singular(name_of(table), word), words);
}

bool draft_is_usable(const json_t *table)
{
    return table != nullptr && !draft_is_ours(table) && !dr_json_get_flag(table, "is_view");
}

/* An SQL array cannot be compared with an address. */
static bool holds_addresses(const json_t *table, const json_t *column)
{
    return dr_guess_is_email(table, column) &&
           !dr_outline_has_word(name_of(column),
                                "hash digest notification notifications preference frequency") &&
           !(dr_json_get_flag(column, "is_list") && dr_guess_has_class(column, "other"));
}

const char *draft_own_address(const json_t *table)
{
    const char *best = nullptr;
    DR_JSON_EACH (column, columns_of(table)) {
        if (holds_addresses(table, column) && !dr_guess_is_mention(name_of(column)) &&
            (best == nullptr || strlen(name_of(column)) < strlen(best))) {
            best = name_of(column);
        }
    }
    return best;
}

const char *draft_table_name(const struct drafter *d, const json_t *table)
{
    if (draft_is_in_default(d->outline, table)) {
        return name_of(table);
    }
    return dr_arena_printf(d->arena, "%s.%s", database_of(table), name_of(table));
}

/* ---- candidates ---- */

static json_t *list_texts(const json_t *table)
{
    json_t *names = json_array();
    DR_JSON_EACH (column, columns_of(table)) {
        if (json_array_size(names) < TEXT_COLUMNS_MAX && dr_guess_has_class(column, "text") &&
            !dr_guess_is_about_value(name_of(column))) {
            dr_json_push(&names, json_string(name_of(column)));
        }
    }
    return names;
}

static json_t *make_evidence(const struct drafter *d, const struct candidate *c)
{
    const bool is_guess = c->foreign_key == nullptr && c->parent != nullptr && c->when == nullptr;
    const json_t *column = draft_column(c->table, c->column);
    return json_pack("{s:s, s:s, s:s, s:s*, s:s*, s:b, s:o}", "database", database_of(c->table),
                     "child", name_of(c->table), "column", c->column, "table", name_of(c->parent),
                     "references", is_guess ? c->key : nullptr, "is_number",
                     is_guess && dr_guess_has_class(column, "number"), "texts",
                     list_texts(c->table));
}

static struct candidate *add_candidate(struct drafter *d, struct candidate c)
{
    if (c.name == nullptr) {
        c.name = dr_arena_printf(d->arena, "%s.%s", draft_table_name(d, c.table), c.column);
    }
    c.evidence = make_evidence(d, &c);
    c.is_measured = c.when != nullptr || (!is_sql(d) && c.parent == nullptr);
    (void)json_array_append_new(d->owned, c.evidence);
    DR_ARRAY_GROW_IN(d->arena, d->candidate, d->count, d->room);
    d->candidate[d->count] = c;
    return &d->candidate[d->count++];
}

static void add_foreign_keys(struct drafter *d, json_t *table)
{
    DR_AUTO(set) struct dr_set names = {};
    DR_JSON_EACH (link, links_of(table)) {
        DR_AUTO(str) struct dr_str name = {};
        dr_str_addf(&name, "%s.", draft_table_name(d, table));
        draft_add_link_columns(link, &name);
        json_t *parent = draft_parent(d->outline, link);
        if (parent == nullptr) { /* in a schema that the draft does not read */
            parent = json_pack("{s:O, s:O}", "database", json_object_get(link, "database"), "name",
                               json_object_get(link, "table"));
            (void)json_array_append_new(d->owned, parent);
        }
        if (json_array_size(columns_of(link)) > 0 && dr_set_add_text(&names, name.data)) {
            (void)add_candidate(d, (struct candidate){.name = dr_arena_strdup(d->arena, name.data),
                                                      .table = table,
                                                      .column = draft_link_column(link),
                                                      .parent = parent,
                                                      .key = dr_json_get_text(link, "references"),
                                                      .foreign_key = link});
        }
    }
}

/* ---- links without a foreign key ---- */

/* Like "repo_id" or "base_repo_id" for the table "repository". */
static bool abbreviates(const char *name, const json_t *parent)
{
    char buffer[DR_GUESS_WORD_BYTES];
    const char *word = dr_guess_singular(name_of(parent), buffer);
    const size_t bytes = strlen(name);
    if (bytes < strlen("xxx_id") || strcasecmp(name + bytes - strlen("_id"), "_id") != 0 ||
        strchr(name_of(parent), '_') != nullptr) {
        return false;
    }
    const char *end = name + bytes - strlen("_id"), *stem = end;
    while (stem > name && stem[-1] != '_') {
        stem--;
    }
    return end - stem >= ABBREVIATION_MIN && strncasecmp(word, stem, (size_t)(end - stem)) == 0;
}

/* "task_id" in action_steps plainly means tasks or action_tasks, but hardly hook_tasks. */
static bool is_near(const json_t *table, const char *column, const json_t *parent)
{
    const char *name = name_of(parent);
    const size_t first_word = strcspn(name, "_");
    return name[first_word] == '\0' || strncasecmp(name, name_of(table), first_word + 1) == 0 ||
           strncasecmp(name, column, first_word + 1) == 0;
}

static enum fit fit_to_people(const struct drafter *d, const json_t *table, const json_t *column,
                              const json_t *people)
{
    const char *name = name_of(column);
    if (dr_guess_refers_to(column, name_of(people))) {
        return dr_guess_is_plain_reference(table, column, name_of(people)) ? FITS_NAME : FITS_WORD;
    }
    if (dr_guess_is_key(table, name)) {
        return NO_FIT;
    }
    if (dr_guess_has_key_name(&d->index, table, column, people)) {
        return FITS_NAME;
    }
    if (dr_guess_is_loose_role(&d->index, table, column) || dr_guess_is_agent(name)) {
        return FITS_ROLE;
    }
    /* Where people are known by a name, "sender" may hold it. */
    const bool may_name = dr_outline_has_word(name, "id") ||
                          dr_guess_is_owner(name, name_of(people)) || dr_guess_is_mention(name);
    const bool is_id =
        dr_guess_has_class(column, "id") || (dr_guess_has_class(column, "text") && may_name);
    return is_id ? FITS_TYPE : NO_FIT;
}

static enum fit fit_of(const struct drafter *d, const json_t *table, const json_t *column,
                       const json_t *parent)
{
    const char *name = name_of(column);
    if (rank_of(parent) > 0) {
        return fit_to_people(d, table, column, parent);
    }
    if (parent == table) {
        const bool fits = dr_guess_is_key(table, name) || strcasecmp(name, "parent_id") == 0;
        return fits ? FITS_NAME : NO_FIT;
    }
    /* A table with the same column refers to the parent too. A number that is just called "order"
     * is rarely an order's. */
    const bool is_sibling = draft_column(parent, name) != nullptr && !dr_guess_is_key(parent, name);
    const bool is_bare = dr_guess_has_class(column, "number") && strcasestr(name, "id") == nullptr;
    if (is_sibling || is_bare || strcasecmp(name, "id") == 0) {
        return NO_FIT;
    }
    if (!dr_guess_refers_to(column, name_of(parent))) {
        return abbreviates(name, parent) ? FITS_WORD : NO_FIT;
    }
    if (!is_near(table, name, parent)) { /* if the key is no id either, only values can tell */
        return strcasestr(draft_key_of(parent), "id") != nullptr ? FITS_ROLE : FITS_TYPE;
    }
    return dr_guess_is_plain_reference(table, column, name_of(parent)) ? FITS_NAME : FITS_WORD;
}

static size_t count_common(const char *a, const char *b)
{
    size_t bytes = 0;
    while (a[bytes] != '\0' && a[bytes] == b[bytes]) {
        bytes++;
    }
    return bytes;
}

/* Of two tables that fit alike, one that begins the child's name is likelier, and then the shorter:
 * "order_id" leads to "orders" rather than to "coupons_orders". */
static bool is_likelier(const json_t *table, const json_t *parent, const json_t *rival)
{
    if (rank_of(parent) > 0 || rank_of(rival) > 0) {
        return rank_of(parent) > rank_of(rival);
    }
    const char *own = name_of(parent), *other = name_of(rival);
    const bool begins = count_common(own, name_of(table)) + 1 >= strlen(own);
    const bool other_begins = count_common(other, name_of(table)) + 1 >= strlen(other);
    if (begins != other_begins) {
        return begins;
    }
    return strlen(own) < strlen(other);
}

/* Lists the tables that a guess can lead to. Each column is compared with each of them, so a
 * quick test of the name comes before fit_of. */
static void list_targets(struct drafter *d)
{
    size_t room = 0;
    DR_JSON_EACH (table, d->tables) {
        char word[DR_GUESS_WORD_BYTES];
        if (draft_key_of(table) == nullptr || !draft_is_usable(table)) {
            continue;
        }
        const char *stem = dr_guess_singular(name_of(table), word);
        if (rank_of(table) > 0) {
            stem = "";
        } else if (strchr(name_of(table), '_') == nullptr) {
            stem = dr_arena_printf(d->arena, "%.*s", ABBREVIATION_MIN, stem);
        }
        DR_ARRAY_GROW_IN(d->arena, d->target, d->target_count, room);
        d->target[d->target_count++] =
            (struct target){table, database_of(table), dr_arena_strdup(d->arena, stem)};
    }
}

/* Any table may have "user_id" as its key, whatever the table of people is called. */
static bool is_called_like_people(const struct drafter *d, const char *name)
{
    return strcasecmp(name, "user_id") == 0 || dr_guess_is_key(d->people, name);
}

/* Another table of the same schema whose own key has the column's name, or NULL. "customer_id"
 * leads to "customer_lookup" rather than to "newsletter_settings". A key that refers to the people
 * is not a table's own. */
static json_t *find_key_owner(const struct drafter *d, const json_t *table, const json_t *column)
{
    const char *name = name_of(column);
    const char *stem = dr_arena_printf(d->arena, "%.*s", (int)strcspn(name, "_"), name);
    json_t *owner = nullptr;
    if (strcasecmp(name + (name[0] == '_'), "id") == 0 || dr_guess_is_key(table, name)) {
        return nullptr;
    }
    DR_JSON_EACH (other, dr_guess_tables_with_key(&d->index, name)) {
        if (!draft_is_usable(other) || strcmp(database_of(other), database_of(table)) != 0 ||
            dr_guess_link(other, column) != nullptr) {
            continue;
        }
        if (owner == nullptr || (strcasestr(name_of(owner), stem) == nullptr &&
                                 strcasestr(name_of(other), stem) != nullptr)) {
            owner = other;
        }
    }
    return owner;
}

/* The table of the same schema that the column's name fits best, or NULL. */
static json_t *guess_parent(const struct drafter *d, const json_t *table, const json_t *column,
                            enum fit *fit_out)
{
    json_t *best = nullptr;
    enum fit best_fit = NO_FIT;
    const char *database = database_of(table), *name = name_of(column);
    for (size_t i = 0; i < d->target_count; i++) {
        json_t *parent = d->target[i].table;
        const bool has_stem = parent == table || strcasestr(name, d->target[i].stem) != nullptr;
        if (!has_stem || strcmp(d->target[i].database, database) != 0) {
            continue;
        }
        const enum fit fit = fit_of(d, table, column, parent);
        if (fit == NO_FIT || fit < best_fit) {
            continue;
        }
        if (fit > best_fit || is_likelier(table, parent, best)) {
            best = parent;
            best_fit = fit;
        }
    }
    if (best == table && dr_guess_is_key(table, name)) {
        return nullptr;
    }
    const bool is_weak_guess_of_people = rank_of(best) > 0 && best_fit < FITS_NAME;
    json_t *owner = is_weak_guess_of_people ? find_key_owner(d, table, column) : nullptr;
    if (owner != nullptr && rank_of(owner) == 0 && !is_called_like_people(d, name)) {
        *fit_out = FITS_WORD;
        return owner;
    }
    *fit_out = best_fit;
    return best;
}

static bool types_agree(const json_t *column, const json_t *key)
{
    if (dr_guess_has_class(column, "other") || dr_guess_has_class(key, "other")) {
        return true;
    }
    if (dr_guess_has_class(key, "number")) {
        return dr_guess_has_class(column, "number");
    }
    return dr_guess_has_class(column, "text id");
}

static bool can_be_named(const struct drafter *d, const json_t *column)
{
    return !is_sql(d) || strpbrk(name_of(column), ".+") == nullptr;
}

/* Notes a column whose name suggests `parent`, but which cannot be a link to it. */
static void add_misfit(struct drafter *d, json_t *table, const json_t *column, json_t *parent)
{
    const char *reason = "its type differs from the key of";
    if (!can_be_named(d, column)) {
        reason = "a link cannot have this name, but it may refer to";
    }
    (void)json_array_append_new(d->misfits,
                                json_pack("{s:O, s:s, s:O, s:s}", "table", table, "column",
                                          name_of(column), "parent", parent, "reason", reason));
}

/* Documents often have an "id" of the application beside their key, so both are tried. */
static void add_guesses(struct drafter *d, json_t *table, const json_t *column)
{
    enum fit fit = NO_FIT;
    json_t *parent = guess_parent(d, table, column, &fit);
    const size_t before = d->count;
    DR_JSON_EACH (key, columns_of(parent)) {
        const bool is_own_id = !is_sql(d) && strcmp(name_of(key), "id") == 0 && fit != FITS_TYPE;
        const bool is_key = dr_guess_is_key(parent, name_of(key)) || is_own_id;
        if (is_key && types_agree(column, key) && can_be_named(d, column)) {
            (void)add_candidate(d, (struct candidate){.table = table,
                                                      .column = name_of(column),
                                                      .parent = parent,
                                                      .key = name_of(key),
                                                      .fit = fit});
        }
    }
    if (d->count == before && fit > FITS_TYPE) {
        add_misfit(d, table, column, parent);
    }
}

/* ---- polymorphic links ---- */

/* Without case, underscores and the plural, "Admin::UserNote" and "user_notes" are alike. */
static const char *reduce_name(const struct drafter *d, const char *name)
{
    const char *last = name + strlen(name);
    while (last > name && strchr(":\\", last[-1]) == nullptr) {
        last--;
    }
    char *reduced = dr_arena_strdup(d->arena, last);
    size_t bytes = 0;
    for (const char *at = last; *at != '\0'; at++) {
        reduced[bytes] = (char)tolower((unsigned char)*at);
        bytes += *at != '_';
    }
    while (bytes > 1 && strchr("eisy", reduced[bytes - 1]) != nullptr) {
        bytes--;
    }
    reduced[bytes] = '\0';
    return reduced;
}

static json_t *find_model(const struct drafter *d, const json_t *table, const char *model)
{
    const char *wanted = reduce_name(d, model);
    DR_JSON_EACH (other, d->tables) {
        if (dr_json_has_text(other, "model", wanted) && draft_key_of(other) != nullptr &&
            strcmp(database_of(other), database_of(table)) == 0) {
            return other;
        }
    }
    return nullptr;
}

static json_t *read_values(const struct drafter *d, const json_t *table, json_t *columns,
                           unsigned rows_max)
{
    const struct dr_evidence_query query = {database_of(table), name_of(table), columns, nullptr,
                                            rows_max};
    json_t *rows = dr_evidence_values(d->source->url, &query);
    json_decref(columns);
    return rows;
}

/* Django names a table by a row of django_content_type. Returns {ID: MODEL}; release it. */
static json_t *read_content_types(const struct drafter *d, const json_t *table)
{
    const json_t *types = draft_find_table(d->outline, database_of(table), "django_content_type");
    json_t *models = json_object();
    if (types == nullptr) {
        return models;
    }
    json_t *columns = json_pack("[sss]", "id", "app_label", "model");
    DR_AUTO(json) json_t *rows = read_values(d, types, columns, DR_OUTLINE_LINK_ROWS);
    DR_JSON_EACH (row, rows) {
        const char *id = nullptr, *application = nullptr, *model = nullptr;
        if (json_unpack(row, "[sss]", &id, &application, &model) == 0) {
            dr_json_put(&models, id, json_sprintf("%s_%s", application, model));
        }
    }
    return models;
}

static bool is_class_name(const char *text)
{
    size_t bytes = 0;
    while (isalpha((unsigned char)text[bytes]) || text[bytes] == ':' || text[bytes] == '\\') {
        bytes++;
    }
    return isupper((unsigned char)text[0]) && text[bytes] == '\0';
}

/* Sets the parent of `c` for a model's name. False if there is none. A class without a table of its
 * own, such as "Principal", may be the people's. */
static bool choose_model(const struct drafter *d, const char *model, struct candidate *c)
{
    c->parent = find_model(d, c->table, model);
    c->fit = FITS_NAME;
    if (c->parent == nullptr && is_class_name(model)) {
        c->parent = d->people;
        c->fit = FITS_ROLE;
    }
    c->key = draft_key_of(c->parent);
    return c->key != nullptr;
}

/* A type is written into the map only if it names a table or a class, or is the number of a table.
 */
static void add_polymorphic(struct drafter *d, json_t *table, const json_t *column)
{
    const char *type = dr_guess_content_type_column(table, column);
    DR_AUTO(json) json_t *models = nullptr; /* by their numbers, if the type is one */
    if (type != nullptr) {
        models = read_content_types(d, table);
    } else {
        type = dr_guess_type_column(table, column);
    }
    DR_AUTO(json) json_t *rows = read_values(d, table, json_pack("[s]", type), TYPES_MAX);
    DR_JSON_EACH (row, rows) {
        const char *value = json_string_value(json_array_get(row, 0));
        if (value == nullptr) {
            continue;
        }
        const char *model = models != nullptr ? dr_json_get_text(models, value) : value;
        struct candidate c = {.table = table, .column = name_of(column)};
        if (model != nullptr && choose_model(d, model, &c)) {
            json_t *when = json_pack("{s:s}", type, value);
            (void)json_array_append_new(d->owned, when);
            c.when = when;
            (void)add_candidate(d, c);
        }
    }
}

/* ---- all columns ---- */

/* The ids of people whose table is in another store. */
static const char *find_foreign_identity(const struct drafter *d, const json_t *table,
                                         const json_t *column)
{
    if (d->people != nullptr && !dr_guess_contains_staff(name_of(d->people))) {
        return nullptr;
    }
    if (dr_guess_is_plain_reference(table, column, "customer")) {
        return "customer_id";
    }
    return dr_guess_is_plain_reference(table, column, "user") ? "user_id" : nullptr;
}

static void add_column(struct drafter *d, json_t *table, const json_t *column)
{
    const size_t before = d->count;
    struct candidate c = {.table = table, .column = name_of(column)};
    if (dr_guess_link(table, column) != nullptr) {
        return;
    }
    if (!can_be_named(d, column)) {
        add_guesses(d, table, column);
    } else if (holds_addresses(table, column)) {
        c.identity = "email";
    } else if (dr_guess_is_list(column)) {
        return;
    } else if (draft_is_polymorphic(table, column) && is_sql(d)) {
        add_polymorphic(d, table, column);
    } else if (!draft_is_polymorphic(table, column)) {
        add_guesses(d, table, column);
        if (d->count == before) {
            c.identity = find_foreign_identity(d, table, column);
        }
    }
    if (c.identity != nullptr) {
        (void)add_candidate(d, c);
    }
}

void draft_find_candidates(struct drafter *d)
{
    DR_JSON_EACH (table, d->tables) {
        (void)json_object_set_new(table, "model", json_string(reduce_name(d, name_of(table))));
    }
    d->index = dr_guess_index_of(d->tables);
    list_targets(d);
    DR_JSON_EACH (table, d->tables) {
        if (!draft_is_usable(table)) {
            continue;
        }
        add_foreign_keys(d, table);
        DR_JSON_EACH (column, columns_of(table)) {
            add_column(d, table, column);
        }
    }
}

/* ---- evidence ---- */

static bool needs_evidence(const struct candidate *c)
{
    if (c->foreign_key == nullptr && c->parent != nullptr) {
        return is_placed(c->parent) || is_placed(c->table);
    }
    const bool is_from_people = c->goes_up && is_people(c->table);
    return c->is_touched && (c->proposal.question != NO_QUESTION || is_from_people);
}

enum dr_code draft_measure_touched(struct drafter *d, bool *is_any_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *links = json_array();
    for (size_t i = 0; i < d->count; i++) {
        struct candidate *c = &d->candidate[i];
        if (!c->is_measured && needs_evidence(c)) {
            c->is_measured = true;
            DR_TRY(dr_json_add(links, json_incref(c->evidence), err));
        }
    }
    *is_any_out = json_array_size(links) > 0;
    return *is_any_out ? dr_evidence_measure(d->source->url, links, err) : DR_OK;
}

bool draft_is_likely(const struct candidate *c)
{
    const json_int_t sampled = dr_json_get_integer(c->evidence, "sampled");
    if (sampled > 0) {
        return 2 * dr_json_get_integer(c->evidence, "found") >= sampled;
    }
    return c->foreign_key != nullptr || c->fit > FITS_TYPE;
}

bool draft_has_telling_values(const json_t *evidence)
{
    const json_int_t found = dr_json_get_integer(evidence, "found");
    return found > 0 && 2 * dr_json_get_integer(evidence, "neighbours") < found;
}
