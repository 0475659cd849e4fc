/* SPDX-License-Identifier: Apache-2.0 */
/* Proves that the purge of other rows cannot change a term's value for a row. Pure.
 *
 * A batch may only ask such a term again. Any other could turn false through the purge's own
 * deletions, and rows would stay that one DELETE would have removed.
 *
 * The rule: wherever the term reads a table that the purge changes, only the row itself or its own
 * children may matter. A *tie* says that in all rows that matter, a column equals a column of that
 * family. Ties spread as a planner pushes a condition down: along equalities, through IN, and into
 * subqueries, views and groups, but not past a LIMIT. So in
 *
 *     id IN (SELECT thread_id FROM messages GROUP BY thread_id HAVING ...)
 *
 * thread_id is tied to id, and the query may also be narrowed to the keys of a slice.
 *
 * The server has accepted the text. What is not understood here is not proven. */
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "sql/select/select_private.h"

enum { SOURCES_MAX = 16, QUERIES_MAX = 128, TIES_MAX = 1024, ANY_SOURCE = -1 };

#define AFTER_WHERE "group having window order limit offset fetch for"
#define JOINS "join straight_join inner cross left right full outer natural"

struct tie {
    long source;
    const char *name; /* of the column; "#1" is the first one of a query */
    const char *table, *column;
};

struct ties {
    struct tie *at;
    size_t count, room;
};

struct source {
    long at; /* the last token of its name, or the parenthesis that opens its query */
    const char *alias;
    long columns; /* the parenthesis of a list of new names, or 0 */
    struct span on;
    bool is_optional; /* the right side of a LEFT JOIN */
};

/* One SELECT, or one name that WITH defines. */
struct scope {
    const struct scope *outer;
    long defined; /* the token of that name, or 0 */
    struct span all, items, where;
    struct source source[SOURCES_MAX];
    long count;
    struct ties ties;
};

static void read_query(struct selection_proof *p, const struct scope *outer, struct span q,
                       struct ties wanted);

/* ---- tokens ---- */

static bool is_at(const struct selection_proof *p, long i, const char *words)
{
    return dr_sql_token_is(p->tokens->at[i], words);
}

static long find(const struct selection_proof *p, long from, long upto, const char *words)
{
    return selection_find_outer(p->tokens, (struct span){from, upto}, words);
}

static struct span inside(const struct selection_proof *p, long open)
{
    return (struct span){open + 1, p->tokens->partner[open]};
}

static const char *name_at(const struct selection_proof *p, long i)
{
    return dr_sql_token_name(p->tokens->at[i], p->arena);
}

static const char *position_name(const struct selection_proof *p, long position)
{
    return dr_arena_printf(p->arena, "#%ld", position);
}

static bool opens_query(const struct selection_proof *p, long i)
{
    return is_at(p, i, "(") &&
           (is_at(p, i + 1, "select with values table") ||
            (is_at(p, i + 1, "(") &&
             is_at(p, p->tokens->partner[i + 1] + 1, "union except intersect order limit")));
}

/* The last token of the dotted name that begins at `i`. */
static long end_of_name(const struct selection_proof *p, long i)
{
    while (is_at(p, i + 1, ".")) {
        i += 2;
    }
    return i;
}

static long start_of_name(const struct selection_proof *p, long i)
{
    while (is_at(p, i - 1, ".")) {
        i -= 2;
    }
    return i;
}

/* The column's token if the span is only a column, or -1. PostgreSQL's views cast a varchar. */
static long column_in(const struct selection_proof *p, struct span s)
{
    s.upto -= is_at(p, s.upto - 1, "text") && is_at(p, s.upto - 2, ":") ? 3 : 0;
    return selection_is_word(p->tokens->at[s.from]) && end_of_name(p, s.from) == s.upto - 1
               ? s.upto - 1
               : -1;
}

/* ---- ties ---- */

