/* SPDX-License-Identifier: Apache-2.0 */
/* Writes, copies and checks the Parquet files of a tier. Calls block.
 *
 * A file is a row of *parts*. A part is the row groups that one pile has become. It keeps its bytes
 * when it moves to another file, so no archive is needed for that. */
#pragma once

#include "archive/tier/place.h"
#include "archive/tier/sorter.h"

struct dr_tier_part {
    int64_t op_id;
    int64_t round; /* of that operation's archive */
    uint64_t rows;
    uint64_t digest;   /* of its pile */
    uint64_t checksum; /* of its bytes */
    uint64_t groups;
    dr_wall_ms taken_at; /* when the operation began */
    dr_wall_ms written_at;
    bool is_dropped; /* not stored; dr_tier_copy_parts leaves it out */
};

struct dr_tier_file {
    const char *name;
    const char *folder;
    int32_t period;
    const char *columns; /* JSON: those that the layout had when its parts were written */
    uint64_t rows, bytes;
    uint64_t checksum; /* of its footer */
    struct dr_tier_part *part;
    size_t part_count;
};

struct dr_tier_io {
    struct dr_tier_place *place;
    /* Called about once for each megabyte. A failure ends the work. May be NULL. */
    enum dr_code (*go_on)(void *arg, struct dr_err *err);
    void *arg;
};

/* The rows of one part: first those in packs (packer.h), then those that are still in the pile. */
struct dr_tier_rows {
    const struct dr_tier_table *table;
    const struct dr_tier_piles *piles, *packs;
    const struct dr_tier_pile *pile;
};

/* Writes the rows as the only part of `file`, which has its name. Sets the sizes and checksums of
 * both, and adds the number of values that went to DR_TIER_RAW_COLUMN to *raw_values. */
DR_MUST enum dr_code dr_tier_write_pile(const struct dr_tier_io *io,
                                        const struct dr_tier_rows *rows, struct dr_tier_file *file,
                                        uint64_t *raw_values, struct dr_err *err);
/* Writes `file` from the parts of others with the same columns, and sets its size and checksum.
 * DR_CORRUPT or DR_NOT_FOUND if one of those is not as it was written. */
DR_MUST enum dr_code dr_tier_copy_parts(const struct dr_tier_io *io,
                                        struct dr_tier_file *const *from, size_t count,
                                        struct dr_tier_file *file, struct dr_err *err);
/* Reads a whole file, with the same codes. */
DR_MUST enum dr_code dr_tier_verify_file(const struct dr_tier_io *io,
                                         const struct dr_tier_file *file, struct dr_err *err);

/* ---- writers.c ---- */

constexpr int DR_TIER_WRITERS_MAX = 8;

struct dr_tier_writing {
    size_t count;   /* of files */
    size_t threads; /* at most DR_TIER_WRITERS_MAX */
    /* Writes file `n` through `io`. Several threads call it at once. */
    enum dr_code (*write)(void *arg, const struct dr_tier_io *io, size_t n, struct dr_err *err);
    void *arg;
};
/* Writes all files, or gives the first failure. No write is in progress when it returns.
 * io->go_on runs only on the calling thread. */
DR_MUST enum dr_code dr_tier_write_files(const struct dr_tier_io *io,
                                         const struct dr_tier_writing *writing, struct dr_err *err);
