/* SPDX-License-Identifier: Apache-2.0 */
/* What steps.c, order.c and earlier.c share. A failure stays in the search. */
#pragma once

#include "jobs/subject_erase/kind_private.h"
#include "jobs/subject_erase/walk/archives.h"

/* The earlier erasures of one person. */
struct history {
    bool is_undoable, is_final; /* any of them */
    /* The last one lacks an identifier, a place of this map, or an archive of its blocked rows. */
    bool is_narrower;
    size_t known; /* how many of the request's identifiers it has */
    int64_t last_id;
    int64_t last_op; /* 0 if it was imported */
};

struct preparer {
    struct dr_request *request;
    struct subject_erasure *erasure;
    struct subject_search *search;
    const struct dr_context *context;
    struct dr_set warned; /* the texts of the children's warnings that were passed on */
    struct subject_archives archives;
    bool *is_on_record;      /* see subject_search */
    struct history *history; /* of each person */
    json_t *earlier_ops;     /* see subject_search */
};

/* ---- order.c ---- */

/* The sites that have a job of their own. */
struct subject_order {
    struct subject_site **site;
    size_t count;
    bool *is_last; /* by the index of a site: it belongs to SUBJECT_STAGE_IDENTITIES */
};
struct subject_order subject_order_sites(const struct subject_search *s);
void subject_order_fini(struct subject_order *order); /* accepts a zeroed one */

/* counts.c: once the steps are known, sets the sites' `counted_elsewhere`, and takes the rows that
 * several masks reach out of the steps' estimates. */
void subject_count_once(struct subject_erasure *e);

/* ---- earlier.c, in the order of their calls ---- */

/* Before the search: fills p->history, p->is_on_record and p->earlier_ops from the queue. Except in
 * a dry run, DR_REFUSED while another erasure of one of the people has begun and not ended. */
void subject_earlier_read(struct preparer *p);
/* Sets `is_partial` of the sites in which the search may have missed a person who was erased
 * before, and warns. */
void subject_earlier_doubt(struct preparer *p);
/* Sets `is_narrower` in p->history. May set the search's `recorded`. Reads the queue, and may
 * connect to the stores. */
void subject_earlier_compare_places(struct preparer *p);
/* Once the steps are known: the record of this erasure, which the caller releases in any case. Sets
 * the search's `recorded`, and adds to the erasure's `repeats`. */
struct dr_erasure_record subject_record_new_people(struct preparer *p);
