/* SPDX-License-Identifier: Apache-2.0 */
/* The texts of result codes, and the mapping from errno. Messages get no passwords: see
 * base/secret.h. No state. */
#include "base/err.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/secret.h"
#include "base/str.h"
#include "base/words.h"

static const struct {
    const char *name;
    const char *text;
    enum dr_retry retry;
} codes[DR_CODE_COUNT] = {
#define X(name, text, retry) [DR_##name] = {#name, text, DR_RETRY_##retry},
    DR_CODE_MAP(X)
#undef X
};

static const struct errno_rule {
    int value;
    enum dr_code code;
    const char *remedy;
} errno_rules[] = {
    {ENOSPC, DR_FULL, "free space on that disk and run the same command again"},
    {EDQUOT, DR_FULL, "raise the quota or free space and run the same command again"},
    {EFBIG, DR_FULL, "the file reached a size limit (see ulimit -f); raise it"},
    {EROFS, DR_READONLY, "the file system is mounted read-only; remount it or use another folder"},
    {ETXTBSY, DR_READONLY, "the file is being executed; choose another path"},
    {EACCES, DR_DENIED, "check the owner and mode of the file and of its folders"},
    {EPERM, DR_DENIED, "check the owner and attributes of the file"},
    {ENOENT, DR_NOT_FOUND, "check the path"},
    {ENOTDIR, DR_NOT_FOUND, "a part of the path is not a folder"},
    {ELOOP, DR_INPUT, "a symbolic link in the path points to itself"},
    {ENAMETOOLONG, DR_INPUT, "shorten the path"},
    {EISDIR, DR_INPUT, "this is a folder; name a file"},
    {EEXIST, DR_EXISTS, "choose another name or remove it first"},
    {ENOMEM, DR_NOMEM, "free memory and try again"},
    {EMFILE, DR_IO, "too many open files; raise ulimit -n"},
    {ENFILE, DR_IO, "too many open files on this machine; raise fs.file-max"},
    {EIO, DR_IO, "the disk reports a fault; look at the kernel log before trying again"},
};

const char *dr_code_name(enum dr_code code)
{
    if ((unsigned)code >= DR_CODE_COUNT) {
        return "INVALID";
    }
    return codes[code].name;
}

bool dr_code_parse(const char *name, enum dr_code *out)
{
    for (unsigned i = 0; name != nullptr && i < DR_CODE_COUNT; i++) {
        if (strcmp(codes[i].name, name) == 0) {
            *out = (enum dr_code)i;
            return true;
        }
    }
    return false;
}

const char *dr_code_text(enum dr_code code)
{
    if ((unsigned)code >= DR_CODE_COUNT) {
        return "not a result code";
    }
    return codes[code].text;
}

enum dr_retry dr_code_retry(enum dr_code code)
{
    if ((unsigned)code >= DR_CODE_COUNT) {
        return DR_RETRY_NEVER;
    }
    return codes[code].retry;
}

static void clear_place(struct dr_err_place *place)
{
    place->subject[0] = '\0';
    place->member[0] = '\0';
    place->line = 0;
}

void dr_err_clear(struct dr_err *err)
{
    if (err == nullptr) {
        return;
    }
    err->code = DR_OK;
    err->consent = 0;
    err->msg[0] = '\0';
    err->cited.keys[0] = '\0';
    err->withheld.text[0] = '\0';
    clear_place(&err->place);
}

/* Formats the first `fmt_bytes` of `fmt` as the subject, unless they are a phrase. */
DR_PRINTF(2, 0)
static void format_subject(struct dr_err_place *place, const char *fmt, size_t fmt_bytes,
                           va_list args)
{
    char head[DR_ERR_SUBJECT_BYTES];
    if (fmt_bytes >= sizeof head || memchr(fmt, ' ', fmt_bytes) != nullptr) {
        return;
    }
    memcpy(head, fmt, fmt_bytes);
    head[fmt_bytes] = '\0';
    (void)dr_secret_vformat(place->subject, sizeof place->subject, head, args);
    dr_cited_take(&(struct dr_cited_keys){}, place->subject);
}

/* Makes an error with a message, its cited keys and its subject. Callers copy it to `err`
 * afterwards, because an argument may be the old message of that same `err`. */
DR_PRINTF(3, 0)
static void make_error(struct dr_err *made, enum dr_code code, const char *fmt, va_list args)
{
    *made = (struct dr_err){.code = code};
    (void)dr_secret_vformat(made->msg, sizeof made->msg, fmt, args);
    dr_cited_take(&made->cited, made->msg);
    const char *colon = strstr(fmt, ": ");
    if (colon != nullptr) {
        format_subject(&made->place, fmt, (size_t)(colon - fmt), args);
    }
}

