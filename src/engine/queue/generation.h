/* SPDX-License-Identifier: Apache-2.0 */
/* The state's side of its marks (engine/archive_registry/generation.h). Each place has its own
 * generation, kept as the fact `name` (policies.h). Any thread. Blocks. */
#pragma once

#include "archive/remote/generation.h"
#include "engine/queue/queue.h"

/* Facts: when the state was last found to be restored, the operation that it had reached, how
 * many erasures it has lost, and whether it is a copy elsewhere. The last three are "" once a
 * person has accepted the state. */
#define DR_FACT_RESTORED_AT "restored_at"
#define DR_FACT_REACHED "reached_operation"
#define DR_FACT_LOST_ERASURES "lost_erasures"
#define DR_FACT_IS_COPY "is_copy"
/* Takes the installation and a bucket's URL. The fact names the server that has the mark. */
#define DR_FACT_MARKED_FORMAT "marked %s %.511s"

/* The mark that describes the state now. */
DR_MUST enum dr_code dr_queue_generation(struct dr_queue *q, const char *name,
                                         struct dr_generation *out, struct dr_err *err);
/* Whether `found`, which was read before `own`, shows a restored state. Pure. */
bool dr_generation_shows_restore(const struct dr_generation *found,
                                 const struct dr_generation *own);
/* Raises the generation, and replaces *own_generation, as it was found, with the next one. If it
 * showed a restore, the same transaction pauses all work and skips the lost numbers. An older state
 * only catches up with the generation. Durable. */
DR_MUST enum dr_code dr_queue_advance_generation(struct dr_queue *q, const char *name,
                                                 struct dr_generation *own_generation,
                                                 struct dr_err *err);
/* Does the same for a shared state that was loaded from a dump, which needs no mark. That can be
 * noticed after the first call with `may_begin`. */
DR_MUST enum dr_code dr_queue_notice_dump(struct dr_queue *q, bool may_begin, struct dr_err *err);
DR_MUST enum dr_code dr_queue_accept_restore(struct dr_queue *q, const char *by,
                                             struct dr_err *err);
/* Takes imported erasures off the number of the lost ones. */
DR_MUST enum dr_code dr_queue_note_found_erasures(struct dr_queue *q, uint64_t count,
                                                  struct dr_err *err);

/* The URLs of the buckets in which this state has left its mark, as a list. Release *out in any
 * case. */
DR_MUST enum dr_code dr_queue_generation_buckets(struct dr_queue *q, json_t **out,
                                                 struct dr_err *err);
/* The newest operation that must have a manifest in that bucket, or 0. */
DR_MUST enum dr_code dr_queue_newest_in_bucket(struct dr_queue *q, const char *url,
                                               int64_t *op_id_out, struct dr_err *err);
/* Whether it is this installation, or a data folder that was migrated into it. */
DR_MUST enum dr_code dr_queue_is_own_installation(struct dr_queue *q, const char *installation,
                                                  bool *is_out, struct dr_err *err);
