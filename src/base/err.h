/* SPDX-License-Identifier: Apache-2.0 */
/* Result codes and error messages: one list makes the codes, their texts and their retry class.
 *
 * A code says what the caller may do next, a message says what happened. Messages are caller-owned
 * and of a fixed size, so that reporting an error never allocates. Only the level that handles an
 * error logs it. Any thread may call anything here on its own struct dr_err. */
#pragma once

#include <stdarg.h>
#include <stddef.h>

#include "base/cited.h"

#define DR_MUST __attribute__((warn_unused_result))
#define DR_PRINTF(fmt, args) __attribute__((format(printf, fmt, args)))
#define DR_UNUSED __attribute__((unused))

/* NEVER: repeating cannot help. LATER: repeat after a back-off. PROBE: look before repeating. */
enum dr_retry { DR_RETRY_NEVER, DR_RETRY_LATER, DR_RETRY_PROBE };

#define DR_CODE_MAP(X)                                                                             \
    X(OK, "ok", NEVER)                                                                             \
    X(USAGE, "the command line is wrong", NEVER)                                                   \
    X(INPUT, "the input is wrong", NEVER)                                                          \
    X(REFUSED, "a guard said no", NEVER)                                                           \
    X(NOT_FOUND, "not found", NEVER)                                                               \
    X(EXISTS, "exists already", NEVER)                                                             \
    X(BUSY, "held by someone else", LATER)                                                         \
    X(UNREACHABLE, "cannot be reached", LATER)                                                     \
    X(UNKNOWN, "sent, outcome not seen", PROBE)                                                    \
    X(STALE, "the layout changed", LATER)                                                          \
    X(BRAKED, "not now", LATER)                                                                    \
    X(LOST, "the lease was lost", NEVER)                                                           \
    X(DENIED, "not permitted", NEVER)                                                              \
    X(UNSUPPORTED, "not supported", NEVER)                                                         \
    X(CORRUPT, "damaged data", NEVER)                                                              \
    X(FULL, "no space left", LATER)                                                                \
    X(READONLY, "not writable", NEVER)                                                             \
    X(IO, "input/output error", LATER)                                                             \
    X(NOMEM, "out of memory", LATER)                                                               \
    X(STOPPED, "stopped on request", NEVER)                                                        \
    X(CONFLICT, "something else is there now", NEVER)                                              \
    X(INTERNAL, "a mistake inside drover", NEVER)

enum dr_code {
#define X(name, text, retry) DR_##name,
    DR_CODE_MAP(X)
#undef X
        DR_CODE_COUNT
};

/* Returns the code unless it is DR_OK. Never use it while the function holds a lock, a transaction
 * or anything else that DR_AUTO does not release; write `goto out` there. */
#define DR_TRY(...)                                                                                \
    do {                                                                                           \
        const enum dr_code dr_tried = (__VA_ARGS__);                                               \
        if (dr_tried != DR_OK) {                                                                   \
            return dr_tried;                                                                       \
        }                                                                                          \
    } while (0)

constexpr size_t DR_ERR_BYTES = 1024;
constexpr size_t DR_ERR_SUBJECT_BYTES = 144;
constexpr size_t DR_ERR_MEMBER_BYTES = 128;

/* Where the mistake is, for code that must not read the message. Unknown parts are "" or 0. */
struct dr_err_place {
    /* What the message is about, such as "job.keys[2]" or a file. A format names it by beginning
     * with it: dr_fail(err, DR_INPUT, "%s.keys[%zu]: must not be null", path, i). It ends at the
     * format's first ": ", and a format with a space before that has no subject. */
    char subject[DR_ERR_SUBJECT_BYTES];
    char member[DR_ERR_MEMBER_BYTES]; /* within the subject, such as a missing or unknown key */
    unsigned line;                    /* of the file that the message begins with, from 1 */
};

/* The text for which the message has a placeholder. It may quote rows, so only dr_redact_reveal
 * shows it. Never log, store or send a struct dr_err as a whole. */
