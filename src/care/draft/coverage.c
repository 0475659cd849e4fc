/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the tables that look personal and that no map reaches. Reached tables get the mark
 * "is_placed". Any thread. */
#include <sys/stat.h>

#include "base/named.h"
#include "base/url.h"
#include "care/draft/draft_private.h"
#include "obs/log.h"

enum { URL_BYTES = 4096 };

struct check {
    const struct dr_coverage_query *query;
    json_t *seen; /* [url, database] of what has been checked */
    json_t *findings;
    json_int_t tables, covered, excused;
    struct dr_str *text;
};

/* The store that is being looked at. */
struct site {
    const char *name, *url;
    json_t *outline;
};

static bool is_same_store(const char *a, const char *b)
{
    char x[URL_BYTES], y[URL_BYTES];
    (void)snprintf(x, sizeof x, "%.*s", (int)dr_named_url_bytes(a), a);
    (void)snprintf(y, sizeof y, "%.*s", (int)dr_named_url_bytes(b), b);
    if (strncmp(x, "sqlite:", strlen("sqlite:")) == 0 && dr_url_is_same_engine(x, y)) {
        struct stat first, second;
        return stat(x + strlen("sqlite:"), &first) == 0 &&
               stat(y + strlen("sqlite:"), &second) == 0 && first.st_dev == second.st_dev &&
               first.st_ino == second.st_ino;
    }
    return strcmp(x, y) == 0 || dr_url_is_same_place(x, y);
}

static bool reach(const json_t *outline, json_t *table)
{
    json_t *queue = json_pack("[O]", table);
    for (size_t i = 0; i < json_array_size(queue); i++) {
        json_t *parent = json_array_get(queue, i);
        const json_t *children = json_object_get(parent, "children");
        if (is_marked(parent, "is_placed")) {
            continue;
        }
        if (json_object_set_new(parent, "is_placed", json_true()) != 0) {
            dr_json_push(&queue, NULL);
            break;
        }
        for (size_t k = 0; k < json_array_size(children); k++) {
            const json_t *entry = json_array_get(children, k);
            if (!is_marked(json_object_get(entry, "link"), "is_reset")) {
                dr_json_push(&queue, json_incref(draft_child(outline, entry)));
            }
        }
    }
    const bool is_whole = queue != NULL;
    json_decref(queue);
    return is_whole;
}

static void report_missing(struct check *c, const struct site *s, const struct dr_subject_place *p)
{
    dr_json_push(&c->findings,
                 json_pack("{s:s, s:s, s:s, s:s, s:[], s:s}", "type", "missing", "store", s->name,
                           "database", p->database != NULL ? p->database : database_of(s->outline),
                           "table", p->table, "columns", "place", p->where));
    dr_str_addf(c->text, "%s: there is no table ", p->where);
    draft_add_name(c->text, p->table);
    dr_str_addf(c->text, " in %s\n", s->name);
}

/* MongoDB makes a collection at its first write, so it may well be absent. */
static void mark_places(struct check *c, const struct site *s, const struct dr_subject_map *m,
                        const char *database)
{
    const bool has_all_schemas = database[0] == '\0' && draft_is_engine(s->outline, "postgres");
    const char *here = database[0] != '\0' ? database : database_of(s->outline);
    for (uint32_t i = 0; i < m->place_count; i++) {
        const struct dr_subject_place *p = m->place[i];
        if (p->table == NULL || !is_same_store(p->url, s->url)) {
            continue;
        }
        json_t *table = draft_find_table(s->outline, p->database, p->table);
        const char *home = p->database != NULL ? p->database : database_of(s->outline);
        if (table != NULL) {
            c->text->is_short |= !reach(s->outline, table);
        } else if (p->kind == DR_SUBJECT_SQL && (has_all_schemas || strcmp(home, here) == 0)) {
            report_missing(c, s, p);
        }
    }
}

/* Whether `name`, a key of "not_personal", means this store. */
static bool names_store(const struct dr_subject_map *m, const char *name, const struct site *s)
{
    char *record = NULL;
    bool is_it = strcmp(name, s->name) == 0;
    for (uint32_t i = 0; !is_it && i < m->place_count; i++) {
        is_it = strcmp(m->place[i]->store, name) == 0 && is_same_store(m->place[i]->url, s->url);
    }
    const char *own = json_string_value(json_object_get(json_object_get(m->json, "stores"), name));
    name = own != NULL ? own : name;
    if (!is_it && dr_named_record(name, &record, NULL) == DR_OK) {
        is_it = is_same_store(record != NULL ? record : name, s->url);
    }
    dr_free(record);
    return is_it;
}

static void mark_excuses(struct check *c, const struct site *s, const struct dr_subject_map *m)
{
    const char *store, *name;
    json_t *reasons, *reason;
    json_object_foreach((json_t *)m->not_personal, store, reasons)
    {
        json_object_foreach(names_store(m, store, s) ? reasons : NULL, name, reason)
        {
            json_t *table = draft_find_table(s->outline, NULL, name);
            const json_t *first = json_array_get(json_object_get(s->outline, "tables"), 0);
            if (table == NULL && first != NULL && draft_is_engine(s->outline, "mongodb")) {
                table = draft_find_table(s->outline, database_of(first), name);
            }
            c->text->is_short |= table != NULL && json_object_set(table, "excuse", reason) != 0;
        }
    }
}

