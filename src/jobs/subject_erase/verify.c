/* SPDX-License-Identifier: Apache-2.0 */
/* The independent search: counts the people's values in every column of a store that may hold them.
 * A server only narrows the rows down. A worker's thread.
 *
 * COMMAND: {"store": URL, "name", "is_sql", "kinds": {NAME: KIND},
 *           "databases": {NAME: {TABLE: {"kept": ROWS, "key": COLUMN, "ids": NAME OF A KIND,
 *                                        "columns": {COLUMN: {NAME OF A KIND: true}}}}}}
 * KIND: {"values": [TEXT], "is_id", "of": THE TABLE FROM WHICH ROWS WITH THESE IDS WERE DELETED} */
#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "archive/cell.h"
#include "base/json_write.h"
#include "base/unicode.h"
#include "engine/operation/sample.h"
#include "engine/subject/guess.h"
#include "jobs/subject_erase/kind_private.h"
#include "store/outline.h"

enum { NARROWED_VALUES_MAX = 20, LOCAL_PART_BYTES_MAX = 256 };

struct verifier {
    struct subject_search memory; /* only remembers that memory was short */
    const json_t *command;
    json_t *kinds; /* each gets "set", whose keys are its folded values */
    json_t *result;
    struct dr_sqldb *db; /* NULL: MongoDB */
    const char *database, *table;
    json_t *probes;    /* of that table: [{"column", "class", "kind", "items"}] */
    bool is_excluding; /* a value that is found belongs to a row that exists, so it is dropped */
    struct dr_str text, folded;
};

