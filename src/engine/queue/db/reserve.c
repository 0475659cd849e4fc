/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps DIR/reserve, a file that only occupies space. Any thread of any process.
 *
 * Freeing space takes space: SQLite needs its -shm file even to read, and an archive goes only
 * after the queue has recorded that. So on a full disk the reserve is shortened. It goes in slices,
 * because whatever has filled the disk may take what is freed. Ordinary writes get only the first
 * half, opening the queue another quarter, and the last is for freeing space. A process that closes
 * the queue puts back what it has taken, and a pool completes the reserve once there is room. */
#include "engine/queue/reserve.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "engine/queue/db/queue_private.h"

constexpr size_t RESERVE_BYTES = 4 * 1024 * 1024;
constexpr size_t SLICE_BYTES = 256 * 1024;
constexpr size_t SMALL_SLICE_BYTES = 64 * 1024; /* for an ordinary write */
constexpr size_t FULL_BELOW_BYTES = SLICE_BYTES / 2;
/* a pool leaves these free for those who have taken a slice */
constexpr size_t SPARED_BYTES = 4 * SLICE_BYTES;

static char *reserve_path(const char *dir)
{
    return dr_asprintf("%s/reserve", dir);
}

/* Returns the file, which no other process resizes until it is closed, or -1. */
static int open_reserve(const char *dir, int flags, uint64_t *bytes_out)
{
    struct stat info;
    DR_AUTO(free) char *path = reserve_path(dir);
    const int fd = open(path, O_WRONLY | O_NOFOLLOW | O_CLOEXEC | flags, 0600);
    if (fd < 0) {
        return -1;
    }
    if (flock(fd, LOCK_EX) != 0 || fstat(fd, &info) != 0) {
        (void)close(fd);
        return -1;
    }
    *bytes_out = (uint64_t)info.st_size;
    return fd;
}

/* UINT64_MAX if that is unknown. */
static uint64_t free_bytes(const char *dir)
{
    struct statvfs info;
    if (statvfs(dir, &info) != 0 || info.f_blocks == 0) {
        return UINT64_MAX;
    }
    return (uint64_t)info.f_bavail * info.f_frsize;
}

static bool is_disk_full(const struct dr_queue *q)
{
    return !dr_queue_is_shared(q) && free_bytes(q->dir) < FULL_BELOW_BYTES;
}

/* Returns the bytes that it has freed. */
static uint64_t shorten(const char *dir, uint64_t slice_max, uint64_t kept_bytes)
{
    uint64_t bytes = 0;
    const int fd = open_reserve(dir, 0, &bytes);
    if (fd < 0) {
        return 0;
    }
    const uint64_t slice = bytes > kept_bytes ? MIN(bytes - kept_bytes, slice_max) : 0;
    const bool is_shortened = slice > 0 && ftruncate(fd, (off_t)(bytes - slice)) == 0;
    if (is_shortened) {
        (void)fsync(fd); /* a journal frees the blocks only when it commits */
    }
    (void)close(fd);
    return is_shortened ? slice : 0;
}

static bool release_slice(struct dr_queue *q, uint64_t slice_max, uint64_t kept_bytes)
{
    const uint64_t slice = shorten(q->dir, slice_max, kept_bytes);
    (void)atomic_fetch_add(&q->reserve_taken_bytes, slice);
    return slice > 0;
}

static void grow(const struct dr_queue *q, uint64_t bytes_max, int flags)
{
    uint64_t bytes = 0;
    const int fd = bytes_max > 0 ? open_reserve(q->dir, flags, &bytes) : -1;
    if (fd < 0) {
        return;
    }
    if (bytes < RESERVE_BYTES) {
        (void)posix_fallocate(fd, (off_t)bytes, (off_t)MIN(RESERVE_BYTES - bytes, bytes_max));
    }
    (void)close(fd);
}

static uint64_t reserve_bytes(const struct dr_queue *q)
{
    struct stat info;
    DR_AUTO(free) char *path = reserve_path(q->dir);
    return stat(path, &info) == 0 ? (uint64_t)info.st_size : 0;
}

uint64_t dr_queue_fill_reserve(struct dr_queue *q)
{
    if (dr_queue_is_shared(q)) {
        return 0;
    }
    const uint64_t room = free_bytes(q->dir);
    if (reserve_bytes(q) < RESERVE_BYTES && room > SPARED_BYTES) {
        grow(q, room - SPARED_BYTES, O_CREAT);
    }
    return reserve_bytes(q);
}

void dr_queue_use_reserve(struct dr_queue *q)
{
    if (is_disk_full(q)) {
        (void)release_slice(q, SLICE_BYTES, 0);
    }
}

void dr_queue_use_reserve_in(const char *data_dir)
{
    if (free_bytes(data_dir) < FULL_BELOW_BYTES) {
        (void)shorten(data_dir, SLICE_BYTES, 0);
    }
}

void dr_q_make_room_to_open(struct dr_queue *q)
{
    if (is_disk_full(q)) {
        (void)release_slice(q, SLICE_BYTES, RESERVE_BYTES / 4);
    }
}

bool dr_q_make_room(struct dr_queue *q)
{
    return is_disk_full(q) && release_slice(q, SMALL_SLICE_BYTES, RESERVE_BYTES / 2);
}

/* After a complete checkpoint, SQLite writes its log from the beginning, into blocks that it has.
 */
static bool reuse_log(struct dr_queue *q)
{
    return dr_sqlite_exec(&q->w.file, "PRAGMA wal_checkpoint(PASSIVE)", nullptr) == DR_OK;
}

bool dr_q_make_room_for_commit(struct dr_queue *q, bool is_first_try)
{
    if (is_first_try && is_disk_full(q) && reuse_log(q)) {
        return true;
    }
    if (!dr_q_make_room(q)) {
        return false;
    }
    (void)reuse_log(q); /* the checkpoint may have lacked room itself */
    return true;
}

void dr_q_return_reserve(struct dr_queue *q)
{
    const uint64_t taken = atomic_load(&q->reserve_taken_bytes);
    if (taken > 0) {
        const uint64_t room = free_bytes(q->dir);
        grow(q, MIN(taken, room), 0);
    }
}