static bool is_on(const struct tie *t, long source, const char *name)
{
    return (t->source == source || t->source == ANY_SOURCE || source == ANY_SOURCE) &&
           strcasecmp(t->name, name) == 0;
}

static bool has_tie(const struct ties *all, struct tie t)
{
    for (size_t i = 0; i < all->count; i++) {
        if (is_on(&all->at[i], t.source, t.name) && strcmp(all->at[i].table, t.table) == 0 &&
            strcmp(all->at[i].column, t.column) == 0) {
            return true;
        }
    }
    return false;
}

static void add_tie(const struct selection_proof *p, struct ties *all, struct tie t)
{
    if (all->count < TIES_MAX && !has_tie(all, t)) {
        DR_ARRAY_GROW_IN(p->arena, all->at, all->count, all->room);
        all->at[all->count++] = t;
    }
}

/* The scope of a column, or NULL. One without a table counts as the innermost scope's. */
static const struct scope *resolve(const struct selection_proof *p, const struct scope *s,
                                   long column, long *source_out)
{
    *source_out = ANY_SOURCE;
    for (; s != NULL && is_at(p, column - 1, "."); s = s->outer) {
        for (long k = 0; k < s->count; k++) {
            if (selection_is_name(p->tokens->at[column - 2], s->source[k].alias)) {
                *source_out = k;
                return s;
            }
        }
    }
    return s;
}

/* Gives the ties of a column, which may be -1, to the column `name` of `source` in `to`. */
static void copy_ties(const struct selection_proof *p, const struct scope *s, long column,
                      struct ties *to, long source, const char *name)
{
    long own = ANY_SOURCE;
    s = column < 0 ? NULL : resolve(p, s, column, &own);
    const char *own_name = name_at(p, column);
    for (size_t i = 0; s != NULL && i < s->ties.count; i++) {
        const struct tie t = s->ties.at[i];
        if (is_on(&t, own, own_name)) {
            add_tie(p, to, (struct tie){source, name, t.table, t.column});
        }
    }
}

/* Follows the equalities that a condition demands. That of a LEFT JOIN restricts `only` one side.
 */
static void follow_condition(const struct selection_proof *p, struct scope *s, struct span c,
                             long only)
{
    const struct spans terms = selection_split(p->tokens, c, p->table->dialect, p->arena);
    for (size_t i = 0; i < terms.count; i++) {
        const struct span t = terms.at[i];
        const long sign = find(p, t.from, t.upto, "=");
        const long side[] = {column_in(p, (struct span){t.from, sign}),
                             column_in(p, (struct span){sign + 1, t.upto})};
        for (int k = 0; k < 2 && side[k] >= 0; k++) {
            long source = ANY_SOURCE;
            if (resolve(p, s, side[k], &source) == s &&
                (only == ANY_SOURCE || source == ANY_SOURCE || source == only)) {
                copy_ties(p, s, side[1 - k], &s->ties, source == ANY_SOURCE ? only : source,
                          name_at(p, side[k]));
            }
        }
    }
}

static const char *text_at(const json_t *link, const char *key, size_t i)
{
    return json_string_value(json_array_get(json_object_get(link, key), i));
}

const json_t *selection_only_link(const json_t *links, struct dr_sql_token child)
{
    const json_t *last[2] = {NULL, NULL};
    size_t count[2] = {0, 0};
    DR_JSON_EACH (link, links) {
        if (selection_is_name(child, dr_json_get_text(link, "child"))) {
            last[dr_json_get_flag(link, "deletes")] = link;
            count[dr_json_get_flag(link, "deletes")]++;
        }
    }
    const bool deletes = count[true] > 0;
    return count[deletes] == 1 && dr_json_get_flag(last[deletes], "is_unique") ? last[deletes]
                                                                               : NULL;
}

/* Whether the source's column is tied to the same column of the row. */
static bool shares(const struct selection_proof *p, const struct scope *s, long k, uint32_t column)
{
    const char *name = p->table->column[column].name;
    return has_tie(&s->ties, (struct tie){k, name, p->table->name, name});
}