struct dr_err_withheld {
    char text[DR_ERR_BYTES]; /* "" if there is none */
    int thread_id;           /* of the thread that withheld it */
};

struct dr_err {
    enum dr_code code;
    char msg[DR_ERR_BYTES]; /* always NUL-terminated; "" when code is DR_OK */
    unsigned consent;       /* the option that lifts this refusal (data/consent.h), or 0 */
    struct dr_err_place place;
    struct dr_cited_keys cited;
    struct dr_err_withheld withheld;
};

const char *dr_code_name(enum dr_code code); /* "REFUSED" */
const char *dr_code_text(enum dr_code code); /* "a guard said no" */
enum dr_retry dr_code_retry(enum dr_code code);
/* The reverse of dr_code_name. False for NULL or an unknown name; *out then stays as it is. */
bool dr_code_parse(const char *name, enum dr_code *out);

/* Clear `err` (may be NULL). */
void dr_err_clear(struct dr_err *err);

/* Sets code and message, and returns the code. `err` may be NULL. */
enum dr_code dr_fail(struct dr_err *err, enum dr_code code, const char *fmt, ...) DR_PRINTF(3, 4);

/* Fails with all that `cause` says, but without its consent. */
enum dr_code dr_fail_as(struct dr_err *err, enum dr_code code, const struct dr_err *cause);

/* Like dr_fail, for a message that has cause->msg as an argument. Keeps the cause's cited keys and
 * withheld text, and also its place if its message comes first. `cause` may be `err`. */
enum dr_code dr_fail_from(struct dr_err *err, enum dr_code code, const struct dr_err *cause,
                          const char *fmt, ...) DR_PRINTF(4, 5);

/* Like dr_fail_as, but puts "path." before the subject: "set: ..." becomes "job.set: ...". */
enum dr_code dr_fail_below(struct dr_err *err, enum dr_code code, const char *path,
                           const struct dr_err *cause);

/* Puts "prefix: " before the message, so that it reads from general to specific. The place becomes
 * that of the prefix. */
void dr_wrap(struct dr_err *err, const char *fmt, ...) DR_PRINTF(2, 3);

/* Like dr_wrap, for an error in a part of `document`, as in "job: tuning.rate: expected ...". The
 * old subject becomes the member, unless it has other characters than drover's own keys have. */
void dr_wrap_document(struct dr_err *err, const char *document);

/* These add to the place of the error that has just been set, and return `code`:
 *
 *     return dr_at_line(err, line, dr_fail(err, DR_INPUT, "%s:%u: too deep", name, line)); */
enum dr_code dr_at_line(struct dr_err *err, unsigned line, enum dr_code code);
enum dr_code dr_at_member(struct dr_err *err, const char *member, enum dr_code code);

/* The subject below `root`: "keys[2]" for "job.keys[2]" and "job", and "" for "job" itself. NULL if
 * the subject is something else. */
const char *dr_err_path_below(const struct dr_err_place *place, const char *root);

/* For a library or a dr_try_* function that had no memory. Inline, so that compilers and analysers
 * see what it returns. */
void dr_note_nomem(struct dr_err *err);
static inline enum dr_code dr_fail_nomem(struct dr_err *err)
{
    dr_note_nomem(err);
    return DR_NOMEM;
}

/* DR_INPUT for JSON that could not be built. As memory cannot run out there, one of its texts was
 * not valid UTF-8, or was missing. */
static inline enum dr_code dr_fail_text(struct dr_err *err)
{
    (void)dr_fail(err, DR_INPUT, "a name or value is missing, or is not valid UTF-8");
    return DR_INPUT;
}

/* Translate an errno of a file operation on `path` ("write", "open", ...), with the remedy for a
 * full disk, a missing permission or a read-only file system in the message. */
enum dr_code dr_fail_errno(struct dr_err *err, int errno_value, const char *what, const char *path);
