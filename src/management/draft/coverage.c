/* SPDX-License-Identifier: Apache-2.0 */
/* Finds what maps leave out: tables that look personal, and columns that may name a person. Any
 * thread.
 *
 * A check that passes must go on passing while the map and the schema stay the same. So a new way
 * to find something gives a warning, unless "fail_on" asks for its type. */
#include <sys/stat.h>

#include "base/named.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/privacy/subject/review.h"
#include "engine/privacy/subject/store.h"
#include "management/draft/draft_private.h"
#include "obs/log.h"

constexpr size_t URL_BYTES = 4096;

struct check {
    const struct dr_coverage_query *query;
    json_t *seen; /* [url, database] of what has been checked */
    json_t *findings, *warnings;
    json_int_t tables, covered, excused;
    json_t *remarks, *warning_remarks; /* the same for people; see remarks.c */
    json_t *reviewed; /* {"STORE DATABASE TABLE": false} for changed tables, and {STORE: true} */
};

/* The store that is being looked at. */
struct site {
    const char *name, *url, *database;
    json_t *outline, *named;
    const struct draft_indexes *indexes; /* once the outline is marked */
};

static bool is_same_store(const char *a, const char *b)
{
    char x[URL_BYTES], y[URL_BYTES];
    (void)snprintf(x, sizeof x, "%.*s", (int)dr_named_url_bytes(a), a);
    (void)snprintf(y, sizeof y, "%.*s", (int)dr_named_url_bytes(b), b);
    if (dr_url_is_file(x) && dr_url_is_same_engine(x, y)) {
        struct stat first, second;
        return stat(dr_url_file(x), &first) == 0 && stat(dr_url_file(y), &second) == 0 &&
               first.st_dev == second.st_dev && first.st_ino == second.st_ino;
    }
    return strcmp(x, y) == 0 || dr_url_is_same_location(x, y);
}

static bool has_type(const json_t *types, const char *type)
{
    return dr_json_lists(types, type) || dr_json_lists(types, "all");
}

static bool is_requested(const struct check *c, const char *type)
{
    bool fails = has_type(c->query->fail_on, type);
    for (size_t i = 0; !fails && i < c->query->map_count; i++) {
        fails = has_type(c->query->map[i]->fail_on, type);
    }
    return fails;
}

/* Takes `columns`. Returns the list that the finding's remark belongs in. */
static json_t *add_finding(struct check *c, const char *type, bool fails, const char *store,
                           const char *database, const char *table, json_t *columns,
                           const char *place)
{
    dr_json_push(fails ? &c->findings : &c->warnings,
                 json_pack("{s:s, s:s, s:s?, s:s?, s:o, s:s?}", "type", type, "store", store,
                           "database", database, "table", table, "columns", columns, "place",
                           place));
    return fails ? c->remarks : c->warning_remarks;
}

static void add_question(struct check *c, const char *where, const char *question)
{
    DR_AUTO(free)
    char *line = dr_asprintf("%s: decide this, then remove \"review\": %s", where, question);
    draft_remarks_add_line(c->remarks, line);
}

/* The table of a place in this store, or NULL. */
static json_t *table_of(const struct site *s, const struct dr_subject_place *p)
{
    return p->table != nullptr && is_same_store(p->url, s->url)
               ? draft_find_table(s->outline, p->database, p->table)
               : nullptr;
}

/* A place that only clears its own lookup names the columns under "mentions". */
static void mark_mentions(struct check *c, const struct site *s, const struct dr_subject_place *p)
{
    DR_JSON_EACH (link, links_of(table_of(s, p))) {
        DR_JSON_EACH (column, columns_of(link)) {
            if (draft_is_among(p->mentions, column) && !dr_json_get_flag(link, "is_owner")) {
                set_mark(link, "is_mention", true);
            }
        }
    }
}

/* Marks what the lookups compare. Returns whether every row has a person that they find it by. */
static bool mark_lookups(const json_t *table, const struct dr_subject_place *p)
{
    bool is_owned =
        p->root == nullptr &&
        (p->people != nullptr ? json_is_true(p->people) : dr_guess_contains_people(p->table));
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        bool is_total = true;
        for (uint32_t k = 0; k < p->lookup[i].term_count; k++) {
            char name[URL_BYTES];
            const struct dr_subject_term *t = &p->lookup[i].term[k];
            dr_copy_text(name, sizeof name, t->field != nullptr ? t->field : "");
            if (draft_column(table, name) == nullptr) { /* a JSON path */
                name[strcspn(name, ".")] = '\0';
            }
            json_t *column = draft_column(table, name);
            set_mark(t->is_constant ? nullptr : column, "is_searched", true);
            is_total = is_total && !t->is_constant && draft_is_required(table, name) &&
                       !dr_guess_is_email(table, column);
        }
        is_owned = is_owned || is_total;
    }
    return is_owned;
}