static const char *text_in(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static json_t *of_kind(const struct verifier *v, const json_t *probe, const char *key)
{
    return json_object_get(json_object_get(v->kinds, text_in(probe, "kind")), key);
}

/* ---- deciding ---- */

static bool is_letter(char c)
{
    return isalnum((unsigned char)c) || !isascii(c);
}

/* Whether the character at `i` would belong to an address that goes on after it. */
static bool continues_address(const char *text, size_t i)
{
    return is_letter(text[i]) || strchr("_+", text[i]) != NULL ||
           (strchr(".-'", text[i]) != NULL && i > 0 && is_letter(text[i - 1]));
}

static bool has_address(const json_t *set, const char *text)
{
    for (const char *sign = strchr(text, '@'); sign != NULL; sign = strchr(sign + 1, '@')) {
        const size_t at = (size_t)(sign - text);
        size_t upto = at + 1;
        while (is_letter(text[upto]) || text[upto] == '-' ||
               (text[upto] == '.' && is_letter(text[upto + 1]))) {
            upto++;
        }
        size_t plain = at + 1; /* some scripts put no blanks around an address */
        while (plain < upto && isascii(text[plain])) {
            plain++;
        }
        for (size_t from = at; from-- > 0 && at - from < LOCAL_PART_BYTES_MAX;) {
            if ((from == 0 || !isascii(text[from - 1]) || !continues_address(text, from - 1)) &&
                (json_object_getn(set, text + from, upto - from) != NULL ||
                 json_object_getn(set, text + from, plain - from) != NULL)) {
                return true;
            }
        }
    }
    return false;
}

static bool holds(struct verifier *v, const json_t *probe, const char *data, size_t bytes)
{
    json_t *set = of_kind(v, probe, "set");
    dr_unicode_fold(data, bytes, &v->folded);
    (void)subject_have(&v->memory, !v->folded.is_short && !v->text.is_short);
    const char *text = dr_str_text(&v->folded);
    if (v->is_excluding) {
        (void)json_object_del(set, text);
    }
    return json_object_get(set, text) != NULL ||
           (strcmp(text_in(probe, "kind"), SUBJECT_ADDRESSES) == 0 && has_address(set, text));
}

/* JSON may write any character as an escape. */
static bool holds_escaped(struct verifier *v, const json_t *probe, const char *data, size_t bytes)
{
    bool is_found = holds(v, probe, data, bytes);
    const bool has_escapes = bytes > 0 && memchr(data, '\\', bytes) != NULL;
    for (size_t from = 0, upto = 0; has_escapes && !is_found && from < bytes; from = upto + 1) {
        for (upto = from + 1; data[from] == '"' && upto < bytes && data[upto] != '"'; upto++) {
            upto += data[upto] == '\\';
        }
        if (data[from] != '"') {
            upto = from;
        } else if (upto < bytes) {
            json_t *s = json_loadb(data + from, upto + 1 - from, JSON_DECODE_ANY, NULL);
            is_found =
                s != NULL && holds_escaped(v, probe, json_string_value(s), json_string_length(s));
            json_decref(s);
        }
    }
    return is_found;
}

static void count_item(json_t *probe, bool is_found)
{
    json_t *items = json_object_get(probe, "items");
    (void)json_integer_set(items, json_integer_value(items) + is_found);
}

/* Sets v->text to the longest run of ASCII letters and digits before any @. Every spelling of the
 * value contains it, and it needs no quoting. */
static const char *fragment_of(struct verifier *v, const char *value)
{
    dr_str_clear(&v->text);
    for (size_t len = 0; *value != '\0' && *value != '@'; value += len + (len == 0)) {
        len = strspn(value, "abcdefghijklmnopqrstuvwxyz0123456789");
        if (len > v->text.len) {
            dr_str_clear(&v->text);
            dr_str_addn(&v->text, value, len);
        }
    }
    return dr_str_text(&v->text);
}

/* ---- SQL ---- */

/* What stands around a column's name, to read it and to compare it in small letters. */
static const struct {
    const char *read[2], *lower[2];
} dialects[] = {
    [DR_SQL_MARIADB] = {{"", ""}, {"LOWER(CONVERT(", " USING utf8mb4))"}},
    [DR_SQL_POSTGRES] = {{"", "::text"}, {"lower(", "::text COLLATE \"C\")"}},
    [DR_SQL_SQLITE] = {{"", ""}, {"lower(", ")"}},
};

static void add_column(const json_t *probe, const char *const around[2], struct dr_str *sql)
{
    dr_str_add(sql, around[0]);
    dr_sql_quote_name(sql, text_in(probe, "column"));
    dr_str_add(sql, around[1]);
}

static void add_candidates(struct verifier *v, const json_t *probe, struct dr_str *sql)
{
    static const char *const plain[] = {"", ""};
    const enum dr_dialect dialect = dr_sqldb_info(v->db)->dialect;
    const bool is_many = json_object_size(of_kind(v, probe, "set")) > NARROWED_VALUES_MAX;
    const char *value;
    json_t *ignored;
    json_object_foreach(of_kind(v, probe, "set"), value, ignored)
    {
        int64_t number = 0;
        dr_str_add(sql, " OR ");
        if (is_many || value[0] == '\\') { /* or bytes */
            add_column(probe, plain, sql);
            dr_str_add(sql, " IS NOT NULL");
            return;
        }
        if (dr_guess_has_class(probe, "number") && dr_parse_i64(value, &number)) {
            add_column(probe, plain, sql);
            dr_str_addf(sql, " = %" PRId64, number);
        } else {
            add_column(probe, dialects[dialect].lower, sql);
            dr_str_addf(sql, " LIKE '%%%s%%'", fragment_of(v, value));
        }
    }
}

static enum dr_code take_row(void *arg, const struct dr_value *value, DR_UNUSED uint32_t count,
                             struct dr_err *err)
{
    struct verifier *v = arg;
    if (value[0].i != 0) {
        return dr_fail(err, DR_REFUSED, "row security may hide rows");
    }
    for (size_t i = 0; i < json_array_size(v->probes); i++) {
        json_t *probe = json_array_get(v->probes, i);
        const struct dr_value *cell = &value[i + 1];
        dr_str_clear(&v->text);
        if (cell->type == DR_V_INT) {
            dr_str_addf(&v->text, "%" PRId64, cell->i);
        } else if (cell->type == DR_V_BLOB) {
            dr_str_add(&v->text, "\\x");
            dr_json_write_hex(&v->text, cell->data, cell->len);
        }
        count_item(probe, (v->text.len > 0 && holds(v, probe, v->text.data, v->text.len)) ||
                              ((cell->type == DR_V_TEXT || cell->type == DR_V_BLOB) &&
                               holds_escaped(v, probe, cell->data, cell->len)));
    }
    return DR_OK;
}

/* A row that begins with 1 says that row security applies. */
static enum dr_code read_rows(struct verifier *v, struct dr_err *err)
{
    const enum dr_dialect dialect = dr_sqldb_info(v->db)->dialect;
    const bool has_policies = dialect == DR_SQL_POSTGRES;
    const size_t count = json_array_size(v->probes);
    struct dr_str sql = {0}, table = {0};
    dr_sql_quote_name(&table, v->database);
    dr_str_addc(&table, '.');
    dr_sql_quote_name(&table, v->table);
    dr_str_add(&sql, "SELECT 0");
    for (size_t i = 0; i < count; i++) {
        dr_str_add(&sql, ", ");
        add_column(json_array_get(v->probes, i), dialects[dialect].read, &sql);
    }
    dr_str_addf(&sql, " FROM %s WHERE 1 = 0", dr_str_text(&table));
    for (size_t i = 0; i < count; i++) {
        add_candidates(v, json_array_get(v->probes, i), &sql);
    }
    for (size_t i = 0; has_policies && i <= count; i++) {
        dr_str_add(&sql, i == 0 ? " UNION ALL SELECT 1" : ", NULL");
    }
    dr_str_add(&sql, has_policies ? " WHERE row_security_active(?::text)" : "");
    const struct dr_value name = {.type = DR_V_TEXT, .data = table.data, .len = table.len};
    const enum dr_code rc =
        sql.is_short || table.is_short
            ? dr_fail_nomem(err)
            : dr_sqldb_query(v->db, sql.data, &name, has_policies, take_row, v, err);
    dr_str_fini(&sql);
    dr_str_fini(&table);
    return rc;
}

/* ---- MongoDB ---- */

static json_t *candidates_json(struct verifier *v, const json_t *probe)
{
    const bool is_id = json_is_true(of_kind(v, probe, "is_id"));
    json_t *list = json_array(), *set = of_kind(v, probe, "set"), *given;
    const char *value;
    json_object_foreach(set, value, given)
    {
        int64_t number = 0;
        const bool is_number = dr_parse_i64(value, &number);
        dr_str_clear(&v->text);
        dr_str_add(&v->text, value);
        if (json_object_size(set) > NARROWED_VALUES_MAX || value[0] == '\\') {
            json_decref(list);
            return json_pack("{s:b}", "$exists", true);
        }
        if (is_number) {
            dr_json_push(&list, json_integer(number));
        } else if (subject_convert(DR_SUBJECT_OBJECT_ID, &v->text)) {
            dr_json_push(&list, json_pack("{s:s}", "$oid", v->text.data));
        } else if (subject_convert(DR_SUBJECT_UUID, &v->text)) {
            dr_json_push(&list, json_pack("{s:s}", "$uuid", v->text.data));
        }
        dr_json_push(&list, is_id ? json_incref(given)
                                  : json_pack("{s:{s:s, s:s}}", "$regularExpression", "pattern",
                                              fragment_of(v, value), "options", "i"));
    }
    return json_pack("{s:o}", "$in", list);
}

static enum dr_code take_documents(void *arg, DR_UNUSED const struct dr_batch *batch,
                                   struct dr_rows *rows, struct dr_err *err)
{
    struct verifier *v = arg;
    const struct dr_archived_row *row = NULL;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && (rc = dr_rows_next(rows, &row, err)) == DR_OK && row != NULL) {
        json_t *document = dr_cell_row_json(row);
        if (document == NULL || json_object_get(document, "$json") != NULL) {
            rc = dr_fail(err, DR_UNSUPPORTED, "a document is too large");
        }
        for (size_t i = 0; i < json_array_size(v->probes); i++) {
            json_t *probe = json_array_get(v->probes, i), *texts = json_array();
            bool is_found = false;
            subject_extract(&v->memory, document, text_in(probe, "column"), texts);
            for (size_t k = 0; !is_found && k < json_array_size(texts); k++) {
                const json_t *text = json_array_get(texts, k);
                is_found =
                    holds_escaped(v, probe, json_string_value(text), json_string_length(text));
            }
            count_item(probe, is_found);
            json_decref(texts);
        }
        json_decref(document);
    }
    return rc;
}

