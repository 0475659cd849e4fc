/* SPDX-License-Identifier: Apache-2.0 */
/* A search for people through the places of a map. It belongs to one thread, and remembers its
 * first failure: later calls do nothing. No message shows a value, since messages reach logs. */
#pragma once

#include "base/set.h"
#include "engine/job/sample.h"
#include "engine/privacy/erasure/erasure.h"
#include "engine/privacy/subject/subject.h"
#include "engine/privacy/tombstones/record.h"
#include "jobs/subject_erase/walk/selection.h"
#include "sql/table/table.h"

#define SUBJECT_ADDRESSES "email" /* the kind of value that the check also finds inside texts */

/* How near a lookup or link brings an item to the people. subject_owners_judge sets it. */
struct subject_weight {
    int distance;
    bool is_owner;     /* another value there names another owner */
    bool names_guests; /* another address there names an owner who has no account */
};

/* What a lookup looks for. A tuple has a text for each term. */
struct subject_values {
    json_t *tuples;
    json_t *people; /* by the id of each tuple: the positions of the people that it names */
    json_t *starts; /* the same by a key, a prefix, or the plain text around a pattern's value */
    bool has_wild_start; /* that text may stand anywhere in a key */
    size_t read;         /* tuples that an SQL table has been asked for */
    struct subject_weight weight;
};

typedef void (*subject_take)(void *arg, json_t *row, const char *id, size_t bytes);

struct subject_rowset { /* zeroed, it is empty */
    struct dr_set ids;
    json_t *rows; /* by the index of an id; null where only the id was read */
};

/* Why traces.c needs a column. The last column of a foreign key adds that key's index. */
enum { SUBJECT_TRACE_KEY_PART, SUBJECT_TRACE_ADDRESS, SUBJECT_TRACE_KEY };

/* A place of the map, or a child table that the map does not list. */
struct subject_site {
    const struct dr_subject_place *place; /* of an unlisted table, its root's */
    struct subject_site *root;            /* itself, if it has lookups */
    size_t index;
    const char *name;
    bool is_listed;
    enum dr_subject_action action;
    enum dr_subject_sharing sharing; /* items that the map keeps need no other decision */
    const char *reason;
    struct dr_sqldb *db;
    const struct dr_sql_table *table;
    /* For each lookup. Keys, patterns and prefixes are gathered in the first of their kind. */
    struct subject_values *values;

    json_t *asked; /* a person's site: the tuples of each lookup that compares its key, from the
                      request */
    size_t *own;   /* a person's site: for each person, the number of their item from 1, or 0 */
    struct dr_set absent; /* requested keys that no item has, each with its person's position */
    const char *joined;   /* a person's site whose keys may be given out again: the column with the
                             time of a row's creation, or NULL */
    struct dr_set names;  /* the fields with the name of its person, or else of a guest */
    struct dr_set fields; /* all paths of the documents that are to be masked */
    struct dr_set not_exported;
    struct dr_set repeating;    /* paths that repeat a masked value, each with its count of items */
    struct dr_set wanted;       /* the paths that other places take values from */
    const char **wanted_by;     /* for each of those, its line in the map */
    struct dr_set traced;       /* the columns that traces.c needs, each with a SUBJECT_TRACE_* */
    struct subject_rowset seen; /* the items that were read; see subject_site_has_looked_up */
    struct dr_set claimed;      /* ids that count as the people's before they are read */
    struct dr_set *withheld;    /* ids that all passes leave out; stand-ins add to it too */
    struct dr_set avoided;      /* ids that this pass has left out */
    json_t *rows;               /* the items that were read, as far as they are needed */
    json_t *gathered;           /* a child: the rows of all sites of its table; or NULL */
    size_t sources_read;        /* a root: how many items its sources had when it was read */
    json_t *keys;               /* their keys, as a job lists them */
    json_t *items;              /* the whole items, for an export */
    json_t *spellings;          /* see dr_subject_selection */
    struct dr_set *blind_paths; /* spellings that may be in use but cannot be searched */
    uint64_t count, held;
    uint64_t going;        /* a child: what the plans of its parents delete */
    uint64_t near_misses;  /* the store takes them for equal, but their text differs */
    uint64_t misfits;      /* values that cannot have the type of their field */
    bool is_looking_up;    /* the rows that it sees now come from lookups, not from links */
    bool is_searched;      /* the people have an identity that leads here */
    bool is_read;          /* otherwise `count` comes from the plans of its jobs */
    bool has_own_job;      /* otherwise it is kept, or goes with its parent */
    bool has_links;        /* some table refers to its own */
    bool is_related;       /* a link leads to its table, or from it */
    bool is_releasing;     /* its mask lets go of rows that are deleted */
    bool is_person;        /* each of its items is one person, whom an identity names */
    bool is_mention;       /* its items are other people's; its mask only clears references */
    bool is_partial;       /* a lookup was left out, because a person lacks its identity */
    bool is_unreached;     /* a rule that no link leads to under its root; results leave it out */
    bool is_under_blocked; /* it has a job only because rows of its parents are blocked */
    uint64_t blocked;      /* rows that stay, although they are the people's; see blockers.c */
    uint64_t shared;       /* items that stay, because they also belong to others */
    uint64_t counted_elsewhere; /* rows in another site's total; see counts.c */

