/* SPDX-License-Identifier: Apache-2.0 */
/* Finds tables and their children in an outline, and judges by names what looks personal. Any
 * thread. */
#include <ctype.h>

#include "management/draft/draft_private.h"

/* These say who a row is. */
static const char identifying[] =
    "mail username user_name login nickname first_name firstname last_name lastname full_name "
    "fullname given_name family_name surname display_name phone mobile birth birthday birthdate "
    "dob born";

const struct dr_store_description *draft_store(const json_t *outline)
{
    return dr_store_describe_name(dr_json_get_text(outline, "engine"));
}

/* Replaces `out` by a table's key in the outline's "by_name". */
static void make_key(const json_t *outline, const char *database, size_t database_bytes,
                     const char *name, struct dr_str *out)
{
    const struct dr_sql_traits *sql = draft_store(outline)->sql;
    const bool ignores_case = sql != nullptr && sql->ignores_case;
    dr_str_clear(out);
    dr_str_addf(out, "%zu %.*s", database_bytes, (int)database_bytes, database);
    for (const char *at = name; *at != '\0'; at++) {
        dr_str_addc(out, ignores_case ? (char)tolower((unsigned char)*at) : *at);
    }
}

static json_t *find_exactly(const json_t *outline, const char *database, size_t database_bytes,
                            const char *name)
{
    DR_AUTO(str) struct dr_str key = {};
    make_key(outline, database, database_bytes, name, &key);
    return json_object_get(json_object_get(outline, "by_name"), key.data);
}

json_t *draft_find_table(const json_t *outline, const char *database, const char *name)
{
    const char *where = database != nullptr ? database : database_of(outline);
    const char *dot = strchr(name, '.');
    json_t *table = find_exactly(outline, where, strlen(where), name);
    return table != nullptr || database != nullptr || dot == nullptr
               ? table
               : find_exactly(outline, name, (size_t)(dot - name), dot + 1);
}

json_t *draft_child(const json_t *outline, const json_t *entry)
{
    return json_array_get(json_object_get(outline, "tables"),
                          (size_t)dr_json_get_integer(entry, "child"));
}

json_t *draft_parent(const json_t *outline, const json_t *link)
{
    return draft_find_table(outline, database_of(link), dr_json_get_text(link, "table"));
}

bool draft_add_child(const json_t *outline, const json_t *table, json_t *link)
{
    json_t *parent = draft_parent(outline, link);
    const json_int_t index = dr_json_get_integer(table, "index");
    if (json_object_set_new(link, "is_mention", json_boolean(dr_json_get_flag(link, "is_reset"))) !=
            0 ||
        (parent != nullptr && json_object_get(parent, "children") == nullptr &&
         json_object_set_new(parent, "children", json_array()) != 0)) {
        return false;
    }
    return parent == nullptr ||
           json_array_append_new(json_object_get(parent, "children"),
                                 json_pack("{s:I, s:O}", "child", index, "link", link)) == 0;
}

static enum dr_code index_tables(json_t *outline, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str key = {};
    DR_AUTO(json) json_t *by_name = json_object();
    const json_t *tables = json_object_get(outline, "tables");
    for (size_t i = 0; i < json_array_size(tables); i++) {
        json_t *table = json_array_get(tables, i);
        make_key(outline, database_of(table), strlen(database_of(table)), name_of(table), &key);
        DR_TRY(dr_json_set(table, "index", json_integer((json_int_t)i), err));
        DR_TRY(dr_json_set(by_name, key.data, json_incref(table), err));
    }
    return dr_json_set(outline, "by_name", json_incref(by_name), err);
}

enum dr_code draft_read(const struct dr_draft_source *source, bool is_measured,
                        json_t **outline_out, struct dr_err *err)
{
    DR_TRY(dr_outline_read(source->url, source->database, source->named, is_measured, outline_out,
                           err));
    DR_TRY(index_tables(*outline_out, err));
    const json_t *tables = json_object_get(*outline_out, "tables");
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i), *links = links_of(table);
        for (size_t k = 0; k < json_array_size(links); k++) {
            if (!draft_add_child(*outline_out, table, json_array_get(links, k))) {
                return dr_fail_text(err);
            }
        }
    }
    return DR_OK;
}

bool draft_is_ours(const json_t *table)
{
    return dr_glob_match("drover_*", name_of(table));
}

json_t *draft_column(const json_t *table, const char *name)
{
    json_t *found = nullptr;
    for (size_t i = 0; name != nullptr && i < json_array_size(columns_of(table)); i++) {
        json_t *column = json_array_get(columns_of(table), i);
        if (found == nullptr ? strcasecmp(name_of(column), name) == 0
                             : strcmp(name_of(column), name) == 0) {
            found = column;
        }
    }
    return found;
}

