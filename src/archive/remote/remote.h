/* SPDX-License-Identifier: Apache-2.0 */
/* Archives in a bucket, below s3://bucket/prefix/INSTALLATION/UID/. A segment is made of objects
 * that are written once (remote/README.md). Calls block; any thread. DR_UNREACHABLE always means
 * that the bucket is slow or absent, and says nothing about an archive. */
#pragma once

#include "archive/writer/writer.h"

constexpr int DR_REMOTE_URL_BYTES = 512;
constexpr int DR_REMOTE_UPLOADS_MAX = 8;

bool dr_remote_is_url(const char *text);
bool dr_remote_is_repository(const struct dr_repository *r);
/* Checks the form of a URL, and copies it without slashes at the end. Pure. */
DR_MUST enum dr_code dr_remote_parse_url(const char *url, char out[DR_REMOTE_URL_BYTES],
                                         struct dr_err *err);
/* Writes, reads, lists and removes a small object. */
DR_MUST enum dr_code dr_remote_check(const char *url, struct dr_err *err);

/* The repository of the operation at that location; it answers for every "op-N/". Sends nothing.
 * The process keeps one client for each URL. */
struct dr_repository dr_remote_repository(const char *url,
                                          const struct dr_archive_location *location);
/* Visits the operations' folders, until a visit fails. `url` may also name the folder of one
 * installation or operation. Only the location's repository, installation and op_uid are set. */
typedef enum dr_code (*dr_remote_visit)(void *arg, const struct dr_archive_location *location,
                                        struct dr_err *err);
DR_MUST enum dr_code dr_remote_each_folder(const char *url, dr_remote_visit visit, void *arg,
                                           struct dr_err *err);

/* Removing a segment only hides the pieces that Object Lock protects. This removes all that is
 * hidden in the operation's folder, whoever hid it, and fails while some of that is left. */
DR_MUST enum dr_code dr_remote_remove_hidden(const struct dr_repository *r, struct dr_err *err);
/* Removes the versions of an object that later puts have replaced. */
DR_MUST enum dr_code dr_remote_remove_older(const struct dr_repository *r, const char *name,
                                            struct dr_err *err);

/* Follows the requests of one thread. */
struct dr_remote_watcher {
    /* Called before a segment is first written or removed. DR_OK: the lease is still valid. */
    enum dr_code (*still_mine)(void *arg, struct dr_err *err);
    /* Called every second while a request is late, and with NULL when it has ended. */
    void (*tell_wait)(void *arg, const char *reason);
    void *arg;
    bool was_unreachable; /* out */
    int64_t waited_us;    /* out: the sum for all requests */
};
/* Borrows `w` until this thread calls again. NULL: none. */
void dr_remote_watch(struct dr_remote_watcher *w);

/* How the next puts and seals of a writer wait for the bucket. After one has failed there, all
 * fail. These three calls do nothing for a writer in a folder. */
enum dr_remote_wait {
    DR_REMOTE_PATIENTLY, /* at first */
    DR_REMOTE_BRIEFLY,   /* at most 1.5 s, for a caller that holds locks */
    DR_REMOTE_LATER,     /* not at all: only dr_remote_await says what is durable */
};
void dr_remote_set_wait(struct dr_archive_writer *w, enum dr_remote_wait wait);
/* Waits until the bucket has acknowledged the first `bytes` of the segment. */
DR_MUST enum dr_code dr_remote_await(struct dr_archive_writer *w, uint64_t bytes,
                                     struct dr_err *err);
/* Makes the notes durable, and reports an earlier failure. */
DR_MUST enum dr_code dr_remote_flush(struct dr_archive_writer *w, struct dr_err *err);