/* MongoDB makes a collection at its first write, so it may well be absent. */
static void mark_place(struct check *c, const struct site *s, const struct dr_subject_place *p)
{
    const bool has_all_schemas =
        s->database[0] == '\0' && dr_sql_has_schemas(draft_store(s->outline)->sql);
    const char *here = s->database[0] != '\0' ? s->database : database_of(s->outline);
    const char *home = p->database != nullptr ? p->database : database_of(s->outline);
    json_t *table = table_of(s, p);
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        const struct dr_subject_lookup *l = &p->lookup[i];
        const json_t *source = l->source != nullptr ? table_of(s, l->source) : nullptr;
        set_mark(draft_column(source, l->term[0].piece[0].text), "is_source", true);
    }
    const bool only_mentions = p->link != nullptr && p->link->proposed == DR_SUBJECT_MENTION;
    if (table != nullptr && (p->is_table_rule || only_mentions)) {
        (void)mark_lookups(table, p);
    } else if (table != nullptr && (p->root == nullptr || !dr_json_get_flag(table, "is_placed"))) {
        json_decref(draft_reach(s->outline, table, mark_lookups(table, p)));
    } else if (table == nullptr && p->link == nullptr &&
               (p->traits->is_sql || draft_store(s->outline)->outline == DR_OUTLINE_GROUPS) &&
               is_same_store(p->url, s->url) && (has_all_schemas || strcmp(home, here) == 0)) {
        add_finding(c, "missing", true, s->name, home, p->table, json_array(), p->where);
        DR_AUTO(str) struct dr_str line = {};
        dr_str_addf(&line, "%s: there is no table ", p->where);
        draft_add_name(&line, p->table);
        dr_str_addf(&line, " in %s", s->name);
        draft_remarks_add_line(c->remarks, line.data);
    }
}

static void note_name(struct check *c, const struct site *s, const struct dr_subject_place *p)
{
    if (p->table != nullptr && is_same_store(p->url, s->url)) {
        (void)json_object_set(s->named, p->table, json_true());
    }
}

static void for_each_place(struct check *c, const struct site *s,
                           void (*mark)(struct check *, const struct site *,
                                        const struct dr_subject_place *))
{
    for (size_t i = 0; i < c->query->map_count; i++) {
        for (uint32_t k = 0; k < c->query->map[i]->place_count; k++) {
            mark(c, s, c->query->map[i]->place[k]);
        }
    }
}

/* Whether `name`, a key of "not_personal", means this store. */
static bool names_store(const struct dr_subject_map *m, const char *name, const struct site *s)
{
    DR_AUTO(free) char *record = nullptr;
    bool is_it = strcmp(name, s->name) == 0;
    for (uint32_t i = 0; !is_it && i < m->place_count; i++) {
        is_it = strcmp(m->place[i]->store, name) == 0 && is_same_store(m->place[i]->url, s->url);
    }
    const char *own = dr_json_get_text(json_object_get(m->json, "stores"), name);
    name = own != nullptr ? own : name;
    if (!is_it && dr_named_record(name, &record, nullptr) == DR_OK) {
        is_it = is_same_store(record != nullptr ? record : name, s->url);
    }
    return is_it;
}

/* What TABLE or TABLE.COLUMN names, or NULL. MongoDB's fields have dots of their own. */
static json_t *find_excused(const struct site *s, const char *given)
{
    char name[URL_BYTES];
    const json_t *first = json_array_get(json_object_get(s->outline, "tables"), 0);
    const char *database = draft_store(s->outline)->sql == nullptr ? database_of(first) : nullptr;
    dr_copy_text(name, sizeof name, given);
    for (char *end = name + strlen(name); end != nullptr; end = strrchr(name, '.')) {
        const char *rest = given + (end - name);
        *end = '\0';
        json_t *table = draft_find_table(s->outline, nullptr, name);
        table = table != nullptr ? table : draft_find_table(s->outline, database, name);
        if (table != nullptr) {
            return *rest == '\0' ? table : draft_column(table, rest + 1);
        }
    }
    return nullptr;
}

