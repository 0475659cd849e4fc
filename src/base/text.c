/* SPDX-License-Identifier: Apache-2.0 */
/* Turns saved text into UTF-8 and cleans its lines. No state; any thread. */
#include "base/text.h"

#include <assert.h>
#include <fcntl.h>
#include <iconv.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/str.h"

static const char utf8_marker[] = "\xef\xbb\xbf";
constexpr size_t MARKER_BYTES = sizeof utf8_marker - 1;
constexpr int CTRL_Z = 0x1a;
constexpr size_t READ_BYTES = 16 * 1024;

static const char little_endian[] = "UTF-16LE";
static const char big_endian[] = "UTF-16BE";

/* By the byte-order mark. NULL: UTF-8. */
static const char *wide_encoding(const char *data, size_t bytes)
{
    if (bytes >= 2 && memcmp(data, "\xff\xfe", 2) == 0) {
        return little_endian;
    }
    if (bytes >= 2 && memcmp(data, "\xfe\xff", 2) == 0) {
        return big_endian;
    }
    return nullptr;
}

bool dr_text_needs_decoding(const char *data, size_t bytes)
{
    return wide_encoding(data, bytes) != nullptr || (bytes > 0 && memchr(data, 0, bytes)) ||
           (bytes >= MARKER_BYTES && memcmp(data, utf8_marker, MARKER_BYTES) == 0);
}

/* `to` has room for twice the bytes. Returns the length of the result, or SIZE_MAX. */
static size_t convert(const char *encoding, const char *data, size_t bytes, char *to)
{
    char *from = (char *)data; /* iconv only reads it */
    char *end = to;
    size_t room = 2 * bytes;
    iconv_t converter = iconv_open("UTF-8", encoding);
    if ((intptr_t)converter == -1) {
        return SIZE_MAX;
    }
    const size_t result = iconv(converter, &from, &bytes, &end, &room);
    (void)iconv_close(converter);
    return result == SIZE_MAX ? SIZE_MAX : (size_t)(end - to);
}

static void clean_lines(char *text, size_t length)
{
    char *to = text;
    if (length > 0 && text[length - 1] == CTRL_Z) {
        text[length - 1] = '\0';
    }
    for (const char *line = text; *line != '\0';) {
        /* On any line: files that were joined keep their marks. */
        while (strncmp(line, utf8_marker, MARKER_BYTES) == 0) {
            line += MARKER_BYTES;
        }
        size_t kept = strcspn(line, "\r\n");
        const char *end = line + kept;
        const size_t end_bytes = end[0] == '\r' && end[1] == '\n' ? 2 : end[0] != '\0';
        while (kept > 0 && (line[kept - 1] == ' ' || line[kept - 1] == '\t')) {
            kept--;
        }
        memmove(to, line, kept);
        to += kept;
        if (end_bytes > 0) {
            *to++ = '\n';
        }
        line = end + end_bytes;
    }
    memset(to, 0, (size_t)(text + length - to));
}

static enum dr_code convert_from(const char *encoding, const char *name, const char *data,
                                 size_t bytes, char **out, struct dr_err *err)
{
    size_t length = bytes;
    char *text = dr_try_calloc(bytes + 1, encoding == nullptr ? 1 : 2);
    *out = nullptr;
    if (text == nullptr) {
        return dr_fail_nomem(err);
    }
    if (encoding == nullptr) {
        memcpy(text, data, bytes);
    } else {
        length = convert(encoding, data, bytes, text);
    }
    if (length == SIZE_MAX) {
        dr_text_wipe(text);
        return dr_fail(err, DR_INPUT,
                       "%s: begins like %s but cannot be read as that; save it as UTF-8", name,
                       encoding);
    }
    if (length != strlen(text)) {
        dr_text_wipe(text);
        return dr_fail(err, DR_INPUT,
                       "%s: holds a NUL byte, so it is binary, UTF-32, or UTF-16 without a "
                       "byte-order mark; save it as UTF-8 text",
                       name);
    }
    *out = text;
    return DR_OK;
}

enum dr_code dr_text_convert(const char *name, const char *data, size_t bytes, char **out,
                             struct dr_err *err)
{
    return convert_from(wide_encoding(data, bytes), name, data, bytes, out, err);
}

enum dr_code dr_text_decode(const char *name, const char *data, size_t bytes, char **out,
                            struct dr_err *err)
{
    DR_TRY(dr_text_convert(name, data, bytes, out, err));
    assert(*out != nullptr);
    clean_lines(*out, strlen(*out));
    return DR_OK;
}

static enum dr_code read_text(int fd, const char *name, size_t bytes_max, char **out,
                              struct dr_err *err)
{
    char *data = nullptr;
    size_t bytes = 0;
    DR_TRY(dr_file_read_whole(fd, name, bytes_max, &data, &bytes, err));
    enum dr_code rc = dr_text_decode(name, data, bytes, out, err);
    explicit_bzero(data, bytes);
    dr_free(data);
    return rc;
}

static bool is_standard_input(const char *path)
{
    return strcmp(path, "-") == 0;
}

const char *dr_text_source(const char *path)
{
    return is_standard_input(path) ? "standard input" : path;
}

static enum dr_code open_source(const char *path, int *fd_out, struct dr_err *err)
{
    *fd_out = STDIN_FILENO;
    return is_standard_input(path) ? DR_OK : dr_file_open(path, O_RDONLY, fd_out, err);
}