/* The source's table, if only rows of the family matter in it; or NULL. */
static const char *own_table(const struct selection_proof *p, const struct scope *s, long k)
{
    const struct dr_sql_token name = p->tokens->at[s->source[k].at];
    if (selection_is_name(name, p->table->name)) {
        bool is_own = p->table->key.count > 0;
        for (uint32_t i = 0; i < p->table->key.count; i++) {
            is_own = is_own && shares(p, s, k, p->table->key.at[i]);
        }
        return is_own ? p->table->name : NULL;
    }
    const json_t *link = selection_only_link(p->links, name);
    for (size_t i = 0; i < dr_json_get_length(link, "from"); i++) {
        const struct tie t = {k, text_at(link, "from", i), dr_json_get_text(link, "parent"),
                              text_at(link, "to", i)};
        if (!has_tie(&s->ties, t)) {
            return NULL;
        }
    }
    return dr_json_get_text(link, "child");
}

static void follow_source(const struct selection_proof *p, struct scope *s, long k)
{
    const struct source *x = &s->source[k];
    const long only = x->is_optional ? k : ANY_SOURCE;
    if (is_at(p, x->on.from - 1, "using")) {
        for (long i = x->on.from + 1; i < x->on.upto; i += 2) {
            copy_ties(p, s, i, &s->ties, k, name_at(p, i));
        }
    } else {
        follow_condition(p, s, x->on, only);
    }
    const char *table = own_table(p, s, k);
    for (size_t i = 0; table != NULL && i < json_array_size(p->links); i++) {
        const json_t *link = json_array_get(p->links, i);
        const bool is_parent = strcmp(dr_json_get_text(link, "parent"), table) == 0;
        for (size_t n = 0; is_parent && n < dr_json_get_length(link, "to"); n++) {
            const char *column = text_at(link, "to", n);
            add_tie(p, &s->ties, (struct tie){k, column, table, column});
        }
    }
}

/* ---- FROM ---- */

/* Returns the token after the source, its alias and its condition. */
static long parse_source(const struct selection_proof *p, long i, long upto, struct source *x)
{
    x->at = is_at(p, i, "(") ? i : end_of_name(p, i);
    x->alias = name_at(p, x->at);
    i = p->tokens->partner[x->at + (!is_at(p, i, "(") && is_at(p, x->at + 1, "("))] + 1;
    i += is_at(p, i, "as");
    if (i < upto && !is_at(p, i, JOINS " on using , )")) {
        x->alias = name_at(p, i++);
        x->columns = is_at(p, i, "(") ? i : 0;
        i = x->columns > 0 ? p->tokens->partner[i] + 1 : i;
    }
    if (i < upto && is_at(p, i, "on using")) {
        x->on = (struct span){i + 1, find(p, i + 1, upto, JOINS " , )")};
        return x->on.upto;
    }
    return i;
}

/* Views have their joins in parentheses, which change nothing if they all open at the start. */
static void parse_sources(struct selection_proof *p, struct scope *s, long i, long upto)
{
    bool is_optional = false;
    while (i < upto && is_at(p, i, "(") && !opens_query(p, i)) {
        i++;
    }
    while (i < upto && !p->is_unknown) {
        struct source *x = &s->source[s->count++];
        x->is_optional = is_optional;
        i = parse_source(p, i + is_at(p, i, "lateral only"), upto, x);
        is_optional = false;
        for (; i < upto && is_at(p, i, ") inner cross left outer"); i++) {
            is_optional |= is_at(p, i, "left");
        }
        p->is_unknown |= i < upto && (s->count == SOURCES_MAX || !is_at(p, i, ", join"));
        i++;
    }
}