    /* Only in a stand-in, which is not among the search's sites: */
    subject_take take; /* gets the items, which are not kept */
    void *take_arg;
    const json_t *given; /* the items that give its values; NULL: it takes the shared values */
};

/* What happens to the rows that refer to a deleted row. */
enum subject_rule {
    SUBJECT_AS_DECLARED,
    SUBJECT_DELETE,
    SUBJECT_SET_NULL,
    SUBJECT_GONE_BEFORE, /* an earlier job has deleted or masked them; otherwise their parent stays
                          */
};

/* A foreign key, or a link of the map with "to". */
struct subject_reference {
    const struct dr_sql_table *parent, *table;
    const struct dr_sql_foreign_key *key;
    bool is_declared;
    const struct dr_subject_link *decision; /* or NULL */
};

/* A reference from the rows of a site. */
struct subject_link {
    struct subject_site *parent;
    struct subject_site *child; /* NULL: the rows are not the person's */
    const struct dr_sql_table *table;
    const struct dr_sql_foreign_key *key;
    bool is_declared;
    const struct dr_subject_link *decision; /* as in its reference */
    enum dr_subject_meaning meaning;        /* by the decision, unless that cannot be followed */
    enum dr_subject_sharing sharing;        /* by the decision, or else by its table's place */
    enum subject_rule rule;
    bool lacks_rule;   /* an owner, but the only place of its table is about other rows */
    bool strands_rows; /* its rows stay and keep their reference, but their parents go */
    bool is_in_cycle;  /* its rows must go before their parents, but one job takes both */
    bool is_mention;   /* it only names the parent in somebody else's row; `child` may clear it */
    bool is_deferred;  /* an owner, whose rows a place finds by itself */
    bool is_repeated;  /* another partition of the table has the same key */
    size_t followed;   /* rows of the parent */
    json_t *gone_keys; /* tuples of the parents that only archives have, once they are followed */
    struct dr_set personal; /* of a mention: the columns that seem to describe the person */
    struct subject_weight weight;
};

struct subject_table {
    const char *url;
    struct dr_sqldb *db;
    struct dr_sql_table *table;          /* NULL in the entry that owns `db` */
    struct subject_rowset third_parties; /* rows of others that the request touches */
    bool is_followed;                    /* the references to it are listed */
    struct dr_set needed;                /* further columns that each read must give */
    struct dr_set blocked;               /* ids; see blockers.c */
    struct dr_set cleared;        /* ids of the rows that a deletion takes a reference from */
    struct subject_rowset masked; /* by earlier erasures; see earlier_rows.c */
    bool has_lost_masked;         /* one of those is the people's, and cannot be found again */
};

/* A column that holds further identities, or is proposed as one. */
struct subject_identity_column {
    const struct dr_subject_link *decision;
    const struct dr_sql_table *table;
    const char *column, *confirmed_by; /* as in the decision */
};

struct subject_search {
    const struct dr_subject_map *map;
    const json_t
        *people;         /* the run adds the identities in their own items; a value may be a list */
    const json_t *known; /* {IDENTIFIER: [VALUE]} that count as found, or NULL */
    const json_t *recalled;   /* the same from archives; they count unless somebody else has them */
    json_t *archived_shared;  /* {IDENTIFIER: {VALUE: true}} in others' archived items, or NULL */
    const bool *is_on_record; /* of each person: an identifier was erased before; or NULL */
    const json_t *earlier_ops; /* the people's erasures that can be undone, newest first; or NULL */
    struct subject_archives *archives; /* or NULL */
    bool is_erasing, wants_items;
    bool takes_shared;      /* for a legal hold: as if every place had "shared: erase" */
    bool takes_undecided;   /* for a legal hold: a link that may be an owner counts as one */
    bool has_holds;         /* so the plans of jobs may count less than there is */
    bool keeps_connections; /* until subject_tables_close */

    enum dr_code rc;
    struct dr_err err;
    struct dr_arena *arena;
    struct subject_site **site; /* the places first, in their order */
    size_t site_count, site_room;
    struct subject_reference *reference;
    size_t reference_count, reference_room;
    struct subject_link **link;
    size_t link_count, link_room;
    struct subject_identity_column *identity_column;
    size_t identity_column_count, identity_column_room;
    struct subject_table *table;
    size_t table_count, table_room;
    bool *is_found;         /* of each person */
    uint64_t others;        /* other people whose items the request changes or shares */
    uint64_t cleared_again; /* references that a deletion takes from a row after its first */
    json_t *refused;        /* positions from 1 of those whose identifiers lead to two people */
    struct dr_warnings *warnings;
    json_t *left_parents, *other_addresses; /* see traces.c; or NULL */
    struct dr_str updated;                  /* see dr_erasure_list_updated */
    json_t *left_copies;    /* rows of the certificate's "still_found"; see items.c */
    json_t *outside, *sent; /* of each outside place: its row in the certificate; {NAME: [VALUE]} */
    json_t *vacated;        /* {OUTSIDE PLACE: [SELECTION]} that must be empty before a call */
    json_t *decided_links, *open_links, *unused_identities; /* rows of the certificate */
    json_t *taken_identities; /* {FOLDED: {"identity", "value"}} that somebody else has too */
    json_t *former_masks;     /* owns those of the recorded places with older names; or NULL */
    json_t *masks;            /* owns those of the sites that clear mentions */
    json_t *unsearched;       /* rows of the certificate's "not_searched" */