static void mark_excuses(const struct site *s, const struct dr_subject_map *m)
{
    const char *store, *name;
    json_t *reasons, *reason;
    json_object_foreach((json_t *)m->not_personal, store, reasons)
    {
        json_object_foreach(names_store(m, store, s) ? reasons : nullptr, name, reason)
        {
            set_mark(find_excused(s, name), "is_excused", true);
        }
    }
}

/* False for a materialized view, and for a table whose only sign is a column like "id_user". */
static bool is_plainly_personal(const json_t *table, const json_t *names)
{
    bool is_plain = false;
    for (size_t i = 0; !is_plain && i < json_array_size(names); i++) {
        const json_t *column = draft_column(table, json_string_value(json_array_get(names, i)));
        is_plain = strncasecmp(name_of(column), "id", 2) != 0 || !dr_guess_names_a_person(column);
    }
    return is_plain && !dr_json_get_flag(table, "is_view");
}

static void report_links(struct check *c, const struct site *s, const json_t *findings)
{
    DR_JSON_EACH (row, findings) {
        const char *where = dr_json_get_text(row, "where"), *type = dr_json_get_text(row, "type");
        const bool fails = dr_json_get_flag(row, "fails") || is_requested(c, type);
        json_t *remarks =
            add_finding(c, type, fails, s->name, database_of(row), dr_json_get_text(row, "table"),
                        json_incref((json_t *)columns_of(row)), where);
        DR_AUTO(str) struct dr_str name = {};
        draft_add_name(&name, dr_json_get_text(row, "link"));
        draft_remarks_add(remarks, &(struct draft_remark){.store = s->name,
                                                          .where = where,
                                                          .name = name.data,
                                                          .text = dr_json_get_text(row, "text")});
    }
}

/* The store's URL in the map, or NULL. */
static const char *url_in(const struct dr_subject_map *m, const struct site *s)
{
    for (uint32_t i = 0; i < m->place_count; i++) {
        if (m->place[i]->traits->is_sql && is_same_store(m->place[i]->url, s->url)) {
            return m->place[i]->url;
        }
    }
    return nullptr;
}

static void mark_maps(struct check *c, const struct site *s)
{
    const struct dr_coverage_query *q = c->query;
    DR_AUTO(json) json_t *findings = json_array();
    for (size_t i = 0; i < q->map_count; i++) {
        draft_mark_links(s->outline, q->map[i], url_in(q->map[i], s), findings);
    }
    for_each_place(c, s, mark_mentions);
    for_each_place(c, s, mark_place);
    for (size_t i = 0; i < q->map_count; i++) {
        mark_excuses(s, q->map[i]);
    }
    draft_find_undecided(s->outline, findings);
    report_links(c, s, findings);
}

/* `columns` are those that look personal. Without any, it is a warning. */
static void report_unmapped(struct check *c, const struct site *s, const json_t *table,
                            json_t *columns)
{
    DR_AUTO(str) struct dr_str name = {};
    draft_add_table(&name, s->outline, table);
    struct draft_remark remark = {
        .store = s->name, .name = name.data, .text = "is in no map, so erasures leave it as it is"};
    bool fails = false;
    if (columns == nullptr || json_array_size(columns) > 0) {
        fails = is_plainly_personal(table, columns) || is_requested(c, "unmapped");
        remark.columns = columns;
        remark.text = dr_json_get_flag(table, "is_view") ? "is a materialized view, and has"
                                                         : "is in no map, but has";
    }
    draft_remarks_add(add_finding(c, "unmapped", fails, s->name, database_of(table), name_of(table),
                                  json_incref(columns), nullptr),
                      &remark);
}

static void report_doubt(struct check *c, const struct site *s, const json_t *table,
                         const char *column, const struct draft_doubt *doubt)
{
    const bool fails = is_requested(c, doubt->type);
    DR_AUTO(str) struct dr_str name = {};
    draft_add_column(&name, s->outline, table, column);
    const struct draft_remark remark = {.store = s->name,
                                        .name = name.data,
                                        .text = doubt->text,
                                        .may_be_cut = doubt->is_searched && !fails};
    draft_remarks_add(add_finding(c, doubt->type, fails, s->name, database_of(table),
                                  name_of(table), json_pack("[s]", column), nullptr),
                      &remark);
}

