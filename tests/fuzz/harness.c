/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the list of harnesses, loads their seeds and runs one input. */
#include "fuzz/harness.h"

#include <glob.h>
#include <limits.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/file.h"

static struct fuzz_harness *harnesses;
static char folder[PATH_MAX], path[PATH_MAX];

void fuzz_fail(const char *file, int line, const char *what)
{
    (void)fprintf(stderr, "%s:%d: does not hold: %s\n", file, line, what);
    abort();
}

void fuzz_compare(const char *file, int line, const char *a, const char *b)
{
    if (a == nullptr || b == nullptr ? a != b : strcmp(a, b) != 0) {
        (void)fprintf(stderr, "first:  %s\nsecond: %s\n", a ? a : "(none)", b ? b : "(none)");
        fuzz_fail(file, line, "the two are equal");
    }
}

bool fuzz_judge(const char *file, int line, enum dr_code code, struct dr_err *err)
{
    if (code != DR_OK && (err->msg[0] == '\0' || code == DR_NOMEM || code == DR_INTERNAL)) {
        (void)fprintf(stderr, "%s: %s\n", dr_code_name(code), err->msg);
        fuzz_fail(file, line, "a refusal says what is wrong with the input");
    }
    dr_err_clear(err);
    return code == DR_OK;
}

static void remove_file(void)
{
    (void)unlink(path);
    (void)rmdir(folder);
}

const char *fuzz_write_file(const void *data, size_t bytes)
{
    if (path[0] == '\0') {
        dr_copy_text(folder, sizeof folder, "/tmp/drover-fuzz-XXXXXX");
        must(mkdtemp(folder) != nullptr && atexit(remove_file) == 0);
        (void)snprintf(path, sizeof path, "%s/input", folder);
    }
    (void)unlink(path); /* truncating would make the file system write it out */
    FILE *file = fopen(path, "we");
    must(file != nullptr && fwrite(data, 1, bytes, file) == bytes && fclose(file) == 0);
    return path;
}

uint64_t fuzz_hash(const struct fuzz_input *in)
{
    return XXH3_64bits(in->data, in->bytes);
}

void fuzz_register(struct fuzz_harness *harness)
{
    struct fuzz_harness **at = &harnesses;
    while (*at != nullptr && strcmp((*at)->name, harness->name) < 0) {
        at = &(*at)->next;
    }
    harness->next = *at;
    *at = harness;
}

const struct fuzz_harness *fuzz_harnesses(void)
{
    return harnesses;
}

const struct fuzz_harness *fuzz_find(const char *name)
{
    for (const struct fuzz_harness *h = harnesses; h != nullptr; h = h->next) {
        if (strcmp(h->name, name) == 0) {
            return h;
        }
    }
    (void)fprintf(stderr, "there is no harness \"%s\"; see tests/fuzz/fuzz_NAME.c\n", name);
    exit(2);
}

/* Exact copies, and an arena of smallest blocks, let ASan see a read past any end. */
bool fuzz_run(const struct fuzz_harness *harness, const uint8_t *data, size_t bytes)
{
    uint8_t *copy = dr_memdup(data, bytes);
    char *text = dr_strndup((const char *)data, bytes);
    const struct fuzz_input in = {copy, bytes, text, dr_arena_create(1)};
    must(copy != nullptr && text != nullptr && in.arena != nullptr);
    const bool is_accepted = harness->check(&in);
    dr_arena_destroy(in.arena);
    dr_free(text);
    dr_free(copy);
    return is_accepted;
}

static void add_seed(struct fuzz_seeds *seeds, const char *data, size_t bytes)
{
    must(seeds->count < FUZZ_SEEDS_MAX && bytes <= FUZZ_INPUT_BYTES_MAX);
    memcpy(seeds->at[seeds->count].data, data, bytes);
    seeds->at[seeds->count++].len = bytes;
}

static void load_file(const char *name, struct fuzz_seeds *seeds)
{
    struct dr_err err = {};
    char *data = nullptr;
    size_t bytes = 0;
    must_succeed(dr_file_load(name, sizeof *seeds, &data, &bytes, &err), &err);
    if (!dr_glob_match("*.lines", name)) {
        add_seed(seeds, data, bytes);
    } else {
        for (char *rest = data; rest != nullptr && *rest != '\0';) {
            const char *line = strsep(&rest, "\n");
            add_seed(seeds, line, strlen(line));
        }
    }
    dr_free(data);
}

void fuzz_load_seeds(const char *name, struct fuzz_seeds *out)
{
    char pattern[PATH_MAX];
    glob_t files;
    (void)snprintf(pattern, sizeof pattern, "%s/%s/*", FUZZ_CORPUS, name);
    must(glob(pattern, 0, nullptr, &files) == 0);
    out->count = 0;
    for (size_t i = 0; i < files.gl_pathc; i++) {
        load_file(files.gl_pathv[i], out);
    }
    globfree(&files);
}