static void close_source(const char *path, int fd)
{
    if (!is_standard_input(path)) {
        (void)close(fd);
    }
}

enum dr_code dr_text_load(const char *path, size_t bytes_max, char **out, struct dr_err *err)
{
    int fd = -1;
    *out = nullptr;
    DR_TRY(open_source(path, &fd, err));
    const enum dr_code rc = read_text(fd, dr_text_source(path), bytes_max, out, err);
    close_source(path, fd);
    return rc;
}

/* ---- in pieces ---- */

struct splitting {
    const char *name;
    const struct dr_text_pieces *pieces;
    const char *encoding; /* as wide_encoding has it */
    struct dr_str raw;    /* what has been read, and is in no piece yet */
    size_t scanned;       /* no piece ends within that many bytes of it */
    size_t file_bytes;
};

/* The code unit at `offset`. */
static unsigned unit_at(const struct splitting *s, size_t offset)
{
    const uint8_t *at = (const uint8_t *)s->raw.data + offset;
    if (s->encoding == nullptr) {
        return at[0];
    }
    return s->encoding == little_endian ? at[1] * 256U + at[0] : at[0] * 256U + at[1];
}

/* Returns the length of the next piece, or 0 if more has to be read. */
static size_t measure_piece(struct splitting *s)
{
    const size_t width = s->encoding == nullptr ? 1 : 2;
    for (; s->scanned + 2 * width <= s->raw.len; s->scanned += width) {
        const unsigned unit = unit_at(s, s->scanned);
        if (unit == '\n' || (unit == '\r' && unit_at(s, s->scanned + width) != '\n')) {
            return s->scanned + width;
        }
    }
    return 0;
}

static enum dr_code give_piece(struct splitting *s, size_t bytes, struct dr_err *err)
{
    DR_AUTO(free) char *piece = nullptr;
    DR_TRY(convert_from(s->encoding, s->name, s->raw.data, bytes, &piece, err));
    assert(piece != nullptr);
    clean_lines(piece, strlen(piece));
    s->raw.len -= bytes;
    memmove(s->raw.data, s->raw.data + bytes, s->raw.len + 1);
    s->scanned = s->pieces->bytes_min;
    return s->pieces->take(s->pieces->arg, piece, err);
}

static enum dr_code split(int fd, size_t bytes_max, struct splitting *s, struct dr_err *err)
{
    char block[READ_BYTES];
    size_t got = 0;
    do {
        DR_TRY(dr_file_read_some(fd, s->name, block, sizeof block, &got, err));
        s->file_bytes += got;
        DR_TRY(dr_file_check_size(s->name, s->file_bytes, bytes_max, err));
        dr_str_addn(&s->raw, block, got);
        if (s->raw.len == s->file_bytes) { /* it still has the file's first bytes */
            s->encoding = wide_encoding(s->raw.data, s->raw.len);
        }
        for (size_t bytes = measure_piece(s); bytes > 0; bytes = measure_piece(s)) {
            DR_TRY(give_piece(s, bytes, err));
        }
    } while (got > 0);
    return give_piece(s, s->raw.len, err);
}

enum dr_code dr_text_load_pieces(const char *path, size_t bytes_max,
                                 const struct dr_text_pieces *pieces, struct dr_err *err)
{
    struct splitting s = {
        .name = dr_text_source(path), .pieces = pieces, .scanned = pieces->bytes_min};
    int fd = -1;
    assert(pieces->bytes_min % 2 == 0);
    DR_TRY(open_source(path, &fd, err));
    const enum dr_code rc = split(fd, bytes_max, &s, err);
    close_source(path, fd);
    dr_str_fini(&s.raw);
    return rc;
}

/* ---- secrets ---- */

/* The open file is both checked and read, so that nobody can swap it in between. */
enum dr_code dr_text_load_private(const char *path, size_t bytes_max, char **out,
                                  struct dr_err *err)
{
    int fd = -1;
    struct stat st;
    *out = nullptr;
    enum dr_code rc = dr_file_open(path, O_RDONLY, &fd, err);
    if (rc != DR_OK) {
        return dr_fail(err, DR_INPUT, "%s cannot be opened", path);
    }
    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode)) {
        rc = dr_fail(err, DR_INPUT, "%s is not a plain file", path);
    } else if ((st.st_mode & (S_IRWXO | S_IWGRP)) != 0) {
        rc = dr_fail(err, DR_REFUSED,
                     "others may read %s, or the group may change it; first: chmod 600 %s", path,
                     path);
    } else if ((uint64_t)st.st_size > bytes_max) {
        rc = dr_fail(err, DR_INPUT, "%s is larger than %zu bytes", path, bytes_max);
    } else {
        rc = read_text(fd, path, bytes_max, out, err);
    }
    (void)close(fd);
    return rc;
}

void dr_text_keep_first_line(char *text)
{
    const size_t length = strlen(text);
    const char *line = text + strspn(text, "\n");
    const size_t kept = strcspn(line, "\n");
    memmove(text, line, kept);
    explicit_bzero(text + kept, length - kept);
}

void dr_text_wipe(char *text)
{
    if (text != nullptr) {
        explicit_bzero(text, strlen(text));
        dr_free(text);
    }
}