/* Walks through what a job would select, as items.c does. The job never runs. */
static enum dr_code read_documents(struct verifier *v, struct dr_err *err)
{
    static const struct dr_job_rules no_rules = {0};
    struct dr_prepared p = {0};
    enum dr_place place = DR_AT_NOTHING;
    json_t *any = json_array();
    for (size_t i = 0; i < json_array_size(v->probes); i++) {
        const json_t *probe = json_array_get(v->probes, i);
        dr_json_push(&any, json_pack("{s:o}", text_in(probe, "column"), candidates_json(v, probe)));
    }
    json_t *job =
        json_pack("{s:s, s:s, s:s, s:[s], s:{s:o}, s:b, s:b, s:b, s:b}", "kind", "mongodb.purge",
                  "store", text_in(v->command, "store"), "database", v->database, "collections",
                  v->table, "filter", "$or", any, "exact_types", true, "allow_scan", true,
                  "whole_collection", true, "irreversible", true);
    enum dr_code rc = job == NULL ? dr_fail_nomem(err)
                                  : dr_job_prepare(&no_rules, NULL, job, "job", &p, &place, err);
    if (rc == DR_OK) {
        rc = dr_sample_each(&p, true, take_documents, v, err);
    }
    dr_prepared_fini(&p);
    return rc;
}