    struct dr_warnings *lasting_warnings; /* those that do not depend on a pass */
    json_t *completed;     /* what `people` points to, if it is not the caller's list */
    json_t *shared_values; /* {IDENTIFIERS: {VALUES: true}} that others have too; joined by "\n" */
    json_t *usable;        /* `recalled`, as far as it was checked and nobody else has it */
    struct erasure_place *recorded; /* by the last call of subject_record */
    struct dr_str joined;           /* for subject_join */
    struct dr_set touched;          /* the people who are counted in `others` */
};

static inline bool subject_ok(const struct subject_search *s)
{
    return s->rc == DR_OK;
}

/* Fails the search unless `is_there`, as for a text that is not UTF-8. Returns whether it goes
 * on. */
static inline bool subject_have(struct subject_search *s, bool is_there)
{
    if (!is_there && subject_ok(s)) {
        s->rc = dr_fail_text(&s->err);
    }
    return is_there && subject_ok(s);
}

/* ---- search.c ---- */

/* The first part of subject_search_prepare: adds a site for each place. Connects to nothing. */
void subject_search_begin(struct subject_search *s);
/* The first part of subject_search_run: fills the sites and links. Reads only the catalogs, and
 * leaves its connections open. The map must have links. */
void subject_search_prepare(struct subject_search *s);
/* Fills a search whose fields down to `has_holds` are set. Only reads the stores; blocks. Closes
 * its connections at the end, unless `keeps_connections` is set. May point s->people to
 * s->completed. */
void subject_search_run(struct subject_search *s);
/* Discards the items, warnings, and withheld and blocked rows of the last run, and reads the stores
 * again, such as after `recalled` was set. Needs `keeps_connections`. */
void subject_search_repeat(struct subject_search *s);
/* Does not close the connections; see subject_tables_close. */
void subject_search_fini(struct subject_search *s);
/* Sets s->rc and s->err, unless the search has failed before. */
void subject_fail(struct subject_search *s, enum dr_code code, const char *fmt, ...)
    DR_PRINTF(3, 4);
/* Takes the result of a call that got &s->err. A failure fails the search, with the site's place in
 * the message and DR_INPUT instead of DR_NOT_FOUND. Returns whether the search goes on. */
bool subject_check(struct subject_search *s, const struct subject_site *site, enum dr_code rc);
/* Both take the reference of `value`, and fail the search if that or the container is NULL. */
void subject_push(struct subject_search *s, json_t *list, json_t *value);
void subject_put(struct subject_search *s, json_t *object, const char *key, json_t *value);
/* The member, borrowed. If it is missing, it is created and added to `object`. */
json_t *subject_member(json_t *object, const char *key, json_t *(*create)(void));
void subject_rowset_add(void *rowset, json_t *row, const char *id, size_t bytes); /* or replaces */
void subject_note_id(void *set, json_t *row, const char *id, size_t bytes);       /* in a dr_set */
void subject_rowset_fini(struct subject_rowset *set);
/* Adds the path to site->wanted, and sets its line in site->wanted_by. */
void subject_site_want(struct subject_site *site, const char *path, const char *where);
/* Appends a site to s->site. NULL after a failure. */
struct subject_site *subject_site_add(struct subject_search *s, const struct dr_subject_place *p);
/* Adds the item to site->seen and site->count, and notes whether a lookup has found it. False if
 * the site has it already, or must leave it out; a withheld id goes to site->avoided. A stand-in
 * only passes the item to its `take`, and returns false. `row` may be NULL. */
bool subject_site_see(struct subject_search *s, struct subject_site *site, const void *id,
                      size_t bytes, json_t *row);
/* Whether a lookup has found the item, and not only a link. */
bool subject_site_has_looked_up(const struct subject_site *site, const char *id, size_t bytes);
/* Reads like `site`, but by the lookups of `p`, and shows the items to `take`. The site keeps none
 * of them, but people may be marked in s->is_found, and the site's `withheld`, `spellings` and
 * `blind_paths` may grow. */
void subject_site_stand_in(struct subject_search *s, const struct subject_site *site,
                           const struct dr_subject_place *p, const json_t *given, subject_take take,
                           void *arg);
/* The items whose values the site gives to other places. Borrowed. */
json_t *subject_source_items(const struct subject_site *site);
/* Forgets the site's items, values and counts, and resets `is_searched` and `is_partial`. Its
 * `withheld` and `claimed` ids stay. */
void subject_site_clear(struct subject_site *site);
/* Makes the values of a root's lookups (subject_values_make), and adds their items to it, without
 * its children. Marks their people in s->is_found. What only shared values find goes to
 * site->avoided. */
void subject_site_read(struct subject_search *s, struct subject_site *site);
bool subject_site_starts_at_identity(const struct subject_site *site);
/* Whether its items lead to the people's own, as those of a table of addresses do. */
bool subject_is_lead(const struct subject_search *s, const struct subject_site *site);
/* Whether a site of the table, which may be NULL, deletes the row. */
bool subject_is_deleted(const struct subject_search *s, const struct dr_sql_table *t,
                        const char *id, size_t bytes);
/* The answer of dr_subject_service.find. NULL if a text is not UTF-8. */
json_t *subject_search_json(const struct subject_search *s);

