/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps texts in a temporary file, and only their ends in memory. They may be keys of rows, so the
 * file is encrypted with a key that ends with the spool. */
#include "base/spool.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/array.h"
#include "base/cipher.h"
#include "base/file.h"
#include "base/mem.h"

struct dr_spool {
    int fd;
    char *path; /* that the file had, for messages */
    struct dr_cipher_key key;
    uint64_t *upto;
    size_t count, room;
};

struct dr_spool *dr_spool_create(void)
{
    struct dr_spool *s = dr_calloc(1, sizeof *s);
    s->fd = -1;
    return s;
}

void dr_spool_destroy(struct dr_spool *s)
{
    if (s == nullptr) {
        return;
    }
    if (s->fd >= 0) {
        (void)close(s->fd);
    }
    dr_free(s->path);
    dr_free(s->upto);
    dr_cipher_key_wipe(&s->key);
    dr_free(s);
}

uint64_t dr_spool_count(const struct dr_spool *s)
{
    return s == nullptr ? 0 : s->count;
}

static enum dr_code open_file(struct dr_spool *s, struct dr_err *err)
{
    const char *folder = getenv("TMPDIR");
    folder = folder == nullptr || access(folder, W_OK | X_OK) != 0 ? "/tmp" : folder;
    dr_free(s->path);
    s->path = dr_asprintf("%s/drover-XXXXXX", folder);
    s->fd = mkostemp(s->path, O_CLOEXEC);
    if (s->fd < 0) {
        return dr_fail_errno(err, errno, "create a temporary file in", folder);
    }
    (void)unlink(s->path);
    dr_cipher_key_make(&s->key);
    return DR_OK;
}

static uint64_t start_of(const struct dr_spool *s, uint64_t n)
{
    return n == 0 ? 0 : s->upto[n - 1];
}

enum dr_code dr_spool_add_bytes(struct dr_spool *s, const void *data, size_t length,
                                struct dr_err *err)
{
    const size_t bytes = length + DR_CIPHER_OVERHEAD_BYTES;
    DR_ARRAY_GROW(s->upto, s->count, s->room);
    DR_AUTO(free)
    uint8_t *message = dr_malloc(bytes);
    DR_TRY(s->fd < 0 ? open_file(s, err) : DR_OK);
    memcpy(message + DR_CIPHER_NONCE_BYTES, data, length);
    dr_cipher_seal(&s->key, nullptr, 0, message, length);
    DR_TRY(dr_file_write_all(s->fd, s->path, message, bytes, err));
    s->upto[s->count] = start_of(s, s->count) + bytes;
    s->count++;
    return DR_OK;
}

enum dr_code dr_spool_add(struct dr_spool *s, const char *text, struct dr_err *err)
{
    return dr_spool_add_bytes(s, text, strlen(text), err);
}

enum dr_code dr_spool_read(const struct dr_spool *s, uint64_t n, char **out, struct dr_err *err)
{
    assert(n < s->count);
    const size_t bytes = s->upto[n] - start_of(s, n);
    size_t got = 0;
    DR_AUTO(free) uint8_t *message = dr_malloc(bytes);
    *out = dr_calloc(bytes, 1);
    enum dr_code rc = dr_file_read_at(s->fd, s->path, start_of(s, n), message, bytes, &got, err);
    if (rc == DR_OK && !dr_cipher_open(&s->key, nullptr, 0, message, got, *out)) {
        rc = dr_fail(err, DR_CORRUPT, "the temporary file %s is damaged", s->path);
    }
    if (rc != DR_OK) {
        dr_free(*out);
        *out = nullptr;
    }
    return rc;
}