/* ---- choosing columns ---- */

/* Whether the column is called like "user_id", and no foreign key watches over it. A name such as
 * "github_user_id" stands for the ids of another system. */
static bool is_loose_reference(const json_t *table, const json_t *column, const char *people)
{
    char buf[DR_GUESS_WORD_BYTES];
    const char *name = text_in(column, "name"), *word = dr_guess_singular(people, buf);
    const json_t *parents = json_object_get(table, "parents");
    for (size_t i = 0; i < json_array_size(parents); i++) {
        const json_t *names = json_object_get(json_array_get(parents, i), "columns");
        for (size_t k = 0; k < json_array_size(names); k++) {
            if (json_equal(json_array_get(names, k), json_object_get(column, "name"))) {
                return false;
            }
        }
    }
    return dr_guess_refers_to(column, people) && (strncasecmp(name, word, strlen(word)) == 0 ||
                                                  strncasecmp(name, people, strlen(people)) == 0);
}

static bool may_hold(const json_t *table, const json_t *mapped, const json_t *column,
                     const char *name, const json_t *kind)
{
    const char *own = text_in(column, "name");
    const json_t *compared = json_object_get(json_object_get(mapped, "columns"), own);
    if (json_is_true(json_object_get(kind, "is_id"))) {
        return json_integer_value(json_object_get(mapped, "kept")) == 0 &&
               (compared != NULL ? json_object_get(compared, name) != NULL
                                 : json_object_get(kind, "of") != NULL &&
                                       is_loose_reference(table, column, text_in(kind, "of")));
    }
    return json_object_get(compared, name) != NULL ||
           (strcmp(name, SUBJECT_ADDRESSES) == 0
                ? (dr_guess_has_class(column, "text other") &&
                   dr_outline_has_word(own, "email emails e_mail")) ||
                      dr_guess_may_hide_values(text_in(table, "name"), column)
                : dr_outline_has_word(own, name) && !dr_guess_is_about_value(own) &&
                      dr_guess_has_class(column, "text number other"));
}

static void add_probes(struct verifier *v, const json_t *table, const json_t *mapped,
                       const json_t *column)
{
    const char *name;
    json_t *kind;
    json_object_foreach(v->kinds, name, kind)
    {
        if (json_object_size(json_object_get(kind, "set")) > 0 &&
            (v->is_excluding ? strcmp(text_in(mapped, "key"), text_in(column, "name")) == 0 &&
                                   strcmp(text_in(mapped, "ids"), name) == 0
                             : may_hold(table, mapped, column, name, kind))) {
            subject_push(&v->memory, v->probes,
                         json_pack("{s:s, s:s, s:s, s:i}", "column", text_in(column, "name"),
                                   "class", text_in(column, "class"), "kind", name, "items", 0));
        }
    }
}

/* The outline of a collection has only the fields of some documents, so the map adds its own. */
static void choose_probes(struct verifier *v, const json_t *table, const json_t *mapped)
{
    const json_t *columns = json_object_get(table, "columns");
    json_t *missing = json_copy(json_object_get(mapped, "columns")), *ignored;
    const char *name;
    (void)json_array_clear(v->probes);
    for (size_t i = 0; i < json_array_size(columns); i++) {
        add_probes(v, table, mapped, json_array_get(columns, i));
        (void)json_object_del(missing, text_in(json_array_get(columns, i), "name"));
    }
    json_object_foreach(v->db == NULL ? missing : NULL, name, ignored)
    {
        json_t *column = json_pack("{s:s, s:s}", "name", name, "class", "other");
        if (subject_have(&v->memory, column != NULL)) {
            add_probes(v, table, mapped, column);
        }
        json_decref(column);
    }
    json_decref(missing);
}

/* ---- tables ---- */

/* Notes a failure that another try would meet again, and returns any other. A server's message may
 * quote a value, so only its code is used. */
