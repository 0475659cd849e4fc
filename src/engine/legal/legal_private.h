/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of engine/legal share. */
#pragma once

#include "engine/legal/legal_hold.h"
#include "engine/queue/legal_holds.h"

enum legal_match { LEGAL_OTHER, LEGAL_PERHAPS, LEGAL_SAME };

#define legal_is_person(row) (strcmp((row)->store_url, DR_LEGAL_PERSON) == 0)
/* Visits the active holds, and for that of a person its parts, which are named NAME/NUMBER. */
typedef void (*legal_take)(void *arg, const struct dr_legal_row *row);
DR_MUST enum dr_code legal_each_part(struct dr_queue *q, legal_take take, void *arg,
                                     struct dr_err *err);

const struct dr_store_holds *legal_rules(const char *url); /* never NULL */
/* Whether a store, given by its URL and its identity's words, is that of a hold. Pure. */
enum legal_match legal_match_store(const struct dr_legal_row *hold, const char *url,
                                   const char *identity);
/* Whether holds on `hold_url` can concern any operation on `url`. Pure. */
bool legal_is_same_kind(const char *hold_url, const char *url);
/* Adds the tables that the archives of stores like this one have rows of. */
DR_MUST enum dr_code legal_list_archived(struct dr_queue *q, const char *url, struct dr_set *out,
                                         struct dr_err *err);
/* The active holds that may concern a store. */
DR_MUST enum dr_code legal_holds_on(struct dr_queue *q, const char *url, const char *identity,
                                    struct dr_legal_holds *out, struct dr_err *err);

static inline void dr_auto_holds(struct dr_legal_holds *holds)
{
    dr_legal_holds_read(holds, nullptr);
}

/* Compares the state with the copies of its holds, unless this process has done so for the state as
 * it is. `confirmed` may name a hold: then it also fails unless that is active and has its copies.
 */
DR_MUST enum dr_code legal_compare(struct dr_queue *q, bool is_forced, const char *confirmed,
                                   int64_t *version_out, struct dr_err *err);

/* ---- marks.c ---- */

/* Adds the tables of an examined selection to `places`: {URL: {DATABASE or "": [TABLE]}}.
 * Does nothing if that is NULL. */
void legal_marks_note(json_t *places, const char *url, const json_t *selection);
/* Marks one of those URLs. Of `hold` it reads `name` and `added_at`. */
DR_MUST enum dr_code legal_marks_write(struct dr_queue *q, const struct dr_legal_row *hold,
                                       const char *url, const json_t *databases,
                                       struct dr_err *err);

struct legal_unmarking {
    const char *name;
    dr_wall_ms kept_ms;      /* the marks of the hold that was added at this time stay */
    bool takes_foreign;      /* those of other installations go too */
    size_t removed, foreign; /* counted by the call; the latter have stayed */
};
/* `database` may be NULL. */
DR_MUST enum dr_code legal_marks_remove(struct dr_queue *q, const char *url, const char *database,
                                        struct legal_unmarking *u, struct dr_err *err);

/* ---- logins.c ---- */

/* Does nothing if the URL has no password. */
DR_MUST enum dr_code legal_login_save(struct dr_queue *q, const char *name, const char *url,
                                      struct dr_err *err);
/* Appends that URL and forgets it. False if there is none. */
bool legal_login_take(struct dr_queue *q, const char *name, struct dr_str *url_out);

/* ---- records.c ---- */

DR_MUST enum dr_code legal_check_reason(const char *reason, struct dr_err *err);
/* The newest record of that name. */
DR_MUST enum dr_code legal_find_record(struct dr_queue *q, const char *name, json_t **out,
                                       struct dr_err *err);
/* Holds can be listed, stored and released while their copies are out of reach. */
void legal_try_compare(struct dr_queue *q);

/* ---- archived.c ---- */

/* Whether the operation's archive, read item by item, has nothing under the holds on its store.
 * False also if that cannot be found out. */
bool legal_is_archive_free(struct dr_queue *q, const struct dr_op *op);