/* ---- omitted.c ---- */

/* The pending place that would say what happens to the link's rows, or NULL. */
const struct dr_subject_place *subject_pending_place(const struct subject_search *s,
                                                     const struct subject_link *l);
/* After the last pass: warns of the pending places and adds them to s->unsearched. Removes the
 * paths of "not_exported" from the items, and lists them in site->not_exported. An export fails
 * with DR_INPUT if one names a missing column. */
void subject_omit(struct subject_search *s);

/* holds.c: a new list for DR_SUBJECT_HOLDS. Fails the search with DR_UNSUPPORTED if a store cannot
 * hold single items, or as subject_jobs does. */
json_t *subject_holds(struct subject_search *s);
/* outside.c: after the last pass, refills s->outside, s->sent and s->vacated, and warns. Asks the
 * stores who else has the values. An erasure fails with DR_INPUT if a party is not configured. */
void subject_outside_collect(struct subject_search *s);

/* ---- extract.c ---- */

/* Whether it is any type, a string or an integer, rather than an id in hex digits or a boolean. */
static inline bool subject_type_is_plain(enum dr_subject_type type)
{
    return type == DR_SUBJECT_ANY || type == DR_SUBJECT_STRING || type == DR_SUBJECT_INTEGER;
}

/* Appends the texts at a dotted path, through lists, JSON texts and Extended JSON. */
void subject_extract(struct subject_search *s, const json_t *item, const char *path, json_t *texts);
/* Sets the member that is named like the place's "elements" to the list of those that its lookups
 * find, or of the rest if it is a probe. Paths then lead only to these. False if it finds none.
 * Marks their people in s->is_found. For an export, also removes from each element the lists that
 * are other places' "elements". */
bool subject_keep_elements(struct subject_search *s, const struct subject_site *site, json_t *item);
/* If the site, which may be NULL, has a binary column at `path`, turns a value of it into the text
 * that it holds. Returns whether it holds one. */
bool subject_decode_bytes(const struct subject_site *site, const char *path, struct dr_str *text);
/* Appends those texts for the values in `texts`. */
void subject_add_decoded(struct subject_search *s, const struct subject_site *site,
                         const char *path, json_t *texts);
/* Adds to `set` each combination of the item's texts at the paths, as {JOINED BY "\n": TUPLE}. */
void subject_combine(struct subject_search *s, const json_t *item, const char *const *path,
                     uint32_t count, json_t *set);
/* The first of those combinations, or "". It is in s->joined, until the next call. */
const char *subject_join(struct subject_search *s, const json_t *item, const char *const *path,
                         uint32_t count);

/* ---- values.c, tuples.c, values_match.c ---- */

/* Adds to site->values from the people, and from what was found before. Sets site->misfits, and
 * may set `is_searched` and `is_partial`. Asks the stores who else has the values, and returns
 * whether it has left out some for that reason. DR_REFUSED for a value that could select somebody
 * else's items. */
bool subject_values_make(struct subject_search *s, struct subject_site *site);
/* Whether the item has exactly the values of one of the lookup's tuples. Marks its people in
 * s->is_found, and appends their positions to `people`, which may be NULL. */
bool subject_values_match(struct subject_search *s, const struct subject_site *site,
                          uint32_t lookup, const json_t *item, json_t *people);
/* The positions of the people with that value in a lookup that has a subject_identity_term.
 * Borrowed; not a list if there are none. */
json_t *subject_values_people(struct subject_search *s, const struct subject_site *site,
                              const struct dr_subject_lookup *l, const json_t *value);
/* Marks in s->is_found the people whom a key, pattern or prefix of the lookup names. */
void subject_values_match_key(struct subject_search *s, const struct subject_site *site,
                              uint32_t lookup, const char *key, size_t bytes);

/* ---- people.c, people_sites.c ---- */

/* Once the tables are described: sets `is_person` and `joined`, and adds the fields that people are
 * found by to `wanted`. DR_INPUT for a cycle that does not lead to a person's key. */
void subject_people_choose_sites(struct subject_search *s);
/* Reads the people's own items into their sites, and sets `own` and `asked` there. Points s->people
 * to s->completed, a copy with the other identities. A line that leads to two people becomes {} and
 * is added to s->refused. Warns. DR_REFUSED if all lines are refused, and DR_BUSY if the items
 * change meanwhile. */
void subject_people_resolve(struct subject_search *s);
/* The term that compares a field with one identity, if the lookup has nothing else that varies. */
const struct dr_subject_term *subject_identity_term(const struct dr_subject_lookup *l);
/* The lookup that compares the key of a person's site with an identity, or NULL. */
const struct dr_subject_lookup *subject_key_lookup(const struct subject_site *site);
/* The requested keys that no live item of the site has, as in site->absent. Release it. Asks the
 * store. */
struct dr_set subject_find_absent(struct subject_search *s, const struct subject_site *site);
/* site->absent if `path` is the site's key, or else NULL. Accepts NULL for `site`. */
const struct dr_set *subject_absent_at(const struct subject_site *site, const char *path);
/* The field in which the items of a root have the key of an item of `people`, or NULL. */
const char *subject_account_field(const struct subject_search *s, const struct subject_site *site,
                                  const struct subject_site *people);
