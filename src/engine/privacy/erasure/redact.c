/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the names of finally erased people in the texts of other operations, such as an old
 * --where, and replaces them. A text is cut into words, and each word's hash is looked up. An
 * operation that can still be rolled back needs its job, so it has its turn when its archive has
 * expired. No state; any thread. */
#include <ctype.h>
#include <string.h>

#include "base/words.h"
#include "engine/archive_registry/certificate.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/queue/passwords.h"
#include "engine/queue/summaries.h"

/* A shorter word, or a shorter number, could just as well be a count or a name of drover's. */
constexpr size_t WORD_BYTES_MIN = 6;
constexpr size_t WORD_BYTES_MAX = 320;
constexpr int NUMBER_DIGITS_MIN = 14;
constexpr int PIECES_MAX = 12;

struct redaction {
    struct dr_queue *queue;
    struct tombstones *list;
    json_t *words;
    bool has_failed;
};

static enum dr_code add_final(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct redaction *r = arg;
    return e->state == DR_ERASURE_FINAL ? tombstones_add(r->queue, e, true, &r->list, err) : DR_OK;
}

static bool is_letter(char c)
{
    return isalnum((unsigned char)c) || (unsigned char)c >= 0x80;
}

/* In SQL a quote is doubled. Replacing a word must leave JSON valid, so a number may not be bare.
 */
static void try_word(struct redaction *r, const char *word, size_t bytes, bool is_quoted)
{
    char plain[WORD_BYTES_MAX];
    size_t length = 0;
    const bool is_number = strspn(word, "0123456789.-+eE") >= bytes;
    if (bytes < WORD_BYTES_MIN || (is_number && (!is_quoted || bytes < NUMBER_DIGITS_MIN))) {
        return;
    }
    for (size_t i = 0; i < bytes; i++) {
        plain[length++] = word[i];
        i += word[i] == '\'' && word[i + 1] == '\'';
    }
    if (tombstones_have(r->list, plain, length)) {
        r->has_failed |= json_object_setn_new_nocheck(r->words, word, bytes, json_true()) != 0;
    }
}

/* A word begins and ends where letters do, and may have a few other characters between them. */
static void take_text(void *arg, const char *text)
{
    struct redaction *r = arg;
    for (const char *from = text; *from != '\0'; from++) {
        const bool is_inside = from > text && is_letter(from[-1]);
        const bool is_quoted = from > text && (from[-1] == '\'' || from[-1] == '"');
        unsigned pieces = 0;
        if (is_inside || (!is_letter(*from) && *from != '+' && *from != '_')) {
            continue;
        }
        for (size_t n = 1; n <= WORD_BYTES_MAX && pieces < PIECES_MAX; n++) {
            if (is_letter(from[n - 1]) && !is_letter(from[n])) {
                try_word(r, from, n, is_quoted);
                pieces++;
            }
            if (from[n] == '\0' || strchr("\"\\,(){}", from[n]) != nullptr) {
                break;
            }
        }
    }
}

static void replace_words(const json_t *words, const char *text, struct dr_str *out)
{
    while (*text != '\0') {
        size_t bytes = 0;
        DR_JSON_MEMBERS (word, unused, words) {
            bytes = dr_starts_with(text, word) ? strlen(word) : bytes;
        }
        dr_str_addn(out, bytes > 0 ? DR_ERASED_TEXT : text, bytes > 0 ? strlen(DR_ERASED_TEXT) : 1);
        text += bytes > 0 ? bytes : 1;
    }
}

static enum dr_code redact_certificate(struct redaction *r, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    DR_AUTO(json) json_t *clean = nullptr;
    DR_AUTO(str) struct dr_str replaced = {};
    enum dr_code rc = dr_certificate_read(r->queue, op_id, &facts, err);
    DR_AUTO(free) char *text = facts == nullptr ? nullptr : dr_json_text_in_order(facts);
    r->has_failed |= facts != nullptr && text == nullptr;
    if (text != nullptr) {
        take_text(r, text);
        replace_words(r->words, text, &replaced);
    }
    if (text != nullptr && strcmp(text, dr_str_text(&replaced)) != 0) {
        rc = dr_json_parse("certificate", dr_str_text(&replaced), replaced.len, &clean, err);
    }
    if (clean != nullptr) {
        rc = dr_certificate_write(r->queue, op_id, clean, err);
    }
    return rc;
}

static enum dr_code redact_op(struct redaction *r, int64_t op_id, dr_wall_ms at, struct dr_err *err)
{
    (void)json_object_clear(r->words);
    DR_TRY(dr_queue_quoting_texts(r->queue, op_id, take_text, r, err));
    DR_TRY(redact_certificate(r, op_id, err));
    if (r->has_failed) {
        return dr_fail_text(err);
    }
    return dr_queue_redact(r->queue, op_id, r->words, at, err);
}

static void clean_name(void *arg, const char *name, struct dr_str *out)
{
    struct redaction *r = arg;
    (void)json_object_clear(r->words);
    take_text(r, name);
    replace_words(r->words, name, out);
}

static enum dr_code redact_from(struct redaction *r, int64_t op_id, dr_wall_ms at,
                                struct dr_err *err)
{
    const struct dr_name_cleaner cleaner = {clean_name, r, at};
    DR_TRY(dr_queue_each_erasure(r->queue, 0, add_final, r, err));
    while (op_id != 0) {
        DR_TRY(redact_op(r, op_id, at, err));
        DR_TRY(dr_queue_next_to_redact(r->queue, op_id, &op_id, err));
    }
    return dr_queue_redact_totals(r->queue, &cleaner, err);
}

enum dr_code dr_erasure_redact(struct dr_queue *q, struct dr_err *err)
{
    const dr_wall_ms at = dr_queue_now(q);
    struct redaction r = {.queue = q};
    int64_t op_id = 0;
    bool has_totals = false;
    DR_TRY(dr_queue_next_to_redact(q, 0, &op_id, err));
    DR_TRY(dr_queue_has_totals_to_redact(q, &has_totals, err));
    if (op_id == 0 && !has_totals) {
        return DR_OK;
    }
    r.words = json_object();
    const enum dr_code rc = redact_from(&r, op_id, at, err);
    (void)dr_queue_empty_log(q);
    json_decref(r.words);
    tombstones_destroy(r.list);
    return rc;
}
