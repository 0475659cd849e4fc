/* SPDX-License-Identifier: Apache-2.0 */
/* Drafts a subject map: the table of people with its children, then the tables that name a person
 * without a foreign key. A table that has been written gets the mark "is_placed". Any thread. */
#include <ctype.h>

#include "base/named.h"
#include "care/draft/draft_private.h"

enum { NAME_BYTES = 200, NUMBER_BYTES = 16 };

static const char heading[] =
    "# A draft by `drover subject map`, from foreign keys and the names of columns. Read every\n"
    "# place, and choose delete, mask or keep. Add caches, files and other stores. Then:\n"
    "#   drover subject check --map FILE\n"
    "#   drover subject find --map FILE IDENTITY=VALUE\n";

struct drafter {
    const json_t *outline;
    const char *store;
    json_t *people;         /* the main table, or NULL */
    const char *people_key; /* its key of one column, or NULL */
    char people_place[NAME_BYTES + NUMBER_BYTES];
    char id_identity[DR_GUESS_WORD_BYTES + sizeof "_id"];
    json_t *used; /* names of places */
    struct dr_str places;
    bool has_email, has_id; /* the identities that places use */
};

static const json_t *columns_of(const json_t *table)
{
    return json_object_get(table, "columns");
}

static bool has_email(const json_t *table)
{
    bool is_found = false;
    for (size_t i = 0; i < json_array_size(columns_of(table)); i++) {
        is_found = is_found || dr_guess_is_email(json_array_get(columns_of(table), i));
    }
    return is_found;
}

static json_t *choose_people(const json_t *tables)
{
    json_t *best = NULL;
    size_t best_score = 0;
    for (size_t i = 0; i < json_array_size(tables); i++) {
        json_t *t = json_array_get(tables, i);
        const size_t signs = 2 * (size_t)dr_guess_holds_people(name_of(t)) + has_email(t) +
                             (has_email(t) && dr_outline_has_word(name_of(t), "account accounts"));
        const size_t score =
            signs * DR_OUTLINE_TABLES_MAX + json_array_size(json_object_get(t, "children"));
        if (signs > 1 && score > best_score && !draft_is_ours(t)) {
            best = t;
            best_score = score;
        }
    }
    return best;
}

static void mark_placed(struct drafter *d, json_t *table)
{
    d->places.is_short |= json_object_set_new(table, "is_placed", json_true()) != 0;
}

/* Writes "NAME:" with a name that no other place has, and leaves it in `name`. */
static void add_place_name(struct drafter *d, const char *indent, json_t *table,
                           char name[NAME_BYTES + NUMBER_BYTES])
{
    size_t length = 0;
    for (const char *at = name_of(table); *at != '\0' && length < NAME_BYTES; at++) {
        name[length++] = isalnum((unsigned char)*at) ? *at : '_';
    }
    name[length] = '\0';
    for (unsigned n = 2; json_object_get(d->used, name) != NULL; n++) {
        (void)snprintf(name + length, NUMBER_BYTES, "_%u", n);
    }
    dr_json_put(&d->used, name, json_true());
    mark_placed(d, table);
    dr_str_add(&d->places, indent);
    draft_add_name(&d->places, name);
    dr_str_add(&d->places, ":\n");
}

static void add_action(struct drafter *d, const char *indent, const json_t *table)
{
    const bool is_record = dr_outline_has_word(
        name_of(table), "invoice invoices payment payments transaction transactions ledger "
                        "receipt receipts refund refunds audit audits consent consents");
    dr_str_addf(&d->places, "%saction: delete%s\n", indent,
                is_record ? "  # the law may require these: consider mask or keep" : "");
}

/* Deleting such a row would take the data of many people with it. */
static bool is_shared(const json_t *table)
{
    char word[DR_GUESS_WORD_BYTES];
    return dr_outline_has_word(dr_guess_singular(name_of(table), word),
                               "organization organisation org company companie team tenant "
                               "workspace group project shop store supplier vendor");
}

static const json_t *column_named(const json_t *table, const char *name)
{
    for (size_t i = 0; i < json_array_size(columns_of(table)); i++) {
        if (strcmp(name_of(json_array_get(columns_of(table), i)), name) == 0) {
            return json_array_get(columns_of(table), i);
        }
    }
    return NULL;
}

