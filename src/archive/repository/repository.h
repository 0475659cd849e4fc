/* SPDX-License-Identifier: Apache-2.0 */
/* Where archives are kept: named objects in one level of folders, such as "op-7/step-41.dra".
 * tests/archive/repository_suite.h holds what every implementation must pass. All calls block. Any
 * thread may use a repository; one thread per appender. */
#pragma once

#include <inttypes.h>
#include <stdint.h>

#include "base/err.h"

constexpr size_t DR_REPOSITORY_NAME_BYTES = 320;
constexpr size_t DR_REPOSITORY_PATH_BYTES = 4096;
constexpr size_t DR_REPOSITORY_FOLDER_BYTES = 72;

struct dr_repository { /* may be copied; borrows what it points to */
    const struct dr_repository_ops *ops;
    const char *location;
    void *state;
    char
        folder[DR_REPOSITORY_FOLDER_BYTES]; /* of a remote one: its operation's, below `location` */
};

struct dr_repository_entry {
    const char *name; /* in full; a folder's ends with '/' */
    uint64_t bytes;   /* of an object */
};
typedef enum dr_code (*dr_repository_visit)(void *arg, const struct dr_repository_entry *entry,
                                            struct dr_err *err);

struct dr_appender;
struct dr_view;

struct dr_repository_ops {
    /* Creates or replaces a whole object. Atomic and durable. */
    enum dr_code (*put)(const struct dr_repository *r, const char *name, const void *data,
                        size_t bytes, struct dr_err *err);
    /* Reads `bytes` at `offset`, or fewer at the object's end. DR_NOT_FOUND without an object. */
    enum dr_code (*get)(const struct dr_repository *r, const char *name, uint64_t offset,
                        void *data, size_t bytes, size_t *got_out, struct dr_err *err);
    enum dr_code (*stat)(const struct dr_repository *r, const char *name, uint64_t *bytes_out,
                         struct dr_err *err);
    /* Visits what is directly in `folder` ("" or "op-7/"), in any order, until a visit fails. A
     * missing folder is empty. A visit may remove its entry. */
    enum dr_code (*list)(const struct dr_repository *r, const char *folder,
                         dr_repository_visit visit, void *arg, struct dr_err *err);
    /* Removes an object, or a folder if it is empty. Missing is fine. Removals are durable once
     * their folder was given to this call. */
    enum dr_code (*remove)(const struct dr_repository *r, const char *name, struct dr_err *err);
    /* The path or URL of a name, for people. Returns `text`. */
    char *(*locate)(const struct dr_repository *r, const char *name, char *text, size_t bytes);

    /* The rest is NULL where a repository has no limit, or objects cannot grow. */
    enum dr_code (*space)(const struct dr_repository *r, uint64_t *free_bytes_out,
                          struct dr_err *err);
    /* Replaces bytes inside a segment, and leaves no older copy of them. Durable, but not atomic.
     */
    enum dr_code (*overwrite)(const struct dr_repository *r, const char *name, uint64_t offset,
                              const void *data, size_t bytes, struct dr_err *err);
    /* Gives a folder a name that is not in use. Atomic and durable. */
    enum dr_code (*move)(const struct dr_repository *r, const char *folder, const char *to,
                         struct dr_err *err);
    /* DR_BUSY while another appender has the object open. With `may_create`, its name is durable
     * afterwards; without, a missing object is DR_NOT_FOUND. */
    enum dr_code (*open)(const struct dr_repository *r, const char *name, bool may_create,
                         struct dr_appender **out, struct dr_err *err);
    /* Readers of a folder see the bytes at once, and others after sync. They are durable then. */
    enum dr_code (*append)(struct dr_appender *a, const void *data, size_t bytes,
                           struct dr_err *err);
    /* Cuts the object, or fills it up with zeros. Durable after sync. */
    enum dr_code (*resize)(struct dr_appender *a, uint64_t bytes, struct dr_err *err);
    enum dr_code (*sync)(struct dr_appender *a, struct dr_err *err);
    void (*close)(struct dr_appender *a); /* accepts NULL */

    /* Where requests are slow: `stat` and `get` for an object that grows, as it is now, or as `a`
     * (may be NULL) found it. A view reads ahead. One thread per view. */
    enum dr_code (*view)(const struct dr_repository *r, const char *name,
                         const struct dr_appender *a, struct dr_view **out, uint64_t *bytes_out,
                         struct dr_err *err);
    enum dr_code (*view_get)(struct dr_view *v, uint64_t offset, void *data, size_t bytes,
                             size_t *got_out, struct dr_err *err);
    void (*view_close)(struct dr_view *v); /* accepts NULL */
};

/* The folder DATA/archive. Borrows `data_dir`. */
struct dr_repository dr_repository_folder(const char *data_dir);
/* One operation's folder under any name, only for reading. It answers for every "op-N/". Borrows
 * `path`. */
struct dr_repository dr_repository_single(const char *path);
/* The printf format of an operation's folder there: takes the data folder and its number. */
#define DR_ARCHIVE_FOLDER "%s/archive/op-%" PRId64