static void judge(struct check *c, const struct site *s, const json_t *table)
{
    DR_AUTO(json) json_t *columns = draft_personal_columns(table);
    DR_AUTO(free) char *key = dr_asprintf("%s %s %s", s->name, database_of(table), name_of(table));
    const bool is_reviewed =
        dr_json_get_flag(c->reviewed, s->name) && !json_object_get(c->reviewed, key);
    const bool is_excused = dr_json_get_flag(table, "is_excused");
    const bool looks_personal = columns == nullptr || json_array_size(columns) > 0;
    c->tables++;
    if (dr_json_get_flag(table, "is_placed")) {
        c->covered++;
    } else if (is_excused) {
        c->excused++;
    } else if (looks_personal || (c->query->schemas != nullptr && !is_reviewed)) {
        report_unmapped(c, s, table, columns);
    }
    DR_JSON_EACH (column, is_excused ? nullptr : columns_of(table)) {
        const struct draft_doubt *doubt = draft_doubt_about(s->indexes, table, column);
        if (doubt != nullptr && (!is_reviewed || is_requested(c, doubt->type))) {
            report_doubt(c, s, table, name_of(column), doubt);
        }
    }
}

/* Whether this database of this store has been checked. Notes that it has. */
static bool is_repeat(struct check *c, const char *url, const char *database)
{
    DR_JSON_EACH (seen, c->seen) {
        if (strcmp(json_string_value(json_array_get(seen, 1)), database) == 0 &&
            is_same_store(json_string_value(json_array_get(seen, 0)), url)) {
            return true;
        }
    }
    dr_json_push(&c->seen, json_pack("[ss]", url, database));
    return false;
}

/* `database` "": all that the URL leads to. */
static enum dr_code check_store(struct check *c, const char *name, const char *url,
                                const char *database, struct dr_err *err)
{
    struct site s = {.name = name, .url = url, .database = database};
    if (is_repeat(c, url, database)) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *named = s.named = json_object();
    for_each_place(c, &s, note_name);
    const struct dr_draft_source source = {url, database, .named = named};
    const enum dr_code rc = draft_read(&source, false, &s.outline, err);
    if (rc != DR_OK) {
        dr_wrap(err, "%s", name);
    } else if (database[0] != '\0' || !is_repeat(c, url, database_of(s.outline)) ||
               database_of(s.outline)[0] == '\0') {
        const json_t *tables = json_object_get(s.outline, "tables");
        mark_maps(c, &s);
        DR_AUTO(draft_indexes) struct draft_indexes indexes = draft_indexes_of(s.outline);
        s.indexes = &indexes;
        for (size_t i = 0; i < json_array_size(tables); i++) {
            judge(c, &s, json_array_get(tables, i));
        }
    }
    json_decref(s.outline);
    return rc;
}

static enum dr_code check_place(struct check *c, const struct dr_subject_place *p,
                                struct dr_err *err)
{
    if (p->review != nullptr) {
        add_finding(c, "review", true, p->store, p->database, p->table, json_array(), p->where);
        add_question(c, p->where, p->review);
    }
    if (p->traits->has_outline && !p->traits->is_sql) {
        return check_store(c, p->store, p->url, dr_or_empty(p->database), err);
    }
    if (!p->traits->is_sql) {
        return DR_OK;
    }
    DR_TRY(check_store(c, p->store, p->url, "", err));
    return p->database != nullptr && dr_store_describe(p->url)->identity.is_server_wide
               ? check_store(c, p->store, p->url, p->database, err)
               : DR_OK;
}

static enum dr_code check_source(struct check *c, const struct dr_draft_source *source,
                                 struct dr_err *err)
{
    char shown[URL_BYTES];
    DR_AUTO(free) char *record = nullptr;
    DR_TRY(dr_named_record(source->url, &record, err));
    return check_store(c, dr_url_redact(source->url, shown, sizeof shown),
                       record != nullptr ? record : source->url,
                       source->database != nullptr ? source->database : "", err);
}

/* Adds rows of struct dr_review. */
static void add_rows(struct check *c, const json_t *rows, const char *type, bool fails,
                     const char *what)
{
    DR_JSON_EACH (row, rows) {
        const char *store = dr_json_get_text(row, "store"), *table = dr_json_get_text(row, "table");
        DR_AUTO(free) char *key = dr_asprintf("%s %s %s", store, database_of(row), table);
        json_t *remarks = add_finding(c, type, fails, store, database_of(row), table,
                                      json_incref((json_t *)columns_of(row)), nullptr);
        set_mark(c->reviewed, key, false);
        DR_AUTO(str) struct dr_str name = {};
        dr_str_addf(&name, "%s.", database_of(row));
        draft_add_name(&name, table);
        draft_remarks_add(remarks, &(struct draft_remark){.store = store,
                                                          .name = name.data,
                                                          .text = what,
                                                          .columns = columns_of(row)});
    }
}

