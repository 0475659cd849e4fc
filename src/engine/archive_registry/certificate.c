/* SPDX-License-Identifier: Apache-2.0 */
/* Stores certificates and shows them. Any thread. */
#include "engine/archive_registry/certificate.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/html.h"
#include "base/json_build.h"
#include "base/words.h"
#include "engine/plan/columns.h"
#include "engine/queue/documents.h"
#include "engine/queue/erasures.h"

constexpr size_t WORD_BYTES = 64;
constexpr int LABEL_WIDTH = 22;

/* Against other threads and processes, until the result is closed. Without the folder, there is
 * nothing to change. */
static int lock_folder(struct dr_queue *q)
{
    DR_AUTO(free) char *path = dr_asprintf("%s/certificates", dr_queue_data_dir(q));
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    (void)flock(fd, LOCK_EX);
    return fd;
}

static const char *name_of(int64_t op_id, const char *type, char name[WORD_BYTES])
{
    (void)snprintf(name, WORD_BYTES, "certificates/op-%" PRId64 ".%s", op_id, type);
    return name;
}

static const char *label_of(const char *key, char word[WORD_BYTES])
{
    static const char *const shown[][2] = {
        {"chosen", "selected"}, {"place", "entry"}, {"places", "entries"}};
    for (size_t i = 0; i < sizeof shown / sizeof shown[0]; i++) {
        if (strcmp(key, shown[i][0]) == 0) {
            return shown[i][1];
        }
    }
    dr_copy_text(word, WORD_BYTES, key);
    for (char *at = strchr(word, '_'); at != nullptr; at = strchr(at, '_')) {
        *at = ' ';
    }
    return word;
}

static const char *text_of(const json_t *value, char word[WORD_BYTES])
{
    if (json_is_integer(value)) {
        return dr_human_count((uint64_t)json_integer_value(value), word, WORD_BYTES);
    }
    if (json_is_boolean(value)) {
        return json_is_true(value) ? "yes" : "no";
    }
    return json_is_string(value) ? json_string_value(value) : "-";
}

/* A cell may be a list of names. */
static const char *add_cell(struct dr_str *out, const json_t *value)
{
    char word[WORD_BYTES];
    for (size_t i = 0; i == 0 || i < json_array_size(value); i++) {
        dr_str_addf(out, "%s%s", i > 0 ? ", " : "",
                    text_of(json_is_array(value) ? json_array_get(value, i) : value, word));
    }
    return dr_str_text(out);
}

static void add_row(struct dr_str *out, json_t *row, bool is_head)
{
    char word[WORD_BYTES];
    dr_str_add(out, "<tr>");
    DR_JSON_MEMBERS (key, value, row) {
        DR_AUTO(str) struct dr_str cell = {};
        dr_html_add(out, is_head ? "th" : "td",
                    is_head ? label_of(key, word) : add_cell(&cell, value));
    }
    dr_str_add(out, "</tr>\n");
}

/* The page is read by people who do not know drover. */
static const char *meaning_of(const json_t *facts, const char *key)
{
    static const char *const of_people[][2] = {
        {"final_on", "until then, a copy in drover's archive allows a rollback"},
        {"verified", "the second search looks for identifiers, and not for names in free text"},
        {"older_archives", "earlier archives of these stores, whose files may still hold the "
                           "person; drover gives none of that out"},
        {"older_archives_until", "when the last of them is to be deleted"},
        {"schema_reviewed",
         "if so, the tables and columns were compared with those that a person has reviewed"},
        {"settled_by", "this person has accepted that the erasure is not verified"},
        {"masked", "items that stay without their personal values"},
        {"kept", "items that stay unchanged, for the reasons below"},
        {"held", "items that stay because of a legal hold"},
        {"shared", "items that stay because they also belong to somebody else"},
        {"others", "other people whose items were changed or are shared"},
        {"references_cleared", "other rows that referred to a deleted row"},
        {"deleted", "rows, documents, keys, objects and points"},
        {"remaining", "rows that should have been deleted and still exist"},
    };
    static const char *const meanings[][2] = {
        {"archived_for_rollback", "if so, a copy exists until the archive expires"},
        {"part_of", "only the certificate of that operation speaks for the whole erasure"},
        {"chosen", "rows that matched the selection at the start"},
        {"kept", "selected rows that stay, because retained data depends on them"},
        {"held", "selected rows that stay because of legal holds"},
        {"no_longer_selected", "selected rows that stay, because they stopped matching"},
        {"remaining", "selected rows that should have been deleted and still exist"},
        {"orphans", "rows that still refer to a deleted row"},
        {"selected_later", "rows that began to match after the start; they stay"},
        {"deleted", "rows in all tables"},
        {"amended", "rows have been restored from the archive since"},
    };
    for (size_t i = 0; i < sizeof of_people / sizeof of_people[0]; i++) {
        if (json_object_get(facts, "people") != nullptr && strcmp(key, of_people[i][0]) == 0) {
            return of_people[i][1];
        }
    }
    for (size_t i = 0; i < sizeof meanings / sizeof meanings[0]; i++) {
        if (strcmp(key, meanings[i][0]) == 0) {
            return meanings[i][1];
        }
    }
    return "";
}

