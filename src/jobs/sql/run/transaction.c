/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the transactions of a file. drover commits each batch, so their statements are passed
 * over, unless the client would not commit a change. Planning thread. */
#include <strings.h>

#include "jobs/sql/run/file_private.h"

#define MODES                                                                                      \
    "transaction work deferred immediate exclusive isolation level serializable repeatable read "  \
    "committed uncommitted write only not deferrable with consistent snapshot ,"

static enum dr_code pass_over(struct run_file *f)
{
    dr_warn(f->run->request->warnings, DR_WARN_AFFECTS_APPLICATION,
            "BEGIN and COMMIT are left out: each batch commits, and drover rollback undoes all");
    return DR_OK;
}

static enum dr_code expect_words(const struct dr_syntax *s, const char *words, struct dr_err *err)
{
    for (long i = 1; i < s->count; i++) {
        if (!dr_syntax_is(s, i, words)) {
            return dr_fail(err, DR_INPUT,
                           "%.40s cannot be run; remove it, or check for a missing semicolon",
                           dr_syntax_text(s, 0, i + 1));
        }
    }
    return DR_OK;
}

static bool has_word(const struct dr_syntax *s, const char *word)
{
    return dr_syntax_find(s, 0, s->count, word) < s->count;
}

static void replace(json_t **to, json_t *from)
{
    json_t *copy = json_copy(from);
    json_decref(*to);
    *to = copy;
}

static void begin(struct run_file *f)
{
    f->transaction.begun_at = f->entry->line;
    replace(&f->transaction.settings_at_begin, f->lasting_settings);
}

static void end(struct run_file *f)
{
    struct run_transaction *t = &f->transaction;
    t->begun_at = t->changed_at = 0;
    t->savepoint = NULL;
    t->is_read_only = false;
    replace(&f->settings, f->lasting_settings);
    run_session_close(&f->session);
    if (has_word(&f->syntax, "chain") && !has_word(&f->syntax, "no")) {
        begin(f);
    }
}

enum dr_code run_read_begin(struct run_file *f, struct dr_err *err)
{
    DR_TRY(expect_words(&f->syntax, MODES, err));
    begin(f);
    f->transaction.is_read_only |= has_word(&f->syntax, "only");
    return pass_over(f);
}

enum dr_code run_read_set_transaction(struct run_file *f, struct dr_err *err)
{
    DR_TRY(expect_words(&f->syntax, MODES " session local characteristics as", err));
    f->transaction.is_read_only |= has_word(&f->syntax, "only");
    f->transaction.is_read_only &= !has_word(&f->syntax, "write");
    return run_pass_over(f, "each batch is a transaction of its own");
}

enum dr_code run_read_commit(struct run_file *f, struct dr_err *err)
{
    DR_TRY(expect_words(&f->syntax, "transaction work and no chain release", err));
    end(f);
    return pass_over(f);
}

enum dr_code run_read_rollback(struct run_file *f, struct dr_err *err)
{
    const struct run_transaction *t = &f->transaction;
    /* Without a BEGIN, the author's client may have autocommit off. */
    const bool is_harmless =
        t->begun_at != 0 || t->is_implied ? t->changed_at == 0 : f->changes == 0;
    if (has_word(&f->syntax, "to")) {
        return dr_fail(err, DR_INPUT,
                       "ROLLBACK TO cannot be kept, because each batch commits; remove it "
                       "together with the statements that it takes back");
    }
    if (f->dialect == DR_SQL_POSTGRES && f->transaction.begun_at != 0) {
        replace(&f->lasting_settings, f->transaction.settings_at_begin);
    }
    end(f);
    DR_TRY(expect_words(&f->syntax, "transaction work and no chain release", err));
    if (is_harmless) {
        return run_pass_over(f, "there is nothing to roll back");
    }
    return dr_fail(err, DR_INPUT,
                   "ROLLBACK cannot be kept, because each batch commits; try the file with "
                   "--dry-run, and write COMMIT to run it");
}

enum dr_code run_read_savepoint(struct run_file *f, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    struct run_transaction *t = &f->transaction;
    const bool is_release = dr_syntax_is(s, 0, "release");
    const char *name = dr_syntax_name(s, s->count - 1);
    if (s->count != 2 + (is_release && dr_syntax_is(s, 1, "savepoint"))) {
        return dr_fail(err, DR_INPUT, "expected the name of a savepoint, and a semicolon");
    }
    if (!is_release && t->begun_at == 0 && f->dialect == DR_SQL_SQLITE) {
        begin(f);
        t->savepoint = name;
    } else if (is_release && t->savepoint != NULL && strcasecmp(name, t->savepoint) == 0) {
        end(f);
    }
    return run_pass_over(f, "each batch is a transaction of its own");
}

enum dr_code run_read_lock(struct run_file *f, struct dr_err *err)
{
    if (has_word(&f->syntax, "delete") || has_word(&f->syntax, "where")) {
        return dr_fail(err, DR_INPUT, "the semicolon after this statement is missing");
    }
    if (f->dialect == DR_SQL_MARIADB && dr_syntax_is(&f->syntax, 0, "lock")) { /* it commits */
        end(f);
    }
    return run_pass_over(f, "drover locks only the rows of a batch");
}

enum dr_code run_note_change(struct run_file *f, struct dr_err *err)
{
    struct run_transaction *t = &f->transaction;
    if (t->changed_at == 0 && (t->begun_at != 0 || t->is_implied)) {
        t->changed_at = f->entry->line;
    }
    return t->is_read_only ? dr_fail(err, DR_INPUT, "its transaction is READ ONLY") : DR_OK;
}

enum dr_code run_check_committed(const struct run_file *f, int *line_out, struct dr_err *err)
{
    const struct run_transaction *t = &f->transaction;
    *line_out = t->begun_at != 0 ? t->begun_at : t->changed_at;
    if (t->begun_at != 0) {
        return dr_fail(err, DR_INPUT, "BEGIN has no COMMIT");
    }
    return t->changed_at == 0 ? DR_OK
                              : dr_fail(err, DR_INPUT, "autocommit is off, and no COMMIT follows");
}
