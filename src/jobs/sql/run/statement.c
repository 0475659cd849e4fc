/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the clauses of a statement, and rewrites them token by token.
 *
 * A job's table has no alias. So the alias becomes the table's name, and whatever had that name
 * gets another. Both are renamed at every depth, so no scope can capture a name. The other tables
 * of a join, the partners, move into an EXISTS and into a subquery for each value that needs them.
 */
#include "jobs/sql/run/statement.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "base/words.h"
#include "sql/text/sqlscan.h"

#define JOINS ", join straight_join inner cross left right full natural outer"
#define CLAUSES "where group having window order limit union except intersect returning set"
#define CHANCE "random rand randomblob gen_random_uuid uuid_generate_v4 tablesample"
#define FORMAT(p, ...) dr_arena_printf((p)->reader->arena, __VA_ARGS__)

enum { DEPTH_MAX = 200, SOURCES_MAX = 64 };

struct token {
    struct dr_sql_token raw;
    const char *text; /* what is written for it */
    long last;        /* of the parentheses, brackets or CASE that it opens; else itself */
    bool is_table;    /* part of a table's name */
};

/* Positions in "LEFT JOIN schema.name AS alias ON condition". Without an alias, that is `name`. */
struct source {
    long join, from, name, alias, on, upto;
};

struct assignment {
    long from, sign, upto;
    bool is_written;
};

struct parser {
    const struct dr_sql_run_reader *reader;
    struct dr_sql_run_statement *out;
    const char *refusal;
    struct token *at;
    long count, verb;
    struct source source[SOURCES_MAX], *target;
    struct assignment *set;
    size_t source_count, set_count, set_room;
    bool is_mysql, is_postgres, reads_itself;
    struct dr_str own, joined, changing; /* terms, each after an AND */
};

static void refuse_if(struct parser *p, bool is_wrong, const char *why)
{
    p->refusal = is_wrong && p->refusal == NULL ? why : p->refusal;
}

static struct token *token_at(const struct parser *p, long i)
{
    return &p->at[i >= 0 && i < p->count ? i : p->count];
}

static bool is_at(const struct parser *p, long i, const char *words)
{
    const char *at = token_at(p, i)->raw.at;
    return dr_sql_token_is(token_at(p, i)->raw, words) &&
           !(i > 0 && isalpha((unsigned char)*at) && at[-1] == '.');
}

/* The first of the keywords on this level, or where the level ends, or `upto`. */
static long find(const struct parser *p, long i, long upto, const char *words)
{
    while (i < upto && !is_at(p, i, ")") &&
           (!is_at(p, i, words) || (is_at(p, i, "from") && is_at(p, i - 1, "distinct")) ||
            is_at(p, i - 1, "for") || (is_at(p, i, "left right") && is_at(p, i + 1, "(")))) {
        i = p->at[i].last + 1;
    }
    return i < upto ? i : upto;
}

