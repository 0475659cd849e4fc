/* SPDX-License-Identifier: Apache-2.0 */
/* Puts the rows of frames back, for a rollback or a rehearsal. Tables and columns have their
 * archived names here; only the loader knows today's. One thread per restorer. */
#pragma once

#include "archive/archive.h"
#include "jobs/sql/family/model_private.h"

/* Columns of a section by which rows refer to a parent, or are referred to. */
struct family_reference {
    struct dr_sql_columns columns;
    uint64_t salt;      /* the same at both ends of a link */
    const json_t *link; /* NULL for a row's own key */
    bool ignores_case;
    struct family_reference *next;
};

/* Rows of one table that one statement deleted or changed. */
struct family_section {
    const char *shown;
    struct dr_sql_shape shape;
    struct dr_sql_row *row;
    size_t count;
    uint64_t first_item; /* in its frame */
    const json_t *reset; /* NULL if deleted; else the SQL that each changed column was set to */
    bool is_joined;      /* deleted together with the section before */
    /* Set by family_section_link. */
    struct family_reference identity; /* without columns if the table has no key */
    struct family_reference *parents, *children;
    struct dr_sql_row *before; /* its rows as made.c found them, or NULL */
};

struct family_sections {
    struct family_section *at;
    size_t count;
};

/* In family_restorer.lost: a parent that a restore has not chosen, and that is still deleted. */
constexpr int FAMILY_LOST_UNCHOSEN = 2 + DR_DISPOSITION_DAMAGED;

struct family_restorer {
    struct family_db *db;
    struct dr_sql_loader *loader;
    struct dr_restore restore;
    const char *schema;       /* replaces the archived ones, unless it is NULL */
    json_t *purged, *earlier; /* these and the flags are for dr_sql_load */
    bool had_triggers, disables_triggers, is_rehearsal;
    bool has_triggers; /* for INSERT, in one of the `studied` tables */
    struct dr_set studied;
    /* Is told each row that stays out. `marks`, if not NULL, has what the row added to `lost`. */
    void (*list)(void *arg, const struct family_section *s, const struct dr_reject *reject,
                 json_t *marks);
    void *arg;
    /* The frame at hand. */
    const json_t *links, *orphans;
    bool is_void;          /* its transaction seems not to have committed */
    bool follows_damage;   /* its parents may have been in a damaged frame */
    bool is_root_damaged;  /* it is a part of a family whose last part is damaged */
    bool is_part;          /* its family goes on in a later frame */
    bool has_written_root; /* this run has written rows of that family's last frame */
    bool checks_at_once;   /* deferred triggers do not wait for the rest of it */
    size_t piece_rows;     /* if not 0, it is committed in pieces of at most so many rows */
    uint64_t undone, written;
    uint64_t committed; /* of those written, in pieces */
    /* References, by their hashes. */
    struct dr_set lost;    /* rows that stayed out, with 1 + their dr_disposition */
    struct dr_set present; /* parents of this frame, and others that were looked up */
    struct dr_set missing; /* parents that were looked up for this frame in vain */
    struct dr_set assumed; /* dry run: rows that earlier frames would have put back */
    /* Rows that were reset, and their columns as {TABLE: {COLUMN: SQL}}; see resets.c. */
    struct dr_set reset_rows;
    json_t *reset_columns;
    struct dr_set
        inserted; /* those of them that were deleted too, and that this run has put back */
    /* Rows without a key that must be there beside those of the frame at hand; see twins.c. */
    struct dr_set twins, family_twins, piece_twins;
    /* The original values in the frame at hand, and its missing rows by parent; see mend.c. */
    struct family_patch *patch;
    size_t patch_count;
    struct dr_set awaited;
    uint64_t awaited_rows;
};

/* ---- sections.c ---- */

/* `schema` has the frame's "sections", and from format 2 on their "tables". Sections without stored
 * rows are left out. Everything is in db->x.arena or borrowed from the arguments. */
struct family_sections family_sections_parse(struct family_db *db, const json_t *schema);
/* Decodes the rows of all sections. */
void family_sections_fill(struct family_db *db, struct family_sections *all,
                          const struct dr_archive_item *item, uint64_t count);
/* The position of a column, or shape->column_count. */
uint32_t family_shape_find(const struct family_db *db, const struct dr_sql_shape *shape,
                           const char *name);
/* Some of the columns, among them those of the key. */
struct dr_sql_shape family_shape_narrow(struct family_db *db, const struct dr_sql_shape *whole,
                                        const struct dr_sql_columns *kept);
const struct dr_value *family_row_narrow(struct family_db *db, const struct dr_value *whole,
                                         const struct dr_sql_columns *kept);
