/* SPDX-License-Identifier: Apache-2.0 */
/* Checks masks against a table, for the plan. What only the server can tell, such as CHECK
 * constraints, is left to the rehearsal. Planning thread. */
#include <stdlib.h>
#include <string.h>

#include "data/warning.h"
#include "sql/db/script.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/rows/mask_private.h"
#include "sql/table/columns.h"
#include "sql/table/guard.h"
#include "sql/text/sqltext.h"

constexpr int ID_CHARACTERS_MAX = 64; /* with so much room, a template is not measured */

struct surveying {
    struct dr_sqldb *db;
    struct dr_sql_mask_survey *survey;
    struct dr_sql_table *table;
    struct dr_arena *arena;
    const struct dr_mask **mask_of; /* for each column of the table, or NULL */
    bool is_update;
    const char *done; /* "masked" or "updated" */
    struct dr_str sql;
    struct dr_err *err;
};

static enum dr_code refuse(struct surveying *x, const struct dr_sql_column *c, const char *why)
{
    return dr_fail(x->err, DR_REFUSED, "%s.%s: column %s cannot be %s: %s", x->table->schema,
                   x->table->name, c->name, x->done, why);
}

/* The first value of the statement in x->sql, as text in the arena; "" if there is none. */
static enum dr_code ask(struct surveying *x, const char *a, const char *b, const char **out)
{
    const struct dr_value param[] = {{.type = DR_V_TEXT, .data = a, .len = strlen(a)},
                                     {.type = DR_V_TEXT, .data = b, .len = b ? strlen(b) : 0}};
    *out = "";
    enum dr_code rc = dr_sqldb_catalog_text(x->db, x->sql.data, param, b == nullptr ? 1 : 2,
                                            x->arena, out, x->err);
    dr_str_clear(&x->sql);
    return rc;
}

/* ---- the table ---- */

static enum dr_code check_table(struct surveying *x)
{
    const struct dr_sql_table *t = x->table;
    const char *why =
        t->is_view || t->is_special ? "it is not an ordinary table"
        : t->key.count == 0 && x->is_update
            ? "only a key can show which rows are done; add a primary key"
        : t->key.count == 0 && dr_sql_table_fires(t, DR_SQL_ON_UPDATE)
            ? "it has UPDATE triggers and no key, so a rollback could not find the rows again; add "
              "a primary key"
        : t->has_zoned_index   ? DR_SQL_ZONED_INDEX
        : !t->is_transactional ? "its engine has no transactions; convert it to InnoDB"
        : t->is_versioned && !x->is_update
            ? "it is system-versioned, so its history would keep the values; drop "
              "the versioning first"
        : t->has_unreadable_column
            ? "this login may not read all of its columns; grant SELECT on the whole table"
            : nullptr;
    return why == nullptr ? DR_OK
                          : dr_fail(x->err, DR_REFUSED, "%s.%s cannot be %s: %s", t->schema,
                                    t->name, x->done, why);
}

static const struct dr_sql_column *column_of(const struct dr_sql_table *t, const struct dr_mask *m)
{
    DR_AUTO(free)
    char *name = dr_asprintf("%.*s", (int)strcspn(m->name, m->path ? "." : ""), m->name);
    return dr_sql_table_column(t, name);
}

static enum dr_code find_columns(struct surveying *x)
{
    const struct dr_sql_table *t = x->table;
    const struct dr_masks *masks = &x->survey->masks;
    for (struct dr_mask *m = masks->mask; m < masks->mask + masks->count; m++) {
        m->path = x->is_update || dr_sql_table_column(t, m->name) ? nullptr : strchr(m->name, '.');
        const struct dr_sql_column *c = column_of(t, m);
        if (c == nullptr || c->is_rowid) {
            return dr_fail(x->err, DR_INPUT, "%s: %s.%s has no column \"%s\"",
                           x->is_update ? "set" : "mask", t->schema, t->name, m->name);
        }
        const struct dr_mask *other = x->mask_of[c - t->column];
        if (other != nullptr && (m->path == nullptr || other->path == nullptr)) {
            return dr_fail(x->err, DR_INPUT, "mask: column %s has two masks", c->name);
        }
        x->mask_of[c - t->column] = m;
        m->name = dr_arena_printf(x->arena, "%s%s", c->name, m->path != nullptr ? m->path : "");
    }
    return DR_OK;
}