bool draft_is_among(const json_t *list, const json_t *item)
{
    DR_JSON_EACH (other, list) {
        if (other == item || (json_is_string(item) && json_equal(other, item))) {
            return true;
        }
    }
    return false;
}

void draft_add_link_columns(const json_t *link, struct dr_str *out)
{
    for (size_t i = 0; i < json_array_size(columns_of(link)); i++) {
        dr_str_addf(out, "%s%s", i > 0 ? "+" : "",
                    json_string_value(json_array_get(columns_of(link), i)));
    }
}

const char *draft_link_column(const json_t *link)
{
    const json_t *last = json_array_get(columns_of(link), json_array_size(columns_of(link)) - 1);
    return last != nullptr ? json_string_value(last) : "";
}

bool draft_is_required(const json_t *table, const char *column)
{
    const json_t *c = draft_column(table, column);
    return c != nullptr &&
           (!dr_json_get_flag(c, "is_nullable") ||
            draft_is_among(json_object_get(table, "key"), json_object_get(c, "name")));
}

static bool add_once(struct dr_set *tables, const json_t *table)
{
    const json_int_t index = dr_json_get_integer(table, "index");
    return dr_set_add(tables, &index, sizeof index);
}

static json_t *mark_reached(const json_t *outline, json_t *root, bool is_owned)
{
    json_t *queue = json_pack("[O]", root);
    DR_AUTO(set) struct dr_set queued = {};
    (void)add_once(&queued, root);
    for (size_t i = 0; i < json_array_size(queue); i++) {
        const json_t *children = json_object_get(json_array_get(queue, i), "children");
        set_mark(json_array_get(queue, i), is_owned ? "is_owned" : "is_placed", true);
        for (size_t k = 0; k < json_array_size(children); k++) {
            const json_t *link = json_object_get(json_array_get(children, k), "link");
            json_t *child = draft_child(outline, json_array_get(children, k));
            if (!dr_json_get_flag(link, "is_mention") &&
                (!is_owned || draft_is_required(child, draft_link_column(link))) &&
                add_once(&queued, child)) {
                (void)json_array_append(queue, child);
            }
        }
    }
    return queue;
}

json_t *draft_reach(const json_t *outline, json_t *root, bool is_owned)
{
    json_decref(is_owned ? mark_reached(outline, root, true) : nullptr);
    return mark_reached(outline, root, false);
}

static bool looks_personal(const json_t *table, const json_t *column)
{
    if (dr_guess_has_class(column, "flag") || dr_json_get_flag(column, "is_excused") ||
        dr_json_get_flag(column, "is_decided")) {
        return false;
    }
    return dr_guess_names_a_person(column)
               ? !dr_json_get_flag(dr_guess_link(table, column), "is_mention")
               : dr_guess_is_personal(name_of(table), column);
}

/* Logs and the like name people too. */
bool draft_contains_users(const json_t *table)
{
    char buf[DR_GUESS_WORD_BYTES];
    const char *word = dr_guess_singular(name_of(table), buf);
    const bool is_log = dr_outline_has_word(
        word, "log auditlog event history audit attempt session token reset code request message "
              "mail email notification outbox queue job order invoice payment comment visit call "
              "sms invitation run execution task instance build deployment");
    const json_t *columns = json_object_get(table, "columns");
    const json_t *children = json_object_get(table, "children");
    bool holds = dr_guess_contains_people(name_of(table)) ||
                 dr_outline_has_word(word, "account profile admin staff author");
    DR_JSON_EACH (column, columns) {
        const char *name = name_of(column);
        holds =
            holds ||
            (!dr_guess_has_class(column, "flag") &&
             (dr_outline_has_word(name, "password passwd passwort pwd pass pw passhash pwhash") ||
              (!is_log && !dr_outline_has_word(name, "by starter creator actor triggering") &&
               (dr_guess_is_email(table, column) || dr_outline_has_word(name, identifying)))));
    }
    for (size_t i = 0; i < json_array_size(children); i++) {
        const json_t *link = json_object_get(json_array_get(children, i), "link");
        const char *name = json_string_value(json_array_get(json_object_get(link, "columns"), 0));
        holds = holds || (name != nullptr &&
                          dr_outline_has_word(name, DR_GUESS_PEOPLE " userid uid owner author by"));
    }
    return holds;
}

json_t *draft_personal_columns(const json_t *table)
{
    const json_t *columns = columns_of(table);
    json_t *names = json_array();
    for (size_t i = 0; i < json_array_size(columns) && !draft_is_ours(table); i++) {
        const json_t *column = json_array_get(columns, i);
        if (looks_personal(table, column)) {
            dr_json_push(&names, json_string(name_of(column)));
        }
    }
    return names;
}