/* Whether the row has counts, all of them are 0, and it does not say "not verified". */
static bool is_zero_row(json_t *row)
{
    bool has_counts = false, has_items = false;
    DR_JSON_MEMBERS (key, value, row) {
        has_counts = has_counts || json_is_integer(value);
        has_items = has_items || json_integer_value(value) != 0;
    }
    return has_counts && !has_items && !json_is_false(json_object_get(row, "verified"));
}

/* Places without items are only named, after the table. */
static void add_table(struct dr_str *out, const json_t *rows)
{
    dr_str_add(out, "<table><thead>\n");
    add_row(out, json_array_get(rows, 0), true);
    dr_str_add(out, "</thead>\n");
    DR_AUTO(str) struct dr_str empty = {};
    DR_JSON_EACH (row, rows) {
        const char *place = dr_json_get_text(row, "place");
        if (place != nullptr && dr_json_get_flag(row, "verified") && is_zero_row(row)) {
            dr_str_addf(&empty, "%s %s", empty.len > 0 ? "," : "Also searched:", place);
        } else {
            add_row(out, row, false);
        }
    }
    dr_str_add(out, "</table>");
    if (empty.len > 0) {
        dr_html_add(out, "small", empty.data);
    }
}

static const char *verdict_of(const json_t *facts)
{
    if (dr_json_get_flag(facts, "amended")) {
        return "AMENDED. The rows counted below were deleted, but those listed under Restores have "
               "been put back or copied since. They are not gone.";
    }
    if (json_is_string(json_object_get(facts, "result"))) {
        return dr_json_get_text(facts, "result");
    }
    return dr_json_get_flag(facts, "verified")
               ? "Verified. The rows counted below were deleted, and a check afterwards found no "
                 "remaining rows or orphans."
               : "NOT VERIFIED. The check afterwards found remaining rows or orphans.";
}

void dr_certificate_page(const json_t *facts, struct dr_str *out)
{
    char word[WORD_BYTES];
    dr_str_add(out, "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\n"
                    "<title>Certificate of deletion</title>\n<style>\n"
                    "body{font:10pt/1.5 sans-serif;max-width:52em;margin:2em auto;padding:0 1em}\n"
                    "p{border:2px solid;padding:.6em 1em}\n"
                    "dt{float:left;clear:left;font-weight:bold}\n"
                    "dt::first-letter,th::first-letter{text-transform:uppercase}\n"
                    "dd{margin:0 0 .4em 13em;overflow-wrap:anywhere}\n"
                    "span{display:inline-block;min-width:6em}\n"
                    "small{color:#555}\n"
                    "table{border-collapse:collapse;width:100%}\n"
                    "td,th{border-bottom:1px solid #bbb;text-align:right}\n"
                    "tr>:first-child{text-align:left}\n"
                    "</style>\n<h1>Certificate of deletion</h1>\n");
    dr_html_add(out, "p", verdict_of(facts));
    dr_str_add(out, "\n<dl>\n");
    DR_JSON_MEMBERS (key, value, facts) {
        if (strcmp(key, "result") == 0) { /* it stands above */
            continue;
        }
        dr_html_add(out, "dt", label_of(key, word));
        dr_str_add(out, "<dd>");
        if (json_array_size(value) > 0) {
            add_table(out, value);
        } else {
            dr_html_add(out, "span", text_of(value, word));
            dr_str_addc(out, ' ');
            dr_html_add(out, "small", meaning_of(facts, key));
        }
        dr_str_add(out, "</dd>\n");
    }
    dr_str_add(out, "</dl></html>\n");
}

enum dr_code dr_certificate_write(struct dr_queue *q, int64_t op_id, const json_t *facts,
                                  struct dr_err *err)
{
    char name[WORD_BYTES];
    DR_AUTO(str) struct dr_str page = {};
    DR_AUTO(free) char *text = dr_json_text_in_order(facts);
    dr_certificate_page(facts, &page);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    if (!dr_queue_is_shared(q)) {
        DR_TRY(dr_queue_save_document(q, name_of(op_id, "html", name), page.data, err));
    }
    return dr_queue_save_document(q, name_of(op_id, "json", name), text,
                                  err); /* last, because it marks the certificate as complete */
}