/* Turns the names of a list of columns, if there is one, into positions. */
static struct ties by_position(const struct selection_proof *p, struct ties named, long open)
{
    struct ties found = {0};
    for (size_t n = 0; open > 0 && n < named.count; n++) {
        for (long i = open + 1; i < p->tokens->partner[open]; i += 2) {
            struct tie t = named.at[n];
            const char *position = position_name(p, (i - open + 1) / 2);
            if (selection_is_name(p->tokens->at[i], t.name) || strcmp(t.name, position) == 0) {
                t.name = position;
                add_tie(p, &found, t);
            }
        }
    }
    return open > 0 ? found : named;
}

/* The parenthesis of the query in "[(COLUMNS)] AS [MATERIALIZED] (QUERY)". */
static long find_body(const struct selection_proof *p, long definition)
{
    return find(p, find(p, definition, p->tokens->count, "as"), p->tokens->count, "(");
}

static void read_table(struct selection_proof *p, const struct scope *s, long k)
{
    const struct source *x = &s->source[k];
    p->is_unknown |= p->role[x->at].is_opaque || (x->columns > 0 && p->role[x->at].changes);
    const bool is_purged = selection_is_name(p->tokens->at[x->at], p->table->name);
    p->may_be_slow |= is_purged || s->ties.count == 0;
    if (p->role[x->at].changes && own_table(p, s, k) == NULL) {
        p->reads_others = true;
        for (uint32_t i = 0; is_purged && i < p->table->column_count; i++) {
            p->is_grouped[i] |= shares(p, s, k, i);
        }
    }
}

static void read_source(struct selection_proof *p, const struct scope *s, long k)
{
    const struct source *x = &s->source[k];
    struct ties wanted = {0};
    for (size_t i = 0; i < s->ties.count; i++) {
        const struct tie t = s->ties.at[i];
        if (is_on(&t, k, t.name)) {
            add_tie(p, &wanted, (struct tie){ANY_SOURCE, t.name, t.table, t.column});
        }
    }
    wanted = by_position(p, wanted, x->columns);
    if (is_at(p, x->at, "(")) {
        read_query(p, is_at(p, x->at - 1, "lateral") ? s : s->outer, inside(p, x->at), wanted);
        return;
    }
    const struct scope *with = is_at(p, x->at - 1, ".") ? NULL : s;
    while (with != NULL && (with->defined == 0 ||
                            !selection_is_name(p->tokens->at[with->defined], name_at(p, x->at)))) {
        with = with->outer;
    }
    const long definition = with != NULL ? with->defined + 1 : p->role[x->at].definition;
    if (definition == 0) {
        read_table(p, s, k);
        return;
    }
    /* A recursive query ends at QUERIES_MAX. */
    p->may_be_slow = true;
    p->is_unknown |= with != NULL && p->role[with->defined].changes;
    read_query(p, with, inside(p, find_body(p, definition)),
               by_position(p, wanted, is_at(p, definition, "(") ? definition : 0));
}

/* ---- expressions ---- */

/* The ties that "a IN", "(a, b) NOT IN" or "a = ANY" gives to the query at `open`. */
static struct ties compared_with(const struct selection_proof *p, const struct scope *s, long open)
{
    struct ties wanted = {0};
    const bool is_any = is_at(p, open - 1, "any") && is_at(p, open - 2, "=");
    if (!is_any && !is_at(p, open - 1, "in")) {
        return wanted;
    }
    const long last = open - 2 - (is_any || is_at(p, open - 2, "not"));
    const bool is_row = is_at(p, last, ")");
    const long first = is_row ? p->tokens->partner[last] : start_of_name(p, last);
    if (first > 0 && !is_at(p, first - 1, "( and or not where on having when")) {
        return wanted;
    }
    for (long i = first + is_row, position = 1; i <= last - is_row; position++) {
        const long end = find(p, i, last + !is_row, ",");
        copy_ties(p, s, column_in(p, (struct span){i, end}), &wanted, ANY_SOURCE,
                  position_name(p, position));
        i = end + 1;
    }
    return wanted;
}

/* Reads the subqueries that are not sources. Which rows come first in a window or under a limit may
 * be left to chance, so those must belong to the row. */