static const char *name_at(const struct parser *p, long i)
{
    char *name = dr_sql_token_name(token_at(p, i)->raw, p->reader->arena);
    for (char *c = name; p->is_postgres && *token_at(p, i)->raw.at != '"' && *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    return name;
}

static bool is_same(const struct parser *p, long a, long b)
{
    return (p->is_postgres ? strcmp : strcasecmp)(name_at(p, a), name_at(p, b)) == 0;
}

static const char *text_of(const struct parser *p, long from, long upto)
{
    DR_AUTO(str) struct dr_str text = {0};
    for (long i = from; i < upto && i < p->count; i++) {
        const struct token *t = &p->at[i];
        const bool has_gap = i > from && t->raw.at > t[-1].raw.at + t[-1].raw.len;
        dr_str_addf(&text, "%s%s", has_gap && *t->text != '\0' ? " " : "", t->text);
    }
    return FORMAT(p, "%s", dr_str_text(&text));
}

static void replace(const struct parser *p, long from, long upto, const char *text)
{
    for (long i = from; i < upto; i++) {
        token_at(p, i)->text = i == from ? text : "";
    }
}

static void check_token(struct parser *p, struct token *t)
{
    const struct dr_sql_reading *r = &p->reader->reading, usual = {.dialect = r->dialect};
    struct dr_arena *a = p->reader->arena;
    const char *unused = NULL;
    bool is_clear =
        !strchr(t->text, '\\') || dr_sql_translate(r, "", t->text, a, &unused, NULL) == DR_OK;
    refuse_if(p, dr_is_listed(t->text, p->is_postgres ? "$" : "? : @ $"),
              "parameters and variables have no value here; write their values");
    refuse_if(p, p->is_mysql && dr_starts_with(t->raw.at, "*/"),
              "an executable comment; write its content without the comment");
    if (p->is_mysql && *t->text == '"' && !dr_sql_has_mode(r, "ANSI_QUOTES")) { /* not a name */
        is_clear &= dr_sql_translate(&usual, "", t->text, a, &t->text, NULL) == DR_OK;
    } else if (r->dialect == DR_SQL_SQLITE && *t->text == '"' &&
               strcspn(t->text + 1, "\"`") + 2 == t->raw.len) {
        t->text = FORMAT(p, "`%s`", name_at(p, t - p->at)); /* or an unknown name is a text */
    }
    refuse_if(p, !is_clear, "the end of a text is unclear; write a quote in it by doubling it");
}

static void read_tokens(struct parser *p, const char *text)
{
    long open[DEPTH_MAX];
    size_t depth = 0, room = 0;
    for (struct dr_sql_token t = {text, 0};;) {
        const long i = p->count;
        t = dr_sql_scan_after(p->reader->reading.dialect, t);
        t.len = *t.at == ';' || depth == DEPTH_MAX ? 0 : t.len;
        DR_ARRAY_GROW_IN(p->reader->arena, p->at, (size_t)i, room);
        p->at[i] = (struct token){t, FORMAT(p, "%.*s", (int)t.len, t.at), i, false};
        if (t.len == 0) {
            break;
        }
        check_token(p, &p->at[p->count++]);
        if (is_at(p, i, "( [ case")) {
            open[depth++] = i;
        } else if (depth > 0 && is_at(p, i, is_at(p, open[depth - 1], "case") ? "end" : ") ]")) {
            p->at[open[--depth]].last = i;
        }
    }
    refuse_if(p, depth > 0, "a parenthesis or CASE is not closed, or is nested too deeply");
}

/* ---- tables ---- */

static struct source read_source(const struct parser *p, long i, long upto)
{
    struct source s = {.join = i};
    while (is_at(p, i, JOINS) || is_at(p, i, p->is_postgres ? "only lateral" : "lateral")) {
        i++;
    }
    for (s.from = i; is_at(p, i + 1, "."); i += 2) {
        token_at(p, i)->is_table = true;
    }
    s.name = i;
    i = token_at(p, i + (is_at(p, i + 1, "(") && !is_at(p, i, "(")))->last + 1;
    i += is_at(p, i, "*") + 2L * is_at(p, i, "with");
    i = is_at(p, i, "partition") && is_at(p, i + 1, "(") ? p->at[i + 1].last + 1 : i;
    i += is_at(p, i, "as");
    s.upto = find(p, i, upto, JOINS);
    s.on = find(p, i, s.upto, "on using");
    s.alias =
        i < s.on && !is_at(p, i, "use force ignore indexed not tablesample for offset fetch lock")
            ? i
            : s.name;
    return s;
}

static void add_sources(struct parser *p, long i, long upto)
{
    for (; i < upto && p->source_count < SOURCES_MAX; i = p->source[p->source_count++].upto) {
        p->source[p->source_count] = read_source(p, i, upto);
    }
    refuse_if(p, i < upto, "it joins too many tables");
}

/* NULL if the name stays. */
static const char *new_name(const struct parser *p, long i)
{
    if (is_same(p, p->target->alias, p->target->name)) {
        return NULL;
    }
    return is_same(p, i, p->target->alias)  ? p->out->qualifier
           : is_same(p, i, p->target->name) ? "drover_other"
                                            : NULL;
}

static void rename_sources(struct parser *p, long i, long upto)
{
    for (struct source s; i < upto && !is_at(p, i, ")"); i = s.upto) {
        s = read_source(p, i, upto);
        struct token *name = token_at(p, s.name);
        const char *alias = new_name(p, s.alias);
        if (is_at(p, s.from, "(") && !is_at(p, s.from + 1, "select with values")) {
            rename_sources(p, s.from + 1, p->at[s.from].last);
        }
        p->reads_itself |= s.name != p->target->name && is_same(p, s.name, p->target->name);
        /* A query of WITH becomes a derived table. */
        for (long k = 1 + is_at(p, 1, "recursive"); k < p->verb; k = find(p, k, p->verb, ",") + 1) {
            if (i > p->verb && s.from == s.name && s.name != p->target->name &&
                is_same(p, k, s.name)) {
                alias = alias != NULL ? alias : token_at(p, s.alias)->text;
                name->text = FORMAT(p, "(%s SELECT * FROM %s)", text_of(p, 0, p->verb), name->text);
            }
        }
        if (alias != NULL) {
            token_at(p, s.alias)->text =
                s.alias == s.name ? FORMAT(p, "%s %s", name->text, alias) : alias;
        }
    }
}

static void rename_all(struct parser *p)
{
    for (long i = 0; i < p->count; i++) {
        const long from = is_at(p, i, "select") ? find(p, i + 1, p->count, "from select") : -1;
        if (is_at(p, from, "from")) {
            rename_sources(p, from + 1, find(p, from, p->count, CLAUSES));
        } else if (is_at(p, i + 1, ".") && !p->at[i].is_table && new_name(p, i) != NULL) {
            p->at[i].text = new_name(p, i);
        }
        refuse_if(p,
                  p->verb > 0 && p->reader->reading.dialect == DR_SQL_SQLITE && is_at(p, i, "in") &&
                      !is_at(p, i + 1, "("),
                  "after WITH, write IN (SELECT * FROM name)");
        const char *nested = i < p->verb ? "insert update delete merge" : "with table";
        refuse_if(p, p->verb > 0 && is_at(p, i, "(") && is_at(p, i + 1, nested),
                  "a statement can have one WITH, which only reads and is read by SELECT");
    }
    for (size_t i = 0; i < p->source_count; i++) {
        rename_sources(p, p->source[i].from, p->source[i].on);
    }
}

/* MySQL may change any table of a join. `i` is its alias, or else one of its columns. */
static void choose_target(struct parser *p, long i, bool is_column)
{
    const struct dr_sql_run_reader *r = p->reader;
    for (struct source *s = p->source; s < p->source + p->source_count; s++) {
        if (is_column ? r->accepts(r->arg, text_of(p, s->from, s->on), token_at(p, i)->text)
                      : is_same(p, i, s->alias)) {
            refuse_if(p, p->target != NULL && p->target != s, "change one table at a time");
            p->target = s;
        }
    }
}

/* ---- conditions ---- */

static bool is_own(const struct parser *p, const char *expression)
{
    return p->source_count == 1 || strcasecmp(expression, "default") == 0 ||
           p->reader->accepts(p->reader->arg, p->out->from, expression);
}

/* Whether the expression may read the column of the target that the token `column` names. MySQL
 * assigns from left to right, so callers set it last, move the term to the EXISTS, or refuse. */
static bool reads(const struct parser *p, const char *expression, long column)
{
    struct dr_sql_run_reader reader = *p->reader;
    DR_AUTO(arena) struct dr_arena *scratch = dr_arena_create(DR_ERR_BYTES);
    reader.arena = scratch;
    struct parser e = {.reader = &reader};
    const char *name = name_at(p, column);
    bool is_read = false;
    read_tokens(&e, expression);
    for (long i = 0; i < e.count; i++) {
        is_read |= strcasecmp(name_at(&e, i), name) == 0 && !is_at(&e, i + 1, ". (") &&
                   (!is_at(&e, i - 1, ".") || strcasecmp(name_at(&e, i - 2), p->out->table) == 0);
    }
    return is_read;
}

/* A term such as "a.x <> b.x OR a.y <> b.y" would change while MySQL sets one column after the
 * other. Lookups do without it, and all the partners that they then find must agree. */
static void add_terms(struct parser *p, long i, long upto)
{
    const bool is_whole = find(p, i, upto, p->is_mysql ? "or xor |" : "or") < upto;
    for (long end; i < upto; i = end + 1) {
        end = is_whole ? upto : find(p, i, upto, "and between");
        while (end < upto && is_at(p, end, "between")) {
            end = find(p, find(p, end, upto, "and") + 1, upto, "and between");
        }
        const char *term = text_of(p, i, end);
        struct dr_str *to = is_own(p, term) ? &p->own : &p->joined;
        for (size_t k = 0; p->is_mysql && to == &p->joined && k < p->set_count; k++) {
            const bool differs = dr_sql_scan_find(DR_SQL_MARIADB, term, "or < > !") != NULL;
            to = differs && p->set_count > 1 && reads(p, term, p->set[k].sign - 1) ? &p->changing
                                                                                   : to;
        }
        dr_str_addf(to, is_whole ? " AND (%s)" : " AND %s", term);
    }
}

/* USING becomes ON, because the target is about to leave the join. */
static void expand_using(struct parser *p, const struct source *s)
{
    const char *left = token_at(p, (s == p->target ? s - 1 : p->target)->alias)->text;
    replace(p, s->on, s->on + 1, "ON");
    for (long i = s->on + 2; i < s->upto - 1; i += 2) {
        const char *column = p->at[i].text;
        for (long k = s->upto; k < p->count;
             k = is_at(p, k + 1, "select") ? p->at[k].last + 1 : k + 1) {
            if (is_same(p, k, i) && !is_at(p, k - 1, ".") && !is_at(p, k + 1, ". (")) {
                p->at[k].text = FORMAT(p, "%s.%s", left, column);
            }
            k = is_at(p, k, "using") ? token_at(p, k + 1)->last : k;
        }
        p->at[i].text =
            FORMAT(p, "%s.%s = %s.%s", left, column, token_at(p, s->alias)->text, column);
        p->at[i + 1].text = is_at(p, i + 1, ",") ? " AND " : ")";
    }
}

/* Where MySQL's join cannot do without the target, a single row takes its place. */
static const char *list_partners(struct parser *p)
{
    const struct source *first = p->source, *second = first + 1, *end = first + p->source_count;
    for (const struct source *s = second; p->is_mysql && s < end; s++) {
        refuse_if(p, is_at(p, s->join, s > p->target ? "natural right" : "natural"),
                  "write a RIGHT or NATURAL join as JOIN or LEFT JOIN with ON");
        if (is_at(p, s->on, "using") && s >= p->target && is_own(p, token_at(p, s->on + 2)->text)) {
            expand_using(p, s);
        }
        p->out->has_condition |= s->on < s->upto && !is_at(p, s->join, "left right");
    }
    if (p->target == first && !is_at(p, second->join, "left")) {
        add_terms(p, second->on + 1, second->upto);
        replace(p, second->on, second->upto, "");
        return text_of(p, p->is_mysql ? second->from : second->join, end[-1].upto);
    }
    if (is_at(p, p->target->join, "left")) { /* a missing row is not changed */
        replace(p, p->target->join, p->target->from, "JOIN");
    }
    replace(p, p->target->from, p->target->on, "(SELECT 1) drover_row");
    return text_of(p, first->from, end[-1].upto);
}

/* ---- SET ---- */

static void read_assignments(struct parser *p, long i, long upto)
{
    for (long end; i <= upto; i = end + 1) {
        end = find(p, i, upto, ",");
        const long sign = find(p, i, end, "=");
        DR_ARRAY_GROW_IN(p->reader->arena, p->set, p->set_count, p->set_room);
        p->set[p->set_count++] = (struct assignment){p->is_mysql ? sign - 1 : i, sign, end, false};
        refuse_if(p, sign == i || sign + 1 >= end, "expected SET column = value");
        refuse_if(p, p->source_count > 1 && is_at(p, i, "("), "in a join, set columns one by one");
        if (p->is_mysql && p->source_count > 1) {
            choose_target(p, sign == i + 1 ? i : sign - 3, sign == i + 1);
        }
    }
}

static void write_assignment(struct parser *p, struct assignment *a, const char *partners)
{
    const char *given = text_of(p, a->sign + 1, a->upto), *value = given;
    if (!is_own(p, given)) {
        /* MySQL reads the table that it changes only through a derived table. */
        value = p->reader->reading.is_mysql && p->reads_itself
                    ? FORMAT(p, "(SELECT v FROM (SELECT %s v FROM %s LIMIT 1) d)", given, partners)
                    : FORMAT(p, "(SELECT %s FROM %s LIMIT 1)", given, partners);
        (void)json_array_append_new(p->out->values, json_string(given));
    }
    for (size_t i = 0; p->is_mysql && p->source_count > 1 && i < p->set_count; i++) {
        const struct assignment *b = &p->set[i];
        refuse_if(
            p,
            reads(p,
                  b->is_written ? value
                  : b < a       ? given
                                : "",
                  b->from),
            "in a join, a value cannot depend on another column that is set; use two UPDATEs");
    }
    value = FORMAT(p, "%s = %s", text_of(p, a->from, a->sign), value);
    a->is_written = json_array_append_new(p->out->set, json_string(value)) == 0;
}

/* ---- statements ---- */

static void read_clauses(struct parser *p, long where)
{
    long i = p->verb + 1;
    while (p->is_mysql && is_at(p, i, "low_priority quick")) {
        i++;
    }
    refuse_if(p, is_at(p, i, p->is_mysql ? "ignore" : "or"),
              "batches cannot skip or replace rows on a conflict; leave out IGNORE or OR");
    refuse_if(p, find(p, i, p->count, "limit") < p->count,
              "batches cannot keep LIMIT; choose the keys in a subquery");
    refuse_if(p, find(p, i, p->count, "order") < p->count,
              "batches follow the table's key; leave out ORDER BY");
    refuse_if(p, find(p, i, p->count, "returning") < p->count,
              "leave out RETURNING; drover archive show lists the rows afterwards");
    refuse_if(p, is_at(p, where + 1, "current") && is_at(p, where + 2, "of"),
              "CURRENT OF needs a cursor of another session; write a condition");
    const long from = find(p, i, where, "from");
    if (is_at(p, p->verb, "update")) {
        const long set = find(p, i, from, "set");
        add_sources(p, i, set);
        add_sources(p, from + 1, where);
        read_assignments(p, set + (set < from), from);
        return;
    }
    const long list = from > i ? from : find(p, ++i, where, "using");
    const bool names_target = p->is_mysql && list < where;
    refuse_if(p, find(p, i, list, ",") < list, "change one table at a time");
    add_sources(p, names_target ? list : i, list);
    add_sources(p, list + 1, where);
    if (names_target) {
        choose_target(p, list - (is_at(p, list - 1, "*") ? 3 : 1), false);
        refuse_if(p, p->target == NULL, "expected one of the statement's tables after DELETE");
    }
}

static void rewrite(struct parser *p, long where)
{
    struct dr_sql_run_statement *out = p->out;
    const struct source *t = p->target;
    out->table = name_at(p, t->name);
    out->schema = t->name > t->from ? name_at(p, t->name - 2) : NULL;
    out->from = text_of(p, t->from, t->name + 1);
    out->qualifier = token_at(p, t->name)->text;
    out->is_only = is_at(p, t->from - 1, "only");
    out->has_condition = where + 1 < p->count;
    refuse_if(p, find(p, t->name + 1, t->on, "partition for") < t->on,
              "write PARTITION or FOR PORTION as a condition");
    rename_all(p);
    const bool is_join = p->source_count > 1;
    const char *first = text_of(p, p->source->join, p->source->upto);
    const char *rest = text_of(p, p->source[1].join, p->source[p->source_count - 1].upto);
    const char *tables = is_join ? list_partners(p) : "";
    add_terms(p, where + 1, p->count);
    const char *joined = p->joined.len > 0 ? p->joined.data + strlen(" AND ") : DR_SQL_EVERY_ROW;
    const char *partners = FORMAT(p, "%s WHERE %s", tables, joined);
    out->own = p->own.len > 0 ? FORMAT(p, "%s", p->own.data + strlen(" AND ")) : DR_SQL_EVERY_ROW;
    out->partners = is_join ? partners : NULL;
    out->join = FORMAT(p, "%s%s%s WHERE %s AND %s", first, p->is_mysql ? " " : ", ", rest, out->own,
                       joined);
    /* MySQL assigns from left to right, so a column that finds the partner is set last. */
    for (size_t i = 0; i < 2 * p->set_count && p->refusal == NULL; i++) {
        struct assignment *a = &p->set[i % p->set_count];
        if ((p->is_mysql && reads(p, partners, a->from)) == (i >= p->set_count)) {
            write_assignment(p, a, partners);
        }
    }
    const enum dr_dialect dialect = p->reader->reading.dialect;
    const bool looks_up = json_array_size(out->values) > 0;
    const bool is_any =
        strcasestr(partners, "uuid()") ||
        (p->reads_itself && dr_sql_has_name(tables, "limit") && !dr_sql_has_name(tables, "order"));
    refuse_if(p, looks_up && (is_any || dr_sql_scan_find(dialect, partners, CHANCE)),
              "the partners could differ from row to row; select them into a table first");
    out->is_grouped = dr_sql_scan_find(dialect, tables, "group distinct over");
    if (looks_up) { /* without IS TRUE, a semi-join would compute all groups */
        dr_str_addf(&p->own, " AND EXISTS (SELECT " DR_SQL_PARTNER " FROM %s)%s", partners,
                    p->is_postgres && out->is_grouped ? " IS TRUE" : "");
    }
    if (is_join && (!looks_up || p->changing.len > 0)) {
        dr_str_addf(&p->own, " AND EXISTS (SELECT 1 FROM %s%s)", partners,
                    dr_str_text(&p->changing));
    }
    out->where = is_join ? FORMAT(p, "%s", p->own.data + strlen(" AND ")) : out->own;
    dr_str_fini(&p->own);
    dr_str_fini(&p->joined);
    dr_str_fini(&p->changing);
}

enum dr_code dr_sql_run_parse(const struct dr_sql_run_reader *r, const char *text,
                              struct dr_sql_run_statement *out, struct dr_err *err)
{
    struct parser p = {r, out, .is_mysql = r->reading.dialect == DR_SQL_MARIADB,
                       .is_postgres = r->reading.dialect == DR_SQL_POSTGRES};
    read_tokens(&p, text);
    p.verb = find(&p, 0, p.count, "update delete select insert merge");
    const long where = find(&p, p.verb, p.count, "where");
    refuse_if(&p, !is_at(&p, p.verb, "update delete"), "only DELETE and UPDATE can be run");
    refuse_if(&p, find(&p, 0, p.count, "") < p.count, "a closing parenthesis too many");
    read_clauses(&p, where);
    p.target = p.is_mysql && p.source_count > 1 ? p.target : p.source;
    refuse_if(&p, p.source_count == 0 || p.target == NULL || is_at(&p, p.target->from, "("),
              "cannot find the table to change; check its columns, and leave out parentheses");
    if (p.refusal == NULL && p.target != NULL) {
        rewrite(&p, where);
    }
    return p.refusal == NULL ? DR_OK : dr_fail(err, DR_INPUT, "%s", p.refusal);
}