enum dr_code dr_certificate_read(struct dr_queue *q, int64_t op_id, json_t **out,
                                 struct dr_err *err)
{
    char name[WORD_BYTES];
    return dr_queue_load_document(q, name_of(op_id, "json", name), out, err);
}

enum dr_code dr_certificate_load(const char *data_dir, int64_t op_id, json_t **out,
                                 struct dr_err *err)
{
    char name[WORD_BYTES];
    return dr_document_load(data_dir, name_of(op_id, "json", name), out, err);
}

struct restore {
    json_t *entry;
    bool is_copy;
};

static bool add_restore(void *arg, json_t *facts)
{
    json_t *entry = ((struct restore *)arg)->entry;
    const bool is_copy = ((struct restore *)arg)->is_copy;
    const json_t *operation = json_object_get(entry, "operation");
    int bad = json_object_set_new(facts, "amended", json_true());
    bad |= is_copy ? 0 : json_object_set_new(facts, "verified", json_false());
    if (!is_copy && json_object_get(facts, "result") != nullptr) {
        (void)json_object_del(facts, "stores_verified"); /* see engine/outside */
        (void)json_object_del(facts, "stores_result");
        (void)json_object_del(facts, "settled_by");
        (void)json_object_del(facts, "settled_at");
        (void)json_object_del(facts, "settled_note");
        bad |= json_object_set_new(facts, "result",
                                   json_string("NOT VERIFIED. Items were restored afterwards."));
    }
    if (!json_is_array(json_object_get(facts, "restores"))) {
        bad |= json_object_set_new(facts, "restores", json_array());
    }
    json_t *list = json_object_get(facts, "restores");
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (json_equal(json_object_get(json_array_get(list, i), "operation"), operation)) {
            return (bad | json_array_set(list, i, entry)) == 0;
        }
    }
    return (bad | json_array_append(list, entry)) == 0;
}

struct edit {
    dr_certificate_editor edit;
    void *arg;
};

static char *amend_text(void *arg, const char *text)
{
    const struct edit *e = arg;
    DR_AUTO(json) json_t *facts = json_loads(text, JSON_ALLOW_NUL, nullptr);
    return e->edit(e->arg, facts) ? dr_json_text_in_order(facts) : nullptr;
}

enum dr_code dr_certificate_edit(struct dr_queue *q, int64_t op_id, dr_certificate_editor edit,
                                 void *arg, struct dr_err *err)
{
    char name[WORD_BYTES];
    DR_AUTO(json) json_t *facts = nullptr;
    if (dr_queue_is_shared(q)) { /* another daemon may be amending it too */
        return dr_queue_amend_document(q, name_of(op_id, "json", name), amend_text,
                                       &(struct edit){edit, arg}, err);
    }
    const int lock = lock_folder(q);
    enum dr_code rc = dr_certificate_read(q, op_id, &facts, err);
    if (rc == DR_OK && facts != nullptr) {
        rc = edit(arg, facts) ? dr_certificate_write(q, op_id, facts, err) : dr_fail_text(err);
    }
    (void)close(lock);
    return rc;
}

enum dr_code dr_certificate_amend(struct dr_queue *q, int64_t op_id, json_t *entry, bool is_copy,
                                  struct dr_err *err)
{
    return dr_certificate_edit(q, op_id, add_restore, &(struct restore){entry, is_copy}, err);
}

enum dr_code dr_certificate_withdraw(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    char name[WORD_BYTES];
    const int lock = lock_folder(q);
    enum dr_code rc = dr_queue_remove_document(q, name_of(op_id, "json", name), err);
    if (rc == DR_OK && !dr_queue_is_shared(q)) {
        rc = dr_queue_remove_document(q, name_of(op_id, "html", name), err);
    }
    (void)close(lock);
    return rc;
}

static bool fill_row(void *list, uint64_t row, struct dr_str *cell)
{
    size_t count = 0;
    DR_JSON_MEMBERS (key, value, json_array_get(list, row)) {
        if (count < DR_COLUMNS_MAX) {
            (void)add_cell(&cell[count++], value);
        }
    }
    return true;
}

static void drop_zero_columns(json_t *list)
{
    DR_AUTO(json) json_t *first = json_copy(json_array_get(list, 0));
    DR_JSON_MEMBERS (key, value, first) {
        bool is_zero = json_is_integer(value);
        for (size_t i = 0; is_zero && i < json_array_size(list); i++) {
            is_zero = dr_json_get_integer(json_array_get(list, i), key) == 0;
        }
        for (size_t i = 0; is_zero && i < json_array_size(list); i++) {
            (void)json_object_del(json_array_get(list, i), key);
        }
    }
}