/* ---- one column ---- */

static enum dr_code check_role(struct surveying *x, const struct dr_sql_column *c,
                               const struct dr_mask *m)
{
    const struct dr_sql_table *t = x->table;
    const uint32_t at = (uint32_t)(c - t->column);
    if (c->is_generated) {
        return refuse(x, c, "it is generated; change the columns that it is computed from");
    }
    if (dr_sql_columns_have(&t->key, at)) {
        return refuse(x, c,
                      "it is part of the key by which a rollback finds the row; give the table "
                      "another primary key");
    }
    for (const struct dr_sql_foreign_key *k = t->child; k < t->child + t->child_count; k++) {
        if (dr_sql_columns_have(&k->columns, at)) {
            return refuse(x, c,
                          dr_arena_printf(x->arena,
                                          "a foreign key of %s.%s refers to it; let that key refer "
                                          "to the primary key",
                                          k->child_schema, k->child_table));
        }
    }
    for (uint32_t i = 0; dr_mask_makes_token(m) && i < t->foreign_key_count; i++) {
        if (dr_sql_columns_have(&t->foreign_key[i].columns, at)) {
            return refuse(x, c,
                          dr_arena_printf(x->arena,
                                          "it refers to %s; use null, or the key of a placeholder "
                                          "row as text",
                                          t->foreign_key[i].parent_table));
        }
    }
    if (m->path != nullptr && (m->kind == DR_MASK_NOW ||
                               !(c->logical == DR_LOGICAL_JSON || sql_mask_contains_text(t, c) ||
                                 strstr(c->base_type, "json")))) {
        return refuse(x, c, "a path needs a JSON column, and a mask other than now");
    }
    return (m->kind == DR_MASK_NULL || m->kind == DR_MASK_NOW) && !c->is_nullable &&
                   m->path == nullptr
               ? refuse(x, c, "it is NOT NULL; use text, random or hash")
               : DR_OK;
}

static enum dr_code check_length(struct surveying *x, const struct dr_sql_column *c,
                                 const struct dr_mask *m)
{
    uint32_t needed = sql_mask_count_characters(m->text) +
                      (dr_mask_makes_token(m) ? DR_MASK_PREFIX_BYTES + sql_mask_digits(c, m) : 0);
    DR_AUTO(json) json_t *pieces = m->kind == DR_MASK_TEMPLATE ? dr_mask_pieces(m->text) : nullptr;
    for (size_t i = 1; i < json_array_size(pieces); i += 2) {
        const char *name = json_string_value(json_array_get(pieces, i)), *longest = "";
        const struct dr_sql_column *from = dr_sql_table_column(x->table, name);
        if (from == nullptr || from->logical == DR_LOGICAL_BINARY ||
            strcmp(from->name, name) != 0) {
            return refuse(
                x, c, dr_arena_printf(x->arena, "{%s} is not a column of numbers or text", name));
        }
        if (sql_mask_room(c) < needed + ID_CHARACTERS_MAX) {
            DR_AUTO(free) char *text = sql_mask_as_text(x->table, from->quoted);
            dr_str_addf(&x->sql,
                        "SELECT %s FROM %s t WHERE %s IS NOT NULL AND ? = '-' ORDER BY %s(t.%s) "
                        "DESC LIMIT 1",
                        text, x->table->quoted, from->quoted,
                        from->logical == DR_LOGICAL_TEXT ? "length" : "", from->quoted);
            DR_TRY(ask(x, "-", nullptr, &longest));
        }
        needed = needed + sql_mask_count_characters(longest) - sql_mask_count_characters(name) - 2;
    }
    if ((dr_mask_makes_token(m) || pieces != nullptr) && m->path == nullptr &&
        !sql_mask_contains_text(x->table, c)) {
        return refuse(x, c,
                      dr_arena_printf(x->arena,
                                      "its type %.200s does not take random or hashed text; use "
                                      "null, or a value of that type as text",
                                      c->type));
    }
    if (needed <= sql_mask_room(c)) {
        return DR_OK;
    }
    return refuse(x, c,
                  dr_arena_printf(x->arena,
                                  "its type is %s, and the mask needs %u characters%s; widen the "
                                  "column, or use %s",
                                  c->type, needed, dr_mask_makes_token(m) ? " to stay unique" : "",
                                  m->kind == DR_MASK_HASH ? "random, which needs 4 fewer"
                                                          : "null or a shorter text"));
}

