/* SPDX-License-Identifier: Apache-2.0 */
/* Changes the items of frames in a segment that nobody appends to any more, so that erased people
 * leave it. Frames, items and notes keep their numbers. Calls block. One thread, and one rewriter
 * for an operation at a time. */
#pragma once

#include "archive/archive.h"
#include "base/mem.h"

struct dr_archive_rewriter;

/* Completes a write that a crash has interrupted. *has_changed_out: there was one, so open readers
 * may have seen a damaged frame. */
DR_MUST enum dr_code dr_archive_recover_rewrite(const struct dr_archive_location *location,
                                                bool *has_changed_out, struct dr_err *err);

DR_MUST enum dr_code dr_archive_rewriter_open(const struct dr_archive_location *location,
                                              const struct dr_archive_known *known,
                                              struct dr_archive_rewriter **out, struct dr_err *err);
void dr_archive_rewriter_close(struct dr_archive_rewriter *w); /* accepts NULL */
DR_DEFINE_AUTO(rewriter, struct dr_archive_rewriter *, dr_archive_rewriter_close)
const char *dr_archive_rewriter_context(const struct dr_archive_rewriter *w);
/* Scans the segment again if anything was written, after which each frame may be rewritten again.
 */
DR_MUST enum dr_code dr_archive_rewriter_renew(struct dr_archive_rewriter *w, struct dr_err *err);
/* As of the last scan. */
uint64_t dr_archive_rewriter_frame_count(const struct dr_archive_rewriter *w);
struct dr_archive_frame dr_archive_rewriter_frame(const struct dr_archive_rewriter *w, uint64_t n);
/* Whether a note says for certain what became of the frame's items. */
bool dr_archive_rewriter_is_settled(const struct dr_archive_rewriter *w, uint64_t n);

/* Gives items other keys and values, and sets `is_erased` in those that stand for no row any more.
 * Their outcomes are unknown to it. Returns whether it has changed any. */
typedef bool (*dr_archive_editor)(void *arg, struct dr_archive_item *item, uint64_t count);
/* Each frame at most once. Durable. DR_CORRUPT if it is damaged, and DR_UNSUPPORTED in format 1. */
DR_MUST enum dr_code dr_archive_rewrite_frame(struct dr_archive_rewriter *w, uint64_t n,
                                              dr_archive_editor edit, void *arg,
                                              struct dr_err *err);
/* Removes what moved frames have left behind, and renews the seals. Call it even if nothing was
 * rewritten, since an earlier rewriter may have died. *is_rewritten_out: the segment has such
 * frames, so its checksum may differ from the manifest's. */
DR_MUST enum dr_code dr_archive_rewriter_finish(struct dr_archive_rewriter *w,
                                                bool *is_rewritten_out, struct dr_err *err);