static const char *first_column(const json_t *link)
{
    const char *name = json_string_value(json_array_get(json_object_get(link, "columns"), 0));
    return name != NULL ? name : "";
}

/* A mention that may be NULL is cut. */
static void add_mention(struct drafter *d, const char *indent, const json_t *table,
                        const char *column)
{
    dr_str_addf(&d->places,
                "%s# These rows seem to belong to others, and only mention the person.\n", indent);
    if (is_marked(column_named(table, column), "is_nullable")) {
        dr_str_addf(&d->places, "%saction: mask\n%smask: {", indent, indent);
        draft_add_name(&d->places, column);
        dr_str_add(&d->places, ": null}\n");
    } else {
        dr_str_addf(&d->places, "%saction: keep\n%sreason: not decided yet\n", indent, indent);
    }
}

static bool is_of_others(const json_t *child, const json_t *link)
{
    return dr_guess_is_mention(first_column(link)) || is_shared(child);
}

static void add_child(struct drafter *d, const json_t *root, json_t *child, const json_t *parent,
                      const json_t *link)
{
    static const char indent[] = "        ";
    char name[NAME_BYTES + NUMBER_BYTES];
    dr_str_add(&d->places, "      # by ");
    draft_add_name(&d->places, first_column(link));
    dr_str_add(&d->places, " to ");
    draft_add_table(&d->places, d->outline, parent);
    dr_str_addc(&d->places, '\n');
    add_place_name(d, "      ", child, name);
    if (strcmp(database_of(child), database_of(root)) != 0) {
        draft_add_key(&d->places, indent, "database", database_of(child));
    }
    if (strcmp(name, name_of(child)) != 0) {
        draft_add_key(&d->places, indent, "table", name_of(child));
    }
    if (is_of_others(child, link)) {
        add_mention(d, indent, child, first_column(link));
    } else {
        add_action(d, indent, child);
    }
}

/* Breadth first; `queue` grows meanwhile. Mentions come last, so that a table which the person also
 * owns rows of is listed as theirs. */
static void add_children(struct drafter *d, json_t *root)
{
    json_t *queue = json_pack("[O]", root);
    bool has_heading = false;
    for (int pass = 0; pass < 2; pass++) {
        for (size_t i = 0; i < json_array_size(queue); i++) {
            const json_t *parent = json_array_get(queue, i);
            const json_t *children = json_object_get(parent, "children");
            for (size_t k = 0; queue != NULL && k < json_array_size(children); k++) {
                const json_t *link = json_object_get(json_array_get(children, k), "link");
                json_t *child = draft_child(d->outline, json_array_get(children, k));
                if (is_marked(child, "is_placed") || is_marked(link, "is_reset") ||
                    is_of_others(child, link) != (pass == 1)) {
                    continue;
                }
                dr_str_add(&d->places, has_heading ? "" : "    children:\n");
                has_heading = true;
                add_child(d, root, child, parent, link);
                if (pass == 0) {
                    dr_json_push(&queue, json_incref(child));
                }
            }
        }
    }
    d->places.is_short |= queue == NULL;
    json_decref(queue);
}

static void add_term(struct dr_str *terms, const char *column, const char *source)
{
    dr_str_add(terms, "      - ");
    draft_add_name(terms, column);
    dr_str_add(terms, ": ");
    draft_add_name(terms, source);
    dr_str_addc(terms, '\n');
}

/* The columns by which a person is found in the table. */
static void find_terms(struct drafter *d, const json_t *table, struct dr_str *terms)
{
    const bool has_key = d->people_key != NULL;
    char *by_key = has_key ? dr_asprintf("%s.%s", d->people_place, d->people_key) : NULL;
    terms->is_short = has_key && by_key == NULL;
    for (size_t i = 0; i < json_array_size(columns_of(table)) && !terms->is_short; i++) {
        const json_t *column = json_array_get(columns_of(table), i);
        const char *name = name_of(column);
        if (dr_guess_is_mention(name)) {
            continue;
        }
        if (dr_guess_is_email(column)) {
            add_term(terms, name, "email");
            d->has_email = true;
        } else if (table == d->people ? has_key && strcmp(name, d->people_key) == 0
                                      : d->people == NULL && dr_guess_refers_to(column, "user")) {
            add_term(terms, name, d->id_identity);
            d->has_id = true;
        } else if (table != d->people && has_key && !draft_is_reset(table, name) &&
                   dr_guess_refers_to(column, name_of(d->people))) {
            add_term(terms, name, by_key);
        }
    }
    dr_free(by_key);
}

