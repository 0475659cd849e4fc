/* SPDX-License-Identifier: Apache-2.0 */
/* Appends frames, notes and verdicts to a segment. archive/archive.h explains the terms and the
 * codes. All calls block. One thread per writer. */
#pragma once

#include "archive/archive.h"

struct dr_archive_writer;
/* What a writer does when frames of its segment are damaged or missing: fail with DR_CORRUPT, or
 * append after them. Damaged frames keep their numbers. */
enum dr_archive_damage { DR_ARCHIVE_REFUSE_DAMAGE, DR_ARCHIVE_ACCEPT_DAMAGE };

/* Opens or creates the segment, and cuts off what a crash has left unfinished. Acknowledged bytes
 * and whole frames always stay. DR_BUSY while another writer has it open. */
DR_MUST enum dr_code dr_archive_open(const struct dr_archive_location *location,
                                     const struct dr_archive_known *known,
                                     enum dr_archive_damage damage, struct dr_archive_writer **out,
                                     struct dr_err *err);
/* Appends one frame, durably. `schema` is JSON text, or NULL. After an error there is no frame. */
DR_MUST enum dr_code dr_archive_put(struct dr_archive_writer *w, const char *schema,
                                    const struct dr_archive_item *item, uint64_t count,
                                    struct dr_err *err);
/* Notes item[i].outcome for each item of frame `n`. A later note replaces an earlier one, but a
 * probable note never replaces a certain one. It becomes durable with the next put or seal. A note
 * that cannot be written is dropped, and the outcomes stay unknown. */
void dr_archive_note(struct dr_archive_writer *w, uint64_t n, enum dr_archive_certainty certainty,
                     const struct dr_archive_item *item, uint64_t count);
/* The same with one outcome for the whole frame: DELETED if it committed, STAYED if it is void. */
void dr_archive_note_all(struct dr_archive_writer *w, uint64_t n,
                         enum dr_archive_certainty certainty, enum dr_archive_outcome outcome);
/* Unlike a note, a verdict is durable at once. */
DR_MUST enum dr_code dr_archive_put_verdict(struct dr_archive_writer *w, uint64_t n,
                                            enum dr_archive_verdict verdict, struct dr_err *err);
/* Appends the segment's totals and makes the notes durable, if it can. Call it when a step ends,
 * before saving the length. More frames may follow. */
void dr_archive_seal(struct dr_archive_writer *w);
/* What is durable. Save both with the cursor. */
uint64_t dr_archive_length(const struct dr_archive_writer *w);
uint64_t dr_archive_frames(const struct dr_archive_writer *w);
/* Whether the last frame had neither certain outcomes nor a verdict when the writer was opened. */
bool dr_archive_ended_in_doubt(const struct dr_archive_writer *w);
void dr_archive_close(struct dr_archive_writer *w); /* seals; accepts NULL */

/* For archive/remote: the writer's appender, and its repository's calls. */
struct dr_appender *dr_archive_appender(struct dr_archive_writer *w,
                                        const struct dr_repository_ops **ops_out);