const char *subject_key_of(const struct subject_site *site); /* NULL unless it is one field */
bool subject_compares_key(const struct subject_site *site, const struct dr_subject_lookup *l);
/* Whether the table's rows stand for people: those of a person's site, or else of the first. */
bool subject_is_anchor(const struct subject_search *s, const struct dr_sql_table *t);

/* Adds a value to an identity of `person`, one of s->completed. Returns whether it is new. */
bool subject_add_identity(struct subject_search *s, json_t *person, const char *identity,
                          const char *value);

/* ---- identities.c: second and former addresses, and the like ---- */

/* Whether the row's `column` is true or has a time. Also if `column` is NULL. */
bool subject_is_confirmed(const json_t *row, const char *column);
/* The same for the column that the lookup's link names, if any. */
bool subject_lookup_is_confirmed(const struct dr_subject_lookup *l, const json_t *row);
/* After a pass: adds the further identities in the people's rows to s->completed, and returns
 * whether any is new. Refills s->unused_identities with those that must not be used. Asks the
 * stores who else has them, and adds such values to s->taken_identities. May mark s->is_found. */
bool subject_identities_learn(struct subject_search *s);

/* ---- names.c ---- */

/* Sets the sites' `names`, once the links are known. */
void subject_names_choose(struct subject_search *s);
/* Whether two of the site's rows have the same name, address and other identities but the key. */
bool subject_is_same_person(struct subject_search *s, const struct subject_site *site, size_t a,
                            size_t b);
/* Adds the names to `texts` that a guest without an account has left in the row. */
void subject_names_of_guest(struct subject_search *s, const struct subject_site *site,
                            const json_t *row, json_t *texts);
/* Whether the person's own item in the site has another name than that in another place. */
bool subject_has_other_name(struct subject_search *s, const struct subject_site *site,
                            size_t person);

/* ---- shared.c: whether somebody else has a value too ---- */

/* The first field that the site compares with the identity, or NULL. */
const char *subject_identity_field(const struct subject_site *site, const char *identity);
/* Such as 0, which stands for nobody in particular. */
bool subject_is_placeholder(const char *text);
/* Refuses a pattern or prefix if somebody else's value at `path` begins with a key of `stems`: a
 * value and the text after it, which is also that key's value. Only SQL tables are asked. */
void subject_check_stems(struct subject_search *s, const struct dr_subject_lookup *l,
                         const char *path, json_t *stems);
/* The combinations of the paths, as subject_combine joins them, that an item of `source` has, and
 * also one that is not the people's. Borrowed. The first call asks the store, notes the other rows
 * as third parties, and keeps the answer in s->shared_values. NULL if the paths are unique. */
const json_t *subject_shared_values(struct subject_search *s, struct subject_site *source,
                                    const char *const *path, uint32_t count);
/* Otherwise all of its values that need not be unique count as shared. */
bool subject_can_ask_for_owners(const struct subject_site *source);
/* Whether both read the same table, collection or space of keys. */
bool subject_share_items(const struct subject_site *a, const struct subject_site *b);
/* Runs a lookup backwards. Sets `found` to those of the `items`, {NAME: ROW or KEY}, that it finds
 * for somebody else: to true, or to false if the people have the same value. Asks the stores, notes
 * third parties, and may add to s->shared_values. */
void subject_find_for_others(struct subject_search *s, const struct dr_subject_lookup *l,
                             json_t *items, json_t *found);
/* The values of s->recalled for a path of `source`, or for an identity if that is NULL, without
 * those that somebody else has now. Borrowed; NULL if there are none. The first call asks the
 * stores as subject_drop_taken does, and keeps the answer in s->usable. */
const json_t *subject_recalled_values(struct subject_search *s, struct subject_site *source,
                                      const char *path);
/* Removes placeholders from `values`, and those that an item of somebody else has in that field,
 * live or in an erasure that can be undone. Asks the store, and notes such rows as third
 * parties. */
void subject_drop_taken(struct subject_search *s, const struct subject_site *source,
                        const char *field, json_t *values);
/* Whether a site of the table takes the row for the people's. */
bool subject_is_own(const struct subject_search *s, const struct dr_sql_table *t, const char *id,
                    size_t bytes);
/* Adds a row that is not the people's to its table's `third_parties`, up to a limit, to count its
 * owner. */
void subject_note_third_party(struct subject_search *s, const struct dr_sql_table *t, json_t *row,
                              const char *id, size_t bytes);
/* A value may have seemed shared only because a later place had not found its row yet. Adds such
 * rows to their site's `claimed` for the next pass, and returns whether any is new. If so, it
 * empties the `third_parties` of all tables. */
bool subject_claim_third_parties(struct subject_search *s);

/* ---- owners.c: whether an item also belongs to somebody else ---- */

/* Adds such items to the sites' `withheld`, and returns whether there are new ones. Otherwise it
 * sets s->others. Reads the stores. Also sets the weights of links and lookups, adds to s->touched
 * and the third parties, and may mark s->is_found. */
bool subject_owners_judge(struct subject_search *s);

/* ---- referrers.c ---- */

/* Reads the rows of others that refer by the link, and notes them as third parties. */
void subject_note_referrers(struct subject_search *s, const struct subject_link *l);
/* The same, and returns the ids of the parent's rows that they refer to. Release it. */
struct dr_set subject_find_referred(struct subject_search *s, const struct subject_link *l);

/* ---- tables.c ---- */

