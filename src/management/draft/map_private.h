/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that draft a subject map share. map.c describes the steps. */
#pragma once

#include "management/draft/draft_private.h"

/* Why a proposal needs a person's word. map_questions.c has the wording. */
enum question {
    NO_QUESTION,
    ASK_SAME_PERSON,
    ASK_FURTHER_ADDRESS,
    ASK_OPEN_PARENT,
    ASK_PROBABLY_OWNER,
    ASK_PROBABLY_MENTION,
    ASK_UNSURE_TARGET,
    ASK_TWO_PEOPLE,
    ASK_OTHERS_BELOW,
    ASK_RECORDS,
    ASK_OWNER,
    ASK_ADDRESS,
    ASK_FOREIGN_ID,
    ASK_LOOSE_OWNER,
    ASK_LOOSE_CHILD,
    ASK_POLYMORPHIC,
    ASK_MENTION,
    ASK_REQUIRED_MENTION,
    ASK_CLEARED_CHILD,
    ASK_OTHER_ADDRESS,
    ASK_UNRELATED,
    QUESTIONS
};

struct proposal {
    enum dr_subject_meaning meaning;
    enum question question;
    enum dr_subject_sharing sharing;
};

/* How well a column's name says that it refers to a table. */
enum fit { NO_FIT, FITS_TYPE, FITS_ROLE, FITS_WORD, FITS_NAME };

/* A foreign key, or a column that may refer to a table or hold an identity. */
struct candidate {
    const char *name;   /* as in the map */
    json_t *table;      /* that has the column */
    const char *column; /* of several, the last */
    json_t *parent;     /* NULL for an identity */
    const char *key;    /* the parent's column; NULL if there are several */
    const char *identity;
    const json_t *foreign_key; /* or NULL */
    const json_t *when;        /* of a polymorphic link, or NULL */
    enum fit fit;              /* without a foreign key */
    json_t *evidence;          /* a link of dr_evidence_measure */
    bool is_measured;

    bool is_touched; /* it leads to the person's rows or from them, so it has a proposal */
    bool goes_up;    /* the proposal is about its parent, which nothing else makes the person's */
    struct proposal proposal;
    bool is_answered, is_postponed;
    struct proposal answer;
    const char *confirmed_by; /* of a further address, or NULL */
};

/* A table that a column without a foreign key may refer to. */
struct target {
    json_t *table;
    const char *database;
    const char *stem; /* which the name of such a column contains; "" for people */
};

/* Beside the marks of draft_read, a table has its "rank" as the table of people, and while it has
 * rows of the person, "is_placed", its "order" and its "depth". A table whose rows stand for people
 * has "is_people", and one of further people, such as the staff, also "is_late". One that is
 * reached upwards has "is_parent". */
struct drafter {
    const struct dr_draft_source *source;
    struct dr_arena *arena;
    const json_t *outline, *tables;
    struct dr_guess_index index; /* of all tables */
    const char *store;
    json_t *people;       /* the main table, or NULL */
    json_t *people_roots; /* each table whose people are found by an identity */
    json_t *owned;        /* keeps what candidates borrow */
    json_t *misfits;      /* [{"table", "column", "parent", "reason"}] that cannot be links */
    struct target *target;
    size_t target_count;
    struct candidate *candidate;
    size_t count, room;
    size_t asked;  /* questions so far */
    bool is_large; /* so that links with different names share a question */
};

static inline bool is_placed(const json_t *table)
{
    return dr_json_get_flag(table, "is_placed");
}

static inline bool is_people(const json_t *table)
{
    return dr_json_get_flag(table, "is_people");
}

static inline json_int_t rank_of(const json_t *table)
{
    return dr_json_get_integer(table, "rank");
}

static inline bool is_sql(const struct drafter *d)
{
    return draft_store(d->outline)->sql != nullptr;
}

/* ---- map_candidates.c ---- */
const char *draft_key_of(const json_t *table); /* NULL unless it is one column */
bool draft_is_called(const json_t *table, const char *words);
const char *
draft_own_address(const json_t *table); /* "email" rather than "parent_email"; or NULL */
/* As the map names the table. In the arena. */
const char *draft_table_name(const struct drafter *d, const json_t *table);
bool draft_is_usable(const json_t *table); /* neither a view nor drover's own; accepts NULL */
/* After draft_find_people: lists the candidates, and fills d->index. Blocks. */
void draft_find_candidates(struct drafter *d);
/* Measures the candidates that have a proposal but no evidence yet. Blocks. */
DR_MUST enum dr_code draft_measure_touched(struct drafter *d, bool *is_any_out, struct dr_err *err);
/* Whether the data speaks for a guess: half of its values exist, or there are none. */
bool draft_is_likely(const struct candidate *c);

/* Whether values exist in the parent, and that says more than that both have small numbers. */
bool draft_has_telling_values(const json_t *evidence);

/* ---- map_people.c ---- */
/* Ranks the tables, gives those without a key a unique column as one, and sets d->people. Blocks.
 */
DR_MUST enum dr_code draft_find_people(struct drafter *d, struct dr_err *err);
/* The best table of people that is not placed yet, or NULL. */
json_t *draft_choose_people(const struct drafter *d);

/* ---- map_proposals.c ---- */
/* Marks the tables anew, and gives each link that touches them its answer or a proposal. Pure. */
void draft_propose(struct drafter *d);

/* ---- map_questions.c ---- */
/* [[INDEX OF A CANDIDATE]]: the links that are asked about together, in the order of asking.
 * May set d->is_large. */
json_t *draft_group_questions(struct drafter *d);
const char *draft_question_text(enum question question);
void draft_add_evidence(const struct candidate *c, struct dr_str *out);
/* Asks the first question that is still open, if there is one. */
DR_MUST enum dr_code draft_ask_next(struct drafter *d, const struct dr_draft_asker *asker,
                                    bool *has_asked_out, struct dr_err *err);

/* ---- map_write.c, map_places.c ---- */
void draft_write_map(struct drafter *d, struct dr_str *out);
bool draft_is_secret(const json_t *table, const json_t *column); /* such as a password */
const char *draft_key_identity(const struct drafter *d);         /* "user_id", or NULL */
bool draft_has_lookup(const struct drafter *d,
                      const struct candidate *c); /* in a store of documents */
/* Takes `value`, and adds it to the list under `key` unless it is there. */
void draft_append(json_t *object, const char *key, json_t *value);
/* {NAME: PLACE}, each as in a map. Release it. */
json_t *draft_make_places(const struct drafter *d);
/* Writes such places, and their children, in the form that people edit. */
void draft_add_places(struct dr_str *out, json_t *places, int indent);