/* The totals need no title. */
static void print_list(const char *name, json_t *list, struct dr_str *out)
{
    struct dr_column column[DR_COLUMNS_MAX];
    char head[DR_COLUMNS_MAX][WORD_BYTES];
    size_t count = 0;
    DR_JSON_MEMBERS (key, value, json_array_get(list, 0)) {
        if (count < DR_COLUMNS_MAX) {
            column[count] = (struct dr_column){.head = label_of(key, head[count]),
                                               .is_number = json_is_integer(value),
                                               .is_prose = !json_is_integer(value)};
            count++;
        }
    }
    if (!dr_is_listed(name, "tables stores places")) {
        dr_str_addf(out, "\n%s:", label_of(name, (char[WORD_BYTES]){}));
    }
    dr_print_columns(column, count, json_array_size(list), fill_row, list, out);
}

json_t *dr_certificate_verdict(struct dr_queue *q, int64_t op_id)
{
    static const char *const keys[] = {
        "verified",          "result",        "still_found",     "not_searched",
        "partly_searched",   "refused",       "outside",         "stores_verified",
        "stores_result",     "unreviewed",    "not_found_again", "open_links",
        "settled_by",        "settled_at",    "settled_note",    "tier_files",
        "unerased_archives", "people_missing"};
    struct dr_err ignored = {};
    json_t *facts = nullptr, *verdict = nullptr;
    if (dr_certificate_read(q, op_id, &facts, &ignored) == DR_OK &&
        json_object_get(facts, "people") != nullptr) {
        verdict = json_object();
    }
    for (size_t i = 0; verdict != nullptr && i < sizeof keys / sizeof keys[0]; i++) {
        (void)json_object_set(verdict, keys[i], json_object_get(facts, keys[i]));
    }
    struct dr_erasure e;
    if (verdict != nullptr && dr_queue_erasure(q, op_id, &e, &ignored) == DR_OK &&
        e.covered_by != 0) {
        dr_json_put(&verdict, "settled_by_operation", json_integer(e.covered_by));
    }
    json_decref(facts);
    return verdict;
}

bool dr_certificate_is_verified_in_stores(const json_t *facts)
{
    return dr_json_get_flag(facts, "verified") || dr_json_get_flag(facts, "stores_verified");
}

void dr_certificate_print_verdict(json_t *verdict, struct dr_str *out)
{
    dr_str_addf(out, "%s\n", verdict_of(verdict));
    DR_JSON_MEMBERS (key, value, verdict) {
        if (json_array_size(value) > 0) {
            print_list(key, value, out);
        } else if (strcmp(key, "stores_result") == 0) {
            dr_str_addf(out, "In the stores: %s\n", json_string_value(value));
        }
    }
}

/* The plan and the closing line of a verified purge with children say the same. */
static bool is_routine(const json_t *facts, const char *key)
{
    return json_object_get(facts, "chosen") != nullptr && dr_json_get_flag(facts, "verified") &&
           dr_is_listed(key, "operation note database schema selection started ended "
                             "archived_for_rollback chosen deleted verified");
}

bool dr_certificate_print(struct dr_queue *q, int64_t op_id, bool with_zeros, struct dr_str *out)
{
    char word[WORD_BYTES];
    struct dr_err ignored = {};
    DR_AUTO(json) json_t *facts = nullptr;
    if (dr_certificate_read(q, op_id, &facts, &ignored) != DR_OK || facts == nullptr) {
        return false;
    }
    dr_str_addf(out, "%-*s", LABEL_WIDTH, "certificate");
    if (dr_queue_is_shared(q)) {
        dr_str_add(out, "in the state; every daemon's page has it for printing\n");
    } else {
        dr_str_addf(out, "%s/%s\n", dr_queue_data_dir(q), name_of(op_id, "html", word));
    }
    DR_JSON_MEMBERS (key, value, facts) {
        if (!with_zeros && is_routine(facts, key)) {
            continue;
        }
        const bool is_totals = dr_is_listed(key, "tables stores places");
        for (size_t i = json_array_size(value); !with_zeros && is_totals && i-- > 0;) {
            if (is_zero_row(json_array_get(value, i))) {
                (void)json_array_remove(value, i);
            }
        }
        if (!with_zeros && is_totals) {
            drop_zero_columns(value);
        }
        if (json_array_size(value) > 0) {
            print_list(key, value, out);
            continue;
        }
        if (!with_zeros && !json_is_string(value) && !json_is_boolean(value) &&
            json_integer_value(value) == 0) { /* also null, and an empty list */
            continue;
        }
        dr_str_addf(out, "%-*s", LABEL_WIDTH, label_of(key, word));
        dr_print_lines(out, text_of(value, word));
        dr_str_addc(out, '\n');
    }
    return true;
}