/* Connects, and describes the places' tables. Fills s->table and the sites' `db` and `table`.
 * DR_INPUT if the map names a missing table or column. */
void subject_tables_describe_places(struct subject_search *s);
/* Whether the walk goes down the reference. */
typedef bool subject_owning(const struct subject_search *s, const struct subject_reference *r);
/* Then describes the tables that refer to those. Adds to s->table, s->reference and
 * s->identity_column, and calls subject_people_choose_sites. Fails in the same way. */
void subject_tables_list_references(struct subject_search *s, subject_owning *owns);
/* Adds a reference without a foreign key: {"table" (default: the site's), "column": [NAME], "of",
 * "references": [NAME] (default: the key)}. Its tables are in `schema` by default. */
void subject_add_relation(struct subject_search *s, const struct subject_site *site,
                          const char *schema, const json_t *relation,
                          const struct dr_subject_link *decision);
/* DR_INPUT unless the site's table has all columns of `names`, which may be NULL. */
void subject_check_columns(struct subject_search *s, const struct subject_site *site,
                           const json_t *names);
void subject_tables_close(struct subject_search *s); /* the connections */
/* Its position in s->table. */
size_t subject_table_index(const struct subject_search *s, const struct dr_sql_table *t);
/* The column that a path begins with, or NULL. */
const struct dr_sql_column *subject_column_of(const struct dr_sql_table *t, const char *path);
/* Whether t->key is only a unique index that allows NULL. Jobs take that for no key. */
bool subject_key_allows_null(const struct dr_sql_table *t);
/* Whether the row has a value in each column of its table's key, and there is one. */
bool subject_row_has_key(const struct dr_sql_table *t, const json_t *row);
/* Whether the paths include all columns of a unique index. */
bool subject_is_unique(const struct dr_sql_table *t, const char *const *path, uint32_t count);
/* Makes every read of the table give this column. */
void subject_table_need(struct subject_search *s, const struct dr_sql_table *t, const char *column);
/* The map's entry for a key of the table, or NULL. */
const struct dr_subject_link *subject_find_decision(const struct subject_search *s,
                                                    const struct dr_sql_table *t,
                                                    const struct dr_sql_foreign_key *k);
/* "TABLE.COLUMN", as a map would name the key under "links". In the arena. */
const char *subject_link_name(struct subject_search *s, const struct dr_sql_table *t,
                              const struct dr_sql_foreign_key *k);

/* ---- links.c ---- */

/* Follows the references into s->link, decides what each one means, warns, and refuses what could
 * not work. Adds sites for the children, and sets flags such as `is_mention`, `is_read` and
 * `has_own_job`. May also change a listed site's `sharing`, or its `action` to keep. */
void subject_links_follow(struct subject_search *s);
/* A subject_owning, by the map's decision. */
bool subject_reference_owns(const struct subject_search *s, const struct subject_reference *r);
/* Sets `is_read` of the site and of those that lead to it, so that an erasure reads their rows. */
void subject_site_need_rows(const struct subject_search *s, struct subject_site *site);
/* Adds a site for the link's rows that the map does not list. NULL after a failure. */
struct subject_site *subject_add_child(struct subject_search *s, const struct subject_link *l,
                                       bool is_deleted);
/* Adds one that repeats the listed site `entry` under the link's root. NULL after a failure. */
struct subject_site *subject_repeat_site(struct subject_search *s, const struct subject_link *l,
                                         const struct subject_site *entry);
/* Whether a place finds all rows of the link by itself. */
bool subject_is_looked_up(const struct subject_search *s, const struct subject_link *l);

/* ---- blockers.c: rows that keep a person's row from being deleted ---- */

/* The ids of the table's rows that go even if they are shared. Release it. May read the table. */
struct dr_set subject_links_dependents(struct subject_search *s, const struct dr_sql_table *t);
/* Adds to the table's `blocked` the people's rows whose columns have one of `values`, as
 * subject_combine makes them. Removes from `values` what it has found. */
void subject_block_rows(struct subject_search *s, const struct dr_sql_table *t,
                        const char *const *column, uint32_t count, json_t *values);
/* Whether rows that stay can keep the link's parent from being deleted. */
bool subject_link_may_block(const struct subject_search *s, const struct subject_link *l);
/* Reads such rows, blocks their parents and the way back, and sets the sites' `blocked` and the
 * links' `is_in_cycle`. It may give sites a job of their own. */
void subject_links_check(struct subject_search *s);
size_t subject_count_blocked(const struct subject_search *s);
/* Before a search is repeated: empties the tables' `blocked`, resets `is_in_cycle`, and takes back
 * the jobs that sites got because their parents were blocked. */
void subject_blockers_forget(struct subject_search *s);
/* Whether row number `n` of the site is blocked. */
bool subject_is_blocked(const struct subject_search *s, const struct subject_site *site, size_t n);

/* ---- way_back.c: rows that lead to blocked rows ---- */

/* Adds those rows to their tables' `blocked`, and with a person the rows that hold their
 * addresses. */
void subject_block_way_back(struct subject_search *s);
/* Blocks the own rows of the people at these positions of the request. May mark s->is_found. */
void subject_block_people(struct subject_search *s, const json_t *positions);

/* ---- decisions.c: the rows that stay, by the link that leads to them ---- */

