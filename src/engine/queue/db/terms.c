/* SPDX-License-Identifier: Apache-2.0 */
/* The index from terms to operations (engine/queue/summaries.h). Reads run on the caller's thread,
 * writes in the committer. */
#include <string.h>

#include "base/words.h"
#include "engine/queue/db/queue_private.h"

constexpr size_t TERM_BYTES_MAX = 2000; /* PostgreSQL's indexes take 2,700 */

static const char *const kind_names[] = {
    [DR_TERM_DAY] = "day",       [DR_TERM_STORE] = "store",   [DR_TERM_TABLE] = "table",
    [DR_TERM_POLICY] = "policy", [DR_TERM_STATUS] = "status", [DR_TERM_TEXT] = "text",
    [DR_TERM_JOB] = "job",       [DR_TERM_WEEKS] = "weeks",   [DR_TERM_ARCHIVE] = "archive",
};

/* ---- reading ---- */

static void take_block(struct queue_statement *st, void *ids)
{
    const struct dr_id_block block = {dr_q_number(st, 0), (uint64_t)dr_q_number(st, 1)};
    dr_id_set_add_block(ids, block);
}

enum dr_code dr_queue_ops_with_term(struct dr_queue *q, const struct dr_term_query *query,
                                    struct dr_id_set *ids, struct dr_err *err)
{
    static const char highest_text[] = "\xf4\x8f\xbf\xbf";
    static const char sql[] =
        "SELECT block, bits FROM term_blocks WHERE block>=?5 AND term IN (SELECT id FROM terms "
        "WHERE kind=?1 AND"
        " text BETWEEN ?2 AND ?3 AND instr(text, ?4)>0"
        " UNION ALL SELECT id FROM terms WHERE kind=?1 AND text='" DR_TERM_ANY "')";
    const char *last = query->last != nullptr ? query->last : highest_text;
    return dr_q_each(&q->r, take_block, ids, err, sql, "ssssi", kind_names[query->kind],
                     dr_or_empty(query->first), last, dr_or_empty(query->part),
                     query->from_id / DR_ID_BLOCK);
}

static void take_text(struct queue_statement *st, void *texts)
{
    (void)json_array_append_new(texts, json_string_nocheck(dr_q_text(st, 0)));
}

enum dr_code dr_queue_terms(struct dr_queue *q, enum dr_term_kind kind, json_t *texts,
                            struct dr_err *err)
{
    return dr_q_each(&q->r, take_text, texts, err, "SELECT text FROM terms WHERE kind=?", "s",
                     kind_names[kind]);
}

/* ---- writing ---- */

static enum dr_code clear_bits(struct dr_queue *q, struct dr_id_block block, struct dr_err *err)
{
    static const char clear[] =
        "UPDATE term_blocks SET bits=bits & ~?2 WHERE block=?1 AND (bits & ?2)<>0";
    static const char unused_terms[] =
        "DELETE FROM terms WHERE id IN (SELECT term FROM term_blocks WHERE block=?1 AND bits=0)"
        " AND NOT EXISTS(SELECT 1 FROM term_blocks b WHERE b.term=terms.id AND b.block<>?1)";
    static const char empty_blocks[] = "DELETE FROM term_blocks WHERE block=? AND bits=0";
    DR_TRY(dr_q_run(&q->w, err, clear, "ii", block.number, (int64_t)block.bits));
    DR_TRY(dr_q_run(&q->w, err, unused_terms, "i", block.number));
    return dr_q_run(&q->w, err, empty_blocks, "i", block.number);
}

enum dr_code dr_q_drop_terms(struct dr_queue *q, const struct dr_id_list *ids, struct dr_err *err)
{
    DR_AUTO(id_set) struct dr_id_set set = {};
    for (uint32_t i = 0; i < ids->count; i++) {
        dr_id_set_add(&set, ids->id[i]);
    }
    for (size_t i = 0; i < set.count; i++) {
        DR_TRY(clear_bits(q, set.block[i], err));
    }
    return DR_OK;
}

/* The key under which the bits of a term and block are gathered. The term's text follows. */
struct block_key {
    int64_t block, kind;
};

static void gather_bit(struct dr_set *blocks, int64_t op_id, const struct dr_index_term *term)
{
    const struct block_key head = {op_id / DR_ID_BLOCK, term->kind};
    const char *text = strlen(term->text) > TERM_BYTES_MAX ? DR_TERM_ANY : term->text;
    DR_AUTO(str) struct dr_str key = {};
    dr_str_addn(&key, &head, sizeof head);
    dr_str_addn(&key, text, strlen(text) + 1);
    *dr_set_put(blocks, key.data, key.len) |= UINT64_C(1) << (op_id % DR_ID_BLOCK);
}

static enum dr_code set_bits(struct dr_queue *q, const char *key, uint64_t bits, struct dr_err *err)
{
    static const char add_term[] = "INSERT INTO terms(kind, text) SELECT ?1, ?2 WHERE NOT"
                                   " EXISTS(SELECT 1 FROM terms WHERE kind=?1 AND text=?2)";
    static const char add_bits[] =
        "INSERT INTO term_blocks SELECT id, ?3, ?4 FROM terms WHERE kind=?1 AND text=?2"
        " ON CONFLICT(term, block) DO UPDATE SET bits=term_blocks.bits | excluded.bits";
    struct block_key head;
    memcpy(&head, key, sizeof head);
    const char *kind = kind_names[head.kind];
    const char *text = key + sizeof head;
    DR_TRY(dr_q_run(&q->w, err, add_term, "ss", kind, text));
    return dr_q_run(&q->w, err, add_bits, "ssii", kind, text, head.block, (int64_t)bits);
}

enum dr_code dr_q_add_terms(struct dr_queue *q, const struct dr_summary *const *summary,
                            uint32_t count, struct dr_err *err)
{
    DR_AUTO(set) struct dr_set blocks = {};
    for (uint32_t i = 0; i < count; i++) {
        for (size_t n = 0; n < summary[i]->term_count; n++) {
            gather_bit(&blocks, summary[i]->op_id, &summary[i]->term[n]);
        }
    }
    for (size_t i = 0; i < blocks.count; i++) {
        size_t bytes = 0;
        const char *key = dr_set_key(&blocks, i, &bytes);
        DR_TRY(set_bits(q, key, dr_set_get(&blocks, key, bytes), err));
    }
    return DR_OK;
}
