/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes marks. No state; any thread.
 *
 * In a bucket, a mark is one object that is replaced and never removed, which Object Lock allows.
 * In a data folder it is the file mark-GENERATION, so a backup that is copied over the folder
 * leaves it there. If it is removed too, the backup's own mark comes back as a new file. */
#include "archive/remote/generation.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "archive/remote/remote_private.h"
#include "base/file.h"
#include "base/host.h"
#include "base/json.h"
#include "base/str.h"
#include "base/words.h"

constexpr size_t TEXT_BYTES = 512;

#define FILE_PREFIX "mark-"

static size_t encode(const struct dr_generation *m, int64_t birth, char text[TEXT_BYTES])
{
    return (size_t)snprintf(text, TEXT_BYTES,
                            "{\"generation\":%" PRId64 ",\"last_operation\":%" PRId64
                            ",\"last_rollback\":%" PRId64 ",\"erasures\":%" PRId64
                            ",\"birth\":%" PRId64 "}\n",
                            m->generation, m->last_operation, m->last_rollback, m->erasures, birth);
}

static struct dr_generation decode(const char *text, size_t bytes, int64_t birth)
{
    DR_AUTO(json) json_t *j = json_loadb(text, bytes, 0, nullptr);
    const struct dr_generation m = {.generation = dr_json_get_integer(j, "generation"),
                                    .last_operation = dr_json_get_integer(j, "last_operation"),
                                    .last_rollback = dr_json_get_integer(j, "last_rollback"),
                                    .erasures = dr_json_get_integer(j, "erasures"),
                                    .is_copy =
                                        j != nullptr && dr_json_get_integer(j, "birth") != birth};
    return m;
}

/* ---- in a data folder ---- */

/* The system call is direct, because tools that fake the clock shift what libc returns. */
static int64_t birth_of(int fd)
{
    struct statx status = {};
    const bool is_known = syscall(SYS_statx, fd, "", AT_EMPTY_PATH, STATX_BTIME, &status) == 0 &&
                          (status.stx_mask & STATX_BTIME) != 0;
    return is_known ? status.stx_btime.tv_sec % INT32_MAX * 1000000000 + status.stx_btime.tv_nsec
                    : 0;
}

/* Returns the highest generation, and removes those below `kept_from`. */
static int64_t scan_folder(const char *folder, int64_t kept_from)
{
    int64_t highest = 0;
    DIR *dir = opendir(folder);
    if (dir == nullptr) {
        return 0;
    }
    for (const struct dirent *entry; (entry = readdir(dir)) != nullptr;) {
        int64_t generation = 0;
        if (!dr_starts_with(entry->d_name, FILE_PREFIX) ||
            !dr_parse_i64(entry->d_name + strlen(FILE_PREFIX), &generation)) {
            continue;
        }
        highest = generation > highest ? generation : highest;
        if (generation < kept_from) {
            (void)unlinkat(dr_dir_fd(dir), entry->d_name, 0);
        }
    }
    (void)closedir(dir);
    return highest;
}

static int open_file(const char *folder, int64_t generation, int flags)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    (void)snprintf(path, sizeof path, "%s/" FILE_PREFIX "%" PRId64, folder, generation);
    return open(path, flags | O_CLOEXEC | O_NOFOLLOW, 0600);
}

/* The name is enough, if the file is still empty or was just replaced. */
static enum dr_code load_file(const char *folder, struct dr_generation *out, struct dr_err *err)
{
    char text[TEXT_BYTES];
    const int64_t generation = scan_folder(folder, 0);
    const int fd = open_file(folder, generation, O_RDONLY);
    if (fd >= 0) {
        const ssize_t bytes = read(fd, text, sizeof text);
        *out = decode(text, bytes < 0 ? 0 : (size_t)bytes, birth_of(fd));
        (void)close(fd);
    }
    out->generation = generation;
    return generation > 0 ? DR_OK : dr_fail(err, DR_NOT_FOUND, "%s: has no mark", folder);
}

static enum dr_code save_file(const char *folder, const struct dr_generation *m, struct dr_err *err)
{
    char text[TEXT_BYTES];
    const int fd = open_file(folder, m->generation, O_WRONLY | O_CREAT | O_EXCL);
    if (fd < 0) {
        return dr_fail_errno(err, errno, "create a mark in", folder);
    }
    const enum dr_code rc = write(fd, text, encode(m, birth_of(fd), text)) < 0
                                ? dr_fail_errno(err, errno, "write a mark in", folder)
                                : DR_OK;
    (void)close(fd);
    (void)scan_folder(folder, m->generation);
    return rc;
}

/* ---- in a bucket ---- */

struct generation_request {
    struct remote_request request;
    const struct dr_generation_location *location;
    char text[TEXT_BYTES];
    size_t bytes; /* 0: read it */
};

static enum dr_code run_request(struct remote_request *r, struct dr_err *err)
{
    char key[REMOTE_NAME_BYTES];
    struct generation_request *m = (struct generation_request *)r;
    (void)snprintf(key, sizeof key, DR_GENERATION_FOLDER "%s", m->location->installation);
    return m->bytes > 0 ? dr_s3_put(r->s3, key, m->text, m->bytes, m->location->limit_ms, err)
                        : dr_s3_get(r->s3, key, 0, m->text, TEXT_BYTES, m->location->limit_ms,
                                    &m->bytes, err);
}

static enum dr_code send_request(struct generation_request *m, struct dr_err *err)
{
    m->request.run = run_request;
    DR_TRY(remote_client(remote_bucket_of(m->location->location), &m->request.s3, err));
    return remote_run(&m->request, err);
}

enum dr_code dr_generation_load(const struct dr_generation_location *location,
                                struct dr_generation *out, struct dr_err *err)
{
    struct generation_request m = {.location = location};
    *out = (struct dr_generation){};
    if (!dr_remote_is_url(location->location)) {
        return load_file(location->location, out, err);
    }
    const enum dr_code rc = send_request(&m, err);
    *out = decode(m.text, rc == DR_OK ? m.bytes : 0, 0);
    return rc;
}

enum dr_code dr_generation_save(const struct dr_generation_location *location,
                                const struct dr_generation *own_generation, struct dr_err *err)
{
    struct generation_request m = {.location = location};
    m.bytes = encode(own_generation, 0, m.text);
    return dr_remote_is_url(location->location)
               ? send_request(&m, err)
               : save_file(location->location, own_generation, err);
}

void dr_generation_name_server(const char *url, char out[DR_ERR_BYTES])
{
    char machine[DR_HOST_BYTES] = "";
    struct dr_host host;
    struct dr_s3 *s3 = nullptr;
    const char *endpoint =
        remote_client(remote_bucket_of(url), &s3, nullptr) == DR_OK ? dr_s3_endpoint(s3) : "";
    if (dr_host_of_url(endpoint, &host) && host.is_loopback) {
        (void)gethostname(machine, sizeof machine - 1);
    }
    (void)snprintf(out, DR_ERR_BYTES, "%.300s %.64s", endpoint, machine);
}