/* Before the rows are read: has the search read the sites and columns that the reports need. */
void subject_decisions_prepare(struct subject_search *s);
/* After the last pass: refills s->decided_links and s->open_links, warns, and blocks rows. Reads
 * the stores, and may mark s->is_found. */
void subject_decisions_report(struct subject_search *s);
/* After rows are blocked: adds to s->decided_links the links that only mention the person's rows.
 * Reads the stores to count their rows. */
void subject_decisions_report_mentions(struct subject_search *s);
/* Adds to the count of a link and outcome in s->decided_links, or appends a row for them. */
void subject_note_decided(struct subject_search *s, const struct dr_subject_link *decision,
                          const char *outcome, size_t rows);

/* ---- keys.c ---- */

/* How clearly a reference says whose a row is, by its names: 0 (most) to SUBJECT_RANKS - 1. */
enum {
    SUBJECT_RANK_NAMED,
    SUBJECT_RANK_PLAIN,
    SUBJECT_RANK_MENTION, /* that is named like an owner */
    SUBJECT_RANK_VALUE,
    SUBJECT_RANK_WEAK,
    SUBJECT_RANKS
};
int subject_role_rank(const struct subject_search *s, const struct subject_reference *r);
int subject_field_rank(const char *name); /* the same where the people have no table */
/* Whether a foreign key other than `key` leads to a table such as "customers". */
bool subject_has_other_people(const struct dr_sql_table *t, const struct dr_sql_foreign_key *key);
/* Whether `name` is a column of the key. */
bool subject_key_has_column(const struct dr_sql_table *t, const struct dr_sql_foreign_key *k,
                            const char *name);
bool subject_is_same_columns(const struct dr_sql_table *t, const struct dr_sql_foreign_key *a,
                             const struct dr_sql_foreign_key *b);
bool subject_only_joins(const struct dr_sql_table *t); /* accepts NULL */

/* Whether the table's rows go even if they are also somebody else's. */
static inline bool subject_erases_shared(enum dr_subject_sharing sharing,
                                         const struct dr_sql_table *t)
{
    return sharing == DR_SUBJECT_SHARED_ERASE || subject_only_joins(t);
}

bool subject_names_guests(const struct subject_search *s, const struct subject_site *site,
                          const struct dr_subject_lookup *l);
/* Whether its mask only writes NULL, and nothing else says that its items are the person's. */
bool subject_site_may_only_mention(const struct subject_site *site);
bool subject_site_only_mentions(const struct subject_search *s, const struct subject_site *site);
bool subject_key_is_nullable(const struct dr_sql_table *t, const struct dr_sql_foreign_key *k);
bool subject_is_within(const char *field, const char *name); /* it is that path, or lies below */
bool subject_key_resets(const struct dr_sql_foreign_key *k);
bool subject_mask_releases(const struct subject_site *site, const struct dr_sql_foreign_key *k);

/* ---- rows.c ---- */

/* Replaces `text` by the form in which the column gives it. False if it cannot be there; `text` may
 * have changed even then. */
bool subject_rows_fit(const struct dr_sql_table *t, const struct dr_subject_term *term,
                      struct dr_str *text);
/* Whether the field lies inside a column, so that the server can only narrow the rows down. */
bool subject_rows_are_sifted(const struct subject_site *site, const char *field);
/* Adds to the root the rows for those tuples of its lookups that were not read yet, and marks their
 * people as found. A lookup that ignores case gets the spellings that it finds as more tuples. */
void subject_rows_read(struct subject_search *s, struct subject_site *root);
/* Then adds the rows that refer to those to the root's children, and so on down. Advances the
 * links' `followed`. The finish of an erasure also adds the masked parents of held rows. */
void subject_rows_follow(struct subject_search *s, const struct subject_site *root);
/* Shows each row whose columns have the values of a tuple. The row has every column that the map
 * or a link uses. `take` must not read. */
void subject_rows_each(struct subject_search *s, const struct dr_sql_table *t,
                       const char *const *column, uint32_t count, const json_t *tuples,
                       subject_take take, void *arg);
/* The same by a foreign key of the table, with at most `rows_max` rows for each statement. */
void subject_rows_some(struct subject_search *s, const struct dr_sql_table *t,
                       const struct dr_sql_foreign_key *k, const json_t *tuples, uint64_t rows_max,
                       subject_take take, void *arg);
/* The same for the rows whose column contains `part`. */
void subject_rows_with(struct subject_search *s, const struct dr_sql_table *t, const char *column,
                       const char *part, subject_take take, void *arg);
/* Whether an SQL job of subject_jobs selects no row now, which is much cheaper to ask than to plan
 * it. False for another job, and after any failure. Connects to the job's store. */
bool subject_rows_are_gone(const json_t *job);
/* A new list of the different tuples that some columns have in the rows that were read, from row
 * `first` on. One with a NULL is left out. */
json_t *subject_rows_tuples(struct subject_search *s, const struct subject_site *site, size_t first,
                            const char *const *column, uint32_t count);
/* The same for a list of rows. */
json_t *subject_tuples_of(struct subject_search *s, const json_t *rows, size_t first,
                          const char *const *column, uint32_t count);
/* Shows the rows that refer by the link to the rows of its parent. */
void subject_each_referrer(struct subject_search *s, const struct subject_link *l,
                           subject_take take, void *arg);