static bool is_number(const char *text)
{
    char *end = nullptr;
    (void)strtod(text, &end);
    return end != text && *end == '\0' && text[strspn(text, "+-.0123456789eE")] == '\0';
}

/* PostgreSQL's own spelling of the value means the same in every time zone. */
static enum dr_code check_value(struct surveying *x, const struct dr_sql_column *c,
                                struct dr_mask *m)
{
    const char *text = m->text;
    bool fits = true;
    if (x->table->dialect == DR_SQL_POSTGRES) {
        dr_str_addf(&x->sql, "SELECT ?::text::%s::text", c->type);
        enum dr_code rc = ask(x, text, nullptr, &m->text);
        if (rc != DR_OK && dr_sqldb_refusal(x->db).kind == DR_REFUSAL_NONE) {
            return rc;
        }
        fits = rc == DR_OK;
    } else if (c->logical == DR_LOGICAL_INTEGER || c->logical == DR_LOGICAL_DECIMAL ||
               c->logical == DR_LOGICAL_FLOAT || c->logical == DR_LOGICAL_BOOLEAN) {
        m->text = strcmp(text, "true") == 0 ? "1" : strcmp(text, "false") == 0 ? "0" : text;
        fits = is_number(m->text);
    } else if (x->table->dialect == DR_SQL_MARIADB && strcmp(c->base_type, "enum") == 0) {
        dr_str_addf(&x->sql, "'%s'", text);
        fits = strpbrk(text, "'\\") != nullptr || strstr(c->type, dr_str_text(&x->sql)) != nullptr;
        dr_str_clear(&x->sql);
    } else if (x->table->dialect == DR_SQL_MARIADB && strcmp(c->base_type, "timestamp") == 0) {
        return refuse(x, c, "a fixed TIMESTAMP depends on the time zone; use null");
    }
    return fits ? DR_OK
                : refuse(x, c,
                         dr_arena_printf(x->arena,
                                         "\"%.80s\" is not a value of its type %.200s; use one "
                                         "that is, or null",
                                         text, c->type));
}

/* ---- what only SQLite takes ---- */

static bool is_of_declared_type(struct dr_sql_script *q, const struct dr_sql_column *c,
                                const char *text)
{
    if (c->logical != DR_LOGICAL_OTHER || is_number(text)) {
        return true;
    }
    if (strstr(c->base_type, "date") == nullptr && strstr(c->base_type, "time") == nullptr) {
        return strstr(c->base_type, "bool") == nullptr;
    }
    dr_sql_bind_text(q, text);
    dr_sql_bind_text(q, text); /* a date may be followed by a zone that SQLite does not know */
    return dr_sql_number(q, "SELECT coalesce(date(?), date(substr(?, 1, 10))) IS NULL") == 0;
}

/* Of a compound key, only this column is compared. A parent without a type does not convert text.
 * SQLite allows a foreign key to a table that is gone, so a failed query is no error. */
static bool lacks_parent(struct dr_sql_script *q, const struct dr_sql_foreign_key *k, uint32_t at,
                         const char *text)
{
    (void)dr_sql_ignore_error(q, q->rc);
    for (uint32_t i = 0; i < k->columns.count; i++) {
        if (k->columns.at[i] == at) {
            dr_sql_bind_text(q, text);
            dr_sql_bind_text(q, text);
            return dr_sql_number(q, "SELECT NOT EXISTS (SELECT 1 FROM %s WHERE %s IN (?, ?%s))",
                                 dr_sql_name(q, k->parent_table),
                                 dr_sql_name(q, k->parent_column[i]),
                                 is_number(text) ? " + 0" : "") != 0;
        }
    }
    return false;
}

/* A server refuses these texts in the rehearsal. SQLite stores them, and some applications want
 * that. */
static void warn_of_value(struct surveying *x, const struct dr_sql_column *c, const char *text)
{
    const struct dr_sql_table *t = x->table;
    struct dr_err ignored = {};
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(x->db, nullptr, &ignored);
    if (!is_of_declared_type(&q, c, text)) {
        dr_warn(x->survey->warnings, DR_WARN_AFFECTS_APPLICATION,
                "%s is declared as %.200s, so the application may be unable to read "
                "its mask; use %s",
                c->name, c->type,
                strstr(c->base_type, "bool") != nullptr ? "0 or 1" : "a date, or null");
    }
    for (uint32_t i = 0; i < t->foreign_key_count; i++) {
        if (lacks_parent(&q, &t->foreign_key[i], (uint32_t)(c - t->column), text)) {
            dr_warn(x->survey->warnings, DR_WARN_AFFECTS_APPLICATION,
                    "the mask of %s breaks a foreign key, because %s has no such row", c->name,
                    t->foreign_key[i].parent_table);
        }
    }
}