static enum dr_code check_review(struct check *c, const struct dr_subject_map *m,
                                 const struct dr_subject_place *p, struct dr_err *err)
{
    static const char changed[] = "has columns that are new or changed since the review:";
    DR_AUTO(review) struct dr_review found = {};
    DR_AUTO(json) json_t *scope = dr_review_scope(m, p);
    if (scope == nullptr) {
        return DR_OK;
    }
    const enum dr_code rc = dr_review_compare(p->url, scope, &found, err);
    if (rc != DR_OK) {
        dr_wrap(err, "%s", p->store);
        return rc;
    }
    if (m->reviewed != nullptr) {
        set_mark(c->reviewed, p->store, true);
        add_rows(c, found.unreviewed, "unreviewed", c->query->schemas == nullptr, changed);
        add_rows(c, found.unrelated, "changed",
                 c->query->schemas == nullptr && is_requested(c, "changed"), changed);
    }
    if (m->reviewed == nullptr || c->query->schemas != nullptr) {
        add_rows(c, found.unmasked, "unmasked", false, "keeps these columns in masked rows:");
    }
    (void)json_object_set(c->query->schemas, p->store, found.schema);
    return DR_OK;
}

/* Once for each entry, whose links stand together. */
static void report_reviews(struct check *c, const struct dr_subject_map *m)
{
    for (uint32_t i = 0; i < m->link_count; i++) {
        const struct dr_subject_link *link = &m->link[i];
        if (link->review != nullptr && (i == 0 || link[-1].review != link->review)) {
            add_finding(c, "review", true, link->store, nullptr, link->table,
                        json_pack("[s]", link->column), link->where);
            add_question(c, link->where, link->review);
        }
    }
}

static enum dr_code check_all(struct check *c, struct dr_err *err)
{
    const struct dr_coverage_query *q = c->query;
    for (size_t i = 0; i < q->map_count; i++) {
        for (uint32_t k = 0; k < q->map[i]->place_count; k++) {
            DR_TRY(check_review(c, q->map[i], q->map[i]->place[k], err));
            DR_TRY(check_place(c, q->map[i]->place[k], err));
        }
        report_reviews(c, q->map[i]);
        DR_AUTO(json) json_t *changed = dr_review_compare_places(q->map[i]);
        add_rows(c, changed, "unreviewed", q->schemas == nullptr,
                 "was added, removed or changed since the review:");
        if (q->schemas != nullptr) {
            DR_TRY(dr_json_set(q->schemas, DR_REVIEW_PLACES, dr_review_places(q->map[i]), err));
        } else if (q->map[i]->reviewed == nullptr) {
            DR_AUTO(free) char *line = dr_asprintf(DR_REVIEW_IS_MISSING, q->map[i]->name);
            draft_remarks_add_line(c->warning_remarks, line);
        }
    }
    for (size_t i = 0; i < q->source_count; i++) {
        DR_TRY(check_source(c, &q->source[i], err));
    }
    return c->tables == 0 && json_array_size(c->findings) == 0
               ? dr_fail(err, DR_NOT_FOUND,
                         "there is nothing to check: no SQL or MongoDB store of the maps has a "
                         "table; name one with --url")
               : DR_OK;
}

enum dr_code dr_draft_check_maps(const struct dr_coverage_query *query, json_t **out,
                                 struct dr_str *text_out, struct dr_str *warnings_out,
                                 struct dr_err *err)
{
    struct check c = {.query = query,
                      .seen = json_array(),
                      .reviewed = json_object(),
                      .findings = json_array(),
                      .warnings = json_array(),
                      .remarks = json_array(),
                      .warning_remarks = json_array()};
    enum dr_code rc = check_all(&c, err);
    *out = nullptr;
    if (rc == DR_OK) {
        draft_remarks_print(c.warning_remarks, query->is_verbose, warnings_out);
        draft_remarks_print(c.remarks, query->is_verbose, text_out);
        dr_str_addf(text_out,
                    "tables: %lld, in a map: %lld, marked as not personal: %lld, findings: %zu\n",
                    (long long)c.tables, (long long)c.covered, (long long)c.excused,
                    json_array_size(c.findings));
        *out = json_pack("{s:I, s:I, s:I, s:O, s:O}", "tables", c.tables, "covered", c.covered,
                         "not_personal", c.excused, "findings", c.findings, "warnings", c.warnings);
        rc = *out == nullptr ? dr_fail_text(err) : DR_OK;
    }
    json_decref(c.findings);
    json_decref(c.warnings);
    json_decref(c.remarks);
    json_decref(c.warning_remarks);
    json_decref(c.seen);
    json_decref(c.reviewed);
    return rc;
}