/* ---- earlier_rows.c: what earlier erasures of the people have masked ---- */

static inline bool subject_has_earlier(const struct subject_search *s)
{
    return json_array_size(s->earlier_ops) > 0;
}

/* Once the tables are described: fills their `masked` from the archives. Blocks. */
void subject_earlier_rows_load(struct subject_search *s);
/* After the last pass: adds the tables with `has_lost_masked` to s->unsearched, and warns. */
void subject_earlier_rows_report(struct subject_search *s);

/* ---- traces.c: what an erasure's rows lead to outside the map ---- */

/* Before the rows are read, and only for an erasure: fills the sites' `traced` and the links'
 * `personal`, and sets `is_read` where it needs rows. Reads the catalog. */
void subject_traces_choose(struct subject_search *s);
/* After the last pass: replaces s->left_parents and s->other_addresses, adds to s->decided_links,
 * and warns. Reads the stores. */
void subject_traces_follow(struct subject_search *s);
/* Removes the values of a key of the site's table that another person's row has too. Reads the
 * table. It clears DR_BUSY and DR_UNREACHABLE from its own reads, and the remaining values then
 * stay. */
void subject_drop_shared_parents(struct subject_search *s, const struct subject_site *site,
                                 const struct dr_sql_foreign_key *k, json_t *values);
/* Removes the keys of `folded` that other people's items of the site have in the field. See
 * subject_is_confirmed for `confirmed_by`. */
void subject_drop_taken_texts(struct subject_search *s, const struct subject_site *site,
                              const char *field, const char *confirmed_by, json_t *folded);
/* Whether `reasons`, a store's "not_personal", has the table, or unless it is NULL its column. */
bool subject_is_excused(const json_t *reasons, const char *schema, const char *table,
                        const char *column);

/* fields.c: adds the paths of a document, or of its part at `path`, to site->fields. */
void subject_review_see(struct subject_site *site, const char *path, json_t *value);
/* The column of the table's `n`th unique key, if that is one text of a person, such as a login. It
 * is looked for in columns that are newer than the review. NULL otherwise. */
const char *subject_review_unique_text(const struct subject_search *s,
                                       const struct subject_site *site, uint32_t n);

/* ---- repeated.c ---- */

bool subject_repeated_is_checked(const struct subject_search *s, const struct subject_site *site);
/* Counts the item in site->repeating under each path that repeats a masked value. `item` must have
 * all its texts. */
void subject_repeated_see(struct subject_search *s, struct subject_site *site, const json_t *item);
/* Warns, and appends rows for the certificate's "still_found". */
void subject_repeated_report(struct subject_search *s, const struct subject_site *site,
                             json_t *rows);

/* ---- items.c: the other stores ---- */

struct subject_visitor {
    dr_sample_visit *visit;
    void *arg;
    json_t *gaps; /* gets a text for each part that the store could not search */
};
/* Visits the items of a scan, with their values if they have fields. */
DR_MUST enum dr_code subject_items_scan(const struct dr_store_subject *traits, const char *url,
                                        const struct dr_subject_scan *scan,
                                        const struct subject_visitor *visitor, struct dr_err *err);
/* dr_cell_row_json, which also parses large documents. */
json_t *subject_item_json(const struct dr_store_subject *traits, const struct dr_archived_row *row);
/* The fields of a decoded item and its key, as a map names them. Release it. */
json_t *subject_item_fields(const struct dr_store_subject *traits, json_t *item);
/* Adds the items of the site's values to it, and marks their people in s->is_found. Sets
 * `near_misses` and `is_read`; it reads no items if a plan's count will do. May add to `withheld`,
 * `spellings`, `blind_paths`, `fields` and `repeating`, and to s->unsearched with a warning. */
void subject_items_read(struct subject_search *s, struct subject_site *site);
/* Searches the collections that reshards have not dropped, adds to s->left_copies, and warns. One
 * that cannot be read goes to s->unsearched, and does not fail the search. */
void subject_items_search_copies(struct subject_search *s, const struct subject_site *site,
                                 struct dr_queue *q);
/* The JSON texts of the ids that are withheld under a shard key. Release it. */
struct dr_set subject_items_withheld(const struct subject_site *site);
/* Warns, and adds the collection to s->unsearched. */
void subject_record_unsearched(struct subject_search *s, const struct subject_site *site,
                               const char *collection, const char *reason);

/* ---- masks.c ---- */

/* The site's masks for a job, as a new object. Fails the search with DR_INPUT if a template names a
 * field that it cannot use. */
json_t *subject_masks_resolve(struct subject_search *s, const struct subject_site *site);
/* Whether the text is a token, or a template of the map that was filled with an id. */
bool subject_is_mask(const struct subject_search *s, const char *text);

/* ---- jobs.c ---- */

enum subject_use { SUBJECT_READ, SUBJECT_PREVIEW, SUBJECT_ERASE, SUBJECT_LOOK_AGAIN };
/* A new list of the site's jobs, which may be empty. NULL after a failure of the search: DR_REFUSED
 * if a job could not tell the people's items from others, or DR_INPUT for a mask. */
json_t *subject_jobs(struct subject_search *s, const struct subject_site *site,
                     enum subject_use use);
/* The name under which a job of `head` reports a table. */
const char *subject_shown_name(struct subject_search *s, const struct subject_site *head,
                               const struct dr_sql_table *t);
