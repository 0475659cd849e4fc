/* SPDX-License-Identifier: Apache-2.0 */
/* The archive: what a batch is about to erase, kept so that it can be put back.
 *
 * Each step appends to one segment. A frame is one batch with its schema; frames are numbered from
 * 0. What became of a frame's items is noted after it, and takes no number.
 * docs/reference/archive-format.md has the bytes. All calls block. One thread per handle.
 *
 * DR_CONFLICT always means that the segment belongs to another operation, step or installation.
 * Nothing of it is read, changed or removed then. DR_UNSUPPORTED is a newer format.
 *
 * The segments of an encrypted operation (keys.h) are encrypted and decrypted here. Opening one is
 * DR_REFUSED without its key. Verifying then checks only the checksums. */
#pragma once

#include "archive/repository/place.h"
#include "base/mem.h"

constexpr int DR_ARCHIVE_VERSION = 2;
constexpr int DR_ARCHIVE_FRAME_BYTES_MAX = 256 * 1024 * 1024;
/* The segment's path or URL, for people. Returns `text`. */
char *dr_archive_path(const struct dr_archive_location *location, char *text, size_t bytes);

/* What the caller knows of a segment. All zero: nothing. */
struct dr_archive_known {
    uint64_t frames, bytes; /* acknowledged; whatever is missing of them is damaged */
    /* A JSON object that says where the items come from, or NULL. A new segment keeps it in its
     * header. Without an op_uid, the members that both have must agree: "store" in the name of
     * its database, "node" without a port, and others exactly. */
    const char *context;
};

enum dr_archive_outcome : uint32_t { DR_ARCHIVE_UNKNOWN, DR_ARCHIVE_DELETED, DR_ARCHIVE_STAYED };
enum dr_archive_certainty : uint32_t { DR_ARCHIVE_CERTAIN, DR_ARCHIVE_PROBABLE };
/* On a frame whose commit nobody saw. VOID: it was never committed, so all its items have stayed.
 * UNDECIDABLE: the items that are in the store from now on prove nothing. */
enum dr_archive_verdict : uint32_t { DR_ARCHIVE_UNJUDGED, DR_ARCHIVE_VOID, DR_ARCHIVE_UNDECIDABLE };

struct dr_archive_item { /* the archive looks at bytes only */
    const void *key;
    const void *value;
    uint32_t key_len;
    uint32_t value_len;
    /* Certain, or unknown. STAYED: this frame's batch did not delete it, so a rollback skips it. */
    enum dr_archive_outcome outcome;
    enum dr_archive_outcome guess; /* with DR_ARCHIVE_UNKNOWN: what a probe saw later */
    /* It was an erased person's, and only its place is left (writer/rewrite.h). Its outcome is
     * STAYED, so that nothing loads it. `was_taken`: the batch may have deleted it. */
    bool is_erased, was_taken;
};

/* --- reading ---------------------------------------------------------------------------------- */

struct dr_archive_reader;
struct dr_archive_frame {
    uint64_t offset, bytes; /* in the segment; bytes is 0 if the frame cannot be found */
    uint64_t count;         /* items; 0 if that was lost with the frame */
    uint64_t deleted;       /* items that are certain to be deleted, */
    uint64_t stayed;        /* and to have stayed; known of a damaged frame too */
    bool has_returned;      /* a probable note follows the certain one: its items were seen again */
    bool is_rewritten;      /* it may have erased items */
    bool is_damaged;        /* as far as is known: reading may find more */
    enum dr_archive_verdict verdict;
};
struct dr_archive_summary {
    uint64_t frames, items;  /* damaged ones included, as far as they are known */
    uint64_t bytes;          /* without torn_bytes */
    uint64_t checksum;       /* of those bytes; see docs/reference/archive-format.md */
    uint64_t known_checksum; /* of the acknowledged bytes */
    uint64_t torn_bytes;     /* an unfinished write at the end, which is not damage */
    uint64_t damaged_frames;
    uint64_t damaged_bytes; /* unreadable or missing, in frames or elsewhere */
    uint64_t damage_offset; /* of the first of them */
    bool is_missing;        /* there is no such object */
};

/* Indexes the frames by their headers. Damage does not make it fail. A missing segment has the
 * acknowledged frames, all damaged, or none. */
DR_MUST enum dr_code dr_archive_read_open(const struct dr_archive_location *location,
                                          const struct dr_archive_known *known,
                                          struct dr_archive_reader **out, struct dr_err *err);
uint64_t dr_archive_frame_count(const struct dr_archive_reader *r);
struct dr_archive_frame dr_archive_frame_at(const struct dr_archive_reader *r, uint64_t n);
/* Gives a verdict for this reader only. */
void dr_archive_assume(struct dr_archive_reader *r, uint64_t n, enum dr_archive_verdict verdict);
struct dr_archive_summary dr_archive_summary(const struct dr_archive_reader *r);
const char *dr_archive_context(const struct dr_archive_reader *r); /* "" if it is lost */
/* Checks and unpacks frame `n`, with its outcomes. Items are borrowed until the next call or close.
 * DR_CORRUPT if this frame is damaged; the others can still be read. */
DR_MUST enum dr_code dr_archive_read(struct dr_archive_reader *r, uint64_t n,
                                     const struct dr_archive_item **item_out, uint64_t *count_out,
                                     struct dr_err *err);
/* The schema of the frame just read, borrowed like its items. NULL in format 1. */
const char *dr_archive_schema(const struct dr_archive_reader *r);
/* The sections of the frame just read, borrowed like its items. */
const uint8_t *dr_archive_sections(const struct dr_archive_reader *r, size_t *bytes_out);
/* Reads only the sections of frame `n`, or their first `bytes_max`, without checking them. A
 * damaged frame has none. They are borrowed until the next call. */
DR_MUST enum dr_code dr_archive_read_sections(struct dr_archive_reader *r, uint64_t n,
                                              size_t bytes_max, const uint8_t **sections_out,
                                              size_t *bytes_out, struct dr_err *err);
void dr_archive_read_close(struct dr_archive_reader *r); /* accepts NULL */

struct dr_archive_portion {
    uint64_t frame;         /* in: the first to read; out: the next */
    uint64_t bytes;         /* in: no frame is begun after so many; out: what is left of them */
    uint64_t damaged_frame; /* out: the first that was read and is damaged, or 0 */
};
/* Reads the headers of all frames, and the contents of some. DR_CORRUPT if anything is damaged; the
 * summary is complete then too. */
DR_MUST enum dr_code dr_archive_verify_part(const struct dr_archive_location *location,
                                            const struct dr_archive_known *known,
                                            struct dr_archive_portion *portion,
                                            struct dr_archive_summary *summary_out,
                                            struct dr_err *err);
/* DR_OK if the segment is this step's, or missing. */
DR_MUST enum dr_code dr_archive_check_owner(const struct dr_archive_location *location,
                                            struct dr_err *err);

/* --- removing; nobody may be writing ---------------------------------------------------------- */

/* Removes the step's segment. Missing is fine. */
DR_MUST enum dr_code dr_archive_discard(const struct dr_archive_location *location,
                                        struct dr_err *err);
/* Removes the operation's folder, except for what belongs to others. Missing is fine. `bytes_out`
 * (may be NULL) counts segments. */
DR_MUST enum dr_code dr_archive_remove(const struct dr_archive_location *location,
                                       uint64_t *bytes_out, struct dr_err *err);