/* ---- unique indexes ---- */

/* The statement that made the index, which names the columns of its expressions. */
static enum dr_code read_definition(struct surveying *x, const struct dr_sql_index *index,
                                    const char **out)
{
    *out = "";
    if (x->table->dialect == DR_SQL_MARIADB) {
        return DR_OK;
    }
    const bool is_file = x->table->dialect == DR_SQL_SQLITE;
    dr_str_add(&x->sql, is_file ? "SELECT sql FROM sqlite_master WHERE name = ?"
                                : "SELECT indexdef FROM pg_catalog.pg_indexes WHERE indexname = "
                                  "?::text AND schemaname = ?::text");
    return ask(x, index->name, is_file ? nullptr : x->table->schema, out);
}

/* How a mask keeps the rows of an index apart, from worst to best. */
enum apart { NOT_INDEXED, NOT_APART, APART_BY_VALUE, APART };

/* Whether a template has the whole key, or a unique column. */
static bool differs_by_row(const struct dr_sql_table *t, const struct dr_mask *m)
{
    uint32_t parts = 0;
    bool is_unique = false;
    for (uint32_t i = 0; m->kind == DR_MASK_TEMPLATE && i < t->column_count; i++) {
        DR_AUTO(free) char *field = dr_asprintf("{%s}", t->column[i].name);
        const bool is_used = strstr(m->text, field) != nullptr;
        parts += is_used && dr_sql_columns_have(&t->key, i);
        for (const struct dr_sql_index *u = t->index; is_used && u < t->index + t->index_count;
             u++) {
            is_unique |= u->is_unique && u->part_count == 1 && u->part[0].column == (int)i;
        }
    }
    return is_unique || (parts > 0 && parts == t->key.count);
}

static enum apart judge_part(const struct dr_sql_index *index, const char *definition,
                             const struct dr_sql_table *t, int column, const struct dr_mask *m)
{
    enum apart apart = NOT_INDEXED;
    const char *parts = strchr(definition, '(');
    for (const struct dr_sql_index_part *p = index->part; p < index->part + index->part_count;
         p++) {
        if (p->column != column && (p->column >= 0 || parts == nullptr ||
                                    !dr_sql_has_name(parts, t->column[column].name))) {
            continue;
        }
        const bool is_whole =
            p->prefix == 0 || p->prefix >= DR_MASK_PREFIX_BYTES + DR_MASK_DIGITS_MIN;
        if (m->kind == DR_MASK_NULL) {
            apart = strstr(definition, "NULLS NOT DISTINCT") == nullptr ? APART : NOT_APART;
        } else {
            apart = !(dr_mask_makes_token(m) || differs_by_row(t, m)) || !is_whole ? NOT_APART
                    : m->kind == DR_MASK_HASH                                      ? APART_BY_VALUE
                                                                                   : APART;
        }
    }
    return apart;
}

static enum dr_code check_index(struct surveying *x, const struct dr_sql_index *index)
{
    const struct dr_sql_table *t = x->table;
    const struct dr_sql_column *found[APART + 1] = {};
    const char *definition = nullptr;
    DR_TRY(read_definition(x, index, &definition));
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (x->mask_of[i] != nullptr && x->mask_of[i]->kind != DR_MASK_NOW) {
            found[judge_part(index, definition, t, (int)i, x->mask_of[i])] = &t->column[i];
        }
    }
    if (found[APART] != nullptr) {
        return DR_OK;
    }
    if (found[NOT_APART] != nullptr) {
        return refuse(x, found[NOT_APART],
                      dr_arena_printf(x->arena,
                                      "masked rows would be equal in the unique index %s; use "
                                      "random, and an index over at least %d characters",
                                      index->name, DR_MASK_PREFIX_BYTES + DR_MASK_DIGITS_MIN));
    }
    if (found[APART_BY_VALUE] != nullptr) {
        dr_warn(x->survey->warnings, DR_WARN_UNIQUE_HASH,
                "%s is unique, so a value that returns after it was hashed cannot be masked "
                "again; random has no such limit",
                found[APART_BY_VALUE]->name);
    }
    return DR_OK;
}