static void judge(struct check *c, const struct site *s, const json_t *table)
{
    json_t *columns = draft_personal_columns(table);
    c->tables++;
    if (is_marked(table, "is_placed")) {
        c->covered++;
    } else if (json_string_length(json_object_get(table, "excuse")) > 0) {
        c->excused++;
    } else if (columns == NULL || json_array_size(columns) > 0) {
        dr_json_push(&c->findings, json_pack("{s:s, s:s, s:s, s:s, s:O, s:n}", "type", "unmapped",
                                             "store", s->name, "database", database_of(table),
                                             "table", name_of(table), "columns", columns, "place"));
        dr_str_addf(c->text, "%s: ", s->name);
        draft_add_table(c->text, s->outline, table);
        draft_add_names(c->text, " is in no map, but has ", columns);
        dr_str_addc(c->text, '\n');
    }
    json_decref(columns);
}

/* Whether this database of this store has been checked. Notes that it has. */
static bool is_repeat(struct check *c, const char *url, const char *database)
{
    for (size_t i = 0; i < json_array_size(c->seen); i++) {
        const json_t *seen = json_array_get(c->seen, i);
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
    struct site s = {.name = name, .url = url};
    if (is_repeat(c, url, database)) {
        return DR_OK;
    }
    const struct dr_draft_source source = {url, database};
    const enum dr_code rc = draft_read(&source, false, &s.outline, err);
    if (rc != DR_OK) {
        dr_wrap(err, "%s", name);
    } else if (database[0] != '\0' || !is_repeat(c, url, database_of(s.outline)) ||
               database_of(s.outline)[0] == '\0') {
        const json_t *tables = json_object_get(s.outline, "tables");
        for (size_t i = 0; i < c->query->map_count; i++) {
            mark_places(c, &s, c->query->map[i], database);
            mark_excuses(c, &s, c->query->map[i]);
        }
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
    if (p->kind == DR_SUBJECT_MONGODB) {
        return check_store(c, p->store, p->url, p->database, err);
    }
    if (p->kind != DR_SUBJECT_SQL) {
        return DR_OK;
    }
    const enum dr_code rc = check_store(c, p->store, p->url, "", err);
    return rc == DR_OK && p->database != NULL && strcmp(dr_url_engine(p->url), "mysql") == 0
               ? check_store(c, p->store, p->url, p->database, err)
               : rc;
}

static enum dr_code check_source(struct check *c, const struct dr_draft_source *source,
                                 struct dr_err *err)
{
    char shown[URL_BYTES];
    char *record = NULL;
    enum dr_code rc = dr_named_record(source->url, &record, err);
    if (rc == DR_OK) {
        rc = check_store(c, dr_url_redact(source->url, shown, sizeof shown),
                         record != NULL ? record : source->url,
                         source->database != NULL ? source->database : "", err);
    }
    dr_free(record);
    return rc;
}

static enum dr_code check_all(struct check *c, struct dr_err *err)
{
    const struct dr_coverage_query *q = c->query;
    enum dr_code rc = DR_OK;
    for (size_t i = 0; i < q->map_count; i++) {
        for (uint32_t k = 0; rc == DR_OK && k < q->map[i]->place_count; k++) {
            rc = check_place(c, q->map[i]->place[k], err);
        }
    }
    for (size_t i = 0; rc == DR_OK && i < q->source_count; i++) {
        rc = check_source(c, &q->source[i], err);
    }
    return rc == DR_OK && c->tables == 0 && json_array_size(c->findings) == 0
               ? dr_fail(err, DR_NOT_FOUND,
                         "there is nothing to check: no SQL or MongoDB store of the maps has a "
                         "table; name one with --url")
               : rc;
}

enum dr_code dr_draft_check_maps(const struct dr_coverage_query *query, json_t **out,
                                 struct dr_str *text_out, struct dr_err *err)
{
    struct check c = {
        .query = query, .seen = json_array(), .findings = json_array(), .text = text_out};
    enum dr_code rc = check_all(&c, err);
    *out = NULL;
    if (rc == DR_OK) {
        dr_str_addf(text_out,
                    "tables: %lld, in a map: %lld, marked as not personal: %lld, findings: %zu\n",
                    (long long)c.tables, (long long)c.covered, (long long)c.excused,
                    json_array_size(c.findings));
        *out = text_out->is_short
                   ? NULL
                   : json_pack("{s:I, s:I, s:I, s:O}", "tables", c.tables, "covered", c.covered,
                               "not_personal", c.excused, "findings", c.findings);
        rc = *out == NULL ? dr_fail_nomem(err) : DR_OK;
    }
    json_decref(c.findings);
    json_decref(c.seen);
    return rc;
}