static void read_expressions(struct selection_proof *p, const struct scope *s)
{
    for (long i = s->all.from, k = 0; i < s->all.upto; i++) {
        const bool picks = is_at(p, i, "over offset fetch") ||
                           (is_at(p, i, "limit") && !is_at(p, i + 1, "1")) ||
                           (is_at(p, i, "on") && is_at(p, i - 1, "distinct"));
        p->is_unknown |= p->role[i].is_unsteady || (picks && s->ties.count == 0);
        if (k < s->count && s->source[k].at == i) {
            read_source(p, s, k++);
            i = p->tokens->partner[i];
        } else if (opens_query(p, i)) {
            read_query(p, s, inside(p, i), compared_with(p, s, i));
            i = p->tokens->partner[i];
        }
    }
}

/* ---- SELECT ---- */

/* Whether a list such as that of GROUP BY has the column, or else `position`. */
static bool lists(const struct selection_proof *p, const struct scope *s, struct span list,
                  struct tie t, const char *position)
{
    list.upto = find(p, list.from, list.upto, AFTER_WHERE);
    for (long i = list.from, end = 0; i < list.upto; i = end + 1) {
        long source = ANY_SOURCE;
        end = find(p, i, list.upto, ",");
        const long column = column_in(p, (struct span){i, end});
        if (column >= 0
                ? resolve(p, s, column, &source) == s && is_on(&t, source, name_at(p, column))
                : end == i + 1 && is_at(p, i, position)) {
            return true;
        }
    }
    return false;
}

/* Whether rows with different values in the column never meet in a group or a window. */
static bool separates(const struct selection_proof *p, const struct scope *s, struct tie t,
                      const char *position)
{
    const long group = find(p, s->where.upto, s->all.upto, "group");
    const bool is_grouped = group < s->all.upto;
    bool is_apart = !is_grouped || lists(p, s, (struct span){group + 2, s->all.upto}, t, position);
    for (long i = s->all.from; is_apart && i < s->all.upto; i++) {
        if (opens_query(p, i)) {
            i = p->tokens->partner[i];
        } else if (is_at(p, i, "over")) {
            is_apart = is_at(p, i + 2, "partition") &&
                       lists(p, s, (struct span){i + 4, p->tokens->partner[i + 1]}, t, "");
        } else if (is_at(p, i, "on") && is_at(p, i - 1, "distinct")) {
            is_apart = lists(p, s, inside(p, i + 1), t, position);
        } else if (is_at(p, i, "min max count sum avg total group_concat") &&
                   is_at(p, i + 1, "(")) {
            is_apart = is_grouped || is_at(p, p->tokens->partner[i + 1] + 1, "over");
        } else {
            is_apart = !is_at(p, i, "rollup cube");
        }
    }
    return is_apart;
}

/* Ties the column that gives a wanted result. Returns the result's position, or NULL. */
static const char *push_down(struct selection_proof *p, struct scope *s, struct tie wanted)
{
    bool has_star = false;
    for (long i = s->items.from, end = 0, n = 1; i < s->items.upto; i = end + 1, n++) {
        end = find(p, i, s->items.upto, ",");
        const long last = end_of_name(p, i);
        const bool is_star = is_at(p, last, "*");
        const bool is_column = selection_is_word(p->tokens->at[last]) &&
                               !selection_is_keyword(p->tokens->at[last]) &&
                               end - last <= 2 + is_at(p, last + 1, "as");
        has_star |= is_star;
        const char *position = has_star ? "#" : position_name(p, n);
        const bool is_wanted =
            is_star ? wanted.name[0] != '#' || (n == 1 && s->count == 1)
                    : is_column && (strcmp(wanted.name, position) == 0 ||
                                    selection_is_name(p->tokens->at[end - 1], wanted.name));
        struct tie t = wanted;
        t.name = is_star ? t.name : name_at(p, last);
        if (!is_wanted || resolve(p, s, last, &t.source) != s ||
            !separates(p, s, t, position + 1)) {
            continue;
        }
        add_tie(p, &s->ties, t);
        p->may_be_slow = true;
        if (!is_star && s->count > 0 && strcmp(t.table, p->table->name) == 0) {
            p->role[s->all.from].narrowing =
                (struct selection_narrowing){t.column, {i, last + 1}, s->where};
        }
        if (!has_star) {
            return position;
        }
    }
    return NULL;
}

