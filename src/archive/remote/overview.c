/* SPDX-License-Identifier: Apache-2.0 */
/* Groups folders by the start of their names, and lists several groups at once. Any thread. */
#include "archive/remote/overview.h"

#include <stdio.h>
#include <string.h>

#include "archive/remote/remote_private.h"
#include "base/words.h"

constexpr int GROUPS_AT_ONCE = 8;
constexpr int PAGE_OBJECTS = 1000;
constexpr int GROUP_OBJECTS_MAX = 8 * PAGE_OBJECTS;

constexpr int SPARSE_NUMBERS_MIN = 100;

struct group {
    struct remote_request request;
    struct dr_remote_folder **folder;
    size_t count;
    char prefix[REMOTE_NAME_BYTES];
};

struct overview {
    bool has_many_others;
    struct dr_s3 *s3;
    struct group group[GROUPS_AT_ONCE];
    size_t started;
};

static const char *name_of(const struct dr_remote_folder *f)
{
    return f->location.repository.folder;
}

/* The first object whose name, cut to `length` bytes, is above `text`, or equal if `or_equal`. */
static size_t find_bound(const struct remote_objects *list, const char *text, size_t length,
                         bool or_equal)
{
    size_t from = 0;
    for (size_t upto = list->count; from < upto;) {
        const size_t middle = (from + upto) / 2;
        if (strncmp(list->at[middle].name, text, length) >= (or_equal ? 0 : 1)) {
            upto = middle;
        } else {
            from = middle + 1;
        }
    }
    return from;
}

static void take_segment(struct dr_remote_folder *f, const char *name,
                         const struct remote_object *piece, size_t count)
{
    char path[DR_REPOSITORY_NAME_BYTES];
    struct remote_map map;
    (void)snprintf(path, sizeof path, "/%.*s", (int)strcspn(name, "/"), name);
    remote_map_make(piece, count, &map);
    const struct dr_archive_object segment = {.id = dr_archive_step_named(&f->location, path),
                                              .bytes = map.stored_bytes};
    dr_free(map.at);
    if (map.attempt == 0 || segment.id == 0) {
        return;
    }
    dr_archive_objects_add(&f->segments, &segment);
}

static void take_folder(const struct group *g, const struct remote_objects *list,
                        struct dr_remote_folder *f)
{
    char whole[REMOTE_NAME_BYTES];
    (void)snprintf(whole, sizeof whole, "%s/", name_of(f));
    const char *start = whole + strlen(g->prefix);
    const size_t length = strlen(start);
    const size_t upto = find_bound(list, start, length, false);
    for (size_t i = find_bound(list, start, length, true), next; i < upto; i = next) {
        const char *name = list->at[i].name + length;
        next = find_bound(list, list->at[i].name, length + strcspn(name, "/") + 1, false);
        f->has_key |= strcmp(name, "key") == 0;
        f->has_manifest |= strcmp(name, "manifest.json") == 0;
        take_segment(f, name, &list->at[i], next - i);
    }
    dr_archive_objects_sort(&f->segments);
    f->is_listed = true;
}

static enum dr_code list_group(struct remote_request *r, struct dr_err *err)
{
    const struct group *g = (const struct group *)r;
    DR_AUTO(remote_objects) struct remote_objects list = {};
    DR_TRY(remote_list(r->s3, g->prefix, true, &list, err));
    for (size_t i = 0; i < g->count; i++) {
        take_folder(g, &list, g->folder[i]);
    }
    return DR_OK;
}

static enum dr_code start_group(struct overview *o, struct dr_remote_folder **folder, size_t count,
                                size_t prefix_bytes, struct dr_err *err)
{
    struct group *g = &o->group[o->started++ % GROUPS_AT_ONCE];
    DR_TRY(remote_finish(&g->request, err));
    *g = (struct group){{.run = list_group, .s3 = o->s3}, folder, count, ""};
    (void)snprintf(g->prefix, sizeof g->prefix, "%s/", name_of(folder[0]));
    g->prefix[prefix_bytes] = '\0';
    remote_start(&g->request);
    return DR_OK;
}

/* Whether the prefix before `rest` stands for far more numbers than the `count` in its group. */
static bool covers_many_more(const char *rest, size_t count)
{
    uint64_t numbers = 1;
    for (; dr_is_digit(*rest); rest++) {
        numbers *= 10;
    }
    return numbers > SPARSE_NUMBERS_MIN && numbers > 2 * count;
}

/* Splits a group that is large, is mostly unwanted, or would cover other installations. */
static enum dr_code divide(struct overview *o, struct dr_remote_folder **folder, size_t count,
                           struct dr_err *err)
{
    const char *first = name_of(folder[0]), *last = name_of(folder[count - 1]);
    uint64_t all = 0, wanted = 0;
    size_t shared = 0;
    for (size_t i = 0; i < count; i++) {
        all += folder[i]->objects;
        wanted += folder[i]->is_wanted ? folder[i]->objects : 0;
    }
    if (wanted == 0 || strcmp(first, last) == 0) {
        return wanted == 0 ? DR_OK : start_group(o, folder, count, strlen(first) + 1, err);
    }
    while (first[shared] == last[shared]) {
        shared++;
    }
    const bool is_small = all <= GROUP_OBJECTS_MAX && all - wanted <= PAGE_OBJECTS;
    const bool is_sparse = o->has_many_others && covers_many_more(last + shared, count);
    if (is_small && !is_sparse && shared > strcspn(first, "/")) {
        return start_group(o, folder, count, shared, err);
    }
    for (size_t from = 0, i = 1; i <= count; i++) {
        if (i == count || name_of(folder[i])[shared] != name_of(folder[from])[shared]) {
            DR_TRY(divide(o, folder + from, i - from, err));
            from = i;
        }
    }
    return DR_OK;
}

enum dr_code dr_remote_overview(struct dr_remote_folder **folder, size_t count,
                                bool has_many_others, struct dr_err *err)
{
    struct overview o = {.has_many_others = has_many_others};
    enum dr_code rc = remote_client(folder[0]->location.repository.state, &o.s3, err);
    if (rc == DR_OK) {
        rc = divide(&o, folder, count, err);
    }
    for (size_t i = 0; i < GROUPS_AT_ONCE; i++) {
        if (remote_finish(&o.group[i].request, err) != DR_OK) {
            rc = o.group[i].request.rc;
        }
    }
    return rc;
}