enum dr_code dr_fail(struct dr_err *err, enum dr_code code, const char *fmt, ...)
{
    assert(code != DR_OK);
    if (err == nullptr) {
        return code;
    }

    struct dr_err made;
    va_list args;
    va_start(args, fmt);
    make_error(&made, code, fmt, args);
    va_end(args);
    *err = made;
    return code;
}

enum dr_code dr_fail_from(struct dr_err *err, enum dr_code code, const struct dr_err *cause,
                          const char *fmt, ...)
{
    assert(code != DR_OK);
    if (err == nullptr) {
        return code;
    }

    struct dr_err made;
    va_list args;
    va_start(args, fmt);
    make_error(&made, code, fmt, args);
    const bool begins_with_cause =
        dr_starts_with(fmt, "%s") && va_arg(args, const char *) == cause->msg;
    va_end(args);
    if (begins_with_cause) {
        made.place = cause->place;
    }
    dr_cited_add_all(&made.cited, &cause->cited);
    made.withheld = cause->withheld;
    *err = made;
    return code;
}

enum dr_code dr_fail_as(struct dr_err *err, enum dr_code code, const struct dr_err *cause)
{
    return dr_fail_from(err, code, cause, "%s", cause->msg);
}

enum dr_code dr_fail_below(struct dr_err *err, enum dr_code code, const char *path,
                           const struct dr_err *cause)
{
    const struct dr_err_place inner = cause->place;
    (void)dr_fail_from(err, code, cause, "%s.%s", path, cause->msg);
    if (err != nullptr && inner.subject[0] != '\0') {
        char subject[2 * DR_ERR_SUBJECT_BYTES];
        (void)snprintf(subject, sizeof subject, "%s.%s", path, inner.subject);
        dr_copy_text(err->place.subject, sizeof err->place.subject, subject);
    }
    return code;
}

void dr_wrap(struct dr_err *err, const char *fmt, ...)
{
    if (err == nullptr || err->code == DR_OK) {
        return;
    }

    char text[DR_ERR_BYTES];
    struct dr_err_place place = {};
    const char *colon = strstr(fmt, ": ");
    va_list args;
    va_start(args, fmt);
    const size_t used = dr_secret_vformat(text, sizeof text, fmt, args);
    format_subject(&place, fmt, colon != nullptr ? (size_t)(colon - fmt) : strlen(fmt), args);
    va_end(args);
    if (err->msg[0] != '\0') {
        /* A long chain loses its tail, not its head: the head says what the user asked for. */
        if (snprintf(text + used, sizeof text - used, ": %s", err->msg) < 0) {
            return;
        }
    }
    dr_cited_take(&err->cited, text);
    memcpy(err->msg, text, sizeof text);
    err->place = place;
}

void dr_wrap_document(struct dr_err *err, const char *document)
{
    static const char path_letters[] = "abcdefghijklmnopqrstuvwxyz_.[]0123456789";
    if (err == nullptr || err->code == DR_OK) {
        return;
    }
    const struct dr_err_place inner = err->place;
    dr_wrap(err, "%s", document);
    if (inner.subject[strspn(inner.subject, path_letters)] == '\0') {
        (void)dr_at_member(err, inner.subject, err->code);
    }
}

enum dr_code dr_at_line(struct dr_err *err, unsigned line, enum dr_code code)
{
    if (err != nullptr) {
        err->place.line = line;
    }
    return code;
}

enum dr_code dr_at_member(struct dr_err *err, const char *member, enum dr_code code)
{
    if (err != nullptr) {
        dr_copy_text(err->place.member, sizeof err->place.member, member);
    }
    return code;
}

const char *dr_err_path_below(const struct dr_err_place *place, const char *root)
{
    if (!dr_starts_with(place->subject, root)) {
        return nullptr;
    }
    const char *rest = place->subject + strlen(root);
    if (*rest == '.') {
        return rest + 1;
    }
    return *rest == '\0' ? rest : nullptr;
}

void dr_note_nomem(struct dr_err *err)
{
    (void)dr_fail(err, DR_NOMEM, "out of memory; free memory and try again");
}

enum dr_code dr_fail_errno(struct dr_err *err, int errno_value, const char *what, const char *path)
{
    const struct errno_rule *rule = nullptr;
    for (size_t i = 0; i < sizeof errno_rules / sizeof errno_rules[0]; i++) {
        if (errno_rules[i].value == errno_value) {
            rule = &errno_rules[i];
            break;
        }
    }

    char reason[128];
    const char *text = strerror_r(errno_value, reason, sizeof reason);
    if (rule == nullptr) {
        return dr_fail(err, DR_IO, "%s: cannot %s: %s", path, what, text);
    }
    return dr_fail(err, rule->code, "%s: cannot %s: %s; %s", path, what, text, rule->remedy);
}