/* Returns the wanted ties by position, for the further parts of a UNION. */
static struct ties read_select(struct selection_proof *p, const struct scope *outer, struct span q,
                               struct ties wanted)
{
    struct scope s = {.outer = outer, .all = q};
    struct ties placed = {0};
    long from = find(p, q.from, q.upto, "from where " AFTER_WHERE);
    p->is_unknown |= is_at(p, from - 1, "distinct within");
    const long where = find(p, from, q.upto, "where " AFTER_WHERE);
    s.items = (struct span){q.from + 1 + is_at(p, q.from + 1, "distinct all"), from};
    if (is_at(p, s.items.from, "on")) {
        s.items.from = p->tokens->partner[s.items.from + 1] + 1;
    }
    s.where = (struct span){where + is_at(p, where, "where"), find(p, where, q.upto, AFTER_WHERE)};
    /* A column may have the name of a clause. */
    p->is_unknown |= find(p, s.where.upto, q.upto, "from where join") < q.upto;
    parse_sources(p, &s, from + 1, where);
    for (size_t i = 0; i < wanted.count && !p->is_unknown; i++) {
        struct tie t = wanted.at[i];
        const char *position = push_down(p, &s, t);
        t.name = t.name[0] == '#' ? t.name : position;
        if (t.name != NULL) {
            add_tie(p, &placed, t);
        }
    }
    for (size_t known = SIZE_MAX; known != s.ties.count && !p->is_unknown;) {
        known = s.ties.count;
        follow_condition(p, &s, s.where, ANY_SOURCE);
        for (long k = 0; k < s.count; k++) {
            follow_source(p, &s, k);
        }
    }
    p->role[q.from].uses++;
    read_expressions(p, &s);
    return placed;
}

static void read_query(struct selection_proof *p, const struct scope *outer, struct span q,
                       struct ties wanted)
{
    p->is_unknown |= ++p->queries > QUERIES_MAX || is_at(p, q.from + 1, "recursive");
    while (!p->is_unknown && is_at(p, q.from, "with ,")) {
        struct scope *with = dr_arena_alloc(p->arena, sizeof *with);
        *with = (struct scope){.outer = outer, .defined = q.from + 1};
        outer = with;
        q.from = p->tokens->partner[find_body(p, q.from + 2)] + 1;
    }
    if (find(p, q.from, q.upto, "limit offset fetch") < q.upto) {
        wanted.count = 0;
    }
    while (!p->is_unknown && q.from < q.upto) {
        const struct span part = {q.from, find(p, q.from, q.upto, "union except intersect")};
        if (is_at(p, part.from, "select values")) {
            wanted = read_select(p, outer, part, wanted);
        } else if (is_at(p, part.from, "(") && p->tokens->partner[part.from] == part.upto - 1) {
            read_query(p, outer, inside(p, part.from), wanted);
            wanted.count = wanted.count == 1 && wanted.at[0].name[0] == '#';
        } else {
            p->is_unknown = true;
        }
        q.from = part.upto + 1 + is_at(p, part.upto + 1, "all distinct");
    }
}

void selection_prove(struct selection_proof *p, struct span term)
{
    const struct dr_sql_table *t = p->table;
    struct scope row = {.all = term, .source = {{.at = -1, .alias = t->name}}, .count = 1};
    for (uint32_t i = 0; i < t->column_count; i++) {
        add_tie(p, &row.ties, (struct tie){0, t->column[i].name, t->name, t->column[i].name});
    }
    read_expressions(p, &row);
}
