/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the spools of long texts by their tickets. A spool is not changed once it has a ticket. */
#include "base/long_text.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "base/csv.h"
#include "base/spool.h"
#include "base/text.h"

constexpr int TICKET_LEN = 32;

struct long_text {
    char ticket[TICKET_LEN + 1];
    struct dr_spool *pieces;
    const struct long_text *older;
};

static const struct long_text *_Atomic newest;

/* NULL if `text` is not a ticket. */
static const struct dr_spool *find_pieces(const char *text, size_t len)
{
    for (const struct long_text *t = newest; len == TICKET_LEN && t != nullptr; t = t->older) {
        if (memcmp(t->ticket, text, TICKET_LEN) == 0) {
            return t->pieces;
        }
    }
    return nullptr;
}

static const struct dr_spool *pieces_of(const json_t *string)
{
    return find_pieces(json_string_value(string), json_string_length(string));
}

/* Takes the spool. */
static json_t *make_ticket(struct dr_spool *pieces)
{
    struct long_text *t = dr_calloc(1, sizeof *t);
    (void)snprintf(t->ticket, sizeof t->ticket, "%016" PRIx64 "%016" PRIx64, dr_random(),
                   dr_random());
    t->pieces = pieces;
    while (!atomic_compare_exchange_weak(&newest, &t->older, t)) {
        /* the failure has set `older` */
    }
    return json_string(t->ticket);
}

/* ---- loading ---- */

struct loading {
    json_t *last; /* the piece that is not in the spool yet, or NULL */
    struct dr_spool *pieces;
};

static enum dr_code spool_last(struct loading *l, struct dr_err *err)
{
    DR_AUTO(json) json_t *last = l->last;
    l->last = nullptr;
    return last == nullptr ? DR_OK : dr_spool_add(l->pieces, json_string_value(last), err);
}

static enum dr_code take_piece(void *arg, const char *piece, struct dr_err *err)
{
    struct loading *l = arg;
    DR_TRY(spool_last(l, err));
    l->last = dr_csv_text_json(piece);
    return l->last == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_long_text_load(const char *path, size_t bytes_max, json_t **out, struct dr_err *err)
{
    struct loading l = {.pieces = dr_spool_create()};
    const struct dr_text_pieces reading = {
        .bytes_min = DR_LONG_TEXT_PIECE_BYTES, .take = take_piece, .arg = &l};
    enum dr_code rc = dr_text_load_pieces(path, bytes_max, &reading, err);
    *out = nullptr;
    if (rc == DR_OK && dr_spool_count(l.pieces) == 0) {
        *out = json_incref(l.last);
    } else if (rc == DR_OK && (rc = spool_last(&l, err)) == DR_OK) {
        *out = make_ticket(l.pieces);
        l.pieces = nullptr;
    }
    json_decref(l.last);
    dr_spool_destroy(l.pieces);
    return rc;
}

/* ---- reading ---- */

uint64_t dr_long_text_piece_count(const json_t *string)
{
    const struct dr_spool *pieces = pieces_of(string);
    return pieces == nullptr ? 1 : dr_spool_count(pieces);
}

enum dr_code dr_long_text_read(const json_t *string, uint64_t piece, char **out, struct dr_err *err)
{
    const struct dr_spool *pieces = pieces_of(string);
    if (pieces != nullptr) {
        return dr_spool_read(pieces, piece, out, err);
    }
    *out = dr_strdup(json_string_value(string));
    return DR_OK;
}

struct dumping {
    json_dump_callback_t write;
    void *arg;
};

/* Writes the piece as it would stand between the quotes of a string. */
static int dump_piece(const struct dumping *d, const struct dr_spool *pieces, uint64_t n)
{
    DR_AUTO(free) char *piece = nullptr;
    if (dr_spool_read(pieces, n, &piece, nullptr) != DR_OK) {
        return -1;
    }
    DR_AUTO(json) json_t *string = json_string_nocheck(piece);
    DR_AUTO(free) char *quoted = json_dumps(string, JSON_ENCODE_ANY);
    return quoted == nullptr ? -1 : d->write(quoted + 1, strlen(quoted) - 2, d->arg);
}

/* jansson gives a string without escapes in one call, apart from its quotes. */
static int dump_or_expand(const char *text, size_t len, void *arg)
{
    const struct dumping *d = arg;
    const struct dr_spool *pieces = find_pieces(text, len);
    if (pieces == nullptr) {
        return d->write(text, len, d->arg);
    }
    for (uint64_t n = 0; n < dr_spool_count(pieces); n++) {
        if (dump_piece(d, pieces, n) != 0) {
            return -1;
        }
    }
    return 0;
}

int dr_long_text_dump(const json_t *j, json_dump_callback_t write, void *arg, size_t flags)
{
    return json_dump_callback(j, dump_or_expand, &(struct dumping){write, arg}, flags);
}
