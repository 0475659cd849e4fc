/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the adapter share. An item's key is the object's name. */
#pragma once

#include "adapters/s3/objects.h"
#include "net/s3/s3.h"
#include "store/legal_hold.h"
#include "store/parts.h"

/* The versions of a name stay in its item if together they fit into one part. */
constexpr size_t OBJECTS_PART_BYTES = 4 << 20;
constexpr size_t OBJECTS_BLOCK_BYTES = 16384;

struct objects_store {
    struct dr_s3 *s3;
    const char *bucket;
    struct dr_legal_holds *holds;     /* or NULL */
    enum dr_s3_versioning versioning; /* as of objects_begin() */
    char *spec;                       /* the last one, and what it selects */
    struct dr_arena *arena;
    struct dr_objects_selection selection;
    bool is_unlisted; /* the server does not say when the bucket was created */
    json_t *example;  /* the facts of an object that the last survey has selected, or NULL */
};

static inline bool objects_has_versions(const struct objects_store *s)
{
    return s->versioning != DR_S3_NEVER_VERSIONED;
}

static inline bool objects_is_marker(const json_t *version)
{
    return dr_json_get_flag(version, "marker");
}

/* ---- objects_store.c ---- */

/* Asks whether the bucket has versions now, and reads the spec unless that is NULL. */
DR_MUST enum dr_code objects_begin(struct objects_store *s, const char *spec, struct dr_err *err);
typedef enum dr_code (*objects_task)(void *arg, size_t i, struct dr_err *err);
/* Runs the tasks 0 to count - 1 on several threads, until one fails. */
DR_MUST enum dr_code objects_each(size_t count, objects_task task, void *arg, struct dr_err *err);
/* The names of the batch's items as strings, in its arena. */
void objects_names(const struct dr_batch *batch, const char ***out);

/* ---- selection.c ---- */

/* Whether a part between slashes is "." or "..", which the client cannot address. */
bool objects_has_dot_part(const char *name);
/* For a name that an entry covers, with the time of its last change. */
bool objects_is_selected(const struct objects_store *s, const char *name, dr_wall_ms changed_at);
/* Whether the object belongs to the archives of any installation. May ask the bucket. */
DR_MUST enum dr_code objects_is_of_archive(const struct objects_store *s, const char *name,
                                           bool *out, struct dr_err *err);

bool objects_is_held(const struct objects_store *s, const char *name);

/* ---- history.c: any thread, but `parts` belongs to the step's ---- */

enum objects_depth {
    OBJECTS_LISTED,    /* id, marker, etag, bytes, changed_ms */
    OBJECTS_DESCRIBED, /* id, marker, and the facts of net/s3/s3.h */
    OBJECTS_HASHED,    /* and hash */
};

struct objects_reading {
    const char *name;
    enum objects_depth depth;
    struct dr_str *content;       /* if hashed: gets the bytes; or NULL */
    const struct dr_parts *parts; /* or gets them instead; or NULL */
    json_t *history;              /* out: the oldest first; empty if there is no such name */
    bool has_latest;              /* the listing has called the last of them the latest */
};
/* DR_BUSY if the object changes meanwhile. Release r->history in any case. */
DR_MUST enum dr_code objects_read(const struct objects_store *s, struct objects_reading *r,
                                  struct dr_err *err);
/* Whether both versions have equal values, or none, under these keys. The list ends with NULL. */
bool objects_agree(const json_t *a, const json_t *b, const char *const *keys);

/* ---- restore.c ---- */

/* Whether today's version has the tags and at least the headers of the archived one. */
bool objects_has_facts_of(const json_t *archived, const json_t *today);

/* ---- walk.c, marks.c, erase.c, restore.c, rehearse.c: as in struct dr_store_ops ---- */

enum dr_code objects_check_undo(void *impl, const struct dr_range *range,
                                struct dr_undo_check *check, struct dr_err *err);
enum dr_code objects_survey(void *impl, const char *spec, struct dr_survey *survey,
                            struct dr_err *err);
enum dr_code objects_count(void *impl, const struct dr_range *range, uint64_t *count_out,
                           struct dr_err *err);
enum dr_code objects_count_hold(void *impl, const struct dr_legal_hold *hold,
                                struct dr_legal_count *out, struct dr_err *err);
enum dr_code objects_examine(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                             struct dr_err *err);
enum dr_code objects_read_marks(void *impl, const char *database, json_t *texts,
                                struct dr_err *err);
enum dr_code objects_write_mark(void *impl, const struct dr_legal_mark *mark, struct dr_err *err);
enum dr_code objects_scan(void *impl, const struct dr_range *range, const struct dr_budget *budget,
                          const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err);
enum dr_code objects_erase(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                           struct dr_tally *tally, struct dr_err *err);
enum dr_code objects_probe(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                           struct dr_tally *tally, struct dr_err *err);
enum dr_code objects_restore(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                             struct dr_tally *tally, struct dr_err *err);
