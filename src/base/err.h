/* SPDX-License-Identifier: Apache-2.0 */
/* Result codes and error messages: one list makes the codes, their texts and their retry class.
 *
 * A code says what the caller may do next, a message says what happened. Messages are caller-owned
 * and of a fixed size, so that reporting an error never allocates. Only the level that handles an
 * error logs it. Any thread may call anything here on its own struct dr_err. */
#pragma once

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>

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

enum { DR_ERR_BYTES = 1024 };

struct dr_err {
    enum dr_code code;
    char msg[DR_ERR_BYTES]; /* always NUL-terminated; "" when code is DR_OK */
    unsigned consent;       /* the option that lifts this refusal (data/consent.h), or 0 */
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

/* Puts "prefix: " before the message, so that it reads from general to specific. */
void dr_wrap(struct dr_err *err, const char *fmt, ...) DR_PRINTF(2, 3);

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