/* Today's table and columns. Valid until the loader's next call. */
struct dr_sql_location family_location(struct family_restorer *x, const struct dr_sql_shape *shape);
/* Finds out which rows of a section are there, and writes nothing. */
void family_look(struct family_restorer *x, const struct dr_sql_part *part);

/* ---- lineage.c ---- */

/* `links` is the result of family_links_json. */
void family_section_link(struct family_restorer *x, struct family_section *s, const json_t *links);
/* For today's links: if the shape's table is missing, a parent with all its columns is taken for it
 * under a new name, unless that name is a key of `archived`. Its children then wait for it. */
void family_follow_rename(struct family_restorer *x, const struct dr_sql_shape *shape,
                          json_t *links, const json_t *archived);
/* 0 if the row refers to nothing. */
uint64_t family_reference_hash(const struct family_reference *ref, const struct dr_sql_row *row);
/* The same for one of the section's `parents`, if the link applies to the row. */
uint64_t family_parent_hash(struct family_db *db, const struct family_section *s,
                            const struct family_reference *ref, const struct dr_sql_row *row);
/* A hash of the row's key, or else of SQLite's rowid; 0 if it has neither. */
uint64_t family_row_identity(const struct family_section *s, const struct dr_sql_row *row);
/* Adds the section's rows to x->present. */
void family_note_present(struct family_restorer *x, const struct family_section *s);
/* Looks up the parents that are not known yet, of enforced links, or also of those to
 * purged tables. */
void family_find_parents(struct family_restorer *x, const struct family_section *s,
                         bool also_purged);
/* Whether a parent is lost or missing, or the undo withholds the row itself. If so, sets
 * the row's reject, but not its outcome. */
bool family_is_orphan(struct family_restorer *x, const struct family_section *s,
                      struct dr_sql_row *row);
/* By the reference in those columns, or with NULL by any. */
bool family_has_assumed_parent(struct family_restorer *x, const struct family_section *s,
                               const struct dr_sql_row *row, const struct dr_sql_columns *columns);
/* Adds a rejected row to x->lost, and appends the hashes to `marks` unless that is NULL. */
void family_lose(struct family_restorer *x, const struct family_section *s,
                 const struct dr_sql_row *row, json_t *marks);

/* ---- twins.c ---- */

/* Tells each row without a key how many identical rows are not its own. */
void family_twins_set(struct family_restorer *x, struct family_section *s);
/* Counts the rows without a key. */
void family_twins_add(struct family_restorer *x, const struct family_section *s,
                      struct dr_set *counts);

/* ---- resets.c ---- */

void family_resets_compare(struct family_restorer *x, const struct family_section *s);
void family_resets_undo(struct family_restorer *x, const struct family_sections *all);
/* Adds a section of changed rows to x->reset_rows. */
void family_resets_note(struct family_restorer *x, const struct family_section *s);
/* Finds those deleted rows that are back, and have their references back as well. */
void family_resets_find_restored(struct family_restorer *x, struct family_section *s);

/* ---- made.c ---- */

/* Before the deleted rows of a frame are loaded, after each section, and after all of them. */
void family_made_look(struct family_restorer *x, const struct family_sections *all);
void family_made_settle(struct family_restorer *x, const struct family_section *s);
void family_made_verify(struct family_restorer *x, const struct family_sections *all);

/* ---- mend.c ---- */

/* Calls dr_sql_mend, or else dr_sql_look with all columns compared, unless `count` is 0. */
void family_call_loader(struct family_restorer *x, struct dr_sql_part *part, size_t count,
                        bool is_mending);
/* Notes the rows that a frame has changed and left, as family_resets_note does. */
void family_mend_note(struct family_restorer *x, const json_t *groups);
/* Before family_restore, with all rows of the frame and its "originals", which may be NULL. */
void family_mend_begin(struct family_restorer *x, const json_t *groups,
                       const struct family_sections *all);
/* After it and the deferred triggers, with the rows that it was given, and dr_undo.personal. */
void family_mend(struct family_restorer *x, const struct family_sections *all,
                 const char *personal);

/* ---- restore.c ---- */

void family_restorer_init(struct family_restorer *x, struct family_db *db,
                          const struct dr_restore *restore);
void family_restorer_fini(struct family_restorer *x); /* accepts a zeroed one */
/* Reports the differences of the sections' tables. */
void family_restore_compare(struct family_restorer *x, const struct family_sections *all);
/* Inside a transaction. The sections are linked. Sets x->undone and x->written. */
void family_restore(struct family_restorer *x, const struct family_sections *all);
/* Lists a rejected row. */
void family_restore_list(struct family_restorer *x, const struct family_section *s,
                         struct dr_sql_row *row);