static enum dr_code note_failure(struct verifier *v, enum dr_code rc, struct dr_err *err)
{
    const bool is_server = v->db != NULL && dr_sqldb_info(v->db)->dialect != DR_SQL_SQLITE;
    struct dr_err ignored = {0};
    const bool is_slow = is_server && v->table != NULL && (rc == DR_BUSY || rc == DR_UNREACHABLE) &&
                         dr_sqldb_exec(v->db, "SELECT 1", NULL, 0, NULL, &ignored) == DR_OK;
    if (rc == DR_OK || rc == DR_STOPPED || (!is_slow && dr_code_retry(rc) != DR_RETRY_NEVER)) {
        return rc;
    }
    const char *reason = is_slow                         ? "the server did not answer in time"
                         : rc == DR_DENIED               ? "the login lacks a privilege"
                         : rc == DR_REFUSED && is_server ? "row security may hide rows"
                                                         : "it could not be read";
    subject_push(&v->memory, json_object_get(v->result, "not_searched"),
                 json_pack("{s:s, s:s++, s:s}", "store", text_in(v->command, "name"), "table",
                           v->database, ".", v->table != NULL ? v->table : "*", "reason", reason));
    dr_err_clear(err);
    return DR_OK;
}

static enum dr_code search_table(struct verifier *v, const json_t *table, const json_t *mapped,
                                 struct dr_err *err)
{
    v->database = text_in(table, "database");
    v->table = text_in(table, "name");
    choose_probes(v, table, mapped);
    if (json_array_size(v->probes) == 0) {
        return DR_OK;
    }
    const enum dr_code rc = v->db != NULL ? read_rows(v, err) : read_documents(v, err);
    for (size_t i = 0; i < json_array_size(v->probes); i++) {
        const json_t *probe = json_array_get(v->probes, i);
        const json_int_t items = json_integer_value(json_object_get(probe, "items"));
        if (items > 0) {
            subject_push(&v->memory, json_object_get(v->result, "still_found"),
                         json_pack("{s:s, s:s++, s:s, s:s, s:I, s:b}", "store",
                                   text_in(v->command, "name"), "table", v->database, ".", v->table,
                                   "column", text_in(probe, "column"), "holds",
                                   text_in(probe, "kind"), "items", items, "kept",
                                   items <= json_integer_value(json_object_get(mapped, "kept"))));
        }
    }
    return note_failure(v, rc, err);
}

/* The first round drops ids that a row has now: a held one, or that of a newcomer. */
static enum dr_code search_database(struct verifier *v, const char *database, const json_t *mapped,
                                    struct dr_err *err)
{
    json_t *outline = NULL;
    v->database = database;
    v->table = NULL;
    enum dr_code rc = note_failure(
        v, dr_outline_read(text_in(v->command, "store"), database, false, &outline, err), err);
    const json_t *tables = json_object_get(outline, "tables");
    const size_t count = json_array_size(tables);
    for (size_t i = 0; rc == DR_OK && i < 2 * count; i++) {
        const json_t *table = json_array_get(tables, i % count);
        v->is_excluding = i < count;
        rc = search_table(v, table, json_object_get(mapped, text_in(table, "name")), err);
    }
    json_decref(outline);
    return rc;
}

static void fold_values(struct verifier *v, json_t *kind)
{
    const json_t *values = json_object_get(kind, "values");
    json_t *set = json_object();
    for (size_t i = 0; i < json_array_size(values); i++) {
        json_t *value = json_array_get(values, i);
        dr_unicode_fold(json_string_value(value), json_string_length(value), &v->folded);
        if (subject_have(&v->memory, !v->folded.is_short) && v->folded.len > 0) {
            subject_put(&v->memory, set, v->folded.data, json_incref(value));
        }
    }
    subject_put(&v->memory, kind, "set", set);
}

enum dr_code subject_verify(json_t *command, json_t **out, struct dr_err *err)
{
    struct verifier v = {.command = command,
                         .kinds = json_object_get(command, "kinds"),
                         .result = json_pack("{s:[], s:[]}", "still_found", "not_searched"),
                         .probes = json_array()};
    const bool is_sql = json_is_true(json_object_get(command, "is_sql"));
    const char *name;
    json_t *member;
    json_object_foreach(v.kinds, name, member)
    {
        fold_values(&v, member);
    }
    enum dr_code rc = is_sql ? subject_tables_open(text_in(command, "store"), &v.db, err) : DR_OK;
    json_object_foreach(json_object_get(command, "databases"), name, member)
    {
        if (rc != DR_OK) {
            break;
        }
        rc = search_database(&v, name, member, err);
    }
    dr_sqldb_close(v.db);
    json_decref(v.probes);
    dr_str_fini(&v.text);
    dr_str_fini(&v.folded);
    *out = v.result;
    return rc == DR_OK && !subject_have(&v.memory, v.result != NULL) ? dr_fail_nomem(err) : rc;
}