static void add_place(struct drafter *d, json_t *table)
{
    char own[NAME_BYTES + NUMBER_BYTES];
    char *name = table == d->people ? d->people_place : own;
    struct dr_str terms = {0};
    find_terms(d, table, &terms);
    if (terms.len > 0) {
        add_place_name(d, "  ", table, name);
        draft_add_key(&d->places, "    ", "store", d->store);
        draft_add_address(&d->places, "    ", d->outline, table, name);
        dr_str_addf(&d->places, "    find:\n%s", dr_str_text(&terms));
        add_action(d, "    ", table);
        add_children(d, table);
    } else if (table == d->people) {
        d->people = NULL;
    }
    d->places.is_short |= terms.is_short;
    dr_str_fini(&terms);
}

static void add_leftovers(const struct drafter *d, const json_t *tables, struct dr_str *out)
{
    const char *lead = "\n# These look personal, but it is not clear whose rows they hold. Add "
                       "a place for each,\n# or give a reason under not_personal.\n";
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i);
        json_t *columns = draft_personal_columns(table);
        if (json_array_size(columns) > 0 && !is_marked(table, "is_placed")) {
            dr_str_addf(out, "%s#   ", lead);
            draft_add_table(out, d->outline, table);
            draft_add_names(out, ": ", columns);
            dr_str_addc(out, '\n');
            lead = "";
        }
        out->is_short |= columns == NULL;
        json_decref(columns);
    }
}

static void add_places(struct drafter *d, const json_t *tables)
{
    char word[DR_GUESS_WORD_BYTES];
    d->people = choose_people(tables);
    const json_t *key = json_object_get(d->people, "key");
    d->people_key = json_array_size(key) == 1 ? json_string_value(json_array_get(key, 0)) : NULL;
    (void)snprintf(d->id_identity, sizeof d->id_identity, "%s_id",
                   d->people != NULL ? dr_guess_singular(name_of(d->people), word) : "user");
    if (d->people != NULL) {
        add_place(d, d->people);
    }
    d->people_key = d->people != NULL ? d->people_key : NULL;
    /* Parents come first, so that their children are listed below them. */
    for (int pass = 0; pass < 2; pass++) {
        for (size_t i = 0; i < json_array_size(tables); i++) {
            json_t *table = json_array_get(tables, i);
            if (!is_marked(table, "is_placed") && !draft_is_ours(table) && !is_shared(table) &&
                (pass == 1 || json_array_size(json_object_get(table, "parents")) == 0)) {
                add_place(d, table);
            }
        }
    }
}

enum dr_code dr_draft_map(const struct dr_draft_source *source, struct dr_str *out,
                          struct dr_err *err)
{
    const bool is_named = dr_named_is_name(source->url);
    struct drafter d = {.store = is_named ? source->url : "db", .used = json_object()};
    json_t *outline = NULL;
    enum dr_code rc = draft_read(source, false, &outline, err);
    if (rc != DR_OK) {
        goto out;
    }
    d.outline = outline;
    add_places(&d, json_object_get(outline, "tables"));
    if (d.places.is_short || d.used == NULL) {
        rc = dr_fail_nomem(err);
    } else if (d.places.len == 0) {
        rc = dr_fail(err, DR_NOT_FOUND,
                     "no table is called like users or customers, and none has an email or a "
                     "user_id; write the map by hand (docs/erasure.md)");
    } else {
        dr_str_addf(out, "%sidentities: [%s%s%s]\n\n", heading, d.has_email ? "email" : "",
                    d.has_email && d.has_id ? ", " : "", d.has_id ? d.id_identity : "");
        if (!is_named) {
            dr_str_add(out, "stores:\n");
            draft_add_store(out, "  ", d.store, source->url);
            dr_str_addc(out, '\n');
        }
        dr_str_addf(out, "places:\n%s", dr_str_text(&d.places));
        add_leftovers(&d, json_object_get(outline, "tables"), out);
    }
out:
    dr_str_fini(&d.places);
    json_decref(d.used);
    json_decref(outline);
    return rc;
}