/* ---- all of it ---- */

/* EXPLAIN checks the privileges, and runs no trigger. */
static enum dr_code check_privileges(struct surveying *x)
{
    const struct dr_sql_table *t = x->table;
    const char *comma = " SET ";
    dr_str_addf(&x->sql, "EXPLAIN UPDATE %s", t->quoted);
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (x->mask_of[i] != nullptr || t->column[i].is_stamped) {
            dr_str_addf(&x->sql, "%s%s = %s", comma, t->column[i].quoted, t->column[i].quoted);
            comma = ", ";
        }
    }
    dr_str_add(&x->sql, " WHERE ? = ''");
    const char *ignored = nullptr;
    enum dr_code rc = t->dialect == DR_SQL_SQLITE ? DR_OK : ask(x, "-", nullptr, &ignored);
    dr_str_clear(&x->sql);
    if (rc == DR_DENIED && x->survey->is_reader) {
        dr_warn(x->survey->warnings, DR_WARN_NOT_CHECKED,
                "this login may not update the columns, so no change was tried; the real run "
                "needs UPDATE");
        x->survey->no_rehearsal = "this login may not update rows";
        dr_err_clear(x->err);
        return DR_OK;
    }
    if (rc == DR_DENIED) {
        return dr_fail(x->err, DR_REFUSED,
                       "%s.%s cannot be %s: this login may not update the columns; grant "
                       "UPDATE on them and on any with ON UPDATE",
                       t->schema, t->name, x->done);
    }
    if (rc == DR_READONLY) { /* the run waits for that */
        dr_err_clear(x->err);
        return DR_OK;
    }
    return rc;
}

static enum dr_code check_all(struct surveying *x)
{
    const struct dr_sql_table *t = x->table;
    const struct dr_masks *masks = &x->survey->masks;
    DR_TRY(check_table(x));
    DR_TRY(find_columns(x));
    for (struct dr_mask *m = masks->mask; m < masks->mask + masks->count; m++) {
        const struct dr_sql_column *c = column_of(t, m);
        DR_TRY(check_role(x, c, m));
        DR_TRY(check_length(x, c, m));
        if (m->kind == DR_MASK_TEXT && m->path == nullptr) {
            DR_TRY(check_value(x, c, m));
        }
        if (m->kind == DR_MASK_TEXT && t->dialect == DR_SQL_SQLITE) {
            warn_of_value(x, c, m->text);
        }
    }
    for (uint32_t i = 0; i < t->index_count; i++) {
        DR_TRY(t->index[i].is_unique && !x->is_update ? check_index(x, &t->index[i]) : DR_OK);
    }
    return check_privileges(x);
}

static enum dr_code write_results(struct surveying *x)
{
    struct dr_sql_mask_survey *s = x->survey;
    for (const struct dr_mask *m = s->masks.mask; m < s->masks.mask + s->masks.count; m++) {
        dr_str_add(&x->sql, m == s->masks.mask ? "" : " OR ");
        sql_mask_add_unmasked(x->table, column_of(x->table, m), m, &x->sql);
    }
    s->unmasked = dr_arena_strdup(x->arena, dr_str_text(&x->sql));
    return dr_sql_check_where("mask", s->unmasked, x->table->dialect == DR_SQL_POSTGRES, x->err);
}

enum dr_code dr_sql_mask_survey(struct dr_sqldb *db, struct dr_sql_mask_survey *s,
                                struct dr_arena *a, struct dr_err *err)
{
    struct surveying x = {.db = db, .survey = s, .arena = a, .err = err};
    DR_TRY(dr_sql_table_read(db, s->schema, s->table, DR_SQL_FOR_GUARDS, &x.table, err));
    x.mask_of = dr_calloc(x.table->column_count + 1, sizeof(struct dr_mask *));
    x.is_update = dr_masks_have(&s->masks, DR_MASK_COMPUTED);
    x.done = x.is_update ? "updated" : "masked";
    enum dr_code rc = check_all(&x);
    if (rc == DR_OK && !x.is_update) {
        rc = write_results(&x);
    }
    dr_free(x.mask_of);
    dr_str_fini(&x.sql);
    dr_sql_table_destroy(x.table);
    return rc;
}
