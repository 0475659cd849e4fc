/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the transactions of a file. Planning thread.
 *
 * drover commits each batch, so it cannot run a file's BEGIN, COMMIT or ROLLBACK. Passing them over
 * is safe only if the database's own client would have committed every change. So f->transaction
 * follows the state that the client's session would have, and a file is refused if that session
 * would roll a change back or reject it. Nothing here sends a statement. */
#include <strings.h>

#include "jobs/sql/run/file_private.h"

#define MODES                                                                                      \
    "transaction work deferred immediate exclusive isolation level serializable repeatable read "  \
    "committed uncommitted write only not deferrable with consistent snapshot ,"
#define WORDS_AFTER_END "transaction work and no chain release"

static void warn_of_batch_commits(struct run_file *f)
{
    dr_warn(f->run->request->warnings, DR_WARN_AFFECTS_APPLICATION,
            "BEGIN and COMMIT are left out: each batch commits, and drover rollback undoes all");
}

/* DR_INPUT unless each token after the first is one of `words`. */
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

static void replace_with_copy(json_t **to, json_t *from)
{
    json_t *copy = json_copy(from);
    json_decref(*to);
    *to = copy;
}

/* Notes the line, and saves the settings that a ROLLBACK would bring back. */
static void begin_transaction(struct run_file *f)
{
    f->transaction.begun_at = f->entry->line;
    replace_with_copy(&f->transaction.settings_at_begin, f->lasting_settings);
}

/* Resets f->transaction, drops the settings of SET LOCAL, and closes f->session, which has them.
 * With AND CHAIN, the next transaction begins at once. */
static void end_transaction(struct run_file *f)
{
    struct run_transaction *t = &f->transaction;
    t->begun_at = 0;
    t->changed_at = 0;
    t->savepoint = nullptr;
    t->is_read_only = false;
    replace_with_copy(&f->settings, f->lasting_settings);
    run_session_close(&f->session);

    const bool is_chained = has_word(&f->syntax, "chain") && !has_word(&f->syntax, "no");
    if (is_chained) {
        begin_transaction(f);
    }
}

bool run_is_in_transaction(const struct run_file *f)
{
    return f->transaction.begun_at != 0 || f->transaction.is_implied;
}

enum dr_code run_read_begin(struct run_file *f, struct dr_err *err)
{
    DR_TRY(expect_words(&f->syntax, MODES, err));
    begin_transaction(f);
    if (has_word(&f->syntax, "only")) {
        f->transaction.is_read_only = true;
    }
    warn_of_batch_commits(f);
    return DR_OK;
}

enum dr_code run_read_set_transaction(struct run_file *f, struct dr_err *err)
{
    DR_TRY(expect_words(&f->syntax, MODES " session local characteristics as", err));
    if (has_word(&f->syntax, "write")) {
        f->transaction.is_read_only = false;
    } else if (has_word(&f->syntax, "only")) {
        f->transaction.is_read_only = true;
    }
    return run_pass_over(f, "each batch is a transaction of its own");
}

enum dr_code run_read_commit(struct run_file *f, struct dr_err *err)
{
    DR_TRY(expect_words(&f->syntax, WORDS_AFTER_END, err));
    end_transaction(f);
    warn_of_batch_commits(f);
    return DR_OK;
}

static bool has_change_to_roll_back(const struct run_file *f)
{
    if (run_is_in_transaction(f)) {
        return f->transaction.changed_at != 0;
    }
    /* Without a BEGIN, the author's client may still have autocommit off. */
    return f->changes != 0;
}

enum dr_code run_read_rollback(struct run_file *f, struct dr_err *err)
{
    if (has_word(&f->syntax, "to")) {
        return dr_fail(err, DR_INPUT,
                       "ROLLBACK TO cannot be kept, because each batch commits; remove it "
                       "together with the statements that it takes back");
    }
    const bool undoes_change = has_change_to_roll_back(f);
    const bool undoes_settings = f->dialect == DR_SQL_POSTGRES && f->transaction.begun_at != 0;
    if (undoes_settings) {
        replace_with_copy(&f->lasting_settings, f->transaction.settings_at_begin);
    }
    end_transaction(f);
    DR_TRY(expect_words(&f->syntax, WORDS_AFTER_END, err));
    if (undoes_change) {
        return dr_fail(err, DR_INPUT,
                       "ROLLBACK cannot be kept, because each batch commits; try the file with "
                       "--dry-run, and write COMMIT to run it");
    }
    return run_pass_over(f, "there is nothing to roll back");
}

enum dr_code run_read_savepoint(struct run_file *f, struct dr_err *err)
{
    const struct dr_syntax *s = &f->syntax;
    struct run_transaction *t = &f->transaction;
    const bool is_release = dr_syntax_is(s, 0, "release");
    const char *name = dr_syntax_name(s, s->count - 1);
    const bool has_both_keywords = is_release && dr_syntax_is(s, 1, "savepoint");
    const long expected_tokens = has_both_keywords ? 3 : 2;
    if (s->count != expected_tokens) {
        return dr_fail(err, DR_INPUT, "expected the name of a savepoint, and a semicolon");
    }
    if (!is_release && t->begun_at == 0 && f->dialect == DR_SQL_SQLITE) {
        begin_transaction(f);
        t->savepoint = name;
    } else if (is_release && t->savepoint != nullptr && strcasecmp(name, t->savepoint) == 0) {
        end_transaction(f);
    }
    return run_pass_over(f, "each batch is a transaction of its own");
}

enum dr_code run_read_lock(struct run_file *f, struct dr_err *err)
{
    if (has_word(&f->syntax, "delete") || has_word(&f->syntax, "where")) {
        return dr_fail(err, DR_INPUT, "the semicolon after this statement is missing");
    }
    const bool commits = f->dialect == DR_SQL_MARIADB && dr_syntax_is(&f->syntax, 0, "lock");
    if (commits) {
        end_transaction(f);
    }
    return run_pass_over(f, "drover locks only the rows of a batch");
}

enum dr_code run_note_change(struct run_file *f, struct dr_err *err)
{
    struct run_transaction *t = &f->transaction;
    if (t->changed_at == 0 && run_is_in_transaction(f)) {
        t->changed_at = f->entry->line;
    }
    if (t->is_read_only) {
        return dr_fail(err, DR_INPUT, "its transaction is READ ONLY");
    }
    return DR_OK;
}

enum dr_code run_check_committed(const struct run_file *f, int *line_out, struct dr_err *err)
{
    const struct run_transaction *t = &f->transaction;
    *line_out = t->begun_at != 0 ? t->begun_at : t->changed_at;
    if (t->begun_at != 0) {
        return dr_fail(err, DR_INPUT, "BEGIN has no COMMIT");
    }
    if (t->changed_at != 0) {
        return dr_fail(err, DR_INPUT, "autocommit is off, and no COMMIT follows");
    }
    return DR_OK;
}
